//! Ordered mode on a source table: decides which rows of a *page*, the result of one read, may be published, and
//! remembers the aggregates that must wait. `page.rs` calls [`Aggregates::admit`] for each page.
//!
//! The relay engine publishes the rows of an aggregate one after the other. So a row may go to the engine if every
//! earlier unsent event of its aggregate is there too. An earlier event may instead be in the retry table, or in the
//! source table as a row that is scheduled, was skipped, or committed behind the cursor. The row then stays in the
//! table, and its aggregate is *blocked* at least until the next *pass*, the next scan from the first pending row.
//!
//! A row joins the retry table without having failed in two cases:
//!
//! - The retry table has a dead letter with the row's id. The row replaces it, and `copies.rs` checks its order.
//! - The source table does not keep its rows, and the aggregate has a dead letter. The row queues behind it, where
//!   operators see it.
//!
//! A *copy* is the retry table's event for a failed row. An aggregate has two identifiers here: its [`OrderKey`] in
//! the source table, and its [`AggregateName`] in the retry table.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crate::event::Event;
use crate::time::Monotonic;

use super::row::{Cursor, OrderKey, Row, RowKey};
use super::{LISTED_MAX, Table};
use crate::safeguard::Safeguard;

/// The most rows of one aggregate that the engine holds, so that a busy aggregate leaves room for the others.
const CHAIN_MAX: usize = 250;
/// How long an aggregate stays blocked before the leader looks again, unless its copy is settled earlier.
const RECHECK: Duration = Duration::from_secs(1);
/// A recheck reads a row of each blocked aggregate, so the wait grows by [`RECHECK`] for this many of them.
const RECHECKS_PER_INTERVAL: usize = 2000;

/// An aggregate's type and id, as the retry table stores them.
pub type AggregateName = (Option<String>, String);

pub(super) fn aggregate_name(event: &Event) -> Option<AggregateName> {
    Some((event.aggregate.kind.clone(), event.aggregate.id.clone()?))
}

/// A search of the source table for the earlier rows of a page's aggregates.
#[derive(Debug)]
pub struct RowSearch {
    /// The position at which the search ends.
    pub up_to: Cursor,
    /// The aggregates to look for.
    pub aggregates: Vec<OrderKey>,
    /// The ids to leave out.
    pub excluded_ids: Vec<Arc<str>>,
}

/// What the retry table has of an aggregate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RetryState {
    /// Events that are NEW or SENDING.
    Unsent,
    /// A dead letter that blocks the aggregate.
    Dead,
}

/// The unfinished events of the retry table.
#[derive(Debug, Default)]
pub struct UnfinishedRetries {
    /// Whether any aggregate has an event that is NEW or SENDING.
    pub has_unsent: bool,
    /// The page's aggregates that have unfinished events, in any order and possibly repeated.
    pub of_page: Vec<(AggregateName, RetryState)>,
}

/// The earlier events of a page's aggregates.
#[derive(Debug, Default)]
pub(super) struct Blockers {
    pub(super) in_retry_table: Vec<(AggregateName, RetryState)>,
    /// The id and aggregate of each pending row that a [`RowSearch`] has found. Empty if no search was needed.
    pub(super) pending: Vec<(Arc<str>, OrderKey)>,
}

impl Blockers {
    /// Returns the ids of the rows that follow a pending row which is not among `rows`. If A1, A2 and A3 are
    /// pending and the page has A1 and A3, then A2 is a *gap*, and A3 would overtake it.
    fn overtaking(&self, rows: &[Row]) -> HashSet<Arc<str>> {
        if self.pending.is_empty() || Safeguard::BehindRow.is_disabled_by_test() {
            return HashSet::new();
        }
        let in_page: HashSet<_> = rows.iter().map(|row| (&row.key.id, row.key.aggregate.as_ref())).collect();
        // `pending` is in the table's order. A row is in place if it precedes its aggregate's first gap in the page.
        let mut aggregates_with_gap = HashSet::new();
        let mut in_place = HashSet::new();
        for (id, aggregate) in &self.pending {
            if !in_page.contains(&(id, Some(aggregate))) {
                aggregates_with_gap.insert(aggregate);
            } else if !aggregates_with_gap.contains(aggregate) {
                in_place.insert(id);
            }
        }
        // A row that has changed since the read is not listed, and so its place is unknown.
        let overtakes = |key: &&RowKey| {
            key.aggregate.as_ref().is_some_and(|aggregate| aggregates_with_gap.contains(aggregate))
                && !in_place.contains(&key.id)
        };
        rows.iter().map(|row| &row.key).filter(overtakes).map(|key| Arc::clone(&key.id)).collect()
    }
}

