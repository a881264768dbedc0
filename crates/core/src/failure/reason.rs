//! Why an event was not sent. The column `last_error` stores a reason as text. Only this
//! module writes or reads the parts of that text on which a decision depends.
//!
//! During an outage of an HTTP destination or a route, a reason may end with a *waiting mark*, such as
//! `(waits for a successful call to refunds)`. After a success, the relay finds the rows by that text and makes them
//! due early, which is a *recall* (`relay/failures/recall.rs`).

use std::fmt;

use sha2::{Digest, Sha256};

// Tables and SQL statements contain these texts, so do not change them.
const PAUSED: &str = "paused by an operator: ";
const ANSWERED: &str = "the provider answered ";
const HANDLER_FAILED: &str = "the handler failed with status ";
/// Replaces [`HANDLER_FAILED`] for the status 429, with which a handler only asks for a slower pace.
const HANDLER_ANSWERED: &str = "the handler answered with status ";
const PARTITION_UNAVAILABLE: &str = "a partition is unavailable: ";
const ROUTE_REFUSED: &str = "the route refuses events: ";
const UNROUTABLE: &str = "unroutable: ";
const UNKNOWN: &str = "unknown: ";
const ROUTE_OPEN: &str = "the route's circuit breaker is open because events of many aggregates failed: ";
const DESTINATION_UNAVAILABLE: &str = "the destination is unavailable: ";
const WAITING: &str = " (waits for a successful call to ";
const WAITING_FOR_ROUTE: &str = " (waits for the recovery of route ";
/// Follows the status 500 if a handler asks to retry this one message later.
pub const RETRY_LATER_REMARK: &str = " and `Retry-After`";
/// The answer of a client package begins with this text if a push cannot lock its marker.
const LOCKED_MARKER: &str = "the marker is locked:";
/// The detail of [`FailureReason::Unknown`] after the timeout of a call.
pub(crate) const NO_RESPONSE: &str = "no response arrived before the deadline";
/// The details of [`FailureReason::Unknown`] while a push keeps its slot: soon after its timeout, and later.
pub(crate) const HANDLER_SLOW: &str = "the handler is still running after the timeout";
const HANDLER_OVERDUE: &str = "the handler has not answered long after the timeout";
const EXHAUSTED: &str = "given up after ";

