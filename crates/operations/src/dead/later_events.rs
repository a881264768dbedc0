//! Finds out whether later events of a dead letter's aggregate have taken effect, which a requeue could overwrite.
//!
//! Markers name no aggregate, so the sources are the version that a guard stores, a dead letter's place, and the later events in
//! an outbox of the same config. The outbox can prove only that one was sent or applied, because the search has a limit and
//! sent events are purged.

use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use consign::service::assembly::ModeOrigin;
use consign_config::parts::Store;
use consign_config::parts::service::relay_options;
use consign_config::{Config, ConsumerConfig, OutboxConfig};
use consign_core::chain_plan::Schedule;
use consign_core::consumer::{AGGREGATE_ID, OrderScope, aggregate_of};
use consign_core::delivery::Message;
use consign_core::event::{Event, EventId, OUTBOX_HEADER};
use consign_core::guard::Guard;
use consign_core::operation::Operation;
use consign_core::ports::InboxStore;
use consign_core::relay::Order;
use consign_core::route::DestinationName;
use consign_store::outbox::maintenance::resend::read_all_sequences;
use consign_store::record::DeadDeliveryRecord;
use consign_store::walk::OutboxRow;
use consign_store::{Inbox, Outbox};

use super::decision::{delivery_id, event_id};
use super::letter::{self, LetterId, message_of};
use crate::places::{Receiver, Sender, outbox_header};
use crate::reach;
use crate::reconcile::repair::order::{self, AggregateKey, EventRank};

/// The limits of the search in an outbox, for one batch and for one aggregate. They are low, because a command can
/// requeue thousands of dead letters.
const ROWS_SEARCHED_MAX: u32 = 1000;
const EVENTS_CHECKED_MAX: usize = 10;
/// The number of events whose payloads are in memory at once.
const EVENTS_READ_MAX: usize = 100;

const NOT_KNOWN: &str = "it is not known whether later events of its aggregate were applied";

/// What is known about the events that follow a dead letter.
pub(super) struct Remark {
    pub text: String,
    /// Whether a requeue would break an order that consign keeps.
    pub breaks_order: bool,
}

impl Remark {
    fn harmless(text: impl Into<String>) -> Self {
        Self { text: text.into(), breaks_order: false }
    }
}

pub(super) type Remarks = HashMap<LetterId, Remark>;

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
    /// When the event first became due, as far as its table shows that.
    due_micros: Option<i64>,
    is_delayed: bool,
    is_sent: bool,
    destination: Option<DestinationName>,
}

impl PlacedEvent {
    /// Returns whether `other` certainly follows this event. A scheduled event has its place at its due time.
    fn precedes(&self, other: &Self) -> bool {
        let is_due_first = !self.is_delayed || self.due_micros <= other.due_micros;
        self.aggregate == other.aggregate && !self.rank.may_follow(other.rank) && is_due_first
    }
}

/// Returns the remarks on one of the [`batches`](super::batches). A message without an aggregate gets none, and an event
/// gets one only if a later event is found, or if the search fails.
pub(super) async fn describe(store: &Store, config: &Config, batch: &[LetterId]) -> Remarks {
    let found = match batch.first() {
        None => return Remarks::new(),
        Some(LetterId::Event { outbox, .. }) => {
            Box::pin(look_up_events(store, config, outbox.as_deref(), batch)).await
        }
        Some(LetterId::Delivery(_)) => Box::pin(look_up_deliveries(store, config, batch)).await,
    };
    found.unwrap_or_else(|error| {
        let text = format!("{NOT_KNOWN}, because a lookup failed: {error:#}");
        batch.iter().map(|id| (id.clone(), Remark::harmless(text.as_str()))).collect()
    })
}

/// Names, for each dead event, a later one that was sent to the same destination.
async fn look_up_events(
    store: &Store,
    config: &Config,
    name: Option<&str>,
    batch: &[LetterId],
) -> anyhow::Result<Remarks> {
    let mut remarks = Remarks::new();
    let outbox = letter::outbox(config, name)?;
    if !keeps_order(config, outbox) {
        return Ok(remarks);
    }

    let table = store.outbox(outbox)?;
    let sender = sender_of(Arc::new(config.clone()), outbox, &table);
    let ids: Vec<EventId> = batch.iter().filter_map(event_id).collect();
    let ids: Vec<&str> = ids.iter().map(EventId::as_str).collect();
    let mut own = read_places(&sender, &table, &ids).await?;
    own.retain(|_, place| !place.is_sent);

    let candidates = find_candidates(&table, &own).await?;
    let candidates: Vec<&str> = candidates.iter().map(String::as_str).collect();
    let mut sent: Vec<(String, PlacedEvent)> = Vec::new();
    for ids in candidates.chunks(EVENTS_READ_MAX) {
        sent.extend(read_places(&sender, &table, ids).await?);
    }

    for (id, place) in &own {
        let later =
            sent.iter().find(|(_, other)| place.precedes(other) && place.destination == other.destination);
        let Some((later, _)) = later else { continue };
        if table.dead_event(&EventId::stored(id.as_str())).await?.is_some_and(|it| it.status == "DEAD") {
            let text =
                format!("the later event {later:?} of its aggregate was sent, and this one may overwrite it");
            let letter = LetterId::Event { outbox: name.map(str::to_owned), event_id: id.clone() };
            remarks.insert(letter, Remark { text, breaks_order: true });
        }
    }
    Ok(remarks)
}

