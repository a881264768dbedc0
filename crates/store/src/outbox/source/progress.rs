//! Reads and writes what the leader of a source table records in consign's own tables for the next leader.
//!
//! Each method answers one step of a claim; see `claim.rs`. The stored state says:
//!
//! - how the previous leaders ended, so that rows read after a crash count as possible duplicates. The column
//!   `open_terms` encodes this [`Handover`].
//! - whether there are *receipts*: lists of sent rows that are still to be deleted.
//! - whether there are *skipped* rows, which could not be read or written and wait in `consign_passed_by`.

use consign_core::ports::StoreError;
use consign_core::source::{Handover, Progress, StoredState};

use super::writes::LeasedSource;
use crate::sql;

impl LeasedSource {
    /// Returns `None` if an operator has yet to *adopt* the table, that is, to decide about its existing rows.
    pub(super) async fn load_state(&self) -> Result<Option<StoredState>, StoreError> {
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

    /// Stores the handover state, and the count of rows read that operators see. Returns false if the lease is
    /// lost.
    pub(super) async fn record(&self, progress: Progress) -> Result<bool, StoreError> {
        let update = self.bind_leader(self.layout.query(sql::SOURCE_CHANGE, &[]));
        let update = update.set("open_terms", progress.handover.open_terms()).set("met", progress.rows);
        Ok(self.source.execute(update).await? == 1)
    }

    /// Deletes the entries of skipped rows whose next try is long overdue, which suggests that the row is gone.
    /// Returns whether other entries remain.
    pub(super) async fn forget_vanished_rows(&self) -> Result<bool, StoreError> {
        self.source.execute(self.layout.query(sql::SKIPPED_DELETE, &[])).await?;
        Ok(self.source.state(&self.layout).await?.passed_by > 0)
    }
}
