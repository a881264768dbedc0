//! Follows an event from the outbox through the broker to its consumers, and reports what cannot be
//! determined.
//!
//! ```text
//! id, key or aggregate ─► rows of the outboxes ─► attempts ─► for each consumer: its key and content ─► its database ─► its queue
//! ```
//!
//! `search`, `by_id`, `cancelled`, `keys`, `other_names`, `duplicates` and `history` find the events. `sending`, `judge`, `applied`, `marker_age`,
//! `provider`, `push`, `task`, `handler` and `listener` interpret the query results, and [`report`] formats them. `readable` converts their times for display, and `verdict`
//! sums them up. `links` has the records that the lines refer to. `reception` and `turns` judge many events at once, for lists.
//!
//! A report has *facts*, each with the strength of its evidence, and *gaps*, which say what is unknown and why. A
//! `Sender` is an outbox, and a `Receiver` is a consumer of a queue.

use std::time::{Duration, Instant, SystemTime};

use consign_broker::admin::Lookup;
use consign_config::Config;
use consign_core::delivery::Position;
use consign_core::event::{Event, EventId, REPROCESSED_HEADER};
use consign_core::route::Route;
use consign_socket::lookup;
use consign_store::Outbox;
use consign_store::trace::TracedEvent;
use futures_util::future::join_all;

use crate::external::DeadQueue;
use crate::places::outbox_header;
use crate::places::{Answer, Places, Receiver, Sender, query, query_within};
use crate::reach::{self, Reach};
use crate::reconcile::records::KEEPS_NO_RECORDS;

mod applied;
mod by_id;
mod cancelled;
mod duplicates;
mod handler;
pub mod history;
pub(crate) mod judge;
mod keys;
pub mod links;
mod listener;
mod marker_age;
mod other_names;
mod provider;
mod push;
pub mod readable;
pub mod reception;
pub mod report;
mod search;
mod sending;
mod task;
pub mod turns;
pub mod verdict;

use applied::TracedTable;
use judge::{Addressee, ConsumerState, Journey};
use marker_age::EventAge;
use report::{Evidence, Handoff, Reason, Report, TraceLines};
use search::OtherReadings;
use sending::{BrokerCopies, TracedDestination};

/// Maximum number of recent attempts reported per event.
const ATTEMPTS_MAX: u32 = 10;

#[derive(Clone, Copy)]
pub struct Tracer<'p> {
    pub places: &'p Places,
    pub contents: Contents,
}

/// Whether the user may see compared values, which come from payloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    Shown,
    Hidden,
}

impl Contents {
    pub const fn of(self, text: &str) -> &str {
        match self {
            Self::Shown => text,
            Self::Hidden => "***",
        }
    }
}

/// An event's row and its outbox.
struct LocatedEvent<'p> {
    sender: &'p Sender,
    store: &'p Outbox,
    traced: TracedEvent,
    /// A moment just before the row was read.
    read_at: Instant,
}

impl LocatedEvent<'_> {
    /// Returns `None` if the row does not show when the producer wrote the event.
    fn age(&self) -> Option<EventAge> {
        let TracedEvent { created_at, age, .. } = &self.traced;
        // A row of a retry table dates from its first failure, unless its source table has a creation time.
        let is_dated = self.sender.outbox.source.as_ref().is_none_or(|source| source.created_at.is_some());
        (is_dated && created_at.is_some() && !age.is_zero())
            .then_some(EventAge { age: *age, read_at: self.read_at })
    }
}

