//! An open inbox transaction, which holds the markers and the handler's business writes.
//!
//! The transaction runs in *steps*: each borrows the connection in a task of its own, with a time limit.
//!
//! A handler could end the transaction itself, for example with COMMIT or with DDL, which would separate its
//! writes from their markers. So the *guard savepoint* `consign_unit` is set before a handler gets that
//! chance. It disappears with the transaction, and the commit fails if it is gone.
//!
//! That savepoint is unrelated to a consumer's ordering guard, whose *progress* is the last version or state that was
//! applied to an aggregate.
//!
//! A batch calls `mark_all` for its markers, `execute` or `inner` for the business writes, and then `commit`. After
//! [`TransactionState::fail`], all further steps fail, and `commit` rolls back.

use std::collections::HashSet;
use std::error::Error;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_core::declared::Statement;
use consign_core::event::NewEvent;
use consign_core::guard::Progress;
use consign_core::operation::Operation;
use consign_core::ports::{Advance, CommitError, EachError, InboxTransaction, Mark, StoreError};
use consign_core::value::Value;
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::SqlxBackend;
use crate::driver::database::{Backend, Database, Live};
use crate::driver::failure::{self, is_savepoint_gone, with_migration_advice};
use crate::driver::session::{Insertion, Query, Session};
use crate::driver::unit::{self, ErasedWork, UnitError, run_uncancelled};
use crate::inbox::InboxState;
use crate::inbox::handler_error;
use crate::inbox::handlers::Plans;
use crate::inbox::marker::PreparedInbox;
use crate::inbox::progress::ProgressKeys;
use crate::table::diagnostic::explain_unexpected_key;

/// Fails if the guard savepoint no longer exists, and sets it again otherwise.
const CHECK_SAVEPOINT: &str = "RELEASE SAVEPOINT consign_unit; SAVEPOINT consign_unit";
/// Fails if no transaction is open, because a savepoint outside a transaction ends with its own statement.
const IS_OPEN: &str = "SAVEPOINT consign_open; RELEASE SAVEPOINT consign_open";

/// An open inbox transaction. Dropping it rolls back.
///
/// Each step runs in its own task. If a step's future is dropped, the statement finishes and the transaction
/// is rolled back.
#[must_use = "a dropped transaction is rolled back"]
pub struct Transaction<D = Database> {
    pub(crate) open: TransactionState,
    backend: PhantomData<fn() -> D>,
}

/// The dialect-independent state of a [`Transaction`].
pub(crate) struct TransactionState {
    /// The database transaction. It is `None` during a step, and stays so if the step is cancelled or times
    /// out.
    live: Option<Live>,
    /// The error that forbids a commit.
    failed: Option<StoreError>,
    /// Whether the guard savepoint is set, which detects a handler that ends the transaction.
    has_guard_savepoint: bool,
    /// Whether the handler got the sqlx transaction, or ran a statement that can end a transaction.
    handler_may_have_ended: bool,
    /// Whether the last error response from the database was something other than a lock wait.
    statement_was_rejected: AtomicBool,
    /// The statements that handlers have run in this transaction.
    statements: HashSet<String>,
    prepared: Arc<PreparedInbox>,
    /// Used to invalidate the cached schema after a schema error.
    shared: Arc<InboxState>,
}

impl<D> fmt::Debug for Transaction<D> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Transaction").field("failed", &self.open.failed).finish_non_exhaustive()
    }
}

impl<D: SqlxBackend> Transaction<D> {
    /// Returns the sqlx transaction, for running the handler's own statements or appending events to an
    /// outbox.
    ///
    /// Only the inbox may end the transaction. If the handler commits, runs a statement with an implicit
    /// commit, or continues after the database rolled back, the inbox's commit fails. Changes that the handler
    /// committed itself remain. MySQL rolls back its later statements; PostgreSQL and SQLite commit each of them.
    ///
    /// On PostgreSQL, a failed statement aborts the transaction, and the inbox's commit fails even if the
    /// handler ignores the error. Run a statement that may fail in a savepoint.
    ///
    /// Fails if an earlier step failed or was cancelled. The transaction can then only be rolled back.
    pub async fn inner(&mut self) -> Result<&mut sqlx::Transaction<'static, D::Sqlx>, StoreError> {
        self.open.set_guard_savepoint().await?;
        Ok(self.open.live_transaction()?.sqlx::<D>())
    }
}

