//! Decides whether a failed or out-of-order delivery is retried, parked or dead-lettered.
//!
//! The decision depends on the [`FailureVerdict`], which compares the failure with the results of other messages:
//!
//! - `Poison`: others succeed, so the message is at fault. It is retried, and dead-lettered after its last
//!   attempt.
//! - `Systemic`: others fail too. The message waits, and the attempt does not count.
//! - `Undecided`: there is no evidence yet. The message is retried, and after its last attempt it is *held*:
//!   parked until other messages show which case applies. `blocking.rs` holds a message that cannot be parked.
//!
//! A message that arrives before an earlier version of its aggregate (a *gap*) is parked to wait for it.
//!
//! A delivery that *stays with the broker* is returned there for its retries, for example to keep the order of a
//! FIFO group. A [`BatchRound`] is one attempt at a batch. It shows which successes came before a failure, and which
//! after.

use std::collections::BTreeSet;
use std::time::Duration;

use super::attribution::{BatchRound, CircuitReport, DeliveryAdmission, DeliveryIdentity, Probing, type_of};
use super::worker::{Report, RetryPlan, Worker};
use super::{AnyReceipt, News, WorkerContext, attempts};
use crate::delivery::{Message, Receipt};
use crate::failure::FailureVerdict;
use crate::filter::DuplicateFilter;
use crate::guard::Step;
use crate::inbox::{Committed, Failed, FailureOrigin, ProcessError, Processed, Unit};
use crate::operation::Operation;
use crate::ports::{Destination, InboxStore, ParkDelivery, ParkReason, Parking, StoreError};
use crate::safeguard::Safeguard;
use crate::time::Monotonic;

/// Retry delay while a failure's cause is unknown. It is short because the retry may detect a recovery.
pub(super) const HELD_FOR: Duration = Duration::from_secs(3);

