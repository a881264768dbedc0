//! The torture's own connections to a MySQL or PostgreSQL database.

use std::time::Duration;

use anyhow::{Context, Result};
use serde::Serialize;
use sqlx::mysql::MySqlConnectOptions;
use sqlx::pool::PoolOptions;
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, MySqlPool, PgPool, Row, raw_sql};

use crate::servers::{MYSQL, POSTGRES};
use crate::stage::QUERY_TIMEOUT;

/// The kind of database server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Mysql,
    Postgres,
}

impl Kind {
    /// Returns the alternative for this kind of database.
    pub fn either<T>(self, mysql: T, postgres: T) -> T {
        if self == Self::Mysql { mysql } else { postgres }
    }

    /// Returns the server's name in `cargo xtask services`.
    pub fn server(self) -> &'static str {
        self.either(MYSQL, POSTGRES)
    }
}

#[derive(Clone)]
pub enum Database {
    Mysql(MySqlPool),
    Postgres(PgPool),
}

/// Evaluates `$body` with the pool. It is a macro because the pool's type depends on the database.
macro_rules! on_pool {
    ($database:expr, |$pool:ident| $body:expr) => {
        match $database {
            $crate::database::Database::Mysql($pool) => $body,
            $crate::database::Database::Postgres($pool) => $body,
        }
    };
}
pub(crate) use on_pool;

impl Database {
    /// Connects on first use.
    pub fn open(kind: Kind, url: &str) -> Result<Self> {
        fn options<D: sqlx::Database>() -> PoolOptions<D> {
            PoolOptions::new().max_connections(8).acquire_timeout(QUERY_TIMEOUT)
        }
        Ok(match kind {
            Kind::Mysql => {
                let server = url.parse::<MySqlConnectOptions>()?.timezone(None);
                Self::Mysql(options().connect_lazy_with(server.disable_statement_logging()))
            }
            Kind::Postgres => {
                let server = url.parse::<PgConnectOptions>()?;
                Self::Postgres(options().connect_lazy_with(server.disable_statement_logging()))
            }
        })
    }

    pub fn kind(&self) -> Kind {
        if matches!(self, Self::Mysql(_)) { Kind::Mysql } else { Kind::Postgres }
    }

    /// Runs one or more statements.
    pub async fn run(&self, sql: &str) -> sqlx::Result<()> {
        on_pool!(self, |pool| raw_sql(AssertSqlSafe(sql)).execute(pool).await.map(drop))
    }

    /// Runs statements in a transaction, keeps it open for `hold`, and then commits or rolls back.
    pub async fn transact(&self, sql: &str, hold: Duration, commit: bool) -> sqlx::Result<()> {
        on_pool!(self, |pool| {
            let mut tx = pool.begin().await?;
            raw_sql(AssertSqlSafe(sql)).execute(&mut *tx).await?;
            tokio::time::sleep(hold).await;
            if commit { tx.commit().await } else { tx.rollback().await }
        })
    }

    /// Returns the first column of a query as text.
    pub async fn column(&self, sql: &str) -> sqlx::Result<Vec<String>> {
        on_pool!(self, |pool| {
            let rows = raw_sql(AssertSqlSafe(sql)).fetch_all(pool).await?;
            rows.iter().map(|row| row.try_get_unchecked(0)).collect()
        })
    }

    pub async fn number(&self, sql: &str) -> Result<u64> {
        Ok(self.column(sql).await.with_context(|| sql.to_owned())?.concat().parse()?)
    }
}
