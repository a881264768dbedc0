//! A database of any dialect, and a way to look into it behind the stores.

use std::time::Duration;

use consign_conformance::ordered::OrderedRow;
use consign_core::delivery::Message;
use consign_core::event::{EventId, NewEvent};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::Operation;
use consign_store::append::AppendError;
use consign_store::mapping::{MarkerMapping, OutboxMapping};
use consign_store::retention::Keeping;
use consign_store::{Database, Inbox, Outbox, PayloadColumn, Schema};
use sqlx::{AssertSqlSafe, MySql, Row, Sqlite, Transaction, raw_sql};

use crate::mysql::server::{Bench, CONTRACT_MARKERS, CONTRACT_OUTBOX, Server};
use crate::sqlite::file::{CONTRACT, File};

/// Where a test's database is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    Server(Server),
    File,
}

impl Place {
    pub const MYSQL: Self = Self::Server(Server::MySql);
    pub const MARIADB: Self = Self::Server(Server::MariaDb);
    pub const SQLITE: Self = Self::File;
}

/// A database that no other test has at the time.
pub enum Site {
    Server(Bench),
    File(File),
}

/// A transaction that holds locks.
pub enum Held {
    Server(Transaction<'static, MySql>),
    File(Transaction<'static, Sqlite>),
}

impl Held {
    /// Rolls back.
    pub async fn release(self) {
        let ended = match self {
            Self::Server(held) => held.rollback().await,
            Self::File(held) => held.rollback().await,
        };
        ended.expect("the locks are released");
    }

    pub async fn commit(self) {
        let ended = match self {
            Self::Server(held) => held.commit().await,
            Self::File(held) => held.commit().await,
        };
        ended.expect("the commit succeeds");
    }

    pub async fn run(&mut self, sql: &str) {
        let statement = raw_sql(AssertSqlSafe(sql));
        let result = match self {
            Self::Server(held) => statement.execute(&mut **held).await.map(drop),
            Self::File(held) => statement.execute(&mut **held).await.map(drop),
        };
        result.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }

    /// Appends events, as a producer does.
    pub async fn append(&mut self, site: &Site, events: Vec<NewEvent>) -> Result<Vec<EventId>, AppendError> {
        match (self, site) {
            (Self::Server(held), Site::Server(bench)) => bench.outbox().append_all(held, events).await,
            (Self::File(held), Site::File(file)) => file.outbox().await.append_all(held, events).await,
            (Self::Server(_), Site::File(_)) | (Self::File(_), Site::Server(_)) => panic!("another database"),
        }
    }

    /// Applies an operation, as a consumer with a loop of its own does.
    pub async fn apply(&mut self, site: &Site, operation: &Operation) -> Result<Processed, ProcessError> {
        self.apply_message(site, operation, &Message::default()).await
    }

    /// The same for this message.
    pub async fn apply_message(
        &mut self,
        site: &Site,
        operation: &Operation,
        message: &Message,
    ) -> Result<Processed, ProcessError> {
        match (self, site) {
            (Self::Server(held), Site::Server(bench)) => bench.inbox().apply(held, operation, message).await,
            (Self::File(held), Site::File(file)) => file.inbox().await.apply(held, operation, message).await,
            (Self::Server(_), Site::File(_)) | (Self::File(_), Site::Server(_)) => panic!("another database"),
        }
    }
}

impl Site {
    /// Without tables.
    pub async fn empty(place: Place) -> Self {
        match place {
            Place::Server(server) => Self::Server(Bench::new(server).await),
            Place::File => Self::File(File::empty().await),
        }
    }

    /// With all of consign's tables, and markers that are compared by `user_id` and `amount`.
    pub async fn migrated(place: Place) -> Self {
        match place {
            Place::Server(server) => {
                let bench = Bench::migrated(server, PayloadColumn::Json).await;
                bench.run("ALTER TABLE consumed_operation ADD user_id BIGINT, ADD amount BIGINT").await;
                Self::Server(bench)
            }
            Place::File => Self::File(File::migrated().await),
        }
    }

    /// With the contract's two tables and nothing else.
    pub async fn contract(place: Place) -> Self {
        let site = Self::empty(place).await;
        site.run_contract().await;
        site
    }

    /// Creates the contract's two tables.
    pub async fn run_contract(&self) {
        match self {
            Self::Server(bench) => {
                bench.run(CONTRACT_OUTBOX).await;
                bench.run(CONTRACT_MARKERS).await;
            }
            Self::File(file) => file.run(CONTRACT).await,
        }
    }

    /// With the contract's outbox, and all of consign's tables beside it.
    pub async fn contract_outbox(place: Place) -> Self {
        let site = Self::contract(place).await;
        let records = Schema::new(site.database().await).with_markers(MarkerMapping::default());
        records.apply().await.expect("the migration succeeds");
        site
    }

    /// All of consign's tables under their contract names.
    pub async fn schema(&self, payload: PayloadColumn) -> Schema {
        Schema::new(self.database().await)
            .with_outbox(OutboxMapping::default(), payload)
            .with_markers(MarkerMapping::default())
            .with_transactions()
    }

    /// Connections of their own, as another process has them.
    pub async fn database(&self) -> Database {
        match self {
            Self::Server(bench) => bench.database().into(),
            Self::File(file) => file.database().await.into(),
        }
    }

    pub async fn outbox(&self) -> Outbox {
        self.outbox_keeping(Keeping::default()).await
    }

    pub async fn outbox_keeping(&self, keeping: Keeping) -> Outbox {
        Outbox::with_keeping(self.database().await, OutboxMapping::default(), "relay-test", keeping)
    }

    pub async fn inbox(&self) -> Inbox {
        Inbox::new(self.database().await, MarkerMapping::default())
    }

    /// The server's database.
    pub fn into_bench(self) -> Bench {
        match self {
            Self::Server(bench) => bench,
            Self::File(_) => panic!("a file is on no server"),
        }
    }

    /// Runs SQL behind the stores' back; gives the database's refusal as an error.
    pub async fn attempt(&self, sql: &str) -> Result<(), String> {
        let statement = raw_sql(AssertSqlSafe(sql));
        let result = match self {
            Self::Server(bench) => statement.execute(&bench.pool).await.map(drop),
            Self::File(file) => statement.execute(&file.eye).await.map(drop),
        };
        result.map_err(|error| error.to_string())
    }

    /// Runs SQL behind the stores' back.
    pub async fn run(&self, sql: &str) {
        self.attempt(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }

    /// What a query finds, as text.
    pub async fn rows(&self, sql: &str) -> Vec<Vec<Option<String>>> {
        fn cells<R: Row<Database: sqlx::Database<Row = R>>>(row: &R) -> Vec<Option<String>>
        where
            usize: sqlx::ColumnIndex<R>,
            for<'r> Option<String>: sqlx::Decode<'r, R::Database>,
        {
            (0..row.len()).map(|column| row.try_get_unchecked(column).expect("text")).collect()
        }
        let statement = raw_sql(AssertSqlSafe(sql));
        let rows = match self {
            Self::Server(bench) => {
                let rows = statement.fetch_all(&bench.pool).await;
                rows.map(|rows| rows.iter().map(cells).collect())
            }
            Self::File(file) => {
                let rows = statement.fetch_all(&file.eye).await;
                rows.map(|rows| rows.iter().map(cells).collect())
            }
        };
        rows.unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    /// The first column of what a query finds, which is never NULL.
    pub async fn lines(&self, sql: &str) -> Vec<String> {
        let rows = self.rows(sql).await.into_iter();
        rows.map(|row| row.into_iter().next().flatten().expect("not NULL")).collect()
    }

    pub async fn number(&self, sql: &str) -> i64 {
        self.lines(sql).await[0].parse().expect("a number")
    }

    /// A transaction that writes.
    pub async fn begin(&self) -> Held {
        self.begin_at("REPEATABLE READ").await
    }

    /// The same on this isolation level, which a file does not know.
    pub async fn begin_at(&self, level: &str) -> Held {
        match self {
            Self::Server(bench) => {
                let mut connection = bench.pool.acquire().await.expect("a connection");
                let level = format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}");
                raw_sql(AssertSqlSafe(level)).execute(&mut *connection).await.expect("the level is set");
                Held::Server(Transaction::begin(connection, None).await.expect("it begins"))
            }
            Self::File(file) => {
                Held::File(file.eye.begin_with("BEGIN IMMEDIATE").await.expect("a transaction begins"))
            }
        }
    }

    /// Runs SQL in a transaction that stays open.
    pub async fn hold(&self, sql: &str) -> Held {
        let mut held = self.begin().await;
        held.run(sql).await;
        held
    }

    /// How many other sessions have a transaction open: on a server one stands for all.
    pub async fn open_transactions(&self) -> u32 {
        match self {
            Self::Server(bench) => bench.open_transactions().await.try_into().expect("a count"),
            Self::File(file) => file.is_locked().await.into(),
        }
    }

    /// A text as an expression, whatever is in it.
    pub fn text(&self, text: &str) -> String {
        match self {
            Self::Server(_) => format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''")),
            // In a file's SQL a NUL ends the statement.
            Self::File(_) => format!("CAST({} AS TEXT)", Self::bytes(text.as_bytes())),
        }
    }

    /// Bytes as an expression.
    pub fn bytes(bytes: &[u8]) -> String {
        const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
        // Payloads of megabytes come this way, and a chain of iterators that is not optimised takes seconds for each.
        let mut hex = vec![0; 2 * bytes.len()];
        for (byte, pair) in bytes.iter().zip(hex.as_chunks_mut::<2>().0) {
            *pair = [DIGITS[*byte as usize / 16], DIGITS[*byte as usize % 16]];
        }
        format!("X'{}'", String::from_utf8(hex).expect("digits are text"))
    }

    /// The date so many milliseconds from now, as an expression.
    pub fn at(&self, millis: i64) -> String {
        match self {
            Self::Server(_) => format!("NOW(6) + INTERVAL {millis} * 1000 MICROSECOND"),
            Self::File(_) => {
                let sign = if millis < 0 { '-' } else { '+' };
                let (seconds, rest) = (millis.abs() / 1000, millis.abs() % 1000);
                format!("strftime('%Y-%m-%d %H:%M:%f000', 'now', '{sign}{seconds}.{rest:03} seconds')")
            }
        }
    }

    /// The date this long ago, as an expression.
    pub fn ago(&self, time: Duration) -> String {
        self.at(-i64::try_from(time.as_millis()).expect("a short time"))
    }

    /// How many milliseconds there are until the date in a column, as an expression.
    pub fn millis_until(&self, column: &str) -> String {
        match self {
            Self::Server(_) => format!("TIMESTAMPDIFF(MICROSECOND, NOW(6), {column}) DIV 1000"),
            Self::File(_) => {
                format!("CAST(ROUND((julianday({column}) - julianday('now')) * 86400000) AS INTEGER)")
            }
        }
    }

    /// Appends events in one transaction, after `before` earlier ones; `full` tables know the types of aggregates.
    pub async fn append(&self, rows: &[OrderedRow], before: usize, full: bool) {
        let optional =
            |text: &Option<String>| text.as_ref().map_or("NULL".to_owned(), |text| self.text(text));
        let values = rows.iter().enumerate().map(|(place, row)| {
            let OrderedRow { status, attempts, .. } = row;
            let (id, aggregate, due) =
                (self.text(&row.id), optional(&row.aggregate), self.at(row.due_in_millis));
            let kind = if full { format!(", {}", optional(&row.kind)) } else { String::new() };
            let created = format!("'2026-01-01 00:00:00.{:06}'", before + place);
            format!(
                "({id}, 'OrderPaid', '{{}}', {aggregate}, {attempts}, '{status}', {created}, {due}{kind})"
            )
        });
        let values = values.collect::<Vec<_>>().join(", ");
        let kind = if full { ", aggregate_type" } else { "" };
        self.run(&format!(
            "INSERT INTO outbox_event (event_id, event_type, payload, aggregate_id, attempts, status, created_at, \
             available_at{kind}) VALUES {values}"
        ))
        .await;
    }

    /// Inserts an event that is due since a second.
    pub async fn insert(&self, id: &str) {
        let due = self.ago(Duration::from_secs(1));
        self.run(&format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, attempts, available_at, \
             created_at) VALUES ('{id}', 42, 'OrderPaid', '{{\"orderId\":42}}', 'NEW', 0, {due}, {due})"
        ))
        .await;
    }
}
