//! Errors that handlers met on their own way to the database, as `?` brings them.

use std::error::Error;

use consign_core::ports::StoreError;
use sqlx::error::DatabaseError;

use crate::failure;

/// What an error means: what the first error of the database means among it and its sources, or else that it speaks against
/// the message.
pub(crate) fn meaning(
    error: &(dyn Error + 'static),
    judge: impl Fn(&sqlx::Error) -> StoreError,
) -> StoreError {
    let mut source = Some(error);
    while let Some(error) = source {
        if let Some(store) = error.downcast_ref::<StoreError>() {
            return store.clone();
        }
        if let Some(driver) = error.downcast_ref::<sqlx::Error>() {
            return driver_error(driver, judge);
        }
        // An error that is transparent shows what is below it, and not itself.
        if let Some(answer) = error.downcast_ref::<Box<dyn DatabaseError>>() {
            return failure::answer(&**answer);
        }
        source = error.source();
    }
    StoreError::Data(error.to_string())
}

/// The error that a database sent, among an error and its sources.
pub(crate) fn answer<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a dyn DatabaseError> {
    std::iter::successors(Some(error), |&error| error.source()).find_map(|error| {
        let sent = error.downcast_ref::<sqlx::Error>().and_then(sqlx::Error::as_database_error);
        sent.or_else(|| error.downcast_ref::<Box<dyn DatabaseError>>().map(|answer| &**answer as _))
    })
}

/// In a handler, a row that is not there and a value that is of another type are about this message. In consign's own
/// statements they are about the schema.
fn driver_error(error: &sqlx::Error, judge: impl Fn(&sqlx::Error) -> StoreError) -> StoreError {
    match error {
        sqlx::Error::RowNotFound
        | sqlx::Error::InvalidArgument(_)
        | sqlx::Error::TypeNotFound { .. }
        | sqlx::Error::ColumnIndexOutOfBounds { .. }
        | sqlx::Error::ColumnNotFound(_)
        | sqlx::Error::ColumnDecode { .. }
        | sqlx::Error::Encode(_)
        | sqlx::Error::Decode(_) => StoreError::Data(error.to_string()),
        other => judge(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As a repository of the application wraps what it met.
    #[derive(Debug, thiserror::Error)]
    enum ShopError {
        #[error("the account cannot be read")]
        Wrapped(#[source] sqlx::Error),
        #[error(transparent)]
        Transparent(sqlx::Error),
        #[error("the account is closed")]
        Closed,
        #[error("the store says no")]
        Store(#[from] StoreError),
    }

    fn meant(error: &ShopError) -> StoreError {
        let lost = |_: &sqlx::Error| StoreError::Unavailable("lost".into());
        meaning(error, lost)
    }

    #[test]
    fn an_error_of_the_database_is_found_among_the_sources() {
        assert_eq!(
            meant(&ShopError::Wrapped(sqlx::Error::WorkerCrashed)),
            StoreError::Unavailable("lost".into())
        );
        let store = StoreError::Contended("deadlock".into());
        assert_eq!(meant(&ShopError::Store(store.clone())), store);
    }

    #[test]
    fn what_the_application_says_itself_and_a_missing_row_speak_against_the_message() {
        assert_eq!(meant(&ShopError::Closed), StoreError::Data("the account is closed".into()));
        for error in
            [ShopError::Wrapped(sqlx::Error::RowNotFound), ShopError::Transparent(sqlx::Error::RowNotFound)]
        {
            assert!(matches!(meant(&error), StoreError::Data(_)), "{error:?}");
        }
    }
}
