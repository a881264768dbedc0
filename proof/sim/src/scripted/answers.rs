//! The answers and receivers that several scripts use.

use std::time::Duration;

use consign_core::outcome::{Outcome, answer_reason};

use crate::broker::confirmed;
use crate::provider::Symptom;

use super::system::{Answer, Call, QUICK};

pub const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub const fn minutes(minutes: u64) -> Duration {
    Duration::from_mins(minutes)
}

pub fn accept() -> Answer {
    (QUICK, confirmed())
}

pub fn accept_after(duration: Duration) -> Answer {
    (duration, confirmed())
}

pub fn fail(status: u16) -> Answer {
    (QUICK, Symptom::Status(status).outcome())
}

/// Returns a failure that comes a second after the timeout.
pub fn hang() -> Answer {
    (seconds(16), fail(500).1)
}

pub fn rate_limit(retry_after: Duration) -> Answer {
    (QUICK, Outcome::Refused { reason: answer_reason(429, "", b""), retry_after: Some(retry_after) })
}

/// Returns a receiver that gives this answer to the events of the type `bad`.
pub fn failing_bad_events(failure: Answer) -> impl FnMut(Call) -> Answer {
    move |call| if call.event_type == "bad" { failure.clone() } else { accept() }
}
