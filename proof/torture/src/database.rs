//! The torture's own connections to a MySQL or PostgreSQL database.

use std::time::Duration;

use anyhow::{Context, Result};
use consign_testkit::random::unique_suffix;
use serde::Serialize;
use sqlx::error::DatabaseError;
use sqlx::mysql::MySqlConnectOptions;
use sqlx::pool::PoolOptions;
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, MySqlPool, PgPool, Row, raw_sql};
use tokio::time::sleep;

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

    /// Returns the SQL for the Unix time of a column, in microseconds.
    pub fn unix_micros(self, column: &str) -> String {
        self.either(
            format!("FLOOR(UNIX_TIMESTAMP({column}) * 1000000)"),
            format!("FLOOR(EXTRACT(EPOCH FROM {column}) * 1000000)"),
        )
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

    pub async fn create_database(&self, name: &str) -> Result<()> {
        let options = self.kind().either("CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin", "");
        self.run(&format!("CREATE DATABASE {name} {options}")).await.context("cannot create a database")
    }

    pub async fn drop_database(&self, name: &str) -> Result<()> {
        let force = self.kind().either("", "WITH (FORCE)");
        Ok(self.run(&format!("DROP DATABASE {name} {force}")).await?)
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
            sleep(hold).await;
            if commit { tx.commit().await } else { tx.rollback().await }
        })
    }

    /// Like [`Self::transact`], with a two-phase commit. The transaction stays prepared for `hold`.
    pub async fn transact_prepared(&self, sql: &str, hold: Duration, commit: bool) -> sqlx::Result<()> {
        let kind = self.kind();
        let id = unique_suffix();
        let prepare = kind.either(
            format!("XA START '{id}'; {sql}; XA END '{id}'; XA PREPARE '{id}'"),
            format!("BEGIN; {sql}; PREPARE TRANSACTION '{id}'"),
        );
        let end = |verb| kind.either(format!("XA {verb} '{id}'"), format!("{verb} PREPARED '{id}'"));
        let both_phases = async {
            on_pool!(self, |pool| {
                let mut connection = pool.acquire().await?;
                // After an error, the session may still be inside the transaction.
                connection.close_on_drop();
                raw_sql(AssertSqlSafe(prepare)).execute(&mut *connection).await?;
                sleep(hold).await;
                let end = end(if commit { "COMMIT" } else { "ROLLBACK" });
                raw_sql(AssertSqlSafe(end)).execute(&mut *connection).await.map(drop)
            })
        };
        let Err(error) = both_phases.await else { return Ok(()) };
        // A prepared transaction outlives its session and a crash of the server, and keeps its locks.
        let is_unknown = |error: sqlx::Error| {
            error
                .as_database_error()
                .and_then(DatabaseError::code)
                .is_some_and(|it| it == kind.either("XAE04", "42704"))
        };
        while !self.run(&end("ROLLBACK")).await.map_or_else(is_unknown, |()| true) {
            sleep(hold).await;
        }
        Err(error)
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
