//! Connection pools and transactions for PostgreSQL.
//!
//! The pools are in `driver/server.rs`. This file supplies PostgreSQL's part of them as [`Sessions`], and wraps
//! them as the public [`Database`]. `scripts.rs` has the settings of sessions and transactions.

use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use consign_core::finding::Finding;
use consign_core::ports::{CommitError, StoreError};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx::{AssertSqlSafe, PgConnection, PgPool, Postgres, raw_sql};

use super::options::quoted;
use super::parameters::Signatures;
use super::scripts::{IS_ON_LINUX, IS_OWN_SESSION, Scripts};
use super::statements::Link;
use super::{DIALECT, Options, failure};
use crate::driver::connector::Connector;
use crate::driver::database::{Purpose, Reading};
use crate::driver::dialect::Dialect;
use crate::driver::encryption::{Encryption, Transport};
use crate::driver::failure::store_error;
use crate::driver::server::{Ownership, Pools, Server};
use crate::driver::server_pool::{LoginKey, ServerLogin, Servers};
use crate::driver::session::{Dedicated, Live, Session};
use crate::driver::unit::ErasedWork;
use crate::driver::version::Minimum;
use crate::driver::{Driver, Sleeper, SqlxBackend};
use crate::table::mapping::Identifier;

const MINIMUM: Minimum = Minimum { product: "PostgreSQL", version: "14" };

/// CREATE SCHEMA IF NOT EXISTS would need the privilege to create schemas even if this one exists.
const CREATE_SCHEMA: &str = "DO $$ BEGIN IF current_schema() IS NULL THEN \
    EXECUTE 'CREATE SCHEMA ' || split_part(current_setting('search_path'), ',', 1); END IF; END $$";

/// Counts this role's commits that have waited for a synchronous standby for half of the time limit in `$1`. A session
/// in that wait does not notice that its client has gone (`SyncRepWaitForLSN` in syncrep.c).
const WAITING_COMMITS: &str = "SELECT count(*) FROM pg_catalog.pg_stat_activity WHERE wait_event = 'SyncRep' \
    AND usename = session_user AND clock_timestamp() - query_start > $1 * INTERVAL '0.5 seconds'";

/// The connection pools for a PostgreSQL server. Clones share them.
#[derive(Clone)]
pub struct Database {
    pub(super) pools: Arc<Pools<Sessions>>,
}

/// PostgreSQL's way to set up connections and begin transactions, for the shared [`Pools`].
#[derive(Clone)]
pub(super) struct Sessions {
    pub(super) options: Options,
    /// The cached parameter types of each statement.
    pub(super) signatures: Arc<Signatures>,
    /// The configured settings, each in the form that follows `SET`.
    pub(super) settings: Vec<String>,
    /// The scripts for any server, and for one that is known to run on Linux.
    scripts: [Scripts; 2],
    is_on_linux: Arc<OnceLock<bool>>,
    /// Whether a COMMIT has timed out, so that its session may still exist on the server.
    abandoned_commit: Arc<AtomicBool>,
}

impl Sessions {
    pub(super) fn scripts(&self) -> &Scripts {
        &self.scripts[usize::from(self.is_on_linux.get() == Some(&true))]
    }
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

    /// Opens and closes one connection. Fails if the server is unreachable.
    pub async fn reach(&self) -> Result<(), StoreError> {
        self.dedicated().await?.close().await;
        Ok(())
    }

    /// Creates the pools without connecting. Fails if an option is invalid. Requires a tokio runtime.
    pub fn open(options: &Options) -> Result<Self, StoreError> {
        let (address, options) = options.resolve()?;
        let settings = options.settings()?;
        Ok(Self::with(address, options, settings))
    }