/// The leader of a source table publishes in sequence in every mode, but a user who states competing mode needs no order.
fn keeps_order(config: &Config, outbox: &OutboxConfig) -> bool {
    let relay = &config.relay;
    let is_competing = !relay.exclusive && relay.settings.order == Order::Pipelined;
    let is_given_up = is_competing && relay.mode_origin == ModeOrigin::Stated;
    !is_given_up && relay_options(config, outbox).promises_order()
}

async fn look_up_deliveries(store: &Store, config: &Config, batch: &[LetterId]) -> anyhow::Result<Remarks> {
    let inbox = store.inbox(config)?;
    let ids: Vec<i64> = batch.iter().filter_map(delivery_id).collect();
    let mut letters = inbox.dead_deliveries_among(&ids).await?;
    letters.retain(|letter| letter.resolved_at.is_none());
    let mut remarks: Remarks =
        letters.iter().map(|letter| (LetterId::Delivery(letter.id), Remark::harmless(NOT_KNOWN))).collect();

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
                    remarks.remove(&LetterId::Delivery(letter.id));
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
            remarks.extend(check_places(&inbox, config, consumer, &letters, &without_version).await?);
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
                format!("the later version {applied} of its aggregate was applied, so the guard will skip this one")
            }
            Ordering::Equal | Ordering::Less => "no later version of its aggregate was applied".into(),
        };
        (LetterId::Delivery(requeued.id), Remark::harmless(remark))
    });
    Ok(remarks.collect())
}

/// Says which dead letters hold back their aggregates. Without an outbox, nothing shows that another one was not overtaken.
async fn check_places(
    inbox: &Inbox,
    config: &Config,
    consumer: &ConsumerConfig,
    letters: &[DeadDeliveryRecord],
    all: &[Requeued],
) -> anyhow::Result<Remarks> {
    let has_aggregate =
        |it: &&Requeued| it.message.last_header(AGGREGATE_ID).is_some_and(|id| !id.is_empty());
    let ids: HashSet<i64> = all.iter().filter(has_aggregate).map(|it| it.id).collect();
    let letters: Vec<_> = letters.iter().filter(|it| ids.contains(&it.id) && needs_order(consumer)).collect();
    let with_place = inbox.dead_letters_with_place(&letters).await?;

    let remark = |id: i64| {
        if with_place.contains(&id) {
            return Some(Remark::harmless("the later messages of its aggregate wait for it"));
        }
        let text = "it has not held back the later messages of its aggregate, and may overwrite them".into();
        (!config.produces()).then_some(Remark { text, breaks_order: true })
    };
    Ok(letters.iter().filter_map(|it| Some((LetterId::Delivery(it.id), remark(it.id)?))).collect())
}

/// A guard decides by itself whether a late message is applied.
fn needs_order(consumer: &ConsumerConfig) -> bool {
    consumer.order.scope != OrderScope::Nothing && consumer.consumer.guard().is_none()
}

/// Names, for each message, an event that a consumer of its queue has applied, and that certainly follows its own event.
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
    let shared = Arc::new(config.clone());
    let receivers = receivers_of_queue(&shared, consumer, &store.inbox(config)?);
    let breaks_order = needs_order(consumer);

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
        let sender = sender_of(Arc::clone(&shared), outbox, &table);
        let ids: Vec<&str> = letters.iter().map(|(_, event)| *event).collect();
        let own = read_places(&sender, &table, &ids).await?;
        let applied = find_applied_events(&sender, &table, &receivers, &own).await?;

        for (id, event) in letters {
            let Some(own) = own.get(event) else { continue };
            if let Some((later, _)) = applied.iter().find(|(_, other)| own.precedes(other)) {
                let text = format!(
                    "the later event {later:?} of its aggregate was applied, and this one may overwrite it"
                );
                remarks.entry(LetterId::Delivery(id)).or_insert(Remark { text, breaks_order });
            }
        }
    }
    Ok(remarks)
}

