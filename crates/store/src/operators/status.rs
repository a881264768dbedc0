//! Counts and samples of the outbox and the inbox, for `consign status` and the dashboard.
//!
//! On a large table, a count can exceed the statement timeout. That count is then `None`, and its name is
//! listed in `gave_up`.

use std::time::Duration;

use consign_core::finding::Finding;
use consign_core::ports::ParkReason;
use consign_core::systemic::SPACE_IN_ROUTE_KEY;

/// The row counts and problems of an outbox.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutboxStatus {
    /// Rows waiting to be claimed, due or not.
    pub new: Option<u64>,
    /// Rows that are claimed and not yet settled.
    pub sending: Option<u64>,
    /// Rows that the destination has confirmed.
    pub sent: Option<u64>,
    /// Dead-lettered rows.
    pub dead: Option<u64>,
    /// Rows that an operator discarded.
    pub discarded: Option<u64>,
    /// The age of the oldest row that is claimed, due, or waiting for a retry; `None` if there is none. Only
    /// the [`PENDING_MAX`] rows that have been due for longest are examined.
    pub oldest_pending: Option<Duration>,
    /// Logged settles that were fenced by a lost lease; `None` without `consign_attempt`.
    pub fenced: Option<u64>,
    /// Claimed rows whose lease has expired and that have not been swept yet.
    pub expired: Option<u64>,
    /// Routes on which events have failed and none has been sent since.
    pub stuck: Vec<Stuck>,
    /// Rows that no relay can claim, either at all or for a long time.
    pub untaken: Vec<UntakenRows>,
    /// The names of the counts that timed out.
    pub gave_up: Vec<&'static str>,
}

/// Counts of unsent rows. They are cheap enough to poll, unlike the count of sent rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnsentRows {
    /// Rows waiting to be claimed, due or not.
    pub new: u64,
    /// Rows that are claimed and not yet settled.
    pub sending: u64,
    /// Dead-lettered rows.
    pub dead: u64,
}

/// A sample of the events that are NEW or SENDING.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WaitingEvents {
    /// The events, oldest first.
    pub events: Vec<WaitingEvent>,
    /// Whether the limit was reached, so that more events may be waiting.
    pub truncated: bool,
    /// Whether the table has `last_error`. If not, errors come from the attempt log, if there is one.
    pub keeps_errors: bool,
}

/// An event that is NEW or SENDING.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "independent facts of a row")]
pub struct WaitingEvent {
    /// The event id, as `consign trace` accepts it.
    pub event_id: String,
    /// The event type.
    pub event_type: String,
    /// The destination that the row itself names.
    pub destination: Option<String>,
    /// Time since the event was created.
    pub age: Duration,
    /// When the event may be claimed.
    pub due: Due,
    /// Whether the status is SENDING.
    pub claimed: bool,
    /// Whether the event is claimed and its lease has not expired.
    pub leased: bool,
    /// Whether a claim has postponed the event behind an earlier one of its aggregate. Its error is then from before that.
    pub is_follower: bool,
    /// Whether the row shows an earlier claim that was rescheduled.
    pub tried: bool,
    /// Whether a relay has changed the due time, also without an attempt; `None` if the table does not record that.
    pub postponed: Option<bool>,
    /// The reason for the last rescheduling, truncated to 1,024 characters.
    pub last_error: Option<String>,
}

/// When an event may be claimed, by the database's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// The event has been due for this long.
    Since(Duration),
    /// The event becomes due after this long.
    In(Duration),
}

/// A message that is stored in its consumer's database for a later attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParkedMessage {
    /// The consumer's name.
    pub consumer: String,
    /// The message id, or else the business key.
    pub trace_id: Option<String>,
    /// Why the message is parked.
    pub reason: ParkReason,
    /// The last error.
    pub detail: String,
    /// Time since the message was first parked.
    pub age: Duration,
}

/// A route on which events are failing, according to the state that relays share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stuck {
    /// The route's destination, event type and key, separated by spaces. `*` marks variable parts of the key,
    /// whose own spaces are no-break spaces.
    pub way: String,
    /// Time since the failures began.
    pub since: Duration,
    /// Whether the route's circuit breaker is open, so that all its events wait while one at a time is tried.
    pub paused: bool,
    /// Waiting events of this type among the outbox's first 10,000; `None` if the query timed out.
    pub waiting: Option<u64>,
    /// The last error.
    pub reason: String,
}

/// Rows that no relay can claim, all for the same reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UntakenRows {
    /// Number of rows, capped at [`UNTAKEN_MAX`].
    pub rows: u64,
    /// The id of one of the rows, if it has one.
    pub example: Option<String>,
    /// The reason and the fix.
    pub finding: Finding,
}

/// The row counts of an inbox. A count is `None` if its table does not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InboxStatus {
    /// Markers, one for each applied operation that has not been purged.
    pub markers: Option<u64>,
    /// Unresolved conflicts.
    pub conflicts: Option<u64>,
    /// Unresolved dead letters.
    pub dead_deliveries: Option<u64>,
    /// Parked messages, which wait for a retry or for an earlier event of their aggregate.
    pub parked: Option<u64>,
    /// The parked messages that failed while no other message succeeded, by consumer.
    pub held: Vec<HeldDeliveries>,
    /// The names of the counts that timed out.
    pub gave_up: Vec<&'static str>,
}

/// The number of unfinished messages of one kind for one consumer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenDeliveries {
    /// The consumer's name.
    pub consumer: String,
    /// `dead` and `conflict` wait for an operator; `parked` waits for a retry or for an earlier event.
    pub kind: String,
    /// Number of messages.
    pub deliveries: u64,
}

/// The messages of one consumer that failed while no other message succeeded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeldDeliveries {
    /// The consumer's name.
    pub consumer: String,
    /// Number of messages.
    pub deliveries: u64,
    /// How long the oldest message has waited.
    pub age: Duration,
    /// The error of one of the messages.
    pub reason: String,
}

/// Number of rows per status that are examined to find the oldest pending event.
pub const PENDING_MAX: u32 = 1_000;

/// Maximum number of unclaimable rows counted for each reason.
pub const UNTAKEN_MAX: u32 = 1_000;

/// Formats a route for operators, filling in the event type and replacing other placeholders with `*`.
///
/// `scope` is the destination, the event type and the key template, separated by spaces. For example,
/// `bus Paid {event_type}.{aggregate_id}` becomes `bus Paid Paid.*`.
pub fn route_name(scope: &str) -> String {
    let Some((start, key)) = scope.rsplit_once(' ') else { return scope.to_owned() };
    let event_type = start.split_once(' ').unwrap_or_default().1.replace(' ', SPACE_IN_ROUTE_KEY);
    let varying = ["{aggregate_type}", "{aggregate_id}", "{business_key}"];
    let key =
        varying.iter().fold(key.replace("{event_type}", &event_type), |key, part| key.replace(part, "*"));
    format!("{start} {key}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_route_has_no_placeholders() {
        for (scope, name) in [
            ("bus order.cancelled {event_type}", "bus order.cancelled order.cancelled"),
            ("bus Order Paid v2.{event_type}.{aggregate_id}", "bus Order Paid v2.Order\u{a0}Paid.*"),
            ("bus OrderPaid {aggregate_type}/{business_key}", "bus OrderPaid */*"),
            ("bus OrderPaid orders", "bus OrderPaid orders"),
        ] {
            assert_eq!(route_name(scope), name);
        }
    }
}