    /// Creates the database and the configured schema, unless they exist.
    pub async fn create(&self) -> Result<(), StoreError> {
        let address = &self.pools.connector.address;
        let Sessions { options, .. } = self.pools.server();
        let name = address.get_database().unwrap_or(address.get_username());
        // CREATE DATABASE needs a connection to another database, so use the default one.
        let server = Self::with(address.clone().database("postgres"), options.clone(), Vec::new());
        // A role that may not connect there can still use a database that exists.
        if let Ok(mut connection) = server.pools.open_dedicated().await {
            let created = raw_sql(AssertSqlSafe(format!("CREATE DATABASE {}", quoted(name))))
                .execute(&mut connection)
                .await;
            // The statement also fails if the database exists, whatever the role's privileges.
            if let Err(error) = created
                && self.reach().await.is_err()
            {
                return Err(store_error(&error));
            }
        }
        if options.schema.is_some() {
            crate::driver::Database::from(self.clone()).run(CREATE_SCHEMA).await?;
        }
        Ok(())
    }

    /// Connects to the same database as the application's `pool`, but with separate connections, so that
    /// neither can starve the other. Requires a tokio runtime.
    pub fn beside(pool: &PgPool) -> Self {
        Self::with(pool.connect_options().as_ref().clone(), Options::new(""), Vec::new())
    }

    fn with(mut address: PgConnectOptions, options: Options, settings: Vec<String>) -> Self {
        // PgBouncer rejects this startup parameter, and servers from version 12 do not need it.
        address = address.extra_float_digits(None);
        if address.get_application_name().is_none() {
            address = address.application_name("consign");
        }
        if options.pooled {
            address = address.statement_cache_capacity(0);
        }
        let Options { connections_max, connect_timeout, unit_timeout, .. } = options;
        let password = options.password.clone();
        let sessions = Sessions {
            scripts: [false, true].map(|is_on_linux| Scripts::new(&settings, unit_timeout, is_on_linux)),
            is_on_linux: Arc::default(),
            options,
            settings,
            signatures: Arc::default(),
            abandoned_commit: Arc::default(),
        };
        let connector = Connector::new(sessions, address, password, connect_timeout);
        Self {
            pools: Arc::new(Pools::new(connector, &ServerLogin::unbounded(), connections_max, unit_timeout)),
        }
    }

    /// Returns the pool for inbox transactions. Producers that have no pool of their own can use it too.
    pub fn pool(&self) -> &PgPool {
        self.pools.handlers.pool()
    }

    /// Closes all connections once the running transactions have finished.
    pub async fn close(&self) {
        self.pools.close().await;
    }

    /// Describes the connection for the TLS check. `accepted` means that the config disables TLS on purpose.
    pub(super) fn transport(&self) -> Transport<'_> {
        let address = &self.pools.connector.address;
        let mode = match address.get_ssl_mode() {
            PgSslMode::Disable | PgSslMode::Allow => Encryption::Off,
            PgSslMode::Prefer => Encryption::AsUrl,
            PgSslMode::Require => Encryption::Required,
            PgSslMode::VerifyCa => Encryption::VerifyCertificate,
            PgSslMode::VerifyFull => Encryption::VerifyIdentity,
        };
        let host = tcp_host(address);
        Transport { host, mode, accepted: self.pools.server().options.encryption == Encryption::Off }
    }
}

/// Returns the host without the brackets of an IPv6 address, or `None` for a Unix socket.
pub(super) fn tcp_host(address: &PgConnectOptions) -> Option<&str> {
    Some(address.get_host().trim_matches(['[', ']']))
        .filter(|host| address.get_socket().is_none() && !host.starts_with('/'))
}

impl Server for Sessions {
    type Sqlx = Postgres;

    // Any statement fails in an aborted transaction, where COMMIT alone would report success. SET is the cheapest.
    const COMMIT: &str = "SET LOCAL jit = off; COMMIT";

    fn with_password(address: PgConnectOptions, password: &str) -> PgConnectOptions {
        address.password(password)
    }

    fn without_cached_certificates(address: PgConnectOptions) -> PgConnectOptions {
        // Each setter of a TLS option clears the cache.
        let mode = address.get_ssl_mode();
        address.ssl_mode(mode)
    }

