//! The records and filters for operator commands: conflicts, dead letters, purges and the audit log.
//!
//! Timestamps are text in the form `YYYY-MM-DD HH:MM:SS.ffffff`, in the session time zone. A payload that is
//! shorter than its `payload_bytes` was truncated.
//!
//! This file has only the types. The queries are methods of [`Outbox`](crate::outbox::Outbox), [`Inbox`](crate::inbox::Inbox)
//! and [`Database`](crate::driver::Database).

use std::time::Duration;

use bytes::Bytes;
use consign_core::event::Headers;

use crate::operators::destination::DestinationFilter;

pub(crate) mod draft;

/// Payloads in a listing are truncated to this length. Reading a single record returns all stored bytes.
pub const LIST_PAYLOAD_BYTES: usize = 1024;

/// The resolution of a conflict whose message an operator has chosen to apply. The conflict is still unresolved.
pub const REPROCESSING: &str = "reprocessing";
/// The resolution of a conflict whose message a consumer has applied.
pub const REPROCESSED: &str = "reprocessed";
/// The resolution of a conflict whose reprocessed message a guard has skipped. The conflict is still unresolved.
pub const SKIPPED: &str = "skipped";

/// The actor and reason of an action, written to `consign_audit` in the action's transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audit {
    /// The person or program that performs the action.
    pub actor: String,
    /// The reason, as free text.
    pub detail: Option<String>,
}

/// An entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditLine {
    /// The entry's id. Later entries have higher ids.
    pub id: i64,
    pub at: String,
    /// The name of the action, such as `event_requeue`.
    pub action: String,
    /// The event or record that the action changed.
    pub subject: String,
    pub by: Audit,
}

/// Selects conflicts, which are listed newest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConflictFilter {
    pub consumer: Option<String>,
    /// Only conflicts with this business key.
    pub key: Option<String>,
    /// Only conflicts with a lower id, for the next page.
    pub before_id: Option<i64>,
    /// Only unresolved conflicts.
    pub unresolved_only: bool,
    /// Maximum number of results.
    pub limit: u32,
}

/// Selects the dead letters of consumers or the DEAD events of an outbox, which are listed oldest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadFilter {
    /// Only dead letters of this consumer. Does not apply to events.
    pub consumer: Option<String>,
    /// Only this event type or message type.
    pub event_type: Option<String>,
    /// Only DEAD events for this destination. Does not apply to consumers.
    pub destination: Option<DestinationFilter>,
    /// Only records whose reason contains this text.
    pub reason_contains: Option<String>,
    /// Only dead letters last seen, or events created, longer ago than this.
    pub older_than: Option<Duration>,
    /// Only unresolved dead letters.
    pub unresolved_only: bool,
    /// Maximum number of results.
    pub limit: u32,
}

/// A message that reused an applied business key with different content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConflictRecord {
    /// The id of the record.
    pub id: i64,
    pub consumer: String,
    pub business_key: String,
    /// The id of the conflicting event.
    pub event_id: Option<String>,
    /// The id of the event that was applied.
    pub existing_event_id: Option<String>,
    /// The compared values of the conflicting message.
    pub comparison: String,
    /// The compared values of the applied message.
    pub existing: String,
    pub message_id: Option<String>,
    pub message_type: Option<String>,
    /// The queue or topic that delivered the message.
    pub source: String,
    /// The message's headers.
    pub headers: Headers,
    /// The message's body, truncated to 64 KiB.
    pub payload: Bytes,
    /// The full length of the body.
    pub payload_bytes: u64,
    /// The payload that an outbox in the same database had under the applied event's id, truncated to 64 KiB. The row
    /// may have changed since it was applied, so check it against `existing` before showing it.
    pub existing_payload: Option<Bytes>,
    /// The full length of that payload.
    pub existing_payload_bytes: Option<u64>,
    /// Number of times that the message was received.
    pub count: u64,
    /// When the message was first received.
    pub first_seen_at: String,
    /// When the message was last received.
    pub last_seen_at: String,
    /// When an operator kept the first message, or a consumer applied the reprocessed one.
    pub resolved_at: Option<String>,
    /// The resolution: `kept`, [`REPROCESSING`], [`REPROCESSED`] or [`SKIPPED`].
    pub resolution: Option<String>,
}

