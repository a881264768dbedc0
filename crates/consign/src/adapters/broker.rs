//! Opens destinations and sources. The command line and [`Consign`](crate::Consign) both use this code.

use std::fmt::Display;
use std::num::NonZeroU16;

use consign_broker::custom::CustomBroker;
#[cfg(feature = "embedded")]
use consign_broker::embedded;
#[cfg(feature = "kafka")]
use consign_broker::kafka::{self, KafkaDestination, KafkaSource};
#[cfg(feature = "rabbitmq")]
use consign_broker::rabbitmq::{self, RabbitMqDestination, RabbitMqSource};
#[cfg(feature = "rocketmq")]
use consign_broker::rocketmq::{self, RocketMqDestination, RocketMqSource};

use super::{AnyDestination, AnySource};
use crate::clock::ProcessClock;

/// The settings for publishing to any broker and consuming from it. The server need not be reachable.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum AnyBroker {
    /// An exchange. Sources connect with the same options.
    #[cfg(feature = "rabbitmq")]
    RabbitMq(Box<rabbitmq::DestinationOptions>),
    /// A producer, the consumer groups, and the client that checks a group's members before a source joins.
    #[cfg(feature = "rocketmq")]
    RocketMq(Box<rocketmq::DestinationOptions>, Vec<rocketmq::SourceOptions>, Option<Box<rocketmq::Admin>>),
    /// A producer and the consumer groups.
    #[cfg(feature = "kafka")]
    Kafka(Box<kafka::DestinationOptions>, Vec<kafka::SourceOptions>),
    /// An open queue file.
    #[cfg(feature = "embedded")]
    Embedded(embedded::Queue),
    /// Any other broker.
    Custom(CustomBroker),
}

/// Why a broker cannot be used with the given settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct OpenError(String);

impl OpenError {
    pub(crate) fn new(reason: impl Display) -> Self {
        Self(reason.to_string())
    }
}

impl AnyBroker {
    /// Starts a destination, which connects in the background. `sender` is the source of each message.
    pub async fn destination(&self, sender: &str, clock: ProcessClock) -> Result<AnyDestination, OpenError> {
        let source = std::sync::Arc::<str>::from(sender);
        let origin = clock.origin();

        Ok(match self {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq(options) => {
                let options = rabbitmq::DestinationOptions { source, ..*options.clone() };
                AnyDestination::RabbitMq(Box::new(RabbitMqDestination::new(options, origin)))
            }
            #[cfg(feature = "rocketmq")]
            Self::RocketMq(options, ..) => {
                let starting = RocketMqDestination::start(
                    rocketmq::DestinationOptions { source, ..*options.clone() },
                    origin,
                );
                AnyDestination::RocketMq(Box::new(starting.await.map_err(OpenError::new)?))
            }
            #[cfg(feature = "kafka")]
            Self::Kafka(options, _) => {
                let mut options = *options.clone();
                options.source = source;
                AnyDestination::Kafka(Box::new(
                    KafkaDestination::new(options, origin).map_err(OpenError::new)?,
                ))
            }
            #[cfg(feature = "embedded")]
            Self::Embedded(file) => AnyDestination::Embedded(file.destination(origin, source)),
            Self::Custom(broker) => {
                let opening = broker.connector().open_destination(sender, origin);
                AnyDestination::Custom(opening.await.map_err(OpenError::new)?)
            }
        })
    }

    /// Starts reading a queue or consumer group, with limits on the unacknowledged deliveries and their bytes.
    pub async fn source(
        &self,
        queue: &str,
        prefetch: NonZeroU16,
        held_bytes: usize,
    ) -> Result<AnySource, OpenError> {
        Ok(match self {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq(options) => {
                let options = rabbitmq::SourceOptions {
                    connect: options.connect.clone(),
                    queue: queue.into(),
                    prefetch,
                    is_single_active: options.topology.is_single_active(queue, &options.connect).await,
                };
                AnySource::RabbitMq(Box::new(RabbitMqSource::new(options).holding(held_bytes)))
            }
            #[cfg(feature = "rocketmq")]
            Self::RocketMq(_, groups, admin) => {
                // A receive request can limit only the number of messages.
                let _ = held_bytes;
                let group = groups.iter().find(|options| options.group == queue);
                let group = group.ok_or_else(|| OpenError(format!("group {queue:?} is not configured")))?;
                let joining = RocketMqSource::join(
                    rocketmq::SourceOptions { prefetch, ..group.clone() },
                    admin.as_deref(),
                );
                AnySource::RocketMq(Box::new(joining.await.map_err(OpenError::new)?))
            }
            #[cfg(feature = "kafka")]
            Self::Kafka(_, groups) => {
                let group = groups.iter().find(|options| options.group == queue).cloned();
                let mut group =
                    group.ok_or_else(|| OpenError(format!("group {queue:?} is not configured")))?;
                group.prefetch = prefetch;
                group.held_bytes = held_bytes;
                AnySource::Kafka(KafkaSource::new(group).map_err(OpenError::new)?)
            }
            #[cfg(feature = "embedded")]
            Self::Embedded(file) => {
                let queue = queue.into();
                let prefetch = prefetch.get();
                let lease = super::EMBEDDED_LEASE;
                let options = embedded::SourceOptions { queue, prefetch, lease };
                AnySource::Embedded(Box::new(file.source(options).holding(held_bytes)))
            }
            Self::Custom(broker) => {
                let opening = broker.connector().open_source(queue, prefetch, held_bytes);
                AnySource::Custom(opening.await.map_err(OpenError::new)?)
            }
        })
    }
}
