//! Judges the column that orders the rows of a source table. `consign init` chooses the column by these rules, and
//! `consign doctor` checks the choice.
//!
//! That column is the config's `columns.sequence`. Order matters only among the events of one *key*, the
//! aggregate id.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::Database;
use crate::outbox::source::SourceTable;
use crate::table::introspection::{Column, ColumnKind};
use crate::table::mapping::Identifier;

/// The usual names of a counter that the application fills, in lower case and without separators.
const COUNTER_NAMES: [&str; 4] = ["sequence", "sequencenumber", "seq", "position"];

/// Returns the best column that gives each key's events an exact order: an auto-increment column, a counter with
/// a usual name, or else `version`, the version of the aggregate.
///
/// A version is the last choice. Sorted by it, a backlog yields the first events of all aggregates before any
/// second one.
pub fn exact_sequence<'c>(columns: &[&'c Column], version: Option<&'c Column>) -> Option<&'c Column> {
    let is_number = |column: &&Column| column.kind == ColumnKind::Integer && !column.nullable;
    let numbered = columns.iter().copied().find(|column| column.numbered);
    let counter =
        COUNTER_NAMES.into_iter().find_map(|name| find_by_plain_name(columns, name).filter(is_number));
    numbered.or(counter).or(version.filter(is_number))
}

/// Reports whether `columns.sequence` gives a reliable order. A table without a sequence has no finding.
pub async fn sequence_finding(
    database: &Database,
    table: &SourceTable,
) -> Result<Option<Finding>, StoreError> {
    let Some(name) = &table.sequence else { return Ok(None) };
    let described = database.table_columns(table.table.clone()).await?;
    let Some((sequence, is_unique)) = described.iter().find(|(column, _)| has_name(column, name)) else {
        return Ok(None);
    };
    let subject = format!("{}.{}", table.table, sequence.name);
    let Some(flaw) = find_flaw(table, sequence, *is_unique) else {
        let text = "the column defines the order of each key's events";
        let warning = unordered_numbering(database, table.table.clone(), sequence.clone()).await?;
        return Ok(Some(warning.unwrap_or_else(|| Finding::fine("outbox-order-sequence", subject, text))));
    };
    let others: Vec<&Column> =
        described.iter().map(|(column, _)| column).filter(|it| *it != sequence).collect();
    Ok(Some(Finding::warning("outbox-order-sequence", subject, flaw, suggest_fix(table, &others))))
}

/// Reports a column that the database numbers, but not in the order of the INSERTs.
async fn unordered_numbering(
    database: &Database,
    table: Identifier,
    column: Column,
) -> Result<Option<Finding>, StoreError> {
    database
        .read(move |session| async move { session.unordered_numbering(&table, &column).await }.boxed())
        .await
}

/// Returns why the column may put the events of a key in the wrong order.
fn find_flaw(table: &SourceTable, sequence: &Column, is_unique: bool) -> Option<String> {
    let has_role = |role: &Option<Identifier>| role.as_ref().is_some_and(|name| has_name(sequence, name));
    // `numbered` means auto-increment.
    if sequence.numbered {
        None
    } else if sequence.kind == ColumnKind::DateTime || has_role(&table.created_at) {
        Some(
            "the sequence is a time, so the events of a key can be published out of order: events of one transaction \
             can have the same time, clocks can differ, and PostgreSQL's now() is the start of the transaction, before \
             it waits for a lock"
                .into(),
        )
    } else if !matches!(sequence.kind, ColumnKind::Integer | ColumnKind::Decimal) {
        Some(format!(
            "the sequence has the type {}, which may not sort in the order in which the events were written",
            sequence.declared
        ))
    } else if has_role(&table.aggregate_version) && !has_key(table) {
        Some(
            "the sequence is the version of an aggregate, but columns.aggregate_id is not set, so events of \
              different aggregates are published out of order"
                .into(),
        )
    } else if sequence.nullable && !is_unique {
        // SQLite reports a primary key as nullable.
        Some("the sequence allows NULL, and rows without a sequence number have no defined order".into())
    } else {
        None
    }
}

/// Names a better column among `others`, if there is one.
fn suggest_fix(table: &SourceTable, others: &[&Column]) -> String {
    let version = match &table.aggregate_version {
        Some(name) => others.iter().copied().find(|column| has_name(column, name)),
        None => find_by_plain_name(others, "aggregateversion"),
    };
    match exact_sequence(others, version.filter(|_| has_key(table))) {
        Some(better) => format!(
            "while no event is pending, set columns.sequence = {:?} in [outbox.source], and index the pending rows by \
             that column",
            better.name
        ),
        None => "while no event is pending, add an auto-increment or identity column and map it to columns.sequence \
                 in [outbox.source]; or remove columns.sequence if consumers need no order"
            .into(),
    }
}

fn has_key(table: &SourceTable) -> bool {
    table.has_aggregate_id || table.expression("aggregate_id").is_some()
}

fn has_name(column: &Column, name: &Identifier) -> bool {
    column.name.eq_ignore_ascii_case(name.as_str())
}

/// Finds a column whose name is `plain`, apart from case and separators.
fn find_by_plain_name<'c>(columns: &[&'c Column], plain: &str) -> Option<&'c Column> {
    columns.iter().copied().find(|column| column.name.replace(['_', '-'], "").eq_ignore_ascii_case(plain))
}