/// Returns the consumer, and the others of its queue that share its order and apply their messages themselves.
fn receivers_of_queue(
    config: &Arc<Config>,
    consumer: &ConsumerConfig,
    inbox: &Inbox,
) -> Vec<Receiver<Inbox>> {
    let shares_order = |other: &&ConsumerConfig| {
        let is_ordered = other.order.scope != OrderScope::Nothing && other.push_to().is_none();
        other.consumer.name() == consumer.consumer.name()
            || is_ordered && other.source == consumer.source && other.queue == consumer.queue
    };
    let receivers = config.consumers.iter().filter(shares_order).map(|other| Receiver {
        name: other.consumer.name().to_owned(),
        config: Arc::clone(config),
        consumer: other.clone(),
        inbox: inbox.clone(),
    });
    receivers.collect()
}

fn sender_of(config: Arc<Config>, outbox: &OutboxConfig, table: &Outbox) -> Sender {
    Sender {
        name: outbox.name.clone(),
        neighbour: None,
        config,
        outbox: outbox.clone(),
        store: Ok(table.clone()),
    }
}

/// Returns the ids and places of recent events that one of `receivers` has applied, in the aggregates of the events `own`.
async fn find_applied_events(
    sender: &Sender,
    table: &Outbox,
    receivers: &[Receiver<Inbox>],
    own: &HashMap<String, PlacedEvent>,
) -> anyhow::Result<Vec<(String, PlacedEvent)>> {
    let candidates = find_candidates(table, own).await?;
    let candidates: Vec<&str> = candidates.iter().map(String::as_str).collect();

    let header = outbox_header(&sender.config, &sender.name);
    let mut applied = Vec::new();
    for ids in candidates.chunks(EVENTS_READ_MAX) {
        let events = read_events(sender, table, ids).await?;
        let mut marked: HashSet<String> = HashSet::new();
        for receiver in receivers {
            let operations: Vec<Operation> =
                events.iter().filter_map(|(event, _)| receiver.read(event, header).1.ok()).collect();
            let operations: Vec<&Operation> = operations.iter().collect();
            let markers = receiver.inbox.markers(&operations).await?;
            marked.extend(markers.into_iter().filter_map(|marker| marker?.event_id));
        }
        let places = events.into_iter().map(|(event, place)| (event.id.to_string(), place));
        applied.extend(places.filter(|(id, _)| marked.contains(id)));
    }
    Ok(applied)
}

/// Returns the ids of the newest other events that were sent in the aggregates of the events `own`.
async fn find_candidates(table: &Outbox, own: &HashMap<String, PlacedEvent>) -> anyhow::Result<Vec<String>> {
    let mut wanted: HashMap<&str, usize> =
        own.values().map(|it| (it.aggregate.1.as_str(), EVENTS_CHECKED_MAX)).collect();
    let aggregates: Vec<&str> = wanted.keys().copied().collect();
    let sent = table.sent_of_aggregates(&aggregates, ROWS_SEARCHED_MAX).await?;

    let mut candidates = Vec::new();
    for (id, aggregate) in sent.iter().filter(|(id, _)| !own.contains_key(id)) {
        if let Some(left @ 1..) = wanted.get_mut(aggregate.as_str()) {
            *left -= 1;
            candidates.push(id.clone());
        }
    }
    Ok(candidates)
}

/// Like [`read_events`], but keeps only the places, by event id.
async fn read_places(
    sender: &Sender,
    table: &Outbox,
    ids: &[&str],
) -> anyhow::Result<HashMap<String, PlacedEvent>> {
    let events = read_events(sender, table, ids).await?;
    Ok(events.into_iter().map(|(event, place)| (event.id.to_string(), place)).collect())
}

/// Reads those of the events that exist and have an aggregate.
async fn read_events(
    sender: &Sender,
    table: &Outbox,
    ids: &[&str],
) -> anyhow::Result<Vec<(Event, PlacedEvent)>> {
    let rows = table.revisit_rows(ids).await?;
    let sequences = read_all_sequences(table, ids).await?;
    let with_place = |row: OutboxRow| {
        let event = row.walked.event;
        let delay_micros = i64::try_from(row.delay.as_micros()).unwrap_or(i64::MAX);
        let place = PlacedEvent {
            aggregate: order::aggregate_of(&event)?,
            rank: EventRank::of(sender, &event, &sequences),
            due_micros: event.created_at_micros.map(|created| created.saturating_add(delay_micros)),
            is_delayed: Schedule { age_micros: 0, delay_micros }.is_delayed(),
            is_sent: row.walked.is_sent,
            destination: reach::destination(&sender.config, &event.event_type, event.destination.as_deref())
                .ok(),
        };
        Some((event, place))
    };
    Ok(rows.into_iter().filter_map(with_place).collect())
}
