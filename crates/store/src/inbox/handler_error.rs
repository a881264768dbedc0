//! Classifies the errors that handlers return, which may wrap a database error.
//!
//! The class decides whether the message is blamed. A lost connection inside a handler's own error type must still
//! count as an outage, and only `StoreError::Data` counts against the message.

use std::error::Error;

use consign_core::ports::StoreError;
use sqlx::error::DatabaseError;

use crate::driver::failure;
use crate::table::append::AppendError;

/// Classifies the first database error in the source chain. Any other error counts against the message.
pub(crate) fn meaning(
    error: &(dyn Error + 'static),
    classify: impl Fn(&sqlx::Error) -> StoreError,
) -> StoreError {
    let mut source = Some(error);
    while let Some(error) = source {
        if let Some(store) = error.downcast_ref::<StoreError>() {
            return store.clone();
        }
        // This variant is transparent, so its `StoreError` is not among the sources.
        if let Some(AppendError::Store(store)) = error.downcast_ref::<AppendError>() {
            return store.clone();
        }
        if let Some(driver) = error.downcast_ref::<sqlx::Error>() {
            return driver_error(driver, classify);
        }
        // A transparent wrapper hides the `sqlx::Error` itself and exposes only its source.
        if let Some(answer) = error.downcast_ref::<Box<dyn DatabaseError>>() {
            return failure::answer(&**answer);
        }
        source = error.source();
    }
    StoreError::Data(error.to_string())
}

/// Classifies a driver error. In a handler, a missing row or a type mismatch is caused by the message; in
/// consign's own statements, it would be a schema error.
fn driver_error(error: &sqlx::Error, classify: impl Fn(&sqlx::Error) -> StoreError) -> StoreError {
    match error {
        sqlx::Error::RowNotFound
        | sqlx::Error::InvalidArgument(_)
        | sqlx::Error::TypeNotFound { .. }
        | sqlx::Error::ColumnIndexOutOfBounds { .. }
        | sqlx::Error::ColumnNotFound(_)
        | sqlx::Error::ColumnDecode { .. }
        | sqlx::Error::Encode(_)
        | sqlx::Error::Decode(_) => StoreError::Data(error.to_string()),
        other => classify(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    enum ShopError {
        #[error("the account cannot be read")]
        Wrapped(#[source] sqlx::Error),
        #[error(transparent)]
        Transparent(sqlx::Error),
        #[error("the account is closed")]
        Closed,
        #[error("the store failed")]
        Store(#[from] StoreError),
    }

    fn classified(error: &ShopError) -> StoreError {
        let lost = |_: &sqlx::Error| StoreError::Unavailable("lost".into());
        meaning(error, lost)
    }

    #[test]
    fn an_error_of_the_database_is_found_among_the_sources() {
        assert_eq!(
            classified(&ShopError::Wrapped(sqlx::Error::WorkerCrashed)),
            StoreError::Unavailable("lost".into())
        );
        let store = StoreError::Contended("deadlock".into());
        assert_eq!(classified(&ShopError::Store(store.clone())), store);
    }

    #[test]
    fn application_errors_and_missing_rows_count_against_the_message() {
        assert_eq!(classified(&ShopError::Closed), StoreError::Data("the account is closed".into()));
        for error in
            [ShopError::Wrapped(sqlx::Error::RowNotFound), ShopError::Transparent(sqlx::Error::RowNotFound)]
        {
            assert!(matches!(classified(&error), StoreError::Data(_)), "{error:?}");
        }
    }
}
