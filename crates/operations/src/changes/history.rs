//! The identity that each consumer last ran with, and its changes.
//!
//! When a consumer starts, its [`ConsumerIdentity`] is compared with the stored ones. If it replaces an identity
//! that has records, the history gains an [`IdentityChange`]. An operator must confirm that change before the start, or,
//! if consign does not run the consumer, to end a warning. [`super::crossing`] checks replays against every change.
//!
//! All services of a database share one history, which is an entry of `consign_process`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use consign_config::Config;
use consign_core::ports::StoreError;
use consign_store::inbox::names::sample_markers;
use consign_store::operators::entry::{EntrySubject, VersionedEntry};
use consign_store::{Database, Inbox};
use serde::{Deserialize, Serialize};

use super::identity::{ConsumerIdentity, IdentityChange};
use super::outbox_names::OutboxNames;
use super::unless_missing;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ChangeHistory {
    /// The identities that have started and were not replaced. A consumer has one for each queue that it has read.
    consumers: BTreeSet<ConsumerIdentity>,
    pub changes: Vec<IdentityChange>,
    /// The changes that an operator has confirmed, and with which no consumer has started yet. Until then, the earlier
    /// identity may still apply events, so the time of such a change is unknown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub announced: Vec<IdentityChange>,
    /// The consumers whose queue another one has taken over, with or without markers.
    pub replaced_names: BTreeSet<String>,
    /// The previous name of each consumer that has taken over a queue.
    predecessors: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "OutboxNames::is_empty")]
    pub outboxes: OutboxNames,
}

/// The stored form. A process of data format 10 reads the same entry, and would misread a direct consumer, and delete a
/// change that it does not understand. It ignores `further`, which therefore has both.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredHistory {
    #[serde(flatten)]
    common: ChangeHistory,
    further: FurtherHistory,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct FurtherHistory {
    consumers: BTreeSet<ConsumerIdentity>,
    changes: Vec<IdentityChange>,
    announced: Vec<IdentityChange>,
}

impl ChangeHistory {
    /// Fails with [`StoreError::Data`] if the entry cannot be parsed.
    pub async fn read(database: &Database) -> Result<(VersionedEntry, Self), StoreError> {
        let entry = VersionedEntry::read(database, EntrySubject::Consumers).await?;
        let StoredHistory { mut common, further } = EntrySubject::Consumers.parse(entry.text.as_deref())?;
        common.consumers.extend(further.consumers);
        common.changes.extend(further.changes);
        common.announced.extend(further.announced);
        Ok((entry, common))
    }

    /// Returns the history as if the config's consumers and relays started now, and the database's time.
    pub async fn as_configured(config: &Config, inbox: &Inbox) -> Result<(Self, Duration), StoreError> {
        let stored = Self::read(inbox.database()).await.map(|(entry, history)| (history, entry.now));
        let (mut history, now) = unless_missing(stored)?;
        history.outboxes.update(config, now);
        Ok((history.updated(inbox, &ConsumerIdentity::of_consumers(config), |_| true, now).await?, now))
    }

    pub fn to_json(&self) -> String {
        let mut common = self.clone();
        let further = FurtherHistory {
            consumers: common.consumers.extract_if(.., ConsumerIdentity::is_direct).collect(),
            changes: common.changes.extract_if(.., |it| !it.is_known_to_format_10()).collect(),
            announced: common.announced.extract_if(.., |it| !it.is_known_to_format_10()).collect(),
        };
        serde_json::to_string(&StoredHistory { common, further }).expect("all keys of a history are strings")
    }

    /// Returns the history after some consumers have started. `consumers` lists all consumers of one config, and
    /// `starts` selects those that start.
    pub async fn updated(
        &self,
        inbox: &Inbox,
        consumers: &[ConsumerIdentity],
        starts: impl Fn(&ConsumerIdentity) -> bool,
        now: Duration,
    ) -> Result<Self, StoreError> {
        let mut next = self.clone();
        let starting: Vec<&ConsumerIdentity> = consumers.iter().filter(|it| starts(it)).collect();
        for consumer in starting {
            let consumer = &self.complete(consumer);
            for before in self.find_replaced(consumer, consumers) {
                next.retire(before, consumer);
                let change = IdentityChange {
                    before: before.clone(),
                    after: consumer.clone(),
                    at: now,
                    is_confirmed: self.announced.iter().any(|change| change.leads(before, consumer)),
                };
                if may_have_records(inbox, &change).await? {
                    next.changes.push(change);
                }
            }
            next.insert(consumer);
        }
        next.announced
            .retain(|change| next.consumers.iter().any(|known| known.has_same_records(&change.before)));
        Ok(next)
    }

    /// Returns the unconfirmed changes that [`Self::updated`] has added for the time `now`.
    pub fn new_unconfirmed(&self, now: Duration) -> impl Iterator<Item = &IdentityChange> {
        self.changes.iter().filter(move |change| change.at == now && !change.is_confirmed)
    }