    fn host_to_resolve(address: &PgConnectOptions) -> Option<&str> {
        // sqlx has no getter for this option.
        let is_plain = format!("{address:?}").contains("hostaddr: None");
        tcp_host(address).filter(|_| is_plain)
    }

    fn with_ip(address: PgConnectOptions, ip: IpAddr) -> PgConnectOptions {
        address.hostaddr(ip)
    }

    fn is_full(error: &sqlx::Error) -> bool {
        failure::is_full(error)
    }

    fn session<'c>(&'c self, connection: &'c mut PgConnection, reading: bool) -> Session<'c> {
        Session::new(Link { connection, sessions: self, reading, before_poll: None })
    }

    fn session_for<'c>(
        &'c self,
        connection: &'c mut PgConnection,
        purpose: Option<Purpose>,
        ownership: Ownership,
        has_begun: bool,
    ) -> Session<'c> {
        let before_poll = (purpose == Some(Purpose::Autocommit)).then(|| match ownership {
            Ownership::Own => "",
            Ownership::Unknown => &self.scripts().before_poll,
        });
        Session::new(Link {
            connection,
            sessions: self,
            reading: purpose.is_none() && has_begun,
            before_poll,
        })
    }

    fn ownership<'c>(&'c self, connection: &'c mut PgConnection) -> BoxFuture<'c, sqlx::Result<Ownership>> {
        async move {
            if self.options.pooled {
                return Ok(Ownership::Unknown);
            }
            match raw_sql(IS_OWN_SESSION).fetch_all(connection).await {
                Ok(rows) if !rows.is_empty() => Ok(Ownership::Own),
                // A schema error means that the role may not read the view.
                Err(error) if !matches!(store_error(&error), StoreError::Schema(_)) => Err(error),
                Ok(_) | Err(_) => Ok(Ownership::Unknown),
            }
        }
        .boxed()
    }

    fn session_script(&self, for_relay: bool) -> Option<&str> {
        Some(self.scripts().session(for_relay))
    }

    /// Checks the server's version, and once its system. After a COMMIT has timed out, also refuses the connection while commits wait
    /// for a synchronous standby.
    ///
    /// Such a commit keeps its session on the server after consign has closed the socket. If the pools kept
    /// replacing those connections, they would exhaust `max_connections`. Cancelling the commits is not safe,
    /// because that would make markers visible that the standby does not have.
    fn prepare<'c>(&'c self, connection: &'c mut PgConnection, _: bool) -> BoxFuture<'c, sqlx::Result<()>> {
        async move {
            if let Some(number) = connection.server_version_num() {
                let major_version = number / 10_000;
                MINIMUM.check(&major_version.to_string());
            }
            if self.is_on_linux.get().is_none() {
                let select = raw_sql(AssertSqlSafe(format!("SELECT 1 WHERE {IS_ON_LINUX}")));
                let _ = self.is_on_linux.set(!select.fetch_all(&mut *connection).await?.is_empty());
            }

            if !self.abandoned_commit.load(Ordering::Relaxed) {
                return Ok(());
            }
            let count = sqlx::query_scalar(WAITING_COMMITS).bind(self.options.unit_timeout.as_secs_f64());
            // A pooler needs the transaction to keep the statement's messages on one server connection.
            let mut transaction = sqlx::Connection::begin(connection).await?;
            let waiting: i64 = count.persistent(false).fetch_one(&mut *transaction).await?;
            transaction.rollback().await?;
            if waiting > 0 {
                let text = "commits are waiting for a synchronous standby, so consign opens no further connections: \
                            start the standby, or change synchronous_standby_names";
                return Err(sqlx::Error::Io(std::io::Error::other(text)));
            }
            self.abandoned_commit.store(false, Ordering::Relaxed);
            Ok(())
        }
        .boxed()
    }

    fn record_abandoned_commit(&self) {
        self.abandoned_commit.store(true, Ordering::Relaxed);
    }

    fn begin(&self, purpose: Option<Purpose>, ownership: Ownership) -> Option<&str> {
        self.scripts().begin(purpose, ownership)
    }

    fn reset(&self) -> Option<&'static str> {
        None
    }

    fn retires_connections(error: &sqlx::Error) -> bool {
        failure::retires_connections(error)
    }

    fn is_rolled_back(error: &sqlx::Error) -> bool {
        failure::is_rolled_back(error)
    }
}

