//! A consumer's *identity*: its name, its key and the place of its records. Together they decide which record it looks up
//! for a message, so after a change to any of them, it may not find the record of an event that it has applied.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use consign_config::{Config, ConsumerConfig, DestinationConfig};
use consign_core::route::DestinationName;
use serde::{Deserialize, Serialize};

use super::outbox_names::address;

/// Stored as JSON. A part that is `None` is unknown, and differs from nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct ConsumerIdentity {
    pub name: String,
    pub(super) marker_table: String,
    pub queue: QueueIdentity,
    /// Empty means all types.
    events: Vec<String>,
    /// The description of the key. `None` if the user's service builds the key.
    key: Option<String>,
    /// The key that the config declares for an external consumer. `None` in data format 10 and earlier.
    #[serde(skip_serializing_if = "Option::is_none")]
    declared_key: Option<String>,
    /// The config's `handler_keys` of a direct consumer. A type that it lacks is unknown.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    handler_keys: BTreeMap<String, String>,
    /// With `push_to`, the handler's records. `None` in data format 10 and earlier.
    #[serde(skip_serializing_if = "Option::is_none")]
    records: Option<RecordPlace>,
    /// `None` in data format 9 and earlier.
    pub(super) has_push_to: Option<bool>,
}

/// A queue or a consumer group. The destination's name and address are left out, because they differ between configs.
///
/// A *direct* consumer has no broker, and its outbox counts as its queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueIdentity {
    /// Empty for a direct consumer.
    pub(super) broker: String,
    /// The exchange, topic or file.
    scope: Option<String>,
    pub name: String,
}

/// The config's `applied`. The default is the marker table in the database of `[store]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
struct RecordPlace {
    database: Option<String>,
    table: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    inbox: Option<String>,
}

/// The replacement of an identity that has records by another one.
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

impl ConsumerIdentity {
    pub fn of_consumers(config: &Config) -> Vec<Self> {
        let of_queues = config.consumers.iter().filter_map(|consumer| Self::of_queue(config, consumer));
        let direct = config.direct_consumers().filter_map(|(name, to)| Self::of_direct(config, name, to));
        of_queues.chain(direct).collect()
    }

    fn of_queue(config: &Config, consumer: &ConsumerConfig) -> Option<Self> {
        let name = consumer.consumer.name();
        let key = consumer.consumer.describe_key();
        let records = RecordPlace::new(config, name);
        // With markers, the default only means that the config does not know the service's key.
        let is_declared = consumer.consumer.key().as_str() != "{event_id}"
            || records.as_ref().is_some_and(|place| place.table.is_some());
        Some(Self {
            name: name.to_owned(),
            marker_table: config.inbox.table.clone(),
            queue: QueueIdentity::new(config.destinations.get(&consumer.source)?, &consumer.queue),
            events: consumer.events.clone(),
            key: (!consumer.is_external()).then(|| key.clone()),
            declared_key: (consumer.is_external() && is_declared).then_some(key),
            handler_keys: BTreeMap::new(),
            records,
            has_push_to: Some(consumer.push_to().is_some()),
        })
    }

    fn of_direct(config: &Config, name: &str, destination: &DestinationName) -> Option<Self> {
        let rules = config.routes.rules().iter().filter(|rule| rule.destination == *destination);
        let events: Vec<String> = rules.map(|rule| rule.event_type.clone()).collect();
        Some(Self {
            name: name.to_owned(),
            marker_table: config.inbox.table.clone(),
            queue: QueueIdentity { name: address(config.outboxes.first()?), ..QueueIdentity::default() },
            events: if events.iter().any(|pattern| pattern.contains('*')) { Vec::new() } else { events },
            key: None,
            declared_key: None,
            handler_keys: config.handler_keys(name)?.clone(),
            records: RecordPlace::new(config, name),
            has_push_to: Some(true),
        })
    }

