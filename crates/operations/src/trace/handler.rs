//! Looks up a push handler's *record* of one push, for `consign trace`: a marker, or a row of the table in `applied`.
//!
//! The handler may record the push under its id, under a key that the config derives, or under a key of its own. The
//! lookups are those of the verification, so `trace` and `status` see the same records.

use consign_store::inbox::trace::KeyRecords;

use super::report::Reason;
use crate::places::{Answer, HandlerInbox, Places, QueryError, query};
use crate::reconcile::records::{KEEPS_NO_RECORDS, Recipient, Records};

pub enum HandlerRecord {
    /// `proof` names the record. `at` is its time, if that is known.
    Applied { proof: &'static str, at: Option<String> },
    /// A failed handler has committed part of its work, with a provisional marker.
    Partial { key: String, at: Option<String> },
    /// Says what was not found, or why nothing can be.
    NotSeen(String),
}

/// `id` is the push's `webhook-id`. `key` is the consumer's business key, or the event's id if it has no queue.
pub async fn find_record(
    places: &Places,
    handler: &HandlerInbox,
    id: &str,
    key: &str,
) -> Answer<HandlerRecord> {
    let is_handler = |it: &Recipient| it.check == handler.name && it.receiver().is_none();
    let Some(recipient) =
        Recipient::all(places).into_iter().find(is_handler).filter(Recipient::keeps_records)
    else {
        return Ok(HandlerRecord::NotSeen(KEEPS_NO_RECORDS.into()));
    };

    if recipient.has_markers() {
        // Without a queue, the client package never sees the event's id.
        for key in (!handler.is_direct).then_some(key).into_iter().chain([id]) {
            if let Some(record) = read_marker(handler, id, key).await? {
                return Ok(record);
            }
        }
    }

    let records = match recipient.open().await {
        Ok(records) => records,
        Err(why) if why.is_failure => {
            return Err(QueryError { reason: Reason::Unavailable, text: why.reason });
        }
        Err(why) => return Ok(HandlerRecord::NotSeen(why.reason)),
    };
    if recipient.has_markers() {
        find_under_own_key(handler, records, id).await
    } else if query(records.has_any(&[id, key])).await? {
        Ok(HandlerRecord::Applied { proof: "a row in its table", at: None })
    } else {
        Ok(HandlerRecord::NotSeen("the handler's table has no row for it".into()))
    }
}

/// Searches the markers by their event id, which is the id of the push.
async fn find_under_own_key(handler: &HandlerInbox, records: Records, id: &str) -> Answer<HandlerRecord> {
    let records = query(records.with_small_table()).await?;
    if let Some(key) = query(records.keys_of_event_ids(&[id])).await?.pop().flatten()
        && let Some(record) = read_marker(handler, id, &key).await?
    {
        return Ok(record);
    }

    let why = match records.needed_index() {
        Some(statement) => format!("there are too many markers to search without an index; run {statement}"),
        None => "the push was a duplicate or was lost, or the handler writes to another database".into(),
    };
    Ok(HandlerRecord::NotSeen(format!("the handler's marker was not seen: {why}")))
}

/// Returns what the marker of `key` says about the push `id`. The marker of another push proves nothing about it.
async fn read_marker(handler: &HandlerInbox, id: &str, key: &str) -> Answer<Option<HandlerRecord>> {
    let KeyRecords { traced, is_partial } = handler.key(key).await?;
    let at = traced.applied_at;
    if is_partial {
        return Ok(Some(HandlerRecord::Partial { key: key.into(), at }));
    }
    let is_own = traced.applied && (key == id || traced.event_id.is_none_or(|by| by == id));
    Ok(is_own.then_some(HandlerRecord::Applied { proof: "its marker", at }))
}
