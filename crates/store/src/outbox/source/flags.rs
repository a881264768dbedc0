//! Chooses which optional lines of SQL apply to a *source table*, an application's own outbox table.
//!
//! Source tables differ in their columns and indexes, so the statements in `sql/source/` are templates. A line such
//! as `-- ? ordered: @order_key AS order_key,` becomes SQL only if `Flag::ORDERED` is set, and `!ordered` would
//! mean the opposite. To see what a flag changes, search the SQL files, also those of the drivers, for its name in
//! lower case. The build script generates the constants from those files.
//!
//! `Layout::read` calls [`table_flags`] whenever it inspects the table. A caller adds the flags that concern only
//! its own statement.

use super::columns::Columns;
use super::fragments::sort_columns;
use super::key::KeyFormat;
use super::layout::ReadOptions;
use super::table::SourceTable;
use crate::driver::dialect::Dialect;
use crate::flag::Flag;
use crate::table::introspection::ColumnKind;
use crate::table::mapping::Names;

/// Returns the flags that are set in every statement on the table.
///
/// `table` is the config, `columns` has the database's definitions of the configured columns, and `key` is the
/// format of the ids. `names` has the indexes that `indexes.rs` has chosen.
pub(super) fn table_flags(
    dialect: Dialect,
    table: &SourceTable,
    columns: &Columns,
    key: &KeyFormat,
    names: &Names,
    options: ReadOptions,
) -> Vec<Flag> {
    let sorts_by_sequence = sort_columns(table).len() > table.id_columns().count();
    // Copies are listed in `consign_copy`, which exists only after `consign migrate`.
    let may_have_copies = table.keeps_rows() && options.is_migrated;
    // Only a read of all rows by a single id column can count on the order of the table's key.
    let may_need_sort = sorts_by_sequence || key.is_composite() || !table.is_append_only();

    let flags = [
        // The payload is a column with a JSON type.
        (Flag::JSON, table.column("payload").is_some_and(|name| columns[name].kind == ColumnKind::Json)),
        // An SQL expression from the config computes some part of the event, such as a header.
        (Flag::EXPRESSIONS, table.has_expressions()),
        // Such an expression computes the payload.
        (Flag::COMPUTED, table.expression("payload").is_some()),
        (Flag::CREATED_AT, table.created_at.is_some()),
        // A pending row may not be due yet, because it has a scheduled time or the config sets a minimum age.
        (Flag::AVAILABLE_AT, table.has_due_times()),
        // Rows are read in the order of the column `sequence`, which is not the id column itself.
        (Flag::SEQUENCE, sorts_by_sequence),
        // The id consists of several columns.
        (Flag::COMPOSITE, key.is_composite()),
        // A condition such as `status = 'new'` selects the pending rows. Otherwise every row is pending.
        (Flag::MARKED, !table.is_append_only()),
        // The relay updates a sent row instead of deleting it. This implies `MARKED`.
        (Flag::KEPT, table.keeps_rows()),
        // A row that fails stays in this table, while a *copy* of it is retried from the retry table (`copies.rs`).
        (Flag::COPIES, may_have_copies),
        // If a copy becomes a dead letter, its row gets the config's `failed` values. The application can then
        // reset the row to pending, to have it published again.
        (Flag::RESETTABLE, may_have_copies && !table.failed.is_empty()),
        // The relay runs in ordered mode, so a read also returns the key that groups rows by aggregate.
        (Flag::ORDERED, options.is_ordered),
        // A read first sorts and limits only the keys, and then joins their rows. This database would otherwise
        // sort whole payloads, and fail on large ones.
        (Flag::PAGED, dialect.sorts_payloads && may_need_sort),
        // Deleting is slow in this database. During a backlog, the leader lists sent rows in a *receipt*, a row of
        // `consign_receipt`, and deletes them later (`writes.rs`).
        (Flag::RECEIPTS, dialect.receipts && !table.keeps_rows()),
        // The database, and not the relay, computes the checksum that shows whether a row has changed since its read.
        (Flag::SQL_CHECKSUM, dialect.computes_checksums),
        // The table has an index on the id, or one that finds the pending rows. An index hint can then name it.
        (Flag::KEY_INDEX, names.get("key_index").is_some()),
        (Flag::PENDING_INDEX, names.get("pending_index").is_some()),
    ];

    let enabled = flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag));
    // The type of the id column may add a flag, such as `Flag::ID_UUID`.
    enabled.chain(key.ids.kind().flag()).collect()
}
