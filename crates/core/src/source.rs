//! The leader of a *source table*, an application's own outbox table (`docs/internals/decisions/0023`).
//!
//! [`SourceLeader`] is a state machine between the relay engine and the database. It turns each claim and each settle
//! of the engine into statements, which the store runs. It reads pending rows without writing, and writes each row
//! once, after its publish. A row that fails goes to the *retry table*, an ordinary outbox: as a *copy* if the source
//! table keeps its rows, and otherwise for good.
//!
//! A *term* is the time for which a relay holds one leader lease, and a *pass* is one scan of the pending rows. An
//! *entry* links a row to its copy, and keeps the row out of the passes. A row that cannot be read or written is
//! *skipped*, and tried again with backoff.
//!
//! - A claim: `step` has the protocol, and `claim` chooses the steps. `scan` plans a read with `pass` and `pacing`,
//!   `page` sorts out its rows, and `blocked` holds back aggregates in ordered mode.
//! - A settle: `settle` plans the writes.
//! - The leader's memory: `term`, with its parts `returned`, `leftovers` and `duplicates`.
//! - Crashes: `handover` is what the next leader learns, and `recovery` looks for a poison row.
//! - The retry table: `turns` decides when to claim from it, `copies` compares the claim of a copy with its row, and
//!   `follow` brings the row up to date afterwards.
//! - `foreign_marks` counts the rows that another program publishes too.
//! - `safeguard` names the checks that mutation tests disable.
//!
//! The engine's part in keeping the order is `relay/order/rewind.rs`.

mod blocked;
mod claim;
mod copies;
mod duplicates;
mod follow;
mod foreign_marks;
mod handover;
mod leftovers;
pub(crate) mod pacing;
mod page;
pub(crate) mod pass;
mod recovery;
mod returned;
mod row;
mod scan;
mod settle;
mod step;
mod term;
mod turns;

use std::time::Duration;

use crate::relay::Order;
use crate::time::Monotonic;

pub use blocked::{AggregateName, RetryState, RowSearch, UnfinishedRetries};
pub use copies::{CopyFacts, CopyOrigin, Review, RowState};
pub use follow::{ChangedCopy, CopyAttempts, CopyState, CopyUpdate, EntryUpdate, RowMark};
pub use foreign_marks::ForeignMarks;
pub use handover::{Handover, Progress};
pub use pacing::MEDIUM_BYTES;
pub use pass::Read;
pub use returned::Waiting;
pub use row::{Cursor, OrderKey, Page, Row, RowKey};
pub use settle::{Action, Settling, Transfer, Write, Written};
pub use step::{Answer, Step, StoredState};

use claim::Claiming;
use copies::ClaimedCopies;
use term::LeaderTerm;
use turns::Turns;

/// The most ids or aggregates that one statement leaves out. MySQL and SQLite need a parameter for each.
pub const LISTED_MAX: usize = 16_384;

/// The column by which a source table is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sequence {
    /// There is none, so the table has no order.
    #[default]
    Absent,
    /// The database numbers the rows, so a row that is inserted later has a higher value than all existing rows.
    Serial,
    /// Any other column, such as a time or a version. It only has to rise within an aggregate.
    PerAggregate,
}

/// The facts about a source table on which the leader's decisions depend.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties of a table")]
pub struct Table {
    /// The column by which the table is read.
    pub sequence: Sequence,
    /// Whether sent rows are marked instead of deleted.
    pub keeps_rows: bool,
    /// Whether a kept row is marked as failed when its copy becomes a dead letter.
    pub has_failed_marker: bool,
    /// False if the table's key has further columns, as that of a partitioned table has.
    pub has_unique_id: bool,
    /// Whether rows have a due time.
    pub has_schedule: bool,
    /// Whether the table has an index that can find the pending rows.
    pub has_pending_index: bool,
    /// Whether deleting is so slow that sent rows are first named in a *receipt*, and deleted between two passes.
    pub takes_receipts: bool,
    /// Whether events get the header [`PUBLICATION`](crate::event::PUBLICATION), by which a deduplicating broker
    /// distinguishes a replay from a retry.
    pub labels_publications: bool,
}

impl Table {
    /// Returns whether a slow read without a result has probably scanned the sent rows. In an indexed table with due
    /// times, it has stepped over the rows that are not due yet.
    const fn may_scan_sent_rows(self) -> bool {
        self.keeps_rows && !(self.has_schedule && self.has_pending_index)
    }
}

/// The state of one relay for a source table, whether it is the leader or a standby.
///
/// One claim and one settle may be in progress at the same time. After an error, the caller abandons the remaining
/// steps, and the engine's retry begins again.
#[derive(Debug)]
pub struct SourceLeader {
    order: Order,
    /// The most rows that any relay of this table holds.
    held_max: usize,
    table: Table,
    /// `None` until this relay has the leader lease and the table is adopted.
    term: Option<LeaderTerm>,
    /// Whether this relay lost its last lease while it kept running. The stored state counts that as a crash.
    has_outlived_term: bool,
    claiming: Claiming,
    turns: Turns,
    copies: ClaimedCopies,
    /// The earliest time to compare all copies with their entries again.
    next_follow: Monotonic,
    /// The earliest time to check again whether an operator has adopted the table.
    next_adoption_check: Monotonic,
}

impl SourceLeader {
    /// Creates a standby. `held_max` is the most rows that any relay of this table holds.
    pub fn new(order: Order, held_max: usize) -> Self {
        Self {
            order,
            held_max,
            table: Table::default(),
            term: None,
            has_outlived_term: false,
            claiming: Claiming::default(),
            turns: Turns::default(),
            copies: ClaimedCopies::default(),
            next_follow: Monotonic::default(),
            next_adoption_check: Monotonic::default(),
        }
    }

    /// Returns the token of the leader lease under which this relay last began to publish.
    pub fn lease_token(&self) -> Option<u128> {
        self.term.as_ref().map(|term| term.lease_token)
    }

    /// Returns whether the relay engine holds rows of the source table whose leases have not ended.
    pub fn holds_rows(&mut self, now: Monotonic) -> bool {
        self.term.as_mut().is_some_and(|term| {
            term.expire(now);
            !term.held.is_empty()
        })
    }

    /// Extends the time for which the engine may hold a row of the source table. Returns false if it holds none under this
    /// claim's token and the leader lease `lease_token`.
    pub fn extend(&mut self, lease_token: Option<u128>, id: &str, token: u128, until: Monotonic) -> bool {
        let term = self.term.as_mut().filter(|term| Some(term.lease_token) == lease_token);
        let held = term.and_then(|term| term.held.get_mut(id)).filter(|held| held.claim_token == token);
        held.map(|held| held.until = until).is_some()
    }

    /// Makes reads look for skipped rows. Call it before such a row is recorded.
    pub fn expect_skipped_rows(&mut self) {
        if let Some(term) = &mut self.term {
            term.skipped.may_exist = true;
        }
    }

    /// Returns the failure for which rows have waited in the source table for at least `least`.
    pub fn waiting(&self, now: Monotonic, least: Duration) -> Option<&Waiting> {
        self.term.as_ref()?.returned.waiting.as_ref().filter(|waiting| now.since(waiting.since) >= least)
    }

    /// Ends the term of the lease `token`, and returns what the store must record before it gives up the lease.
    pub fn resign(&mut self, token: u128) -> Option<Progress> {
        let term = self.term.take().filter(|term| term.lease_token == token)?;
        Some(term.recorder.final_progress(term.handover()))
    }

    const fn is_ordered(&self) -> bool {
        matches!(self.order, Order::PerAggregate { .. })
    }
}
