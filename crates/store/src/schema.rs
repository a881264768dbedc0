//! Migrations: creates missing tables, and adds missing columns and indexes to existing ones.
//!
//! A migration compares the catalog with the tables that a [`Schema`] asks for, and renders a SQL file for
//! each difference. An `extend_*.sql` file has a conditional line for each column and index. It is rendered
//! with the set `present`: the names that need not be added, and any other template flags. The driver then
//! turns the statements into steps that run online where possible.

use std::collections::BTreeSet;

use consign_core::ports::StoreError;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::catalog;
use crate::driver::catalog::own_columns;
use crate::driver::database::{Backend, Database};
use crate::driver::dialect::Dialect;
use crate::driver::migration::{self, Features, Migration, Rebuilds};
use crate::driver::session::Session;
use crate::driver::unit::{UnitError, run_uncancelled};
use crate::findings::missing_columns_fix;
use crate::flag::{Flag, enabled_flags};
use crate::inbox::findings::{CONFLICT_ADDED, DEAD_DELIVERY_ADDED};
use crate::outbox::order::{index_flag, index_holds_type};
use crate::outbox::order_index::OrderIndex;
use crate::outbox::ordered::aggregate_index;
use crate::outbox::prepared::PADDING_COLUMN;
use crate::outbox::relay::attempts::INLINE_COLUMNS;
use crate::outbox::source::{self, SourceTable};
use crate::sql::{
    self, CREATE_CONSIGN_ATTEMPT, CREATE_CONSIGN_AUDIT, CREATE_CONSIGN_CONFLICT,
    CREATE_CONSIGN_DEAD_DELIVERY, CREATE_CONSIGN_DISCREPANCY, CREATE_CONSIGN_HISTORY,
    CREATE_CONSIGN_IDEMPOTENCY, CREATE_CONSIGN_PARKED_DELIVERY, CREATE_CONSIGN_PARTITION,
    CREATE_CONSIGN_PAUSE, CREATE_CONSIGN_PROCESS, CREATE_CONSIGN_PROGRESS, CREATE_CONSIGN_RECONCILE,
    CREATE_CONSIGN_RELAY, CREATE_CONSIGN_TRANSACTION, CREATE_CONSIGN_TROUBLE, CREATE_OUTBOX_EVENT,
    EXTEND_CONSIGN_ATTEMPT, EXTEND_CONSIGN_CONFLICT, EXTEND_CONSIGN_DEAD_DELIVERY, EXTEND_OUTBOX_EVENT, File,
};
use crate::table::introspection::{DELAY_COLUMN, TableShape};
use crate::table::mapping::{
    ComparisonColumn, Identifier, MarkerMapping, Names, OUTBOX_OPTIONAL, OUTBOX_REQUIRED, OutboxMapping,
};
use crate::table::mapping::{OUTBOX_CONTENT, STATUS_LENGTH};

mod markers;
mod notes;
pub(crate) mod script;

use markers::{missing_comparison, missing_markers};

/// The columns that a migration adds to the attempt log if it lacks them.
const ATTEMPT_ADDED: [&str; 1] = ["started_at"];

/// The type of the payload column in a new outbox table. Existing tables and SQLite are not affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PayloadColumn {
    /// JSON, which SQL can query. MySQL normalizes key order and spacing, and rounds numbers beyond the
    /// precision of a double. MariaDB and PostgreSQL keep the original text.
    #[default]
    Json,
    /// LONGBLOB, or BYTEA on PostgreSQL, which stores any bytes exactly.
    LongBlob,
}

/// The tables consign needs in one database.
#[derive(Clone, Debug)]
pub struct Schema<D = Database> {
    database: D,
    tables: SelectedTables,
}

/// What the `with_` methods of [`Schema`] have selected.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each flag selects independent tables")]
struct SelectedTables {
    outbox: Option<OutboxMapping>,
    ordered: bool,
    exclusive: bool,
    has_source_table: bool,
    source: Option<SourceTable>,
    markers: Option<MarkerMapping>,
    push_index: bool,
    comparison: Vec<ComparisonColumn>,
    payload: PayloadColumn,
    text_payload: bool,
    transactions: bool,
    operations: bool,
    effects: bool,
    requests: bool,
}

