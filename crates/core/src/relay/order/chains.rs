//! Ordered mode: the claimed events of an aggregate form a chain, and are published one at a time.
//!
//! ```text
//! claimed A1 A2 A3 B1 ──► A1 and B1 are published; A2 and A3 wait
//! A1 is SENT          ──► A2 is published
//! A2 must be retried  ──► A3 is released with the same delay, up to 30 s
//! ```
//!
//! The event that is being published is the chain's *head*, and the others are its *followers*. Chains hold only
//! this relay's rows. The store's claim guarantees that no earlier event is unfinished elsewhere.
//!
//! By default, a follower goes as soon as a broker or a deduplicating handler has confirmed its head, so that a busy
//! aggregate does not pay a transaction for each event. After a crash, the unsettled events are repeated in their order.
//!
//! The leader of a source table learns of a failure only when the row is settled, and may have read later rows of
//! the aggregate by then. The aggregate is therefore *stalled*: its rows go back to the table unpublished, until
//! the leader reads from the first pending row again (`rewind.rs`).

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use crate::event::EventId;
use crate::lease::Claim;
use crate::ports::Followers;
use crate::relay::Relay;
use crate::relay::path::claimer::Missed;
use crate::relay::settings::{DeadHead, Order};
use crate::route::{ReceiverId, RouteTable};
use crate::safeguard::Safeguard;
use crate::settle::{ReleaseCause, Settlement, Transition};
use crate::time::{Monotonic, RandomSource};

/// Delay for the events behind a DEAD event, and the longest behind any other. An operator may discard the head at
/// any time, and its followers should not then wait for the rest of a long backoff. Longer delays are left to the
/// store, which can undo them.
const BLOCKED_DELAY: Duration = Duration::from_secs(30);
/// Delay for the events behind one that another relay took over.
const LOST_DELAY: Duration = Duration::from_secs(1);
/// The store watches an aggregate for longer than this after it has postponed followers. So another relay needs to hear
/// only of an older event's end.
const WATCHED_AGE: Duration = Duration::from_secs(1);
/// With more event types than this, each counts as confirmed.
const CONFIRMED_TYPES_MAX: usize = 1_024;
/// The `last_error` of a row that is released with an earlier event of its aggregate.
pub const BEHIND: &str = "an earlier event of its aggregate is not SENT yet";
const BEHIND_DEAD: &str = "an earlier event of its aggregate is DEAD";

/// The aggregate's type and id, and the receiver of its events.
type ChainKey = (Option<String>, String, ReceiverId);

/// The first claim of a chain.
#[derive(Debug)]
struct Head {
    aggregate: ChainKey,
    /// Whether the row comes straight from a source table, so that its failure stalls the aggregate.
    is_in_sequence: bool,
}

#[derive(Debug)]
pub(crate) struct Chains {
    order: Order,
    /// The claims that wait behind each aggregate's head, in order. Every aggregate with a head has an entry.
    followers: HashMap<ChainKey, VecDeque<Claim>>,
    /// The event of each aggregate that is being published or settled, by id and lease token. A relay may hold an id
    /// twice, even in two aggregates if the application has rewritten the row.
    heads: HashMap<(EventId, u128), Head>,
    /// The aggregates whose rows of a source table are returned.
    stalled: HashSet<ChainKey>,
    /// The number of all followers.
    rows: usize,
    /// The size of all followers in bytes.
    weight: usize,
    /// The last events of the chains that have ended since the last claim.
    finished: Vec<EventId>,
    /// Until then, the end of any event may concern followers that this relay has postponed.
    reports_all_until: Monotonic,
    /// The event types that have been confirmed, and have not been unroutable since.
    confirmed_types: Arc<BTreeSet<String>>,
}

impl Chains {
    pub(crate) fn new(order: Order) -> Self {
        Self {
            order,
            followers: HashMap::new(),
            heads: HashMap::new(),
            stalled: HashSet::new(),
            rows: 0,
            weight: 0,
            finished: Vec::new(),
            reports_all_until: Monotonic::default(),
            confirmed_types: Arc::default(),
        }
    }

    /// Returns the events whose followers the next claim must wake, or `None` outside ordered mode.
    pub(crate) fn take_finished(&mut self) -> Option<Vec<EventId>> {
        matches!(self.order, Order::PerAggregate { .. }).then(|| std::mem::take(&mut self.finished))
    }

    /// Returns the value for [`ClaimRequest::confirmed_types`](crate::lease::ClaimRequest::confirmed_types).
    pub(crate) fn confirmed_types(&self) -> Option<Arc<BTreeSet<String>>> {
        (self.confirmed_types.len() < CONFIRMED_TYPES_MAX).then(|| Arc::clone(&self.confirmed_types))
    }

