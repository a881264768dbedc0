//! Looking into the queue's file without changing it.

use std::path::Path;

use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, Row};

use super::writer::unavailable;
use super::{QueueError, statement};

/// So many of the newest messages of a queue are looked at.
const LOOKED_AT_MAX: u32 = 100_000;

/// What a look for one message found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Look {
    /// How many messages of the queue were looked at.
    pub messages: u64,
    /// The queue has older ones.
    pub more: bool,
    /// How many copies of the message are among them.
    pub copies: u64,
    /// How often one of them was delivered so far.
    pub deliveries: u64,
}

/// Looks for a message in a queue of the file at `path`, which is neither created nor changed.
///
/// # Errors
/// The file cannot be read, or is no queue file.
pub async fn look_for(path: &Path, queue: &str, message_id: &str) -> Result<Look, QueueError> {
    let look = async {
        let options = SqliteConnectOptions::new().filename(path).read_only(true).disable_statement_logging();
        let mut connection = options.connect().await?;
        let select = sqlx::query(statement::LOOK).bind(queue).bind(message_id).bind(LOOKED_AT_MAX);
        let row = select.fetch_one(&mut connection).await?;
        let number = |index: usize| row.try_get::<i64, _>(index).map(i64::unsigned_abs);
        let messages = number(0)?;
        let more = messages >= LOOKED_AT_MAX.into();
        let look = Look { messages, more, copies: number(1)?, deliveries: number(2)? };
        connection.close().await?;
        Ok(look)
    };
    look.await.map_err(|error| unavailable(path, &error))
}
