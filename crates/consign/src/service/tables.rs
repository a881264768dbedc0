//! Creates and checks the tables for `Consign::start`, so that a missing table or column fails the start instead of
//! the first event.

use std::time::Duration;

use consign_core::ports::{InboxStore, InboxTransaction, StoreError};
use consign_store::mapping::{MarkerMapping, OutboxMapping};
use consign_store::schema::with_exact_payload;
use consign_store::{Database, Inbox, Outbox};
use sqlx::Pool;

use super::StartError;
use super::assembly::RelayOptions;
use crate::dialect::{Dialect, Supported};
use crate::partitions::RelayOutbox;

#[derive(Clone, Debug)]
pub(super) struct ServiceTables {
    pub(super) outbox: OutboxMapping,
    pub(super) markers: MarkerMapping,
    /// Whether to create missing tables and columns.
    pub(super) creates: bool,
    /// Whether the service needs the tables that record HTTP calls.
    pub(super) records_calls: bool,
}

impl ServiceTables {
    /// Opens the outbox and, if the service `consumes`, the inbox. Fails if their tables do not match.
    pub(super) async fn open<DB: Supported>(
        &self,
        pool: &Pool<DB>,
        relay: &RelayOptions,
        consumes: bool,
    ) -> Result<OpenedTables<DB>, StartError> {
        let store = DB::Backend::beside(pool).await.map_err(StartError::Store)?;
        let database: Database = store.clone().into();

        if self.creates {
            let schema = with_exact_payload(relay.schema(
                store.clone().into(),
                self.outbox.clone(),
                self.records_calls,
            ));
            let schema = if consumes { schema.with_markers(self.markers.clone()) } else { schema };
            schema.with_operations().apply().await.map_err(StartError::Store)?;
        }

        let to_start_error = |error| match error {
            StoreError::Schema(_) if !self.creates => StartError::Tables(error),
            _ => StartError::Store(error),
        };
        let outbox = relay.admit(relay.open_outbox(database.clone(), self.outbox.clone())).await;
        let outbox = outbox.map_err(to_start_error)?;
        if !matches!(outbox, Ok(RelayOutbox::Competing(_)))
            && let Some(finding) = relay.engine_finding(&database).await.map_err(StartError::Store)?
        {
            return Err(StartError::Engine(format!("{}: {}", finding.text, finding.fix)));
        }
        let outbox =
            outbox.map_err(|finding| StartError::Mode(format!("{}: {}", finding.text, finding.fix)))?;
        let outbox = outbox.check_schema().await.map_err(to_start_error)?;
        if self.records_calls {
            outbox.table().reject_outdated_call_tables().await.map_err(to_start_error)?;
            // The query fails if a table is missing, whichever destination it names.
            outbox.table().open_effects("", Duration::ZERO, 0).await.map_err(to_start_error)?;
        }

        let tables = vec![self.outbox.table().clone(), self.markers.table().clone()];
        database.reject_open_tables(tables).await.map_err(StartError::Store)?;
        database.warn_of_exposure();

        let appending = outbox.table().with_backend(store.clone());
        if !consumes {
            return Ok(OpenedTables { outbox, appending, inbox: None });
        }
        let inbox = Inbox::new(store, self.markers.clone()).with_outbox(self.outbox.clone());
        // Beginning a transaction checks the schema of the marker table.
        let check = async { inbox.begin().await?.rollback().await };
        check.await.map_err(to_start_error)?;
        Ok(OpenedTables { outbox, appending, inbox: Some(inbox) })
    }
}

pub(super) struct OpenedTables<DB: Supported> {
    pub(super) outbox: RelayOutbox,
    /// The table of `outbox`, for the application's own transactions.
    pub(super) appending: Outbox<DB::Backend>,
    pub(super) inbox: Option<Inbox<DB::Backend>>,
}
