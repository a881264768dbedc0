//! Limits the work that a consumer's failing messages cause. Nothing here decides a message's result.
//!
//! During a run of data errors, the consumer parks each failed message and keeps fetching (see `attribution`).
//! [`ParkedCount`] limits how many it parks at full speed, and [`RetryBudget`] how fast parked messages are
//! retried.

use std::time::Duration;

use super::failure::HELD_FOR;
use crate::time::Monotonic;

/// The default number of parked messages at which a consumer without successes slows its fetching.
pub const PARKED_MAX: u32 = 50_000;

/// Minimum interval between two counts of the parked messages.
const COUNT_EVERY: Duration = Duration::from_secs(2);
/// Each parked message widens the range of delays by this much, which gives about 20 retries a second in all.
const SPREAD_PER_MESSAGE: Duration = Duration::from_millis(100);
const SPREAD_MAX: Duration = Duration::from_mins(10);

/// A failed retry costs at least this much, which allows 100 a second.
const RETRY_COST_MIN: Duration = Duration::from_millis(10);
/// A single slow retry must not delay the others.
const RETRY_COST_MAX: Duration = Duration::from_secs(1);
/// Retries wait while their debt exceeds this.
const DEBT_TO_WAIT: Duration = Duration::from_secs(3);
const DEBT_MAX: Duration = Duration::from_secs(8);

/// An estimate of a consumer's parked messages, kept while a circuit is open.
#[derive(Debug)]
pub(super) struct ParkedCount {
    pub(super) max: u32,
    /// The database's latest count, plus the messages that this process has parked since.
    pub(super) estimate: u32,
    next_count_at: Monotonic,
}

impl Default for ParkedCount {
    fn default() -> Self {
        Self { max: PARKED_MAX, estimate: 0, next_count_at: Monotonic::default() }
    }
}

impl ParkedCount {
    pub(super) const fn has_room(&self) -> bool {
        self.estimate < self.max
    }

    /// Returns true if the caller should count now.
    pub(super) fn begin_count(&mut self, now: Monotonic) -> bool {
        let is_due = self.next_count_at <= now;
        if is_due {
            self.next_count_at = now.plus(COUNT_EVERY);
        }
        is_due
    }

    /// Returns the delay of a message that failed in an open circuit. The random `fraction` spreads the retries, so
    /// that one of them soon detects a recovery, which makes all others due.
    pub(super) fn spread_delay(&self, fraction: f64) -> Duration {
        SPREAD_PER_MESSAGE.saturating_mul(self.estimate).min(SPREAD_MAX).mul_f64(fraction).max(HELD_FOR)
    }
}

/// Keeps the failing retries of parked messages to about half of one worker's time. Each adds twice its duration
/// to a *debt*, which passing time repays. A retry that succeeds costs nothing, so a recovery runs at full speed.
#[derive(Debug, Default)]
pub(super) struct RetryBudget {
    /// The debt is the time from now until this instant.
    repaid_at: Monotonic,
    /// Once retries had to wait, they stay paced until that debt is repaid.
    paced_until: Monotonic,
}

impl RetryBudget {
    pub(super) fn charge(&mut self, failures: u32, took: Duration, now: Monotonic) {
        let cost = took.saturating_mul(2).clamp(RETRY_COST_MIN * failures, RETRY_COST_MAX * failures);
        self.repaid_at = now.plus((self.repaid_at.since(now) + cost).min(DEBT_MAX));
        if self.repaid_at.since(now) > DEBT_TO_WAIT {
            self.paced_until = self.repaid_at;
        }
    }

    /// Returns when the next retries may start, or `None` if they are not paced.
    pub(super) fn retry_at(&self, now: Monotonic) -> Option<Monotonic> {
        let debt = self.repaid_at.since(now);
        (now < self.paced_until).then(|| now.plus(debt.saturating_sub(DEBT_TO_WAIT)))
    }
}
