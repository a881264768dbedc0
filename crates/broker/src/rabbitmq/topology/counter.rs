//! Polls the message and consumer counts of queues.

use consign_amqp::{ConnectOptions, QueueStatus};

use super::TopologyError;
use super::broker::{Broker, unreachable};

/// Queries the status of queues over its own persistent connection.
pub struct QueueCounter {
    connect: ConnectOptions,
    broker: Option<Broker>,
}

impl QueueCounter {
    /// Creates a counter that connects on first use, with `name` as the connection name.
    pub fn new(connect: ConnectOptions, name: &str) -> Self {
        Self { connect: ConnectOptions { connection_name: Some(name.into()), ..connect }, broker: None }
    }

    /// Returns a queue's status, or `None` if it is missing or inaccessible. Fails if the broker is down.
    pub async fn count(&mut self, queue: &str) -> Result<Option<QueueStatus>, TopologyError> {
        let broker = match &mut self.broker {
            Some(broker) => broker,
            none => none.insert(Broker::open(&self.connect).await.map_err(|error| unreachable(&error))?),
        };
        Ok(broker.queue(queue).await?.ok())
    }
}
