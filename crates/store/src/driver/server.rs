//! Connection pools and cancel-safe transactions, shared by the PostgreSQL and MySQL drivers.
//!
//! - [`Server`] is what each driver implements: how to set up a connection, begin and commit.
//! - [`Pools`] runs a piece of [`ErasedWork`] on a pooled connection, with a time limit. Each [`Purpose`] has a
//!   [`FastPool`] with its own permits, and all of them share the idle connections of one [`ServerLogin`].
//! - The transactions of handlers ([`Pools::begin`]) have their own connections, in a [`HandlerPool`].
//!
//! A connection must never return to a pool with its transaction open. So callers run transactions in tasks
//! that are never aborted, and the connection of a transaction that times out is closed.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use consign_core::ports::{CommitError, StoreError};
use consign_socket::lookup;
use futures_util::future::BoxFuture;
use sqlx::{AssertSqlSafe, Connection, SqlSafeStr, Transaction};
use tokio::time::timeout;

use crate::driver::connector::{CLEANUP_LIMIT, Connector};
use crate::driver::database::{Purpose, Reading};
use crate::driver::failure::store_error;
use crate::driver::fast_pool::{Borrowed, FastPool};
use crate::driver::handler_pool::HandlerPool;
use crate::driver::server_pool::ServerLogin;
use crate::driver::session::{Session, SqlxTransaction};
use crate::driver::unit::{ErasedWork, UnitError};
use crate::driver::{SqlxBackend, encryption};

/// The most connections that polls, claims or settles each use at a time.
const RELAY_PERMITS: u32 = 3;

/// The sqlx connection type of a server, such as `PgConnection`.
pub(super) type SqlxConnection<S> = <<S as Server>::Sqlx as sqlx::Database>::Connection;

/// The sqlx connect options of a server: host, port, credentials and TLS settings.
pub(super) type ServerAddress<S> = <SqlxConnection<S> as Connection>::Options;

/// Whether a connection's server session can keep settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ownership {
    /// The session serves only this connection, and has run [`Server::session_script`].
    Own,
    /// A pooler may give the session to other clients between two transactions, or the driver does not ask.
    Unknown,
}

/// The differences between database servers that matter to the pools.
pub(super) trait Server: Send + Sync + 'static {
    type Sqlx: sqlx::Database;

    /// The script that commits. It must fail if the server rolls back instead.
    const COMMIT: &str;

    /// Returns `address` with another password.
    fn with_password(address: ServerAddress<Self>, password: &str) -> ServerAddress<Self>;

    /// Returns `address` without the TLS settings that sqlx has loaded for it, and that its clones share.
    fn without_cached_certificates(address: ServerAddress<Self>) -> ServerAddress<Self>;

    /// Returns the host, unless `address` names a Unix socket, or already separates the host from its TLS name.
    fn host_to_resolve(address: &ServerAddress<Self>) -> Option<&str>;

    /// Returns options that connect to `ip`. TLS keeps its mode, and still verifies the host name.
    fn with_ip(address: ServerAddress<Self>, ip: IpAddr) -> ServerAddress<Self>;

    /// Returns whether a login failed because the server, the database or the role has too many connections.
    fn is_full(error: &sqlx::Error) -> bool;

    /// Wraps a connection for running statements. `reading` means that the work only reads ([`Pools::read`]).
    fn session<'c>(&'c self, connection: &'c mut SqlxConnection<Self>, reading: bool) -> Session<'c>;

    /// Like [`Self::session`], for work that [`Self::begin`] has prepared for `purpose`, or that needs no such script.
    fn session_for<'c>(
        &'c self,
        connection: &'c mut SqlxConnection<Self>,
        purpose: Option<Purpose>,
        _ownership: Ownership,
        _has_begun: bool,
    ) -> Session<'c> {
        self.session(connection, purpose.is_none())
    }

    /// Finds out whether a new connection has its server session to itself.
    fn ownership<'c>(&'c self, _: &'c mut SqlxConnection<Self>) -> BoxFuture<'c, sqlx::Result<Ownership>> {
        Box::pin(async { Ok(Ownership::Unknown) })
    }

    /// Returns the script that replaces all settings of an own session, for claims and settles or for other work.
    fn session_script(&self, _for_relay: bool) -> Option<&str> {
        None
    }

    /// Configures a new connection. `manual_commit` promises that all work on it ends with COMMIT or ROLLBACK, as
    /// claims and settles do. A driver may then turn autocommit off and skip BEGIN.
    fn prepare<'c>(
        &'c self,
        connection: &'c mut SqlxConnection<Self>,
        manual_commit: bool,
    ) -> BoxFuture<'c, sqlx::Result<()>>;

    /// Returns the script that switches a connection to or from the `manual_commit` mode of [`Self::prepare`], so
    /// that another pool can reuse it. Returns `None` if the driver treats both modes alike.
    fn commit_mode_script(&self, _manual_commit: bool) -> Option<&str> {
        None
    }

    /// Returns the script that begins a transaction, or `None` if no script is needed. `purpose` is `None`
    /// for read-only work.
    fn begin(&self, purpose: Option<Purpose>, ownership: Ownership) -> Option<&str>;

    /// Returns the script that resets a connection before it returns to the handlers' pool, if one is needed.
    fn reset(&self) -> Option<&'static str>;

    /// Returns how long a connection may be idle in the handlers' pool, if the server requires a limit.
    fn idle_max(&self) -> Option<Duration> {
        None
    }

    /// Returns whether `error` shows that all open connections must be replaced, as after a failover.
    fn retires_connections(error: &sqlx::Error) -> bool;

    /// Called when a COMMIT has timed out, and its connection is closed.
    fn record_abandoned_commit(&self) {}

    /// Returns whether a failed COMMIT proves that nothing was committed.
    fn is_rolled_back(error: &sqlx::Error) -> bool;
}