    /// Returns the descriptions of the keys with which the consumer has written markers under its present name.
    pub fn former_keys(&self, config: &Config, name: &str) -> Vec<String> {
        let is_of_key = |IdentityChange { before, after, .. }: &&IdentityChange| {
            after.is_named(config, name) && before.has_name_of(after) && before.has_other_key(after)
        };
        let keys: BTreeSet<&str> =
            self.changes.iter().filter(is_of_key).filter_map(|change| change.before.known_key()).collect();
        keys.into_iter().map(str::to_owned).collect()
    }

    fn complete(&self, consumer: &ConsumerIdentity) -> ConsumerIdentity {
        let namesakes = self.consumers.iter().filter(|known| known.has_name_of(consumer));
        let earlier = namesakes.max_by_key(|known| known.shares_queue(consumer));
        earlier.map_or_else(|| consumer.clone(), |earlier| consumer.completed_by(earlier))
    }

    /// Returns the identities that have handled messages which `consumer` now handles with other records.
    fn find_replaced(
        &self,
        consumer: &ConsumerIdentity,
        configured: &[ConsumerIdentity],
    ) -> Vec<&ConsumerIdentity> {
        let earlier_self = self.consumers.iter().find(|it| it.has_name_and_queue_of(consumer));
        let is_replaced = |known: &&ConsumerIdentity| {
            if known.has_name_of(consumer) {
                // A new Kafka group, for example, reads the same events again.
                let gets_same_events = known.shares_queue(consumer) || known.shares_types(consumer);
                return gets_same_events && !known.has_same_records(consumer);
            }
            if known.name == consumer.name {
                // The marker table differs. If both have run, they belong to two services.
                return known.queue == consumer.queue && earlier_self.is_none();
            }
            // Another name on the same queue suggests a rename, unless both have already handled these types side
            // by side. An external service may have several handlers for one message, and may remove one of them.
            let ran_beside = earlier_self.is_some_and(|it| it.shares_types(known));
            known.shares_queue(consumer)
                && known.shares_types(consumer)
                && !ran_beside
                && configured.iter().all(|it| it.name != known.name)
        };
        self.consumers.iter().filter(is_replaced).collect()
    }

    /// Returns the consumer's previous name, whether or not it has started under its new one.
    pub fn predecessor_of(
        &self,
        consumer: &ConsumerIdentity,
        configured: &[ConsumerIdentity],
    ) -> Option<&String> {
        let replaced =
            self.find_replaced(consumer, configured).into_iter().find(|it| it.name != consumer.name);
        replaced.map(|it| &it.name).or_else(|| self.predecessors.get(&consumer.name))
    }

    /// Returns whether the consumer that `config` calls `name` has started on a queue.
    pub fn has_read_queue(&self, config: &Config, name: &str) -> bool {
        self.consumers.iter().any(|known| known.is_named(config, name) && !known.is_direct())
    }

    /// Returns whether the consumer that `config` calls `name` had `push_to` at its last start, if that is known.
    pub fn had_push_to(&self, config: &Config, name: &str) -> Option<bool> {
        self.consumers
            .iter()
            .filter(|known| known.is_named(config, name) && !known.is_direct())
            .map(|known| known.has_push_to)
            .max()?
    }

    /// Returns the other queues that only this consumer has read, on its present kind of broker.
    pub fn earlier_queues(&self, consumer: &ConsumerIdentity) -> Vec<String> {
        let is_earlier = |known: &&ConsumerIdentity| {
            known.has_name_of(consumer)
                && known.queue.broker == consumer.queue.broker
                && self.consumers.iter().all(|it| it.queue != known.queue || it.has_name_of(consumer))
                && known.queue.name != consumer.queue.name
        };
        self.consumers.iter().filter(is_earlier).map(|known| known.queue.name.clone()).collect()
    }

    /// Removes `before` from the current identities, and makes its earlier changes lead to `successor`.
    fn retire(&mut self, before: &ConsumerIdentity, successor: &ConsumerIdentity) {
        self.consumers.remove(before);
        self.replaced_names.insert(before.name.clone());
        if before.name != successor.name {
            self.predecessors.insert(successor.name.clone(), before.name.clone());
        }
        for change in self.changes.iter_mut().filter(|change| change.after.has_name_of(before)) {
            change.after = successor.clone();
        }
    }

    fn insert(&mut self, consumer: &ConsumerIdentity) {
        self.consumers.retain(|known| !known.has_name_and_queue_of(consumer));
        self.consumers.insert(consumer.clone());
        self.replaced_names.remove(&consumer.name);
        // A consumer that returns to an earlier identity finds its records again.
        self.changes.retain(|IdentityChange { before, after, .. }| {
            let is_back = before.has_same_records(consumer);
            !(is_back && (after.has_name_of(consumer) || before.shares_queue(consumer)))
        });
    }
}

/// Returns false if the earlier identity has applied nothing, for example because its key was wrong. Records that consign
/// cannot read here are assumed to exist.
async fn may_have_records(inbox: &Inbox, change: &IdentityChange) -> Result<bool, StoreError> {
    let Some(name) = change.earlier_marker_name() else { return Ok(true) };
    match unless_missing(sample_markers(inbox, &name, 1).await) {
        Err(StoreError::Schema(_)) => Ok(true),
        markers => Ok(!markers?.is_empty()),
    }
}
