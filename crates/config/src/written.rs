//! Compares two configs key by key, to decide whether a reload needs a restart.
//!
//! Routes, retry policies, most of `[relay]` and the credentials of HTTP providers can change while the process
//! runs, and outboxes can be added and removed. Any other change needs a restart.
//!
//! The same flat list of keys gives the hashes by which continuous verification notices a change of routing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};

use consign::service::assembly::{ModeChoice, ModeOrigin};
use serde_json::Value;

use crate::broker::RawBroker;
use crate::checker::Checker;
use crate::raw::Raw;
use crate::section::mode::Mode;
use crate::section::push::direct::is_direct;
use crate::{Config, Sharing};

/// A config as it is written, before validation.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Written {
    /// Maps each key's path, such as `route[0].key`, to its value in JSON, defaults and overrides included. Values may
    /// be secret. They are only compared and shown, and never parsed.
    values: BTreeMap<String, String>,
    /// The outboxes in their order. Their keys are not among `values`, because an outbox may change its place.
    outboxes: Vec<WrittenOutbox>,
    /// The name of the outbox that stores the messages of `push_to`.
    push_outbox: Option<String>,
    /// Whether the mode is exclusive or an outbox has a source table, which always has a leader.
    has_leader: bool,
    provider_secret_files: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct WrittenOutbox {
    name: String,
    /// The key of its entry, such as `outbox[0]`.
    entry: String,
    /// Like [`Written::values`], with paths that begin at the entry.
    values: BTreeMap<String, String>,
}

/// The result of comparing a running relay's config with a new one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// All changes can be applied live. Lists each changed key with its old and new value.
    Changeable(Vec<String>),
    /// These keys need a restart.
    NeedsRestart(Vec<String>),
}

/// The `[relay]` keys that cannot change without a restart.
const FIXED_RELAY_KEYS: [&str; 9] = [
    "relay.name",
    "relay.mode",
    "relay.on_dead",
    "relay.partitions",
    "relay.partition_lease_seconds",
    "relay.wakeup",
    "relay.listen_channel",
    "relay.attempt_log",
    "relay.attempt_days",
];

/// Also fixed in exclusive mode: a new leader uses these keys to bound the rows that the previous leader
/// held.
const FIXED_IN_EXCLUSIVE_MODE: [&str; 2] = ["relay.batch_rows", "relay.held_rows"];

/// The config keys that affect where an event arrives. These are not a broker's routing keys.
const ROUTING_KEYS_OF_DESTINATIONS: [&str; 6] =
    ["bindings", "exchange", "other_exchange", "tags", "topic", "topics"];
const ROUTING_KEYS_OF_CONSUMERS: [&str; 6] = ["applied", "events", "group", "key", "queue", "source"];

impl Written {
    /// Flattens `raw` into key paths and values.
    pub fn of(raw: &Raw) -> Self {
        let flat = |value: &Value| {
            let mut values = BTreeMap::new();
            flatten(String::new(), value, &mut values);
            values
        };
        let mut value = serde_json::to_value(raw).expect("a config is made of plain values and text keys");
        let entries = value["outbox"].take();
        let outboxes = raw.outbox.iter().enumerate().map(|(index, outbox)| WrittenOutbox {
            name: outbox.name.clone(),
            entry: format!("outbox[{index}]"),
            values: flat(&entries[index]),
        });
        let pushes = raw.consumer.iter().any(|consumer| consumer.push_to.is_some() && !is_direct(consumer));
        let in_home = raw.outbox.iter().find(|outbox| outbox.url.is_none()).map(|outbox| outbox.name.clone());
        let push_outbox = raw.inbox.push_outbox.clone().or(in_home).filter(|_| pushes);
        let has_source_table = raw.outbox.iter().any(|it| it.source.is_some() || it.append_only.is_some());
        let brokers = raw.destination.values().filter_map(|destination| destination.broker.as_ref());
        let signing_files = raw.consumer.iter().flat_map(|consumer| consumer.signing_files.clone());
        Self {
            values: flat(&value),
            outboxes: outboxes.collect(),
            push_outbox,
            has_leader: has_source_table,
            provider_secret_files: signing_files
                .chain(brokers.flat_map(RawBroker::provider_secret_files))
                .collect(),
        }
    }

