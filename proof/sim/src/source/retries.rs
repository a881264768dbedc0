//! The retry table: an ordinary outbox that only the leader claims from. The main simulation tests such a table's own
//! rules, so this one has only what the leader depends on.

use std::collections::{BTreeMap, BTreeSet};

use consign_core::lease::ClaimRequest;
use consign_core::ports::Claimed;
use consign_core::relay::Order;
use consign_core::settle::{Settled, Settlement, SweepRequest, Swept, Transition};
use consign_core::source::{RetryState, UnfinishedRetries};
use consign_core::time::Monotonic;

use crate::store::Status;
use crate::trace::Actor;

use super::copies::Entry;
use super::environment::Environment;
use super::history::{Content, Kind};
use super::situations::Met;
use super::table::parse_id;

pub(super) const SWEPT: &str = "swept";
const SUSPECT: &str = "suspect";

#[derive(Clone, Copy, Debug)]
pub(super) struct Retry {
    pub content: Content,
    /// The event's place in the order of the retry table.
    pub place: u64,
    pub status: Status,
    pub attempts: u32,
    pub lease: Option<(u128, Monotonic)>,
    pub created_at: Monotonic,
    pub due: Monotonic,
    /// The `last_outcome` column.
    pub outcome: &'static str,
    pub is_replay: bool,
}

impl Retry {
    pub fn has_failed(&self) -> bool {
        matches!(self.status, Status::Dead | Status::Discarded)
    }

    pub fn is_unsent(&self) -> bool {
        matches!(self.status, Status::New | Status::Sending)
    }

    /// Returns whether the event may have crashed a relay, and so must be claimed alone.
    fn is_suspect(&self) -> bool {
        self.attempts >= 2 && [SWEPT, SUSPECT].contains(&self.outcome)
    }
}

#[derive(Debug, Default)]
pub(super) struct RetryTable {
    pub rows: BTreeMap<usize, Retry>,
    /// The table `consign_copy`.
    pub entries: BTreeMap<usize, Entry>,
    pub inserted: u64,
    pub had_dead_letter: bool,
}

impl Environment {
    pub fn aggregate_of(&self, content: Content) -> Option<usize> {
        self.history.events[content.event].aggregate
    }

    /// Changes the status of an event in the retry table, and ends its lease.
    pub fn change_retry(&mut self, actor: Actor, id: usize, to: Status, outcome: &'static str) -> &mut Retry {
        let retry = self.retries.rows.get_mut(&id).expect("the event is in the retry table");
        self.log.note_change(actor, outcome, id, (retry.status.word(), to.word()));
        retry.status = to;
        retry.outcome = outcome;
        retry.lease = None;
        self.history.progress += 1;
        self.retries.had_dead_letter |= retry.has_failed();
        let is_skipped = to == Status::Dead && !self.setup.blocks_behind_dead();
        self.history.events[retry.content.event].may_be_overtaken |=
            is_skipped || matches!(to, Status::Sent | Status::Discarded);
        retry
    }

    /// Returns the events that may be claimed, in the order of a claim.
    fn claimable(&self) -> Vec<usize> {
        let now = self.log.now;
        let is_open = |retry: &Retry| {
            retry.is_unsent() || retry.status == Status::Dead && self.setup.blocks_behind_dead()
        };
        let mut open: Vec<_> = self.retries.rows.iter().filter(|(_, retry)| is_open(retry)).collect();
        let is_due = |retry: &Retry| retry.status == Status::New && retry.due <= now;
        if self.setup.settings.order == Order::Pipelined {
            open.retain(|(_, retry)| is_due(retry));
            open.sort_by_key(|(_, retry)| (retry.due, retry.place));
        } else {
            let claimed = open.iter().filter(|(_, retry)| retry.status == Status::Sending);
            let mut blocked: BTreeSet<_> =
                claimed.filter_map(|(_, retry)| self.aggregate_of(retry.content)).collect();
            open.sort_by_key(|(_, retry)| retry.place);
            open.retain(|(_, retry)| {
                let aggregate = self.aggregate_of(retry.content);
                let is_free =
                    is_due(retry) && aggregate.is_none_or(|aggregate| !blocked.contains(&aggregate));
                blocked.extend(aggregate.filter(|_| !is_free));
                is_free
            });
        }
        open.into_iter().map(|(id, _)| *id).collect()
    }

