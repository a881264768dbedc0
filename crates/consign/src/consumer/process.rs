//! What a consumer's worker gets from this process: time, randomness, a reason to stop, and logs.

use std::sync::Arc;
use std::time::Duration;

use consign_core::consumer::{News, Surroundings};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::ports::ParkReason;
use consign_core::time::{Draw, Monotonic};
use consign_failpoint as failpoint;
use tokio::sync::watch;

use super::parked::Wake;
use super::{Observation, Observe, Progress};
use crate::clock::ProcessClock;
use crate::draw::SystemDraw;
use crate::shutdown::Shutdown;

/// The process around one consumer.
pub(super) struct Process {
    pub consumer: String,
    pub observer: Arc<dyn Observe>,
    pub progress: Progress,
    pub clock: ProcessClock,
    /// Asks once the source has stopped: what is handed back before may come again at once, or lose its place.
    pub shutdown: Shutdown,
    /// Wakes the source of parked deliveries.
    pub wake: Arc<Wake>,
    /// Why the consumer must stop, once it must.
    pub halt: watch::Sender<Option<String>>,
    /// True while no more deliveries are wanted.
    pub resting: watch::Sender<bool>,
}

impl Process {
    /// Notes failures for the readiness check. A wait for an earlier version of the aggregate is no failure.
    fn note_failure(&self, news: &News<'_>) {
        match *news {
            News::Refused { error: ProcessError::Gap { .. }, .. }
            | News::Processed { .. }
            | News::Acknowledged { .. }
            | News::Parking { .. }
            | News::Pausing { .. }
            | News::GoingOn { .. }
            | News::NotParked { .. }
            | News::Dead { .. } => {}
            News::Refused { error, .. } | News::InHand { error, .. } => {
                self.progress.failed(&error.to_string());
            }
            News::Unread { reason, .. } | News::NotDead { why: reason, .. } => self.progress.failed(reason),
        }
    }

    /// Whether that is news.
    fn set_resting(&self, resting: bool) -> bool {
        self.resting.send_if_modified(|known| std::mem::replace(known, resting) != resting)
    }
}

impl Surroundings for Process {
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

    fn fraction(&self) -> f64 {
        SystemDraw.fraction()
    }

    fn fresh_id(&self) -> String {
        uuid::Uuid::now_v7().to_string()
    }

    fn wake_parked(&self) {
        self.wake.look();
    }

    fn wake_held(&self) {
        self.wake.release();
    }

    fn halt(&self, reason: String) {
        tracing::error!(consumer = self.consumer, reason, "the consumer stops, as on_conflict says");
        self.halt.send_replace(Some(reason));
    }

    fn rest(&self) {
        if self.set_resting(true) {
            tracing::warn!(
                consumer = self.consumer,
                "the store has been away for long, consuming pauses until it answers"
            );
        }
    }

    fn resume(&self) {
        if self.set_resting(false) {
            tracing::info!(consumer = self.consumer, "consuming again");
        }
    }

    fn tell(&self, news: &News<'_>) {
        self.tell_about(None, news);
    }

    fn tell_about(&self, message_id: Option<&str>, news: &News<'_>) {
        self.note_failure(news);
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
                        "same business key, other content: conflict recorded, nothing changed"
                    );
                }
            }
            News::Acknowledged { .. } => failpoint::pass("consume.after_ack"),
            News::Refused { operation, error, message } => {
                self.observer.processed(&Observation { operation, result: Err(error), message });
            }
            News::InHand { operation, error, rows, tries } => {
                let key = &operation.key;
                tracing::warn!(
                    consumer,
                    key,
                    rows,
                    tries,
                    %error,
                    "the deliveries stay in hand"
                );
            }
            News::Parking { operation, reason, detail, attempts } => {
                let key = &operation.key;
                match reason {
                    ParkReason::Gap => {
                        tracing::info!(consumer, key, detail, "parked until the step before it was applied");
                    }
                    ParkReason::Retry | ParkReason::Requeued => tracing::warn!(
                        consumer,
                        key,
                        attempt = attempts,
                        reason = detail,
                        "delivery refused, it will be tried again"
                    ),
                    // It is tried every few seconds, for as long as it takes.
                    ParkReason::Held if attempts > 1 && attempts.is_power_of_two() => tracing::warn!(
                        consumer,
                        key,
                        attempt = attempts,
                        reason = detail,
                        "delivery refused, it waits until another one is applied"
                    ),
                    ParkReason::Held => tracing::debug!(consumer, key, reason = detail, "delivery refused"),
                }
            }
            News::Unread { reason, attempt } => {
                if attempt.is_power_of_two() {
                    tracing::warn!(
                        consumer,
                        message_id,
                        attempt,
                        reason,
                        "delivery cannot be read; it is parked, and becomes a dead letter once another message is applied"
                    );
                }
            }
            News::Pausing { event_type, reason, lasts } => tracing::error!(
                consumer,
                event_type,
                reason,
                ?lasts,
                "deliveries of many keys are refused alike: the consumer pauses, tries one now and then and gives up none; \
                 mend the cause, and it goes on by itself"
            ),
            News::GoingOn { event_type, after } => {
                tracing::info!(
                    consumer,
                    event_type,
                    ?after,
                    "a delivery was taken again: the consumer goes on"
                );
            }
            News::NotParked { operation, error } => {
                tracing::warn!(consumer, key = operation.key, %error, "not parked");
            }
            News::Dead { key, reason } => {
                tracing::error!(consumer, key, message_id, reason, "delivery put aside as dead");
            }
            News::NotDead { key, why } => {
                tracing::error!(
                    consumer,
                    key,
                    why,
                    "dead letter was not taken, the delivery waits for another try"
                );
            }
        }
    }
}
