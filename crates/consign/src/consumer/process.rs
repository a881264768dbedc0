//! Provides a consumer's workers with time, randomness, shutdown and logging.
//!
//! The workers are in `consign-core` and have no runtime of their own, so they reach all of these through
//! [`WorkerContext`]. The workers of one consumer share a [`ProcessContext`], whose channels lead back to the
//! consumer's loop in `consumer.rs`.

use std::sync::Arc;
use std::time::Duration;

use consign_core::consumer::{News, WorkerContext};
use consign_core::event::EventId;
use consign_core::guard::Guard;
use consign_core::inbox::{ProcessError, Processed, SkipWarning};
use consign_core::operation::Operation;
use consign_core::ports::{ParkReason, StoreError};
use consign_core::time::{Monotonic, RandomSource};
use consign_failpoint as failpoint;
use tokio::sync::watch;

use super::parked::Wake;
use super::{Observation, Observe, Progress};
use crate::clock::ProcessClock;
use crate::draw::SystemDraw;
use crate::shutdown::Shutdown;

/// The [`WorkerContext`] of a real process. A worker reports each step as [`News`], which this type turns into log
/// lines, calls of the observer, and the failures that the readiness check shows.
pub(super) struct ProcessContext {
    pub consumer: String,
    pub observer: Arc<dyn Observe>,
    /// Read by the readiness check.
    pub progress: Progress,
    pub clock: ProcessClock,
    /// Fires only after the source has stopped. A delivery returned to the broker earlier could be
    /// redelivered at once or lose its position in the queue.
    pub shutdown: Shutdown,
    /// Wakes the task that retries parked deliveries.
    pub wake: Arc<Wake>,
    /// Set to the reason when the consumer must stop.
    pub halt: watch::Sender<Option<String>>,
    /// True while the consumer must not take new deliveries, because the database is unavailable.
    pub suspend_intake: watch::Sender<bool>,
}

impl ProcessContext {
    /// Records failures for the readiness check. Waiting for an earlier aggregate version is not a failure.
    fn record_failure_for_readiness(&self, message_id: Option<&str>, news: &News<'_>) {
        match *news {
            News::Refused { error: ProcessError::Gap { .. }, .. }
            | News::Processed { .. }
            | News::Acknowledged
            | News::Parking { .. }
            | News::Pausing { .. }
            | News::GoingOn { .. }
            | News::NotParked { .. }
            | News::Dead { .. } => {}
            News::Refused { operation, error, .. } | News::InHand { operation, error, .. } => {
                self.progress.record_failed_message(&operation.key);
                self.progress.record_failure(&error.to_string());
            }
            News::Unread { reason, .. } => {
                self.progress.record_failed_message(message_id.unwrap_or_default());
                self.progress.record_failure(reason);
            }
            News::NotDead { why, .. } => self.progress.record_failure(why),
        }
    }

    /// Returns true if the value changed.
    fn set_intake_suspended(&self, suspended: bool) -> bool {
        self.suspend_intake.send_if_modified(|known| std::mem::replace(known, suspended) != suspended)
    }
}

impl WorkerContext for ProcessContext {
    /// Sleeps for `span`. Returns false if a shutdown interrupted the sleep.
    async fn pause(&self, span: Duration) -> bool {
        let mut shutdown = self.shutdown.clone();
        tokio::select! {
            () = tokio::time::sleep(span) => true,
            () = shutdown.requested() => false,
        }
    }

    fn now(&self) -> Monotonic {
        self.clock.now()
    }

    /// Returns a random number from 0 to 1.
    fn fraction(&self) -> f64 {
        SystemDraw.fraction()
    }

    fn fresh_id(&self) -> String {
        uuid::Uuid::now_v7().to_string()
    }

    fn wake_parked(&self) {
        self.wake.poll();
    }

    /// Retries the *held* messages now: those that were parked while no other message succeeded.
    fn wake_held(&self) {
        self.wake.retry_held();
    }

    fn halt(&self, reason: String) {
        tracing::error!(
            consumer = self.consumer,
            reason,
            "consumer is stopping after a conflict, as `on_conflict` requires"
        );
        self.halt.send_replace(Some(reason));
    }

    /// Stops taking new deliveries until `resume` is called.
    fn rest(&self) {
        if self.set_intake_suspended(true) {
            tracing::warn!(
                consumer = self.consumer,
                "consumer paused because the database is still unavailable; it resumes when the database \
                 responds"
            );
        }
    }

    fn resume(&self) {
        if self.set_intake_suspended(false) {
            tracing::info!(consumer = self.consumer, "consumer resumed: the database is available again");
        }
    }

    /// Records that a failing message holds back the later messages of its FIFO group.
    fn report_blocking(&self, message: &str, error: &str) {
        self.progress.record_blocking(&self.consumer, message, error);
    }

