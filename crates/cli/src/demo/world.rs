//! The demo's directory, with three SQLite files, one config and one log.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use consign_config::{At, Config, Environment, parts};
use sqlx::SqlitePool;
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions, SqliteSynchronous};

use crate::platform;

/// Number of accounts that collect points.
pub const USERS: u64 = 50;
/// How long the demo waits for a database that a stalled process has locked.
pub const LOCK_TIMEOUT: Duration = Duration::from_mins(1);

/// Current row counts, which show the demo's progress.
#[derive(Clone, Copy, Debug)]
pub struct DemoCounts {
    pub sent: u64,
    /// Events that wait for a relay.
    pub pending: u64,
    /// Messages that wait for a consumer, in a queue or for a retry.
    pub undelivered: u64,
    /// Markers of the points consumer.
    pub applied: u64,
}

impl DemoCounts {
    pub const fn is_drained(self) -> bool {
        self.pending == 0 && self.undelivered == 0
    }
}

/// The demo's directory and a connection to its databases.
pub struct World {
    folder: PathBuf,
    temporary: Option<tempfile::TempDir>,
    connection: SqlitePool,
}

/// A queue without a consumer, which keeps a copy of every published message for the audit.
pub const TAP: &str = "tap";

const CONFIG: &str = "consign.toml";

const ORDERS_SCHEMA: &str = "
CREATE TABLE purchase_order (id INTEGER PRIMARY KEY, user_id INTEGER NOT NULL, amount INTEGER NOT NULL,
                             status TEXT NOT NULL);";

impl World {
    pub async fn create(folder: Option<&Path>, keep: bool) -> anyhow::Result<Self> {
        let (folder, temporary) = if let Some(folder) = folder {
            std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
            anyhow::ensure!(
                std::fs::read_dir(folder)?.next().is_none(),
                "--dir {} is not empty: choose a new folder",
                folder.display()
            );
            (platform::absolute_path(folder)?, None)
        } else {
            let temporary = tempfile::Builder::new().prefix("consign-demo-").tempdir()?;
            (temporary.path().to_path_buf(), Some(temporary))
        };
        std::fs::write(folder.join(CONFIG), include_str!("consign.toml"))?;
        create_schema(&folder).await?;
        let connection = open_attached(&folder).await?;
        let mut world = Self { folder, temporary, connection };
        if keep {
            world.detach();
        }
        Ok(world)
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    pub fn config(&self) -> PathBuf {
        self.folder.join(CONFIG)
    }

    pub fn log(&self) -> PathBuf {
        self.folder.join("processes.log")
    }

    pub fn log_tail(&self) -> String {
        const LINES: usize = 15;
        let text = std::fs::read_to_string(self.log()).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(LINES)..].join("\n")
    }

    /// Keeps the directory from being deleted, and returns its path.
    pub fn keep_for_inspection(mut self) -> PathBuf {
        self.detach();
        self.folder
    }

    fn detach(&mut self) {
        if let Some(temporary) = self.temporary.take() {
            let _ = temporary.keep();
        }
    }

    pub async fn points_pool(&self) -> anyhow::Result<SqlitePool> {
        open_pool(&self.folder.join("points.db")).await
    }

    /// Returns a connection to the orders database, with `queue` and `points` attached.
    pub const fn connection(&self) -> &SqlitePool {
        &self.connection
    }

    pub async fn counts(&self) -> anyhow::Result<DemoCounts> {
        let sql = "SELECT (SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'),
                          (SELECT COUNT(*) FROM outbox_event WHERE status IN ('NEW', 'SENDING')),
                          (SELECT COUNT(*) FROM queue.consign_queue_message WHERE queue <> 'tap')
                          + (SELECT COUNT(*) FROM points.consign_parked_delivery WHERE reason <> 'DEAD'),
                          (SELECT COUNT(*) FROM points.consumed_operation WHERE consumer_name = 'points-award')";
        let (sent, pending, undelivered, applied) = sqlx::query_as(sql).fetch_one(&self.connection).await?;
        Ok(DemoCounts { sent, pending, undelivered, applied })
    }
}

async fn create_schema(folder: &Path) -> anyhow::Result<()> {
    let orders = open_pool(&folder.join("orders.db")).await?;
    sqlx::raw_sql(ORDERS_SCHEMA).execute(&orders).await?;
    let points = open_pool(&folder.join("points.db")).await?;
    sqlx::raw_sql(include_str!("points.sql")).execute(&points).await?;
    for user in 1..=i64::try_from(USERS)? {
        sqlx::query("INSERT INTO points_account (user_id, points) VALUES (?, 0)")
            .bind(user)
            .execute(&points)
            .await?;
    }
    // The user's variables must not redirect the demo to a real database.
    let config = Config::load(&folder.join(CONFIG), &Environment::default())?;
    parts::open_store(&config).await?.migrate(&config).await.context("cannot create the demo's tables")?;
    // The child processes also create the queue file, but on a busy machine not before the first poll.
    for (name, destination) in &config.destinations {
        destination.apply(At { config: &config, name }).await?;
    }
    Ok(())
}

async fn open_pool(path: &Path) -> anyhow::Result<SqlitePool> {
    let options = SqliteConnectOptions::new()
        .filename(path)
        .create_if_missing(true)
        .journal_mode(SqliteJournalMode::Wal)
        .synchronous(SqliteSynchronous::Full)
        .busy_timeout(LOCK_TIMEOUT);
    SqlitePoolOptions::new()
        .max_connections(1)
        // A new connection would lack the attached databases and the views.
        .max_lifetime(None)
        .idle_timeout(None)
        .connect_with(options)
        .await
        .with_context(|| format!("cannot open {}", path.display()))
}

async fn open_attached(folder: &Path) -> anyhow::Result<SqlitePool> {
    let connection = open_pool(&folder.join("orders.db")).await?;
    for (file, name) in [("queue.db", "queue"), ("points.db", "points")] {
        let path = folder.join(file);
        let path = path.to_str().context("the demo's folder must have a UTF-8 path")?;
        sqlx::query("ATTACH DATABASE ? AS ?").bind(path).bind(name).execute(&connection).await?;
    }
    sqlx::raw_sql(include_str!("views.sql")).execute(&connection).await?;
    Ok(connection)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_databases_can_be_queried_before_any_process_runs() {
        let world = World::create(None, false).await.unwrap();

        let seen = world.counts().await.unwrap();

        assert_eq!((seen.sent, seen.pending, seen.undelivered, seen.applied), (0, 0, 0, 0));
    }
}
