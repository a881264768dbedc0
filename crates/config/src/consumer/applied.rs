//! `applied`: where the user's own service records the messages that it has applied.
//!
//! consign writes the markers of the consumers that it runs. An external consumer or a `push_to` handler keeps its
//! own records, and this key of `[[consumer]]` tells verification and `consign reconcile` where to find them.

use std::collections::BTreeMap;

use crate::checker::{Checker, Named};
use crate::raw::{Raw, RawApplied};

/// The location of a consumer's records.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Applied {
    /// The name of a `[database.NAME]`, or `None` for this service's database.
    pub database: Option<String>,
    /// `None` means the marker table.
    pub table: Option<AppliedTable>,
}

/// A table of the user, with a row for each applied message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AppliedTable {
    pub name: String,
    /// The column that holds the consumer's key.
    pub column: String,
    /// An SQL condition that selects the consumer's rows.
    pub condition: Option<String>,
}

/// Validates `applied`, `keeps_records` and `processing_seconds` of every consumer, and returns each `applied` by
/// consumer name.
pub fn read_applied(checker: &mut Checker<'_>, raw: &Raw) -> BTreeMap<String, Applied> {
    let databases: Vec<&str> = raw.database.keys().map(String::as_str).collect();
    let mut all = BTreeMap::new();
    for (index, consumer) in raw.consumer.iter().enumerate() {
        checker.seconds(
            &format!("consumer[{index}].processing_seconds"),
            consumer.processing_seconds,
            0..=86_400,
        );
        if !consumer.external && consumer.push_to.is_none() {
            let text = "applies only with external = true or push_to, because consign writes this consumer's \
                        markers: remove it";
            for (key, is_set) in
                [("applied", consumer.applied.is_some()), ("keeps_records", !consumer.keeps_records)]
            {
                if is_set {
                    checker.reject(&format!("consumer[{index}].{key}"), text);
                }
            }
        }

        let Some(applied) = &consumer.applied else { continue };
        let section = format!("consumer[{index}].applied");
        if !consumer.keeps_records {
            checker.reject(&section, "names records, but keeps_records is false: remove one of the two keys");
        }
        if let Some(name) = &applied.database {
            checker.known(
                &format!("{section}.database"),
                name,
                &databases,
                &format!("add [database.{name}]"),
            );
        } else if applied.table.is_none() {
            checker.reject(&section, "names no records: set database, table or both");
        }
        let table = read_table(checker, &section, applied);
        all.insert(
            consumer.name.clone().unwrap_or_default(),
            Applied { database: applied.database.clone(), table },
        );
    }
    all
}

fn read_table(checker: &mut Checker<'_>, section: &str, raw: &RawApplied) -> Option<AppliedTable> {
    let Some(name) = raw.table.clone() else {
        checker.forbid(section, &["key", "where"], "applies only to a table: set table, or remove this key");
        return None;
    };
    checker.identifier(&format!("{section}.table"), &name, Named::Table);
    checker.sql(&format!("{section}.where"), raw.condition.as_deref());
    let key = format!("{section}.key");
    let template = checker.required(&key, raw.key.clone(), "key = \"{message_id}\"")?;
    let column = template.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    let Some(column) = column.filter(|column| !column.contains(['{', '}'])) else {
        let text = "must be one column in braces, such as \"{message_id}\": put any other text into the consumer's \
                    own key, and conditions on other columns into `where`";
        checker.reject(&key, text);
        return None;
    };
    checker.identifier(&key, column, Named::Column);
    Some(AppliedTable { name, column: column.to_owned(), condition: raw.condition.clone() })
}
