//! Decides whether an unreadable row is itself broken, or whether the table or its column mapping is.
//!
//! A row is unreadable if the store cannot turn it into an event. The first few such rows are dead-lettered.
//! If more follow and no event is sent meanwhile, the cause is probably shared, and the rows wait instead.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::event::EventId;
use crate::time::Monotonic;

use super::route_circuit::FAILURES_TO_OPEN;

/// The history is reset after this long without an unreadable row. It exceeds the rows' retry delay.
const MEMORY: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub(crate) struct UnreadableSeries {
    /// When the first and the latest row of this series were found.
    first: Monotonic,
    last: Monotonic,
    /// Up to [`FAILURES_TO_OPEN`] distinct ids, so that a row that an operator keeps requeuing counts only once.
    rows: BTreeSet<EventId>,
}

impl UnreadableSeries {
    /// Returns true if the row may be marked DEAD: it is among the first few, or other events were sent.
    /// `sent_at` is the time of the relay's latest success.
    pub(crate) fn is_at_fault(&mut self, row: &EventId, now: Monotonic, sent_at: Option<Monotonic>) -> bool {
        if self.rows.is_empty() || now.since(self.last) > MEMORY {
            self.first = now;
            self.rows = BTreeSet::new();
        }
        self.last = now;
        if self.rows.len() < FAILURES_TO_OPEN {
            self.rows.insert(row.clone());
        }
        self.rows.len() < FAILURES_TO_OPEN || sent_at >= Some(self.first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Monotonic = Monotonic::new(Duration::from_hours(1));

    fn row(number: usize) -> EventId {
        EventId::stored(format!("e-{number}"))
    }

    #[test]
    fn a_repeatedly_requeued_row_counts_once() {
        let mut unreadable = UnreadableSeries::default();

        assert!((0..100).all(|turn| unreadable.is_at_fault(&row(turn % 2), NOW, None)));
    }

    #[test]
    fn a_few_rows_are_at_fault_and_all_of_them_once_others_are_sent() {
        let mut unreadable = UnreadableSeries::default();

        let dead = (0..100)
            .filter(|&number| unreadable.is_at_fault(&row(number), NOW, Some(NOW.minus(MEMORY))))
            .count();

        assert_eq!(dead, FAILURES_TO_OPEN - 1);
        assert!(unreadable.is_at_fault(&row(100), NOW, Some(NOW)));
        let later = NOW.plus(MEMORY + MEMORY);
        assert!(
            (1..FAILURES_TO_OPEN).all(|number| unreadable.is_at_fault(&row(number), later, Some(NOW))),
            "the count restarts after a quiet period"
        );
        assert!(!unreadable.is_at_fault(&row(FAILURES_TO_OPEN), later, Some(NOW)));
    }
}
