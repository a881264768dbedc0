//! Chooses which due rows an ordered claim takes, and which it postpones. This module does no I/O.
//!
//! The *head* of an aggregate is its earliest NEW row. A *chain* is the head and the rows that directly
//! follow it, without the scheduled ones. A claim may take only chains, and none of an aggregate that has a SENDING
//! row. It works in four steps:
//!
//! 1. It reads a *page* of due rows, without locks.
//! 2. [`chains_wanted`] names the aggregates about which the page says too little, and the claim reads their
//!    earliest rows.
//! 3. [`plan`] chooses the rows to claim. It also postpones blocked rows, which would otherwise fill every
//!    page and hide the rows of other aggregates.
//! 4. The claim locks the chosen rows, and [`unbroken`] drops those that follow a row that it could not lock.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use crate::outbox::order::DEAD_DELAY;
use crate::outbox::row::cut;

/// Postponement for rows behind a SENDING row. It is short, because they wait only for the broker's confirm.
const BEHIND_SENDING_DELAY: Duration = Duration::from_millis(100);
/// The same for rows whose head is not even in the page, so that their turn is far off. With a shorter delay,
/// claims would constantly reschedule the rows of one long aggregate.
const FAR_BEHIND_SENDING_DELAY: Duration = Duration::from_secs(1);

/// A NEW row, as read by an ordered claim.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about one row")]
pub struct Waiting {
    /// The row's event id.
    pub id: String,
    /// The event id of the aggregate's earliest NEW row. A row without an aggregate is its own head.
    pub head: String,
    /// Whether any row of the aggregate is SENDING, which blocks this one.
    pub held: bool,
    /// Whether an earlier row of the aggregate is DEAD and blocks this one.
    pub dead: bool,
    /// Microseconds until the row is due; zero or negative if it is due.
    pub wait_micros: i64,
    /// The size of the payload.
    pub payload_bytes: u64,
    /// Whether the row's lease has expired twice. Publishing it may be what crashes relays, so it is claimed
    /// alone as a suspected poison message.
    pub suspect: bool,
    /// Whether the row's last attempt has failed.
    pub has_failed: bool,
}

/// The limits of one claim.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of rows to claim.
    pub rows: usize,
    /// Maximum total payload size. A claim always takes at least one row.
    pub bytes: usize,
    /// Number of rows to read. A shorter page means that no more rows are due.
    pub page: usize,
}

impl Limits {
    /// Returns the limits for a claim. The page is larger than `rows`, because some rows will be blocked.
    pub fn new(rows: u32, bytes: usize) -> Self {
        let rows = rows as usize;
        Self { rows, bytes, page: rows + rows / 8 + 8 }
    }
}

/// The rows that a claim takes, and the rows that it postpones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The rows to claim: all heads, then all second rows, and so on, so that limits only shorten chains.
    pub rows: Vec<Planned>,
    /// Whether the only row is a suspected poison message.
    pub suspect: bool,
    /// The ids of blocked rows, grouped by their postponement in microseconds.
    pub deferred: BTreeMap<i64, Vec<String>>,
    /// Whether more rows may be due, so that another claim should follow immediately.
    pub more: bool,
}

/// A row to claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    /// The row's event id.
    pub id: String,
    /// The event id of its aggregate's head.
    pub head: String,
    pub payload_bytes: u64,
}

/// The rows of the page that belong to one aggregate, in page order.
struct AggregateRows<'a> {
    head: &'a str,
    due: Vec<&'a Waiting>,
}

/// Returns the heads whose chains must be read before planning, each with the number of rows to read. A chain
/// is needed if its aggregate has several rows in the page, or if its head is not in the page.
pub fn chains_wanted(page: &[Waiting], limits: Limits) -> Vec<(String, u32)> {
    let groups = group_by_aggregate(page)
        .into_iter()
        .filter(|group| !group.is_only_head() && !group.has_sending_row());
    groups
        .map(|group| {
            // Read one extra row, because the head may not be in the page.
            let length = (group.due.len() + 1).min(limits.rows);
            (group.head.to_owned(), u32::try_from(length).unwrap_or(u32::MAX))
        })
        .collect()
}

/// Plans a claim. `page` holds the due rows, longest waiting first. `chains` holds the earliest NEW rows, due
/// or not, of each aggregate that [`chains_wanted`] returned.
pub fn plan(page: &[Waiting], chains: &BTreeMap<String, Vec<Waiting>>, limits: Limits) -> Plan {
    let mut postponements = Postponements::default();
    // For each aggregate, find the chain that can be claimed, and set the blocked rows aside.
    let mut claimable: Vec<Vec<&Waiting>> = Vec::new();
    let mut behind_sending = Vec::new();
    for group in group_by_aggregate(page) {
        if group.has_sending_row() {
            behind_sending.extend(group.due);
            continue;
        }

        let earliest: Vec<&Waiting> = if group.is_only_head() {
            group.due.clone()
        } else {
            chains.get(group.head).into_iter().flatten().collect()
        };

        // The chain ends at the first row that is blocked or not due. The rows behind that one must wait.
        let ready = earliest.iter().take_while(|row| row.is_ready()).count();
        if let Some(blocker) = earliest.get(ready) {
            let ready_ids: HashSet<&str> = earliest[..ready].iter().map(|row| row.id.as_str()).collect();
            let behind = group.due.iter().copied().filter(|row| !ready_ids.contains(row.id.as_str()));
            if blocker.held {
                behind_sending.extend(behind);
            } else {
                postponements.push(blocker.delay(), behind);
            }
        }

        let chain = end_at_failure(isolate_suspect(&earliest[..ready]));
        if !chain.is_empty() {
            claimable.push(chain.to_vec());
        }
    }

    // Apply the claim's limits: first the number of rows, then their total size.
    let rows = interleave(&claimable, limits.rows);
    let sizes: Vec<(u64, bool)> = rows.iter().map(|row| (row.payload_bytes, row.suspect)).collect();
    let fitting = cut(&sizes, limits.bytes);
    let is_page_full = page.len() >= limits.page;

    // Postpone rows behind a SENDING row only if they crowd claimable rows out of the page.
    if is_page_full && fitting <= limits.rows / 2 {
        let heads: HashSet<&str> =
            page.iter().filter(|row| row.id == row.head).map(|row| row.id.as_str()).collect();
        let (head_in_page, head_elsewhere): (Vec<&Waiting>, Vec<&Waiting>) =
            behind_sending.into_iter().partition(|row| heads.contains(row.head.as_str()));
        postponements.push(BEHIND_SENDING_DELAY, head_in_page.into_iter());
        postponements.push(FAR_BEHIND_SENDING_DELAY, head_elsewhere.into_iter());
    }

    let total: usize = claimable.iter().map(Vec::len).sum();
    Plan {
        suspect: rows.first().is_some_and(|row| row.suspect),
        more: is_page_full || fitting < total,
        rows: rows[..fitting]
            .iter()
            .map(|row| Planned {
                id: row.id.clone(),
                head: row.head.clone(),
                payload_bytes: row.payload_bytes,
            })
            .collect(),
        deferred: postponements.0,
    }
}

