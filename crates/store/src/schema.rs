//! Creating tables, and adding what existing ones lack.

use std::collections::BTreeSet;

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::database::{Backend, Database};
use crate::dialect::Dialect;
use crate::findings::remedy;
use crate::introspection::DELAY_COLUMN;
use crate::introspection::look::{self, index_on, own_columns};
use crate::mapping::{
    ComparisonColumn, Identifier, MARKER_OPTIONAL, MarkerMapping, Names, OUTBOX_OPTIONAL, OUTBOX_REQUIRED,
    OutboxMapping,
};
use crate::order::{index_holds_type, index_word};
use crate::ordered::aggregate_index;
use crate::outbox::attempts::INLINE_COLUMNS;
use crate::outbox::prepared::ROOM_COLUMN;
use crate::session::Session;
use crate::sql::{
    ADD_COMPARISON_COLUMN, CREATE_CONSIGN_ATTEMPT, CREATE_CONSIGN_AUDIT, CREATE_CONSIGN_CONFLICT,
    CREATE_CONSIGN_DEAD_DELIVERY, CREATE_CONSIGN_DISCREPANCY, CREATE_CONSIGN_IDEMPOTENCY,
    CREATE_CONSIGN_PARKED_DELIVERY, CREATE_CONSIGN_PARTITION, CREATE_CONSIGN_PROCESS,
    CREATE_CONSIGN_PROGRESS, CREATE_CONSIGN_RECONCILE, CREATE_CONSIGN_RELAY, CREATE_CONSIGN_TRANSACTION,
    CREATE_CONSIGN_TROUBLE, CREATE_CONSUMED_OPERATION, CREATE_OUTBOX_EVENT, EXTEND_CONSIGN_ATTEMPT,
    EXTEND_CONSIGN_CONFLICT, EXTEND_CONSIGN_DEAD_DELIVERY, EXTEND_CONSUMED_OPERATION, EXTEND_OUTBOX_EVENT,
    File,
};
use crate::text::taken;
use crate::unit::{UnitError, shielded};

mod notes;
mod steps;

use steps::Server;
pub use steps::{Migration, Rebuilds, Step};

/// The columns of the index that claims and sweeps read.
pub(crate) const PENDING_INDEX: [&str; 3] = ["status", "available_at", "event_id"];

/// The length of the status column in a new outbox, in characters.
pub(crate) const STATUS_LENGTH: usize = 16;

/// What no migration can invent: the application's own content.
pub(crate) const OUTBOX_CONTENT: [&str; 3] = ["event_id", "event_type", "payload"];

/// What `consign_attempt` gained since its first version.
const ATTEMPT_ADDED: [&str; 1] = ["started_at"];

/// What `consign_conflict` gained since its first version.
pub(crate) const CONFLICT_ADDED: [&str; 6] =
    ["id", "message_id", "message_type", "headers", "existing_payload", "existing_payload_bytes"];

/// What `consign_dead_delivery` gained since its first version.
pub(crate) const DEAD_DELIVERY_ADDED: [&str; 2] = ["id", "attempts"];

/// The type of the payload column in a new outbox. A table that exists keeps its own, and SQLite keeps whatever is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PayloadColumn {
    /// JSON: readable in SQL. MySQL stores it by value: key order and spacing change, and numbers beyond a double's
    /// precision are rounded. MariaDB keeps the text.
    #[default]
    Json,
    /// LONGBLOB: any bytes, kept exactly.
    LongBlob,
}

/// The tables consign needs in one database.
#[derive(Clone, Debug)]
pub struct Schema<D = Database> {
    database: D,
    tables: Tables,
}

#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is asked for by itself")]
struct Tables {
    outbox: Option<OutboxMapping>,
    ordered: bool,
    markers: Option<MarkerMapping>,
    comparison: Vec<ComparisonColumn>,
    payload: PayloadColumn,
    transactions: bool,
    operations: bool,
    effects: bool,
    requests: bool,
}

