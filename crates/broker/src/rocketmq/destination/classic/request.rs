//! Sends one of the dispatcher's batches to its queue, and gives each event an outcome.
//!
//! If a single message may have failed the batch, the messages are sent again one by one. Once an event needs a
//! retry, the later events of its key are refused without being sent, so that they cannot overtake it.
//!
//! A *key* is the hash of an event's aggregate id. A *refusal* promises that no broker has the message, so it
//! becomes an unknown outcome if an earlier try may have stored the message.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use consign_core::outcome::{Outcome, UnknownReason};
use consign_rocketmq::classic::link::{Link, LinkError};
use consign_rocketmq::classic::send::{EncodedMessage, Queue, SendResponse};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::outcome::{MasterHealth, health, in_doubt, may_concern_one_message, outcome, postponed};
use crate::rocketmq::StoredStatus;

/// Takes the outcomes of one `publish_batch`, each with the index of its event.
pub(super) type OutcomeSender = mpsc::UnboundedSender<(usize, Outcome)>;

/// An event that has no outcome yet.
pub(super) struct QueuedEvent {
    pub id: String,
    pub message: EncodedMessage,
    pub topic: String,
    /// The hash of its key.
    pub key: Option<u32>,
    /// Whether it needs a request of its own.
    pub is_alone: bool,
    pub deadline: Instant,
    /// The sequence number of the `publish_batch` call that brought the event. The dispatcher assigns it.
    pub arrival: u64,
    /// The event's position within that call.
    pub index: usize,
    pub arrived_at: Instant,
    /// The brokers that have failed it during this publish.
    pub failed_brokers: Vec<String>,
    /// Whether one of them may have the message, so that a refusal would be untrue.
    pub may_be_stored: bool,
    pub outcomes: OutcomeSender,
}

impl QueuedEvent {
    /// Returns its place in the order of publishes.
    pub const fn place(&self) -> (u64, usize) {
        (self.arrival, self.index)
    }

    pub fn report(&self, outcome: Outcome) {
        let outcome = match outcome {
            Outcome::Refused { reason, .. } if self.may_be_stored => {
                Outcome::Unknown(UnknownReason::Inconclusive(reason))
            }
            Outcome::PartRefused { cause, .. } if self.may_be_stored => in_doubt(&cause),
            outcome => outcome,
        };
        // The receiver is gone after the deadline.
        let _ = self.outcomes.send((self.index, outcome));
    }
}

/// Returns the outcome for the later events of a key, if they must wait for the retry of an event with this outcome.
pub(super) fn refusal_behind(outcome: &Outcome) -> Option<Outcome> {
    match outcome {
        Outcome::Refused { .. } | Outcome::PartRefused { .. } => Some(outcome.clone()),
        Outcome::Unroutable { .. } => Some(postponed("an earlier event of its key was unroutable")),
        // Reuse the broker's reason, because each change of a waiting row's reason costs the relay a database
        // write.
        Outcome::Unknown(UnknownReason::PartitionFailed(cause)) => Some(postponed(cause)),
        Outcome::Unknown(_) => Some(postponed("an earlier event of its key was not confirmed")),
        // If the event itself is at fault, later events may overtake it. In ordered mode, the relay prevents that.
        Outcome::Confirmed(_)
        | Outcome::Rejected { .. }
        | Outcome::Declined { .. }
        | Outcome::Doubtful { .. }
        | Outcome::Failed(_) => None,
    }
}

/// The keys that have failed within one batch.
#[derive(Default)]
struct FailedKeys(HashMap<u32, Outcome>);

impl FailedKeys {
    fn record(&mut self, event: &QueuedEvent, outcome: &Outcome) {
        self.0.extend(event.key.zip(refusal_behind(outcome)));
    }

    fn refusal(&self, event: &QueuedEvent) -> Option<Outcome> {
        self.0.get(&event.key?).cloned()
    }
}

pub(super) struct ClassicRequest {
    pub queue: Queue,
    /// The connection to the broker's master, or `None` while the broker has no writable master.
    pub link: Option<Link>,
    /// The statuses of reduced durability that count as a confirmation.
    pub accepted: Arc<[StoredStatus]>,
    /// Whether the destination has other masters, which this one's failure must not stop.
    pub has_other_masters: bool,
    /// Limits the wait for a response further than the events' deadlines do.
    pub timeout: Option<Duration>,
}

