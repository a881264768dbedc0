//! Connection pools and cancel-safe transactions for MySQL.
//!
//! If `begin` is cancelled, sqlx 0.9 returns the connection to its pool with the transaction open
//! (`transact-rs/sqlx#4385`). Three measures prevent that: transactions run in tasks that are never aborted,
//! the pool rolls back every returned connection, and a transaction that times out loses its connection.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use consign_core::finding::Finding;
use consign_core::ports::{CommitError, StoreError};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sqlx::mysql::{MySqlConnectOptions, MySqlPool, MySqlPoolOptions};
use sqlx::pool::PoolConnection;
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, MySql, MySqlConnection, Row, raw_sql};

use crate::database::Purpose;
use crate::dialect::Dialect;
use crate::mysql::encryption::{self, Encryption};
use crate::mysql::failure;
use crate::mysql::fast_pool::{Borrowed, FastPool};
use crate::session::Session;
use crate::unit::{UnitError, Work};

const SESSION: &str = include_str!("sql/session.sql");
const SESSION_ISOLATION: &str = include_str!("sql/session_isolation.sql");
const SESSION_UNLIMITED: &str = include_str!("sql/session_unlimited.sql");
const MIGRATE_LOCK: &str = include_str!("sql/migrate_lock.sql");
const MIGRATE_UNLOCK: &str = include_str!("sql/migrate_unlock.sql");

/// Commits, but fails first if the transaction that set the guard savepoint has ended.
const COMMIT_WATCHED: &str = "RELEASE SAVEPOINT consign_unit; COMMIT; SET autocommit = 1";
/// Resets a connection before it returns to the pool.
const RESET: &str = "ROLLBACK; SET autocommit = 1";

/// Time limit for a ROLLBACK or a ping, after which the connection is closed.
pub(crate) const CLEANUP_LIMIT: Duration = Duration::from_secs(5);

/// A connection that has been idle for this long is pinged before use.
pub(crate) const IDLE_CHECK_AFTER: Duration = Duration::from_secs(1);

/// Connection settings for a MySQL or MariaDB server.
#[derive(Clone)]
pub struct Options {
    /// `mysql://user:password@host:port/database`.
    pub url: String,
    /// Overrides the password in the URL.
    pub password: Option<String>,
    /// The session time zone, which must match the producers' timestamps. `None` uses the server's.
    pub time_zone: Option<String>,
    pub encryption: Encryption,
    /// The file with the certificate authority to trust.
    pub certificate_authority: Option<PathBuf>,
    /// Size of the pool for inbox transactions, status and migrations. Claims and settles have their own.
    pub connections_max: u32,
    /// How long to wait for a connection.
    pub connect_timeout: Duration,
    /// Time limit for a transaction, after which its connection is closed. It must be shorter than a lease.
    /// The server also limits statements to 10 s (on MySQL, only SELECTs) and lock waits to 2 s.
    pub unit_timeout: Duration,
}

impl Options {
    /// Returns the default options for the server at `url`.
    pub fn new(url: impl Into<String>) -> Self {
        Self {
            url: url.into(),
            password: None,
            time_zone: None,
            encryption: Encryption::default(),
            certificate_authority: None,
            connections_max: 8,
            connect_timeout: Duration::from_secs(5),
            unit_timeout: Duration::from_secs(15),
        }
    }

