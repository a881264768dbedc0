//! A small connection pool for the most frequent transactions: polls, claims and settles.
//!
//! sqlx's pool pings the server whenever a connection is returned. This pool takes a connection back only
//! after its transaction has ended and closes all others, so it needs no ping. Its connections belong to a
//! [`Login`], which other pools may share.

use std::sync::Arc;
use std::time::{Duration, Instant};

use sqlx::Connection;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::driver::server::{CLEANUP_LIMIT, Connector, Link, Server};
use crate::driver::server_pool::{Idle, Login, Slot, Supply};

/// Maximum number of connections in the pool of polls, of claims or of settles.
pub(super) const CONNECTIONS: u32 = 3;

/// Connections are replaced at this age, so that DNS and load balancer changes take effect.
const AGE_MAX: Duration = Duration::from_mins(30);

/// The pool for one purpose.
pub(super) struct FastPool<S: Server> {
    connector: Arc<Connector<S>>,
    /// Whether all work on these connections ends with a COMMIT or ROLLBACK, if the driver prepares them for that.
    transacts: bool,
    connections: u32,
    permits: Arc<Semaphore>,
    pub(super) login: Arc<Login<S>>,
}

/// A borrowed connection. Dropping it closes the socket, and the server then rolls back.
pub(super) struct Borrowed<S: Server> {
    pub(super) connection: Link<S>,
    transacts: bool,
    opened: Instant,
    slot: Slot<S>,
    /// Released when the connection is returned or dropped.
    _permit: OwnedSemaphorePermit,
}

impl<S: Server> FastPool<S> {
    pub(super) fn new(
        connector: Arc<Connector<S>>,
        transacts: bool,
        connections: u32,
        login: Arc<Login<S>>,
    ) -> Self {
        let permits = Arc::new(Semaphore::new(connections as usize));
        let transacts = transacts && connector.server.set_transacts(true).is_some();
        Self { connector, transacts, connections, permits, login }
    }

    pub(super) async fn acquire(&self) -> Result<Borrowed<S>, sqlx::Error> {
        timeout(self.connector.connect_timeout, self.reuse_or_connect())
            .await
            .unwrap_or(Err(sqlx::Error::PoolTimedOut))
    }

    async fn reuse_or_connect(&self) -> Result<Borrowed<S>, sqlx::Error> {
        let permit = Arc::clone(&self.permits).acquire_owned().await.map_err(|_| sqlx::Error::PoolClosed)?;
        let (slot, supply) = self.login.take_slot(self.transacts).await;
        let reused = match supply {
            Supply::Reuse(idle) => self.check(idle).await,
            Supply::Replace(idle) => {
                close(idle.connection).await;
                None
            }
            Supply::Open => None,
        };
        let (opened, connection) = match reused {
            Some(reused) => reused,
            None => (Instant::now(), self.connector.connect(self.transacts).await?),
        };
        Ok(Borrowed { connection, transacts: self.transacts, opened, slot, _permit: permit })
    }

    /// Waits until all borrowed connections are returned or dropped, then closes the pool.
    pub(super) async fn close(&self) {
        // An error means that the pool is already closed.
        let Ok(_all) = self.permits.acquire_many(self.connections).await else { return };
        self.permits.close();
        for idle in self.login.take_idle() {
            close(idle.connection).await;
        }
    }

    /// Returns the connection and when it was opened, unless it is too old, predates a failover, or fails a ping.
    async fn check(&self, idle: Idle<S>) -> Option<(Instant, Link<S>)> {
        let Idle { mut connection, transacts, opened, since } = idle;
        let age = opened.elapsed();
        if age > AGE_MAX || !self.connector.is_current(age) {
            close(connection).await;
            return None;
        }
        let script = self.connector.server.set_transacts(self.transacts);
        let is_usable = match script.filter(|_| transacts != self.transacts) {
            Some(script) => self.connector.run(&mut connection, script).await.is_ok(),
            None => Connector::<S>::is_alive(&mut connection, since.elapsed()).await,
        };
        is_usable.then_some((opened, connection))
    }
}

/// Closes a connection gracefully. Errors are ignored, because the server ends the session in any case.
async fn close(connection: impl Connection) {
    let _ = timeout(CLEANUP_LIMIT, connection.close()).await;
}

impl<S: Server> Borrowed<S> {
    /// Returns the connection to the pool. Its transaction must have ended.
    pub(super) fn give_back(self) {
        let Self { connection, transacts, opened, slot, _permit } = self;
        slot.give_back(Idle { connection, transacts, opened, since: Instant::now() });
    }
}
