//! Derives the broker's settings and topology from a service's subscriptions.
//!
//! The builder stores its broker as an unchecked [`ChosenBroker`], so that its methods cannot fail.
//! `Consign::start` then calls [`ChosenBroker::open`]. The *topology* is the exchange or topic, and each
//! consumer's queue or group.

use consign_broker::custom::{Connector, CustomBroker};
#[cfg(feature = "embedded")]
use consign_broker::embedded;
#[cfg(feature = "kafka")]
use consign_broker::kafka::{DestinationOptions, KafkaError};
#[cfg(feature = "rabbitmq")]
use consign_broker::rabbitmq::{self, Exchange, ExchangeKind, Queue, QueueKind, Topology, TopologyError};
use consign_core::ports::Destination;
use consign_core::relay::RelaySettings;

use super::assembly::Receiver;
use super::subscription::Subscriptions;
use super::{Consign, StartError};
use crate::adapters::AnyBroker;
use crate::dialect::Supported;
use crate::shutdown::Shutdown;

#[cfg(feature = "kafka")]
mod kafka;
#[cfg(feature = "rocketmq")]
mod rocketmq;

/// The broker that the builder was given.
pub(super) enum ChosenBroker {
    #[cfg(feature = "rabbitmq")]
    RabbitMq {
        url: String,
        exchange: String,
    },
    #[cfg(feature = "rocketmq")]
    RocketMq {
        url: String,
        name_servers: Option<String>,
        topic: String,
    },
    #[cfg(feature = "kafka")]
    Kafka {
        options: Result<Box<DestinationOptions>, KafkaError>,
        topic: String,
    },
    #[cfg(feature = "embedded")]
    Embedded(std::path::PathBuf),
    Custom(CustomBroker),
}

impl<DB: Supported> Consign<DB> {
    /// Publishes to a destination of your own instead of a broker, with the event type as the route key. A
    /// publish that has not returned by its deadline is dropped and retried. Such a service cannot have
    /// consumers; for those, use [`custom_broker`](Self::custom_broker).
    pub fn custom_destination(self, destination: impl Destination + 'static) -> Self {
        Self { broker: Some(ChosenBroker::Custom(CustomBroker::from_destination(destination))), ..self }
    }

    /// Uses a broker of your own, with the event type as the route key. Create its queues yourself, because
    /// [`declare_queues`](Self::declare_queues) has no effect on it.
    pub fn custom_broker(self, connector: impl Connector) -> Self {
        Self { broker: Some(ChosenBroker::Custom(CustomBroker::new(connector))), ..self }
    }
}

/// What a service needs from its broker.
#[allow(dead_code, reason = "a build with one broker may not read every field")]
pub(super) struct BrokerNeeds<'a> {
    pub subscriptions: &'a Subscriptions,
    /// Whether to create the topology on a server, and to wait for the server.
    pub declares: bool,
    /// False in competing mode, which gives up the order.
    pub keeps_order: bool,
    pub relay: &'a RelaySettings,
    pub stop: Shutdown,
}

impl ChosenBroker {
    /// Returns the name of the relay's only destination, and the template of its route key.
    pub(super) fn route(&self) -> (&'static str, &str) {
        match self {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq { .. } => ("rabbitmq", "{event_type}"),
            #[cfg(feature = "rocketmq")]
            Self::RocketMq { topic, .. } => ("rocketmq", topic),
            #[cfg(feature = "kafka")]
            Self::Kafka { topic, .. } => ("kafka", topic),
            #[cfg(feature = "embedded")]
            Self::Embedded(_) => ("embedded", "{event_type}"),
            Self::Custom(_) => ("custom", "{event_type}"),
        }
    }

    /// Returns what the broker needs to keep the order of events.
    pub(super) const fn receiver(&self) -> Receiver {
        match self {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq { .. } => Receiver::SequentialBroker,
            // The topic is FIFO only if ordered mode is stated, and the proxy spreads any other topic's messages.
            #[cfg(feature = "rocketmq")]
            Self::RocketMq { .. } => Receiver::Unordered,
            #[cfg(feature = "kafka")]
            Self::Kafka { .. } => Receiver::SequentialBroker,
            #[cfg(feature = "embedded")]
            Self::Embedded(_) => Receiver::SequentialBroker,
            // `Destination` does not promise to keep the order of concurrent publishes.
            Self::Custom(_) => Receiver::FifoBroker,
        }
    }

    /// Validates the settings and declares the topology. An embedded broker always gets its queues.
    pub(super) async fn open(&self, needs: BrokerNeeds<'_>) -> Result<AnyBroker, StartError> {
        match self {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq { url, exchange } => {
                let connect = url.parse().map_err(StartError::BrokerUrl)?;
                let mut options = rabbitmq::DestinationOptions::new(connect, exchange);
                if needs.declares {
                    options.topology = topology(exchange, needs.subscriptions, needs.keeps_order);
                    let is_unavailable =
                        |error: &TopologyError| matches!(error, TopologyError::Unavailable(_));
                    let declaring =
                        crate::opening::retry_while_unavailable("broker", needs.stop, is_unavailable, || {
                            options.topology.apply(&options.connect)
                        });
                    declaring.await.map_err(StartError::Topology)?;
                }
                Ok(AnyBroker::RabbitMq(Box::new(options)))
            }
            #[cfg(feature = "rocketmq")]
            Self::RocketMq { url, name_servers, topic } => {
                Ok(rocketmq::open(url, name_servers.as_deref(), topic, needs).await?)
            }
            #[cfg(feature = "kafka")]
            Self::Kafka { options, topic } => Ok(kafka::open(options.clone(), topic, needs)
                .await
                .map_err(crate::adapters::OpenError::new)?),
            #[cfg(feature = "embedded")]
            Self::Embedded(path) => {
                let file = embedded::Queue::open(path).await?;
                for (_, subscription) in needs.subscriptions {
                    let topics: Vec<&str> = subscription.event_types.iter().map(String::as_str).collect();
                    file.declare(&subscription.queue, &topics).await?;
                }
                Ok(AnyBroker::Embedded(file))
            }
            Self::Custom(broker) => Ok(AnyBroker::Custom(broker.clone())),
        }
    }
}

/// Returns a topic exchange and one quorum queue per consumer, bound to the consumer's event types.
#[cfg(feature = "rabbitmq")]
fn topology(exchange: &str, subscriptions: &Subscriptions, keeps_order: bool) -> Topology {
    let queues = subscriptions.iter().map(|(_, subscription)| {
        let queue = Queue {
            default_single_active: Some(keeps_order),
            ..Queue::durable(&subscription.queue, QueueKind::Quorum)
        };
        subscription.event_types.iter().fold(queue, |queue, event_type| queue.bound_to(exchange, event_type))
    });
    Topology { exchanges: vec![Exchange::durable(exchange, ExchangeKind::Topic)], queues: queues.collect() }
        .with_default_dead_queues()
}
