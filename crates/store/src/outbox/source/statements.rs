//! Builds the statements on a source table: renders a template of `sql/source/` with the table's [`Layout`], and binds
//! the parameters that several statements share. `@name` is a macro of those templates.
//!
//! A layout is the table's config together with its definition in the database; see `layout.rs`. A *flag* turns
//! optional lines of a template on; see `flags.rs`. `dialect.arrays` means that a list is bound as one array, as in
//! PostgreSQL. Elsewhere, each item is a parameter of its own.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use consign_core::json::Json;
use consign_core::source::{Cursor, OrderKey, RowKey};

use super::fragments::CURSOR_PARTS;
use super::key::{ID_PARTS, bind_text};
use super::layout::Layout;
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, query};
use crate::flag::{Flag, enabled_flags};
use crate::sql::{self, File};
use crate::statement::{Rendering, padded};

/// Maximum number of rows that one statement lists.
pub(super) const ROWS_MAX: usize = 512;
/// The same for sent rows, if the list is bound as one array and the server looks each row up by itself.
const ARRAY_ROWS_MAX: usize = 2048;

/// The statements that were rendered so far, by file and further flags.
pub(super) type StatementCache = Mutex<HashMap<(&'static str, Vec<String>), Sql>>;

impl Layout {
    /// Returns false if a fragment such as `set_failed` is empty, because the table has no column to write.
    pub(super) fn has_assignments(&self, fragment: &str) -> bool {
        self.names.fragment(fragment).is_some_and(|text| !text.is_empty())
    }

    /// Renders a statement with these template flags.
    pub(super) fn render(&self, file: File, flags: &[(Flag, bool)]) -> Sql {
        let mut statements = self.statements.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = statements.entry((file.0, enabled_flags(flags.iter().copied()).collect()));
        let sql = entry.or_insert_with_key(|(_, flags)| {
            self.with_rendering(flags, |rendering| Sql::rendered(self.dialect, rendering, file))
        });
        sql.clone()
    }

    /// Calls `render` with the table's names, fragments and flags, and with the further flags that are named.
    pub(super) fn with_rendering<T>(&self, flags: &[String], render: impl FnOnce(&Rendering<'_>) -> T) -> T {
        let present =
            self.flags.iter().map(|flag| flag.name().to_owned()).chain(flags.iter().cloned()).collect();
        let stored = self.text_fields.iter().filter_map(|(_, origin)| origin.column());
        let checksum_columns = stored.chain(&self.expression_inputs).collect();
        render(
            &self.dialect.rendering().names(&self.names).present(&present).list("column", checksum_columns),
        )
    }

    /// Begins a statement with these template flags. A payload is cut one byte beyond its limit, which shows that it
    /// is too large.
    pub(super) fn query(&self, file: File, flags: &[(Flag, bool)]) -> Query {
        query(&self.render(file, flags))
            .set("outbox", &self.name)
            .set("bytes_max", self.bytes_max())
            .set("cut", self.bytes_max() + 1)
    }

    /// Returns the flag for a search that must find the pending rows by their index, and not among the sent ones.
    pub(super) fn few_flag(&self) -> (Flag, bool) {
        (Flag::FEW, self.table.keeps_rows())
    }

    /// Returns the flag for a read that returns payloads without checking their size first; see `page.rs`. It is
    /// off for a computed payload, and for SQLite, where the check is cheap and the checksum depends on how a
    /// payload is read.
    pub(super) fn unmeasured_flag(&self) -> (Flag, bool) {
        (Flag::UNMEASURED, self.dialect.computes_checksums && !self.has_flag(Flag::COMPUTED))
    }

    /// Returns how many bytes of each payload a read with that flag takes; `None` if the flag is never set.
    pub(super) fn unmeasured_bytes(&self, wanted: usize) -> Option<usize> {
        let first_invalid = usize::try_from(self.bytes_max() + 1).unwrap_or(usize::MAX);
        self.unmeasured_flag().1.then_some(wanted.min(first_invalid))
    }

    /// Returns the maximum number of rows that one statement marks or deletes after they were sent.
    pub(super) fn sent_rows_max(&self) -> usize {
        // A settle's statement is planned with its lists as constants, so the server finds a checksum by hashing.
        if self.dialect.arrays && !self.key.is_composite() { ARRAY_ROWS_MAX } else { ROWS_MAX }
    }

    /// Returns the payload limit, capped so that one byte more still fits a 32-bit SQL integer.
    fn bytes_max(&self) -> u64 {
        self.options.payload_bytes_max.min(i32::MAX as u64 - 1)
    }

    /// Pads a list to one of a few lengths, because each number of parameters is another prepared statement. A list
    /// that is bound as one array stays as it is.
    pub(super) fn pad_list<'i, T>(&self, items: &'i [T]) -> impl Iterator<Item = &'i T> + use<'i, T> {
        let is_array = self.dialect.arrays && !self.key.is_composite();
        padded(items).take(if is_array { items.len() } else { usize::MAX })
    }

    /// Begins a statement on at least one row, and at most [`ROWS_MAX`] or [`Self::sent_rows_max`].
    pub(super) fn list_query(&self, file: File, rows: &[RowKey], flags: &[(Flag, bool)]) -> Query {
        let statement = self.query(file, &[&[(Flag::LISTED, true)], flags].concat());
        let statement = statement.cases("checksums", self.pad_list(rows).map(|row| row.checksum));
        if !self.key.is_composite() {
            return statement.cases("ids", self.pad_list(rows).map(|row| self.key.bind(&row.id)));
        }
        let parts: Vec<_> = self.pad_list(rows).map(|row| self.key.bind_parts(&row.id)).collect();
        self.table.id_columns().zip(ID_PARTS).enumerate().fold(statement, |statement, (place, (_, name))| {
            statement.cases(name, parts.iter().map(|row| row[place].clone()))
        })
    }

    /// Sets the ids that a read leaves out (`@is_not_held`), such as those of rows that are being published.
    pub(super) fn bind_excluded(&self, statement: Query, ids: &[Arc<str>]) -> Query {
        statement.cases("held", self.pad_list(ids).map(|id| self.key.bind(id)))
    }

    /// Sets the list that `@order_key` is compared with.
    pub(super) fn bind_aggregates(&self, statement: Query, aggregates: &[OrderKey]) -> Query {
        statement.cases("aggregates", self.pad_list(aggregates).map(|aggregate| aggregate.to_vec()))
    }

    /// Sets the row that `@is_after` compares with: its sequence, if rows are sorted by one, and then its id
    /// columns.
    pub(super) fn bind_cursor(&self, statement: Query, cursor: &Cursor) -> Query {
        let sequence = self.table.sequence.as_ref().filter(|_| self.has_flag(Flag::SEQUENCE));
        let sequence = sequence.map(|name| bind_text(cursor.sequence.clone(), self.columns[name].kind));
        let values = sequence.into_iter().chain(self.key.bind_parts(&cursor.id));
        CURSOR_PARTS
            .into_iter()
            .zip(values)
            .fold(statement, |statement, (name, value)| statement.set(name, value))
    }

    /// Begins the DELETE of some rows. MySQL gets them as JSON. A `fenced` DELETE requires the leader lease.
    pub(super) fn delete(&self, rows: &[RowKey], fenced: bool) -> Query {
        // A checksum of 0 means that the row needs no comparison; see `@source_checksum`.
        let checked = self.dialect.computes_checksums && rows.iter().any(|row| row.checksum != 0);
        let flags = [(Flag::CHECKED, checked), (Flag::FENCED, fenced)];
        let delete = self.list_query(sql::SOURCE_DELETE, rows, &flags);
        if self.dialect.arrays {
            return delete;
        }
        let pair = |row: &RowKey| {
            Some(Json::Array([self.key.row_key(&row.id)?, row.checksum.to_string()].map(Json::Text).into()))
        };
        delete.set("rows", Json::Array(rows.iter().filter_map(pair).collect()).canonical())
    }
}
