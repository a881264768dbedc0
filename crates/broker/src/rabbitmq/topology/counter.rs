//! Polls the message and consumer counts of queues.

use consign_amqp::{ConnectOptions, QueueStatus};

use super::broker::{
    BrokerAnswer, BrokerRefusal, DeclarationMatch, TopologyClient, compare_refusal, unreachable,
};
use super::{ACCESS_REFUSED, RESOURCE_LOCKED};
use crate::admin::QueueRefusal;

/// Queries the status of queues over its own persistent connection.
pub struct QueueCounter {
    connect: ConnectOptions,
    broker: Option<TopologyClient>,
}

impl QueueCounter {
    /// Creates a counter that connects on first use, with `name` as the connection name.
    pub fn new(connect: ConnectOptions, name: &str) -> Self {
        Self { connect: ConnectOptions { connection_name: Some(name.into()), ..connect }, broker: None }
    }

    /// Returns a queue's status, or `None` if it is missing. Fails if it is inaccessible, or the broker is down.
    pub(crate) async fn read_status(&mut self, queue: &str) -> anyhow::Result<Option<QueueStatus>> {
        Ok(interpret(self.request_status(queue).await?)?)
    }

    async fn request_status(&mut self, queue: &str) -> BrokerAnswer<QueueStatus> {
        let broker = match &mut self.broker {
            Some(broker) => broker,
            none => {
                none.insert(TopologyClient::open(&self.connect).await.map_err(|error| unreachable(&error))?)
            }
        };
        broker.queue(queue).await
    }
}

/// Since RabbitMQ 4.2.6, a passive declaration needs a permission on the queue (rabbitmq/rabbitmq-server#16272).
fn interpret(answer: Result<QueueStatus, BrokerRefusal>) -> Result<Option<QueueStatus>, QueueRefusal> {
    match answer {
        Ok(status) => Ok(Some(status)),
        Err(refusal) if compare_refusal(Err(refusal.clone())) == DeclarationMatch::Missing => Ok(None),
        Err((ACCESS_REFUSED, text)) => {
            Err(QueueRefusal::Denied(format!("{text}; grant access with rabbitmqctl set_permissions")))
        }
        // The queue is exclusive to another connection.
        Err((RESOURCE_LOCKED, text)) => Err(QueueRefusal::Denied(text)),
        Err((_, text)) => Err(QueueRefusal::Failed(text)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denied_or_unavailable_queue_is_not_counted_as_missing() {
        let answer = |code, text: &str| interpret(Err((code, text.to_owned())));
        let denied = "ACCESS_REFUSED - access to queue 'q' in vhost '/' refused for user 'relay'";
        let down =
            "NOT_FOUND - home node 'rabbit@b' of durable queue 'q' in vhost '/' is down or inaccessible";

        assert!(matches!(answer(404, "NOT_FOUND - no queue 'q' in vhost '/'"), Ok(None)));
        assert!(matches!(answer(403, denied), Err(QueueRefusal::Denied(text)) if text.contains(denied)));
        assert!(matches!(answer(404, down), Err(QueueRefusal::Failed(text)) if text == down));
    }
}
