//! A small connection pool for the most frequent transactions: polls, claims and settles.
//!
//! sqlx's pool pings the server whenever a connection is returned. This pool takes a connection back only
//! after its transaction has ended and closes all others, so it needs no ping.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use sqlx::Connection;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::driver::server::{CLEANUP_LIMIT, Connector, Link, Server};

/// Maximum number of connections in one pool.
const CONNECTIONS: u32 = 3;

/// Connections are replaced at this age, so that DNS and load balancer changes take effect.
const AGE_MAX: Duration = Duration::from_mins(30);

/// The pool for one purpose.
pub(super) struct FastPool<S: Server> {
    connector: Arc<Connector<S>>,
    /// Whether all work on these connections ends with a COMMIT or ROLLBACK.
    transacts: bool,
    permits: Arc<Semaphore>,
    /// Idle connections. The most recently used one is reused first.
    idle: Mutex<Vec<Idle<S>>>,
}

struct Idle<S: Server> {
    connection: Link<S>,
    opened: Instant,
    /// When the connection was last returned to the pool.
    since: Instant,
}

/// A borrowed connection. Dropping it closes the socket, and the server then rolls back.
pub(super) struct Borrowed<S: Server> {
    pub(super) connection: Link<S>,
    opened: Instant,
    pool: Arc<FastPool<S>>,
    /// Released when the connection is returned or dropped.
    _permit: OwnedSemaphorePermit,
}

impl<S: Server> FastPool<S> {
    pub(super) fn new(connector: Arc<Connector<S>>, transacts: bool) -> Self {
        let permits = Arc::new(Semaphore::new(CONNECTIONS as usize));
        Self { connector, transacts, permits, idle: Mutex::default() }
    }

    pub(super) async fn acquire(self: &Arc<Self>) -> Result<Borrowed<S>, sqlx::Error> {
        timeout(self.connector.connect_timeout, self.reuse_or_connect())
            .await
            .unwrap_or(Err(sqlx::Error::PoolTimedOut))
    }

    async fn reuse_or_connect(self: &Arc<Self>) -> Result<Borrowed<S>, sqlx::Error> {
        let permit = Arc::clone(&self.permits).acquire_owned().await.map_err(|_| sqlx::Error::PoolClosed)?;
        while let Some(idle) = self.pop() {
            let opened = idle.opened;
            if let Some(connection) = self.check(idle).await {
                return Ok(Borrowed { connection, opened, pool: Arc::clone(self), _permit: permit });
            }
        }
        let opened = Instant::now();
        let connection = self.connector.connect(self.transacts).await?;
        Ok(Borrowed { connection, opened, pool: Arc::clone(self), _permit: permit })
    }

    /// Waits until all borrowed connections are returned or dropped, then closes the pool.
    pub(super) async fn close(&self) {
        // An error means that the pool is already closed.
        let Ok(_all) = self.permits.acquire_many(CONNECTIONS).await else { return };
        self.permits.close();
        while let Some(idle) = self.pop() {
            close(idle.connection).await;
        }
    }

    /// Returns the connection unless it is too old, predates a failover, or fails a ping.
    async fn check(&self, idle: Idle<S>) -> Option<Link<S>> {
        let Idle { mut connection, opened, since } = idle;
        let age = opened.elapsed();
        if age > AGE_MAX || !self.connector.is_current(age) {
            close(connection).await;
            return None;
        }
        Connector::<S>::is_alive(&mut connection, since.elapsed()).await.then_some(connection)
    }

    fn pop(&self) -> Option<Idle<S>> {
        self.idle().pop()
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Idle<S>>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Closes a connection gracefully. Errors are ignored, because the server ends the session in any case.
async fn close(connection: impl Connection) {
    let _ = timeout(CLEANUP_LIMIT, connection.close()).await;
}

impl<S: Server> Borrowed<S> {
    /// Returns the connection to the pool. Its transaction must have ended.
    pub(super) fn give_back(self) {
        let Self { connection, opened, pool, _permit } = self;
        pool.idle().push(Idle { connection, opened, since: Instant::now() });
    }
}
