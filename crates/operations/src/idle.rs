//! Finds the unfinished work and the new dead letters of a config, for `consign run --until-idle`.
//!
//! A *place* is anything that can hold an event or message: an outbox, a queue or the inbox. A place that cannot be
//! read is reported too, so that an outage never looks like the end of the work.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::anyhow;
use consign_config::parts::Store;
use consign_config::parts::store::for_each_outbox;
use consign_config::{Config, ConsumerConfig, OutboxConfig, unhandled_name};
use consign_core::finding::counted;
use consign_core::verification::Progress;
use consign_store::Outbox;
use consign_store::outbox::queries::status::find_unreadable_rows;
use consign_store::outbox::source::state::count_due_rows;
use consign_store::status::{Due, WaitingEvent, WaitingEvents};

use crate::external::dead_queues;
use crate::lookup_errors::of_half;
use crate::reach;
use crate::reconcile::continuous::queue::QueueReader;
use crate::stuck::POSTPONED_MAX;

/// At most this many rows of each kind are read from a table.
const SAMPLED_MAX: u32 = 1_000;

pub struct IdleCheck {
    config: Arc<Config>,
    store: Store,
    outboxes: Outboxes,
    /// One reader for each consumer of the config.
    queues: Vec<QueueReader>,
    /// A place that could not be read at the start has no entry, so all its dead letters count as new.
    dead_at_start: DeadCounts,
    ignores_other_services: bool,
}

/// The outboxes by their names. They are kept, so that each reads its table's layout only once.
struct Outboxes(BTreeMap<String, Result<Outbox, String>>);

impl Outboxes {
    fn open(config: &Config, store: &Store) -> Self {
        let open =
            |it: &OutboxConfig| (it.name.clone(), store.outbox(it).map_err(|error| format!("{error:#}")));
        Self(config.outboxes.iter().map(open).collect())
    }

    fn get(&self, outbox: &OutboxConfig) -> anyhow::Result<&Outbox> {
        self.0[&outbox.name].as_ref().map_err(|error| anyhow!(error.clone()))
    }
}

