//! Wakes *followers*: the events that an ordered claim has postponed behind an earlier event of their aggregate.
//!
//! If the *head*, the aggregate's earliest NEW event, has a backoff of an hour, a claim postpones its followers by an
//! hour too. If the head is then deleted or made due, they must become due again. Plain SQL can make that change, so
//! consign has to poll for it:
//!
//! - A claim *marks* each long postponement, by setting `locked_until` to the new due time. A table that cannot
//!   hold this mark gets only short postponements.
//! - Sweeps scan the events that are not due, one page per sweep. A marked event is woken if no dead letter blocks it, and
//!   its head is due, or is itself only a marked follower. Other rows are not written.
//!
//! The followers of a dead letter are postponed for an hour. The scan reads only statuses, so it does not matter which
//! program ends the dead letter.
//!
//! If the row of an event outlasts its end, followers are postponed for an hour whatever they wait for, and so each is written
//! only once. When an event has ended, the relay's next claim wakes only the aggregate's next row, and a chain passes through
//! the marked rows behind it. The scan then wakes only such a first row too, and is needed only after a crash or plain SQL.
//!
//! A claim postpones only due events, so waking a follower never cuts short its own schedule, a backoff or a pause.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consign_core::chain_plan::Waiting;
use consign_core::event::EventId;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::OrderedOutbox;
use crate::driver::database::{Backend, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::table::introspection::TableShape;

/// The longest postponement without a mark. It covers `DEAD_DELAY`, which a plan rounds up.
pub(super) const SHORT_DELAY_MAX: Duration = Duration::from_secs(32);
/// The pause between two scans.
const SCAN_INTERVAL: Duration = Duration::from_secs(15);
const WATCH: Duration = Duration::from_millis(1_500);
const PAGE_ROWS: u32 = 2_000;
/// An aggregate's SENDING rows are slow once claims have seen the same follower wait for this long.
const BRIEF_HOLD: Duration = Duration::from_millis(200);
/// How long a claim remembers such a follower that it no longer sees.
const HOLD_MEMORY: Duration = Duration::from_secs(2);

/// The statements for marked postponements.
#[derive(Debug)]
pub(super) struct FollowerStatements {
    /// Postpones and marks followers. The claim runs it.
    pub(super) defer: Sql,
    /// Reads the rows behind a follower.
    pub(super) later: Sql,
    pub(super) any: Sql,
    /// The second statement of each pair is for a relay that wakes only the first follower.
    pub(super) first_pages: [Sql; 2],
    pub(super) next_pages: [Sql; 2],
    pub(super) wakes: [Sql; 2],
}

/// The aggregates whose followers this relay has just postponed, each by one of its rows.
///
/// Another relay may end the head meanwhile. Its wake-up misses a postponement that is not committed yet, and it reports no
/// event that is younger than a second. So this relay checks each aggregate in its next claim, and again after [`WATCH`].
#[derive(Debug, Default)]
pub(super) struct FollowerWatch {
    checks: Mutex<Vec<(Instant, String)>>,
    /// Whether any claim has used this way of waking.
    is_used: AtomicBool,
    /// Whether the last claim has postponed more followers than its page had. Further ones may still hide the newer events,
    /// so the next claim reads the newest rows.
    pub(super) has_found_crowd: AtomicBool,
    /// When a claim first and last saw each head wait behind a SENDING row.
    held_heads: Mutex<HashMap<String, (Instant, Instant)>>,
}

impl FollowerWatch {
    /// Sets [`Waiting::is_held_briefly`] in the rows of a page.
    pub(super) fn mark_brief_holds(&self, now: Instant, page: &mut [Waiting]) {
        let mut heads = self.held_heads.lock().unwrap_or_else(PoisonError::into_inner);
        for row in page.iter_mut().filter(|row| row.held) {
            let (first_seen, last_seen) = heads.entry(row.head.clone()).or_insert((now, now));
            *last_seen = now;
            row.is_held_briefly = now - *first_seen < BRIEF_HOLD;
        }
        heads.retain(|_, (_, last_seen)| now - *last_seen < HOLD_MEMORY);
    }

    pub(super) fn add(&self, heads: BTreeSet<String>) {
        let now = Instant::now();
        let checks = heads.into_iter().flat_map(|head| [(now, head.clone()), (now + WATCH, head)]);
        self.checks.lock().unwrap_or_else(PoisonError::into_inner).extend(checks);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.checks.lock().unwrap_or_else(PoisonError::into_inner).is_empty()
    }

    /// Returns the rows whose aggregates are to be checked now, with the `finished` ones.
    pub(super) fn take_due(&self, finished: &[EventId]) -> Vec<String> {
        self.is_used.store(true, Ordering::Relaxed);
        let now = Instant::now();
        let mut checks = self.checks.lock().unwrap_or_else(PoisonError::into_inner);
        let due = checks.extract_if(.., |(at, _)| *at <= now).map(|(_, id)| id);
        due.chain(finished.iter().map(|id| id.as_str().into())).collect::<BTreeSet<_>>().into_iter().collect()
    }
}

/// The progress of the scan. A full page leads to `After`, and any other result to `Ended`. The next scan begins
/// [`SCAN_INTERVAL`] after that.
#[derive(Clone, Debug, Default)]
pub(super) enum FollowerScan {
    #[default]
    Due,
    /// The last row that was read.
    After {
        due_at: String,
        id: String,
    },
    Ended(Instant),
}

/// Returns whether the table can hold the mark, which is a `locked_until` that equals the due time.
pub(super) fn can_mark(shape: &TableShape) -> bool {
    let declared = |name| shape.column(name).map(|column| &column.declared);
    shape.saves_delays() && declared("locked_until") == declared("available_at")
}

impl<D: Backend> OrderedOutbox<D> {
    fn scan(&self) -> MutexGuard<'_, FollowerScan> {
        self.shared.scan.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Scans the next page if a scan is due, and wakes the followers in it that no longer have to wait.
    pub(super) async fn wake_followers(&self) -> Result<(), StoreError> {
        let scan = self.scan().clone();
        if matches!(scan, FollowerScan::Ended(at) if at.elapsed() < SCAN_INTERVAL) {
            return Ok(());
        }

        // A failed read ends the scan too.
        *self.scan() = FollowerScan::Ended(Instant::now());
        let prepared = self.outbox.prepared().await?;
        let statements = self.statements().await?;
        let Some(followers) = &statements.followers else { return Ok(()) };

        let variant = usize::from(self.shared.watch.is_used.load(Ordering::Relaxed));
        let ids = &prepared.ids;
        let select = match &scan {
            FollowerScan::After { due_at, id } => {
                query(&followers.next_pages[variant]).set("due_at", due_at).set("id", ids.bind(id))
            }
            FollowerScan::Due | FollowerScan::Ended(_) => query(&followers.first_pages[variant]),
        };
        let select = select.set("limit", PAGE_ROWS);
        // PostgreSQL needs the plan settings of a sweep's transaction. SQLite must not lock its file.
        let purpose = if self.outbox.dialect().locks_all { Purpose::Autocommit } else { Purpose::Settle };
        let store = self.outbox.store();
        let rows =
            store.transact(purpose, |session| async { Ok(select.fetch_all(session).await?) }.boxed()).await?;

        let read =
            |row: &Row| Ok((ids.find(row, "event_id")?, row.get("due_at")?, ids.find(row, "free_head")?));
        let mut to_wake = BTreeSet::new();
        for row in &rows {
            let (Some(id), Some(due_at), head) = read(row).map_err(|error| store.classify_sql(&error))?
            else {
                continue;
            };
            // `head` is set only if this row can be woken. Wake the head too: it may be a marked row in another
            // page, and a claim would postpone this row behind it again.
            to_wake.extend(head.into_iter().flat_map(|head| [head, id.clone()]));
            if rows.len() == PAGE_ROWS as usize {
                *self.scan() = FollowerScan::After { due_at, id };
            }
        }
        if to_wake.is_empty() {
            return Ok(());
        }

        // This skips the rows that another transaction has locked, so it cannot deadlock with a claim.
        let lock = query(&statements.defer_lock).list("ids", to_wake.iter().map(|id| ids.bind(id)));
        let wake = query(&followers.wakes[variant]);
        let waking = store.transact(Purpose::Settle, move |session| {
            async move {
                let ids = &prepared.ids;
                let rows = lock.fetch_all(session).await?;
                let locked: Vec<String> =
                    rows.iter().map(|row| ids.read(row, 0)).collect::<Result<_, _>>()?;
                wake.list("ids", locked.iter().map(|id| ids.bind(id))).execute(session).await?;
                Ok(())
            }
            .boxed()
        });
        waking.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_is_brief_until_claims_have_seen_it_for_a_while() {
        let watch = FollowerWatch::default();
        let start = Instant::now();
        let is_brief = |head: &str, after: Duration| {
            let mut page = [Waiting { head: head.into(), held: true, ..Waiting::default() }];
            watch.mark_brief_holds(start + after, &mut page);
            page[0].is_held_briefly
        };

        assert!(is_brief("a", Duration::ZERO) && is_brief("a", BRIEF_HOLD / 2));
        assert!(!is_brief("a", BRIEF_HOLD));
        assert!(is_brief("b", BRIEF_HOLD + HOLD_MEMORY), "each head has its own time");
        assert!(is_brief("a", BRIEF_HOLD + HOLD_MEMORY), "a head that was not seen is forgotten");
    }
}
