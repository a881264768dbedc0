//! Plans the reads of a leader that publishes an outbox table in the order of its column `sequence`.
//!
//! The leader reads in *passes*, each of which begins at the first due row. If few rows are due, one query returns them
//! all. In a backlog, a pass first fixes its *horizon*, the highest sequence so far, and reads up to that value in
//! pages. `source/pass.rs` explains why that keeps the order. A pass has no time limit, because failed rows become due
//! again at the start of the table, and could starve the later rows.
//!
//! If a broker fails, the relay engine *returns* the rows that the broker has not confirmed, and later *rewinds*: it asks
//! for a new pass (`relay/order/rewind.rs`). `obstacles.rs` decides how long the leader waits for a row that it cannot take.
//!
//! The leader usually publishes a row *unclaimed*: the row stays NEW, and only the leader's memory tracks it. A crash
//! then leaves no trace of the publish, so the next leader *inherits* the first rows as possible duplicates.
//!
//! A *stray claim* is a SENDING row that this leader has not claimed, such as one that its predecessor left. Later rows
//! would overtake it, so the leader waits for it.
//!
//! For each request of the engine, the store calls these methods of [`Leader`]:
//!
//! ```text
//! plan_read ─► (query) ─► review_page ─► (look for locked rows) ─► awaited_lock ─► receive_in_sequence
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use super::obstacles::{Locks, StrayClaims};
use super::{FetchMode, Leader, Taken, Tracked};
use crate::lease::{Claim, ClaimRequest};
use crate::ports::Claimed;
use crate::safeguard::Safeguard;
use crate::settle::{Settlement, Transition, Trial};
use crate::source::LISTED_MAX;
use crate::source::pacing::Pacing;
use crate::source::pass::{Pass, PassPhase};
use crate::time::Monotonic;

/// The pause between two reads while the leader waits for stray claims.
const STRAY_CLAIM_POLL: Duration = Duration::from_millis(200);

/// What the store does next.
#[derive(Debug)]
pub enum Plan {
    /// Read nothing, and give this to the engine.
    Wait(Claimed),
    /// Pass the highest sequence of the NEW rows to [`Leader::set_horizon`], and plan again.
    FindHorizon,
    /// Run this query.
    Read(Read),
}

/// A query for due rows. It must see one snapshot.
#[derive(Clone, Debug)]
pub struct Read {
    /// In a backlog, the query returns the first rows by sequence, up to this value. Otherwise it returns any due rows,
    /// so that it need not step over scheduled ones, and the store sorts them.
    pub horizon: Option<i64>,
    /// Only rows with a higher sequence.
    pub after: Option<i64>,
    /// The sequences to leave out. They are listed before the query, because their settles may commit at any time.
    pub excluded: Vec<i64>,
    /// Event types to leave out, unless the row names its destination.
    pub excluded_types: Vec<String>,
    /// The tokens under which this leader has marked rows SENDING.
    pub own_claims: BTreeSet<u128>,
    /// Whether the rows must be marked SENDING.
    pub mode: FetchMode,
    /// Whether the events must be flagged as possible duplicates.
    pub may_repeat: bool,
}

/// What a [`Read`] has found.
#[derive(Clone, Copy, Debug)]
pub struct Page {
    /// Whether the query has reached its limit of rows.
    pub is_full: bool,
    /// Whether a row is SENDING under a token that is not in [`Read::own_claims`]. The query reports that with
    /// each row, so it is `None` for an empty page.
    pub has_stray_claims: Option<bool>,
    /// The duration of the query.
    pub took: Duration,
}

/// What the store does with a [`Page`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PageDecision {
    /// Take its rows.
    Take,
    /// Plan again, because an earlier row may be missing from the page.
    Discard,
}

/// The leading rows of a page that the store has dealt with.
#[derive(Debug, Default)]
pub struct Fetched {
    /// The rows for the engine.
    pub taken: Taken,
    /// The sequence of each taken row.
    pub sequences: Vec<i64>,
    /// The sequence of the last row that was taken or skipped.
    pub last: Option<i64>,
    /// The number of rows that were skipped, because they are locked or cannot be updated.
    pub skipped: usize,
    /// Whether the page was full or cut short.
    pub more: bool,
}

/// What the leader remembers about its reads under one leader lease.
#[derive(Debug, Default)]
pub(super) struct ReadState {
    /// The cursor and the horizon, both values of `sequence`.
    pass: Pass<i64, i64>,
    /// The time that the queries of this pass have taken.
    query_time: Duration,
    /// Whether this pass has left a due row behind.
    has_skipped_rows: bool,
    /// When the next read may begin.
    pacing: Pacing,
    /// The rows that the engine has returned. They are not read again until it rewinds.
    returned: BTreeSet<i64>,
    /// A hash of the error that was last written to each returned row. It outlasts rewinds.
    written_errors: BTreeMap<i64, u64>,
    /// The engine's count of its rewinds, as of its last request.
    rewinds: u64,
    /// Whether a row that looks untried may have been published. That lasts until a pass has taken every due row.
    may_repeat: bool,
    stray_claims: StrayClaims,
    locks: Locks,
}