impl Tracer<'_> {
    /// Traces the event with this id or, if there is none, the events with this business key.
    pub async fn id_or_key(self, text: &str) -> Report {
        let mut report = Report::default();
        search::by_id_or_key(self, &mut report, text, OtherReadings::WithoutAggregate).await;
        report
    }

    /// Like [`Self::id_or_key`]. If nothing matches, `text` can be the id of an aggregate, or of another service's message.
    pub async fn any_name(self, text: &str) -> Report {
        let mut report = Report::default();
        search::by_id_or_key(self, &mut report, text, OtherReadings::All).await;
        report
    }

    /// Traces the event with this id, and also the events with this business key.
    pub async fn id_and_key(self, text: &str) -> Report {
        let mut report = Report::default();
        search::by_id_and_key(self, &mut report, text).await;
        report
    }

    pub async fn aggregate(self, aggregate: &str) -> Report {
        let mut report = Report::default();
        search::by_aggregate(self, &mut report, aggregate).await;
        report
    }

    /// Reports one event's whole path: its row, its publish attempts, and then its HTTP call or each consumer.
    async fn follow(self, report: &mut Report, found: &LocatedEvent<'_>) {
        let LocatedEvent { sender, store, traced, .. } = found;
        let config = &sender.config;
        let event_id = traced.event_id.as_str();
        let mut lines = TraceLines::about(self.places.owner(&sender.name), event_id, report);
        sending::intent(&mut lines, &sender.name, traced);

        let attempts = query(store.attempts(&EventId::stored(event_id), ATTEMPTS_MAX)).await;
        let route =
            traced.event.as_ref().ok().map(|event| config.routes.resolve_from(&sender.outbox.name, event));
        let is_named = traced.event.as_ref().is_ok_and(|event| event.destination.is_some());
        let destination = match &route {
            Some(Ok(route)) if is_named => TracedDestination::Recorded(route.destination.as_str()),
            Some(Ok(route)) => TracedDestination::Inferred(route.destination.as_str()),
            Some(Err(_)) | None => TracedDestination::Unnamed,
        };

        let turn = read_turn(&mut lines, sender, traced).await;

        // `copies` says whether the event has reached the broker: certainly, perhaps, or not at all.
        let mut copies = sending::broker(&mut lines, destination, traced, &attempts, turn.as_ref());
        let destination = destination.name();
        if config.has_leader(&sender.outbox) && traced.status == "NEW" {
            let why = "in exclusive mode, the leader updates a row only after the publish has ended";
            lines.gap("whether the event is being published", Reason::NotQueryable, why);
            copies = if copies == BrokerCopies::None { BrokerCopies::Perhaps } else { copies };
        }

        let (Ok(event), Some(route)) = (&traced.event, &route) else { return };
        let is_discarded = traced.status == "DISCARDED";
        // Report a missing route, unless a stored error has already named it.
        if let (Err(no_route), BrokerCopies::None, true) = (route, copies, config.produces() && !is_discarded)
            && !lines.mention(&no_route.to_string())
        {
            lines.fact((Handoff::Broker, destination), Evidence::Missing, None, no_route.to_string());
        }

        // An HTTP call has no queue and no consumers, so the trace ends with its result.
        if config.providers().any(|(name, _)| name.as_str() == destination) {
            self.report_call(&mut lines, found, event, destination).await;
            return;
        }

        let position = match route {
            Ok(route) if copies != BrokerCopies::None => {
                locate(&mut lines, config, route, event_id, sending::since_sent(traced, &attempts)).await
            }
            Ok(_) | Err(_) => None,
        };

        // Query all consumers that may receive the event, concurrently.
        let mut consumer_traces = Vec::new();
        for receiver in &self.places.receivers {
            let is_old = traced.age >= markers_kept(&receiver.config);
            let journey =
                Journey { event_id, copies, is_discarded, is_old, age: found.age(), contents: self.contents };
            match reach::reaches_consumer(config, &sender.outbox.name, event, receiver) {
                Reach::Misses => {}
                reach => {
                    consumer_traces.push(trace_consumer(
                        self.places,
                        sender,
                        event,
                        receiver,
                        reach,
                        journey,
                        position,
                    ));
                }
            }
        }
        let effects = join_all(consumer_traces).await;

        if let (Ok(route), BrokerCopies::Out | BrokerCopies::Perhaps) = (route, copies) {
            self.report_unconsumed_queues(config, &mut lines, event, route);
            if effects.is_empty() {
                report_no_consumer(&mut lines, config, event, route);
            }
        }
        self.report_unreadable_configs(&mut lines);

        let (effects, pushed): (Vec<_>, Vec<_>) = effects.into_iter().unzip();
        for effect in effects {
            report.add(effect);
        }
        // A consumer with `push_to` stores the message as a new event, which has a path of its own.
        for id in pushed.iter().flatten() {
            by_id::trace_push(self, report, id).await;
        }
    }

    /// Reports the result of an event that is an HTTP call, and for a direct push also its handler's record.
    async fn report_call(
        self,
        lines: &mut TraceLines<'_>,
        found: &LocatedEvent<'_>,
        event: &Event,
        destination: &str,
    ) {
        let LocatedEvent { sender, store, traced, .. } = found;
        let event_id = traced.event_id.as_str();
        // A result that an earlier event left under the same id proves nothing about an unsent event.
        let records = if traced.status == "SENT" {
            query(store.effects(std::slice::from_ref(&event.id))).await
        } else {
            query(store.effects_of(event)).await
        };

        provider::report(
            lines,
            sender,
            (event_id, destination),
            Some(&traced.status),
            &records,
            self.contents,
        );
        if let Ok(records) = &records {
            Box::pin(task::report(
                lines,
                (self.places, sender),
                (event, destination),
                &traced.status,
                records,
            ))
            .await;
        }
        if let Some(result) = records.iter().find_map(|records| records.done(event_id)) {
            push::report_direct(lines, self.places, sender, result, found.age()).await;
        }
    }

    /// Reports the queues that receive the event but have no known consumer.
    fn report_unconsumed_queues(
        self,
        config: &Config,
        lines: &mut TraceLines<'_>,
        event: &Event,
        route: &Route,
    ) {
        let is_read = |queue: &String| {
            let mut receivers = self.places.receivers.iter();
            receivers.any(|receiver| {
                receiver.consumer.queue == *queue && reach::is_source(config, route, receiver)
            })
        };
        for queue in reach::queues(config, route, reach::tag_of(event)).iter().filter(|queue| !is_read(queue))
        {
            let why = "no consumer in this config reads the queue";
            lines.gap(format!("what happened to the message in queue {queue}"), Reason::Undeclared, why);
        }
    }

    /// Reports the neighbours whose config cannot be read.
    fn report_unreadable_configs(self, lines: &mut TraceLines<'_>) {
        for (name, config) in &self.places.neighbours {
            if let Err(failure) = config {
                lines.failure((Handoff::Effect, name), failure);
            }
        }
    }
}

