//! Saves the polls and sweeps of an idle outbox. A database may wake a single relay ([`SleepingRelay`]). For many outboxes
//! of one database, one query looks for work in all of them.
//!
//! This *watch* runs in rounds, and only wakes relays, so it cannot lose an event. Each round leaves an outbox in
//! one of three states:
//!
//! - *Busy*: the query has found a due event or an expired lease, and the relay is woken.
//! - *Quiet*: the query has found nothing. The relay then also skips most sweeps and reads of systemic failures.
//!   This state expires unless later rounds confirm it.
//! - *Suspect*: the query has failed or was repeatedly slow, and any of its tables may be the cause. Rounds leave a
//!   suspect out and always wake its relay, until a query on that outbox alone is fast.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use tokio::time::{sleep, timeout};

use crate::driver::Sleeper;
use crate::driver::database::{Backend, Database, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::Pending;
use crate::outbox::source::{Intake, SourceOutbox};
use crate::outbox::{IDLE, Outbox, OutboxState};
use crate::sql::BRIEF_LOCK_WAIT;

/// The most outboxes in one query, which holds a lock on each of their tables and indexes.
const TABLES_PER_QUERY: usize = 100;
/// A query that has not returned after this time counts as failed.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// A query that takes longer in [`SLOW_ROUNDS`] rounds in a row probably reads a whole table.
const SLOW_QUERY: Duration = Duration::from_millis(250);
const SLOW_ROUNDS: u8 = 3;
/// A suspect rejoins the rounds if its own query takes at most this long.
const SINGLE_TABLE_QUERY_MAX: Duration = Duration::from_millis(50);
const SUSPECT_INTERVAL: Duration = Duration::from_secs(5);
/// The shortest pause between two rounds, however many notifications arrive.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// A quiet outbox is still swept at this interval, which is how its relay notices that the server became read-only.
const QUIET_SWEEP_INTERVAL: Duration = Duration::from_mins(1);

/// A quiet outbox without systemic failures looks at this interval for those of other relays.
const QUIET_FAILURE_INTERVAL: Duration = Duration::from_mins(1);

/// What the watch knows about one outbox.
#[derive(Debug, Default)]
pub(in crate::outbox) struct Activity(Mutex<ActivityState>);

#[derive(Debug, Default)]
struct ActivityState {
    /// When the outbox became quiet, and when that state expires.
    quiet: Option<(Instant, Instant)>,
    /// Until then, a sleeping relay relies on its last claim, which has found no SENDING row.
    without_claims_until: Option<Instant>,
    last_sweep: Option<Instant>,
    /// When the last read of the systemic failures began, if it found none.
    without_failures_at: Option<Instant>,
}

impl Activity {
    fn state(&self) -> MutexGuard<'_, ActivityState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn quiet_since(&self) -> Option<Instant> {
        self.state().quiet.filter(|(_, until)| Instant::now() < *until).map(|(since, _)| since)
    }

    fn record_quiet(&self, valid_for: Duration) {
        let now = Instant::now();
        let since = self.quiet_since().unwrap_or(now);
        self.state().quiet = Some((since, now + valid_for));
    }

    /// Records for how long no sweep can find a row, if that is known.
    pub(in crate::outbox) fn record_no_claims(&self, valid_for: Option<Duration>) {
        self.state().without_claims_until = valid_for.map(|time| Instant::now() + time);
    }

    /// Returns whether the sweep that is due now has to run.
    pub(in crate::outbox) fn needs_sweep(&self) -> bool {
        let is_quiet = self.quiet_since().is_some();
        let mut state = self.state();
        let has_no_claims = state.without_claims_until.is_some_and(|until| Instant::now() < until);
        let skips = (is_quiet || has_no_claims)
            && state.last_sweep.is_some_and(|at| at.elapsed() < QUIET_SWEEP_INTERVAL);
        if !skips {
            state.last_sweep = Some(Instant::now());
        }
        !skips
    }

    /// Returns whether the outbox has had no work since a recent read found no systemic failure.
    pub(in crate::outbox) fn is_still_without_failures(&self) -> bool {
        let quiet = self.quiet_since();
        let both = quiet.zip(self.state().without_failures_at);
        both.is_some_and(|(quiet, read)| quiet <= read && read.elapsed() < QUIET_FAILURE_INTERVAL)
    }

    pub(in crate::outbox) fn record_failures(&self, read_at: Instant, has_failures: bool) {
        self.state().without_failures_at = (!has_failures).then_some(read_at);
    }
}

/// The relay of an outbox whose database reports its changes.
pub(in crate::outbox) struct SleepingRelay<'o, W: Fn()> {
    pub(in crate::outbox) outbox: &'o OutboxState,
    pub(in crate::outbox) wake: W,
}

impl<W: Fn() + Sync> Sleeper for SleepingRelay<'_, W> {
    fn wake(&self) {
        (self.wake)();
    }

    fn set_is_notified(&self, is_notified: bool) {
        if self.outbox.is_notified.swap(is_notified, Ordering::SeqCst) && !is_notified {
            self.wake();
        }
    }

    fn is_idle(&self) -> bool {
        self.outbox.empty_claims.load(Ordering::Relaxed) == IDLE
    }
}

impl<W: Fn()> Drop for SleepingRelay<'_, W> {
    fn drop(&mut self) {
        self.outbox.is_notified.store(false, Ordering::SeqCst);
    }
}

/// Returns since when the outbox has had no work, if it is watched.
pub fn quiet_since<D: Backend>(outbox: &Outbox<D>) -> Option<Instant> {
    outbox.shared.activity.quiet_since()
}

/// Records that the outbox has work.
pub fn record_activity<D: Backend>(outbox: &Outbox<D>) {
    outbox.shared.activity.state().quiet = None;
}

