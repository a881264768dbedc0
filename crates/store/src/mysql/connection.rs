//! Connections: pools whose connections are ready for use, and units of work that run to their end.
//!
//! sqlx 0.9 puts a connection whose `begin` was dropped back into its pool with the transaction open
//! (`transact-rs/sqlx#4385`). Three things prevent that here: units of work run in tasks of their own that nobody
//! aborts, each connection is rolled back on its way into the pool, and a unit that outlives its limit loses its
//! connection.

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
use crate::mysql::reserve::{Lent, Reserve};
use crate::session::Session;
use crate::unit::{UnitError, Work};

/// Gives a session what every unit relies on.
const SESSION: &str = include_str!("sql/session.sql");
const SESSION_ISOLATION: &str = include_str!("sql/session_isolation.sql");
const SESSION_UNLIMITED: &str = include_str!("sql/session_unlimited.sql");
const MIGRATE_LOCK: &str = include_str!("sql/migrate_lock.sql");
const MIGRATE_UNLOCK: &str = include_str!("sql/migrate_unlock.sql");

/// Commits, unless the transaction that set the savepoint has ended.
const COMMIT_WATCHED: &str = "RELEASE SAVEPOINT consign_unit; COMMIT; SET autocommit = 1";
/// Leaves nothing behind for whoever uses the connection next.
const RESET: &str = "ROLLBACK; SET autocommit = 1";

/// How long a ROLLBACK or a check of a connection may take before the connection is given up.
pub(crate) const CLEANUP_LIMIT: Duration = Duration::from_secs(5);

/// A connection idle for longer is checked before use.
pub(crate) const IDLE_CHECK_AFTER: Duration = Duration::from_secs(1);

/// How to reach a server.
#[derive(Clone)]
pub struct Options {
    /// `mysql://user:password@host:port/database`.
    pub url: String,
    /// Overrides the url's password.
    pub password: Option<String>,
    /// The session time zone: the one producers write dates in. `None` is the server's own.
    pub time_zone: Option<String>,
    pub encryption: Encryption,
    /// A file with the certificate authority to trust.
    pub certificate_authority: Option<PathBuf>,
    /// Connections for inbox transactions, status and migrations; claims and settles have their own few.
    pub connections_max: u32,
    /// How long to wait for a connection.
    pub connect_timeout: Duration,
    /// How long a unit of work may take before its connection is closed; shorter than a lease. The server itself ends
    /// single statements after 10 s (MariaDB: any, MySQL: SELECTs) and lock waits after 2 s.
    pub unit_timeout: Duration,
}

impl Options {
    /// The defaults for a server at `url`.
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
        let refused = |text: String| StoreError::Data(text);
        let malformed = || refused("url is not of the form mysql://user:password@host:port/database".into());
        // Without the two slashes sqlx would take everything, the password too, for the database's name.
        if !["mysql://", "mariadb://"].iter().any(|scheme| self.url.starts_with(scheme)) {
            return Err(malformed());
        }
        // sqlx's own message may quote parts of the url.
        let mut options = self
            .url
            .parse::<MySqlConnectOptions>()
            .map_err(|_| malformed())?
            .pipes_as_concat(false)
            .timezone(self.time_zone.clone());
        if let Some(zone) = &self.time_zone {
            let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_+-:/".contains(&byte);
            if zone.is_empty() || !zone.bytes().all(plain) {
                return Err(refused(format!(
                    "time_zone {zone:?} is no time zone: use one like '+09:00' or 'Europe/Paris'"
                )));
            }
        }
        if let Some(password) = &self.password {
            options = options.password(password);
        }
        // The url has an IPv6 address in brackets, and neither the resolver nor a certificate knows it so.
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

/// A server as consign uses it. Cloning it shares the connections.
#[derive(Clone)]
pub struct Database {
    claims: Arc<Reserve>,
    settles: Arc<Reserve>,
    general: MySqlPool,
    trust: Arc<Trust>,
    options: Arc<MySqlConnectOptions>,
    time_zone: Option<String>,
    /// Going without encryption was decided, and not only left to the url.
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
    /// Prepares the pools and connects once, to tell a wrong address or password at once.
    ///
    /// # Errors
    /// An option is invalid, the server cannot be reached, or it refuses READ COMMITTED.
    pub async fn connect(options: &Options) -> Result<Self, StoreError> {
        let database = Self::open(options)?;
        database.reach().await?;
        Ok(database)
    }

    /// Connects once, to tell a wrong address or password at once.
    ///
    /// # Errors
    /// The server cannot be reached, or it refuses READ COMMITTED.
    pub async fn reach(&self) -> Result<(), StoreError> {
        let connection = self.dedicated().await?;
        // The server takes the session down in any case.
        let _ = connection.close().await;
        Ok(())
    }

    /// Prepares the pools and connects when the first unit of work needs it. Needs a tokio runtime.
    ///
    /// # Errors
    /// An option is invalid.
    pub fn open(options: &Options) -> Result<Self, StoreError> {
        Ok(Self::with(options.connect_options()?, options))
    }