impl Schema<Database> {
    /// With the outbox and the record of its attempts.
    #[must_use]
    pub fn with_outbox(self, mapping: OutboxMapping, payload: PayloadColumn) -> Self {
        self.with_events(mapping, payload)
    }
}

#[cfg(feature = "mysql")]
impl Schema<crate::mysql::Database> {
    /// With the outbox and the record of its attempts.
    #[must_use]
    pub fn with_outbox(self, mapping: OutboxMapping, payload: PayloadColumn) -> Self {
        self.with_events(mapping, payload)
    }
}

#[cfg(feature = "sqlite")]
impl Schema<crate::sqlite::Database> {
    /// With the outbox and the record of its attempts.
    #[must_use]
    pub fn with_outbox(self, mapping: OutboxMapping) -> Self {
        self.with_events(mapping, PayloadColumn::default())
    }
}

impl<D: Backend> Schema<D> {
    /// No tables yet: add the outbox, the markers, or both.
    pub fn new(database: D) -> Self {
        Self { database, tables: Tables::default() }
    }

    fn with_events(mut self, mapping: OutboxMapping, payload: PayloadColumn) -> Self {
        self.tables.outbox = Some(mapping);
        self.tables.payload = payload;
        self
    }

    /// With the index by which ordered claims find the earliest events of an aggregate. Every change of a row's status
    /// has to keep it up, so an outbox without ordered relays is better off without.
    #[must_use]
    pub fn with_order(mut self) -> Self {
        self.tables.ordered = true;
        self
    }

    /// With the markers, the records of conflicts and dead deliveries, progress for guards and parked deliveries.
    #[must_use]
    pub fn with_markers(mut self, mapping: MarkerMapping) -> Self {
        self.tables.markers = Some(mapping);
        self
    }

    /// With these columns in the marker table, for consumers that compare by columns.
    #[must_use]
    pub fn with_comparison(mut self, columns: Vec<ComparisonColumn>) -> Self {
        self.tables.comparison = columns;
        self
    }

    /// With the markers of transaction messages.
    #[must_use]
    pub fn with_transactions(mut self) -> Self {
        self.tables.transactions = true;
        self
    }

    /// With what the dashboard and `consign reconcile` keep: the processes that run, and what checks came to.
    #[must_use]
    pub fn with_operations(mut self) -> Self {
        self.tables.operations = true;
        self
    }

    /// With the doubts and results of effects at providers.
    #[must_use]
    pub fn with_effects(mut self) -> Self {
        self.tables.effects = true;
        self
    }

    /// With the markers and answers of an idempotent API.
    #[must_use]
    pub fn with_requests(mut self) -> Self {
        self.tables.requests = true;
        self
    }

    /// The statements [`Schema::apply`] would run now, none when nothing is missing. Changes nothing.
    ///
    /// # Errors
    /// The database cannot be reached, or a table lacks a column that consign cannot add.
    pub async fn plan(&self) -> Result<Vec<String>, StoreError> {
        Ok(self.migration().await?.steps.into_iter().map(|step| step.statement).collect())
    }

    /// The same statements, with what an operator should know before they run. Changes nothing.
    ///
    /// # Errors
    /// As [`Schema::plan`].
    pub async fn migration(&self) -> Result<Migration, StoreError> {
        let (database, tables): (Database, _) = (self.database.clone().into(), self.tables.clone());
        database.read(move |session| async move { tables.migration(session).await }.boxed()).await
    }

    /// Creates and extends what is missing, one migration at a time per database; gives the statements that ran.
    /// Columns are added as nullable ones, and online where the server can; a rebuild is logged before it starts. May be repeated.
    ///
    /// # Errors
    /// As [`Schema::plan`], or a statement failed: those before it stay, except in SQLite, which then changes nothing.
    pub async fn apply(&self) -> Result<Vec<String>, StoreError> {
        self.apply_with(Rebuilds::Allowed).await
    }