impl<S, D, F, E> Worker<S, D, F, E>
where
    S: InboxStore + Parking,
    D: Destination,
    F: DuplicateFilter,
    E: WorkerContext,
{
    /// Returns the deliveries that the circuit breaker admits, and parks the others.
    pub(super) async fn filter_admitted<R: Receipt, H>(
        &self,
        units: Vec<Unit<AnyReceipt<R, S>, H>>,
        report: &mut Report,
    ) -> Vec<Unit<AnyReceipt<R, S>, H>> {
        if !self.attribution().any_open() {
            return units;
        }

        let mut admitted = Vec::with_capacity(units.len());
        let mut admitted_aggregates = BTreeSet::new();
        let now = self.surroundings.now();
        for unit in units {
            let aggregate = self.order.awaited_by(&unit);
            let admission = if aggregate.as_ref().is_some_and(|it| admitted_aggregates.contains(it)) {
                // Parking this delivery would put it ahead of the admitted one.
                DeliveryAdmission::Tried
            } else {
                self.attribution().admit_delivery(type_of(&unit.delivery.message), now)
            };
            let DeliveryAdmission::Waits(delay, reason) = admission else {
                admitted_aggregates.extend(aggregate);
                admitted.push(unit);
                continue;
            };

            let Unit { delivery, operation, handler } = unit;
            let failed = Failed::refused(delivery, reason);
            if failed.stays_with_broker() {
                self.hand_back(failed, delay, report).await;
                continue;
            }

            let attempts = self.failed_attempts(&failed, Some(&operation.key));
            let plan = RetryPlan { reason: ParkReason::Held, attempts, delay, in_memory: true };
            if let Err((failed, _)) = self.park(failed, Some(&operation), plan, report).await {
                // Parking failed, so the delivery is attempted after all.
                admitted_aggregates.extend(aggregate);
                admitted.push(Unit { delivery: failed.again(), operation, handler });
            }
        }
        admitted
    }

    /// Records a committed result, and wakes the deliveries that were waiting for a success.
    pub(super) fn record_result<R>(&self, committed: &Committed<R>, key: &str, round: &mut BatchRound) {
        let now = self.surroundings.now();
        let processed = committed.processed;
        let (closed_circuit, wakes_held) = {
            let mut attribution = self.attribution();
            if processed == Processed::Applied {
                attribution.record_applied_after_outages(round, type_of(&committed.message));
            }
            let closed_circuit = attribution.record_result(
                DeliveryIdentity::new(&committed.message, Some(key)),
                processed,
                now,
            );
            (closed_circuit, attribution.should_wake_held(processed))
        };
        if closed_circuit.is_some() || wakes_held {
            self.surroundings.wake_held();
        }
        if let Some(CircuitReport { event_type, since, .. }) = closed_circuit {
            self.report_news(&News::GoingOn { event_type: &event_type, after: now.since(since) });
        }
    }

    /// Handles a failed or out-of-order delivery. Returns it if the worker must keep it in memory. `overdue`
    /// means that it has already waited its full time for an earlier version.
    pub(super) async fn handle_failure<R: Receipt>(
        &self,
        failed: Failed<R>,
        operation: &Operation,
        overdue: bool,
        round: &mut BatchRound,
        report: &mut Report,
    ) -> Option<Failed<R>> {
        report.course.refused += 1;
        self.report_news(&News::Refused { operation, error: &failed.error, message: &failed.message });

        let mut failed = self.with_attempt_number(failed, Some(&operation.key));
        if failed.cause == FailureOrigin::BeforeCutoff {
            // The event is older than the last marker purge, so it may have been applied before. Always use
            // the dead-letter table: an operator can release the message only from there. It has not failed, and so
            // holds back nothing.
            return self.store_dead_letter(failed, Some(&operation.key), None, report).await.err();
        }

        let attempt = failed.message.delivery_count;
        let now = self.surroundings.now();
        if matches!(failed.error, ProcessError::Gap { .. }) {
            let left = self.attribution().remaining_gap_wait(self.settings.gap_wait, now);
            if overdue && left.is_zero() && !Safeguard::GapEnds.is_disabled_by_test() {
                return self.dead_letter_or_retry(failed, operation, None, report).await;
            }
            return self.postpone_delivery(failed, operation, self.plan_for_gap(attempt), report).await;
        }

        let verdict = self.attribute_failure(&mut failed, &operation.key, round);
        let is_last_attempt =
            attempt >= self.settings.attempts_max && !Safeguard::LastAttempt.is_disabled_by_test();
        // A database error does not count as an attempt: the delivery waits for a recovery, a migration or a
        // new release. The delay does not grow, because this same process may receive the delivery again.
        let handler_failed = matches!(failed.error, ProcessError::Handler(_));
        let attempts = attempt - u32::from(!handler_failed);
        let held =
            RetryPlan { reason: ParkReason::Held, attempts, delay: HELD_FOR, in_memory: !handler_failed };

        let plan = match verdict {
            FailureVerdict::Poison if is_last_attempt && handler_failed => {
                let aggregate = self.order.held_by_dead_letter(&failed, Some(operation));
                return self.dead_letter_or_retry(failed, operation, aggregate.as_deref(), report).await;
            }
            FailureVerdict::Poison | FailureVerdict::Undecided if !is_last_attempt && handler_failed => {
                self.plan_for_retry(attempt)
            }
            FailureVerdict::Poison => held,
            FailureVerdict::Undecided => {
                self.attribution().record_held_delivery();
                held
            }
            FailureVerdict::Systemic => RetryPlan {
                attempts: attempt - 1,
                delay: self.systemic_delay(&failed),
                in_memory: true,
                ..held
            },
        };
        self.postpone_delivery(failed, operation, plan, report).await
    }

    /// Returns how long a delivery that failed in an open circuit stays parked, unless another one succeeds.
    pub(super) fn systemic_delay<R: Receipt>(&self, failed: &Failed<R>) -> Duration {
        match Probing::after(failed) {
            // After data errors, the open circuit still attempts every delivery, so many may be parked. Spread
            // their retries.
            Probing::EveryDelivery => self.attribution().parked.spread_delay(self.surroundings.fraction()),
            Probing::OneAtATime => HELD_FOR,
        }
    }

    /// Counts the parked messages if that is due, because other processes and `consign skip` change their number.
    pub(super) async fn refresh_parked_count(&self) {
        let Some(limit) = self.attribution().due_count(self.surroundings.now()) else { return };
        // After an error, the estimate still grows with each parked message.
        if let Ok(Some(count)) = self.inbox.store().count_parked(&self.name, limit).await {
            self.attribution().parked.estimate = count;
        }
    }

    /// Attributes a failure. A database error becomes a handler failure if the message provably causes it.
    fn attribute_failure<R: Receipt>(
        &self,
        failed: &mut Failed<R>,
        key: &str,
        round: &mut BatchRound,
    ) -> FailureVerdict {
        let id = DeliveryIdentity::new(&failed.message, Some(key));
        let now = self.surroundings.now();
        let mut attribution = self.attribution();
        let verdict = attribution.record_failure(
            id,
            round.applied,
            &failed.error.to_string(),
            Probing::after(failed),
            now,
        );

        // Only one case needs more evidence: an error that looks like an outage or a schema error, although
        // just the handler's statement failed.
        let (
            FailureOrigin::Statement,
            ProcessError::Store(
                StoreError::Unavailable(text) | StoreError::Contended(text) | StoreError::Schema(text),
            ),
        ) = (failed.cause, &failed.error)
        else {
            return verdict;
        };

        // It was no outage if a message of the same type has been applied since this one first had such an error.
        let disproved = attribution.outage_is_disproved(id, round);
        if verdict == FailureVerdict::Poison && disproved
            || Safeguard::OutageNeedsLaterSuccess.is_disabled_by_test()
        {
            failed.error = ProcessError::Handler(format!(
                "the database rejects this message and accepts others: {text}"
            ));
            return FailureVerdict::Poison;
        }
        if verdict == FailureVerdict::Poison { FailureVerdict::Undecided } else { verdict }
    }

    /// Dead-letters the delivery, which then holds back `aggregate`. If that fails, schedules another attempt instead.
    pub(super) async fn dead_letter_or_retry<R: Receipt>(
        &self,
        failed: Failed<R>,
        operation: &Operation,
        aggregate: Option<&str>,
        report: &mut Report,
    ) -> Option<Failed<R>> {
        let failed = self.dead_letter(failed, Some(&operation.key), aggregate, report).await.err()?;
        let attempt = failed.message.delivery_count;
        let early = matches!(failed.error, ProcessError::Gap { .. });
        let plan = if early { self.plan_for_gap(attempt) } else { self.plan_for_retry(attempt) };
        self.postpone_delivery(failed, operation, plan, report).await
    }

    /// Plans the wait for an earlier version, which does not count as an attempt.
    const fn plan_for_gap(&self, attempt: u32) -> RetryPlan {
        RetryPlan {
            reason: ParkReason::Gap,
            attempts: attempt - 1,
            delay: self.settings.gap_wait,
            in_memory: false,
        }
    }

    fn plan_for_retry(&self, attempt: u32) -> RetryPlan {
        RetryPlan {
            reason: ParkReason::Retry,
            attempts: attempt,
            delay: self.retry_delay(attempt),
            in_memory: false,
        }
    }

    /// Parks a delivery or returns it to the broker. Returns it to the caller if it must stay in memory.
    async fn postpone_delivery<R: Receipt>(
        &self,
        failed: Failed<R>,
        operation: &Operation,
        plan: RetryPlan,
        report: &mut Report,
    ) -> Option<Failed<R>> {
        let key = operation.key.as_str();
        match plan.reason {
            ParkReason::Held if failed.stays_with_broker() => {
                return self.hold_with_broker(failed, Some(key), plan.attempts, report).await;
            }
            ParkReason::Retry if failed.stays_with_broker() => {
                self.attempts().count(&attempts::key_of(&failed.message, key));
                self.hand_back(failed, plan.delay, report).await;
                return None;
            }
            ParkReason::Held
            | ParkReason::Retry
            | ParkReason::Gap
            | ParkReason::Requeued
            | ParkReason::Behind
            | ParkReason::Dead => {}
        }

        let detail = failed.error.to_string();
        let RetryPlan { reason, attempts, .. } = plan;
        self.report_news(&News::Parking { operation, reason, detail: &detail, attempts });
        match self.park(failed, Some(operation), plan, report).await {
            Ok(()) => None,
            Err((failed, StoreError::Schema(_) | StoreError::Data(_))) if plan.in_memory => Some(failed),
            Err((failed, StoreError::Schema(_) | StoreError::Data(_))) => {
                // The parking table is missing or the message is too large, so count in memory.
                let counted = self.attempts().count(&attempts::key_of(&failed.message, key));
                // For `Retry`, `handle_failure` applies the limit. A wait for another reason cannot be stored here,
                // so it ends at that limit too.
                let is_exhausted = counted >= self.settings.attempts_max && plan.reason != ParkReason::Retry;
                let failed = if is_exhausted {
                    self.dead_letter(failed, Some(key), None, report).await.err()?
                } else {
                    failed
                };
                self.hand_back(failed, self.retry_delay(counted), report).await;
                None
            }
            Err((mut failed, error)) => {
                self.report_news(&News::NotParked { operation, error: &error });
                failed.error = ProcessError::Store(error);
                Some(failed)
            }
        }
    }

    /// Stores the delivery in the database and acknowledges it. Returns it with the error if it cannot be
    /// stored.
    pub(super) async fn park<R: Receipt>(
        &self,
        failed: Failed<R>,
        operation: Option<&Operation>,
        plan: RetryPlan,
        report: &mut Report,
    ) -> Result<(), (Failed<R>, StoreError)> {
        let detail = failed.error.to_string();
        let message = Message::default();
        let key = operation.map(|operation| operation.key.as_str());
        let aggregate = self.order.held_by(&failed, operation);
        let delivery = ParkDelivery {
            consumer: &self.name,
            business_key: key,
            // A placeholder: `Failed::park` substitutes the real message.
            message: &message,
            reason: plan.reason,
            detail: &detail,
            attempts: plan.attempts,
            step: operation.and_then(sequential_version),
            aggregate: aggregate.as_deref(),
            delay: plan.delay,
        };

        let counted_as = key.map(|key| attempts::key_of(&failed.message, key));
        let was_parked = failed.refusals().is_some();
        let acknowledged = failed.park(self.inbox.store(), delivery).await?;
        *self.table_missing_until() = Monotonic::default();
        if !was_parked {
            self.attribution().record_newly_parked();
        }
        if let Some(key) = counted_as {
            self.attempts().forget(&key);
        }

        report.count_parked(&acknowledged, was_parked);
        if let Some(aggregate) = &aggregate {
            report.freed.remove(aggregate);
        }
        // The regular poll finds a delivery that waits for longer, and there may be thousands.
        if plan.reason != ParkReason::Held || plan.delay <= HELD_FOR {
            self.surroundings.wake_parked();
        }
        Ok(())
    }
}

/// Returns the aggregate and version of an operation whose guard requires consecutive versions.
fn sequential_version(operation: &Operation) -> Option<(&str, i64)> {
    let guard = operation.guard.as_ref()?;
    match guard.step {
        Step::Sequential { version, .. } => Some((&guard.aggregate, version)),
        Step::ApplyIfNewer { .. } | Step::Transition { .. } => None,
    }
}
