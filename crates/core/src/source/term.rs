//! What a leader remembers during its *term*, the time for which it holds one lease.
//!
//! The store counts the *open terms*: those that began and did not end cleanly. The count is 0 without a leader and 1
//! with one. A higher number tells a new leader that its predecessors crashed, and so may have published rows that
//! still look unsent. One of those rows may also be the cause of the crashes; see [`Recovery`].

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use crate::event::EventId;
use crate::time::Monotonic;

use super::blocked::Aggregates;
use super::claim::StoredState;
use super::pacing::Pacing;
use super::pass::{Pass, Phase};
use super::row::RowKey;
use super::safeguard::SourceSafeguard;
use super::{Sequence, Table};

/// The interval between two records of the progress, and between two clean-ups of the list of skipped rows.
pub(super) const RECORD_INTERVAL: Duration = Duration::from_secs(2);
/// The most rows that a leader holds after two crashes in a row.
const SUSPECTS_MAX: usize = 64;

/// What the store records about a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The number of open terms.
    pub open_terms: u64,
    /// The number of new rows that the leader has dealt with since the last record.
    pub rows: u64,
}

/// A failure of a destination, for which rows wait in the source table.
#[derive(Debug)]
pub struct Waiting {
    /// The first event that had to wait.
    pub event_id: EventId,
    /// The latest error.
    pub reason: String,
    pub(super) since: Monotonic,
}

/// A row that the relay engine holds.
#[derive(Debug)]
pub(super) struct Held {
    pub(super) key: RowKey,
    /// The token of the request that read the row.
    pub(super) token: u128,
    /// The end of that request's lease.
    pub(super) until: Monotonic,
    pub(super) pass: u64,
    /// Whether this leader or a crashed one may have published the row before.
    pub(super) is_repeated: bool,
    /// Whether a settle has tried to write the row.
    pub(super) is_settling: bool,
    /// Labels all attempts to publish this content.
    pub(super) publication: u128,
}

/// How a leader looks for a row that has crashed its predecessors. Claims from the retry table count attempts, and so
/// turn such a row into a dead letter, but they do not keep the order.
///
/// Without an order, the suspects simply go there. With one, the suspects are the first pending rows, and each further
/// crash narrows them: to [`SUSPECTS_MAX`] rows, then to one. Only that row goes to the retry table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Recovery {
    /// The number of rows that still have to go to the retry table.
    pub(super) to_inherit: usize,
    /// The most rows to hold, until `probation_rows` more are settled.
    hold_max: usize,
    probation_rows: usize,
}

impl Recovery {
    fn after(crashes: u64, table: Table, held_max: usize) -> Self {
        let none = Self::default();
        match (table.sequence, crashes) {
            _ if !SourceSafeguard::CrashRecovery.is_enabled() => none,
            (_, 0) | (Sequence::Serial | Sequence::PerAggregate, 1) => none,
            // With random keys, the crashed leader's rows are usually the first, but may be anywhere.
            (Sequence::Absent, 1) => Self { to_inherit: held_max, ..none },
            (Sequence::Absent, _) => Self { to_inherit: usize::MAX, ..none },
            (_, 2) => Self { hold_max: SUSPECTS_MAX, probation_rows: held_max, ..none },
            (_, _) => {
                Self { to_inherit: usize::from(crashes > 3), hold_max: 1, probation_rows: SUSPECTS_MAX }
            }
        }
    }

    /// Returns the most rows that the engine may hold.
    pub(super) const fn hold_max(self) -> usize {
        if self.probation_rows > 0 { self.hold_max } else { usize::MAX }
    }
}

#[derive(Debug)]
pub(super) struct Term {
    /// The leader lease's token.
    pub(super) token: u128,
    /// The rows that the relay engine holds, by event id.
    pub(super) held: HashMap<Arc<str>, Held>,
    /// The rows that the engine has returned. They are not read again until it rewinds.
    pub(super) returned: BTreeSet<Arc<str>>,
    /// The engine's count of its rewinds, as of its last claim.
    pub(super) rewinds: u64,
    /// The checksum and publication of each returned row that may have reached the broker, until it is read again.
    pub(super) maybe_published: HashMap<Arc<str>, (i64, u128)>,
    pub(super) waiting: Option<Waiting>,
    pub(super) pass: Pass,
    pub(super) pacing: Pacing,
    pub(super) aggregates: Aggregates,
    pub(super) receipts: Receipts,
    pub(super) has_skipped_rows: bool,
    /// The number of complete passes whose rows may have been published before, and are flagged as possible duplicates.
    pub(super) repeating_passes: u8,
    pub(super) recovery: Recovery,
    has_order: bool,
    recorded_open_terms: u64,
    pub(super) unrecorded_rows: u64,
    next_record: Monotonic,
    pub(super) next_cleanup: Monotonic,
}

/// Whether sent rows may still be in the table. No pass begins until they are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Receipts {
    Cleared,
    Written,
    BeingWritten,
}

