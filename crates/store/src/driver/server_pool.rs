//! Keeps the idle connections of consign's own work, and limits the connections of one process to one server, however
//! many databases and pools use that server.
//!
//! Without a limit, a process with outboxes in many databases would open separate pools for each, and exhaust the
//! server. The limit is called the *bound*, and the config sets it as `store.server_connections`.
//!
//! A [`ServerLogin`] is a database with a role. Only pools with the same login can reuse each other's connections. The
//! bound has two parts:
//!
//! - All logins compete for the *common* connections: half of the bound, but at most [`COMMON_MAX`].
//! - The others are *reservable*. While any are left, each new login reserves one, so that a database that hangs
//!   cannot take the last connection of another. A PostgreSQL LISTEN connection, a *listener*, also reserves one.
//!
//! A pool in `fast_pool.rs` calls [`ServerLogin::take_slot`] before each use of a connection. Idle connections hold no
//! permit but count towards the bound, so one is closed when another login needs its place.
//!
//! The server may admit fewer connections than the bound. After it has refused one, the login's callers take turns
//! on the open connections. Only one of them at a time asks the server again, because a refused login can be slow.
//! An unknown error has the same effect while the login has a connection, but no connection is closed to make room.

use std::any::Any;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};

use crate::driver::Database;
use crate::driver::connector::{IDLE_MAX, close};
use crate::driver::failure::store_error;
use crate::driver::server::{Ownership, Server, SqlxConnection};

/// The most connections that are not reserved for a login.
const COMMON_MAX: usize = 10;

/// A full server is asked for a connection again if no open one has become free for this long.
pub(super) const FULL_PAUSE: Duration = Duration::from_secs(1);

/// A full server is also asked at this interval, so that a pool can grow again.
pub(super) const GROWTH_PAUSE: Duration = Duration::from_secs(10);

/// Minimum interval between log lines about a full server.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// The servers that the databases of a process share.
#[derive(Debug)]
pub struct Servers {
    connections_max: usize,
    /// The part of the bound for which all logins compete.
    common: usize,
    /// The [`ServerPool`] of each host and port. Its type depends on the driver.
    pools: Mutex<HashMap<String, Arc<dyn Any + Send + Sync>>>,
}

/// Identifies the connections that a database can use. Neither part is secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LoginKey {
    /// The server's host and port.
    pub server: String,
    /// The database, the role, and every setting of the login.
    pub login: String,
}

impl Servers {
    /// `connections_max` is the bound for each server.
    pub fn new(connections_max: u32) -> Self {
        let connections_max = connections_max.max(1) as usize;
        Self { connections_max, common: COMMON_MAX.min(connections_max.div_ceil(2)), pools: Mutex::default() }
    }

    /// Like [`Self::new`], for a single login, which can then use the whole bound.
    pub fn for_one_login(connections_max: u32, has_listener: bool) -> Self {
        let servers = Self::new(connections_max);
        let reserved = 1 + usize::from(has_listener);
        Self { common: servers.connections_max.saturating_sub(reserved), ..servers }
    }

    /// Returns a handle to `database` that stays within the bound of its server. Only the transactions of consumers'
    /// handlers and migrations use other connections.
    pub fn share(&self, database: &Database, key: &LoginKey) -> Database {
        database.driver().within_bound(self, key).unwrap_or_else(|| database.clone())
    }

    /// Returns the number of connections that can be reserved for logins and listeners.
    pub fn reservable(&self) -> usize {
        self.connections_max - self.common
    }

    /// Returns the most connections to a server with this many logins and listeners.
    pub fn connections_for(&self, reservations: usize) -> usize {
        self.common + reservations.min(self.reservable())
    }

    pub(super) fn login<S: Server>(&self, key: &LoginKey) -> Arc<ServerLogin<S>> {
        let mut pools = self.pools.lock().unwrap_or_else(PoisonError::into_inner);
        let create = || ServerPool::<S>::start(self.common, self.reservable()) as Arc<_>;
        let pool = Arc::clone(pools.entry(key.server.clone()).or_insert_with(create));
        pool.downcast::<ServerPool<S>>().expect("a server has one engine").login(&key.login)
    }
}

/// The permits and the idle connections of one server.
struct ServerPool<S: Server> {
    common: Arc<Semaphore>,
    reservable: Arc<Semaphore>,
    logins: Mutex<HashMap<String, Weak<ServerLogin<S>>>>,
    state: Mutex<PoolState<S>>,
    /// Held while a connection is replaced because of its age, which exceeds the bound by one.
    renewal: Arc<Semaphore>,
}

