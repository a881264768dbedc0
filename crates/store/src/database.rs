//! A database handle that works with every supported SQL dialect.

use std::fmt;
use std::time::Duration;

use consign_core::finding::Finding;
use consign_core::ports::{CommitError, StoreError};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sqlx::Connection;
#[cfg(feature = "mysql")]
use sqlx::MySql;
#[cfg(feature = "sqlite")]
use sqlx::Sqlite;

use crate::dialect::Dialect;
use crate::failure::{migrated, store_error};
#[cfg(feature = "mysql")]
use crate::mysql;
use crate::session::{Query, Row, Session};
#[cfg(feature = "sqlite")]
use crate::sqlite;
use crate::unit::{self, UnitError, Work, shielded};

/// A MySQL, MariaDB or SQLite database. Clones share the same connections.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Database {
    /// MySQL or MariaDB.
    #[cfg(feature = "mysql")]
    MySql(mysql::Database),
    /// A SQLite file.
    #[cfg(feature = "sqlite")]
    Sqlite(sqlite::Database),
}

/// The database type of a store: that of one dialect, or [`Database`] if the config selects the dialect.
pub trait Backend: Clone + fmt::Debug + Into<Database> + Send + Sync + sealed::Sealed + 'static {}

mod sealed {
    pub trait Sealed {}

    impl Sealed for super::Database {}
    #[cfg(feature = "mysql")]
    impl Sealed for crate::mysql::Database {}
    #[cfg(feature = "sqlite")]
    impl Sealed for crate::sqlite::Database {}
}

impl<D: Clone + fmt::Debug + Into<Database> + Send + Sync + sealed::Sealed + 'static> Backend for D {}

#[cfg(feature = "mysql")]
impl From<mysql::Database> for Database {
    fn from(database: mysql::Database) -> Self {
        Self::MySql(database)
    }
}

#[cfg(feature = "sqlite")]
impl From<sqlite::Database> for Database {
    fn from(database: sqlite::Database) -> Self {
        Self::Sqlite(database)
    }
}

/// Selects a connection pool on a server. Each purpose has its own pool, so that none can starve another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Claim,
    /// Settles and sweeps.
    Settle,
    /// Inbox transactions and operator actions.
    General,
}

/// An open transaction that spans several steps.
pub(crate) enum Live {
    #[cfg(feature = "mysql")]
    MySql(sqlx::Transaction<'static, MySql>),
    #[cfg(feature = "sqlite")]
    Sqlite(sqlx::Transaction<'static, Sqlite>),
}

impl Live {
    pub(crate) fn session(&mut self) -> Session<'_> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(live) => Session::MySql(live),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(live) => Session::Sqlite(live),
        }
    }

    /// Commits. If `watched` is set, fails when the guard savepoint shows that the transaction ended earlier.
    pub(crate) async fn commit(self, watched: bool) -> Result<(), sqlx::Error> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(live) => mysql::connection::commit(live, watched).await,
            #[cfg(feature = "sqlite")]
            Self::Sqlite(live) => sqlite::connection::commit(live).await,
        }
    }

    pub(crate) async fn rollback(self) -> Result<(), sqlx::Error> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(live) => live.rollback().await,
            #[cfg(feature = "sqlite")]
            Self::Sqlite(live) => live.rollback().await,
        }
    }
}

/// A connection outside the pools, for long-running work.
pub(crate) enum Dedicated {
    #[cfg(feature = "mysql")]
    MySql(sqlx::MySqlConnection),
    #[cfg(feature = "sqlite")]
    Sqlite(sqlx::SqliteConnection),
}

impl Dedicated {
    pub(crate) const fn session(&mut self) -> Session<'_> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(connection) => Session::MySql(connection),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(connection) => Session::Sqlite(connection),
        }
    }

    /// Closes the connection. Errors are ignored, because the database ends the session in any case.
    pub(crate) async fn close(self) {
        let _ = match self {
            #[cfg(feature = "mysql")]
            Self::MySql(connection) => connection.close().await,
            #[cfg(feature = "sqlite")]
            Self::Sqlite(connection) => connection.close().await,
        };
    }
}

