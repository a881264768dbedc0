//! What errors of databases mean, whichever database it is: each error tells where it is from.

use consign_core::ports::StoreError;
use sqlx::error::DatabaseError;

#[cfg(feature = "mysql")]
use crate::mysql;
#[cfg(feature = "sqlite")]
use crate::sqlite;
use crate::unit::UnitError;

/// What an error means for the unit of work that met it. Nothing of the unit is committed.
pub(crate) fn store_error(error: &sqlx::Error) -> StoreError {
    match error {
        sqlx::Error::Database(database) => answer(&**database),
        sqlx::Error::PoolTimedOut => StoreError::Unavailable(
            "no connection in time: the server does not answer or all connections are busy".into(),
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

/// Classifies an error that a database sent. An unknown one is no outage: the database answered.
pub(crate) fn answer(answer: &dyn DatabaseError) -> StoreError {
    #[cfg(feature = "mysql")]
    if let Some(server) = answer.try_downcast_ref() {
        return mysql::failure::classify(server);
    }
    #[cfg(feature = "sqlite")]
    if let Some(file) = answer.try_downcast_ref() {
        return sqlite::failure::classify(file);
    }
    StoreError::Data(answer.to_string())
}

/// An error over a table of consign's own, which an older version may not have made.
pub(crate) fn migrated(error: impl Into<UnitError>) -> UnitError {
    let error = error.into();
    match error.meaning() {
        StoreError::Schema(text) => StoreError::Schema(format!("{text}: run `consign migrate`")).into(),
        StoreError::Unavailable(_)
        | StoreError::Contended(_)
        | StoreError::CommitUnknown(_)
        | StoreError::Data(_)
        | StoreError::Mismatch(_) => error,
    }
}

/// True when a unique key refused a row.
pub(crate) fn is_duplicate(error: &sqlx::Error) -> bool {
    error.as_database_error().is_some_and(DatabaseError::is_unique_violation)
}

/// True when a statement failed because another session holds a lock. That can hit one message for hours while all others
/// succeed, and is still not the message's fault.
pub(crate) fn is_lock_wait(error: &dyn DatabaseError) -> bool {
    // A trigger can raise the codes of these errors, so the text counts too. consign's sessions get errors in English.
    const TEXTS: [&str; 4] = ["lock wait timeout", "deadlock", "nowait", "is locked"];
    let message = error.message().to_ascii_lowercase();
    matches!(answer(error), StoreError::Contended(_)) && TEXTS.iter().any(|text| message.contains(text))
}

/// True when there is no savepoint of that name: the transaction that set it has ended.
pub(crate) fn is_savepoint_gone(error: &sqlx::Error) -> bool {
    let Some(answer) = error.as_database_error() else { return false };
    // SQLite has no number for it.
    let gone = answer.message().starts_with("no such savepoint");
    #[cfg(feature = "mysql")]
    let gone = gone || mysql::failure::is_savepoint_gone(answer);
    gone
}