    pub(super) fn connect_options(&self) -> Result<MySqlConnectOptions, StoreError> {
        let invalid = |text: String| StoreError::Data(text);
        let malformed = || invalid("url is not of the form mysql://user:password@host:port/database".into());
        // Without `//`, sqlx would treat the rest of the URL, including the password, as the database name.
        if !["mysql://", "mariadb://"].iter().any(|scheme| self.url.starts_with(scheme)) {
            return Err(malformed());
        }
        // Discard sqlx's error message, which may quote parts of the URL.
        let mut options = self
            .url
            .parse::<MySqlConnectOptions>()
            .map_err(|_| malformed())?
            .pipes_as_concat(false)
            .timezone(self.time_zone.clone());
        if let Some(zone) = &self.time_zone {
            let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_+-:/".contains(&byte);
            if zone.is_empty() || !zone.bytes().all(plain) {
                return Err(invalid(format!(
                    "time_zone {zone:?} is not a valid time zone: use a value such as '+09:00' or \
                     'Europe/Paris'"
                )));
            }
        }
        if let Some(password) = &self.password {
            options = options.password(password);
        }
        // Remove the brackets around an IPv6 address, which DNS and certificate checks do not accept.
        let host = options.get_host().trim_matches(['[', ']']).to_owned();
        options = self.encryption.apply(options.host(&host));
        if let Some(file) = &self.certificate_authority {
            options = options.ssl_ca(file);
        }
        Ok(options)
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Options")
            .field("time_zone", &self.time_zone)
            .field("encryption", &self.encryption)
            .field("connections_max", &self.connections_max)
            .finish_non_exhaustive()
    }
}

/// The connection pools for a MySQL or MariaDB server. Clones share them.
#[derive(Clone)]
pub struct Database {
    claims: Arc<FastPool>,
    settles: Arc<FastPool>,
    general: MySqlPool,
    failover: Arc<Failover>,
    options: Arc<MySqlConnectOptions>,
    time_zone: Option<String>,
    /// Whether the options explicitly disable encryption, rather than leaving it to the URL.
    plain: bool,
    unit_timeout: Duration,
}

impl fmt::Debug for Database {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Database")
            .field("host", &self.options.get_host())
            .field("port", &self.options.get_port())
            .field("database", &self.options.get_database())
            .finish_non_exhaustive()
    }
}

impl Database {
    /// Creates the pools and connects once, so that a wrong address or password fails immediately.
    pub async fn connect(options: &Options) -> Result<Self, StoreError> {
        let database = Self::open(options)?;
        database.reach().await?;
        Ok(database)
    }

    /// Opens and closes one connection. Fails if the server is unreachable or does not allow READ COMMITTED.
    pub async fn reach(&self) -> Result<(), StoreError> {
        let connection = self.dedicated().await?;
        // The server ends the session even if closing fails.
        let _ = connection.close().await;
        Ok(())
    }

    /// Creates the pools without connecting. Fails if an option is invalid. Requires a tokio runtime.
    pub fn open(options: &Options) -> Result<Self, StoreError> {
        Ok(Self::with(options.connect_options()?, options))
    }

    /// Connects to the same database as the application's `pool`, but with separate connections, because the
    /// application's sessions may have any settings. Requires a tokio runtime.
    pub fn beside(pool: &MySqlPool) -> Self {
        let connect = pool.connect_options().as_ref().clone().pipes_as_concat(false).timezone(None);
        Self::with(connect, &Options::new(""))
    }

    fn with(connect: MySqlConnectOptions, options: &Options) -> Self {
        let connect = Arc::new(connect);
        let failover = Arc::new(Failover::default());
        let reserve =
            || Arc::new(FastPool::new(Arc::clone(&connect), options.connect_timeout, Arc::clone(&failover)));
        let general = pool_options(options, &failover, RESET).max_connections(options.connections_max.max(1));
        Self {
            claims: reserve(),
            settles: reserve(),
            general: general.connect_lazy_with(connect.as_ref().clone()),
            failover,
            options: connect,
            time_zone: options.time_zone.clone(),
            plain: options.encryption == Encryption::Off,
            unit_timeout: options.unit_timeout,
        }
    }

    /// Returns a handle with a separate pool for idempotent API requests. The server ends sessions that are
    /// idle for `silent`, which releases the locks of a hung process. Autocommit stays off, even after a
    /// deadlock.
    pub(crate) fn for_requests(&self, connections: u32, silent: Duration) -> Self {
        let seconds = silent.as_secs().max(1);
        let mut options = Options::new("");
        options.connect_timeout = self.general.options().get_acquire_timeout();
        let pool = pool_options(&options, &self.failover, "ROLLBACK").max_connections(connections.max(1));
        let pool = pool.idle_timeout(Duration::from_secs(seconds) / 3).after_connect(move |connection, _| {
            async move {
                prepare_session(connection).await?;
                let set = format!("SET SESSION autocommit = 0, wait_timeout = {seconds}");
                raw_sql(AssertSqlSafe(set)).execute(connection).await.map(drop)
            }
            .boxed()
        });
        Self { general: pool.connect_lazy_with(self.options.as_ref().clone()), ..self.clone() }
    }

