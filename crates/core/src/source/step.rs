//! The protocol of a claim. The store runs each [`Step`], and passes its [`Answer`] to `SourceLeader::resume`.
//!
//! `claim.rs` chooses the steps, and gives their order. They refer to *copies* (failed rows in the retry table,
//! `follow.rs`), *receipts* (lists of sent rows to delete later) and *skipped* rows (both in `leftovers.rs`).

use std::sync::Arc;

use crate::ports::Claimed;

use super::blocked::{RowSearch, UnfinishedRetries};
use super::handover::{Handover, Progress};
use super::pass::Read;
use super::row::{OrderKey, Page, RowKey};
use super::settle::Transfer;

/// What the store has recorded about a source table.
#[derive(Clone, Copy, Debug, Default)]
pub struct StoredState {
    /// How the previous leader left the table.
    pub handover: Handover,
    /// Whether a receipt exists.
    pub has_receipts: bool,
    /// Whether a row is recorded as skipped.
    pub has_skipped_rows: bool,
}

/// What the store does next in a claim.
#[derive(Debug)]
pub enum Step {
    /// Write the state of changed copies to their rows, and delete the sent copies. Answer [`Answer::Followed`].
    FollowCopies {
        /// Whether to look for failed copies whose rows have changed, too, so that the leader reads those rows again.
        frees_edited_dead_rows: bool,
    },
    /// Adopt the table if that is safe, and read its state. Answer [`Answer::State`].
    LoadState,
    /// Record this if the leader lease is still valid. Answer [`Answer::Recorded`].
    Record(Progress),
    /// Delete the rows of some receipts, and then those receipts. Answer [`Answer::ReceiptsCleared`].
    ClearReceipts,
    /// Find the highest sequence among the pending rows. Answer [`Answer::Horizon`].
    FindHorizon,
    /// Answer [`Answer::Page`]. After a timeout, call `SourceLeader::read_timed_out`.
    Read(Arc<Read>),
    /// Look for these aggregate ids in the retry table. Answer [`Answer::Retries`].
    FindRetries(Vec<String>),
    /// Answer [`Answer::EarlierRows`].
    FindEarlierRows(RowSearch),
    /// Record that these rows are skipped for a while, each with its reason. Answer [`Answer::Done`].
    Skip(Vec<(RowKey, String)>),
    /// Pass these rows to the retry table. Answer [`Answer::Done`].
    Transfer(Vec<RowKey>, Transfer),
    /// Forget the skipped rows that are long overdue, because they have left the table. Answer [`Answer::SkippedRows`].
    ForgetSkippedRows,
    /// The last step: claim from the retry table, and pass the result to `SourceLeader::review_retries`.
    ClaimRetries,
    /// The last step: give this to the engine, unless the leader lease has ended meanwhile.
    Finish(Claimed),
}

/// The result of a [`Step`].
#[derive(Debug)]
pub enum Answer {
    /// Some copies were followed.
    Followed {
        /// Whether no changed copy is left.
        is_done: bool,
    },
    /// `None` if an operator has yet to adopt the table.
    State(Option<StoredState>),
    /// The progress, or `None` if the lease is lost.
    Recorded(Option<Progress>),
    /// Some receipts were cleared.
    ReceiptsCleared {
        /// Whether no receipt is left.
        is_done: bool,
    },
    /// The sequence as text.
    Horizon(Option<String>),
    /// The rows that were read.
    Page(Page),
    /// What the retry table has.
    Retries(UnfinishedRetries),
    /// The id and aggregate of each pending row, in the order of the table. It includes the rows of the page itself,
    /// scheduled and skipped rows, and those whose copy has not failed.
    EarlierRows(Vec<(Arc<str>, OrderKey)>),
    /// The write has committed.
    Done,
    /// The overdue skipped rows are forgotten.
    SkippedRows {
        /// Whether any row is still recorded as skipped.
        remain: bool,
    },
}
