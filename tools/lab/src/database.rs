//! Runs the same SQL on SQLite, MySQL and PostgreSQL, for the naive code and the audit.

use std::any::Any;
use std::fmt::Write;
use std::time::Duration;

use anyhow::Context;
use consign_store::{mysql, postgres, sqlite};
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions};
use sqlx::{AssertSqlSafe, MySql, Postgres, Row, Sqlite, SqlitePool};

use super::sandbox::Store;

#[derive(Clone)]
pub enum Database {
    /// consign's connections to the file, and a separate pool for the naive code.
    Sqlite(sqlite::Database, SqlitePool),
    MySql(mysql::Database),
    Postgres(postgres::Database),
}

pub enum Transaction {
    Sqlite(sqlx::Transaction<'static, Sqlite>),
    MySql(sqlx::Transaction<'static, MySql>),
    Postgres(sqlx::Transaction<'static, Postgres>),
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

/// Returns a query with its values. For PostgreSQL, it numbers the `?` placeholders.
fn query<D: sqlx::Database>(sql: &str, values: &[Bound<'_>]) -> sqlx::query::Query<'static, D, D::Arguments>
where
    i64: sqlx::Encode<'static, D> + sqlx::Type<D>,
    String: sqlx::Encode<'static, D> + sqlx::Type<D>,
{
    let mut parts = sql.split('?');
    let mut numbered = parts.next().unwrap_or_default().to_owned();
    for (number, part) in (1..).zip(parts) {
        let _ = write!(numbered, "${number}{part}");
    }
    let sql = if D::NAME == <Postgres as sqlx::Database>::NAME { numbered } else { sql.to_owned() };
    values.iter().fold(sqlx::query(AssertSqlSafe(sql)), |query, value| match *value {
        Bound::Number(number) => query.bind(number),
        Bound::Text(text) => query.bind(text.to_owned()),
    })
}

/// Evaluates `$body` with the pool for naive code, or with the transaction. Their types depend on the database.
macro_rules! with {
    ($database:expr, |$pool:ident| $body:expr) => {
        match $database {
            Database::Sqlite(_, $pool) => $body,
            Database::MySql(store) => {
                let $pool = store.pool();
                $body
            }
            Database::Postgres(store) => {
                let $pool = store.pool();
                $body
            }
        }
    };
    ($transaction:expr, $tx:ident => $body:expr) => {
        match $transaction {
            Transaction::Sqlite($tx) => $body,
            Transaction::MySql($tx) => $body,
            Transaction::Postgres($tx) => $body,
        }
    };
}

impl Database {
    /// Opens the database. Creates a missing SQLite file; connects to a server on first use.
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
            Store::Server(address) if address.is_postgres() => {
                let mut options = postgres::Options::new(address.url.as_str());
                options.connect_timeout = connect_timeout;
                Ok(Self::Postgres(
                    postgres::Database::open(&options).context("cannot use the PostgreSQL url")?,
                ))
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
            Self::Postgres(store) => store.clone().into(),
        }
    }

    /// Returns consign's SQLite connections, or an error if the store is a server.
    pub fn file(&self) -> anyhow::Result<sqlite::Database> {
        let Self::Sqlite(file, _) = self else { anyhow::bail!("the HTTP scenarios run only on SQLite") };
        Ok(file.clone())
    }

    /// Runs a statement in autocommit mode and returns the number of changed rows.
    pub async fn execute(&self, sql: &'static str, values: &[Bound<'_>]) -> anyhow::Result<u64> {
        Ok(with!(self, |pool| query(sql, values).execute(pool).await?.rows_affected()))
    }

    /// Runs a query that returns one integer or boolean.
    pub async fn number(&self, sql: &'static str, values: &[Bound<'_>]) -> anyhow::Result<i64> {
        Ok(with!(self, |pool| query(sql, values).fetch_one(pool).await?.try_get_unchecked(0)?))
    }

    /// Runs a query whose rows have a BIGINT and a text.
    pub async fn rows(&self, sql: &'static str) -> anyhow::Result<Vec<(i64, String)>> {
        Ok(with!(self, |pool| sqlx::query_as(sql).fetch_all(pool).await?))
    }

    pub async fn begin(&self) -> anyhow::Result<Transaction> {
        Ok(match self {
            // A deferred transaction could find the file locked at its first write.
            Self::Sqlite(_, pool) => Transaction::Sqlite(pool.begin_with("BEGIN IMMEDIATE").await?),
            Self::MySql(store) => Transaction::MySql(store.pool().begin().await?),
            Self::Postgres(store) => Transaction::Postgres(store.pool().begin().await?),
        })
    }

    /// Runs several statements separated by semicolons.
    pub async fn script(&self, sql: &'static str) -> anyhow::Result<()> {
        Ok(with!(self, |pool| sqlx::raw_sql(sql).execute(pool).await.map(drop))?)
    }

    pub async fn close(&self) {
        if let Self::Sqlite(_, pool) = self {
            pool.close().await;
        }
        self.store().close().await;
    }
}

impl Transaction {
    /// Runs a statement and returns the number of changed rows.
    pub async fn execute(&mut self, sql: &'static str, values: &[Bound<'_>]) -> anyhow::Result<u64> {
        Ok(with!(self, tx => query(sql, values).execute(&mut **tx).await?.rows_affected()))
    }

    pub async fn commit(self) -> anyhow::Result<()> {
        Ok(with!(self, tx => tx.commit().await)?)
    }

    /// Returns sqlx's transaction, for consign's library. `D` must be the sandbox's kind of database.
    pub fn into_sqlx<D: sqlx::Database>(self) -> sqlx::Transaction<'static, D> {
        let tx: Box<dyn Any> = with!(self, tx => Box::new(tx));
        *tx.downcast().expect("the transaction belongs to this kind of database")
    }
}
