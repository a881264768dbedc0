//! Isolates rows that the database will not update, for example because of a trigger, a CHECK or an overflow.
//!
//! Claims and sweeps update many rows in one statement, so one such row would block them forever. The row is
//! found by bisection, logged and skipped for a minute, and the transaction is retried without it. The relay
//! engine handles rejected settles itself, because it knows the result of the publish.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use consign_core::ports::StoreError;

use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::statement::lists;

const SKIP_FOR: Duration = Duration::from_mins(1);
/// Maximum number of skipped rows, because every claim still reads each of them.
const ROWS_MAX: usize = 1000;
/// Maximum number of rows logged individually per list.
const NAMED_MAX: usize = 10;
/// Maximum number of runs of a transaction, while each run finds new rejected rows.
const TRIES: usize = 4;

/// An id that no event has.
pub(crate) const NO_ROW: &str = "consign-no-such-row";

pub(crate) type Skipped = Arc<BTreeSet<String>>;

/// The skipped rows, each with the time of its next try.
#[derive(Debug, Default)]
pub(crate) struct RejectedRows(Mutex<BTreeMap<String, Instant>>);

/// Begins a trial update, which is always rolled back.
const TRY: &str = "SAVEPOINT consign_try";
const UNDO_TRY: &str = "ROLLBACK TO SAVEPOINT consign_try; RELEASE SAVEPOINT consign_try";

/// An UPDATE of a list of rows.
pub(crate) trait Change: Sync {
    fn name(&self) -> &'static str;

    /// Updates all of `ids`, or fails.
    fn make(
        &self,
        session: &mut Session<'_>,
        ids: &[String],
    ) -> impl Future<Output = Result<(), UnitError>> + Send;
}

impl RejectedRows {
    /// Runs a transaction, and retries it without any rows that the database rejects.
    pub(crate) async fn around<T, F>(&self, unit: impl Fn(Skipped) -> F) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        let mut skipped = self.skipped();
        for _ in 1..TRIES {
            let result = unit(Arc::clone(&skipped)).await;
            let known = self.skipped();
            if !result.as_ref().is_err_and(is_rejection) || known == skipped {
                return result;
            }
            skipped = known;
        }
        unit(skipped).await
    }

    /// Updates rows list by list. If some are rejected, records them and fails; the caller must roll back.
    pub(crate) async fn change<C: Change>(
        &self,
        change: &C,
        session: &mut Session<'_>,
        ids: &[String],
    ) -> Result<(), UnitError> {
        for list in lists(ids) {
            let Err(error) = change.make(session, list).await else { continue };
            let error = attribute(error, try_out(change, session, &[NO_ROW.into()])).await;
            if is_rejection(&error.meaning()) {
                self.note(change.name(), rejected(change, session, list).await?);
            }
            return Err(error);
        }
        Ok(())
    }

    fn skipped(&self) -> Skipped {
        let mut rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        rows.retain(|_, until| Instant::now() < *until);
        Arc::new(rows.keys().cloned().collect())
    }

    /// Records and logs rejected rows, up to [`ROWS_MAX`] in total.
    fn note(&self, change: &'static str, mut rejected: Vec<(String, StoreError)>) {
        let mut rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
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
        rows.extend(rejected.into_iter().map(|(id, _)| (id, Instant::now() + SKIP_FOR)));
    }
}

/// Bisects a rejected list to find the rows that the database rejects individually.
async fn rejected<C: Change>(
    change: &C,
    session: &mut Session<'_>,
    list: &[String],
) -> Result<Vec<(String, StoreError)>, UnitError> {
    let mut rejected = Vec::new();
    let mut pieces = vec![list];
    while let Some(piece) = pieces.pop() {
        let Err(error) = try_out(change, session, piece).await else { continue };
        match (error.meaning(), piece) {
            // The caller has ruled out a real schema error, so such an error is caused by a row.
            (meaning, _) if !is_rejection(&meaning) && !matches!(meaning, StoreError::Schema(_)) => {
                return Err(error);
            }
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
async fn try_out<C: Change>(change: &C, session: &mut Session<'_>, ids: &[String]) -> Result<(), UnitError> {
    session.run(TRY).await?;
    let result = change.make(session, ids).await;
    // If the transaction has ended, the savepoint and the changes are already gone.
    let _ = session.run(UNDO_TRY).await;
    result
}

/// Reclassifies a schema error as a data error if rows cause it, as when a trigger fails for some events.
/// `without_rows` runs the statement for [`NO_ROW`], which fails only on a real schema error.
pub(crate) async fn attribute(
    error: UnitError,
    without_rows: impl Future<Output = Result<(), UnitError>>,
) -> UnitError {
    let StoreError::Schema(text) = error.meaning() else { return error };
    match without_rows.await {
        Ok(()) | Err(UnitError::Store(StoreError::Mismatch(_))) => StoreError::Data(text).into(),
        Err(_) => error,
    }
}

/// Returns whether the database is working but rejected the change.
pub(crate) fn is_rejection(error: &StoreError) -> bool {
    matches!(error, StoreError::Data(_) | StoreError::Mismatch(_))
}
