//! Keeps the order of an aggregate between the consumers of one queue.
//!
//! Each consumer has its own worker queues, which order only its own deliveries. So an aggregate is with one consumer at
//! a time, until all of its deliveries there are applied or parked. The broker's prefetch bounds those that wait.

use std::collections::{BTreeMap, VecDeque};

/// The aggregates that are with a consumer. Consumers are named by their index, and `T` is a delivery.
#[derive(Debug)]
pub struct ConsumerTurns<T> {
    turns: BTreeMap<String, Turn<T>>,
    waiting: usize,
}

#[derive(Debug)]
struct Turn<T> {
    consumer: usize,
    /// The number of deliveries that the consumer has not finished.
    unfinished: usize,
    waiting: VecDeque<(usize, T)>,
}

impl<T> Default for ConsumerTurns<T> {
    fn default() -> Self {
        Self { turns: BTreeMap::new(), waiting: 0 }
    }
}

impl<T> ConsumerTurns<T> {
    /// Returns the delivery if its consumer may have it now. Call [`Self::finish`] once for each delivery that it gets.
    pub fn admit(&mut self, aggregate: &str, consumer: usize, delivery: T) -> Option<T> {
        let first = || Turn { consumer, unfinished: 0, waiting: VecDeque::new() };
        let turn = self.turns.entry(aggregate.to_owned()).or_insert_with(first);
        if turn.consumer == consumer && turn.waiting.is_empty() {
            turn.unfinished += 1;
            return Some(delivery);
        }
        turn.waiting.push_back((consumer, delivery));
        self.waiting += 1;
        None
    }

    /// Records that a delivery is finished. Returns those whose turn has come, in order and with their consumer.
    pub fn finish(&mut self, aggregate: &str) -> Vec<(usize, T)> {
        let Some(turn) = self.turns.get_mut(aggregate) else { return Vec::new() };
        turn.unfinished -= 1;
        if turn.unfinished > 0 {
            return Vec::new();
        }
        let Some(&(next, _)) = turn.waiting.front() else {
            self.turns.remove(aggregate);
            return Vec::new();
        };

        turn.consumer = next;
        turn.unfinished = turn.waiting.iter().take_while(|(consumer, _)| *consumer == next).count();
        self.waiting -= turn.unfinished;
        turn.waiting.drain(..turn.unfinished).collect()
    }

    /// Returns whether any delivery waits for its turn.
    pub const fn has_waiting(&self) -> bool {
        self.waiting > 0
    }

    /// Removes and returns all deliveries that wait.
    pub fn drain(&mut self) -> Vec<T> {
        self.waiting = 0;
        self.turns
            .values_mut()
            .flat_map(|turn| turn.waiting.drain(..))
            .map(|(_, delivery)| delivery)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_aggregate_passes_to_another_consumer_only_when_its_deliveries_are_finished() {
        let mut turns = ConsumerTurns::default();
        let deliveries = [("a", 0, 1), ("a", 0, 2), ("a", 1, 3), ("b", 1, 4), ("a", 1, 5), ("a", 0, 6)];

        let admitted =
            deliveries.map(|(aggregate, consumer, number)| turns.admit(aggregate, consumer, number));
        let released = [(); 5].map(|()| turns.finish("a"));

        assert_eq!(admitted, [Some(1), Some(2), None, Some(4), None, None]);
        assert_eq!(released, [vec![], vec![(1, 3), (1, 5)], vec![], vec![(0, 6)], vec![]]);
        assert!(!turns.has_waiting());
        assert_eq!(turns.admit("a", 1, 7), Some(7));
    }

    #[test]
    fn drained_deliveries_never_get_their_turn() {
        let mut turns = ConsumerTurns::default();
        turns.admit("a", 0, 1);
        turns.admit("a", 1, 2);

        assert!(turns.has_waiting());
        assert_eq!(turns.drain(), [2]);
        assert_eq!(turns.finish("a"), []);
    }
}
