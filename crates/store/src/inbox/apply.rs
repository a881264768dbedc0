//! One operation in a transaction of the caller's own.

use consign_core::delivery::Message;
use consign_core::guard::{Guard, Verdict};
use consign_core::inbox::{ProcessError, Processed, cutoff};
use consign_core::operation::Operation;
use consign_core::ports::{Advance, StoreError};
use futures_util::FutureExt;

use crate::database::Backend;
use crate::diagnostic::another_key;
use crate::failure;
use crate::inbox::marker::Prepared;
use crate::inbox::progress::Wanted;
use crate::inbox::{Inbox, record};
use crate::record::draft::ConflictDraft;
use crate::session::Session;
use crate::unit::UnitError;

/// Begins an operation in somebody else's transaction.
const BEGIN: &str = "SAVEPOINT consign_operation";
const KEEP: &str = "RELEASE SAVEPOINT consign_operation";
const UNDO: &str = "ROLLBACK TO SAVEPOINT consign_operation";

#[cfg(feature = "mysql")]
impl Inbox<crate::mysql::Database> {
    /// Applies an operation in a transaction of the caller's own, for consumers with a loop of their own. The business
    /// change follows in the same transaction when, and only when, the answer is [`Processed::Applied`]; whatever the
    /// answer, the message is acknowledged after that transaction has committed, and not before.
    ///
    /// [`Processed::Conflict`] is recorded in the same transaction. A savepoint keeps the transaction usable when the
    /// key is taken, or when a guard says no. Any isolation level will do. `applied_at` is in the time zone of the
    /// caller's session.
    ///
    /// A message from before the [cut-off](cutoff) of a marker purge is refused with [`cutoff::REASON`] until it is
    /// [released](cutoff::release).
    ///
    /// # Errors
    /// [`ProcessError::Gap`], [`ProcessError::Handler`]: this operation cannot be applied now, or ever; the transaction
    /// is as it was before. [`ProcessError::Store`]: roll it back and receive the message again. That is also the
    /// answer to a session without a strict `sql_mode`, in which the server would cut what does not fit.
    ///
    /// Await it to its end, in a task that nothing aborts. sqlx loses its place among a connection's answers when a
    /// statement is dropped while it is prepared, and even ROLLBACK may hang then: whoever drops this future has to
    /// close the connection.
    pub async fn apply(
        &self,
        tx: &mut sqlx::Transaction<'_, sqlx::MySql>,
        operation: &Operation,
        message: &Message,
    ) -> Result<Processed, ProcessError> {
        self.apply_in(&mut Session::MySql(tx), operation, message).await
    }
}

#[cfg(feature = "sqlite")]
impl Inbox<crate::sqlite::Database> {
    /// Applies an operation in a transaction of the caller's own, for consumers with a loop of their own. The business
    /// change follows in the same transaction when, and only when, the answer is [`Processed::Applied`]; whatever the
    /// answer, the message is acknowledged after that transaction has committed, and not before.
    ///
    /// [`Processed::Conflict`] is recorded in the same transaction. A savepoint keeps the transaction usable when the
    /// key is taken, or when a guard says no. Begin it by [`Database::begin`](crate::sqlite::Database::begin) or with
    /// `BEGIN IMMEDIATE`: a deferred one may find the file locked at its first write.
    ///
    /// A message from before the [cut-off](cutoff) of a marker purge is refused with [`cutoff::REASON`] until it is
    /// [released](cutoff::release).
    ///
    /// # Errors
    /// [`ProcessError::Gap`], [`ProcessError::Handler`]: this operation cannot be applied now, or ever; the transaction
    /// is as it was before. [`ProcessError::Store`]: roll it back and receive the message again. Dropping the future
    /// leaves the transaction as it was before.
    pub async fn apply(
        &self,
        tx: &mut sqlx::Transaction<'_, sqlx::Sqlite>,
        operation: &Operation,
        message: &Message,
    ) -> Result<Processed, ProcessError> {
        // sqlx undoes it when this future is dropped.
        let mut whole = sqlx::Acquire::begin(&mut **tx).await.map_err(|error| self.blame(error))?;
        let processed = self.apply_in(&mut Session::Sqlite(&mut whole), operation, message).await?;
        whole.commit().await.map_err(|error| self.blame(error))?;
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
        begin(session).await.map_err(|error| self.blame(error))?;
        let applied = match insert(session, &prepared, operation).await {
            Ok(Processed::Applied) => self.check_cutoff(&operation.consumer, message).await,
            other => other,
        };
        if let Ok(Processed::Applied) = applied {
            session.run(KEEP).await.map_err(|error| self.blame(error))?;
            return Ok(Processed::Applied);
        }
        let undone = session.run(UNDO).await.map_err(|error| self.blame(error));
        match applied {
            Ok(processed) => undone.map(|()| processed),
            Err(Refusal::Process(error)) => undone.and(Err(error)),
            Err(Refusal::Taken(refusal)) => {
                undone?;
                let compared = self.compare(session, &prepared, operation, message, &refusal).await;
                compared.map_err(|error| self.blame(error))
            }
            Err(Refusal::Unit(error)) => {
                let error = self.blame(error);
                // After a deadlock the savepoint is gone with everything else, and the first error says why.
                if matches!(error, ProcessError::Handler(_)) {
                    undone?;
                }
                Err(error)
            }
        }
    }

