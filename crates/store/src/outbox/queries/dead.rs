//! Queries for dead-lettered events.

use std::collections::BTreeSet;

use bytes::Bytes;
use consign_core::declared::PUSH_ROUTE_PREFIX;
use consign_core::event::EventId;
use consign_core::ports::StoreError;

use crate::driver::database::Backend;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::flag::Flag;
use crate::operators::destination;
use crate::operators::record::{DeadEvent, DeadFilter, LIST_PAYLOAD_BYTES};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql::{ATTEMPTS_UNKNOWN, DEAD_EVENT_FIND, DEAD_EVENT_SELECT};
use crate::table::numbers::{count, micros};

impl<D: Backend> Outbox<D> {
    /// Returns the matching DEAD events, oldest first, with payloads truncated to [`LIST_PAYLOAD_BYTES`].
    pub async fn dead(&self, filter: &DeadFilter) -> Result<Vec<DeadEvent>, StoreError> {
        self.list_dead(filter, None).await
    }

    /// Like [`Outbox::dead`], but returns only the pushed messages of `consumer`.
    pub async fn dead_pushes(
        &self,
        consumer: &str,
        filter: &DeadFilter,
    ) -> Result<Vec<DeadEvent>, StoreError> {
        self.list_dead(filter, Some(format!("{PUSH_ROUTE_PREFIX}{consumer}"))).await
    }

    async fn list_dead(
        &self,
        filter: &DeadFilter,
        push_key: Option<String>,
    ) -> Result<Vec<DeadEvent>, StoreError> {
        let prepared = self.prepared().await?;
        // Without `last_error`, no row can match a reason.
        if filter.reason_contains.is_some() && !prepared.shape.has("last_error") {
            return Ok(Vec::new());
        }

        let flags = [
            (Flag::BY_EVENT_TYPE, filter.event_type.is_some()),
            (Flag::BY_DESTINATION, filter.destination.is_some()),
            (Flag::BY_PUSH, push_key.is_some()),
            (Flag::BY_REASON, filter.reason_contains.is_some()),
            (Flag::BY_AGE, filter.older_than.is_some()),
        ];
        let select = self
            .search_query(DEAD_EVENT_SELECT, &prepared, flags)
            .set("payload_bytes", LIST_PAYLOAD_BYTES as u64)
            .set("event_type", &filter.event_type)
            .set("push_key", &push_key)
            .set("reason", &filter.reason_contains)
            .set("age", filter.older_than.map(micros))
            .set("limit", filter.limit);
        let select = destination::bind_destination(select, filter.destination.as_ref());

        let mut events = self.store().list(select, |row| decode_dead_event(row, &prepared)).await?;
        for payload in events.iter_mut().filter_map(|event| event.payload.as_mut()) {
            // For a text column, the server truncated to characters, not bytes.
            payload.truncate(LIST_PAYLOAD_BYTES);
        }
        Ok(events)
    }

    /// Returns the `ids` that may have reached the broker according to the attempt log: an attempt got no
    /// response, outlived its lease, or succeeded earlier.
    pub async fn maybe_sent(&self, ids: &[EventId]) -> Result<BTreeSet<String>, StoreError> {
        if !self.prepared().await?.log.exists() {
            return Ok(BTreeSet::new());
        }
        let select = query(&Sql::own(self.dialect(), ATTEMPTS_UNKNOWN)).list("ids", ids);
        Ok(self.store().list(select, |row| row.get("event_id")).await?.into_iter().collect())
    }

    /// Returns one event with its full payload, whatever its status.
    pub async fn dead_event(&self, event_id: &EventId) -> Result<Option<DeadEvent>, StoreError> {
        let prepared = self.prepared().await?;
        let select =
            self.search_query(DEAD_EVENT_FIND, &prepared, []).set("id", prepared.ids.bind(event_id.as_str()));
        Ok(self.store().list(select, |row| decode_dead_event(row, &prepared)).await?.pop())
    }
}

pub(super) fn decode_dead_event(row: &Row, prepared: &Prepared) -> Result<DeadEvent, sqlx::Error> {
    let shape = &prepared.shape;
    let text = |column: &str| row.get::<Option<String>>(column);
    let optional = |column: &str| if shape.has(column) { text(column) } else { Ok(None) };
    let (payload, payload_bytes): (Option<Vec<u8>>, Option<i64>) =
        if row.has("payload") { (row.get("payload")?, row.get("payload_bytes")?) } else { (None, None) };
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
        payload: payload.map(Bytes::from),
        payload_bytes: payload_bytes.map(count),
        created_at: text("created_at")?,
    })
}