/// When a blocked aggregate is worth reading again.
#[derive(Clone, Copy, Debug)]
enum BlockedUntil {
    Time(Monotonic),
    /// The engine holds at most this many of its rows.
    Held(usize),
}

/// The rows of a page that do not simply stay in the table.
#[derive(Debug, Default)]
pub(super) struct AdmittedRows {
    /// The rows to publish, and those that cannot be read.
    pub(super) rows: Vec<Row>,
    /// The rows that go to the retry table, in their order.
    pub(super) enqueued: Vec<Row>,
}

/// What the leader remembers about aggregates between pages. `admit` blocks them, and `begin_pass` unblocks them.
#[derive(Debug, Default)]
pub(super) struct Aggregates {
    /// The number of rows that the engine holds of each aggregate.
    held: HashMap<OrderKey, usize>,
    blocked: BTreeMap<OrderKey, BlockedUntil>,
    /// The blocked aggregates that wait for the retry table.
    behind_copies: HashMap<AggregateName, OrderKey>,
    /// The aggregates whose rows remain possible duplicates: they were blocked, and so not read, during the pass that
    /// flagged all rows as such (`duplicates.rs`).
    pub(super) maybe_published: HashSet<OrderKey>,
    /// Whether this pass has left rows behind whose aggregate did not fit into `blocked`.
    pub(super) has_overflowed: bool,
}

impl Aggregates {
    /// Counts a row that is passed to the engine, until [`Self::release`] at its settle or the expiry of its claim.
    pub(super) fn hold(&mut self, row: &RowKey) {
        let Some(aggregate) = &row.aggregate else { return };
        *self.held.entry(Arc::clone(aggregate)).or_default() += 1;
    }

    pub(super) fn release(&mut self, row: &RowKey) {
        let Some(aggregate) = &row.aggregate else { return };
        match self.held.get_mut(aggregate) {
            Some(rows @ 2..) => *rows -= 1,
            Some(_) | None => drop(self.held.remove(aggregate)),
        }
    }

    pub(super) fn blocked(&self) -> Vec<OrderKey> {
        self.blocked.keys().cloned().collect()
    }

    /// Records that an event of this aggregate has finished in the retry table.
    pub(super) fn copy_finished(&mut self, name: &AggregateName) {
        if let Some(until) = self.behind_copies.remove(name).and_then(|key| self.blocked.get_mut(&key)) {
            // A time in the past, so that the next pass unblocks the aggregate.
            *until = BlockedUntil::Time(Monotonic::default());
        }
    }

    /// Returns whether the next pass would read some blocked aggregate again.
    pub(super) fn has_ready(&self, now: Monotonic) -> bool {
        self.blocked.iter().any(|(aggregate, until)| is_ready(&self.held, now, aggregate, *until))
    }

    /// Records the end of a complete pass. It has not seen the rows of the blocked aggregates.
    pub(super) fn complete_pass(&mut self, may_have_duplicates: bool) {
        let Self { blocked, maybe_published, .. } = self;
        maybe_published.retain(|aggregate| blocked.contains_key(aggregate));
        if may_have_duplicates {
            maybe_published.extend(blocked.keys().cloned());
        }
    }

    /// Unblocks the aggregates that are worth reading again. Only a new pass may do that.
    pub(super) fn begin_pass(&mut self, now: Monotonic) {
        let Self { held, blocked, behind_copies, .. } = self;
        blocked.retain(|aggregate, until| !is_ready(held, now, aggregate, *until));
        behind_copies.retain(|_, aggregate| blocked.contains_key(aggregate));
        self.has_overflowed = false;
    }

