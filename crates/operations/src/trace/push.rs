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

use super::handler::{HandlerRecord, SoughtPush, find_record};
use super::judge::{ConsumerState, Journey, PARTLY_APPLIED, state_of};
use super::links::LinkTarget;
use super::marker_age::{self, EventAge};
use super::markers_kept;
use super::report::{Evidence, Handoff, Reason, TraceLines};
use crate::places::{self, Answer, HandlerInbox, Places, Receiver, Sender, query};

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

    let push = state.as_ref().ok().and_then(Option::as_ref);
    let webhook_id = push.map_or_else(|| key_of(&EventId::stored(id)), |push| push.webhook_id.clone());
    let sought =
        SoughtPush { sender, id: &webhook_id, key, result: push.and_then(|push| push.result.as_ref()) };
    let record = Box::pin(find_record(places, handler, sought)).await;
    let is_accepted = push.is_some_and(|push| push.status == "SENT");
    if is_accepted || matches!(record, Ok(HandlerRecord::Partial { .. }) | Err(_)) {
        let is_decided = is_accepted || record.is_ok();
        report_record(lines, handler, key, record, journey.is_old);
        if is_decided {
            return true;
        }
    }

    match state {
        Ok(Some(Push { status, error, .. })) => {
            let error = error.map(|error| format!(": {error}")).unwrap_or_default();
            let (evidence, text) = match status.as_str() {
                "DISCARDED" => (Evidence::Recorded, "is not applied: an operator discarded the push".into()),
                "DEAD" => (
                    Evidence::Missing,
                    format!("is not applied: the push is a dead letter{error}; see `consign dead list`"),
                ),
                _ => (Evidence::Missing, format!("is not applied yet: the push is waiting{error}")),
            };
            lines.fact(here, evidence, None, format!("{key} {text}"));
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
    let sought = SoughtPush { sender, id: &id, key: &call.event_id, result: Some(call) };
    let record = Box::pin(find_record(places, handler, sought)).await;
    match &record {
        Ok(HandlerRecord::Applied { at, .. })
            if marker_age::report_if_older(lines, &handler.name, &handler.inbox, at.as_ref(), age).await => {}
        // This kind of consumer works without a marker table in the outbox's database.
        Err(failure) if failure.reason == Reason::BadSchema => {
            let text = format!("{id} was accepted, but the handler's markers cannot be read: {failure}");
            lines.fact(here, Evidence::Inferred, None, text);
        }
        Ok(_) | Err(_) => {
            let is_old = age.is_some_and(|it| it.age >= markers_kept(&handler.config));
            report_record(lines, handler, &id, record, is_old);
        }
    }
}

/// Reports what the handler has recorded of the push `name`. `is_old` says that a purge may have deleted its marker.
fn report_record(
    lines: &mut TraceLines<'_>,
    handler: &HandlerInbox,
    name: &str,
    record: Answer<HandlerRecord>,
    is_old: bool,
) {
    let here = (Handoff::Effect, handler.name.as_str());
    match record {
        Ok(HandlerRecord::Applied { key, proof, at }) => {
            let text = format!("{} was applied: the handler has {proof}", key.as_deref().unwrap_or(name));
            lines.fact(here, Evidence::Proved, at.as_ref(), text);
        }
        Ok(HandlerRecord::Duplicate { key, original }) => {
            let first = original.as_deref().unwrap_or("an unknown event");
            lines.fact(here, Evidence::Proved, None, format!("a duplicate of {first}, which applied {key}"));
            lines.link_event(original.as_deref());
        }
        Ok(HandlerRecord::Skipped) => {
            lines.fact(here, Evidence::Recorded, None, "skipped, because the event's type has no handler");
        }
        Ok(HandlerRecord::Partial { key, at }) => {
            lines.fact(here, Evidence::Missing, at.as_ref(), format!("{key} was {PARTLY_APPLIED}"));
        }
        Ok(HandlerRecord::Lost { key, .. }) if is_old => {
            let why =
                format!("no marker of {key}, but the event is old enough for its marker to have been purged");
            lines.unknown(here, Reason::MarkerGone, &why);
        }
        Ok(HandlerRecord::Lost { key, has_markers: true }) => {
            let text = format!(
                "{key} is not applied: the handler has confirmed it, but its marker is gone, as after a restore; \
                 `consign reconcile --repair` sends it again"
            );
            lines.fact(here, Evidence::Missing, None, text);
        }
        Ok(HandlerRecord::Lost { key, has_markers: false }) => {
            let text = format!(
                "the handler has confirmed {key}, but has no marker at all here: its markers are lost, or are in a \
                 database that the consumer's `applied` must name"
            );
            lines.fact(here, Evidence::Unknown, None, text);
        }
        Ok(HandlerRecord::WithoutReceipt) => {
            let text = format!(
                "{name} was accepted without the Consign-Result of the handler's other answers, and no marker of it was \
                 found: a proxy, a stub or an older package may have answered; `consign replay` sends it again"
            );
            lines.fact(here, Evidence::Unknown, None, text);
        }
        Ok(HandlerRecord::NotSeen(why)) => {
            lines.fact(here, Evidence::Inferred, None, format!("{name} was accepted, but {why}"));
        }
        Err(failure) => lines.unknown(here, failure.reason, &failure.text),
    }
}

struct Push {
    webhook_id: String,
    status: String,
    /// The handler's success.
    result: Option<ResultRecord>,
    error: Option<String>,
}

async fn read_state(outbox: &Outbox, id: &str) -> Result<Option<Push>, StoreError> {
    let stored = EventId::stored(id);
    let row = outbox.trace(&stored).await?;
    let records = outbox.effects(std::slice::from_ref(&stored)).await?;
    let webhook_id = records.key(&stored);
    let result = records.done(id).cloned();
    if let Some(row) = row {
        let error = row.last_error.filter(|error| !error.is_empty());
        return Ok(Some(Push { webhook_id, status: row.status, result, error }));
    }
    // The handler's answer outlives a deleted row.
    Ok(result.is_some().then(|| Push { webhook_id, status: "SENT".into(), result, error: None }))
}
