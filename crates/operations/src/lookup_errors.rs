//! Classifies the errors of lookups, so that a failed lookup is never shown as absence.

use consign_core::ports::StoreError;
use consign_store::driver::failure::is_missing;

use crate::places::QueryError;

/// Passes on the result of a query on one half of consign's tables, the outbox or the inbox. If the config does not use
/// that half, a missing table gives the default value. A table that the account may not read is always an error.
pub fn of_half<T: Default>(is_used: bool, answer: anyhow::Result<T>) -> anyhow::Result<T> {
    let is_absent =
        |error: &anyhow::Error| error.chain().filter_map(|cause| cause.downcast_ref()).any(is_missing);
    match answer {
        Err(error) if !is_used && is_absent(&error) => Ok(T::default()),
        answer => answer,
    }
}

/// Returns whether a server did not answer a query. An answer that a queue does not exist is no such failure.
pub fn is_failed_query(error: &anyhow::Error) -> bool {
    error.is::<QueryError>()
}

/// Returns whether the error's cause is a database that does not answer.
pub fn is_unavailable(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| matches!(cause.downcast_ref(), Some(StoreError::Unavailable(_))))
}