/// The pools for one server. Each [`Purpose`] has its own permits, so that none can starve another.
pub(super) struct Pools<S: Server> {
    pub(super) connector: Arc<Connector<S>>,
    polls: Arc<FastPool<S>>,
    claims: Arc<FastPool<S>>,
    settles: Arc<FastPool<S>>,
    general: Arc<FastPool<S>>,
    pub(super) handlers: Arc<HandlerPool<S>>,
    /// Time limit for the statements of one transaction, and separately for its COMMIT.
    pub(super) unit_timeout: Duration,
}

impl<S: Server> Pools<S> {
    /// `connections` limits the general work, and separately the handlers.
    pub(super) fn new(
        connector: Arc<Connector<S>>,
        login: &Arc<ServerLogin<S>>,
        connections: u32,
        unit_timeout: Duration,
    ) -> Self {
        let pool = |is_for_relay, permits| {
            Arc::new(FastPool::new(Arc::clone(&connector), is_for_relay, permits, Arc::clone(login)))
        };
        // Claims and settles have their own session settings, with which a poll could not always commit by itself.
        let polls = pool(false, RELAY_PERMITS);
        let claims = pool(true, RELAY_PERMITS);
        let settles = pool(true, RELAY_PERMITS);
        let general = pool(false, connections.max(1));

        let handlers = HandlerPool::new(&connector, connections, &general);
        Self { connector, polls, claims, settles, general, handlers, unit_timeout }
    }

    /// Returns the same pools, except for a new one for handlers, with the settings of `server`.
    pub(super) fn with_handlers(&self, server: S, connections: u32) -> Self {
        let connector = self.connector.with_server(server);
        let [polls, claims, settles, general] =
            [&self.polls, &self.claims, &self.settles, &self.general].map(Arc::clone);
        let handlers = HandlerPool::new(&connector, connections, &general);
        Self { connector, polls, claims, settles, general, handlers, ..*self }
    }

    /// Returns pools with their own permits, which share the idle connections of these.
    pub(super) fn with_own_permits(&self, connections: u32) -> Self {
        Self::new(Arc::clone(&self.connector), self.login(), connections, self.unit_timeout)
    }

