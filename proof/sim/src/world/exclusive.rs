//! Relays in exclusive mode. Mirrors `store/src/outbox/exclusive.rs` and uses the production [`Leader`].

use std::time::Duration;

use consign_core::leader::sequence::Fetched;
use consign_core::leader::{Held, Leader};
use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, StoreError};
use consign_core::relay::Input;
use consign_core::settle::{SettleBatch, Settled, Settlement};
use consign_core::time::Monotonic;

use crate::draw::Seeded;
use crate::options::Fault;
use crate::store::Claimer;
use crate::store::sequence::Fetch;
use crate::trace::Actor;

use super::situations::Met;
use super::{Event, World};

/// The mode in which a relay process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Claims(Claimer),
    /// Exclusive mode, with this lease length. The relay is either the leader or on standby.
    Owns(Duration),
}

/// The state that a relay in exclusive mode keeps in addition to its engine.
#[derive(Debug)]
pub(super) struct LeaderState {
    owner: Leader,
    /// For the claim reply in transit, the leader token and the rows that were taken.
    taken: Option<(u128, TakenRows)>,
    /// Whether the pending settle contains rows that were read without a claim.
    settles_read: bool,
}

#[derive(Debug)]
enum TakenRows {
    ByDueTime(Vec<(String, Held)>),
    BySequence(Fetched),
}

impl LeaderState {
    pub fn new(held_max: usize) -> Self {
        Self { owner: Leader::new(held_max), taken: None, settles_read: false }
    }

    /// Returns the leader token while the lease on the outbox is valid.
    pub fn leader_token(&self, now: Monotonic) -> Option<u128> {
        self.owner.token(now)
    }

    /// Returns true if the row was read under this token without being claimed.
    pub fn has_read(&self, row: usize, token: u128) -> bool {
        !self.owner.is_idle() && self.owner.checksum(&row.to_string(), token).is_some()
    }
}

/// How the store settles one row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RowWrite {
    Claimed,
    Unclaimed {
        leader_token: u128,
        checksum: i64,
    },
    /// The engine has returned the row, which needs no write.
    None,
}

impl World {
    /// Derives the mode from the seed, so that it is also known for a process that has crashed.
    fn kind(&self, relay: usize, incarnation: u64) -> Kind {
        let Some(owners) = self.options.owners else { return Kind::Claims(Claimer::Competing) };
        let mut draw = Seeded::new(self.options.seed ^ (incarnation << 48) ^ ((relay as u64) << 40));
        let old = draw.chance(30);
        let competing = draw.chance(30);
        if old && self.options.faults.may(Fault::OldRelays) && !self.cut.faults.contains(&Fault::OldRelays) {
            Kind::Claims(Claimer::Old)
        } else if competing && owners.mixed {
            Kind::Claims(Claimer::Competing)
        } else {
            Kind::Owns(owners.lease)
        }
    }

    /// Renews the leader's lease and schedules the next renewal.
    pub(super) fn keep(&mut self, relay: usize, incarnation: u64) {
        let now = self.log.now;
        let Kind::Owns(lease) = self.kind(relay, incarnation) else { return };
        if !self.slots[relay].is(incarnation) {
            return;
        }
        self.schedule(lease / 3, Event::Keep { relay, incarnation });
        let slot = &self.slots[relay];
        let Some(token) = slot.leader.leader_token(now).filter(|_| slot.paused_until <= now) else { return };
        if !self.inject(Fault::StoreFailures, 40) && !self.inject(Fault::SlowStore, 40) {
            let until = if self.store.prolong(now, token, lease, true) { now.plus(lease) } else { now };
            self.slots[relay].leader.owner.renew(token, until);
        }
    }

    /// Runs a claim for a relay in any mode and returns the store's reply.
    pub(super) fn claim(&mut self, relay: usize, incarnation: u64, request: &ClaimRequest) -> Input {
        let claimed = match self.kind(relay, incarnation) {
            Kind::Claims(by) => {
                if by == Claimer::Old {
                    self.injections.count(Fault::OldRelays);
                }
                let admitted = self.store.admits(self.log.now, by);
                self.log.met.meet_if(!admitted, Met::StoodBy);
                admitted.then(|| self.store.claim_as(&mut self.log, request, by))
            }
            Kind::Owns(lease) if self.slots[relay].is(incarnation) => self.take(relay, request, lease),
            Kind::Owns(_) => Some(Claimed::default()),
        };
        let owned = || Input::ClaimFailed(StoreError::Unavailable("another relay is the leader".into()));
        claimed.map_or_else(owned, Input::Claimed)
    }

