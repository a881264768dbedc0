//! Checks the key of a source table, and chooses the indexes that its statements should use.
//!
//! `layout.rs` calls these functions when it inspects the table. consign cannot add indexes to an application's
//! table, so it picks two of the existing ones for index hints: the *key index* finds a row by its id, and the
//! *pending index* finds the unsent rows. A column is `numbered` if the database assigns its values, as with
//! auto-increment.

use super::columns::{Columns, unfit};
use super::filter::row_filters;
use super::fragments::{sole_sent_marker, sort_columns};
use super::table::SourceTable;
use crate::driver::dialect::Dialect;
use crate::driver::unit::UnitError;
use crate::table::introspection::Index;
use crate::table::mapping::Identifier;

/// What the indexes of a table can find.
#[derive(Clone, Copy, Debug)]
pub(super) struct Indexed {
    pub(super) pending_rows: bool,
    /// All rows that are not sent, whatever their state.
    pub(super) unsent_rows: bool,
    /// Whether the only indexes in the order of a read also have the sent rows.
    pub(super) sorts_only_with_sent_rows: bool,
}

impl Indexed {
    pub(super) fn of(dialect: Dialect, table: &SourceTable, columns: &Columns, indexes: &[Index]) -> Self {
        Self {
            pending_rows: has_pending_index(table, indexes),
            unsent_rows: has_unsent_index(table, indexes),
            sorts_only_with_sent_rows: sorts_only_with_sent_rows(dialect, table, columns, indexes),
        }
    }
}

/// Spells a column's name as [`Index::columns`] does.
fn lower(name: &Identifier) -> String {
    name.as_str().to_ascii_lowercase()
}

/// Fails unless the id is numbered, or is NOT NULL and part of a unique key. That key may have further columns, as
/// in a partitioned table, so ids can still repeat; see [`has_unique_id`].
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
    // SQLite reports even a primary key as nullable, so it is exempt from this condition.
    let is_not_null = !id.nullable || dialect.has_loose_types();
    if id.numbered || is_not_null && indexes.iter().any(is_key) {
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

/// Returns the index that begins with the most id columns. Ties go to a unique index, and then to the primary key.
pub(super) fn key_index<'i>(table: &SourceTable, indexes: &'i [Index]) -> Option<&'i Index> {
    let ids: Vec<String> = table.id_columns().map(lower).collect();
    let leading = |index: &Index| index.columns().iter().take_while(|column| ids.contains(column)).count();
    let usable = indexes.iter().filter(|index| !index.partial && !index.fulltext && leading(index) > 0);
    usable.max_by_key(|index| (leading(index), index.unique, index.name == "PRIMARY"))
}

/// Returns the index that begins with the most columns of the config's `pending`. Ties go to an index whose next
/// column is the one by which rows are read, because that can save a sort.
pub(super) fn pending_index<'i>(table: &SourceTable, indexes: &'i [Index]) -> Option<&'i Index> {
    let pending_columns: Vec<String> = table.pending.iter().map(|(name, _)| lower(name)).collect();
    let first_sorted = lower(sort_columns(table)[0]);
    let rank = |index: &Index| {
        let columns = index.columns();
        let leading = columns.iter().take_while(|column| pending_columns.contains(column)).count();
        (leading, columns.get(leading) == Some(&first_sorted))
    };
    let usable = indexes.iter().filter(|index| !index.partial && !index.fulltext && rank(index).0 > 0);
    usable.max_by_key(|index| rank(index))
}

/// Returns whether an index can find the pending rows. No event depends on the answer, so any partial index counts.
fn has_pending_index(table: &SourceTable, indexes: &[Index]) -> bool {
    pending_index(table, indexes).is_some() || indexes.iter().any(|index| index.partial)
}

/// Returns whether an index can serve `@may_be_unsent`: only filters precede the sent marker in it.
fn has_unsent_index(table: &SourceTable, indexes: &[Index]) -> bool {
    let Some((marker, _)) = sole_sent_marker(table) else { return false };
    let filters: Vec<String> = row_filters(table).iter().map(|(name, _)| lower(name)).collect();
    let mut usable = indexes.iter().filter(|index| !index.partial && !index.fulltext);
    usable.any(|index| first_column_after(index, &filters) == Some(lower(marker)))
}

/// Returns whether an index has all rows in the order of a read, and none has only the pending rows in that order.
fn sorts_only_with_sent_rows(
    dialect: Dialect,
    table: &SourceTable,
    columns: &Columns,
    indexes: &[Index],
) -> bool {
    let sorted = sort_columns(table)[0];
    let pending_columns: Vec<String> = table.pending.iter().map(|(name, _)| lower(name)).collect();
    // SQLite lists no index for a numbered primary key, and appends that key to every other index.
    let is_row_id = dialect.has_loose_types() && columns[sorted].numbered;

    let is_sorted = |index: &&Index| {
        first_column_after(index, &pending_columns).map_or(is_row_id, |column| column == lower(sorted))
    };
    let has_sent_rows = |index: &&Index| !index.partial && index.columns().first() == Some(&lower(sorted));
    let in_order: Vec<&Index> = indexes.iter().filter(is_sorted).collect();
    (is_row_id || !in_order.is_empty()) && in_order.iter().all(has_sent_rows)
}

/// Returns whether an index has `column` directly after columns of the config's `pending`.
pub(super) fn follows_marker(table: &SourceTable, column: &Identifier, indexes: &[Index]) -> bool {
    let column = lower(column);
    let markers: Vec<String> =
        table.pending.iter().map(|(name, _)| lower(name)).filter(|name| *name != column).collect();
    let mut usable =
        indexes.iter().filter(|index| !index.partial && index.columns().first() != Some(&column));
    usable.any(|index| first_column_after(index, &markers).as_ref() == Some(&column))
}

fn first_column_after(index: &Index, skipped: &[String]) -> Option<String> {
    index.columns().into_iter().find(|column| !skipped.contains(column))
}
