//! The retry policy: backoff for failed publishes, and when a row is dead-lettered.

use std::time::Duration;

use crate::failure::FailureReason;
use crate::safeguard::Safeguard;
use crate::time::RandomSource;

/// How failed publishes are retried.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RetryPolicy {
    /// Maximum delay before the first retry. It doubles with every attempt.
    pub base: Duration,
    /// Upper limit of the exponential backoff.
    pub cap: Duration,
    /// The random share of each delay, from 0 to 1. Full jitter spreads retries best.
    pub jitter: f64,
    /// Number of failed attempts after which a row may be dead-lettered.
    pub attempts_max: u32,
    /// Minimum age at which `attempts_max` can dead-letter a row.
    pub min_age_before_dead: Duration,
    /// Age at which the next failed attempt dead-letters a row, regardless of `attempts_max`.
    pub max_age: Option<Duration>,
    /// How unroutable messages are handled.
    pub unroutable: UnroutablePolicy,
}

/// How to handle a message that the broker cannot route.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UnroutablePolicy {
    /// Retry with backoff until the attempts are exhausted: topology is often deployed late.
    #[default]
    Retry,
    /// Dead-letter the event without waiting for `attempts_max`.
    Dead,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self {
            base: Duration::from_secs(1),
            cap: Duration::from_mins(5),
            jitter: 1.0,
            attempts_max: 20,
            min_age_before_dead: Duration::from_mins(15),
            max_age: None,
            unroutable: UnroutablePolicy::Retry,
        }
    }
}

impl RetryPolicy {
    /// Returns the delay before attempt `attempt + 1`: exponential with jitter, and at least 100 ms.
    pub fn delay(&self, attempt: u32, draw: &mut impl RandomSource) -> Duration {
        self.refused_delay(attempt, Duration::ZERO, draw)
    }

    /// Returns the delay after a failure of the destination. Such failures do not count as attempts, so the
    /// delay grows with the row's `age` instead, up to the cap.
    pub fn refused_delay(&self, attempt: u32, age: Duration, draw: &mut impl RandomSource) -> Duration {
        const FLOOR: Duration = Duration::from_millis(100);
        if Safeguard::RetryPause.is_disabled_by_test() {
            return Duration::ZERO;
        }
        let doublings = attempt.saturating_sub(1).min(20);
        let ceiling = self.base.saturating_mul(1 << doublings).max(age).min(self.cap);
        FLOOR + ceiling.mul_f64(1.0 - self.jitter * (1.0 - draw.fraction()))
    }

    /// Returns true if a row with this attempt count and age has used up its retries.
    pub fn exhausted(&self, attempt: u32, age: Duration) -> bool {
        let old = age >= self.min_age_before_dead || Safeguard::MinimumAge.is_disabled_by_test();
        (attempt >= self.attempts_max && old) || self.max_age.is_some_and(|max_age| age >= max_age)
    }
}

/// Formats the `last_error` of a row that has used up its retries.
pub(crate) fn exhausted_reason(attempts: u32, why: &str) -> String {
    FailureReason::Exhausted { attempts, last: why }.into()
}
