//! The append-only outbox: a table without a status, in which every row is an unsent event.
#![allow(unused, clippy::unused_async, reason = "only the signatures exist so far")]

mod table;

use std::time::Duration;

use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, StoreError};
use consign_core::settle::{SettleBatch, Settled};

use super::Outbox;
use super::exclusive::ExclusiveOutbox;
use crate::driver::database::{Backend, Database};
use crate::operators::record::Audit;
pub use table::AppendOnlyTable;

/// An append-only table and its retry table, which one leader publishes. Clones share all state.
#[derive(Clone, Debug)]
pub struct AppendOnlyOutbox<D = Database> {
    retries: ExclusiveOutbox<D>,
}

/// An append-only table as operators see it. It needs no lease. Clones share all state.
#[derive(Clone, Debug)]
pub struct Intake {}

/// What happens to the rows that an append-only table has before consign first publishes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExistingRows {
    Publish,
    Delete,
}

/// The state of an append-only table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct IntakeStatus {
    /// The recorded choice. Until there is one, relays leave a table with rows alone.
    pub adopted: Option<ExistingRows>,
    /// The number of unsent rows, up to the requested limit.
    pub waiting: u64,
    /// The number of sent rows that are still to be deleted.
    pub receipted: u64,
    /// The number of rows that leaders have read so far. It lags by a few seconds, and by more after a crash.
    pub rows_met: u64,
    /// The number of rows that stay in the table because the retry table refuses them.
    pub passed_by: u64,
}

/// A row that stays in the append-only table and is tried again later.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PassedBy {
    pub event_id: String,
    pub reason: String,
}

impl<D: Backend> Outbox<D> {
    /// Publishes `table` too, with this outbox as its retry table. See [`Outbox::exclusive`] for the rest.
    pub fn append_only(
        self,
        table: AppendOnlyTable,
        relay: String,
        lease: Duration,
        held_max: usize,
    ) -> AppendOnlyOutbox<D> {
        AppendOnlyOutbox { retries: self.exclusive(relay, lease, held_max) }
    }

    /// Returns the operators' view of `table`, whose retry table this outbox is.
    pub fn intake(&self, table: AppendOnlyTable) -> Intake {
        Intake {}
    }
}

impl Intake {
    /// Checks the table and returns its state. Counts at most `waiting_max` waiting rows.
    pub async fn status(&self, waiting_max: u32) -> Result<IntakeStatus, StoreError> {
        Ok(IntakeStatus::default())
    }

    /// Returns whether the table has an unsent event with this id.
    pub async fn is_waiting(&self, event_id: &str) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Returns up to `limit` of the rows that were passed by, or only the one with `event_id`.
    pub async fn passed_by(&self, event_id: Option<&str>, limit: u32) -> Result<Vec<PassedBy>, StoreError> {
        Ok(Vec::new())
    }

    /// Carries out and records the choice, with an audit entry. Returns the number of deleted rows, or `None`
    /// without a change if a choice is already recorded.
    pub async fn adopt(&self, choice: ExistingRows, audit: &Audit) -> Result<Option<u64>, StoreError> {
        Ok(None)
    }
}

impl<D: Backend> AppendOnlyOutbox<D> {
    /// Returns the retry table.
    pub const fn outbox(&self) -> &Outbox<D> {
        self.retries.outbox()
    }

    /// Returns the operators' view of the append-only table.
    pub fn intake(&self) -> &Intake {
        &Intake {}
    }

    /// Checks both tables.
    pub async fn check(&self) -> Result<(), StoreError> {
        self.retries.check().await
    }

    /// Returns events of either table if this relay is the leader.
    pub async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        self.retries.claim(request).await
    }

    /// Records the results of publishes.
    pub async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        self.retries.settle(batch).await
    }

    /// See [`ExclusiveOutbox::stand_by`].
    pub fn stand_by(&self, standing_by: bool) {
        self.retries.stand_by(standing_by);
    }

    /// See [`ExclusiveOutbox::hold`].
    pub async fn hold(&self) -> Result<(), StoreError> {
        self.retries.hold().await
    }

    /// See [`ExclusiveOutbox::release`].
    pub async fn release(&self) -> Result<(), StoreError> {
        self.retries.release().await
    }
}
