//! The steps of a claim. The caller runs each [`Step`], and passes its [`Answer`] to [`SourceLeader::resume`].
//!
//! ```text
//! follow copies ─► begin the term ─► record progress ─► begin a pass ─► read ─► sort out the page ─► finish
//!                                                                                  or claim from the retry table
//! ```
//!
//! Most claims have only the read. The two tables take turns while both have events.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use crate::lease::{Claim, ClaimRequest};
use crate::ports::Claimed;
use crate::time::Monotonic;

use super::blocked::{Admitted, Blockers, RowSearch, UnfinishedRetries};
use super::pass::{Phase, Read};
use super::row::{Cursor, OrderKey, Page, Row, RowKey};
use super::safeguard::SourceSafeguard;
use super::settle::Transfer;
use super::term::{Held, Progress, RECORD_INTERVAL, Receipts, Term};
use super::{LISTED_MAX, Sequence, SourceLeader, Table};

/// The shortest interval between two searches for copies that an operator, a sweep or an earlier leader has changed.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// Those searches take at most one part in this many of the time.
const FOLLOW_PAUSE_FACTOR: u32 = 20;
const ADOPTION_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between claims from the retry table doubles within these bounds while they find nothing.
const RETRY_POLL_MIN: Duration = Duration::from_millis(10);
const RETRY_POLL_MAX: Duration = Duration::from_secs(1);
/// In ordered mode, later events wait for those of the retry table.
const ORDERED_RETRY_POLL_MAX: Duration = Duration::from_millis(50);
/// A pass ends early for an aggregate that is no longer blocked, but only after this many events. Otherwise it might
/// never get past the rows that are still blocked.
const ROWS_BEFORE_UNBLOCKING: usize = 2000;

/// What the store has recorded about a source table.
#[derive(Clone, Copy, Debug, Default)]
pub struct StoredState {
    /// The number of leaders that began without resigning.
    pub open_terms: u64,
    /// Whether a receipt exists.
    pub has_receipts: bool,
    /// Whether a row is recorded as skipped.
    pub has_skipped_rows: bool,
}

/// What the store does next in a claim.
#[derive(Debug)]
pub enum Step {
    /// Write the state of changed copies to their rows, and delete the sent copies. Answer [`Answer::Followed`].
    FollowCopies,
    /// Adopt the table if that is safe, and read its state. Answer [`Answer::State`].
    LoadState,
    /// Record this if the leader lease is still valid. Answer [`Answer::Recorded`].
    Record(Progress),
    /// Delete the rows of some receipts, and then those receipts. Answer [`Answer::ReceiptsCleared`].
    ClearReceipts,
    /// Find the highest sequence among the pending rows. Answer [`Answer::Horizon`].
    FindHorizon,
    /// Answer [`Answer::Page`]. After a timeout, call [`SourceLeader::read_timed_out`].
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
    /// The last step: claim from the retry table, and pass the result to [`SourceLeader::review_retries`].
    ClaimRetries,
    /// The last step: give this to the engine, unless the leader lease has ended meanwhile.
    Finish(Claimed),
}

/// The result of a [`Step`].
#[derive(Debug)]
pub enum Answer {
    /// Whether no changed copy is left.
    Followed(bool),
    /// `None` if an operator has yet to adopt the table.
    State(Option<StoredState>),
    /// The progress, or `None` if the lease is lost.
    Recorded(Option<Progress>),
    /// Whether no receipt is left.
    ReceiptsCleared(bool),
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
    /// Whether any row is still recorded as skipped.
    SkippedRows(bool),
}

/// The state of the claim in progress. The term changes only at its last step, so an error loses no row.
#[derive(Debug, Default)]
pub(super) struct Claiming {
    lease_token: u128,
    began: Monotonic,
    /// The state that the new term starts from, until it is counted.
    stored: Option<StoredState>,
    /// Whether receipts remain, so that the read continues a pass that is over.
    is_clearing: bool,
    read: Arc<Read>,
    /// The page's rows. Once they are sorted out, only those to publish.
    rows: Vec<Row>,
    blockers: Blockers,
    rows_read: usize,
    last: Option<Cursor>,
    is_full: bool,
    /// The writes that the page needs before its rows are published.
    writes: VecDeque<Step>,
    inherited: usize,
    has_enqueued: bool,
}