    /// The same, with a decision about statements that rebuild a table or block writes to it.
    ///
    /// # Errors
    /// As [`Schema::apply`], or such a statement is needed and refused.
    pub async fn apply_with(&self, rebuilds: Rebuilds) -> Result<Vec<String>, StoreError> {
        let (database, tables): (Database, _) = (self.database.clone().into(), self.tables.clone());
        shielded(async move {
            let mut connection = database.dedicated().await?;
            let result = tables.migrate(&mut connection.session(), rebuilds).await;
            // Closing releases the lock as well, and rolls back what a failed migration left open.
            connection.close().await;
            result.map_err(|error| database.judge(&error))
        })
        .await
        .unwrap_or_else(|| Err(StoreError::Unavailable("the runtime ended during the migration".into())))
    }
}

impl Tables {
    async fn migrate(&self, session: &mut Session<'_>, rebuilds: Rebuilds) -> Result<Vec<String>, UnitError> {
        session.lock_schema().await?;
        let steps = self.migration(session).await?.steps;
        let statements = steps::run(session, steps, rebuilds).await?;
        session.unlock_schema().await?;
        Ok(statements)
    }

    async fn migration(&self, session: &mut Session<'_>) -> Result<Migration, UnitError> {
        let statements = self.missing(session).await?;
        let (mut migration, server) = (Migration::default(), Server::read(session).await?);
        if let Some(mapping) = &self.outbox {
            let mapped = *mapping != OutboxMapping::default();
            migration
                .notes
                .extend(notes::about(session, server, mapping.table(), mapped, &statements).await?);
        }
        if let Some(mapping) = &self.markers {
            let mapped = *mapping != MarkerMapping::default();
            migration
                .notes
                .extend(notes::about(session, server, mapping.table(), mapped, &statements).await?);
        }
        for statement in statements {
            migration.steps.push(steps::plan(session, server, statement).await?);
        }
        Ok(migration)
    }

    async fn missing(&self, session: &mut Session<'_>) -> Result<Vec<String>, UnitError> {
        let mut statements = Vec::new();
        if let Some(mapping) = &self.outbox {
            statements.extend(self.missing_outbox(session, mapping).await?);
            let started = (ATTEMPT_ADDED.as_slice(), CREATE_CONSIGN_ATTEMPT, EXTEND_CONSIGN_ATTEMPT);
            statements.extend(record_table(session, "consign_attempt", started).await?);
            if !session.dialect().locks_all() {
                statements.extend(own_table(session, "consign_partition", CREATE_CONSIGN_PARTITION).await?);
                statements.extend(own_table(session, "consign_relay", CREATE_CONSIGN_RELAY).await?);
            }
        }
        if let Some(mapping) = &self.markers {
            statements.extend(missing_markers(session, mapping).await?);
            statements.extend(missing_comparison(session, mapping, &self.comparison).await?);
            let conflict = (CONFLICT_ADDED.as_slice(), CREATE_CONSIGN_CONFLICT, EXTEND_CONSIGN_CONFLICT);
            statements.extend(record_table(session, "consign_conflict", conflict).await?);
            let added = [&DEAD_DELIVERY_ADDED[..], &["longblob"]].concat();
            let dead = (added.as_slice(), CREATE_CONSIGN_DEAD_DELIVERY, EXTEND_CONSIGN_DEAD_DELIVERY);
            statements.extend(record_table(session, "consign_dead_delivery", dead).await?);
            statements.extend(own_table(session, "consign_progress", CREATE_CONSIGN_PROGRESS).await?);
            let parked = own_table(session, "consign_parked_delivery", CREATE_CONSIGN_PARKED_DELIVERY);
            statements.extend(parked.await?);
        }
        if self.outbox.is_some() || self.markers.is_some() {
            statements.extend(own_table(session, "consign_audit", CREATE_CONSIGN_AUDIT).await?);
            statements.extend(own_table(session, "consign_trouble", CREATE_CONSIGN_TROUBLE).await?);
        }
        if self.operations {
            statements.extend(own_table(session, "consign_process", CREATE_CONSIGN_PROCESS).await?);
            statements.extend(own_table(session, "consign_reconcile", CREATE_CONSIGN_RECONCILE).await?);
            statements.extend(own_table(session, "consign_discrepancy", CREATE_CONSIGN_DISCREPANCY).await?);
        }
        if self.effects {
            statements.extend(crate::effect::tables::migration(session).await?);
        }
        if self.requests {
            statements.extend(own_table(session, "consign_idempotency", CREATE_CONSIGN_IDEMPOTENCY).await?);
        }
        if self.transactions {
            statements.extend(own_table(session, "consign_transaction", CREATE_CONSIGN_TRANSACTION).await?);
        }
        Ok(statements)
    }

