//! The part of a status about each consumer: its pushes, and its queues.
//!
//! A *push* is a message that a consumer with `push_to` has stored in the outbox, for the relay to deliver over HTTP.
//! The status shows it under its consumer, not as an event. An *external* consumer reads its queue itself.

use consign_config::parts::Store;
use consign_config::{Config, ConsumerConfig, DestinationConfig, Reads};
use consign_core::ports::StoreError;
use consign_store::outbox::queries::status::Totals;
use futures_util::future::join_all;
use serde::Serialize;
use serde_json::Value;

use super::notes::Notes;
use super::outboxes::{OutboxCounts, OutboxesStatus, subject};
use crate::dead_topic::DeadTopic;
use crate::external::{self, DeadQueue, MissingQueue};
use crate::lookup_errors::is_failed_query;
use crate::push;

#[derive(Debug, Serialize)]
pub struct ConsumerRow {
    pub consumer: String,
    pub queue: String,
    pub handling: String,
}

/// The pushes of one consumer. A count is `None` if its query timed out.
#[derive(Debug, Default, Serialize)]
pub struct PushRow {
    pub consumer: String,
    pub waiting: Option<u64>,
    pub sending: Option<u64>,
    pub applied: Option<u64>,
    pub dead: Option<u64>,
    pub discarded: Option<u64>,
}

/// The depths of a consumer's queue and of its dead-letter queue. A depth is `None` if it cannot be read.
#[derive(Debug, Serialize)]
pub struct BacklogRow {
    pub consumer: String,
    pub queue: String,
    pub waiting: Option<u64>,
    /// The number of connected consumers, if the broker reports it.
    #[serde(skip)]
    pub readers: Option<u64>,
    pub dead_letter_queue: Option<String>,
    pub dead: Option<u64>,
    /// Those of the two queues that the broker does not know.
    #[serde(skip)]
    pub missing_queues: Vec<String>,
}

/// Selects one count of a row.
type CountSelector<Row> = fn(&mut Row) -> &mut Option<u64>;

/// Each status, with its count for the outbox and its count for a consumer's pushes.
const STATUSES: [(&str, CountSelector<OutboxCounts>, CountSelector<PushRow>); 5] = [
    ("NEW", |outbox| &mut outbox.new, |pushes| &mut pushes.waiting),
    ("SENDING", |outbox| &mut outbox.sending, |pushes| &mut pushes.sending),
    ("SENT", |outbox| &mut outbox.sent, |pushes| &mut pushes.applied),
    ("DEAD", |outbox| &mut outbox.dead, |pushes| &mut pushes.dead),
    ("DISCARDED", |outbox| &mut outbox.discarded, |pushes| &mut pushes.discarded),
];

pub(super) fn list(config: &Config) -> Vec<ConsumerRow> {
    let rows = config.consumers.iter().map(|ConsumerConfig { consumer, queue, .. }| ConsumerRow {
        consumer: consumer.name().into(),
        queue: queue.clone(),
        handling: consumer.handling().to_string(),
    });
    rows.collect()
}

/// Takes the pushes out of the outbox's counts, and returns their counts by consumer.
pub(super) async fn separate_pushes(
    config: &Config,
    store: &Store,
    outboxes: &mut OutboxesStatus,
    totals: Totals,
    notes: &mut Notes,
) -> anyhow::Result<Vec<PushRow>> {
    let Some(outbox) = config.push_outbox() else { return Ok(Vec::new()) };
    let names = config.push_consumers().map(|it| it.consumer.name().to_owned());
    let mut rows: Vec<PushRow> = names.map(|consumer| PushRow { consumer, ..PushRow::default() }).collect();
    let mut own_notes = Notes::default();
    for (status, event_count, push_count) in STATUSES {
        let name = status.to_lowercase();
        if totals == Totals::Skip && Totals::includes(&name) {
            continue;
        }
        let found = match push::count(config, &store.outbox(outbox)?, status).await {
            Err(StoreError::Contended(_)) => {
                own_notes.counts_timed_out(&format!("{} and its pushes", subject(outbox)), &[name.as_str()]);
                None
            }
            found => Some(found?),
        };

        for row in &mut rows {
            *push_count(row) = found.as_ref().and_then(|found| found.pushes.get(&row.consumer).copied());
        }
        let own = outboxes.rows.iter_mut().find(|row| row.name == outbox.name);
        if let Some(counts) = own.and_then(|row| row.counts.as_mut()) {
            // The earlier count includes the pushes, so it cannot stay after a timeout.
            *event_count(counts) = found.map(|found| found.events);
        }
    }
    notes.append_for_outbox(&outbox.name, own_notes);
    Ok(rows)
}