/// Gives a new outbox a text column for payloads if the database's JSON type would change them.
pub fn with_exact_payload(schema: Schema) -> Schema {
    if schema.database.dialect().needs_text_payload() { schema.with_text_payload() } else { schema }
}

impl Schema<Database> {
    /// Adds the outbox table and the attempt log.
    #[must_use]
    pub fn with_outbox(self, mapping: OutboxMapping, payload: PayloadColumn) -> Self {
        self.with_events(mapping, payload)
    }
}

impl<D: Backend> Schema<D> {
    /// Creates an empty schema. Add tables with the `with_` methods.
    pub fn new(database: D) -> Self {
        Self { database, tables: SelectedTables::default() }
    }

    /// Implements `with_outbox`, whose arguments differ between the drivers.
    pub(crate) fn with_events(mut self, mapping: OutboxMapping, payload: PayloadColumn) -> Self {
        self.tables.outbox = Some(mapping);
        self.tables.payload = payload;
        self
    }

    /// Gives a new outbox a text column for payloads instead of a JSON column, which MySQL would normalize.
    #[must_use]
    pub fn with_text_payload(mut self) -> Self {
        self.tables.text_payload = true;
        self
    }

    /// Adds the index for ordered claims. It slows every status change, so add it only for ordered mode.
    #[must_use]
    pub fn with_order(mut self) -> Self {
        self.tables.ordered = true;
        self
    }

    /// Adds the order index, which exclusive mode needs. SQLite and a table that cannot use the index are not affected.
    #[must_use]
    pub fn with_exclusive(mut self) -> Self {
        self.tables.exclusive = true;
        self
    }

    /// Adds the tables that an append-only outbox needs. A new outbox gets the columns that a retry table
    /// needs to store every event unchanged: names of 255 characters, and a payload of bytes.
    #[must_use]
    pub fn with_append_only(mut self) -> Self {
        self.tables.has_source_table = true;
        self
    }

    /// Like [`Self::with_append_only`], and also adds the table that a source table with kept rows needs. The
    /// migration fails if `table` is the outbox itself, which it would change.
    #[must_use]
    pub fn with_source(mut self, table: &SourceTable) -> Self {
        self.tables.source = Some(table.clone());
        self.with_append_only()
    }

    /// Adds the marker table, and the tables for conflicts, dead letters, guard progress and parked messages.
    #[must_use]
    pub fn with_markers(mut self, mapping: MarkerMapping) -> Self {
        self.tables.markers = Some(mapping);
        self
    }

    /// Gives a new marker table the push index, with which the verification finds the markers of a push handler.
    /// Existing tables are not affected.
    #[must_use]
    pub fn with_push_index(mut self) -> Self {
        self.tables.push_index = true;
        self
    }

    /// Adds these comparison columns to the marker table.
    #[must_use]
    pub fn with_comparison(mut self, columns: Vec<ComparisonColumn>) -> Self {
        self.tables.comparison = columns;
        self
    }

    /// Adds the marker table for transaction messages.
    #[must_use]
    pub fn with_transactions(mut self) -> Self {
        self.tables.transactions = true;
        self
    }

    /// Adds the tables for the dashboard's process list and the results of `consign reconcile`.
    #[must_use]
    pub fn with_operations(mut self) -> Self {
        self.tables.operations = true;
        self
    }

    /// Adds the tables for in-doubt HTTP calls and their results.
    #[must_use]
    pub fn with_effects(mut self) -> Self {
        self.tables.effects = true;
        self
    }

    /// Adds the table for the markers and responses of idempotent API requests.
    #[must_use]
    pub fn with_requests(mut self) -> Self {
        self.tables.requests = true;
        self
    }

    /// Returns the statements that [`Schema::apply`] would run, without changing anything. Fails if a table
    /// lacks a column that consign cannot add.
    pub async fn plan(&self) -> Result<Vec<String>, StoreError> {
        Ok(self.migration().await?.steps.into_iter().map(|step| step.statement).collect())
    }

    /// Like [`Schema::plan`], but also returns the warnings that an operator should read first.
    pub async fn migration(&self) -> Result<Migration, StoreError> {
        self.tables.clone().plan(&self.database.clone().into()).await
    }

