//! The stored form of the record. It keeps what a later version has written and this one does not understand.

use consign_config::RouteTarget;
use consign_core::ports::StoreError;
use consign_store::operators::entry::EntrySubject;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::RelayedTable;

/// The tables are in the order of their first record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    tables: Vec<StoredTable>,
    #[serde(flatten)]
    other_keys: Map<String, Value>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StoredTable {
    table: String,
    #[serde(flatten)]
    facts: Map<String, Value>,
}

impl Entry {
    /// Fails if the text does not even show which tables it describes.
    pub(super) fn parse(text: Option<&str>) -> Result<Self, StoreError> {
        EntrySubject::Destinations.parse(text)
    }

    pub(super) fn to_text(&self) -> String {
        serde_json::to_string(self).expect("all keys of the entry are strings")
    }

    pub(super) fn tables(&self) -> impl Iterator<Item = RelayedTable> {
        self.tables.iter().map(|stored| {
            let parsed = serde_json::from_value(Value::Object(stored.facts.clone()));
            RelayedTable { table: stored.table.clone(), ..parsed.unwrap_or_else(|_| unknown_record()) }
        })
    }

    pub(super) fn get(&self, table: &str) -> Option<RelayedTable> {
        self.tables().find(|known| known.table == table)
    }

    /// Adds or replaces the record of one table.
    pub(super) fn set(&mut self, table: &RelayedTable) {
        let stored = serde_json::to_value(table).and_then(serde_json::from_value);
        let stored: StoredTable = stored.expect("a record is an object with the key `table`");
        match self.tables.iter_mut().find(|known| known.table == table.table) {
            Some(known) => *known = stored,
            None => self.tables.push(stored),
        }
    }
}

/// Stands for a record that cannot be parsed.
pub(super) fn unknown_record() -> RelayedTable {
    RelayedTable { targets: [RouteTarget::Unknown].into(), ..RelayedTable::default() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_write_keeps_the_records_of_a_later_version() {
        let later = json!([
            { "table": "a", "targets": [{ "kind": "stream", "name": "orders" }], "since": 7 },
            { "table": "b", "targets": "all" },
        ]);
        let mut entry = Entry::parse(Some(&json!({ "tables": later, "owner": "x" }).to_string())).unwrap();

        entry.set(&RelayedTable { table: "c".into(), ..RelayedTable::default() });

        let written: Value = serde_json::from_str(&entry.to_text()).unwrap();
        assert_eq!([&written["tables"][0], &written["tables"][1]], [&later[0], &later[1]]);
        assert_eq!(written["owner"], "x");
        let targets: Vec<Vec<RouteTarget>> = entry.tables().map(|it| Vec::from_iter(it.targets)).collect();
        assert_eq!(targets, [vec![RouteTarget::Unknown], vec![RouteTarget::Unknown], vec![]]);
    }

    #[test]
    fn only_an_absent_entry_is_empty() {
        assert_eq!(Entry::parse(None), Ok(Entry::default()));
        for text in ["", "{", "{}", r#"{"tables": [{"name": "a"}]}"#] {
            assert!(Entry::parse(Some(text)).is_err(), "{text}");
        }
    }
}
