//! Looks up a push handler's *record* of one push, for `consign trace`: a marker, or a row of the table in `applied`.
//!
//! A handler's *receipt*, which is part of its answer, names the marker's key. Without one, the handler may record the
//! push under its id, under a key that the config derives, or under a key of its own. The lookups are those of the
//! verification, so `trace` and `status` see the same records.

use consign_core::effect::HandlerReceipt;
use consign_store::effect::ResultRecord;
use consign_store::inbox::trace::KeyRecords;

use super::other_names::event_of_push;
use super::report::Reason;
use crate::places::{Answer, HandlerInbox, Places, QueryError, Sender, query};
use crate::reconcile::records::{KEEPS_NO_RECORDS, Recipient, Records};

/// The number of recent answers that show whether a handler gives receipts.
const RECENT_ANSWERS: u32 = 100;

pub enum HandlerRecord {
    /// `proof` names the record. `at` is its time, if that is known.
    Applied { key: Option<String>, proof: &'static str, at: Option<String> },
    /// Another push has applied the key. `original` is its event, or else its own id.
    Duplicate { key: String, original: Option<String> },
    /// The handler ignores the event's type.
    Skipped,
    /// A failed handler has committed part of its work, with a provisional marker.
    Partial { key: String, at: Option<String> },
    /// The receipt names a marker that does not exist. `has_markers` says whether the handler has any other.
    Lost { key: String, has_markers: bool },
    /// The push has neither a receipt nor a marker, although the handler gives receipts.
    WithoutReceipt,
    /// Says what was not found, or why nothing can be.
    NotSeen(String),
}

/// A push, whether or not its handler has accepted it.
#[derive(Clone, Copy)]
pub struct SoughtPush<'a> {
    /// The outbox that has the push.
    pub sender: &'a Sender,
    /// The push's `webhook-id`.
    pub id: &'a str,
    /// The consumer's business key, or the event's id if the consumer has no queue.
    pub key: &'a str,
    /// The handler's success.
    pub result: Option<&'a ResultRecord>,
}

pub async fn find_record(
    places: &Places,
    handler: &HandlerInbox,
    push: SoughtPush<'_>,
) -> Answer<HandlerRecord> {
    let SoughtPush { id, key, .. } = push;
    let answer = push.result.map(|result| &result.answer);
    if answer.is_some_and(|answer| answer.receipt == Some(HandlerReceipt::Skipped)) {
        return Ok(HandlerRecord::Skipped);
    }

    let is_handler = |it: &Recipient| it.check == handler.name && it.receiver().is_none();
    let Some(recipient) =
        Recipient::all(places).into_iter().find(is_handler).filter(Recipient::keeps_records)
    else {
        return Ok(HandlerRecord::NotSeen(KEEPS_NO_RECORDS.into()));
    };

    let receipt_key = answer.and_then(|answer| answer.marker_key()).filter(|_| recipient.has_markers());
    if let Some(key) = receipt_key {
        if let Some(record) = read_named_marker(handler, push, key).await? {
            return Ok(record);
        }
    } else if recipient.has_markers() {
        // Without a queue, the client package never sees the event's id.
        for key in (!handler.is_direct).then_some(key).into_iter().chain([id]) {
            if let Some(record) = judge_marker(handler.key(key).await?, id, key) {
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
    if let Some(key) = receipt_key {
        Ok(HandlerRecord::Lost { key: key.into(), has_markers: !records.was_empty() })
    } else if recipient.has_markers() {
        find_under_own_key(handler, records, push).await
    } else if query(records.has_any(&[id, key])).await? {
        Ok(HandlerRecord::Applied { key: None, proof: "a row in its table", at: None })
    } else {
        Ok(HandlerRecord::NotSeen("the handler's table has no row for it".into()))
    }
}

/// Reads the marker that a receipt names. Unlike any other, it also accounts for the push if another push wrote it.
async fn read_named_marker(
    handler: &HandlerInbox,
    push: SoughtPush<'_>,
    key: &str,
) -> Answer<Option<HandlerRecord>> {
    let marker = handler.key(key).await?;
    let is_duplicate =
        push.result.is_some_and(|result| result.answer.receipt == Some(HandlerReceipt::Duplicate));
    let original = match marker.traced.event_id.as_deref() {
        _ if !marker.traced.applied || key == push.id => return Ok(judge_marker(marker, push.id, key)),
        Some(other) if other != push.id => Some(event_of_push(push.sender, other, key).await?),
        None if is_duplicate => None,
        Some(_) | None => return Ok(judge_marker(marker, push.id, key)),
    };
    Ok(Some(HandlerRecord::Duplicate { key: key.into(), original }))
}

/// Searches the markers by their event id, which is the id of the push.
async fn find_under_own_key(
    handler: &HandlerInbox,
    records: Records,
    push: SoughtPush<'_>,
) -> Answer<HandlerRecord> {
    let records = query(records.with_small_table()).await?;
    if let Some(key) = query(records.keys_of_event_ids(&[push.id])).await?.pop().flatten()
        && let Some(record) = judge_marker(handler.key(&key).await?, push.id, &key)
    {
        return Ok(record);
    }

    if let Some(own) = push.result {
        let recent = query(push.sender.store.clone()?.latest_results(RECENT_ANSWERS)).await?;
        if recent.iter().any(|other| other.destination == own.destination && other.answer.receipt.is_some()) {
            return Ok(HandlerRecord::WithoutReceipt);
        }
    }

    let why = match records.needed_index() {
        Some(statement) => format!("there are too many markers to search without an index; run {statement}"),
        None => "the push was a duplicate or was lost, or the handler writes to another database".into(),
    };
    Ok(HandlerRecord::NotSeen(format!("the handler's marker was not seen: {why}")))
}

/// Returns what the marker of `key` says about the push `id`. The marker of another push proves nothing about it.
fn judge_marker(KeyRecords { traced, is_partial }: KeyRecords, id: &str, key: &str) -> Option<HandlerRecord> {
    let at = traced.applied_at;
    if is_partial {
        return Some(HandlerRecord::Partial { key: key.into(), at });
    }
    let is_own = traced.applied && (key == id || traced.event_id.is_none_or(|by| by == id));
    is_own.then(|| HandlerRecord::Applied { key: Some(key.into()), proof: "its marker", at })
}
