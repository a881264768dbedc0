//! Applies a batch of operations in one inbox transaction: inserts their markers, checks their guards, runs
//! their handlers, and commits.
//!
//! If any step fails, the whole transaction is rolled back. The [`Halt`] says as precisely as possible which
//! operation was the cause, so that the caller can retry the others.

use std::collections::BTreeMap;

use crate::guard::{Progress, Verdict};
use crate::inbox::{
    EachFailed, FailureOrigin, Handler, HandlerError, InboxFailure, ProcessError, Processed, SkipWarning,
    Success, Work, cutoff, is_reprocessed,
};
use crate::ports::{Advance, CommitError, InboxStore, InboxTransaction, Mark, StoreError};
use crate::safeguard::Safeguard;

/// Why a transaction was rolled back.
#[derive(Debug)]
pub(super) enum Halt {
    /// One of the keys already has a marker.
    MarkerExists,
    /// The operation at this index was not applied. Its result is final only if it ran alone. A conflict is still
    /// to be recorded.
    Operation(usize, Result<Success, InboxFailure>),
    /// An operation failed, but it is not known which.
    UnknownOperation,
    /// The database failed, regardless of the operations.
    Database(ProcessError),
    /// The database was unavailable before the transaction began.
    NotBegun(StoreError),
}

