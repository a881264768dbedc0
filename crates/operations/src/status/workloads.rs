//! Sums up the unfinished messages of each consumer, for its row in `consign status` and for the list of problems.
//!
//! They can be in its queue, in the inbox, or in the outbox as pushes. Most counts come from the [`ServiceStatus`]
//! that was already read. A queue's depth is either in a backlog row there, or *listed* in the JSON of its broker
//! adapter. *Open records* are parked messages, and unresolved dead letters and conflicts.

use consign_config::parts::Store;
use consign_config::{Config, ConsumerConfig};
use consign_core::ports::StoreError;
use consign_core::route::DestinationName;
use consign_store::Inbox;
use consign_store::driver::failure::is_missing;
use serde_json::Value;

use super::dead_causes::DeadCauses;
use super::notes::Notes;
use super::{ServiceStatus, groups};
use crate::dead::dead_letter_queues;
use crate::external::{self, DeadQueue, NotReported};
use crate::lookup_errors::is_failed_query;

/// The unfinished messages of one consumer.
#[derive(Debug, Default)]
pub struct Workload {
    pub consumer: String,
    /// The depth of its queue, if it has one and the broker reports it.
    pub(crate) queued: Option<u64>,
    /// Whether anything reads the queue, if the broker shows that.
    pub(crate) is_read: Option<bool>,
    /// Whether `queued` counts only offsets that are taken for transaction markers.
    is_caught_up: bool,
    /// The stored pushes that its handler has not accepted yet.
    pushes: u64,
    /// The parked messages, including those that only wait behind another one.
    pub parked: u64,
    /// `None` for a consumer that the config lacks.
    parked_max: Option<u32>,
    pub(crate) conflicts: u64,
    /// The dead letters in the database.
    pub(crate) dead: u64,
    pub(crate) dead_causes: DeadCauses,
    /// The depth of the broker's own dead-letter queue or topic.
    pub(crate) in_dead_queue: u64,
    /// The depth of each non-empty queue to which its `dead_letter` route leads.
    pub(crate) routed_dead: Vec<(String, u64)>,
}

impl Workload {
    pub fn waiting(&self) -> Option<u64> {
        self.queued.map(|queued| queued + self.pushes)
    }

    /// Returns `parked_max` if more messages than that are parked.
    pub(crate) fn exceeded_parked_max(&self) -> Option<u32> {
        self.parked_max.filter(|limit| self.parked > u64::from(*limit))
    }

    /// Returns `queued` without transaction markers.
    pub(crate) const fn backlog(&self) -> Option<u64> {
        if self.is_caught_up { Some(0) } else { self.queued }
    }

    /// Counts the dead letters in the database and at the broker.
    pub fn dead_letters(&self) -> u64 {
        self.dead + self.in_dead_queue + self.routed_dead.iter().map(|(_, depth)| depth).sum::<u64>()
    }
}

/// Returns the consumers of the config, and then any other name under which the inbox has open records.
pub(super) async fn read(
    config: &Config,
    store: &Store,
    service: &ServiceStatus,
    notes: &mut Notes,
) -> anyhow::Result<Vec<Workload>> {
    let mut all = Vec::new();
    for consumer in &config.consumers {
        let routed_dead = read_routed_dead(config, service, consumer, notes).await;
        all.push(Workload { routed_dead, ..from_counts(config, service, consumer) });
    }
    let inbox = store.inbox(config)?;
    let totals = [service.inbox.conflicts, service.inbox.dead_deliveries, service.inbox.parked_deliveries];
    if config.needs_markers() && totals.iter().any(|total| *total > Some(0)) {
        match add_open_records(&inbox, &mut all).await {
            Err(error) if is_missing(&error) => notes.raise_failed_lookup(error.to_string()),
            added => notes.unless_failed("the open records of each consumer", added),
        }
    }
    Ok(all)
}

