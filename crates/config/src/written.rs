//! Compares two configs key by key, to decide whether a reload needs a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::Value;

use super::raw::Raw;

/// A config as it is written, before validation. Maps each key's path, such as `route[0].key`, to its value in JSON,
/// defaults and overrides included. Values may be secret.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Written(BTreeMap<String, String>);

/// The result of comparing a running relay's config with a new one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// All changes can be applied live. Lists each changed key with its old and new value.
    Changeable(Vec<String>),
    /// These keys need a restart.
    NeedsRestart(Vec<String>),
}

/// The `[relay]` keys that cannot change without a restart.
const FIXED: [&str; 9] = [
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

impl Written {
    /// Flattens `raw` into key paths and values.
    pub fn of(raw: &Raw) -> Self {
        let mut keys = BTreeMap::new();
        let value = serde_json::to_value(raw).expect("a config is made of plain values and text keys");
        flatten(String::new(), &value, &mut keys);
        Self(keys)
    }

    /// Returns a destination's `content_type` or the default. It is read from here because a new field in the
    /// public `RocketMqConfig` would break struct literals.
    pub(crate) fn content_type(&self, destination: &str) -> String {
        let written = self.text(&format!("destination.{}.content_type", path_segment(destination)));
        written.unwrap_or_else(|| consign_broker::envelope::JSON.into())
    }

    /// Returns the value at the path `key` if it is a string.
    pub(crate) fn text(&self, key: &str) -> Option<String> {
        serde_json::from_str(self.0.get(key)?).ok()
    }

    pub(crate) fn is_true(&self, key: &str) -> bool {
        self.0.get(key).is_some_and(|value| value == "true")
    }

    /// Returns the files with the credentials of HTTP providers, as they are written. These secrets belong to the
    /// loaded config. All other clients read their files themselves.
    pub fn provider_secret_files(&self) -> Vec<String> {
        let is_file = |key: &&String| key.ends_with(".auth_file") || key.contains(".signing_files[");
        self.0
            .keys()
            .filter(|key| is_credential(key))
            .filter(is_file)
            .filter_map(|key| self.text(key))
            .collect()
    }

    /// Compares this config with `new`. Only reloadable values are shown, because the others may be secret.
    pub fn difference(&self, new: &Self) -> Difference {
        let keys: BTreeSet<&String> = self.0.keys().chain(new.0.keys()).collect();
        let mut changed = Vec::new();
        let mut need_restart = Vec::new();
        // A source table has a leader too, whatever `relay.mode` says.
        let is_exclusive = self.0.get("relay.mode").is_some_and(|mode| mode == "\"exclusive\"")
            || self
                .0
                .keys()
                .any(|key| key.ends_with("].append_only.table") || key.ends_with("].source.table"));
        for key in keys {
            let shown = |written: &Self| written.0.get(key).map_or("none", String::as_str).to_owned();
            let before = shown(self);
            let after = shown(new);
            if before == after {
                continue;
            }
            if is_credential(key) {
                changed.push(key.clone());
            } else if is_reloadable(key) && !(is_exclusive && FIXED_IN_EXCLUSIVE_MODE.contains(&key.as_str()))
            {
                changed.push(format!("{key} {before} -> {after}"));
            } else {
                need_restart.push(key.clone());
            }
        }
        if need_restart.is_empty() {
            Difference::Changeable(changed)
        } else {
            Difference::NeedsRestart(need_restart)
        }
    }
}

impl fmt::Debug for Written {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Written({} keys)", self.0.len())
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
    (within("relay") && !FIXED.contains(&key)) || within("retry") || within("route") || is_destination_retry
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
