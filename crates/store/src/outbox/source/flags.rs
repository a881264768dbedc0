//! Chooses the template flags of a source table. A flag turns on the lines `-- ? flag: …` of the files in `sql/source/`.

use super::columns::Columns;
use super::fragments::sort_columns;
use super::key::KeyFormat;
use super::layout::ReadOptions;
use super::table::SourceTable;
use crate::driver::dialect::Dialect;
use crate::statement::flag::Flag;
use crate::table::introspection::ColumnKind;
use crate::table::mapping::Names;

/// Returns the flags that are set in every statement on the table.
pub(super) fn table_flags(
    dialect: Dialect,
    table: &SourceTable,
    columns: &Columns,
    key: &KeyFormat,
    names: &Names,
    options: ReadOptions,
) -> Vec<Flag> {
    let has_sequence = sort_columns(table).len() > table.id_columns().count();
    let has_copies = table.keeps_rows() && options.is_migrated;
    let flags = [
        // Where the parts of an event come from: columns, or SQL expressions in the config.
        (Flag::JSON, table.column("payload").is_some_and(|name| columns[name].kind == ColumnKind::Json)),
        (Flag::EXPRESSIONS, table.has_expressions()),
        (Flag::COMPUTED, table.expression("payload").is_some()),
        (Flag::CREATED_AT, table.created_at.is_some()),
        (Flag::AVAILABLE_AT, table.has_due_times()),
        // The rows are sorted by a column besides the id.
        (Flag::SEQUENCE, has_sequence),
        // The id consists of several columns.
        (Flag::COMPOSITE, key.is_composite()),
        // Not every row is pending.
        (Flag::MARKED, !table.is_append_only()),
        // Sent rows are marked instead of deleted.
        (Flag::KEPT, table.keeps_rows()),
        // A row may have a copy in the retry table.
        (Flag::COPIES, has_copies),
        // The row of a dead letter is marked as failed, and the application can make it pending again.
        (Flag::RESETTABLE, has_copies && !table.failed.is_empty()),
        (Flag::ORDERED, options.is_ordered),
        // A read sorts only the keys and then joins their rows, because the server fails to sort large payloads.
        (
            Flag::PAGED,
            dialect.sorts_payloads && (has_sequence || key.is_composite() || !table.is_append_only()),
        ),
        // Sent rows may be listed in a receipt, and deleted later.
        (Flag::RECEIPTS, dialect.receipts && !table.keeps_rows()),
        (Flag::SQL_CHECKSUM, dialect.computes_checksums),
        // Statements can name these indexes in hints.
        (Flag::KEY_INDEX, names.get("key_index").is_some()),
        (Flag::PENDING_INDEX, names.get("pending_index").is_some()),
    ];
    let set = flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag));
    set.chain(key.ids.kind().flag()).collect()
}
