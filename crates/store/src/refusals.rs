//! Rows that the database refuses to change for good: a trigger raises, a CHECK says no, a number is at its end.
//!
//! Claims and sweeps change many rows in one statement, and one such row would stop them for ever. So the row is found, named,
//! and passed by for a minute, and the unit of work runs again without it. What becomes of a row whose settle is refused
//! is the engine's to decide, which knows what its event came to.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use consign_core::ports::StoreError;

use crate::session::Session;
use crate::statement::lists;
use crate::unit::UnitError;

/// How long a row is passed by; then it is tried, and named, again.
const PAUSE: Duration = Duration::from_mins(1);
/// More rows are not passed by: each of them is read and left out by every claim.
const ROWS_MAX: usize = 1000;
/// The log names at most this many rows of one list.
const NAMED_MAX: usize = 10;
/// A unit of work runs at most this often, as long as each run finds further such rows.
const TRIES: usize = 4;

/// An id that no event has.
pub(crate) const NO_ROW: &str = "consign-no-such-row";

/// Ids to leave out.
pub(crate) type Passed = Arc<BTreeSet<String>>;

/// The rows passed by, and until when.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<BTreeMap<String, Instant>>);

/// Begins a try that is rolled back in any case.
const TRY: &str = "SAVEPOINT consign_try";
/// Undoes it.
const TRIED: &str = "ROLLBACK TO SAVEPOINT consign_try; RELEASE SAVEPOINT consign_try";

/// A change that one statement makes to a list of rows.
pub(crate) trait Change: Sync {
    /// What it is called in logs.
    fn name(&self) -> &'static str;

    /// Changes all of them, or fails.
    fn make(
        &self,
        session: &mut Session<'_>,
        ids: &[String],
    ) -> impl Future<Output = Result<(), UnitError>> + Send;
}

impl Refusals {
    /// Runs a unit of work. When refused rows rolled it back, it runs again without them.
    pub(crate) async fn around<T, F>(&self, unit: impl Fn(Passed) -> F) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        let mut passed = self.passed();
        for _ in 1..TRIES {
            let result = unit(Arc::clone(&passed)).await;
            let known = self.passed();
            if !result.as_ref().is_err_and(is_refusal) || known == passed {
                return result;
            }
            passed = known;
        }
        unit(passed).await
    }

    /// Changes rows list by list. When the database refuses some, they are noted, and the transaction must be rolled back.
    pub(crate) async fn change<C: Change>(
        &self,
        change: &C,
        session: &mut Session<'_>,
        ids: &[String],
    ) -> Result<(), UnitError> {
        for list in lists(ids) {
            let Err(error) = change.make(session, list).await else { continue };
            let error = attribute(error, try_out(change, session, &[NO_ROW.into()])).await;
            if is_refusal(&error.meaning()) {
                self.note(change.name(), culprits(change, session, list).await?);
            }
            return Err(error);
        }
        Ok(())
    }

    fn passed(&self) -> Passed {
        let mut rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        rows.retain(|_, until| Instant::now() < *until);
        Arc::new(rows.keys().cloned().collect())
    }

    /// Remembers rows, as far as there is room, and names them.
    fn note(&self, change: &'static str, mut culprits: Vec<(String, StoreError)>) {
        let mut rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        culprits.truncate(ROWS_MAX.saturating_sub(rows.len()));
        for (id, error) in culprits.iter().take(NAMED_MAX) {
            tracing::error!(event_id = %id, change, %error, "the database refuses to change this event, the others go on");
        }
        if culprits.len() > NAMED_MAX {
            let more = culprits.len() - NAMED_MAX;
            tracing::error!(change, more, "the database refuses to change further events");
        }
        rows.extend(culprits.into_iter().map(|(id, _)| (id, Instant::now() + PAUSE)));
    }
}

/// Which rows of a refused list are refused alone: the list is cut in halves.
async fn culprits<C: Change>(
    change: &C,
    session: &mut Session<'_>,
    list: &[String],
) -> Result<Vec<(String, StoreError)>, UnitError> {
    let mut culprits = Vec::new();
    let mut pieces = vec![list];
    while let Some(piece) = pieces.pop() {
        let Err(error) = try_out(change, session, piece).await else { continue };
        match (error.meaning(), piece) {
            // The caller has ruled out the schema.
            (meaning, _) if !is_refusal(&meaning) && !matches!(meaning, StoreError::Schema(_)) => {
                return Err(error);
            }
            (meaning, [id]) => culprits.push((id.clone(), meaning)),
            (_, piece) => {
                let (front, back) = piece.split_at(piece.len() / 2);
                pieces.extend([back, front]);
            }
        }
    }
    Ok(culprits)
}

/// Changes rows only to see what it comes to: it is undone in any case, even when it ended the transaction, as the ROLLBACK of
/// a trigger does in SQLite.
async fn try_out<C: Change>(change: &C, session: &mut Session<'_>, ids: &[String]) -> Result<(), UnitError> {
    session.run(TRY).await?;
    let result = change.make(session, ids).await;
    // The savepoint is gone when the transaction is, and its changes with it.
    let _ = session.run(TRIED).await;
    result
}

/// Reclassifies an error that names the schema but is caused by rows, as when a trigger fails for some events. `without_rows` runs
/// the statement for [`NO_ROW`]: a statement that does not fit the schema fails then, too.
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

/// True when the database works and says no.
pub(crate) fn is_refusal(error: &StoreError) -> bool {
    matches!(error, StoreError::Data(_) | StoreError::Mismatch(_))
}
