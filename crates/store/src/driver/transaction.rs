//! A multi-step transaction, in which a consumer's handler runs.
//!
//! The transaction runs in *steps*: each borrows the connection in a task of its own, with a time limit.
//!
//! A handler could end the transaction itself, for example with COMMIT or with DDL, which would separate its
//! writes from their markers. So the *guard savepoint* `consign_unit` is set before a handler gets that
//! chance. It disappears with the transaction, and the commit fails if it is gone.

use std::collections::HashSet;
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_core::declared::Statement;
use consign_core::ports::{CommitError, EachError, StoreError};
use consign_core::value::Value;
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::database::{Database, Live};
use crate::driver::failure::{self, is_savepoint_gone};
use crate::driver::handlers::Plans;
use crate::driver::session::{Query, Session};
use crate::driver::unit::{self, ErasedWork, UnitError, run_uncancelled};

/// Fails if the guard savepoint no longer exists, and sets it again otherwise.
const CHECK_SAVEPOINT: &str = "RELEASE SAVEPOINT consign_unit; SAVEPOINT consign_unit";

/// Fails if no transaction is open, because a savepoint outside a transaction ends with its own statement.
const IS_OPEN: &str = "SAVEPOINT consign_open; RELEASE SAVEPOINT consign_open";

/// The store that has begun a transaction.
pub(crate) trait TransactionOwner: Send + Sync {
    fn database(&self) -> &Database;

    /// Called for each error of a statement, so that a cached table definition can be dropped.
    fn note_error(&self, error: &StoreError);
}

/// The dialect-independent state of an open transaction.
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
    plans: Arc<Plans>,
    owner: Arc<dyn TransactionOwner>,
}

impl TransactionState {
    pub(crate) async fn begin(
        owner: Arc<dyn TransactionOwner>,
        plans: Arc<Plans>,
    ) -> Result<Self, StoreError> {
        let beginning = owner.database().clone().begin();
        let (live, has_guard_savepoint) =
            run_uncancelled(beginning).await.unwrap_or_else(|| Err(shutdown_error()))?;
        Ok(Self {
            live: Some(live),
            failed: None,
            has_guard_savepoint,
            handler_may_have_ended: false,
            statement_was_rejected: AtomicBool::new(false),
            statements: HashSet::new(),
            plans,
            owner,
        })
    }

    pub(crate) const fn failure(&self) -> Option<&StoreError> {
        self.failed.as_ref()
    }

    pub(crate) const fn handler_may_have_ended(&self) -> bool {
        self.handler_may_have_ended
    }

    pub(crate) fn database(&self) -> &Database {
        self.owner.database()
    }

    /// Records a handler's statement, and returns whether this transaction has not run it before.
    pub(crate) fn record_statement(&mut self, sql: &str) -> bool {
        !self.statements.contains(sql) && self.statements.insert(sql.to_owned())
    }

    /// Returns the database transaction, unless an earlier step failed or was cancelled.
    pub(crate) fn live_transaction(&mut self) -> Result<&mut Live, StoreError> {
        match (&self.failed, &mut self.live) {
            (Some(failed), _) => Err(failed.clone()),
            (None, Some(live)) => Ok(live),
            (None, None) => Err(abandoned_error()),
        }
    }

    /// Sets the guard savepoint, which detects whether the transaction has been ended early.
    pub(crate) async fn set_guard_savepoint(&mut self) -> Result<(), StoreError> {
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

    /// Classifies an error. Any error other than a rejected value marks the transaction as failed.
    pub(crate) fn classify(&mut self, error: &UnitError) -> StoreError {
        if let UnitError::Sql(error) = error {
            self.note_rejection(error);
        }
        let error = self.database().classify(error);
        self.owner.note_error(&error);
        if !matches!(error, StoreError::Data(_)) {
            // A lock wait timeout undoes only one statement, so committing would apply a partial change.
            self.failed.get_or_insert_with(|| error.clone());
        }
        error
    }

    /// Records whether the database rejected a statement, for [`TransactionState::only_statement_failed`].
    pub(crate) fn note_rejection(&self, error: &(dyn Error + 'static)) {
        if let Some(answer) = failure::response_in(error) {
            self.statement_was_rejected.store(!failure::is_lock_wait(answer), Ordering::Relaxed);
        }
    }

    /// Returns whether the database rejected a statement but left the transaction open. The message may then
    /// be the cause, whatever the error code says.
    pub(crate) async fn only_statement_failed(&mut self) -> bool {
        if !self.statement_was_rejected.load(Ordering::Relaxed) {
            return false;
        }
        // A failed transaction accepts no statements, so clear the failure for this one check.
        let failed = self.failed.take();
        let open = self.check_open().await.is_ok();
        self.failed = failed;
        open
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
    pub(crate) async fn require_open(&mut self) -> Result<(), StoreError> {
        let meaning = match self.check_open().await {
            Ok(()) => return Ok(()),
            Err(UnitError::Sql(error)) if is_savepoint_gone(&error) => ended_by_handler(),
            Err(error) => self.database().classify(&error),
        };
        Err(self.fail(meaning))
    }

    pub(crate) const fn plans(&self) -> &Arc<Plans> {
        &self.plans
    }

    /// Marks the transaction as failed, so that it cannot be committed. The first error is kept.
    pub(crate) fn fail(&mut self, error: StoreError) -> StoreError {
        self.failed.get_or_insert(error).clone()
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
            let plans = Arc::clone(&self.plans);
            let sql = sql.to_owned();
            let values = values.to_vec();
            let step = self.step(move |session| {
                async move {
                    if is_first_use {
                        session.refresh_parameter_types(&sql).await?;
                    }
                    let rows = session.handle(&plans, &sql, &values).await?;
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

    pub(crate) fn commit(mut self) -> BoxFuture<'static, Result<(), CommitError>> {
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

    pub(crate) fn rollback(mut self) -> BoxFuture<'static, Result<(), StoreError>> {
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
