//! An open inbox transaction, which holds the markers and the handler's business writes.
//!
//! [`TransactionState`] runs its steps, and detects by a *guard savepoint* that a handler has ended the transaction.
//! That savepoint is unrelated to a consumer's ordering guard, whose *progress* is the last version or state that was
//! applied to an aggregate.
//!
//! A batch calls `mark_all` for its markers, `execute` or `inner` for the business writes, and then `commit`. After
//! [`TransactionState::fail`], all further steps fail, and `commit` rolls back.

use std::error::Error;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use consign_core::declared::Statement;
use consign_core::delivery::Message;
use consign_core::event::NewEvent;
use consign_core::guard::Progress;
use consign_core::operation::Operation;
use consign_core::ports::{Advance, CommitError, EachError, InboxTransaction, Mark, StoreError};
use consign_core::value::Value;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::SqlxBackend;
use crate::driver::database::{Backend, Database};
use crate::driver::failure::with_migration_advice;
use crate::driver::session::Insertion;
use crate::driver::transaction::{TransactionOwner, TransactionState};
use crate::inbox::InboxState;
use crate::inbox::handler_error;
use crate::inbox::marker::PreparedInbox;
use crate::inbox::progress::ProgressKeys;
use crate::inbox::reprocessing;
use crate::table::diagnostic::explain_unexpected_key;

/// An open inbox transaction. Dropping it rolls back.
///
/// Each step runs in its own task. If a step's future is dropped, the statement finishes and the transaction
/// is rolled back.
#[must_use = "a dropped transaction is rolled back"]
pub struct Transaction<D = Database> {
    open: OpenInbox,
    backend: PhantomData<fn() -> D>,
}

/// The part of a [`Transaction`] that does not depend on the database's type.
struct OpenInbox {
    state: TransactionState,
    prepared: Arc<PreparedInbox>,
    shared: Arc<InboxState>,
}

impl TransactionOwner for InboxState {
    fn database(&self) -> &Database {
        &self.database
    }

    fn note_error(&self, error: &StoreError) {
        let _ = self.prepared.reset_if_stale::<()>(Err(error.clone()));
    }
}

impl<D> fmt::Debug for Transaction<D> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Transaction")
            .field("failed", &self.open.state.failure())
            .finish_non_exhaustive()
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
        self.open.state.set_guard_savepoint().await?;
        Ok(self.open.state.live_transaction()?.sqlx::<D>())
    }
}

impl<D: Backend> Transaction<D> {
    /// Fails if a deferred constraint would fail the commit. A dry run calls this before it rolls back. SQLite
    /// cannot check its deferred foreign keys early.
    pub async fn check_deferred_constraints(&mut self) -> Result<(), StoreError> {
        match self.open.state.step(|session| session.check_deferred_constraints()).await {
            Ok(()) => Ok(()),
            Err(error) => Err(self.open.state.classify_statement(&error).await),
        }
    }

    pub(super) async fn begin(
        prepared: Arc<PreparedInbox>,
        shared: Arc<InboxState>,
    ) -> Result<Self, StoreError> {
        let state = TransactionState::begin(Arc::clone(&shared) as _, Arc::clone(&prepared.plans)).await?;
        let open = OpenInbox { state, prepared, shared };
        Ok(Self { open, backend: PhantomData })
    }
}

impl OpenInbox {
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
        let step = self.state.step(move |session| {
            async move {
                session.prefer_indexes().await?;
                reading.run(session).await
            }
            .boxed()
        });
        let found = step.await;
        let found =
            found.map_err(|error| self.state.classify(&error)).map_err(|error| self.state.fail(error))?;

        // Where an error would abort the transaction (PostgreSQL), the INSERT skips taken keys instead of failing.
        let is_taken = if self.state.database().dialect().errors_abort {
            // The other markers were inserted, so one is missing only if a collation merged two of these keys,
            // or if the existing marker was just deleted. The batch is then split, or a single operation retried.
            found.len() == 1 || found.iter().all(Option::is_some)
        } else {
            // The failed INSERT has locked any existing marker.
            found.iter().any(Option::is_some)
        };

