//! The consumer engine: groups deliveries into batches, applies them through the [inbox](crate::inbox), and
//! then acknowledges, parks or dead-letters each delivery.
//!
//! ```text
//! broker ─┬─► WorkerQueues ─► Batch ─► Worker
//! parked ─┘                              ├ applied, duplicate or stale ─► ack
//!                                        ├ conflict ─► record it, then follow the conflict policy
//!                                        ├ failed, or too early ─► park and ack (or return to the broker)
//!                                        ├ behind a parked message of its aggregate ─► park and ack
//!                                        ├ failed too often ─► dead-letter, then ack
//!                                        ├ many messages fail ─► park, and open the circuit breaker
//!                                        ├ older than a marker purge ─► dead-letter table, then ack
//!                                        └ database unavailable ─► keep unacknowledged, and retry
//! ```
//!
//! To *park* is to store a message in the database for a later retry. The engine has no async runtime: the
//! caller drives its futures and supplies timers and logging through [`WorkerContext`].

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use crate::delivery::Message;
use crate::inbox::{ProcessError, Processed};
use crate::operation::Operation;
use crate::ports::{ParkReason, StoreError};
use crate::relay::RelaySettings;
use crate::route::Route;
use crate::time::Monotonic;

mod attempts;
mod attribution;
mod blocking;
mod dead_letter;
mod failure;
#[cfg(feature = "mutants")]
mod mutants;
mod order;
pub mod pacing;
mod parked;
mod queues;
mod shared_queue;
mod success;
mod turns;
mod worker;

pub use order::{AGGREGATE_ID, ConsumerOrder, OrderScope, aggregate_of};
pub use parked::{AnyReceipt, ParkedReceipt, Wait};
pub use queues::{Batch, Bounds, Course, WorkerQueues};
pub use shared_queue::ConsumerTurns;
pub use worker::{Report, Worker};

/// The action to take after a conflict (same business key, different content) was recorded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConflictPolicy {
    /// Acknowledge the delivery. Operators review the conflict record later.
    #[default]
    RecordAndAck,
    /// Dead-letter the delivery as well.
    DeadLetter,
    /// Return the delivery to the broker and stop the consumer.
    Stop,
}

/// The settings of one consumer.
#[derive(Clone, Debug)]
pub struct ConsumerSettings {
    /// Number of concurrent transactions. Deliveries of one aggregate always go to the same worker, in order.
    pub workers: usize,
    /// Maximum number of deliveries per transaction.
    pub batch: usize,
    /// Maximum payload bytes per transaction. A larger delivery is processed alone.
    pub batch_bytes: usize,
    /// How long an idle worker waits for more deliveries to fill a batch.
    pub linger: Duration,
    /// Number of failed attempts after which a delivery is dead-lettered.
    pub attempts_max: u32,
    /// Delay before the first retry. It doubles with every attempt, up to one minute.
    pub retry_delay: Duration,
    /// How long an out-of-order delivery waits for the previous version of its aggregate.
    pub gap_wait: Duration,
    /// The action to take after a conflict was recorded.
    pub on_conflict: ConflictPolicy,
    /// Timeout for publishing a dead letter.
    pub publish_deadline: Duration,
}

impl Default for ConsumerSettings {
    fn default() -> Self {
        Self {
            workers: 4,
            batch: 100,
            batch_bytes: 4 << 20,
            linger: Duration::from_millis(5),
            attempts_max: 5,
            retry_delay: Duration::from_secs(1),
            gap_wait: Duration::from_mins(5),
            on_conflict: ConflictPolicy::default(),
            publish_deadline: RelaySettings::default().publish.deadline,
        }
    }
}

/// Where a consumer sends the deliveries that it cannot process.
#[derive(Debug)]
pub enum DeadLetters<D> {
    /// Publish them to this destination and route, and wait for its confirmation.
    Destination(Arc<D>, Route),
    /// Store them in the consumer's own database.
    Table,
}

/// Counters of one consumer since it started, for logs. Audits query the database instead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConsumerTotals {
    /// Operations applied and committed.
    pub applied: u64,
    /// Duplicates of applied operations.
    pub duplicates: u64,
    /// Recorded conflicts.
    pub conflicts: u64,
    /// Deliveries skipped because a newer version was already applied.
    pub stale: u64,
    /// Deliveries parked in the database.
    pub parked: u64,
    /// Deliveries returned to the broker for a retry.
    pub retried: u64,
    /// Deliveries dead-lettered.
    pub dead: u64,
    /// Acknowledgements that failed because the channel closed or the lease expired.
    pub receipts_lost: u64,
    /// Batches processed.
    pub batches: u64,
}

impl std::ops::AddAssign for ConsumerTotals {
    fn add_assign(&mut self, other: Self) {
        self.applied += other.applied;
        self.duplicates += other.duplicates;
        self.conflicts += other.conflicts;
        self.stale += other.stale;
        self.parked += other.parked;
        self.retried += other.retried;
        self.dead += other.dead;
        self.receipts_lost += other.receipts_lost;
        self.batches += other.batches;
    }
}

