//! Reports an event at a consumer with `push_to`. Its marker proves only that the message was stored: the message is
//! applied when the handler has accepted its push.

use consign_core::event::EventId;
use consign_core::operation::Operation;
use consign_core::ports::StoreError;
use consign_store::Outbox;
use consign_store::trace::TracedDelivery;

use super::judge::{ConsumerState, Journey, PARTLY_APPLIED, state_of};
use super::report::{Evidence, Handoff, Lines, Reason};
use crate::places::{Places, Receiver, query};

/// Reports the push `id`. Returns false, and reports nothing, if the consumer has not stored the message.
pub async fn report(
    lines: &mut Lines<'_>,
    places: &Places,
    receiver: &Receiver,
    journey: Journey<'_>,
    (found, operation): (&TracedDelivery, &Operation),
    id: &str,
) -> bool {
    let (Some((_, sender)), Some(destination), Some(handler)) =
        (places.push_sender(receiver), receiver.consumer.push_to(), places.handler(&receiver.name))
    else {
        return false;
    };
    let duplicate = match state_of(found, Some(operation), journey.event_id) {
        ConsumerState::Applied => String::new(),
        ConsumerState::Duplicate(first) => {
            format!("a duplicate of {}: ", first.unwrap_or("an unknown event"))
        }
        _ => return false,
    };
    let here = (Handoff::Effect, receiver.name.as_str());
    let key = &operation.key;
    let stored = format!("{duplicate}{key} was stored as event {id}, which a relay pushes to {destination}");
    lines.fact(here, Evidence::Recorded, found.applied_at.as_ref(), stored);
    // The handler deduplicates by its business key or by the push's id.
    for handlers_key in [key.as_str(), id] {
        match handler.key(handlers_key).await {
            Ok(records) if records.is_partial => {
                let at = records.traced.applied_at.as_ref();
                lines.fact(here, Evidence::Missing, at, format!("{handlers_key} was {PARTLY_APPLIED}"));
                return true;
            }
            Ok(_) => {}
            Err(failure) => {
                lines.unknown(here, failure.reason, &failure.text);
                break;
            }
        }
    }
    let state = match &sender.store {
        Ok(outbox) => query(read_state(outbox, id)).await,
        Err(failure) => Err(failure.clone()),
    };
    match state {
        Ok(Some(Push { status, sent_at, error })) => {
            let error = error.map(|error| format!(": {error}")).unwrap_or_default();
            let (evidence, text) = match status.as_str() {
                "SENT" => (Evidence::Proved, "was applied: the handler accepted the push".into()),
                "DISCARDED" => (Evidence::Recorded, "is not applied: an operator discarded the push".into()),
                "DEAD" => (
                    Evidence::Missing,
                    format!("is not applied: the push is a dead letter{error}; see `consign dead list`"),
                ),
                _ => (Evidence::Missing, format!("is not applied yet: the push is waiting{error}")),
            };
            lines.fact(here, evidence, sent_at.as_ref(), format!("{key} {text}"));
        }
        Ok(None) => {
            let why = "the push is not found: its row was deleted, or the table gave it a number as its id";
            lines.unknown(here, Reason::RowGone, why);
        }
        Err(failure) => lines.unknown(here, failure.reason, &failure.text),
    }
    true
}

struct Push {
    status: String,
    sent_at: Option<String>,
    error: Option<String>,
}

async fn read_state(outbox: &Outbox, id: &str) -> Result<Option<Push>, StoreError> {
    let stored = EventId::stored(id);
    if let Some(row) = outbox.trace(&stored).await? {
        let error = row.last_error.filter(|error| !error.is_empty());
        return Ok(Some(Push { status: row.status, sent_at: row.sent_at, error }));
    }
    // The handler's answer outlives a deleted row.
    let records = outbox.effects(&[stored]).await?;
    Ok(records.done(id).map(|result| Push {
        status: "SENT".into(),
        sent_at: Some(result.answered_at.clone()),
        error: None,
    }))
}
