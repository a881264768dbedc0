//! Chooses the steps of a *claim*, the relay engine's request for the next events of a source table.
//!
//! The store calls [`SourceLeader::begin_claim`], runs the [`Step`] that it gets, and passes the [`Answer`] to
//! [`SourceLeader::resume`], until a step ends the claim. Most claims need only the fifth of these stages:
//!
//! 1. *Follow the copies*: update the rows whose events are being retried in the retry table (`follow.rs`).
//! 2. Begin the *term*, the time under one leader lease, if the lease is new.
//! 3. Record what the next leader has to know (`handover.rs`).
//! 4. Begin a *pass*, a scan of the pending rows, if the last one is over (`scan.rs`).
//! 5. Read a page of rows (`scan.rs`), and decide which of them the engine gets (`page.rs`).
//! 6. Claim from the retry table, if that is due and the source table had no events (`turns.rs`).

use std::time::Duration;

use crate::lease::ClaimRequest;
use crate::ports::Claimed;
use crate::time::Monotonic;

use super::handover::{Handover, Progress};
use super::page::CurrentPage;
use super::scan::SourceScan;
use super::step::{Answer, Step, StoredState};
use super::term::LeaderTerm;
use super::{SourceLeader, Table};

/// The shortest interval between two searches for copies that an operator, a sweep or an earlier leader has changed.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// Those searches take at most one part in this many of the time.
const FOLLOW_PAUSE_FACTOR: u32 = 20;
/// How often the leader checks whether an operator has *adopted* the table, that is, decided about its existing rows.
const ADOPTION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// What the claim in progress remembers between its steps.
#[derive(Debug, Default)]
pub(super) struct Claiming {
    lease_token: u128,
    began: Monotonic,
    /// The state that the previous leader left, if this claim begins a term.
    new_term: Option<StoredState>,
    page: CurrentPage,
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
        // Another relay may have been the leader between two leases, so a new lease needs a new term.
        self.has_outlived_term |= self.term.take_if(|term| term.lease_token != lease_token).is_some();
        self.claiming = Claiming { lease_token, began: now, ..Claiming::default() };
        if self.turns.take_retry_turn() {
            return Step::ClaimRetries;
        }
        let is_new_leader = self.term.is_none();
        if table.keeps_rows && (is_new_leader || now >= self.next_follow) {
            // The application can retry a dead event by editing its row. If the table marks failed rows, the
            // application makes the row pending again. Otherwise the leader has to look for edits.
            return Step::FollowCopies { frees_edited_dead_rows: !table.has_failed_marker };
        }
        self.enter_term(now, request)
    }

    /// Takes the answer to the last step, and returns the next step.
    pub fn resume(&mut self, now: Monotonic, request: &ClaimRequest, answer: Answer) -> Step {
        match answer {
            Answer::Followed { is_done } => {
                self.schedule_next_follow(now, is_done);
                self.enter_term(now, request)
            }
            Answer::State(Some(mut stored)) => {
                // This relay lost its lease but kept running, which the store has counted as a crash. Take that
                // back, or a few database outages would look like a row that crashes every leader.
                if self.has_outlived_term && matches!(stored.handover, Handover::Crashed(_)) {
                    stored.handover = stored.handover.without_last_crash();
                }
                self.claiming.new_term = Some(stored);
                // A leader cannot record its crash afterwards, so it does that before its first read.
                Step::Record(Progress { handover: stored.handover.with_one_more_crash(), rows: 0 })
            }
            Answer::State(None) => {
                self.next_adoption_check = now.plus(ADOPTION_CHECK_INTERVAL);
                self.turns.end_source_turn(now, Claimed::default())
            }
            Answer::Recorded(progress) => {
                if let Some(progress) = progress {
                    self.confirm_record(now, progress);
                }
                self.scan(now, request, SourceScan::continue_pass)
            }
            Answer::ReceiptsCleared { is_done } => {
                self.scan(now, request, |scan| scan.on_receipts_cleared(is_done))
            }
            Answer::Horizon(horizon) => self.scan(now, request, |scan| scan.on_horizon(horizon)),
            Answer::Page(page) => self.scan(now, request, |scan| scan.on_page(page)),
            Answer::Retries(retries) => self.scan(now, request, |scan| scan.on_retries(retries)),
            Answer::EarlierRows(rows) => self.scan(now, request, |scan| scan.on_earlier_rows(rows)),
            Answer::SkippedRows { remain } => self.scan(now, request, |scan| scan.on_cleanup(remain)),
            Answer::Done => self.scan(now, request, SourceScan::write_or_finish),
        }
    }

    /// Makes the next read smaller, because fewer rows may be quick enough.
    pub fn read_timed_out(&mut self) {
        if let Some(term) = &mut self.term {
            term.pacing.shrink(&self.claiming.page.read);
        }
    }

    fn schedule_next_follow(&mut self, now: Monotonic, is_done: bool) {
        if is_done {
            self.copies.all_followed(self.claiming.began);
            let took = now.since(self.claiming.began);
            self.next_follow = now.plus(FOLLOW_INTERVAL.max(FOLLOW_PAUSE_FACTOR * took));
        } else {
            self.next_follow = now;
        }
    }

    /// Continues the current term, or loads the state from which a new one begins.
    fn enter_term(&mut self, now: Monotonic, request: &ClaimRequest) -> Step {
        if self.term.is_some() {
            self.scan(now, request, SourceScan::start)
        } else if now >= self.next_adoption_check {
            Step::LoadState
        } else {
            self.turns.end_source_turn(now, Claimed::default())
        }
    }

    /// Notes that the store has recorded `progress`. The first record under a lease begins the term.
    fn confirm_record(&mut self, now: Monotonic, progress: Progress) {
        let Claiming { lease_token, new_term, .. } = self.claiming;
        if let Some(stored) = new_term {
            self.has_outlived_term = false;
            self.term = Some(LeaderTerm::new(now, lease_token, stored, self.table.sequence, self.held_max));
        } else if let Some(term) = &mut self.term {
            term.recorder.confirm(now, progress);
            if self.table.takes_receipts {
                // The previous leader's last receipt, a list of sent rows, may have committed after this term began.
                term.receipts.check_again();
            }
        }
    }

    /// Lets `decide` choose the next step within the term. Without a term, the claim ends without events.
    fn scan<'a>(
        &'a mut self,
        now: Monotonic,
        request: &'a ClaimRequest,
        decide: impl FnOnce(SourceScan<'a>) -> Step,
    ) -> Step {
        let is_ordered = self.is_ordered();
        let Some(term) = &mut self.term else { return Step::Finish(Claimed::default()) };
        let page = &mut self.claiming.page;
        decide(SourceScan { now, request, table: self.table, is_ordered, term, page, turns: &mut self.turns })
    }
}
