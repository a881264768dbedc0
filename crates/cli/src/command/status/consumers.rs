//! The part of `consign status` about consumers in the user's own service: their pushes, and their queues.
//!
//! A *push* is a message that a consumer with `push_to` has stored in the outbox, for the relay to deliver over HTTP.
//! The status shows it under its consumer, not as an event. An *external* consumer reads its queue itself.

use consign_config::parts::Store;
use consign_config::{Config, ConsumerConfig};
use consign_core::ports::StoreError;
use consign_operations::external::{self, DeadQueue};
use consign_operations::internal::is_failed_query;
use consign_operations::push;
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::{Notes, print_rows};

/// Each status, with its key for the outbox and its key for a consumer's pushes.
const STATUSES: [(&str, &str, &str); 5] = [
    ("NEW", "new", "waiting"),
    ("SENDING", "sending", "sending"),
    ("SENT", "sent", "applied"),
    ("DEAD", "dead", "dead"),
    ("DISCARDED", "discarded", "discarded"),
];

/// Adds the keys `consumers`, `pushes` and `external`.
pub async fn complete(
    document: &mut Value,
    notes: &mut Notes,
    config: &Config,
    store: &Store,
) -> anyhow::Result<()> {
    let consumers = config.consumers.iter().map(|ConsumerConfig { consumer, queue, .. }| {
        json!({ "consumer": consumer.name(), "queue": queue, "handling": consumer.handling().to_string() })
    });
    document["consumers"] = consumers.collect();
    document["pushes"] = move_pushes(document, config, store, notes).await?.into();
    let external = config.consumers.iter().filter(|consumer| consumer.is_external());
    let (rows, errors): (Vec<_>, Vec<_>) =
        join_all(external.map(|it| read_queues(config, it))).await.into_iter().unzip();
    document["external"] = rows.into();
    for error in errors.into_iter().flatten() {
        notes.has_failure |= is_failed_query(&error);
        notes.push(format!("{error:#}"));
    }
    Ok(())
}

pub fn print(document: &Value) -> anyhow::Result<()> {
    print_rows(&["consumer", "waiting", "sending", "applied", "dead", "discarded"], &document["pushes"])?;
    print_rows(&["consumer", "queue", "waiting", "dead_letter_queue", "dead"], &document["external"])
}

/// Takes the pushes out of the outbox's counts, and returns their counts by consumer.
async fn move_pushes(
    document: &mut Value,
    config: &Config,
    store: &Store,
    notes: &mut Notes,
) -> anyhow::Result<Vec<Value>> {
    let Some(outbox) = config.push_outbox() else { return Ok(Vec::new()) };
    let mut rows: Vec<Value> =
        config.push_consumers().map(|it| json!({ "consumer": it.consumer.name() })).collect();
    for (status, outbox_key, key) in STATUSES {
        let counts = match push::count(config, &store.outbox(outbox)?, status).await {
            Err(StoreError::Contended(_)) => {
                let subject = format!("outbox {:?} counts pushes as {outbox_key}", outbox.name);
                notes.timed_out(&subject, &["their number"]);
                None
            }
            counts => Some(counts?),
        };
        for (row, consumer) in rows.iter_mut().zip(config.push_consumers()) {
            row[key] = counts.as_ref().map(|counts| counts.pushes[consumer.consumer.name()]).into();
        }
        let Some(counts) = counts else { continue };
        let mut outboxes = document["outbox"].as_array_mut().into_iter().flatten();
        if let Some(own) = outboxes.find(|row| row["name"] == outbox.name.as_str()) {
            own[outbox_key] = counts.events.into();
        }
        // A dead push counts as a dead letter of its consumer.
        if let ("DEAD", Some(deliveries)) = (status, document["inbox"]["dead_deliveries"].as_u64()) {
            document["inbox"]["dead_deliveries"] = (deliveries + counts.pushes.values().sum::<u64>()).into();
        }
    }
    Ok(rows)
}

/// Returns the depths of an external consumer's queues, and an error for each that cannot be read.
async fn read_queues(config: &Config, consumer: &ConsumerConfig) -> (Value, Vec<anyhow::Error>) {
    let name = consumer.consumer.name();
    let dead_queue = DeadQueue::of(config, consumer);
    let (waiting, dead) = tokio::join!(external::depth(config, consumer, &consumer.queue), async {
        Some(dead_queue?.depth().await)
    });
    let mut errors = Vec::new();
    let mut noted = |depth: anyhow::Result<u64>| {
        depth.map_err(|error| errors.push(error.context(format!("consumer {name:?}")))).ok()
    };
    let row = json!({
        "consumer": name, "queue": consumer.queue, "waiting": noted(waiting),
        "dead_letter_queue": dead_queue.map(|queue| queue.name), "dead": dead.and_then(noted),
    });
    (row, errors)
}
