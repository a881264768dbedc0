//! Lets a relay sleep until the outbox's trigger (`wake_trigger.sql`) wakes it.
//!
//! A transaction that notifies holds a server-wide lock while it commits. So the trigger notifies only while a relay
//! holds the outbox's advisory lock, the *sleep lock*. Otherwise, the producer shares that lock until it ends, and no relay
//! can take it. Once a relay has the lock, each commit is therefore either visible to its next claim, or notifies.
//!
//! Every relay listens, but only the holder sleeps, so none depends on another. The holder releases the lock when
//! producers are busy. The server releases it when the holder falls silent.

use std::collections::VecDeque;
use std::time::Duration;

use consign_socket::addresses::AGE_MAX;
use sqlx::postgres::PgListener;
use sqlx::{Acquire, AssertSqlSafe, raw_sql};
use tokio::time::{Instant, sleep, timeout};

use super::connection::Sessions;
use super::{DIALECT, Database};
use crate::driver::Sleeper;
use crate::driver::connector::{CLEANUP_LIMIT, Connector};
use crate::driver::failure::store_error;
use crate::driver::rendered::Sql;
use crate::driver::server::{Ownership, Server};
use crate::driver::session::{Query, Row, query};
use crate::flag::Flag;
use crate::sql::WAKE_CHECK;
use crate::table::mapping::Identifier;

/// How often the listener checks the trigger, or asks for the sleep lock. That also shows the server that it is alive.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
const SILENCE_LIMIT: &str = "SET idle_session_timeout = '10s'";
/// How often the listener looks at the state of its own process.
const TICK: Duration = Duration::from_millis(250);
/// The pause after the trigger was unusable or the connection has failed, and after producers were busy.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// After the server has refused a connection, the listener leaves its own to other work for this long.
const SHORTAGE: Duration = Duration::from_mins(10);

/// The payload of a producer that has found another notifying transaction open.
const OVERLAP: &str = "overlap";
/// Producers are busy if this many notifications arrive within [`BURST`], because polls then cost less.
const BURST_NOTIFICATIONS: usize = 32;
const BURST: Duration = Duration::from_millis(200);
/// They are also busy if half of this many have overlapped. With slow commits, the server-wide lock would otherwise hold
/// them below any fixed rate.
const OVERLAP_SAMPLE: usize = 16;

/// The latest notifications, each with whether it has overlapped.
#[derive(Default)]
struct Load(VecDeque<(Instant, bool)>);

impl Load {
    /// Records a notification, and returns whether producers are busy.
    fn record(&mut self, now: Instant, has_overlapped: bool) -> bool {
        self.0.push_front((now, has_overlapped));
        self.0.truncate(BURST_NOTIFICATIONS);

        let is_burst = self.0.get(BURST_NOTIFICATIONS - 1).is_some_and(|(first, _)| now - *first < BURST);
        let overlaps = self.0.iter().take(OVERLAP_SAMPLE).filter(|(_, has_overlapped)| *has_overlapped);
        is_burst || overlaps.count() >= OVERLAP_SAMPLE / 2
    }
}

/// Why a listener has ended without an error.
enum Ended {
    /// Its connection is due for replacement.
    Old,
    Unusable,
}

impl Database {
    /// Implements [`Driver::follow_changes`](crate::driver::Driver::follow_changes). Never ends.
    pub(super) async fn follow_trigger(&self, outbox: &Identifier, relay: &dyn Sleeper) {
        loop {
            let pause = match self.listen_if_usable(outbox, relay).await {
                Ok(Ended::Old) => Duration::ZERO,
                Ok(Ended::Unusable) => RETRY_DELAY,
                Err(error) => {
                    tracing::debug!(%outbox, error = %store_error(&error), "cannot listen for new events; polling");
                    if Connector::<Sessions>::may_be_full(&error) && !is_ended_session(&error) {
                        SHORTAGE
                    } else {
                        RETRY_DELAY
                    }
                }
            };
            sleep(pause).await;
        }
    }

    /// Opens a connection only if the pools' connections show that it would be useful.
    async fn listen_if_usable(&self, outbox: &Identifier, relay: &dyn Sleeper) -> sqlx::Result<Ended> {
        let login = self.pools.login();
        if !login.has_own_sessions() || login.was_refused_within(SHORTAGE) {
            return Ok(Ended::Unusable);
        }
        let Some(_reservation) = login.reserve() else { return Ok(Ended::Unusable) };
        let found = crate::driver::Database::from(self.clone()).list(check(outbox, false), table_id).await;
        let Ok([table]) = found.as_deref() else { return Ok(Ended::Unusable) };

        let opened = Instant::now();
        let (pool, mut listener) = self.open_listener(None).await?;
        let watch = Watch { database: self, outbox, table: *table, relay, opened };
        let ended = watch.run(&mut listener).await;
        relay.set_is_notified(false);

        // The listener returns its connection to the pool, which then closes it gracefully.
        drop(listener);
        let _ = timeout(CLEANUP_LIMIT, pool.close()).await;
        ended
    }
}

