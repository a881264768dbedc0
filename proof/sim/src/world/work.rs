//! Units of work on their way to the store and back: they may fail, and their answers may be lost whether they were
//! applied or not.

use std::time::Duration;

use consign_core::lease::ClaimRequest;
use consign_core::ports::StoreError;
use consign_core::relay::Input;
use consign_core::settle::{SettleBatch, Settlement, SweepRequest, Transition};
use consign_core::systemic::SystemicFailureNote;
use consign_core::time::Monotonic;

use crate::options::Fault;
use crate::store::number;
use crate::trace::Actor;

use super::owner::Unclaimed;
use super::situations::Met;
use super::{Event, World};

/// A unit of work on its way to the store.
#[derive(Debug)]
pub(super) enum Work {
    Claim(ClaimRequest),
    Settle(SettleBatch, Unclaimed),
    Sweep(SweepRequest),
    /// With the moment from which its notes count.
    ShareTrouble(Monotonic, Vec<SystemicFailureNote>),
}

impl Work {
    fn word(&self) -> &'static str {
        match self {
            Self::Claim(_) => "claim",
            Self::Settle(..) => "settle",
            Self::Sweep(_) => "sweep",
            Self::ShareTrouble(..) => "share",
        }
    }

    fn fail(self, error: StoreError) -> Input {
        match self {
            Self::Claim(_) => Input::ClaimFailed(error),
            Self::Settle(batch, _) => Input::SettleFailed(batch, error),
            Self::Sweep(_) => Input::SweepFailed(error),
            Self::ShareTrouble(..) => Input::TroubleUnshared(error),
        }
    }
}

impl World {
    pub(super) fn send_to_store(&mut self, relay: usize, work: Work) {
        let delay = self.store_delay();
        self.schedule(delay, Event::Work(relay, self.slots[relay].incarnation, work));
    }

    fn store_delay(&mut self) -> Duration {
        let longest = if self.strikes(Fault::SlowStore, 10) { 8_000 } else { 20 };
        self.span(longest)
    }

    /// The store runs a unit of work, whether or not its relay still lives.
    pub(super) fn work(&mut self, relay: usize, incarnation: u64, work: Work) {
        let alive = self.slots[relay].is(incarnation);
        // A dead relay's unit may still be in a buffer that is lost; after the end nobody would clean up behind it.
        if !alive && (self.finishing || self.draw.chance(50)) {
            return;
        }
        let answer = match self.failure(&work) {
            Some((error, after)) => {
                self.book.note(Actor::Store, failed(&work), None, 0);
                return self.answer(relay, incarnation, work.fail(error), after);
            }
            None => self.apply(relay, incarnation, work),
        };
        let lost = self.strikes(Fault::LostCommits, 15);
        let answer = if lost { self.lose(answer) } else { answer };
        self.answer(relay, incarnation, answer, Duration::ZERO);
    }

    fn answer(&mut self, relay: usize, incarnation: u64, answer: Input, after: Duration) {
        let delay = self.store_delay();
        self.schedule(after + delay, Event::Reply(relay, incarnation, answer));
    }