impl<D: Backend> Transaction<D> {
    /// Fails if a deferred constraint would fail the commit. A dry run calls this before it rolls back. SQLite
    /// cannot check its deferred foreign keys early.
    pub async fn check_deferred_constraints(&mut self) -> Result<(), StoreError> {
        match self.open.step(|session| session.check_deferred_constraints()).await {
            Ok(()) => Ok(()),
            Err(error) => Err(self.open.classify_statement(&error).await),
        }
    }

    pub(super) async fn begin(
        prepared: Arc<PreparedInbox>,
        shared: Arc<InboxState>,
    ) -> Result<Self, StoreError> {
        let beginning = shared.database.clone().begin();
        let (live, has_guard_savepoint) =
            run_uncancelled(beginning).await.unwrap_or_else(|| Err(shutdown_error()))?;
        let open = TransactionState {
            live: Some(live),
            failed: None,
            has_guard_savepoint,
            handler_may_have_ended: false,
            statement_was_rejected: AtomicBool::new(false),
            statements: HashSet::new(),
            prepared,
            shared,
        };
        Ok(Self { open, backend: PhantomData })
    }
}

impl TransactionState {
    pub(crate) fn database(&self) -> &Database {
        &self.shared.database
    }

    /// Records a handler's statement, and returns whether this transaction has not run it before.
    pub(crate) fn record_statement(&mut self, sql: &str) -> bool {
        !self.statements.contains(sql) && self.statements.insert(sql.to_owned())
    }

    /// Returns the database transaction, unless an earlier step failed or was cancelled.
    fn live_transaction(&mut self) -> Result<&mut Live, StoreError> {
        match (&self.failed, &mut self.live) {
            (Some(failed), _) => Err(failed.clone()),
            (None, Some(live)) => Ok(live),
            (None, None) => Err(abandoned_error()),
        }
    }

    /// Sets the guard savepoint, which detects whether the transaction has been ended early.
    async fn set_guard_savepoint(&mut self) -> Result<(), StoreError> {
        self.handler_may_have_ended = true;
        if !self.has_guard_savepoint {
            let set = self.step(|session| session.watch()).await;
            set.map_err(|error| self.classify(&error))?;
            self.has_guard_savepoint = true;
        }
        Ok(())
    }

    /// Runs one step to completion, even if the caller is cancelled.
    pub(crate) async fn step<T, W>(&mut self, work: W) -> Result<T, UnitError>
    where
        T: Send + 'static,
        W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> BoxFuture<'s, Result<T, UnitError>> + Send + 'static,
    {
        self.live_transaction()?;
        let live = self.live.take().ok_or_else(abandoned_error)?;
        let limit = self.database().unit_timeout();
        // This erases the type `T`. The step leaves its value in `output`.
        let (work, output) = unit::work(work);
        match run_uncancelled(run_step(live, limit, work)).await {
            // The outer `None` means that the runtime shut down, and the inner one that the step timed out.
            Some(Some((live, result))) => {
                self.live = Some(live);
                result?;
                Ok(output.take())
            }
            Some(None) => {
                Err(StoreError::Unavailable(format!("a statement took longer than {limit:?}")).into())
            }
            None => Err(shutdown_error().into()),
        }
    }

    pub(crate) async fn run(&mut self, statement: Query) -> Result<u64, UnitError> {
        self.step(move |session| async move { Ok(statement.execute(session).await?) }.boxed()).await
    }

    /// Finds out why an INSERT of these markers hit a unique key. Returns [`Mark::Taken`] if a marker exists,
    /// and an error if some other key is the cause. Either way, the transaction can no longer commit.
    ///
    /// This reads the markers. The key's name is not enough, because a key on column prefixes is also called
    /// PRIMARY.
    async fn classify_taken_key(
        &mut self,
        operations: &[&Operation],
        key_error: StoreError,
    ) -> Result<Mark, StoreError> {
        let reading = self.prepared.prepare_read(operations)?;
        let step = self.step(move |session| {
            async move {
                session.prefer_indexes().await?;
                reading.run(session).await
            }
            .boxed()
        });
        let found = step.await;
        let found = found.map_err(|error| self.classify(&error)).map_err(|error| self.fail(error))?;

        // Where an error would abort the transaction (PostgreSQL), the INSERT skips taken keys instead of failing.
        let is_taken = if self.database().dialect().errors_abort {
            // The other markers were inserted, so one is missing only if a collation merged two of these keys,
            // or if the existing marker was just deleted. The batch is then split, or a single operation retried.
            found.len() == 1 || found.iter().all(Option::is_some)
        } else {
            // The failed INSERT has locked any existing marker.
            found.iter().any(Option::is_some)
        };

        if is_taken {
            self.fail(StoreError::Data("a marker with this business key already exists".into()));
            return Ok(Mark::Taken);
        }
        Err(self.fail(explain_unexpected_key(key_error)))
    }

