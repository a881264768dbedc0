//! What the consumers of a service read.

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

/// What a consumer reads, and how it runs.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Subscription {
    /// Its queue. Consumers that name one queue share it by their event types.
    pub queue: String,
    /// The event types it takes. They are routed to the queue where consign declares it.
    pub event_types: Vec<String>,
    /// How many deliveries may be unacknowledged.
    pub prefetch: NonZeroU16,
    /// How it runs.
    pub settings: ConsumerSettings,
}

impl Subscription {
    /// The default of [`prefetch`](Self::prefetch).
    pub const PREFETCH: NonZeroU16 = NonZeroU16::new(200).unwrap();

    /// How many bytes of payloads may be unacknowledged before no further message is taken.
    pub const HELD_BYTES: usize = 64 << 20;

    /// Events of one type, with the defaults of the config.
    pub fn new(queue: impl Into<String>, event_type: impl Into<String>) -> Self {
        Self {
            queue: queue.into(),
            event_types: vec![event_type.into()],
            prefetch: Self::PREFETCH,
            settings: ConsumerSettings::default(),
        }
    }
}

/// Subscriptions with the names of their consumers.
pub(super) type Subscriptions = Vec<(String, Subscription)>;

/// Refuses consumers that would take each other's markers or messages.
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

/// The source of each consumer: a queue of its own, or its part of one that several read, by a task in `parts`.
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
            let strays = UnhandledPolicy {
                name: format!("{}/{queue}", broker.name()),
                patience: UnhandledPolicy::PATIENCE,
            };
            SharedQueue::new(broker.source(queue, prefetch), store.clone(), strays, clock)
        });
        sources.push(AnySource::Shared(whole.part(consumer, event_types, prefetch.get())));
    }
    for queue in shared.into_values() {
        parts.spawn(queue.run(shutdown.clone()).map(|()| Ended::Beside));
    }
    sources
}
