//! Relays in exclusive mode: what `store/src/outbox/exclusive.rs` does around the engine, with the shipped [`Owner`].

use std::time::Duration;

use consign_core::lease::ClaimRequest;
use consign_core::owner::{Held, Owner, Taking};
use consign_core::ports::{Claimed, StoreError};
use consign_core::relay::Input;
use consign_core::settle::{SettleBatch, Settled, Settlement};
use consign_core::time::Monotonic;

use crate::draw::Seeded;
use crate::options::Fault;
use crate::store::Claimer;
use crate::trace::Actor;

use super::situations::Met;
use super::{Event, World};

/// What kind of relay a process is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Claims(Claimer),
    /// It owns the outbox for so long at a time, or stands by.
    Owns(Duration),
}

/// What a process in exclusive mode has beside its engine.
#[derive(Debug)]
pub(super) struct Owning {
    owner: Owner,
    /// The answer on its way: under which lease its rows were taken, and how.
    taken: Option<(u128, Vec<(String, Held)>)>,
    /// The settle on its way has rows that were only read.
    settles_read: bool,
}

impl Owning {
    pub fn new(held_max: usize) -> Self {
        Self { owner: Owner::new(held_max), taken: None, settles_read: false }
    }

    /// The token of its lease on the outbox.
    pub fn tenure(&self, now: Monotonic) -> Option<u128> {
        self.owner.token(now)
    }

    /// Whether the process has only read the row under this token.
    pub fn has_read(&self, row: usize, token: u128) -> bool {
        !self.owner.is_idle() && self.owner.checksum(&row.to_string(), token).is_some()
    }
}

/// For each settlement of a row that was only read: the token of the lease on the outbox, and the row's checksum.
pub(super) type Unclaimed = Vec<Option<(u128, i64)>>;

impl World {
    /// It follows from the seed, so that it is known of the dead, too.
    fn kind(&self, relay: usize, incarnation: u64) -> Kind {
        let Some(owners) = self.options.owners else { return Kind::Claims(Claimer::Competing) };
        let mut draw = Seeded::new(self.options.seed ^ (incarnation << 48) ^ ((relay as u64) << 40));
        let (old, competing) = (draw.chance(30), draw.chance(30));
        if old && self.options.faults.may(Fault::OldRelays) && !self.cut.faults.contains(&Fault::OldRelays) {
            Kind::Claims(Claimer::Old)
        } else if competing && owners.mixed {
            Kind::Claims(Claimer::Competing)
        } else {
            Kind::Owns(owners.lease)
        }
    }

    /// A process that owns the outbox renews its lease, and will look again.
    pub(super) fn keep(&mut self, relay: usize, incarnation: u64) {
        let now = self.book.now;
        let Kind::Owns(lease) = self.kind(relay, incarnation) else { return };
        if !self.slots[relay].is(incarnation) {
            return;
        }
        self.schedule(lease / 3, Event::Keep { relay, incarnation });
        let slot = &self.slots[relay];
        let Some(token) = slot.owning.tenure(now).filter(|_| slot.paused_until <= now) else { return };
        if !self.strikes(Fault::StoreFailures, 40) && !self.strikes(Fault::SlowStore, 40) {
            let until = if self.store.prolong(now, token, lease, true) { now.plus(lease) } else { now };
            self.slots[relay].owning.owner.renew(token, until);
        }
    }

    /// The store's answer to a claim of any kind of relay.
    pub(super) fn claim(&mut self, relay: usize, incarnation: u64, request: &ClaimRequest) -> Input {
        let claimed = match self.kind(relay, incarnation) {
            Kind::Claims(by) => {
                if by == Claimer::Old {
                    self.strikes.count(Fault::OldRelays);
                }
                let admitted = self.store.admits(self.book.now, by);
                self.book.met.meet_if(!admitted, Met::StoodBy);
                admitted.then(|| self.store.claim_as(&mut self.book, request, by))
            }
            Kind::Owns(lease) if self.slots[relay].is(incarnation) => self.take(relay, request, lease),
            Kind::Owns(_) => Some(Claimed::default()),
        };
        let owned = || Input::ClaimFailed(StoreError::Unavailable("another relay owns the outbox".into()));
        claimed.map_or_else(owned, Input::Claimed)
    }

    fn take(&mut self, relay: usize, request: &ClaimRequest, lease: Duration) -> Option<Claimed> {
        let (now, token) = (self.book.now, request.token().bits());
        let Owning { owner, taken, .. } = &mut self.slots[relay].owning;
        if owner.token(now).is_none()
            && let Some(expired) = self.store.take_over(now, token, lease)
        {
            owner.begin(token, now.plus(lease), expired);
            self.book.met.meet_if(expired, Met::TookOver);
            self.book.note(Actor::Relay(relay), "owns the outbox", None, 0);
        }
        let Some(tenure) = owner.token(now) else { return Some(Claimed::default()) };
        if self.store.has_rivals(now, owner) && owner.beware(now) {
            self.book.met.meet(Met::OwnerMetRival);
        }
        let (claimed, held) = self.store.read(&mut self.book, request, owner, tenure)?;
        *taken = Some((tenure, held));
        Some(claimed)
    }

    pub(super) fn unclaimed(&mut self, relay: usize, batch: &SettleBatch) -> Unclaimed {
        let Owning { owner, settles_read, .. } = &mut self.slots[relay].owning;
        let tenure = owner.token(self.book.now);
        let read = |one: &Settlement| tenure.zip(owner.checksum(one.id().as_str(), one.token().bits()));
        let unclaimed: Unclaimed = batch.settlements.iter().map(read).collect();
        *settles_read = unclaimed.iter().any(Option::is_some);
        unclaimed
    }

    /// What an owner makes of an answer before its engine gets it.
    pub(super) fn owner_hears(&mut self, relay: usize, input: &mut Input) {
        let now = self.book.now;
        let Owning { owner, taken, settles_read } = &mut self.slots[relay].owning;
        match input {
            Input::Claimed(claimed) => {
                if let Some((tenure, held)) = taken.take() {
                    *claimed = owner.receive(now, tenure, (std::mem::take(claimed), held));
                }
            }
            Input::ClaimFailed(_) => *taken = None,
            Input::Settled(batch, answers) => {
                if *settles_read && answers.contains(&Settled::Fenced) {
                    owner.beware(now);
                }
                batch.settlements.iter().for_each(|one| owner.settled(one.id().as_str(), one.token().bits()));
            }
            Input::SettleFailed(_, StoreError::Data(_)) => drop(owner.beware(now)),
            _ => {}
        }
    }

    /// An owner whose engine has stopped gives its lease up, unless rows are left in its hands.
    pub(super) fn leave(&mut self, relay: usize) {
        let (now, owner) = (self.book.now, &self.slots[relay].owning.owner);
        if let Some(token) = owner.token(now).filter(|_| owner.is_idle()) {
            self.store.prolong(now, token, Duration::ZERO, owner.taking(now) == Taking::Inherit);
            self.book.met.meet(Met::OwnerLeft);
        }
    }

    /// Whether every repeat can be known as one: whoever follows an owner is one too, and finds its rows first.
    pub(super) fn knows_repeats(&self) -> bool {
        let hidden = [Fault::OldRelays, Fault::LockedRows, Fault::ClockJumps];
        let plain = !hidden.into_iter().any(|fault| self.options.faults.may(fault));
        self.options.owners.is_none_or(|owners| plain && !owners.mixed)
    }
}
