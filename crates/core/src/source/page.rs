//! Decides what becomes of each row of a *page*, the result of one read of a source table.
//!
//! | The row | What happens to it |
//! |---|---|
//! | must wait for an earlier event of its aggregate, in ordered mode | it stays, or queues in the retry table (`blocked.rs`) |
//! | exceeds the quota of its lane (`lanes.rs`) | it stays, and the pass ends |
//! | cannot be read | it is skipped for a while |
//! | may have crashed earlier leaders | it goes to the retry table (`recovery.rs`) |
//! | any other | the relay engine gets it |
//!
//! The cursor of the *pass*, the current scan of the table, moves only after the page's last write. An error
//! therefore loses no row.
//!
//! This code performs no I/O. A method returns a [`Step`], the store runs it, and the next method gets the result:
//!
//! ```text
//! on_page ─► on_retries ─► on_earlier_rows ─► plan_writes ─► write_or_finish, until no write is left
//!            └─── only in ordered mode ───┘
//! ```
//!
//! `self.term` is what the leader remembers while it holds its lease. The *retry table* is an ordinary outbox, from
//! which failed events are published again. `pass.rs` explains the *horizon*, the highest sequence that a pass reads.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crate::lanes::Lane;
use crate::lease::Claim;
use crate::ports::Claimed;

use super::Sequence;
use super::blocked::{AdmittedRows, Blockers, RowSearch, UnfinishedRetries};
use super::pass::{PassPhase, Read};
use super::row::{Cursor, OrderKey, Page, Row};
use super::scan::SourceScan;
use super::settle::Transfer;
use super::step::Step;
use super::term::HeldSourceRow;
use crate::safeguard::Safeguard;

/// The page of the claim in progress.
#[derive(Debug, Default)]
pub(super) struct CurrentPage {
    /// The query.
    pub(super) read: Arc<Read>,
    rows_read: usize,
    /// The position of the last row that was read.
    last: Option<Cursor>,
    /// Whether the read reached a limit, so that more rows may follow.
    is_full: bool,
    /// The rows. Once the writes are planned, only those to publish.
    rows: Vec<Row>,
    /// The unsent earlier events of the page's aggregates.
    blockers: Blockers,
    /// The writes that must commit before the rows are published.
    writes: VecDeque<Step>,
    /// The number of rows that go to the retry table because they may have caused a crash.
    rows_suspected: usize,
    /// The number of rows that go there to keep their order.
    rows_enqueued: usize,
    /// The lanes of the rows that exceed their quotas, and the number of rows that stay for that reason.
    left: BTreeSet<Lane>,
    rows_left: usize,
}

