//! Assigns queues and event types to the consumers of a service.

use std::num::NonZeroU16;

use super::StartError;
use crate::adapters::{AnyBroker, OpenError, Reader};
use crate::consumer::ConsumerSettings;

/// The queue, event types and settings of a consumer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Subscription {
    /// The queue or consumer group to read. Consumers that name the same queue share it by event type.
    pub queue: String,
    /// The event types to handle. If consign declares the queue, it binds these types to it. Consumers that
    /// share a queue must list exact types, without the wildcards `*` and `#`.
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

/// Each consumer's name, with its subscription.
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
                let queue = one.queue.clone();
                let event_type = event_type.clone();
                return Err(StartError::SameEvents { queue, event_type });
            }
        }
    }
    Ok(())
}

/// Fails for a wildcard on a shared queue, which dispatches messages and adopts parked ones by their exact type.
pub(super) fn check_wildcards(subscriptions: &Subscriptions) -> Result<(), StartError> {
    for (consumer, Subscription { queue, event_types, .. }) in subscriptions {
        if is_shared(subscriptions, queue)
            && let Some(pattern) = event_types.iter().find(|event_type| has_wildcard(event_type))
        {
            return Err(StartError::Broker(OpenError::new(format_args!(
                "consumer {consumer:?} cannot subscribe to {pattern:?}, because it shares queue {queue:?}: list \
                 exact event types without wildcards, or give it its own queue"
            ))));
        }
    }
    Ok(())
}

fn is_shared(subscriptions: &Subscriptions, queue: &str) -> bool {
    subscriptions.iter().filter(|(_, subscription)| subscription.queue == queue).count() > 1
}

/// Returns whether any broker reads `event_type` as a pattern: a wildcard is its last character or a whole word.
fn has_wildcard(event_type: &str) -> bool {
    event_type.ends_with(['*', '#']) || event_type.split('.').any(|word| matches!(word, "*" | "#"))
}

/// Describes the consumers for [`consume`](crate::adapters::consume). Consumers of one queue share it.
pub(super) fn readers(
    subscriptions: &Subscriptions,
    broker_name: &str,
    broker: &AnyBroker,
    keeps_order: bool,
) -> Vec<Reader> {
    let reader =
        |(consumer, Subscription { queue, event_types, prefetch, .. }): &(String, Subscription)| Reader {
            broker: broker.clone(),
            broker_name: broker_name.into(),
            consumer: consumer.clone(),
            queue: queue.clone(),
            event_types: is_shared(subscriptions, queue).then(|| event_types.clone()),
            prefetch: *prefetch,
            held_bytes: Subscription::HELD_BYTES,
            format: consign_core::declared::MessageFormat::default(),
            order: consign_core::consumer::ConsumerOrder::default(),
            reads_alone: keeps_order,
        };
    subscriptions.iter().map(reader).collect()
}