    pub fn claim_retries(&mut self, token: u128, request: &ClaimRequest, claimed_at: Monotonic) -> Claimed {
        let now = self.log.now;
        let mut ids = if self.is_leader(token) { self.claimable() } else { Vec::new() };
        let suspect = ids.iter().position(|id| self.retries.rows[id].is_suspect());
        let limit = suspect.map_or(usize::MAX, |place| place.max(1)).min(request.limit as usize);
        let mut claimed = Claimed { more: ids.len() > limit, ..Claimed::default() };
        ids.truncate(limit);
        for id in ids {
            let retry = self.retries.rows.get_mut(&id).expect("the event was just listed");
            let is_suspect = retry.is_suspect();
            self.log.note_change(Actor::Store, "claim", id, (retry.status.word(), Status::Sending.word()));
            retry.status = Status::Sending;
            retry.attempts += 1;
            retry.lease = Some((request.token().bits(), now.plus(request.length)));
            let mut event =
                self.history.decode(retry.content, claimed_at).expect("only readable rows are copied");
            if !retry.outcome.is_empty() {
                event.mark_repeat();
            }
            let claim = request.claim(event, retry.attempts, now.since(retry.created_at));
            claimed.claims.push(if is_suspect { claim.suspected() } else { claim });
        }
        claimed
    }

    pub fn settle_retries(&mut self, settlements: &[&Settlement], is_repeat: bool) -> Vec<Settled> {
        settlements.iter().map(|settlement| self.settle_retry(settlement, is_repeat)).collect()
    }

    fn settle_retry(&mut self, settlement: &Settlement, is_repeat: bool) -> Settled {
        let now = self.log.now;
        let id = parse_id(settlement.id().as_str());
        let outcome = settlement.to().word();
        let Some(retry) = self.retries.rows.get(&id) else { return Settled::Fenced };
        if retry.lease.is_none_or(|(token, _)| token != settlement.token().bits()) {
            let is_applied = is_repeat && retry.lease.is_none() && retry.outcome == outcome;
            return if is_applied { Settled::AlreadyApplied } else { Settled::Fenced };
        }
        match settlement.to() {
            Transition::Sent(_) => {
                let is_replay = self.change_retry(Actor::Store, id, Status::Sent, outcome).is_replay;
                self.log.met.meet_if(is_replay, Met::ReplaySent);
            }
            Transition::Retry { delay, .. } => {
                self.change_retry(Actor::Store, id, Status::New, outcome).due = now.plus(*delay);
            }
            Transition::Release { delay, .. } => {
                let retry = self.change_retry(Actor::Store, id, Status::New, outcome);
                retry.due = now.plus(*delay);
                retry.attempts -= 1;
            }
            Transition::Dead { .. } => _ = self.change_retry(Actor::Store, id, Status::Dead, outcome),
        }
        Settled::Applied
    }

    pub fn sweep(&mut self, request: SweepRequest) -> Swept {
        let now = self.log.now;
        let expired =
            self.retries.rows.iter().filter(|(_, retry)| retry.lease.is_some_and(|(_, end)| end <= now));
        let expired: Vec<_> = expired.map(|(id, retry)| (*id, *retry)).take(request.limit as usize).collect();
        let mut swept = Swept::default();
        for (id, retry) in expired {
            let is_old = now.since(retry.created_at) >= request.min_age_before_dead;
            if retry.attempts >= request.attempts_max && is_old && retry.outcome == SUSPECT {
                self.change_retry(Actor::Store, id, Status::Dead, SWEPT);
                self.log
                    .met
                    .meet_if(self.history.kind(retry.content) == Kind::Crashing, Met::CrashingEventDead);
                swept.dead += 1;
            } else {
                let outcome = if [SWEPT, SUSPECT].contains(&retry.outcome) { SUSPECT } else { SWEPT };
                self.change_retry(Actor::Store, id, Status::New, outcome).due = now.plus(request.delay);
                swept.returned += 1;
            }
        }
        swept
    }

    /// Returns those of the aggregates that have unfinished events.
    pub fn unfinished_retries(&mut self, aggregate_ids: &[String]) -> UnfinishedRetries {
        let unfinished = |retry: &Retry| {
            let state = match retry.status {
                Status::Dead if self.setup.blocks_behind_dead() => RetryState::Dead,
                _ => retry.is_unsent().then_some(RetryState::Unsent)?,
            };
            let id = self.aggregate_of(retry.content)?.to_string();
            aggregate_ids.contains(&id).then_some(((None, id), state))
        };
        let found: Vec<_> = self.retries.rows.values().filter_map(unfinished).collect();
        self.log.met.meet_if(found.iter().any(|(_, state)| *state == RetryState::Unsent), Met::BehindCopy);
        UnfinishedRetries { has_unsent: self.retries.rows.values().any(Retry::is_unsent), of_page: found }
    }
}
