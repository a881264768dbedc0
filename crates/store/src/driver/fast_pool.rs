//! The connection pool for one purpose of consign's own work: polls, claims, settles or general work.
//!
//! sqlx's pool pings the server whenever a connection is returned. This pool saves that round trip: it takes a
//! connection back only after its transaction has ended, and closes any connection that is just dropped.
//!
//! The pool only limits how many connections its own callers borrow. The idle connections are kept by its
//! [`ServerLogin`], which stands for one database and role, and which the other pools share (`server_pool.rs`).

use std::sync::Arc;
use std::time::Duration;

use consign_socket::addresses::AGE_MAX;
use futures_util::future::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use crate::driver::connector::{Connector, close};
use crate::driver::failure::store_error;
use crate::driver::server::{Ownership, Server, SqlxConnection};
use crate::driver::server_pool::{ConnectionSlot, Pooled, ServerLogin, Supply};

/// The delay before the next attempt to replace an old connection.
const RENEWAL_RETRY: Duration = Duration::from_mins(1);

/// A connection is closed at this age even if no new one can be opened.
const UNRENEWED_AGE_MAX: Duration = Duration::from_mins(30);

/// The pool for one purpose.
pub(super) struct FastPool<S: Server> {
    connector: Arc<Connector<S>>,
    /// Whether this pool runs claims or settles, whose sessions have their own settings.
    is_for_relay: bool,
    pub(super) connections_max: u32,
    /// One permit for each connection that can still be borrowed.
    permits: Arc<Semaphore>,
    pub(super) login: Arc<ServerLogin<S>>,
}

/// A borrowed connection. Dropping it closes the socket, and the server then rolls back.
pub(super) struct Borrowed<S: Server> {
    pooled: Pooled<S>,
    /// Counts the connection towards the limit of the whole server.
    slot: ConnectionSlot<S>,
    /// Released when the connection is returned or dropped.
    _permit: OwnedSemaphorePermit,
}

impl<S: Server> FastPool<S> {
    pub(super) fn new(
        connector: Arc<Connector<S>>,
        is_for_relay: bool,
        connections_max: u32,
        login: Arc<ServerLogin<S>>,
    ) -> Self {
        let permits = Arc::new(Semaphore::new(connections_max as usize));
        Self { connector, is_for_relay, connections_max, permits, login }
    }

    /// Returns the mode of this pool's connections. If sessions keep no settings, all pools ask for the same, so that they
    /// can reuse any connection.
    fn wants_relay_mode(&self) -> bool {
        self.is_for_relay
            && (self.connector.server.commit_mode_script(true).is_some() || self.login.has_own_sessions())
    }

    pub(super) async fn acquire(&self) -> sqlx::Result<Borrowed<S>> {
        let mut timeout_error = sqlx::Error::PoolTimedOut;
        let acquiring = async {
            let mut borrowed = self.reuse_or_connect(&mut timeout_error).await?;
            self.set_up_own_session(&mut borrowed.pooled).await?;
            Ok(borrowed)
        };
        let acquired = timeout(self.connector.connect_timeout, acquiring).await;
        let mut borrowed = acquired.unwrap_or(Err(timeout_error))?;

        self.open_successor_if_due(&mut borrowed.pooled);
        Ok(borrowed)
    }

    /// Gives an own session this pool's settings, unless it has them. Pools for other schemas share the connections.
    async fn set_up_own_session(&self, pooled: &mut Pooled<S>) -> sqlx::Result<()> {
        if pooled.ownership == Ownership::Own
            && let Some(script) = self.connector.server.session_script(self.is_for_relay)
            && pooled.session_script != script
        {
            self.connector.run(&mut pooled.connection, script).await?;
            script.clone_into(&mut pooled.session_script);
            pooled.in_relay_mode = self.is_for_relay;
        }
        Ok(())
    }

    /// If the server is full, or may be full while a connection is open, stores its error in `refusal`, and waits for
    /// an open connection.
    async fn reuse_or_connect(&self, refusal: &mut sqlx::Error) -> sqlx::Result<Borrowed<S>> {
        let permit = Arc::clone(&self.permits).acquire_owned().await.map_err(|_| sqlx::Error::PoolClosed)?;
        loop {
            let (slot, supply) = self.login.take_slot(self.wants_relay_mode()).await;
            let reused = match supply {
                Supply::Reuse(idle) => self.prepare_for_reuse(successor_or_same(idle).await).await,
                Supply::Replace(idle) => {
                    close(idle.connection).await;
                    None
                }
                Supply::Open => None,
            };
            let pooled = match reused {
                Some(reused) => Ok(reused),
                None => self.connect().await,
            };

            match pooled {
                Err(error)
                    if S::is_full(&error)
                        || Connector::<S>::may_be_full(&error) && self.login.connections() > 0 =>
                {
                    self.login.record_refusal(&error);
                    *refusal = error;
                }
                pooled => return Ok(Borrowed { pooled: pooled?, slot, _permit: permit }),
            }
        }
    }

