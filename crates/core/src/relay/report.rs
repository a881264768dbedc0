//! What the relay tells operators.

use crate::event::EventId;
use crate::ports::StoreError;
use crate::route::DestinationName;

/// Something that operators should know about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// A row has nowhere to go; it waits. Told once a minute for each event type.
    NoRoute(EventId, String),
    /// A message was unroutable. Told once a minute for each destination and event type; the totals count all.
    Unroutable(EventId, DestinationName, String),
    /// A row went DEAD.
    Dead(EventId, String),
    /// A destination did not accept an event, and the event may be the cause. It is retried, and becomes a dead letter if it
    /// keeps failing while others succeed. Reported once a minute for each destination and event type.
    Accused(EventId, DestinationName, String),
    /// Events of many aggregates fail alike on the way that is named: all of them wait while one at a time tries it. Told once
    /// a minute while it lasts.
    Paused(String, String),
    /// Events go that way again.
    Resumed(String),
    /// No row can be read, so this one waits. Told once a minute.
    Unreadable(EventId, String),
    /// A destination failed too often and is left alone for a while.
    CircuitOpened(DestinationName, String),
    /// A destination became available.
    Available(DestinationName),
    /// A destination became unavailable.
    Unavailable(DestinationName, String),
    /// A settle found that its row belongs to somebody else.
    Fenced(EventId),
    /// Channel death: these messages are tried one at a time.
    Quarantined(DestinationName, String),
    /// The store refuses to give a row the status that is named, in whatever form; the others go on. Told once a minute for
    /// each row, and of a hundred rows at most.
    Unsettled(EventId, &'static str, StoreError),
    /// The store failed.
    Store(&'static str, StoreError),
}

/// Totals since start, for metrics and logs. Audits query the database instead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Rows claimed.
    pub claimed: u64,
    /// Publishes started.
    pub published: u64,
    /// Rows settled SENT.
    pub sent: u64,
    /// Rows settled back to NEW with the attempt counted.
    pub retried: u64,
    /// Rows settled back to NEW with the attempt given back.
    pub released: u64,
    /// Rows settled DEAD.
    pub dead: u64,
    /// Settlements that were fenced.
    pub fenced: u64,
    /// Unroutable outcomes.
    pub unroutable: u64,
    /// Unknown outcomes.
    pub unknown: u64,
    /// Refused outcomes.
    pub refused: u64,
    /// Rows swept.
    pub swept: u64,
    /// Outcomes that came for an attempt no longer held.
    pub late_outcomes: u64,
}
