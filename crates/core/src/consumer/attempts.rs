//! Counts failed attempts in memory, for deliveries that cannot be parked.

use std::collections::{HashMap, VecDeque};

use crate::delivery::Message;

/// Returns the key under which a message's attempts are counted. Another message with its business key has its own count.
pub(super) fn key_of(message: &Message, business_key: &str) -> String {
    format!("{business_key}\0{}", message.id.as_deref().unwrap_or_default())
}

/// Failed attempts per [message](key_of). When full, it evicts the oldest key, which then gets extra attempts.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    counts: HashMap<String, u32>,
    order: VecDeque<String>,
}

impl Attempts {
    const KEYS_MAX: usize = 10_000;

    pub(super) fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    pub(super) fn of(&self, key: &str) -> u32 {
        self.counts.get(key).copied().unwrap_or(0)
    }

    /// Records a failed attempt, and returns the key's new total.
    pub(super) fn count(&mut self, key: &str) -> u32 {
        if let Some(count) = self.counts.get_mut(key) {
            *count += 1;
            return *count;
        }
        if self.order.len() >= Self::KEYS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.counts.remove(&oldest);
        }
        self.order.push_back(key.into());
        self.counts.insert(key.into(), 1);
        1
    }

    pub(super) fn forget(&mut self, key: &str) {
        if self.counts.remove(key).is_some() {
            self.order.retain(|known| known != key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_counted_per_key_until_the_key_is_removed() {
        let mut attempts = Attempts::default();

        let counts = ["a", "b", "a", "a", "b"].map(|key| attempts.count(key));
        attempts.forget("a");
        attempts.forget("never counted");

        assert_eq!(counts, [1, 1, 2, 3, 2]);
        assert_eq!(["a", "b"].map(|key| attempts.of(key)), [0, 2]);
        assert_eq!((attempts.count("a"), attempts.count("b")), (1, 3));
    }

    #[test]
    fn the_oldest_keys_are_evicted_first() {
        let mut attempts = Attempts::default();
        let oldest = ["forgotten", "oldest", "older"];
        for key in oldest {
            attempts.count(key);
        }
        attempts.forget("forgotten");

        for number in 0..Attempts::KEYS_MAX - 1 {
            attempts.count(&number.to_string());
        }

        assert_eq!(attempts.counts.len(), Attempts::KEYS_MAX);
        assert_eq!(attempts.count("older"), 2, "a recent key is kept");
        assert_eq!(attempts.count("oldest"), 1, "the oldest key was evicted");
        assert_eq!(attempts.counts.len(), Attempts::KEYS_MAX);
    }
}