struct PoolState<S: Server> {
    /// The common and the reserved connections. The idle and the borrowed ones together never exceed it.
    capacity: usize,
    borrowed: usize,
    /// Each idle connection with the number of its login, least recently used first.
    idle: Vec<(u64, Pooled<S>)>,
    logins_created: u64,
}

/// An idle or borrowed connection.
pub(super) struct Pooled<S: Server> {
    pub(super) connection: SqlxConnection<S>,
    /// Whether the session has the settings of claims and settles; see [`Server::prepare`] and
    /// [`Server::session_script`].
    pub(super) in_relay_mode: bool,
    pub(super) ownership: Ownership,
    /// The script that an own session has last run.
    pub(super) session_script: String,
    pub(super) opened: Instant,
    /// From this time on, the next use of the connection starts its replacement.
    pub(super) renew_at: Instant,
    /// The task that opens the replacement. It returns the permit of [`ServerLogin::begin_renewal`] with the
    /// connection.
    pub(super) successor: Option<JoinHandle<Option<(Self, OwnedSemaphorePermit)>>>,
    /// When the connection was last returned.
    pub(super) returned_at: Instant,
    /// From [`ServerLogin::count_connection`].
    pub(super) _counted: Arc<()>,
}

/// One database and role on a server.
pub(super) struct ServerLogin<S: Server> {
    server: Arc<ServerPool<S>>,
    /// Identifies the login's connections in [`PoolState::idle`].
    number: u64,
    /// Lends the reserved connection to one caller at a time. It has no permit without a reservation.
    reserved_slot: Arc<Semaphore>,
    /// Taken from [`ServerPool::reservable`] for as long as the login exists.
    reservation: Option<OwnedSemaphorePermit>,
    /// Each open connection holds a clone.
    counter: Arc<()>,
    /// Whether the latest connection has its server session to itself.
    has_own_sessions: AtomicBool,
    shortage: Mutex<Shortage>,
    /// Keeps the order of the callers that wait for a slot, so that each gets its turn on a full server.
    queue: tokio::sync::Mutex<()>,
    /// Wakes the first caller in `queue` when a slot ends.
    slot_ended: Notify,
}

/// What a login knows about a full server.
#[derive(Default)]
struct Shortage {
    /// When to ask the server again. `None` once a connection has been opened.
    no_growth_until: Option<Instant>,
    /// Whether the latest refusal had an error that is known to mean a full server.
    is_certain: bool,
    /// Whether a server that is certainly full has refused the latest connection, and the handlers have not yet reacted.
    is_refused: bool,
    /// When the server last refused a connection, also one for handlers.
    last_refused: Option<Instant>,
    last_logged: Option<Instant>,
}

/// The right to use one connection, which ends when the slot is dropped.
pub(super) struct ConnectionSlot<S: Server> {
    login: Arc<ServerLogin<S>>,
    /// The connection that was given back. It becomes idle when the slot is dropped.
    returned: Option<Pooled<S>>,
    _permit: OwnedSemaphorePermit,
}

/// Where the connection of a slot comes from.
pub(super) enum Supply<S: Server> {
    /// An idle connection of the same login.
    Reuse(Pooled<S>),
    /// A new connection, after this one of another login is closed.
    Replace(Pooled<S>),
    /// A new connection.
    Open,
}

impl<S: Server> ServerPool<S> {
    fn start(common: usize, reservable: usize) -> Arc<Self> {
        let pool = Arc::new(Self {
            common: Arc::new(Semaphore::new(common)),
            reservable: Arc::new(Semaphore::new(reservable)),
            logins: Mutex::default(),
            state: Mutex::new(PoolState {
                capacity: common,
                borrowed: 0,
                idle: Vec::new(),
                logins_created: 0,
            }),
            renewal: Arc::new(Semaphore::new(1)),
        });
        tokio::spawn(Self::close_unused(Arc::downgrade(&pool)));
        pool
    }

    /// Closes the connections that have been idle for [`IDLE_MAX`], until the pool is dropped.
    async fn close_unused(pool: Weak<Self>) {
        loop {
            sleep(IDLE_MAX / 4).await;
            let Some(unused) = pool.upgrade().map(|pool| pool.take_unused()) else { return };
            for connection in unused {
                tokio::spawn(close(connection));
            }
        }
    }

