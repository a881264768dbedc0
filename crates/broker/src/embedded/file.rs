//! Opens the queue file, creates its tables and upgrades files of data format 1.

use std::path::Path;
use std::time::Duration;

use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection, SqliteJournalMode, SqliteSynchronous};
use sqlx::{AssertSqlSafe, ConnectOptions};
use tokio::time::{Instant, sleep};

use super::statement;

/// How long SQLite waits for another process's write lock.
const BUSY_TIMEOUT: Duration = Duration::from_secs(10);

/// Opens the file in WAL mode with durable commits and creates the tables. SQLite ignores the busy timeout
/// while switching to WAL, so this function retries while the file is locked.
pub(super) async fn connect(path: &Path) -> Result<SqliteConnection, sqlx::Error> {
    create_for_owner(path);
    let options = SqliteConnectOptions::new()
        .filename(path)
        .create_if_missing(true)
        .journal_mode(SqliteJournalMode::Wal)
        .synchronous(SqliteSynchronous::Full)
        .busy_timeout(BUSY_TIMEOUT)
        // Without this pragma, macOS leaves commits in the disk cache, where a power failure loses them.
        .pragma("fullfsync", "ON")
        .disable_statement_logging();
    let deadline = Instant::now() + BUSY_TIMEOUT;
    loop {
        match connect_once(&options).await {
            Err(error) if is_busy(&error) && Instant::now() < deadline => {
                sleep(Duration::from_millis(20)).await;
            }
            opened => return opened,
        }
    }
}

/// Creates the file, if missing, with access for its owner only, because it will contain payloads. SQLite
/// gives the write-ahead log the same mode. Errors are ignored here and reported when SQLite opens the file.
fn create_for_owner(path: &Path) {
    let mut file = std::fs::OpenOptions::new();
    file.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut file, 0o600);
    drop(file.open(path));
}

async fn connect_once(options: &SqliteConnectOptions) -> Result<SqliteConnection, sqlx::Error> {
    let mut connection = options.connect().await?;
    sqlx::raw_sql("BEGIN IMMEDIATE").execute(&mut connection).await?;
    sqlx::raw_sql(statement::SCHEMA).execute(&mut connection).await?;
    remove_strict(&mut connection).await?;
    sqlx::raw_sql("COMMIT").execute(&mut connection).await?;
    Ok(connection)
}

/// Removes STRICT from the tables of data format 1, because SQLite before 3.37 cannot read such
/// tables. Runs in the caller's transaction.
async fn remove_strict(connection: &mut SqliteConnection) -> Result<(), sqlx::Error> {
    if !sqlx::query_scalar(statement::STRICT_TABLES).fetch_one(&mut *connection).await? {
        return Ok(());
    }
    sqlx::raw_sql(statement::LOOSEN_TABLES).execute(&mut *connection).await?;
    // A new schema version makes every open connection, in any process, reload the schema.
    let version: i64 = sqlx::query_scalar("PRAGMA schema_version").fetch_one(&mut *connection).await?;
    let next = format!("PRAGMA schema_version = {}", version + 1);
    sqlx::raw_sql(AssertSqlSafe(next)).execute(connection).await.map(drop)
}

/// Returns SQLite's primary result code, which is the low byte of the extended code.
pub(super) fn primary_code(error: &sqlx::Error) -> Option<i32> {
    let code: i32 = error.as_database_error()?.code()?.parse().ok()?;
    Some(code & 0xff)
}

fn is_busy(error: &sqlx::Error) -> bool {
    const BUSY: i32 = 5;
    const LOCKED: i32 = 6;
    matches!(primary_code(error), Some(BUSY | LOCKED))
}
