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
