//! What becomes of a delivery that is refused or comes too early: another try, a wait, or its end.

use std::time::Duration;

use super::blame::{Admission, Fault, Pausing, Round, Suspect, type_of};
use super::worker::{Report, Worker};
use super::{AnyReceipt, News, Surroundings};
use crate::delivery::{Message, Receipt};
use crate::filter::RepeatFilter;
use crate::guard::Step;
use crate::inbox::{Cause, Committed, Failed, ProcessError, Processed, Unit};
use crate::operation::Operation;
use crate::ports::{Destination, InboxStore, ParkDelivery, ParkReason, Parking, StoreError};
use crate::safeguard::{Safeguard, stands};

/// How long a delivery waits that nothing speaks against: not for long, since it may show that all is well again.
pub(super) const HELD_FOR: Duration = Duration::from_secs(3);

/// How a delivery waits.
#[derive(Clone, Copy)]
pub(super) struct Wait {
    pub(super) reason: ParkReason,
    /// How often it was refused, as far as that counts.
    pub(super) attempts: u32,
    pub(super) delay: Duration,
    /// Where it cannot be parked it stays in hand, and is not handed back to a broker that would count that.
    pub(super) in_hand: bool,
}

impl<S, D, F, E> Worker<S, D, F, E>
where
    S: InboxStore + Parking,
    D: Destination,
    F: RepeatFilter,
    E: Surroundings,
{
    /// Lets those pass that may be tried now. While the consumer pauses that is one at a time, and the others are parked.
    pub(super) async fn admitted<R: Receipt, H>(
        &self,
        units: Vec<Unit<AnyReceipt<R, S>, H>>,
        report: &mut Report,
    ) -> Vec<Unit<AnyReceipt<R, S>, H>> {
        if !self.blame().pauses() {
            return units;
        }
        let (mut admitted, now) = (Vec::with_capacity(units.len()), self.surroundings.now());
        for unit in units {
            let admission = self.blame().admits(type_of(&unit.delivery.message), now);
            let Admission::Waits(delay, reason) = admission else {
                admitted.push(unit);
                continue;
            };
            let Unit { delivery, operation, handler } = unit;
            let failed = Failed::refused(delivery, reason);
            if failed.stays_with_broker() {
                self.hand_back(failed, delay, report).await;
                continue;
            }
            let attempts = self.refusals(&failed, Some(&operation.key));
            let wait = Wait { reason: ParkReason::Held, attempts, delay, in_hand: true };
            if let Err((failed, _)) = self.park(failed, Some(&operation), wait, report).await {
                // It can wait in hand only, and is tried there.
                admitted.push(Unit { delivery: failed.again(), operation, handler });
            }
        }
        admitted
    }

    /// A delivery came to something: what waited for that is tried again.
    pub(super) fn concluded<R>(&self, committed: &Committed<R>, key: &str, round: &mut Round) {
        let (now, processed) = (self.surroundings.now(), committed.processed);
        let (ended, releases) = {
            let mut blame = self.blame();
            if processed == Processed::Applied {
                blame.applied_in(round, type_of(&committed.message));
            }
            let ended = blame.concluded(Suspect::new(&committed.message, Some(key)), processed, now);
            (ended, blame.releases(processed))
        };
        if ended.is_some() || releases {
            self.surroundings.wake_held();
        }
        if let Some(Pausing { event_type, since, .. }) = ended {
            self.tell(&News::GoingOn { event_type: &event_type, after: now.since(since) });
        }
    }

    /// A delivery that was refused, or came before its turn. Gives it back when the worker has to keep it.
    pub(super) async fn failed<R: Receipt>(
        &self,
        failed: Failed<R>,
        operation: &Operation,
        overdue: bool,
        round: &mut Round,
        report: &mut Report,
    ) -> Option<Failed<R>> {
        report.course.refused += 1;
        self.tell(&News::Refused { operation, error: &failed.error, message: &failed.message });
        let mut failed = self.counted(failed, Some(&operation.key));
        if failed.cause == Cause::BeforeCutoff {
            // Always in the table, whatever the consumer's dead-letter destination: only there can an operator release it.
            return self.record(failed, Some(&operation.key), report).await.err();
        }
        let (attempt, now) = (failed.message.delivery_count, self.surroundings.now());
        if matches!(failed.error, ProcessError::Gap { .. }) {
            let left = self.blame().step_may_come_for(self.settings.gap_wait, now);
            if overdue && left.is_zero() && stands(Safeguard::GapEnds) {
                return self.give_up(failed, operation, report).await;
            }
            return self.wait(failed, operation, self.for_step(attempt), report).await;
        }
        let fault = self.fault(&mut failed, &operation.key, round);
        let last = attempt >= self.settings.attempts_max && stands(Safeguard::LastAttempt);
        // An error of the store counts no attempt: the delivery waits for the database, a migration or another release. That
        // wait does not grow, since this process may well be the one that takes it again.
        let refused = matches!(failed.error, ProcessError::Handler(_));
        let attempts = attempt - u32::from(!refused);
        let held = Wait { reason: ParkReason::Held, attempts, delay: HELD_FOR, in_hand: !refused };
        let wait = match fault {
            Fault::Own if last && refused => return self.give_up(failed, operation, report).await,
            // Those behind it wait for it and cannot show whose fault it is, and in the end its broker would drop it.
            Fault::Unknown if last && refused && failed.stays_with_broker() => {
                return self.give_up(failed, operation, report).await;
            }
            Fault::Own | Fault::Unknown if !last && refused => self.for_next_try(attempt),
            Fault::Own => held,
            Fault::Unknown => {
                self.blame().hold();
                held
            }
            Fault::Common => Wait { attempts: attempt - 1, in_hand: true, ..held },
        };
        self.wait(failed, operation, wait, report).await
    }

    /// Decides whose fault a refusal is. An error of the store becomes a refusal once the delivery is proved to cause it.
    fn fault<R>(&self, failed: &mut Failed<R>, key: &str, round: &mut Round) -> Fault {
        let (suspect, now) = (Suspect::new(&failed.message, Some(key)), self.surroundings.now());
        let mut blame = self.blame();
        let fault = blame.refused(suspect, round.applied, &failed.error.to_string(), now);
        let (
            Cause::Statement,
            ProcessError::Store(
                StoreError::Unavailable(text) | StoreError::Contended(text) | StoreError::Schema(text),
            ),
        ) = (failed.cause, &failed.error)
        else {
            return fault;
        };
        let disproved = blame.outage_is_disproved(suspect, round);
        if fault == Fault::Own && disproved || !stands(Safeguard::OutageNeedsLaterSuccess) {
            failed.error = ProcessError::Handler(format!(
                "the database rejects this message and accepts others: {text}"
            ));
            return Fault::Own;
        }
        if fault == Fault::Own { Fault::Unknown } else { fault }
    }

    /// Puts a delivery aside, or lets it wait for another try when that is not possible now.
    pub(super) async fn give_up<R: Receipt>(
        &self,
        failed: Failed<R>,
        operation: &Operation,
        report: &mut Report,
    ) -> Option<Failed<R>> {
        let failed = self.bury(failed, Some(&operation.key), report).await.err()?;
        let attempt = failed.message.delivery_count;
        let early = matches!(failed.error, ProcessError::Gap { .. });
        let wait = if early { self.for_step(attempt) } else { self.for_next_try(attempt) };
        self.wait(failed, operation, wait, report).await
    }

    /// The wait for a step is no attempt.
    const fn for_step(&self, attempt: u32) -> Wait {
        Wait { reason: ParkReason::Gap, attempts: attempt - 1, delay: self.settings.gap_wait, in_hand: false }
    }

    fn for_next_try(&self, attempt: u32) -> Wait {
        Wait { reason: ParkReason::Retry, attempts: attempt, delay: self.pause(attempt), in_hand: false }
    }

    /// Lets a delivery wait. Gives it back when it has to stay in hand.
    async fn wait<R: Receipt>(
        &self,
        failed: Failed<R>,
        operation: &Operation,
        wait: Wait,
        report: &mut Report,
    ) -> Option<Failed<R>> {
        let key = operation.key.as_str();
        if failed.stays_with_broker() && wait.reason != ParkReason::Gap {
            if wait.in_hand {
                return Some(failed);
            }
            self.attempts().count(key);
            self.hand_back(failed, wait.delay, report).await;
            return None;
        }
        let detail = failed.error.to_string();
        let Wait { reason, attempts, .. } = wait;
        self.tell(&News::Parking { operation, reason, detail: &detail, attempts });
        match self.park(failed, Some(operation), wait, report).await {
            Ok(()) => None,
            Err((failed, StoreError::Schema(_) | StoreError::Data(_))) if wait.in_hand => Some(failed),
            Err((failed, StoreError::Schema(_) | StoreError::Data(_))) => {
                // The database has no table for it, or it is too large: it waits in hand, and is counted in memory.
                let counted = self.attempts().count(key);
                let ends = counted >= self.settings.attempts_max && wait.reason != ParkReason::Retry;
                let failed = if ends { self.bury(failed, Some(key), report).await.err()? } else { failed };
                self.hand_back(failed, self.pause(counted), report).await;
                None
            }
            Err((mut failed, error)) => {
                self.tell(&News::NotParked { operation, error: &error });
                failed.error = ProcessError::Store(error);
                Some(failed)
            }
        }
    }

    /// Parks a delivery in the consumer's own database and acknowledges it.
    pub(super) async fn park<R: Receipt>(
        &self,
        failed: Failed<R>,
        operation: Option<&Operation>,
        wait: Wait,
        report: &mut Report,
    ) -> Result<(), (Failed<R>, StoreError)> {
        let (detail, message) = (failed.error.to_string(), Message::default());
        let key = operation.map(|operation| operation.key.as_str());
        let delivery = ParkDelivery {
            consumer: &self.name,
            business_key: key,
            // The failed delivery brings its own.
            message: &message,
            reason: wait.reason,
            detail: &detail,
            attempts: wait.attempts,
            step: operation.and_then(step),
            delay: wait.delay,
        };
        let acknowledged = failed.park(self.inbox.store(), delivery).await?;
        if let Some(key) = key {
            self.attempts().forget(key);
        }
        report.totals.parked += 1;
        report.totals.receipts_lost += u64::from(acknowledged.is_err());
        self.surroundings.wake_parked();
        Ok(())
    }
}

/// The step that an operation takes, for which others may wait.
fn step(operation: &Operation) -> Option<(&str, i64)> {
    let guard = operation.guard.as_ref()?;
    match guard.step {
        Step::Sequential { version, .. } => Some((&guard.aggregate, version)),
        Step::ApplyIfNewer { .. } | Step::Transition { .. } => None,
    }
}
