//! Lets the relays of a source table compare their `pending` settings, which select the rows that are still to be
//! published.
//!
//! consign's state about a source table is keyed by the table's name, so all its relays must select the same
//! rows. Each relay *announces* its setting in an expiring row of `consign_process`, in a database that is called
//! the *registry* here. The row has four lines of text: the shard, the table, the normalized setting and the
//! readable one.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::catalog;
use crate::driver::database::Database;
use crate::outbox::source::{ColumnValue, SourceTable};

/// Starts the subject of an entry. The relay's id follows.
const SUBJECT: &str = "pending ";

/// One relay's `pending` setting for a source table.
#[derive(Clone, Debug)]
pub struct PendingSetting {
    /// The table's name, in the same form for each of its spellings.
    table: String,
    /// The setting, in the same form for all configs that select the same rows.
    normalized: String,
    /// The setting as a config would have it.
    text: String,
}

impl PendingSetting {
    /// Asks `database` for its own name of the table.
    pub async fn read(database: &Database, table: &SourceTable) -> Result<Self, StoreError> {
        let spelled = table.table.clone();
        let name = database
            .read(|session| async move { catalog::server_name(session, &spelled).await }.boxed())
            .await?;
        let dialect = database.dialect();
        // A database with a single lock is a single file, which has only one schema.
        let name = if dialect.locks_all { name.local() } else { name.as_str() };
        let name = if dialect.exact_names { name.into() } else { name.to_lowercase() };
        Ok(Self { table: name, normalized: normalize(table), text: format_setting(table) })
    }

    /// Returns the setting as a config would have it.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Stores the setting in `registry` for `lifetime`. A lifetime of zero withdraws it. `shard` tells apart tables
    /// that have the same name in different databases.
    pub async fn announce(
        &self,
        registry: &Database,
        shard: &str,
        relay: &str,
        lifetime: Duration,
    ) -> Result<(), StoreError> {
        let facts = format!("{}{}\n{}", self.key(shard), self.normalized, self.text);
        registry.hold(&format!("{SUBJECT}{relay}"), relay, &facts, lifetime).await.map(drop)
    }

    /// Returns the text of a different setting that a running relay has announced for the same table.
    pub async fn find_different(
        &self,
        registry: &Database,
        shard: &str,
    ) -> Result<Option<String>, StoreError> {
        let key = self.key(shard);
        let entries = registry.held().await?;
        let announcements = entries.iter().filter(|(subject, _)| subject.starts_with(SUBJECT));
        let mut settings = announcements.filter_map(|(_, facts)| facts.strip_prefix(&key)?.split_once('\n'));
        Ok(settings.find(|(normalized, _)| *normalized != self.normalized).map(|(_, text)| text.into()))
    }

    fn key(&self, shard: &str) -> String {
        format!("{shard}\n{}\n", self.table)
    }
}

/// Ignores the order of columns and values, the case of names, and the difference between `true`, `1` and `"1"`.
/// Relays of different releases compare this text, so do not change it.
fn normalize(table: &SourceTable) -> String {
    let columns = table.pending.iter().map(|(column, values)| {
        let quote = |value: &ColumnValue| value.text().map_or("NULL".into(), |text| format!("{text:?}"));
        let values = Vec::from_iter(values.iter().map(quote).collect::<BTreeSet<_>>());
        format!("{}={}", column.as_str().to_lowercase(), values.join(","))
    });
    Vec::from_iter(columns.collect::<BTreeSet<_>>()).join(";")
}

fn format_setting(table: &SourceTable) -> String {
    if table.pending.is_empty() {
        return "no `pending`".into();
    }
    let columns = table.pending.iter().map(|(column, values)| match &values[..] {
        [value] => format!("{column} = {}", format_value(value)),
        _ => format!("{column} = [{}]", values.iter().map(format_value).collect::<Vec<_>>().join(", ")),
    });
    format!("`pending = {{ {} }}`", columns.collect::<Vec<_>>().join(", "))
}

fn format_value(value: &ColumnValue) -> String {
    match value {
        ColumnValue::Boolean(truth) => truth.to_string(),
        ColumnValue::Integer(number) => number.to_string(),
        other => format!("{:?}", other.text().as_deref().unwrap_or("NULL")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox::source::WhenSent;
    use crate::table::mapping::Identifier;

    fn normalized(pending: &[(&str, &[ColumnValue])]) -> String {
        let name = |name| Identifier::column(name).unwrap();
        let pending = pending.iter().map(|(column, values)| (name(column), values.to_vec())).collect();
        normalize(&SourceTable::minimal(name("outbox"), pending, WhenSent::Delete))
    }

    #[test]
    fn settings_are_equal_only_if_they_select_the_same_rows() {
        use ColumnValue::{Boolean, Integer, Null};
        let setting = normalized(&[("sent", &[Boolean(false), Null]), ("shard", &[Integer(1)])]);

        assert_eq!(setting, normalized(&[("Shard", &[Integer(1)]), ("sent", &[Null, Integer(0)])]));
        assert_ne!(setting, normalized(&[("sent", &[Boolean(false)]), ("shard", &[Integer(1)])]));
        assert_ne!(setting, normalized(&[("sent", &[Boolean(false), Null])]));
    }
}
