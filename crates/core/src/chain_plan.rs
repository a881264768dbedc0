//! Chooses which due rows an ordered claim takes, and which it postpones. The store runs the statements
//! (`store/src/outbox/ordered/claim.rs`).
//!
//! The *head* of an aggregate is its earliest NEW row. A *chain* is the head and the rows that directly
//! follow it, without the scheduled ones that are not due. `schedule.rs` places those that are. A claim may take only chains, and none of an aggregate that has a SENDING
//! row. It works in four steps:
//!
//! 1. It reads a *page* of due rows, without locks.
//! 2. [`chains_wanted`] names the aggregates about which the page says too little, and the claim reads their
//!    earliest rows.
//! 3. [`plan`] chooses the rows to claim. It also postpones blocked rows, which would otherwise fill every
//!    page and hide the rows of other aggregates.
//! 4. The claim locks the chosen rows, and [`unbroken`] drops those that follow a row that it could not lock.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use crate::lanes::{Lane, QuotaCheck, Quotas};

mod schedule;

pub use schedule::{Schedule, in_places};

/// Interval at which blocked rows are checked again, if their table cannot mark them for a wake-up.
pub const DEAD_DELAY: Duration = Duration::from_secs(30);
/// Postponement for rows behind a SENDING row, if nothing wakes them.
const BEHIND_SENDING_DELAY: Duration = Duration::from_millis(100);
/// The same for rows whose head is not even in the page, so that their turn is far off. With a shorter delay,
/// claims would constantly reschedule the rows of one long aggregate.
const FAR_BEHIND_SENDING_DELAY: Duration = Duration::from_secs(1);
/// Postponement for a follower that is woken when it no longer has to wait (`store/src/outbox/ordered/followers.rs`).
pub const WOKEN_DELAY: Duration = Duration::from_hours(1);
/// The rows by which a plan may exceed a quota, in case some of them are locked.
const QUOTA_SLACK: usize = 8;
/// The rows that are read of a *scattered* chain, whose head is not in a full page that has later rows of it. One INSERT
/// gives many rows the same due time, and their ids then decide their places in the page.
const SCATTERED_ROWS: usize = 7;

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
    /// Whether that SENDING row is new, so that it will probably be SENT before a postponement would pay off.
    pub is_held_briefly: bool,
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
    /// `None` if the row is malformed.
    pub lane: Option<Lane>,
    /// Whether the row has been postponed until its predecessor's end, so that later rows may be too.
    pub was_postponed: bool,
    /// The times that decide the row's place in its chain.
    pub schedule: Schedule,
}

/// The limits of one claim.
#[derive(Clone, Copy, Debug)]
pub struct Limits<'q> {
    /// Maximum number of rows to claim.
    pub rows: usize,
    /// Maximum total payload size. A claim always takes at least one row.
    pub bytes: usize,
    /// Number of rows to read. A shorter page means that no more rows are due.
    pub page: usize,
    /// The limits on the rows of HTTP destinations.
    pub quotas: Option<&'q Quotas>,
    /// Whether the end of an event wakes its follower.
    pub wakes_followers: bool,
    /// See [`ClaimRequest::confirmed_types`](crate::lease::ClaimRequest::confirmed_types).
    pub confirmed_types: Option<&'q BTreeSet<String>>,
}