    fn take(&mut self, relay: usize, request: &ClaimRequest, lease: Duration) -> Option<Claimed> {
        let now = self.log.now;
        let token = request.token().bits();
        let LeaderState { owner, taken, .. } = &mut self.slots[relay].leader;
        if owner.token(now).is_none()
            && let Some(expired) = self.store.take_over(now, token, lease)
        {
            owner.begin(token, now.plus(lease), expired);
            self.log.met.meet_if(expired, Met::TookOver);
            self.log.note(Actor::Relay(relay), "becomes the leader", None, 0);
        }
        let Some(leader_token) = owner.token(now) else { return Some(Claimed::default()) };

        if let Some(facts) = &mut self.order {
            return match self.store.fetch_in_sequence(&mut self.log, request, owner, leader_token) {
                Fetch::Wait(claimed) => Some(claimed),
                Fetch::Fenced => None,
                Fetch::Rows(mut fetched, skipped) => {
                    facts.long_locked.extend(skipped);
                    let claimed = std::mem::take(&mut fetched.taken.0);
                    *taken = Some((leader_token, TakenRows::BySequence(fetched)));
                    Some(claimed)
                }
            };
        }

        let (claimed, held) = self.store.fetch(&mut self.log, request, owner, leader_token)?;
        *taken = Some((leader_token, TakenRows::ByDueTime(held)));
        Some(claimed)
    }

    pub(super) fn plan_writes(&mut self, relay: usize, batch: &SettleBatch) -> Vec<RowWrite> {
        let LeaderState { owner, settles_read, .. } = &mut self.slots[relay].leader;
        let leader_token = owner.token(self.log.now);
        let write = |one: &Settlement| match leader_token.zip(owner.unclaimed(one)) {
            _ if !owner.needs_write(one) => RowWrite::None,
            Some((leader_token, (checksum, _))) => RowWrite::Unclaimed { leader_token, checksum },
            None => RowWrite::Claimed,
        };
        let writes: Vec<RowWrite> = batch.settlements.iter().map(write).collect();
        *settles_read = writes.iter().any(|write| matches!(write, RowWrite::Unclaimed { .. }));
        writes
    }

    /// Runs a settle for a relay in any mode.
    pub(super) fn settle(&mut self, batch: &SettleBatch, writes: &[RowWrite]) -> Vec<Settled> {
        for (settlement, write) in batch.settlements.iter().zip(writes) {
            if let RowWrite::Unclaimed { leader_token, checksum } = *write {
                self.store.claim_in_settle(&mut self.log, settlement, (leader_token, checksum));
            }
        }
        if !writes.contains(&RowWrite::None) {
            return self.store.settle(&mut self.log, batch);
        }
        let settle = |(settlement, write): (_, &RowWrite)| match write {
            RowWrite::None => Settled::Applied,
            RowWrite::Claimed | RowWrite::Unclaimed { .. } => {
                self.store.settle_one(&mut self.log, settlement, batch.repeat)
            }
        };
        batch.settlements.iter().zip(writes).map(settle).collect()
    }

    /// Updates the leader's state from a store reply before the engine receives the reply.
    pub(super) fn update_leader(&mut self, relay: usize, input: &mut Input) {
        let now = self.log.now;
        let LeaderState { owner, taken, settles_read } = &mut self.slots[relay].leader;
        match input {
            Input::Claimed(claimed) => match taken.take() {
                Some((leader_token, TakenRows::ByDueTime(held))) => {
                    *claimed = owner.receive(now, leader_token, (std::mem::take(claimed), held));
                }
                Some((leader_token, TakenRows::BySequence(mut fetched))) => {
                    fetched.taken.0 = std::mem::take(claimed);
                    *claimed = owner.receive_in_sequence(now, leader_token, fetched);
                }
                None => {}
            },
            Input::ClaimFailed(_) => *taken = None,
            Input::Settled(batch, answers) => {
                if *settles_read && answers.contains(&Settled::Fenced) {
                    owner.record_foreign_writer(now);
                }
                batch.settlements.iter().for_each(|one| owner.settled(one));
            }
            Input::SettleFailed(_, StoreError::Data(_) | StoreError::Mismatch(_)) => {
                owner.record_foreign_writer(now);
            }
            _ => {}
        }
    }

    /// Releases the leader's lease after its engine has stopped, unless the leader still holds rows.
    pub(super) fn leave(&mut self, relay: usize) {
        let now = self.log.now;
        let LeaderState { owner, .. } = &mut self.slots[relay].leader;
        if let Some(token) = owner.token(now).filter(|_| owner.is_idle()) {
            let unfinished = owner.leaves_duplicates(now);
            self.store.prolong(now, token, Duration::ZERO, unfinished);
            self.log.met.meet(Met::OwnerLeft);
        }
    }

    /// Returns true if every duplicate can be flagged. That requires each leader's successor to be a leader
    /// that reads the same rows first.
    pub(super) fn detects_duplicates(&self) -> bool {
        let hidden = [Fault::OldRelays, Fault::LockedRows, Fault::ClockJumps];
        let plain = !hidden.into_iter().any(|fault| self.options.faults.may(fault));
        self.options.owners.is_none_or(|owners| plain && !owners.mixed)
    }
}