impl SourceScan<'_> {
    /// Takes the result of a read. In ordered mode, next asks the retry table for earlier events of its aggregates.
    pub(super) fn on_page(mut self, page: Page) -> Step {
        let read = &Arc::clone(&self.page.read);
        self.term.has_left_types_out |= !read.excluded_types.is_empty();
        // `pacing` chooses the size and the time of the next read from this one.
        let may_lack_index = self.table.may_scan_sent_rows() && read.excludes_nothing();
        self.term.pacing.record(self.now, read, &page, may_lack_index);
        self.page.is_full = read.is_filled_by(&page);
        self.page.rows_read = page.rows.len();
        self.page.last = page.last;
        let rows = self.keep_within_quotas(page.rows);
        // A whole pass without a row would have found every skipped row that is due and still exists.
        let is_whole_pass =
            read.after.is_none() && read.excludes_nothing() && !self.page.is_full && self.page.rows_left == 0;
        if is_whole_pass && rows.is_empty() && self.term.skipped.begin_cleanup_if_due(self.now) {
            return Step::ForgetSkippedRows;
        }
        if self.is_ordered && rows.iter().any(|row| row.key.aggregate.is_some()) {
            let ids = rows.iter().filter_map(|row| row.event.as_ref().ok()?.aggregate.id.clone()).collect();
            self.page.rows = rows;
            return Step::FindRetries(ids);
        }
        self.plan_writes(AdmittedRows { rows, enqueued: Vec::new() })
    }

    /// Drops the rows that exceed their quotas, and in ordered mode the later rows of their aggregates.
    fn keep_within_quotas(&mut self, mut rows: Vec<Row>) -> Vec<Row> {
        let Some(quotas) = self.request.quotas.as_deref() else { return rows };
        let mut check = self.request.quota_check();
        let mut cut = BTreeSet::new();
        rows.retain(|row| {
            let lane = row.event.as_ref().ok().map(|event| Lane::of(event, false));
            let aggregate = row.key.aggregate.as_ref().filter(|_| self.is_ordered);
            let is_kept = aggregate.is_none_or(|aggregate| !cut.contains(aggregate))
                && (lane.as_ref().is_some_and(|lane| quotas.newest.contains(lane))
                    || check.admits(lane.as_ref()));
            cut.extend(aggregate.filter(|_| !is_kept).cloned());
            is_kept
        });
        self.page.left = check.into_left();
        self.page.rows_left =
            self.page.rows_read.saturating_sub(rows.len()) * usize::from(!self.page.left.is_empty());
        rows
    }

    /// Takes the result of [`Step::ForgetSkippedRows`].
    pub(super) fn on_cleanup(self, has_skipped_rows: bool) -> Step {
        self.term.skipped.may_exist = has_skipped_rows;
        self.write_or_finish()
    }

    /// Searches the source table too, if the pass may have left out an earlier row of one of the page's aggregates.
    pub(super) fn on_retries(self, retries: UnfinishedRetries) -> Step {
        let term = &*self.term;
        let CurrentPage { rows, read, last, blockers, .. } = &mut *self.page;
        blockers.in_retry_table = retries.of_page;
        // A row may have committed behind the cursor, and no horizon rules that out.
        let may_miss_late_commits = read.after.is_some() && read.horizon.is_none();
        // The retry table lists a copy under the aggregate that its row had when it failed.
        let may_have_moved_rows = self.table.keeps_rows && retries.has_unsent;
        let may_miss_rows = may_miss_late_commits
            || may_have_moved_rows
            || self.table.has_schedule
            || term.has_left_types_out
            || term.skipped.may_exist
            || term.aggregates.has_overflowed;
        let Some(up_to) = last.clone().filter(|_| may_miss_rows) else { return self.admit_in_order() };
        let aggregates: BTreeSet<_> = rows.iter().filter_map(|row| row.key.aggregate.clone()).collect();
        Step::FindEarlierRows(RowSearch {
            up_to,
            aggregates: aggregates.into_iter().collect(),
            excluded_ids: term.held.keys().cloned().collect(),
        })
    }

    /// Takes the result of [`Step::FindEarlierRows`].
    pub(super) fn on_earlier_rows(self, rows: Vec<(Arc<str>, OrderKey)>) -> Step {
        self.page.blockers.pending = rows;
        self.admit_in_order()
    }

    /// Drops the rows from the page that would overtake an earlier event.
    fn admit_in_order(self) -> Step {
        let rows = std::mem::take(&mut self.page.rows);
        let admitted = self.term.aggregates.admit(self.now, rows, &self.page.blockers, self.table);
        self.plan_writes(admitted)
    }

    /// Plans the writes for the rows that the engine does not get.
    fn plan_writes(mut self, AdmittedRows { mut rows, enqueued }: AdmittedRows) -> Step {
        let unreadable = rows.extract_if(.., |row| row.event.is_err());
        let unreadable: Vec<_> = unreadable.filter_map(|row| Some((row.key, row.event.err()?))).collect();
        if !unreadable.is_empty() {
            self.page.writes.push_back(Step::Skip(unreadable));
        }
        self.page.rows_enqueued = enqueued.len();
        self.plan_transfer(enqueued, Transfer::Enqueue);
        self.page.rows_suspected = rows.len().min(self.term.recovery.rows_to_transfer());
        let suspects = rows.drain(..self.page.rows_suspected).collect();
        self.plan_transfer(suspects, Transfer::Inherit);
        self.page.rows = rows;
        self.write_or_finish()
    }

    /// Plans the write that puts these rows into the retry table.
    fn plan_transfer(&mut self, rows: Vec<Row>, how: Transfer) {
        if rows.is_empty() {
            return;
        }
        for row in &rows {
            self.term.recorder.count_row(&row.key);
        }
        self.page.writes.push_back(Step::Transfer(rows.into_iter().map(|row| row.key).collect(), how));
        self.turns.expect_retries();
    }

    /// Returns the page's next write. After the last one, moves the cursor and hands the rows to the engine.
    pub(super) fn write_or_finish(mut self) -> Step {
        if let Some(write) = self.page.writes.pop_front() {
            return write;
        }
        // A pass reads beyond its end only while the next pass waits for sent rows to be deleted.
        let is_next_pass_waiting = self.term.pass.is_over();
        self.advance_pass();
        let CurrentPage { rows, rows_read, rows_suspected, is_full, left, rows_left, .. } =
            std::mem::take(&mut *self.page);
        self.term.recovery.count_transferred(rows_suspected);
        let claims: Vec<Claim> = rows.into_iter().filter_map(|row| self.hold(row)).collect();

        let pass = &self.term.pass;
        let may_have_rows_beyond_horizon = pass.horizon.is_some() && pass.phase != PassPhase::InBacklog;
        let has_more_work = is_next_pass_waiting || rows_suspected > 0 || may_have_rows_beyond_horizon;
        let deferred = rows_read - claims.len() - rows_left;
        let mut claimed =
            Claimed { more: is_full || has_more_work, deferred, claims, left, ..Claimed::default() };
        if has_more_work && claimed.claims.is_empty() && rows_left == 0 {
            claimed.request_next_claim();
        }
        self.finish(claimed)
    }

    /// Moves the cursor past the page, or ends the pass if reading on could break the order (see `pass.rs`).
    fn advance_pass(&mut self) {
        let pass = &mut self.term.pass;
        let may_use_cursor = pass.keeps_order(self.table.sequence, self.is_ordered);
        pass.rows += self.page.rows.len();
        pass.advance(self.page.last.take(), self.page.is_full, may_use_cursor);
        let has_order = self.table.sequence != Sequence::Absent;
        if self.page.rows_enqueued + self.page.rows_left > 0 || (has_order && self.page.rows_suspected > 0) {
            // Rows may have stayed, also if a transfer has found them changed. Start over, so that none is overtaken.
            pass.rewind();
        }
    }

    /// Remembers that the engine holds a readable row, and returns its claim.
    fn hold(&mut self, Row { key, event, age, delay }: Row) -> Option<Claim> {
        let mut event = event.ok()?;
        let term = &mut *self.term;
        let claim_token = self.request.token().bits();

        let earlier_attempt = term.duplicates.take_attempt(&key.id);
        let is_possible_duplicate = term.duplicates.includes_all_rows()
            || key.aggregate.as_ref().is_some_and(|it| term.aggregates.maybe_published.contains(it))
            || (earlier_attempt.is_some() && !Safeguard::ReturnedRowFlag.is_disabled_by_test());
        // A row may have been skipped because it could not be marked after its publish.
        let was_skipped = key.tries > 0;
        if is_possible_duplicate || was_skipped {
            event.mark_repeat();
        }

        // Some brokers drop repeats by this label. It is not derived from the row, because a row that the application
        // has made pending again looks like one that a crashed leader had published.
        let publication = match earlier_attempt {
            Some(attempt) if attempt.checksum == key.checksum => attempt.publication,
            Some(_) | None => claim_token,
        };
        if self.table.labels_publications {
            event.set_publication(format!("{publication:032x}"));
        }

        term.hold(HeldSourceRow {
            key,
            claim_token,
            until: self.now.plus(self.request.length),
            pass: term.pass.number,
            is_possible_duplicate,
            is_settling: false,
            publication,
        });
        let claim = self.request.claim(event, 1, age).delayed(delay);
        Some(if self.table.sequence == Sequence::Absent { claim } else { claim.in_sequence() })
    }
}
