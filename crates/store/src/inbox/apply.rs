//! Deduplicates one operation inside a transaction that the caller manages.
//!
//! This serves applications with their own consumer loop; consign's consumers use `transaction.rs`. An
//! [`Operation`] is what a message asks for: its consumer, its business key, and the values that tell a duplicate
//! from a conflict.

use consign_core::delivery::Message;
use consign_core::guard::Verdict;
use consign_core::inbox::{ProcessError, Processed, cutoff, is_reprocessed};
use consign_core::operation::Operation;
use consign_core::ports::{Advance, StoreError};
use futures_util::FutureExt;

use crate::driver::SqlxBackend;
use crate::driver::failure;
use crate::driver::session::{Insertion, Session};
use crate::driver::unit::UnitError;
use crate::inbox::marker::PreparedInbox;
use crate::inbox::progress::ProgressKeys;
use crate::inbox::{Inbox, record, reprocessing};
use crate::operators::record::draft::ConflictDraft;
use crate::table::diagnostic::explain_unexpected_key;

const SET_SAVEPOINT: &str = "SAVEPOINT consign_operation";
const RELEASE_SAVEPOINT: &str = "RELEASE SAVEPOINT consign_operation";
const ROLL_BACK_TO_SAVEPOINT: &str = "ROLLBACK TO SAVEPOINT consign_operation";
const ROLL_BACK_AND_RELEASE: &str =
    "ROLLBACK TO SAVEPOINT consign_operation; RELEASE SAVEPOINT consign_operation";

impl<D: SqlxBackend> Inbox<D> {
    /// Records an operation's marker in the caller's transaction, for applications that run their own
    /// consumer loop.
    ///
    /// Make the business change in the same transaction if and only if the result is [`Processed::Applied`].
    /// For every result, acknowledge the message only after the commit. A [`Processed::Conflict`] is recorded
    /// in the same transaction. A savepoint keeps the transaction usable after a duplicate key or a failed
    /// guard. `applied_at` uses the time zone of the caller's session.
    ///
    /// Any isolation level works. Above READ COMMITTED, PostgreSQL reports a marker that is newer than the
    /// transaction's snapshot as [`StoreError::Contended`]. On SQLite, start the transaction with the
    /// database's `begin` or with `BEGIN IMMEDIATE`: a deferred one may find the file locked at its first write.
    ///
    /// A message older than the [cut-off](cutoff) of a marker purge fails with [`cutoff::REASON`] until it is
    /// [released](cutoff::release).
    ///
    /// # Errors
    /// [`ProcessError::Gap`] and [`ProcessError::Handler`] leave the transaction unchanged. After
    /// [`ProcessError::Store`], roll back and receive the message again. A MySQL session without a strict
    /// `sql_mode` also gets that error, because the server would truncate values.
    ///
    /// # Cancel safety
    /// On SQLite, dropping the future leaves the transaction unchanged. On a server, this method is not cancel
    /// safe: if sqlx is cancelled while it prepares a statement, the connection loses protocol synchronization
    /// and even ROLLBACK may hang. If you drop the future, close the connection.
    pub async fn apply(
        &self,
        tx: &mut sqlx::Transaction<'_, D::Sqlx>,
        operation: &Operation,
        message: &Message,
    ) -> Result<Processed, ProcessError> {
        if !self.store().dialect().survives_cancellation {
            return self.apply_in(&mut self.database().session(tx), operation, message).await;
        }
        // sqlx rolls this nested transaction back if the future is dropped.
        let mut nested =
            sqlx::Connection::begin(&mut **tx).await.map_err(|error| self.process_error(error))?;
        let processed = self.apply_in(&mut self.database().session(&mut nested), operation, message).await?;
        nested.commit().await.map_err(|error| self.process_error(error))?;
        Ok(processed)
    }