impl Limits<'_> {
    /// Returns the limits for a claim. The page is larger than `rows`, because some rows will be blocked.
    pub fn new(rows: u32, bytes: usize) -> Self {
        let rows = rows as usize;
        Self {
            rows,
            bytes,
            page: rows + rows / 8 + 8,
            quotas: None,
            wakes_followers: false,
            confirmed_types: None,
        }
    }

    fn has_quota(&self, row: &Waiting) -> bool {
        self.quotas.zip(row.lane.as_ref()).is_some_and(|(quotas, lane)| quotas.limits(lane))
    }

    /// Ends a chain with the first row that may be unroutable. All rows behind it would be claimed only to be released.
    fn end_at_unconfirmed_type<'l, 'a>(&self, ready: &'l [&'a Waiting]) -> &'l [&'a Waiting] {
        let Some(types) = self.confirmed_types else { return ready };
        let is_unconfirmed = |row: &&Waiting| {
            row.lane.as_ref().is_some_and(|lane| !types.contains(lane.columns().1)) && !self.has_quota(row)
        };
        ready.iter().position(is_unconfirmed).map_or(ready, |last| &ready[..=last])
    }

    /// Returns the most rows of a chain that begins with this one.
    fn chain_rows(&self, first: &Waiting) -> usize {
        self.quotas.filter(|_| self.has_quota(first)).map_or(usize::MAX, |quotas| quotas.chain_rows)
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
    /// The lanes of the rows that exceed their quotas.
    pub left: BTreeSet<Lane>,
    /// The heads of the aggregates whose followers are postponed by [`WOKEN_DELAY`].
    pub awaited_heads: BTreeSet<String>,
    /// If the page is full, a follower that is postponed by [`WOKEN_DELAY`]. The claim postpones the later rows of its
    /// aggregate with it, because they would fill the next pages.
    pub crowding_follower: Option<String>,
}

/// A row to claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    /// The row's event id.
    pub id: String,
    /// The event id of its aggregate's head.
    pub head: String,
    /// The size of the payload.
    pub payload_bytes: u64,
    /// `None` if the row is malformed.
    pub lane: Option<Lane>,
}

/// The rows of the page that belong to one aggregate, in page order.
struct AggregateRows<'a> {
    head: &'a str,
    due: Vec<&'a Waiting>,
}

/// Returns the heads whose chains must be read before planning, each with the number of rows to read. A chain
/// is needed if its aggregate has several rows in the page, or if its head is not in the page.
pub fn chains_wanted(page: &[Waiting], limits: Limits<'_>) -> Vec<(String, u32)> {
    let mut groups = group_by_aggregate(page);
    groups.retain(|group| !group.has_sending_row());
    let share = limits.rows / groups.len().max(1);

    let wanted = |group: &AggregateRows<'_>| {
        // Read one extra row, because the head may not be in the page. Nor are the followers of a woken head.
        let first = group.due[0];
        let hidden = if first.was_postponed { share.min(limits.chain_rows(first)) } else { 0 };
        let is_scattered = page.len() >= limits.page && !group.has_head();
        let scattered = if is_scattered { SCATTERED_ROWS.min(limits.chain_rows(first)) } else { 0 };
        let length = (group.due.len().max(hidden).max(scattered) + 1).min(limits.rows);
        (!group.is_only_head() || hidden > 1)
            .then(|| (group.head.to_owned(), u32::try_from(length).unwrap_or(u32::MAX)))
    };
    groups.iter().filter_map(wanted).collect()
}

