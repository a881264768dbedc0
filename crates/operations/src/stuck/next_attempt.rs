//! When a failed HTTP call is made again, and why then.

use std::fmt;
use std::time::Duration;

use consign_core::failure::FailureReason;
use consign_store::status::Due;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NextAttempt {
    pub(crate) wait: Duration,
    reason: WaitReason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WaitReason {
    /// A backoff that a success of the event's type ends.
    BackoffOrSuccess,
    Backoff,
    Requested,
}

impl WaitReason {
    /// Returns `None` unless the stored `error` is that of a failure.
    pub(crate) fn of(error: &str) -> Option<Self> {
        let reason = FailureReason::parse(error);
        if reason.is_postponement() || reason.is_slow_handler() || reason.is_locked_marker() {
            None
        } else if reason.is_requested_wait() {
            Some(Self::Requested)
        } else {
            Some(if FailureReason::starts_early(error) { Self::BackoffOrSuccess } else { Self::Backoff })
        }
    }
}

impl fmt::Display for WaitReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::BackoffOrSuccess => {
                "when its backoff ends, or earlier if another event of its type succeeds"
            }
            Self::Backoff => "when its backoff ends",
            Self::Requested => "as the receiver has asked",
        })
    }
}

impl NextAttempt {
    pub(crate) fn of(error: &str, due: Due) -> Option<Self> {
        let wait = match due {
            Due::In(wait) => wait,
            Due::Since(_) => Duration::ZERO,
        };
        Some(Self { wait, reason: WaitReason::of(error)? })
    }
}

impl fmt::Display for NextAttempt {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.wait.is_zero() {
            formatter.write_str("the next attempt is due, and waits for its turn")
        } else {
            write!(formatter, "the next attempt is due in {} s, {}", self.wait.as_secs() + 1, self.reason)
        }
    }
}
