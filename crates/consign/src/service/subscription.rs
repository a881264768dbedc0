//! Assigns queues and event types to the consumers of a service.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use consign_core::ports::{InboxStore, Parking};
use futures_util::FutureExt;
use tokio::task::JoinSet;

use super::StartError;
use super::broker::Open;
use super::running::Ended;
use crate::adapters::AnySource;
use crate::clock::ProcessClock;
use crate::consumer::{ConsumerSettings, SharedQueue, UnhandledPolicy};
use crate::shutdown::Shutdown;

/// The queue, event types and settings of a consumer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Subscription {
    /// The queue to read. Consumers that name the same queue share it by event type.
    pub queue: String,
    /// The event types to handle. If consign declares the queue, it binds these types to it.
    pub event_types: Vec<String>,
    /// Maximum number of unacknowledged deliveries.
    pub prefetch: NonZeroU16,
    /// Concurrency, batching and retry settings.
    pub settings: ConsumerSettings,
}

impl Subscription {
    /// The default of [`prefetch`](Self::prefetch).
    pub const PREFETCH: NonZeroU16 = NonZeroU16::new(200).unwrap();

    /// Limit on unacknowledged payload bytes. No further message is taken once it is reached.
    pub const HELD_BYTES: usize = 64 << 20;

    /// Subscribes to one event type, with the same defaults as the config file.
    pub fn new(queue: impl Into<String>, event_type: impl Into<String>) -> Self {
        Self {
            queue: queue.into(),
            event_types: vec![event_type.into()],
            prefetch: Self::PREFETCH,
            settings: ConsumerSettings::default(),
        }
    }
}

pub(super) type Subscriptions = Vec<(String, Subscription)>;

/// Rejects consumers that would share deduplication records or compete for the same messages.
pub(super) fn check(subscriptions: &Subscriptions) -> Result<(), StartError> {
    for (index, (consumer, one)) in subscriptions.iter().enumerate() {
        for (earlier, other) in &subscriptions[..index] {
            if consumer == earlier {
                return Err(StartError::SameName(consumer.clone()));
            }
            let taken = one.event_types.iter().find(|event_type| other.event_types.contains(event_type));
            if let Some(event_type) = taken.filter(|_| one.queue == other.queue) {
                let (queue, event_type) = (one.queue.clone(), event_type.clone());
                return Err(StartError::SameEvents { queue, event_type });
            }
        }
    }
    Ok(())
}

/// Returns a source for each consumer. For each shared queue, spawns a dispatcher task in `parts`.
pub(super) fn sources<S: InboxStore + Parking + Clone + 'static>(
    subscriptions: &Subscriptions,
    broker: &Open,
    store: &S,
    clock: ProcessClock,
    shutdown: &Shutdown,
    parts: &mut JoinSet<Ended>,
) -> Vec<AnySource> {
    let mut shared: BTreeMap<&str, SharedQueue<AnySource, S>> = BTreeMap::new();
    let mut sources = Vec::new();
    for (consumer, subscription) in subscriptions {
        let Subscription { queue, event_types, prefetch, .. } = subscription;
        let readers = subscriptions.iter().filter(|(_, other)| other.queue == *queue);
        if readers.clone().count() == 1 {
            sources.push(broker.source(queue, *prefetch));
            continue;
        }
        let prefetch =
            readers.map(|(_, reader)| reader.prefetch).reduce(|sum, more| sum.saturating_add(more.get()));
        let prefetch = prefetch.unwrap_or(Subscription::PREFETCH);
        let whole = shared.entry(queue).or_insert_with(|| {
            let policy = UnhandledPolicy {
                name: format!("{}/{queue}", broker.name()),
                patience: UnhandledPolicy::PATIENCE,
            };
            SharedQueue::new(broker.source(queue, prefetch), store.clone(), policy, clock)
        });
        sources.push(AnySource::Shared(whole.part(consumer, event_types, prefetch.get())));
    }
    for queue in shared.into_values() {
        parts.spawn(queue.run(shutdown.clone()).map(|()| Ended::Support));
    }
    sources
}
