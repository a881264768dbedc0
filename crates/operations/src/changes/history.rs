//! The name and the key that each queue's consumers last ran with, and their changes.
//!
//! A consumer finds its markers by its name and key, so after a change to either it could apply an old event again.
//! When a consumer starts, its [`ConsumerIdentity`] is compared with the stored ones. If it replaces an identity
//! that has markers, the history gains an [`IdentityChange`]. An operator must confirm that change before the start, or,
//! if consign does not run the consumer, to end a warning. [`super::crossing`] checks replays against every change.
//!
//! All services of a database share one history, which is an entry of `consign_process`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use consign_config::{Config, ConsumerConfig, DestinationConfig};
use consign_core::declared::{BindingSource, DeclaredConsumer};
use consign_core::ports::StoreError;
use consign_store::inbox::names::sample_markers;
use consign_store::operators::entry::{EntrySubject, VersionedEntry};
use consign_store::{Database, Inbox};
use serde::{Deserialize, Serialize};

use super::outbox_names::OutboxNames;
use super::unless_missing;

/// Stored as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ChangeHistory {
    /// The identities that have started and were not replaced. A consumer has one for each queue that it has read.
    consumers: BTreeSet<ConsumerIdentity>,
    pub changes: Vec<IdentityChange>,
    /// The changes that an operator has confirmed, and with which no consumer has started yet. Until then, the earlier
    /// name and key may still apply events, so the time of such a change is unknown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub announced: Vec<IdentityChange>,
    /// The consumers whose queue another one has taken over, with or without markers.
    pub replaced_names: BTreeSet<String>,
    /// The previous name of each consumer that has taken over a queue.
    predecessors: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "OutboxNames::is_empty")]
    pub outboxes: OutboxNames,
}

/// The settings that decide which marker a consumer looks up for a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct ConsumerIdentity {
    pub name: String,
    marker_table: String,
    pub queue: QueueIdentity,
    /// Empty means all types.
    events: Vec<String>,
    /// See [`describe_key`]. `None` for an external consumer, whose service builds the key.
    key: Option<String>,
    /// `None` in data format 9 and earlier.
    has_push_to: Option<bool>,
}

/// A queue or a consumer group. The destination's name and address are left out, because they differ between configs.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueIdentity {
    broker: String,
    /// The exchange, topic or file.
    scope: Option<String>,
    pub name: String,
}

/// The replacement of an identity that has markers by one with another name or key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IdentityChange {
    pub before: ConsumerIdentity,
    /// The consumer as it is now, after any later changes.
    pub after: ConsumerIdentity,
    /// When `before` was replaced, since the Unix epoch.
    pub at: Duration,
    /// Whether an operator has run `consign confirm` for the change.
    pub is_confirmed: bool,
}

impl ChangeHistory {
    /// Fails with [`StoreError::Data`] if the entry cannot be parsed.
    pub async fn read(database: &Database) -> Result<(VersionedEntry, Self), StoreError> {
        let entry = VersionedEntry::read(database, EntrySubject::Consumers).await?;
        let history = EntrySubject::Consumers.parse(entry.text.as_deref())?;
        Ok((entry, history))
    }

    /// Returns the history as if the config's consumers and relays started now, and the database's time.
    pub async fn as_configured(config: &Config, inbox: &Inbox) -> Result<(Self, Duration), StoreError> {
        let stored = Self::read(inbox.database()).await.map(|(entry, history)| (history, entry.now));
        let (mut history, now) = unless_missing(stored)?;
        history.outboxes.update(config, now);
        Ok((history.updated(inbox, &ConsumerIdentity::of_consumers(config), |_| true, now).await?, now))
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("all keys of a history are strings")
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
            for before in self.find_replaced(consumer, consumers) {
                next.retire(before, consumer);
                // A consumer that has applied nothing, for example because its key was wrong, can change freely.
                if !unless_missing(sample_markers(inbox, &before.name, 1).await)?.is_empty() {
                    next.changes.push(IdentityChange {
                        before: before.clone(),
                        after: consumer.clone(),
                        at: now,
                        is_confirmed: self.announced.iter().any(|change| change.leads(before, consumer)),
                    });
                }
            }
            next.insert(consumer);
        }
        next.announced
            .retain(|change| next.consumers.iter().any(|known| known.has_same_markers(&change.before)));
        Ok(next)
    }

    /// Returns the unconfirmed changes that [`Self::updated`] has added for the time `now`.
    pub fn new_unconfirmed(&self, now: Duration) -> impl Iterator<Item = &IdentityChange> {
        self.changes.iter().filter(move |change| change.at == now && !change.is_confirmed)
    }

    /// Returns the identities that have handled messages which `consumer` now handles under another name or key.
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
                return gets_same_events && known.has_other_key(consumer);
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
        self.consumers.iter().any(|known| known.is_named(config, name))
    }

    /// Returns whether the consumer that `config` calls `name` had `push_to` at its last start, if that is known.
    pub fn had_push_to(&self, config: &Config, name: &str) -> Option<bool> {
        self.consumers
            .iter()
            .filter(|known| known.is_named(config, name))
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
        // A consumer that returns to an earlier name and key finds their markers again.
        self.changes.retain(|IdentityChange { before, after, .. }| {
            let is_back = before.has_same_markers(consumer);
            !(is_back && (after.has_name_of(consumer) || before.shares_queue(consumer)))
        });
    }
}

