//! The answers and units that several scripts use.

use std::time::Duration;

use consign_core::outcome::{Answerer, FailedAnswer, FailureKind, Outcome};

use crate::broker::confirmed;
use crate::options::millis;

use super::system::{Answer, Call};

/// The time of a quick answer.
const QUICK: Duration = millis(20);
pub const SECOND: Duration = Duration::from_secs(1);
pub const HOUR: Duration = Duration::from_hours(1);

pub const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub const fn minutes(minutes: u64) -> Duration {
    Duration::from_mins(minutes)
}

pub fn in_millis(span: Duration) -> u64 {
    span.as_millis().try_into().unwrap_or(u64::MAX)
}

pub fn accept() -> Answer {
    (QUICK, confirmed())
}

pub fn accept_after(duration: Duration) -> Answer {
    (duration, confirmed())
}

pub fn fail() -> Answer {
    (QUICK, Outcome::Failed(FailedAnswer::new(Answerer::Handler, FailureKind::InDoubt, 500, "500", None)))
}

pub fn refuse() -> Answer {
    (QUICK, Outcome::Failed(FailedAnswer::new(Answerer::Provider, FailureKind::Refused, 403, "403", None)))
}

pub fn rate_limit(retry_after: Duration) -> Answer {
    let answer = FailedAnswer::new(Answerer::Handler, FailureKind::Refused, 429, "429", Some(retry_after));
    (QUICK, Outcome::Failed(answer))
}

/// Returns a receiver that gives this answer to the events of the group `bad` until the `repair`, and accepts all others.
pub fn bad_until(repair: Duration, answer: Answer) -> impl FnMut(Call) -> Answer {
    move |call| if call.group == "bad" && call.at < repair { answer.clone() } else { accept() }
}

pub fn always_bad() -> impl FnMut(Call) -> Answer {
    bad_until(Duration::MAX, fail())
}

/// Returns a receiver that fails this share of all calls.
pub fn flaky(share: f64) -> impl FnMut(Call) -> Answer {
    move |call| if call.luck < share { fail() } else { accept() }
}
