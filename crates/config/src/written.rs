//! Compares two configs key by key, to decide whether a reload needs a restart.

mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::Value;

use super::raw::Raw;
use settings::Settings;

/// A config as it is written, before validation.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Written {
    /// Maps each key's path, such as `route[0].key`, to its value in JSON, defaults and overrides included. Values may
    /// be secret. They are only compared and shown, and never parsed.
    values: BTreeMap<String, String>,
    pub(crate) settings: Settings,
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
        let mut values = BTreeMap::new();
        let value = serde_json::to_value(raw).expect("a config is made of plain values and text keys");
        flatten(String::new(), &value, &mut values);
        Self { values, settings: Settings::of(raw) }
    }

    /// Returns the files with the credentials of HTTP providers, as they are written. These secrets belong to the
    /// loaded config. All other clients read their files themselves.
    pub fn provider_secret_files(&self) -> Vec<String> {
        self.settings.provider_secret_files.clone()
    }

    /// Compares this config with `new`. Only reloadable values are shown, because the others may be secret.
    pub fn difference(&self, new: &Self) -> Difference {
        let keys: BTreeSet<&String> = self.values.keys().chain(new.values.keys()).collect();
        let mut changed = Vec::new();
        let mut need_restart = Vec::new();
        for key in keys {
            let shown = |written: &Self| written.values.get(key).map_or("none", String::as_str).to_owned();
            let before = shown(self);
            let after = shown(new);
            if before == after {
                continue;
            }
            let is_fixed = self.settings.has_leader && FIXED_IN_EXCLUSIVE_MODE.contains(&key.as_str());
            if is_credential(key) {
                changed.push(key.clone());
            } else if is_reloadable(key) && !is_fixed {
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
