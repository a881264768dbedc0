//! Settings and interfaces for retaining and purging sent events and publish attempts.
//!
//! [`Keeping`] says what a relay records when it settles. A purge later deletes those records in short *steps*:
//! it calls [`Retention`] in a loop, and lets [`StepSize`] choose the number of rows.
//! `outbox/maintenance/retention.rs` has the queries.

use std::future::Future;
use std::time::Duration;

use consign_core::ports::StoreError;

/// What happens to a row after its publish is confirmed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnSent {
    /// Keep the row as SENT until it is purged, so that it can be traced and replayed.
    #[default]
    Keep,
    /// Delete the row immediately.
    Delete,
}

/// Which attempts are logged in `consign_attempt`. Fenced settles are always logged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AttemptLog {
    /// Every finished attempt.
    All,
    /// Unsuccessful attempts. A success is recorded in the event's own row where possible.
    Failures,
    /// No attempts.
    Off,
    /// Unsuccessful attempts, and successes that the event's own row cannot record: on SQLite, in an
    /// unmigrated table, or if sent rows are deleted.
    #[default]
    Inline,
}

/// What an outbox retains about finished publishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keeping {
    /// What happens to sent rows.
    pub on_sent: OnSent,
    pub attempts: AttemptLog,
    /// The duration of a claim's lease, used to derive an attempt's start from its lease expiry.
    pub lease: Duration,
}

impl Default for Keeping {
    fn default() -> Self {
        Self {
            on_sent: OnSent::default(),
            attempts: AttemptLog::default(),
            lease: consign_core::relay::RelaySettings::default().lease,
        }
    }
}

/// A position in the scan of sent rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentPosition {
    /// The row's due time.
    pub due_at: String,
    /// The row's event id.
    pub event_id: String,
}

/// The result of one purge step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PurgeStep {
    /// Number of rows examined.
    pub examined: u64,
    /// Number of rows old enough to purge.
    pub old: u64,
    /// The timestamp of the oldest such row.
    pub oldest: Option<String>,
    /// Number of rows deleted.
    pub purged: u64,
    /// The duration of the deleting transaction.
    pub took: Duration,
    /// The position of the last row examined.
    pub last: Option<SentPosition>,
    /// Whether more rows may follow.
    pub more: bool,
}

/// A table that is purged in small steps. Each step reads without locks and deletes by primary key in one
/// short transaction. Any number of processes may purge concurrently.
pub trait Retention: Send + Sync {
    /// Returns the database's current time minus `age`, as text. Compute this cut-off once per purge.
    fn before(&self, age: Duration) -> impl Future<Output = Result<String, StoreError>> + Send;

    /// Examines up to `rows` SENT rows after the position `after`, and deletes those sent before `before` that are
    /// still SENT. The last steps delete the old results of HTTP calls, which they do not count.
    fn purge_sent(
        &self,
        before: &str,
        after: Option<&SentPosition>,
        rows: u32,
    ) -> impl Future<Output = Result<PurgeStep, StoreError>> + Send;

    /// Deletes up to `rows` of the oldest attempts recorded before `before`, if the log table exists.
    fn purge_attempts(
        &self,
        before: &str,
        rows: u32,
    ) -> impl Future<Output = Result<PurgeStep, StoreError>> + Send;
}

/// Adapts the number of rows per purge step, so that a transaction holds its locks for about 50 ms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepSize {
    rows: u32,
    rows_max: u32,
}

impl StepSize {
    /// The target limit for the duration of a step's transaction.
    pub const TARGET: Duration = Duration::from_millis(50);
    const FIRST: u32 = 64;
    /// The duration of a step up to this size is mostly that of the network, which fewer rows would not shorten.
    const SMALL: u32 = 256;
    const SMALL_STEP_LIMIT: Duration = Duration::from_secs(1);

    /// Starts with a small step, which can grow to `rows_max`.
    pub fn new(rows_max: u32) -> Self {
        let rows_max = rows_max.max(1);
        Self { rows: Self::FIRST.min(rows_max), rows_max }
    }

    /// Returns the number of rows for the next step.
    pub const fn rows(self) -> u32 {
        self.rows
    }

    /// Halves the size after a step above the target, and doubles it after a step well below it. Up to 256 rows, the
    /// limit is a second instead of the target.
    pub fn learn(&mut self, step: &PurgeStep) {
        let doubled = self.rows.saturating_mul(2).min(self.rows_max);
        if step.took > Self::SMALL_STEP_LIMIT {
            self.shrink();
        } else if step.took < Self::TARGET / 4 {
            self.rows = doubled;
        } else if self.rows > Self::SMALL && step.took > Self::TARGET {
            self.rows = (self.rows / 2).max(Self::SMALL);
        } else if self.rows < Self::SMALL && step.took < Self::SMALL_STEP_LIMIT / 2 {
            self.rows = doubled.min(Self::SMALL);
        }
    }

    /// Halves the size. Call it after a step that waited for locks.
    pub fn shrink(&mut self) {
        self.rows = (self.rows / 2).max(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn took(millis: u64) -> PurgeStep {
        PurgeStep { took: Duration::from_millis(millis), ..PurgeStep::default() }
    }

    #[test]
    fn a_slow_link_does_not_keep_steps_small() {
        for (start, millis) in [(1, 15), (1, 200), (1000, 51)] {
            let mut size = StepSize { rows: start, rows_max: 1000 };
            for _ in 0..12 {
                size.learn(&took(millis));
            }
            assert_eq!(size.rows(), 256, "from {start} rows at {millis} ms");
        }

        let mut size = StepSize::new(100);
        size.learn(&took(15));
        assert_eq!(size.rows(), 100, "the caller's maximum still applies");
    }

    #[test]
    fn steps_grow_while_they_are_quick_and_shrink_when_they_are_slow() {
        let mut size = StepSize::new(1000);
        assert_eq!(size.rows(), 64);

        for _ in 0..6 {
            size.learn(&took(3));
        }
        assert_eq!(size.rows(), 1000);
        size.learn(&took(30));
        assert_eq!(size.rows(), 1000, "a step near the target keeps the size");
        for _ in 0..12 {
            size.learn(&took(1_001));
        }
        assert_eq!(size.rows(), 1, "the size never drops to zero");
        size.learn(&took(0));
        assert_eq!(size.rows(), 2);
        assert_eq!(StepSize::new(0).rows(), 1);
    }
}
