//! Runs the steps of a claim, which `consign_core`'s [`SourceLeader`](consign_core::internal::source::SourceLeader)
//! chooses.

use std::sync::Arc;
use std::time::Instant;

use consign_core::internal::source::{Answer, Handover, Page, Progress, Read, Step, StoredState};
use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, StoreError};
use consign_failpoint as failpoint;
use futures_util::FutureExt;

use super::SourceOutbox;
use super::expression::failure_of_expression;
use super::page;
use super::writes::{Leased, WriteKind};
use crate::driver::database::{Backend, Purpose};
use crate::outbox::settling::Selection;
use crate::sql;

/// The number of receipts that are cleared between two reads.
const RECEIPTS_PER_CLAIM: usize = 4;
/// The length from which a list needs a query plan of its own; see [`Leased::read_purpose`].
const LONG_LIST: usize = 64;

impl<D: Backend> SourceOutbox<D> {
    /// Runs a claim's steps on the source table. Returns `None` if the retry table has this claim.
    pub(super) async fn claim_source(&self, request: &ClaimRequest) -> Result<Option<Claimed>, StoreError> {
        let Some(_turn) = self.leadership.turn().await else { return Ok(Some(Claimed::default())) };
        self.leadership.acquire().await?;
        let Some(leased) = self.leased().await? else { return Ok(Some(Claimed::default())) };
        let table = leased.layout.facts(self.source.labels_publications());
        let mut step = self.shared.leader().begin_claim(self.now(), request, leased.token, table);
        loop {
            let answer = match step {
                Step::FollowCopies { uncovers_rows } => {
                    Answer::Followed { is_done: leased.follow_all_copies(uncovers_rows).await? }
                }
                Step::LoadState => Answer::State(leased.load_state().await?),
                Step::Record(progress) => {
                    Answer::Recorded(leased.record(progress).await?.then_some(progress))
                }
                Step::ClearReceipts => {
                    Answer::ReceiptsCleared { is_done: leased.clear_receipts(RECEIPTS_PER_CLAIM).await? }
                }
                Step::FindHorizon => Answer::Horizon(leased.find_horizon().await?),
                Step::Read(read) => Answer::Page(leased.read_page(read).await?),
                Step::FindRetries(aggregate_ids) => {
                    Answer::Retries(leased.find_retries(aggregate_ids, self.blocks_behind_dead()).await?)
                }
                Step::FindEarlierRows(search) => Answer::EarlierRows(leased.find_earlier_rows(search).await?),
                Step::Skip(rows) => {
                    // A changed column may be the cause, so the table is inspected again.
                    self.source.layout.clear();
                    leased.skip(&rows).await.map(|()| Answer::Done)?
                }
                Step::Transfer(rows, how) => {
                    leased.write_rows(&rows, WriteKind::Transfer(how), None).await?;
                    // The rows may sort before the place where the retry table's last claim ended.
                    self.outbox().shared.bookmark.clear();
                    Answer::Done
                }
                Step::ForgetSkippedRows => {
                    Answer::SkippedRows { remain: leased.forget_vanished_rows().await? }
                }
                Step::ClaimRetries => return Ok(None),
                Step::Finish(claimed) => {
                    if !claimed.claims.is_empty() {
                        failpoint::pass("claim.before_commit");
                    }
                    let is_leader = self.leadership.token() == Some(leased.token);
                    return Ok(Some(if is_leader { claimed } else { Claimed::default() }));
                }
            };
            step = self.shared.leader().resume(self.now(), request, answer);
        }
    }

    /// Claims from the retry table, and compares the copies among those events with their rows.
    pub(super) async fn claim_retries(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let claimed = match &self.ordered {
            None => self.retries.claim(request).await?,
            Some(ordered) => {
                let turn = self.leadership.turn().await;
                let Some(token) = self.leadership.token().filter(|_| turn.is_some()) else {
                    return Ok(Claimed::default());
                };
                ordered.claim_as(request, Some(token)).await?
            }
        };
        // From here on, an error would leave the claimed events to the sweep.
        let found = self.source.copy_facts(&claimed.claims).await.inspect_err(|error| {
            self.source.layout.clear();
            tracing::warn!(%error, "cannot look up the source rows of retried events; retrying");
        });
        let mut review = self.shared.leader().review_retries(self.now(), claimed, found);
        if !review.decided.is_empty() {
            let selection = Selection { settlements: review.decided.iter().collect(), repeat: false };
            let answers = self.retries.settle_selection(&selection).await;
            review.record_decided(answers.ok());
        }
        if let Err(error) = self.source.drop_copies(&review.withdrawn, &review.detached).await {
            tracing::warn!(%error, "cannot drop the copies of rows that are no longer pending; retrying");
        }
        Ok(review.claimed)
    }
}

