//! Runs a *claim*, the relay engine's request for the next events, on a source table.
//!
//! A *source table* is the application's own outbox. One relay, the leader, reads its rows without changing them. The
//! events that fail go to the *retry table*, an ordinary outbox, and each claim gets the events of one of the two. If
//! the source table keeps its rows, the retry table gets a *copy*, and the row *follows* that copy's state.
//!
//! The state machine `SourceLeader` in `consign_core`, here `self.shared.leader()`, makes all decisions. This file runs
//! each [`Step`] that the state machine asks for, and passes the [`Answer`] back.

use std::ops::ControlFlow;

use consign_core::event::EventId;
use consign_core::lease::{ClaimRequest, LeaseToken, Renewal};
use consign_core::ports::{Claimed, StoreError};
use consign_core::source::{Answer, Review, Step};
use consign_failpoint as failpoint;

use super::SourceOutbox;
use super::writes::{LeasedSource, WriteKind};
use crate::driver::database::Backend;
use crate::outbox::relay::settling::BatchSelection;

/// A *receipt* lists sent rows that are not deleted yet. A claim deletes the rows of at most this many receipts, so
/// that publishing goes on meanwhile.
const RECEIPTS_PER_CLAIM: usize = 4;

/// How the source table's part of a claim ends.
enum SourceClaimEnd {
    /// The engine gets this result, which may have no events.
    Claimed(Claimed),
    /// It is the retry table's turn.
    UseRetryTable,
    /// This relay is a standby, is resigning, or has lost the leader lease during the claim.
    NotLeader,
}

