//! Deduplicates one operation inside a transaction that the caller manages.

use consign_core::delivery::Message;
use consign_core::guard::{Guard, Verdict};
use consign_core::inbox::{ProcessError, Processed, cutoff};
use consign_core::operation::Operation;
use consign_core::ports::{Advance, StoreError};
use futures_util::FutureExt;

use crate::driver::failure;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::driver::{Backend, SqlxBackend};
use crate::inbox::marker::Prepared;
use crate::inbox::progress::Wanted;
use crate::inbox::{Inbox, record};
use crate::operators::record::draft::ConflictDraft;
use crate::table::diagnostic::explain_unexpected_key;

const BEGIN: &str = "SAVEPOINT consign_operation";
const KEEP: &str = "RELEASE SAVEPOINT consign_operation";
const UNDO: &str = "ROLLBACK TO SAVEPOINT consign_operation";

#[cfg(feature = "mysql")]
impl Inbox<crate::driver::mysql::Database> {
    /// Records an operation's marker in the caller's transaction, for applications that run their own
    /// consumer loop.
    ///
    /// Make the business change in the same transaction if and only if the result is [`Processed::Applied`].
    /// For every result, acknowledge the message only after the commit. A [`Processed::Conflict`] is recorded
    /// in the same transaction. A savepoint keeps the transaction usable after a duplicate key or a failed
    /// guard. Any isolation level works. `applied_at` uses the time zone of the caller's session.
    ///
    /// A message older than the [cut-off](cutoff) of a marker purge fails with [`cutoff::REASON`] until it is
    /// [released](cutoff::release).
    ///
    /// # Errors
    /// [`ProcessError::Gap`] and [`ProcessError::Handler`] leave the transaction unchanged. After
    /// [`ProcessError::Store`], roll back and receive the message again. A session without a strict
    /// `sql_mode` also gets that error, because the server would truncate values.
    ///
    /// # Cancel safety
    /// This method is not cancel safe. If sqlx is cancelled while it prepares a statement, the connection
    /// loses protocol synchronization and even ROLLBACK may hang. If you drop the future, close the
    /// connection.
    pub async fn apply(
        &self,
        tx: &mut sqlx::Transaction<'_, sqlx::MySql>,
        operation: &Operation,
        message: &Message,
    ) -> Result<Processed, ProcessError> {
        self.apply_in(&mut self.database().session(tx), operation, message).await
    }
}

#[cfg(feature = "postgres")]
impl Inbox<crate::driver::postgres::Database> {
    /// TRANSITIONAL: one generic `apply` replaces the three.
    pub async fn apply(
        &self,
        tx: &mut sqlx::Transaction<'_, sqlx::Postgres>,
        operation: &Operation,
        message: &Message,
    ) -> Result<Processed, ProcessError> {
        self.apply_in(&mut self.database().session(tx), operation, message).await
    }
}

#[cfg(feature = "sqlite")]
impl Inbox<crate::driver::sqlite::Database> {
    /// Records an operation's marker in the caller's transaction, for applications that run their own
    /// consumer loop.
    ///
    /// Make the business change in the same transaction if and only if the result is [`Processed::Applied`].
    /// For every result, acknowledge the message only after the commit. A [`Processed::Conflict`] is recorded
    /// in the same transaction. A savepoint keeps the transaction usable after a duplicate key or a failed
    /// guard. Start the transaction with [`Database::begin`](crate::driver::sqlite::Database::begin) or
    /// `BEGIN IMMEDIATE`: a deferred transaction may find the file locked at its first write.
    ///
    /// A message older than the [cut-off](cutoff) of a marker purge fails with [`cutoff::REASON`] until it is
    /// [released](cutoff::release).
    ///
    /// # Errors
    /// [`ProcessError::Gap`] and [`ProcessError::Handler`] leave the transaction unchanged, and so does
    /// dropping the future. After [`ProcessError::Store`], roll back and receive the message again.
    pub async fn apply(
        &self,
        tx: &mut sqlx::Transaction<'_, sqlx::Sqlite>,
        operation: &Operation,
        message: &Message,
    ) -> Result<Processed, ProcessError> {
        // sqlx rolls this nested transaction back if the future is dropped.
        let mut nested = sqlx::Acquire::begin(&mut **tx).await.map_err(|error| self.process_error(error))?;
        let processed = self.apply_in(&mut self.database().session(&mut nested), operation, message).await?;
        nested.commit().await.map_err(|error| self.process_error(error))?;
        Ok(processed)
    }
}

impl<D: Backend> Inbox<D> {
    async fn apply_in(
        &self,
        session: &mut Session<'_>,
        operation: &Operation,
        message: &Message,
    ) -> Result<Processed, ProcessError> {
        let prepared = self.prepared().await.map_err(ProcessError::Store)?;
        begin(session).await.map_err(|error| self.process_error(error))?;
        let applied = match insert(session, &prepared, operation).await {
            Ok(Processed::Applied) => self.check_cutoff(&operation.consumer, message).await,
            other => other,
        };
        if let Ok(Processed::Applied) = applied {
            session.run(KEEP).await.map_err(|error| self.process_error(error))?;
            return Ok(Processed::Applied);
        }
        let undone = session.run(UNDO).await.map_err(|error| self.process_error(error));
        match applied {
            Ok(processed) => undone.map(|()| processed),
            Err(NotApplied::Process(error)) => undone.and(Err(error)),
            Err(NotApplied::Taken(key_error)) => {
                undone?;
                let compared = self.compare(session, &prepared, operation, message, &key_error).await;
                compared.map_err(|error| self.process_error(error))
            }
            Err(NotApplied::Unit(error)) => {
                let error = self.process_error(error);
                // A deadlock also removes the savepoint, so report it instead of the failed rollback.
                if matches!(error, ProcessError::Handler(_)) {
                    undone?;
                }
                Err(error)
            }
        }
    }

