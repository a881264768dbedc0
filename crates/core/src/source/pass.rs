//! Tracks a leader's position in its table, for source tables (`scan.rs`) and exclusive mode (`leader/sequence.rs`).
//! The *sequence* is the column that orders the rows, and the *cursor* is the last row that was read.
//!
//! A *pass* reads the pending rows by sequence and id, in one or more reads. Its position is only in memory, and the
//! next pass begins at the first pending row again, so no position can skip an event.
//!
//! A cursor makes a backlog cheap to read, but a row may commit behind it. A later row of the same aggregate must not
//! overtake that row. One snapshot that shows a row also shows the earlier rows of its aggregate, so the first read of a
//! pass is always safe. Further reads depend on the table:
//!
//! - Without a sequence there is no order to keep.
//! - A serial sequence gets a *horizon*: its highest value before the pass. A row up to the horizon was numbered before
//!   the pass began, so the earlier rows of its aggregate had committed by then, and the cursor has not missed them.
//!   A pass without a horizon ends after its first read, and the next one gets a horizon if that read was full.
//! - With any other sequence, ordered mode searches for earlier rows after each read, and the default mode ends the pass.

use std::sync::Arc;
use std::time::Duration;

use crate::time::Monotonic;

use super::Sequence;
use super::row::{Cursor, OrderKey, Page};
use crate::safeguard::Safeguard;

/// A pass ends after this time or number of events, which bounds the wait of a row that committed behind its cursor.
const DURATION_MAX: Duration = Duration::from_secs(30);
const ROWS_MAX: usize = 200_000;
/// The limit while sent rows are only listed in *receipts* (`leftovers.rs`). They must be deleted before the next
/// pass, which is slower than publishing them.
const RECEIPT_ROWS_MAX: usize = 1_000_000;

/// A query for the next pending rows that are due and have no copy, in the order of their sequence and id.
#[derive(Clone, Debug, Default)]
pub struct Read {
    /// Only rows after this position.
    pub after: Option<Cursor>,
    /// Only rows whose sequence is at most this value.
    pub horizon: Option<String>,
    /// The ids to leave out. They are listed before the query, because their settles may commit at any time.
    pub excluded_ids: Vec<Arc<str>>,
    /// Event types that the query should leave out if it can. Their destination is unavailable.
    pub excluded_types: Vec<String>,
    /// Aggregates that the query should leave out if it can, except for rows that have a dead letter.
    pub excluded_aggregates: Vec<OrderKey>,
    /// Whether some rows may be skipped for now, because they could not be read or written.
    pub has_skipped_rows: bool,
    /// Whether to take payloads of medium size at once.
    pub expects_medium_rows: bool,
    /// Whether the table is so quiet that a cheaper query should first check for any row.
    pub is_idle: bool,
    /// Maximum number of rows.
    pub limit: u32,
    /// Maximum size of the events. The first one is read regardless of its size.
    pub bytes_max: usize,
}

impl Read {
    /// Returns whether more rows may follow the page.
    pub(super) fn is_filled_by(&self, page: &Page) -> bool {
        page.is_cut_short || page.rows.len() >= self.limit as usize
    }

    pub(super) fn excludes_nothing(&self) -> bool {
        self.excluded_ids.is_empty() && self.excluded_types.is_empty() && self.excluded_aggregates.is_empty()
    }
}

/// A pass moves from `Beginning`, through `InBacklog` while its reads are full, to `Interrupted` or `Complete`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PassPhase {
    /// No read has succeeded yet.
    #[default]
    Beginning,
    /// The last read was full, and the next one continues at the cursor.
    InBacklog,
    /// The pass has ended early.
    Interrupted,
    /// The pass has seen every row that was pending when it began.
    Complete,
}

/// `C` is a position, and `H` a value of the sequence. In exclusive mode, both are numbers.
#[derive(Debug, Default)]
pub(crate) struct Pass<C = Cursor, H = String> {
    pub(crate) number: u64,
    pub(crate) phase: PassPhase,
    began: Monotonic,
    /// The last row that was read.
    pub(crate) cursor: Option<C>,
    pub(crate) horizon: Option<H>,
    /// The number of rows that the relay engine has got.
    pub(crate) rows: usize,
    /// Whether any read was full.
    pub(crate) has_seen_backlog: bool,
}

impl<C: Default, H: Default> Pass<C, H> {
    /// Returns a pass that is already over, so that the leader begins a new one.
    pub(crate) fn before_the_first() -> Self {
        Self { phase: PassPhase::Interrupted, ..Self::default() }
    }

    pub(crate) fn next(&self, now: Monotonic) -> Self {
        Self { number: self.number + 1, began: now, ..Self::default() }
    }

    pub(crate) const fn is_over(&self) -> bool {
        matches!(self.phase, PassPhase::Interrupted | PassPhase::Complete)
    }

    /// Ends the pass, so that nothing more is read before the rows behind its cursor.
    pub(crate) fn rewind(&mut self) {
        self.phase = PassPhase::Interrupted;
        self.cursor = None;
    }

    /// Returns whether a further read at the cursor would keep the order.
    pub(crate) fn keeps_order(&self, sequence: Sequence, is_ordered_mode: bool) -> bool {
        let keeps_order = match sequence {
            Sequence::Absent => true,
            Sequence::Serial => self.horizon.is_some(),
            Sequence::PerAggregate => is_ordered_mode,
        };
        keeps_order || Safeguard::Horizon.is_disabled_by_test()
    }

    /// [`Self::keeps_order`] for a sequence that the database assigns, in any mode.
    pub(crate) fn keeps_serial_order(&self) -> bool {
        self.keeps_order(Sequence::Serial, false)
    }

    /// Moves the cursor behind a page. `may_use_cursor` says whether a further read would keep the order.
    pub(crate) fn advance(&mut self, last: Option<C>, is_full: bool, may_use_cursor: bool) {
        self.cursor = last.or(self.cursor.take()).filter(|_| may_use_cursor);
        self.has_seen_backlog |= is_full;
        self.phase = match self.phase {
            _ if !is_full => PassPhase::Complete,
            PassPhase::Beginning | PassPhase::InBacklog if self.cursor.is_some() => PassPhase::InBacklog,
            PassPhase::Beginning | PassPhase::InBacklog | PassPhase::Interrupted => PassPhase::Interrupted,
            PassPhase::Complete => PassPhase::Complete,
        };
    }

    /// Ends a pass that has reached its limit of time or rows.
    pub(crate) fn end_if_long(&mut self, now: Monotonic, has_receipts: bool) {
        let rows_max = if has_receipts { RECEIPT_ROWS_MAX } else { ROWS_MAX };
        if self.phase == PassPhase::InBacklog
            && (self.rows >= rows_max || now.since(self.began) >= DURATION_MAX)
        {
            self.phase = PassPhase::Interrupted;
        }
    }
}
