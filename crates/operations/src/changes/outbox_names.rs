//! The name under which each outbox last pushed straight to a handler, and its latest rename.
//!
//! The `webhook-id` of such a push depends on the outbox's name, which the event's own records do not store.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_config::{Config, Database, OutboxConfig};
use serde::{Deserialize, Serialize};

/// The outboxes by their [`address`]. Stored as JSON, in the consumers' history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxNames(BTreeMap<String, NamedOutbox>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct NamedOutbox {
    name: String,
    rename: Option<Rename>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rename {
    pub former_name: String,
    /// When a relay first ran with the new name, since the Unix epoch.
    pub at: Duration,
}

impl OutboxNames {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records that a relay starts with this config.
    pub fn update(&mut self, config: &Config, now: Duration) {
        for (address, outbox) in by_address(config) {
            let first_seen = || NamedOutbox { name: outbox.name.clone(), rename: None };
            let known = self.0.entry(address).or_insert_with(first_seen);
            if known.name != outbox.name {
                let former_name = std::mem::replace(&mut known.name, outbox.name.clone());
                known.rename = Some(Rename { former_name, at: now });
            }
        }
    }

    /// Returns the renames of the config's outboxes, by their present names.
    pub fn renames(&self, config: &Config) -> BTreeMap<String, Rename> {
        by_address(config)
            .filter_map(|(address, outbox)| {
                Some((outbox.name.clone(), self.0.get(&address)?.rename.clone()?))
            })
            .collect()
    }
}

/// Returns the outboxes whose names can be part of a `webhook-id`.
pub fn pushing_outboxes(config: &Config) -> &[OutboxConfig] {
    if config.direct_consumers().next().is_some() { &config.outboxes } else { &[] }
}

/// Leaves out outboxes that share an address, as with a search path for each PostgreSQL role. Each would look like a
/// rename of the other.
fn by_address(config: &Config) -> impl Iterator<Item = (String, &OutboxConfig)> {
    let mut groups: BTreeMap<String, Vec<&OutboxConfig>> = BTreeMap::new();
    for outbox in pushing_outboxes(config) {
        groups.entry(address(outbox)).or_default().push(outbox);
    }
    groups.into_iter().filter(|(_, group)| group.len() == 1).map(|(address, group)| (address, group[0]))
}

/// Identifies an outbox without its name: by its table, and by its database unless that is the one of `[store]`.
pub(super) fn address(outbox: &OutboxConfig) -> String {
    let table = &outbox.table;
    match &outbox.database {
        None => table.clone(),
        Some(Database::Sqlite { path }) => {
            let path = path.canonicalize().unwrap_or_else(|_| path.clone());
            format!("{table} in {}", path.display())
        }
        Some(Database::Server { url, .. }) => {
            let port = url.port.unwrap_or_default();
            let database = url.path.as_deref().unwrap_or_default();
            let schema = url.parameter("schema").or(url.parameter("currentSchema")).unwrap_or_default();
            format!("{table} in {}:{port}/{database}/{schema}", url.host)
        }
    }
}