/// The clock, timers and notifications that the host process provides to a [`Worker`].
pub trait WorkerContext: Send + Sync {
    /// Sleeps for `span`. Returns `false` if shutdown begins first.
    fn pause(&self, span: Duration) -> impl Future<Output = bool> + Send;

    /// Returns the current time on the monotonic clock.
    fn now(&self) -> Monotonic;

    /// Returns a uniform random number in `0.0..1.0`, for jitter.
    fn fraction(&self) -> f64;

    /// Returns a unique id for a dead letter whose message has no id.
    fn fresh_id(&self) -> String;

    /// Signals that a parked delivery may have become due.
    fn wake_parked(&self);

    /// Signals that deliveries parked as [`ParkReason::Held`] should be retried now.
    fn wake_held(&self) {}

    /// Stops the consumer with the given reason.
    fn halt(&self, reason: String);

    /// Stops fetching until [`WorkerContext::resume`], during a long database outage. This keeps the source
    /// from reopening channels that the broker closed, which would raise each message's delivery count.
    fn rest(&self) {}

    /// Resumes fetching deliveries.
    fn resume(&self) {}

    /// Reports that the message with this id keeps failing while later messages wait behind it. Repeated after every
    /// attempt, which is at least once a minute.
    fn report_blocking(&self, message: &str, error: &str) {
        let _ = (message, error);
    }

    /// Ends the report of [`WorkerContext::report_blocking`] for this message, if there is one.
    fn withdraw_blocking(&self, message: &str) {
        let _ = message;
    }

    /// Reports that a guard has skipped an operation that is not merely late.
    fn report_skip(&self, operation: &Operation, warning: crate::inbox::SkipWarning) {
        let _ = (operation, warning);
    }

    /// Reports progress for logs and metrics. Must not block: it runs between a commit and its ack.
    fn tell(&self, news: &News<'_>);

    /// Like [`WorkerContext::tell`], with a message id for deliveries that may have no business key.
    fn tell_about(&self, message_id: Option<&str>, news: &News<'_>) {
        let _ = message_id;
        self.tell(news);
    }
}

/// A progress notification from a worker, for logs and metrics.
#[derive(Clone, Copy, Debug)]
pub enum News<'a> {
    /// A delivery's result was committed. The acknowledgement follows.
    Processed {
        /// The delivery's operation.
        operation: &'a Operation,
        /// The committed result.
        processed: Processed,
        /// The delivered message.
        message: &'a Message,
    },
    /// A delivery was acknowledged.
    Acknowledged,
    /// A delivery failed or arrived out of order. The next notification reports how it was handled.
    Refused {
        /// The delivery's operation.
        operation: &'a Operation,
        /// Why the operation was not applied.
        error: &'a ProcessError,
        /// The delivered message.
        message: &'a Message,
    },
    /// The database failed, so the deliveries stay unacknowledged and are retried in memory.
    InHand {
        /// The operation of the first affected delivery.
        operation: &'a Operation,
        /// The error of the first affected delivery.
        error: &'a ProcessError,
        /// Number of affected deliveries.
        rows: usize,
        /// Number of consecutive failures.
        tries: u32,
    },
    /// A delivery is about to be parked.
    Parking {
        /// The delivery's operation.
        operation: &'a Operation,
        /// Why the delivery has to wait.
        reason: ParkReason,
        /// The error text.
        detail: &'a str,
        /// Number of failed attempts that count towards the limit.
        attempts: u32,
    },
    /// An invalid message is about to be parked, because no other message has succeeded since it failed.
    Unread {
        /// Why the message is invalid.
        reason: &'a str,
        /// The attempt number, from 1.
        attempt: u32,
    },
    /// The circuit breaker is open because messages with many different keys failed. Repeated every minute.
    Pausing {
        /// The affected event type; empty for messages without a type.
        event_type: &'a str,
        /// The most recent error.
        reason: &'a str,
        /// How long the circuit has been open.
        lasts: Duration,
    },
    /// The circuit breaker closed.
    GoingOn {
        /// The affected event type.
        event_type: &'a str,
        /// How long the circuit was open.
        after: Duration,
    },
    /// Parking a delivery failed, so it stays unacknowledged.
    NotParked {
        /// The delivery's operation.
        operation: &'a Operation,
        /// The database error.
        error: &'a StoreError,
    },
    /// A delivery was dead-lettered.
    Dead {
        /// The business key, if it could be computed.
        key: Option<&'a str>,
        /// Why the delivery was dead-lettered.
        reason: &'a str,
    },
    /// Dead-lettering a delivery failed and will be retried.
    NotDead {
        /// The business key, if it could be computed.
        key: Option<&'a str>,
        /// The error from the dead-letter destination or table.
        why: &'a str,
    },
}