#[derive(Debug, Default)]
pub(super) struct RetryPoll {
    due: Monotonic,
    interval: Duration,
    /// Whether the next claim goes to the retry table without reading the source table.
    has_turn: bool,
    /// What the source table had to say in the claim that went on to the retry table.
    source: Claimed,
}

impl RetryPoll {
    pub(super) fn expect_retries(&mut self) {
        self.due = Monotonic::default();
        self.interval = Duration::ZERO;
    }
}

/// The result of a claim after which the engine claims again at once.
fn claim_again() -> Claimed {
    Claimed { more: true, deferred: 1, ..Claimed::default() }
}

/// The result of a claim that has to wait for the engine's settles, which then do not linger.
fn await_settles() -> Claimed {
    Claimed { more: true, ..Claimed::default() }
}

impl SourceLeader {
    /// Begins a claim under the leader lease `lease_token`, and returns its first step.
    pub fn begin_claim(
        &mut self,
        now: Monotonic,
        request: &ClaimRequest,
        lease_token: u128,
        table: Table,
    ) -> Step {
        self.table = table;
        self.term.take_if(|term| term.token != lease_token);
        self.claiming = Claiming { lease_token, began: now, ..Claiming::default() };
        if std::mem::take(&mut self.retry_poll.has_turn) {
            self.retry_poll.source = claim_again();
            return Step::ClaimRetries;
        }
        let is_new_leader = self.term.is_none();
        if table.keeps_rows && (is_new_leader || now >= self.next_follow) {
            return Step::FollowCopies;
        }
        self.enter_term(now, request)
    }

    /// Takes the answer to the last step, and returns the next step.
    pub fn resume(&mut self, now: Monotonic, request: &ClaimRequest, answer: Answer) -> Step {
        let step = match answer {
            Answer::Followed(is_done) => {
                if is_done {
                    self.copies.all_followed(self.claiming.began);
                }
                let pause = FOLLOW_INTERVAL.max(FOLLOW_PAUSE_FACTOR * now.since(self.claiming.began));
                self.next_follow = if is_done { now.plus(pause) } else { now };
                Some(self.enter_term(now, request))
            }
            Answer::State(Some(stored)) => {
                self.claiming.stored = Some(stored);
                Some(Step::Record(Progress { open_terms: stored.open_terms + 1, rows: 0 }))
            }
            Answer::State(None) => {
                self.next_adoption_check = now.plus(ADOPTION_CHECK_INTERVAL);
                Some(self.finish(now, Claimed::default()))
            }
            Answer::Recorded(progress) => self.progress_recorded(now, request, progress),
            Answer::ReceiptsCleared(is_done) => self.receipts_cleared(now, request, is_done),
            Answer::Horizon(horizon) => {
                self.term.iter_mut().for_each(|term| term.pass.horizon.clone_from(&horizon));
                self.plan_read(now, request)
            }
            Answer::Page(page) => self.page_read(now, request, page),
            Answer::Retries(retries) => self.retries_found(now, request, retries),
            Answer::EarlierRows(rows) => {
                self.claiming.blockers.pending = rows;
                self.admit(now, request)
            }
            Answer::SkippedRows(exist) => {
                self.term.iter_mut().for_each(|term| term.has_skipped_rows = exist);
                self.write_or_finish(now, request)
            }
            Answer::Done => self.write_or_finish(now, request),
        };
        // The functions return `None` if the relay has no term.
        step.unwrap_or_else(|| Step::Finish(Claimed::default()))
    }

    /// Makes the next read smaller, because fewer rows may be quick enough.
    pub fn read_timed_out(&mut self) {
        if let Some(term) = &mut self.term {
            term.pacing.shrink(&self.claiming.read);
        }
    }

    /// Schedules the next claim from the retry table, and adds what the source table had to say to this one's result.
    pub(super) fn retries_claimed(&mut self, now: Monotonic, claimed: &mut Claimed) {
        let longest = if self.is_ordered() { ORDERED_RETRY_POLL_MAX } else { RETRY_POLL_MAX };
        let poll = &mut self.retry_poll;
        let is_busy = claimed.claims.len() + claimed.malformed.len() + claimed.deferred > 0;
        poll.interval =
            if is_busy { Duration::ZERO } else { (2 * poll.interval).clamp(RETRY_POLL_MIN, longest) };
        poll.due = now.plus(poll.interval);
        claimed.more |= poll.source.more;
        claimed.deferred += poll.source.deferred;
    }

