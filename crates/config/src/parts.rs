//! Opens the stores, destinations and sources that a config describes. This module contains only wiring.
//!
//! [`Store`] has the databases. [`Broker`] has the clients of all destinations, including HTTP providers. Commands
//! open the two from a [`Config`], and [`service`] describes a service on them.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context;
use consign::adapters::{AnyBroker, AnyDestination, Reader};
use consign::clock::ProcessClock;
use consign_broker::admin::DepthCounter;
use consign_core::route::DestinationName;
use consign_store::Outbox;

use crate::{At, Config, ConsumerConfig};

mod filter;
mod providers;
pub mod service;
pub mod store;

pub use crate::broker::rabbitmq::connect_options;
pub use crate::broker::rocketmq::connect as rocketmq;
pub use filter::AnyFilter;
pub use providers::Providers;
pub use store::{
    Reach, Store, inbox_to_look, missing_schema, of_half, open_store, open_store_to, open_to_look,
    outbox_as_relayed, outbox_to_look,
};

/// The clients for all configured destinations.
pub struct Broker {
    /// The publishers that this process has started.
    destinations: BTreeMap<DestinationName, Arc<AnyDestination>>,
    /// The settings of every broker, from which consumers open their queues.
    brokers: BTreeMap<DestinationName, AnyBroker>,
    providers: Providers,
    clock: ProcessClock,
}

impl Broker {
    /// Opens queue files and starts connecting to brokers. An unavailable broker is not an error.
    pub async fn open(config: &Config, clock: ProcessClock) -> anyhow::Result<Self> {
        Self::open_publishing_to(config, clock, &|_| true).await
    }

    /// Like [`Self::open`], but starts a publisher only where consumers send dead letters, because their account
    /// may not be allowed to publish.
    pub async fn open_for_consumers(config: &Config, clock: ProcessClock) -> anyhow::Result<Self> {
        let gets_dead_letters = |name: &DestinationName| {
            config
                .consumers
                .iter()
                .filter_map(|it| it.dead_letter.as_ref())
                .any(|route| route.destination == *name)
        };
        Self::open_publishing_to(config, clock, &gets_dead_letters).await
    }

    async fn open_publishing_to(
        config: &Config,
        clock: ProcessClock,
        publishes_to: &(dyn Fn(&DestinationName) -> bool + Sync),
    ) -> anyhow::Result<Self> {
        let mut destinations = BTreeMap::new();
        let mut brokers = BTreeMap::new();
        for (name, destination) in &config.destinations {
            let Some(broker) = destination.open(At { config, name }).await? else { continue };
            if publishes_to(name) {
                let started = broker.destination(&At { config, name }.sender(), clock).await;
                let started = started.with_context(|| format!("destination {name}"))?;
                destinations.insert(name.clone(), Arc::new(started));
            }
            brokers.insert(name.clone(), broker);
        }
        Ok(Self { destinations, brokers, providers: Providers::open(config).await?, clock })
    }

    /// Returns all brokers and HTTP providers, for use by the relay of `outbox`.
    pub fn destinations_of(&self, outbox: &Outbox) -> BTreeMap<DestinationName, Arc<AnyDestination>> {
        self.destinations.clone().into_iter().chain(self.providers.destinations(outbox, self.clock)).collect()
    }

    /// Returns the clients for the HTTP destinations.
    pub const fn providers(&self) -> &Providers {
        &self.providers
    }

    /// Describes the queue that `consumer` reads. Fails for an external consumer.
    fn reader(&self, consumer: &ConsumerConfig) -> anyhow::Result<Reader> {
        consumer.require_own()?;
        let broker = self.brokers.get(&consumer.source).context("the consumer's source is not a broker")?;
        Ok(Reader {
            broker: broker.clone(),
            broker_name: consumer.source.to_string(),
            consumer: consumer.consumer.name().into(),
            queue: consumer.queue.clone(),
            event_types: Some(consumer.events.clone()).filter(|events| !events.is_empty()),
            prefetch: consumer.prefetch.try_into()?,
            held_bytes: consumer.held_bytes,
            format: consumer.consumer.format().clone(),
            order: consumer.order.clone(),
            reads_alone: consumer.reads_alone,
        })
    }

    /// Returns a counter for the destination, or `None` if it does not report the depth of queues.
    pub fn counter(
        &self,
        config: &Config,
        name: &DestinationName,
    ) -> anyhow::Result<Option<Box<dyn DepthCounter>>> {
        let both = config.destinations.get(name).zip(self.brokers.get(name));
        both.map_or(Ok(None), |(destination, opened)| destination.counter(opened))
    }
}