/// Returns the planned rows in order, ending each chain before its first row that could not be locked.
pub fn unbroken(planned: &[Planned], is_locked: impl Fn(&str) -> bool) -> Vec<&Planned> {
    let mut broken = HashSet::new();
    planned
        .iter()
        .filter(|row| {
            let is_intact = !broken.contains(row.head.as_str()) && is_locked(&row.id);
            if !is_intact {
                broken.insert(row.head.as_str());
            }
            is_intact
        })
        .collect()
}

impl AggregateRows<'_> {
    /// Returns whether the group is just the head, so that its chain need not be read.
    fn is_only_head(&self) -> bool {
        self.due.len() == 1 && self.due[0].id == self.head
    }

    fn has_sending_row(&self) -> bool {
        self.due.iter().any(|row| row.held)
    }
}

impl Waiting {
    /// Returns whether the row is due, and neither a SENDING nor a DEAD row blocks it.
    pub(crate) fn is_ready(&self) -> bool {
        !self.held && !self.dead && self.wait_micros <= 0
    }

    /// Returns how long the rows behind this blocked row must wait.
    fn delay(&self) -> Duration {
        if self.dead {
            return DEAD_DELAY;
        }
        Duration::from_micros(u64::try_from(self.wait_micros).unwrap_or(0))
    }
}

/// Groups the page's rows by their head. The groups are in the order of their first rows.
fn group_by_aggregate(page: &[Waiting]) -> Vec<AggregateRows<'_>> {
    let mut index_of_head = HashMap::new();
    let mut groups: Vec<AggregateRows<'_>> = Vec::new();
    for row in page {
        let index = *index_of_head.entry(row.head.as_str()).or_insert(groups.len());
        if index == groups.len() {
            groups.push(AggregateRows { head: &row.head, due: Vec::new() });
        }
        groups[index].due.push(row);
    }
    groups
}

/// Ends a chain before a suspected poison message, or after it if it is the head, so it is claimed alone.
fn isolate_suspect<'l, 'a>(ready: &'l [&'a Waiting]) -> &'l [&'a Waiting] {
    match ready.iter().position(|row| row.suspect) {
        Some(0) => &ready[..1],
        Some(index) => &ready[..index],
        None => ready,
    }
}

/// Ends a chain with a row that has failed. That row will probably fail again, and each attempt would otherwise claim
/// and release all rows behind it. If those have failed too, as in an outage of competing relays, the chain goes on.
fn end_at_failure<'l, 'a>(ready: &'l [&'a Waiting]) -> &'l [&'a Waiting] {
    let last = ready.windows(2).position(|pair| pair[0].has_failed && !pair[1].has_failed);
    last.map_or(ready, |last| &ready[..=last])
}

/// Interleaves the chains: all first rows, then all second rows, and so on, up to `rows_max`.
fn interleave<'a>(chains: &[Vec<&'a Waiting>], rows_max: usize) -> Vec<&'a Waiting> {
    let longest = chains.iter().map(Vec::len).max().unwrap_or(0);
    let rows =
        (0..longest).flat_map(|index| chains.iter().filter_map(move |chain| chain.get(index).copied()));
    rows.take(rows_max).collect()
}

/// The ids of the rows to postpone, by their delay in microseconds.
#[derive(Default)]
struct Postponements(BTreeMap<i64, Vec<String>>);

impl Postponements {
    /// Adds rows. Delays are rounded up by at most an eighth, so that one statement can postpone many rows.
    fn push<'a>(&mut self, delay: Duration, rows: impl Iterator<Item = &'a Waiting>) {
        let micros = i64::try_from(delay.as_micros()).unwrap_or(i64::MAX);
        let ids: Vec<String> = rows.map(|row| row.id.clone()).collect();
        if micros > 0 && !ids.is_empty() {
            self.0.entry(rounded(micros)).or_default().extend(ids);
        }
    }
}

/// Rounds up to four significant binary digits, so that similar delays become equal.
fn rounded(micros: i64) -> i64 {
    let unit = 1_i64 << (micros.max(1).ilog2().saturating_sub(3));
    micros.saturating_add(unit - 1) / unit * unit
}

#[cfg(test)]
mod tests;
