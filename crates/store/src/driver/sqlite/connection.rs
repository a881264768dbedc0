//! Connection pools and cancel-safe transactions for SQLite: one writer and a few readers.
//!
//! The file is in WAL mode, so readers never wait for the writer. A write transaction takes the file's lock when
//! it begins, and retries while another process holds it. [`Database`] offers all this to the crate as a
//! [`Driver`].

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use consign_core::finding::Finding;
use consign_core::ports::{CommitError, StoreError};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection, SqlitePool, SqlitePoolOptions};
use sqlx::{ConnectOptions, Connection, Sqlite, raw_sql};
use tokio::sync::Mutex;

use super::statements::Link;
use crate::driver::database::{Purpose, Reading};
use crate::driver::dialect::Dialect;
use crate::driver::failure::store_error;
use crate::driver::session::{Dedicated, Live, Session, SqlxTransaction};
use crate::driver::sqlite::failure;
use crate::driver::unit::{ErasedWork, UnitError, run_uncancelled};
use crate::driver::{Driver, SqlxBackend};

const SESSION: &str = include_str!("sql/session.sql");
const SESSION_UNLIMITED: &str = include_str!("sql/session_unlimited.sql");
const MIGRATE_LOCK: &str = include_str!("sql/migrate_lock.sql");
const MIGRATE_UNLOCK: &str = include_str!("sql/migrate_unlock.sql");

const BEGIN: &str = "BEGIN IMMEDIATE";

/// Begins an inbox transaction with a *guard savepoint*. If a handler's statement ends the transaction, the
/// savepoint disappears. `commit` then fails to release it, and so cannot report a success.
const BEGIN_WATCHED: &str = "BEGIN IMMEDIATE; SAVEPOINT consign_unit";

/// The first backoff after a lock error. It doubles with each retry.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// What happens when the file does not exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Creation {
    /// Opening fails.
    #[default]
    Never,
    /// An empty file is created.
    IfMissing,
}

/// Options for opening a SQLite file.
#[derive(Clone, Debug)]
pub struct Options {
    /// What happens when the file does not exist.
    pub creation: Creation,
    /// How long a transaction waits for the write lock before it fails with [`StoreError::Contended`].
    pub busy_timeout: Duration,
    /// Maximum number of read-only connections.
    pub readers_max: u32,
}

impl Default for Options {
    fn default() -> Self {
        Self { creation: Creation::Never, busy_timeout: Duration::from_secs(5), readers_max: 4 }
    }
}

/// A SQLite file. Clones share its connections.
#[derive(Clone, Debug)]
pub struct Database {
    shared: Arc<FileState>,
}

#[derive(Debug)]
struct FileState {
    path: PathBuf,
    busy_timeout: Duration,
    /// A single connection, so that this process's writers queue in order instead of polling the file lock.
    writer: SqlitePool,
    readers: SqlitePool,
    /// The connection for polls. A pool would reset and ping it after each use.
    poller: Mutex<Option<SqliteConnection>>,
}

/// Creates a missing file with mode 0600, which SQLite also gives the write-ahead log. Errors are ignored
/// here, because opening the file reports them.
fn create_private_file(path: &Path) {
    let mut file = std::fs::OpenOptions::new();
    file.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut file, 0o600);
    drop(file.open(path));
}

impl Database {
    /// Opens a file with the default options.
    pub async fn open(path: impl AsRef<Path>, creation: Creation) -> Result<Self, StoreError> {
        Self::open_with(path, Options { creation, ..Options::default() }).await
    }

    /// Opens a file. Fails with [`StoreError::Contended`] if other processes keep it locked for too long.
    pub async fn open_with(path: impl AsRef<Path>, options: Options) -> Result<Self, StoreError> {
        if options.creation == Creation::IfMissing {
            create_private_file(path.as_ref());
        }
        let database = Self::unconnected(path.as_ref().to_path_buf(), &options);
        database.check_connection(Access::Write).await?;
        Ok(database)
    }

    /// Returns a database that opens its file on first use, and reports any error only then.
    pub fn unconnected(path: PathBuf, options: &Options) -> Self {
        let connect = SqliteConnectOptions::new()
            .filename(&path)
            .create_if_missing(options.creation == Creation::IfMissing)
            .busy_timeout(options.busy_timeout)
            // Without this, a commit on macOS can stay in the disk's cache and be lost in a power failure.
            .pragma("fullfsync", "ON")
            .disable_statement_logging();
        // Wait slightly longer than SQLite's busy timeout, so that SQLite's own error is reported.
        let acquire = options.busy_timeout + Duration::from_millis(500);
        let writer = pool(1, acquire, Access::Write).connect_lazy_with(connect.clone());
        let readers = pool(options.readers_max.max(1), acquire, Access::Read).connect_lazy_with(connect);
        let busy_timeout = options.busy_timeout;
        let poller = Mutex::default();
        Self { shared: Arc::new(FileState { path, busy_timeout, writer, readers, poller }) }
    }

