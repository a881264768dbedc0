//! The idempotent consumer's inbox, which commits a marker (deduplication record) with the business writes.
//!
//! This file has the type [`Inbox`] and the consumer's entry points. The submodules:
//!
//! - Applying a message: `transaction` is the inbox's own transaction, and `apply` works in the caller's. They use
//!   `marker`, `progress` for guards, and `handler_error` for the errors of business writes.
//! - Messages that are not applied: `parking` stores retries, and `record` conflicts and dead letters.
//!   `message_row` finds a message's row, and `reprocessing` lets a conflicting message replace a marker.
//! - Retention: `purge` deletes markers, and `cutoff` stops the messages that are older than a purge.
//! - Operators: `blockers`, `conflict`, `dead`, `failed_push`, `held`, `names`, `skip` and `trace`.
//! - Checks of a config against the tables: `check`, `content`, `demand`, `findings` and `unfilled`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::finding::Finding;
use consign_core::operation::{Operation, StoredMarker};
use consign_core::ports::{DeadDelivery, InboxStore, StoreError};
use consign_core::problem::Problem;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::database::{Backend, Database, Purpose};
use crate::inbox::cutoff::Cutoffs;
use crate::inbox::marker::PreparedInbox;
use crate::operators::record::draft::{ConflictDraft, DeadDraft, ParkedDraft, digest};
use crate::operators::status::{InboxStatus, OpenDeliveries};
use crate::outbox::Outbox;
use crate::outbox::queries::status::Totals;
use crate::table::cache::Cached;
use crate::table::mapping::{MarkerMapping, OutboxMapping};

mod apply;
pub mod blockers;
pub(crate) mod check;
mod conflict;
pub mod content;
pub mod cutoff;
mod dead;
pub mod demand;
pub mod failed_push;
pub(crate) mod findings;
pub(crate) mod handler_error;
pub(crate) mod held;
pub(crate) mod marker;
mod message_row;
pub mod names;
mod parking;
pub(crate) mod places;
mod progress;
pub mod purge;
mod record;
mod reprocessing;
pub mod skip;
pub mod trace;
pub(crate) mod transaction;
pub mod unfilled;

pub use transaction::Transaction;

/// A marker table and consign's own tables in the same database. Clones share all state.
#[derive(Clone, Debug)]
pub struct Inbox<D = Database> {
    backend: D,
    shared: Arc<InboxState>,
    /// The consumer names whose markers a purge deletes; `None` means all.
    purge_scope: Option<Arc<BTreeSet<String>>>,
}

#[derive(Debug)]
pub(crate) struct InboxState {
    database: Database,
    mapping: MarkerMapping,
    /// The outbox from which a conflict record reads the payload of the applied event.
    outbox: Option<OutboxMapping>,
    /// The outbox that stores the messages of `push_to` consumers, which the relay delivers over HTTP.
    pushes: Option<Outbox>,
    /// The marker table's definition and statements, read on first use.
    prepared: Cached<PreparedInbox>,
    /// For each consumer, the time before which its markers may have been purged.
    cutoffs: Cutoffs,
}

impl InboxState {
    fn read_definition(&self) -> BoxFuture<'_, Result<PreparedInbox, StoreError>> {
        let mapping = self.mapping.clone();
        Box::pin(
            self.database
                .read(move |session| async move { PreparedInbox::read(session, mapping).await }.boxed()),
        )
    }
}

impl<D: Backend> Inbox<D> {
    /// Creates an inbox for the marker table that `mapping` describes.
    pub fn new(database: D, mapping: MarkerMapping) -> Self {
        Self::build(database, mapping, None, None)
    }

    /// Names an outbox in the same database, so that conflict records can include the applied payload.
    #[must_use]
    pub fn with_outbox(self, outbox: OutboxMapping) -> Self {
        let mapping = self.mapping().clone();
        Self::build(self.backend, mapping, Some(outbox), self.shared.pushes.clone())
    }

    /// Returns the outbox that stores pushed messages.
    pub fn pushes(&self) -> Option<&Outbox> {
        self.shared.pushes.as_ref()
    }

    /// Names the outbox that stores pushed messages. It must be in the same database.
    #[must_use]
    pub fn with_pushes(self, outbox: Outbox) -> Self {
        Self::build(self.backend, self.shared.mapping.clone(), self.shared.outbox.clone(), Some(outbox))
    }

    fn build(
        backend: D,
        mapping: MarkerMapping,
        outbox: Option<OutboxMapping>,
        pushes: Option<Outbox>,
    ) -> Self {
        let shared = InboxState {
            database: backend.clone().into(),
            mapping,
            outbox,
            pushes,
            prepared: Cached::default(),
            cutoffs: Cutoffs::default(),
        };
        Self { backend, shared: Arc::new(shared), purge_scope: None }
    }

    pub fn database(&self) -> &D {
        &self.backend
    }

    pub fn mapping(&self) -> &MarkerMapping {
        &self.shared.mapping
    }

    /// Counts markers, conflicts, dead letters and parked messages.
    pub async fn status(&self) -> Result<InboxStatus, StoreError> {
        record::status(self.store(), self.mapping(), Totals::Count).await
    }

