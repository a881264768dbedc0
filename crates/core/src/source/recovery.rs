//! How the leader of a source table looks for a poison row that has crashed its predecessors.
//!
//! The source table counts no attempts. The retry table does, and so turns such a row into a dead letter, but it does
//! not keep the order. If the source table has no order, all suspected rows therefore go to the retry table. If it has
//! one, the suspects are the first pending rows, and each further crash narrows them until only one row has to go.
//!
//! | Crashes in a row | Without an order | With an order |
//! |---|---|---|
//! | 1 | transfer as many rows as a leader can hold | no precaution |
//! | 2 | transfer all pending rows | hold at most [`SUSPECTS_MAX`] rows at a time |
//! | 3 | the same | hold one row at a time |
//! | 4 or more | the same | transfer the first row, and then hold one at a time |
//!
//! To *transfer* a row is to pass it to the retry table. One crash is `Handover::MayRepeat`, and two or more are
//! `Handover::Crashed`.

use super::Sequence;
use super::handover::Handover;
use crate::safeguard::Safeguard;

/// The most rows that a leader holds after two crashes in a row.
const SUSPECTS_MAX: usize = 64;

/// The state of the search. [`Self::after`] sets it when a term begins, and it only moves towards `Done`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CrashSearch {
    /// No row is suspected.
    Done,
    /// In a table without an order: the next rows go to the retry table.
    Transferring { rows_left: usize },
    /// In a table with an order: the first row goes to the retry table, and a probation follows.
    TransferringFirstRow,
    /// In a table with an order: the leader holds few rows at a time, so that a further crash leaves few suspects.
    /// It ends once `rows_left` more rows are settled.
    Probation { hold_max: usize, rows_left: usize },
}

impl CrashSearch {
    const ONE_ROW_AT_A_TIME: Self = Self::Probation { hold_max: 1, rows_left: SUSPECTS_MAX };

    /// `held_max` is the most rows that a crashed leader can have held.
    pub(super) fn after(handover: Handover, sequence: Sequence, held_max: usize) -> Self {
        if Safeguard::CrashRecovery.is_disabled_by_test() {
            return Self::Done;
        }
        match sequence {
            Sequence::Absent => match handover {
                Handover::Clean => Self::Done,
                // With random keys, the crashed leader's rows are usually the first, but may be anywhere.
                Handover::MayRepeat => Self::transferring(held_max),
                Handover::Crashed(_) => Self::transferring(usize::MAX),
            },
            Sequence::Serial | Sequence::PerAggregate => match handover {
                Handover::Clean | Handover::MayRepeat => Self::Done,
                Handover::Crashed(..=2) => Self::probation(SUSPECTS_MAX, held_max),
                Handover::Crashed(3) => Self::ONE_ROW_AT_A_TIME,
                Handover::Crashed(4..) => Self::TransferringFirstRow,
            },
        }
    }

    const fn transferring(rows_left: usize) -> Self {
        if rows_left == 0 { Self::Done } else { Self::Transferring { rows_left } }
    }

    const fn probation(hold_max: usize, rows_left: usize) -> Self {
        if rows_left == 0 { Self::Done } else { Self::Probation { hold_max, rows_left } }
    }

    /// Returns the most rows that the relay engine may hold.
    pub(super) const fn hold_max(self) -> usize {
        match self {
            Self::Done | Self::Transferring { .. } => usize::MAX,
            Self::TransferringFirstRow => 1,
            Self::Probation { hold_max, .. } => hold_max,
        }
    }

    /// Returns how many of the next rows go to the retry table instead of the relay engine.
    pub(super) const fn rows_to_transfer(self) -> usize {
        match self {
            Self::Done | Self::Probation { .. } => 0,
            Self::TransferringFirstRow => 1,
            Self::Transferring { rows_left } => rows_left,
        }
    }

    pub(super) const fn count_transferred(&mut self, rows: usize) {
        match *self {
            Self::Transferring { rows_left } => *self = Self::transferring(rows_left - rows),
            Self::TransferringFirstRow if rows > 0 => *self = Self::ONE_ROW_AT_A_TIME,
            Self::TransferringFirstRow | Self::Probation { .. } | Self::Done => {}
        }
    }

    /// Ends the transfers early, because the table has no further suspects.
    pub(super) const fn stop_transferring(&mut self) {
        self.count_transferred(self.rows_to_transfer());
    }

    /// Counts a row that was settled without crashing the leader.
    pub(super) const fn count_settled(&mut self) {
        if let Self::Probation { hold_max, rows_left } = *self {
            *self = Self::probation(hold_max, rows_left - 1);
        }
    }
}
