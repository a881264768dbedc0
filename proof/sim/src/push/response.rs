//! The ways in which a push can end, and the outcome that the HTTP adapter reports for each.
//!
//! This follows `interpret` in `broker/src/http/rules.rs`. The simulator cannot call it, because it depends only on `core`.

use std::sync::Arc;
use std::time::Duration;

use consign_core::effect::{Answer, Ending, LearntBy, Verdict};
use consign_core::event::Event;
use consign_core::failure::reason::RETRY_LATER_REMARK;
use consign_core::outcome::{Answerer, FailedAnswer, FailureKind, Outcome, Proof, answer_detail};
use consign_core::route::DestinationName;

use crate::broker;

use super::scenario::CONSUMER;

/// The `Retry-After` with which a client package reports a locked marker.
const LOCKED_MARKER_DELAY: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Response {
    /// 204, for an applied event or a duplicate.
    Accepted,
    /// 422.
    Rejected,
    /// A plain 500.
    Error,
    /// 500 with the `Retry-After` that the handler has asked for.
    RetryLater(Duration),
    /// 500 with `Retry-After`, because another handler of the event is still running.
    MarkerLocked,
    /// 429, with or without `Retry-After`.
    RateLimited(Option<Duration>),
    /// 503 with `Retry-After`.
    Unavailable(Duration),
    /// 502.
    BadGateway,
    /// The connection was refused.
    NotSent,
    /// The connection broke after the request was sent.
    ConnectionLost,
    TimedOut,
}

impl Response {
    /// Returns the delay that the endpoint has asked for. A 429 without `Retry-After` leaves the length to the relay.
    pub fn requested_wait(self) -> Option<Duration> {
        match self {
            Self::RetryLater(delay) | Self::Unavailable(delay) => Some(delay),
            Self::MarkerLocked => Some(LOCKED_MARKER_DELAY),
            Self::RateLimited(delay) => Some(delay.unwrap_or_default()),
            Self::Accepted
            | Self::Rejected
            | Self::Error
            | Self::BadGateway
            | Self::NotSent
            | Self::ConnectionLost
            | Self::TimedOut => None,
        }
    }

    /// Returns whether this is a failed attempt. That depends on whether the user has set a limit.
    pub fn is_attempt(self, has_limit: bool) -> bool {
        !matches!(self, Self::Accepted | Self::NotSent) && self.requested_wait().is_none()
            || has_limit && matches!(self, Self::RetryLater(_))
    }

    /// Returns the response as it appears in traces.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Accepted => "gets 204",
            Self::Rejected => "gets 422",
            Self::Error => "gets 500",
            Self::RetryLater(_) => "gets 500, retry later",
            Self::MarkerLocked => "gets 500, marker locked",
            Self::RateLimited(_) => "gets 429",
            Self::Unavailable(_) => "gets 503",
            Self::BadGateway => "gets 502",
            Self::NotSent => "cannot connect",
            Self::ConnectionLost => "loses the connection",
            Self::TimedOut => "times out",
        }
    }

    pub fn outcome(self, event: &Arc<Event>) -> Outcome {
        let failed = |kind, status, remark, body: &[u8]| {
            let retry_after = self.requested_wait().filter(|wait| !wait.is_zero());
            let detail = answer_detail(status, remark, body);
            Outcome::Failed(FailedAnswer::new(Answerer::Handler, kind, status, &detail, retry_after))
        };
        let ending = |status, verdict| {
            Arc::new(Ending {
                event: Arc::clone(event),
                destination: DestinationName::new(CONSUMER),
                key: event.id.to_string(),
                answer: Answer { status: Some(status), ..Answer::bare(verdict, LearntBy::Answer) },
                conclusive: verdict == Verdict::Confirmed,
                harmless: true,
            })
        };

        match self {
            Self::Accepted => Outcome::Confirmed(Proof::Answered(ending(204, Verdict::Confirmed))),
            Self::Rejected => Outcome::Declined {
                reason: Answerer::Handler.reason("422"),
                ending: ending(422, Verdict::Rejected),
                for_good: false,
            },
            Self::Error => failed(FailureKind::InDoubt, 500, "", b""),
            Self::RetryLater(_) => failed(FailureKind::RetryLater, 500, RETRY_LATER_REMARK, b""),
            Self::MarkerLocked => {
                failed(FailureKind::NotRun, 500, RETRY_LATER_REMARK, b"the marker is locked: try later")
            }
            Self::RateLimited(_) => failed(FailureKind::Refused, 429, "", b""),
            Self::Unavailable(_) => failed(FailureKind::InDoubt, 503, "", b""),
            Self::BadGateway => failed(FailureKind::InDoubt, 502, "", b""),
            Self::NotSent => broker::not_connected(),
            Self::ConnectionLost => broker::connection_lost(),
            Self::TimedOut => broker::timed_out(),
        }
    }
}
