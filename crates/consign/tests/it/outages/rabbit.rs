//! A new quorum queue on a real RabbitMQ server, behind a proxy that can break connections.

use std::num::NonZeroU16;

use consign_amqp::{
    Channel, ConnectOptions, Connection, FieldTable, Properties, Publication, QueueDeclaration, Verdict,
};
use consign_broker::rabbitmq::{RabbitMqSource, SourceOptions};
use consign_conformance::proxy::Proxy;
use consign_testkit::random::unique;
use consign_testkit::servers::{environment, proxied};
use tokio::time::Instant;

use crate::world::PATIENCE;

pub struct Rabbit {
    connect: ConnectOptions,
    pub queue: String,
    pub proxy: Proxy,
    connection: Connection,
    /// A channel that bypasses the proxy.
    side: Channel,
}

impl Rabbit {
    /// Declares a queue that drops a message after it was returned more than `limit` times.
    pub async fn new(variable: &str, limit: i64) -> Self {
        let url = environment(variable);
        let connect = ConnectOptions { connection_timeout: PATIENCE, ..url.parse().unwrap() };
        let (proxy, _) = proxied(&url).await;
        let connection = Connection::open(&connect).await.unwrap();
        let side = connection.open_channel().await.unwrap();
        let queue = unique("queue");
        let arguments = FieldTable::new()
            .with("x-queue-type", "quorum")
            .with("x-delivery-limit", limit)
            .with("x-expires", 600_000);
        side.queue_declare(&queue, &QueueDeclaration::durable(arguments)).await.unwrap();
        Self { connect, queue, proxy, connection, side }
    }

    pub async fn publish(&self, payload: &str) {
        let publication = Publication {
            exchange: String::new(),
            routing_key: self.queue.clone(),
            properties: Properties {
                message_id: Some(uuid::Uuid::new_v4().to_string()),
                delivery_mode: Some(2),
                ..Properties::default()
            },
            body: payload.to_owned().into(),
        };
        let publisher = self.connection.open_publisher().await.unwrap();
        let verdict = publisher.publish(publication, Instant::now() + PATIENCE).await;
        assert!(matches!(verdict, Verdict::Acked { .. }), "{verdict:?}");
    }

    pub fn source(&self) -> RabbitMqSource {
        let address = self.proxy.address();
        let connect =
            ConnectOptions { host: address.ip().to_string(), port: address.port(), ..self.connect.clone() };
        let prefetch = NonZeroU16::new(10).unwrap();
        RabbitMqSource::new(SourceOptions {
            connect,
            queue: self.queue.clone(),
            prefetch,
            is_single_active: false,
        })
    }

    /// Returns the number of messages that are waiting for a consumer.
    pub async fn ready(&self) -> u32 {
        self.side.queue_declare_passive(&self.queue).await.unwrap().messages
    }
}
