//! The configured MySQL database, in which the benchmarks create their own tables.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use consign::clock::ProcessClock;
use consign::draw::SystemDraw;
use consign_config::{Config, parts};
use consign_core::lease::ClaimRequest;
use consign_core::ports::OutboxStore;
use consign_core::time::Draw;
use consign_store::mapping::{Identifier, OutboxMapping};
use consign_store::mysql::{self, Outbox, PayloadColumn, Schema};
use sqlx::{AssertSqlSafe, MySqlPool};

/// Rows per claim in [`timed_claim`].
pub const CLAIM_ROWS: u32 = 200;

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

#[derive(Clone)]
pub struct Database {
    pub store: mysql::Database,
}

impl Database {
    /// Opens a pool of at most `connections`. `bench` names the command in error messages.
    pub async fn open(config: &Config, connections: u32, bench: &str) -> anyhow::Result<Self> {
        let mut config = config.clone();
        config.store.connections = connections;
        match parts::open_store(&config).await?.home {
            consign_store::Database::MySql(store) => Ok(Self { store }),
            _ => bail!("[store] url is not MySQL: {bench} needs a MySQL store"),
        }
    }

    pub fn pool(&self) -> &MySqlPool {
        self.store.pool()
    }

    /// Runs SQL that a benchmark has built. It must not contain user input.
    pub async fn sql(&self, sql: String) -> anyhow::Result<()> {
        sqlx::raw_sql(AssertSqlSafe(sql)).execute(self.pool()).await?;
        Ok(())
    }

    /// Runs a query that a benchmark has built and returns its single number.
    pub async fn number(&self, sql: String) -> anyhow::Result<i64> {
        Ok(sqlx::query_scalar(AssertSqlSafe(sql)).fetch_one(self.pool()).await?)
    }

    pub async fn has_table(&self, name: &str) -> anyhow::Result<bool> {
        let tables = "information_schema.tables WHERE table_schema = DATABASE()";
        Ok(self.number(format!("SELECT COUNT(*) FROM {tables} AND table_name = '{name}'")).await? > 0)
    }

    pub async fn create_outboxes(&self, tables: &[&str]) -> anyhow::Result<()> {
        for table in tables {
            Schema::new(self.store.clone()).with_outbox(mapping(table)?, PayloadColumn::Json).apply().await?;
        }
        Ok(())
    }

    pub async fn drop_tables(&self, tables: &[&str]) -> anyhow::Result<()> {
        self.sql(format!("DROP TABLE IF EXISTS {}", tables.join(", "))).await
    }

    pub fn outbox(&self, table: &str) -> anyhow::Result<Outbox> {
        Ok(Outbox::new(self.store.clone(), mapping(table)?, "bench"))
    }

    /// Inserts the rows and periodically prints the estimated remaining time.
    pub async fn fill(&self, fill: Fill) -> anyhow::Result<()> {
        const PRINT_INTERVAL: Duration = Duration::from_secs(10);
        let Fill { table, prefix, status, rows, due_seconds } = fill;
        let (started, mut last_printed) = (Instant::now(), Instant::now());
        for first in (0..rows).step_by(CHUNK as usize) {
            let count = CHUNK.min(rows - first);
            self.sql(format!(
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
        self.sql(format!("ANALYZE TABLE {table}")).await
    }

    /// Returns true if no row of the outbox table is NEW or SENDING.
    pub async fn is_drained(&self, table: &str) -> anyhow::Result<bool> {
        let any = |status| format!("EXISTS (SELECT 1 FROM {table} WHERE status = '{status}')");
        Ok(self.number(format!("SELECT {} OR {}", any("NEW"), any("SENDING"))).await? == 0)
    }
}

pub fn mapping(table: &str) -> anyhow::Result<OutboxMapping> {
    Ok(OutboxMapping::new(Identifier::table(table)?))
}

/// Claims [`CLAIM_ROWS`] rows and returns the duration in seconds.
pub async fn timed_claim(outbox: &Outbox) -> anyhow::Result<f64> {
    let (lease, now) = (Duration::from_mins(5), ProcessClock::start().now());
    let request = ClaimRequest::new(CLAIM_ROWS, usize::MAX, lease, SystemDraw.bits(), now);
    let started = Instant::now();
    let claims = outbox.claim(request).await?.claims;
    let elapsed = started.elapsed().as_secs_f64();
    ensure!(claims.len() == CLAIM_ROWS as usize, "a claim returned {} of {CLAIM_ROWS} rows", claims.len());
    Ok(elapsed)
}