impl ReadState {
    /// Starts over, because the lease of a row has ended without a result.
    pub(super) fn record_expiry(&mut self) {
        self.may_repeat = true;
        self.pass.rewind();
    }

    /// Moves the cursor past the fetched rows.
    fn advance(&mut self, now: Monotonic, fetched: &Fetched) {
        let rows = fetched.sequences.len();
        let is_past_locks = rows > 0 && fetched.skipped == 0;
        if is_past_locks || !fetched.more {
            self.locks.end_wait();
        }
        self.has_skipped_rows |= fetched.skipped > 0;
        self.pass.rows += rows;
        self.pass.advance(fetched.last, fetched.more, self.pass.keeps_serial_order());
        if self.pass.phase == PassPhase::Complete {
            self.complete_pass(now);
        }
    }

    /// Schedules the next pass. If this pass has taken every due row, later rows are no longer possible duplicates.
    fn complete_pass(&mut self, now: Monotonic) {
        let has_drained_backlog = self.pass.horizon.is_some() && self.pass.rows > 0;
        if !has_drained_backlog {
            self.pacing.pause_after_pass(now, self.query_time);
        }
        if !self.has_skipped_rows && self.returned.is_empty() {
            self.may_repeat = false;
            self.locks = Locks::default();
        }
    }
}

/// Hashes the error of a row that is released after a failed publish.
fn error_hash(settlement: &Settlement) -> Option<u64> {
    let Transition::Release { why, .. } = settlement.to() else { return None };
    (settlement.trial() == Trial::Tried).then(|| BuildHasherDefault::<DefaultHasher>::default().hash_one(why))
}

impl Leader {
    /// Returns the state of the reads, which is created at the first use under each leader lease.
    fn reading(&mut self) -> &mut ReadState {
        let may_repeat = self.inherited > 0;
        self.reading.get_or_insert_with(|| ReadState { may_repeat, ..ReadState::default() })
    }

    /// Decides what to read for the engine's request.
    pub fn plan_read(&mut self, now: Monotonic, request: &ClaimRequest) -> Plan {
        self.sweep(now);
        let reading = self.reading();
        if reading.rewinds != request.rewinds {
            reading.rewinds = request.rewinds;
            reading.returned.clear();
            reading.pass.rewind();
            reading.pacing.next_read = now;
        }
        if now < reading.pacing.next_read {
            return Plan::Wait(Claimed::default());
        }

        if reading.pass.is_over() {
            let wants_horizon = reading.pass.has_seen_backlog;
            reading.pass = reading.pass.next(now);
            reading.query_time = Duration::ZERO;
            reading.has_skipped_rows = false;
            if wants_horizon {
                return Plan::FindHorizon;
            }
        }

        // The query leaves out the types whose destination is unavailable or paused, and those may have due rows.
        reading.has_skipped_rows |= !request.stalled_types.is_empty() || request.is_filtered();
        let Pass { cursor: after, horizon, .. } = reading.pass;
        let may_repeat = reading.may_repeat;
        let mut excluded: Vec<i64> = reading.returned.iter().copied().collect();
        let in_flight = self.held.values().filter_map(|row| row.sequence);
        if !Safeguard::HeldIsNotRead.is_disabled_by_test() {
            excluded.extend(in_flight.filter(|&sequence| after.is_none_or(|cursor| sequence > cursor)));
        }
        if excluded.len() > LISTED_MAX {
            // The list is too long for one query. Settles and the next rewind shorten it.
            return Plan::Wait(Claimed { more: true, ..Claimed::default() });
        }

        Plan::Read(Read {
            horizon,
            after,
            excluded,
            excluded_types: request.stalled_types.clone(),
            own_claims: self.claims(),
            mode: self.fetch_mode(now),
            may_repeat,
        })
    }

    /// Takes the answer to [`Plan::FindHorizon`].
    pub fn set_horizon(&mut self, horizon: Option<i64>) {
        self.reading().pass.horizon = horizon;
    }

    /// Judges the result of [`Plan::Read`]. A discarded page ends its pass.
    pub fn review_page(&mut self, now: Monotonic, request: &ClaimRequest, page: Page) -> PageDecision {
        let reading = self.reading();
        reading.query_time += page.took;
        let Some(has_stray_claims) = page.has_stray_claims else {
            // An empty page overtakes nothing, and does not show that the stray claims are gone.
            return PageDecision::Take;
        };
        reading.stray_claims.record(now, has_stray_claims);
        if reading.stray_claims.are_awaited(now, request.length) {
            reading.pacing.next_read = now.plus(STRAY_CLAIM_POLL);
        } else if page.is_full && reading.pass.horizon.is_none() {
            // This query has returned some of the due rows, which need not be the first. The next pass gets a horizon.
            reading.pass.has_seen_backlog = true;
        } else {
            return PageDecision::Take;
        }
        reading.pass.rewind();
        PageDecision::Discard
    }