    /// Why the unit is rolled back, and after how long a wait.
    fn failure(&mut self, work: &Work) -> Option<(StoreError, Duration)> {
        if let Work::Settle(batch, _) = work {
            if batch.settlements.iter().any(|settlement| unfit(settlement.to())) {
                self.book.met.meet(Met::SettleNarrowed);
                return Some((StoreError::Data("invalid byte sequence 0x00".into()), Duration::ZERO));
            }
            if batch.settlements.iter().any(|settlement| self.refuses_status(settlement)) {
                self.strikes.count(Fault::RefusedStatuses);
                return Some((StoreError::Data("status does not take the word".into()), Duration::ZERO));
            }
        }
        if self.strikes(Fault::Deadlocks, 15) {
            self.book.met.meet(match work {
                Work::Claim(_) => Met::ClaimDeadlock,
                Work::Settle(..) => Met::SettleDeadlock,
                Work::Sweep(_) => Met::SweepDeadlock,
                Work::ShareTrouble(..) => Met::ShareDeadlock,
            });
            return Some((StoreError::Contended("deadlock".into()), Duration::ZERO));
        }
        if self.strikes(Fault::LockWaits, 10) {
            self.book.met.meet(Met::LockWaitTimedOut);
            let wait = self.span(2_000);
            return Some((StoreError::Contended("lock wait timeout".into()), wait));
        }
        if self.strikes(Fault::StoreFailures, 15) {
            return Some((StoreError::Unavailable("read-only".into()), Duration::ZERO));
        }
        if self.strikes(Fault::LostCommits, 10) {
            self.book.met.meet_if(matches!(work, Work::Settle(..)), Met::SettleUnknownNotApplied);
            return Some((StoreError::CommitUnknown("connection lost".into()), Duration::ZERO));
        }
        None
    }

    /// Until the faults stop, the table lacks a word for every third event.
    fn refuses_status(&self, settlement: &Settlement) -> bool {
        let word = matches!(settlement.to(), Transition::Sent(_) | Transition::Dead { .. });
        word && self.faults.may(Fault::RefusedStatuses) && has_odd_table(number(settlement.id()))
    }

    fn apply(&mut self, relay: usize, incarnation: u64, work: Work) -> Input {
        let alive = self.slots[relay].is(incarnation);
        match work {
            Work::Claim(request) => {
                let answer = self.claim(relay, incarnation, &request);
                let took = matches!(&answer, Input::Claimed(claimed) if !claimed.claims.is_empty());
                self.book.met.meet_if(!alive && took, Met::ClaimOfTheDead);
                answer
            }
            Work::Settle(batch, unclaimed) => {
                self.book.met.meet_if(!alive, Met::SettleOfTheDead);
                for (settlement, read) in batch.settlements.iter().zip(unclaimed) {
                    if let Some(read) = read {
                        self.store.adopt(&mut self.book, settlement, read);
                    }
                }
                let answers = self.store.settle(&mut self.book, &batch);
                Input::Settled(batch, answers)
            }
            Work::Sweep(request) => {
                self.jump_before_a_sweep();
                self.check_sweep();
                Input::Swept(self.store.sweep(&mut self.book, request))
            }
            Work::ShareTrouble(asked_at, notes) => {
                Input::Trouble(self.store.share_trouble(self.book.now, asked_at, &notes))
            }
        }
    }

    /// The unit was applied, and nobody hears of it.
    fn lose(&mut self, answer: Input) -> Input {
        let error = StoreError::CommitUnknown("connection lost".into());
        self.book.note(Actor::Store, "the answer is lost", None, 0);
        match answer {
            Input::Claimed(claimed) => {
                self.book.met.meet_if(!claimed.claims.is_empty(), Met::ClaimUnknownButApplied);
                Input::ClaimFailed(error)
            }
            Input::Settled(batch, _) => Input::SettleFailed(batch, error),
            Input::Swept(swept) => {
                self.book.met.meet_if(swept.returned > 0, Met::SweepUnknownButApplied);
                Input::SweepFailed(error)
            }
            Input::Trouble(_) => Input::TroubleUnshared(error),
            failed => failed,
        }
    }
}

/// Whether the table may lack the words for what becomes of the event.
pub(super) fn has_odd_table(row: usize) -> bool {
    row % 3 == 2
}

/// A reason that the column does not take.
fn unfit(to: &Transition) -> bool {
    matches!(to, Transition::Dead { reason } if reason.contains('\0'))
}

fn failed(work: &Work) -> &'static str {
    match work.word() {
        "claim" => "claim fails",
        "settle" => "settle fails",
        "share" => "sharing trouble fails",
        _ => "sweep fails",
    }
}