    fn enter_term(&mut self, now: Monotonic, request: &ClaimRequest) -> Step {
        let Some(term) = &mut self.term else {
            let may_check = now >= self.next_adoption_check;
            return if may_check { Step::LoadState } else { self.finish(now, Claimed::default()) };
        };
        term.expire(now);
        if std::mem::replace(&mut term.rewinds, request.rewinds) != request.rewinds {
            term.returned.clear();
            if SourceSafeguard::RewindEndsPass.is_enabled() {
                term.pass.rewind();
            }
            term.pacing.next_read = now;
        }
        if term.aggregates.has_ready(now) {
            term.pacing.next_read = now;
            if term.pass.rows >= ROWS_BEFORE_UNBLOCKING {
                term.pass.rewind();
            }
        }
        if let Some(progress) = term.due_progress(now) {
            return Step::Record(progress);
        }
        self.continue_pass(now, request).unwrap_or_else(|| Step::Finish(Claimed::default()))
    }

    fn progress_recorded(
        &mut self,
        now: Monotonic,
        request: &ClaimRequest,
        progress: Option<Progress>,
    ) -> Option<Step> {
        let Claiming { lease_token, stored, .. } = self.claiming;
        if let Some(stored) = stored {
            self.term = progress.map(|_| Term::new(now, lease_token, stored, self.table, self.held_max));
        } else if let (Some(term), Some(progress)) = (&mut self.term, progress) {
            term.progress_recorded(now, progress);
            if self.table.takes_receipts {
                // The last receipt of the previous leader may have committed after this term began.
                term.receipts = term.receipts.max(Receipts::Written);
            }
        }
        self.continue_pass(now, request)
    }

    fn continue_pass(&mut self, now: Monotonic, request: &ClaimRequest) -> Option<Step> {
        let term = self.term.as_mut()?;
        if now < term.pacing.next_read {
            return Some(self.finish(now, Claimed::default()));
        }
        term.pass.end_if_long(now, term.receipts != Receipts::Cleared);
        match (term.pass.is_over(), term.receipts) {
            (false, _) => self.plan_read(now, request),
            (true, Receipts::Cleared) => self.begin_pass(now, request),
            (true, _) if !SourceSafeguard::ReceiptsBeforePass.is_enabled() => self.begin_pass(now, request),
            (true, Receipts::Written) => Some(Step::ClearReceipts),
            // No further receipt begins, now that the pass is over.
            (true, Receipts::BeingWritten) => Some(self.finish(now, await_settles())),
        }
    }

    fn receipts_cleared(&mut self, now: Monotonic, request: &ClaimRequest, is_done: bool) -> Option<Step> {
        let term = self.term.as_mut()?;
        if is_done {
            term.receipts = Receipts::Cleared;
            return self.begin_pass(now, request);
        }
        // While receipts remain, the old pass goes on reading at its cursor.
        self.claiming.is_clearing = true;
        if term.pass.cursor.is_some() {
            self.plan_read(now, request)
        } else {
            Some(self.finish(now, claim_again()))
        }
    }

    fn begin_pass(&mut self, now: Monotonic, request: &ClaimRequest) -> Option<Step> {
        let term = self.term.as_mut()?;
        let wants_horizon = term.pass.has_seen_backlog && self.table.sequence == Sequence::Serial;
        term.begin_pass(now, !request.stalled_types.is_empty());
        if wants_horizon { Some(Step::FindHorizon) } else { self.plan_read(now, request) }
    }

    fn plan_read(&mut self, now: Monotonic, request: &ClaimRequest) -> Option<Step> {
        let is_ordered = self.is_ordered();
        let term = self.term.as_mut()?;
        let pass = &term.pass;
        // If ids can repeat, a row ahead of the cursor may have the id of a held one, and must wait for it.
        let ahead = term.held.values().filter(|held| held.pass < pass.number || !self.table.has_unique_id);
        let excluded_ids: Vec<_> = ahead.map(|held| &held.key.id).chain(&term.returned).cloned().collect();
        // In ordered mode, the search for earlier rows lists all held rows.
        let listed = excluded_ids.len().max(if is_ordered { term.held.len() } else { 0 });
        let room = term.recovery.hold_max().saturating_sub(term.held.len());
        if listed > LISTED_MAX || room == 0 {
            return Some(self.finish(now, await_settles()));
        }
        let mut read = Read {
            after: pass.cursor.clone(),
            horizon: pass.horizon.clone(),
            excluded_ids,
            excluded_types: request.stalled_types.clone(),
            excluded_aggregates: term.aggregates.blocked(),
            has_skipped_rows: term.has_skipped_rows,
            expects_medium_rows: term.pacing.expects_medium_rows,
            is_idle: false,
            limit: request.limit.min(term.pacing.limit()).min(u32::try_from(room).unwrap_or(u32::MAX)),
            bytes_max: request.bytes_max,
        };
        read.is_idle = term.pacing.is_idle() && read.excludes_nothing() && !read.has_skipped_rows;
        self.claiming.read = Arc::new(read);
        Some(Step::Read(Arc::clone(&self.claiming.read)))
    }

