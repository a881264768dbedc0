//! The connections of handlers' transactions. They are in a sqlx pool, because handlers need sqlx's types, and they are
//! never used for consign's own work, because a handler may block or change its session.
//!
//! sqlx's pool connects by itself. It waits for a silent address, and retries a full PostgreSQL server until its timeout
//! even if an open connection becomes free. So if it is slow or fails, a *probe* connection finds the reason.
//!
//! If the server is full, handlers take turns on their open connections. consign's own work keeps [`OWN_SHARE`] of the
//! process's connections, and the handlers get the others, but at least one.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use consign_socket::internal::addresses::AGE_MAX;
use futures_util::FutureExt;
use sqlx::Pool;
use sqlx::pool::{PoolConnection, PoolOptions};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use crate::driver::connector::{CLEANUP_LIMIT, Connector, IDLE_MAX, close};
use crate::driver::fast_pool::FastPool;
use crate::driver::server::Server;
use crate::driver::server_pool::{FULL_PAUSE, GROWTH_PAUSE};

/// With two connections, one slow query does not hold up the lease and the settles.
const OWN_SHARE: usize = 2;

const PROBE_AFTER: Duration = Duration::from_secs(1);

/// sqlx does not announce that a connection has become idle, so the first waiting handler checks at this interval.
const IDLE_POLL: Duration = Duration::from_millis(2);

pub(super) struct HandlerPool<S: Server> {
    connector: Arc<Connector<S>>,
    pool: Pool<S::Sqlx>,
    /// Handlers queue here instead of in `pool`, so that a busy pool causes no probes.
    permits: Arc<Semaphore>,
    /// The pool through which consign's own work gives up a connection.
    own: Arc<FastPool<S>>,
    no_growth_until: Mutex<Instant>,
    /// Keeps the order of the handlers that wait for an open connection.
    queue: tokio::sync::Mutex<()>,
}

impl<S: Server> HandlerPool<S> {
    pub(super) fn new(connector: &Arc<Connector<S>>, connections: u32, own: &Arc<FastPool<S>>) -> Self {
        let connections = connections.max(1);
        Self {
            connector: Arc::clone(connector),
            pool: build_pool(connector, connections),
            permits: Arc::new(Semaphore::new(connections as usize)),
            own: Arc::clone(own),
            no_growth_until: Mutex::new(Instant::now()),
            queue: tokio::sync::Mutex::default(),
        }
    }

    pub(super) fn pool(&self) -> &Pool<S::Sqlx> {
        self.refresh_options();
        &self.pool
    }

    /// Passes on the current password and certificates, because sqlx has no hook before it connects.
    pub(super) fn refresh_options(&self) {
        self.pool.set_connect_options(self.connector.current_address(None));
    }

    /// Returns a connection, and a permit to keep for as long as the connection.
    pub(super) async fn acquire(&self) -> sqlx::Result<(PoolConnection<S::Sqlx>, OwnedSemaphorePermit)> {
        let mut timeout_error = sqlx::Error::PoolTimedOut;
        let acquiring = async {
            let permit =
                Arc::clone(&self.permits).acquire_owned().await.expect("the semaphore is never closed");
            loop {
                let _turn = self.wait_for_open_connection().await;
                match self.reuse_or_connect().await {
                    Ok(connection)
                        if self.own.login.claim_shortfall(OWN_SHARE.min(self.pool.size() as usize)) =>
                    {
                        self.pause_growth();
                        close(connection.detach()).await;
                    }
                    Ok(connection) => return Ok((connection, permit)),
                    Err(error) if S::is_full(&error) => {
                        timeout_error = error;
                        let own_share = if self.pool.size() == 0 { 1 } else { OWN_SHARE };
                        if self.own.close_one_beyond(own_share).await {
                            *self.no_growth_until() = Instant::now();
                        } else {
                            self.pause_growth();
                        }
                    }
                    Err(error) => return Err(error),
                }
            }
        };

        let acquired = timeout(self.connector.connect_timeout, acquiring.boxed()).await;
        acquired.unwrap_or(Err(timeout_error))
    }

    fn no_growth_until(&self) -> std::sync::MutexGuard<'_, Instant> {
        self.no_growth_until.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pause_growth(&self) {
        *self.no_growth_until() = Instant::now() + GROWTH_PAUSE;
    }

    /// While the pool must not grow, waits until a connection is idle. The result keeps other handlers from taking it.
    async fn wait_for_open_connection(&self) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        let is_paused = || Instant::now() < *self.no_growth_until();
        if !is_paused() {
            return None;
        }

        let turn = self.queue.lock().await;
        while is_paused() && self.pool.num_idle() == 0 {
            if self.pool.size() == 0 {
                // There is no connection to wait for, so ask the server again soon.
                sleep(FULL_PAUSE).await;
                break;
            }
            sleep(IDLE_POLL).await;
        }
        is_paused().then_some(turn)
    }

    async fn reuse_or_connect(&self) -> sqlx::Result<PoolConnection<S::Sqlx>> {
        let late_probe = async {
            sleep(PROBE_AFTER.min(self.connector.connect_timeout / 4)).await;
            match self.connector.probe().await {
                Ok(Some(ip)) => Ok(ip),
                Err(error) if S::is_full(&error) => Err(error),
                // The server is slow or down. sqlx keeps trying.
                Ok(None) | Err(_) => std::future::pending().await,
            }
        };
        let working_ip = tokio::select! {
            biased;
            acquired = self.pool().acquire() => match acquired {
                Err(error) if !self.pool.is_closed() && !Connector::<S>::is_rejected_login(&error) => {
                    self.connector.probe().await?.ok_or(error)?
                }
                result => return result,
            },
            probed = late_probe => probed?,
        };

        // sqlx reads its options when it begins to connect. They stay so only until the next `refresh_options`.
        self.pool.set_connect_options(self.connector.current_address(Some(working_ip)));
        self.pool.acquire().await
    }
}

/// Builds the sqlx pool. Its hooks configure new connections, and drop retired or broken ones.
fn build_pool<S: Server>(connector: &Arc<Connector<S>>, connections: u32) -> Pool<S::Sqlx> {
    let [on_connect, on_acquire, on_release] = [connector; 3].map(Arc::clone);
    PoolOptions::<S::Sqlx>::new()
        .max_connections(connections)
        .acquire_timeout(connector.connect_timeout)
        .idle_timeout(connector.server.idle_max().map_or(IDLE_MAX, |limit| limit.min(IDLE_MAX)))
        .max_lifetime(AGE_MAX)
        .test_before_acquire(false)
        .after_connect(move |connection, _| {
            let connector = Arc::clone(&on_connect);
            async move { connector.server.prepare(connection, false).await }.boxed()
        })
        .before_acquire(move |connection, metadata| {
            let is_current = on_acquire.is_current(metadata.age);
            async move { Ok(is_current && Connector::<S>::is_alive(connection, metadata.idle_for).await) }
                .boxed()
        })
        .after_release(move |connection, metadata| {
            let connector = Arc::clone(&on_release);
            async move {
                let is_current = connector.is_current(metadata.age);
                let Some(reset) = connector.server.reset().filter(|_| is_current) else {
                    // There is no reset to run. `Duration::MAX` forces a ping instead.
                    return Ok(is_current && Connector::<S>::is_alive(connection, Duration::MAX).await);
                };
                let no_response = |_| sqlx::Error::Protocol("the server did not respond to ROLLBACK".into());
                timeout(CLEANUP_LIMIT, connector.run(connection, reset)).await.map_err(no_response)??;
                Ok(true)
            }
            .boxed()
        })
        .connect_lazy_with(connector.current_address(None))
}