#[expect(private_interfaces, reason = "the trait is sealed")]
impl SqlxBackend for Database {
    type Sqlx = Postgres;

    fn session<'c>(&'c self, connection: &'c mut PgConnection) -> Session<'c> {
        self.pools.server().session(connection, false)
    }

    fn commit(
        mut live: sqlx::Transaction<'static, Postgres>,
        watched: bool,
    ) -> BoxFuture<'static, sqlx::Result<()>> {
        // `watched` means that the savepoint from `Driver::begin` must still exist. Both checks fail if the
        // transaction is aborted or has ended. Dropping `live` then rolls back.
        let check = if watched { "RELEASE SAVEPOINT consign_unit" } else { "SAVEPOINT consign_open" };
        async move {
            raw_sql(check).execute(&mut *live).await?;
            live.commit().await
        }
        .boxed()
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

    fn has_own_sessions(&self) -> bool {
        self.pools.login().has_own_sessions()
    }

    fn follow_changes<'a>(&'a self, outbox: &'a Identifier, relay: &'a dyn Sleeper) -> BoxFuture<'a, ()> {
        self.follow_trigger(outbox, relay).boxed()
    }

    fn begin(&self) -> BoxFuture<'_, Result<(Live, bool), StoreError>> {
        // The savepoint disappears if the handler ends the transaction. The `true` below says that it is set.
        let script = format!("{}; SAVEPOINT consign_unit", self.pools.server().scripts().begin_handler);
        async move { Ok((Box::new(self.pools.begin(self.clone(), &script).await?) as Live, true)) }.boxed()
    }

    fn keep_handler_connection(&self) -> BoxFuture<'_, ()> {
        self.pools.handlers.keep_connection().boxed()
    }

    fn dedicated(&self) -> BoxFuture<'_, Result<Dedicated, StoreError>> {
        async { Ok(Box::new((self.clone(), self.pools.open_dedicated().await?)) as Dedicated) }.boxed()
    }

    fn for_requests(&self, connections: u32, silent_max: Duration) -> crate::driver::Database {
        let mut sessions = self.pools.server().clone();
        for scripts in &mut sessions.scripts {
            scripts.limit_idle_handlers(silent_max);
        }
        Self { pools: Arc::new(self.pools.with_handlers(sessions, connections)) }.into()
    }

    fn within_bound(&self, servers: &Servers, key: &LoginKey) -> Option<crate::driver::Database> {
        let mut sessions = self.pools.server().clone();
        // Outboxes in other schemas may now use the same connections, but must not share prepared statements.
        if let Some(schema) = &sessions.options.schema {
            sessions.signatures = Arc::new(Signatures::of_schema(schema));
        }
        Some(Self { pools: Arc::new(self.pools.within_bound(sessions, &servers.login(key))) }.into())
    }

    fn with_own_permits(&self, connections: u32) -> Option<crate::driver::Database> {
        Some(Self { pools: Arc::new(self.pools.with_own_permits(connections)) }.into())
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

    fn record_abandoned_commit(&self) {
        self.pools.server().record_abandoned_commit();
    }

    fn unit_timeout(&self) -> Duration {
        self.pools.unit_timeout
    }

    fn time_zone(&self) -> Option<&str> {
        self.pools.server().options.time_zone.as_deref()
    }

    fn exposure(&self) -> Option<Finding> {
        self.transport().exposure_finding(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_ipv6_loopback_address_counts_as_this_machine() {
        let is_exposed = |host: &str| {
            let database = Database::open(&Options::new(format!("postgres://app@{host}/x?sslmode=disable")));
            database.unwrap().transport().exposure_finding(None).is_some()
        };

        assert!(!is_exposed("[::1]"));
        assert!(is_exposed("[2001:db8::1]"));
    }
}