    fn page_read(&mut self, now: Monotonic, request: &ClaimRequest, page: Page) -> Option<Step> {
        let is_ordered = self.is_ordered();
        let term = self.term.as_mut()?;
        let claiming = &mut self.claiming;
        let read = &claiming.read;
        term.pacing.record(now, read, &page, self.table.keeps_rows && read.excludes_nothing());
        claiming.is_full = read.is_filled_by(&page);
        claiming.rows_read = page.rows.len();
        claiming.last = page.last;
        claiming.rows = page.rows;
        // A whole pass without a row would have found every skipped row that is due and still exists.
        let is_table_empty = read.after.is_none() && !claiming.is_full && claiming.rows.is_empty();
        if is_table_empty && read.excludes_nothing() && term.has_skipped_rows && now >= term.next_cleanup {
            term.next_cleanup = now.plus(RECORD_INTERVAL);
            return Some(Step::ForgetSkippedRows);
        }
        if is_ordered && claiming.rows.iter().any(|row| row.key.aggregate.is_some()) {
            let ids = claiming.rows.iter().filter_map(|row| row.event.as_ref().ok()?.aggregate.id.clone());
            return Some(Step::FindRetries(ids.collect()));
        }
        let rows = std::mem::take(&mut claiming.rows);
        self.sort_out(now, request, Admitted { rows, enqueued: Vec::new() })
    }

    /// Searches the source table too, if the pass may have left out an earlier row of one of the page's aggregates.
    fn retries_found(
        &mut self,
        now: Monotonic,
        request: &ClaimRequest,
        retries: UnfinishedRetries,
    ) -> Option<Step> {
        let term = self.term.as_ref()?;
        let Claiming { rows, read, last, blockers, .. } = &mut self.claiming;
        blockers.in_retry_table = retries.of_page;
        let may_miss_late_commits = read.after.is_some() && read.horizon.is_none();
        // The retry table lists a copy under the aggregate that its row had when it failed.
        let may_have_moved_rows = self.table.keeps_rows && retries.has_unsent;
        let may_miss_rows = may_miss_late_commits
            || may_have_moved_rows
            || self.table.has_schedule
            || term.has_skipped_rows
            || term.aggregates.has_overflowed;
        let Some(up_to) = last.clone().filter(|_| may_miss_rows) else { return self.admit(now, request) };
        let aggregates: BTreeSet<_> = rows.iter().filter_map(|row| row.key.aggregate.clone()).collect();
        Some(Step::FindEarlierRows(RowSearch {
            up_to,
            aggregates: aggregates.into_iter().collect(),
            excluded_ids: term.held.keys().cloned().collect(),
        }))
    }

    fn admit(&mut self, now: Monotonic, request: &ClaimRequest) -> Option<Step> {
        let rows = std::mem::take(&mut self.claiming.rows);
        let admitted = self.term.as_mut()?.aggregates.admit(now, rows, &self.claiming.blockers, self.table);
        self.sort_out(now, request, admitted)
    }