    /// Takes the parts that the config does not state from the consumer's earlier identity, so that a change in two steps
    /// is noticed too.
    pub(super) fn completed_by(&self, earlier: &Self) -> Self {
        let key = self.known_key().or(earlier.known_key());
        Self {
            declared_key: key.filter(|_| !self.is_own() && !self.is_direct()).map(str::to_owned),
            handler_keys: earlier.handler_keys.clone().into_iter().chain(self.handler_keys.clone()).collect(),
            records: self.records.clone().or_else(|| earlier.records.clone()),
            ..self.clone()
        }
    }

    /// Returns whether consign runs the consumer, and writes its markers.
    pub const fn is_own(&self) -> bool {
        self.key.is_some()
    }

    pub const fn is_direct(&self) -> bool {
        self.queue.broker.is_empty()
    }

    pub fn known_key(&self) -> Option<&str> {
        self.key.as_deref().or(self.declared_key.as_deref())
    }

    /// Returns whether this is the consumer that `config` calls `name`.
    pub fn is_named(&self, config: &Config, name: &str) -> bool {
        self.name == name && self.marker_table == config.inbox.table
    }

    /// Returns `None` if the config has no consumer of a queue with this name.
    pub fn find_in<'c>(&self, config: &'c Config) -> Option<&'c ConsumerConfig> {
        config.consumers.iter().find(|it| self.is_named(config, it.consumer.name()))
    }

    pub fn handles(&self, event_type: &String) -> bool {
        self.events.is_empty() || self.events.contains(event_type)
    }

    pub(super) fn shares_types(&self, other: &Self) -> bool {
        self.events.is_empty() || self.events.iter().any(|event_type| other.handles(event_type))
    }

    pub(super) fn shares_queue(&self, other: &Self) -> bool {
        self.queue == other.queue && self.marker_table == other.marker_table
    }

    /// Services that share a database can use one name with different marker tables.
    pub(super) fn has_name_of(&self, other: &Self) -> bool {
        self.name == other.name && self.marker_table == other.marker_table
    }

    pub(super) fn has_name_and_queue_of(&self, other: &Self) -> bool {
        self.has_name_of(other) && self.shares_queue(other)
    }

    pub(super) fn has_same_records(&self, other: &Self) -> bool {
        self.has_name_of(other) && !self.has_other_key(other) && !self.has_other_place(other)
    }

    pub(super) fn has_other_key(&self, other: &Self) -> bool {
        self.known_key().zip(other.known_key()).is_some_and(|(own, other)| own != other)
            || !self.types_with_other_key(other).is_empty()
    }

    fn types_with_other_key(&self, other: &Self) -> Vec<&String> {
        let differs =
            |(name, key): &(&String, &String)| other.handler_keys.get(*name).is_some_and(|it| it != *key);
        self.handler_keys.iter().filter(differs).map(|(name, _)| name).collect()
    }

    fn has_other_place(&self, other: &Self) -> bool {
        // A consumer that gains or loses `push_to` keeps the markers that consign has written.
        let is_comparable = !(self.is_own() && other.is_own()) || self.has_push_to == other.has_push_to;
        is_comparable && self.records.as_ref().zip(other.records.as_ref()).is_some_and(|(a, b)| a != b)
    }

    fn describe_place(&self) -> String {
        let RecordPlace { database, table, inbox } = self.records.clone().unwrap_or_default();
        let table = table.unwrap_or_else(|| self.marker_table.clone());
        let table = inbox.map_or_else(|| table.clone(), |inbox| format!("{table} under the name {inbox:?}"));
        database.map_or_else(|| table.clone(), |database| format!("{table} in [database.{database}]"))
    }
}

impl QueueIdentity {
    pub fn new(destination: &DestinationConfig, name: &str) -> Self {
        let scope = destination.identity().or_else(|| destination.topic_of(name).map(str::to_owned));
        Self { broker: destination.kind().to_owned(), scope, name: name.to_owned() }
    }
}