    /// Opens a file read-only. The file is not created, changed, or switched to WAL mode.
    pub async fn open_to_look(path: impl AsRef<Path>) -> Result<Self, StoreError> {
        let path = path.as_ref().to_path_buf();
        let Options { busy_timeout, readers_max, .. } = Options::default();
        let connect = SqliteConnectOptions::new()
            .filename(&path)
            .read_only(true)
            .busy_timeout(busy_timeout)
            .disable_statement_logging();
        let pool = |connections| pool(connections, busy_timeout, Access::Inspect);
        let writer = pool(1).connect_lazy_with(connect.clone());
        let readers = pool(readers_max).connect_lazy_with(connect);
        let poller = Mutex::default();
        let database = Self { shared: Arc::new(FileState { path, busy_timeout, writer, readers, poller }) };
        database.check_connection(Access::Inspect).await?;
        Ok(database)
    }

    /// Makes a first connection outside the pools, which would retry a permanent error until their timeout.
    /// Lock errors are retried, because SQLite's busy handler does not wait while another process switches
    /// the file to WAL mode.
    async fn check_connection(&self, access: Access) -> Result<(), StoreError> {
        let options = self.shared.writer.connect_options();
        let attempt = || {
            let options = Arc::clone(&options);
            async move {
                let mut connection = options.connect().await?;
                prepare(&mut connection, access).await?;
                connection.close().await
            }
        };
        retry_while_locked(self.shared.busy_timeout, attempt).await.map_err(|error| match error {
            StoreError::Unavailable(reason) => {
                StoreError::Unavailable(format!("{}: {reason}", self.shared.path.display()))
            }
            other => other,
        })
    }

    /// Opens the same file as the application's `pool`, with separate connections.
    pub async fn beside(pool: &SqlitePool) -> Result<Self, StoreError> {
        Self::open(pool.connect_options().get_filename(), Creation::Never).await
    }

    pub fn path(&self) -> &Path {
        &self.shared.path
    }

    /// Begins a transaction with the write lock, for a producer's business writes and
    /// [`Outbox::append`](super::Outbox::append). Other writes in this process wait until it ends.
    ///
    /// Fails with [`StoreError::Contended`] if the lock is not free in time, and with
    /// [`StoreError::Unavailable`] if the file is missing, read-only or corrupt.
    pub async fn begin(&self) -> Result<sqlx::Transaction<'static, Sqlite>, StoreError> {
        self.begin_with(BEGIN).await
    }

    /// Like [`Self::begin_in_this_task`], but in a separate task, so that a cancelled caller cannot interrupt
    /// BEGIN.
    async fn begin_with(
        &self,
        begin: &'static str,
    ) -> Result<sqlx::Transaction<'static, Sqlite>, StoreError> {
        let database = self.clone();
        run_uncancelled(async move { database.begin_in_this_task(begin).await })
            .await
            .unwrap_or_else(|| Err(StoreError::Unavailable("the async runtime shut down".into())))
    }

    /// Closes all connections once the running transactions have finished.
    pub async fn close(&self) {
        self.shared.readers.close().await;
        if let Some(poller) = self.shared.poller.lock().await.take() {
            let _ = poller.close().await;
        }
        self.shared.writer.close().await;
    }

    /// Runs `work` outside a transaction, on a connection that is taken from the readers' pool once and then
    /// kept. An error closes the connection.
    async fn poll(&self, work: ErasedWork) -> Result<(), StoreError> {
        let mut kept = self.shared.poller.lock().await;
        let mut connection = match kept.take() {
            Some(connection) => connection,
            None => self.shared.readers.acquire().await.map_err(|error| connect_error(&error))?.detach(),
        };
        work(&mut self.session(&mut connection)).await.map_err(|error| error.meaning())?;
        *kept = Some(connection);
        Ok(())
    }

    /// Runs the script `begin` on the writer's connection, and retries while the file is locked.
    async fn begin_in_this_task(
        &self,
        begin: &'static str,
    ) -> Result<sqlx::Transaction<'static, Sqlite>, StoreError> {
        let attempt = || {
            let writer = self.shared.writer.clone();
            async move { writer.begin_with(begin).await }
        };
        retry_while_locked(self.shared.busy_timeout, attempt).await
    }
}

#[expect(private_interfaces, reason = "the trait is sealed")]
impl SqlxBackend for Database {
    type Sqlx = Sqlite;

    fn session<'c>(&'c self, connection: &'c mut SqliteConnection) -> Session<'c> {
        Session::new(Link(connection))
    }

    fn commit(
        mut live: sqlx::Transaction<'static, Sqlite>,
        watched: bool,
    ) -> BoxFuture<'static, sqlx::Result<()>> {
        async move {
            if watched {
                raw_sql("RELEASE consign_unit").execute(&mut *live).await?;
            }
            live.commit().await
        }
        .boxed()
    }
}

impl Driver for Database {
    fn dialect(&self) -> Dialect {
        super::DIALECT
    }