    /// Returns whether the last page with rows had stray claims.
    pub fn has_seen_stray_claims(&mut self) -> bool {
        self.reading().stray_claims.exist()
    }

    /// Takes the sequences of the page's locked rows, in order. Returns the one at which the page must end, if any. The
    /// store skips the locked rows before it.
    pub fn awaited_lock(&mut self, now: Monotonic, locked: &[i64]) -> Option<i64> {
        self.reading().locks.awaited(now, locked)
    }

    /// Tracks the fetched rows, and returns the engine's answer. Only this call moves the cursor, so a failed fetch
    /// leaves no row behind.
    pub fn receive_in_sequence(&mut self, now: Monotonic, leader_token: u128, fetched: Fetched) -> Claimed {
        let reading = self.reading();
        let may_repeat = reading.may_repeat;
        reading.advance(now, &fetched);
        let Fetched { taken: (mut claimed, rows), sequences, skipped, more, .. } = fetched;
        if more {
            claimed.more = true;
            claimed.deferred = skipped;
        } else if reading.pass.horizon.is_some() {
            // Further rows may lie beyond the horizon. The next pass reads them.
            claimed.request_next_claim();
        }
        claimed.claims = claimed.claims.into_iter().map(Claim::in_sequence).collect();
        let tracked = rows
            .into_iter()
            .zip(sequences)
            .map(|((id, held), sequence)| (id, Tracked { held, sequence: Some(sequence), may_repeat }));
        self.receive_tracked(now, leader_token, claimed, tracked.collect())
    }

    /// Returns the checksum and sequence of a row that was read without a claim. The checksum shows whether the row
    /// has changed since, in which case it must not become SENT.
    pub fn unclaimed(&self, settlement: &Settlement) -> Option<(i64, Option<i64>)> {
        let row = self.tracked(settlement.id().as_str(), settlement.token().bits())?;
        Some((row.held.checksum?, row.sequence))
    }

    /// Returns whether the store must write this result. A returned row that was never claimed is still NEW, and needs
    /// a write only for a new error. A later leader then sees the error, and flags the event as a possible duplicate.
    pub fn needs_write(&self, settlement: &Settlement) -> bool {
        let Some((_, sequence)) = self.unclaimed(settlement).filter(|_| settlement.is_returned) else {
            return true;
        };
        let written = || self.reading.as_ref()?.written_errors.get(&sequence?).copied();
        error_hash(settlement).is_some_and(|error| written() != Some(error))
    }

    /// Stops tracking a row after its result was recorded. A returned row is not read before the next rewind.
    pub fn settled(&mut self, settlement: &Settlement) {
        let row = self.untrack(settlement.id().as_str(), settlement.token().bits());
        let Some((row, sequence)) = row.and_then(|row| Some((row, row.sequence?))) else { return };
        if row.is_claimed() || !settlement.is_returned {
            // This settle has replaced the row's error.
            if let Some(reading) = &mut self.reading {
                reading.written_errors.remove(&sequence);
            }
        }
        if settlement.is_returned {
            let reading = self.reading();
            reading.returned.insert(sequence);
            reading.may_repeat |= row.may_repeat;
            reading.written_errors.extend(error_hash(settlement).map(|error| (sequence, error)));
            // A row that was deleted while it waited leaves its entry behind.
            if reading.written_errors.len() > 2 * LISTED_MAX {
                reading.written_errors.pop_first();
            }
        }
    }

    /// Returns whether a successor must expect rows that were published without a trace in the table.
    pub fn leaves_duplicates(&self, now: Monotonic) -> bool {
        self.fetch_mode(now) == FetchMode::Inherit
            || self.reading.as_ref().is_some_and(|reading| reading.may_repeat)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the decisions on pages that are read at these seconds, with a row lease of 30 seconds.
    fn review<const N: usize>(pages: [(u64, Option<bool>); N]) -> [PageDecision; N] {
        let mut leader = Leader::new(10);
        pages.map(|(second, has_stray_claims)| {
            let now = Monotonic::new(Duration::from_secs(second));
            let request = ClaimRequest::new(10, 1 << 20, Duration::from_secs(30), [1; 16], now);
            let page = Page { is_full: false, has_stray_claims, took: Duration::ZERO };
            leader.review_page(now, &request, page)
        })
    }

    #[test]
    fn an_empty_page_does_not_restart_the_wait_for_a_stray_claim() {
        let decisions = review([(0, Some(true)), (60, Some(true)), (61, None), (62, Some(true))]);

        assert_eq!(
            decisions,
            [PageDecision::Discard, PageDecision::Take, PageDecision::Take, PageDecision::Take]
        );
    }

    #[test]
    fn a_new_stray_claim_is_awaited_once_the_earlier_one_is_gone() {
        let decisions = review([(0, Some(true)), (61, Some(false)), (62, Some(true))]);

        assert_eq!(decisions, [PageDecision::Discard, PageDecision::Take, PageDecision::Discard]);
    }
}
