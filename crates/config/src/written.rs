//! What was written, key by key, so that two configs can be compared.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::Value;

use super::raw::Raw;

/// Every key of a config with its value, defaults and overrides included. Values may be secret.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Written(BTreeMap<String, String>);

/// What becomes of a config while a relay runs with another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// Everything that differs can be changed at once: each key with its old and new value.
    Changeable(Vec<String>),
    /// These keys need a restart.
    NeedsRestart(Vec<String>),
}

/// Keys of `[relay]` that a running relay keeps.
const FIXED: [&str; 8] = [
    "relay.name",
    "relay.mode",
    "relay.on_dead",
    "relay.partitions",
    "relay.partition_lease_seconds",
    "relay.wakeup",
    "relay.attempt_log",
    "relay.attempt_days",
];

/// Who takes an outbox over counts by these keys what its owner may have held.
const FIXED_FOR_OWNERS: [&str; 2] = ["relay.batch_rows", "relay.held_rows"];

impl Written {
    /// The keys of `raw`.
    pub fn of(raw: &Raw) -> Self {
        let mut keys = BTreeMap::new();
        let value = serde_json::to_value(raw).expect("a config is made of plain values and text keys");
        flatten(String::new(), &value, &mut keys);
        Self(keys)
    }

    /// The `content_type` of a destination, or its default. It is read from here because a further field in the public
    /// `RocketMqConfig` would break struct literals.
    pub(crate) fn content_type(&self, destination: &str) -> String {
        let written = self.0.get(&format!("destination.{}.content_type", step(destination)));
        written
            .and_then(|json| serde_json::from_str(json).ok())
            .unwrap_or_else(|| consign_broker::envelope::JSON.into())
    }

    /// What `new` has that differs. Only changeable values are shown; the others may be secret.
    pub fn difference(&self, new: &Self) -> Difference {
        let keys: BTreeSet<&String> = self.0.keys().chain(new.0.keys()).collect();
        let (mut changed, mut fixed) = (Vec::new(), Vec::new());
        let owns = self.0.get("relay.mode").is_some_and(|mode| mode == "\"exclusive\"");
        for key in keys {
            let shown = |written: &Self| written.0.get(key).map_or("none", String::as_str).to_owned();
            let (before, after) = (shown(self), shown(new));
            if before == after {
                continue;
            }
            if is_credential(key) {
                changed.push(key.clone());
            } else if changeable(key) && !(owns && FIXED_FOR_OWNERS.contains(&key.as_str())) {
                changed.push(format!("{key} {before} -> {after}"));
            } else {
                fixed.push(key.clone());
            }
        }
        if fixed.is_empty() { Difference::Changeable(changed) } else { Difference::NeedsRestart(fixed) }
    }
}

impl fmt::Debug for Written {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Written({} keys)", self.0.len())
    }
}

/// What a provider is told with every request: it may change at once, and is not shown.
fn is_credential(key: &str) -> bool {
    let Some(named) = key.strip_prefix("destination.") else { return false };
    let own = if named.starts_with('"') { named.split_once("\".") } else { named.split_once('.') };
    own.is_some_and(|(_, own)| {
        ["auth", "signing_files", "headers"].iter().any(|start| own.starts_with(start))
    })
}

fn changeable(key: &str) -> bool {
    let within = |section: &str| key.strip_prefix(section).is_some_and(|rest| rest.starts_with(['.', '[']));
    let of_destination = key
        .strip_prefix("destination.")
        .and_then(|rest| rest.rsplit_once('.'))
        .is_some_and(|(destination, _)| destination.strip_suffix(".retry").is_some());
    (within("relay") && !FIXED.contains(&key)) || within("retry") || within("route") || of_destination
}

/// A name as part of a key.
fn step(name: &str) -> String {
    if name.contains('.') { format!("{name:?}") } else { name.to_owned() }
}

/// Values that are not there have no key, so that a missing table and one without entries are the same.
fn flatten(key: String, value: &Value, keys: &mut BTreeMap<String, String>) {
    match value {
        Value::Object(entries) => {
            for (name, value) in entries {
                let name = step(name);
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
