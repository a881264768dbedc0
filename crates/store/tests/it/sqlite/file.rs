//! Fixtures for tests on SQLite.

use std::path::PathBuf;
use std::time::Duration;

use consign_core::event::NewEvent;
use consign_store::mapping::{MarkerMapping, OutboxMapping};
use consign_store::sqlite::{Creation, Database, Inbox, Options, Outbox, Schema};
use consign_testkit::sql::Sql;
pub use consign_testkit::waiting::PATIENCE;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool, SqlitePoolOptions};

/// The minimal tables that consign supports without a migration, written with MySQL's column types.
pub const CONTRACT: &str = "
CREATE TABLE outbox_event (
    event_id VARCHAR(64) PRIMARY KEY, aggregate_id BIGINT, event_type VARCHAR(64), payload JSON,
    status VARCHAR(16), attempts INT DEFAULT 0, available_at DATETIME(6), lease_token VARCHAR(64) NULL,
    locked_until DATETIME(6) NULL, created_at DATETIME(6));
CREATE INDEX idx_pending ON outbox_event (status, available_at, event_id);
CREATE TABLE consumed_operation (
    consumer_name VARCHAR(64), business_key VARCHAR(128), event_id VARCHAR(64), user_id BIGINT, amount BIGINT,
    PRIMARY KEY (consumer_name, business_key));";

/// A temporary database file.
pub struct File {
    directory: tempfile::TempDir,
    /// The test's own connections, which bypass the stores.
    pub pool: SqlitePool,
    sql: Sql,
}

consign_testkit::delegate!(File => sql: Sql);

impl File {
    pub async fn empty() -> Self {
        let directory = tempfile::tempdir().expect("cannot create a temporary directory");
        let path = directory.path().join("store.db");
        Database::open(&path, Creation::IfMissing).await.expect("cannot create the file").close().await;
        let options = SqliteConnectOptions::new().filename(&path).busy_timeout(PATIENCE).foreign_keys(false);
        let pool = SqlitePoolOptions::new().max_connections(2).connect_lazy_with(options);
        Self { directory, sql: Sql::Sqlite(pool.clone()), pool }
    }

    /// Creates all of consign's tables. Duplicates are compared by `user_id` and `amount`.
    pub async fn migrated() -> Self {
        let file = Self::empty().await;
        file.schema().await.apply().await.expect("cannot create the tables");
        file.run("ALTER TABLE consumed_operation ADD user_id BIGINT; ALTER TABLE consumed_operation ADD amount BIGINT")
            .await;
        file
    }

    /// Creates the [`CONTRACT`] tables and consign's auxiliary tables.
    pub async fn contract() -> Self {
        let file = Self::empty().await;
        file.run(CONTRACT).await;
        for statement in file.schema().await.plan().await.expect("cannot plan the migration") {
            if statement.starts_with("CREATE TABLE IF NOT EXISTS") {
                file.run(&statement).await;
            }
        }
        file
    }

    pub fn path(&self) -> PathBuf {
        self.directory.path().join("store.db")
    }

    /// Opens separate connections, as another process would. The busy timeout is long because it also limits the time to
    /// open a connection.
    pub async fn database(&self) -> Database {
        self.database_with(PATIENCE).await
    }

    /// Opens connections with a short busy timeout, for tests that expect a lock wait to fail.
    pub async fn hasty_database(&self) -> Database {
        self.database_with(Duration::from_millis(500)).await
    }

    pub async fn database_with(&self, busy_timeout: Duration) -> Database {
        let options = Options { busy_timeout, ..Options::default() };
        Database::open_with(self.path(), options).await.expect("cannot open the file")
    }

    pub async fn outbox(&self) -> Outbox {
        Outbox::new(self.database().await, OutboxMapping::default(), "test")
    }

    pub async fn inbox(&self) -> Inbox {
        Inbox::new(self.database().await, MarkerMapping::default())
    }

    /// Returns the schema of all of consign's tables, with their default names.
    pub async fn schema(&self) -> Schema {
        Schema::new(self.database().await)
            .with_outbox(OutboxMapping::default())
            .with_markers(MarkerMapping::default())
            .with_transactions()
    }

    /// Returns whether any connection currently holds the write lock.
    pub async fn is_locked(&self) -> bool {
        let options = SqliteConnectOptions::new().filename(self.path()).busy_timeout(Duration::ZERO);
        let mut connection = sqlx::ConnectOptions::connect(&options).await.expect("cannot open the file");
        let begun = sqlx::raw_sql("BEGIN IMMEDIATE").execute(&mut connection).await;
        sqlx::Connection::close(connection).await.expect("cannot close the connection");
        begun.is_err()
    }
}

/// Appends `count` events, each in a transaction of its own.
pub async fn produce(outbox: Outbox, count: i64) {
    for number in 0..count {
        let mut tx = outbox.database().begin().await.expect("a producer waits for its turn");
        outbox.append(&mut tx, NewEvent::new("OrderPaid", number, "{}")).await.expect("the event fits");
        tx.commit().await.expect("the transaction commits");
    }
}
