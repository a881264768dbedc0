//! Scans all events of an outbox for `consign reconcile`, and appends events that are missing.

use std::sync::Arc;
use std::time::Duration;

use consign_core::event::{Aggregate, Event, EventId, NewEvent};
use consign_core::internal::set_due_time;
use consign_core::ports::StoreError;
use futures_util::FutureExt;
use sha2::{Digest, Sha256};

use crate::driver::database::{Backend, Purpose};
use crate::driver::session::{Row, query};
use crate::operators::audit;
use crate::operators::record::Audit;
use crate::operators::record::draft::AuditDraft;
use crate::operators::walk::{LackingEvent, OutboxRow, Page, Position, TableWalk, WalkedEvent, age};
use crate::outbox::Outbox;
use crate::outbox::claim::decode_row;
use crate::outbox::prepared::Prepared;
use crate::outbox::row::StoredRow;
use crate::outbox::settling::count;
use crate::sql::{EVENT_REVISIT, EVENT_WALK};
use crate::statement::flag::Flag;
use crate::statement::rendered::Sql;
use crate::table::append::AppendError;
use crate::table::headers;

impl<D: Backend> Outbox<D> {
    /// Reads up to `rows` events after a position and maps each with `keep`. Only one payload is in memory at
    /// a time. Rows that no relay can publish are skipped.
    pub async fn walk<T: Send + 'static>(
        &self,
        behind: &Position,
        rows: u32,
        keep: impl Fn(WalkedEvent) -> Option<T> + Send + Sync + 'static,
    ) -> Result<Page<T>, StoreError> {
        self.walk_rows(behind, rows, move |row| into_publishable(row).and_then(&keep)).await
    }

    /// Like [`Outbox::walk`], but includes unpublishable rows.
    pub async fn walk_rows<T: Send + 'static>(
        &self,
        behind: &Position,
        rows: u32,
        keep: impl Fn(OutboxRow) -> Option<T> + Send + Sync + 'static,
    ) -> Result<Page<T>, StoreError> {
        match &self.kept {
            Some(kept) => kept.walk_rows(behind, rows, Arc::new(keep)).await,
            None => self.walk_own_rows(behind, rows, Arc::new(keep)).await,
        }
    }

    /// Like `walk_rows`, without the rows of a source table. The position `behind` holds the id of the last
    /// row read, and is empty for the first page.
    pub(super) async fn walk_own_rows<T: Send + 'static>(
        &self,
        behind: &Position,
        rows: u32,
        keep: Arc<impl Fn(OutboxRow) -> Option<T> + Send + Sync + 'static>,
    ) -> Result<Page<T>, StoreError> {
        let prepared = self.prepared().await?;
        let behind = behind.first().map(|id| String::from_utf8_lossy(id));
        let flags = [(Flag::BEHIND, behind.is_some())];
        let text = Sql::with_flags(self.dialect(), EVENT_WALK, &prepared.names, &prepared.shape, flags);
        let select =
            query(&text).set("id", behind.as_deref().map(|id| prepared.ids.bind(id))).set("limit", rows);
        let reading = self.store().read(move |session| {
            async move {
                let mut page = Page::default();
                let mut take = |row: Row| {
                    page.add(
                        vec![prepared.ids.read(&row, "event_id")?.into()],
                        keep(decode_outbox_row(&row, &prepared)?),
                    );
                    Ok(())
                };
                select.each(session, &mut take).await?;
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
        if let Some(kept) = &self.kept {
            return kept.revisit_rows(event_ids).await;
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
        lacking: LackingEvent,
        audit: &Audit,
    ) -> Result<EventId, StoreError> {
        let digest = Sha256::digest([lacking.event_type.as_str(), &lacking.aggregate_id].join("\0"));
        let bytes = *digest.first_chunk().expect("a digest has 32 bytes");
        let uuid = uuid::Builder::from_custom_bytes(bytes).into_uuid();
        let id = EventId::stored(format!("{}{uuid}", self.prepared().await?.ids.prefix()));
        let draft = AuditDraft::new(audit, "event_append", id.as_str());
        let outbox = self.clone();
        let table = table.clone();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let payload = table.payload(session, &lacking).await?;
                let event =
                    NewEvent::new(lacking.event_type, lacking.aggregate_id, payload).with_id(id.clone());
                outbox.append_in(session, vec![event]).await.map_err(|error| match error {
                    AppendError::Store(error) => error,
                    unfit => StoreError::Data(unfit.to_string()),
                })?;
                audit::insert(session, &draft).await?;
                Ok(id)
            }
            .boxed()
        });
        unit.await
    }
}

pub(super) fn decode_outbox_row(row: &Row, prepared: &Prepared) -> Result<OutboxRow, sqlx::Error> {
    let stored = decode_row(row, prepared)?;
    let created = stored.age_micros.map(|micros| Duration::from_micros(count(micros)));
    let sent = if prepared.shape.has("sent_at") { age(row, "sent_seconds")? } else { None };
    let is_sent = prepared.statuses.read(row.get("status")?) == "SENT";
    let mut garbled = Vec::new();
    let (mut event, problem) = match stored.clone().event() {
        Ok(event) => (event, None),
        Err(problem) => (salvage_event(stored, &mut garbled), Some(problem)),
    };
    if prepared.optional.delay {
        set_due_time(&mut event, Duration::from_micros(count(row.get("delay_micros")?)));
    }
    let walked = WalkedEvent { event, is_sent, age: created, rest: sent.or(created) };
    Ok(OutboxRow { walked, problem, garbled })
}

/// Reads as much as possible of an unpublishable row. Adds the columns that are not UTF-8 to `garbled`.
fn salvage_event(row: StoredRow, garbled: &mut Vec<&'static str>) -> Event {
    let mut text = |column, bytes: Option<Vec<u8>>| {
        Some(String::from_utf8(bytes?).unwrap_or_else(|error| {
            garbled.push(column);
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