    /// Returns new pools of the same sizes, with the settings of `server`. They get their connections through
    /// `login`, which enforces the server's bound.
    pub(super) fn within_bound(&self, server: S, login: &Arc<ServerLogin<S>>) -> Self {
        Self::new(self.connector.with_server(server), login, self.general.connections_max, self.unit_timeout)
    }

    pub(super) fn login(&self) -> &Arc<ServerLogin<S>> {
        &self.general.login
    }

    pub(super) fn server(&self) -> &S {
        &self.connector.server
    }

    pub(super) async fn close(&self) {
        self.polls.close().await;
        self.claims.close().await;
        self.settles.close().await;
        self.general.close().await;
        self.handlers.pool().close().await;
    }

    /// Opens a connection that belongs to no pool, for example for a migration.
    pub(super) async fn open_dedicated(&self) -> Result<SqlxConnection<S>, StoreError> {
        let limit = self.connector.connect_timeout;
        match timeout(limit, self.connector.connect(false)).await {
            Ok(result) => result.map_err(|error| self.connect_error(&error)),
            Err(_) => Err(StoreError::Unavailable(format!("cannot connect to the server within {limit:?}"))),
        }
    }

    /// Retires all open connections if `error` indicates a failover.
    pub(super) fn retire_connections_on(&self, error: &sqlx::Error) {
        if S::retires_connections(error) {
            self.connector.retire_connections();
        }
    }

    /// Classifies an error from connecting or from BEGIN. No row was sent yet, so it cannot be a data error.
    fn connect_error(&self, error: &sqlx::Error) -> StoreError {
        self.retire_connections_on(error);
        encryption::with_tls_advice(match store_error(error) {
            StoreError::Data(text) => StoreError::Unavailable(text),
            other => other,
        })
    }

    /// Decides whether a failed COMMIT was certainly rolled back, or has an unknown result.
    pub(super) fn classify_commit(&self, error: &sqlx::Error) -> CommitError {
        self.retire_connections_on(error);
        if S::is_rolled_back(error) {
            CommitError::RolledBack(store_error(error))
        } else {
            CommitError::Unknown(StoreError::CommitUnknown(error.to_string()))
        }
    }

    /// Begins a handler's transaction with `script`. The caller must commit it or roll it back.
    pub(super) async fn begin<D: SqlxBackend<Sqlx = S::Sqlx>>(
        &self,
        database: D,
        script: &str,
    ) -> Result<SqlxTransaction<D>, StoreError> {
        let beginning = async {
            let (connection, permit) = self.handlers.acquire().await?;
            // Unlike the connection's `begin_with`, this gives the connection to the transaction, as the pool's does.
            let transaction =
                Transaction::begin(connection, Some(AssertSqlSafe(script).into_sql_str())).await?;
            sqlx::Result::Ok(SqlxTransaction { database, transaction, permit: Some(permit) })
        };
        match timeout(self.unit_timeout, beginning).await {
            Ok(begun) => begun.map_err(|error| self.connect_error(&error)),
            Err(_) => Err(StoreError::Unavailable("the server did not respond to BEGIN".into())),
        }
    }

    /// Runs read-only `work` on the general pool. If the driver began a transaction for it, commits that, because
    /// monitoring tools treat rollbacks as failures. The result is valid even if the COMMIT fails.
    pub(super) async fn read(&self, reading: Reading, work: ErasedWork) -> Result<(), StoreError> {
        let (connection, has_begun) = self.begin_and_run(None, reading == Reading::Plain, work).await?;
        if has_begun {
            self.end_transaction(connection, "COMMIT").await;
        } else {
            connection.give_back();
        }
        Ok(())
    }