/// The work of one listener's connection.
struct Watch<'w> {
    database: &'w Database,
    outbox: &'w Identifier,
    /// The table's oid, which names its channel and its lock.
    table: i64,
    relay: &'w dyn Sleeper,
    opened: Instant,
}

impl Watch<'_> {
    async fn run(&self, listener: &mut PgListener) -> sqlx::Result<Ended> {
        if !within_limit(self.set_up(listener)).await? {
            return Ok(Ended::Unusable);
        }

        let pools = &self.database.pools;
        // `Some` while this session has the sleep lock.
        let mut load: Option<Load> = None;
        let mut next_check = Instant::now() + CHECK_INTERVAL;
        let mut next_lock = Instant::now();
        loop {
            let now = Instant::now();
            if pools.login().was_refused_within(SHORTAGE) {
                return Ok(Ended::Unusable);
            }
            if now - self.opened >= AGE_MAX || !pools.connector.is_current(now - self.opened) {
                return Ok(Ended::Old);
            }

            let wants_lock = load.is_none() && now >= next_lock && self.relay.is_idle();
            if wants_lock || now >= next_check {
                let Some(has_locked) = within_limit(self.check(listener, wants_lock)).await? else {
                    return Ok(Ended::Unusable);
                };
                next_check = now + CHECK_INTERVAL;
                next_lock = if wants_lock { next_check } else { next_lock };
                if has_locked {
                    load = Some(Load::default());
                    self.relay.set_is_notified(true);
                }
            }

            let Ok(received) = timeout(TICK, listener.try_recv()).await else { continue };
            let Some(notification) = received? else { return Ok(Ended::Unusable) };
            self.relay.wake();
            let has_overlapped = notification.payload() == OVERLAP;
            if load.take_if(|load| load.record(Instant::now(), has_overlapped)).is_some() {
                self.relay.set_is_notified(false);
                within_limit(raw_sql("SELECT pg_advisory_unlock_all()").execute(&mut *listener)).await?;
                next_lock = Instant::now() + RETRY_DELAY;
            }
        }
    }

    /// Makes the settings, and listens. Returns false, having done neither, unless the session is consign's own.
    async fn set_up(&self, listener: &mut PgListener) -> sqlx::Result<bool> {
        let sessions = self.database.pools.server();
        if sessions.ownership(listener.acquire().await?).await? != Ownership::Own {
            return Ok(false);
        }
        let script = format!("{}; {SILENCE_LIMIT}", sessions.scripts().session(true));
        raw_sql(AssertSqlSafe(script)).execute(&mut *listener).await?;
        listener.listen(&format!("consign_wake_{}", self.table)).await?;
        Ok(true)
    }

    /// Returns whether the session has taken the sleep lock, or `None` if the trigger is no longer usable.
    async fn check(&self, listener: &mut PgListener, wants_lock: bool) -> sqlx::Result<Option<bool>> {
        let mut session = self.database.pools.server().session(listener.acquire().await?, false);
        match check(self.outbox, wants_lock).fetch_optional(&mut session).await? {
            Some(row) if table_id(&row)? == self.table => Ok(Some(row.get("has_locked")?)),
            Some(_) | None => Ok(None),
        }
    }
}

fn check(outbox: &Identifier, takes_lock: bool) -> Query {
    let select = query(&Sql::own_with_flags(DIALECT, WAKE_CHECK, [(Flag::TAKES_LOCK, takes_lock)]));
    select.set("table", outbox.quoted(DIALECT.quote)).with_text_parameters()
}

fn table_id(row: &Row) -> sqlx::Result<i64> {
    row.get("table_id")
}

/// Class 57 is "operator intervention", which includes a shutdown and the timeouts.
fn is_ended_session(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(sqlx::error::DatabaseError::code);
    code.is_some_and(|code| code.starts_with("57"))
}

/// A firewall or a failover may have dropped the connection without closing it.
async fn within_limit<T>(work: impl Future<Output = sqlx::Result<T>>) -> sqlx::Result<T> {
    timeout(CLEANUP_LIMIT, work).await.unwrap_or(Err(sqlx::Error::PoolTimedOut))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of notifications at which producers count as busy.
    fn notifications_until_busy(interval: Duration, overlaps: impl Fn(u32) -> bool) -> Option<u32> {
        let start = Instant::now();
        let mut load = Load::default();
        (1..=1_000).find(|&number| load.record(start + interval * number, overlaps(number)))
    }

    #[test]
    fn producers_are_busy_at_a_high_rate_or_when_their_commits_overlap() {
        assert_eq!(notifications_until_busy(Duration::from_millis(10), |number| number % 4 == 0), None);
        assert_eq!(notifications_until_busy(Duration::from_millis(2), |_| false), Some(32));
        assert_eq!(notifications_until_busy(Duration::from_millis(100), |_| true), Some(8));
    }
}
