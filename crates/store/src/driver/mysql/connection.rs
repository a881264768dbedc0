//! Connection pools and transactions for MySQL.
//!
//! The pools are in `driver/server.rs`. This file supplies MySQL's part of them as [`Sessions`], and wraps them
//! as the public [`Database`]. All connections use READ COMMITTED, and each is set up for one of three uses:
//!
//! | Use | Autocommit | The server ends the transaction of a silent client |
//! |---|---|---|
//! | claims and settles | off | after [`Options::unit_timeout`], or [`SILENCE_MIN`] if that is longer |
//! | idempotent API requests | off | after the `silent_max` of their settings |
//! | all other work | on | as the server is configured |

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use consign_core::finding::Finding;
use consign_core::ports::{CommitError, StoreError};
use consign_socket::password::Password;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sqlx::mysql::{MySqlConnectOptions, MySqlPool, MySqlSslMode};
use sqlx::{AssertSqlSafe, ConnectOptions, MySql, MySqlConnection, Row, raw_sql};
use url::Url;

use super::statements::Link;
use super::tls_parameters::translate_tls;
use super::{DIALECT, abandoned, failure};
use crate::driver::connector::Connector;
use crate::driver::database::{Purpose, Reading};
use crate::driver::dialect::Dialect;
use crate::driver::encryption::{Encryption, Transport, is_public_host};
use crate::driver::server::{Ownership, Pools, Server, check_time_zone};
use crate::driver::server_pool::{LoginKey, ServerLogin, Servers};
use crate::driver::session::{Dedicated, Live, Session};
use crate::driver::unit::{ErasedWork, UnitError};
use crate::driver::version::Minimum;
use crate::driver::{Driver, SqlxBackend};

const MYSQL_MINIMUM: Minimum = Minimum { product: "MySQL", version: "8.0.17" };
const MARIADB_MINIMUM: Minimum = Minimum { product: "MariaDB", version: "10.6" };

const SERVER_VERSION: &str = include_str!("sql/server_version.sql");
const SESSION: &str = include_str!("sql/session.sql");
const SESSION_ISOLATION: &str = include_str!("sql/session_isolation.sql");
const SESSION_UNLIMITED: &str = include_str!("sql/session_unlimited.sql");
const MIGRATE_LOCK: &str = include_str!("sql/migrate_lock.sql");
const MIGRATE_UNLOCK: &str = include_str!("sql/migrate_unlock.sql");

/// Commits an inbox transaction. The RELEASE fails first if the handler has ended the transaction, because
/// the savepoint `consign_unit` then no longer exists.
const COMMIT_WATCHED: &str = "RELEASE SAVEPOINT consign_unit; COMMIT; SET autocommit = 1";

/// The shortest silence after which the server ends a relay's transaction. On MySQL, the limit also closes idle
/// connections, so a shorter one would cause many reconnects.
const SILENCE_MIN: Duration = Duration::from_secs(15);

/// Connection settings for a MySQL or MariaDB server.
#[derive(Clone)]
pub struct Options {
    /// `mysql://user:password@host:port/database`. A parameter of another driver that asks for a verified server,
    /// such as `sslaccept=strict`, is applied. Sessions use `utf8mb4`, whatever `charset` says.
    pub url: String,
    /// Overrides the password in the URL.
    pub password: Option<Password>,
    /// The session time zone, which must match the producers' timestamps. `None` uses the server's.
    pub time_zone: Option<String>,
    pub encryption: Encryption,
    /// The file with the certificate authority to trust.
    pub certificate_authority: Option<PathBuf>,
    /// The most connections for handlers, and separately for consign's own work other than polls, claims and settles.
    pub connections_max: u32,
    /// How long to wait for a connection.
    pub connect_timeout: Duration,
    /// Time limit for a transaction, after which its connection is closed. It must be shorter than a lease.
    /// The server also limits statements to 10 s (on MySQL, only SELECTs) and lock waits to 2 s. It ends the
    /// transaction of a relay that is silent for this time, or for 15 s if that is longer.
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

