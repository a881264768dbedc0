//! A source table as the database defines it, and the statements for it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use consign_core::internal::source::{Cursor, OrderKey, RowKey, Sequence, Table};
use consign_core::json::Json;

use super::columns::{Columns, unfit};
use super::expression::{self, UNEVALUATED};
use super::fragments::{CURSOR_PARTS, Fragments, sort_columns};
use super::key::{ID_PARTS, KeyFormat, bind_text};
use super::row::{Field, Found, Origin, text_fields};
use super::sent_index::position_column;
use super::table::SourceTable;
use crate::driver::dialect::Dialect;
use crate::driver::session::{Query, Session, query};
use crate::driver::unit::UnitError;
use crate::sql::{self, File};
use crate::statement::flag::{Flag, enabled_flags};
use crate::statement::rendered::Sql;
use crate::statement::{Rendering, padded};
use crate::table::introspection::{ColumnKind, Index, catalog};
use crate::table::mapping::{Identifier, Names};

/// Maximum number of rows that one statement lists.
pub(super) const ROWS_MAX: usize = 512;
/// The same for sent rows, if the list is bound as one array and the server looks each row up by itself.
const ARRAY_ROWS_MAX: usize = 2048;

/// How a source table is read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) payload_bytes_max: u64,
    pub(super) is_ordered: bool,
    /// False for a survey, which runs before consign's own tables exist.
    pub(super) is_migrated: bool,
}

/// An introspected source table.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) dialect: Dialect,
    /// The server's name for the table, under which consign's own tables record it.
    pub(super) name: String,
    pub(super) table: SourceTable,
    pub(super) columns: Columns,
    pub(super) key: KeyFormat,
    /// False if the table's key has further columns, as that of a partitioned table has.
    pub(super) has_unique_id: bool,
    pub(super) reading: Reading,
    /// The column by which continuous verification reads the sent rows.
    pub(super) position: Option<Identifier>,
    /// Whether `source_read.sql` returns the columns `sequence_text` and `copy_failed`.
    pub(super) reads_sequence: bool,
    pub(super) reads_copy_failed: bool,
    /// The fields that are read as text, in the order of the result.
    pub(super) fields: Vec<(Field, Origin)>,
    /// The columns from which the SQL expressions compute.
    pub(super) inputs: Vec<Identifier>,
    pub(super) names: Names,
    /// The flags that are set in every statement on this table.
    flags: Vec<Flag>,
    /// The statements that were rendered so far, by file and further flags.
    statements: Mutex<HashMap<(&'static str, Vec<String>), Sql>>,
}

impl Layout {
    pub(super) async fn read(
        session: &mut Session<'_>,
        table: SourceTable,
        reading: Reading,
    ) -> Result<Self, UnitError> {
        let dialect = session.dialect();
        table.validate().map_err(|invalid| unfit(&table, format!("has an invalid setting: {invalid}")))?;
        if reading.is_ordered && !table.has_order() {
            return Err(unfit(&table, "needs the columns sequence and aggregate_id for ordered mode").into());
        }
        let actual = session.columns(&table.table).await?;
        if actual.is_empty() {
            return Err(unfit(&table, "does not exist: create it, or correct its name in the config").into());
        }
        let columns = Columns::find(dialect, &table, &actual)?;
        let indexes = session.indexes(&table.table).await?;
        check_key(dialect, &table, &columns, &indexes)?;
        let key = KeyFormat::new(dialect, &table, &columns)?;
        let name = catalog::server_name(session, &table.table).await?.to_string();
        let fields = text_fields(&table);

        let id = &columns[&table.event_id];
        let mut names = Names::from([("append_only_table", table.table.clone())]);
        let mut flags = table_flags(dialect, &table, &columns, &key, reading);
        for (standard, actual) in [
            ("id_character_set", id.character_set.as_ref()),
            ("id_collation", id.collation.as_ref()),
            ("key_index", key_index(&table, &indexes).map(|index| &index.name)),
            ("pending_index", pending_index(&table, &indexes).map(|index| &index.name)),
        ] {
            // An index whose name cannot be quoted is not forced.
            if let Some(Ok(actual)) = actual.map(|actual| Identifier::table(&format!("`{actual}`"))) {
                names.insert(standard, actual);
            }
        }
        for (flag, standard) in [(Flag::KEY_INDEX, "key_index"), (Flag::PENDING_INDEX, "pending_index")] {
            flags.extend(names.get(standard).map(|_| flag));
        }
        let on_update = if table.keeps_rows() {
            catalog::automatic_columns(session, &table.table).await?.on_update
        } else {
            Vec::new()
        };
        let payload_needs_cast = expression::prepare(session, &table, &mut names).await?;
        let inputs = expression::input_columns(&table, &actual, &on_update);
        let fragments =
            Fragments { table: &table, columns: &columns, on_update: &on_update, payload_needs_cast };
        let position = position_column(&table, &columns, &indexes);
        let of_position = position.iter().flat_map(|name| fragments.position_fragments(name));
        for (fragment, text) in fragments.write(&fields, &inputs).into_iter().chain(of_position) {
            names.define(fragment, text);
        }
        // A validated name contains no quote.
        names.define("source_name", format!("'{name}'"));
        let has_unique_id = has_unique_id(dialect, &table, &columns, &indexes);
        if !has_unique_id && !flags.contains(&Flag::SQL_CHECKSUM) {
            // Only the checksum keeps a write away from an unsent row with the same id.
            let problem = format!(
                "can have several rows with the same {}: name all columns of its primary key in columns.event_id",
                table.event_id
            );
            return Err(unfit(&table, problem).into());
        }
        Ok(Self {
            reads_sequence: flags.contains(&Flag::SEQUENCE),
            reads_copy_failed: flags.contains(&Flag::COPIES),
            dialect,
            name,
            table,
            columns,
            key,
            has_unique_id,
            reading,
            position,
            fields,
            inputs,
            names,
            flags,
            statements: Mutex::default(),
        })
    }