/// The number of unresolved records by their owner and kind, such as `consumer "points"` and `conflict`.
type DeadCounts = BTreeMap<(String, &'static str), u64>;

impl IdleCheck {
    /// Counts the existing dead letters. Call it before any relay or consumer starts.
    pub async fn start(config: Arc<Config>, store: Store) -> Self {
        let queues = config.consumers.iter().map(|_| QueueReader::default()).collect();
        let outboxes = Outboxes::open(&config, &store);
        let mut check = Self {
            config,
            store,
            outboxes,
            queues,
            dead_at_start: DeadCounts::new(),
            ignores_other_services: false,
        };
        check.dead_at_start = check.count_dead_letters(&mut Vec::new()).await;
        check
    }

    /// Leaves out the queues of the external consumers that keep no records in this database.
    #[must_use]
    pub fn ignoring_other_services(self) -> Self {
        Self { ignores_other_services: true, ..self }
    }

    /// Describes everything that is due, in flight, queued or parked, and every place that cannot be read.
    ///
    /// The places are read in the order in which an event passes them, so an event that moves on is not missed. A push
    /// or a follow-up event returns to the outbox, where only the next call finds it.
    pub async fn find_unfinished_work(&mut self) -> Vec<String> {
        let Self { config, store, outboxes, queues, ignores_other_services, .. } = self;
        let mut reasons = Vec::new();
        for (outbox, found) in for_each_outbox(&config.outboxes, |it| read_outbox(config, outboxes, it)).await
        {
            let found = of_half(config.produces(), found).unwrap_or_else(|error| vec![unreadable(&error)]);
            reasons.extend(found.iter().map(|reason| format!("outbox {:?}: {reason}", outbox.name)));
        }
        for (consumer, reader) in config.consumers.iter().zip(queues) {
            if *ignores_other_services && consumer.is_other_service() {
                continue;
            }
            let reason = read_queue(reader, config, consumer).await;
            reasons.extend(reason.map(|reason| format!("consumer {:?}: {reason}", consumer.consumer.name())));
        }
        let parked = read_parked(config, store).await;
        reasons.extend(parked.unwrap_or_else(|error| vec![format!("inbox: {}", unreadable(&error))]));
        reasons
    }

    /// Describes the dead letters and conflicts that did not exist at the start, and every place that cannot be read.
    /// `dead_lettered` has this process's own count for each consumer, which includes messages sent to a route.
    pub async fn find_new_dead_letters(&self, dead_lettered: &BTreeMap<String, u64>) -> Vec<String> {
        let mut reasons = Vec::new();
        let mut new = self.count_dead_letters(&mut reasons).await;
        for (place, count) in &mut new {
            *count = count.saturating_sub(self.dead_at_start.get(place).copied().unwrap_or_default());
        }
        for (consumer, own) in dead_lettered {
            let count = new.entry((format!("consumer {consumer:?}"), "dead letter")).or_default();
            *count = (*count).max(*own);
        }
        for ((owner, kind), count) in new.into_iter().filter(|(_, count)| *count > 0) {
            reasons.push(format!("{owner}: {}", counted(count, &format!("new {kind}"))));
        }
        reasons
    }

    async fn count_dead_letters(&self, errors: &mut Vec<String>) -> DeadCounts {
        let Self { config, store, outboxes, .. } = self;
        let mut counts = DeadCounts::new();
        let mut record = |owner: String, kind, count: anyhow::Result<u64>| match count {
            Ok(count) => _ = counts.insert((owner, kind), count),
            Err(error) => errors.push(format!("{owner}: {}", unreadable(&error))),
        };
        let dead_rows = |outbox| async move { anyhow::Ok(outboxes.get(outbox)?.unsent().await?.dead) };
        for (outbox, count) in for_each_outbox(&config.outboxes, dead_rows).await {
            record(format!("outbox {:?}", outbox.name), "dead letter", of_half(config.produces(), count));
        }
        for queue in dead_queues(config) {
            if self.ignores_other_services && queue.consumer.is_other_service() {
                continue;
            }
            record(format!("queue {:?}", queue.name), "dead letter", queue.depth().await);
        }
        if config.has_inbox() {
            match async { anyhow::Ok(store.inbox(config)?.open_deliveries().await?) }.await {
                Ok(all) => {
                    for open in all.iter().filter(|it| it.kind != "parked" && is_own(config, &it.consumer)) {
                        let kind = if open.kind == "conflict" { "conflict" } else { "dead letter" };
                        record(format!("consumer {:?}", open.consumer), kind, Ok(open.deliveries));
                    }
                }
                Err(error) => errors.push(format!("inbox: {}", unreadable(&error))),
            }
        }
        counts
    }
}

fn unreadable(error: &anyhow::Error) -> String {
    format!("cannot be read: {error:#}")
}

/// Returns whether a consumer name in the inbox belongs to this config. That includes the name under which the
/// unhandled messages of one of its queues are stored.
fn is_own(config: &Config, consumer: &str) -> bool {
    config
        .own_consumers()
        .any(|it| it.consumer.name() == consumer || unhandled_name(&it.source, &it.queue) == consumer)
}

/// Formats a count from a sample.
fn sampled(count: u64, noun: &str) -> String {
    let bound = if count >= u64::from(SAMPLED_MAX) { "at least " } else { "" };
    format!("{bound}{}", counted(count, noun))
}

async fn read_outbox(
    config: &Config,
    outboxes: &Outboxes,
    of_outbox: &OutboxConfig,
) -> anyhow::Result<Vec<String>> {
    let outbox = outboxes.get(of_outbox)?;
    let mut reasons = Vec::new();
    if let Some(source) = &of_outbox.source
        && let rows @ 1.. = count_due_rows(&outbox.intake(source.clone()), SAMPLED_MAX).await?
    {
        reasons.push(format!("{} in {}", sampled(rows, "unsent row"), source.table.as_str()));
    }

    let mut waiting = outbox.waiting(SAMPLED_MAX).await?;
    let sampled = waiting.events.len();
    waiting.events.retain(|event| {
        let destination = reach::destination(config, &event.event_type, event.destination.as_deref());
        destination.ok().is_none_or(|name| config.routes.selection(&name).takes(&event.event_type))
    });
    if waiting.truncated && waiting.events.len() < sampled {
        reasons.push("the events of other workers' types may hide those of this one".into());
    } else {
        reasons.extend(describe_unsent(&waiting));
    }
    if reasons.is_empty() {
        reasons.extend(find_unreadable_rows(outbox).await?.into_iter().map(|rows| rows.finding.text));
    }
    Ok(reasons)
}

/// Describes the unsent events that count as unfinished work. An event that its producer has scheduled for later
/// does not count, but one that a relay has postponed does. If the row does not show which it is, the event counts
/// when it is due within [`POSTPONED_MAX`].
fn describe_unsent(WaitingEvents { events, truncated, .. }: &WaitingEvents) -> Option<String> {
    let may_be_postponed = |event: &WaitingEvent| matches!(event.due, Due::In(wait) if wait <= POSTPONED_MAX);
    let is_unfinished = |event: &&WaitingEvent| {
        matches!(event.due, Due::Since(_))
            || event.claimed
            || event.tried
            || event.last_error.is_some()
            || event.postponed.unwrap_or_else(|| may_be_postponed(event))
    };
    let unfinished: Vec<_> = events.iter().filter(is_unfinished).collect();
    let Some(example) = unfinished.iter().min_by_key(|event| event.last_error.is_none()) else {
        // The sample has only scheduled events. If it is truncated, a postponed retry may still be among the other
        // rows.
        return (*truncated && events.iter().all(may_be_postponed)).then(|| {
            format!("at least {SAMPLED_MAX} events are scheduled for the next hour, and may hide a postponed retry")
        });
    };
    let error = example.last_error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
    Some(format!(
        "{}, such as {:?}{error}",
        sampled(unfinished.len() as u64, "unsent event"),
        example.event_id
    ))
}

/// Returns `None` if the queue is known to be empty, and otherwise the reason to keep running.
async fn read_queue(reader: &mut QueueReader, config: &Config, consumer: &ConsumerConfig) -> Option<String> {
    let is_empty = match reader.read_queue(config, consumer).await {
        Ok(Progress::Offsets { partitions, .. }) => match count_lost_partitions(config, consumer).await {
            Ok(0) => partitions.values().all(|it| it.next >= it.end),
            Ok(lost) => {
                return Some(format!("unread records were deleted from {}", counted(lost, "partition")));
            }
            Err(error) => return Some(unreadable(&error)),
        },
        Ok(Progress::Queue { is_empty, .. }) => is_empty,
        Ok(Progress::Accepted) => true,
        Ok(Progress::Unknown) => false,
        Err(error) => return Some(error.to_string()),
    };
    (!is_empty).then(|| format!("messages wait in {:?}", consumer.queue))
}

/// Counts the partitions in which the broker has deleted unread records. They show no lag, and would look finished.
async fn count_lost_partitions(config: &Config, consumer: &ConsumerConfig) -> anyhow::Result<u64> {
    let inspector = config.destinations[&consumer.source].create_inspector()?;
    let Some(mut counter) = inspector.and_then(|it| it.create_counter()) else { return Ok(0) };
    let partitions = counter.read_depth(&consumer.queue).await?.and_then(|depth| depth.partitions);
    Ok(partitions.map_or(0, |[_, lost]| lost))
}

async fn read_parked(config: &Config, store: &Store) -> anyhow::Result<Vec<String>> {
    if !config.has_inbox() {
        return Ok(Vec::new());
    }
    let messages = store.inbox(config)?.parked_messages(SAMPLED_MAX).await?;
    let by_consumer = messages.chunk_by(|one, next| one.consumer == next.consumer);
    let reasons = by_consumer.filter(|parked| is_own(config, &parked[0].consumer)).map(|parked| {
        let count = sampled(parked.len() as u64, "parked message");
        format!("consumer {:?}: {count}: {}", parked[0].consumer, parked[0].detail)
    });
    Ok(reasons.collect())
}
