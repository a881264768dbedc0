//! Opens the stores, destinations and sources that a config describes. This module contains only wiring.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::sync::Arc;

use anyhow::Context;
use consign::adapters::{AnyDestination, AnySource, EMBEDDED_LEASE};
use consign::clock::ProcessClock;
use consign_broker::embedded;
use consign_broker::rabbitmq::{self, RabbitMqDestination, RabbitMqSource};
use consign_core::finding::Finding;
use consign_core::route::DestinationName;
use consign_store::Outbox;

use crate::destination::rabbitmq::errors;
use crate::{Config, ConsumerConfig, DestinationConfig, EmbeddedConfig, RabbitMqConfig};

mod filter;
pub(crate) mod providers;
mod queues;
pub mod rocketmq;
pub mod running;
mod store;

pub use crate::destination::rabbitmq::connect_options;
pub use filter::AnyFilter;
pub use providers::Providers;
pub use queues::{AnyQueueCounter, QueueNumbers};
pub use store::{
    Reach, Store, inbox_to_look, missing_schema, of_half, open_store, open_store_to, open_to_look,
    outbox_as_relayed, outbox_to_look,
};

/// The clients for all configured destinations.
pub struct Broker {
    destinations: BTreeMap<DestinationName, Arc<AnyDestination>>,
    files: BTreeMap<DestinationName, embedded::Queue>,
    providers: Providers,
    clock: ProcessClock,
}

impl Broker {
    /// Opens queue files and starts connecting to brokers. An unavailable broker is not an error.
    pub async fn open(config: &Config, clock: ProcessClock) -> anyhow::Result<Self> {
        let mut destinations = BTreeMap::new();
        let mut files = BTreeMap::new();
        for (name, destination) in &config.destinations {
            let content_type = config.written.content_type(name.as_str());
            let destination = match destination {
                DestinationConfig::RabbitMq(broker) => {
                    for Finding { subject, text, fix, .. } in errors(name, broker) {
                        tracing::error!(
                            destination = %name, subject, text, fix,
                            "the destination is misconfigured"
                        );
                    }
                    AnyDestination::RabbitMq(Box::new(rabbitmq_destination(
                        name,
                        broker,
                        content_type,
                        clock,
                    )?))
                }
                DestinationConfig::RocketMq(cluster) => {
                    let destination =
                        rocketmq::typed_destination(source_name(name), cluster, content_type, clock).await;
                    let destination = destination.with_context(|| format!("destination {name}"))?;
                    AnyDestination::RocketMq(Box::new(destination))
                }
                DestinationConfig::Http(_) => continue,
                DestinationConfig::Embedded(file) => {
                    let queue = open_file(file).await?;
                    let destination = queue.destination(clock.origin(), source_name(name));
                    files.insert(name.clone(), queue);
                    AnyDestination::Embedded(destination)
                }
            };
            destinations.insert(name.clone(), Arc::new(destination));
        }
        Ok(Self { destinations, files, providers: Providers::open(config).await?, clock })
    }

    /// Returns all brokers and HTTP providers, for use by the relay of `outbox`.
    pub fn destinations_of(&self, outbox: &Outbox) -> BTreeMap<DestinationName, Arc<AnyDestination>> {
        self.destinations.clone().into_iter().chain(self.providers.destinations(outbox, self.clock)).collect()
    }

    pub const fn providers(&self) -> &Providers {
        &self.providers
    }

    /// Returns the brokers by name.
    pub const fn destinations(&self) -> &BTreeMap<DestinationName, Arc<AnyDestination>> {
        &self.destinations
    }

    /// Opens the queue or group that `consumer` reads.
    pub async fn source(&self, config: &Config, consumer: &ConsumerConfig) -> anyhow::Result<AnySource> {
        consumer.require_own()?;
        let place = format!("consumer {:?}", consumer.consumer.name());
        match config.destinations.get(&consumer.source) {
            Some(DestinationConfig::RabbitMq(broker)) => {
                let prefetch = NonZeroU16::new(consumer.prefetch)
                    .with_context(|| format!("{place} has prefetch 0: set it to at least 1"))?;
                let connect = connect_options(&broker.url, &broker.tls)?;
                let options = rabbitmq::SourceOptions { connect, queue: consumer.queue.clone(), prefetch };
                Ok(AnySource::RabbitMq(Box::new(RabbitMqSource::new(options).holding(consumer.held_bytes))))
            }
            Some(DestinationConfig::RocketMq(cluster)) => {
                let source = rocketmq::source(cluster, consumer).await.context(place)?;
                Ok(AnySource::RocketMq(Box::new(source)))
            }
            Some(DestinationConfig::Embedded(_)) => {
                let queue =
                    self.files.get(&consumer.source).context("the consumer's queue file was not opened")?;
                let options = embedded::SourceOptions {
                    queue: consumer.queue.clone(),
                    prefetch: consumer.prefetch,
                    lease: EMBEDDED_LEASE,
                };
                Ok(AnySource::Embedded(Box::new(queue.source(options).holding(consumer.held_bytes))))
            }
            Some(DestinationConfig::Http(_)) | None => {
                anyhow::bail!("{place} reads from unknown destination {:?}", consumer.source)
            }
        }
    }
}

fn source_name(name: &DestinationName) -> String {
    format!("consign/{name}")
}

/// The suggested fix for a queue file that cannot be opened.
pub const QUEUE_FILE: &str = "set path to an existing queue file or a new file, in a directory that exists and is writable by this \
     user";

/// Opens a queue file and declares its queues.
pub async fn open_file(config: &EmbeddedConfig) -> anyhow::Result<embedded::Queue> {
    open_queues(config).await.map_err(|error| anyhow::anyhow!("{error}; {QUEUE_FILE}"))
}

/// Like [`open_file`], but the error does not include the suggested fix.
pub async fn open_queues(config: &EmbeddedConfig) -> Result<embedded::Queue, embedded::QueueError> {
    let queue = embedded::Queue::open(&config.path).await?;
    for declared in &config.queues {
        let topics: Vec<&str> = declared.bindings.iter().map(String::as_str).collect();
        queue.declare(&declared.name, &topics).await?;
    }
    Ok(queue)
}

fn rabbitmq_destination(
    name: &DestinationName,
    config: &RabbitMqConfig,
    content_type: String,
    clock: ProcessClock,
) -> anyhow::Result<RabbitMqDestination> {
    let connect = connect_options(&config.url, &config.tls)?;
    let exchange = config.exchange().map_or(String::new(), |exchange| exchange.name.clone());
    let mut options = rabbitmq::DestinationOptions::new(connect, exchange);
    options.channels = config.channels;
    options.content_type = content_type;
    options.source = source_name(name).into();
    options.message_bytes_max = config.message_bytes_max;
    Ok(RabbitMqDestination::new(options, clock.origin()))
}