impl<D: Backend> SourceOutbox<D> {
    /// Returns events of one table if this relay is the leader. The tables take turns while both have events.
    pub async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        match self.claim_from_source_table(&request).await.inspect_err(|_| self.forget_table_definition())? {
            SourceClaimEnd::Claimed(claimed) => Ok(claimed),
            SourceClaimEnd::UseRetryTable => {
                let claimed = self.claim_from_retry_table(request).await?;
                let Some(claimed) = claimed else { return Ok(Claimed::default()) };
                Ok(self.compare_with_source_rows(claimed).await)
            }
            SourceClaimEnd::NotLeader => Ok(Claimed::default()),
        }
    }

    /// Extends the time for which the leader holds rows of the source table, and the leases of the retry table's rows.
    pub async fn renew(&self, renewal: &Renewal) -> Result<Vec<bool>, StoreError> {
        let until = self.now().plus(renewal.length);
        let lease_token = self.leadership.token();
        let is_held = |(id, token): (&EventId, &LeaseToken)| {
            self.shared.leader().extend(lease_token, id.as_str(), token.bits(), until)
        };
        let is_renewed: Vec<bool> = renewal.rows().map(is_held).collect();
        let retries: Vec<_> = renewal
            .rows()
            .zip(&is_renewed)
            .filter(|(_, is_renewed)| !**is_renewed)
            .map(|(row, _)| row)
            .collect();
        let mut answers = self.retries.renew_rows(&retries, renewal.length).await?.into_iter();
        Ok(is_renewed.into_iter().map(|is_renewed| is_renewed || answers.next() == Some(true)).collect())
    }

    /// Becomes the leader if the lease is free, and then runs steps until one ends the claim.
    async fn claim_from_source_table(&self, request: &ClaimRequest) -> Result<SourceClaimEnd, StoreError> {
        // The turn is a lock, which keeps other claims and a resignation waiting.
        let Some(_turn) = self.leadership.turn().await else { return Ok(SourceClaimEnd::NotLeader) };
        self.leadership.acquire().await?;
        let Some(table) = self.leased().await? else { return Ok(SourceClaimEnd::NotLeader) };
        let facts = table.layout.facts(self.source.labels_publications());
        let mut step = self.shared.leader().begin_claim(self.now(), request, table.token, facts);
        loop {
            match self.run_step(&table, step).await? {
                ControlFlow::Continue(answer) => {
                    step = self.shared.leader().resume(self.now(), request, answer);
                }
                ControlFlow::Break(outcome) => return Ok(outcome),
            }
        }
    }

    /// Runs one step. `table` is the source table together with the leader lease, which guards the writes to its rows.
    async fn run_step(
        &self,
        table: &LeasedSource,
        step: Step,
    ) -> Result<ControlFlow<SourceClaimEnd, Answer>, StoreError> {
        let answer = match step {
            // Read and write the state that one leader leaves for the next.
            Step::LoadState => Answer::State(table.load_state().await?),
            Step::Record(progress) => {
                let is_recorded = table.record(progress).await?;
                Answer::Recorded(is_recorded.then_some(progress))
            }

            // Catch up on earlier events: write the results of retries to their rows, delete sent rows, and forget
            // the skipped rows that no longer exist.
            Step::FollowCopies { frees_edited_dead_rows } => {
                Answer::Followed { is_done: table.follow_all_copies(frees_edited_dead_rows).await? }
            }
            Step::ClearReceipts => {
                Answer::ReceiptsCleared { is_done: table.clear_receipts(RECEIPTS_PER_CLAIM).await? }
            }
            Step::ForgetSkippedRows => Answer::SkippedRows { remain: table.forget_vanished_rows().await? },

            // Read pending rows. The horizon is the sequence number at which a scan of the table ends.
            Step::FindHorizon => Answer::Horizon(table.find_horizon().await?),
            Step::Read(read) => Answer::Page(table.read_page(read).await?),

            // In ordered mode, search both tables for earlier events that those rows must wait for.
            Step::FindRetries(aggregate_ids) => {
                Answer::Retries(table.find_retries(aggregate_ids, self.blocks_behind_dead()).await?)
            }
            Step::FindEarlierRows(search) => Answer::EarlierRows(table.find_earlier_rows(search).await?),

            // Set rows aside: skip the unreadable ones for a while, and pass others to the retry table.
            Step::Skip(rows) => {
                self.forget_table_definition();
                table.skip(&rows).await?;
                Answer::Done
            }
            Step::Transfer(rows, how) => {
                table.write_rows(&rows, WriteKind::Transfer(how), None).await?;
                // Claims from the retry table resume at a bookmark, and the new rows may sort before it.
                self.retries.outbox().shared.bookmark.clear();
                Answer::Done
            }

            Step::ClaimRetries => return Ok(ControlFlow::Break(SourceClaimEnd::UseRetryTable)),
            Step::Finish(claimed) => return Ok(ControlFlow::Break(self.finish_claim(table.token, claimed))),
        };
        Ok(ControlFlow::Continue(answer))
    }

    /// Drops the events if the lease under which they were read has ended, because a new leader will read them too.
    fn finish_claim(&self, lease_token: u128, claimed: Claimed) -> SourceClaimEnd {
        if !claimed.claims.is_empty() {
            // A crash point for tests. It has the same name in every mode, although nothing commits here.
            failpoint::pass("claim.before_commit");
        }
        if self.leadership.token() == Some(lease_token) {
            SourceClaimEnd::Claimed(claimed)
        } else {
            SourceClaimEnd::NotLeader
        }
    }

    /// Returns `None` if the claim was not tried, because this relay is no longer the leader.
    async fn claim_from_retry_table(&self, request: ClaimRequest) -> Result<Option<Claimed>, StoreError> {
        let Some(ordered) = &self.ordered else {
            // This claim takes the turn and checks the lease by itself.
            return self.retries.claim(request).await.map(Some);
        };
        let Some(_turn) = self.leadership.turn().await else { return Ok(None) };
        let Some(lease_token) = self.leadership.token() else { return Ok(None) };
        ordered.claim_as(request, Some(lease_token)).await.map(Some)
    }

    /// Returns the retried events that should still be published. Such an event may be a *copy* of a row that is still
    /// in the source table, and the application may have edited, cancelled or deleted that row since.
    ///
    /// This returns no error, because the events are already claimed and would be stuck until their leases expire.
    async fn compare_with_source_rows(&self, claimed: Claimed) -> Claimed {
        let rows = self.source.copy_facts(&claimed.claims).await;
        if let Err(error) = &rows {
            self.forget_table_definition();
            tracing::warn!(%error, "cannot look up the source rows of retried events, so they wait for a later claim");
        }
        let mut review = self.shared.leader().review_retries(self.now(), claimed, rows);
        self.write_review(&mut review).await;
        review.claimed
    }

    /// Ends the claims of the copies that are not published (`decided`). Then deletes the copies that are no longer
    /// needed (`withdrawn`), and unlinks those that no longer stand for a row (`detached`).
    async fn write_review(&self, review: &mut Review) {
        if !review.decided.is_empty() {
            let selection = BatchSelection { settlements: review.decided.iter().collect(), repeat: false };
            let answers = self.retries.settle_selection(&selection).await;
            // After an error, the review passes these writes on to the engine, which repeats them.
            review.record_decided(answers.ok());
        }
        if let Err(error) = self.source.drop_copies(&review.withdrawn, &review.detached).await {
            tracing::warn!(%error, "cannot drop the copies of rows that are no longer pending; a later claim tries again");
        }
    }

    /// Makes the next statement inspect the source table again. Any failure may be due to a changed column.
    fn forget_table_definition(&self) {
        self.source.layout.clear();
    }
}