impl RecordPlace {
    fn new(config: &Config, consumer: &str) -> Option<Self> {
        let applied = config.applied(consumer);
        config.keeps_records(consumer).then(|| Self {
            database: applied.and_then(|it| it.database.clone()),
            table: applied.and_then(|it| Some(it.table.as_ref()?.name.clone())),
            inbox: config.applied_inbox(consumer).map(str::to_owned),
        })
    }
}

impl IdentityChange {
    pub(super) fn leads(&self, from: &ConsumerIdentity, to: &ConsumerIdentity) -> bool {
        self.before.has_same_records(from) && self.after.has_same_records(to)
    }

    /// Returns whether consign's own consumer would miss the earlier records, and so must not start unconfirmed.
    pub fn concerns_own_markers(&self) -> bool {
        self.after.is_own() && !self.concerns_only_handler()
    }

    /// Returns whether the consumer has handled this type before, and may not find the records of its events.
    pub fn concerns_type(&self, event_type: &String) -> bool {
        let Self { before, after, .. } = self;
        let changed = before.types_with_other_key(after);
        let concerns_all = changed.is_empty() || !before.has_name_of(after) || before.has_other_place(after);
        before.handles(event_type) && (concerns_all || changed.contains(&event_type))
    }

    /// Returns whether the handler behind a queue may not recognize a push that was stored before the change.
    pub fn concerns_stored_pushes(&self) -> bool {
        !self.before.has_name_of(&self.after) || self.before.has_other_place(&self.after)
    }

    fn concerns_only_handler(&self) -> bool {
        let Self { before, after, .. } = self;
        before.is_own() && after.is_own() && before.has_name_of(after) && !before.has_other_key(after)
    }

    /// Returns the consumer name in the earlier records, if those are in the present marker table.
    pub(super) fn earlier_marker_name(&self) -> Option<String> {
        let Self { before, after, .. } = self;
        let is_of_service = !before.is_own() || self.concerns_only_handler();
        let is_elsewhere = before.records.as_ref().is_some_and(|place| *place != RecordPlace::default());
        if before.marker_table != after.marker_table || is_of_service && is_elsewhere {
            return None;
        }
        let suffix = if is_of_service && before.has_push_to == Some(true) { ":pushed" } else { "" };
        Some(format!("{}{suffix}", before.name))
    }

    /// Returns whether a process of data format 10 would have noticed this change too.
    pub(super) fn is_known_to_format_10(&self) -> bool {
        let Self { before, after, .. } = self;
        let has_other_own_key = before.is_own() && after.is_own() && before.has_other_key(after);
        !before.is_direct()
            && !after.is_direct()
            && before.marker_table == after.marker_table
            && (before.name != after.name || has_other_own_key)
    }

    /// Says how the consumer can find its earlier records.
    pub(super) fn remedy(&self) -> String {
        let Self { before, after, .. } = self;
        if before.name != after.name && after.is_own() {
            format!("add former_name = {:?} to the consumer", before.name)
        } else if before.name != after.name {
            format!(
                "keep the name {0:?} in your service, and in a config add former_name = {0:?}",
                before.name
            )
        } else if before.has_other_key(after) {
            "restore the earlier key".to_owned()
        } else {
            format!("keep the records in {}, or copy them", before.describe_place())
        }
    }
}

impl fmt::Display for IdentityChange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { before, after, .. } = self;
        write!(formatter, "consumer {:?} ", after.name)?;
        if before.name != after.name {
            let source = if before.is_direct() { "outbox" } else { "queue" };
            write!(formatter, "has replaced {:?} on {source} {:?}", before.name, before.queue.name)
        } else if let types @ [_, ..] = &before.types_with_other_key(after)[..] {
            write!(formatter, "has changed the key of the event types {types:?}")
        } else if before.has_other_key(after) {
            let [old, new] = [before, after].map(|it| it.known_key().unwrap_or_default());
            write!(formatter, "has changed its key from {old:?} to {new:?}")
        } else {
            let [old, new] = [before, after].map(ConsumerIdentity::describe_place);
            write!(formatter, "has changed the place of its records from {old} to {new}")
        }
    }
}