pub(super) async fn apply<S, H>(store: &S, work: &[Work<'_, H>]) -> Result<(), Halt>
where
    S: InboxStore,
    H: Handler<S::Transaction>,
{
    let mut tx = begin(store).await?;
    if let Err(halt) = insert_markers(&mut tx, work).await {
        return Err(roll_back(tx, halt).await);
    }
    if Safeguard::MarkerInTransaction.is_disabled_by_test() {
        let _ = tx.commit().await;
        tx = begin(store).await?;
    }
    if let Err(halt) = apply_changes(&mut tx, work).await {
        return Err(roll_back(tx, halt).await);
    }
    match tx.commit().await {
        Ok(()) => Ok(()),
        Err(CommitError::RolledBack(_)) if Safeguard::RollbackIsNotCommitted.is_disabled_by_test() => Ok(()),
        Err(CommitError::Unknown(_)) if Safeguard::UnknownIsNotCommitted.is_disabled_by_test() => Ok(()),
        Err(CommitError::RolledBack(error)) => Err(halt_for_error(work.len(), None, classify(error))),
        Err(CommitError::Unknown(error)) => Err(Halt::Database(ProcessError::CommitUnknown(error))),
    }
}

async fn begin<S: InboxStore>(store: &S) -> Result<S::Transaction, Halt> {
    store.begin().await.map_err(|error| {
        if matches!(error, StoreError::Unavailable(_)) {
            Halt::NotBegun(error)
        } else {
            Halt::Database(ProcessError::Store(error))
        }
    })
}

async fn insert_markers<Tx: InboxTransaction, H>(tx: &mut Tx, work: &[Work<'_, H>]) -> Result<(), Halt> {
    match mark(tx, work).await {
        Ok(Mark::Inserted) => Ok(()),
        Ok(Mark::Taken) => Err(Halt::MarkerExists),
        Err(error) => Err(halt_for_error(work.len(), None, classify(error))),
    }
}

/// Does everything between inserting the markers and the commit.
async fn apply_changes<Tx: InboxTransaction, H: Handler<Tx>>(
    tx: &mut Tx,
    work: &[Work<'_, H>],
) -> Result<(), Halt> {
    let advances = check_guards(tx, work).await?;
    check_cutoff(tx, work).await?;

    if let Err(failed) = H::apply_each(tx, work).await {
        return Err(halt_for_handler(tx, work.len(), failed).await);
    }
    save_progress(tx, work, &advances).await
}

async fn halt_for_handler<Tx: InboxTransaction>(
    tx: &mut Tx,
    operations: usize,
    EachFailed { at, error }: EachFailed,
) -> Halt {
    // `Met` wraps any error type that a handler returns, whether or not it comes from the database.
    let is_type_erased = matches!(error, HandlerError::Met(_));
    let error = match error {
        HandlerError::Refused(reason) => ProcessError::Handler(reason),
        HandlerError::Store(error) => classify(error),
        HandlerError::Met(met) => classify(tx.meaning(met.error())),
    };

    // An error of the application's own, such as a timeout, does not show that the message's data is wrong.
    if is_type_erased && matches!(error, ProcessError::Handler(_)) && !tx.only_statement_failed().await {
        return blame_operation(operations, at, InboxFailure { error, cause: FailureOrigin::Application });
    }

    // An error that looks like an outage may come from one handler's statement, if the transaction still
    // works.
    if matches!(
        error,
        ProcessError::Store(StoreError::Unavailable(_) | StoreError::Contended(_) | StoreError::Schema(_))
    ) && !Safeguard::StatementErrorIsIsolated.is_disabled_by_test()
        && tx.only_statement_failed().await
    {
        return blame_operation(operations, at, InboxFailure { error, cause: FailureOrigin::Statement });
    }
    halt_for_error(operations, at, error)
}

/// Halts at the first operation whose marker may have been purged. The markers must be inserted already: a
/// purge could otherwise delete one between this check and the insert.
async fn check_cutoff<Tx: InboxTransaction, H>(tx: &mut Tx, work: &[Work<'_, H>]) -> Result<(), Halt> {
    let with_event_time = work.iter().find(|work| cutoff::event_time(work.message).is_some());
    let Some(with_event_time) = with_event_time.filter(|_| !Safeguard::PurgeCutoff.is_disabled_by_test())
    else {
        return Ok(());
    };
    let found = tx.purge_cutoff(&with_event_time.operation.consumer).await;
    let found = found.map_err(|error| Halt::Database(ProcessError::Store(error)))?;
    let first_too_old =
        found.and_then(|time| work.iter().position(|work| cutoff::precedes(work.message, time)));
    let Some(at) = first_too_old else { return Ok(()) };
    let error = ProcessError::Handler(cutoff::REASON.into());
    Err(Halt::Operation(at, Err(InboxFailure { error, cause: FailureOrigin::BeforeCutoff })))
}

/// Inserts the markers in byte order of their keys, so that concurrent transactions cannot deadlock. The marker
/// of a reprocessed conflict replaces the key's earlier one, which a rollback restores.
async fn mark<Tx: InboxTransaction, H>(tx: &mut Tx, work: &[Work<'_, H>]) -> Result<Mark, StoreError> {
    for work in work.iter().filter(|work| is_reprocessed(work.message)) {
        tx.release_marker(work.operation, work.message).await?;
    }

    if let [only] = work {
        return tx.mark(only.operation).await;
    }
    let mut operations: Vec<_> = work.iter().map(|work| work.operation).collect();
    operations.sort_by(|left, right| left.key.as_bytes().cmp(right.key.as_bytes()));
    tx.mark_all(&operations).await
}

/// The new progress (version or state) of each aggregate, and whether its row must be inserted.
type Advances<'a> = BTreeMap<&'a str, (Progress, bool)>;

/// Evaluates the guards in order. Each guard sees the progress of the operations before it.
async fn check_guards<'a, Tx: InboxTransaction, H: Handler<Tx>>(
    tx: &mut Tx,
    work: &[Work<'a, H>],
) -> Result<Advances<'a>, Halt> {
    let guards = work.iter().filter_map(|work| work.operation.guard.as_ref());
    let mut stored: BTreeMap<&str, Option<Progress>> =
        guards.map(|guard| (guard.aggregate.as_str(), None)).collect();
    let mut advances = Advances::new();
    let Some(first) = work.first().filter(|_| !stored.is_empty()) else { return Ok(advances) };

    let aggregates: Vec<&str> = stored.keys().copied().collect();
    let locked = tx.lock_progress(&first.operation.consumer, &aggregates).await;
    let locked = locked.map_err(|error| halt_for_error(work.len(), None, classify(error)))?;
    for (progress, found) in stored.values_mut().zip(locked) {
        *progress = found;
    }

    for (at, work) in work.iter().enumerate() {
        let Some(guard) = &work.operation.guard else { continue };
        let aggregate = guard.aggregate.as_str();
        let found = stored.get(aggregate).and_then(Option::as_ref);
        let current = advances.get(aggregate).map(|(progress, _)| progress).or(found);

        let result = match guard.judge(current) {
            Verdict::Apply(progress) => {
                advances.insert(aggregate, (progress, found.is_none()));
                continue;
            }
            Verdict::Stale => match judge_stale(tx, work, guard.has_last_version(current)).await? {
                Some(not_applied) => Ok(not_applied),
                None => continue,
            },
            Verdict::Gap { expected, version } => {
                Err(ProcessError::Gap { aggregate: aggregate.to_owned(), expected, version })
            }
            Verdict::Forbidden { from, to } => Err(ProcessError::Handler(format!(
                "{aggregate} cannot go from {} to {to:?}",
                from.map_or_else(|| "nothing".to_owned(), |from| format!("{from:?}"))
            ))),
        };
        let result = result.map_err(|error| InboxFailure { error, cause: FailureOrigin::Guard });
        return Err(Halt::Operation(at, result));
    }
    Ok(advances)
}

/// Returns the result of an operation whose key is new and whose version is not, or `None` to apply it all the
/// same.
///
/// An older version is skipped. With `has_last_version`, the operation reuses the aggregate's current version,
/// which is a conflict. Such a conflict is applied once an operator has reprocessed it.
async fn judge_stale<Tx: InboxTransaction, H: Handler<Tx>>(
    tx: &mut Tx,
    work: &Work<'_, H>,
    has_last_version: bool,
) -> Result<Option<Success>, Halt> {
    let skip = |warning| Ok(Some(Success { processed: Processed::Stale, warning }));
    let is_reprocessed = is_reprocessed(work.message);
    if !has_last_version {
        return skip(is_reprocessed.then_some(SkipWarning::ReprocessedTooLate));
    }
    match check_cutoff(tx, std::slice::from_ref(work)).await {
        // After a purge, a duplicate of the last operation has no marker either.
        Err(Halt::Operation(..)) => skip(None),
        Err(halt) => Err(halt),
        Ok(()) => Ok((!is_reprocessed).then(|| Processed::Conflict.into())),
    }
}

/// Stores the new progress of the aggregates whose guards passed.
async fn save_progress<Tx: InboxTransaction, H>(
    tx: &mut Tx,
    work: &[Work<'_, H>],
    advances: &Advances<'_>,
) -> Result<(), Halt> {
    let Some(first) =
        work.first().filter(|_| !advances.is_empty() && !Safeguard::ProgressIsSaved.is_disabled_by_test())
    else {
        return Ok(());
    };
    let rows: Vec<Advance<'_>> = advances
        .iter()
        .map(|(aggregate, (progress, first))| Advance {
            aggregate,
            progress: progress.clone(),
            first: *first,
        })
        .collect();
    let saved = tx.save_progress(&first.operation.consumer, &rows).await;
    saved.map_err(|error| halt_for_error(work.len(), None, classify(error)))
}

/// Attributes an error either to one operation or to the database as a whole. `operations` is the size of the
/// batch, and `at` is the index of the failed operation, if known.
pub(super) fn halt_for_error(operations: usize, at: Option<usize>, error: ProcessError) -> Halt {
    let concerns_all = match &error {
        // The store may merge the statements of a batch, and then sees only a wrong total of rows. Splitting the
        // batch finds the operation. Without a batch, nothing was merged, so the database is at fault.
        ProcessError::Store(StoreError::Mismatch(_)) => operations == 1,
        // One handler's statement may need a column that the others do not use.
        ProcessError::Store(StoreError::Schema(_)) | ProcessError::Handler(_) | ProcessError::Gap { .. } => {
            false
        }
        ProcessError::Store(_) | ProcessError::CommitUnknown(_) => true,
    };
    if concerns_all { Halt::Database(error) } else { blame_operation(operations, at, error.into()) }
}

/// Attributes a failure to one operation. In a batch of one, its index is known even without `at`.
fn blame_operation(operations: usize, at: Option<usize>, failure: InboxFailure) -> Halt {
    match at {
        Some(at) => Halt::Operation(at, Err(failure)),
        None if operations == 1 => Halt::Operation(0, Err(failure)),
        None => Halt::UnknownOperation,
    }
}

/// A rejected value, such as an overlong key, counts against the message: every retry would fail too.
pub(super) fn classify(error: StoreError) -> ProcessError {
    match error {
        StoreError::Data(reason) => ProcessError::Handler(reason),
        StoreError::Unavailable(_)
        | StoreError::Contended(_)
        | StoreError::CommitUnknown(_)
        | StoreError::Schema(_)
        | StoreError::Mismatch(_) => ProcessError::Store(error),
    }
}

/// Rolls back, and returns the reason to report: `halt`, or the error of the rollback.
async fn roll_back<Tx: InboxTransaction>(tx: Tx, halt: Halt) -> Halt {
    let safeguard = if matches!(halt, Halt::MarkerExists) {
        Safeguard::TakenRollsBack
    } else {
        Safeguard::RefusalRollsBack
    };
    if safeguard.is_disabled_by_test() {
        let _ = tx.commit().await;
        return halt;
    }
    let Err(rollback) = tx.rollback().await else { return halt };
    match halt {
        // A failed rollback only costs the connection. The operation's result is still valid.
        Halt::Operation(..) => halt,
        Halt::MarkerExists | Halt::UnknownOperation | Halt::Database(_) | Halt::NotBegun(_) => {
            Halt::Database(ProcessError::Store(rollback))
        }
    }
}
