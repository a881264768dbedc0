//! Turns sqlx's errors into [`StoreError`]s, from whose variant the engines decide whether to retry.
//!
//! The error codes are in each driver's `failure.rs`. Callers need not know the driver: the functions here ask
//! every dialect, and only the one that produced an error recognizes it.

use std::error::Error;

use consign_core::ports::StoreError;
use consign_failpoint::read_fault::{READ_FAILED, ReadFault, next_read_fault};
use sqlx::error::DatabaseError;

use crate::driver::DIALECTS;
use crate::driver::unit::UnitError;

/// Classifies an error that occurred before COMMIT, so nothing was committed.
pub(crate) fn store_error(error: &sqlx::Error) -> StoreError {
    match error {
        sqlx::Error::Database(database) => answer(&**database),
        sqlx::Error::PoolTimedOut => StoreError::Unavailable(
            "timed out waiting for a connection: the server is not responding, or all connections are busy"
                .into(),
        ),
        sqlx::Error::ColumnDecode { .. }
        | sqlx::Error::Decode(_)
        | sqlx::Error::Encode(_)
        | sqlx::Error::ColumnNotFound(_)
        | sqlx::Error::ColumnIndexOutOfBounds { .. }
        | sqlx::Error::TypeNotFound { .. } => StoreError::Schema(error.to_string()),
        other => StoreError::Unavailable(other.to_string()),
    }
}

/// Classifies an error response. An unknown error is not an outage, because the database did respond.
pub(crate) fn answer(answer: &dyn DatabaseError) -> StoreError {
    let known = DIALECTS.iter().find_map(|dialect| (dialect.classify)(answer));
    known.unwrap_or_else(|| StoreError::Data(answer.to_string()))
}

/// Adds the advice to migrate to a schema error, for a statement on one of consign's own tables.
pub(crate) fn with_migration_advice(error: impl Into<UnitError>) -> UnitError {
    let error = error.into();
    match error.meaning() {
        StoreError::Schema(text) => {
            let advice = if is_missing(&error.meaning()) {
                "run `consign migrate`"
            } else {
                "grant the privilege, or run `consign migrate` if the table does not exist"
            };
            StoreError::Schema(format!("{text}: {advice}")).into()
        }
        StoreError::Unavailable(_)
        | StoreError::Contended(_)
        | StoreError::CommitUnknown(_)
        | StoreError::Data(_)
        | StoreError::Mismatch(_) => error,
    }
}

/// Returns the error for one of consign's own tables that lacks a column.
pub(crate) fn outdated_table(table: &str) -> StoreError {
    StoreError::Schema(format!("table {table} has an outdated layout: run `consign migrate`"))
}

/// Returns whether an error shows that a table or a column is missing. A caller may then treat an optional table as
/// empty. A missing privilege is also a [`StoreError::Schema`], but says nothing about the table's rows.
pub fn is_missing(error: &StoreError) -> bool {
    matches!(error, StoreError::Schema(text) if !denial_codes().any(|code| text.contains(code)))
}

/// Returns the codes that mark a missing privilege in the text of an error, such as `(42501)`.
fn denial_codes() -> impl Iterator<Item = &'static str> {
    DIALECTS.iter().flat_map(|dialect| dialect.denial_codes.iter().copied())
}

/// Returns the error with which a test makes the next read fail.
pub(crate) fn injected_read_error() -> Option<StoreError> {
    Some(match next_read_fault()? {
        ReadFault::Timeout => StoreError::Contended(READ_FAILED.into()),
        ReadFault::Denied => {
            StoreError::Schema(format!("{READ_FAILED} {}", denial_codes().next().unwrap_or_default()))
        }
    })
}

pub(crate) fn is_duplicate(error: &sqlx::Error) -> bool {
    error.as_database_error().is_some_and(DatabaseError::is_unique_violation)
}

/// Returns whether a statement failed because another session holds a lock. A lock can block one message for
/// hours while all others succeed, and is still not that message's fault.
pub(crate) fn is_lock_wait(error: &dyn DatabaseError) -> bool {
    let dialect =
        DIALECTS.iter().find(|known| matches!((known.classify)(error), Some(StoreError::Contended(_))));
    dialect.is_some_and(|dialect| (dialect.is_lock_wait)(error))
}

/// Returns whether a savepoint no longer exists, which means that the transaction that set it has ended.
pub(crate) fn is_savepoint_gone(error: &sqlx::Error) -> bool {
    error
        .as_database_error()
        .is_some_and(|answer| DIALECTS.iter().any(|known| (known.is_savepoint_gone)(answer)))
}

/// Returns the database's error response from the source chain, if there is one.
pub(crate) fn response_in<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a dyn DatabaseError> {
    std::iter::successors(Some(error), |&error| error.source()).find_map(|error| {
        let sent = error.downcast_ref::<sqlx::Error>().and_then(sqlx::Error::as_database_error);
        sent.or_else(|| error.downcast_ref::<Box<dyn DatabaseError>>().map(|answer| &**answer as _))
    })
}