    pub(super) fn has_flag(&self, flag: Flag) -> bool {
        self.flags.contains(&flag)
    }

    /// Returns false if a fragment such as `set_failed` is empty, because the table has no column to write.
    pub(super) fn has_assignments(&self, fragment: &str) -> bool {
        self.names.fragment(fragment).is_some_and(|text| !text.is_empty())
    }

    /// Returns whether a row is marked as failed when its event becomes a dead letter.
    pub(super) fn has_failed_marker(&self) -> bool {
        self.has_flag(Flag::RESETTABLE)
    }

    pub(super) fn sequence(&self) -> Sequence {
        match &self.table.sequence {
            None => Sequence::Absent,
            Some(name) if self.columns[name].numbered => Sequence::Serial,
            Some(_) => Sequence::PerAggregate,
        }
    }

    /// Returns the facts on which the leader's decisions depend.
    pub(super) fn facts(&self, labels_publications: bool) -> Table {
        Table {
            sequence: match self.sequence() {
                // A row can reach its minimum age behind the cursor, which a horizon does not prevent.
                Sequence::Serial if !self.table.min_age.is_zero() => Sequence::PerAggregate,
                sequence => sequence,
            },
            keeps_rows: self.table.keeps_rows(),
            has_failed_marker: self.has_failed_marker(),
            has_unique_id: self.has_unique_id,
            has_schedule: self.table.has_due_times(),
            takes_receipts: self.dialect.receipts && !self.table.keeps_rows(),
            labels_publications,
        }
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
        let stored = self.fields.iter().filter_map(|(_, origin)| origin.column());
        let checked = stored.chain(&self.inputs).collect();
        render(&self.dialect.rendering().names(&self.names).present(&present).list("column", checked))
    }

    /// Begins a statement with these template flags.
    pub(super) fn query(&self, file: File, flags: &[(Flag, bool)]) -> Query {
        query(&self.render(file, flags))
            .set("outbox", &self.name)
            .set("bytes_max", self.bytes_max())
            .set("cut", self.bytes_max() + 1)
    }