    fn take_unused(&self) -> Vec<SqlxConnection<S>> {
        let mut state = self.state();
        let unused = state.idle.extract_if(.., |(_, idle)| idle.returned_at.elapsed() > IDLE_MAX);
        unused.map(|(_, idle)| idle.connection).collect()
    }

    fn login(self: Arc<Self>, key: &str) -> Arc<ServerLogin<S>> {
        let mut logins = self.logins.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = logins.get(key).and_then(Weak::upgrade) {
            return known;
        }
        logins.retain(|_, login| login.strong_count() > 0);
        let reservation = Arc::clone(&self.reservable).try_acquire_owned().ok();
        let reserved = usize::from(reservation.is_some());
        let mut state = self.state();
        state.capacity += reserved;
        state.logins_created += 1;
        let reserved_slot = Arc::new(Semaphore::new(reserved));
        let login = Arc::new(ServerLogin {
            server: Arc::clone(&self),
            number: state.logins_created,
            reserved_slot,
            reservation,
            counter: Arc::default(),
            has_own_sessions: AtomicBool::default(),
            shortage: Mutex::default(),
            queue: tokio::sync::Mutex::default(),
            slot_ended: Notify::new(),
        });
        logins.insert(key.into(), Arc::downgrade(&login));
        login
    }

    fn state(&self) -> MutexGuard<'_, PoolState<S>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Server> ServerLogin<S> {
    /// Returns a login that only the permits of its pools limit.
    pub(super) fn unbounded() -> Arc<Self> {
        ServerPool::start(Semaphore::MAX_PERMITS, Semaphore::MAX_PERMITS).login("")
    }

