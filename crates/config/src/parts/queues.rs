//! How much waits in the queues that consumers read.

use consign_broker::embedded;
use consign_broker::rabbitmq::QueueCounter;
use consign_core::route::DestinationName;

use super::{Broker, connect_options};
use crate::{Config, DestinationConfig};

/// Asks a broker about its queues.
pub enum AnyQueueCounter {
    RabbitMq(Box<QueueCounter>),
    Embedded(embedded::Queue),
}

/// One queue in numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueNumbers {
    /// Messages that wait to be delivered.
    pub messages: u64,
    /// Who reads it; `None` where nobody knows.
    pub consumers: Option<u64>,
}

impl Broker {
    /// Who counts at a destination; `None` for RocketMQ, whose messages stay in their topics.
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
    /// The numbers of a queue; `None` when there is no such queue.
    ///
    /// # Errors
    /// The broker cannot be reached.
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
