//! The connections of handlers' transactions. They are in a sqlx pool, because handlers need sqlx's types, and they are
//! never used for consign's own work, because a handler may block or change its session.
//!
//! sqlx's pool connects by itself. It waits for a silent address, and retries a full PostgreSQL server until its timeout
//! even if an open connection becomes free. So if it is slow or fails, a *probe* connection finds the reason.
//!
//! If the server is full, handlers take turns on their open connections. Another client may take the place of any
//! connection that is closed, so consign's own work gives one up only if the handlers have none. The handlers give up
//! theirs until that work has [`OWN_SHARE`]. After an unknown error, handlers also take turns, but neither side gives up
//! a connection.
//!
//! `upkeep` closes the unused connections and replaces the old ones.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use sqlx::Pool;
use sqlx::pool::{PoolConnection, PoolOptions};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use crate::driver::connector::{CLEANUP_LIMIT, Connector, close};
use crate::driver::fast_pool::FastPool;
use crate::driver::server::Server;
use crate::driver::server_pool::{FULL_PAUSE, GROWTH_PAUSE};

mod upkeep;

use upkeep::Upkeep;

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
    /// Each caller that waits for sqlx to supply a connection holds a clone.
    acquiring: Arc<()>,
    no_growth_until: Mutex<Instant>,
    /// Keeps the order of the handlers that wait for an open connection.
    queue: tokio::sync::Mutex<()>,
    upkeep: Arc<Upkeep>,
}

impl<S: Server> HandlerPool<S> {
    pub(super) fn new(connector: &Arc<Connector<S>>, connections: u32, own: &Arc<FastPool<S>>) -> Arc<Self> {
        let connections = connections.max(1);
        let upkeep = Arc::new(Upkeep::new());
        let handlers = Arc::new(Self {
            connector: Arc::clone(connector),
            pool: build_pool(connector, connections, &upkeep),
            permits: Arc::new(Semaphore::new(connections as usize)),
            own: Arc::clone(own),
            acquiring: Arc::default(),
            no_growth_until: Mutex::new(Instant::now()),
            queue: tokio::sync::Mutex::default(),
            upkeep: Arc::clone(&upkeep),
        });

        tokio::spawn(upkeep.run(Arc::downgrade(&handlers)));
        handlers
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
                    Ok(connection) if self.claim_shortfall() => self.give_up(connection).await,
                    Ok(connection) => return Ok((connection, permit)),
                    Err(error) if self.must_take_turns(&error) => {
                        self.own.login.log_refusal(&error);
                        let needs_room = S::is_full(&error) && self.open_connections() == 0;
                        timeout_error = error;
                        if needs_room && self.own.close_spare_connection().await {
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

    /// Returns how many connections are certainly open. sqlx's size also counts each attempt to connect.
    fn open_connections(&self) -> usize {
        (self.pool.size() as usize).saturating_sub(Arc::strong_count(&self.acquiring) - 1)
    }

    /// Returns whether the server is full, or may be full while the process has a connection.
    fn must_take_turns(&self, error: &sqlx::Error) -> bool {
        let has_connection = self.pool.size() > 0 || self.own.login.connections() > 0;
        S::is_full(error) || Connector::<S>::may_be_full(error) && has_connection
    }

    /// Returns true once for each time that a full server has left consign's own work with less than its share.
    fn claim_shortfall(&self) -> bool {
        self.own.login.claim_shortfall(OWN_SHARE.min(self.open_connections()))
    }

    /// Makes room for consign's own work.
    async fn give_up(&self, connection: PoolConnection<S::Sqlx>) {
        self.pause_growth();
        close(connection.detach()).await;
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
        let _acquiring = Arc::clone(&self.acquiring);
        let late_probe = async {
            sleep(PROBE_AFTER.min(self.connector.connect_timeout / 4)).await;
            match self.connector.probe().await {
                Ok(Some(ip)) => Ok(ip),
                Err(error) if Connector::<S>::may_be_full(&error) => Err(error),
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

/// Builds the sqlx pool. Its hooks configure new connections, and drop retired, replaced or broken ones.
fn build_pool<S: Server>(
    connector: &Arc<Connector<S>>,
    connections: u32,
    upkeep: &Arc<Upkeep>,
) -> Pool<S::Sqlx> {
    let [on_connect, on_acquire, on_release] = [(); 3].map(|()| (Arc::clone(connector), Arc::clone(upkeep)));
    PoolOptions::<S::Sqlx>::new()
        .max_connections(connections)
        .acquire_timeout(connector.connect_timeout)
        .idle_timeout(connector.server.idle_max())
        .max_lifetime(None)
        .test_before_acquire(false)
        .after_connect(move |connection, _| {
            let (connector, upkeep) = on_connect.clone();
            async move {
                connector.server.prepare(connection, false).await?;
                upkeep.record_opened();
                Ok(())
            }
            .boxed()
        })
        .before_acquire(move |connection, metadata| {
            let (connector, upkeep) = &on_acquire;
            let is_current = connector.is_current(metadata.age) && !upkeep.is_replaced(metadata.age);
            async move { Ok(is_current && Connector::<S>::is_alive(connection, metadata.idle_for).await) }
                .boxed()
        })
        .after_release(move |connection, metadata| {
            let (connector, upkeep) = on_release.clone();
            async move {
                upkeep.record_release();
                let is_current = connector.is_current(metadata.age) && !upkeep.is_replaced(metadata.age);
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