/// Reports a published event that no known consumer receives.
fn report_no_consumer(lines: &mut TraceLines<'_>, config: &Config, event: &Event, route: &Route) {
    let here = (Handoff::Effect, route.destination.as_str());
    if config.routes.needs_subscriber(event) || !reach::queues(config, route, reach::tag_of(event)).is_empty()
    {
        lines.unknown(here, Reason::Undeclared, "no consumer in this config receives the event");
    } else {
        let text = "no queue in this config subscribes to the event, and its route needs no subscriber";
        lines.fact(here, Evidence::Inferred, None, text);
    }
}

/// Returns the turn of an event that waits behind another, and reports a failed lookup.
async fn read_turn(lines: &mut TraceLines<'_>, sender: &Sender, traced: &TracedEvent) -> Option<turns::Turn> {
    if traced.status != "NEW" {
        return None;
    }
    match turns::read(sender, &[traced.event_id.as_str()]).await {
        Ok(mut found) => found.remove(&traced.event_id),
        Err(failure) => {
            lines.gap("whether an earlier event holds this one back", failure.reason, failure.text);
            None
        }
    }
}

/// Reports and returns the position of an event's record, if its broker has positions.
async fn locate(
    lines: &mut TraceLines<'_>,
    config: &Config,
    route: &Route,
    event_id: &str,
    age: Duration,
) -> Option<Position> {
    #[expect(clippy::disallowed_methods, reason = "records are dated by wall clocks, and this only informs")]
    let sent = SystemTime::now().checked_sub(age)?;
    let search = config.destinations.get(&route.destination)?.locate(&route.key, event_id, sent);
    // The search has its own, shorter limit, so that it can say how far it got.
    let (reason, why) = match query_within(2 * lookup::trace_timeout(), search).await.transpose()? {
        Ok(Ok(position @ Position { partition, offset, .. })) => {
            let text =
                format!("the record is in topic {}, partition {partition}, at offset {offset}", route.key);
            lines.fact((Handoff::Broker, route.destination.as_str()), Evidence::Proved, None, text);
            // An attempt without a confirmation is no longer in question.
            lines.withdraw(Reason::NotQueryable);
            return Some(position);
        }
        Ok(Err(why)) => (Reason::NotInTopic, why),
        Err(failure) => (failure.reason, failure.text),
    };
    lines.gap("the record's partition and offset", reason, why);
    None
}