        if is_taken {
            self.state.fail(StoreError::Data("a marker with this business key already exists".into()));
            return Ok(Mark::Taken);
        }
        Err(self.state.fail(explain_unexpected_key(key_error)))
    }

    /// Returns the Unix time before which the consumer's markers may have been purged, if there is one.
    async fn purge_cutoff(&mut self, consumer: &str) -> Result<Option<Duration>, StoreError> {
        if let Some(reading) = self.shared.cutoffs.cached_cutoff(consumer) {
            return Ok(reading.cutoff);
        }
        let cutoffs = self.shared.cutoffs.clone();
        let consumer = consumer.to_owned();
        let step = self.state.step(move |session| cutoffs.read(session, consumer).boxed());
        step.await.map_err(|error| self.state.classify(&error))
    }

    /// Inserts the markers, and stops at the first INSERT that finds a key taken.
    fn mark_all<'a>(&'a mut self, operations: &'a [&Operation]) -> BoxFuture<'a, Result<Mark, StoreError>> {
        Box::pin(async move {
            let prepared = Arc::clone(&self.prepared);
            for (insert, operations) in
                self.shared.prepared.reset_if_stale(prepared.build_inserts(operations))?
            {
                let step = self
                    .state
                    .step(move |session| async move { Ok(insert.insert_new(session).await?) }.boxed());
                if let Insertion::Taken { rows, error } =
                    step.await.map_err(|error| self.state.classify(&error))?
                {
                    return self.classify_taken_key(&operations[rows], error).await;
                }
            }
            Ok(Mark::Inserted)
        })
    }

    fn release_marker(
        &mut self,
        operation: Operation,
        message: Message,
    ) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let prepared = Arc::clone(&self.prepared);
            let step = self.state.step(move |session| {
                async move { reprocessing::release_marker(session, &prepared, &operation, &message).await }.boxed()
            });
            step.await
                .map(drop)
                .map_err(|error| self.state.classify(&error))
                .map_err(|error| self.state.fail(error))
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
            let step = self.state.step(move |session| {
                async move { prepared.progress.lock(session, &wanted).await.map_err(with_migration_advice) }.boxed()
            });
            step.await.map_err(|error| self.state.classify(&error))
        })
    }

    fn save_progress<'a>(
        &'a mut self,
        consumer: &'a str,
        advances: &'a [Advance<'_>],
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let saving = self.prepared.progress.build_saves(consumer, advances)?;
            if self.state.handler_may_have_ended() {
                // Progress that is autocommitted without its marker would make the next attempt look stale.
                self.state.require_open().await?;
            }
            let prepared = Arc::clone(&self.prepared);
            let step = self
                .state
                .step(move |session| async move { prepared.progress.save(session, saving).await }.boxed());
            step.await.map_err(|error| self.state.classify(&error)).map_err(|error| self.state.fail(error))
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

    async fn release_marker(&mut self, operation: &Operation, message: &Message) -> Result<(), StoreError> {
        self.open.release_marker(operation.clone(), message.clone()).await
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
        self.open.state.execute(sql, values).await
    }

    async fn execute_each(
        &mut self,
        statement: &Statement,
        values: &[&[Value]],
    ) -> Result<Vec<u64>, EachError> {
        let each = self.open.state.database().dialect().execute_each;
        each(&mut self.open.state, statement, values).await
    }

    fn meaning(&self, error: &(dyn Error + 'static)) -> StoreError {
        self.open.state.note_rejection(error);
        handler_error::meaning(error, |error| self.open.state.database().classify_sql(error))
    }

    async fn only_statement_failed(&mut self) -> bool {
        self.open.state.only_statement_failed().await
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
            .state
            .step(move |session| async move { Ok(outbox.push_in(session, events).await?) }.boxed())
            .await
        {
            Ok(()) => Ok(()),
            Err(error) => Err(self.open.state.classify_statement(&error).await),
        }
    }

    async fn commit(self) -> Result<(), CommitError> {
        self.open.state.commit().await
    }

    async fn rollback(self) -> Result<(), StoreError> {
        self.open.state.rollback().await
    }
}
