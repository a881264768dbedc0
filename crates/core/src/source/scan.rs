//! Plans the next read of a source table. `page.rs` continues with the rows that the read finds.
//!
//! The leader reads the pending rows in *passes*, each from the first pending row on, with a cursor (`pass.rs`). Sent
//! rows that are only listed in a *receipt* still look pending, so they are deleted before the next pass begins.
//!
//! This code performs no I/O. Each method returns a [`Step`], the store runs it, and `claim.rs` passes on the
//! answer:
//!
//! ```text
//! start ─► continue_pass ─► (clear receipts) ─► begin_pass ─► (find the horizon) ─► plan_read
//! ```
//!
//! Within a pass, `continue_pass` goes straight to `plan_read`. The *term* is what the leader remembers while it
//! has its lease, and a *held* row is one that the relay engine is publishing.

use std::sync::Arc;

use crate::lanes::Lane;
use crate::lease::ClaimRequest;
use crate::ports::Claimed;
use crate::time::Monotonic;

use super::leftovers::Receipts;
use super::page::CurrentPage;
use super::pass::Read;
use super::step::Step;
use super::term::LeaderTerm;
use super::turns::{Turns, await_settles, claim_again};
use super::{LISTED_MAX, Sequence, Table};
use crate::safeguard::Safeguard;

/// A pass ends early for an aggregate that is no longer blocked, but only after this many events. Otherwise it might
/// never get past the rows that are still blocked.
const ROWS_BEFORE_UNBLOCKING: usize = 2000;
const NEWEST_PAGE_ROWS: u32 = 250;

/// The parts of a leader that choose one step of a claim. A method `on_…` takes the answer to the previous step.
pub(super) struct SourceScan<'a> {
    pub(super) now: Monotonic,
    pub(super) request: &'a ClaimRequest,
    pub(super) table: Table,
    /// Whether the relay runs in ordered mode.
    pub(super) is_ordered: bool,
    pub(super) term: &'a mut LeaderTerm,
    pub(super) page: &'a mut CurrentPage,
    pub(super) turns: &'a mut Turns,
}

impl SourceScan<'_> {
    /// Catches up with what has happened since the last claim.
    pub(super) fn start(self) -> Step {
        let now = self.now;
        let term = &mut *self.term;
        term.expire(now);
        // The engine rewinds when it wants the rows again that it has returned unsent.
        if term.returned.clear_if_rewound(self.request.rewinds) {
            if !Safeguard::RewindEndsPass.is_disabled_by_test() {
                term.pass.rewind();
            }
            term.pacing.next_read = now;
        }
        // In ordered mode, an aggregate that waited for an earlier event may now go on. Only a new pass reads it.
        if term.aggregates.has_ready(now) {
            term.pacing.next_read = now;
            if term.pass.rows >= ROWS_BEFORE_UNBLOCKING {
                term.pass.rewind();
            }
        }
        // If the leader's progress is due to be stored, do that before reading.
        match term.recorder.due_progress(now, term.handover()) {
            Some(progress) => Step::Record(progress),
            None => self.continue_pass(),
        }
    }

    /// Reads on, or begins the next pass once all receipts are cleared.
    pub(super) fn continue_pass(self) -> Step {
        if self.now < self.term.pacing.next_read {
            return self.finish(Claimed::default());
        }
        self.term.pass.end_if_long(self.now, self.term.receipts != Receipts::Cleared);
        if !self.term.pass.is_over() {
            return self.plan_read();
        }
        match self.term.receipts {
            Receipts::Cleared => self.begin_pass(),
            _ if Safeguard::ReceiptsBeforePass.is_disabled_by_test() => self.begin_pass(),
            Receipts::Written => Step::ClearReceipts,
            // No further receipt begins, now that the pass is over.
            Receipts::BeingWritten => self.finish(await_settles()),
        }
    }

    /// `is_done` is false if receipts remain, so that the next pass cannot begin yet.
    pub(super) fn on_receipts_cleared(self, is_done: bool) -> Step {
        if is_done {
            self.term.receipts = Receipts::Cleared;
            self.begin_pass()
        } else if self.term.pass.cursor.is_some() {
            // A pass that was ended for its length keeps its cursor, and reads on meanwhile. A rewound pass has none.
            self.plan_read()
        } else {
            self.finish(claim_again())
        }
    }

    fn begin_pass(self) -> Step {
        // A backlog takes several reads. They keep the order only up to a *horizon*, the highest sequence as of now.
        let needs_horizon = self.term.pass.has_seen_backlog && self.table.sequence == Sequence::Serial;
        self.term.begin_pass(self.now);
        if needs_horizon { Step::FindHorizon } else { self.plan_read() }
    }

    pub(super) fn on_horizon(self, horizon: Option<String>) -> Step {
        self.term.pass.horizon = horizon;
        self.plan_read()
    }

    /// Builds the query, unless settles must first reduce the number of held rows.
    fn plan_read(self) -> Step {
        let request = self.request;
        let term = &*self.term;
        let pass = &term.pass;
        // Held rows still look pending, and those of an earlier pass may lie ahead of the cursor.
        // If ids can repeat, a row ahead of the cursor may have the id of a held one, and must wait for it.
        let ahead = term.held.values().filter(|held| held.pass < pass.number || !self.table.has_unique_id);
        let excluded_ids: Vec<_> =
            ahead.map(|held| &held.key.id).chain(&term.returned.ids).cloned().collect();

        // In ordered mode, the search for earlier rows lists all held rows.
        let listed = excluded_ids.len().max(if self.is_ordered { term.held.len() } else { 0 });
        // `hold_max` limits a leader only while it looks for a row that has crashed its predecessors
        // (`recovery.rs`).
        let room = term.recovery.hold_max().saturating_sub(term.held.len());
        if listed > LISTED_MAX || room == 0 {
            return self.finish(await_settles());
        }

        // This table cannot be read newest first. The engine gets a large page instead, and passes on its older rows.
        let quotas = request.quotas.as_deref();
        let limit =
            if quotas.is_some_and(|it| !it.newest.is_empty()) { NEWEST_PAGE_ROWS } else { request.limit };
        let first_calls =
            quotas.iter().flat_map(|it| &it.except).filter(|lane| !lane.is_retry()).map(Lane::columns);
        let full_types =
            first_calls.filter(|(own, _)| own.is_none()).map(|(_, event_type)| event_type.to_owned());

        let mut read = Read {
            after: pass.cursor.clone(),
            horizon: pass.horizon.clone(),
            excluded_ids,
            excluded_types: request.stalled_types.iter().cloned().chain(full_types).collect(),
            excluded_aggregates: term.aggregates.blocked(),
            has_skipped_rows: term.skipped.may_exist,
            expects_medium_rows: term.pacing.expects_medium_rows,
            is_idle: false,
            limit: limit.min(term.pacing.limit()).min(u32::try_from(room).unwrap_or(u32::MAX)),
            bytes_max: request.bytes_max,
        };
        read.is_idle = term.pacing.is_idle() && read.excludes_nothing() && !read.has_skipped_rows;
        self.page.read = Arc::new(read);
        Step::Read(Arc::clone(&self.page.read))
    }

    pub(super) fn finish(self, claimed: Claimed) -> Step {
        self.turns.end_source_turn(self.now, claimed)
    }
}
