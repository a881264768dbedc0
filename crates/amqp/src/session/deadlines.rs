//! The deadlines of publishes, earliest first.
//!
//! The session inserts a publish when it queues the message, and removes it with its verdict. An entry that expires
//! without a delivery tag was never written, so the message is "not sent". With a tag, the broker may have it.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use tokio::time::Instant;

/// Where to find a publish when its deadline passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DuePublish {
    pub(crate) channel: u16,
    /// The delivery tag, or `None` until the first byte is written.
    pub(crate) tag: Option<NonZeroU64>,
}

/// Lets all publishes share one timer. Callers limit their in-flight publishes, so the map stays small.
#[derive(Debug, Default)]
pub(crate) struct Deadlines {
    /// Keyed by deadline and the publish's serial on this connection.
    due: BTreeMap<(Instant, u64), DuePublish>,
}

impl Deadlines {
    pub(crate) fn insert(&mut self, key: (Instant, u64), channel: u16) {
        self.due.insert(key, DuePublish { channel, tag: None });
    }

    pub(crate) fn mark_written(&mut self, key: (Instant, u64), tag: NonZeroU64) {
        if let Some(due) = self.due.get_mut(&key) {
            due.tag = Some(tag);
        }
    }

    pub(crate) fn remove(&mut self, key: (Instant, u64)) {
        self.due.remove(&key);
    }

    pub(crate) fn first(&self) -> Option<Instant> {
        self.due.first_key_value().map(|((deadline, _), _)| *deadline)
    }

    /// Removes the earliest expired publish and returns it with its serial.
    pub(crate) fn pop_expired(&mut self, now: Instant) -> Option<(u64, DuePublish)> {
        let first = self.due.first_entry()?;
        if first.key().0 > now {
            return None;
        }
        let ((_, serial), due) = first.remove_entry();
        Some((serial, due))
    }
}