    /// Inserts the marker and checks the guard and the cut-off, under a savepoint. Undoes everything for a
    /// stale operation or an error.
    async fn apply_in(
        &self,
        session: &mut Session<'_>,
        operation: &Operation,
        message: &Message,
    ) -> Result<Processed, ProcessError> {
        let prepared = self.prepared().await.map_err(ProcessError::Store)?;
        // The message is never the cause here: the caller's transaction may be aborted already.
        let begun = session.begin_operation(SET_SAVEPOINT).await;
        begun.map_err(|error| ProcessError::Store(self.store().classify(&error)))?;

        let marking = match insert_marker(session, &prepared, operation).await {
            Ok(Insertion::Inserted) => Ok(Marking::Inserted),
            Ok(Insertion::Taken { error, .. }) => {
                self.compare_with_marker(session, &prepared, operation, message, error).await
            }
            Err(error) => Err(error),
        };
        let is_replaced = matches!(marking, Ok(Marking::Replaced));
        let result = match marking {
            Ok(Marking::Inserted | Marking::Replaced) => {
                match apply_guard(session, &prepared, operation).await {
                    Ok(Processed::Conflict) if !is_replaced => {
                        self.judge_reused_version(session, &prepared, operation, message).await
                    }
                    Ok(Processed::Applied | Processed::Conflict) => {
                        self.check_cutoff(&operation.consumer, message).await
                    }
                    other => other,
                }
            }
            Ok(Marking::Refused(processed)) => Ok(processed),
            Err(error) => Err(error.into()),
        };

        // End the savepoint in every case. The writes that stay are a new marker or a conflict record.
        let end = if matches!(result, Ok(Processed::Stale) | Err(_)) {
            ROLL_BACK_AND_RELEASE
        } else {
            RELEASE_SAVEPOINT
        };
        let ended = session.run(end).await.map_err(|error| self.process_error(error));

        match result {
            Ok(Processed::Stale) if is_replaced => {
                ended?;
                reprocessing::end(session, operation, false)
                    .await
                    .map_err(|error| self.process_error(error))?;
                Ok(Processed::Stale)
            }
            Ok(processed) => ended.map(|()| processed),
            Err(NotApplied::Process(error)) => ended.and(Err(error)),
            Err(NotApplied::Unit(error)) => {
                let error = self.process_error(error);
                // A deadlock also removes the savepoint, so report it instead of the failed rollback.
                if matches!(error, ProcessError::Handler(_)) {
                    ended?;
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
        let found = if let Some(reading) = self.shared.cutoffs.cached_cutoff(consumer) {
            reading.cutoff
        } else {
            let cutoffs = self.shared.cutoffs.clone();
            let consumer = consumer.to_owned();
            let found = self.store().read(move |session| cutoffs.read(session, consumer).boxed()).await;
            found.map_err(|error| NotApplied::Process(ProcessError::Store(error)))?
        };
        if found.is_some_and(|time| cutoff::precedes(message, time)) {
            return Err(NotApplied::Process(ProcessError::Handler(cutoff::REASON.into())));
        }
        Ok(Processed::Applied)
    }

    /// Handles a new key with the last applied version of its aggregate. The rule is that of `judge_stale` in the core.
    async fn judge_reused_version(
        &self,
        session: &mut Session<'_>,
        prepared: &PreparedInbox,
        operation: &Operation,
        message: &Message,
    ) -> Result<Processed, NotApplied> {
        match self.check_cutoff(&operation.consumer, message).await {
            // After a purge, a duplicate of the last operation has no marker either.
            Err(NotApplied::Process(ProcessError::Handler(_))) => return Ok(Processed::Stale),
            checked => checked?,
        };
        if reprocessing::release_marker(session, prepared, operation, message).await?
            || is_reprocessed(message)
        {
            return Ok(Processed::Applied);
        }

        // Remove the new marker, or the message would count as applied when an operator reprocesses it.
        session.run(ROLL_BACK_TO_SAVEPOINT).await?;
        let draft = ConflictDraft::of_reused_version(operation, message)?;
        record::conflict(session, &draft, self.shared.outbox.as_ref()).await?;
        Ok(Processed::Conflict)
    }

    /// Decides whether a taken key means a duplicate message or a conflict. The caller's loop reads no parked
    /// messages, so any copy of a conflicting message that is being reprocessed replaces the marker.
    async fn compare_with_marker(
        &self,
        session: &mut Session<'_>,
        prepared: &PreparedInbox,
        operation: &Operation,
        message: &Message,
        key_error: StoreError,
    ) -> Result<Marking, UnitError> {
        // A trigger may have written rows, although the marker was not inserted.
        session.run(ROLL_BACK_TO_SAVEPOINT).await?;
        let Some(existing) = prepared.prepare_read(&[operation])?.run_latest(session).await?.pop().flatten()
        else {
            // An INSERT that skips a taken key does not lock the existing marker.
            if session.dialect().errors_abort {
                return Err(StoreError::Contended("the marker was deleted concurrently".into()).into());
            }
            return Err(explain_unexpected_key(key_error).into());
        };

        match operation.same_as(&existing) {
            Ok(true) => Ok(Marking::Refused(Processed::Duplicate)),
            Ok(false) => {
                if reprocessing::release_marker(session, prepared, operation, message).await? {
                    return match insert_marker(session, prepared, operation).await? {
                        Insertion::Inserted => Ok(Marking::Replaced),
                        Insertion::Taken { .. } => {
                            Err(StoreError::Contended("the marker was replaced concurrently".into()).into())
                        }
                    };
                }
                let draft = ConflictDraft::new(operation, message, &existing)?;
                record::conflict(session, &draft, self.shared.outbox.as_ref()).await?;
                Ok(Marking::Refused(Processed::Conflict))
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

/// Whether the transaction has written the operation's marker.
enum Marking {
    Inserted,
    /// The operation's conflict was being reprocessed, and its marker has taken the place of the earlier one.
    Replaced,
    /// The key keeps its marker, so the operation is a duplicate or a conflict.
    Refused(Processed),
}

enum NotApplied {
    /// A statement failed.
    Unit(UnitError),
    /// A guard or the purge cut-off rejected the operation.
    Process(ProcessError),
}

impl<E: Into<UnitError>> From<E> for NotApplied {
    fn from(error: E) -> Self {
        Self::Unit(error.into())
    }
}

async fn insert_marker(
    session: &mut Session<'_>,
    prepared: &PreparedInbox,
    operation: &Operation,
) -> Result<Insertion, UnitError> {
    let (insert, _) = prepared.build_inserts(&[operation])?.remove(0);
    Ok(insert.insert_new(session).await?)
}

/// Checks the operation's guard, and saves the progress of its aggregate. A guard orders the messages of
/// an aggregate by version or state, and reports an outdated message as stale, and a reused version as a conflict.
async fn apply_guard(
    session: &mut Session<'_>,
    prepared: &PreparedInbox,
    operation: &Operation,
) -> Result<Processed, NotApplied> {
    let Operation { consumer, guard: Some(guard), .. } = operation else { return Ok(Processed::Applied) };
    let aggregate = guard.aggregate.as_str();
    let wanted = ProgressKeys::new(consumer, &[aggregate])?;
    let current = prepared.progress.lock(session, &wanted).await.map_err(failure::with_migration_advice)?;
    let current = current.into_iter().next().flatten();

    let progress = match guard.judge(current.as_ref()) {
        Verdict::Apply(progress) => progress,
        Verdict::Stale if guard.has_last_version(current.as_ref()) => return Ok(Processed::Conflict),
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
    prepared.progress.save(session, prepared.progress.build_saves(consumer, &advances)?).await?;
    Ok(Processed::Applied)
}
