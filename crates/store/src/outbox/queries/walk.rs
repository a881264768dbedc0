//! Scans all events of an outbox for `consign reconcile`, and appends events that are missing.
//!
//! `walk` reads the table page by page in the order of its ids, and `revisit` reads single events again.
//!
//! An outbox may hold only the retries of an application's own table, its *source table*. If that table keeps its sent
//! rows, `self.source_rows` reads both tables.

use std::sync::Arc;
use std::time::Duration;

use consign_core::due::set_due_time;
use consign_core::event::{Aggregate, Event, EventId, NewEvent};
use consign_core::ports::StoreError;
use futures_util::FutureExt;
use sha2::{Digest, Sha256};

use crate::driver::database::{Backend, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::flag::Flag;
use crate::operators::audit;
use crate::operators::record::Audit;
use crate::operators::record::draft::AuditDraft;
use crate::operators::walk::{LackingEvent, OutboxRow, Page, Position, TableWalk, WalkedEvent, age};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::claim::decode_row;
use crate::outbox::row::StoredRow;
use crate::sql::{EVENT_REVISIT, EVENT_WALK};
use crate::table::append::AppendError;
use crate::table::headers;
use crate::table::numbers::count;

impl<D: Backend> Outbox<D> {
    /// Reads up to `limit` events after a position, and collects what `filter_map` returns for them. Only one
    /// payload is in memory at a time. Rows that no relay can publish are skipped.
    pub async fn walk<T: Send + 'static>(
        &self,
        after: &Position,
        limit: u32,
        filter_map: impl Fn(WalkedEvent) -> Option<T> + Send + Sync + 'static,
    ) -> Result<Page<T>, StoreError> {
        self.walk_rows(after, limit, move |row| into_publishable(row).and_then(&filter_map)).await
    }

    /// Like [`Outbox::walk`], but includes unpublishable rows.
    pub async fn walk_rows<T: Send + 'static>(
        &self,
        after: &Position,
        limit: u32,
        filter_map: impl Fn(OutboxRow) -> Option<T> + Send + Sync + 'static,
    ) -> Result<Page<T>, StoreError> {
        match &self.source_rows {
            Some(source_rows) => source_rows.walk_rows(after, limit, Arc::new(filter_map)).await,
            None => self.walk_own_rows(after, limit, Arc::new(filter_map)).await,
        }
    }

    /// Like `walk_rows`, without the rows of a source table. The position `after` holds the id of the last
    /// row read, and is empty for the first page.
    pub(in crate::outbox) async fn walk_own_rows<T: Send + 'static>(
        &self,
        after: &Position,
        limit: u32,
        filter_map: Arc<impl Fn(OutboxRow) -> Option<T> + Send + Sync + 'static>,
    ) -> Result<Page<T>, StoreError> {
        let prepared = self.prepared().await?;
        let after = after.first().map(|id| String::from_utf8_lossy(id));
        let flags = [(Flag::BEHIND, after.is_some())];
        let statement = Sql::with_flags(self.dialect(), EVENT_WALK, &prepared.names, &prepared.shape, flags);
        let select =
            query(&statement).set("id", after.as_deref().map(|id| prepared.ids.bind(id))).set("limit", limit);
        let reading = self.store().read(move |session| {
            async move {
                let mut page = Page::default();
                let mut add_row = |row: Row| {
                    let position: Position = vec![prepared.ids.read(&row, "event_id")?.into()];
                    page.add(position, filter_map(decode_outbox_row(&row, &prepared)?));
                    Ok(())
                };
                select.each(session, &mut add_row).await?;
                Ok(page)
            }
            .boxed()
        });
        reading.await
    }

    /// Reads the current state of these events, in any order. Missing and unpublishable events are skipped.
    pub async fn revisit(&self, event_ids: &[&str]) -> Result<Vec<WalkedEvent>, StoreError> {
        Ok(self.revisit_rows(event_ids).await?.into_iter().filter_map(into_publishable).collect())
    }

    /// Like [`Outbox::revisit`], but includes unpublishable rows.
    pub async fn revisit_rows(&self, event_ids: &[&str]) -> Result<Vec<OutboxRow>, StoreError> {
        if let Some(source_rows) = &self.source_rows {
            return source_rows.revisit_rows(event_ids).await;
        }
        let prepared = self.prepared().await?;
        let select = query(&Sql::new(self.dialect(), EVENT_REVISIT, &prepared.names, &prepared.shape));
        let select = select.list("ids", prepared.ids.bind_all(event_ids.iter().copied()));
        self.store().list(select, |row| decode_outbox_row(row, &prepared)).await
    }

    /// Appends the missing event for a business row, after locking and rechecking that row. The event id
    /// derives from the event type and aggregate, so a second repair fails as a duplicate.
    ///
    /// Fails with [`StoreError::Data`] if the row no longer matches, is too old or already has the event, or
    /// if the event does not fit the table.
    pub async fn append_lacking(
        &self,
        table: &TableWalk,
        missing: LackingEvent,
        audit: &Audit,
    ) -> Result<EventId, StoreError> {
        let digest = Sha256::digest([missing.event_type.as_str(), &missing.aggregate_id].join("\0"));
        let bytes = *digest.first_chunk().expect("a digest has 32 bytes");
        let uuid = uuid::Builder::from_custom_bytes(bytes).into_uuid();
        let id = EventId::stored(format!("{}{uuid}", self.prepared().await?.ids.prefix()));

        let draft = AuditDraft::new(audit, "event_append", id.as_str());
        let outbox = self.clone();
        let table = table.clone();
        let transaction = self.store().transact(Purpose::General, move |session| {
            async move {
                let payload = table.payload(session, &missing).await?;
                let event =
                    NewEvent::new(missing.event_type, missing.aggregate_id, payload).with_id(id.clone());
                outbox.append_in(session, vec![event]).await.map_err(|error| match error {
                    AppendError::Store(error) => error,
                    invalid => StoreError::Data(invalid.to_string()),
                })?;
                audit::insert(session, &draft).await?;
                Ok(id)
            }
            .boxed()
        });
        transaction.await
    }
}