fn from_counts(config: &Config, service: &ServiceStatus, consumer: &ConsumerConfig) -> Workload {
    let name = consumer.consumer.name();
    let backlog = service.external.iter().chain(&service.backlogs).find(|row| row.consumer == name);
    let pushes = service.pushes.iter().find(|row| row.consumer == name);
    let listed = find_listed(service, &consumer.source, &consumer.queue);
    let listed_dead =
        DeadQueue::of(config, consumer).and_then(|it| find_listed(service, &consumer.source, it.name));
    let has_leases = listed.is_some_and(|queue| queue["leased"].as_u64() > Some(0));
    Workload {
        consumer: name.into(),
        queued: backlog.and_then(|row| row.waiting).or(listed.and_then(listed_depth)),
        is_read: backlog
            .and_then(|row| row.readers)
            .map(|readers| readers > 0)
            .or(has_leases.then_some(true)),
        is_caught_up: listed.is_some_and(|group| groups::is_caught_up(config, &service.verification, group)),
        pushes: pushes.map_or(0, |row| row.waiting.unwrap_or(0) + row.sending.unwrap_or(0)),
        parked_max: Some(consumer.parked_max),
        dead: pushes.and_then(|row| row.dead).unwrap_or(0),
        in_dead_queue: backlog.and_then(|row| row.dead).or(listed_dead.and_then(listed_depth)).unwrap_or(0),
        ..Workload::default()
    }
}

/// Finds a queue or a consumer group among those that the brokers have listed.
fn find_listed<'s>(service: &'s ServiceStatus, broker: &DestinationName, queue: &str) -> Option<&'s Value> {
    let mut entries = service.queues.iter().chain(&service.groups);
    entries.find(|it| it["destination"] == broker.as_str() && (it["queue"] == queue || it["group"] == queue))
}

fn listed_depth(entry: &Value) -> Option<u64> {
    entry["ready"].as_u64().or(entry["lag"].as_u64())
}

/// Reads [`Workload::routed_dead`], without the queue that `in_dead_queue` already counts.
async fn read_routed_dead(
    config: &Config,
    service: &ServiceStatus,
    consumer: &ConsumerConfig,
    notes: &mut Notes,
) -> Vec<(String, u64)> {
    let Some(route) = &consumer.dead_letter else { return Vec::new() };
    let mut queues = dead_letter_queues(config, consumer);
    queues
        .retain(|queue| DeadQueue::of(config, consumer).is_none_or(|counted| counted.name != queue.as_str()));

    let mut depths = Vec::new();
    for queue in queues {
        let depth = match find_listed(service, &route.destination, &queue) {
            Some(entry) => Ok(listed_depth(entry).unwrap_or(0)),
            None => {
                external::read_depth(config, &route.destination, &queue).await.map(|depth| depth.messages)
            }
        };
        match depth {
            Ok(depth @ 1..) => depths.push((queue, depth)),
            Err(error) if !error.is::<NotReported>() => {
                notes.raise_failed_lookup(format!("{error:#}"));
                if is_failed_query(&error) {
                    notes.attribute_last_failure(route.destination.as_str());
                }
            }
            Ok(0) | Err(_) => {}
        }
    }
    depths
}

async fn add_open_records(inbox: &Inbox, all: &mut Vec<Workload>) -> Result<(), StoreError> {
    for open in inbox.open_deliveries().await? {
        let index = all.iter().position(|it| it.consumer == open.consumer).unwrap_or(all.len());
        if index == all.len() {
            all.push(Workload { consumer: open.consumer, ..Workload::default() });
        }
        match open.kind.as_str() {
            "dead" => all[index].dead += open.deliveries,
            "conflict" => all[index].conflicts += open.deliveries,
            _ => all[index].parked += open.deliveries,
        }
    }
    for workload in all {
        if workload.dead > 0 {
            workload.dead_causes = read_dead_causes(inbox, &workload.consumer).await?;
        }
    }
    Ok(())
}

async fn read_dead_causes(inbox: &Inbox, consumer: &str) -> Result<DeadCauses, StoreError> {
    let filter = DeadCauses::filter(Some(consumer.into()));
    let letters = inbox.dead_deliveries(&filter).await?;
    let mut errors: Vec<String> = letters.into_iter().map(|letter| letter.reason).collect();
    if let Some(outbox) = inbox.pushes() {
        let pushes = outbox.dead_pushes(consumer, &filter).await?;
        errors.extend(pushes.into_iter().filter_map(|event| event.last_error));
    }
    Ok(DeadCauses::of(errors))
}
