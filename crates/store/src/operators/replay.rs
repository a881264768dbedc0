//! The filter and the pages of a replay, which publishes sent events again.
//!
//! A replay scans the table once, by `sequence` or else by `event_id`. It can stop at any position and resume
//! from there. `outbox/maintenance/replay.rs` has the queries.

use std::time::Duration;

use consign_core::event::EventId;

use crate::operators::destination::DestinationFilter;

/// Selects SENT events that match all given conditions. An event's time is its `sent_at`, or else its
/// `created_at`, in the form `YYYY-MM-DD HH:MM:SS.ffffff`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplayFilter {
    /// Only these ids; empty for all.
    pub ids: Vec<EventId>,
    /// Only this event type.
    pub event_type: Option<String>,
    /// Only this aggregate id.
    pub aggregate: Option<String>,
    pub destination: Option<DestinationFilter>,
    /// The earliest time, inclusive.
    pub from: Option<String>,
    /// The latest time, inclusive.
    pub until: Option<String>,
}

/// An event selected for replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayEvent {
    pub event_id: EventId,
    /// The position to resume from after this event.
    pub position: String,
    /// The event's time, as [`ReplayFilter`] defines it.
    pub at: String,
    /// The event's age by the database's clock. Its markers may be as old: a replay does not renew them.
    /// It is [`Duration::MAX`] for a row of a source table that has no timestamps.
    pub age: Duration,
}

/// One page of a replay's scan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplayPage {
    /// The selected events, in scan order.
    pub chosen: Vec<ReplayEvent>,
    /// The position after which the scan continues; `None` if it is complete.
    pub next: Option<String>,
}
