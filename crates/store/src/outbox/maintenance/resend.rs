//! Reads sent events for `consign reconcile --repair`, which may publish them without a relay.
//!
//! `outbox.source_rows` is set if the events are in a source table that keeps its sent rows; see `outbox/source/kept.rs`.

use std::collections::HashMap;

use consign_core::event::EventId;
use consign_core::ports::StoreError;

use crate::driver::session::Row;
use crate::operators::replay::ReplayFilter;
use crate::operators::walk::OutboxRow;
use crate::outbox::Outbox;
use crate::sql::EVENT_POSITIONS;

/// Like [`Outbox::revisit_rows`], but reads the rows of a source table as its relay does, with all their headers.
pub async fn read_as_published(outbox: &Outbox, ids: &[&str]) -> Result<Vec<OutboxRow>, StoreError> {
    let mut rows = outbox.revisit_rows(ids).await?;
    if let Some(source_rows) = &outbox.source_rows {
        source_rows.read_as_published(&mut rows).await?;
    }
    Ok(rows)
}

/// Returns the column `sequence` of those events that are sent and have a number in it, by event id.
pub async fn read_sequences(outbox: &Outbox, ids: &[&str]) -> Result<HashMap<String, i64>, StoreError> {
    if let Some(source_rows) = &outbox.source_rows {
        return source_rows.read_sequences(ids).await;
    }
    if ids.is_empty() || !outbox.prepared().await?.shape.has("sequence") {
        return Ok(HashMap::new());
    }
    let filter =
        ReplayFilter { ids: ids.iter().map(|id| EventId::stored(*id)).collect(), ..ReplayFilter::default() };
    // A replay's scan changes nothing, and reports each sequence as a position. With ids, it ignores the page size.
    let events = outbox.replay_page(&filter, None, 1).await?.chosen.into_iter();
    Ok(events.filter_map(|event| Some((event.event_id.to_string(), event.position.parse().ok()?))).collect())
}

/// Like [`read_sequences`], for events of any status.
pub async fn read_all_sequences(outbox: &Outbox, ids: &[&str]) -> Result<HashMap<String, i64>, StoreError> {
    if let Some(source_rows) = &outbox.source_rows {
        return source_rows.read_sequences(ids).await;
    }
    let prepared = outbox.prepared().await?;
    if !prepared.shape.has("sequence") {
        return Ok(HashMap::new());
    }

    let select = outbox.search_query(EVENT_POSITIONS, &prepared, []);
    let select = select.list("ids", prepared.ids.bind_all(ids.iter().copied()));
    let read = |row: &Row| {
        let position: Option<String> = row.get("position")?;
        Ok(prepared.ids.find(row, "event_id")?.zip(position.and_then(|text| text.parse::<i64>().ok())))
    };
    Ok(outbox.store().list(select, read).await?.into_iter().flatten().collect())
}