    /// Counts unresolved conflicts, dead letters and parked messages, by consumer.
    pub async fn open_deliveries(&self) -> Result<Vec<OpenDeliveries>, StoreError> {
        self.store().read(|session| record::count_unresolved(session).boxed()).await
    }

    /// Checks the marker table and consign's own tables, without using the cached schema.
    pub async fn findings(&self) -> Result<Vec<Finding>, StoreError> {
        findings::inbox(self.store(), self.mapping()).await
    }

    async fn commit_conflict(&self, draft: ConflictDraft) -> Result<(), StoreError> {
        let shared = Arc::clone(&self.shared);
        let unit = self.store().transact(Purpose::General, move |session| {
            async move { record::conflict(session, &draft, shared.outbox.as_ref()).await }.boxed()
        });
        unit.await
    }

    fn store(&self) -> &Database {
        &self.shared.database
    }

    async fn prepared(&self) -> Result<Arc<PreparedInbox>, StoreError> {
        self.shared.prepared.get(async { self.shared.read_definition().await }).await
    }
}

/// Like [`Inbox::status`], and may leave out the markers.
pub async fn inbox_status(inbox: &Inbox, totals: Totals) -> Result<InboxStatus, StoreError> {
    record::status(inbox.store(), inbox.mapping(), totals).await
}

/// Returns whether the catalog lists the marker table. Fails if that table cannot be read.
pub async fn probe_markers(inbox: &Inbox) -> Result<bool, StoreError> {
    let mapping = inbox.mapping().clone();
    inbox.store().read(move |session| record::probe_markers(session, mapping).boxed()).await
}

impl<D: Backend> InboxStore for Inbox<D> {
    type Transaction = Transaction<D>;

    async fn begin(&self) -> Result<Transaction<D>, StoreError> {
        if let Some(outbox) = &self.shared.pushes {
            // Reading the table's definition takes a second connection, which the pool may not have once the
            // transactions are open. An error is reported by the push itself.
            let _ = outbox.prepared().await;
        }
        Transaction::begin(self.prepared().await?, Arc::clone(&self.shared)).await
    }

    async fn marker(&self, operation: &Operation) -> Result<Option<StoredMarker>, StoreError> {
        Ok(self.markers(&[operation]).await?.pop().flatten())
    }

    async fn markers(&self, operations: &[&Operation]) -> Result<Vec<Option<StoredMarker>>, StoreError> {
        let prepared = self.prepared().await?;
        let reading = self.shared.prepared.reset_if_stale(prepared.prepare_read(operations))?;
        let read = self.store().read(move |session| async move { reading.run(session).await }.boxed());
        self.shared.prepared.reset_if_stale(read.await)
    }

    async fn record_conflict(
        &self,
        operation: &Operation,
        message: &Message,
        existing: &StoredMarker,
    ) -> Result<(), StoreError> {
        self.commit_conflict(ConflictDraft::new(operation, message, existing)?).await
    }

    async fn record_reused_version(
        &self,
        operation: &Operation,
        message: &Message,
    ) -> Result<(), StoreError> {
        self.commit_conflict(ConflictDraft::of_reused_version(operation, message)?).await
    }

    async fn is_reprocessing(&self, operation: &Operation) -> Result<bool, StoreError> {
        let operation = operation.clone();
        let reading = self
            .store()
            .read(move |session| async move { reprocessing::is_pending(session, &operation).await }.boxed());
        reading.await
    }

    async fn end_reprocessing(&self, operation: &Operation, is_applied: bool) -> Result<(), StoreError> {
        let operation = operation.clone();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move { reprocessing::end(session, &operation, is_applied).await.map(drop) }.boxed()
        });
        unit.await
    }

    async fn record_dead(&self, dead: &DeadDelivery<'_>) -> Result<(), StoreError> {
        let draft = DeadDraft::new(dead)?;
        let place = places::draft(dead, &draft)?;
        let record = |place: Option<ParkedDraft>| {
            let draft = draft.clone();
            self.store().transact(Purpose::General, move |session| {
                async move {
                    record::record_dead_letter(session, &draft).await?;
                    if let Some(place) = &place {
                        parking::insert(session, place).await?;
                    }
                    Ok(())
                }
                .boxed()
            })
        };

        let has_place = place.is_some();
        match record(place).await {
            Err(StoreError::Schema(_) | StoreError::Data(_)) if has_place => record(None).await,
            recorded => recorded,
        }
    }

    async fn hold(&self, subject: &str, holder: &str, duration: Duration) -> Result<bool, StoreError> {
        // The name of a queue can be longer than the column.
        let subject = if subject.len() <= 128 { subject.to_owned() } else { digest([subject.as_bytes()]) };
        self.store().hold(&subject, holder, "", duration).await
    }

    async fn report_problem(
        &self,
        reporter: &str,
        problem: &Problem,
        duration: Duration,
    ) -> Result<(), StoreError> {
        self.store().report_problem(reporter, problem, duration).await
    }
}
