//! The relay's log messages and counters.

use crate::event::EventId;
use crate::ports::StoreError;
use crate::route::DestinationName;

/// An occurrence to log for operators. A `String` is the reason, except that `Paused` and `Resumed` begin with the
/// route's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// A row has no route and waits. Reported once a minute for each event type.
    NoRoute(EventId, String),
    /// A message was unroutable. Reported once a minute for each destination and event type.
    Unroutable(EventId, DestinationName, String),
    /// This event type has been unroutable for a minute, and no longer holds back other types.
    SetAside(String),
    /// A row was marked DEAD.
    Dead(EventId, String),
    /// A destination did not accept an event, and the event may be the cause. It is retried, and becomes a dead letter if it
    /// keeps failing while others succeed. Reported once a minute for each destination and event type.
    Accused(EventId, DestinationName, String),
    /// The named route's circuit is open, because many aggregates failed on it, or the route refuses events.
    /// Reported once a minute.
    Paused(String, String),
    /// The named route's circuit closed.
    Resumed(String),
    /// This row is unreadable, and waits because all rows are. Reported once a minute.
    Unreadable(EventId, String),
    /// A destination's circuit breaker opened.
    CircuitOpened(DestinationName, String),
    /// HTTP calls are failing. Reported once a minute for each destination and event type.
    Calls {
        /// What fails.
        trouble: CallTrouble,
        /// Where.
        destination: DestinationName,
        /// The id and the type of the last event, unless the whole destination fails.
        event: Option<(EventId, String)>,
        /// The status of the last answer.
        status: Option<u16>,
        /// The reason of the last failure.
        why: String,
    },
    /// A row's lease has ended during its call, or while it waited for one.
    LeaseLost(EventId),
    /// A destination became available.
    Available(DestinationName),
    /// A destination became unavailable.
    Unavailable(DestinationName, String),
    /// A result was not recorded, because another relay holds the row's lease.
    Fenced(EventId),
    /// A channel closed, so its in-flight messages are retried one at a time.
    Quarantined(DestinationName, String),
    /// The database rejects the named status for this row. Reported once a minute, for up to 100 rows.
    Unsettled(EventId, &'static str, StoreError),
    /// The named database operation failed.
    Store(&'static str, StoreError),
}

/// The extent of a [`Report::Calls`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallTrouble {
    /// One event fails while others of its type succeed.
    EventFails,
    /// One type keeps failing while others succeed.
    TypeFails,
    /// The receiver has asked for a pause.
    TypePaused,
    /// All recent pushes have failed.
    EndpointFails,
    /// All recent calls to a provider have failed.
    ProviderFails,
}

/// Counters since the relay started, for metrics and logs. Audits query the database instead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Rows claimed.
    pub claimed: u64,
    /// Publishes started.
    pub published: u64,
    /// Rows marked SENT.
    pub sent: u64,
    /// Rows returned to NEW with the attempt counted.
    pub retried: u64,
    /// Rows returned to NEW without counting the attempt.
    pub released: u64,
    /// Rows marked DEAD.
    pub dead: u64,
    /// Results that were not recorded because another relay held the lease.
    pub fenced: u64,
    /// Publishes that were unroutable.
    pub unroutable: u64,
    /// Publishes with an unknown outcome.
    pub unknown: u64,
    /// Publishes that failed because of the destination.
    pub refused: u64,
    /// Rows recovered after their lease expired.
    pub swept: u64,
    /// Outcomes that arrived after the relay had abandoned their publish.
    pub late_outcomes: u64,
}
