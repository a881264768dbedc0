//! Isolates rows that the database will not update, for example because of a trigger, a CHECK or an overflow.
//!
//! Claims and sweeps update many rows in one statement, so one such row would block them forever. The row is
//! found by bisection, logged and skipped for a minute, and the transaction is retried without it. The relay
//! engine handles rejected settles itself, because it knows the result of the publish.
//!
//! Bisection needs a savepoint from before the failed update. Savepoints are costly (in PostgreSQL, each row
//! that is locked before one and updated after it needs a MultiXact), so they are set only after a failure.
//!
//! A claim that meets such a row therefore runs three times. The first run fails and turns savepoints on. The
//! second fails, finds the row and records it. The third leaves the row out. [`RejectedRows::run_without_rejected`]
//! repeats the transaction, and [`RejectedRows::change`] runs the update inside it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consign_core::ports::StoreError;

use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use consign_core::finding::counted;

const SKIP_FOR: Duration = Duration::from_mins(1);
/// Maximum number of skipped rows, because every claim still reads each of them.
const ROWS_MAX: usize = 1000;
/// Maximum number of rows logged individually per update.
const NAMED_MAX: usize = 10;
/// Maximum number of runs of a transaction, while each run finds new rejected rows.
const TRIES: usize = 5;
/// How long updates use savepoints after one has failed without a savepoint.
const SAVEPOINTS_FOR: Duration = Duration::from_secs(5);

/// An id that no event has.
pub(crate) const NO_ROW: &str = "consign-no-such-row";

/// The ids of the rows that a transaction must leave out.
pub(crate) type SkippedIds = Arc<BTreeSet<String>>;

/// The rejected rows of one outbox, as this process knows them.
#[derive(Debug, Default)]
pub(crate) struct RejectedRows(Mutex<RejectionState>);

#[derive(Debug, Default)]
struct RejectionState {
    /// The skipped rows, each with the time of its next try and the database's error.
    rows: BTreeMap<String, (Instant, StoreError)>,
    /// Until this time, updates set a savepoint first, so that a failure can be bisected.
    savepoints_until: Option<Instant>,
}

const SAVEPOINT: &str = "SAVEPOINT consign_try";
const UNDO: &str = "ROLLBACK TO SAVEPOINT consign_try; RELEASE SAVEPOINT consign_try";

/// An UPDATE of a list of rows.
pub(crate) trait RowUpdate: Sync {
    /// Names the update in the log, such as "claim".
    fn name(&self) -> &'static str;

    /// Updates all of `ids`, or fails.
    fn apply(
        &self,
        session: &mut Session<'_>,
        ids: &[String],
    ) -> impl Future<Output = Result<(), UnitError>> + Send;
}

impl RejectedRows {
    /// Runs a transaction, and retries it after a deadlock, or without any rows that the database rejects.
    pub(crate) async fn run_without_rejected<T, F>(
        &self,
        transaction: impl Fn(SkippedIds) -> F,
    ) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        let mut before = self.snapshot();
        for _ in 1..TRIES {
            let result = transaction(Arc::clone(&before.0)).await;
            let after = self.snapshot();
            // Another run can succeed if this one found rejected rows or turned savepoints on.
            let may_succeed = |error| is_deadlock(error) || may_concern_rows(error) && after != before;
            if !result.as_ref().is_err_and(may_succeed) {
                return result;
            }
            before = after;
        }
        transaction(before.0).await
    }

    /// Updates rows. If some are rejected, records them and fails; the caller must roll back.
    pub(crate) async fn change<C: RowUpdate>(
        &self,
        change: &C,
        session: &mut Session<'_>,
        ids: &[String],
    ) -> Result<(), UnitError> {
        if ids.is_empty() {
            return Ok(());
        }

        // The usual case: no savepoint. A failure turns savepoints on for the next run.
        if self.state().savepoints_until.is_none_or(|until| until <= Instant::now()) {
            return change.apply(session, ids).await.inspect_err(|error| {
                if may_concern_rows(&error.meaning()) {
                    self.state().savepoints_until = Some(Instant::now() + SAVEPOINTS_FOR);
                }
            });
        }

        session.run(SAVEPOINT).await?;
        let error = match change.apply(session, ids).await {
            Err(error) if may_concern_rows(&error.meaning()) => error,
            result => return result,
        };
        let _ = session.run(UNDO).await;

        // Test the statement itself. It matches no row here, so a wrong row count is expected.
        let without_rows = async {
            match dry_run(change, session, &[NO_ROW.into()]).await {
                Ok(()) | Err(UnitError::Store(StoreError::Mismatch(_))) => Ok(()),
                Err(error) => Err(error.meaning()),
            }
        };
        let meaning = blame_rows(error.meaning(), without_rows).await;
        if is_rejection(&meaning) {
            self.record_rejected(change.name(), find_rejected(change, session, ids).await?);
            return Err(meaning.into());
        }
        Err(error)
    }

    pub(crate) fn skipped(&self) -> SkippedIds {
        self.snapshot().0
    }

    /// Describes the skipped rows by their number and one example.
    pub(crate) fn summary(&self) -> Option<String> {
        let state = self.state();
        let (id, (_, error)) = state.rows.iter().find(|(_, (until, _))| Instant::now() < *until)?;
        Some(format!("{}, such as {id:?}: {error}", counted(state.rows.len(), "row")))
    }

    fn state(&self) -> MutexGuard<'_, RejectionState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns everything that can make a transaction behave differently from its last run.
    fn snapshot(&self) -> (SkippedIds, Option<Instant>) {
        let mut state = self.state();
        state.rows.retain(|_, (until, _)| Instant::now() < *until);
        (Arc::new(state.rows.keys().cloned().collect()), state.savepoints_until)
    }

    /// Records and logs rejected rows, up to [`ROWS_MAX`] in total.
    fn record_rejected(&self, change: &'static str, mut rejected: Vec<(String, StoreError)>) {
        let rows = &mut self.state().rows;
        rejected.truncate(ROWS_MAX.saturating_sub(rows.len()));
        for (id, error) in rejected.iter().take(NAMED_MAX) {
            tracing::error!(
                event_id = %id, change, %error,
                "the database rejected an update of this event; skipping it for a minute"
            );
        }
        if rejected.len() > NAMED_MAX {
            let more = rejected.len() - NAMED_MAX;
            tracing::error!(
                change,
                more,
                "the database rejected updates of more events; skipping them for a minute"
            );
        }
        rows.extend(rejected.into_iter().map(|(id, error)| (id, (Instant::now() + SKIP_FOR, error))));
    }
}

