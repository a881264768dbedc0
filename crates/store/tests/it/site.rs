//! Fixtures for tests that run on every database.

use std::time::Duration;

use consign_conformance::ordered::OrderedRow;
use consign_conformance::proxy::Proxy;
use consign_core::delivery::Message;
use consign_core::event::{EventId, NewEvent};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::Operation;
use consign_store::append::AppendError;
use consign_store::mapping::{MarkerMapping, OutboxMapping};
use consign_store::retention::Keeping;
use consign_store::{Backend, Database, Inbox, Outbox, PayloadColumn, Schema, mysql};
use consign_testkit::postgres::{OPEN_TRANSACTIONS, TestDatabase};
use consign_testkit::servers::proxied;
use consign_testkit::sql::Sql;
use sqlx::{AssertSqlSafe, MySql, Postgres, Sqlite, Transaction, raw_sql};
use tokio::task::JoinSet;

use crate::mysql::server::{Bench, CONTRACT_MARKERS, CONTRACT_OUTBOX, Server};
use crate::postgres::server as postgres;
use crate::sqlite::file::{CONTRACT, File};

pub const POINTS_ACCOUNT: &str =
    "CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL)";
/// A query for the numbers from 0 to 9,999, in the column `number`.
pub const NUMBERS: &str = "WITH RECURSIVE ten (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM ten WHERE n < 9)
    SELECT a.n + 10 * b.n + 100 * c.n + 1000 * d.n AS number FROM ten a, ten b, ten c, ten d";

/// Returns a store for the outbox table with the default names.
pub fn outbox_on<D: Backend>(database: D) -> Outbox<D> {
    Outbox::new(database, OutboxMapping::default(), "relay-test")
}

/// Returns a store for the marker table with the default names.
pub fn inbox_on<D: Backend>(database: D) -> Inbox<D> {
    Inbox::new(database, MarkerMapping::default())
}

/// Runs each future in its own task, and returns their results in the order of completion.
pub async fn in_parallel<T: Send + 'static>(
    work: impl IntoIterator<Item: Future<Output = T> + Send + 'static>,
) -> Vec<T> {
    work.into_iter().collect::<JoinSet<_>>().join_all().await
}

/// The kind of database that a test runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// MySQL or MariaDB.
    Server(Server),
    Postgres,
    File,
}

impl Place {
    pub const MYSQL: Self = Self::Server(Server::MySql);
    pub const MARIADB: Self = Self::Server(Server::MariaDb);
    pub const POSTGRES: Self = Self::Postgres;
    pub const SQLITE: Self = Self::File;
}

/// A database that belongs to one test.
pub enum Site {
    Server(Bench),
    Postgres(TestDatabase),
    File(File),
}

impl std::ops::Deref for Site {
    type Target = Sql;

    fn deref(&self) -> &Sql {
        match self {
            Self::Server(bench) => bench,
            Self::Postgres(scratch) => scratch,
            Self::File(file) => file,
        }
    }
}

