//! A map of limited size, in which the engines remember recent failures by event, delivery or route.
//!
//! Entries do not expire by themselves. Old ones are evicted only when the map is full.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::time::Monotonic;

/// Minimum interval between two searches for old entries, each of which reads all entries.
const EVICTION_INTERVAL: Duration = Duration::from_mins(1);

/// What is known about each failed message. A full history takes no further message, which is then not
/// dead-lettered until there is space.
#[derive(Debug)]
pub(crate) struct FailureHistory<K, V> {
    /// Each value, and when it was recorded.
    entries: BTreeMap<K, (V, Monotonic)>,
    capacity: usize,
    /// A full history evicts entries of this age, because another process may have completed their messages.
    stale_after: Duration,
    next_eviction: Monotonic,
}

impl<K: Ord, V> FailureHistory<K, V> {
    pub(crate) fn new(capacity: usize, stale_after: Duration) -> Self {
        Self { entries: BTreeMap::new(), capacity, stale_after, next_eviction: Monotonic::default() }
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.entries.get(key).map(|(value, _)| value)
    }

    /// Replaces the entry of `key`, or adds one if there is space. Returns true if other entries were evicted.
    pub(crate) fn record(&mut self, now: Monotonic, key: K, value: V) -> bool {
        self.entries.remove(&key);
        let before = self.entries.len();
        if before >= self.capacity && now >= self.next_eviction {
            self.entries.retain(|_, (_, recorded_at)| now.since(*recorded_at) < self.stale_after);
            self.next_eviction = now.plus(EVICTION_INTERVAL);
        }
        let has_evicted = self.entries.len() < before;
        if self.entries.len() < self.capacity {
            self.entries.insert(key, (value, now));
        }
        has_evicted
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.entries.remove(key).map(|(value, _)| value)
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_history_updates_its_entries_and_takes_new_ones_only_in_place_of_stale_ones() {
        let at = |minutes| Monotonic::new(Duration::from_mins(minutes));
        let mut history = FailureHistory::new(2, Duration::from_mins(10));
        history.record(at(0), "stale", 1);
        history.record(at(0), "failing", 1);

        assert!(!history.record(at(9), "refused", 1));
        assert!(!history.record(at(9), "failing", 2));
        assert!(history.record(at(10), "new", 1));

        let values = ["stale", "refused", "failing", "new"].map(|key| history.get(&key).copied());
        assert_eq!(values, [None, None, Some(2), Some(1)]);
    }
}