    /// Returns the settings for sqlx. Fails if an option is invalid.
    #[doc(hidden)]
    pub fn connect_options(&self) -> Result<MySqlConnectOptions, StoreError> {
        let malformed =
            || StoreError::Data("url is not of the form mysql://user:password@host:port/database".into());
        // Without `//`, sqlx would treat the rest of the URL, including the password, as the database name.
        if !["mysql://", "mariadb://"].iter().any(|scheme| self.url.starts_with(scheme)) {
            return Err(malformed());
        }

        // Discard the parsers' error messages, which may quote parts of the URL.
        let mut url = Url::parse(&self.url).map_err(|_| malformed())?;
        let mut query: Vec<_> = url.query_pairs().into_owned().collect();
        translate_tls(url.scheme(), url.host_str().unwrap_or_default(), &mut query)
            .map_err(|problem| StoreError::Data(format!("the URL {problem}")))?;
        let has = |names: [&str; 2]| query.iter().any(|(name, _)| names.contains(&name.as_str()));
        let states_mode = has(["ssl-mode", "sslmode"]);
        let names_authority = has(["ssl-ca", "sslca"]) || self.certificate_authority.is_some();
        url.query_pairs_mut().clear().extend_pairs(query);

        let mut options = MySqlConnectOptions::from_url(&url)
            .map_err(|_| malformed())?
            .pipes_as_concat(false)
            .timezone(self.time_zone.clone());
        check_time_zone(self.time_zone.as_deref())?;
        if let Some(password) = &self.password {
            options = options.password(&password.current());
        }

        // Remove the brackets around an IPv6 address, which DNS and certificate checks do not accept.
        let host = options.get_host().trim_matches(['[', ']']).to_owned();
        options = options.host(&host);

        let is_public = options.get_socket().is_none() && is_public_host(&host);
        options = match self.encryption {
            Encryption::AsUrl if !states_mode && (is_public || self.certificate_authority.is_some()) => {
                options.ssl_mode(MySqlSslMode::VerifyIdentity)
            }
            Encryption::AsUrl => options,
            Encryption::Off => options.ssl_mode(MySqlSslMode::Disabled),
            Encryption::Required => options.ssl_mode(MySqlSslMode::Required),
            Encryption::VerifyCertificate => options.ssl_mode(MySqlSslMode::VerifyCa),
            Encryption::VerifyIdentity => options.ssl_mode(MySqlSslMode::VerifyIdentity),
        };
        if let Some(file) = &self.certificate_authority {
            options = options.ssl_ca(file);
        }
        // sqlx would also accept the system's authorities, for any name.
        if names_authority && matches!(options.get_ssl_mode(), MySqlSslMode::VerifyCa) {
            options = options.ssl_mode(MySqlSslMode::VerifyIdentity);
        }

        // RDS asks for an IAM token as clear text, which only a verified server may get.
        let is_token = self.password.as_ref().is_some_and(Password::is_generated);
        if is_token && matches!(options.get_ssl_mode(), MySqlSslMode::VerifyIdentity) {
            options = options.enable_cleartext_plugin(true);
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
    pools: Arc<Pools<Sessions>>,
    time_zone: Option<String>,
    /// Whether the options explicitly disable encryption, rather than leaving it to the URL.
    tls_disabled_on_purpose: bool,
}

/// MySQL's way to set up connections and begin transactions, for the shared [`Pools`].
struct Sessions {
    /// For idempotent API requests: the seconds after which the server ends an idle session. Autocommit then
    /// stays off, even after a deadlock.
    request_idle_seconds: Option<u64>,
    /// The script that prepares a connection for claims and settles.
    set_relay: String,
    /// The script that undoes `set_relay`.
    unset_relay: String,
}

impl Sessions {
    fn new(unit_timeout: Duration) -> Self {
        let seconds = unit_timeout.max(SILENCE_MIN).as_secs().to_string();
        Self {
            request_idle_seconds: None,
            // A transaction then begins with its first statement, which saves a round trip.
            set_relay: format!("SET autocommit = 0; {}", silence_limit(&seconds)),
            unset_relay: format!("SET autocommit = 1; {}", silence_limit("DEFAULT")),
        }
    }
}

/// Returns the statement that makes the server end the session of a silent client, which releases its locks. A
/// relay can freeze between two statements, while it sends one, or while it reads a result. Only MariaDB has a
/// limit that spares sessions without a transaction.
fn silence_limit(seconds: &str) -> String {
    format!(
        "SET SESSION /*M! idle_transaction_timeout */ /*!80000 wait_timeout */ = {seconds}, \
         net_read_timeout = {seconds}, net_write_timeout = {seconds}"
    )
}

impl fmt::Debug for Database {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let address = &self.pools.connector.address;
        formatter
            .debug_struct("Database")
            .field("host", &address.get_host())
            .field("port", &address.get_port())
            .field("database", &address.get_database())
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
        self.dedicated().await?.close().await;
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

    fn with(address: MySqlConnectOptions, options: &Options) -> Self {
        let Options { connections_max, connect_timeout, unit_timeout, .. } = *options;
        let sessions = Sessions::new(unit_timeout);
        let password = options.password.clone();
        let connector = Connector::new(sessions, with_utf8mb4(address), password, connect_timeout);
        Self {
            pools: Arc::new(Pools::new(connector, &ServerLogin::unbounded(), connections_max, unit_timeout)),
            time_zone: options.time_zone.clone(),
            tls_disabled_on_purpose: options.encryption == Encryption::Off,
        }
    }

    /// Returns the pool for inbox transactions. Producers that have no pool of their own can use it too.
    pub fn pool(&self) -> &MySqlPool {
        self.pools.handlers.pool()
    }

    /// Returns the configured session time zone, if any.
    pub fn time_zone(&self) -> Option<&str> {
        self.time_zone.as_deref()
    }

    /// Closes all connections once the running transactions have finished.
    pub async fn close(&self) {
        self.pools.close().await;
    }

    pub(super) fn transport(&self) -> Transport<'_> {
        transport(&self.pools.connector.address, self.tls_disabled_on_purpose)
    }
}

/// Makes sessions use `utf8mb4`. sqlx always sends and expects UTF-8, so with any other character set the server would
/// replace or misread characters, such as an emoji under `utf8`.
fn with_utf8mb4(address: MySqlConnectOptions) -> MySqlConnectOptions {
    let collation = address.get_collation().map(str::to_ascii_lowercase);
    let address = address.charset("utf8mb4");

    // The server rejects a collation of another character set, and sqlx cannot unset one. MariaDB's `uca1400_`
    // collations fit every Unicode character set.
    match collation {
        None => address,
        Some(name) if name.starts_with("utf8mb4_") || name.starts_with("uca1400_") => address,
        Some(name) if name == "binary" || name.ends_with("_bin") => address.collation("utf8mb4_bin"),
        Some(name) if name.ends_with("_unicode_ci") => address.collation("utf8mb4_unicode_ci"),
        Some(_) => address.collation("utf8mb4_general_ci"),
    }
}

/// Describes the connection for the TLS check. `accepted` means that the config disables TLS on purpose.
pub(in crate::driver) fn transport(address: &MySqlConnectOptions, accepted: bool) -> Transport<'_> {
    let mode = match address.get_ssl_mode() {
        MySqlSslMode::Disabled => Encryption::Off,
        MySqlSslMode::Preferred => Encryption::AsUrl,
        MySqlSslMode::Required => Encryption::Required,
        MySqlSslMode::VerifyCa => Encryption::VerifyCertificate,
        MySqlSslMode::VerifyIdentity => Encryption::VerifyIdentity,
    };
    Transport { host: address.get_socket().is_none().then(|| address.get_host()), mode, accepted }
}

