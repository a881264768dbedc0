//! Connection pools and transactions for PostgreSQL.
//!
//! The pools are in `driver/server.rs`. This file supplies PostgreSQL's part of them as [`Sessions`], and wraps
//! them as the public [`Database`].
//!
//! A *pooler* such as PgBouncer may give each transaction another server connection. So consign makes no session
//! settings. Each transaction instead begins with a script of `SET LOCAL` statements, which depends on its
//! purpose.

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
use super::statements::Link;
use super::{DIALECT, Options, failure};
use crate::driver::connector::Connector;
use crate::driver::database::Purpose;
use crate::driver::dialect::Dialect;
use crate::driver::encryption::{Encryption, Transport};
use crate::driver::failure::store_error;
use crate::driver::server::{Pools, Server};
use crate::driver::server_pool::{LoginKey, ServerLogin, Servers};
use crate::driver::session::{Dedicated, Live, Session};
use crate::driver::unit::ErasedWork;
use crate::driver::version::Minimum;
use crate::driver::{Driver, SqlxBackend};

const MINIMUM: Minimum = Minimum { product: "PostgreSQL", version: "14" };

/// Does not say READ WRITE, because that would override `default_transaction_read_only`, with which operators
/// stop writes to an old primary.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";

/// Begins a poll, whose implicit transaction would otherwise take `default_transaction_isolation`. A serializable poll that
/// reads past an uncommitted event can make the server abort that event's producer.
const POLL_ISOLATION: &str = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED";

/// Every statement is short, so JIT compilation would cost more than it saves.
const NO_JIT: &str = "SET LOCAL jit = off";

/// Bounds work on the server, which does not notice during a statement that its client has gone. The settings are
/// local, because a pooler would pass those of a session on to other clients.
const TIMEOUTS: &str = "SET LOCAL lock_timeout = '2s'; SET LOCAL statement_timeout = '10s'";

/// Keeps consign's own statements on their indexes. Its tables are often new or empty when they are analyzed,
/// and the planner would then scan a whole backlog or all markers. The statements of handlers are not affected.
pub(super) const NO_SCANS: &str = "SET LOCAL enable_seqscan = off";

/// Is a statement of its own, so that a proxy that routes by the form of BEGIN treats all of consign's transactions alike.
const READ_ONLY: &str = "SET TRANSACTION READ ONLY";

/// Makes the server plan each claim and settle anew. While the table is empty, a search by id may use any index
/// that contains the id. If that plan were cached, it would be slow once the table has grown.
const RELAY_PLANS: &str = "SET LOCAL enable_bitmapscan = off; SET LOCAL plan_cache_mode = force_custom_plan";

/// Makes the server plan a query once. Without sorts, only the index with the query's order is left to choose, whatever
/// the statistics say at that time.
const KEPT_PLANS: &str = "SET LOCAL enable_sort = off; SET LOCAL plan_cache_mode = force_generic_plan";

const IS_ON_LINUX: &str = "version() LIKE '%linux%'";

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
    /// The script that begins a transaction with only consign's own statements.
    begin: String,
    /// The same for a transaction that must not write.
    pub(super) begin_read: String,
    /// The same for claims and settles, on Linux.
    relay_scripts: RelayScripts,
    /// Those scripts for other servers, and until the first connection has shown the server's system.
    portable_relay_scripts: RelayScripts,
    is_on_linux: Arc<OnceLock<bool>>,
    /// The script that begins a transaction with a handler, whose statements keep the usual query plans.
    begin_handler: String,
    /// The settings that precede a query outside a transaction, in the same message.
    pub(super) before_poll: String,
    /// Whether a COMMIT has timed out, so that its session may still exist on the server.
    abandoned_commit: Arc<AtomicBool>,
}

/// The scripts that begin the transactions of a relay.
#[derive(Clone)]
struct RelayScripts {
    with_new_plans: String,
    with_kept_plans: String,
}

impl RelayScripts {
    fn new(begin: &str, send_limit: &str) -> Self {
        Self {
            with_new_plans: format!("{begin}; {RELAY_PLANS}; {send_limit}"),
            with_kept_plans: format!("{begin}; {KEPT_PLANS}; {send_limit}"),
        }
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
        let common =
            settings.iter().fold(format!("{NO_JIT}; {TIMEOUTS}"), |all, one| all + "; SET LOCAL " + one);
        let base = format!("{BEGIN}; {common}");
        let begin = format!("{base}; {NO_SCANS}; {}", idle_limit(unit_timeout));
        let password = options.password.clone();
        let sessions = Sessions {
            relay_scripts: RelayScripts::new(&begin, &send_limit(unit_timeout)),
            portable_relay_scripts: RelayScripts::new(&begin, &send_limit_if_on_linux(unit_timeout)),
            is_on_linux: Arc::default(),
            begin_read: format!("{begin}; {READ_ONLY}"),
            begin_handler: base,
            before_poll: format!("{POLL_ISOLATION}; {common}; {NO_SCANS}"),
            begin,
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

/// Returns the setting that ends a transaction whose client is silent, which releases its locks.
fn idle_limit(limit: Duration) -> String {
    format!("SET LOCAL idle_in_transaction_session_timeout = {}", limit_millis(limit))
}

/// Like [`idle_limit`], for a client that stops reading a large result. Its session is not idle, and a statement
/// timeout does not interrupt a blocked write (`ProcessClientWriteInterrupt` in postgres.c).
fn send_limit(limit: Duration) -> String {
    format!("SET LOCAL tcp_user_timeout = {}", limit_millis(limit))
}

/// Servers on other systems lack the socket option of [`send_limit`], and would log that in each transaction. This
/// query costs the server more than all other statements of its script together.
fn send_limit_if_on_linux(limit: Duration) -> String {
    format!("SELECT set_config('tcp_user_timeout', '{}', TRUE) WHERE {IS_ON_LINUX}", limit_millis(limit))
}

fn limit_millis(limit: Duration) -> u128 {
    limit.as_millis().clamp(1000, i32::MAX as u128)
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
        Session::new(Link { connection, sessions: self, reading, is_poll: false })
    }

    fn session_for<'c>(&'c self, connection: &'c mut PgConnection, purpose: Option<Purpose>) -> Session<'c> {
        let is_poll = self.begin(purpose).is_none();
        Session::new(Link { connection, sessions: self, reading: purpose.is_none(), is_poll })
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

    /// Returns the script that begins a transaction, if the work needs one. Read-only work has no `purpose`.
    fn begin(&self, purpose: Option<Purpose>) -> Option<&str> {
        let is_on_linux = self.is_on_linux.get() == Some(&true);
        let relay = if is_on_linux { &self.relay_scripts } else { &self.portable_relay_scripts };
        match purpose {
            Some(Purpose::Autocommit) => None,
            Some(Purpose::Claim | Purpose::Settle) => Some(&relay.with_new_plans),
            Some(Purpose::OrderedRead) => Some(&relay.with_kept_plans),
            Some(Purpose::General) => Some(&self.begin),
            None => Some(&self.begin_read),
        }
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

    fn read(&self, work: ErasedWork) -> BoxFuture<'_, Result<(), StoreError>> {
        self.pools.read(work).boxed()
    }

    fn begin(&self) -> BoxFuture<'_, Result<(Live, bool), StoreError>> {
        // The savepoint disappears if the handler ends the transaction. The `true` below says that it is set.
        let script = format!("{}; SAVEPOINT consign_unit", self.pools.server().begin_handler);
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
        sessions.begin_handler = format!("{}; {}", sessions.begin_handler, idle_limit(silent_max));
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