    async fn missing_outbox(
        &self,
        session: &mut Session<'_>,
        mapping: &OutboxMapping,
    ) -> Result<Vec<String>, UnitError> {
        let (dialect, server) = (session.dialect(), Server::read(session).await?);
        let mut names = with_index_names(dialect, mapping);
        let Some(shape) = look::shape(session, OutboxMapping::TABLE, mapping.names()).await? else {
            let words = [
                ("longblob", self.payload == PayloadColumn::LongBlob),
                ("ordered", self.ordered),
                ("long_words", mapping.statuses().longest() > STATUS_LENGTH),
                ("all_visible", !server.invisible_columns),
            ];
            return Ok(vec![render(dialect, CREATE_OUTBOX_EVENT, &names, &taken(words).collect())]);
        };
        let (table, lacking) = (mapping.table(), shape.missing(&OUTBOX_REQUIRED));
        let is_view = look::is_view(session, table).await?;
        if is_view && lacking.is_empty() {
            return Ok(Vec::new());
        }
        if is_view || lacking.iter().any(|column| OUTBOX_CONTENT.contains(column)) {
            let (columns, remedy) = (lacking.join(", "), remedy(&lacking, is_view));
            return Err(StoreError::Schema(format!("{table} exists and lacks {columns}: {remedy}")).into());
        }
        let mut present = shape.present();
        if index_on(session, mapping, &PENDING_INDEX).await?.is_some() {
            present.insert("idx_pending".into());
        }
        let index = match index_word(&shape) {
            Some(word) if self.ordered && aggregate_index(session, mapping, &shape).await?.is_none() => {
                Some(word)
            }
            _ => None,
        };
        present.extend(index.map(str::to_owned));
        let visible = !server.mariadb && !shape.missing(&["available_at", "created_at"]).is_empty();
        present.extend(taken([("untyped", !index_holds_type(&shape)), ("visible", visible)]));
        // Not added to a table with rows, see the file.
        present.insert("sequence".into());
        // A visible column breaks statements without a column list. So where columns cannot be invisible, the table does without
        // consign's own, and gets the one for delays only together with others.
        let gains_columns =
            !lacking.is_empty() || OUTBOX_OPTIONAL.iter().any(|&column| !present.contains(column));
        let own = [&INLINE_COLUMNS[..], &[ROOM_COLUMN, DELAY_COLUMN]].concat();
        let is_wanted = |column: &str| server.invisible_columns || column == DELAY_COLUMN && gains_columns;
        let is_done = |column: &&str| !is_wanted(column) || shape.others.contains_key(*column);
        present.extend(own.iter().copied().filter(is_done).map(str::to_owned));
        let mut wanted = own.iter().chain(&["idx_pending"]);
        if index.is_none() && !gains_columns && wanted.all(|&column| present.contains(column)) {
            return Ok(Vec::new());
        }
        let indexes = look::indexes(session, table).await?;
        for name in ["idx_pending", "idx_aggregate"] {
            let called = names.get(name).map_or(name, Identifier::as_str);
            if indexes.iter().all(|index| !index.name.eq_ignore_ascii_case(called)) {
                continue;
            }
            // An index of other columns has the name, and its owner may need it. Claims name theirs to MySQL.
            match dialect {
                Dialect::MySql => {
                    present.insert(format!("{name}_taken"));
                }
                Dialect::Sqlite => {
                    let next = Identifier::column(&format!("{called}_next"));
                    names.insert(name, next.map_err(|error| StoreError::Schema(error.to_string()))?);
                }
            }
        }
        Ok(steps::separate(dialect, render(dialect, EXTEND_OUTBOX_EVENT, &names, &present)))
    }
}