impl Server for Sessions {
    type Sqlx = MySql;

    const COMMIT: &str = "COMMIT";

    fn with_password(address: MySqlConnectOptions, password: &str) -> MySqlConnectOptions {
        address.password(password)
    }

    fn without_cached_certificates(address: MySqlConnectOptions) -> MySqlConnectOptions {
        // Each setter of a TLS option clears the cache.
        let mode = address.get_ssl_mode();
        address.ssl_mode(mode)
    }

    fn host_to_resolve(address: &MySqlConnectOptions) -> Option<&str> {
        // sqlx has no getter for this option.
        let is_plain = format!("{address:?}").contains("tls_sni_servername: None");
        transport(address, false).host.filter(|_| is_plain)
    }

    fn with_ip(address: MySqlConnectOptions, ip: IpAddr) -> MySqlConnectOptions {
        let name = address.get_host().to_owned();
        address.host(&ip.to_string()).tls_sni_servername(&name)
    }

    fn is_full(error: &sqlx::Error) -> bool {
        failure::is_full(error)
    }

    fn session<'c>(&'c self, connection: &'c mut MySqlConnection, _: bool) -> Session<'c> {
        Session::new(Link(connection))
    }

    fn prepare<'c>(
        &'c self,
        connection: &'c mut MySqlConnection,
        manual_commit: bool,
    ) -> BoxFuture<'c, sqlx::Result<()>> {
        async move {
            check_version(connection).await?;
            prepare_session(connection).await?;
            if let Err(error) = abandoned::end_writes(connection).await {
                tracing::warn!(%error, "cannot end the statements that timed out; look for them with SHOW PROCESSLIST");
            }
            let set = match self.request_idle_seconds {
                Some(seconds) => format!("SET SESSION autocommit = 0, wait_timeout = {seconds}"),
                None if manual_commit => self.set_relay.clone(),
                None => return Ok(()),
            };
            raw_sql(AssertSqlSafe(set)).execute(connection).await.map(drop)
        }
        .boxed()
    }

    fn commit_mode_script(&self, manual_commit: bool) -> Option<&str> {
        Some(if manual_commit { &self.set_relay } else { &self.unset_relay })
    }

    /// Claims and settles need no BEGIN, because their connections have autocommit off. Polls and reads run
    /// outside a transaction.
    fn begin(&self, purpose: Option<Purpose>, _: Ownership) -> Option<&str> {
        (purpose == Some(Purpose::General)).then_some("START TRANSACTION")
    }

    /// If `begin` is cancelled, sqlx may return the connection with its transaction open
    /// (`transact-rs/sqlx#4385`).
    fn reset(&self) -> Option<&'static str> {
        Some(if self.request_idle_seconds.is_some() { "ROLLBACK" } else { "ROLLBACK; SET autocommit = 1" })
    }

    /// The pool closes an idle connection well before the server's `wait_timeout` would.
    fn idle_max(&self) -> Option<Duration> {
        self.request_idle_seconds.map(|seconds| Duration::from_secs(seconds) / 3)
    }

    fn retires_connections(error: &sqlx::Error) -> bool {
        failure::is_read_only(error)
    }

    fn is_rolled_back(error: &sqlx::Error) -> bool {
        failure::is_rolled_back(error)
    }
}

