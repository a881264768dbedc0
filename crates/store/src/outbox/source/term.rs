//! What the leader of a source table remembers during its *term*, the time for which it holds one lease.
//!
//! The table `consign_intake` counts the *open terms*: those that began and did not end cleanly. It is 0 without a
//! leader and 1 with one. A higher number tells a new leader that its predecessors crashed, and so may have published
//! rows that still look unsent.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use consign_core::time::Monotonic;

use super::edits::Edits;
use super::key::Key;
use super::layout::Cursor;
use super::page::{Page, Read};

/// A pass ends after this time or number of rows, which bounds the wait of a row that committed behind its cursor.
const PASS_DURATION_MAX: Duration = Duration::from_secs(30);
const PASS_ROWS_MAX: usize = 200_000;
/// The same with receipts. Their rows must be deleted before the next pass, which is slower than publishing them.
const RECEIPT_PASS_ROWS_MAX: usize = 1_000_000;
/// A first read that takes longer has to step over many deleted or skipped rows.
const QUICK_READ: Duration = Duration::from_millis(5);
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Without an index, each poll of an idle table reads all of its sent rows, possibly on several cores. The pause
/// after such a poll is this many times as long.
const IDLE_PAUSE_FACTOR: u32 = 30;
const IDLE_PAUSE_MAX: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub(super) struct Term {
    /// The leader lease's token; `None` until the table is adopted.
    pub(super) token: Option<u128>,
    /// The rows that the relay engine holds, by event id.
    pub(super) held: HashMap<Arc<str>, Held>,
    pub(super) pass: Pass,
    /// Whether a receipt, a list of sent rows that are still to be deleted, may exist. No pass begins until all are
    /// cleared.
    pub(super) has_receipts: bool,
    /// The number of complete passes whose rows may have been published before, and are flagged as possible duplicates.
    pub(super) repeating_passes: u8,
    /// The number of rows still to *inherit* from a crashed leader. They go to the retry table, whose attempt counts
    /// expose a row that crashes relays.
    pub(super) to_inherit: usize,
    /// In ordered mode: the ids of the rows that the current claim has copied to the retry table.
    pub(super) fresh_copies: HashSet<Arc<str>>,
    pub(super) edits: Edits,
    /// The number of open terms that `consign_intake` has.
    pub(super) recorded_open_terms: u64,
    /// The number of rows that were read, and that `consign_intake` does not count yet.
    pub(super) unrecorded_rows: u64,
    /// The earliest times for the periodic steps of `pass.rs`, and for the next read.
    pub(super) next_record: Monotonic,
    pub(super) next_cleanup: Monotonic,
    pub(super) next_follow: Monotonic,
    pub(super) next_read: Monotonic,
    /// Lower than the request's limit while rows are large, because the server works on every row that it returns.
    pub(super) limit: u32,
    pub(super) expects_medium_rows: bool,
    /// The number of passes in a row that found nothing.
    pub(super) empty_passes: u8,
    pub(super) has_logged_adoption: bool,
    pub(super) last_first_read: Duration,
    pub(super) recent_reads: [Duration; 3],
}

/// One scan of the pending rows, in as many reads as it takes.
#[derive(Debug, Default)]
pub(super) struct Pass {
    pub(super) number: u64,
    pub(super) began: Monotonic,
    /// The last row that was read; `None` before the first read.
    pub(super) cursor: Option<Cursor>,
    pub(super) rows: usize,
    /// Whether the pass goes on. Only then are sent rows named in receipts.
    pub(super) in_backlog: bool,
    /// Whether a read came back short, so that the pass has seen every pending row.
    pub(super) reached_end: bool,
    /// Whether the first read waits until the relay has settled most rows of earlier passes.
    pub(super) is_waiting: bool,
}

/// A row that the relay engine holds.
#[derive(Debug)]
pub(super) struct Held {
    pub(super) key: Key,
    /// The token of the request that read the row.
    pub(super) token: u128,
    pub(super) pass: u64,
    /// The end of that request's lease.
    pub(super) until: Monotonic,
    /// Whether the row was flagged as a possible duplicate.
    pub(super) repeated: bool,
}

impl Term {
    /// Forgets the rows whose lease has ended. They may have been published.
    pub(super) fn expire(&mut self, now: Monotonic) {
        if self.held.extract_if(|_, held| held.until <= now).count() > 0 {
            // They may lie behind the cursor, where only the pass after this one finds them.
            self.repeating_passes = 2;
        }
    }

    /// Returns the number of open terms to record. Earlier crashes count until all their rows are settled.
    pub(super) fn current_open_terms(&self) -> u64 {
        let is_recovering = self.repeating_passes > 0 || self.held.values().any(|held| held.repeated);
        if is_recovering { self.recorded_open_terms.max(2) } else { 1 }
    }

    /// Moves the cursor behind `page`, and returns whether more rows may follow.
    pub(super) fn advance(&mut self, read: &Read, page: &mut Page, now: Monotonic) -> bool {
        let is_first = read.after.is_none();
        let is_full = page.hit_byte_limit || page.seen >= read.limit;
        let rows_max = if self.has_receipts { RECEIPT_PASS_ROWS_MAX } else { PASS_ROWS_MAX };
        let pass = &mut self.pass;
        pass.rows += page.seen as usize;
        pass.cursor = page.last.take().or(pass.cursor.take());
        let may_go_on = pass.rows < rows_max && now.since(pass.began) < PASS_DURATION_MAX;
        pass.in_backlog = is_full && (is_first || pass.in_backlog && may_go_on);
        pass.reached_end |= !is_full;
        self.fit_limit(read, page);
        self.empty_passes = if is_first && page.seen == 0 { self.empty_passes.saturating_add(1) } else { 0 };
        if is_first && !is_full {
            // Slow passes get at most about a fifth of the time. One slow read may be a coincidence.
            let took = page.took.min(std::mem::replace(&mut self.last_first_read, page.took));
            self.next_read = now.plus((4 * took.saturating_sub(QUICK_READ)).min(PAUSE_MAX));
        }
        is_full
    }

    /// Expects the next rows to be as large as those of `page`.
    fn fit_limit(&mut self, read: &Read, page: &Page) {
        self.expects_medium_rows = page.has_medium_rows();
        self.limit = if self.expects_medium_rows {
            // The server sends all of these rows, also those that do not fit.
            let average_bytes = page.bytes.div_ceil(page.seen as usize);
            u32::try_from(read.bytes_max / average_bytes).unwrap_or(u32::MAX)
        } else if page.hit_byte_limit {
            page.seen.saturating_mul(2)
        } else {
            self.limit.max(1).saturating_mul(2)
        };
    }

    /// Limits the cost of polling an idle table whose pending rows have no index.
    pub(super) fn pause_if_idle(&mut self, took: Duration, now: Monotonic) {
        // Several slow polls in a row are no coincidence, and no aftermath of a backlog.
        self.recent_reads.rotate_left(1);
        self.recent_reads[0] = took;
        let took = self.recent_reads.into_iter().min().unwrap_or_default();
        if self.empty_passes > 1 && took > QUICK_READ {
            self.next_read = now.plus((IDLE_PAUSE_FACTOR * took).min(IDLE_PAUSE_MAX));
        }
    }
}