    /// Returns the flag of `source_read.sql` that takes payloads without measuring them. SQLite measures cheaply,
    /// and its checksum depends on how a payload is read.
    pub(super) fn unmeasured_flag(&self) -> (Flag, bool) {
        (Flag::UNMEASURED, !self.dialect.locks_all && !self.has_flag(Flag::COMPUTED))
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

    fn bytes_max(&self) -> u64 {
        self.reading.payload_bytes_max.min(i32::MAX as u64 - 1)
    }

    /// Pads a list that is not empty, so that its statement runs once and has few prepared forms.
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

    /// Sets the parameter of `@is_not_held`.
    pub(super) fn bind_excluded(&self, statement: Query, ids: &[Arc<str>]) -> Query {
        statement.cases("held", self.pad_list(ids).map(|id| self.key.bind(id)))
    }

    /// Sets the list that `@order_key` is compared with.
    pub(super) fn bind_aggregates(&self, statement: Query, aggregates: &[OrderKey]) -> Query {
        statement.cases("aggregates", self.pad_list(aggregates).map(|aggregate| aggregate.to_vec()))
    }

    /// Sets the parameters of `@is_after`.
    pub(super) fn bind_cursor(&self, statement: Query, cursor: &Cursor) -> Query {
        let sequence = self.table.sequence.as_ref().filter(|_| self.has_flag(Flag::SEQUENCE));
        let sequence = sequence.map(|name| bind_text(cursor.sequence.clone(), self.columns[name].kind));
        let values = sequence.into_iter().chain(self.key.bind_parts(&cursor.id));
        CURSOR_PARTS
            .into_iter()
            .zip(values)
            .fold(statement, |statement, (name, value)| statement.set(name, value))
    }

    /// Begins the DELETE of some rows. MySQL gets them as JSON.
    pub(super) fn delete(&self, rows: &[RowKey], fenced: bool) -> Query {
        let checked = self.has_flag(Flag::SQL_CHECKSUM) && rows.iter().any(|row| row.checksum != 0);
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

    /// Reads unsent rows with their payloads, in the given order. Leaves out those that are gone, are no longer
    /// pending, or have another checksum.
    pub(super) async fn fetch(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
    ) -> Result<Vec<Found>, UnitError> {
        self.fetch_with_flags(session, rows, &[]).await
    }

    /// Like [`Self::fetch`], with the flags of `source_read_listed.sql`.
    pub(super) async fn fetch_with_flags(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
        flags: &[(Flag, bool)],
    ) -> Result<Vec<Found>, UnitError> {
        let found = self.select(session, rows, flags).await?.into_iter();
        let mut found: HashMap<_, _> =
            found.map(|row| ((row.key.id.clone(), row.key.checksum), row)).collect();
        let unchanged =
            |key: &RowKey| Some(Found { key: key.clone(), ..found.remove(&(key.id.clone(), key.checksum))? });
        Ok(rows.iter().filter_map(unchanged).collect())
    }

    /// Reads the rows with these ids, whatever their checksums.
    pub(super) async fn select(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
        flags: &[(Flag, bool)],
    ) -> Result<Vec<Found>, UnitError> {
        let mut found = Vec::new();
        for rows in rows.chunks(ROWS_MAX) {
            let take = &mut |row| self.decode_row(&row).map(|row| found.push(row));
            self.list_query(sql::SOURCE_READ_LISTED, rows, flags).each(session, take).await?;
        }
        Ok(found)
    }

    /// Leaves out the rows whose content has changed, unless the write that follows compares checksums itself.
    /// The transaction of such a database locks all rows.
    pub(super) async fn unchanged(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
    ) -> Result<Vec<RowKey>, UnitError> {
        if self.has_flag(Flag::SQL_CHECKSUM) {
            return Ok(rows.to_vec());
        }
        let found = self.fetch_with_flags(session, rows, &[(Flag::ANY_STATE, true), UNEVALUATED]).await?;
        Ok(found.into_iter().map(|row| row.key).collect())
    }
}

/// Returns the template flags that depend only on the settings and on the types of columns.
fn table_flags(
    dialect: Dialect,
    table: &SourceTable,
    columns: &Columns,
    key: &KeyFormat,
    reading: Reading,
) -> Vec<Flag> {
    let has_sequence = sort_columns(table).len() > table.id_columns().count();
    let has_copies = table.keeps_rows() && reading.is_migrated;
    let flags = [
        (Flag::JSON, table.column("payload").is_some_and(|name| columns[name].kind == ColumnKind::Json)),
        (Flag::EXPRESSIONS, table.has_expressions()),
        (Flag::COMPUTED, table.expression("payload").is_some()),
        (Flag::CREATED_AT, table.created_at.is_some()),
        (Flag::AVAILABLE_AT, table.has_due_times()),
        (Flag::SEQUENCE, has_sequence),
        (Flag::COMPOSITE, key.is_composite()),
        (Flag::MARKED, !table.is_append_only()),
        (Flag::KEPT, table.keeps_rows()),
        (Flag::COPIES, has_copies),
        (Flag::RESETTABLE, has_copies && !table.failed.is_empty()),
        (Flag::ORDERED, reading.is_ordered),
        (
            Flag::PAGED,
            dialect.sorts_payloads && (has_sequence || key.is_composite() || !table.is_append_only()),
        ),
        (Flag::RECEIPTS, dialect.receipts && !table.keeps_rows()),
        (Flag::SQL_CHECKSUM, dialect.computes_checksums),
    ];
    let set = flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag));
    set.chain(key.ids.kind().flag()).collect()
}

fn lower(name: &Identifier) -> String {
    name.as_str().to_ascii_lowercase()
}

/// Requires that the id is part of a key. The key of a partitioned table has further columns.
fn check_key(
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

fn has_unique_id(dialect: Dialect, table: &SourceTable, columns: &Columns, indexes: &[Index]) -> bool {
    let ids: Vec<String> = table.id_columns().map(lower).collect();
    let is_key =
        |index: &Index| index.unique && !index.partial && index.columns().iter().all(|it| ids.contains(it));
    dialect.numbered_is_unique && columns[&table.event_id].numbered || indexes.iter().any(is_key)
}

/// Returns the best index for finding rows by their ids.
fn key_index<'i>(table: &SourceTable, indexes: &'i [Index]) -> Option<&'i Index> {
    let ids: Vec<String> = table.id_columns().map(lower).collect();
    let leading = |index: &Index| index.columns().iter().take_while(|column| ids.contains(column)).count();
    let usable = indexes.iter().filter(|index| !index.partial && !index.fulltext && leading(index) > 0);
    usable.max_by_key(|index| (leading(index), index.unique, index.name == "PRIMARY"))
}

/// Returns the best index that begins with a column that decides whether a row is pending.
fn pending_index<'i>(table: &SourceTable, indexes: &'i [Index]) -> Option<&'i Index> {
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
