//! Staggers the retry times of released rows, so that a large backlog of them cannot fill every claim.
//!
//! Rows are assigned to *steps* of 250 ms. A step takes a fixed number of rows, and further rows go to the
//! next one. If 1,200 rows are released for 1 s, then by default 500 are due after 1 s, 500 after 1.25 s, and
//! 200 after 1.5 s.

use std::time::Duration;

use crate::time::Monotonic;

/// The retry schedule of rows that were released for the same reason.
#[derive(Debug)]
pub(crate) struct Stagger {
    /// When the last scheduled step is due.
    last: Monotonic,
    /// Number of rows in the last step.
    rows: usize,
    rows_per_step: usize,
    /// Maximum extra delay that staggering adds.
    wait_max: Duration,
}

impl Default for Stagger {
    /// Schedules 2,000 rows per second.
    fn default() -> Self {
        let last = Monotonic::default();
        let rows = 0;
        Self { last, rows, rows_per_step: 500, wait_max: Duration::from_mins(5) }
    }
}

impl Stagger {
    /// Rows in one step get the same due time, so that one statement can update them all.
    const STEP: Duration = Duration::from_millis(250);

    /// Schedules 100 rows per second, for retries that are expensive and unlikely to succeed.
    pub(crate) fn slow() -> Self {
        Self { rows_per_step: 25, wait_max: Duration::from_hours(24), ..Self::default() }
    }

    /// Returns the next row's delay: `delay`, or more if many rows are already scheduled.
    pub(crate) fn next(&mut self, now: Monotonic, delay: Duration) -> Duration {
        let earliest = now.plus(delay);
        // Start over if a long `Retry-After` for other rows has pushed the schedule far ahead.
        let beyond = self.last.since(earliest) > self.wait_max + Self::STEP;
        if beyond || earliest >= self.last.plus(Self::STEP) {
            self.last = earliest;
            self.rows = 0;
        } else if self.rows >= self.rows_per_step && self.last.since(earliest) < self.wait_max {
            self.last = self.last.plus(Self::STEP);
            self.rows = 0;
        }
        self.rows += 1;
        self.last.since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Monotonic = Monotonic::new(Duration::from_secs(1000));

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn rows_come_back_five_hundred_at_a_time_in_steps_of_a_quarter_of_a_second() {
        let mut stagger = Stagger::default();

        let delays: Vec<Duration> = (0..1_100).map(|_| stagger.next(NOW, millis(5_000))).collect();

        assert!(delays[..500].iter().all(|delay| *delay == millis(5_000)));
        assert!(delays[500..1_000].iter().all(|delay| *delay == millis(5_250)));
        assert!(delays[1_000..].iter().all(|delay| *delay == millis(5_500)));
    }

    #[test]
    fn a_row_that_comes_within_a_step_joins_the_last_ones_and_a_later_one_comes_by_itself() {
        let mut stagger = Stagger::default();

        assert_eq!(stagger.next(NOW, millis(5_000)), millis(5_000));
        assert_eq!(stagger.next(NOW.plus(millis(249)), millis(5_000)), millis(4_751));
        assert_eq!(stagger.next(NOW.plus(millis(250)), millis(5_000)), millis(5_000));
        for _ in 1..500 {
            assert_eq!(stagger.next(NOW.plus(millis(250)), millis(5_000)), millis(5_000));
        }
        assert_eq!(
            stagger.next(NOW.plus(millis(250)), millis(5_000)),
            millis(5_250),
            "the count restarts with each step"
        );
    }

    #[test]
    fn the_slow_schedule_admits_a_hundred_rows_per_second() {
        let mut stagger = Stagger::slow();

        let last = (0..1_000_000).map(|_| stagger.next(NOW, millis(60_000))).max();

        assert_eq!(last, Some(millis(60_000 + 1_000_000 * 10 - 250)));
    }

    #[test]
    fn staggering_adds_at_most_five_minutes() {
        let mut stagger = Stagger::default();
        let longest = millis(5_000) + stagger.wait_max;

        let last = (0..700_000).map(|_| stagger.next(NOW, millis(5_000))).max();

        assert_eq!(last, Some(longest));
    }

    #[test]
    fn the_schedule_restarts_when_it_is_too_far_ahead() {
        let last = NOW.plus(millis(5_000) + Stagger::default().wait_max + Stagger::STEP);
        let stagger = |last| Stagger { last, rows: 1, ..Stagger::default() };

        assert_eq!(stagger(last).next(NOW, millis(5_000)), last.since(NOW));
        assert_eq!(stagger(last.plus(millis(1))).next(NOW, millis(5_000)), millis(5_000));
        assert_eq!(stagger(last.plus(Duration::from_hours(1))).next(NOW, millis(5_000)), millis(5_000));
    }
}