/// Bisects a rejected list to find the rows that the database rejects individually.
async fn find_rejected<C: RowUpdate>(
    change: &C,
    session: &mut Session<'_>,
    list: &[String],
) -> Result<Vec<(String, StoreError)>, UnitError> {
    let mut rejected = Vec::new();
    let mut pieces = vec![list];
    while let Some(piece) = pieces.pop() {
        let Err(error) = dry_run(change, session, piece).await else { continue };
        match (error.meaning(), piece) {
            // The caller has ruled out a real schema error, so such an error is caused by a row.
            (meaning, _) if !may_concern_rows(&meaning) => return Err(error),
            (meaning, [id]) => rejected.push((id.clone(), meaning)),
            (_, piece) => {
                let (front, back) = piece.split_at(piece.len() / 2);
                pieces.extend([back, front]);
            }
        }
    }
    Ok(rejected)
}

/// Runs an update and undoes it, only to learn its result. This also works if the update ends the
/// transaction, as a trigger's ROLLBACK does in SQLite.
async fn dry_run<C: RowUpdate>(
    change: &C,
    session: &mut Session<'_>,
    ids: &[String],
) -> Result<(), UnitError> {
    session.run(SAVEPOINT).await?;
    let result = change.apply(session, ids).await;
    // If the transaction has ended, the savepoint and the changes are already gone.
    let _ = session.run(UNDO).await;
    result
}

/// Decides whether some rows have caused the error of a write, and then returns it as a [rejection](is_rejection).
///
/// A schema error may come from a trigger that fails for some rows. That is the case if `without_rows`, the same write
/// for no row, succeeds.
pub(crate) async fn blame_rows(
    error: StoreError,
    without_rows: impl Future<Output = Result<(), StoreError>>,
) -> StoreError {
    match error {
        StoreError::Schema(text) if without_rows.await.is_ok() => StoreError::Data(text),
        error => error,
    }
}

/// Puts the two halves of a rejected group back, in their order.
pub(crate) fn bisect<T>(mut group: Vec<T>, groups: &mut VecDeque<Vec<T>>) {
    groups.push_front(group.split_off(group.len() / 2));
    groups.push_front(group);
}

/// Applies the rule of [`blame_rows`] in a transaction that has already run the same write for [`NO_ROW`].
pub(crate) fn caused_by_rows(error: UnitError) -> UnitError {
    if let StoreError::Schema(text) = error.meaning() { StoreError::Data(text).into() } else { error }
}

/// Fails unless an update changed exactly its rows.
pub(crate) fn check_count(update: &str, changed: u64, wanted: usize) -> Result<(), UnitError> {
    if changed == wanted as u64 {
        return Ok(());
    }
    Err(StoreError::Mismatch(format!("{update} changed {changed} rows instead of {wanted}")).into())
}

/// MariaDB (seen with 10.11) checks for a deadlock before SKIP LOCKED skips a row. So it can roll back a claim
/// that would never have waited.
fn is_deadlock(error: &StoreError) -> bool {
    matches!(error, StoreError::Contended(text) if text.to_ascii_lowercase().contains("deadlock"))
}

fn may_concern_rows(error: &StoreError) -> bool {
    is_rejection(error) || matches!(error, StoreError::Schema(_))
}

/// Returns whether the database is working but rejected the change.
pub(crate) fn is_rejection(error: &StoreError) -> bool {
    matches!(error, StoreError::Data(_) | StoreError::Mismatch(_))
}
