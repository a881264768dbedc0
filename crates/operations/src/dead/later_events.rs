//! Finds out whether a consumer has applied later events of a dead letter's aggregate, which a requeue would follow.
//!
//! Markers name no aggregate, so there are only two sources: the version that a guard stores, and the later events in
//! an outbox of the same config. The outbox can prove only that one was applied, because the search has a limit and
//! sent events are purged.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::sync::Arc;

use consign_config::parts::Store;
use consign_config::{Config, ConsumerConfig};
use consign_core::consumer::aggregate_of;
use consign_core::delivery::Message;
use consign_core::event::{Event, OUTBOX_HEADER};
use consign_core::guard::Guard;
use consign_core::operation::Operation;
use consign_core::ports::InboxStore;
use consign_store::outbox::maintenance::resend::read_sequences;
use consign_store::record::DeadDeliveryRecord;
use consign_store::{Inbox, Outbox};

use super::letter::message_of;
use crate::places::{Receiver, Sender, outbox_header};
use crate::reconcile::repair::order::{AggregateKey, EventRank};

/// The limits of the search in an outbox, for one batch and for one aggregate. They are low, because a command can
/// requeue thousands of dead letters.
const ROWS_SEARCHED_MAX: u32 = 1000;
const EVENTS_CHECKED_MAX: usize = 10;
/// The number of events whose payloads are in memory at once.
const EVENTS_READ_MAX: usize = 100;

const NOT_KNOWN: &str = "; it is not known whether later events of its aggregate were applied";

/// What to add to the result of each requeue, by the dead letter's id.
type Remarks = HashMap<i64, String>;

/// The message of a dead letter, without its payload.
struct Requeued {
    id: i64,
    message: Message,
    operation: Option<Operation>,
}

/// An event's place among those of its aggregate.
struct PlacedEvent {
    aggregate: AggregateKey,
    rank: EventRank,
}

/// Returns what to add to the results of a batch of requeues. A message without an aggregate gets no remark.
pub(super) async fn describe(store: &Store, config: &Config, ids: &[i64]) -> Remarks {
    look_up(store, config, ids).await.unwrap_or_else(|error| {
        ids.iter().map(|id| (*id, format!("{NOT_KNOWN}, because a lookup failed: {error:#}"))).collect()
    })
}

async fn look_up(store: &Store, config: &Config, ids: &[i64]) -> anyhow::Result<Remarks> {
    let inbox = store.inbox(config)?;
    let letters = inbox.dead_deliveries_among(ids).await?;
    let mut remarks: Remarks = letters.iter().map(|letter| (letter.id, NOT_KNOWN.into())).collect();

    for consumer in &config.consumers {
        let name = consumer.consumer.name();
        let mut with_version = Vec::new();
        let mut without_version = Vec::new();
        for letter in letters.iter().filter(|letter| letter.consumer == name) {
            let requeued = interpret(&inbox, consumer, letter).await?;
            let operation = requeued.operation.as_ref();
            if aggregate_of(operation, &requeued.message).is_none() {
                // Without the operation, the consumer may have a guard that names an aggregate.
                if operation.is_some() {
                    remarks.remove(&letter.id);
                }
            } else if let Some(version) = operation.and_then(|it| it.guard.as_ref()).and_then(Guard::version)
            {
                with_version.push((requeued, version));
            } else {
                without_version.push(requeued);
            }
        }

        // The marker of a stored push does not show that its handler has applied it.
        if consumer.push_to().is_none() {
            remarks.extend(compare_versions(&inbox, name, &with_version).await?);
            remarks.extend(search_outboxes(store, config, consumer, &without_version).await?);
        }
    }
    Ok(remarks)
}

async fn interpret(
    inbox: &Inbox,
    consumer: &ConsumerConfig,
    letter: &DeadDeliveryRecord,
) -> anyhow::Result<Requeued> {
    let is_truncated = (letter.payload.len() as u64) < letter.payload_bytes;
    let whole = if is_truncated { inbox.dead_delivery(letter.id).await? } else { None };
    let mut message = message_of(whole.as_ref().unwrap_or(letter));
    let operation = consumer.interpreter().operation(&message).ok().map(|(operation, _)| operation);
    message.body = Vec::new().into();
    Ok(Requeued { id: letter.id, message, operation })
}

async fn compare_versions(inbox: &Inbox, consumer: &str, all: &[(Requeued, i64)]) -> anyhow::Result<Remarks> {
    if all.is_empty() {
        return Ok(Remarks::new());
    }
    let messages: Vec<_> = all.iter().map(|(it, _)| (&it.message, it.operation.as_ref())).collect();
    let traced = inbox.trace_all(consumer, &messages).await?;

    let remarks = all.iter().zip(traced).map(|((requeued, version), traced)| {
        let applied = traced.progress.and_then(|progress| progress.version).unwrap_or(*version);
        let remark = match applied.cmp(version) {
            Ordering::Greater => {
                format!("; the later version {applied} of its aggregate was applied, so the guard will skip this one")
            }
            Ordering::Equal | Ordering::Less => "; no later version of its aggregate was applied".into(),
        };
        (requeued.id, remark)
    });
    Ok(remarks.collect())
}

