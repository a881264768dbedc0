//! Adds the lines of `consign trace` about a consumer with `push_to`.
//!
//! With a queue ([`report`]), the consumer stores each message as a *push*, an outbox event that a relay delivers
//! to the HTTP handler. The consumer's marker proves only that step. Without a queue ([`report_direct`]), the event
//! itself is the push. In both cases, only the handler's own record proves that the message was applied.

use consign_core::declared::push_id;
use consign_core::effect::key_of;
use consign_core::event::EventId;
use consign_core::operation::Operation;
use consign_core::ports::StoreError;
use consign_store::Outbox;
use consign_store::effect::ResultRecord;
use consign_store::trace::TracedDelivery;

use super::handler::{HandlerRecord, find_record};
use super::judge::{ConsumerState, Journey, PARTLY_APPLIED, state_of};
use super::links::LinkTarget;
use super::marker_age::{self, EventAge};
use super::report::{Evidence, Handoff, Reason, TraceLines};
use crate::places::{self, Places, Receiver, Sender, query};

/// Reports the push `id`. Returns false, and reports nothing, if the consumer has not stored the message.
pub async fn report(
    lines: &mut TraceLines<'_>,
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
    let (duplicate, first) = match state_of(found, Some(operation), journey.event_id) {
        ConsumerState::Applied | ConsumerState::Replaced => (String::new(), None),
        ConsumerState::Duplicate(first) => {
            (format!("a duplicate of {}: ", first.unwrap_or("an unknown event")), first)
        }
        _ => return false,
    };
    let key = &operation.key;
    let state = match &sender.store {
        Ok(outbox) => query(read_state(outbox, id)).await,
        Err(failure) => Err(failure.clone()),
    };
    // The service's own loop has applied the key, so the consumer found a duplicate, and stored no push.
    if matches!(state, Ok(None))
        && found.marker.as_ref().is_some_and(|marker| marker.comparison_version.unwrap_or(0) == 0)
        && handler.key(key).await.is_ok_and(|records| records.traced.applied)
    {
        return false;
    }

    let here = (Handoff::Effect, receiver.name.as_str());
    let stored = format!("{duplicate}{key} was stored as event {id}, which a relay pushes to {destination}");
    lines.fact(here, Evidence::Recorded, found.applied_at.as_ref(), stored);
    lines.link_event(first);
    lines.link_event(Some(id));

    let webhook_id = match &state {
        Ok(Some(push)) => push.webhook_id.clone(),
        Ok(None) | Err(_) => key_of(&EventId::stored(id)),
    };
    let if_accepted = match Box::pin(find_record(places, handler, &webhook_id, key)).await {
        Ok(HandlerRecord::Applied { proof, .. }) => {
            (Evidence::Proved, format!("was applied: the handler accepted the push, and has {proof}"))
        }
        Ok(HandlerRecord::Partial { key, at }) => {
            lines.fact(here, Evidence::Missing, at.as_ref(), format!("{key} was {PARTLY_APPLIED}"));
            return true;
        }
        Ok(HandlerRecord::NotSeen(why)) => (Evidence::Inferred, format!("was accepted, but {why}")),
        Err(failure) => {
            lines.unknown(here, failure.reason, &failure.text);
            (Evidence::Inferred, "was accepted".into())
        }
    };

    match state {
        Ok(Some(Push { status, sent_at, error, .. })) => {
            let error = error.map(|error| format!(": {error}")).unwrap_or_default();
            let (evidence, text) = match status.as_str() {
                "SENT" => if_accepted,
                "DISCARDED" => (Evidence::Recorded, "is not applied: an operator discarded the push".into()),
                "DEAD" => (
                    Evidence::Missing,
                    format!("is not applied: the push is a dead letter{error}; see `consign dead list`"),
                ),
                _ => (Evidence::Missing, format!("is not applied yet: the push is waiting{error}")),
            };
            lines.fact(here, evidence, sent_at.as_ref(), format!("{key} {text}"));
            if status == "DEAD" {
                lines.link(LinkTarget::DeadLetters);
            }
        }
        Ok(None) => {
            let why = "the push is not found: its row was deleted, or the table gave it a number as its id";
            lines.unknown(here, Reason::RowGone, why);
        }
        Err(failure) => lines.unknown(here, failure.reason, &failure.text),
    }
    true
}

/// Reports the handler's marker of an accepted call, if that call was the push of a consumer without a queue.
pub async fn report_direct(
    lines: &mut TraceLines<'_>,
    places: &Places,
    sender: &Sender,
    call: &ResultRecord,
    age: Option<EventAge>,
) {
    let consumer = sender.config.direct_consumer(&call.destination);
    let Some(handler) = consumer.and_then(|it| places.handler(&places::name(sender.neighbour.as_ref(), it)))
    else {
        return;
    };

    let here = (Handoff::Effect, handler.name.as_str());
    let id = push_id(&sender.outbox.name, &call.key);
    match Box::pin(find_record(places, handler, &id, &call.event_id)).await {
        Ok(HandlerRecord::Applied { proof, at }) => {
            if !marker_age::report_if_older(lines, &handler.name, &handler.inbox, at.as_ref(), age).await {
                let text = format!("{id} was applied: the handler has {proof}");
                lines.fact(here, Evidence::Proved, at.as_ref(), text);
            }
        }
        Ok(HandlerRecord::Partial { key, at }) => {
            lines.fact(here, Evidence::Missing, at.as_ref(), format!("{key} was {PARTLY_APPLIED}"));
        }
        Ok(HandlerRecord::NotSeen(why)) => {
            lines.fact(here, Evidence::Inferred, None, format!("{id} was accepted, but {why}"));
        }
        // This kind of consumer works without a marker table in the outbox's database.
        Err(failure) if failure.reason == Reason::BadSchema => {
            let text = format!("{id} was accepted, but the handler's markers cannot be read: {failure}");
            lines.fact(here, Evidence::Inferred, None, text);
        }
        Err(failure) => lines.unknown(here, failure.reason, &failure.text),
    }
}

struct Push {
    webhook_id: String,
    status: String,
    sent_at: Option<String>,
    error: Option<String>,
}

async fn read_state(outbox: &Outbox, id: &str) -> Result<Option<Push>, StoreError> {
    let stored = EventId::stored(id);
    let row = outbox.trace(&stored).await?;
    let records = outbox.effects(std::slice::from_ref(&stored)).await?;
    let webhook_id = records.key(&stored);
    if let Some(row) = row {
        let error = row.last_error.filter(|error| !error.is_empty());
        return Ok(Some(Push { webhook_id, status: row.status, sent_at: row.sent_at, error }));
    }
    // The handler's answer outlives a deleted row.
    Ok(records.done(id).map(|result| Push {
        webhook_id,
        status: "SENT".into(),
        sent_at: Some(result.answered_at.clone()),
        error: None,
    }))
}