    /// Returns the pool for inbox transactions. Producers that have no pool of their own can use it too.
    pub fn pool(&self) -> &MySqlPool {
        &self.general
    }

    /// Returns the configured session time zone, if any.
    pub fn time_zone(&self) -> Option<&str> {
        self.time_zone.as_deref()
    }

    /// Builds the `doctor` finding about TLS. `encrypted` is the state observed on a live session.
    pub(crate) fn encryption_finding(&self, encrypted: bool) -> Finding {
        encryption::exposure(&self.options, self.plain, Some(encrypted)).unwrap_or_else(|| {
            Finding::fine(encryption::CODE, "session", "the connection is local or uses verified TLS")
        })
    }

    pub(crate) fn warn_of_exposure(&self) {
        if let Some(Finding { subject, text, fix, .. }) =
            encryption::exposure(&self.options, self.plain, None)
        {
            tracing::warn!(reason = text, fix, "the {subject} is not secure");
        }
    }

    /// Closes all connections once the running transactions have finished.
    pub async fn close(&self) {
        self.claims.close().await;
        self.settles.close().await;
        self.general.close().await;
    }

    pub(crate) const fn unit_timeout(&self) -> Duration {
        self.unit_timeout
    }

    pub(crate) async fn dedicated(&self) -> Result<MySqlConnection, StoreError> {
        let limit = self.general.options().get_acquire_timeout();
        let connect = async {
            let mut connection = self.options.connect().await?;
            prepare_session(&mut connection).await?;
            Ok(connection)
        };
        match tokio::time::timeout(limit, connect).await {
            Ok(result) => result.map_err(|error| self.classify(&error)),
            Err(_) => Err(StoreError::Unavailable(format!("cannot connect to the server within {limit:?}"))),
        }
    }

    /// Marks all current connections for replacement if `error` shows that the server has become read-only.
    pub(crate) fn note(&self, error: &sqlx::Error) {
        if failure::is_read_only(error) {
            self.failover.retire_connections();
        }
    }

    /// Classifies an error from connecting or from BEGIN.
    fn classify(&self, error: &sqlx::Error) -> StoreError {
        self.note(error);
        encryption::explained(failure::connect_error(error))
    }

    pub(crate) fn classify_commit(&self, error: &sqlx::Error) -> CommitError {
        self.note(error);
        failure::commit_error(error)
    }

