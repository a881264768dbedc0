//! A small connection pool for the most frequent transactions: claims and settles.
//!
//! sqlx's pool pings the server whenever a connection is returned. This pool takes a connection back only
//! after a successful COMMIT or ROLLBACK and closes all others, so it needs no ping.

use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use sqlx::mysql::MySqlConnectOptions;
use sqlx::{ConnectOptions, Connection, MySqlConnection, raw_sql};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::mysql::connection::{CLEANUP_LIMIT, Failover, IDLE_CHECK_AFTER, prepare_session};

/// Maximum number of connections in one pool.
const CONNECTIONS: u32 = 3;

/// Connections are replaced at this age, so that DNS and load balancer changes take effect.
const AGE_MAX: Duration = Duration::from_mins(30);

/// The pool for one purpose. Autocommit is off, so a transaction begins with its first statement.
pub(crate) struct FastPool {
    connect: Arc<MySqlConnectOptions>,
    connect_timeout: Duration,
    failover: Arc<Failover>,
    permits: Arc<Semaphore>,
    /// Idle connections. The most recently used one is reused first.
    idle: Mutex<Vec<Idle>>,
}

struct Idle {
    connection: MySqlConnection,
    opened: Instant,
    since: Instant,
}

/// A borrowed connection. Dropping it closes the socket, and the server then rolls back.
pub(crate) struct Borrowed {
    connection: MySqlConnection,
    opened: Instant,
    pool: Arc<FastPool>,
    /// Released when the connection is returned or dropped.
    _permit: OwnedSemaphorePermit,
}

impl FastPool {
    pub(crate) fn new(
        connect: Arc<MySqlConnectOptions>,
        connect_timeout: Duration,
        failover: Arc<Failover>,
    ) -> Self {
        let permits = Arc::new(Semaphore::new(CONNECTIONS as usize));
        Self { connect, connect_timeout, failover, permits, idle: Mutex::default() }
    }

    pub(crate) async fn acquire(self: &Arc<Self>) -> Result<Borrowed, sqlx::Error> {
        timeout(self.connect_timeout, self.find()).await.unwrap_or(Err(sqlx::Error::PoolTimedOut))
    }

    async fn find(self: &Arc<Self>) -> Result<Borrowed, sqlx::Error> {
        let permit = Arc::clone(&self.permits).acquire_owned().await.map_err(|_| sqlx::Error::PoolClosed)?;
        while let Some(idle) = self.pop() {
            let opened = idle.opened;
            if let Some(connection) = self.check(idle).await {
                return Ok(Borrowed { connection, opened, pool: Arc::clone(self), _permit: permit });
            }
        }
        let opened = Instant::now();
        let mut connection = self.connect.connect().await?;
        prepare_session(&mut connection).await?;
        raw_sql("SET autocommit = 0").execute(&mut connection).await?;
        Ok(Borrowed { connection, opened, pool: Arc::clone(self), _permit: permit })
    }

    pub(crate) async fn close(&self) {
        // An error means that the pool is already closed.
        let Ok(_all) = self.permits.acquire_many(CONNECTIONS).await else { return };
        self.permits.close();
        while let Some(idle) = self.pop() {
            close(idle.connection).await;
        }
    }

    /// Returns the connection unless it is too old, predates a failover, or fails a ping.
    async fn check(&self, idle: Idle) -> Option<MySqlConnection> {
        let Idle { mut connection, opened, since } = idle;
        let age = opened.elapsed();
        if age > AGE_MAX || !self.failover.admits(age) {
            close(connection).await;
            return None;
        }
        if since.elapsed() < IDLE_CHECK_AFTER {
            return Some(connection);
        }
        // An idle connection may have been closed by the server or dropped silently by a firewall.
        let alive = matches!(timeout(CLEANUP_LIMIT, connection.ping()).await, Ok(Ok(())));
        alive.then_some(connection)
    }

    fn pop(&self) -> Option<Idle> {
        self.idle().pop()
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Idle>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Closes a connection gracefully. Errors are ignored, because the server ends the session in any case.
async fn close(connection: MySqlConnection) {
    let _ = timeout(CLEANUP_LIMIT, connection.close()).await;
}

impl Borrowed {
    /// Returns the connection to the pool. Its transaction must have ended.
    pub(crate) fn give_back(self) {
        let Self { connection, opened, pool, _permit } = self;
        pool.idle().push(Idle { connection, opened, since: Instant::now() });
    }
}

impl Deref for Borrowed {
    type Target = MySqlConnection;

    fn deref(&self) -> &MySqlConnection {
        &self.connection
    }
}

impl DerefMut for Borrowed {
    fn deref_mut(&mut self) -> &mut MySqlConnection {
        &mut self.connection
    }
}
