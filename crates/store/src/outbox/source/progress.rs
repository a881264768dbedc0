//! Reads and writes what the leader of a source table records in consign's own tables for the next leader.

use consign_core::internal::source::{Handover, Progress, StoredState};
use consign_core::ports::StoreError;

use super::writes::Leased;
use crate::sql;

impl Leased {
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

    /// Returns false if the lease is lost.
    pub(super) async fn record(&self, progress: Progress) -> Result<bool, StoreError> {
        let update = self.bind_leader(self.layout.query(sql::SOURCE_CHANGE, &[]));
        let update = update.set("open_terms", progress.handover.open_terms()).set("met", progress.rows);
        Ok(self.source.execute(update).await? == 1)
    }

    /// Forgets the skipped rows that are long overdue, and returns whether others remain.
    pub(super) async fn forget_vanished_rows(&self) -> Result<bool, StoreError> {
        self.source.execute(self.layout.query(sql::SKIPPED_DELETE, &[])).await?;
        Ok(self.source.state(&self.layout).await?.passed_by > 0)
    }
}
