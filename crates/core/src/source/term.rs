//! What the leader of a source table keeps in memory during its *term*, the time for which it holds one leader lease.
//!
//! The leader scans the table's pending rows again and again. One scan is a *pass*. Reading a row does not change it
//! in the database, so only the [`LeaderTerm`] knows which rows the relay engine *holds*, that is, is publishing:
//!
//! ```text
//! pending ──► held ─┬─► finished: sent, skipped, or passed to the retry table
//!                   ├─► returned: the engine cannot publish the row now, so it is pending again
//!                   └─► expired:  the engine reported no result in time, so the row is pending again
//! ```
//!
//! All of this is lost in a crash. The next leader learns only the [`Handover`], which is stored in the database.

use std::collections::HashMap;
use std::sync::Arc;

use crate::settle::{Settlement, Trial};
use crate::time::Monotonic;

use super::Sequence;
use super::blocked::Aggregates;
use super::duplicates::PossibleDuplicates;
use super::handover::{Handover, Recorder};
use super::leftovers::{Receipts, SkippedRows};
use super::pacing::Pacing;
use super::pass::{Pass, PassPhase};
use super::recovery::CrashSearch;
use super::returned::ReturnedRows;
use super::row::RowKey;
use super::step::StoredState;

#[derive(Debug)]
pub(super) struct LeaderTerm {
    /// Identifies the leader lease.
    pub(super) lease_token: u128,
    /// The kind of column that orders the table, if any.
    sequence: Sequence,

    /// The position of the current scan.
    pub(super) pass: Pass,
    /// Whether a read of this pass has left out event types.
    pub(super) has_left_types_out: bool,
    /// The size and the time of the next read.
    pub(super) pacing: Pacing,

    /// The rows that the engine is publishing, by event id.
    pub(super) held: HashMap<Arc<str>, HeldSourceRow>,
    /// The rows that the engine has returned, and does not want again yet.
    pub(super) returned: ReturnedRows,
    /// In ordered mode: how many rows of each aggregate are held, and which aggregates wait for an earlier event.
    pub(super) aggregates: Aggregates,
    /// Whether sent rows still have to be deleted.
    pub(super) receipts: Receipts,
    /// Whether rows are set aside because they cannot be read or written.
    pub(super) skipped: SkippedRows,

    /// The pending rows that may already have reached the broker.
    pub(super) duplicates: PossibleDuplicates,
    /// The search for a poison row, after earlier leaders have crashed.
    pub(super) recovery: CrashSearch,
    /// What this leader has stored for the next one.
    pub(super) recorder: Recorder,
}

/// A row that the relay engine is publishing.
#[derive(Debug)]
pub(super) struct HeldSourceRow {
    pub(super) key: RowKey,
    /// Identifies the engine's request for rows, the *claim*, that read this row.
    pub(super) claim_token: u128,
    /// When that claim expires.
    pub(super) until: Monotonic,
    /// The number of the pass that read the row.
    pub(super) pass: u64,
    /// Whether this leader or a crashed one may have published the row before.
    pub(super) is_possible_duplicate: bool,
    /// Whether the leader has already tried to write the row's result.
    pub(super) is_settling: bool,
    /// A label that all attempts to publish this content share, so that a broker can drop the repeats.
    pub(super) publication: u128,
}

impl LeaderTerm {
    /// Begins a term from the state that the previous leader left. No leader holds more than `held_max` rows.
    pub(super) fn new(
        now: Monotonic,
        lease_token: u128,
        stored: StoredState,
        sequence: Sequence,
        held_max: usize,
    ) -> Self {
        Self {
            lease_token,
            sequence,
            pass: Pass::before_the_first(),
            has_left_types_out: false,
            pacing: Pacing::default(),
            held: HashMap::new(),
            returned: ReturnedRows::default(),
            aggregates: Aggregates::default(),
            receipts: if stored.has_receipts { Receipts::Written } else { Receipts::Cleared },
            skipped: SkippedRows::new(now, stored.has_skipped_rows),
            duplicates: PossibleDuplicates::after(stored.handover),
            recovery: CrashSearch::after(stored.handover, sequence, held_max),
            recorder: Recorder::new(now, stored.handover),
        }
    }