/// Names of indexes are the whole file's in SQLite: a second outbox table needs a second one.
fn with_index_names(dialect: Dialect, mapping: &OutboxMapping) -> Names {
    let mut names = mapping.names().clone();
    let table = mapping.table().local().replace(['.', '-'], "_");
    for (index, suffix) in [("idx_pending", "pending"), ("idx_aggregate", "aggregate")] {
        if dialect == Dialect::Sqlite
            && mapping.table().local() != OutboxMapping::TABLE
            && let Ok(name) = Identifier::column(&format!("{table}_{suffix}"))
        {
            names.insert(index, name);
        }
    }
    names
}

async fn missing_markers(
    session: &mut Session<'_>,
    mapping: &MarkerMapping,
) -> Result<Option<String>, UnitError> {
    let (dialect, names) = (session.dialect(), mapping.names());
    let Some(shape) = look::shape(session, MarkerMapping::TABLE, names).await? else {
        return Ok(Some(render(dialect, CREATE_CONSUMED_OPERATION, names, &BTreeSet::new())));
    };
    refuse_lacking(mapping.table(), &shape.missing(&["consumer_name", "business_key"]))?;
    let complete = shape.missing(&MARKER_OPTIONAL).is_empty();
    Ok((!complete).then(|| render(dialect, EXTEND_CONSUMED_OPERATION, names, &shape.present())))
}

async fn missing_comparison(
    session: &mut Session<'_>,
    mapping: &MarkerMapping,
    columns: &[ComparisonColumn],
) -> Result<Vec<String>, UnitError> {
    let shape = look::shape(session, MarkerMapping::TABLE, mapping.names()).await?;
    let dialect = session.dialect();
    let exists = |name: &str| {
        shape.as_ref().is_some_and(|shape| shape.others.contains_key(&name.to_ascii_lowercase()))
    };
    let lacking = columns.iter().filter(|column| !exists(column.name.as_str()));
    let statements = lacking.map(|column| {
        let mut names = mapping.names().clone();
        names.insert("comparison_column", column.name.clone());
        render(dialect, ADD_COMPARISON_COLUMN, &names, &BTreeSet::from([column.word().to_owned()]))
    });
    Ok(statements.collect())
}

/// A table of records: created, or given what it gained since its first version.
async fn record_table(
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
    if dialect == Dialect::MySql || present.contains("id") || !added.contains(&"id") {
        return Ok(Some(extension));
    }
    // SQLite adds no counting key to a table that exists: its rows move into a new one.
    let next = Identifier::table(&format!("{table}_next")).expect("a constant name");
    Ok(Some(format!("{};\n{extension}", create_as(&Names::from([(table, next)])))))
}

async fn own_table(session: &mut Session<'_>, table: &str, file: File) -> Result<Option<String>, UnitError> {
    let table = Identifier::table(table).expect("a constant name");
    let exists = look::exists(session, &table).await?;
    Ok((!exists).then(|| session.own(file).as_str().to_owned()))
}

fn refuse_lacking(table: &Identifier, lacking: &[&str]) -> Result<(), StoreError> {
    if lacking.is_empty() {
        return Ok(());
    }
    Err(StoreError::Schema(format!(
        "{table} exists and lacks {}: map them to the columns it has, or name another table in the config",
        lacking.join(", ")
    )))
}

fn render(dialect: Dialect, file: File, names: &Names, present: &BTreeSet<String>) -> String {
    dialect.rendering().names(names).present(present).render(dialect.wording(file))
}