    /// Plans the writes for the rows that the engine does not get.
    fn sort_out(&mut self, now: Monotonic, request: &ClaimRequest, admitted: Admitted) -> Option<Step> {
        let Admitted { mut rows, enqueued } = admitted;
        let term = self.term.as_mut()?;
        let claiming = &mut self.claiming;
        let unreadable = rows.extract_if(.., |row| row.event.is_err());
        let unreadable: Vec<_> = unreadable.filter_map(|row| Some((row.key, row.event.err()?))).collect();
        if !unreadable.is_empty() {
            claiming.writes.push_back(Step::Skip(unreadable));
        }
        claiming.has_enqueued = !enqueued.is_empty();
        claiming.inherited = rows.len().min(term.recovery.to_inherit);
        let inherited = rows.drain(..claiming.inherited).collect();
        for (rows, how) in [(enqueued, Transfer::Enqueue), (inherited, Transfer::Inherit)] {
            if !rows.is_empty() {
                let keys: Vec<RowKey> = rows.into_iter().map(|row| row.key).collect();
                term.unrecorded_rows += keys.iter().filter(|key| key.tries == 0).count() as u64;
                claiming.writes.push_back(Step::Transfer(keys, how));
                self.retry_poll.expect_retries();
            }
        }
        claiming.rows = rows;
        self.write_or_finish(now, request)
    }

    /// Returns the page's next write. After the last one, moves the cursor and hands the rows to the engine.
    fn write_or_finish(&mut self, now: Monotonic, request: &ClaimRequest) -> Option<Step> {
        if let Some(write) = self.claiming.writes.pop_front() {
            return Some(write);
        }
        let Claiming { rows, rows_read, last, is_full, is_clearing, inherited, has_enqueued, .. } =
            std::mem::take(&mut self.claiming);
        let is_ordered = self.is_ordered();
        let table = self.table;
        let term = self.term.as_mut()?;
        let has_horizon = term.pass.horizon.is_some();
        term.pass.rows += rows.len();
        let keeps_order = match table.sequence {
            Sequence::Absent => true,
            Sequence::Serial => has_horizon,
            Sequence::PerAggregate => is_ordered,
        };
        term.pass.advance(last, is_full, keeps_order || !SourceSafeguard::Horizon.is_enabled());
        term.recovery.to_inherit -= inherited;
        if has_enqueued || inherited > 0 && table.sequence != Sequence::Absent {
            // A transfer leaves a row behind if that has changed meanwhile.
            term.pass.rewind();
        }
        let claims: Vec<Claim> =
            rows.into_iter().filter_map(|row| hold(term, now, request, table, row)).collect();
        // A deferred row counts as progress for the engine, which then claims again at once.
        let goes_on = is_clearing || inherited > 0 || has_horizon && term.pass.phase != Phase::InBacklog;
        let deferred = rows_read - claims.len() + usize::from(goes_on && claims.is_empty());
        let claimed = Claimed { more: is_full || goes_on, deferred, claims, malformed: Vec::new() };
        Some(self.finish(now, claimed))
    }

    /// Ends the source table's part of the claim. If the retry table is due, it gets this claim or the next one.
    fn finish(&mut self, now: Monotonic, claimed: Claimed) -> Step {
        let poll = &mut self.retry_poll;
        let is_due = now >= poll.due;
        if is_due && claimed.claims.is_empty() {
            poll.source = claimed;
            return Step::ClaimRetries;
        }
        poll.has_turn = is_due;
        Step::Finish(claimed)
    }
}

/// Remembers that the engine holds a readable row, and returns its claim.
fn hold(term: &mut Term, now: Monotonic, request: &ClaimRequest, table: Table, row: Row) -> Option<Claim> {
    let Row { key, event, age, delay } = row;
    let mut event = event.ok()?;
    let token = request.token().bits();
    let earlier = if term.maybe_published.is_empty() { None } else { term.maybe_published.remove(&key.id) };
    let was_blocked =
        key.aggregate.as_ref().is_some_and(|aggregate| term.aggregates.maybe_published.contains(aggregate));
    let is_repeated = term.repeating_passes > 0
        || was_blocked
        || earlier.is_some() && SourceSafeguard::ReturnedRowFlag.is_enabled();
    if is_repeated || key.tries > 0 {
        event.mark_repeat();
    }
    // The label is not derived from the row, because a row that the application has made pending again looks like one
    // that a crashed leader had published.
    let publication =
        earlier.filter(|(checksum, _)| *checksum == key.checksum).map_or(token, |(_, label)| label);
    if table.labels_publications {
        event.set_publication(format!("{publication:032x}"));
    }
    let until = now.plus(request.length);
    term.hold(Held {
        key,
        token,
        until,
        pass: term.pass.number,
        is_repeated,
        is_settling: false,
        publication,
    });
    let claim = request.claim(event, 1, age).delayed(delay);
    Some(if table.sequence == Sequence::Absent { claim } else { claim.in_sequence() })
}