    pub(crate) fn record_confirmation(&mut self, event_type: &str) {
        if self.confirmed_types.len() < CONFIRMED_TYPES_MAX && !self.confirmed_types.contains(event_type) {
            Arc::make_mut(&mut self.confirmed_types).insert(event_type.into());
        }
    }

    pub(crate) fn record_unroutable(&mut self, event_type: &str) {
        if self.confirmed_types.contains(event_type) {
            Arc::make_mut(&mut self.confirmed_types).remove(event_type);
        }
    }

    /// Records that a claim has postponed followers.
    pub(crate) fn record_postponement(&mut self, now: Monotonic) {
        self.reports_all_until = now.plus(2 * WATCHED_AGE);
    }

    /// Returns the number of rows that wait behind a head.
    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    pub(crate) fn weight(&self) -> usize {
        self.weight
    }

    /// Returns whether an event with an aggregate is being published or settled.
    pub(crate) fn has_heads(&self) -> bool {
        !self.heads.is_empty()
    }

    pub(crate) fn is_head(&self, settlement: &Settlement) -> bool {
        self.has_heads() && self.heads.contains_key(&(settlement.id().clone(), settlement.token().bits()))
    }

    /// Returns whether a claimed event waits until `settlement` is written.
    pub(crate) fn has_follower(&self, settlement: &Settlement) -> bool {
        let head = || self.heads.get(&(settlement.id().clone(), settlement.token().bits()));
        self.rows > 0
            && head()
                .and_then(|head| self.followers.get(&head.aggregate))
                .is_some_and(|rows| !rows.is_empty())
    }

    /// Returns the claims that wait behind a head, in no particular order.
    pub(crate) fn followers_mut(&mut self) -> impl Iterator<Item = &mut Claim> {
        self.followers.values_mut().flatten()
    }

    pub(crate) fn has_stalled_aggregates(&self) -> bool {
        !self.stalled.is_empty()
    }

    pub(crate) fn lift_stalls(&mut self) {
        self.stalled.clear();
    }

    /// Returns whether the leader may have read this row without knowing that an earlier one has failed.
    pub(crate) fn holds_back(&self, claim: &Claim) -> bool {
        let aggregate = &claim.event.aggregate;
        // The destinations of a source table share one order.
        let is_stalled =
            |id: &String| self.stalled.contains(&(aggregate.kind.clone(), id.clone(), ReceiverId::default()));
        claim.lease.is_in_sequence
            && self.has_stalled_aggregates()
            && aggregate.id.as_ref().is_some_and(is_stalled)
    }

    /// Adds a claim to its aggregate's chain. Returns the claim if it can be published now.
    pub(crate) fn add_claim(&mut self, claim: Claim, routes: &RouteTable) -> Option<Claim> {
        if self.order == Order::Pipelined || Safeguard::Chain.is_disabled_by_test() {
            return Some(claim);
        }
        let aggregate = &claim.event.aggregate;
        let Some(id) = &aggregate.id else { return Some(claim) };
        let key = (aggregate.kind.clone(), id.clone(), routes.receiver_of(&claim.event));
        if let Some(followers) = self.followers.get_mut(&key) {
            self.rows += 1;
            self.weight += claim.weight();
            followers.push_back(claim);
            return None;
        }
        self.make_head(&claim, key.clone());
        self.followers.insert(key, VecDeque::new());
        Some(claim)
    }

    fn make_head(&mut self, claim: &Claim, aggregate: ChainKey) {
        let head = Head { aggregate, is_in_sequence: claim.lease.is_in_sequence };
        self.heads.insert((claim.event.id.clone(), claim.lease.token.bits()), head);
    }

    /// Removes the head that `settlement` belongs to, and returns it.
    fn remove_head(&mut self, settlement: &Settlement) -> Option<Head> {
        if self.heads.is_empty() {
            return None;
        }
        self.heads.remove(&(settlement.id().clone(), settlement.token().bits()))
    }

    /// Makes the next event of the finished event's aggregate the head, and returns it.
    fn next(&mut self, finished: &Settlement) -> Option<Claim> {
        let key = self.remove_head(finished)?.aggregate;
        let Some(claim) = self.followers.get_mut(&key).and_then(VecDeque::pop_front) else {
            self.followers.remove(&key);
            return None;
        };
        self.rows -= 1;
        self.weight -= claim.weight();
        self.make_head(&claim, key);
        Some(claim)
    }