    pub(crate) async fn begin(&self) -> Result<sqlx::Transaction<'static, MySql>, StoreError> {
        match tokio::time::timeout(self.unit_timeout, self.general.begin()).await {
            Ok(begun) => begun.map_err(|error| self.classify(&error)),
            Err(_) => Err(StoreError::Unavailable("the server did not respond to BEGIN".into())),
        }
    }

    /// Runs read-only queries in autocommit mode.
    pub(crate) fn run_reads(self, work: Work) -> BoxFuture<'static, Result<(), StoreError>> {
        async move {
            let mut connection = self.acquire(Purpose::General).await?;
            let mut session = Session::MySql(&mut connection);
            if let Ok(result) = tokio::time::timeout(self.unit_timeout, work(&mut session)).await {
                connection.give_back();
                result.map_err(|error| self.classify_unit(&error))
            } else {
                connection.discard();
                Err(self.timeout_error())
            }
        }
        .boxed()
    }

    async fn acquire(&self, purpose: Purpose) -> Result<Held, StoreError> {
        let held = match purpose {
            Purpose::Claim => self.claims.acquire().await.map(Held::Borrowed),
            Purpose::Settle => self.settles.acquire().await.map(Held::Borrowed),
            Purpose::General => self.general.acquire().await.map(Held::Pooled),
        };
        held.map_err(|error| self.classify(&error))
    }

    pub(crate) fn run_transaction(
        self,
        purpose: Purpose,
        work: Work,
    ) -> BoxFuture<'static, Result<(), StoreError>> {
        async move {
            let mut connection = self.acquire(purpose).await?;
            let body = async {
                if purpose == Purpose::General {
                    raw_sql("START TRANSACTION").execute(&mut *connection).await?;
                }
                work(&mut Session::MySql(&mut connection)).await
            };
            match tokio::time::timeout(self.unit_timeout, body).await {
                Ok(Ok(())) => self.commit(connection).await,
                Ok(Err(error)) => {
                    let error = self.classify_unit(&error);
                    roll_back(connection).await;
                    Err(error)
                }
                Err(_) => {
                    connection.discard();
                    Err(self.timeout_error())
                }
            }
        }
        .boxed()
    }

    async fn commit(&self, mut connection: Held) -> Result<(), StoreError> {
        let commit = raw_sql("COMMIT").execute(&mut *connection);
        match tokio::time::timeout(self.unit_timeout, commit).await {
            Ok(Ok(_)) => {
                connection.give_back();
                Ok(())
            }
            Ok(Err(error)) => {
                roll_back(connection).await;
                match self.classify_commit(&error) {
                    CommitError::RolledBack(error) | CommitError::Unknown(error) => Err(error),
                }
            }
            Err(_) => {
                connection.discard();
                Err(StoreError::CommitUnknown(format!(
                    "the server did not respond within {:?}",
                    self.unit_timeout
                )))
            }
        }
    }

    fn classify_unit(&self, error: &UnitError) -> StoreError {
        if let UnitError::Sql(error) = error {
            self.note(error);
        }
        error.meaning()
    }

    fn timeout_error(&self) -> StoreError {
        StoreError::Unavailable(format!("the database operation took longer than {:?}", self.unit_timeout))
    }
}

/// Commits a multi-step transaction. If `watched` is set, fails when the guard savepoint no longer exists.
pub(crate) async fn commit(
    mut live: sqlx::Transaction<'static, MySql>,
    watched: bool,
) -> Result<(), sqlx::Error> {
    if !watched {
        return live.commit().await;
    }
    // An error skips the remaining statements. Dropping `live` then rolls back whatever is open.
    raw_sql(COMMIT_WATCHED).execute(&mut *live).await.map(|_| ())
}

/// Takes the named lock that allows only one migration per database at a time.
pub(crate) async fn lock_schema(connection: &mut MySqlConnection) -> Result<(), UnitError> {
    let plain = Dialect::MySql.rendering();
    raw_sql(AssertSqlSafe(plain.render(SESSION_UNLIMITED))).execute(&mut *connection).await?;
    let locked = match raw_sql(AssertSqlSafe(plain.render(MIGRATE_LOCK))).fetch_one(connection).await {
        Err(error) if failure::is_lock_unknown(&error) => return Ok(()),
        locked => locked?,
    };
    if locked.try_get_unchecked::<Option<String>, _>(0)?.as_deref() == Some("1") {
        return Ok(());
    }
    Err(StoreError::Contended("another migration is running".into()).into())
}

pub(crate) async fn unlock_schema(connection: &mut MySqlConnection) -> Result<(), sqlx::Error> {
    let unlock = AssertSqlSafe(Dialect::MySql.rendering().render(MIGRATE_UNLOCK));
    match raw_sql(unlock).fetch_one(connection).await {
        Err(error) if !failure::is_lock_unknown(&error) => Err(error),
        _ => Ok(()),
    }
}

/// Sets a savepoint in the caller's transaction. Fails if the SQL mode would silently truncate values.
pub(crate) async fn begin_operation(
    connection: &mut MySqlConnection,
    savepoint: &str,
) -> Result<(), UnitError> {
    let begin = AssertSqlSafe(format!("{savepoint}; SELECT CAST(@@SESSION.sql_mode AS CHAR)"));
    let mode: String = raw_sql(begin).fetch_one(connection).await?.try_get_unchecked(0)?;
    if mode.split(',').any(|word| ["STRICT_TRANS_TABLES", "STRICT_ALL_TABLES"].contains(&word)) {
        return Ok(());
    }
    Err(StoreError::Schema(format!(
        "the session's sql_mode is {mode:?}, which silently truncates values that are too long: add \
         STRICT_TRANS_TABLES"
    ))
    .into())
}

