//! What the config that `consign init --force` replaces says about the outbox.
//!
//! The file is only parsed as TOML, because its variables may be unset, or it may be invalid.

use std::path::Path;

use consign_store::mapping::{Identifier, OutboxMapping};
use toml::{Table, Value};

/// The default name of `[outbox.append_only]`.
const DEBEZIUM_TABLE: &str = "outboxevent";

/// Empty if there is no such file.
#[derive(Default)]
pub struct ReplacedConfig {
    /// The first name in `schema`.
    pub schema: Option<String>,
    /// The tables to which the application writes.
    tables: Vec<Identifier>,
}

impl ReplacedConfig {
    pub fn read(file: &Path) -> Self {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        text.parse().map_or_else(|_| Self::default(), |config| Self::from_toml(&config))
    }

    fn from_toml(config: &Table) -> Self {
        let path = config.get("store").and_then(|store| store.get("schema")?.as_str());
        let schema = path.and_then(|path| path.split(',').next()).map(|first| first.trim().to_owned());

        let names = match config.get("outbox").and_then(Value::as_array) {
            Some(outboxes) => outboxes.iter().map(application_table).collect(),
            None if config.contains_key("route") || config.contains_key("consumer") => {
                vec![OutboxMapping::TABLE]
            }
            None => Vec::new(),
        };
        Self { schema, tables: names.into_iter().filter_map(|name| Identifier::table(name).ok()).collect() }
    }

    /// Returns whether the config has `table` as an outbox. `names` lists the database's tables as `init` has found
    /// them: a table outside the search path appears as `schema.table`.
    pub fn names_table(&self, table: &str, names: &[String]) -> bool {
        self.tables.iter().any(|own| {
            let in_schema = self.schema.as_ref().map(|schema| format!("{schema}.{own}"));
            in_schema.filter(|name| names.contains(name)).as_deref().unwrap_or(own.as_str()) == table
        })
    }
}

fn application_table(outbox: &Value) -> &str {
    let source = outbox.get("source").or(outbox.get("append_only"));
    let (section, default) = source.map_or((outbox, OutboxMapping::TABLE), |source| (source, DEBEZIUM_TABLE));
    section.get("table").and_then(Value::as_str).unwrap_or(default)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_config_names_the_table_that_its_relay_would_publish() {
        let names = ["outbox_event", "consign.outbox_event", "outbox", "outboxevent"].map(String::from);

        for (text, named) in [
            ("", None),
            ("[store]\nurl = 'sqlite:shop.db'", None),
            ("[[route]]", Some("outbox_event")),
            ("[[outbox]]\ntable = 'other'", None),
            ("[store]\nschema = 'consign, public'\n[[outbox]]", Some("consign.outbox_event")),
            ("[store]\nschema = 'empty, public'\n[[outbox]]", Some("outbox_event")),
            ("[[outbox]]\ntable = 'consign.outbox_event'", Some("consign.outbox_event")),
            ("[[outbox]]\ntable = 'consign_retry'\n[outbox.source]\ntable = 'outbox'", Some("outbox")),
            ("[[outbox]]\n[outbox.append_only]", Some("outboxevent")),
        ] {
            let config = ReplacedConfig::from_toml(&text.parse().unwrap());

            let found = names.iter().map(String::as_str).filter(|name| config.names_table(name, &names));
            assert_eq!(found.collect::<Vec<_>>(), Vec::from_iter(named), "{text}");
        }
    }
}
