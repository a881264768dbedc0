//! Checks the key of a source table, and chooses the indexes that its statements should use.

use super::columns::{Columns, unfit};
use super::fragments::sort_columns;
use super::table::SourceTable;
use crate::driver::dialect::Dialect;
use crate::driver::unit::UnitError;
use crate::table::introspection::Index;
use crate::table::mapping::Identifier;

/// Spells a column's name as [`Index::columns`] does.
fn lower(name: &Identifier) -> String {
    name.as_str().to_ascii_lowercase()
}

/// Requires that the id is part of a key. The key of a partitioned table has further columns.
pub(super) fn check_key(
    dialect: Dialect,
    table: &SourceTable,
    columns: &Columns,
    indexes: &[Index],
) -> Result<(), UnitError> {
    let id = &columns[&table.event_id];
    let is_key = |index: &Index| {
        index.unique
            && !index.partial
            && table.id_columns().any(|name| index.columns().contains(&lower(name)))
    };
    // SQLite allows NULL in a primary key.
    let is_required = !id.nullable || dialect.has_loose_types();
    if id.numbered || is_required && indexes.iter().any(is_key) {
        return Ok(());
    }
    let problem =
        format!("has no key on {}: name the columns of its primary key in columns.event_id", id.name);
    Err(unfit(table, problem).into())
}

/// Returns whether the database prevents two rows with the same event id.
pub(super) fn has_unique_id(
    dialect: Dialect,
    table: &SourceTable,
    columns: &Columns,
    indexes: &[Index],
) -> bool {
    let ids: Vec<String> = table.id_columns().map(lower).collect();
    let is_key =
        |index: &Index| index.unique && !index.partial && index.columns().iter().all(|it| ids.contains(it));
    dialect.numbered_is_unique && columns[&table.event_id].numbered || indexes.iter().any(is_key)
}

/// Returns the best index for finding rows by their ids.
pub(super) fn key_index<'i>(table: &SourceTable, indexes: &'i [Index]) -> Option<&'i Index> {
    let ids: Vec<String> = table.id_columns().map(lower).collect();
    let leading = |index: &Index| index.columns().iter().take_while(|column| ids.contains(column)).count();
    let usable = indexes.iter().filter(|index| !index.partial && !index.fulltext && leading(index) > 0);
    usable.max_by_key(|index| (leading(index), index.unique, index.name == "PRIMARY"))
}

/// Returns the best index that begins with a column that decides whether a row is pending.
pub(super) fn pending_index<'i>(table: &SourceTable, indexes: &'i [Index]) -> Option<&'i Index> {
    let deciding: Vec<String> = table.pending.iter().map(|(name, _)| lower(name)).collect();
    let first_sorted = lower(sort_columns(table)[0]);
    let rank = |index: &Index| {
        let columns = index.columns();
        let leading = columns.iter().take_while(|column| deciding.contains(column)).count();
        (leading, columns.get(leading) == Some(&first_sorted))
    };
    let usable = indexes.iter().filter(|index| !index.partial && !index.fulltext && rank(index).0 > 0);
    usable.max_by_key(|index| rank(index))
}

/// Returns whether an index can find the pending rows. The answer only paces the polls, so any partial index counts.
pub(super) fn has_pending_index(table: &SourceTable, indexes: &[Index]) -> bool {
    pending_index(table, indexes).is_some() || indexes.iter().any(|index| index.partial)
}