    /// Records the mode in effect, so that a reload notices a change of the default.
    pub(crate) fn record_mode(&mut self, mode: Mode) {
        self.values.insert("relay.mode".into(), Value::from(mode.word()).to_string());
        if mode.origin == ModeOrigin::DefaultForCalls {
            self.values.insert("relay.on_dead".into(), "the default for HTTP calls".into());
        }
        self.has_leader |= mode.choice == ModeChoice::Exclusive;
    }

    /// Records the entry that each outbox comes from, which the raw config no longer shows once `each` is expanded.
    pub(crate) fn record_outbox_entries(&mut self, checker: &Checker<'_>) {
        for (index, outbox) in self.outboxes.iter_mut().enumerate() {
            outbox.entry = checker.outbox_key(index);
        }
    }

    /// Returns the names of the outboxes that `other` describes in the same way.
    pub fn outboxes_shared_with(&self, other: &Self) -> BTreeSet<String> {
        let others: BTreeMap<_, _> = other.outboxes.iter().map(|it| (&it.name, &it.values)).collect();
        let same = self.outboxes.iter().filter(|it| others.get(&it.name) == Some(&&it.values));
        same.map(|outbox| outbox.name.clone()).collect()
    }

    /// Hashes the keys that decide which consumer gets an event, and under which key it records the event.
    fn hash_routing(&self, hasher: &mut impl Hasher) {
        let decides = |(key, _): &(&String, &String)| {
            let has_any = |names: &[&str]| key.split(['.', '[']).any(|part| names.contains(&part));
            key.starts_with("route[")
                || key.starts_with("destination.") && has_any(&ROUTING_KEYS_OF_DESTINATIONS)
                || key.starts_with("consumer[") && has_any(&ROUTING_KEYS_OF_CONSUMERS)
        };
        self.values.iter().filter(decides).for_each(|entry| entry.hash(hasher));
    }

    /// Hashes the destination's exchange, and the bindings or subscription of one of its queues or groups.
    pub fn hash_bindings(&self, destination: &str, queue: &str, hasher: &mut impl Hasher) {
        let prefix = format!("destination.{}.", path_segment(destination));
        let name = Value::from(queue).to_string();
        for (key, value) in &self.values {
            // In `destination.NAME.queue[0].bindings[1]`, the entry is `queue[0]` and the path is `bindings[1]`.
            let Some((entry, path)) = key.strip_prefix(&prefix).and_then(|key| key.split_once('.')) else {
                continue;
            };
            let is_of_queue = self.values.get(&format!("{prefix}{entry}.name")) == Some(&name);
            let is_binding = path.split(['.', '[']).any(|part| ROUTING_KEYS_OF_DESTINATIONS.contains(&part));
            if entry == "exchange" || is_of_queue && is_binding {
                (path, value).hash(hasher);
            }
        }
    }

    /// Returns descriptions of the added and removed outboxes, and then the changed keys, which need a restart.
    fn compare_outboxes(&self, new: &Self) -> (Vec<String>, BTreeSet<String>) {
        const NAMED_MAX: usize = 10;
        let mut changed = Vec::new();
        for (one, other, verb) in [(new, self, "added"), (self, new, "removed")] {
            let known: BTreeSet<&String> = other.outboxes.iter().map(|outbox| &outbox.name).collect();
            let names: Vec<_> =
                one.outboxes.iter().map(|it| &it.name).filter(|it| !known.contains(it)).collect();
            changed.extend(names.iter().take(NAMED_MAX).map(|name| format!("outbox {name:?} {verb}")));
            if names.len() > NAMED_MAX {
                changed.push(format!("{} more outboxes {verb}", names.len() - NAMED_MAX));
            }
        }
        let before: BTreeMap<_, _> = self.outboxes.iter().map(|it| (&it.name, &it.values)).collect();
        let mut need_restart = BTreeSet::new();
        for WrittenOutbox { name, entry, values } in &new.outboxes {
            let Some(before) = before.get(name) else { continue };
            let differing =
                values.keys().chain(before.keys()).filter(|key| values.get(*key) != before.get(*key));
            need_restart.extend(differing.map(|key| format!("{entry}.{key}")));
        }
        if self.push_outbox.is_some() && new.push_outbox.is_some() && self.push_outbox != new.push_outbox {
            need_restart.insert("inbox.push_outbox".into());
        }
        (changed, need_restart)
    }

