//! The temporary tables of `bench scale`. The server generates their rows.

use std::time::{Duration, Instant};

use anyhow::Context;
use consign_config::Config;
use sqlx::{MySql, Transaction};

use crate::database::Database;

/// The baseline table, which holds only the rows to claim.
pub const EMPTY: &str = "consign_bench_scale_empty";
/// A table with many SENT rows.
pub const SENT: &str = "consign_bench_scale_sent";
/// A table with many NEW rows.
pub const BACKLOG: &str = "consign_bench_scale_backlog";
/// A table with many locked rows ahead of the rows to claim, and as many that are not due yet.
pub const LOCKED: &str = "consign_bench_scale_locked";

/// Rows per INSERT, which limits the undo log of a transaction.
pub const CHUNK: u32 = 100_000;

/// A set of similar rows to insert.
#[derive(Clone, Copy, Debug)]
pub struct Fill {
    pub table: &'static str,
    /// Prefix of the event ids.
    pub prefix: &'static str,
    pub status: &'static str,
    pub rows: u32,
    /// Creation and due time of the first row, in seconds from now. Each further row is due 1 µs later.
    pub due_seconds: i32,
}

pub struct Scratch {
    pub database: Database,
}

impl Scratch {
    /// Creates the tables, replacing any left by an interrupted run.
    pub async fn create(config: &Config) -> anyhow::Result<Self> {
        let database = Database::open(config, config.store.connections, "bench scale").await?;
        let scratch = Self { database };
        scratch.remove().await?;
        scratch.database.create_outboxes(&[EMPTY, SENT, BACKLOG, LOCKED]).await?;
        Ok(scratch)
    }

    pub async fn remove(&self) -> anyhow::Result<()> {
        self.database.drop_tables(&[EMPTY, SENT, BACKLOG, LOCKED]).await
    }

    /// Inserts the rows and periodically prints the estimated remaining time.
    pub async fn fill(&self, fill: Fill) -> anyhow::Result<()> {
        const PRINT_INTERVAL: Duration = Duration::from_secs(10);
        let Fill { table, prefix, status, rows, due_seconds } = fill;
        let (started, mut last_printed) = (Instant::now(), Instant::now());
        for first in (0..rows).step_by(CHUNK as usize) {
            let count = CHUNK.min(rows - first);
            self.database.sql(format!(
                "INSERT INTO {table} (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
                 WITH RECURSIVE ten (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM ten WHERE n < 9)
                 SELECT CONCAT('{prefix}-', LPAD(number, 9, '0')), number, 'OrderPaid',
                        JSON_OBJECT('orderId', number, 'userId', 7, 'amount', 100), '{status}',
                        NOW(6) + INTERVAL {due_seconds} SECOND + INTERVAL number MICROSECOND,
                        NOW(6) + INTERVAL {due_seconds} SECOND
                 FROM (SELECT {first} + a.n + 10 * b.n + 100 * c.n + 1000 * d.n + 10000 * e.n AS number
                       FROM ten a, ten b, ten c, ten d, ten e) AS numbers
                 WHERE number < {first} + {count}
                 ORDER BY number"
            ))
            .await?;
            let filled = first + count;
            if last_printed.elapsed() >= PRINT_INTERVAL && filled < rows {
                let left = started.elapsed().mul_f64(f64::from(rows - filled) / f64::from(filled));
                eprintln!(
                    "bench: {filled} of {rows} {status} rows in {table}, about {} s left",
                    left.as_secs()
                );
                last_printed = Instant::now();
            }
        }
        Ok(())
    }

    /// Refreshes the table statistics, so that results do not depend on when the server last did.
    pub async fn analyze(&self, table: &str) -> anyhow::Result<()> {
        self.database.sql(format!("ANALYZE TABLE {table}")).await
    }

    /// Returns an open transaction that locks all rows whose ids start with `prefix`.
    pub async fn hold(
        &self,
        table: &str,
        prefix: &str,
        rows: u32,
    ) -> anyhow::Result<Transaction<'static, MySql>> {
        let mut holder = self.database.pool().begin().await?;
        let sql = format!(
            "SELECT COUNT(*) FROM (SELECT event_id FROM {table} WHERE event_id LIKE '{prefix}-%' FOR UPDATE) AS held"
        );
        let held: i64 = sqlx::query_scalar(sqlx::AssertSqlSafe(sql))
            .fetch_one(&mut *holder)
            .await
            .context("cannot lock the rows")?;
        anyhow::ensure!(held == i64::from(rows), "only {held} of {rows} rows were locked");
        Ok(holder)
    }
}
