//! Counts *foreign marks*: rows that another program marked, claimed or deleted while the leader published them. That
//! program probably publishes them too. The count only feeds a warning.

use std::time::Duration;

use crate::time::Monotonic;

/// How long the warning outlasts the last foreign mark. It is also the minimum interval between log lines.
const REPORTED_FOR: Duration = Duration::from_mins(10);

/// The foreign marks that one relay has seen recently.
#[derive(Debug, Default)]
pub struct ForeignMarks {
    rows: u64,
    reported_until: Monotonic,
    next_log: Monotonic,
}

impl ForeignMarks {
    /// Adds rows to the count, and returns whether a log line is due.
    pub fn record(&mut self, now: Monotonic, rows: u64) -> bool {
        if rows == 0 {
            return false;
        }
        self.rows = self.recent(now).unwrap_or(0) + rows;
        self.reported_until = now.plus(REPORTED_FOR);
        let is_due = now >= self.next_log;
        if is_due {
            self.next_log = self.reported_until;
        }
        is_due
    }

    /// Returns the number of rows since the warning began, unless it has ended.
    pub fn recent(&self, now: Monotonic) -> Option<u64> {
        (now < self.reported_until).then_some(self.rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_marks_are_logged_rarely_and_forgotten_after_a_quiet_time() {
        let at = |minutes| Monotonic::new(Duration::from_mins(minutes));
        let mut marks = ForeignMarks::default();

        let logged = [(0, 0), (1, 2), (9, 3), (11, 1)].map(|(minute, rows)| marks.record(at(minute), rows));

        assert_eq!(logged, [false, true, false, true]);
        assert_eq!([marks.recent(at(20)), marks.recent(at(21))], [Some(6), None]);
        marks.record(at(30), 1);
        assert_eq!(marks.recent(at(30)), Some(1));
    }
}