    /// Classifies an error. Any error other than a rejected value marks the transaction as failed.
    pub(crate) fn classify(&mut self, error: &UnitError) -> StoreError {
        if let UnitError::Sql(error) = error {
            self.note_rejection(error);
        }
        let error = self.database().classify(error);
        let _ = self.shared.prepared.reset_if_stale::<()>(Err(error.clone()));
        if !matches!(error, StoreError::Data(_)) {
            // A lock wait timeout undoes only one statement, so committing would apply a partial change.
            self.failed.get_or_insert_with(|| error.clone());
        }
        error
    }

    /// Records whether the database rejected a statement, for [`TransactionState::only_statement_failed`].
    fn note_rejection(&self, error: &(dyn Error + 'static)) {
        if let Some(answer) = handler_error::answer(error) {
            self.statement_was_rejected.store(!failure::is_lock_wait(answer), Ordering::Relaxed);
        }
    }

    /// Returns whether the database rejected a statement but left the transaction open. The message may then
    /// be the cause, whatever the error code says.
    async fn only_statement_failed(&mut self) -> bool {
        if !self.statement_was_rejected.load(Ordering::Relaxed) {
            return false;
        }
        // A failed transaction accepts no statements, so clear the failure for this one check.
        let failed = self.failed.take();
        let open = self.check_open().await.is_ok();
        self.failed = failed;
        open
    }

    /// Returns the Unix time before which the consumer's markers may have been purged, if there is one.
    async fn purge_cutoff(&mut self, consumer: &str) -> Result<Option<Duration>, StoreError> {
        if let Some(reading) = self.shared.cutoffs.cached_cutoff(consumer) {
            return Ok(reading.cutoff);
        }
        let cutoffs = self.shared.cutoffs.clone();
        let consumer = consumer.to_owned();
        let step = self.step(move |session| cutoffs.read(session, consumer).boxed());
        step.await.map_err(|error| self.classify(&error))
    }

    /// Like [`TransactionState::classify`], but also checks whether the handler's failed statement ended the
    /// transaction. Later statements would otherwise be autocommitted.
    pub(crate) async fn classify_statement(&mut self, error: &UnitError) -> StoreError {
        let error = self.classify(error);
        if matches!(error, StoreError::Data(_)) {
            // The statement's own error is the more useful one.
            let _ = self.require_open().await;
        }
        error
    }

    /// Fails unless the connection works and the transaction is still open. Call it after a failed statement,
    /// because the error code does not show whether the server undid the statement or the whole transaction.
    /// An aborted transaction counts as open: it commits nothing, and may return to a savepoint of the handler.
    pub(crate) async fn check_open(&mut self) -> Result<(), UnitError> {
        let check = if self.has_guard_savepoint { CHECK_SAVEPOINT } else { IS_OPEN };
        let aborts = self.database().dialect().errors_abort;
        match self.step(move |session| async move { Ok(session.run(check).await?) }.boxed()).await {
            // PostgreSQL rejects every statement in an aborted transaction, including this check.
            Err(UnitError::Sql(error))
                if aborts
                    && !is_savepoint_gone(&error)
                    && matches!(failure::store_error(&error), StoreError::Data(_)) =>
            {
                Ok(())
            }
            checked => checked,
        }
    }

    /// Like [`TransactionState::check_open`], but marks the transaction as failed.
    async fn require_open(&mut self) -> Result<(), StoreError> {
        let meaning = match self.check_open().await {
            Ok(()) => return Ok(()),
            Err(UnitError::Sql(error)) if is_savepoint_gone(&error) => ended_by_handler(),
            Err(error) => self.database().classify(&error),
        };
        Err(self.fail(meaning))
    }

    pub(crate) fn plans(&self) -> &Plans {
        &self.prepared.plans
    }

    pub(crate) fn prepared(&self) -> &Arc<PreparedInbox> {
        &self.prepared
    }

    /// Marks the transaction as failed, so that it cannot be committed. The first error is kept.
    pub(crate) fn fail(&mut self, error: StoreError) -> StoreError {
        self.failed.get_or_insert(error).clone()
    }

    /// Inserts the markers, and stops at the first INSERT that finds a key taken.
    fn mark_all<'a>(&'a mut self, operations: &'a [&Operation]) -> BoxFuture<'a, Result<Mark, StoreError>> {
        Box::pin(async move {
            let prepared = Arc::clone(&self.prepared);
            for (insert, operations) in
                self.shared.prepared.reset_if_stale(prepared.build_inserts(operations))?
            {
                let step =
                    self.step(move |session| async move { Ok(insert.insert_new(session).await?) }.boxed());
                if let Insertion::Taken { rows, error } = step.await.map_err(|error| self.classify(&error))? {
                    return self.classify_taken_key(&operations[rows], error).await;
                }
            }
            Ok(Mark::Inserted)
        })
    }

    fn lock_progress<'a>(
        &'a mut self,
        consumer: &'a str,
        aggregates: &'a [&str],
    ) -> BoxFuture<'a, Result<Vec<Option<Progress>>, StoreError>> {
        Box::pin(async move {
            let wanted = ProgressKeys::new(consumer, aggregates)?;
            let prepared = Arc::clone(&self.prepared);
            let step = self.step(move |session| {
                async move { prepared.progress.lock(session, &wanted).await.map_err(with_migration_advice) }.boxed()
            });
            step.await.map_err(|error| self.classify(&error))
        })
    }

    fn save_progress<'a>(
        &'a mut self,
        consumer: &'a str,
        advances: &'a [Advance<'_>],
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let saving = self.prepared.progress.build_saves(consumer, advances)?;
            if self.handler_may_have_ended {
                // Progress that is autocommitted without its marker would make the next attempt look stale.
                self.require_open().await?;
            }
            let prepared = Arc::clone(&self.prepared);
            let step = self
                .step(move |session| async move { prepared.progress.save(session, saving).await }.boxed());
            step.await.map_err(|error| self.classify(&error)).map_err(|error| self.fail(error))
        })
    }

    /// Runs a statement from the config or the handler. Payload fields are passed as bound values.
    pub(crate) fn execute<'a>(
        &'a mut self,
        sql: &'a str,
        values: &'a [Value],
    ) -> BoxFuture<'a, Result<u64, StoreError>> {
        Box::pin(async move {
            let may_end = may_end_transactions(sql);
            if may_end {
                self.set_guard_savepoint().await?;
            }

            let must_check_open = may_end && self.database().dialect().errors_abort;
            let is_first_use = self.record_statement(sql);
            let prepared = Arc::clone(&self.prepared);
            let sql = sql.to_owned();
            let values = values.to_vec();
            let step = self.step(move |session| {
                async move {
                    if is_first_use {
                        session.refresh_parameter_types(&sql).await?;
                    }
                    let rows = session.handle(&prepared.plans, &sql, &values).await?;
                    if must_check_open {
                        // Later statements would be autocommitted. This check keeps the handler's own savepoints.
                        session.run(IS_OPEN).await?;
                    }
                    Ok(rows)
                }
                .boxed()
            });

            match step.await {
                Ok(rows) => Ok(rows),
                Err(UnitError::Sql(error)) if must_check_open && is_savepoint_gone(&error) => {
                    Err(self.fail(ended_by_handler()))
                }
                Err(error) => Err(self.classify_statement(&error).await),
            }
        })
    }

    /// Runs `statement` separately for the operations at the indexes `members`, and stores their row counts.
    pub(crate) async fn one_by_one(
        &mut self,
        statement: &Statement,
        values: &[&[Value]],
        members: impl IntoIterator<Item = usize, IntoIter: Send> + Send,
        rows: &mut [u64],
    ) -> Result<(), EachError> {
        for at in members {
            let matched = self.execute(statement.sql(), values[at]).await;
            rows[at] = matched.map_err(|error| EachError { at: Some(at), error })?;
        }
        Ok(())
    }

    fn commit(mut self) -> BoxFuture<'static, Result<(), CommitError>> {
        Box::pin(async move {
            if let Err(error) = self.live_transaction() {
                // Nothing is committed, whether the rollback succeeds or the connection is lost.
                let _ = self.rollback().await;
                return Err(CommitError::RolledBack(error));
            }

            let Some(live) = self.live.take() else { return Err(CommitError::RolledBack(abandoned_error())) };
            let limit = self.database().unit_timeout();
            let has_guard_savepoint = self.has_guard_savepoint;
            failpoint::pass("consume.before_commit");
            let unknown = |reason: &str| CommitError::Unknown(StoreError::CommitUnknown(reason.into()));
            match run_uncancelled(async move {
                tokio::time::timeout(limit, live.commit(has_guard_savepoint)).await
            })
            .await
            {
                Some(Ok(Ok(()))) => Ok(()),
                Some(Ok(Err(error))) if is_savepoint_gone(&error) => {
                    Err(CommitError::RolledBack(ended_by_handler()))
                }
                Some(Ok(Err(error))) => Err(self.database().classify_commit(&error)),
                Some(Err(_)) => {
                    self.database().driver().record_abandoned_commit();
                    Err(unknown("the server did not respond to COMMIT"))
                }
                None => Err(unknown("the async runtime shut down")),
            }
        })
    }

    fn rollback(mut self) -> BoxFuture<'static, Result<(), StoreError>> {
        Box::pin(async move {
            let Some(live) = self.live.take() else { return Ok(()) };
            let limit = self.database().unit_timeout();
            match run_uncancelled(async move { tokio::time::timeout(limit, live.rollback()).await }).await {
                Some(Ok(result)) => result.map_err(|error| self.database().classify(&error.into())),
                Some(Err(_)) => Err(StoreError::Unavailable("the server did not respond to ROLLBACK".into())),
                None => Err(shutdown_error()),
            }
        })
    }
}