    /// The database that a service's own pool is connected to, by connections of consign's own: a session of the service's
    /// may have any settings. Needs a tokio runtime.
    pub fn beside(pool: &MySqlPool) -> Self {
        let connect = pool.connect_options().as_ref().clone().pipes_as_concat(false).timezone(None);
        Self::with(connect, &Options::new(""))
    }

    fn with(connect: MySqlConnectOptions, options: &Options) -> Self {
        let connect = Arc::new(connect);
        let trust = Arc::new(Trust::default());
        let reserve =
            || Arc::new(Reserve::new(Arc::clone(&connect), options.connect_timeout, Arc::clone(&trust)));
        let general = pool_options(options, &trust, RESET).max_connections(options.connections_max.max(1));
        Self {
            claims: reserve(),
            settles: reserve(),
            general: general.connect_lazy_with(connect.as_ref().clone()),
            trust,
            options: connect,
            time_zone: options.time_zone.clone(),
            plain: options.encryption == Encryption::Off,
            unit_timeout: options.unit_timeout,
        }
    }

    /// The same server with a pool for the requests of an API. The server ends a session of it that is `silent` for so long, and
    /// with it the hold of a process that hangs; nothing in one commits by itself, also after a deadlock.
    pub(crate) fn for_requests(&self, connections: u32, silent: Duration) -> Self {
        let seconds = silent.as_secs().max(1);
        let mut options = Options::new("");
        options.connect_timeout = self.general.options().get_acquire_timeout();
        let pool = pool_options(&options, &self.trust, "ROLLBACK").max_connections(connections.max(1));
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

    /// The pool behind inbox transactions; for producers that have none of their own.
    pub fn pool(&self) -> &MySqlPool {
        &self.general
    }

    /// The session time zone, when one is configured.
    pub fn time_zone(&self) -> Option<&str> {
        self.time_zone.as_deref()
    }

    /// What `doctor` says about who can read the connections; `encrypted` is what a session found.
    pub(crate) fn encryption_finding(&self, encrypted: bool) -> Finding {
        encryption::exposure(&self.options, self.plain, Some(encrypted)).unwrap_or_else(|| {
            Finding::fine(encryption::CODE, "session", "nobody on the way can read or change what it says")
        })
    }

    /// Warns when somebody on the way can read or change what connections say.
    pub(crate) fn warn_of_exposure(&self) {
        if let Some(Finding { subject, text, fix, .. }) =
            encryption::exposure(&self.options, self.plain, None)
        {
            tracing::warn!(reason = text, fix, "the {subject} is not safe");
        }
    }

    /// Closes all connections, after the units under way.
    pub async fn close(&self) {
        self.claims.close().await;
        self.settles.close().await;
        self.general.close().await;
    }

    pub(crate) const fn unit_timeout(&self) -> Duration {
        self.unit_timeout
    }

    /// A connection outside the pools, ready for use, for work that may take long.
    pub(crate) async fn dedicated(&self) -> Result<MySqlConnection, StoreError> {
        let limit = self.general.options().get_acquire_timeout();
        let connect = async {
            let mut connection = self.options.connect().await?;
            prepare_session(&mut connection).await?;
            Ok(connection)
        };
        match tokio::time::timeout(limit, connect).await {
            Ok(result) => result.map_err(|error| self.judge(&error)),
            Err(_) => Err(StoreError::Unavailable(format!("no connection within {limit:?}"))),
        }
    }

    /// Notes what an error says about the whole server.
    pub(crate) fn note(&self, error: &sqlx::Error) {
        if failure::is_read_only(error) {
            self.trust.condemn();
        }
    }

    /// The same for an error met while connecting or beginning a transaction, with what it means.
    fn judge(&self, error: &sqlx::Error) -> StoreError {
        self.note(error);
        encryption::explained(failure::connect_error(error))
    }

    /// The same for a failed COMMIT.
    pub(crate) fn judge_commit(&self, error: &sqlx::Error) -> CommitError {
        self.note(error);
        failure::commit_error(error)
    }

    /// Begins a transaction that lasts for several units.
    pub(crate) async fn begin(&self) -> Result<sqlx::Transaction<'static, MySql>, StoreError> {
        match tokio::time::timeout(self.unit_timeout, self.general.begin()).await {
            Ok(begun) => begun.map_err(|error| self.judge(&error)),
            Err(_) => Err(StoreError::Unavailable("the server does not answer to BEGIN".into())),
        }
    }

    /// Runs reads, each its own transaction.
    pub(crate) fn run_reads(self, work: Work) -> BoxFuture<'static, Result<(), StoreError>> {
        async move {
            let mut connection = self.acquire(Purpose::General).await?;
            let mut session = Session::MySql(&mut connection);
            if let Ok(result) = tokio::time::timeout(self.unit_timeout, work(&mut session)).await {
                connection.give_back();
                result.map_err(|error| self.judge_unit(&error))
            } else {
                connection.discard();
                Err(self.overdue())
            }
        }
        .boxed()
    }

