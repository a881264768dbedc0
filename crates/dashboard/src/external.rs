//! Exports what a broker shows of the consumers with `external = true`, whose deliveries consign cannot count.
//!
//! Such a consumer runs in another service. This file polls whether its queue exists, its committed offsets, and
//! the depth of its dead-letter topic on RocketMQ. It uses two clients, which not every broker has: an *inspector*
//! reads a consumer group's offsets, and a *counter* reads a queue's depth.
//!
//! A consumer of our own on Kafka skips the records of other types without a delivery, so its offsets are polled too.

use std::sync::Arc;
use std::time::Duration;

use consign::metrics::Registry;
use consign::metrics::catalog::{
    CONSUMER_EXTERNAL, DEAD_QUEUE_MESSAGES, QUEUE_CAUGHT_UP, QUEUE_MESSAGES, QUEUE_MISSING, QUEUE_OFFSET,
};
use consign_broker::admin::total_lag;
use consign_config::parts::Broker;
use consign_config::{Config, ConsumerConfig};
use consign_operations::dead_topic::DeadTopic;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::{Dashboard, lock, real};

/// Longer than the sampler's delay, because RocketMQ needs three requests for each queue of a topic.
const POLL_DELAY: Duration = Duration::from_secs(15);

/// Sets `CONSUMER_EXTERNAL` for each external consumer. Alerts treat these consumers differently, so the gauge must
/// be set before a scrape can show their backlog or their lost events.
pub(crate) fn mark_consumers(config: &Config, registry: &Registry) {
    for consumer in config.consumers.iter().filter(|it| it.is_external()) {
        registry.gauge(CONSUMER_EXTERNAL, &[("consumer", consumer.consumer.name())]).set(Some(1.0));
    }
}

/// Spawns one polling task for each broker with such consumers. It never affects readiness.
pub fn poll_external_queues(
    broker: &Broker,
    dashboard: &Arc<Dashboard>,
    tasks: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    let config = &dashboard.config;
    for (name, destination) in &config.destinations {
        let is_kafka = destination.kind() == "kafka";
        let skips_records =
            |it: &ConsumerConfig| is_kafka && dashboard.watches_inbox && !it.events.is_empty();
        let consumers = config
            .consumers
            .iter()
            .filter(|it| it.source == *name && (it.is_external() || skips_records(it)));
        let consumers: Vec<_> = consumers.map(|it| (it.clone(), DeadTopic::of(config, it))).collect();
        if consumers.is_empty() {
            continue;
        }
        let Some(inspector) = destination.create_inspector()? else { continue };
        let mut counter = broker.counter(config, name)?;
        let dashboard = Arc::clone(dashboard);
        tasks.spawn(async move {
            loop {
                for (consumer, dead_topic) in &consumers {
                    let set = |metric, value: Option<u64>| {
                        let labels = [("consumer", consumer.consumer.name())];
                        dashboard.registry.gauge(metric, &labels).set(value.map(real));
                    };
                    let offsets = inspector.read_offsets(&consumer.queue).await;
                    // The sum over all partitions grows whenever the consumer commits, so it shows progress.
                    let partitions = offsets.iter().flatten().flatten();
                    let committed = partitions.map(|it| if it.is_committed { it.next } else { 0 });
                    set(QUEUE_OFFSET, committed.reduce(u64::saturating_add));
                    if !consumer.is_external() {
                        continue;
                    }

                    // A broker with offsets shows a missing queue by having none for it. Other brokers are asked
                    // for the queue's depth. After a failed lookup, the gauge is unknown.
                    let is_missing = match (&offsets, &mut counter) {
                        (Ok(Some(offsets)), _) => Some(offsets.is_empty()),
                        (Ok(None), Some(counter)) => {
                            counter.read_depth(&consumer.queue).await.ok().map(|depth| depth.is_none())
                        }
                        (Ok(None), None) | (Err(_), _) => None,
                    };
                    set(QUEUE_MISSING, is_missing.map(u64::from));

                    let offsets = offsets.ok().flatten().unwrap_or_default();
                    if is_kafka {
                        let lags = offsets.iter().map(|it| (it.end.saturating_sub(it.next), it.is_committed));
                        let reports = lock(&dashboard.verification);
                        let report = reports.iter().find(|it| it.consumer == consumer.consumer.name());
                        let report = report.filter(|_| !offsets.is_empty());
                        set(QUEUE_CAUGHT_UP, report.map(|report| report.is_caught_up(lags).into()));
                    }
                    // The sampler exports the depths of a broker that has a counter.
                    if counter.is_none() {
                        set(QUEUE_MESSAGES, total_lag(&offsets));
                    }
                    if let Some(topic) = dead_topic {
                        set(DEAD_QUEUE_MESSAGES, topic.depth().await.ok());
                    }
                }
                sleep(POLL_DELAY).await;
            }
        });
    }
    Ok(())
}
