//! A RabbitMQ client that sends and reads the messages of a test.

use std::num::NonZeroU16;
use std::time::Duration;

use consign_amqp::{
    ConnectOptions, Connection, ConsumeOptions, FieldTable, FieldValue, Properties, Publication, Verdict,
};
use futures_util::StreamExt;
use tokio::time::Instant;

use super::{Broker, Deployment, WAIT_LIMIT};

/// The time limit for one request to the broker.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// A message that was read from a queue.
#[derive(Clone, Debug)]
pub struct ReceivedMessage {
    pub id: String,
    pub kind: Option<String>,
    pub headers: FieldTable,
    pub body: Vec<u8>,
}

impl ReceivedMessage {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(FieldValue::as_text)
    }
}

/// A test's own connection to RabbitMQ.
pub struct RabbitMqClient(Connection);

impl RabbitMqClient {
    pub async fn open(broker: Broker) -> Self {
        Self(connect(broker).await)
    }

    /// Publishes to one queue and waits for the confirm.
    pub async fn send(&self, queue: &str, id: &str, kind: &str, body: &str) {
        self.send_all(queue, kind, [(id.into(), body.into())]).await;
    }

    /// Publishes an `OrderPaid` message to the queue `points` of a deployment.
    pub async fn send_paid(&self, deployment: &Deployment, id: &str, body: &str) {
        self.send(&deployment.queue_name("points"), id, "OrderPaid", body).await;
    }

    /// Publishes many messages to one queue, in order, and waits for all confirms.
    pub async fn send_all(
        &self,
        queue: &str,
        kind: &str,
        messages: impl IntoIterator<Item = (String, String)>,
    ) {
        const IN_FLIGHT: usize = 256;
        let publisher = self.0.open_publisher().await.unwrap();
        let confirms = futures_util::stream::iter(messages).map(|(id, body)| {
            let publication = Publication {
                exchange: String::new(),
                routing_key: queue.into(),
                properties: Properties {
                    message_id: Some(id),
                    kind: Some(kind.into()),
                    delivery_mode: Some(2),
                    ..Properties::default()
                },
                body: body.into(),
            };
            publisher.publish(publication, Instant::now() + WAIT_LIMIT)
        });
        let mut confirms = confirms.buffered(IN_FLIGHT);
        while let Some(verdict) = confirms.next().await {
            assert!(matches!(verdict, Verdict::Acked { .. }), "{queue}: {verdict:?}");
        }
    }

    /// Returns the number of messages that are waiting in a queue.
    pub async fn count_ready(&self, queue: &str) -> u32 {
        self.0.open_channel().await.unwrap().queue_declare_passive(queue).await.unwrap().messages
    }

    /// Removes and returns the next message of a queue.
    pub async fn take(&self, queue: &str) -> Option<ReceivedMessage> {
        let channel = self.0.open_channel().await.unwrap();
        let delivery = channel.get(queue).await.unwrap()?;
        let properties = delivery.properties.unwrap();
        let taken = ReceivedMessage {
            id: properties.message_id.unwrap_or_default(),
            kind: properties.kind,
            headers: properties.headers,
            body: delivery.body.to_vec(),
        };
        delivery.handle.ack().unwrap();
        Some(taken)
    }

    /// Waits for the next message, removes it and returns its body. Unlike [`Self::take`], this works on a quorum queue
    /// with a single active consumer.
    pub async fn consume_body(&self, queue: &str) -> Vec<u8> {
        let mut consumer = self.0.open_consumer(queue, ConsumeOptions::new(NonZeroU16::MIN)).await.unwrap();
        let next = tokio::time::timeout(WAIT_LIMIT, consumer.next()).await;
        let delivery = next.expect("timed out waiting for a message").unwrap();
        delivery.handle.ack().unwrap();
        delivery.body.to_vec()
    }

    /// Deletes all waiting messages of a queue.
    pub async fn purge(&self, queue: &str) {
        self.0.open_channel().await.unwrap().queue_purge(queue).await.unwrap();
    }

    /// Removes and returns all messages of a queue.
    pub async fn take_all(&self, queue: &str) -> Vec<ReceivedMessage> {
        let mut all = Vec::new();
        while let Some(taken) = self.take(queue).await {
            all.push(taken);
        }
        all
    }

    pub async fn bind(&self, queue: &str, exchange: &str, key: &str) {
        let channel = self.0.open_channel().await.unwrap();
        channel.queue_bind(queue, exchange, key, &FieldTable::new()).await.unwrap();
    }

    pub async fn unbind(&self, queue: &str, exchange: &str, key: &str) {
        let channel = self.0.open_channel().await.unwrap();
        channel.queue_unbind(queue, exchange, key, &FieldTable::new()).await.unwrap();
    }

    pub async fn delete(&self, queues: &[String], exchanges: &[String]) {
        for queue in queues {
            let channel = self.0.open_channel().await.unwrap();
            channel.queue_delete(queue, false, false).await.unwrap();
        }
        for exchange in exchanges {
            let channel = self.0.open_channel().await.unwrap();
            channel.exchange_delete(exchange, false).await.unwrap();
        }
    }

    /// Waits for the first `count` messages of a stream and returns their ids.
    pub async fn stream_ids(&self, queue: &str, count: usize) -> Vec<String> {
        let mut options = ConsumeOptions::new(NonZeroU16::new(100).unwrap());
        options.arguments.insert("x-stream-offset", "first");
        let mut consumer = self.0.open_consumer(queue, options).await.unwrap();
        let mut ids = Vec::new();
        while ids.len() < count {
            let next = tokio::time::timeout(WAIT_LIMIT, consumer.next()).await;
            let delivery = next.expect("timed out waiting for a stream message").unwrap();
            ids.push(delivery.properties.unwrap().message_id.unwrap());
            delivery.handle.ack().unwrap();
        }
        ids
    }
}

/// Connects to the broker, retrying until it accepts the connection.
pub async fn connect(broker: Broker) -> Connection {
    const PAUSE: Duration = Duration::from_millis(100);
    let options: ConnectOptions = broker.url().parse().unwrap();
    let end = Instant::now() + TIMEOUT;
    loop {
        match Connection::open(&options).await {
            Ok(connection) => return connection,
            Err(error) => assert!(Instant::now() < end, "cannot connect to the broker: {error}"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Deletes the exchange `name` and the usual queues of a deployment with that name.
pub(super) async fn delete_topology(broker: Broker, name: &str) {
    let Ok(connection) = Connection::open(&broker.url().parse().unwrap()).await else { return };
    for queue in ["points", "sms", "dead", "audit", "points-dead", "sms-dead", "dead-dead", "audit-dead"] {
        if let Ok(channel) = connection.open_channel().await {
            let _ = channel.queue_delete(&format!("{name}-{queue}"), false, false).await;
        }
    }
    if let Ok(channel) = connection.open_channel().await {
        let _ = channel.exchange_delete(name, false).await;
    }
    connection.close(TIMEOUT).await;
}