/// Plans a claim. `page` holds the due rows, longest waiting first. `chains` holds the earliest NEW rows, due
/// or not, of each aggregate that [`chains_wanted`] returned.
pub fn plan(page: &[Waiting], chains: &BTreeMap<String, Vec<Waiting>>, limits: Limits<'_>) -> Plan {
    let mut postponements = Postponements { limits, rows: BTreeMap::new(), awaited_heads: BTreeSet::new() };
    let mut check = QuotaCheck::new(limits.quotas).with_slack(QUOTA_SLACK);
    let leaves_suspects = limits.quotas.is_some_and(Quotas::leaves_suspects);

    // For each aggregate, find the chain that can be claimed, and set the blocked rows aside.
    let mut claimable: Vec<Vec<&Waiting>> = Vec::new();
    let mut behind_sending = Vec::new();
    // A scattered chain reserves room for all its rows. If only the heads were claimed, their followers would stay at the
    // front of the index, and each would have to be postponed and woken.
    let is_page_full = page.len() >= limits.page;
    let mut reserved = 0;
    for group in group_by_aggregate(page) {
        if group.has_sending_row() {
            behind_sending.extend(&group.due);
            continue;
        }

        let earliest: Vec<&Waiting> = match chains.get(group.head) {
            Some(chain) => chain.iter().collect(),
            // A row without an aggregate has no chain.
            None if group.due.len() == 1 && group.due[0].id == group.head => group.due.clone(),
            None => Vec::new(),
        };

        // The chain ends at the first row that is blocked or not due. The rows behind that one must wait.
        let ready = earliest.iter().take_while(|row| row.is_ready()).count();
        if let Some(blocker) = earliest.get(ready) {
            let ready_ids: HashSet<&str> = earliest[..ready].iter().map(|row| row.id.as_str()).collect();
            let behind = group.due.iter().copied().filter(|row| !ready_ids.contains(row.id.as_str()));
            if blocker.held {
                behind_sending.extend(behind);
            } else if blocker.dead || limits.wakes_followers {
                postponements.push_until_woken(behind);
            } else {
                postponements.push_for(blocker.delay(), behind);
            }
        }

        let chain = limits.end_at_unconfirmed_type(end_at_failure(isolate_suspect(&earliest[..ready])));
        match chain.first() {
            Some(_) if reserved >= limits.rows && reserved > claimable.len() => {}
            Some(first) if !(first.suspect && leaves_suspects) && check.admits(first.lane.as_ref()) => {
                let length = chain.len().min(limits.chain_rows(first));
                reserved += if is_page_full && !group.has_head() { length } else { 1 };
                claimable.push(chain[..length].to_vec());
            }
            // The followers of a row without a quota wait like those of a running one.
            Some(first) if ready == earliest.len() => {
                behind_sending.extend(group.due.iter().filter(|row| row.id != first.id));
            }
            Some(_) | None => {}
        }
    }

    // Apply the claim's limits: first the number of rows, then their total size.
    let rows = interleave(&claimable, limits.rows, &mut check);
    let sizes: Vec<(u64, bool)> = rows.iter().map(|row| (row.payload_bytes, row.suspect)).collect();
    let fitting = cut(&sizes, limits.bytes);

    // Postpone rows behind a SENDING row only if they crowd claimable rows out of the page. A call can take minutes, but a broker
    // usually confirms at once. Postponing a backlog that moves would only add a write to each row.
    if is_page_full && fitting <= limits.rows / 2 {
        behind_sending.retain(|row| !row.is_held_briefly || limits.has_quota(row));
        postponements.push_behind_sending(page, behind_sending);
    }

    let woken = postponements.rows.get(&rounded(micros(WOKEN_DELAY))).filter(|_| is_page_full);
    let crowding_follower = woken.and_then(|ids| first_of_largest_group(page, ids));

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
                lane: row.lane.clone(),
            })
            .collect(),
        deferred: postponements.rows,
        awaited_heads: postponements.awaited_heads,
        crowding_follower,
        left: check.into_left(),
    }
}

/// Returns the first of the rows `ids` in the aggregate that has the most of them.
fn first_of_largest_group(page: &[Waiting], ids: &[String]) -> Option<String> {
    let ids: HashSet<&String> = ids.iter().collect();
    let groups = group_by_aggregate(page.iter().filter(|row| ids.contains(&row.id)));
    groups.iter().max_by_key(|group| group.due.len()).map(|group| group.due[0].id.clone())
}

/// Returns the planned rows in order, ending each chain before its first row that the claim cannot take.
pub fn unbroken(planned: &[Planned], mut can_take: impl FnMut(&Planned) -> bool) -> Vec<&Planned> {
    let mut broken = HashSet::new();
    planned
        .iter()
        .filter(|row| {
            let is_intact = !broken.contains(row.head.as_str()) && can_take(row);
            if !is_intact {
                broken.insert(row.head.as_str());
            }
            is_intact
        })
        .collect()
}

impl AggregateRows<'_> {
    /// Returns whether the group is just the head, and no other row can precede that. Its chain then need not be read.
    fn is_only_head(&self) -> bool {
        self.due.len() == 1 && self.due[0].id == self.head && !self.due[0].schedule.is_delayed()
    }

    fn has_head(&self) -> bool {
        self.due.iter().any(|row| row.id == self.head)
    }

    fn has_sending_row(&self) -> bool {
        self.due.iter().any(|row| row.held)
    }
}

impl Waiting {
    /// Returns whether the row is due, and neither a SENDING nor a DEAD row blocks it.
    pub fn is_ready(&self) -> bool {
        !self.held && !self.dead && self.wait_micros <= 0
    }

    /// Returns whether the row would be ready, had it not been postponed until its predecessor's end.
    pub const fn is_only_postponed(&self) -> bool {
        !self.held && !self.dead && self.was_postponed
    }