impl Database {
    /// Checks the database and consign's session settings, for `consign doctor`.
    ///
    /// `process_micros` is the process's clock in microseconds since the Unix epoch. Clock skew does not
    /// affect consign, but it is reported because operators compare log times with database timestamps.
    pub async fn findings(&self, process_micros: i64) -> Result<Vec<Finding>, StoreError> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(database) => database.findings(process_micros).await,
            #[cfg(feature = "sqlite")]
            Self::Sqlite(database) => database.findings(process_micros).await,
        }
    }

    /// Logs a warning if the connection could be read or modified in transit. Call it once at startup.
    pub fn warn_of_exposure(&self) {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(database) => database.warn_of_exposure(),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(_) => {}
        }
    }

    /// Runs a script of SQL statements. SQLite runs the script atomically; on a server, the statements before
    /// a failed one may have taken effect.
    pub async fn run(&self, statements: &str) -> Result<(), StoreError> {
        let statements = statements.to_owned();
        let unit = self.transact(Purpose::General, move |session| {
            async move { Ok(session.run(statements).await?) }.boxed()
        });
        unit.await
    }

    /// Closes all connections once the running transactions have finished.
    pub async fn close(&self) {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(database) => database.close().await,
            #[cfg(feature = "sqlite")]
            Self::Sqlite(database) => database.close().await,
        }
    }

    /// Returns the time limit for a statement or transaction. SQLite has no network and needs none.
    pub(crate) const fn unit_timeout(&self) -> Duration {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(database) => database.unit_timeout(),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(_) => Duration::MAX,
        }
    }

    pub(crate) fn time_zone(&self) -> Option<&str> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(database) => database.time_zone(),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(_) => None,
        }
    }

    pub(crate) const fn dialect(&self) -> Dialect {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(_) => Dialect::MySql,
            #[cfg(feature = "sqlite")]
            Self::Sqlite(_) => Dialect::Sqlite,
        }
    }

    /// Runs `unit` in one transaction and rolls back on error. Dropping the future does not cancel it.
    pub(crate) async fn transact<T, W>(&self, purpose: Purpose, unit: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> BoxFuture<'s, Result<T, UnitError>> + Send + 'static,
    {
        let (work, found) = unit::work(unit);
        let ended = || Err(StoreError::CommitUnknown("the async runtime shut down".into()));
        shielded(self.clone().run_transaction(purpose, work)).await.unwrap_or_else(ended)?;
        Ok(found.take())
    }

    /// Runs read-only queries in a separate task. The queries never wait for a writer.
    pub(crate) async fn read<T, W>(&self, unit: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> BoxFuture<'s, Result<T, UnitError>> + Send + 'static,
    {
        let (work, found) = unit::work(unit);
        let ended = || Err(StoreError::Unavailable("the async runtime shut down".into()));
        shielded(self.clone().run_reads(work)).await.unwrap_or_else(ended)?;
        Ok(found.take())
    }

    pub(crate) async fn list<T>(
        &self,
        select: Query,
        read: impl Fn(&Row) -> Result<T, sqlx::Error>,
    ) -> Result<Vec<T>, StoreError> {
        let rows =
            self.read(|session| async { select.fetch_all(session).await.map_err(migrated) }.boxed()).await?;
        rows.iter().map(|row| read(row).map_err(|error| store_error(&error))).collect()
    }

    fn run_transaction(self, purpose: Purpose, work: Work) -> BoxFuture<'static, Result<(), StoreError>> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(database) => database.run_transaction(purpose, work),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(database) => database.run_transaction(work),
        }
    }

    fn run_reads(self, work: Work) -> BoxFuture<'static, Result<(), StoreError>> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(database) => database.run_reads(work),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(database) => database.run_reads(work),
        }
    }

    pub(crate) async fn dedicated(&self) -> Result<Dedicated, StoreError> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(database) => database.dedicated().await.map(Dedicated::MySql),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(database) => database.dedicated().await.map(Dedicated::Sqlite),
        }
    }

    /// Begins a multi-step transaction, and returns whether its guard savepoint is already set.
    pub(crate) async fn begin(self) -> Result<(Live, bool), StoreError> {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(database) => Ok((Live::MySql(database.begin().await?), false)),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(database) => Ok((Live::Sqlite(database.begin_watched().await?), true)),
        }
    }

    /// Classifies an error. If the server has become read-only, also marks its connections for replacement.
    pub(crate) fn classify(&self, error: &UnitError) -> StoreError {
        match error {
            UnitError::Sql(error) => self.classify_sql(error),
            UnitError::Store(error) => error.clone(),
        }
    }

    /// Like [`Self::classify`], for a driver error.
    pub(crate) fn classify_sql(&self, error: &sqlx::Error) -> StoreError {
        #[cfg(feature = "mysql")]
        if let Self::MySql(database) = self {
            database.note(error);
        }
        store_error(error)
    }

    pub(crate) fn classify_commit(&self, error: &sqlx::Error) -> CommitError {
        match self {
            #[cfg(feature = "mysql")]
            Self::MySql(database) => database.classify_commit(error),
            #[cfg(feature = "sqlite")]
            Self::Sqlite(_) => sqlite::failure::commit_error(error),
        }
    }
}