#[expect(private_interfaces, reason = "the trait is sealed")]
impl SqlxBackend for Database {
    type Sqlx = MySql;

    fn session<'c>(&'c self, connection: &'c mut MySqlConnection) -> Session<'c> {
        Session::new(Link(connection))
    }

    fn commit(
        mut live: sqlx::Transaction<'static, MySql>,
        watched: bool,
    ) -> BoxFuture<'static, sqlx::Result<()>> {
        if !watched {
            return live.commit().boxed();
        }
        // An error skips the remaining statements. Dropping `live` then rolls back whatever is open.
        async move { raw_sql(COMMIT_WATCHED).execute(&mut *live).await.map(drop) }.boxed()
    }
}

impl Driver for Database {
    fn dialect(&self) -> Dialect {
        DIALECT
    }

    fn transact(&self, purpose: Purpose, work: ErasedWork) -> BoxFuture<'_, Result<(), StoreError>> {
        self.pools.transact(purpose, work).boxed()
    }

    fn read(&self, reading: Reading, work: ErasedWork) -> BoxFuture<'_, Result<(), StoreError>> {
        self.pools.read(reading, work).boxed()
    }

    fn begin(&self) -> BoxFuture<'_, Result<(Live, bool), StoreError>> {
        // `false`: the savepoint `consign_unit` is not set yet. `watch` in `handlers.rs` sets it if it is needed.
        async { Ok((Box::new(self.pools.begin(self.clone(), "BEGIN").await?) as Live, false)) }.boxed()
    }

    fn keep_handler_connection(&self) -> BoxFuture<'_, ()> {
        self.pools.handlers.keep_connection().boxed()
    }

    fn dedicated(&self) -> BoxFuture<'_, Result<Dedicated, StoreError>> {
        async { Ok(Box::new((self.clone(), self.pools.open_dedicated().await?)) as Dedicated) }.boxed()
    }

    fn for_requests(&self, connections: u32, silent_max: Duration) -> crate::driver::Database {
        let sessions = Sessions {
            request_idle_seconds: Some(silent_max.as_secs().max(1)),
            ..Sessions::new(self.pools.unit_timeout)
        };
        Self { pools: Arc::new(self.pools.with_handlers(sessions, connections)), ..self.clone() }.into()
    }

    fn within_bound(&self, servers: &Servers, key: &LoginKey) -> Option<crate::driver::Database> {
        let pools = self.pools.within_bound(Sessions::new(self.pools.unit_timeout), &servers.login(key));
        Some(Self { pools: Arc::new(pools), ..self.clone() }.into())
    }

    fn with_own_permits(&self, connections: u32) -> Option<crate::driver::Database> {
        Some(Self { pools: Arc::new(self.pools.with_own_permits(connections)), ..self.clone() }.into())
    }

    fn findings(&self, process_micros: i64) -> BoxFuture<'_, Result<Vec<Finding>, StoreError>> {
        self.findings(process_micros).boxed()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        self.pools.close().boxed()
    }

    fn classify_commit(&self, error: &sqlx::Error) -> CommitError {
        self.pools.classify_commit(error)
    }

    fn retire_connections_on(&self, error: &sqlx::Error) {
        self.pools.retire_connections_on(error);
    }

    fn unit_timeout(&self) -> Duration {
        self.pools.unit_timeout
    }

    fn time_zone(&self) -> Option<&str> {
        self.time_zone.as_deref()
    }

    fn exposure(&self) -> Option<Finding> {
        self.transport().exposure_finding(None)
    }
}