    /// Runs `work` on the pool for `purpose`, and commits. A COMMIT that times out has an unknown result.
    pub(super) async fn transact(&self, purpose: Purpose, work: ErasedWork) -> Result<(), StoreError> {
        let is_one_statement = purpose == Purpose::OneStatement;
        let (mut connection, has_begun) = self.begin_and_run(Some(purpose), is_one_statement, work).await?;
        let has_committed = purpose == Purpose::Autocommit && !has_begun
            || is_one_statement && connection.ownership() == Ownership::Own;
        if has_committed {
            connection.give_back();
            return Ok(());
        }
        match timeout(self.unit_timeout, self.connector.run(connection.inner(), S::COMMIT)).await {
            Ok(Ok(())) => {
                connection.give_back();
                Ok(())
            }
            Ok(Err(error)) => {
                self.end_transaction(connection, "ROLLBACK").await;
                let (CommitError::RolledBack(error) | CommitError::Unknown(error)) =
                    self.classify_commit(&error);
                Err(error)
            }
            Err(_) => {
                self.server().record_abandoned_commit();
                let limit = self.unit_timeout;
                Err(StoreError::CommitUnknown(format!("the server did not respond within {limit:?}")))
            }
        }
    }

    /// Acquires a connection, begins a transaction and runs `work`. On success, returns the connection with
    /// its transaction still open, and whether a script has begun that. Rolls back after an error, and closes the
    /// connection after a timeout.
    async fn begin_and_run(
        &self,
        purpose: Option<Purpose>,
        may_autocommit: bool,
        work: ErasedWork,
    ) -> Result<(Borrowed<S>, bool), StoreError> {
        let pool = match purpose {
            Some(Purpose::Autocommit) => &self.polls,
            Some(Purpose::Claim | Purpose::OrderedRead | Purpose::OneStatement) => &self.claims,
            Some(Purpose::Settle) => &self.settles,
            Some(Purpose::General) | None => {
                // The application may use a clone of the handlers' pool, although no handler runs.
                self.handlers.refresh_options();
                &self.general
            }
        };

        let mut connection = pool.acquire().await.map_err(|error| self.connect_error(&error))?;
        let ownership = connection.ownership();
        let commits_itself = may_autocommit && ownership == Ownership::Own;
        let begin = self.server().begin(purpose, ownership).filter(|_| !commits_itself);
        let body = async {
            if let Some(begin) = begin {
                let begun = self.connector.run(connection.inner(), begin).await;
                begun.map_err(|error| self.connect_error(&error))?;
            }
            work(&mut self.server().session_for(connection.inner(), purpose, ownership, begin.is_some()))
                .await
        };

        // An operator's command can set its own time limit. It applies only to reads, which hold no row locks.
        let lookup_timeout = lookup::command_timeout().filter(|_| purpose.is_none());
        let limit = lookup_timeout.unwrap_or(self.unit_timeout);
        match timeout(limit, body).await {
            Ok(Ok(())) => Ok((connection, begin.is_some())),
            Ok(Err(error)) => {
                if let UnitError::Sql(error) = &error {
                    self.retire_connections_on(error);
                }
                self.end_transaction(connection, "ROLLBACK").await;
                Err(error.meaning())
            }
            Err(_) => {
                // The statement may still run. A driver can end it when it prepares its next connection.
                self.login().renew_idle_early();
                if commits_itself && purpose.is_some() {
                    self.server().record_abandoned_commit();
                }
                let advice = lookup_timeout.map(|_| format!("; {}", lookup::ADVICE)).unwrap_or_default();
                Err(StoreError::Unavailable(format!(
                    "the database operation took longer than {limit:?}{advice}"
                )))
            }
        }
    }

    /// Ends a transaction that has no changes to keep. Closes the connection if `statement` fails.
    async fn end_transaction(&self, mut connection: Borrowed<S>, statement: &str) {
        if let Ok(Ok(())) = timeout(CLEANUP_LIMIT, self.connector.run(connection.inner(), statement)).await {
            connection.give_back();
        }
    }
}

/// Checks a configured time zone, which becomes part of a SET statement.
pub(super) fn check_time_zone(zone: Option<&str>) -> Result<(), StoreError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_+-:/".contains(&byte);
    match zone {
        Some(zone) if zone.is_empty() || !zone.bytes().all(is_allowed) => Err(StoreError::Data(format!(
            "time_zone {zone:?} is not a valid time zone: use a value such as '+09:00' or 'Europe/Paris'"
        ))),
        _ => Ok(()),
    }
}