/// The result of a [`ClassicRequest`].
pub(super) struct FinishedRequest {
    pub queue: Queue,
    pub health: MasterHealth,
    pub outcomes: Vec<(QueuedEvent, Outcome)>,
}

impl ClassicRequest {
    pub async fn send(self, batch: Vec<QueuedEvent>) -> FinishedRequest {
        let now = Instant::now();
        let mut failed_keys = FailedKeys::default();
        let mut done = Vec::with_capacity(batch.len());
        let mut sendable = Vec::with_capacity(batch.len());
        for event in batch {
            let expired =
                (event.deadline <= now).then(|| postponed("the publish deadline passed before sending"));
            if let Some(refusal) = expired.or_else(|| failed_keys.refusal(&event)) {
                failed_keys.record(&event, &refusal);
                done.push((event, refusal));
            } else {
                sendable.push(event);
            }
        }

        let result = self.exchange(&sendable).await;
        if sendable.len() > 1 && result.as_ref().is_ok_and(may_concern_one_message) {
            done.extend(self.send_each(sendable, &self.outcome(&result, 0)).await);
        } else {
            done.extend(
                sendable
                    .into_iter()
                    .zip(0..)
                    .map(|(event, position)| (event, self.outcome(&result, position))),
            );
        }

        FinishedRequest { health: self.health(&result), queue: self.queue, outcomes: done }
    }

    /// Repeats a failed batch one message at a time, because the broker does not name the message that failed it.
    async fn send_each(
        &self,
        batch: Vec<QueuedEvent>,
        batch_outcome: &Outcome,
    ) -> Vec<(QueuedEvent, Outcome)> {
        let mut failed_keys = FailedKeys::default();
        let mut done = Vec::with_capacity(batch.len());
        for event in batch {
            let mut outcome = match failed_keys.refusal(&event) {
                Some(refusal) => refusal,
                None => self.outcome(&self.exchange(std::slice::from_ref(&event)).await, 0),
            };
            // A refusal says that the broker does not have the message, but it may have stored the batch.
            if let (Outcome::Refused { .. } | Outcome::PartRefused { .. }, Outcome::Unknown(reason)) =
                (&outcome, batch_outcome)
            {
                outcome = in_doubt(&reason.to_string());
            }
            failed_keys.record(&event, &outcome);
            done.push((event, outcome));
        }
        done
    }

    /// Sends the events in one request, and waits for the response until their earliest deadline or the `timeout`.
    async fn exchange(&self, events: &[QueuedEvent]) -> Result<SendResponse, LinkError> {
        let not_sent = |reason: &str| LinkError::NotSent(reason.to_owned());
        let earliest = events.iter().map(|event| event.deadline).min();
        let deadline = earliest
            .filter(|deadline| *deadline > Instant::now())
            .ok_or_else(|| not_sent("the publish deadline passed before sending"))?;
        let link = self.link.as_ref().ok_or_else(|| {
            not_sent(
                "no writable master has the topic, and its keys wait to keep their order: start the broker; if it is \
                 gone for good, remove it from the topic's brokers and restart the relay",
            )
        })?;
        let messages: Vec<&EncodedMessage> = events.iter().map(|event| &event.message).collect();
        let deadline = self.timeout.map_or(deadline, |timeout| deadline.min(Instant::now() + timeout));
        link.send(&self.queue, &messages, deadline).await
    }

    /// Returns what the result shows about the master, for [`super::pauses`]. A sole master is never paused,
    /// because its failure is the destination's, which the relay's circuit breaker handles.
    fn health(&self, result: &Result<SendResponse, LinkError>) -> MasterHealth {
        let health = health(result, &self.queue.broker, &self.accepted);
        if self.has_other_masters || matches!(health, MasterHealth::Confirms) {
            health
        } else {
            MasterHealth::Undecided
        }
    }

    fn outcome(&self, result: &Result<SendResponse, LinkError>, position: i64) -> Outcome {
        match self.health(result) {
            MasterHealth::LeavesInDoubt(reason) => in_doubt(&reason),
            MasterHealth::Confirms | MasterHealth::Undecided => {
                outcome(result, &self.queue, position, &self.accepted)
            }
        }
    }
}