impl Leased {
    /// Returns `None` if an operator has yet to adopt the table.
    async fn load_state(&self) -> Result<Option<StoredState>, StoreError> {
        let state = self.source.adopt_if_safe(&self.layout).await?;
        if state.adopted.is_none() {
            self.shared.adoption_warning.call_once(|| {
                tracing::warn!(
                    table = self.layout.name,
                    "the append-only table has rows that may already have been published, or row security that may \
                     hide such rows, so the relay leaves it alone: fix any row security that `consign doctor` \
                     reports, and run `consign adopt --existing-rows publish` or `consign adopt --existing-rows delete`"
                );
            });
        }
        Ok(state.adopted.map(|_| StoredState {
            handover: Handover::from_open_terms(state.open_terms),
            has_receipts: state.receipted > 0,
            has_skipped_rows: state.passed_by > 0,
        }))
    }

    /// Returns false if the lease is lost.
    pub(super) async fn record(&self, progress: Progress) -> Result<bool, StoreError> {
        let update = self.bind_leader(self.layout.query(sql::SOURCE_CHANGE, &[]));
        let update = update.set("open_terms", progress.handover.open_terms()).set("met", progress.rows);
        Ok(self.source.execute(update).await? == 1)
    }

    async fn find_horizon(&self) -> Result<Option<String>, StoreError> {
        let select = self.layout.query(sql::SOURCE_HORIZON, &[]);
        Ok(self.source.list(select, |row| row.get::<Option<String>>("horizon")).await?.pop().flatten())
    }

    /// Returns the purpose of a query whose lists have up to `listed` items. PostgreSQL finds a value in a list by
    /// hashing only if the plan has the list as a constant, which a claim's transaction ensures.
    pub(super) fn read_purpose(&self, listed: usize) -> Purpose {
        let dialect = self.layout.dialect;
        let needs_own_plan = dialect.arrays && listed >= LONG_LIST;
        if (dialect.autocommits || dialect.locks_all) && !needs_own_plan {
            Purpose::Autocommit
        } else {
            Purpose::Claim
        }
    }

    async fn read_page(&self, read: Arc<Read>) -> Result<Page, StoreError> {
        let store = self.source.outbox.store();
        if read.is_idle {
            let poll = self.layout.query(sql::SOURCE_POLL, &[]);
            let polling = store.transact(Purpose::Autocommit, move |session| {
                async move {
                    let began = Instant::now();
                    Ok(poll.fetch_optional(session).await?.is_none().then(|| began.elapsed()))
                }
                .boxed()
            });
            if let Some(took) = polling.await? {
                return Ok(Page { took, ..Page::default() });
            }
        }
        let purpose = self.read_purpose(read.excluded_ids.len().max(read.excluded_aggregates.len()));
        let layout = Arc::clone(&self.layout);
        let first_try = Arc::clone(&read);
        let reading = store.transact(purpose, move |session| {
            async move { page::read(session, &layout, &first_try).await }.boxed()
        });
        let page = match reading.await {
            Err(error) if self.layout.table.has_expressions() && failure_of_expression(&error).is_some() => {
                let layout = Arc::clone(&self.layout);
                store
                    .read(move |session| {
                        async move { page::read_isolating(session, &layout, &read).await }.boxed()
                    })
                    .await
            }
            page => page,
        };
        // A statement timeout counts as contention.
        if matches!(page, Err(StoreError::Contended(_))) {
            self.shared.leader().read_timed_out();
        }
        page.inspect(|_| failpoint::pass("claim.after_select"))
    }

    /// Forgets the skipped rows that are long overdue, and returns whether others remain.
    async fn forget_vanished_rows(&self) -> Result<bool, StoreError> {
        self.source.execute(self.layout.query(sql::SKIPPED_DELETE, &[])).await?;
        Ok(self.source.state(&self.layout).await?.passed_by > 0)
    }
}
