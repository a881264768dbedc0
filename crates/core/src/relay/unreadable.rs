//! Rows that cannot be read. One of them is at fault itself; when all are, the table or its mapping is.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::event::EventId;
use crate::time::Monotonic;

use super::way::ALIKE;

/// Longer ago than they come back.
const MEMORY: Duration = Duration::from_mins(10);

/// The rows that could not be read lately.
#[derive(Debug, Default)]
pub(super) struct Unreadable {
    first: Monotonic,
    last: Monotonic,
    /// [`ALIKE`] at most. One that people requeue again and again is still one, and says nothing about the table.
    rows: BTreeSet<EventId>,
}

impl Unreadable {
    /// Whether one more may be given up: the first few, and any number when events were sent since the first of them.
    pub(super) fn is_at_fault(&mut self, row: &EventId, now: Monotonic, sent_at: Option<Monotonic>) -> bool {
        if self.rows.is_empty() || now.since(self.last) > MEMORY {
            (self.first, self.rows) = (now, BTreeSet::new());
        }
        self.last = now;
        if self.rows.len() < ALIKE {
            self.rows.insert(row.clone());
        }
        self.rows.len() < ALIKE || sent_at >= Some(self.first)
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
    fn a_row_that_comes_again_and_again_is_one_row() {
        let mut unreadable = Unreadable::default();

        assert!((0..100).all(|turn| unreadable.is_at_fault(&row(turn % 2), NOW, None)));
    }

    #[test]
    fn a_few_rows_are_at_fault_and_all_of_them_once_others_are_sent() {
        let mut unreadable = Unreadable::default();

        let given_up = (0..100)
            .filter(|&number| unreadable.is_at_fault(&row(number), NOW, Some(NOW.minus(MEMORY))))
            .count();

        assert_eq!(given_up, ALIKE - 1);
        assert!(unreadable.is_at_fault(&row(100), NOW, Some(NOW)));
        let later = NOW.plus(MEMORY + MEMORY);
        assert!(
            (1..ALIKE).all(|number| unreadable.is_at_fault(&row(number), later, Some(NOW))),
            "counted anew"
        );
        assert!(!unreadable.is_at_fault(&row(ALIKE), later, Some(NOW)));
    }
}