    /// Returns the files with the credentials of HTTP providers, as they are written. These secrets belong to the
    /// loaded config. All other clients read their files themselves.
    pub fn provider_secret_files(&self) -> &[String] {
        &self.provider_secret_files
    }

    /// Compares this config with `new`. Only reloadable values are shown, because the others may be secret.
    pub fn difference(&self, new: &Self) -> Difference {
        let keys: BTreeSet<&String> = self.values.keys().chain(new.values.keys()).collect();
        let (mut changed, mut need_restart) = self.compare_outboxes(new);
        for key in keys {
            let shown = |written: &Self| written.values.get(key).map_or("none", String::as_str).to_owned();
            let before = shown(self);
            let after = shown(new);
            if before == after {
                continue;
            }
            let is_fixed = self.has_leader && FIXED_IN_EXCLUSIVE_MODE.contains(&key.as_str());
            if is_credential(key) {
                changed.push(key.clone());
            } else if is_reloadable(key) && !is_fixed {
                changed.push(format!("{key} {before} -> {after}"));
            } else {
                need_restart.insert(key.clone());
            }
        }
        if need_restart.is_empty() {
            Difference::Changeable(changed)
        } else {
            Difference::NeedsRestart(need_restart.into_iter().collect())
        }
    }
}

/// Returns a hash of the routes, the bindings and the consumers' keys of these configs, which continuous
/// verification stores. Its input must not change: a relay restarts each verification whose stored hash differs from
/// its own.
pub fn routing_digest<'c>(configs: impl IntoIterator<Item = &'c Config>) -> u64 {
    let mut hasher = DefaultHasher::new();
    for config in configs {
        config.written.hash_routing(&mut hasher);
        Sharing::of(config).names_outboxes.hash(&mut hasher);
    }
    hasher.finish()
}

impl fmt::Debug for Written {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Written({} keys)", self.values.len())
    }
}

/// Returns whether the key holds an HTTP provider's credentials, which can be reloaded but must not be shown.
fn is_credential(key: &str) -> bool {
    let Some(path) = key.strip_prefix("destination.").or_else(|| key.strip_prefix("consumer[")) else {
        return false;
    };
    // The destination's name is quoted if it contains a dot.
    let name_and_key = if path.starts_with('"') { path.split_once("\".") } else { path.split_once('.') };
    name_and_key.is_some_and(|(_, key)| {
        ["auth", "signing_files", "headers"].iter().any(|start| key.starts_with(start))
    })
}

fn is_reloadable(key: &str) -> bool {
    let within = |section: &str| key.strip_prefix(section).is_some_and(|rest| rest.starts_with(['.', '[']));
    let is_destination_retry = key
        .strip_prefix("destination.")
        .and_then(|rest| rest.rsplit_once('.'))
        .is_some_and(|(destination, _)| destination.strip_suffix(".retry").is_some());
    (within("relay") && !FIXED_RELAY_KEYS.contains(&key))
        || within("retry")
        || within("route")
        || is_destination_retry
}

/// Quotes a name that contains a dot, for use in a key path.
fn path_segment(name: &str) -> String {
    if name.contains('.') { format!("{name:?}") } else { name.to_owned() }
}

/// Omits null values and empty containers, so that a missing table equals an empty one.
fn flatten(key: String, value: &Value, keys: &mut BTreeMap<String, String>) {
    match value {
        Value::Object(entries) => {
            for (name, value) in entries {
                let name = path_segment(name);
                let inner = if key.is_empty() { name } else { format!("{key}.{name}") };
                flatten(inner, value, keys);
            }
        }
        Value::Array(items) => {
            for (index, value) in items.iter().enumerate() {
                flatten(format!("{key}[{index}]"), value, keys);
            }
        }
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            keys.insert(key, value.to_string());
        }
    }
}
