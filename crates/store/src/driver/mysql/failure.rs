//! Maps the error numbers of MySQL and MariaDB to [`StoreError`]s, which decide whether consign retries, waits
//! for the server, or suspects a row. The numbers are those of MySQL's Server Error Message Reference.

use consign_core::ports::StoreError;
use sqlx::error::DatabaseError;
use sqlx::mysql::MySqlDatabaseError;

const MESSAGE_BYTES_MAX: usize = 300;

/// `ER_SP_DOES_NOT_EXIST`, which the server also reports for a missing savepoint.
const NO_SUCH_SAVEPOINT: u16 = 1305;

/// Errors that affect the whole server.
#[rustfmt::skip]
const OUTAGES: [u16; 31] = [
    // Read-only mode.
    1290, 1792, 1836, 1036, 1874,
    // A shutdown, or a lost or killed session.
    1053, 2006, 2013, 4031, 1317, 1927,
    // Exhausted connections, prepared statements, memory, threads, locks or transactions.
    1040, 1203, 1226, 1461, 1037, 1041, 1135, 1206, 1637,
    // A full or failing disk.
    1021, 1114, 1026, 1030, 1180, 1598,
    // A rejection by group replication.
    3100, 3101,
    // Denied access.
    1045, 1044, 1698,
];

/// Returns whether a failed COMMIT proves that nothing was committed.
pub(crate) fn is_rolled_back(error: &sqlx::Error) -> bool {
    // Deadlock and lock wait (certification in clusters), rejection by group replication, read-only mode.
    server_error(error)
        .is_some_and(|server| matches!(server.number(), 1213 | 1205 | 3101 | 1290 | 1792 | 1836))
}

/// Returns whether another session's lock caused the error. A trigger can raise the same codes, so this
/// checks the text. consign's sessions get errors in English.
pub(super) fn is_lock_wait(answer: &dyn DatabaseError) -> bool {
    let message = answer.message().to_ascii_lowercase();
    ["lock wait timeout", "deadlock", "nowait", "is locked"].iter().any(|text| message.contains(text))
}

pub(crate) fn is_savepoint_gone(answer: &dyn DatabaseError) -> bool {
    answer.try_downcast_ref::<MySqlDatabaseError>().is_some_and(|server| server.number() == NO_SUCH_SAVEPOINT)
}

/// Returns whether the server is read-only, as after a failover. Its connections must then be replaced.
pub(crate) fn is_read_only(error: &sqlx::Error) -> bool {
    server_error(error).is_some_and(|server| matches!(server.number(), 1290 | 1792 | 1836))
}

/// Returns whether a login exceeds `max_connections`, `max_user_connections` or a limit of its account.
pub(super) fn is_full(error: &sqlx::Error) -> bool {
    server_error(error).is_some_and(|server| matches!(server.number(), 1040 | 1203 | 1226))
}

/// Returns whether the server is a cluster that does not support named locks.
pub(crate) fn is_lock_unknown(error: &sqlx::Error) -> bool {
    server_error(error)
        .is_some_and(|server| matches!(server.number(), 1105 | 1235) && server.message().contains("_LOCK"))
}

fn server_error(error: &sqlx::Error) -> Option<&MySqlDatabaseError> {
    error.as_database_error().and_then(|database| database.try_downcast_ref::<MySqlDatabaseError>())
}

/// Classifies an error response from the server.
///
/// Only errors known to concern the server, the schema or a lock are listed. Any other error is
/// [`StoreError::Data`]: the server is up and rejected this statement, so the caller retries the rows one by
/// one to find out whether a row is at fault.
pub(crate) fn classify(server: &MySqlDatabaseError) -> StoreError {
    let text = format!("{} ({})", redact_message(server.message()), server.number());
    let sqlstate_class = server.code().and_then(|state| state.get(..2)).unwrap_or_default();
    match (server.number(), sqlstate_class) {
        // A SIGNAL from a trigger or routine (default numbers, or class 45). Error 1153, packet too large, is
        // listed here because its class would mark it as a connection error.
        (1643 | 1644 | 1153, _) | (_, "45") => StoreError::Data(text),
        // Deadlock, lock wait, NOWAIT, snapshot changed (MariaDB), statement timeout (MySQL, MariaDB).
        (1213 | 1205 | 3572 | 1020 | 3024 | 1969, _) => StoreError::Contended(text),
        (number, _) if OUTAGES.contains(&number) => StoreError::Unavailable(text),
        // ProxySQL has pinned the session to one server, but a query rule routes the statement to another.
        (9006, _) => StoreError::Unavailable(format!(
            "{text}: configure ProxySQL to send all statements of consign's user to the writer"
        )),
        // Unknown column, table or database, missing privileges, syntax, no default, statement-based binary
        // log, and out of sort memory, which occurs only if an index is missing.
        (1038 | 1054 | 1146 | 1049 | 1142 | 1143 | 1227 | 1370 | 1064 | 1364 | 1136 | 1305 | 1665, _)
        | (_, "42") => StoreError::Schema(text),
        (_, "40") => StoreError::Contended(text),
        // Client library errors that a proxy forwards, a proxy's own errors, and SQLSTATE class 08.
        (2000..3000 | 9000..10_000, _) | (_, "08") => StoreError::Unavailable(text),
        _ => StoreError::Data(text),
    }
}

/// Redacts quoted values, which may come from payloads, but keeps the names of columns, keys and tables.
fn redact_message(message: &str) -> String {
    // These texts precede a value in the server's messages, as in `Duplicate entry 'x' for key 'PRIMARY'`.
    let opening = [": '", "entry '", "string '"]
        .iter()
        .find_map(|before| message.find(before).map(|at| at + before.len() - 1));
    let shown = opening.map_or_else(|| message.to_owned(), |at| redact_quoted(message, at));
    crate::table::diagnostic::cut(&shown, MESSAGE_BYTES_MAX).to_owned()
}

/// Replaces the quoted value that starts at the index `opening` with `(value)`. The value may contain quotes
/// itself, so its end is searched from the right.
fn redact_quoted(message: &str, opening: usize) -> String {
    let rest = &message[opening + 1..];
    let end =
        rest.rfind("' for ").or_else(|| rest.rfind('\'')).map_or(message.len(), |at| opening + 1 + at + 1);
    format!("{}(value){}", &message[..opening], &message[end..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_left_out_of_messages_and_names_stay() {
        assert_eq!(
            redact_message("Duplicate entry 'a'b' for key 'outbox_event.PRIMARY'"),
            "Duplicate entry (value) for key 'outbox_event.PRIMARY'"
        );
        assert_eq!(
            redact_message("Incorrect string value: '\\xF0\\x9F' for column 'payload' at row 1"),
            "Incorrect string value: (value) for column 'payload' at row 1"
        );
        assert_eq!(
            redact_message("Truncated incorrect DOUBLE value: 'secret'"),
            "Truncated incorrect DOUBLE value: (value)"
        );
        assert_eq!(
            redact_message("Cannot convert string 'secret' from utf8mb4 to latin1"),
            "Cannot convert string (value) from utf8mb4 to latin1"
        );
        assert_eq!(
            redact_message("Unknown column 'x' in 'field list'"),
            "Unknown column 'x' in 'field list'"
        );
    }
}
