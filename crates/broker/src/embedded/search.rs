//! Searches the queue file for a message or its bindings, read-only.

use std::path::Path;

use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, Row};

use super::writer::unavailable_error;
use super::{QueueError, statement};

/// Maximum number of messages that a search examines, newest first.
const EXAMINED_MAX: u32 = 100_000;

/// The result of searching a queue for a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Look {
    /// The number of messages examined.
    pub messages: u64,
    /// Whether the search reached its limit, so that older messages may not have been examined.
    pub more: bool,
    /// The number of examined messages that have the given id.
    pub copies: u64,
    /// The highest delivery count among the matching messages.
    pub deliveries: u64,
}

/// Searches a queue in the file at `path` for a message id. Never creates or changes the file.
///
/// # Errors
/// The file cannot be read or is not a queue file.
pub async fn look_for(path: &Path, queue: &str, message_id: &str) -> Result<Look, QueueError> {
    let search = async {
        let mut connection = read_only_options(path).connect().await?;
        let select = sqlx::query(statement::SEARCH).bind(queue).bind(message_id).bind(EXAMINED_MAX);
        let row = select.fetch_one(&mut connection).await?;
        let number = |index: usize| row.try_get::<i64, _>(index).map(i64::unsigned_abs);
        let messages = number(0)?;
        let more = messages >= EXAMINED_MAX.into();
        let search = Look { messages, more, copies: number(1)?, deliveries: number(2)? };
        connection.close().await?;
        Ok(search)
    };
    search.await.map_err(|error| unavailable_error(path, &error))
}

/// Returns the topics that any program has bound to a queue of the file.
pub async fn read_bindings(path: &Path) -> Result<Vec<String>, QueueError> {
    let reading = async {
        let mut connection = read_only_options(path).connect().await?;
        let topics = sqlx::query_scalar(statement::BINDINGS).fetch_all(&mut connection).await?;
        connection.close().await?;
        Ok(topics)
    };
    reading.await.map_err(|error| unavailable_error(path, &error))
}

fn read_only_options(path: &Path) -> SqliteConnectOptions {
    SqliteConnectOptions::new().filename(path).read_only(true).disable_statement_logging()
}
