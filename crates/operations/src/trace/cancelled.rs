//! Finds an event that its producer has cancelled, for `consign trace`.
//!
//! The `cancel` of a client package frees the event's id by giving the DISCARDED row a new one. That is the
//! [`key_of`] `cancelled:ID`, with a random last group, because one id can be cancelled many times.

use consign_core::effect::key_of;
use consign_core::event::EventId;
use consign_core::ports::StoreError;
use consign_store::Outbox;
use consign_store::trace::TracedEvent;

use super::by_id::{FailedLookups, deletion};
use super::report::{Evidence, Handoff, Reason, Report, TraceLines};
use super::{Tracer, sending};
use crate::places::query;

/// The length of a UUID without its last group.
const PREFIX_LENGTH: usize = 24;
/// Maximum number of an id's cancelled rows that are compared to find the newest.
const ROWS_MAX: u32 = 100;

/// Traces the cancelled event that had this id. Returns whether an outbox has one.
pub async fn trace(tracer: Tracer<'_>, report: &mut Report, failures: &mut FailedLookups, id: &str) -> bool {
    // The packages do not write to source tables.
    for sender in tracer.places.senders.iter().filter(|sender| sender.outbox.source.is_none()) {
        let Ok(store) = &sender.store else { continue };
        let traced = match query(find_newest(store, id)).await {
            Ok(Some(traced)) => traced,
            Ok(None) => continue,
            Err(failure) => {
                failures.add(sender, failure);
                continue;
            }
        };

        let mut lines = TraceLines::about(tracer.places.owner(&sender.name), id, report);
        sending::intent(&mut lines, &sender.name, &traced);
        let text = format!("the event was cancelled by its producer; its row has the id {}", traced.event_id);
        lines.fact((Handoff::Intent, &sender.name), Evidence::Recorded, None, text);
        lines.gap("whether a later event with this id was sent", Reason::RowGone, deletion(&sender.outbox));
        return true;
    }
    false
}

async fn find_newest(store: &Outbox, id: &str) -> Result<Option<TracedEvent>, StoreError> {
    let key = key_of(&EventId::stored(format!("cancelled:{id}")));
    let rows = store.find_by_prefix(&key[..PREFIX_LENGTH], None, ROWS_MAX).await?.items;
    let cancelled = rows.iter().filter(|row| row.event.status == "DISCARDED");
    match cancelled.min_by_key(|row| row.age) {
        Some(newest) => store.trace(&EventId::stored(newest.event.event_id.as_str())).await,
        None => Ok(None),
    }
}