    /// Refuses a message whose marker may have been purged. The cut-off is read outside the caller's transaction, whose
    /// snapshot may be older than the purge.
    async fn check_cutoff(&self, consumer: &str, message: &Message) -> Result<Processed, Refusal> {
        if cutoff::event_time(message).is_none() {
            return Ok(Processed::Applied);
        }
        let found = if let Some(reading) = self.shared.cutoffs.trusted(consumer) {
            reading.cutoff
        } else {
            let (cutoffs, consumer) = (self.shared.cutoffs.clone(), consumer.to_owned());
            let found = self.store().read(move |session| cutoffs.read(session, consumer).boxed()).await;
            found.map_err(|error| Refusal::Process(ProcessError::Store(error)))?
        };
        if found.is_some_and(|time| cutoff::precedes(message, time)) {
            return Err(Refusal::Process(ProcessError::Handler(cutoff::REASON.into())));
        }
        Ok(Processed::Applied)
    }

    /// A unique key refused the marker: the same operation has taken its key, or another one.
    async fn compare(
        &self,
        session: &mut Session<'_>,
        prepared: &Prepared,
        operation: &Operation,
        message: &Message,
        refusal: &sqlx::Error,
    ) -> Result<Processed, UnitError> {
        let reading = prepared.reading(&[operation])?;
        // Locked, so that it is the newest marker that is read, not the one of an older snapshot.
        let Some(existing) = reading.run_locked(session).await?.pop().flatten() else {
            return Err(another_key(failure::store_error(refusal)).into());
        };
        match operation.same_as(&existing) {
            Ok(true) => Ok(Processed::Duplicate),
            Ok(false) => {
                let draft = ConflictDraft::new(operation, message, &existing)?;
                record::conflict(session, &draft, self.shared.outbox.as_ref()).await?;
                Ok(Processed::Conflict)
            }
            // Nothing is wrong with the message: it waits until the config knows the version.
            Err(unknown) => Err(StoreError::Schema(unknown.to_string()).into()),
        }
    }

    /// What an error means for the caller. A value that the database refuses is the message's fault as a refusal is.
    fn blame(&self, error: impl Into<UnitError>) -> ProcessError {
        let error = self.store().judge(&error.into());
        match self.shared.prepared.noting::<()>(Err(error)) {
            Err(StoreError::Data(reason)) => ProcessError::Handler(reason),
            Err(error) => ProcessError::Store(error),
            Ok(()) => unreachable!("an error stays one"),
        }
    }
}

/// Why the operation was not applied.
enum Refusal {
    /// A statement failed.
    Unit(UnitError),
    /// The guard says no.
    Process(ProcessError),
    /// A unique key refused the marker.
    Taken(sqlx::Error),
}

impl<E: Into<UnitError>> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self::Unit(error.into())
    }
}

/// Takes the key and asks the guard.
async fn insert(
    session: &mut Session<'_>,
    prepared: &Prepared,
    operation: &Operation,
) -> Result<Processed, Refusal> {
    for (insert, _) in prepared.inserts(&[operation])? {
        match insert.execute(session).await {
            Ok(_) => {}
            Err(error) if failure::is_duplicate(&error) => return Err(Refusal::Taken(error)),
            Err(error) => return Err(error.into()),
        }
    }
    match &operation.guard {
        Some(guard) => advance(session, prepared, &operation.consumer, guard).await,
        None => Ok(Processed::Applied),
    }
}

/// Sets the savepoint. A session in which the server would cut a key or a compared value, instead of refusing it, is
/// itself refused.
async fn begin(session: &mut Session<'_>) -> Result<(), UnitError> {
    match session {
        #[cfg(feature = "mysql")]
        Session::MySql(connection) => crate::mysql::connection::begin_operation(connection, BEGIN).await,
        #[cfg(feature = "sqlite")]
        Session::Sqlite(_) => Ok(session.run(BEGIN).await?),
    }
}

async fn advance(
    session: &mut Session<'_>,
    prepared: &Prepared,
    consumer: &str,
    guard: &Guard,
) -> Result<Processed, Refusal> {
    let aggregate = guard.aggregate.as_str();
    let wanted = Wanted::new(consumer, &[aggregate])?;
    let standing = prepared.progress.lock(session, &wanted).await.map_err(failure::migrated)?;
    let standing = standing.into_iter().next().flatten();
    let progress = match guard.judge(standing.as_ref()) {
        Verdict::Apply(progress) => progress,
        Verdict::Stale => return Ok(Processed::Stale),
        Verdict::Gap { expected, version } => {
            let aggregate = aggregate.to_owned();
            return Err(Refusal::Process(ProcessError::Gap { aggregate, expected, version }));
        }
        Verdict::Forbidden { from, to } => {
            let from = from.map_or_else(|| "nothing".to_owned(), |from| format!("{from:?}"));
            let reason = format!("{aggregate} cannot go from {from} to {to:?}");
            return Err(Refusal::Process(ProcessError::Handler(reason)));
        }
    };
    let advances = [Advance { aggregate, progress, first: standing.is_none() }];
    for (statement, first) in prepared.progress.save(consumer, &advances)? {
        match statement.execute(session).await {
            Ok(_) => {}
            Err(error) if failure::is_duplicate(&error) => {
                return Err(prepared.progress.overtaken(session, &first, &error).await?.into());
            }
            Err(error) => return Err(failure::migrated(error).into()),
        }
    }
    Ok(Processed::Applied)
}