    fn transact(&self, purpose: Purpose, work: ErasedWork) -> BoxFuture<'_, Result<(), StoreError>> {
        if purpose == Purpose::Autocommit {
            return self.poll(work).boxed();
        }
        async move {
            let mut tx = self.begin_in_this_task(BEGIN).await?;
            let result = work(&mut self.session(&mut tx)).await;
            match result {
                Ok(()) => match tx.commit().await.map_err(|error| failure::commit_error(&error)) {
                    Ok(()) => Ok(()),
                    Err(CommitError::RolledBack(error) | CommitError::Unknown(error)) => Err(error),
                },
                Err(error) => {
                    // If this fails, the pool rolls the connection back or closes it.
                    let _ = tx.rollback().await;
                    Err(error.meaning())
                }
            }
        }
        .boxed()
    }

    /// Runs read-only queries on one snapshot. They never wait for a writer.
    fn read(&self, _: Reading, work: ErasedWork) -> BoxFuture<'_, Result<(), StoreError>> {
        async move {
            let begun = self.shared.readers.begin().await;
            let mut snapshot = begun.map_err(|error| connect_error(&error))?;
            let result = work(&mut self.session(&mut snapshot)).await.map_err(|error| error.meaning());
            let _ = snapshot.rollback().await;
            result
        }
        .boxed()
    }

    fn begin(&self) -> BoxFuture<'_, Result<(Live, bool), StoreError>> {
        // `true`: the script has set the guard savepoint.
        async {
            let transaction = self.begin_with(BEGIN_WATCHED).await?;
            Ok((
                Box::new(SqlxTransaction { database: self.clone(), transaction, permit: None }) as Live,
                true,
            ))
        }
        .boxed()
    }

    fn dedicated(&self) -> BoxFuture<'_, Result<Dedicated, StoreError>> {
        async {
            let connection = self.shared.writer.connect_options().connect().await;
            Ok(Box::new((self.clone(), connection.map_err(|error| connect_error(&error))?)) as Dedicated)
        }
        .boxed()
    }

    /// The file has one writer at a time, so a separate pool would gain nothing.
    fn for_requests(&self, _: u32, _: Duration) -> crate::driver::Database {
        self.clone().into()
    }

    fn findings(&self, process_micros: i64) -> BoxFuture<'_, Result<Vec<Finding>, StoreError>> {
        self.findings(process_micros).boxed()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        self.close().boxed()
    }

    fn classify_commit(&self, error: &sqlx::Error) -> CommitError {
        failure::commit_error(error)
    }
}

/// Retries while the file is locked. SQLite's busy handler covers most locks but not all, such as the one
/// held while another process recovers the WAL after a crash.
async fn retry_while_locked<T, F>(limit: Duration, attempt: impl Fn() -> F) -> Result<T, StoreError>
where
    F: Future<Output = Result<T, sqlx::Error>>,
{
    let started = Instant::now();
    let mut pause = PAUSE_MIN;
    loop {
        match attempt().await.map_err(|error| connect_error(&error)) {
            Err(StoreError::Contended(_)) if started.elapsed() < limit => {
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(PAUSE_MAX);
            }
            result => return result,
        }
    }
}

/// Begins the transaction of a migration.
pub(crate) async fn lock_schema(connection: &mut SqliteConnection) -> Result<(), UnitError> {
    raw_sql(SESSION_UNLIMITED).execute(&mut *connection).await?;
    raw_sql(MIGRATE_LOCK).execute(connection).await?;
    Ok(())
}

/// Commits the transaction of a migration.
pub(crate) async fn unlock_schema(connection: &mut SqliteConnection) -> Result<(), sqlx::Error> {
    raw_sql(MIGRATE_UNLOCK).execute(connection).await.map(|_| ())
}

/// Classifies an error from acquiring a connection. A pool timeout counts as lock contention.
fn connect_error(error: &sqlx::Error) -> StoreError {
    match error {
        sqlx::Error::PoolTimedOut => StoreError::Contended(
            "the database is busy: timed out waiting for its write lock or a free connection".into(),
        ),
        other => store_error(other),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    /// The readers of a writable file. `PRAGMA query_only` keeps them from writing.
    Read,
    Write,
    /// Connections that are opened read-only and do not change the journal mode.
    Inspect,
}

/// Applies the session settings to a new connection.
async fn prepare(connection: &mut SqliteConnection, access: Access) -> Result<(), sqlx::Error> {
    if access != Access::Inspect {
        raw_sql(SESSION).execute(&mut *connection).await?;
    }
    if access == Access::Read {
        raw_sql("PRAGMA query_only = ON").execute(connection).await?;
    }
    Ok(())
}

fn pool(connections: u32, acquire: Duration, access: Access) -> SqlitePoolOptions {
    SqlitePoolOptions::new()
        .max_connections(connections)
        .acquire_timeout(acquire)
        .test_before_acquire(false)
        .idle_timeout(None)
        .max_lifetime(None)
        .after_connect(move |connection, _| Box::pin(prepare(connection, access)))
        .after_release(|connection, _| {
            Box::pin(async move {
                // End any transaction that was left open. Usually there is none, and the error is ignored.
                let _ = raw_sql("ROLLBACK").execute(&mut *connection).await;
                // Discard the connection if SQLite ended a transaction that sqlx still counts as open.
                Ok(!connection.is_in_transaction())
            })
        })
}