impl ConsumerIdentity {
    pub fn of_consumers(config: &Config) -> Vec<Self> {
        let identity = |it: &ConsumerConfig| {
            Some(Self {
                name: it.consumer.name().to_owned(),
                marker_table: config.inbox.table.clone(),
                queue: QueueIdentity::new(config.destinations.get(&it.source)?, &it.queue),
                events: it.events.clone(),
                key: (!it.is_external()).then(|| describe_key(&it.consumer)),
                has_push_to: Some(it.push_to().is_some()),
            })
        };
        config.consumers.iter().filter_map(identity).collect()
    }

    pub const fn is_external(&self) -> bool {
        self.key.is_none()
    }

    /// Returns whether this is the consumer that `config` calls `name`.
    pub fn is_named(&self, config: &Config, name: &str) -> bool {
        self.name == name && self.marker_table == config.inbox.table
    }

    pub fn find_in<'c>(&self, config: &'c Config) -> Option<&'c ConsumerConfig> {
        config.consumers.iter().find(|it| self.is_named(config, it.consumer.name()))
    }

    pub fn handles(&self, event_type: &String) -> bool {
        self.events.is_empty() || self.events.contains(event_type)
    }

    fn shares_types(&self, other: &Self) -> bool {
        self.events.is_empty() || self.events.iter().any(|event_type| other.handles(event_type))
    }

    fn shares_queue(&self, other: &Self) -> bool {
        self.queue == other.queue && self.marker_table == other.marker_table
    }

    fn has_name_of(&self, other: &Self) -> bool {
        self.name == other.name && self.marker_table == other.marker_table
    }

    fn has_name_and_queue_of(&self, other: &Self) -> bool {
        self.has_name_of(other) && self.shares_queue(other)
    }

    fn has_same_markers(&self, other: &Self) -> bool {
        self.has_name_of(other) && !self.has_other_key(other)
    }

    fn has_other_key(&self, other: &Self) -> bool {
        !self.is_external() && !other.is_external() && self.key != other.key
    }
}

impl QueueIdentity {
    pub fn new(destination: &DestinationConfig, name: &str) -> Self {
        let scope = destination.identity().or_else(|| destination.topic_of(name).map(str::to_owned));
        Self { broker: destination.kind().to_owned(), scope, name: name.to_owned() }
    }
}

impl IdentityChange {
    fn leads(&self, from: &ConsumerIdentity, to: &ConsumerIdentity) -> bool {
        self.before.has_same_markers(from) && self.after.has_same_markers(to)
    }
}

impl fmt::Display for IdentityChange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { before, after, .. } = self;
        write!(formatter, "consumer {:?} ", after.name)?;
        if before.name == after.name {
            let [old, new] = [before, after].map(|it| it.key.as_deref().unwrap_or_default());
            write!(formatter, "has changed its key from {old:?} to {new:?}")
        } else {
            write!(formatter, "has replaced {:?} on queue {:?}", before.name, before.queue.name)
        }
    }
}

/// Returns the key's template with the source of each value, as in `order:{/orderId}`. A binding's name does not matter.
fn describe_key(consumer: &DeclaredConsumer) -> String {
    let format = consumer.format();
    let mut text = consumer.key().as_str().to_owned();
    for name in consumer.key().names() {
        let header = |header: &String| format!("header {header}");
        let source = match consumer.bindings().get(name).map(|binding| &binding.source) {
            Some(BindingSource::Pointer(pointer)) => Some(pointer.clone()),
            Some(BindingSource::Header(name)) => Some(header(name)),
            None if name == "event_id" => format.id_header.as_ref().map(header),
            None if name == "event_type" => format.type_header.as_ref().map(header),
            None => None,
        };
        if let Some(source) = source {
            text = text.replace(&format!("{{{name}}}"), &format!("{{{source}}}"));
        }
    }
    text
}