/// Returns the backlogs of the external consumers, and then those of the other consumers whose broker has no entry in
/// `listed_queues`.
pub(super) async fn read_backlogs(
    config: &Config,
    listed_queues: &[Value],
    notes: &mut Notes,
) -> (Vec<BacklogRow>, Vec<BacklogRow>) {
    let selected = config.consumers.iter().filter(|it| {
        let is_listed = listed_queues.iter().any(|queue| queue["destination"] == it.source.as_str());
        it.is_external()
            || !is_listed && config.destinations.get(&it.source).is_some_and(reports_queue_depths)
    });
    let readings = selected.map(|consumer| async move { (consumer, read_backlog(config, consumer).await) });

    let mut external = Vec::new();
    let mut own = Vec::new();
    for (consumer, (mut row, errors)) in join_all(readings).await {
        for error in errors {
            let text = format!("consumer {:?}: {error:#}", row.consumer);
            notes.warn(text.clone());
            // `fail_without_note` makes the command exit with an error, while `raise_failed_lookup` affects only
            // the verdict. The state of consign's own consumers is in the database, so it does not require the
            // broker.
            if consumer.is_external() && is_failed_query(&error) {
                notes.fail_without_note(text);
            } else if let Some(queue) = error.downcast_ref::<MissingQueue>() {
                row.missing_queues.push(queue.name.clone());
            } else if !error.is::<external::NotReported>() {
                notes.raise_failed_lookup(text);
            }
            if is_failed_query(&error) {
                notes.attribute_last_failure(consumer.source.as_str());
            }
        }
        let rows = if consumer.is_external() { &mut external } else { &mut own };
        rows.push(row);
    }
    (external, own)
}

fn reports_queue_depths(broker: &DestinationConfig) -> bool {
    broker.reads() == Reads::Queues
        && matches!(broker.create_inspector(), Ok(Some(inspector)) if inspector.create_counter().is_some())
}

/// Returns the depths of a consumer's queues, and an error for each that cannot be read.
async fn read_backlog(config: &Config, consumer: &ConsumerConfig) -> (BacklogRow, Vec<anyhow::Error>) {
    let dead_queue = DeadQueue::of(config, consumer);
    let dead_topic = DeadTopic::of(config, consumer);
    let (waiting, dead) =
        tokio::join!(external::read_depth(config, &consumer.source, &consumer.queue), async {
            match &dead_topic {
                Some(topic) => Some(topic.depth().await),
                None => Some(dead_queue?.depth().await),
            }
        });
    let mut errors = Vec::new();
    let mut noted = |depth: anyhow::Result<u64>| depth.map_err(|error| errors.push(error)).ok();
    let row = BacklogRow {
        consumer: consumer.consumer.name().into(),
        queue: consumer.queue.clone(),
        readers: waiting.as_ref().ok().and_then(|depth| depth.consumers),
        waiting: noted(waiting.map(|depth| depth.messages)),
        dead_letter_queue: dead_queue.map(|queue| queue.name.into()).or(dead_topic.map(|topic| topic.name)),
        dead: dead.and_then(noted),
        missing_queues: Vec::new(),
    };
    (row, errors)
}