/// An outbox, and the function that wakes its relay.
pub struct WatchedTable {
    outbox: Outbox,
    source: Option<Intake>,
    wake: Box<dyn Fn() + Send + Sync>,
    is_suspect: AtomicBool,
}

impl WatchedTable {
    pub fn new(
        outbox: &Outbox,
        source: Option<&SourceOutbox>,
        wake: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let source = source.map(|source| source.intake().clone());
        Self { outbox: outbox.clone(), source, wake: Box::new(wake), is_suspect: false.into() }
    }

    /// Returns the queries that each find a row if the relay has work. `None` until the relay has inspected the tables.
    fn polls(&self) -> Option<Vec<String>> {
        let prepared = self.outbox.shared.prepared.peek()?;
        let mut polls = vec![prepared.idle_poll.sql(), prepared.expired_poll.sql()];
        if let Some(source) = &self.source {
            polls.push(source.cached_poll()?.sql());
        }
        Some(polls)
    }

    fn wake(&self) {
        record_activity(&self.outbox);
        (self.wake)();
    }
}

/// Wakes the relays of `tables` that have work, at each `interval` and whenever `notified` resolves. All tables must be
/// in one database.
pub async fn watch_idle_tables<F: Future<Output = ()>>(
    tables: &[WatchedTable],
    interval: Duration,
    notified: impl Fn() -> F,
) -> Infallible {
    let rounds = async {
        let mut slow_rounds = vec![0; tables.len().div_ceil(TABLES_PER_QUERY)];
        loop {
            for (tables, slow_rounds) in tables.chunks(TABLES_PER_QUERY).zip(&mut slow_rounds) {
                run_round(tables, interval, slow_rounds).await;
            }
            sleep(PAUSE_MIN).await;
            let _ = timeout(interval.saturating_sub(PAUSE_MIN), notified()).await;
        }
    };
    tokio::select! {
        never = rounds => never,
        never = recheck_suspects(tables) => never,
    }
}

/// Runs one query for `tables`, and updates their states. `slow_rounds` counts their consecutive slow queries.
async fn run_round(tables: &[WatchedTable], interval: Duration, slow_rounds: &mut u8) {
    let mut included = Vec::new();
    for table in tables {
        match table.polls().filter(|_| !table.is_suspect.load(Ordering::Relaxed)) {
            Some(polls) => included.push((table, polls)),
            None => table.wake(),
        }
    }
    let Some((first, _)) = included.first() else { return };
    let polls: Vec<&[String]> = included.iter().map(|(_, polls)| &polls[..]).collect();
    let answer = find_work(first.outbox.store(), &polls).await;
    let is_slow = answer.as_ref().is_some_and(|(_, took)| *took > SLOW_QUERY);
    *slow_rounds = if is_slow { slow_rounds.saturating_add(1) } else { 0 };
    // The indexes of the tables with work, or `None` if all tables become suspects.
    let busy = answer.filter(|_| *slow_rounds < SLOW_ROUNDS).map(|(busy, _)| busy);
    for (place, (table, _)) in included.iter().enumerate() {
        match &busy {
            Some(busy) if busy.contains(&(place as u64)) => table.wake(),
            Some(_) => table.outbox.shared.activity.record_quiet(2 * (interval + QUERY_TIMEOUT)),
            None => {
                table.is_suspect.store(true, Ordering::Relaxed);
                table.wake();
            }
        }
    }
}

/// Queries each suspect alone, again and again.
async fn recheck_suspects(tables: &[WatchedTable]) -> Infallible {
    loop {
        sleep(SUSPECT_INTERVAL).await;
        for table in tables.iter().filter(|table| table.is_suspect.load(Ordering::Relaxed)) {
            let Some(polls) = table.polls() else { continue };
            if find_work(table.outbox.store(), &[&polls])
                .await
                .is_some_and(|(_, took)| took <= SINGLE_TABLE_QUERY_MAX)
            {
                table.is_suspect.store(false, Ordering::Relaxed);
            }
        }
    }
}

/// Returns the indexes in `tables` at which a poll has found a row, and the query's duration. `None` after a failure.
async fn find_work(database: &Database, tables: &[&[String]]) -> Option<(Vec<u64>, Duration)> {
    let branches = tables.iter().enumerate().flat_map(|(place, polls)| {
        polls.iter().map(move |poll| {
            format!("SELECT {place} AS place FROM (\n{}\n) AS work", poll.trim_end().trim_end_matches(';'))
        })
    });
    let select = Sql::written(database.dialect(), branches.collect::<Vec<_>>().join("\nUNION ALL\n"));
    // A single table needs no transaction, and so only one statement.
    let answer = if tables.len() == 1 {
        timeout(
            QUERY_TIMEOUT,
            database.transact(Purpose::Autocommit, |session| run_query(session, select, "")),
        )
        .await
    } else {
        let setting = database.dialect().template(BRIEF_LOCK_WAIT);
        timeout(QUERY_TIMEOUT, database.read(move |session| run_query(session, select, setting))).await
    };
    answer.ok()?.inspect_err(|error| tracing::debug!(%error, "cannot query idle outboxes together")).ok()
}

/// Runs `select` after the statement `setting`, which may be empty.
fn run_query<'s>(
    session: &'s mut Session<'_>,
    select: Sql,
    setting: &'static str,
) -> Pending<'s, (Vec<u64>, Duration)> {
    async move {
        if !setting.is_empty() {
            session.run(setting).await?;
        }
        let began = Instant::now();
        let rows = query(&select).fetch_all(session).await?;
        let places = rows.iter().map(|row: &Row| row.get::<u64>("place")).collect::<Result<_, _>>()?;
        Ok((places, began.elapsed()))
    }
    .boxed()
}