/// Decodes a row. If no relay could publish it, the result has the reason and the readable part of the event.
pub(super) fn decode_outbox_row(row: &Row, prepared: &Prepared) -> Result<OutboxRow, sqlx::Error> {
    let stored = decode_row(row, prepared)?;
    let since_created = stored.age_micros.map(|micros| Duration::from_micros(count(micros)));
    let since_sent = if prepared.shape.has("sent_at") { age(row, "sent_seconds")? } else { None };
    let is_sent = prepared.statuses.read(row.get("status")?) == "SENT";
    let mut non_utf8_columns = Vec::new();
    let (mut event, problem) = match stored.clone().event() {
        Ok(event) => (event, None),
        Err(problem) => (salvage_event(stored, &mut non_utf8_columns), Some(problem)),
    };
    let delay = if prepared.optional.delay {
        Duration::from_micros(count(row.get("delay_micros")?))
    } else {
        Duration::ZERO
    };
    set_due_time(&mut event, delay);
    let since_last_change = since_sent.or(since_created);
    let walked = WalkedEvent { event, is_sent, age: since_created, rest: since_last_change };
    Ok(OutboxRow { walked, delay, problem, garbled: non_utf8_columns })
}

/// Reads as much as possible of an unpublishable row. Adds the columns that are not UTF-8 to `non_utf8_columns`.
fn salvage_event(row: StoredRow, non_utf8_columns: &mut Vec<&'static str>) -> Event {
    let mut text = |column, bytes: Option<Vec<u8>>| {
        Some(String::from_utf8(bytes?).unwrap_or_else(|error| {
            non_utf8_columns.push(column);
            String::from_utf8_lossy(error.as_bytes()).into_owned()
        }))
    };
    Event {
        id: EventId::stored(row.event_id),
        aggregate: Aggregate {
            kind: text("aggregate_type", row.aggregate_type),
            id: text("aggregate_id", row.aggregate_id),
            version: row.aggregate_version,
        },
        event_type: text("event_type", row.event_type).unwrap_or_default(),
        business_key: text("business_key", row.business_key),
        payload: row.payload,
        headers: row.headers.and_then(|json| headers::read(&json).ok()).unwrap_or_default(),
        destination: text("destination", row.destination).filter(|name| !name.is_empty()),
        route_key: text("route_key", row.route_key),
        created_at_micros: row.created_at_micros,
    }
}

fn into_publishable(row: OutboxRow) -> Option<WalkedEvent> {
    row.problem.is_none().then_some(row.walked)
}
