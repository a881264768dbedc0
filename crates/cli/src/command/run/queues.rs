//! Connects each consumer to its own queue, or to its share of a queue with several event types.

use std::collections::BTreeMap;

use consign::adapters::AnySource;
use consign::clock::ProcessClock;
use consign::consumer::{SharedQueue, UnhandledPolicy};
use consign::shutdown::Shutdown;
use consign_store::Inbox;
use tokio::task::JoinSet;

use consign_config::parts::{Broker, running};
use consign_config::{Config, ConsumerConfig, unhandled_name};

/// Opens every consumer's source. Consumers that filter by event type share one reader task in `sharing`.
pub async fn open<'a>(
    config: &'a Config,
    broker: &Broker,
    store: &Inbox,
    clock: ProcessClock,
    shutdown: &Shutdown,
    sharing: &mut JoinSet<()>,
) -> anyhow::Result<Vec<(&'a ConsumerConfig, AnySource)>> {
    let mut sources = Vec::new();
    let mut shared: BTreeMap<_, Vec<&ConsumerConfig>> = BTreeMap::new();
    for consumer in config.own_consumers() {
        if consumer.events.is_empty() {
            sources.push((consumer, broker.source(config, consumer).await?));
        } else {
            shared.entry((&consumer.source, &consumer.queue)).or_default().push(consumer);
        }
    }
    for ((source, queue), consumers) in shared {
        let prefetch = consumers.iter().fold(0_u16, |sum, consumer| sum.saturating_add(consumer.prefetch));
        let whole = ConsumerConfig { prefetch, ..consumers[0].clone() };
        let policy =
            UnhandledPolicy { name: unhandled_name(source, queue), patience: config.inbox.stray_patience };
        let mut queue = SharedQueue::new(broker.source(config, &whole).await?, store.clone(), policy, clock);
        for consumer in consumers {
            let part = queue.part(consumer.consumer.name(), &consumer.events, prefetch);
            sources.push((consumer, AnySource::Shared(part)));
        }
        sharing.spawn(running::shared(queue, shutdown.clone()));
    }
    Ok(sources)
}