    async fn acquire(&self, purpose: Purpose) -> Result<Held, StoreError> {
        let held = match purpose {
            Purpose::Claim => self.claims.acquire().await.map(Held::Lent),
            Purpose::Settle => self.settles.acquire().await.map(Held::Lent),
            Purpose::General => self.general.acquire().await.map(Held::Pooled),
        };
        held.map_err(|error| self.judge(&error))
    }

    /// Runs a unit in one transaction.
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
                    let error = self.judge_unit(&error);
                    roll_back(connection).await;
                    Err(error)
                }
                Err(_) => {
                    connection.discard();
                    Err(self.overdue())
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
                match self.judge_commit(&error) {
                    CommitError::RolledBack(error) | CommitError::Unknown(error) => Err(error),
                }
            }
            Err(_) => {
                connection.discard();
                Err(StoreError::CommitUnknown(format!("no answer within {:?}", self.unit_timeout)))
            }
        }
    }

    fn judge_unit(&self, error: &UnitError) -> StoreError {
        if let UnitError::Sql(error) = error {
            self.note(error);
        }
        error.meaning()
    }

    fn overdue(&self) -> StoreError {
        StoreError::Unavailable(format!("the unit of work took longer than {:?}", self.unit_timeout))
    }
}

/// Ends a transaction that lasted for several units; one in which a savepoint stands only together with that.
pub(crate) async fn commit(
    mut live: sqlx::Transaction<'static, MySql>,
    watched: bool,
) -> Result<(), sqlx::Error> {
    if !watched {
        return live.commit().await;
    }
    // An error skips the statements behind it. The transaction object is dropped and rolls back what is open.
    raw_sql(COMMIT_WATCHED).execute(&mut *live).await.map(|_| ())
}

/// Takes the lock that one migration at a time has in a database.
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

/// Releases it.
pub(crate) async fn unlock_schema(connection: &mut MySqlConnection) -> Result<(), sqlx::Error> {
    let unlock = AssertSqlSafe(Dialect::MySql.rendering().render(MIGRATE_UNLOCK));
    match raw_sql(unlock).fetch_one(connection).await {
        Err(error) if !failure::is_lock_unknown(&error) => Err(error),
        _ => Ok(()),
    }
}

/// Sets a savepoint in somebody else's transaction. A session in which the server would cut a value that does not fit, instead
/// of refusing it, is itself refused.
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
        "the session's sql_mode is {mode:?}, in which values that do not fit are cut: add STRICT_TRANS_TABLES"
    ))
    .into())
}

/// The connection of one unit.
enum Held {
    Pooled(PoolConnection<MySql>),
    Lent(Lent),
}

impl Held {
    /// For the next unit. The server has ended the transaction.
    fn give_back(self) {
        if let Self::Lent(connection) = self {
            connection.give_back();
        }
    }

    /// Closes the socket without a word: the server rolls back when it notices.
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
            Self::Lent(connection) => connection,
        }
    }
}

impl DerefMut for Held {
    fn deref_mut(&mut self) -> &mut MySqlConnection {
        match self {
            Self::Pooled(connection) => connection,
            Self::Lent(connection) => connection,
        }
    }
}

/// Ends the transaction by name; a connection that cannot even do that is closed.
async fn roll_back(mut connection: Held) {
    let rollback = raw_sql("ROLLBACK").execute(&mut *connection);
    match tokio::time::timeout(CLEANUP_LIMIT, rollback).await {
        Ok(Ok(_)) => connection.give_back(),
        _ => connection.discard(),
    }
}

/// Whether the server can still be trusted with connections that look healthy.
///
/// After a failover the old primary answers pings and refuses every write (`brettwooldridge/HikariCP#1971`).
/// One refusal condemns all connections made before it.
#[derive(Debug, Default)]
pub(crate) struct Trust {
    condemned: Mutex<Option<Instant>>,
}

impl Trust {
    fn condemn(&self) {
        *self.condemned.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// Whether to use a connection of this age.
    pub(crate) fn admits(&self, age: Duration) -> bool {
        let condemned = *self.condemned.lock().unwrap_or_else(PoisonError::into_inner);
        condemned.is_none_or(|since| age < since.elapsed())
    }
}

fn pool_options(options: &Options, trust: &Arc<Trust>, reset: &'static str) -> MySqlPoolOptions {
    let (on_acquire, on_release) = (Arc::clone(trust), Arc::clone(trust));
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
                    Err(_) => Err(sqlx::Error::Protocol("no answer to ROLLBACK".into())),
                }
            }
            .boxed()
        })
}

/// Gives a session what every unit relies on, and verifies the isolation level.
pub(crate) async fn prepare_session(connection: &mut MySqlConnection) -> Result<(), sqlx::Error> {
    let plain = Dialect::MySql.rendering();
    raw_sql(AssertSqlSafe(plain.render(SESSION))).execute(&mut *connection).await?;
    let row = raw_sql(AssertSqlSafe(plain.render(SESSION_ISOLATION))).fetch_one(connection).await?;
    let level: String = row.try_get_unchecked(0)?;
    if level != "READ-COMMITTED" {
        return Err(sqlx::Error::Configuration(
            format!("the session's isolation level is {level} although READ COMMITTED was asked for").into(),
        ));
    }
    Ok(())
}
