//! The temporary tables of `bench scale`. The server generates their rows.

use anyhow::Context;
use consign_config::Config;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::database::{Database, on_server};

/// The baseline table, which holds only the rows to claim.
pub const EMPTY: &str = "consign_bench_scale_empty";
/// A table with many SENT rows.
pub const SENT: &str = "consign_bench_scale_sent";
/// A table with many NEW rows.
pub const BACKLOG: &str = "consign_bench_scale_backlog";
/// A table with many locked rows ahead of the rows to claim, and as many that are not due yet.
pub const LOCKED: &str = "consign_bench_scale_locked";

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

    /// Locks all rows whose ids start with `prefix`, and returns the future that releases them.
    pub async fn hold(
        &self,
        table: &str,
        prefix: &str,
        rows: u32,
    ) -> anyhow::Result<BoxFuture<'static, sqlx::Result<()>>> {
        let sql = format!(
            "SELECT COUNT(*) FROM (SELECT event_id FROM {table} WHERE event_id LIKE '{prefix}-%' FOR UPDATE) AS held"
        );
        let (held, release): (i64, _) = on_server!(self.database, |_, pool| {
            let mut holder = pool.begin().await?;
            let held = sqlx::query_scalar(sqlx::AssertSqlSafe(sql)).fetch_one(&mut *holder).await;
            (held.context("cannot lock the rows")?, holder.rollback().boxed())
        });
        anyhow::ensure!(held == i64::from(rows), "only {held} of {rows} rows were locked");
        Ok(release)
    }
}
