//! Opens the broker that a service publishes to and consumes from.

use std::num::NonZeroU16;
#[cfg(feature = "embedded")]
use std::path::PathBuf;

#[cfg(feature = "embedded")]
use consign_broker::embedded;
#[cfg(feature = "rabbitmq")]
use consign_broker::rabbitmq::{
    self, ConnectOptions, DestinationOptions, Exchange, ExchangeKind, Queue, QueueKind, RabbitMqDestination,
    RabbitMqSource, Topology, TopologyError, UriError,
};

use super::StartError;
use super::subscription::{Subscription, Subscriptions};
use crate::adapters::{AnyDestination, AnySource};
use crate::clock::ProcessClock;
#[cfg(feature = "rabbitmq")]
use crate::opening::patiently;
use crate::shutdown::Shutdown;

pub(super) enum Broker {
    /// Connection options and the name of the topic exchange.
    #[cfg(feature = "rabbitmq")]
    RabbitMq(Result<Box<ConnectOptions>, UriError>, String),
    #[cfg(feature = "embedded")]
    Embedded(PathBuf),
}

/// A validated broker configuration. The server need not be reachable yet.
pub(super) enum Open {
    #[cfg(feature = "rabbitmq")]
    RabbitMq(Box<ConnectOptions>, String),
    #[cfg(feature = "embedded")]
    Embedded(embedded::Queue),
}

impl Broker {
    /// Opens the broker. An embedded broker always gets the queues of `subscriptions`. RabbitMQ gets them
    /// only if `declared` is set, and is then waited for. Returns `None` if `stop` is requested first.
    pub(super) async fn open(
        self,
        subscriptions: &Subscriptions,
        declared: bool,
        stop: Shutdown,
    ) -> Result<Option<Open>, StartError> {
        match self {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq(connect, exchange) => {
                let connect = connect.map_err(StartError::BrokerUrl)?;
                if declared {
                    let topology = topology(&exchange, subscriptions);
                    let is_away = |error: &TopologyError| matches!(error, TopologyError::Unavailable(_));
                    let declaring = patiently("broker", stop, is_away, || topology.apply(&connect));
                    if declaring.await.map_err(StartError::Topology)?.is_none() {
                        return Ok(None);
                    }
                }
                Ok(Some(Open::RabbitMq(connect, exchange)))
            }
            #[cfg(feature = "embedded")]
            Self::Embedded(path) => {
                let _ = (declared, stop);
                let file = embedded::Queue::open(path).await?;
                for (_, subscription) in subscriptions {
                    let topics: Vec<&str> = subscription.event_types.iter().map(String::as_str).collect();
                    file.declare(&subscription.queue, &topics).await?;
                }
                Ok(Some(Open::Embedded(file)))
            }
        }
    }
}

impl Open {
    pub(super) const fn name(&self) -> &'static str {
        match self {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq(..) => "rabbitmq",
            #[cfg(feature = "embedded")]
            Self::Embedded(_) => "embedded",
        }
    }

    /// Creates the relay's destination. `source` identifies the sender in each message.
    pub(super) fn destination(&self, source: &str, clock: ProcessClock) -> AnyDestination {
        match self {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq(connect, exchange) => {
                let mut options = DestinationOptions::new((**connect).clone(), exchange);
                options.source = source.into();
                AnyDestination::RabbitMq(Box::new(RabbitMqDestination::new(options, clock.origin())))
            }
            #[cfg(feature = "embedded")]
            Self::Embedded(file) => AnyDestination::Embedded(file.destination(clock.origin(), source)),
        }
    }

    pub(super) fn source(&self, queue: &str, prefetch: NonZeroU16) -> AnySource {
        match self {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq(connect, _) => {
                let (connect, queue, prefetch) = ((**connect).clone(), queue.to_owned(), prefetch);
                let options = rabbitmq::SourceOptions { connect, queue, prefetch };
                AnySource::RabbitMq(Box::new(RabbitMqSource::new(options).holding(Subscription::HELD_BYTES)))
            }
            #[cfg(feature = "embedded")]
            Self::Embedded(file) => {
                let (queue, prefetch) = (queue.to_owned(), prefetch.get());
                let options =
                    embedded::SourceOptions { queue, prefetch, lease: crate::adapters::EMBEDDED_LEASE };
                AnySource::Embedded(Box::new(file.source(options).holding(Subscription::HELD_BYTES)))
            }
        }
    }
}

/// Returns a topic exchange and one quorum queue per consumer, bound to the consumer's event types.
#[cfg(feature = "rabbitmq")]
fn topology(exchange: &str, subscriptions: &Subscriptions) -> Topology {
    let queues = subscriptions.iter().map(|(_, subscription)| {
        let queue = Queue::durable(&subscription.queue, QueueKind::Quorum);
        subscription.event_types.iter().fold(queue, |queue, event_type| queue.bound_to(exchange, event_type))
    });
    Topology { exchanges: vec![Exchange::durable(exchange, ExchangeKind::Topic)], queues: queues.collect() }
}
