//! The methods of [`Database`] through which the rest of this crate runs SQL, whatever the driver.
//!
//! A *unit* is a closure that runs statements on one connection. `transact` and `read` run it in a separate task,
//! so that cancelling the caller never interrupts a transaction.

use std::time::Duration;

use consign_core::finding::Finding;
use consign_core::ports::{CommitError, StoreError};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::dialect::Dialect;
use crate::driver::failure::{injected_read_error, store_error, with_migration_advice};
pub(crate) use crate::driver::session::{Dedicated, Live};
use crate::driver::session::{Query, Row, Session};
pub use crate::driver::unit::finish_before_exit;
use crate::driver::unit::{self, ErasedWork, UnitError, run_uncancelled};
pub(crate) use crate::driver::{Backend, Database};

/// The length from which a list needs a query plan of its own, as [`Purpose::Claim`] gives it. PostgreSQL searches a
/// list by hashing only if it plans the query with that list as a constant.
pub(crate) const LONG_LIST: usize = 64;

/// Selects a connection pool on a server. Each purpose has its own permits, so that none can starve another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A relay's claim of outbox rows.
    Claim,
    /// Like `Claim`, for frequent queries that follow an index without a sort, and may therefore keep their plans.
    /// A search by id must not follow, unless the query has `@then_plan_anew`.
    OrderedRead,
    /// Like `OrderedRead`, for a single statement that may write. On a session of consign's own, it commits by itself,
    /// and takes one round trip.
    OneStatement,
    /// Work that needs no transaction, such as a poll. Where the dialect `autocommits`, any statements may run, and
    /// each commits by itself. Elsewhere, use it only for a query without parameters, which takes one round trip.
    Autocommit,
    /// Settles, sweeps, leases, and any other write of a relay to pending rows. As with claims, the server ends the
    /// transaction of a relay that is frozen or cut off.
    Settle,
    /// All other work, such as parking, purges and operator actions.
    General,
}

/// The work of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    /// Any queries, and settings that end with the read.
    InTransaction,
    /// Only queries, which need no transaction on a session of consign's own.
    Plain,
}

/// Returns a handle that shares the idle connections of `database`, but runs up to `connections` queries of its own, so
/// that neither handle waits for the other. Returns `None` if the database has no server.
pub fn with_own_permits(database: &Database, connections: u32) -> Option<Database> {
    database.driver().with_own_permits(connections)
}

/// Opens a connection for consumers' handlers, and keeps one open from now on, so that they can work when the server is
/// full. A failure is retried in the background.
pub async fn keep_handler_connection(database: &Database) {
    database.driver().keep_handler_connection().await;
}

impl Database {
    /// Checks the database and consign's session settings, for `consign doctor`.
    ///
    /// `process_micros` is the process's clock in microseconds since the Unix epoch. Clock skew does not
    /// affect consign, but it is reported because operators compare log times with database timestamps.
    pub async fn findings(&self, process_micros: i64) -> Result<Vec<Finding>, StoreError> {
        self.driver().findings(process_micros).await
    }

    /// Logs a warning if the connection could be read or modified in transit. Call it once at startup.
    pub fn warn_of_exposure(&self) {
        if let Some(Finding { subject, text, fix, .. }) = self.driver().exposure() {
            tracing::warn!(reason = text, fix, "the {subject} is not secure");
        }
    }

    /// Runs a script of SQL statements. MySQL commits each DDL statement by itself, so there the statements
    /// before a failed one may have taken effect.
    pub async fn run(&self, statements: &str) -> Result<(), StoreError> {
        let statements = statements.to_owned();
        let unit = self.transact(Purpose::General, move |session| {
            async move { Ok(session.run(statements).await?) }.boxed()
        });
        unit.await
    }

    /// Closes all connections once the running transactions have finished.
    pub async fn close(&self) {
        self.driver().close().await;
    }

    /// Returns the time limit for a statement or transaction. SQLite has no network and needs none.
    pub(crate) fn unit_timeout(&self) -> Duration {
        self.driver().unit_timeout()
    }

