//! A priority queue of scheduled events, ordered by simulated time. Ties are broken at random.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use consign_core::time::Monotonic;

#[derive(Debug)]
struct Scheduled<E> {
    at: Monotonic,
    tie: u64,
    /// Boxed to keep heap entries cheap to move.
    event: Box<E>,
}

impl<E> PartialEq for Scheduled<E> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl<E> Eq for Scheduled<E> {}

impl<E> PartialOrd for Scheduled<E> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> Ord for Scheduled<E> {
    /// Reversed, because `BinaryHeap` is a max-heap and the earliest event must come first.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.tie).cmp(&(self.at, self.tie))
    }
}

#[derive(Debug)]
pub struct Queue<E>(BinaryHeap<Scheduled<E>>);

impl<E> Queue<E> {
    pub const fn new() -> Self {
        Self(BinaryHeap::new())
    }

    /// Schedules `event` at time `at`. Among simultaneous events, the lowest `tie` comes first.
    pub fn push(&mut self, at: Monotonic, tie: u64, event: E) {
        self.0.push(Scheduled { at, tie, event: Box::new(event) });
    }

    /// Returns the time of the next event.
    pub fn next_at(&self) -> Option<Monotonic> {
        self.0.peek().map(|scheduled| scheduled.at)
    }

    pub fn pop(&mut self) -> Option<(Monotonic, E)> {
        self.0.pop().map(|scheduled| (scheduled.at, *scheduled.event))
    }
}

impl<E> Default for Queue<E> {
    fn default() -> Self {
        Self::new()
    }
}