    /// Returns how long the rows behind this blocked row must wait.
    fn delay(&self) -> Duration {
        Duration::from_micros(u64::try_from(self.wait_micros).unwrap_or(0))
    }
}

/// Returns how many of the due rows fit `bytes_max`, but at least one. A suspected poison message is always
/// claimed alone.
///
/// `due` holds each row's payload size and whether it is suspected, in claim order.
pub fn cut(due: &[(u64, bool)], bytes_max: usize) -> usize {
    if due.first().is_some_and(|&(_, suspect)| suspect) {
        return 1;
    }
    let mut bytes = 0_u64;
    let fitting = due.iter().take_while(|&&(length, suspect)| {
        bytes = bytes.saturating_add(length);
        !suspect && bytes <= bytes_max as u64
    });
    fitting.count().max(1).min(due.len())
}

/// Groups the page's rows by their head. The groups are in the order of their first rows.
fn group_by_aggregate<'a>(page: impl IntoIterator<Item = &'a Waiting>) -> Vec<AggregateRows<'a>> {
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

/// Interleaves the chains: all first rows, then all second rows, and so on, up to `rows_max`. `check` has counted the
/// first rows. A chain ends before a later row that exceeds its quota.
fn interleave<'a>(
    chains: &[Vec<&'a Waiting>],
    rows_max: usize,
    check: &mut QuotaCheck<'_>,
) -> Vec<&'a Waiting> {
    let mut open: Vec<_> = chains.iter().collect();
    let mut rows = Vec::new();
    let mut index = 0;
    while !open.is_empty() && rows.len() < rows_max {
        open.retain(|chain| {
            let row = chain
                .get(index)
                .filter(|row| rows.len() < rows_max && (index == 0 || check.admits(row.lane.as_ref())));
            rows.extend(row);
            row.is_some()
        });
        index += 1;
    }
    rows
}

struct Postponements<'q> {
    limits: Limits<'q>,
    /// The ids of the rows to postpone, by their delay in microseconds.
    rows: BTreeMap<i64, Vec<String>>,
    awaited_heads: BTreeSet<String>,
}

impl Postponements<'_> {
    /// Adds the followers of running events.
    fn push_behind_sending(&mut self, page: &[Waiting], rows: Vec<&Waiting>) {
        if self.limits.wakes_followers {
            return self.push_until_woken(rows.into_iter());
        }
        let heads: HashSet<&str> =
            page.iter().filter(|row| row.id == row.head).map(|row| row.id.as_str()).collect();
        let (head_in_page, head_elsewhere): (Vec<&Waiting>, Vec<&Waiting>) =
            rows.into_iter().partition(|row| heads.contains(row.head.as_str()));
        self.push_for(BEHIND_SENDING_DELAY, head_in_page.into_iter());
        self.push_for(FAR_BEHIND_SENDING_DELAY, head_elsewhere.into_iter());
    }

    /// Adds followers that wait until their predecessor has ended.
    fn push_until_woken<'a>(&mut self, rows: impl Iterator<Item = &'a Waiting>) {
        let rows: Vec<_> = rows.collect();
        if self.limits.wakes_followers {
            self.awaited_heads.extend(rows.iter().map(|row| row.head.clone()));
        }
        self.push_for(WOKEN_DELAY, rows.into_iter());
    }

    /// Delays are rounded up by at most an eighth, so that one statement can postpone many rows.
    fn push_for<'a>(&mut self, delay: Duration, rows: impl Iterator<Item = &'a Waiting>) {
        let micros = micros(delay);
        let ids: Vec<String> = rows.map(|row| row.id.clone()).collect();
        if micros > 0 && !ids.is_empty() {
            self.rows.entry(rounded(micros)).or_default().extend(ids);
        }
    }
}

fn micros(delay: Duration) -> i64 {
    i64::try_from(delay.as_micros()).unwrap_or(i64::MAX)
}

/// Rounds up to four significant binary digits, so that similar delays become equal.
fn rounded(micros: i64) -> i64 {
    let unit = 1_i64 << (micros.max(1).ilog2().saturating_sub(3));
    micros.saturating_add(unit - 1) / unit * unit
}

#[cfg(test)]
mod tests;
