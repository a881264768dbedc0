//! The earlier interface for the depth of queues, kept so that existing programs compile. Use
//! [`Broker::counter`] instead.

use consign::adapters::AnyBroker;
use consign_broker::embedded;
use consign_broker::rabbitmq::QueueCounter;
use consign_core::route::DestinationName;

use super::{Broker, Counter};
use crate::Config;

pub enum AnyQueueCounter {
    RabbitMq(Box<QueueCounter>),
    Embedded(embedded::Queue),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueNumbers {
    pub messages: u64,
    pub consumers: Option<u64>,
}

impl Broker {
    #[doc(hidden)]
    pub fn queue_counter(
        &self,
        _: &Config,
        name: &DestinationName,
    ) -> anyhow::Result<Option<AnyQueueCounter>> {
        Ok(match self.brokers.get(name) {
            Some(AnyBroker::RabbitMq(options) | AnyBroker::LeanRabbitMq(options)) => {
                Some(AnyQueueCounter::RabbitMq(
                    QueueCounter::new(options.connect.clone(), "consign metrics").into(),
                ))
            }
            Some(AnyBroker::Embedded(file)) => Some(AnyQueueCounter::Embedded(file.clone())),
            _ => None,
        })
    }
}

impl AnyQueueCounter {
    pub async fn count(&mut self, queue: &str) -> anyhow::Result<Option<QueueNumbers>> {
        let depth = match self {
            Self::RabbitMq(counter) => Counter::count(&mut **counter, queue).await?,
            Self::Embedded(file) => Counter::count(file, queue).await?,
        };
        Ok(depth.map(|depth| QueueNumbers { messages: depth.messages, consumers: depth.consumers }))
    }
}