    /// Rejects a message whose marker may have been purged. The cut-off is read outside the caller's
    /// transaction, whose snapshot may be older than the purge.
    async fn check_cutoff(&self, consumer: &str, message: &Message) -> Result<Processed, NotApplied> {
        if cutoff::event_time(message).is_none() {
            return Ok(Processed::Applied);
        }
        let found = if let Some(reading) = self.shared.cutoffs.trusted(consumer) {
            reading.cutoff
        } else {
            let (cutoffs, consumer) = (self.shared.cutoffs.clone(), consumer.to_owned());
            let found = self.store().read(move |session| cutoffs.read(session, consumer).boxed()).await;
            found.map_err(|error| NotApplied::Process(ProcessError::Store(error)))?
        };
        if found.is_some_and(|time| cutoff::precedes(message, time)) {
            return Err(NotApplied::Process(ProcessError::Handler(cutoff::REASON.into())));
        }
        Ok(Processed::Applied)
    }

    /// Decides whether a duplicate-key error on the marker means a duplicate message or a conflict.
    async fn compare(
        &self,
        session: &mut Session<'_>,
        prepared: &Prepared,
        operation: &Operation,
        message: &Message,
        key_error: &sqlx::Error,
    ) -> Result<Processed, UnitError> {
        let reading = prepared.reading(&[operation])?;
        // A locking read returns the latest marker instead of one from an older snapshot.
        let Some(existing) = reading.run_locked(session).await?.pop().flatten() else {
            return Err(explain_unexpected_key(failure::store_error(key_error)).into());
        };
        match operation.same_as(&existing) {
            Ok(true) => Ok(Processed::Duplicate),
            Ok(false) => {
                let draft = ConflictDraft::new(operation, message, &existing)?;
                record::conflict(session, &draft, self.shared.outbox.as_ref()).await?;
                Ok(Processed::Conflict)
            }
            // The message is valid. It waits until the config defines the marker's comparison version.
            Err(unknown) => Err(StoreError::Schema(unknown.to_string()).into()),
        }
    }

    /// Converts an error for the caller. A value that the database rejects counts as a handler failure.
    fn process_error(&self, error: impl Into<UnitError>) -> ProcessError {
        let error = self.store().classify(&error.into());
        match self.shared.prepared.reset_if_stale::<()>(Err(error)) {
            Err(StoreError::Data(reason)) => ProcessError::Handler(reason),
            Err(error) => ProcessError::Store(error),
            Ok(()) => unreachable!("`reset_if_stale` returns the error unchanged"),
        }
    }
}

enum NotApplied {
    /// A statement failed.
    Unit(UnitError),
    /// A guard or the purge cut-off rejected the operation.
    Process(ProcessError),
    /// The marker violated a unique key.
    Taken(sqlx::Error),
}

impl<E: Into<UnitError>> From<E> for NotApplied {
    fn from(error: E) -> Self {
        Self::Unit(error.into())
    }
}

/// Inserts the marker and checks the guard.
async fn insert(
    session: &mut Session<'_>,
    prepared: &Prepared,
    operation: &Operation,
) -> Result<Processed, NotApplied> {
    for (insert, _) in prepared.inserts(&[operation])? {
        match insert.execute(session).await {
            Ok(_) => {}
            Err(error) if failure::is_duplicate(&error) => return Err(NotApplied::Taken(error)),
            Err(error) => return Err(error.into()),
        }
    }
    match &operation.guard {
        Some(guard) => advance(session, prepared, &operation.consumer, guard).await,
        None => Ok(Processed::Applied),
    }
}

/// Sets the savepoint. Fails if the session's SQL mode would silently truncate a key or a compared value.
async fn begin(session: &mut Session<'_>) -> Result<(), UnitError> {
    // TRANSITIONAL
    if session.dialect() == crate::driver::dialect::Dialect::MySql {
        return crate::driver::mysql::connection::begin_operation(session.sqlx(), BEGIN).await;
    }
    Ok(session.run(BEGIN).await?)
}

async fn advance(
    session: &mut Session<'_>,
    prepared: &Prepared,
    consumer: &str,
    guard: &Guard,
) -> Result<Processed, NotApplied> {
    let aggregate = guard.aggregate.as_str();
    let wanted = Wanted::new(consumer, &[aggregate])?;
    let current = prepared.progress.lock(session, &wanted).await.map_err(failure::migrated)?;
    let current = current.into_iter().next().flatten();
    let progress = match guard.judge(current.as_ref()) {
        Verdict::Apply(progress) => progress,
        Verdict::Stale => return Ok(Processed::Stale),
        Verdict::Gap { expected, version } => {
            let aggregate = aggregate.to_owned();
            return Err(NotApplied::Process(ProcessError::Gap { aggregate, expected, version }));
        }
        Verdict::Forbidden { from, to } => {
            let from = from.map_or_else(|| "nothing".to_owned(), |from| format!("{from:?}"));
            let reason = format!("{aggregate} cannot go from {from} to {to:?}");
            return Err(NotApplied::Process(ProcessError::Handler(reason)));
        }
    };
    let advances = [Advance { aggregate, progress, first: current.is_none() }];
    for (statement, first) in prepared.progress.save(consumer, &advances)? {
        match statement.execute(session).await {
            Ok(_) => {}
            Err(error) if failure::is_duplicate(&error) => {
                return Err(prepared.progress.classify_duplicate(session, &first, &error).await?.into());
            }
            Err(error) => return Err(failure::migrated(error).into()),
        }
    }
    Ok(Processed::Applied)
}
