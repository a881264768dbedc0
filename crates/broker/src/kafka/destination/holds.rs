//! Keeps the Kafka records of a topic in order across concurrent *batches*, the calls of `publish_batch` that
//! `batch.rs` runs. Batches are numbered as they start, and each has a [`BatchPlace`].
//!
//! A batch *holds* a topic as long as it has a record for it that librdkafka has yet to take, or that is being sent
//! again. Later batches wait with their records for that topic. If a record fails meanwhile, the waiting records
//! with the same key (aggregate id) fail too, because they would overtake its retry.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use consign_core::lease::Publish;
use consign_core::outcome::Outcome;
use tokio::sync::watch;

/// The numbers of the batches that hold each topic. It is usually empty.
type Holders = HashMap<String, BTreeSet<u64>>;

/// The outcome for the unsent records of a batch, by their topic and key. It is usually empty.
type KeyFailures = HashMap<(String, String), Outcome>;

fn topic_and_key(publish: &Publish) -> Option<(String, String)> {
    Some((publish.route.key.clone(), publish.event.aggregate.id.clone()?))
}

/// The holds of all batches of a destination.
#[derive(Debug, Default)]
pub(super) struct TopicHolds {
    holders: watch::Sender<Holders>,
    next_number: AtomicU64,
    /// By the number of each running batch.
    failures: Mutex<BTreeMap<u64, KeyFailures>>,
}

impl TopicHolds {
    /// Returns the place of a new batch, which is behind all earlier ones.
    pub(super) fn join(&self) -> BatchPlace<'_> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        self.failures().insert(number, KeyFailures::new());
        BatchPlace { holds: self, number, topics: BTreeSet::new(), changes: self.holders.subscribe() }
    }

    fn failures(&self) -> MutexGuard<'_, BTreeMap<u64, KeyFailures>> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The place of one batch. Dropping it releases the batch's topics.
pub(super) struct BatchPlace<'a> {
    holds: &'a TopicHolds,
    number: u64,
    /// The topics that this batch holds.
    topics: BTreeSet<String>,
    changes: watch::Receiver<Holders>,
}

impl BatchPlace<'_> {
    /// Returns the topics that earlier batches hold.
    pub(super) fn held_by_earlier(&mut self) -> BTreeSet<String> {
        let holders = self.changes.borrow_and_update();
        let is_earlier = |batches: &BTreeSet<u64>| batches.first().is_some_and(|first| *first < self.number);
        holders.iter().filter(|(_, batches)| is_earlier(batches)).map(|(topic, _)| topic.clone()).collect()
    }

    /// Gives `outcome` to the unsent records of the failed one's key, in this batch and in the later running ones.
    pub(super) fn fail_behind(&self, failed: &Publish, outcome: &Outcome) {
        let Some(key) = topic_and_key(failed) else { return };
        for (_, failures) in self.holds.failures().range_mut(self.number..) {
            failures.entry(key.clone()).or_insert_with(|| outcome.clone());
        }
    }

    /// Returns the outcome of an unsent record if an earlier one of its key has failed.
    pub(super) fn failure_ahead(&self, publish: &Publish) -> Option<Outcome> {
        let failures = self.holds.failures();
        failures.get(&self.number).filter(|own| !own.is_empty())?.get(&topic_and_key(publish)?).cloned()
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
            // Wake the waiting batches only if a topic was released.
            !self.topics.is_subset(&topics)
        });
        self.topics = topics;
    }
}

impl Drop for BatchPlace<'_> {
    fn drop(&mut self) {
        self.holds.failures().remove(&self.number);
        self.hold(BTreeSet::new());
    }
}