    /// Releases the rest of the chain if `settlement` retries or blocks its head.
    pub(crate) fn release_if_blocked(&mut self, settlement: &Settlement) -> Vec<Settlement> {
        let (delay, why) = match (settlement.to(), self.order) {
            (Transition::Sent(_), _)
            | (Transition::Dead { .. }, Order::PerAggregate { dead: DeadHead::Skip })
            | (_, Order::Pipelined) => return Vec::new(),
            (Transition::Dead { .. }, Order::PerAggregate { dead: DeadHead::Block })
                if settlement.unblocks()
                    || !self.waits_for_dead_letter(settlement)
                    || Safeguard::ChainStopsAtDead.is_disabled_by_test() =>
            {
                return Vec::new();
            }
            (Transition::Dead { .. }, Order::PerAggregate { dead: DeadHead::Block }) => {
                (BLOCKED_DELAY, BEHIND_DEAD)
            }
            _ if Safeguard::ChainGoesBack.is_disabled_by_test() => return Vec::new(),
            (Transition::Retry { delay, .. } | Transition::Release { delay, .. }, _) => {
                (BLOCKED_DELAY.min(*delay), BEHIND)
            }
        };
        self.cut_chain(settlement, delay, why)
    }

    fn waits_for_dead_letter(&self, settlement: &Settlement) -> bool {
        let head = self.heads.get(&(settlement.id().clone(), settlement.token().bits()));
        head.is_none_or(|Head { aggregate: (_, _, receiver), .. }| receiver.waits_for_dead_letters())
    }

    /// Ends the chain whose head `settlement` belongs to, and releases its followers with `delay`.
    fn cut_chain(&mut self, settlement: &Settlement, delay: Duration, why: &str) -> Vec<Settlement> {
        let Some(head) = self.remove_head(settlement) else { return Vec::new() };
        let followers = self.followers.remove(&head.aggregate).unwrap_or_default();
        if head.is_in_sequence || followers.iter().any(|claim| claim.lease.is_in_sequence) {
            self.stalled.insert(head.aggregate);
        }
        self.rows -= followers.len();
        self.weight -= followers.iter().map(Claim::weight).sum::<usize>();
        followers
            .into_iter()
            .map(|claim| claim.release(delay, why).because(ReleaseCause::BehindEarlierEvent))
            .collect()
    }

    /// Releases the followers of all chains without a delay, for a shutdown.
    pub(crate) fn release_followers(&mut self) -> Vec<Settlement> {
        self.rows = 0;
        self.weight = 0;
        // The map's own order differs between runs, and the engine must be deterministic.
        let mut chains: Vec<_> = self.followers.iter_mut().collect();
        chains.sort_unstable_by_key(|(aggregate, _)| *aggregate);
        let all = chains.into_iter().flat_map(|(_, followers)| followers.drain(..));
        all.map(|claim| claim.release(Duration::ZERO, "")).collect()
    }

    /// Drops all chains. Their leases expire, and a sweep recovers the rows.
    pub(crate) fn clear(&mut self) {
        *self = Self::new(self.order);
    }
}

impl<D: RandomSource> Relay<D> {
    /// Queues the result of a confirmed event that is safe to repeat. Its follower waits for that write only with a stated
    /// mode, or for a source table.
    pub(crate) fn push_repeatable(&mut self, now: Monotonic, sent: Settlement) {
        let goes_on = self.routes.has_separate_orders() && self.chains.has_follower(&sent);
        let follower = if goes_on { self.chains.next(&sent) } else { None };
        self.push_settlement(now, sent);
        if let Some(follower) = follower {
            self.route_claim(now, follower);
        }
    }

    pub(crate) fn start_next_in_chain(&mut self, now: Monotonic, finished: &Settlement) {
        let heads = self.chains.heads.len();
        if let Some(claim) = self.chains.next(finished) {
            self.route_claim(now, claim);
        } else if self.chains.heads.len() < heads {
            self.record_chain_end(now, finished);
        }
    }

    /// Records that the relay has finished its rows of an aggregate, so that the next claim wakes a postponed follower.
    fn record_chain_end(&mut self, now: Monotonic, last: &Settlement) {
        // The claims for HTTP destinations have their own pace.
        let frees_backlog = last.is_confirmed_message && self.claimer.has_backlog;
        self.claimer.record_change(if frees_backlog { Missed::ChainEndInBacklog } else { Missed::ChainEnd });

        let must_report = frees_backlog || self.may_have_postponed_followers(now, last);
        if must_report && !Safeguard::WakeFollowers.is_disabled_by_test() {
            self.chains.finished.push(last.id().clone());
            self.wake(now);
        } else if self.claimer.followers == Followers::Waiting {
            self.wake(now);
        }
    }

    /// Returns whether some relay may have postponed rows behind this event, and no longer watches them.
    pub(crate) fn may_have_postponed_followers(&self, now: Monotonic, head: &Settlement) -> bool {
        !head.is_younger_than(WATCHED_AGE, now, self.settings.lease)
            || now < self.chains.reports_all_until
            || self.routes.selects_types()
    }

    /// Releases the rows behind an event that this relay lost, so that they cannot overtake it.
    pub(crate) fn cut_chain(&mut self, now: Monotonic, lost: &Settlement) {
        for settlement in self.chains.cut_chain(lost, LOST_DELAY, BEHIND) {
            self.push_settlement(now, settlement);
        }
    }
}