impl Term {
    /// Creates the term that follows the stored state, which the store has just counted.
    pub(super) fn new(
        now: Monotonic,
        token: u128,
        state: StoredState,
        table: Table,
        held_max: usize,
    ) -> Self {
        Self {
            token,
            held: HashMap::new(),
            returned: BTreeSet::new(),
            rewinds: 0,
            maybe_published: HashMap::new(),
            waiting: None,
            pass: Pass::before_the_first(),
            pacing: Pacing::default(),
            aggregates: Aggregates::default(),
            receipts: if state.has_receipts { Receipts::Written } else { Receipts::Cleared },
            has_skipped_rows: state.has_skipped_rows,
            repeating_passes: (state.open_terms > 0).into(),
            recovery: Recovery::after(state.open_terms, table, held_max),
            has_order: table.sequence != Sequence::Absent,
            recorded_open_terms: state.open_terms + 1,
            unrecorded_rows: 0,
            next_record: now,
            next_cleanup: now,
        }
    }

    pub(super) fn hold(&mut self, held: Held) {
        if let Some(aggregate) = &held.key.aggregate {
            self.aggregates.hold(aggregate);
        }
        if let Some(replaced) = self.held.insert(Arc::clone(&held.key.id), held) {
            self.count_as_released(&replaced);
        }
    }

    /// Stops holding a row. After its lease has ended, a row may be held again under another token.
    pub(super) fn release(&mut self, id: &str, token: u128) -> Option<Held> {
        let (id, held) = self.held.remove_entry(id)?;
        if held.token != token {
            self.held.insert(id, held);
            return None;
        }
        self.count_as_released(&held);
        Some(held)
    }

    fn count_as_released(&mut self, held: &Held) {
        if let Some(aggregate) = &held.key.aggregate {
            self.aggregates.release(aggregate);
        }
    }

    /// Counts a row that was sent, skipped or passed to the retry table.
    pub(super) fn count_as_finished(&mut self, row: &RowKey) {
        self.unrecorded_rows += u64::from(row.tries == 0);
        self.recovery.probation_rows = self.recovery.probation_rows.saturating_sub(1);
        self.waiting.take_if(|waiting| waiting.event_id.as_str() == &*row.id);
    }

    /// Forgets the rows whose lease has ended. They may have been published.
    pub(super) fn expire(&mut self, now: Monotonic) {
        let expired: Vec<Held> =
            self.held.extract_if(|_, held| held.until <= now).map(|(_, held)| held).collect();
        for held in &expired {
            self.count_as_released(held);
            self.expect_duplicates();
        }
    }

    /// Flags the next rows as possible duplicates, because a pending row that is not held may have been published.
    pub(super) const fn expect_duplicates(&mut self) {
        // The row may lie behind the cursor, where only the pass after this one finds it.
        self.repeating_passes = 2;
    }

    /// Begins the next pass. `has_stalled_types` says whether reads leave out the rows of some destination.
    pub(super) fn begin_pass(&mut self, now: Monotonic, has_stalled_types: bool) {
        if self.pass.phase == Phase::Complete && self.returned.is_empty() && !has_stalled_types {
            self.aggregates.complete_pass(self.repeating_passes > 0);
            self.repeating_passes = self.repeating_passes.saturating_sub(1);
            self.recovery.to_inherit = 0;
            self.maybe_published.clear();
            if self.held.is_empty() {
                self.recovery = Recovery::default();
                self.waiting = None;
            }
        }
        self.pass = self.pass.next(now);
        self.aggregates.begin_pass(now);
    }

    /// Returns the state to record. Earlier crashes count until their rows are settled.
    pub(super) fn progress(&self) -> Progress {
        let has_possible_duplicates = self.repeating_passes > 0
            || !self.maybe_published.is_empty()
            || !self.aggregates.maybe_published.is_empty()
            || self.held.values().any(|held| held.is_repeated);
        let has_suspects =
            if self.has_order { self.recovery.probation_rows > 0 } else { has_possible_duplicates };
        let open_terms = if has_suspects {
            self.recorded_open_terms.max(2)
        } else {
            1 + u64::from(has_possible_duplicates)
        };
        Progress { open_terms, rows: self.unrecorded_rows }
    }

    /// Returns the progress at once if the open terms have changed, and otherwise at intervals.
    pub(super) fn due_progress(&self, now: Monotonic) -> Option<Progress> {
        let progress = self.progress();
        let has_news = progress.rows > 0 && now >= self.next_record;
        (progress.open_terms != self.recorded_open_terms || has_news).then_some(progress)
    }

    pub(super) fn progress_recorded(&mut self, now: Monotonic, progress: Progress) {
        self.recorded_open_terms = progress.open_terms;
        self.unrecorded_rows = self.unrecorded_rows.saturating_sub(progress.rows);
        self.next_record = now.plus(RECORD_INTERVAL);
    }
}