/// An open transaction, which holds its locks until it ends.
#[derive(Debug)]
pub enum Held {
    Server(Transaction<'static, MySql>),
    Postgres(Transaction<'static, Postgres>),
    File(Transaction<'static, Sqlite>),
}

impl Held {
    /// Rolls back.
    pub async fn release(self) {
        let ended = match self {
            Self::Server(held) => held.rollback().await,
            Self::Postgres(held) => held.rollback().await,
            Self::File(held) => held.rollback().await,
        };
        ended.expect("the rollback failed");
    }

    pub async fn commit(self) {
        let ended = match self {
            Self::Server(held) => held.commit().await,
            Self::Postgres(held) => held.commit().await,
            Self::File(held) => held.commit().await,
        };
        ended.expect("the commit failed");
    }

    /// Runs SQL, and returns how many rows it returned.
    pub async fn count(&mut self, sql: &str) -> usize {
        let statement = raw_sql(AssertSqlSafe(sql));
        let result = match self {
            Self::Server(held) => statement.fetch_all(&mut **held).await.map(|rows| rows.len()),
            Self::Postgres(held) => statement.fetch_all(&mut **held).await.map(|rows| rows.len()),
            Self::File(held) => statement.fetch_all(&mut **held).await.map(|rows| rows.len()),
        };
        result.unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    pub async fn run(&mut self, sql: &str) {
        self.count(sql).await;
    }

    /// Appends events, as a producer would.
    pub async fn append(&mut self, site: &Site, events: Vec<NewEvent>) -> Result<Vec<EventId>, AppendError> {
        self.append_to(site, OutboxMapping::default(), events).await
    }

    pub async fn append_to(
        &mut self,
        site: &Site,
        mapping: OutboxMapping,
        events: Vec<NewEvent>,
    ) -> Result<Vec<EventId>, AppendError> {
        match (self, site.database().await) {
            (Self::Server(tx), Database::MySql(own)) => {
                Outbox::new(own, mapping, "app").append_all(tx, events).await
            }
            (Self::Postgres(tx), Database::Postgres(own)) => {
                Outbox::new(own, mapping, "app").append_all(tx, events).await
            }
            (Self::File(tx), Database::Sqlite(own)) => {
                Outbox::new(own, mapping, "app").append_all(tx, events).await
            }
            _ => panic!("the transaction belongs to another database"),
        }
    }

    /// Applies an operation, as an application with its own consumer loop would.
    pub async fn apply(&mut self, site: &Site, operation: &Operation) -> Result<Processed, ProcessError> {
        self.apply_message(site, operation, &Message::default()).await
    }

    pub async fn apply_message(
        &mut self,
        site: &Site,
        operation: &Operation,
        message: &Message,
    ) -> Result<Processed, ProcessError> {
        match (self, site.database().await) {
            (Self::Server(tx), Database::MySql(own)) => inbox_on(own).apply(tx, operation, message).await,
            (Self::Postgres(tx), Database::Postgres(own)) => {
                inbox_on(own).apply(tx, operation, message).await
            }
            (Self::File(tx), Database::Sqlite(own)) => inbox_on(own).apply(tx, operation, message).await,
            _ => panic!("the transaction belongs to another database"),
        }
    }
}

impl Site {
    pub async fn empty(place: Place) -> Self {
        match place {
            Place::Server(server) => Self::Server(Bench::new(server).await),
            Place::Postgres => Self::Postgres(TestDatabase::new().await),
            Place::File => Self::File(File::empty().await),
        }
    }

    /// Creates all of consign's tables. Duplicates are compared by `user_id` and `amount`.
    pub async fn migrated(place: Place) -> Self {
        if place == Place::File {
            return Self::File(File::migrated().await);
        }
        let site = Self::empty(place).await;
        site.schema(PayloadColumn::Json).await.apply().await.expect("the migration failed");
        site.run("ALTER TABLE consumed_operation ADD user_id BIGINT, ADD amount BIGINT").await;
        site
    }

    /// Creates all of consign's tables, and the index that ordered relays need.
    pub async fn ordered(place: Place, payload: PayloadColumn) -> Self {
        let site = Self::empty(place).await;
        site.schema(payload).await.with_order().apply().await.expect("the migration failed");
        site
    }

    /// Like [`Site::migrated`], plus the account of user 7 with no points.
    pub async fn with_account(place: Place) -> Self {
        let site = Self::migrated(place).await;
        site.run(POINTS_ACCOUNT).await;
        site.run("INSERT INTO points_account VALUES (7, 0)").await;
        site
    }

    /// Creates a database with only the minimal outbox and deduplication tables.
    pub async fn contract(place: Place) -> Self {
        let site = Self::empty(place).await;
        site.run_contract().await;
        site
    }

    /// Creates the minimal outbox and deduplication tables.
    pub async fn run_contract(&self) {
        match self {
            Self::Server(bench) => {
                bench.run(CONTRACT_OUTBOX).await;
                bench.run(CONTRACT_MARKERS).await;
            }
            Self::Postgres(scratch) => scratch.run(postgres::CONTRACT).await,
            Self::File(file) => file.run(CONTRACT).await,
        }
    }

    /// Creates the minimal outbox table and all of consign's other tables.
    pub async fn contract_outbox(place: Place) -> Self {
        let site = Self::contract(place).await;
        let records = Schema::new(site.database().await).with_markers(MarkerMapping::default());
        records.apply().await.expect("the migration failed");
        site
    }

    /// Returns the schema of all of consign's tables, with their default names.
    pub async fn schema(&self, payload: PayloadColumn) -> Schema {
        Schema::new(self.database().await)
            .with_outbox(OutboxMapping::default(), payload)
            .with_markers(MarkerMapping::default())
            .with_transactions()
    }

    /// Opens separate connections, as another process would.
    pub async fn database(&self) -> Database {
        match self {
            Self::Server(bench) => bench.database().into(),
            Self::Postgres(scratch) => postgres::open(scratch).into(),
            Self::File(file) => file.database().await.into(),
        }
    }

    /// Starts a proxy in front of a server. Returns it with a function that opens a pool of a given size.
    pub async fn behind_proxy(&self) -> (Proxy, Box<dyn Fn(u32) -> Database + Send + Sync>) {
        if let Self::Postgres(scratch) = self {
            let (proxy, url) = proxied(&scratch.url()).await;
            let open = move |connections| {
                let mut options = postgres::options(url.clone());
                options.connections_max = connections;
                consign_store::postgres::Database::open(&options).unwrap().into()
            };
            return (proxy, Box::new(open));
        }
        let Self::Server(bench) = self else { panic!("this test needs a server") };
        let (proxy, options) = bench.proxied().await;
        let open = move |connections_max| {
            mysql::Database::open(&mysql::Options { connections_max, ..options.clone() }).unwrap().into()
        };
        (proxy, Box::new(open))
    }

    pub async fn outbox(&self) -> Outbox {
        self.outbox_keeping(Keeping::default()).await
    }

    pub async fn outbox_keeping(&self, keeping: Keeping) -> Outbox {
        Outbox::with_keeping(self.database().await, OutboxMapping::default(), "relay-test", keeping)
    }

    pub async fn inbox(&self) -> Inbox {
        inbox_on(self.database().await)
    }

    pub fn into_bench(self) -> Bench {
        match self {
            Self::Server(bench) => bench,
            Self::Postgres(_) | Self::File(_) => panic!("this test needs MySQL or MariaDB"),
        }
    }

    /// Begins a write transaction.
    pub async fn begin(&self) -> Held {
        self.begin_at("REPEATABLE READ").await
    }

    /// Begins a write transaction at an isolation level. SQLite ignores the level.
    pub async fn begin_at(&self, level: &str) -> Held {
        match self {
            Self::Server(bench) => {
                let mut connection = bench.pool.acquire().await.expect("cannot get a connection");
                let level = format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}");
                raw_sql(AssertSqlSafe(level))
                    .execute(&mut *connection)
                    .await
                    .expect("cannot set the isolation level");
                Held::Server(Transaction::begin(connection, None).await.expect("cannot begin a transaction"))
            }
            Self::Postgres(scratch) => {
                let begin = AssertSqlSafe(format!("BEGIN ISOLATION LEVEL {level}"));
                Held::Postgres(scratch.pool.begin_with(begin).await.expect("cannot begin a transaction"))
            }
            Self::File(file) => {
                Held::File(file.pool.begin_with("BEGIN IMMEDIATE").await.expect("cannot begin a transaction"))
            }
        }
    }

    /// Runs SQL in a transaction that stays open.
    pub async fn hold(&self, sql: &str) -> Held {
        let mut held = self.begin().await;
        held.run(sql).await;
        held
    }

    /// Returns 1 if another session has an open transaction, and 0 otherwise.
    pub async fn open_transactions(&self) -> u32 {
        match self {
            Self::Server(bench) => bench.open_transactions().await.try_into().expect("the count is negative"),
            Self::Postgres(_) => {
                self.number(OPEN_TRANSACTIONS).await.try_into().expect("the count is negative")
            }
            Self::File(file) => file.is_locked().await.into(),
        }
    }

    /// Returns a SQL literal for arbitrary text.
    pub fn text(&self, text: &str) -> String {
        match self {
            Self::Server(_) => format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''")),
            Self::Postgres(_) => format!("'{}'", text.replace('\'', "''")),
            // In SQLite, a NUL character would end the statement.
            Self::File(_) => format!("CAST({} AS TEXT)", Self::bytes(text.as_bytes())),
        }
    }

    /// Returns a SQL literal for arbitrary bytes.
    pub fn bytes(bytes: &[u8]) -> String {
        const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
        // A plain loop, because an iterator chain takes seconds for a payload of megabytes in a debug build.
        let mut hex = vec![0; 2 * bytes.len()];
        for (byte, pair) in bytes.iter().zip(hex.as_chunks_mut::<2>().0) {
            *pair = [DIGITS[*byte as usize / 16], DIGITS[*byte as usize % 16]];
        }
        format!("X'{}'", String::from_utf8(hex).expect("hexadecimal digits are valid UTF-8"))
    }

    /// Returns a SQL expression for the time `millis` milliseconds from now.
    pub fn at(&self, millis: i64) -> String {
        match self {
            Self::Server(_) => format!("NOW(6) + INTERVAL {millis} * 1000 MICROSECOND"),
            Self::Postgres(_) => format!("statement_timestamp() + INTERVAL '1 millisecond' * {millis}"),
            Self::File(_) => {
                let sign = if millis < 0 { '-' } else { '+' };
                let seconds = millis.abs() / 1000;
                let rest = millis.abs() % 1000;
                format!("strftime('%Y-%m-%d %H:%M:%f000', 'now', '{sign}{seconds}.{rest:03} seconds')")
            }
        }
    }

    /// Returns a SQL expression for the current time minus `time`.
    pub fn ago(&self, time: Duration) -> String {
        self.at(-i64::try_from(time.as_millis()).expect("the duration is too long"))
    }

    /// Returns a SQL expression for the milliseconds until the timestamp in `column`.
    pub fn millis_until(&self, column: &str) -> String {
        match self {
            Self::Server(_) => format!("TIMESTAMPDIFF(MICROSECOND, NOW(6), {column}) DIV 1000"),
            Self::Postgres(_) => {
                format!("CAST(EXTRACT(EPOCH FROM {column} - statement_timestamp()) * 1000 AS BIGINT)")
            }
            Self::File(_) => {
                format!("CAST(ROUND((julianday({column}) - julianday('now')) * 86400000) AS INTEGER)")
            }
        }
    }

    /// Inserts `rows` in one statement, ordered after `before` earlier events. Set `full` if the table has an
    /// `aggregate_type` column.
    pub async fn append(&self, rows: &[OrderedRow], before: usize, full: bool) {
        let optional =
            |text: &Option<String>| text.as_ref().map_or("NULL".to_owned(), |text| self.text(text));
        let values = rows.iter().enumerate().map(|(place, row)| {
            let OrderedRow { status, attempts, .. } = row;
            let id = self.text(&row.id);
            let aggregate = optional(&row.aggregate);
            let due = self.at(row.due_in_millis);
            let kind = if full { format!(", {}", optional(&row.kind)) } else { String::new() };
            // A row that is due long after its creation counts as scheduled.
            let year = if row.due_in_millis > 0 && row.attempts == 0 { 2026 } else { 2037 };
            let created = format!("'{year}-01-01 00:00:00.{:06}'", before + place);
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

    /// Changes outbox rows. `change` is the part of the statement after `SET`.
    pub async fn update(&self, change: &str) {
        self.run(&format!("UPDATE outbox_event SET {change}")).await;
    }

    pub async fn insert_all(&self, ids: &[&str]) {
        for id in ids {
            self.insert(id).await;
        }
    }

    /// Inserts an event that became due one second ago.
    pub async fn insert(&self, id: &str) {
        let due = self.ago(Duration::from_secs(1));
        self.run(&format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, attempts, available_at, \
             created_at) VALUES ('{id}', 42, 'OrderPaid', '{{\"orderId\":42}}', 'NEW', 0, {due}, {due})"
        ))
        .await;
    }
}
