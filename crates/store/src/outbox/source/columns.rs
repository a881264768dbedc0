//! Finds the configured columns of a source table in the database, and checks their types.
//!
//! `layout.rs` does this when it inspects the table, so that a wrong config fails with advice before any row is
//! published. A *standard* name, such as `payload`, is the role that the config gives a column. SQLite has *loose
//! types*: any column can hold any value, so most checks do not apply to it.

use std::collections::BTreeMap;

use consign_core::ports::StoreError;

use super::table::{ColumnValue, SourceTable};
use crate::driver::catalog;
use crate::driver::dialect::Dialect;
use crate::table::introspection::{Column, ColumnKind};
use crate::table::mapping::{Identifier, OutboxMapping};

/// The names that statements replace, and that a column therefore cannot have.
const RESERVED: [&str; 7] = [
    OutboxMapping::TABLE,
    "configured_source_table",
    "source_table_alias",
    "key_index",
    "pending_index",
    "id_character_set",
    "id_collation",
];

/// The actual definition of every column that the settings name.
#[derive(Debug)]
pub(super) struct Columns(pub(super) BTreeMap<Identifier, Column>);

/// Builds the error for an unusable table. `problem` completes a sentence whose subject is the table.
pub(super) fn unfit(table: &SourceTable, problem: impl std::fmt::Display) -> StoreError {
    let kind = if table.is_append_only() { "append-only" } else { "source" };
    StoreError::Schema(format!("the {kind} table {} {problem}", table.table))
}

impl Columns {
    /// Looks up each configured column among the table's `actual` ones. Fails if one is missing, or if its
    /// type does not suit its role or its configured values.
    pub(super) fn find(dialect: Dialect, table: &SourceTable, actual: &[Column]) -> Result<Self, StoreError> {
        // Every column that the settings name must exist.
        let written = table.sent_values().iter().chain(&table.failed);
        let named = (SourceTable::COLUMNS.into_iter().filter_map(|standard| table.column(standard)))
            .chain(&table.more_id_columns)
            .chain(&table.payload_columns)
            .chain(table.header_columns.iter().map(|(_, column)| column))
            .chain(table.pending.iter().chain(&table.ignored).map(|(column, _)| column))
            .chain(written.clone().map(|(column, _)| column));

        let mut columns = Self(BTreeMap::new());
        for name in named {
            if RESERVED.contains(&name.as_str()) {
                return Err(unfit(
                    table,
                    format!("has a column {name}, which consign cannot use: rename it"),
                ));
            }
            catalog::check_names(dialect, &table.table, &[name], actual)?;
            let exact = actual.iter().find(|column| column.name == name.as_str());
            let found =
                exact.or_else(|| actual.iter().find(|it| it.name.eq_ignore_ascii_case(name.as_str())));
            let missing =
                || unfit(table, format!("has no column {name}: name the right column in the config"));
            columns.0.insert(name.clone(), found.ok_or_else(missing)?.clone());
        }

        // A column with a standard meaning, such as the payload, must have a suitable type.
        for standard in SourceTable::COLUMNS {
            let Some(name) = table.column(standard) else { continue };
            let column = &columns[name];
            if let Some(needed) = needed_type(dialect, standard, column) {
                let has = &column.declared;
                return Err(unfit(
                    table,
                    format!("has {name} of type {has}, but {standard} must be {needed}"),
                ));
            }
        }

        // Each value that the relay looks for or writes must fit its column.
        let sought = table.pending.iter().chain(&table.ignored);
        let sought = sought.flat_map(|(name, values)| values.iter().map(move |value| (name, value)));
        for (name, value) in sought.chain(written.map(|(name, value)| (name, value))) {
            if let Some(fix) = fix_for_unsuitable_value(dialect, value, &columns[name]) {
                let has = &columns[name].declared;
                return Err(unfit(
                    table,
                    format!("has {name} of type {has}, which its value does not fit: {fix}"),
                ));
            }
        }
        Ok(columns)
    }
}

impl std::ops::Index<&Identifier> for Columns {
    type Output = Column;

    fn index(&self, name: &Identifier) -> &Column {
        &self.0[name]
    }
}

/// Returns the types that a standard column may have, if `column` has none of them.
fn needed_type(dialect: Dialect, standard: &str, column: &Column) -> Option<&'static str> {
    use ColumnKind::{Bytes, DateTime, Integer, Json, Text};
    let (fits, needed) = match standard {
        "payload" => (matches!(column.kind, Json | Text | Bytes), "JSON, text or bytes"),
        "created_at" | "available_at" => {
            (matches!(column.kind, DateTime | Integer), "a timestamp, or an integer with a Unix time")
        }
        "attempts" | "aggregate_version" => (column.kind == Integer, "an integer"),
        "last_error" => (column.kind == Text, "text"),
        _ => return None,
    };
    (!fits && !dialect.has_loose_types()).then_some(needed)
}

/// Returns how to correct a value that the column would misread.
fn fix_for_unsuitable_value(dialect: Dialect, value: &ColumnValue, column: &Column) -> Option<&'static str> {
    let is_integer = column.kind == ColumnKind::Integer;
    match value {
        ColumnValue::Later(now, _) => fix_for_unsuitable_value(dialect, now, column),
        ColumnValue::Now if is_integer => Some("write \"NOW_UNIX_SECONDS\" or \"NOW_UNIX_MILLIS\""),
        _ if dialect.has_loose_types() => None,
        ColumnValue::NowUnixSeconds | ColumnValue::NowUnixMillis if !is_integer => Some("write \"NOW\""),
        // MySQL would read such text as 0.
        ColumnValue::Text(text) if is_integer && text.parse::<i64>().is_err() => Some("write a number"),
        ColumnValue::Text(text) if column.excess(text).is_some() => Some("write a shorter value"),
        _ => None,
    }
}

/// Returns whether the column holds UUIDs as 16 bytes.
pub(super) fn is_binary_uuid(column: &Column) -> bool {
    matches!(&*column.declared.to_ascii_lowercase(), "binary(16)" | "varbinary(16)" | "blob(16)")
}
