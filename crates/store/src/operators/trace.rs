//! The results of the queries behind `consign trace`. That command follows one event from its outbox row to each
//! consumer. The queries, in `outbox/queries/trace.rs` and `inbox/trace.rs`, take no locks and need only the SELECT
//! privilege.
//!
//! Timestamps are text, as in [`record`](crate::operators::record).

use std::time::Duration;

use consign_core::event::Event;
use consign_core::guard::Progress;
use consign_core::operation::StoredMarker;

/// An outbox row with its current state.
#[derive(Clone, Debug)]
pub struct TracedEvent {
    pub event_id: String,
    /// The event as a relay reads it, or the reason why it cannot be published.
    pub event: Result<Event, String>,
    /// The standard status, or the raw value if it is unknown.
    pub status: String,
    /// Number of times that the event was claimed.
    pub attempts: u32,
    pub created_at: Option<String>,
    /// The due time of a waiting event.
    pub available_at: Option<String>,
    /// The lease expiry of a claimed event.
    pub locked_until: Option<String>,
    /// When the event was sent, if the table stores that.
    pub sent_at: Option<String>,
    /// The last publish error, if the table stores it.
    pub last_error: Option<String>,
    /// Time since the event was created, by the database's clock.
    pub age: Duration,
}

/// A finished publish attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TracedAttempt {
    pub relay: String,
    /// `confirmed`, `retry`, `released`, `dead`, `swept` or `fenced`.
    pub outcome: String,
    pub detail: Option<String>,
    pub recorded_at: Option<String>,
    /// Time from the claim to the end of the attempt, if it was recorded.
    pub took: Option<Duration>,
}

/// What to search an outbox for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sought<'s> {
    /// The events of an aggregate.
    Aggregate(&'s str),
    /// The events with this business key.
    Key(&'s str),
}

/// The result of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Searched {
    /// The ids of the events, the newest first.
    pub events: Vec<String>,
    /// Whether more events match.
    pub more: bool,
    /// If set, rows older than this timestamp were not searched.
    pub back_to: Option<String>,
}

/// What a consumer's database records about a message.
#[derive(Clone, Debug, Default)]
pub struct TracedDelivery {
    /// The marker for the message's business key.
    pub marker: Option<StoredMarker>,
    /// When the marker was written, if the table stores that.
    pub applied_at: Option<String>,
    /// Whether the marker table has the column `applied_at`.
    pub dated: bool,
    /// The message's conflict record. If the message was applied, and an operator has then reprocessed another one
    /// with its key, this is the other's conflict, with the resolution `replaced`.
    pub conflict: Option<TracedRecord>,
    /// The message's dead letter.
    pub dead: Option<TracedRecord>,
    /// The message's parked record.
    pub parked: Option<TracedParked>,
    /// The consumer's progress on the aggregate that the message's guard protects.
    pub progress: Option<Progress>,
}

/// A conflict or dead-letter record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TracedRecord {
    pub id: i64,
    /// The reason for a dead letter.
    pub reason: Option<String>,
    pub last_seen_at: Option<String>,
    /// The operator's resolution, if any.
    pub resolution: Option<String>,
}

/// A message that is stored in the database for a later attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TracedParked {
    /// Why the message is parked.
    pub detail: String,
    pub attempts: i64,
    pub due_at: Option<String>,
}

/// What a consumer has recorded for a business key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TracedKey {
    /// Whether a message with this key was applied.
    pub applied: bool,
    /// The id of the applied event, if it was stored.
    pub event_id: Option<String>,
    pub applied_at: Option<String>,
    /// The ids of the events that had the same key but different content.
    pub conflicting: Vec<String>,
}
