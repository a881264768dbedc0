//! Keeps the records of a topic in the order of their batches while some of them wait.
//!
//! A batch *holds* a topic as long as it has a record for it that the producer has yet to take, or must take again.
//! Later batches wait with their records for that topic.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

/// The numbers of the batches that hold each topic. It is usually empty.
type Holders = HashMap<String, BTreeSet<u64>>;

/// The holds of all batches of a destination.
#[derive(Debug, Default)]
pub(super) struct Holds {
    holders: watch::Sender<Holders>,
    batches: AtomicU64,
}

impl Holds {
    /// Returns the place of a new batch, which is behind all earlier ones.
    pub(super) fn join(&self) -> Place<'_> {
        Place {
            holds: self,
            number: self.batches.fetch_add(1, Ordering::Relaxed),
            topics: BTreeSet::new(),
            changes: self.holders.subscribe(),
        }
    }
}

/// The place of one batch. Dropping it releases the batch's topics.
pub(super) struct Place<'a> {
    holds: &'a Holds,
    number: u64,
    topics: BTreeSet<String>,
    changes: watch::Receiver<Holders>,
}

impl Place<'_> {
    /// Returns the topics that earlier batches hold.
    pub(super) fn held_by_earlier(&mut self) -> BTreeSet<String> {
        let holders = self.changes.borrow_and_update();
        let is_earlier = |batches: &BTreeSet<u64>| batches.first().is_some_and(|first| *first < self.number);
        holders.iter().filter(|(_, batches)| is_earlier(batches)).map(|(topic, _)| topic.clone()).collect()
    }

    /// Resolves when a topic was released after the last call of [`Self::held_by_earlier`].
    pub(super) async fn released(&mut self) {
        // The sender outlives this place.
        let _ = self.changes.changed().await;
    }

    /// Replaces the topics that this batch holds.
    pub(super) fn hold(&mut self, topics: BTreeSet<String>) {
        if topics == self.topics {
            return;
        }
        self.holds.holders.send_if_modified(|holders| {
            for topic in topics.difference(&self.topics) {
                holders.entry(topic.clone()).or_default().insert(self.number);
            }
            for topic in self.topics.difference(&topics) {
                if let Some(batches) = holders.get_mut(topic) {
                    batches.remove(&self.number);
                }
            }
            holders.retain(|_, batches| !batches.is_empty());
            !self.topics.is_subset(&topics)
        });
        self.topics = topics;
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.hold(BTreeSet::new());
    }
}