    pub(crate) fn time_zone(&self) -> Option<&str> {
        self.driver().time_zone()
    }

    pub(crate) fn dialect(&self) -> Dialect {
        self.driver().dialect()
    }

    /// Runs `unit` in one transaction and rolls back on error. Dropping the future does not cancel it.
    pub(crate) async fn transact<T, W>(&self, purpose: Purpose, unit: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> BoxFuture<'s, Result<T, UnitError>> + Send + 'static,
    {
        let (work, found) = unit::work(unit);
        self.transact_erased(purpose, work).await?;
        Ok(found.take())
    }

    /// The non-generic part of [`Self::transact`], which is compiled only once.
    fn transact_erased(
        &self,
        purpose: Purpose,
        work: ErasedWork,
    ) -> BoxFuture<'static, Result<(), StoreError>> {
        let shutdown_error = || Err(StoreError::CommitUnknown("the async runtime shut down".into()));
        let database = self.clone();
        let task = run_uncancelled(async move { database.driver().transact(purpose, work).await });
        Box::pin(async move { task.await.unwrap_or_else(shutdown_error) })
    }

    /// Runs read-only queries in a separate task. The queries never wait for a writer.
    pub(crate) async fn read<T, W>(&self, unit: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> BoxFuture<'s, Result<T, UnitError>> + Send + 'static,
    {
        let (work, found) = unit::work(unit);
        self.read_erased(Reading::InTransaction, work).await?;
        Ok(found.take())
    }

    /// Like [`Self::read`], for consign's own queries that change no setting. That can save the transaction.
    pub(crate) async fn read_plain<T, W>(&self, unit: W) -> Result<T, StoreError>
    where
        T: Send + 'static,
        W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> BoxFuture<'s, Result<T, UnitError>> + Send + 'static,
    {
        let (work, found) = unit::work(unit);
        self.read_erased(Reading::Plain, work).await?;
        Ok(found.take())
    }

    /// The non-generic part of [`Self::read`], which is compiled only once.
    fn read_erased(&self, reading: Reading, work: ErasedWork) -> BoxFuture<'static, Result<(), StoreError>> {
        if let Some(error) = injected_read_error() {
            return Box::pin(std::future::ready(Err(error)));
        }
        let shutdown_error = || Err(StoreError::Unavailable("the async runtime shut down".into()));
        let database = self.clone();
        let task = run_uncancelled(async move { database.driver().read(reading, work).await });
        Box::pin(async move { task.await.unwrap_or_else(shutdown_error) })
    }

    /// Runs one read-only query, and decodes each row with `read`.
    pub(crate) async fn list<T>(
        &self,
        select: Query,
        read: impl Fn(&Row) -> Result<T, sqlx::Error>,
    ) -> Result<Vec<T>, StoreError> {
        let rows = self.read_rows(select).await?;
        rows.iter().map(|row| read(row).map_err(|error| store_error(&error))).collect()
    }

    fn read_rows(&self, select: Query) -> BoxFuture<'_, Result<Vec<Row>, StoreError>> {
        Box::pin(self.read_plain(|session| {
            async { select.fetch_all(session).await.map_err(with_migration_advice) }.boxed()
        }))
    }

    /// Opens a connection outside the pools, for long work such as a migration.
    pub(crate) async fn open_dedicated(&self) -> Result<Dedicated, StoreError> {
        self.driver().dedicated().await
    }

    /// Begins a transaction that stays open while a handler runs. The flag says whether the savepoint that
    /// detects a handler's own COMMIT or ROLLBACK is already set.
    pub(crate) async fn begin(self) -> Result<(Live, bool), StoreError> {
        self.driver().begin().await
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
        self.driver().retire_connections_on(error);
        store_error(error)
    }

    pub(crate) fn classify_commit(&self, error: &sqlx::Error) -> CommitError {
        self.driver().classify_commit(error)
    }
}
