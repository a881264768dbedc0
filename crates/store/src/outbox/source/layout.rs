//! Inspects a *source table*, an application's own outbox table, and checks that consign can publish it.
//!
//! The config ([`SourceTable`]) names the table's columns, and the database knows their types and indexes. A [`Layout`]
//! combines the two. It is cached until a statement fails, and `statements.rs` builds the table's statements from it.
//!
//! Those statements are templates in `sql/source/`. The layout has the three things that fit a template to one table:
//!
//! | Kind | In a template | Becomes, for example |
//! |---|---|---|
//! | a *name* | `"key_index"` | `"orders_outbox_pkey"` |
//! | a *fragment* | `@is_pending` | `"status" = 'new'` |
//! | a *flag* | `-- ? kept: …` | a line that only a table which keeps its sent rows gets |

use consign_core::source::{Sequence, Table};

use super::columns::{Columns, unfit};
use super::expression;
use super::flags::table_flags;
use super::fragments::Fragments;
use super::indexes::{self, Indexed};
use super::key::KeyFormat;
use super::row::{Field, FieldOrigin, text_fields};
use super::sent_index::position_column;
use super::statements::StatementCache;
use super::table::SourceTable;
use crate::driver::catalog;
use crate::driver::dialect::Dialect;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::table::introspection::{Column, Index};
use crate::table::mapping::{Identifier, Names};

/// The relay's settings that affect the statements.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadOptions {
    /// The size of the largest payload that may be published.
    pub(super) payload_bytes_max: u64,
    /// Whether the relay runs in ordered mode, which needs each row's aggregate.
    pub(super) is_ordered: bool,
    /// Whether statements may use consign's own tables. `consign init` reads the table before those exist.
    pub(super) is_migrated: bool,
}

/// A source table as the config and the database describe it.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) dialect: Dialect,
    /// The table's config.
    pub(super) table: SourceTable,
    pub(super) options: ReadOptions,

    /// The server's name for the table, under which consign's own tables record it.
    pub(super) name: String,
    /// The definitions of the columns that the config names.
    pub(super) columns: Columns,
    /// Converts between an event id and the values of the id columns.
    pub(super) key: KeyFormat,
    /// False if the table's key has more columns than the id, as that of a partitioned table has.
    pub(super) has_unique_id: bool,
    pub(super) indexed: Indexed,
    /// The column in whose order sent rows are read, to verify that they reached their consumers.
    pub(super) verification_column: Option<Identifier>,
    /// The parts of an event that a read returns as text, such as its type, and where each comes from.
    pub(super) text_fields: Vec<(Field, FieldOrigin)>,
    /// The config can compute a part of an event with an SQL expression. These are the columns that expressions read.
    pub(super) expression_inputs: Vec<Identifier>,

    /// The names and fragments for the templates.
    pub(super) names: Names,
    /// The flags that are set in every template.
    pub(super) flags: Vec<Flag>,
    pub(super) statements: StatementCache,
}

impl Layout {
    /// Reads the table's definition. Fails with a schema error if the table does not suit its config.
    pub(super) async fn read(
        session: &mut Session<'_>,
        table: SourceTable,
        options: ReadOptions,
    ) -> Result<Self, UnitError> {
        let dialect = session.dialect();
        check_config(&table, options)?;
        let all_columns = session.columns(&table.table).await?;
        if all_columns.is_empty() {
            return Err(unfit(&table, "does not exist: create it, or correct its name in the config").into());
        }
        let columns = Columns::find(dialect, &table, &all_columns)?;
        let indexes = session.indexes(&table.table).await?;
        indexes::check_key(dialect, &table, &columns, &indexes)?;
        let key = KeyFormat::new(dialect, &table, &columns)?;
        let name = catalog::server_name(session, &table.table).await?.to_string();
        let auto_updated = read_auto_updated_columns(session, &table).await?;
        let mut names = template_names(&table, &columns[&table.event_id], &indexes);
        // The database checks the config's SQL expressions, which also shows whether the payload's one returns text.
        let payload_needs_cast = expression::prepare(session, &table, &mut names).await?;

        let mut layout = Self {
            has_unique_id: indexes::has_unique_id(dialect, &table, &columns, &indexes),
            indexed: Indexed::of(dialect, &table, &columns, &indexes),
            verification_column: position_column(&table, &columns, &indexes),
            text_fields: text_fields(&table),
            expression_inputs: expression::input_columns(&table, &all_columns, &auto_updated),
            flags: table_flags(dialect, &table, &columns, &key, &names, options),
            statements: StatementCache::default(),
            dialect,
            table,
            options,
            name,
            columns,
            key,
            names,
        };
        if let Some(column) = &layout.verification_column
            && indexes::follows_marker(&layout.table, column, &indexes)
        {
            layout.flags.push(Flag::MARKER_FIRST);
        }
        layout.check_rows_are_distinguishable()?;
        layout.define_fragments(&auto_updated, payload_needs_cast);
        Ok(layout)
    }