    /// Runs the migration and returns the statements that ran. It is safe to repeat, and only one runs per
    /// database at a time.
    ///
    /// New columns are nullable and are added online where possible. A table rebuild is logged before it
    /// starts. If a statement fails, the earlier ones remain in effect, except on SQLite, which rolls back.
    pub async fn apply(&self) -> Result<Vec<String>, StoreError> {
        self.apply_with(Rebuilds::Allowed).await
    }

    /// Like [`Schema::apply`], but `rebuilds` decides whether a step may rebuild a table or block writes.
    pub async fn apply_with(&self, rebuilds: Rebuilds) -> Result<Vec<String>, StoreError> {
        let database: Database = self.database.clone().into();
        let tables = self.tables.clone();
        run_uncancelled(async move {
            let mut connection = database.open_dedicated().await?;
            let result = tables.migrate(&database, &mut connection.session(), rebuilds).await;
            // Closing also releases the lock, and rolls back what a failed migration left open.
            connection.close().await;
            result.map_err(|error| database.classify(&error))
        })
        .await
        .unwrap_or_else(|| {
            Err(StoreError::Unavailable("the async runtime shut down during the migration".into()))
        })
    }
}

impl SelectedTables {
    async fn plan(self, database: &Database) -> Result<Migration, StoreError> {
        database.read(move |session| async move { self.migration(session).await }.boxed()).await
    }

