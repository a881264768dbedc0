//! The place of a scheduled event among the events of its aggregate.
//!
//! An event that its producer has delayed takes its place at its due time: after the events that were due before that,
//! and before the others. So a reminder never goes before the payment that makes it needless. An event
//! only ever moves later, so a merge over the rows in sequence finds the order.

use std::collections::BTreeMap;

/// A shorter delay may come from a producer's clock that is ahead. `ordered_macros.sql` has the same limit.
const DELAY_MICROS_MIN: i64 = 10_000_000;

/// The times of a row that decide its place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Schedule {
    /// The time since its creation. The rows of one statement share the present.
    pub age_micros: i64,
    /// The delay that its producer has requested.
    pub delay_micros: i64,
}

impl Schedule {
    /// Returns whether the row takes its place at its due time, and not by its sequence number.
    pub const fn is_delayed(self) -> bool {
        self.delay_micros > DELAY_MICROS_MIN
    }
}

/// Puts rows that are in sequence into the order of their places.
///
/// Unless the rows `are_all`, this omits those whose place follows the last row without a delay, because an unread row may
/// precede them.
pub fn in_places<T>(rows: Vec<T>, are_all: bool, schedule: impl Fn(&T) -> Schedule) -> Vec<T> {
    let mut placed = Vec::with_capacity(rows.len());
    // By due time from now, and then by sequence.
    let mut delayed = BTreeMap::new();
    for (number, row) in rows.into_iter().enumerate() {
        let schedule = schedule(&row);
        // A producer may set `created_at` to a time in the past, so only due times are compared.
        let due = schedule.delay_micros.saturating_sub(schedule.age_micros);
        if schedule.is_delayed() {
            delayed.insert((due, number), row);
            continue;
        }
        while let Some(first) = delayed.first_entry().filter(|first| first.key().0 <= due) {
            placed.push(first.remove());
        }
        placed.push(row);
    }
    placed.extend(delayed.into_values().filter(|_| are_all));
    placed
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row has a name, the second of its creation, and a delay in seconds.
    fn order(rows: &[(&'static str, i64, i64)], are_all: bool) -> Vec<&'static str> {
        let schedule = |&(_, created, delay): &(&str, i64, i64)| Schedule {
            age_micros: (1000 - created) * 1_000_000,
            delay_micros: delay * 1_000_000,
        };
        in_places(rows.to_vec(), are_all, schedule).into_iter().map(|(name, ..)| name).collect()
    }

    #[test]
    fn a_delayed_event_follows_those_that_were_created_before_it_was_due() {
        let rows = [("placed", 0, 0), ("expire", 0, 25), ("paid", 16, 0), ("just", 24, 0), ("asked", 25, 0)];

        assert_eq!(order(&rows, true), ["placed", "paid", "just", "expire", "asked"]);
    }

    #[test]
    fn delayed_events_are_ordered_by_due_time_and_then_by_sequence() {
        let rows = [("last", 0, 60), ("first", 0, 30), ("second", 10, 20)];

        assert_eq!(order(&rows, true), ["first", "second", "last"]);
    }

    #[test]
    fn events_with_past_creation_times_keep_the_order_of_their_inserts() {
        assert_eq!(
            order(&[("a", 0, 15), ("b", 12, 3), ("c", 1, 14), ("d", 15, 0)], true),
            ["a", "b", "c", "d"]
        );
    }

    #[test]
    fn a_delay_of_up_to_ten_seconds_keeps_the_place() {
        assert_eq!(order(&[("a", 0, 10), ("b", 1, 0)], true), ["a", "b"]);
    }

    #[test]
    fn an_event_is_omitted_if_an_unread_one_may_precede_it() {
        let rows = [("early", 0, 11), ("expire", 0, 25), ("paid", 16, 0)];

        assert_eq!(order(&rows, false), ["early", "paid"]);
    }
}