    /// If two rows can share an id, only a checksum of their content keeps the write for a sent row away from an unsent
    /// one. The database must then be able to compute that checksum.
    fn check_rows_are_distinguishable(&self) -> Result<(), UnitError> {
        if self.has_unique_id || self.dialect.computes_checksums {
            return Ok(());
        }
        let problem = format!(
            "can have several rows with the same {}: name all columns of its primary key in columns.event_id",
            self.table.event_id
        );
        Err(unfit(&self.table, problem).into())
    }

    fn define_fragments(&mut self, auto_updated: &[String], payload_needs_cast: bool) {
        let writer = Fragments {
            table: &self.table,
            columns: &self.columns,
            on_update: auto_updated,
            payload_needs_cast,
        };
        for (fragment, sql) in writer.write(&self.text_fields, &self.expression_inputs) {
            self.names.define(fragment, sql);
        }
        if let Some(column) = &self.verification_column {
            for (fragment, sql) in writer.position_fragments(column) {
                self.names.define(fragment, sql);
            }
        }
        // The name is safe in a string literal, because a validated name contains no quote.
        self.names.define("source_name", format!("'{}'", self.name));
    }

    pub(super) fn has_flag(&self, flag: Flag) -> bool {
        self.flags.contains(&flag)
    }

    /// Returns whether a dead letter's row is marked as failed, from which the application can reset it to pending.
    pub(super) fn has_failed_marker(&self) -> bool {
        self.has_flag(Flag::RESETTABLE)
    }

    /// Returns the kind of column that orders the rows: none, an auto-increment column, or another, such as a time.
    pub(super) fn sequence(&self) -> Sequence {
        match &self.table.sequence {
            None => Sequence::Absent,
            Some(name) if self.columns[name].numbered => Sequence::Serial,
            Some(_) => Sequence::PerAggregate,
        }
    }

    /// Describes the table for the state machine in `consign_core` that plans its reads and writes.
    /// `labels_publications` says whether events need a header by which their broker drops duplicates.
    pub(super) fn facts(&self, labels_publications: bool) -> Table {
        let sequence = match self.sequence() {
            // `Serial` promises that a scan sees the rows in order. With a minimum age, a scan may step over a row
            // that is still too young, and then read a later one.
            Sequence::Serial if !self.table.min_age.is_zero() => Sequence::PerAggregate,
            sequence => sequence,
        };
        Table {
            sequence,
            keeps_rows: self.table.keeps_rows(),
            has_failed_marker: self.has_failed_marker(),
            has_unique_id: self.has_unique_id,
            has_schedule: self.table.has_due_times(),
            has_pending_index: self.indexed.pending_rows,
            // Where deleting is slow, sent rows are listed in a *receipt* and deleted later.
            takes_receipts: self.has_flag(Flag::RECEIPTS),
            labels_publications,
        }
    }
}

fn check_config(table: &SourceTable, options: ReadOptions) -> Result<(), UnitError> {
    table.validate().map_err(|invalid| unfit(table, format!("has an invalid setting: {invalid}")))?;
    if options.is_ordered && !table.has_order() {
        return Err(unfit(table, "needs the columns sequence and aggregate_id for ordered mode").into());
    }
    Ok(())
}

/// Returns the columns that the database changes whenever the relay updates a row, as with `ON UPDATE NOW()`.
async fn read_auto_updated_columns(
    session: &mut Session<'_>,
    table: &SourceTable,
) -> Result<Vec<String>, UnitError> {
    if !table.keeps_rows() {
        // The relay only deletes such rows.
        return Ok(Vec::new());
    }
    Ok(catalog::automatic_columns(session, &table.table).await?.on_update)
}

/// Returns the table's actual names for the placeholders in the templates. `id` is the column of the event id.
fn template_names(table: &SourceTable, id: &Column, indexes: &[Index]) -> Names {
    let mut names = Names::from([("configured_source_table", table.table.clone())]);
    for (placeholder, name) in [
        ("id_character_set", id.character_set.as_ref()),
        ("id_collation", id.collation.as_ref()),
        ("key_index", indexes::key_index(table, indexes).map(|index| &index.name)),
        ("pending_index", indexes::pending_index(table, indexes).map(|index| &index.name)),
    ] {
        // The backticks make the parser take the name as it is. If it still rejects the name of an index, statements
        // run without a hint for that index.
        if let Some(name) = name
            && let Ok(identifier) = Identifier::table(&format!("`{name}`"))
        {
            names.insert(placeholder, identifier);
        }
    }
    names
}