    /// Takes the migration lock on `session`, then plans and runs the steps. Returns the statements that ran.
    fn migrate<'a>(
        self,
        database: &'a Database,
        session: &'a mut Session<'_>,
        rebuilds: Rebuilds,
    ) -> BoxFuture<'a, Result<Vec<String>, UnitError>> {
        Box::pin(async move {
            session.lock_schema().await?;
            let statements = if session.features().await?.separate_lock {
                // The lock occupies this session's transaction, so plan and run on other connections.
                let steps = self.plan(database).await?.steps;
                let mut connection = database.open_dedicated().await?;
                let result = migration::run(&mut connection.session(), steps, rebuilds).await;
                connection.close().await;
                result?
            } else {
                let steps = self.migration(session).await?.steps;
                migration::run(session, steps, rebuilds).await?
            };
            session.unlock_schema().await?;
            Ok(statements)
        })
    }

    fn migration<'a>(&'a self, session: &'a mut Session<'_>) -> BoxFuture<'a, Result<Migration, UnitError>> {
        Box::pin(async move {
            let statements = self.missing_statements(session).await?;
            let mut migration = Migration::default();
            let server = session.features().await?;
            if let Some(mapping) = &self.outbox {
                // A retry table is meant to be new, whereas its source table must exist.
                let is_customized = self.source.is_none() && *mapping != OutboxMapping::default();
                if let Some(source) = &self.source {
                    migration.notes.extend(notes::source_note(session, &source.table).await?);
                }
                migration.notes.extend(
                    notes::table_notes(session, server, mapping.table(), is_customized, &statements).await?,
                );
            }
            if let Some(mapping) = &self.markers {
                let is_customized = *mapping != MarkerMapping::default();
                migration.notes.extend(
                    notes::table_notes(session, server, mapping.table(), is_customized, &statements).await?,
                );
            }
            migration.steps = session.steps(statements).await?;
            Ok(migration)
        })
    }

    /// Returns the scripts that create or extend each selected table, or none if all are up to date.
    async fn missing_statements(&self, session: &mut Session<'_>) -> Result<Vec<String>, UnitError> {
        let mut statements = Vec::new();
        if let Some(mapping) = &self.outbox {
            if let Some(source) = &self.source {
                source::check_distinct(session, &source.table, mapping.table()).await?;
            }
            statements.extend(self.missing_outbox(session, mapping).await?);
            // The relay of a source table always polls.
            if !self.has_source_table {
                statements.extend(missing_wake_trigger(session, mapping).await?);
            }
            let attempt = (ATTEMPT_ADDED.as_slice(), CREATE_CONSIGN_ATTEMPT, EXTEND_CONSIGN_ATTEMPT);
            statements.extend(create_or_extend(session, "consign_attempt", attempt).await?);

            // Relays on a server divide an outbox's partitions among themselves through these tables.
            if !session.dialect().locks_all {
                statements
                    .extend(missing_table(session, "consign_partition", CREATE_CONSIGN_PARTITION).await?);
                statements.extend(missing_table(session, "consign_relay", CREATE_CONSIGN_RELAY).await?);
            }
            if self.has_source_table {
                statements.extend(self.missing_source_tables(session).await?);
            }
        }

        if let Some(mapping) = &self.markers {
            statements.extend(missing_markers(session, mapping, self.push_index).await?);
            statements.extend(missing_comparison(session, mapping, &self.comparison).await?);
            let conflict = (CONFLICT_ADDED.as_slice(), CREATE_CONSIGN_CONFLICT, EXTEND_CONSIGN_CONFLICT);
            statements.extend(create_or_extend(session, "consign_conflict", conflict).await?);
            // `longblob` is not a column: it counts as present if the payload column is wide enough.
            let added = [&DEAD_DELIVERY_ADDED[..], &["longblob"]].concat();
            let dead = (added.as_slice(), CREATE_CONSIGN_DEAD_DELIVERY, EXTEND_CONSIGN_DEAD_DELIVERY);
            statements.extend(create_or_extend(session, "consign_dead_delivery", dead).await?);

            statements.extend(missing_table(session, "consign_progress", CREATE_CONSIGN_PROGRESS).await?);
            let parked = missing_table(session, "consign_parked_delivery", CREATE_CONSIGN_PARKED_DELIVERY);
            statements.extend(parked.await?);
        }

        if self.outbox.is_some() || self.markers.is_some() {
            statements.extend(missing_table(session, "consign_audit", CREATE_CONSIGN_AUDIT).await?);
            statements.extend(missing_table(session, "consign_trouble", CREATE_CONSIGN_TROUBLE).await?);
            statements.extend(missing_table(session, "consign_pause", CREATE_CONSIGN_PAUSE).await?);
        }

        if self.operations {
            statements.extend(missing_table(session, "consign_process", CREATE_CONSIGN_PROCESS).await?);
            statements.extend(missing_table(session, "consign_reconcile", CREATE_CONSIGN_RECONCILE).await?);
            statements
                .extend(missing_table(session, "consign_discrepancy", CREATE_CONSIGN_DISCREPANCY).await?);
            statements.extend(missing_table(session, "consign_history", CREATE_CONSIGN_HISTORY).await?);
        }

        // `discard` and `purge` use existing tables of HTTP calls, even if the config makes no calls any more.
        if self.effects || self.outbox.is_some() {
            statements.extend(crate::outbox::effect::tables::migration(session, self.effects).await?);
        }
        if self.requests {
            statements
                .extend(missing_table(session, "consign_idempotency", CREATE_CONSIGN_IDEMPOTENCY).await?);
        }
        if self.transactions {
            statements
                .extend(missing_table(session, "consign_transaction", CREATE_CONSIGN_TRANSACTION).await?);
        }

        Ok(statements)
    }

    /// Returns the statements that create the bookkeeping tables for publishing the application's own table.
    async fn missing_source_tables(&self, session: &mut Session<'_>) -> Result<Vec<String>, UnitError> {
        let dialect = session.dialect();
        let keeps_rows = self.source.as_ref().is_some_and(SourceTable::keeps_rows);
        let mut statements = Vec::new();
        for (table, file, is_needed) in [
            // Only SQLite (`locks_all`) needs this here. On a server, `missing_statements` adds it for every
            // outbox.
            ("consign_partition", CREATE_CONSIGN_PARTITION, dialect.locks_all),
            ("consign_intake", sql::CREATE_CONSIGN_INTAKE, true),
            ("consign_passed_by", sql::CREATE_CONSIGN_PASSED_BY, true),
            ("consign_foreign_delete", sql::CREATE_CONSIGN_FOREIGN_DELETE, !dialect.locks_all && !keeps_rows),
            ("consign_receipt", sql::CREATE_CONSIGN_RECEIPT, dialect.receipts && !keeps_rows),
            ("consign_copy", sql::CREATE_CONSIGN_COPY, keeps_rows),
        ] {
            if is_needed {
                statements.extend(missing_table(session, table, file).await?);
            }
        }
        Ok(statements)
    }

    /// Returns the script that creates the outbox, or adds what it lacks. Fails if it lacks a column that a
    /// migration cannot add.
    async fn missing_outbox(
        &self,
        session: &mut Session<'_>,
        mapping: &OutboxMapping,
    ) -> Result<Vec<String>, UnitError> {
        let dialect = session.dialect();
        let server = session.features().await?;
        let names = with_index_names(server, mapping.names(), mapping.table());
        let Some(shape) = catalog::shape(session, OutboxMapping::TABLE, mapping.names()).await? else {
            let flags = [
                (Flag::LONGBLOB, self.payload == PayloadColumn::LongBlob || self.has_source_table),
                (Flag::TEXT_PAYLOAD, self.text_payload),
                (Flag::ORDERED, self.ordered),
                (Flag::ORDER_INDEX, self.exclusive),
                (Flag::WIDE, self.has_source_table),
                (Flag::LONG_WORDS, mapping.statuses().longest() > STATUS_LENGTH),
                (Flag::ALL_VISIBLE, !server.invisible_columns),
            ];
            return Ok(vec![render(dialect, CREATE_OUTBOX_EVENT, &names, &enabled_flags(flags).collect())]);
        };

        let table = mapping.table();
        let lacking = shape.missing(&OUTBOX_REQUIRED);
        // A view cannot be altered, and only the application can supply the columns with its own data.
        let is_view = catalog::is_view(session, table).await?;
        if is_view && lacking.is_empty() {
            return Ok(Vec::new());
        }
        if is_view || lacking.iter().any(|column| OUTBOX_CONTENT.contains(column)) {
            let columns = lacking.join(", ");
            let remedy = missing_columns_fix(&lacking, is_view);
            return Err(StoreError::Schema(format!("{table} exists and lacks {columns}: {remedy}")).into());
        }

        self.extend_outbox(session, server, mapping, &shape, names).await
    }

    /// Returns the script that adds the missing columns and indexes to an existing outbox, if it lacks any.
    async fn extend_outbox(
        &self,
        session: &mut Session<'_>,
        server: Features,
        mapping: &OutboxMapping,
        shape: &TableShape,
        mut names: Names,
    ) -> Result<Vec<String>, UnitError> {
        // The script skips each column and index in `present`. Start with those that exist.
        let mut present = shape.present();
        if catalog::has_pending_index(session, mapping).await? {
            present.insert(Flag::IDX_PENDING.name().into());
        }

        // The flag that adds the index for ordered claims, if that is needed and possible.
        let index = match index_flag(shape) {
            Some(flag) if self.ordered && aggregate_index(session, mapping, shape).await?.is_none() => {
                Some(flag)
            }
            _ => None,
        };
        present.extend(index.map(|flag| flag.name().to_owned()));

        let lacks_order_index =
            self.exclusive && OrderIndex::read(session, mapping, shape).await? == OrderIndex::Missing;
        present.extend(enabled_flags([(Flag::ORDER_INDEX, lacks_order_index)]));

        // `visible` keeps the new columns from being hidden, where a hidden timestamp would get NULL instead of
        // the current time. `untyped` omits `aggregate_type` from an index that would be too long.
        let visible =
            server.skips_invisible_clocks && !shape.missing(&["available_at", "created_at"]).is_empty();
        present.extend(enabled_flags([(Flag::UNTYPED, !index_holds_type(shape)), (Flag::VISIBLE, visible)]));
        // `sequence` is never added to an existing table; see `extend_outbox_event.sql`.
        present.insert(Flag::SEQUENCE.name().into());
        let gains_columns =
            !shape.is_complete() || OUTBOX_OPTIONAL.iter().any(|&column| !present.contains(column));

        // The bookkeeping columns record a successful attempt in the row, reserve space, and save the producer's
        // delay. consign works without them, and a new visible column breaks statements that have no column list.
        // So a server without invisible columns gets only some of them, and only if the table gains other columns
        // anyway. With `short_inserts`, an INSERT without a column list may omit the last columns, so more are safe.
        let bookkeeping = [&INLINE_COLUMNS[..], &[PADDING_COLUMN, DELAY_COLUMN]].concat();
        let is_wanted_if_visible =
            |column: &str| column == DELAY_COLUMN || server.short_inserts && column != PADDING_COLUMN;
        let is_wanted =
            |column: &str| server.invisible_columns || gains_columns && is_wanted_if_visible(column);
        let need_not_add = |column: &&str| !is_wanted(column) || shape.others.contains_key(*column);
        present.extend(bookkeeping.iter().copied().filter(need_not_add).map(str::to_owned));

        let mut wanted = bookkeeping.iter().copied().chain([Flag::IDX_PENDING.name()]);
        if index.is_none()
            && !lacks_order_index
            && !gains_columns
            && wanted.all(|name| present.contains(name))
        {
            return Ok(Vec::new());
        }

        let indexes = session.indexes(mapping.table()).await?;
        for (name, taken) in [
            ("idx_pending", Flag::IDX_PENDING_TAKEN),
            ("idx_aggregate", Flag::IDX_AGGREGATE_TAKEN),
            ("idx_order", Flag::IDX_ORDER_TAKEN),
        ] {
            let actual_name = names.get(name).map_or(name, Identifier::as_str);
            if indexes.iter().all(|index| !index.name.eq_ignore_ascii_case(actual_name)) {
                continue;
            }
            // Another index has this name, and the application may need it. Either give the new index another
            // name, or set the flag that renames the existing one.
            if server.global_index_names {
                let next = Identifier::column(&format!("{actual_name}_next"));
                names.insert(name, next.map_err(|error| StoreError::Schema(error.to_string()))?);
            } else {
                present.insert(taken.name().into());
            }
        }

        Ok(vec![render(session.dialect(), EXTEND_OUTBOX_EVENT, &names, &present)])
    }
}

