//! Ordered mode: the claimed events of an aggregate form a chain, and each is published after the previous is
//! SENT.
//!
//! ```text
//! claimed A1 A2 A3 B1 ──► A1 and B1 are published; A2 and A3 wait
//! A1 is SENT          ──► A2 is published
//! A2 must be retried  ──► A3 is released with the same delay
//! ```
//!
//! Chains hold only this relay's rows. The store's claim guarantees that no earlier event is unfinished
//! elsewhere.
//!
//! `is_enabled(Safeguard::..)` is always true in production. Mutation tests switch such checks off.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::event::EventId;
use crate::lease::Claim;
use crate::safeguard::{Safeguard, is_enabled};
use crate::settle::{Settlement, Transition};
use crate::time::{Monotonic, RandomSource};

use super::Relay;
use super::settings::{DeadHead, Order};

/// Delay for the events behind a DEAD event.
const BLOCKED_DELAY: Duration = Duration::from_secs(30);
/// Delay for the events behind one that another relay took over.
const LOST_DELAY: Duration = Duration::from_secs(1);
/// The `last_error` of a row that is released with an earlier event of its aggregate.
pub const BEHIND: &str = "an earlier event of its aggregate is not SENT yet";
const BEHIND_DEAD: &str = "an earlier event of its aggregate is DEAD";

/// The aggregate's type and id.
type AggregateKey = (Option<String>, String);

/// The first claim of a chain. Its token distinguishes it from an earlier claim that settles late.
#[derive(Debug)]
struct Head {
    aggregate: AggregateKey,
    token: u128,
}

#[derive(Debug)]
pub(super) struct Chains {
    order: Order,
    /// The claims that wait behind each aggregate's head, in order. Every aggregate with a head has an entry.
    followers: BTreeMap<AggregateKey, VecDeque<Claim>>,
    /// The event of each aggregate that is being published or settled.
    heads: BTreeMap<EventId, Head>,
    /// The number of all followers.
    rows: usize,
    /// The size of all followers in bytes.
    weight: usize,
}

impl Chains {
    pub(super) fn new(order: Order) -> Self {
        Self { order, followers: BTreeMap::new(), heads: BTreeMap::new(), rows: 0, weight: 0 }
    }

    /// Returns the number of rows that wait behind a head.
    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    pub(super) fn weight(&self) -> usize {
        self.weight
    }

    /// Adds a claim to its aggregate's chain. Returns the claim if it can be published now.
    pub(super) fn add_claim(&mut self, claim: Claim) -> Option<Claim> {
        if self.order == Order::Competing || !is_enabled(Safeguard::Chain) {
            return Some(claim);
        }
        let aggregate = &claim.event.aggregate;
        let Some(id) = &aggregate.id else { return Some(claim) };
        let key = (aggregate.kind.clone(), id.clone());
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

    fn make_head(&mut self, claim: &Claim, aggregate: AggregateKey) {
        let token = claim.lease.token.bits();
        self.heads.insert(claim.event.id.clone(), Head { aggregate, token });
    }

    /// Removes the head that `settlement` belongs to, and returns its aggregate.
    fn remove_head(&mut self, settlement: &Settlement) -> Option<AggregateKey> {
        let token = settlement.token().bits();
        let head = self.heads.get(settlement.id())?;
        if head.token != token {
            return None;
        }
        self.heads.remove(settlement.id()).map(|head| head.aggregate)
    }

    /// Makes the next event of the finished event's aggregate the head, and returns it.
    fn next(&mut self, finished: &Settlement) -> Option<Claim> {
        let key = self.remove_head(finished)?;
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
    pub(super) fn release_if_blocked(&mut self, settlement: &Settlement) -> Vec<Settlement> {
        let (delay, why) = match (settlement.to(), self.order) {
            (Transition::Sent(_), _)
            | (Transition::Dead { .. }, Order::PerAggregate { dead: DeadHead::Skip })
            | (_, Order::Competing) => return Vec::new(),
            (Transition::Dead { .. }, Order::PerAggregate { dead: DeadHead::Block })
                if !is_enabled(Safeguard::ChainStopsAtDead) =>
            {
                return Vec::new();
            }
            (Transition::Dead { .. }, Order::PerAggregate { dead: DeadHead::Block }) => {
                (BLOCKED_DELAY, BEHIND_DEAD)
            }
            _ if !is_enabled(Safeguard::ChainGoesBack) => return Vec::new(),
            (Transition::Retry { delay, .. } | Transition::Release { delay, .. }, _) => (*delay, BEHIND),
        };
        self.cut_chain(settlement, delay, why)
    }

    /// Ends the chain whose head `settlement` belongs to, and releases its followers with `delay`.
    fn cut_chain(&mut self, settlement: &Settlement, delay: Duration, why: &str) -> Vec<Settlement> {
        let key = self.remove_head(settlement);
        let followers = key.and_then(|key| self.followers.remove(&key)).unwrap_or_default();
        self.rows -= followers.len();
        self.weight -= followers.iter().map(Claim::weight).sum::<usize>();
        followers.into_iter().map(|claim| claim.release(delay, why)).collect()
    }

    /// Releases the followers of all chains without a delay, for a shutdown.
    pub(super) fn release_followers(&mut self) -> Vec<Settlement> {
        self.rows = 0;
        self.weight = 0;
        let all = self.followers.values_mut().flat_map(|followers| followers.drain(..));
        all.map(|claim| claim.release(Duration::ZERO, "")).collect()
    }

    /// Drops all chains. Their leases expire, and a sweep recovers the rows.
    pub(super) fn clear(&mut self) {
        *self = Self::new(self.order);
    }
}

impl<D: RandomSource> Relay<D> {
    pub(super) fn start_next_in_chain(&mut self, now: Monotonic, finished: &Settlement) {
        if let Some(claim) = self.chains.next(finished) {
            self.route_claim(now, claim);
        }
    }

    /// Releases the rows behind an event that this relay lost, so that they cannot overtake it.
    pub(super) fn cut_chain(&mut self, now: Monotonic, lost: &Settlement) {
        for settlement in self.chains.cut_chain(lost, LOST_DELAY, BEHIND) {
            self.push_settlement(now, settlement);
        }
    }
}