/// Names, for each message, an event that the consumer has applied, and that certainly follows the message's own event.
async fn search_outboxes(
    store: &Store,
    config: &Config,
    consumer: &ConsumerConfig,
    all: &[Requeued],
) -> anyhow::Result<Remarks> {
    let mut remarks = Remarks::new();
    if all.is_empty() || !config.produces() {
        return Ok(remarks);
    }
    let receiver = Receiver {
        name: consumer.consumer.name().to_owned(),
        config: Arc::new(config.clone()),
        consumer: consumer.clone(),
        inbox: store.inbox(config)?,
    };

    for outbox in &config.outboxes {
        let may_be_from_here =
            |it: &&Requeued| it.message.last_header(OUTBOX_HEADER).is_none_or(|name| name == outbox.name);
        let letters: Vec<(i64, &str)> = all
            .iter()
            .filter(may_be_from_here)
            .filter_map(|it| Some((it.id, it.message.id.as_deref()?)))
            .collect();
        if letters.is_empty() {
            continue;
        }

        let table = store.outbox(outbox)?;
        let sender = Sender {
            name: outbox.name.clone(),
            neighbour: None,
            config: Arc::clone(&receiver.config),
            outbox: outbox.clone(),
            store: Ok(table.clone()),
        };
        let ids: Vec<&str> = letters.iter().map(|(_, event_id)| *event_id).collect();
        let own = read_events(&sender, &table, &ids).await?;
        let own: HashMap<String, PlacedEvent> =
            own.into_iter().map(|(event, place)| (event.id.to_string(), place)).collect();
        let applied = find_applied_events(&sender, &table, &receiver, &own).await?;

        for (id, event_id) in letters {
            let Some(own) = own.get(event_id) else { continue };
            let follows =
                |other: &PlacedEvent| other.aggregate == own.aggregate && !own.rank.may_follow(other.rank);
            if let Some((later, _)) = applied.iter().find(|(_, other)| follows(other)) {
                let remark = format!(
                    "; the later event {later:?} of its aggregate was applied, and this one may overwrite it"
                );
                remarks.entry(id).or_insert(remark);
            }
        }
    }
    Ok(remarks)
}

/// Returns the ids and places of recent events that the consumer has applied, in the aggregates of the events `own`.
async fn find_applied_events(
    sender: &Sender,
    table: &Outbox,
    receiver: &Receiver<Inbox>,
    own: &HashMap<String, PlacedEvent>,
) -> anyhow::Result<Vec<(String, PlacedEvent)>> {
    let mut wanted: HashMap<&str, usize> =
        own.values().map(|it| (it.aggregate.1.as_str(), EVENTS_CHECKED_MAX)).collect();
    let aggregates: Vec<&str> = wanted.keys().copied().collect();
    let sent = table.sent_of_aggregates(&aggregates, ROWS_SEARCHED_MAX).await?;
    let mut candidates = Vec::new();
    for (event_id, aggregate) in sent.iter().filter(|(event_id, _)| !own.contains_key(event_id)) {
        if let Some(left @ 1..) = wanted.get_mut(aggregate.as_str()) {
            *left -= 1;
            candidates.push(event_id.as_str());
        }
    }

    let header = outbox_header(&sender.config, &sender.name);
    let mut applied = Vec::new();
    for ids in candidates.chunks(EVENTS_READ_MAX) {
        let events = read_events(sender, table, ids).await?.into_iter();
        let with_operation = |(event, place): (Event, PlacedEvent)| {
            Some((receiver.read(&event, header).1.ok()?, (event.id.to_string(), place)))
        };
        let (operations, events): (Vec<Operation>, Vec<_>) = events.filter_map(with_operation).unzip();
        let markers = receiver.inbox.markers(&operations.iter().collect::<Vec<_>>()).await?;
        for ((event_id, place), marker) in events.into_iter().zip(markers) {
            if marker.is_some_and(|marker| marker.event_id.as_ref() == Some(&event_id)) {
                applied.push((event_id, place));
            }
        }
    }
    Ok(applied)
}

/// Reads those of the events that exist and have an aggregate.
async fn read_events(
    sender: &Sender,
    table: &Outbox,
    ids: &[&str],
) -> anyhow::Result<Vec<(Event, PlacedEvent)>> {
    let rows = table.revisit(ids).await?;
    let sequences = read_sequences(table, ids).await?;
    let with_place = |event: Event| {
        let aggregate = (event.aggregate.kind.clone(), event.aggregate.id.clone()?);
        let rank = EventRank::of(sender, &event, &sequences);
        Some((event, PlacedEvent { aggregate, rank }))
    };
    Ok(rows.into_iter().map(|row| row.event).filter_map(with_place).collect())
}