    /// Reserves a connection outside the pools, unless the bound is reached.
    #[cfg(feature = "postgres")]
    pub(super) fn reserve(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.server.reservable).try_acquire_owned().ok()
    }

    /// Waits for the login's reserved slot or a common one, and chooses its connection. In order of preference:
    ///
    /// 1. the login's most recently used idle connection in the wanted mode;
    /// 2. a new connection, if the server has room;
    /// 3. an idle connection of the login in the other mode;
    /// 4. a new connection in place of the server's least recently used one.
    pub(super) async fn take_slot(self: &Arc<Self>, relay_mode: bool) -> (ConnectionSlot<S>, Supply<S>) {
        let turn = self.wait_for_open_connection().await;
        let permit = tokio::select! {
            biased;
            permit = Arc::clone(&self.reserved_slot).acquire_owned() => permit,
            permit = Arc::clone(&self.server.common).acquire_owned() => permit,
        };
        let permit = permit.expect("the semaphores are never closed");

        let mut state = self.server.state();
        state.borrowed += 1;
        // A full server has no room for a login without connections, unless another login closes one.
        let is_starved = self.connections() == 0 && self.paused_until().is_some();
        let is_full = turn.is_some() || is_starved || state.borrowed + state.idle.len() > state.capacity;
        let is_own = |(login, _): &(u64, Pooled<S>)| *login == self.number;
        let in_same_mode =
            state.idle.iter().rposition(|entry| is_own(entry) && entry.1.in_relay_mode == relay_mode);
        let supply = match in_same_mode.or_else(|| state.idle.iter().rposition(is_own).filter(|_| is_full)) {
            Some(place) => Supply::Reuse(state.idle.remove(place).1),
            None if is_full && !state.idle.is_empty() => Supply::Replace(state.idle.remove(0).1),
            None => Supply::Open,
        };
        if let (Supply::Open | Supply::Replace(_), Some(until)) =
            (&supply, &mut self.shortage().no_growth_until)
        {
            // This caller asks the full server, so the others keep waiting for open connections.
            *until = Instant::now() + GROWTH_PAUSE;
        }
        (ConnectionSlot { login: Arc::clone(self), returned: None, _permit: permit }, supply)
    }

    /// If the server is full, waits until a connection of the login is idle, and returns a guard that keeps other
    /// callers from taking it. Returns `None` if the caller may ask the server for a new connection.
    async fn wait_for_open_connection(&self) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        self.paused_until()?;

        let turn = self.queue.lock().await;
        let patience = Instant::now() + FULL_PAUSE;
        loop {
            let until = self.paused_until()?.min(patience);
            if until <= Instant::now() {
                return None;
            }
            if self.has_idle() {
                return Some(turn);
            }
            let _ = timeout_at(until, self.slot_ended.notified()).await;
        }
    }

    /// Returns when to ask the server again, or `None` if callers need not take turns. After an unknown error, they do
    /// so only while the login has a connection, because the server may instead be down.
    fn paused_until(&self) -> Option<Instant> {
        let shortage = self.shortage();
        shortage.no_growth_until.filter(|_| shortage.is_certain || self.connections() > 0)
    }

    fn has_idle(&self) -> bool {
        self.server.state().idle.iter().any(|(login, _)| *login == self.number)
    }

    fn shortage(&self) -> MutexGuard<'_, Shortage> {
        self.shortage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes callers take turns on a server that is certainly full.
    pub(super) fn pause_growth(&self) {
        let mut shortage = self.shortage();
        shortage.no_growth_until = Some(Instant::now() + GROWTH_PAUSE);
        shortage.is_certain = true;
    }

    pub(super) fn record_refusal(&self, error: &sqlx::Error) {
        self.log_refusal(error);

        let mut shortage = self.shortage();
        shortage.no_growth_until = Some(Instant::now() + GROWTH_PAUSE);
        shortage.is_certain = S::is_full(error);
        shortage.is_refused = shortage.is_certain;
    }

    pub(super) fn log_refusal(&self, error: &sqlx::Error) {
        let mut shortage = self.shortage();
        shortage.last_refused = Some(Instant::now());
        if shortage.last_logged.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            shortage.last_logged = Some(Instant::now());
            tracing::warn!(
                error = %store_error(error),
                "the database admits no further connection, so work waits for the open ones; if the error names a limit \
                 of the server, the role or a pooler, raise it"
            );
        }
    }

    /// Returns whether the server has refused a connection within this time.
    #[cfg(feature = "postgres")]
    pub(super) fn was_refused_within(&self, time: Duration) -> bool {
        self.shortage().last_refused.is_some_and(|at| at.elapsed() < time)
    }

    pub(super) fn record_ownership(&self, ownership: Ownership) {
        self.has_own_sessions.store(ownership == Ownership::Own, Ordering::Relaxed);
    }

    pub(super) fn has_own_sessions(&self) -> bool {
        self.has_own_sessions.load(Ordering::Relaxed)
    }

    /// Returns true once for each refusal that has left the login with fewer than `wanted` connections. The caller then
    /// closes one of its own.
    pub(super) fn claim_shortfall(&self, wanted: usize) -> bool {
        let mut shortage = self.shortage();
        let is_short = std::mem::take(&mut shortage.is_refused) && self.connections() < wanted;
        if is_short {
            shortage.no_growth_until = Some(Instant::now() + FULL_PAUSE);
        }
        is_short
    }

    /// Counts a new connection until the result is dropped.
    pub(super) fn count_connection(&self) -> Arc<()> {
        let mut shortage = self.shortage();
        shortage.is_refused = false;
        shortage.no_growth_until = None;
        Arc::clone(&self.counter)
    }

    /// Returns the number of idle and borrowed connections.
    pub(super) fn connections(&self) -> usize {
        Arc::strong_count(&self.counter) - 1
    }

    /// Returns `None` while another connection to the server is being replaced.
    pub(super) fn begin_renewal(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.server.renewal).try_acquire_owned().ok()
    }

    /// Makes the login's idle connections due for replacement.
    pub(super) fn renew_idle_early(&self) {
        for (_, idle) in self.server.state().idle.iter_mut().filter(|(login, _)| *login == self.number) {
            idle.renew_at = Instant::now();
        }
    }

    /// Removes the login's idle connections from the pool.
    pub(super) fn take_idle(&self) -> Vec<Pooled<S>> {
        let mut state = self.server.state();
        state.idle.extract_if(.., |(login, _)| *login == self.number).map(|(_, idle)| idle).collect()
    }
}

impl<S: Server> Drop for ServerLogin<S> {
    fn drop(&mut self) {
        drop(self.take_idle());
        let mut state = self.server.state();
        state.capacity -= usize::from(self.reservation.is_some());
        // Other logins may have filled the reserved place with an idle connection, which no longer fits.
        let surplus =
            (state.borrowed + state.idle.len()).saturating_sub(state.capacity).min(state.idle.len());
        state.idle.drain(..surplus);
    }
}

impl<S: Server> ConnectionSlot<S> {
    pub(super) fn give_back(mut self, idle: Pooled<S>) {
        self.returned = Some(idle);
    }
}

impl<S: Server> Drop for ConnectionSlot<S> {
    fn drop(&mut self) {
        let mut state = self.login.server.state();
        state.borrowed -= 1;
        state.idle.extend(self.returned.take().map(|idle| (self.login.number, idle)));
        self.login.slot_ended.notify_one();
    }
}