/// A connection borrowed from either kind of pool.
enum Held {
    Pooled(PoolConnection<MySql>),
    Borrowed(Borrowed),
}

impl Held {
    /// Returns the connection to its pool. Its transaction must have ended.
    fn give_back(self) {
        if let Self::Borrowed(connection) = self {
            connection.give_back();
        }
    }

    /// Closes the socket abruptly. The server rolls back when it notices.
    fn discard(self) {
        if let Self::Pooled(connection) = self {
            drop(connection.detach());
        }
    }
}

impl Deref for Held {
    type Target = MySqlConnection;

    fn deref(&self) -> &MySqlConnection {
        match self {
            Self::Pooled(connection) => connection,
            Self::Borrowed(connection) => connection,
        }
    }
}

impl DerefMut for Held {
    fn deref_mut(&mut self) -> &mut MySqlConnection {
        match self {
            Self::Pooled(connection) => connection,
            Self::Borrowed(connection) => connection,
        }
    }
}

async fn roll_back(mut connection: Held) {
    let rollback = raw_sql("ROLLBACK").execute(&mut *connection);
    match tokio::time::timeout(CLEANUP_LIMIT, rollback).await {
        Ok(Ok(_)) => connection.give_back(),
        _ => connection.discard(),
    }
}

/// Tracks when the server was last found to be read-only, so that older connections are replaced.
///
/// After a failover, the old primary answers pings but rejects every write (`brettwooldridge/HikariCP#1971`).
#[derive(Debug, Default)]
pub(crate) struct Failover {
    read_only_at: Mutex<Option<Instant>>,
}

impl Failover {
    fn retire_connections(&self) {
        *self.read_only_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// Returns whether a connection of this age was opened after the last read-only error.
    pub(crate) fn admits(&self, age: Duration) -> bool {
        let read_only_at = *self.read_only_at.lock().unwrap_or_else(PoisonError::into_inner);
        read_only_at.is_none_or(|since| age < since.elapsed())
    }
}

fn pool_options(options: &Options, failover: &Arc<Failover>, reset: &'static str) -> MySqlPoolOptions {
    let (on_acquire, on_release) = (Arc::clone(failover), Arc::clone(failover));
    MySqlPoolOptions::new()
        .acquire_timeout(options.connect_timeout)
        .test_before_acquire(false)
        .after_connect(|connection, _| prepare_session(connection).boxed())
        .before_acquire(move |connection, metadata| {
            let admitted = on_acquire.admits(metadata.age);
            async move {
                if !admitted || metadata.idle_for < IDLE_CHECK_AFTER {
                    return Ok(admitted);
                }
                // An idle connection may have been closed by the server or dropped silently by a firewall.
                Ok(matches!(tokio::time::timeout(CLEANUP_LIMIT, connection.ping()).await, Ok(Ok(()))))
            }
            .boxed()
        })
        .after_release(move |connection, metadata| {
            let admitted = on_release.admits(metadata.age);
            async move {
                if !admitted {
                    return Ok(false);
                }
                match tokio::time::timeout(CLEANUP_LIMIT, raw_sql(reset).execute(connection)).await {
                    Ok(result) => result.map(|_| true),
                    Err(_) => Err(sqlx::Error::Protocol("the server did not respond to ROLLBACK".into())),
                }
            }
            .boxed()
        })
}

/// Applies consign's session settings and verifies the isolation level.
pub(crate) async fn prepare_session(connection: &mut MySqlConnection) -> Result<(), sqlx::Error> {
    let plain = Dialect::MySql.rendering();
    raw_sql(AssertSqlSafe(plain.render(SESSION))).execute(&mut *connection).await?;
    let row = raw_sql(AssertSqlSafe(plain.render(SESSION_ISOLATION))).fetch_one(connection).await?;
    let level: String = row.try_get_unchecked(0)?;
    if level != "READ-COMMITTED" {
        return Err(sqlx::Error::Configuration(
            format!("the session's isolation level is {level}, although consign set READ COMMITTED").into(),
        ));
    }
    Ok(())
}
