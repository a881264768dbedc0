//! Remembers which pending rows of a source table may have reached the broker, so that the leader flags them as
//! possible duplicates when it reads them. A *pass* is one scan of the pending rows.

use std::collections::HashMap;
use std::sync::Arc;

use super::handover::Handover;
use super::row::RowKey;

/// For how long the leader flags every row, because it does not know which rows were published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FlagAll {
    Off,
    /// Until a pass is complete. A new leader begins with this if its predecessor may have published pending rows.
    ThisPass,
    /// Set in the middle of a pass. The published row may lie behind the cursor, where only the next pass finds it.
    ThisPassAndNext,
}

/// An attempt to publish a row, which may have reached the broker.
#[derive(Clone, Copy, Debug)]
pub(super) struct PublishAttempt {
    /// The checksum of the content that was published.
    pub(super) checksum: i64,
    /// The label by which a broker can drop a repeat of that content.
    pub(super) publication: u128,
}

#[derive(Debug)]
pub(super) struct PossibleDuplicates {
    flag_all: FlagAll,
    /// The attempts that ended without a confirmation and left their row pending, by event id. Each is kept until
    /// its row is read again.
    attempts: HashMap<Arc<str>, PublishAttempt>,
}

impl PossibleDuplicates {
    /// Returns the state of a new leader. `handover` says whether its predecessor may have left published rows
    /// pending.
    pub(super) fn after(handover: Handover) -> Self {
        let flag_all = match handover {
            Handover::Clean => FlagAll::Off,
            Handover::MayRepeat | Handover::Crashed(_) => FlagAll::ThisPass,
        };
        Self { flag_all, attempts: HashMap::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.includes_all_rows() && self.attempts.is_empty()
    }

    pub(super) fn includes_all_rows(&self) -> bool {
        self.flag_all != FlagAll::Off
    }

    /// Flags all pending rows, because the leader has lost track of a row that may have been published.
    pub(super) const fn include_all_rows(&mut self) {
        self.flag_all = FlagAll::ThisPassAndNext;
    }

    pub(super) fn add_attempt(&mut self, row: &RowKey, publication: u128) {
        self.attempts.insert(Arc::clone(&row.id), PublishAttempt { checksum: row.checksum, publication });
    }

    pub(super) fn take_attempt(&mut self, id: &str) -> Option<PublishAttempt> {
        // This runs for every row, and `remove` hashes the id even if the map is empty.
        if self.attempts.is_empty() { None } else { self.attempts.remove(id) }
    }

    /// Records that a pass has seen every pending row. The rows of the remaining attempts have left the table.
    pub(super) fn complete_pass(&mut self) {
        self.attempts.clear();
        self.flag_all = match self.flag_all {
            FlagAll::ThisPassAndNext => FlagAll::ThisPass,
            FlagAll::ThisPass | FlagAll::Off => FlagAll::Off,
        };
    }
}
