//! Finds out whether a consumer has applied later events of a dead letter's aggregate, which a requeue would follow.
//!
//! Markers name no aggregate, so there are only two sources: the version that a guard stores, and the later events in
//! an outbox of the same config. The outbox can prove only that one was applied, because the search has a limit and
//! sent events are purged.

use std::cmp::Ordering;
use std::sync::Arc;

use consign_config::parts::Store;
use consign_config::{Config, ConsumerConfig};
use consign_core::consumer::aggregate_of;
use consign_core::delivery::Message;
use consign_core::event::{EventId, OUTBOX_HEADER};
use consign_core::guard::Guard;
use consign_core::ports::InboxStore;
use consign_store::operators::trace::Sought;
use consign_store::outbox::maintenance::resend::read_sequences;

use super::{Letter, LetterId};
use crate::places::{Receiver, Sender, outbox_header};
use crate::reconcile::repair::order::EventRank;

/// The limits of the search in an outbox. They are low, because a command can requeue thousands of dead letters.
const ROWS_SEARCHED_MAX: u32 = 1000;
const EVENTS_CHECKED_MAX: u32 = 10;

const NOT_KNOWN: &str = "; it is not known whether later events of its aggregate were applied";

/// Returns what to add to the result of a requeue. That is nothing for a message without an aggregate.
pub(super) async fn describe(store: &Store, config: &Config, id: &LetterId) -> String {
    let described = look_up(store, config, id).await;
    described.unwrap_or_else(|error| format!("{NOT_KNOWN}, because a lookup failed: {error:#}"))
}

async fn look_up(store: &Store, config: &Config, id: &LetterId) -> anyhow::Result<String> {
    let letter = super::find(store, config, id).await?;
    let (Some(Letter::Delivery(dead)), Some(message)) = (&letter, letter.as_ref().and_then(Letter::message))
    else {
        return Ok(String::new());
    };
    let consumer = config.consumers.iter().find(|it| it.consumer.name() == dead.consumer);
    let operation =
        consumer.and_then(|it| it.interpreter().operation(&message).ok()).map(|(operation, _)| operation);
    if aggregate_of(operation.as_ref(), &message).is_none() {
        // Without the operation, the consumer may have a guard that names an aggregate.
        return Ok(if operation.is_some() { String::new() } else { NOT_KNOWN.into() });
    }
    // The marker of a stored push does not show that its handler has applied it.
    let Some(consumer) = consumer.filter(|it| it.push_to().is_none()) else { return Ok(NOT_KNOWN.into()) };

    if let Some(version) = operation.as_ref().and_then(|it| it.guard.as_ref()).and_then(Guard::version) {
        let traced = store.inbox(config)?.trace(&dead.consumer, &message, operation.as_ref()).await?;
        let applied = traced.progress.and_then(|progress| progress.version).unwrap_or(version);
        return Ok(match applied.cmp(&version) {
            Ordering::Greater => {
                format!(
                    "; the later version {applied} of its aggregate was applied, so the guard will skip this one"
                )
            }
            Ordering::Equal | Ordering::Less => "; no later version of its aggregate was applied".into(),
        });
    }

    Ok(find_applied_event(store, config, consumer, &message).await?.map_or_else(
        || NOT_KNOWN.into(),
        |later| {
            format!("; the later event {later:?} of its aggregate was applied, and this one may overwrite it")
        },
    ))
}

/// Returns the id of an event that the consumer has applied, and that certainly follows the message's own event.
async fn find_applied_event(
    store: &Store,
    config: &Config,
    consumer: &ConsumerConfig,
    message: &Message,
) -> anyhow::Result<Option<String>> {
    let Some(id) = &message.id else { return Ok(None) };
    let receiver = Receiver {
        name: consumer.consumer.name().to_owned(),
        config: Arc::new(config.clone()),
        consumer: consumer.clone(),
        inbox: store.inbox(config)?,
    };

    for outbox in config.outboxes.iter().filter(|_| config.produces()) {
        let header = outbox_header(config, &outbox.name);
        if message.last_header(OUTBOX_HEADER).is_some_and(|named| named != outbox.name) {
            continue;
        }
        let table = store.outbox(outbox)?;
        let Some(own) = table.trace(&EventId::stored(id.as_str())).await?.and_then(|row| row.event.ok())
        else {
            continue;
        };
        let Some(aggregate) = &own.aggregate.id else { continue };

        let searched =
            table.search(Sought::Aggregate(aggregate), Some(ROWS_SEARCHED_MAX), EVENTS_CHECKED_MAX).await?;
        let ids: Vec<&str> = searched.events.iter().map(String::as_str).chain([own.id.as_str()]).collect();
        let sequences = read_sequences(&table, &ids).await?;
        let sender = Sender {
            name: outbox.name.clone(),
            neighbour: None,
            config: Arc::clone(&receiver.config),
            outbox: outbox.clone(),
            store: Ok(table.clone()),
        };
        let own_rank = EventRank::of(&sender, &own, &sequences);

        for found in searched.events {
            let row = table.trace(&EventId::stored(found.as_str())).await?;
            let later = row.and_then(|row| row.event.ok()).filter(|event| {
                (&event.aggregate.kind, &event.aggregate.id) == (&own.aggregate.kind, &own.aggregate.id)
                    && !own_rank.may_follow(EventRank::of(&sender, event, &sequences))
            });
            let Some((_, Ok(operation))) = later.map(|event| receiver.read(&event, header)) else { continue };
            let marker = receiver.inbox.marker(&operation).await?;
            if marker.is_some_and(|marker| marker.event_id.as_ref() == Some(&found)) {
                return Ok(Some(found));
            }
        }
    }
    Ok(None)
}