    /// Sorts out the rows of a page, and blocks the aggregates of those that stay behind.
    pub(super) fn admit(
        &mut self,
        now: Monotonic,
        rows: Vec<Row>,
        blockers: &Blockers,
        table: Table,
    ) -> AdmittedRows {
        let overtaking = blockers.overtaking(&rows);
        // If an aggregate is listed several times, `Dead` outweighs `Unsent`.
        let mut in_retry_table = HashMap::<&AggregateName, RetryState>::new();
        for (name, state) in &blockers.in_retry_table {
            in_retry_table.entry(name).and_modify(|known| *known = (*known).max(*state)).or_insert(*state);
        }

        let intervals = u32::try_from(1 + self.blocked.len() / RECHECKS_PER_INTERVAL).unwrap_or(u32::MAX);
        let recheck = BlockedUntil::Time(now.plus(RECHECK * intervals));
        let mut admitted = AdmittedRows::default();
        let mut in_page = HashMap::<OrderKey, usize>::with_capacity(rows.len());
        let mut replacing_dead_copy = HashSet::new();
        let mut newly_blocked = HashMap::new();

        for row in rows {
            let Some(aggregate) = row.key.aggregate.clone() else {
                admitted.rows.push(row);
                continue;
            };
            if row.key.has_dead_copy {
                // The dead letter may be what blocks this aggregate, so its row waits for nothing.
                if row.event.is_ok() {
                    replacing_dead_copy.insert(aggregate);
                    admitted.enqueued.push(row);
                } else {
                    newly_blocked.insert(aggregate, recheck);
                    admitted.rows.push(row);
                }
                continue;
            }

            // Leave this row in the table. The replacement of a dead copy makes the pass begin again, so it holds
            // back only the rest of this page, and does not block its aggregate.
            if replacing_dead_copy.contains(&aggregate)
                || newly_blocked.contains_key(&aggregate)
                || self.blocked.contains_key(&aggregate)
            {
                continue;
            }

            let name =
                row.event.as_ref().ok().filter(|_| !in_retry_table.is_empty()).and_then(aggregate_name);
            // The retry table may have no column for the aggregate's type.
            let retry_state = (name.as_ref())
                .and_then(|name| {
                    in_retry_table.get(name).or_else(|| in_retry_table.get(&(None, name.1.clone())))
                })
                .copied();
            let joins_retry_table = !table.keeps_rows && retry_state == Some(RetryState::Dead);
            let page_rows = in_page.entry(Arc::clone(&aggregate)).or_default();
            let held = *page_rows + self.held.get(&aggregate).copied().unwrap_or(0);

            if overtaking.contains(&*row.key.id) {
                newly_blocked.insert(aggregate, recheck);
            } else if row.event.is_err() {
                // `page.rs` skips the unreadable row for a while, and later rows must not overtake it.
                newly_blocked.insert(aggregate, recheck);
                admitted.rows.push(row);
            } else if joins_retry_table && held > 0 {
                // If a held row failed, its copy would get a later place than this one.
                newly_blocked.insert(aggregate, BlockedUntil::Held(0));
            } else if joins_retry_table {
                admitted.enqueued.push(row);
            } else if let Some(name) =
                name.filter(|_| retry_state.is_some() && !Safeguard::BehindCopy.is_disabled_by_test())
            {
                self.behind_copies.insert(name, Arc::clone(&aggregate));
                newly_blocked.insert(aggregate, recheck);
            } else if held >= CHAIN_MAX {
                newly_blocked.insert(aggregate, BlockedUntil::Held(CHAIN_MAX / 2));
            } else {
                *page_rows += 1;
                admitted.rows.push(row);
            }
        }

        // Each read lists the blocked aggregates. If they do not fit, `page.rs` searches for earlier rows instead.
        if self.blocked.len() + newly_blocked.len() <= LISTED_MAX {
            self.blocked.extend(newly_blocked);
        } else {
            self.has_overflowed = true;
        }
        admitted
    }
}

fn is_ready(
    held: &HashMap<OrderKey, usize>,
    now: Monotonic,
    aggregate: &OrderKey,
    until: BlockedUntil,
) -> bool {
    match until {
        BlockedUntil::Time(time) => now >= time,
        BlockedUntil::Held(rows) => held.get(aggregate).is_none_or(|held| *held <= rows),
    }
}