/// Traces an event at one consumer. Also returns the id of the event that pushes it, if there is one.
async fn trace_consumer(
    places: &Places,
    sender: &Sender,
    event: &Event,
    receiver: &Receiver,
    reach: Reach,
    journey: Journey<'_>,
    position: Option<Position>,
) -> (Report, Option<String>) {
    let mut report = Report::default();
    let mut lines = TraceLines::about(places.owner(&receiver.name), journey.event_id, &mut report);
    let (mut message, mut operation) =
        receiver.read(event, outbox_header(&sender.config, &sender.outbox.name));
    if let Some(operation) = operation.as_mut().ok().filter(|_| journey.copies != BrokerCopies::None)
        && let Some(key) = Box::pin(listener::find_own_key(&mut lines, places, sender, event, receiver)).await
    {
        operation.key = key;
    }

    let to = Addressee {
        name: &receiver.name,
        queue: &receiver.consumer.queue,
        reach,
        dead_letters_leave: receiver.consumer.dead_letter.is_some()
            || receiver.consumer.is_external()
            || DeadQueue::of(&receiver.config, &receiver.consumer).is_some(),
        operation: &operation,
    };

    if receiver.consumer.is_external()
        && !receiver.config.keeps_records(receiver.consumer.consumer.name())
        && journey.copies != BrokerCopies::None
    {
        lines.fact((Handoff::Effect, to.name), Evidence::Unknown, None, KEEPS_NO_RECORDS);
        return (report, None);
    }

    // The consumer records events in a table of its own, and writes no markers.
    if let Some(table) = TracedTable::of(places, receiver).filter(|_| journey.copies != BrokerCopies::None) {
        if table.report(&mut lines, sender, event).await {
            let queue_info = look_in_queue(receiver, journey.event_id, position).await;
            judge::whereabouts(&mut lines, to, &queue_info);
        }
        return (report, None);
    }

    let mut answer = receiver.delivery_under_either_id(&message, operation.as_ref().ok()).await;
    if let Ok(found) = &mut answer {
        sender.hide_marker_of_sibling(receiver, found);
    }
    // A conflict that an operator has reprocessed was pushed under an id of its own.
    let conflict = answer.as_ref().ok().and_then(|found| found.conflict.as_ref());
    if conflict.is_some_and(|conflict| conflict.resolution.as_deref() == Some("reprocessed")) {
        message.headers.push((REPROCESSED_HEADER.into(), "1".into()));
    }

    // A marker that is older than the event may belong to an earlier event with the same id.
    if let Ok(found) = &answer
        && judge::state_of(found, operation.as_ref().ok(), journey.event_id) == ConsumerState::Applied
        && marker_age::report_if_older(
            &mut lines,
            to.name,
            &receiver.inbox,
            found.applied_at.as_ref(),
            journey.age,
        )
        .await
    {
        return (report, None);
    }

    // With `push_to`, the marker shows only that the message was stored, so the push decides.
    if let (Ok(found), Ok(operation), Some(id)) = (&answer, &operation, receiver.pushed_id(&message))
        && push::report(&mut lines, places, receiver, journey, (found, operation), &id).await
    {
        return (report, Some(id));
    }

    judge::effect(&mut lines, journey, to, &answer);
    if judge::should_query_queue(journey, to, &answer) {
        Box::pin(listener::report_failure(&mut lines, receiver, to, journey.event_id)).await;
        let queue_info = look_in_queue(receiver, journey.event_id, position).await;
        judge::whereabouts(&mut lines, to, &queue_info);
    }
    (report, None)
}

async fn look_in_queue(receiver: &Receiver, event_id: &str, position: Option<Position>) -> Answer<Lookup> {
    match position {
        Some(position) => receiver.progress(position).await,
        None => receiver.queue(event_id, lookup::trace_timeout()).await,
    }
}

/// Returns the age from which markers may have been purged.
fn markers_kept(config: &Config) -> Duration {
    config.inbox.retention.unwrap_or(config.horizon.total())
}