    /// Records that the engine gets a row.
    pub(super) fn hold(&mut self, held: HeldSourceRow) {
        self.aggregates.hold(&held.key);
        if let Some(replaced) = self.held.insert(Arc::clone(&held.key.id), held) {
            self.aggregates.release(&replaced.key);
        }
    }

    /// Records the engine's result for a row, which is then either returned or finished.
    pub(super) fn settle(&mut self, now: Monotonic, settlement: &Settlement) {
        let Some(held) = self.release(settlement) else { return };
        if settlement.is_returned {
            let may_have_reached_broker = held.is_possible_duplicate || settlement.trial() == Trial::Tried;
            if may_have_reached_broker {
                self.duplicates.add_attempt(&held.key, held.publication);
            }
            self.returned.add(now, held.key.id, settlement);
        } else {
            self.recorder.count_row(&held.key);
            self.recovery.count_settled();
            self.returned.end_wait_of(&held.key.id);
        }
    }

    /// Stops holding the row of a result. Returns `None` if the result's claim does not hold that row.
    fn release(&mut self, settlement: &Settlement) -> Option<HeldSourceRow> {
        let (id, held) = self.held.remove_entry(settlement.id().as_str())?;
        if held.claim_token != settlement.token().bits() {
            // The result's claim has expired, and a later claim has read the row again.
            self.held.insert(id, held);
            return None;
        }
        self.aggregates.release(&held.key);
        Some(held)
    }

    /// Forgets the rows whose claim has expired. They may have been published, and can no longer be told from others.
    pub(super) fn expire(&mut self, now: Monotonic) {
        for (_, held) in self.held.extract_if(|_, held| held.until <= now) {
            self.aggregates.release(&held.key);
            self.duplicates.include_all_rows();
        }
    }

    /// Begins the next pass.
    pub(super) fn begin_pass(&mut self, now: Monotonic) {
        let has_left_rows_out = std::mem::take(&mut self.has_left_types_out) || !self.returned.ids.is_empty();
        if self.pass.phase == PassPhase::Complete && !has_left_rows_out {
            self.complete_pass();
        }
        self.pass = self.pass.next(now);
        self.aggregates.begin_pass(now);
    }

    /// Ends the precautions for old rows, because a pass has read all rows that were pending when it began.
    fn complete_pass(&mut self) {
        // Waiting aggregates are the exception. Their rows were not read, and so remain possible duplicates.
        self.aggregates.complete_pass(self.duplicates.includes_all_rows());
        self.duplicates.complete_pass();
        if self.held.is_empty() {
            self.recovery = CrashSearch::Done;
            self.returned.waiting = None;
        } else {
            // A held row may still be the poison row, but no unread one can be.
            self.recovery.stop_transferring();
        }
    }

    /// Returns what the next leader must assume if this one resigns now.
    pub(super) fn handover(&self) -> Handover {
        if self.may_have_poison_row() {
            // Keep the number of earlier crashes, so that the next leader continues the search.
            match self.recorder.handover() {
                Handover::Crashed(crashes) => Handover::Crashed(crashes),
                Handover::Clean | Handover::MayRepeat => Handover::MayRepeat,
            }
        } else if self.has_possible_duplicates() {
            Handover::MayRepeat
        } else {
            Handover::Clean
        }
    }

    /// Returns whether an unfinished row may have caused the crashes of earlier leaders.
    fn may_have_poison_row(&self) -> bool {
        match self.sequence {
            // A crashed leader held the first pending rows, which the recovery works through.
            Sequence::Serial | Sequence::PerAggregate => self.recovery != CrashSearch::Done,
            // Without an order, a crashed leader may have held any row.
            Sequence::Absent => self.has_possible_duplicates(),
        }
    }

    fn has_possible_duplicates(&self) -> bool {
        !self.duplicates.is_empty()
            || !self.aggregates.maybe_published.is_empty()
            || self.held.values().any(|held| held.is_possible_duplicate)
    }
}
