//! Receives the notifications by which producers wake a relay.
//!
//! A producer may run NOTIFY in its transaction, so that the relay need not wait for its next poll. The relay
//! still polls, so a lost notification only delays an event.

use std::convert::Infallible;
use std::time::Duration;

use consign_socket::addresses::AGE_MAX;
use sqlx::postgres::{PgListener, PgPool, PgPoolOptions};
use tokio::time::{Instant, sleep, timeout};

use super::Database;
use crate::driver::failure::store_error;

const RECONNECT_DELAY: Duration = Duration::from_secs(1);
const SILENT: &str = "the server does not respond";

impl Database {
    /// Calls `wake` for each NOTIFY on `channel`, and after each connect, because notifications are not kept
    /// for an absent listener. Uses a connection of its own, and runs until the future is dropped.
    ///
    /// Nothing arrives through a pooler in transaction mode.
    pub async fn listen(&self, channel: &str, wake: impl Fn() + Send + Sync) -> Infallible {
        // If the process limits its connections to this server (`driver/server_pool.rs`), the listener needs one
        // of them.
        let Some(_reservation) = self.pools.login().reserve() else {
            tracing::warn!(
                channel,
                database = self.pools.connector.address.get_database(),
                "no connection is left to listen for notifications, so this database is only polled; raise \
                 store.server_connections"
            );
            return std::future::pending().await;
        };
        let mut is_outage_logged = false;
        loop {
            let on_connected = || {
                tracing::info!(channel, "listening for notifications");
                is_outage_logged = false;
            };
            let ended = self.receive(channel, on_connected, &wake).await;
            if !std::mem::replace(&mut is_outage_logged, true) {
                let reason = ended.map_or_else(|error| store_error(&error).to_string(), str::to_owned);
                tracing::warn!(channel, reason, "cannot listen for notifications; polling until reconnected");
            }
            sleep(RECONNECT_DELAY).await;
        }
    }

    /// Listens until a connection fails, and returns the reason.
    async fn receive(
        &self,
        channel: &str,
        on_connected: impl FnOnce(),
        wake: &impl Fn(),
    ) -> sqlx::Result<&'static str> {
        let connector = &self.pools.connector;
        let limit = connector.connect_timeout;
        let mut started = Instant::now();
        let (mut pool, mut listener) = self.open_listener(Some(channel)).await?;
        on_connected();
        wake();
        // When the pools replace their connections, as after a failover, replace this one too.
        while connector.is_current(started.elapsed()) {
            if started.elapsed() >= AGE_MAX {
                // The listener returns its connection to the pool, which then closes it gracefully.
                drop(listener);
                let _ = timeout(limit, pool.close()).await;
                started = Instant::now();
                (pool, listener) = self.open_listener(Some(channel)).await?;
                wake();
            }

            if let Ok(received) = timeout(limit, listener.try_recv()).await {
                let Some(_) = received? else { return Ok("the connection was closed") };
                wake();
            } else {
                // A firewall or a failover may have dropped the connection without closing it.
                let probe = timeout(limit, sqlx::raw_sql("SELECT 1").execute(&mut listener));
                let Ok(answer) = probe.await else { return Ok(SILENT) };
                answer?;
            }
        }
        Ok("the connections to the server were replaced")
    }

    /// Connects, and listens on `channel` if there is one. sqlx's listener can only connect through a pool, so each has
    /// its own.
    pub(super) async fn open_listener(&self, channel: Option<&str>) -> sqlx::Result<(PgPool, PgListener)> {
        let connector = &self.pools.connector;
        let limit = connector.connect_timeout;
        let opening = connector.try_addresses(|ip| async move {
            let pool =
                PgPoolOptions::new().acquire_timeout(limit).connect_lazy_with(connector.current_address(ip));
            let mut listener = PgListener::connect_with(&pool).await?;
            listener.eager_reconnect(false);
            if let Some(channel) = channel {
                listener.listen(channel).await?;
            }
            Ok((pool, listener))
        });
        timeout(limit, Box::pin(opening)).await.unwrap_or(Err(sqlx::Error::PoolTimedOut))
    }
}
