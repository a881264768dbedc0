//! Runs the same SQL on SQLite and MySQL, for the naive code and the audit.

use std::time::Duration;

use anyhow::Context;
use consign_store::{mysql, sqlite};
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions};
use sqlx::{MySql, Sqlite, SqlitePool};

use super::sandbox::Store;

#[derive(Clone)]
pub enum Database {
    /// consign's connections to the file, and a separate pool for the naive code.
    Sqlite(sqlite::Database, SqlitePool),
    MySql(mysql::Database),
}

pub enum Transaction {
    Sqlite(sqlx::Transaction<'static, Sqlite>),
    MySql(sqlx::Transaction<'static, MySql>),
}

#[derive(Clone, Copy, Debug)]
pub enum Bound<'a> {
    Number(i64),
    Text(&'a str),
}

impl From<i64> for Bound<'_> {
    fn from(number: i64) -> Self {
        Self::Number(number)
    }
}

impl<'a> From<&'a str> for Bound<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(text)
    }
}

macro_rules! bind {
    ($query:expr, $values:expr) => {{
        let mut query = $query;
        for value in $values {
            query = match *value {
                Bound::Number(number) => query.bind(number),
                Bound::Text(text) => query.bind(text.to_owned()),
            };
        }
        query
    }};
}

impl Database {
    /// Opens the database. Creates a missing SQLite file; connects to MySQL on first use.
    pub async fn open(store: &Store) -> anyhow::Result<Self> {
        // Many sides run at once, and a busy machine must not cause a timeout.
        const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
        Self::open_within(store, CONNECT_TIMEOUT).await
    }

    pub async fn open_within(store: &Store, connect_timeout: Duration) -> anyhow::Result<Self> {
        match store {
            Store::File(path) => {
                let database = sqlite::Database::open(path, sqlite::Creation::IfMissing).await?;
                let options = SqliteConnectOptions::new()
                    .filename(path)
                    .journal_mode(SqliteJournalMode::Wal)
                    .busy_timeout(Duration::from_secs(10));
                let pool = SqlitePoolOptions::new().max_connections(6).connect_with(options).await?;
                Ok(Self::Sqlite(database, pool))
            }
            Store::Server(address) => {
                let mut options = mysql::Options::new(address.url.as_str());
                options.connect_timeout = connect_timeout;
                Ok(Self::MySql(mysql::Database::open(&options).context("cannot use the MySQL url")?))
            }
        }
    }

    /// Returns consign's connections, whichever the dialect.
    pub fn store(&self) -> consign_store::Database {
        match self {
            Self::Sqlite(store, _) => store.clone().into(),
            Self::MySql(store) => store.clone().into(),
        }
    }

    /// Returns consign's SQLite connections, or an error if the store is MySQL.
    pub fn file(&self) -> anyhow::Result<sqlite::Database> {
        let Self::Sqlite(file, _) = self else { anyhow::bail!("the HTTP scenarios run only on SQLite") };
        Ok(file.clone())
    }

    /// Runs a statement in autocommit mode and returns the number of changed rows.
    pub async fn execute(&self, sql: &'static str, values: &[Bound<'_>]) -> anyhow::Result<u64> {
        Ok(match self {
            Self::Sqlite(_, pool) => bind!(sqlx::query(sql), values).execute(pool).await?.rows_affected(),
            Self::MySql(store) => {
                bind!(sqlx::query(sql), values).execute(store.pool()).await?.rows_affected()
            }
        })
    }

    /// Runs a query that returns one number.
    pub async fn number(&self, sql: &'static str, values: &[Bound<'_>]) -> anyhow::Result<i64> {
        Ok(match self {
            Self::Sqlite(_, pool) => bind!(sqlx::query_scalar(sql), values).fetch_one(pool).await?,
            Self::MySql(store) => bind!(sqlx::query_scalar(sql), values).fetch_one(store.pool()).await?,
        })
    }

    /// Runs a query whose rows have a number and a text.
    pub async fn rows(&self, sql: &'static str) -> anyhow::Result<Vec<(i64, String)>> {
        Ok(match self {
            Self::Sqlite(_, pool) => sqlx::query_as(sql).fetch_all(pool).await?,
            Self::MySql(store) => sqlx::query_as(sql).fetch_all(store.pool()).await?,
        })
    }

    pub async fn begin(&self) -> anyhow::Result<Transaction> {
        Ok(match self {
            // A deferred transaction could find the file locked at its first write.
            Self::Sqlite(_, pool) => Transaction::Sqlite(pool.begin_with("BEGIN IMMEDIATE").await?),
            Self::MySql(store) => Transaction::MySql(store.pool().begin().await?),
        })
    }

    /// Runs several statements separated by semicolons.
    pub async fn script(&self, sql: &'static str) -> anyhow::Result<()> {
        match self {
            Self::Sqlite(_, pool) => sqlx::raw_sql(sql).execute(pool).await.map(drop)?,
            Self::MySql(store) => sqlx::raw_sql(sql).execute(store.pool()).await.map(drop)?,
        }
        Ok(())
    }

    pub async fn close(&self) {
        match self {
            Self::Sqlite(store, pool) => {
                pool.close().await;
                store.close().await;
            }
            Self::MySql(store) => store.close().await,
        }
    }
}

impl Transaction {
    /// Runs a statement and returns the number of changed rows.
    pub async fn execute(&mut self, sql: &'static str, values: &[Bound<'_>]) -> anyhow::Result<u64> {
        Ok(match self {
            Self::Sqlite(tx) => bind!(sqlx::query(sql), values).execute(&mut **tx).await?.rows_affected(),
            Self::MySql(tx) => bind!(sqlx::query(sql), values).execute(&mut **tx).await?.rows_affected(),
        })
    }

    pub async fn commit(self) -> anyhow::Result<()> {
        match self {
            Self::Sqlite(tx) => tx.commit().await?,
            Self::MySql(tx) => tx.commit().await?,
        }
        Ok(())
    }
}
