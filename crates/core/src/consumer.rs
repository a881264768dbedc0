//! The consumer: what becomes of deliveries around the inbox. Which share a transaction, which wait in the database, which
//! are given up, and when each is acknowledged.
//!
//! ```text
//! source ─┐                          ┌ applied, duplicate, stale ─► ack
//!         ├─► Lanes ─► Batch ─► Worker ─┼ conflict ─► recorded, then by policy
//! parked ─┘                          ├ refused, too early ─► parked in the database, then ack
//!                                    ├ refused, and its broker keeps it ─► handed back
//!                                    ├ refused too often ─► dead letter, then ack or put aside
//!                                    ├ refused like all others ─► parked, and the consumer pauses
//!                                    ├ older than a purge of markers ─► dead delivery in the table, then ack
//!                                    └ the store is away ─► in hand, and again
//! ```
//!
//! It has no runtime: a process drives the futures and brings [`Surroundings`].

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
mod blame;
mod dead;
mod lanes;
mod parked;
mod refused;
mod worker;
#[cfg(feature = "mutants")]
mod wrong;

pub use lanes::{Batch, Bounds, Course, Lanes};
pub use parked::{AnyReceipt, ParkedReceipt, Wait};
pub use worker::{Report, Worker};

/// What follows a recorded conflict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConflictPolicy {
    /// It is acknowledged: operators look at the record.
    #[default]
    RecordAndAck,
    /// It goes to the dead letters as well.
    DeadLetter,
    /// It is handed back, and the consumer stops.
    Stop,
}

/// How one consumer runs.
#[derive(Clone, Debug)]
pub struct ConsumerSettings {
    /// Transactions side by side. An aggregate's deliveries follow each other in one of them.
    pub workers: usize,
    /// Deliveries that share a transaction at most.
    pub batch: usize,
    /// Payload bytes that share a transaction at most, though always one delivery.
    pub batch_bytes: usize,
    /// How long a delivery waits for company while its lane is free.
    pub linger: Duration,
    /// A delivery refused this often goes to the dead letters.
    pub attempts_max: u32,
    /// The first pause before a refused delivery is tried again; it doubles with every attempt, up to a minute.
    pub retry_delay: Duration,
    /// How long a delivery waits for the step of its aggregate before it.
    pub gap_wait: Duration,
    /// What follows a recorded conflict.
    pub on_conflict: ConflictPolicy,
    /// How long a dead-letter publish may take.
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

/// Where deliveries go that cannot be processed.
#[derive(Debug)]
pub enum DeadLetters<D> {
    /// Published with proof to a destination under a route.
    Destination(Arc<D>, Route),
    /// Recorded in the consumer's own database.
    Table,
}

/// Totals of one consumer since its start, for logs. Audits query the database instead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConsumerTotals {
    /// Effects committed.
    pub applied: u64,
    /// Repeats of applied operations.
    pub duplicates: u64,
    /// Recorded conflicts.
    pub conflicts: u64,
    /// Old versions, nothing changed.
    pub stale: u64,
    /// Deliveries parked in the database.
    pub parked: u64,
    /// Deliveries handed back.
    pub retried: u64,
    /// Deliveries put aside.
    pub dead: u64,
    /// Acknowledgements that found their channel or lease gone.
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

/// What a worker needs of the process around it.
pub trait Surroundings: Send + Sync {
    /// Waits; `false` when the process is asked to stop before the span is over.
    fn pause(&self, span: Duration) -> impl Future<Output = bool> + Send;

    /// The reading of the process's clock.
    fn now(&self) -> Monotonic;

    /// A number drawn evenly from `0.0..1.0`, for jitter.
    fn fraction(&self) -> f64;

    /// An id that nothing else has, for a dead letter whose message has none.
    fn fresh_id(&self) -> String;

    /// A parked delivery may have become due.
    fn wake_parked(&self);

    /// Deliveries that are held ([`ParkReason::Held`]) are to be tried again.
    fn wake_held(&self) {}

    /// The consumer must stop, for this reason.
    fn halt(&self, reason: String);

    /// The store has been away for long: no more deliveries are wanted until [`Surroundings::resume`]. A source that is not
    /// asked opens no new channel for one that its broker closed, and with each of them a delivery would be counted.
    fn rest(&self) {}

    /// More deliveries are wanted again.
    fn resume(&self) {}

    /// Something happened. Called between a commit and its acknowledgement: it must not block.
    fn tell(&self, news: &News<'_>);

    /// As [`Surroundings::tell`], with the id of the message, for news of a delivery that may have no business key.
    fn tell_about(&self, message_id: Option<&str>, news: &News<'_>) {
        let _ = message_id;
        self.tell(news);
    }
}

/// What happens to deliveries, for tracing and metrics.
#[derive(Clone, Copy, Debug)]
pub enum News<'a> {
    /// A result is committed, and its delivery not acknowledged yet.
    Processed {
        /// What was asked for.
        operation: &'a Operation,
        /// What it came to.
        processed: Processed,
        /// The message that asked.
        message: &'a Message,
    },
    /// A delivery is acknowledged.
    Acknowledged {
        /// What it asked for.
        operation: &'a Operation,
    },
    /// A delivery was refused or came too early; the next item says what was done about it.
    Refused {
        /// What was asked for.
        operation: &'a Operation,
        /// Why it was not applied.
        error: &'a ProcessError,
        /// The message that asked.
        message: &'a Message,
    },
    /// The store failed: the deliveries stay in hand.
    InHand {
        /// The first of them.
        operation: &'a Operation,
        /// What happened to it.
        error: &'a ProcessError,
        /// How many there are.
        rows: usize,
        /// How often it happened in a row.
        tries: u32,
    },
    /// A delivery is about to be parked.
    Parking {
        /// What was asked for.
        operation: &'a Operation,
        /// Why it has to wait.
        reason: ParkReason,
        /// The same in words.
        detail: &'a str,
        /// How often it was refused, as far as that counts.
        attempts: u32,
    },
    /// A delivery gives no operation, and nothing was applied since that was found: it is about to be parked.
    Unread {
        /// What is wrong with it.
        reason: &'a str,
        /// Which attempt this was, from 1.
        attempt: u32,
    },
    /// Deliveries of many keys are refused alike: the consumer pauses, and tries one now and then. Told again while it lasts.
    Pausing {
        /// Their event type; empty for those that have none.
        event_type: &'a str,
        /// Why the last one was refused.
        reason: &'a str,
        /// For how long the consumer has paused.
        lasts: Duration,
    },
    /// The consumer pauses no more.
    GoingOn {
        /// The event type that was refused.
        event_type: &'a str,
        /// How long the pause was.
        after: Duration,
    },
    /// A delivery could not be parked: it stays in hand.
    NotParked {
        /// What was asked for.
        operation: &'a Operation,
        /// Why the store did not take it.
        error: &'a StoreError,
    },
    /// A delivery was put aside as dead.
    Dead {
        /// Its key, when it could be computed.
        key: Option<&'a str>,
        /// Why it was given up, in words.
        reason: &'a str,
    },
    /// A delivery could not be put aside for now: it is tried again.
    NotDead {
        /// Its key, when it could be computed.
        key: Option<&'a str>,
        /// What the dead letters' place said.
        why: &'a str,
    },
}