/// The reasons without a detail: the start that identifies each in a short column, and the rest of its text.
const FIXED: [(FailureReason<'static>, &str, &str); 5] = [
    (FailureReason::BehindEarlierEvent, "an earlier event of its aggregate", " is not SENT yet"),
    (FailureReason::DestinationSlow, "the destination is slow", ""),
    (
        FailureReason::AnotherSuspectFirst,
        "one suspect at a time",
        ": another suspected poison message is published first",
    ),
    (FailureReason::ConcurrencyUsed, "other outboxes use all of its concurrency", ""),
    (FailureReason::LeaseTooShort, "too little of the lease was left", " to publish"),
];

/// A reason with its detail. [`FailureReason::parse`] is the inverse of `Display`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureReason<'a> {
    /// An operator has paused this object.
    Paused(&'a str),
    /// An earlier event of the aggregate is not sent yet, and the relay keeps their order.
    BehindEarlierEvent,
    /// The destination's queue in the relay is full.
    DestinationSlow,
    /// Events that may have crashed a relay are published one at a time.
    AnotherSuspectFirst,
    /// All calls that an HTTP destination allows are in flight.
    ConcurrencyUsed,
    /// The lease could have expired during the publish.
    LeaseTooShort,
    /// The request has reached an HTTP provider. The detail starts with the status.
    Answered(&'a str),
    /// The service that a consumer pushes to has not accepted the message. The detail starts with the status.
    HandlerFailed(&'a str),
    /// One partition, topic or routing key has failed, and the rest of the destination works.
    PartitionUnavailable(&'a str),
    /// The destination has no queue or topic for the event.
    Unroutable(&'a str),
    /// The destination may have accepted the event.
    Unknown(&'a str),
    /// The event was not tried, because other events of its route have failed for this reason.
    RouteOpen(&'a str),
    /// The event was not tried, because its destination has failed for this reason.
    DestinationUnavailable(&'a str),
    /// The event has used up its retries.
    Exhausted {
        /// The number of attempts.
        attempts: u32,
        /// The reason of the last attempt.
        last: &'a str,
    },
    /// Any other text.
    Other(&'a str),
    /// The queue behind the event's route key takes no events for now.
    RouteRefused(&'a str),
}

impl<'a> FailureReason<'a> {
    /// The start of every [`FailureReason::Paused`], for SQL statements.
    pub const PAUSED_PREFIX: &'static str = PAUSED;
    /// What [`Self::is_slow_handler`] has become once its row is due again.
    pub const OVERDUE_HANDLER: FailureReason<'static> = FailureReason::Unknown(HANDLER_OVERDUE);
    /// The start of every [`Self::route_mark`].
    pub(crate) const ROUTE_MARK_PREFIX: &'static str = WAITING_FOR_ROUTE;

    /// Reads a reason, which a short column may have truncated. A waiting mark is left out.
    pub fn parse(text: &'a str) -> Self {
        let (text, _) = Self::split_waiting_mark(text);
        if let Some((reason, ..)) = FIXED.iter().find(|(_, start, _)| text.starts_with(start)) {
            return *reason;
        }
        let after = |prefix| text.strip_prefix(prefix);
        let exhausted = || {
            let (count, last) = after(EXHAUSTED)?.split_once(": ")?;
            Some(Self::Exhausted { attempts: count.split(' ').next()?.parse().ok()?, last })
        };
        after(PAUSED)
            .map(Self::Paused)
            .or_else(|| after(ANSWERED).map(Self::Answered))
            .or_else(|| after(HANDLER_FAILED).or(after(HANDLER_ANSWERED)).map(Self::HandlerFailed))
            .or_else(|| after(PARTITION_UNAVAILABLE).map(Self::PartitionUnavailable))
            .or_else(|| after(ROUTE_REFUSED).map(Self::RouteRefused))
            .or_else(|| after(UNROUTABLE).map(Self::Unroutable))
            .or_else(|| after(UNKNOWN).map(Self::Unknown))
            .or_else(|| after(ROUTE_OPEN).map(Self::RouteOpen))
            .or_else(|| after(DESTINATION_UNAVAILABLE).map(Self::DestinationUnavailable))
            .or_else(exhausted)
            .unwrap_or(Self::Other(text))
    }

    /// Returns the end of the reason of a retry that starts early once its HTTP destination works.
    pub(crate) fn waiting_mark(destination: &str) -> String {
        format!("{WAITING}{destination})")
    }

    /// Returns the end of the reason of a row whose own handler is still running. Only that handler's success recalls it.
    pub(crate) fn handler_mark(event_id: &str) -> String {
        format!("{WAITING}handler {})", hex::encode(&Sha256::digest(event_id)[..6]))
    }

    /// Returns the end of the reason of a row that waits until a route recovers. It has a hash of the route's name, which
    /// fits any column and character set.
    pub(crate) fn route_mark(route: &str) -> String {
        format!("{WAITING_FOR_ROUTE}{})", hex::encode(&Sha256::digest(route)[..6]))
    }

    /// Returns the reason and its waiting mark, which is empty if there is none.
    pub fn split_waiting_mark(text: &str) -> (&str, &str) {
        let start = text.rfind(WAITING).max(text.rfind(WAITING_FOR_ROUTE)).filter(|_| text.ends_with(')'));
        text.split_at(start.unwrap_or(text.len()))
    }

    /// Returns whether a success at the row's HTTP destination ends its wait.
    pub fn starts_early(text: &str) -> bool {
        Self::split_waiting_mark(text).1.starts_with(WAITING)
    }

    /// Returns the failure behind a reason that only quotes one.
    #[must_use]
    pub fn root_cause(mut self) -> Self {
        while let Self::RouteOpen(cause)
        | Self::DestinationUnavailable(cause)
        | Self::Exhausted { last: cause, .. } = self
        {
            self = Self::parse(cause);
        }
        self
    }

    /// Returns whether the event was unroutable because the broker denied access. That cause begins with its code.
    pub fn is_denial(self) -> bool {
        let Self::Unroutable(cause) = self.root_cause() else { return false };
        cause.split(' ').next().and_then(|code| code.parse().ok()) == Some(crate::outcome::DENIED)
    }

    /// Returns whether another transaction has locked the marker of a push, as a stuck handler does. The relay that
    /// waits for that handler knows this without a further push.
    pub fn is_locked_marker(self) -> bool {
        matches!(self, Self::HandlerFailed(answer) if answer.contains(LOCKED_MARKER))
            || matches!(self, Self::Unknown(HANDLER_OVERDUE) | Self::Other(HANDLER_OVERDUE))
    }

    /// Returns whether an HTTP call has timed out, or waits because others have.
    pub fn is_call_timeout(self) -> bool {
        matches!(self.root_cause(), Self::Unknown(NO_RESPONSE) | Self::Other(NO_RESPONSE))
    }

    /// Returns whether a push has only just timed out, and its handler may still succeed.
    pub fn is_slow_handler(self) -> bool {
        self == Self::Unknown(HANDLER_SLOW)
    }

    /// Returns whether the handler of a push has asked for a later retry, or has answered 429.
    pub fn is_requested_wait(self) -> bool {
        let cause @ Self::HandlerFailed(answer) = self.root_cause() else { return false };
        let is_retry_later =
            answer.strip_prefix("500").is_some_and(|rest| rest.starts_with(RETRY_LATER_REMARK));
        cause.http_status() == Some(429) || is_retry_later && !cause.is_locked_marker()
    }

    /// Returns the reason as it applies to a push. Earlier releases stored some with the wording for a provider.
    #[must_use]
    pub fn of_push(self) -> Self {
        let cause = if let Self::Unknown(cause) = self { Self::parse(cause) } else { self };
        if let Self::Answered(answer) = cause { Self::HandlerFailed(answer) } else { self }
    }

    /// Returns whether the relay has postponed the event although nothing failed.
    pub fn is_postponement(self) -> bool {
        matches!(self, Self::Paused(_)) || FIXED.iter().any(|(reason, ..)| *reason == self)
    }

    /// Returns the status with which an HTTP provider has answered.
    pub fn http_status(self) -> Option<u16> {
        let (Self::Answered(answer) | Self::HandlerFailed(answer)) = self else { return None };
        answer.split(|next: char| !next.is_ascii_digit()).next()?.parse().ok()
    }

    /// Returns whether `text` contains a [`FailureReason::Unknown`] at any depth, as `attempts_unknown.sql` does.
    pub fn may_have_arrived(text: &str) -> bool {
        text.contains(UNKNOWN)
    }

    /// Returns `text` in a form for which [`FailureReason::may_have_arrived`] is false. Use it to quote another event's
    /// failure.
    pub fn without_unknown(text: &str) -> String {
        text.replace(UNKNOWN, "")
    }
}

impl fmt::Display for FailureReason<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Paused(object) => write!(formatter, "{PAUSED}{object}"),
            Self::Answered(answer) => write!(formatter, "{ANSWERED}{answer}"),
            Self::HandlerFailed(answer) if self.http_status() == Some(429) => {
                write!(formatter, "{HANDLER_ANSWERED}{answer}")
            }
            Self::HandlerFailed(answer) => write!(formatter, "{HANDLER_FAILED}{answer}"),
            Self::PartitionUnavailable(cause) => write!(formatter, "{PARTITION_UNAVAILABLE}{cause}"),
            Self::RouteRefused(cause) => write!(formatter, "{ROUTE_REFUSED}{cause}"),
            Self::Unroutable(cause) => write!(formatter, "{UNROUTABLE}{cause}"),
            Self::Unknown(cause) => write!(formatter, "{UNKNOWN}{cause}"),
            Self::RouteOpen(cause) => write!(formatter, "{ROUTE_OPEN}{cause}"),
            Self::DestinationUnavailable(cause) => write!(formatter, "{DESTINATION_UNAVAILABLE}{cause}"),
            Self::Exhausted { attempts: 1, last } => write!(formatter, "{EXHAUSTED}1 attempt: {last}"),
            Self::Exhausted { attempts, last } => write!(formatter, "{EXHAUSTED}{attempts} attempts: {last}"),
            Self::Other(text) => formatter.write_str(text),
            Self::BehindEarlierEvent
            | Self::DestinationSlow
            | Self::AnotherSuspectFirst
            | Self::ConcurrencyUsed
            | Self::LeaseTooShort => {
                let (_, start, rest) = FIXED.iter().find(|(reason, ..)| reason == self).ok_or(fmt::Error)?;
                write!(formatter, "{start}{rest}")
            }
        }
    }
}

impl From<FailureReason<'_>> for String {
    fn from(reason: FailureReason<'_>) -> Self {
        reason.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::FailureReason::{self, *};

    #[test]
    fn every_reason_is_read_as_it_was_written() {
        let with_detail = [
            Paused,
            Answered,
            HandlerFailed,
            PartitionUnavailable,
            RouteRefused,
            Unroutable,
            Unknown,
            RouteOpen,
            DestinationUnavailable,
            Other,
        ];
        let exhausted = [1, 12].map(|attempts| Exhausted { attempts, last: "a: b" });
        let fixed =
            [BehindEarlierEvent, DestinationSlow, AnotherSuspectFirst, ConcurrencyUsed, LeaseTooShort];
        for reason in with_detail.map(|reason| reason("a: b")).into_iter().chain(exhausted).chain(fixed) {
            assert_eq!(FailureReason::parse(&reason.to_string()), reason);
        }
        assert_eq!(BehindEarlierEvent.to_string(), crate::relay::BEHIND);
    }

    #[test]
    fn a_429_is_not_called_a_failure_and_its_earlier_text_is_still_read() {
        let text = HandlerFailed("429").to_string();

        assert_eq!(text, "the handler answered with status 429");
        for stored in [text.as_str(), "the handler failed with status 429"] {
            assert!(FailureReason::parse(stored).is_requested_wait(), "{stored}");
        }
    }

    #[test]
    fn the_mark_of_a_route_is_the_same_in_every_release() {
        let mark = FailureReason::route_mark("abc");

        assert_eq!(mark, " (waits for the recovery of route ba7816bf8f01)");
        assert_eq!(FailureReason::split_waiting_mark(&format!("failed{mark}")), ("failed", mark.as_str()));
    }

    #[test]
    fn the_root_cause_is_found_behind_reasons_that_quote_it() {
        let text =
            "given up after 3 attempts: the destination is unavailable: the provider answered 401, body: no";
        assert_eq!(FailureReason::parse(text).root_cause().http_status(), Some(401));
        // A provider's body is not taken for a reason.
        let text = "the provider answered 500, body: unroutable: x";
        assert!(matches!(FailureReason::parse(text).root_cause(), Answered(_)));
    }
}
