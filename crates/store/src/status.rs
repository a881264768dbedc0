//! Counts, as the database has them at one moment.
//!
//! A large table has numbers that no server counts within its limit of time. Such a number is `None`, and its name is
//! among `gave_up`; the others are told all the same.

use std::time::Duration;

use consign_core::finding::Finding;
use consign_core::ports::ParkReason;

/// The outbox in numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutboxStatus {
    /// Rows waiting to be claimed, due or not.
    pub new: Option<u64>,
    /// Rows claimed and not settled.
    pub sending: Option<u64>,
    /// Rows a broker took.
    pub sent: Option<u64>,
    /// Rows given up.
    pub dead: Option<u64>,
    /// Rows an operator put aside.
    pub discarded: Option<u64>,
    /// The age of the oldest row that should be on its way: claimed, due, or tried before. `None` without such a row.
    /// The query looks only at the [`PENDING_MAX`] rows that have been due for longest.
    pub oldest_pending: Option<Duration>,
    /// Settlements that came too late, as recorded; `None` without the table `consign_attempt`.
    pub fenced: Option<u64>,
    /// Claimed rows whose lease has ended and that no sweep has taken yet.
    pub expired: Option<u64>,
    /// Where events fail and none has been sent since.
    pub stuck: Vec<Stuck>,
    /// Rows that no relay takes as they are, or not for long.
    pub untaken: Vec<UntakenRows>,
    /// The names of the numbers that the server gave up on.
    pub gave_up: Vec<&'static str>,
}

/// Rows of an outbox that have not been sent, for asking often: sent ones may be too many to count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnsentRows {
    /// Rows waiting to be claimed, due or not.
    pub new: u64,
    /// Rows claimed and not settled.
    pub sending: u64,
    /// Rows given up.
    pub dead: u64,
}

/// A sample of the events that are NEW or SENDING.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WaitingEvents {
    /// The oldest first.
    pub events: Vec<WaitingEvent>,
    /// The limit was reached, so more events may wait.
    pub truncated: bool,
    /// The table has the column `last_error`. Without it, errors come from the attempt log where there is one.
    pub keeps_errors: bool,
}

/// An event that is NEW or SENDING.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WaitingEvent {
    /// Its id, as `consign trace` takes it.
    pub event_id: String,
    /// Its type.
    pub event_type: String,
    /// The destination that the row itself names.
    pub destination: Option<String>,
    /// The time since it was created.
    pub age: Duration,
    /// When it may be claimed.
    pub due: Due,
    /// Its status is SENDING.
    pub claimed: bool,
    /// It is claimed, and the lease has not expired.
    pub leased: bool,
    /// The row shows that a relay has claimed it and put it back.
    pub tried: bool,
    /// Why a relay last put it back, cut to 1,024 characters.
    pub last_error: Option<String>,
}

/// When an event may be claimed, by the database's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// It has been due for this long.
    Since(Duration),
    /// It becomes due after this long.
    In(Duration),
}

/// A message that waits in its consumer's database.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParkedMessage {
    /// The consumer.
    pub consumer: String,
    /// Its message id, or else its business key.
    pub trace_id: Option<String>,
    /// What it waits for.
    pub reason: ParkReason,
    /// Its last error.
    pub detail: String,
    /// The time since it was first parked.
    pub age: Duration,
}

/// A route on which events fail, as all relays know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stuck {
    /// Their destination, type and route key, separated by spaces. `*` stands for a part of the key that differs between
    /// events.
    pub way: String,
    /// How long ago that began.
    pub since: Duration,
    /// Events of many aggregates failed, so all wait while one at a time is tried.
    pub paused: bool,
    /// Events of the type that wait, among the first 10,000 of the outbox; `None` when the server gave up on it.
    pub waiting: Option<u64>,
    /// Why the last one failed.
    pub reason: String,
}

/// Rows that no relay takes as they are, for one reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UntakenRows {
    /// How many; [`UNTAKEN_MAX`] stands for as many or more.
    pub rows: u64,
    /// The id of one of them, when it has one.
    pub example: Option<String>,
    /// The reason, and what to do about it.
    pub finding: Finding,
}

/// The inbox in numbers; `None` where the table does not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InboxStatus {
    /// Operations applied, for as long as markers are kept.
    pub markers: Option<u64>,
    /// Recorded conflicts nobody has resolved.
    pub conflicts: Option<u64>,
    /// Recorded dead deliveries nobody has dealt with.
    pub dead_deliveries: Option<u64>,
    /// Deliveries that wait in the database for their next attempt or for the step before them.
    pub parked: Option<u64>,
    /// Those among them that wait though nothing speaks against them alone, by consumer.
    pub held: Vec<HeldDeliveries>,
    /// The names of the numbers that the server gave up on.
    pub gave_up: Vec<&'static str>,
}

/// Deliveries of one consumer that are not done with.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenDeliveries {
    /// The consumer.
    pub consumer: String,
    /// `dead` and `conflict` wait for people, `parked` for their next try or for the step before them.
    pub kind: String,
    /// How many there are.
    pub deliveries: u64,
}

/// Deliveries of one consumer that were refused while nothing was applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeldDeliveries {
    /// The consumer.
    pub consumer: String,
    /// How many there are.
    pub deliveries: u64,
    /// For how long the oldest has waited.
    pub age: Duration,
    /// Why one of them was refused.
    pub reason: String,
}

/// Rows of each status that are looked at for the oldest.
pub const PENDING_MAX: u32 = 1_000;

/// Rows that no relay takes are counted up to here for each reason.
pub const UNTAKEN_MAX: u32 = 1_000;

/// The name of a route for operators. Relays name a route by destination, event type and the *template* of its route key; here the event
/// type is filled in, and `*` stands for the placeholders that differ between events.
pub fn route_name(scope: &str) -> String {
    let event_type = scope.split_once(' ').and_then(|(_, rest)| rest.rsplit_once(' ')).unwrap_or_default().0;
    let varying = ["{aggregate_type}", "{aggregate_id}", "{business_key}"];
    varying.iter().fold(scope.replace("{event_type}", event_type), |name, part| name.replace(part, "*"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_route_has_no_placeholders() {
        for (scope, name) in [
            ("bus order.cancelled {event_type}", "bus order.cancelled order.cancelled"),
            ("bus Order Paid v2.{event_type}.{aggregate_id}", "bus Order Paid v2.Order Paid.*"),
            ("bus OrderPaid {aggregate_type}/{business_key}", "bus OrderPaid */*"),
            ("bus OrderPaid orders", "bus OrderPaid orders"),
        ] {
            assert_eq!(route_name(scope), name);
        }
    }
}
