//! Relay transactions, which can fail, and their replies, which can be lost even after a commit.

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

use super::exclusive::RowWrite;
use super::situations::Met;
use super::{Event, World};

/// A transaction in transit to the store.
#[derive(Debug)]
pub(super) enum Work {
    Claim(ClaimRequest),
    Settle(SettleBatch, Vec<RowWrite>),
    Sweep(SweepRequest),
    /// Notes about systemic failures, with the time that their ages are relative to.
    ShareFailures(Monotonic, Vec<SystemicFailureNote>),
}

impl Work {
    fn word(&self) -> &'static str {
        match self {
            Self::Claim(_) => "claim",
            Self::Settle(..) => "settle",
            Self::Sweep(_) => "sweep",
            Self::ShareFailures(..) => "share",
        }
    }

    fn fail(self, error: StoreError) -> Input {
        match self {
            Self::Claim(_) => Input::ClaimFailed(error),
            Self::Settle(batch, _) => Input::SettleFailed(batch, error),
            Self::Sweep(_) => Input::SweepFailed(error),
            Self::ShareFailures(..) => Input::TroubleUnshared(error),
        }
    }
}

impl World {
    pub(super) fn send_to_store(&mut self, relay: usize, work: Work) {
        let delay = self.store_delay();
        self.schedule(delay, Event::Work(relay, self.slots[relay].incarnation, work));
    }

    fn store_delay(&mut self) -> Duration {
        let longest = if self.inject(Fault::SlowStore, 10) { 8_000 } else { 20 };
        self.span(longest)
    }

    /// Runs a transaction, even if the relay that sent it has crashed.
    pub(super) fn work(&mut self, relay: usize, incarnation: u64, work: Work) {
        let alive = self.slots[relay].is(incarnation);
        // A crashed relay's request may be lost. At the final shutdown it always is: no relay can clean up.
        if !alive && (self.finishing || self.draw.chance(50)) {
            return;
        }
        let answer = match self.failure(&work) {
            Some((error, after)) => {
                self.log.note(Actor::Store, failed(&work), None, 0);
                return self.answer(relay, incarnation, work.fail(error), after);
            }
            None => self.apply(relay, incarnation, work),
        };
        let lost = self.inject(Fault::LostCommits, 15);
        let answer = if lost { self.lose(answer) } else { answer };
        self.answer(relay, incarnation, answer, Duration::ZERO);
    }

    fn answer(&mut self, relay: usize, incarnation: u64, answer: Input, after: Duration) {
        let delay = self.store_delay();
        self.schedule(after + delay, Event::Reply(relay, incarnation, answer));
    }

    /// Decides whether the transaction fails, and returns the error and the delay before it is reported.
    fn failure(&mut self, work: &Work) -> Option<(StoreError, Duration)> {
        if let Work::Settle(batch, _) = work {
            if batch.settlements.iter().any(|settlement| has_invalid_reason(settlement.to())) {
                self.log.met.meet(Met::SettleNarrowed);
                return Some((StoreError::Data("invalid byte sequence 0x00".into()), Duration::ZERO));
            }
            if batch.settlements.iter().any(|settlement| self.refuses_status(settlement)) {
                self.injections.count(Fault::RefusedStatuses);
                return Some((StoreError::Data("invalid value for column status".into()), Duration::ZERO));
            }
        }

        if self.inject(Fault::Deadlocks, 15) {
            self.log.met.meet(match work {
                Work::Claim(_) => Met::ClaimDeadlock,
                Work::Settle(..) => Met::SettleDeadlock,
                Work::Sweep(_) => Met::SweepDeadlock,
                Work::ShareFailures(..) => Met::ShareDeadlock,
            });
            return Some((StoreError::Contended("deadlock".into()), Duration::ZERO));
        }
        if self.inject(Fault::LockWaits, 10) {
            self.log.met.meet(Met::LockWaitTimedOut);
            let wait = self.span(2_000);
            return Some((StoreError::Contended("lock wait timeout".into()), wait));
        }
        if self.inject(Fault::StoreFailures, 15) {
            return Some((StoreError::Unavailable("read-only".into()), Duration::ZERO));
        }
        if self.inject(Fault::LostCommits, 10) {
            self.log.met.meet_if(matches!(work, Work::Settle(..)), Met::SettleUnknownNotApplied);
            return Some((StoreError::CommitUnknown("connection lost".into()), Duration::ZERO));
        }
        None
    }

    /// Returns true if the fault `RefusedStatuses` makes the table reject SENT or DEAD for this event.
    fn refuses_status(&self, settlement: &Settlement) -> bool {
        let word = matches!(settlement.to(), Transition::Sent(_) | Transition::Dead { .. });
        word && self.faults.may(Fault::RefusedStatuses) && has_status_fault(number(settlement.id()))
    }

    fn apply(&mut self, relay: usize, incarnation: u64, work: Work) -> Input {
        let alive = self.slots[relay].is(incarnation);
        match work {
            Work::Claim(request) => {
                let answer = self.claim(relay, incarnation, &request);
                let took = matches!(&answer, Input::Claimed(claimed) if !claimed.claims.is_empty());
                self.log.met.meet_if(!alive && took, Met::ClaimAfterCrash);
                answer
            }
            Work::Settle(batch, writes) => {
                self.log.met.meet_if(!alive, Met::SettleAfterCrash);
                let answers = self.settle(&batch, &writes);
                Input::Settled(batch, answers)
            }
            Work::Sweep(mut request) => {
                if self.order.is_some() {
                    request.delay = Duration::ZERO;
                }
                self.jump_before_a_sweep();
                self.check_sweep();
                Input::Swept(self.store.sweep(&mut self.log, request))
            }
            Work::ShareFailures(asked_at, notes) => {
                Input::Trouble(self.store.share_trouble(self.log.now, asked_at, &notes))
            }
        }
    }

    /// Replaces the reply to an applied transaction with an unknown-commit error.
    fn lose(&mut self, answer: Input) -> Input {
        let error = StoreError::CommitUnknown("connection lost".into());
        self.log.note(Actor::Store, "the reply is lost", None, 0);
        match answer {
            Input::Claimed(claimed) => {
                self.log.met.meet_if(!claimed.claims.is_empty(), Met::ClaimUnknownButApplied);
                Input::ClaimFailed(error)
            }
            Input::Settled(batch, _) => Input::SettleFailed(batch, error),
            Input::Swept(swept) => {
                self.log.met.meet_if(swept.returned > 0, Met::SweepUnknownButApplied);
                Input::SweepFailed(error)
            }
            Input::Trouble(_) => Input::TroubleUnshared(error),
            failed => failed,
        }
    }
}

/// Returns true for every third row, which the fault `RefusedStatuses` affects.
pub(super) fn has_status_fault(row: usize) -> bool {
    row % 3 == 2
}

/// Returns true if the reason contains a byte that the column rejects.
fn has_invalid_reason(to: &Transition) -> bool {
    matches!(to, Transition::Dead { reason } if reason.contains('\0'))
}

fn failed(work: &Work) -> &'static str {
    match work.word() {
        "claim" => "claim fails",
        "settle" => "settle fails",
        "share" => "sharing failures fails",
        _ => "sweep fails",
    }
}