impl<D: Backend> InboxTransaction for Transaction<D> {
    async fn mark(&mut self, operation: &Operation) -> Result<Mark, StoreError> {
        self.open.mark_all(&[operation]).await
    }

    async fn mark_all(&mut self, operations: &[&Operation]) -> Result<Mark, StoreError> {
        self.open.mark_all(operations).await
    }

    async fn lock_progress(
        &mut self,
        consumer: &str,
        aggregates: &[&str],
    ) -> Result<Vec<Option<Progress>>, StoreError> {
        self.open.lock_progress(consumer, aggregates).await
    }

    async fn save_progress(&mut self, consumer: &str, advances: &[Advance<'_>]) -> Result<(), StoreError> {
        self.open.save_progress(consumer, advances).await
    }

    async fn execute(&mut self, sql: &str, values: &[Value]) -> Result<u64, StoreError> {
        self.open.execute(sql, values).await
    }

    async fn execute_each(
        &mut self,
        statement: &Statement,
        values: &[&[Value]],
    ) -> Result<Vec<u64>, EachError> {
        let each = self.open.database().dialect().execute_each;
        each(&mut self.open, statement, values).await
    }

    fn meaning(&self, error: &(dyn Error + 'static)) -> StoreError {
        self.open.note_rejection(error);
        handler_error::meaning(error, |error| self.open.database().classify_sql(error))
    }

    async fn only_statement_failed(&mut self) -> bool {
        self.open.only_statement_failed().await
    }

    async fn purge_cutoff(&mut self, consumer: &str) -> Result<Option<Duration>, StoreError> {
        self.open.purge_cutoff(consumer).await
    }

    async fn push(&mut self, event: NewEvent) -> Result<(), StoreError> {
        self.push_all(&[event]).await
    }

    async fn push_all(&mut self, events: &[NewEvent]) -> Result<(), StoreError> {
        let events = events.to_vec();
        let missing = || StoreError::Schema("this inbox has no outbox for pushed messages".into());
        let outbox = self.open.shared.pushes.clone().ok_or_else(missing)?;
        match self
            .open
            .step(move |session| async move { Ok(outbox.push_in(session, events).await?) }.boxed())
            .await
        {
            Ok(()) => Ok(()),
            Err(error) => Err(self.open.classify_statement(&error).await),
        }
    }

    async fn commit(self) -> Result<(), CommitError> {
        self.open.commit().await
    }

    async fn rollback(self) -> Result<(), StoreError> {
        self.open.rollback().await
    }
}

/// Runs `work`. On a timeout, returns `None` and drops the transaction, which the pool rolls back.
fn run_step(
    mut live: Live,
    limit: Duration,
    work: ErasedWork,
) -> BoxFuture<'static, Option<(Live, Result<(), UnitError>)>> {
    async move {
        let result = tokio::time::timeout(limit, work(&mut live.session())).await;
        result.ok().map(|result| (live, result))
    }
    .boxed()
}

/// Returns false only for ordinary queries and row changes, judged by the first word.
fn may_end_transactions(sql: &str) -> bool {
    let word = sql.trim_start().split(|next: char| !next.is_ascii_alphabetic()).next().unwrap_or_default();
    !["INSERT", "UPDATE", "DELETE", "REPLACE", "SELECT", "WITH"]
        .iter()
        .any(|known| word.eq_ignore_ascii_case(known))
}

fn ended_by_handler() -> StoreError {
    StoreError::Data(
        "the handler ended the transaction itself (by COMMIT, ROLLBACK, an implicit commit, or by \
         continuing after a deadlock): let the inbox end the transaction, and return database errors from \
         the handler"
            .into(),
    )
}

fn abandoned_error() -> StoreError {
    StoreError::Unavailable("the transaction was rolled back because one of its steps was cancelled".into())
}

fn shutdown_error() -> StoreError {
    StoreError::Unavailable("the async runtime shut down".into())
}