/// Returns the statement that adds the trigger which wakes a relay, if the outbox is new or can get it.
async fn missing_wake_trigger(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
) -> Result<Option<String>, UnitError> {
    let Some(statement) = migration::wake_trigger_statement(session.dialect(), mapping.names()) else {
        return Ok(None);
    };
    let table = mapping.table();
    let is_missing =
        !catalog::exists(session, table).await? || migration::lacks_wake_trigger(session, table).await?;
    Ok(is_missing.then_some(statement))
}

/// Derives index names from the table name, where index names must be unique within the database.
fn with_index_names(server: Features, names: &Names, table: &Identifier) -> Names {
    let mut names = names.clone();
    let has_default_name = [OutboxMapping::TABLE, MarkerMapping::TABLE].contains(&table.local());
    let table = table.local().replace(['.', '-'], "_");
    for (index, suffix) in [("idx_pending", "pending"), ("idx_aggregate", "aggregate"), ("idx_push", "push")]
    {
        if server.global_index_names
            && !has_default_name
            && let Ok(name) = Identifier::column(&format!("{table}_{suffix}"))
        {
            names.insert(index, name);
        }
    }
    names
}

/// Returns the statement that creates one of consign's own tables, or adds those of the columns `added` that it
/// lacks.
async fn create_or_extend(
    session: &mut Session<'_>,
    table: &'static str,
    (added, create, extend): (&[&'static str], File, File),
) -> Result<Option<String>, UnitError> {
    let present = own_columns(session, table, added).await?;
    let dialect = session.dialect();
    let create_as = |names: &Names| render(dialect, create, names, &BTreeSet::new());
    let Some(present) = present else { return Ok(Some(create_as(&Names::new()))) };
    if added.iter().all(|&column| present.contains(column)) {
        return Ok(None);
    }
    let extension = render(dialect, extend, &Names::new(), &present);
    if !session.features().await?.copies_tables || present.contains("id") || !added.contains(&"id") {
        return Ok(Some(extension));
    }
    // This database cannot add an auto-increment id. Create a second table, which the extension fills and
    // renames.
    let next = Identifier::table(&format!("{table}_next")).expect("the constant is a valid table name");
    Ok(Some(format!("{};\n{extension}", create_as(&Names::from([(table, next)])))))
}

/// Returns the statement in `file` that creates `table`, unless the table exists.
async fn missing_table(
    session: &mut Session<'_>,
    table: &str,
    file: File,
) -> Result<Option<String>, UnitError> {
    let table = Identifier::table(table).expect("the constant is a valid table name");
    let exists = catalog::exists(session, &table).await?;
    Ok((!exists).then(|| session.own(file).sql()))
}

fn render(dialect: Dialect, file: File, names: &Names, present: &BTreeSet<String>) -> String {
    dialect.rendering().names(names).present(present).render(dialect.template(file))
}