    fn connect(&self) -> BoxFuture<'static, sqlx::Result<Pooled<S>>> {
        let connector = Arc::clone(&self.connector);
        let login = Arc::clone(&self.login);
        let in_relay_mode = self.wants_relay_mode();
        Box::pin(async move {
            let opened = Instant::now();
            let mut connection = connector.connect(in_relay_mode).await?;
            let ownership = connector.server.ownership(&mut connection).await?;
            login.record_ownership(ownership);
            Ok(Pooled {
                connection,
                in_relay_mode,
                ownership,
                session_script: String::new(),
                opened,
                renew_at: opened + AGE_MAX,
                successor: None,
                returned_at: opened,
                _counted: login.count_connection(),
            })
        })
    }

    /// Opens the replacement of an old connection in a task. The work goes on meanwhile, and also if the server is full,
    /// or its name does not resolve.
    fn open_successor_if_due(&self, old: &mut Pooled<S>) {
        if Instant::now() < old.renew_at {
            return;
        }
        let Some(permit) = self.login.begin_renewal() else { return };

        let connecting = timeout(self.connector.connect_timeout, self.connect());
        old.renew_at = Instant::now() + RENEWAL_RETRY;
        old.successor = Some(tokio::spawn(async move {
            match connecting.await.unwrap_or(Err(sqlx::Error::PoolTimedOut)) {
                Ok(new) => Some((new, permit)),
                Err(error) => {
                    let error = store_error(&error);
                    tracing::warn!(%error, "cannot replace an old database connection, so it stays in use");
                    None
                }
            }
        }));
    }

    /// Makes room on a full server, if the login has several connections. Returns whether it closed one.
    pub(super) async fn close_spare_connection(&self) -> bool {
        if self.login.connections() <= 1 {
            return false;
        }
        self.login.pause_growth();
        let Ok(borrowed) = self.acquire().await else { return false };
        // Another caller may have closed a connection meanwhile.
        if self.login.connections() <= 1 {
            borrowed.give_back();
            return false;
        }

        self.login.pause_growth();
        close(borrowed.into_connection()).await;
        true
    }

    /// Waits until all borrowed connections are returned or dropped, then closes the pool.
    pub(super) async fn close(&self) {
        // An error means that the pool is already closed.
        let Ok(_all) = self.permits.acquire_many(self.connections_max).await else { return };
        self.permits.close();
        for idle in self.login.take_idle() {
            close(idle.connection).await;
        }
    }

    /// Returns the connection, unless it is too old, predates a failover, or fails a ping.
    async fn prepare_for_reuse(&self, mut idle: Pooled<S>) -> Option<Pooled<S>> {
        let age = idle.opened.elapsed();
        if age > UNRENEWED_AGE_MAX || !self.connector.is_current(age) {
            close(idle.connection).await;
            return None;
        }

        // Another pool may have left the connection in the other commit mode. Switching it also serves as the
        // ping.
        let relay_mode = self.wants_relay_mode();
        let script = self.connector.server.commit_mode_script(relay_mode);
        let is_usable = match script.filter(|_| idle.in_relay_mode != relay_mode) {
            Some(script) => self.connector.run(&mut idle.connection, script).await.is_ok(),
            None => Connector::<S>::is_alive(&mut idle.connection, idle.returned_at.elapsed()).await,
        };
        idle.in_relay_mode = relay_mode;
        is_usable.then_some(idle)
    }
}

/// Exchanges a connection for its replacement, if that is open. Never waits.
async fn successor_or_same<S: Server>(mut old: Pooled<S>) -> Pooled<S> {
    let Some(task) = old.successor.take_if(|task| task.is_finished()) else { return old };
    let Ok(Some((new, permit))) = task.await else { return old };

    tokio::spawn(async move {
        close(old.connection).await;
        drop(permit);
    });
    new
}

impl<S: Server> Borrowed<S> {
    pub(super) fn inner(&mut self) -> &mut SqlxConnection<S> {
        &mut self.pooled.connection
    }

    pub(super) const fn ownership(&self) -> Ownership {
        self.pooled.ownership
    }

    /// Returns the connection to the pool. Its transaction must have ended.
    pub(super) fn give_back(mut self) {
        self.pooled.returned_at = Instant::now();
        self.slot.give_back(self.pooled);
    }

    /// Removes the connection from the pool and its counts.
    fn into_connection(self) -> SqlxConnection<S> {
        self.pooled.connection
    }
}
