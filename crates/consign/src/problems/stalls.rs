//! Detects claims and settles that keep failing, in any mode and for any cause.
//!
//! [`WatchedOutbox`] wraps a relay's store and records each result in [`Stalls`]. The health checks and the relay's
//! problem report read [`Stalls::current`].
//!
//! Each kind of [`RelayWork`] is tracked separately. It is *stalled* once it has failed for [`STALLED_AFTER`],
//! until the same kind of work succeeds again or the failure stops recurring.

use std::collections::BTreeMap;
use std::iter::once;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use consign_core::lease::{ClaimRequest, Renewal};
use consign_core::ports::{Claimed, OutboxStore, StoreError};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use consign_store::outbox::relay::idle::record_activity;
use consign_store::outbox::source::take_marking_failure;
use tokio::time::Instant;

use crate::consumer::progress::one_line;
use crate::group::RelayMember;
use crate::partitions::RelayOutbox;

/// Work that has failed for this long is stalled.
const STALLED_AFTER: Duration = Duration::from_secs(10);
/// A failure that has not recurred for this long is over, as when an operator has deleted the rejected row. The relay
/// tries such a row again at shorter intervals.
const FORGOTTEN_AFTER: Duration = Duration::from_mins(5);
/// This many successful claims in a row end a failure. One is too few: the leader of a source table claims from
/// that table and its retry table in turn, and only one of them may be broken.
const CLAIMS_TO_RECOVER: u8 = 3;
const SENT: &str = "SENT";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RelayWork {
    Claim,
    /// The update of single rows, which the store skips if the database rejects it.
    UpdateRows,
    /// A settle to this status. Statuses are tracked separately: if the database rejects SENT, the event returns to
    /// NEW, and the success of that update must not hide the failure.
    Settle(&'static str),
}

/// Failures of one kind of work, without a recovery in between.
#[derive(Debug)]
struct WorkFailures {
    first: Instant,
    last: Instant,
    error: String,
}

/// The failing claims and settles of one relay.
#[derive(Debug, Default)]
pub struct Stalls(Mutex<StallsState>);

#[derive(Debug, Default)]
struct StallsState {
    failing: BTreeMap<RelayWork, WorkFailures>,
    claims_since_failure: u8,
    /// The store's last description of the rows that it skips.
    skipped_rows: Option<String>,
}

impl Stalls {
    /// Describes the work that keeps failing, with its last error.
    pub fn current(&self) -> Option<String> {
        let state = self.state();
        let mut recent = state.failing.iter().filter(|(_, it)| it.last.elapsed() < FORGOTTEN_AFTER);
        let (work, WorkFailures { error, .. }) = recent.find(|(work, it)| match work {
            // A relay stops claiming while its destinations are down. So measure up to the last failure, or a
            // single failed claim before an outage would become a stall.
            RelayWork::Claim => it.last - it.first >= STALLED_AFTER,
            RelayWork::UpdateRows | RelayWork::Settle(_) => it.first.elapsed() >= STALLED_AFTER,
        })?;
        Some(match work {
            RelayWork::Claim => format!("keeps failing to claim events: {error}"),
            RelayWork::UpdateRows => {
                format!("has published no event since the database rejected the update of {error}")
            }
            RelayWork::Settle(status) => format!("keeps failing to mark events as {status}: {error}"),
        })
    }

    fn record_claim(&self, error: Option<&StoreError>) {
        let mut state = self.state();
        if let Some(error) = error {
            state.claims_since_failure = 0;
            state.record_failure(RelayWork::Claim, &error.to_string());
        } else {
            state.claims_since_failure = state.claims_since_failure.saturating_add(1);
            if state.claims_since_failure >= CLAIMS_TO_RECOVER {
                state.failing.remove(&RelayWork::Claim);
            }
        }
    }

    /// Records the store's description of the rows that it skips, because the database rejects their update.
    ///
    /// A changed description starts a failure. The failure ends when no row is skipped, or when a claim returns
    /// other rows. After that, the same description does not start it again.
    fn record_skipped_rows(&self, skipped_rows: Option<String>, has_claimed_others: bool) {
        let mut state = self.state();
        let is_new = skipped_rows != state.skipped_rows;
        match &skipped_rows {
            Some(rows)
                if !has_claimed_others && (is_new || state.failing.contains_key(&RelayWork::UpdateRows)) =>
            {
                state.record_failure(RelayWork::UpdateRows, rows);
            }
            Some(_) | None => drop(state.failing.remove(&RelayWork::UpdateRows)),
        }
        state.skipped_rows = skipped_rows;
    }

    fn record_settle(&self, statuses: impl Iterator<Item = &'static str>, error: Option<&str>) {
        let mut state = self.state();
        if let Some(error) = error {
            statuses.for_each(|status| state.record_failure(RelayWork::Settle(status), error));
        } else if !state.failing.is_empty() {
            statuses.for_each(|status| drop(state.failing.remove(&RelayWork::Settle(status))));
        }
    }

    fn state(&self) -> MutexGuard<'_, StallsState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StallsState {
    fn record_failure(&mut self, work: RelayWork, error: &str) {
        let now = Instant::now();
        let earlier = self.failing.get(&work).filter(|it| now - it.last < FORGOTTEN_AFTER);
        let first = earlier.map_or(now, |it| it.first);
        self.failing.insert(work, WorkFailures { first, last: now, error: one_line(error) });
    }
}

/// An outbox that claims within the limits of its process, and records the results of its claims and settles in
/// [`Stalls`].
pub(crate) struct WatchedOutbox {
    outbox: RelayOutbox,
    stalls: Arc<Stalls>,
    /// Limits each claim to the relay's share of the bytes that the process may hold.
    member: RelayMember,
}

impl WatchedOutbox {
    pub(crate) const fn new(outbox: RelayOutbox, stalls: Arc<Stalls>, member: RelayMember) -> Self {
        Self { outbox, stalls, member }
    }
}

impl OutboxStore for WatchedOutbox {
    async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let result = self.member.claim(request, |request| self.outbox.claim(request)).await;
        self.stalls.record_claim(result.as_ref().err());
        if let Ok(claimed) = &result {
            let skipped_rows = self.outbox.table().rejected_rows().map(|problem| problem.detail);
            self.stalls.record_skipped_rows(skipped_rows, !claimed.claims.is_empty());
        }
        result
    }

    async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        let result = self.outbox.settle(batch).await;
        // An outbox that settles rows is not idle.
        record_activity(self.outbox.table());
        self.member.record_settle();
        let statuses = batch.settlements.iter().map(|settlement| settlement.to().status());
        // The settle of a source table succeeds even if it could mark no row as sent, so ask for that failure.
        let marking_failure = self.outbox.source_outbox().and_then(take_marking_failure);
        match (&result, marking_failure) {
            (Err(error), _) => self.stalls.record_settle(statuses, Some(&error.to_string())),
            (Ok(_), None) => self.stalls.record_settle(statuses, None),
            (Ok(_), Some(reason)) => {
                self.stalls.record_settle(statuses.filter(|status| *status != SENT), None);
                self.stalls.record_settle(once(SENT), Some(&reason));
            }
        }
        result
    }

    async fn renew(&self, renewal: &Renewal) -> Result<Vec<bool>, StoreError> {
        self.outbox.renew(renewal).await
    }

    async fn sweep(&self, request: SweepRequest) -> Result<Swept, StoreError> {
        self.outbox.sweep(request).await
    }

    async fn share_trouble(&self, notes: &[SystemicFailureNote]) -> Result<Vec<SystemicFailure>, StoreError> {
        self.outbox.share_trouble(notes).await
    }

    fn stand_by(&self, standing_by: bool) {
        self.outbox.stand_by(standing_by);
    }

    fn suits_large_batches(&self) -> bool {
        self.outbox.suits_large_batches()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn error() -> StoreError {
        StoreError::Data("frozen".into())
    }

    #[tokio::test(start_paused = true)]
    async fn claims_stall_even_if_those_of_a_second_table_succeed_in_between() {
        let stalls = Stalls::default();
        stalls.record_claim(Some(&error()));
        stalls.record_claim(None);
        advance(STALLED_AFTER).await;
        assert_eq!(stalls.current(), None, "one failure is no stall");

        stalls.record_claim(Some(&error()));
        assert_eq!(stalls.current(), Some(format!("keeps failing to claim events: {}", error())));

        (0..CLAIMS_TO_RECOVER).for_each(|_| stalls.record_claim(None));
        assert_eq!(stalls.current(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejected_status_stalls_until_it_is_written_or_no_longer_tried() {
        let stalls = Stalls::default();
        stalls.record_settle(["SENT", "DEAD"].into_iter(), Some("frozen"));
        stalls.record_settle(["NEW", "DEAD"].into_iter(), None);
        assert_eq!(stalls.current(), None);
        advance(STALLED_AFTER).await;
        assert_eq!(stalls.current(), Some("keeps failing to mark events as SENT: frozen".into()));

        advance(FORGOTTEN_AFTER).await;
        assert_eq!(stalls.current(), None);
        stalls.record_settle(once("SENT"), Some("frozen"));
        assert_eq!(stalls.current(), None, "the earlier failure is forgotten");
    }

    #[tokio::test(start_paused = true)]
    async fn skipped_rows_stall_only_until_another_row_is_claimed() {
        let stalls = Stalls::default();
        let skip = |has_claimed_others| stalls.record_skipped_rows(Some("1 row".into()), has_claimed_others);
        skip(false);
        advance(STALLED_AFTER).await;
        assert!(stalls.current().is_some());

        skip(true);
        skip(false);
        advance(STALLED_AFTER).await;
        assert_eq!(stalls.current(), None);
    }
}
