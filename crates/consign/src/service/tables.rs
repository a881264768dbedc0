//! Creates and checks the tables of a service.

use consign_core::ports::{InboxStore, InboxTransaction, StoreError};
use consign_core::relay::{Order, RelaySettings};
use consign_store::mapping::{MarkerMapping, OutboxMapping};
use consign_store::retention::AttemptLog;
use consign_store::{AppendOnlyTable, Database, Inbox, Outbox, PayloadColumn, Schema};
use sqlx::Pool;

use super::StartError;
use crate::dialect::{Dialect, Supported};
use crate::partitions::{LEASE, PARTITIONS, RelayOutbox};
use crate::retention::Keeping;

#[derive(Clone, Debug)]
pub(super) struct Tables {
    pub(super) outbox: OutboxMapping,
    pub(super) markers: MarkerMapping,
    pub(super) creates: bool,
    pub(super) exclusive: bool,
    pub(super) append_only: Option<AppendOnlyTable>,
}

impl Tables {
    /// Opens the outbox and, if the service `consumes`, the inbox. Fails if their tables do not match.
    pub(super) async fn open<DB: Supported>(
        &self,
        pool: &Pool<DB>,
        name: &str,
        relay: &RelaySettings,
        consumes: bool,
    ) -> Result<Opened<DB>, StartError> {
        let store = DB::Backend::beside(pool).await.map_err(StartError::Store)?;
        if self.creates {
            let schema = Schema::<Database>::new(store.clone().into());
            let schema = schema.with_outbox(self.outbox.clone(), PayloadColumn::default());
            let schema = if relay.order == Order::Competing { schema } else { schema.with_order() };
            let schema = if self.append_only.is_some() { schema.with_append_only() } else { schema };
            let schema = if consumes { schema.with_markers(self.markers.clone()) } else { schema };
            schema.apply().await.map_err(StartError::Store)?;
        }
        let lacking = |error| match error {
            StoreError::Schema(_) if !self.creates => StartError::Tables(error),
            _ => StartError::Store(error),
        };
        let attempts = if self.exclusive { AttemptLog::Failures } else { AttemptLog::default() };
        let keeping = Keeping { lease: relay.lease, attempts, ..Keeping::default() };
        let outbox = Outbox::with_keeping(store.clone(), self.outbox.clone(), name, keeping);
        let outbox = if let Some(table) = &self.append_only {
            RelayOutbox::append_only(outbox, table.clone(), relay, LEASE, name)
        } else if self.exclusive {
            RelayOutbox::exclusive(outbox, relay, LEASE, name)
        } else {
            RelayOutbox::new(outbox, relay.order, PARTITIONS, name)
        };
        let outbox = outbox.looked_at().await.map_err(lacking)?;
        let database: Database = store.clone().into();
        database.warn_of_exposure();
        if !consumes {
            return Ok((outbox, None));
        }
        let inbox = Inbox::new(store, self.markers.clone()).with_outbox(self.outbox.clone());
        // Beginning a transaction checks the schema of the marker table.
        let check = async { inbox.begin().await?.rollback().await };
        check.await.map_err(lacking)?;
        Ok((outbox, Some(inbox)))
    }
}

pub(super) type Opened<DB> =
    (RelayOutbox<<DB as Supported>::Backend>, Option<Inbox<<DB as Supported>::Backend>>);