/// Takes the named lock that allows only one migration per database at a time.
pub(crate) async fn lock_schema(connection: &mut MySqlConnection) -> Result<(), UnitError> {
    let rendering = DIALECT.rendering();
    raw_sql(AssertSqlSafe(rendering.render(SESSION_UNLIMITED))).execute(&mut *connection).await?;
    let locked = match raw_sql(AssertSqlSafe(rendering.render(MIGRATE_LOCK))).fetch_one(connection).await {
        // Some clusters have no named locks. The migration then runs without one.
        Err(error) if failure::is_lock_unknown(&error) => return Ok(()),
        locked => locked?,
    };
    if locked.try_get_unchecked::<Option<String>, _>(0)?.as_deref() == Some("1") {
        return Ok(());
    }
    Err(StoreError::Contended("another migration is running".into()).into())
}

pub(crate) async fn unlock_schema(connection: &mut MySqlConnection) -> Result<(), sqlx::Error> {
    let unlock = AssertSqlSafe(DIALECT.rendering().render(MIGRATE_UNLOCK));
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

async fn check_version(connection: &mut MySqlConnection) -> Result<(), sqlx::Error> {
    let row =
        raw_sql(AssertSqlSafe(DIALECT.rendering().render(SERVER_VERSION))).fetch_one(connection).await?;
    let version: String = row.try_get_unchecked(0)?;
    let minimum = if version.contains(MARIADB_MINIMUM.product) { MARIADB_MINIMUM } else { MYSQL_MINIMUM };
    minimum.check(&version);
    Ok(())
}

/// Applies consign's session settings and verifies the isolation level.
pub(crate) async fn prepare_session(connection: &mut MySqlConnection) -> Result<(), sqlx::Error> {
    let rendering = DIALECT.rendering();
    raw_sql(AssertSqlSafe(rendering.render(SESSION))).execute(&mut *connection).await?;
    let row = raw_sql(AssertSqlSafe(rendering.render(SESSION_ISOLATION))).fetch_one(connection).await?;
    let level: String = row.try_get_unchecked(0)?;
    if level != "READ-COMMITTED" {
        return Err(sqlx::Error::Configuration(
            format!("the session's isolation level is {level}, although consign set READ COMMITTED").into(),
        ));
    }
    Ok(())
}