    fn withdraw_blocking(&self, message: &str) {
        self.progress.forget_blocking(message);
    }

    fn report_skip(&self, operation: &Operation, warning: SkipWarning) {
        let guard = operation.guard.as_ref();
        tracing::warn!(
            consumer = self.consumer.as_str(),
            key = operation.key,
            event_id = operation.event_id.as_ref().map(EventId::as_str),
            aggregate = guard.map(|guard| guard.aggregate.as_str()),
            version = guard.and_then(Guard::version),
            "{warning}"
        );
    }

    fn tell(&self, news: &News<'_>) {
        self.tell_about(None, news);
    }

    /// Reports one step of a worker to the readiness check, the observer and the log.
    fn tell_about(&self, message_id: Option<&str>, news: &News<'_>) {
        self.record_failure_for_readiness(message_id, news);

        let consumer = self.consumer.as_str();
        match *news {
            News::Processed { operation, processed, message } => {
                failpoint::pass("consume.after_commit");
                let key = &operation.key;
                tracing::debug!(consumer, key, ?processed, "processed");
                self.observer.processed(&Observation { operation, result: Ok(processed), message });
                if processed == Processed::Conflict {
                    tracing::error!(
                        consumer,
                        key,
                        "conflict: this business key or version was already processed with different content; the \
                         message was recorded and not applied, see `consign conflicts`"
                    );
                }
            }
            News::Acknowledged => failpoint::pass("consume.after_ack"),
            // The delivery failed or arrived out of order. The next `News` says how it was handled, and is logged.
            News::Refused { operation, error, message } => {
                self.observer.processed(&Observation { operation, result: Err(error), message });
            }
            // The database failed, so the worker keeps the deliveries and retries them in memory.
            News::InHand { operation, error, rows, tries } => {
                if let ProcessError::Store(StoreError::Unavailable(cause)) = error {
                    self.progress.record_database_wait(cause);
                }
                let key = &operation.key;
                tracing::warn!(
                    consumer,
                    key,
                    rows,
                    tries,
                    %error,
                    "cannot process messages now; they stay unacknowledged and will be retried"
                );
            }
            News::Parking { operation, reason, detail, attempts } => {
                log_parked(consumer, &operation.key, reason, detail, attempts);
            }
            News::Unread { reason, attempt } => {
                // The message is retried without limit, so log less and less often.
                if attempt.is_power_of_two() {
                    tracing::warn!(
                        consumer,
                        message_id,
                        attempt,
                        reason,
                        "cannot parse message; it is parked, and becomes a dead letter once another message \
                         is applied"
                    );
                }
            }
            News::Pausing { event_type, reason, lasts } => tracing::error!(
                consumer,
                event_type,
                reason,
                ?lasts,
                "circuit opened because messages with many different keys are failing; the consumer retries them, \
                 and dead-letters none until a message succeeds; see `consign status`"
            ),
            News::GoingOn { event_type, after } => {
                tracing::info!(consumer, event_type, ?after, "circuit closed: a message succeeded");
            }
            News::NotParked { operation, error } => {
                tracing::warn!(
                    consumer, key = operation.key, %error,
                    "cannot park the failed message for a later retry"
                );
            }
            News::Dead { key, reason } => {
                tracing::error!(
                    consumer,
                    key,
                    message_id,
                    reason,
                    "message was dead-lettered; see `consign dead list`"
                );
            }
            News::NotDead { key, why } => {
                tracing::error!(
                    consumer,
                    key,
                    why,
                    "cannot store the dead letter; the message will be retried"
                );
            }
        }
    }
}

fn log_parked(consumer: &str, key: &str, reason: ParkReason, detail: &str, attempts: u32) {
    match reason {
        ParkReason::Gap => {
            tracing::info!(
                consumer,
                key,
                detail,
                "message arrived out of order; parked until the previous version is applied"
            );
        }
        ParkReason::Behind => tracing::debug!(consumer, key, detail, "message is parked to keep the order"),
        ParkReason::Retry | ParkReason::Requeued | ParkReason::Dead => tracing::warn!(
            consumer,
            key,
            attempt = attempts,
            reason = detail,
            "message failed and will be retried"
        ),
        // A held message is retried every few seconds without limit, so log only at powers of two.
        ParkReason::Held if attempts > 1 && attempts.is_power_of_two() => tracing::warn!(
            consumer,
            key,
            attempt = attempts,
            reason = detail,
            "message failed again; it is retried, and is not dead-lettered until another \
             message of its type succeeds"
        ),
        ParkReason::Held => {
            tracing::debug!(consumer, key, reason = detail, "message failed and is held for retry");
        }
    }
}