/// A dead letter: a message that its consumer could not process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeadDeliveryRecord {
    /// The id of the record.
    pub id: i64,
    pub consumer: String,
    /// The business key, when it could be computed.
    pub business_key: Option<String>,
    pub message_id: Option<String>,
    pub message_type: Option<String>,
    /// The queue or topic that delivered the message.
    pub source: String,
    /// Why the message was dead-lettered.
    pub reason: String,
    /// Number of processing attempts.
    pub attempts: Option<u32>,
    /// The message's headers.
    pub headers: Headers,
    pub payload: Bytes,
    /// The full length of the body.
    pub payload_bytes: u64,
    /// Number of times that the message was dead-lettered.
    pub count: u64,
    /// When the message was first dead-lettered.
    pub first_seen_at: String,
    /// When the message was last dead-lettered.
    pub last_seen_at: String,
    /// When an operator resolved the dead letter.
    pub resolved_at: Option<String>,
    /// The resolution: `requeued` or `discarded`.
    pub resolution: Option<String>,
}

/// An outbox event that was marked DEAD, or discarded by an operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeadEvent {
    pub event_id: String,
    /// The event's status. Listings contain only `DEAD` events.
    pub status: String,
    pub event_type: String,
    /// The type of the event's aggregate.
    pub aggregate_type: Option<String>,
    pub aggregate_id: Option<String>,
    pub business_key: Option<String>,
    /// The destination, if the row names one.
    pub destination: Option<String>,
    /// Number of publish attempts.
    pub attempts: u32,
    /// The last publish error, if the table stores it.
    pub last_error: Option<String>,
    /// The outcome of the last publish, if the table stores it.
    pub last_outcome: Option<String>,
    pub payload: Option<Bytes>,
    /// The full length of the payload.
    pub payload_bytes: Option<u64>,
    /// When the event was created.
    pub created_at: Option<String>,
}

/// Selects the markers to purge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PurgeMarkers {
    /// Markers older than this are purged. It must exceed every retry and replay, because a duplicate that
    /// arrives after its marker is purged can be applied again.
    pub retention: Duration,
    /// Number of markers read per query and deleted per transaction.
    pub page: u32,
    /// Maximum number of markers to purge; `None` for no limit.
    pub limit: Option<u64>,
}

/// The result of a dry run of a purge.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PurgePlan {
    /// Number of markers examined.
    pub examined: u64,
    /// Number of markers that would be deleted.
    pub old: u64,
    /// Number of markers without a timestamp, which are never purged.
    pub undated: u64,
    /// The timestamp of the oldest marker that would be deleted.
    pub oldest_applied_at: Option<String>,
}

/// The result of a purge.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PurgeReport {
    /// The consumer names outside the purge's scope that have both old and recent markers, and so keep growing.
    pub growing_names: Vec<String>,
    /// Number of markers examined.
    pub examined: u64,
    /// Number of markers deleted.
    pub purged: u64,
    /// Number of markers without a timestamp, which are never purged.
    pub undated: u64,
    /// Number of transactions that deleted markers.
    pub pages: u64,
    /// Whether the purge reached the end of the table.
    pub finished: bool,
}

impl Default for ConflictFilter {
    fn default() -> Self {
        Self { consumer: None, key: None, before_id: None, unresolved_only: false, limit: 100 }
    }
}

impl Default for DeadFilter {
    fn default() -> Self {
        Self {
            consumer: None,
            event_type: None,
            destination: None,
            reason_contains: None,
            older_than: None,
            unresolved_only: false,
            limit: 100,
        }
    }
}
