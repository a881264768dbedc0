//! Classifies PostgreSQL errors by SQLSTATE (appendix A of the manual). Messages may be in any language.
//!
//! The resulting [`StoreError`] decides whether consign retries, waits for the server, or suspects a row. The
//! first two characters of a SQLSTATE are its class, such as 22 for data exceptions.

use consign_core::ports::StoreError;
use sqlx::error::DatabaseError;
use sqlx::postgres::{PgDatabaseError, PgSeverity};

const MESSAGE_BYTES_MAX: usize = 300;

fn server_error(error: &sqlx::Error) -> Option<&PgDatabaseError> {
    error.as_database_error()?.try_downcast_ref()
}

/// Only errors known to concern the server, the schema or a lock are listed. Any other error is
/// [`StoreError::Data`], so the caller retries the rows one by one to find out whether a row is at fault.
pub(super) fn classify(answer: &dyn DatabaseError) -> Option<StoreError> {
    let server: &PgDatabaseError = answer.try_downcast_ref()?;
    let code = server.code();
    // The error's detail is never shown, because it quotes rows.
    let text = format!("{} ({code})", redact_message(code, server.message()));

    Some(match (code, code.get(..2).unwrap_or_default()) {
        // A FATAL error ends the session. Only an unknown database (3D000) is a schema error instead.
        _ if server.severity() != PgSeverity::Error && code != "3D000" => StoreError::Unavailable(text),
        // Lock timeout, statement timeout, serialization failure and deadlock.
        ("55P03" | "57014", _) | (_, "40") => StoreError::Contended(text),
        ("26000" | "42P05", _) => StoreError::Unavailable(format!(
            "{text}: behind a pooler that does not support prepared statements, set pooled = true in [store], or the \
             environment variable CONSIGN__STORE__POOLED=true"
        )),
        ("25P02", _) => StoreError::Data(format!(
            "an earlier statement failed and aborted the transaction ({code}): return database errors from \
             the handler, or run statements that may fail in a savepoint"
        )),
        ("42P18" | "42P08" | "42725", _) => StoreError::Schema(format!(
            "{text}: the statement does not show the type of a parameter, so write a cast such as \
             CAST(:name AS bigint)"
        )),
        // The same codes also report other bytes that the database's encoding lacks.
        ("22021" | "22P05", _) if text.contains(": 0x00") || !text.contains("0x") => {
            StoreError::Data(format!("{text}: PostgreSQL cannot store NUL (\\u0000) in text or jsonb"))
        }
        // Read-only, connection, authorization, resources, shutdown and system errors.
        ("25006", _) | (_, "08" | "28" | "53" | "57" | "58") => StoreError::Unavailable(text),
        // Syntax, unknown objects and privileges, or a plan that was prepared before an ALTER TABLE.
        (_, "42" | "3D" | "3F" | "0A") => StoreError::Schema(text),
        _ => StoreError::Data(text),
    })
}

/// Returns whether another session caused the error: a lock timeout, deadlock or serialization failure. A
/// trigger's RAISE can use the same codes, and is excluded.
pub(super) fn is_lock_wait(answer: &dyn DatabaseError) -> bool {
    answer.try_downcast_ref::<PgDatabaseError>().is_some_and(|server| {
        matches!(server.code(), "55P03" | "40P01" | "40001") && server.routine() != Some("exec_stmt_raise")
    })
}

/// Returns whether the error says that no transaction is open, or that the savepoint does not exist.
pub(super) fn is_savepoint_gone(answer: &dyn DatabaseError) -> bool {
    answer
        .try_downcast_ref::<PgDatabaseError>()
        .is_some_and(|server| matches!(server.code(), "25P01" | "3B001"))
}

/// Returns whether a value does not fit its type: it is malformed or out of range, or has a character that the
/// database cannot store. An operator's search for such a value finds nothing, instead of failing.
pub(super) fn is_unfit_value(answer: &dyn DatabaseError) -> bool {
    // Searches never bind JSON. A JSON error therefore concerns a stored row, and must be reported.
    let routine = answer.try_downcast_ref::<PgDatabaseError>().and_then(PgDatabaseError::routine);
    let is_of_json = routine.is_some_and(|routine| routine.starts_with("json_"));
    !is_of_json
        && matches!(answer.code().as_deref(), Some("22P02" | "22003" | "22007" | "22008" | "22021" | "22P05"))
}

/// Returns whether a connection limit is reached. The limits of the server, a database and a role have the same code.
/// PgBouncer has one code for all of its errors, but does not translate them.
pub(super) fn is_full(error: &sqlx::Error) -> bool {
    server_error(error)
        .is_some_and(|server| server.code() == "53300" || server.message().contains("max_client_conn"))
}

/// Returns whether all open connections must be replaced. A server that has become read-only (25006) may be
/// an old primary. The other codes concern outdated, missing or duplicate prepared statements.
pub(super) fn retires_connections(error: &sqlx::Error) -> bool {
    server_error(error).is_some_and(|server| matches!(server.code(), "25006" | "0A000" | "26000" | "42P05"))
}

/// An ERROR in response to COMMIT proves a rollback. A FATAL error or a pooler's connection error does not.
pub(super) fn is_rolled_back(error: &sqlx::Error) -> bool {
    server_error(error)
        .is_some_and(|server| server.severity() == PgSeverity::Error && !server.code().starts_with("08"))
}

/// Redacts the quoted value in a data exception, because it may come from a payload.
fn redact_message(code: &str, message: &str) -> String {
    const QUOTES: [char; 5] = ['"', '«', '»', '„', '“'];
    let shown = match (message.split_once(QUOTES), message.rsplit_once(QUOTES)) {
        (Some((before, _)), Some((_, after))) if code.starts_with("22") && code != "22021" => {
            format!("{before}(value){after}")
        }
        _ => message.to_owned(),
    };
    crate::table::diagnostic::cut(&shown, MESSAGE_BYTES_MAX).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_left_out_of_messages_and_names_stay() {
        for (code, message, shown) in [
            ("22P02", r#"invalid input for type uuid: "a"b""#, "invalid input for type uuid: (value)"),
            ("22003", "Wert »99999« ist zu groß", "Wert (value) ist zu groß"),
            ("42703", r#"column "x" does not exist"#, r#"column "x" does not exist"#),
        ] {
            assert_eq!(redact_message(code, message), shown);
        }
    }
}
