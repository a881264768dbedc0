//! The first start of an outbox in ordered mode.
//!
//! Until then its dead letters blocked nothing. They must not begin
//! to block, so the first relay marks them. It never does so on an outbox that has run in ordered mode.
//! The rows of its partitions show that. An outbox without partitions gets an entry in `consign_process` instead.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::OrderedOutbox;
use crate::driver::database::{Backend, Purpose};
use crate::driver::failure::is_missing;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::sql::{PARTITION_ANY, UNORDERED_MARK, UNORDERED_SELECT};

const PAGE_ROWS: u32 = 5_000;
/// The entry must never expire.
const ENTRY_LIFETIME: Duration = Duration::from_hours(100 * 365 * 24);
/// The length of `consign_process.subject`.
const SUBJECT_CHARACTERS_MAX: usize = 128;

/// Whether this relay has yet to record its start.
#[derive(Debug, Default)]
pub(super) struct Start {
    is_pending: AtomicBool,
    /// Whether the lack of a record proves that the outbox has never run in ordered mode.
    is_first_if_unrecorded: AtomicBool,
}

impl<D: Backend> OrderedOutbox<D> {
    /// Makes the first claim or rebalance record that the outbox runs in ordered mode. If it does so for the first time,
    /// its dead letters will block nothing.
    ///
    /// Up to data format 9, SQLite and a source table kept no record. With a stated mode, their dead letters may have been
    /// blocking, and go on doing so.
    pub fn record_start(&self, is_default: bool, is_retry_table: bool) {
        let has_always_recorded = !is_retry_table && !self.outbox.dialect().locks_all;
        self.shared.start.is_first_if_unrecorded.store(is_default || has_always_recorded, Ordering::Relaxed);
        self.shared.start.is_pending.store(true, Ordering::Release);
    }

    /// Does what [`Self::record_start`] has asked for. A failure that would recur leaves the dead letters blocking.
    pub(super) async fn finish_start(&self) -> Result<(), StoreError> {
        let start = &self.shared.start;
        if !start.is_pending.load(Ordering::Acquire) {
            return Ok(());
        }
        match Box::pin(self.start(start.is_first_if_unrecorded.load(Ordering::Relaxed))).await {
            Ok(()) => {}
            // Without a table for the record, each start would look like the first one.
            Err(error) if is_missing(&error) => {}
            Err(error @ (StoreError::Schema(_) | StoreError::Data(_) | StoreError::Mismatch(_))) => {
                let table = self.outbox.mapping().table();
                tracing::warn!(%table, %error, "cannot record the start of ordered mode, so older dead letters may block");
            }
            Err(error) => return Err(error),
        }
        start.is_pending.store(false, Ordering::Relaxed);
        Ok(())
    }

    async fn start(&self, is_first_if_unrecorded: bool) -> Result<(), StoreError> {
        if self.has_run_in_order().await? {
            return Ok(());
        }
        while is_first_if_unrecorded && self.mark_dead_letters().await? >= u64::from(PAGE_ROWS) {}
        if self.settings().partitions == 0 {
            self.outbox.store().hold(&self.entry_subject(), "relay", "", ENTRY_LIFETIME).await?;
        }
        Ok(())
    }

    fn entry_subject(&self) -> String {
        format!("ordered {}", self.outbox.mapping().table()).chars().take(SUBJECT_CHARACTERS_MAX).collect()
    }

    async fn has_run_in_order(&self) -> Result<bool, StoreError> {
        let store = self.outbox.store();
        let has_partitions = self.settings().partitions > 0;
        let select = query(&Sql::own(store.dialect(), PARTITION_ANY));
        match store.list(select.set("outbox", self.outbox.mapping().table().as_str()), |_| Ok(())).await {
            Ok(rows) if !rows.is_empty() => return Ok(true),
            Err(error) if has_partitions || !is_missing(&error) => return Err(error),
            Ok(_) | Err(_) => {}
        }

        let subject = self.entry_subject();
        match store.held().await {
            Err(StoreError::Schema(_)) if has_partitions => Ok(false),
            held => Ok(held?.iter().any(|(held, _)| *held == subject)),
        }
    }

    /// Marks a page of dead letters, and returns their number.
    async fn mark_dead_letters(&self) -> Result<u64, StoreError> {
        let prepared = self.outbox.prepared().await?;
        let store = self.outbox.store();
        let select = self.outbox.search_query(UNORDERED_SELECT, &prepared, []).set("limit", PAGE_ROWS);
        let ids = store.list(select, |row: &Row| prepared.ids.find(row, "event_id")).await?;
        // Another relay may have begun in the meantime, and its dead letters must block.
        if ids.is_empty() || self.has_run_in_order().await? {
            return Ok(0);
        }

        let flags = prepared.table_flags();
        let update =
            Sql::with_flags(store.dialect(), UNORDERED_MARK, &prepared.names, &prepared.shape, flags);
        let update =
            query(&update).list("ids", prepared.ids.bind_all(ids.iter().flatten().map(String::as_str)));
        let marking = store.transact(Purpose::Settle, move |session| {
            async move { Ok(update.execute(session).await?) }.boxed()
        });
        marking.await
    }
}
