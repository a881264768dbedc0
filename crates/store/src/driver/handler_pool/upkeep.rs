//! Closes the handlers' unused connections, and replaces their old ones.
//!
//! sqlx's own limits for idleness and age would also close a consumer's last connection, and a full server might admit
//! no other. So a running consumer keeps one connection however long it is idle, and old connections are closed only
//! after a new one, their *successor*, is open. A broken or retired connection does not wait for a successor.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use consign_socket::addresses::AGE_MAX;
use futures_util::FutureExt;
use futures_util::future::join;
use tokio::time::{Instant, sleep, timeout};

use super::HandlerPool;
use crate::driver::connector::{IDLE_MAX, close};
use crate::driver::failure::store_error;
use crate::driver::server::Server;

/// The state that the hooks of the sqlx pool share with the task in [`Self::run`].
pub(super) struct Upkeep {
    /// Whether a consumer uses the pool.
    has_consumer: AtomicBool,
    /// How often a connection was returned since the last round.
    releases: AtomicUsize,
    renewal: Mutex<Renewal>,
}

struct Renewal {
    /// The first connection that opens after this time is the successor of all others.
    due_at: Instant,
    /// When the last successor opened, by the clock with which sqlx measures ages.
    done_at: std::time::Instant,
    is_failure_logged: bool,
}

impl Renewal {
    fn done_now() -> Self {
        Self {
            due_at: Instant::now() + AGE_MAX,
            done_at: std::time::Instant::now(),
            is_failure_logged: false,
        }
    }

    fn is_due(&self) -> bool {
        self.due_at <= Instant::now()
    }
}

impl Upkeep {
    pub(super) fn new() -> Self {
        Self {
            has_consumer: AtomicBool::new(false),
            releases: AtomicUsize::new(0),
            renewal: Mutex::new(Renewal::done_now()),
        }
    }

    /// Runs a round after each [`IDLE_MAX`], until the pool is closed or dropped.
    pub(super) async fn run<S: Server>(self: Arc<Self>, handlers: Weak<HandlerPool<S>>) {
        loop {
            sleep(IDLE_MAX).await;
            let Some(handlers) = handlers.upgrade().filter(|it| !it.pool.is_closed()) else { return };

            let has_consumer = self.has_consumer.load(Ordering::Relaxed);
            handlers.close_unused(usize::from(has_consumer)).await;
            if has_consumer {
                handlers.check_or_open_connection().boxed().await;
            }
            handlers.renew_if_due().boxed().await;
        }
    }

    pub(super) fn record_opened(&self) {
        let mut renewal = self.renewal();
        if renewal.is_due() {
            *renewal = Renewal::done_now();
        }
    }

    pub(super) fn record_release(&self) {
        self.releases.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns whether a connection of this age has a successor.
    pub(super) fn is_replaced(&self, age: Duration) -> bool {
        age > self.renewal().done_at.elapsed()
    }

    fn renewal(&self) -> MutexGuard<'_, Renewal> {
        self.renewal.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Server> HandlerPool<S> {
    /// Keeps a connection open from now on. Only the first call tries to open it; after a failure, each round does.
    pub(in crate::driver) async fn keep_connection(&self) {
        if !self.upkeep.has_consumer.swap(true, Ordering::Relaxed) {
            self.check_or_open_connection().await;
        }
    }

    /// Closes the connections that were not used since the last round, but leaves `kept` idle ones.
    async fn close_unused(&self, kept: usize) {
        // sqlx's idle connections form a queue. Each release adds one at the back, so the unused ones are at the front.
        let unused = self.pool.num_idle().saturating_sub(self.upkeep.releases.swap(0, Ordering::Relaxed));
        for _ in 0..unused {
            if self.pool.num_idle() > kept
                && let Some(connection) = self.pool.try_acquire()
            {
                close(connection.detach()).await;
            }
        }
    }

    /// Makes sure that a consumer has a working connection before its next message arrives.
    async fn check_or_open_connection(&self) {
        if self.pool.size() == 0 {
            let opened = timeout(self.connector.connect_timeout, self.reuse_or_connect()).await;
            match opened.unwrap_or(Err(sqlx::Error::PoolTimedOut)) {
                Ok(_) => tracing::debug!("opened a database connection for handlers"),
                Err(error) => {
                    tracing::debug!(error = %store_error(&error), "cannot open a database connection for handlers");
                }
            }
            return;
        }

        // The release of a connection pings it, which also keeps a firewall from dropping it.
        let Some(connection) = self.pool.try_acquire() else { return };
        // While the relay has no connection, no message may arrive that would make a handler give one up.
        if self.claim_shortfall() {
            self.give_up(connection).await;
        }
    }

    async fn renew_if_due(&self) {
        if self.pool.size() == 0 || !self.upkeep.renewal().is_due() {
            return;
        }

        let renewed = timeout(2 * self.connector.connect_timeout, self.open_successor()).await;
        if let Err(error) = renewed.unwrap_or(Err(sqlx::Error::PoolTimedOut))
            && !std::mem::replace(&mut self.upkeep.renewal().is_failure_logged, true)
        {
            let error = store_error(&error);
            tracing::warn!(%error, "cannot replace the old database connections of handlers, so they stay in use");
        }
    }

    /// Makes sqlx open a connection. If sqlx reuses one instead, the renewal stays due for the next round.
    async fn open_successor(&self) -> sqlx::Result<()> {
        // Leave the open connections alone until the server has admitted another.
        let working_ip = self.connector.probe().await?;
        if self.pool.size() >= self.pool.options().get_max_connections() {
            close(self.pool().acquire().await?.detach()).await;
        }

        // sqlx connects only if no connection is idle. Hide the idle ones until it has begun.
        let _acquiring = Arc::clone(&self.acquiring);
        let idle = self.take_idle();
        self.pool.set_connect_options(self.connector.current_address(working_ip));
        let (successor, ()) = join(self.pool.acquire(), async move { drop(idle) }).await;
        let _successor = successor?;

        // The release closes those that are now replaced. The busy ones follow when their transactions end.
        drop(self.take_idle());
        Ok(())
    }

    fn take_idle(&self) -> Vec<sqlx::pool::PoolConnection<S::Sqlx>> {
        std::iter::from_fn(|| self.pool.try_acquire()).collect()
    }
}
