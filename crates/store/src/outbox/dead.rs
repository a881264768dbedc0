//! Queries for dead-lettered events.

use std::collections::BTreeSet;

use bytes::Bytes;
use consign_core::event::EventId;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::Backend;
use crate::driver::dialect::Dialect;
use crate::driver::session::{Bind, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::operators::destination::{self, DestinationFilter};
use crate::operators::record::{DeadEvent, DeadFilter, LIST_PAYLOAD_BYTES};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::outbox::settling::count;
use crate::outbox::settling::micros;
use crate::sql::{ATTEMPTS_UNKNOWN, DEAD_EVENT_SELECT};
use crate::statement::text::{ListText, Text, taken};
use crate::statement::{lists, padded};
use crate::table::introspection::TableShape;
use crate::table::mapping::OutboxMapping;

impl<D: Backend> Outbox<D> {
    /// Returns the matching DEAD events, oldest first, with payloads truncated to [`LIST_PAYLOAD_BYTES`].
    pub async fn dead(&self, filter: &DeadFilter) -> Result<Vec<DeadEvent>, StoreError> {
        let (filter, mapping, prepared) = (filter.clone(), self.mapping().clone(), self.prepared().await?);
        let reading = self
            .store()
            .read(move |session| async move { list(session, &mapping, &prepared, &filter).await }.boxed());
        reading.await
    }

    /// Returns the `ids` that may have reached the broker according to the attempt log: an attempt got no
    /// response, outlived its lease, or succeeded earlier.
    pub async fn maybe_sent(&self, ids: &[EventId]) -> Result<BTreeSet<String>, StoreError> {
        if !self.prepared().await?.log.exists() {
            return Ok(BTreeSet::new());
        }
        let ids = ids.to_vec();
        let reading = self.store().read(move |session| {
            async move {
                let dialect = session.dialect();
                let texts = ListText::rendered(dialect, &dialect.rendering(), ATTEMPTS_UNKNOWN);
                let mut maybe_sent = BTreeSet::new();
                for list in lists(&ids) {
                    let select = query(texts.sized(list.len())).bind_all(padded(list));
                    for row in select.fetch_all(session).await? {
                        maybe_sent.insert(row.get("event_id")?);
                    }
                }
                Ok(maybe_sent)
            }
            .boxed()
        });
        reading.await
    }

    /// Returns one event with its full payload, whatever its status.
    pub async fn dead_event(&self, event_id: &EventId) -> Result<Option<DeadEvent>, StoreError> {
        let (id, mapping, prepared) = (event_id.clone(), self.mapping().clone(), self.prepared().await?);
        let reading = self.store().read(move |session| {
            async move {
                let text = select_text(session.dialect(), &mapping, &prepared.shape, [("by_id", true)], None);
                let select = query(&text).bind(prepared.ids.bind(id.as_str())).bind(1_u32);
                let row = select.fetch_optional(session).await?;
                Ok(row.as_ref().map(|row| record(row, &prepared)).transpose()?)
            }
            .boxed()
        });
        reading.await
    }
}

async fn list(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    prepared: &Prepared,
    filter: &DeadFilter,
) -> Result<Vec<DeadEvent>, UnitError> {
    let shape = &prepared.shape;
    // Without `last_error`, no row can match a reason.
    if filter.reason_contains.is_some() && !shape.has("last_error") {
        return Ok(Vec::new());
    }
    let words = [
        ("by_event_type", filter.event_type.is_some()),
        ("by_reason", filter.reason_contains.is_some()),
        ("by_age", filter.older_than.is_some()),
    ];
    let text = select_text(session.dialect(), mapping, shape, words, filter.destination.as_ref());
    let mut select = query(&text).bind(i64::try_from(LIST_PAYLOAD_BYTES).unwrap_or(i64::MAX));
    if let Some(event_type) = &filter.event_type {
        select = select.bind(event_type);
    }
    if let Some(destination) = &filter.destination {
        if shape.has("destination") {
            select = select.bind(&destination.name);
        }
        for types in destination.routes() {
            select = select.bind(types.characters).bind(&types.text).bind(types.here);
        }
    }
    if let Some(reason) = &filter.reason_contains {
        select = select.bind(reason);
    }
    if let Some(age) = filter.older_than {
        select = select.bind(Bind::Before(micros(age)));
    }
    let rows = select.bind(filter.limit).fetch_all(session).await?;
    let mut events: Vec<DeadEvent> =
        rows.iter().map(|row| record(row, prepared)).collect::<Result<_, sqlx::Error>>()?;
    for payload in events.iter_mut().filter_map(|event| event.payload.as_mut()) {
        // For a text column, the server truncated to characters, not bytes.
        payload.truncate(LIST_PAYLOAD_BYTES);
    }
    Ok(events)
}

fn select_text<const N: usize>(
    dialect: Dialect,
    mapping: &OutboxMapping,
    shape: &TableShape,
    words: [(&str, bool); N],
    destination: Option<&DestinationFilter>,
) -> Text {
    let mut present = shape.present();
    let words = words.into_iter().chain(destination::words(destination, shape));
    present.extend(taken(words));
    let rendering = dialect.rendering().names(mapping.names()).present(&present);
    Text::rendered(dialect, &rendering.rows(destination::rows(destination)), DEAD_EVENT_SELECT)
}

fn record(row: &Row, prepared: &Prepared) -> Result<DeadEvent, sqlx::Error> {
    let shape = &prepared.shape;
    let text = |column: &str| row.get::<Option<String>>(column);
    let optional = |column: &str| if shape.has(column) { text(column) } else { Ok(None) };
    let attempts: i64 = row.get("attempts")?;
    Ok(DeadEvent {
        event_id: prepared.ids.read(row, "event_id")?,
        status: prepared.statuses.read(row.get("status")?),
        event_type: text("event_type")?.unwrap_or_default(),
        aggregate_type: optional("aggregate_type")?,
        aggregate_id: text("aggregate_id")?,
        business_key: optional("business_key")?,
        destination: optional("destination")?,
        attempts: u32::try_from(attempts.max(0)).unwrap_or(u32::MAX),
        last_error: optional("last_error")?,
        last_outcome: optional("last_outcome")?,
        payload: row.get::<Option<Vec<u8>>>("payload")?.map(Bytes::from),
        payload_bytes: row.get::<Option<i64>>("payload_bytes")?.map(count),
        created_at: text("created_at")?,
    })
}
