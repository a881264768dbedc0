//! Reads the depth of the queues that consumers read.

use consign_broker::embedded;
use consign_broker::rabbitmq::QueueCounter;
use consign_core::route::DestinationName;

use super::{Broker, connect_options};
use crate::{Config, DestinationConfig};

/// A client that queries a broker for queue statistics.
pub enum AnyQueueCounter {
    RabbitMq(Box<QueueCounter>),
    Embedded(embedded::Queue),
}

/// Statistics for one queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueNumbers {
    /// Number of messages waiting for delivery.
    pub messages: u64,
    /// Number of consumers, if the broker reports it.
    pub consumers: Option<u64>,
}

impl Broker {
    /// Returns a counter for the destination. Returns `None` for HTTP, and for RocketMQ, whose topics keep
    /// consumed messages.
    pub fn queue_counter(
        &self,
        config: &Config,
        name: &DestinationName,
    ) -> anyhow::Result<Option<AnyQueueCounter>> {
        Ok(match config.destinations.get(name) {
            Some(DestinationConfig::RabbitMq(broker)) => {
                let counter =
                    QueueCounter::new(connect_options(&broker.url, &broker.tls)?, "consign metrics");
                Some(AnyQueueCounter::RabbitMq(Box::new(counter)))
            }
            Some(DestinationConfig::Embedded(_)) => {
                self.files.get(name).cloned().map(AnyQueueCounter::Embedded)
            }
            Some(DestinationConfig::RocketMq(_) | DestinationConfig::Http(_)) | None => None,
        })
    }
}

impl AnyQueueCounter {
    /// Returns the queue's statistics, or `None` if the queue does not exist.
    pub async fn count(&mut self, queue: &str) -> anyhow::Result<Option<QueueNumbers>> {
        Ok(match self {
            Self::RabbitMq(counter) => counter.count(queue).await?.map(|status| QueueNumbers {
                messages: status.messages.into(),
                consumers: Some(status.consumers.into()),
            }),
            Self::Embedded(file) => {
                let counts = file.counts().await?.into_iter().find(|counts| counts.queue == queue);
                counts.map(|counts| QueueNumbers { messages: counts.ready, consumers: None })
            }
        })
    }
}
