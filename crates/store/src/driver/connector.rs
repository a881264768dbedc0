//! Opens the connections to a PostgreSQL or MySQL server, and decides whether an existing one is still usable.
//!
//! Each new connection uses what is current: the password, the certificate files, and the addresses of the host name.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use consign_socket::addresses::{Failed, first_working, next_login_after};
use consign_socket::password::Password;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sqlx::{ConnectOptions, Connection};
use tokio::net::lookup_host;
use tokio::time::timeout;

use crate::driver::server::{Server, ServerAddress, SqlxConnection};

/// Time limit for a ROLLBACK, the COMMIT of a read, or a ping, after which the connection is closed.
pub(super) const CLEANUP_LIMIT: Duration = Duration::from_secs(5);

/// A connection that has been idle for this long is pinged before use.
const IDLE_CHECK_AFTER: Duration = Duration::from_secs(1);

/// A connection that has been idle for this long is closed.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(10);

pub(super) struct Connector<S: Server> {
    pub(super) server: S,
    /// The configured options. They may be outdated, so connect with [`Self::current_address`].
    pub(super) address: ServerAddress<S>,
    /// Overrides the password in `address`. It may come from a file that changes while consign runs.
    password: Option<Password>,
    pub(super) connect_timeout: Duration,
    /// When an error last indicated a failover. Connections opened before then are *retired*: they are closed
    /// instead of reused, because the old primary answers pings but rejects every write
    /// (`brettwooldridge/HikariCP#1971`).
    retired_at: Arc<Mutex<Option<Instant>>>,
}

impl<S: Server> Connector<S> {
    pub(super) fn new(
        server: S,
        address: ServerAddress<S>,
        password: Option<Password>,
        connect_timeout: Duration,
    ) -> Arc<Self> {
        Arc::new(Self { server, address, password, connect_timeout, retired_at: Arc::default() })
    }

    /// Returns a connector to the same database, with the settings of `server`.
    pub(super) fn with_server(&self, server: S) -> Arc<Self> {
        Arc::new(Self {
            server,
            address: self.address.clone(),
            password: self.password.clone(),
            connect_timeout: self.connect_timeout,
            retired_at: Arc::clone(&self.retired_at),
        })
    }

    /// Returns the options with the password and the certificates that are valid now. `ip` selects one address of the
    /// host name.
    pub(super) fn current_address(&self, ip: Option<IpAddr>) -> ServerAddress<S> {
        let mut address = S::without_cached_certificates(self.address.clone());
        if let Some(password) = &self.password {
            address = S::with_password(address, &password.current());
        }
        match ip {
            Some(ip) => S::with_ip(address, ip),
            None => address,
        }
    }

    pub(super) fn connect(&self, manual_commit: bool) -> BoxFuture<'_, sqlx::Result<SqlxConnection<S>>> {
        async move {
            let mut connection = self.try_addresses(|ip| self.log_in(ip)).await?;
            self.server.prepare(&mut connection, manual_commit).await?;
            Ok(connection)
        }
        .boxed()
    }

    /// Opens and closes a connection. Returns the address that worked, if the host name has several.
    pub(super) async fn probe(&self) -> sqlx::Result<Option<IpAddr>> {
        let attempt = |ip| async move { Ok((ip, self.log_in(ip).await?)) }.boxed();
        let (ip, connection) = self.try_addresses(attempt).await?;
        close(connection).await;
        Ok(ip)
    }

    fn log_in(&self, ip: Option<IpAddr>) -> BoxFuture<'_, sqlx::Result<SqlxConnection<S>>> {
        async move { self.current_address(ip).connect().await }.boxed()
    }

    /// Runs `attempt` for the addresses of the host name until one works, or once with `None` if there is no choice.
    /// sqlx itself moves on only after a failed TCP connection, which can take minutes.
    pub(super) async fn try_addresses<T, F: Future<Output = sqlx::Result<T>>>(
        &self,
        attempt: impl Fn(Option<IpAddr>) -> F,
    ) -> sqlx::Result<T> {
        let addresses: Vec<_> = match S::host_to_resolve(&self.address) {
            Some(host) => lookup_host((host.trim_matches(['[', ']']).to_owned(), 0)).await?.collect(),
            None => Vec::new(),
        };
        if addresses.len() < 2 {
            return attempt(None).await;
        }

        let delay = next_login_after(self.connect_timeout, addresses.len());
        let trying = first_working(addresses, delay, |address| {
            let attempt = attempt(Some(address.ip()));
            async move { attempt.await.map_err(Self::classify) }
        });
        trying.await.map_err(|error| error.expect("the host has addresses"))
    }

    fn classify(error: sqlx::Error) -> Failed<sqlx::Error> {
        match &error {
            // An error of rustls is an I/O error too, but has no number from the operating system.
            sqlx::Error::Io(io) if io.raw_os_error().is_some() => Failed::Connection(error),
            _ if Self::is_rejected_login(&error) => Failed::Login(error),
            _ => Failed::Handshake(error),
        }
    }

    /// Returns whether a working server has rejected the login, so that no other address should be tried.
    pub(super) fn is_rejected_login(error: &sqlx::Error) -> bool {
        S::is_full(error) || is_invalid_authorization(error)
    }

    /// Returns whether the error of a login can mean that the server is full. Poolers and proxies each have their own
    /// error for that, such as Supavisor's XX000, so every response counts that does not reject the credentials.
    pub(super) fn may_be_full(error: &sqlx::Error) -> bool {
        S::is_full(error) || error.as_database_error().is_some() && !is_invalid_authorization(error)
    }

    pub(super) fn retire_connections(&self) {
        *self.retired_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// Returns whether a connection of this age was opened after the connections were last retired.
    pub(super) fn is_current(&self, age: Duration) -> bool {
        self.retired_at.lock().unwrap_or_else(PoisonError::into_inner).is_none_or(|at| age < at.elapsed())
    }

    /// Pings the connection unless it was used very recently. An idle connection may have been closed by the
    /// server or dropped silently by a firewall.
    pub(super) async fn is_alive(connection: &mut SqlxConnection<S>, idle: Duration) -> bool {
        idle < IDLE_CHECK_AFTER || matches!(timeout(CLEANUP_LIMIT, connection.ping()).await, Ok(Ok(())))
    }

    pub(super) async fn run(&self, connection: &mut SqlxConnection<S>, script: &str) -> sqlx::Result<()> {
        self.server.session(connection, false).run(script).await
    }
}

/// SQLSTATE class 28 is "invalid authorization".
fn is_invalid_authorization(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(sqlx::error::DatabaseError::code);
    code.is_some_and(|code| code.starts_with("28"))
}

/// Closes a connection gracefully. Errors are ignored, because the server ends the session in any case.
pub(super) async fn close(connection: impl Connection) {
    let _ = timeout(CLEANUP_LIMIT, connection.close()).await;
}
