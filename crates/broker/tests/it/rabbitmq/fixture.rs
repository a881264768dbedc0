//! A new exchange and queue on a real RabbitMQ server, behind a proxy that can break connections.

use std::num::NonZeroU16;
use std::time::Duration;

use consign_amqp::{
    Channel, ConnectOptions, Connection, ExchangeDeclaration, FieldTable, Properties, Publication, Publisher,
    QueueDeclaration, Verdict,
};
use consign_broker::rabbitmq::{
    DestinationOptions, Queue, RabbitMqDestination, RabbitMqSource, SourceOptions, Topology,
};
use consign_conformance::proxy::Proxy;
use consign_core::event::Event;
use consign_core::finding::{Finding, Severity};
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode};
pub use consign_testkit::random::unique;
use consign_testkit::servers::{environment, parsed, proxied, rabbitmq_variables};
use tokio::time::Instant;

pub use crate::events::accepting;
use crate::events::{PATIENCE, PUBLISH_WAIT, event, publish, within};

/// The broker deletes a test's queue after it has been unused for this long.
const EXPIRES_MILLISECONDS: i64 = 600_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Server {
    V3,
    V4,
    /// Version 4.3, which changed how returned messages are handled.
    V43,
}

impl Server {
    /// Returns the versions that this run has. It always has [`Server::V4`].
    pub fn all() -> impl Iterator<Item = Self> {
        [Self::V3, Self::V4, Self::V43]
            .into_iter()
            .filter(|server| rabbitmq_variables().contains(&server.variable()))
    }

    pub fn before_4_3() -> impl Iterator<Item = Self> {
        Self::all().filter(|&server| server != Self::V43)
    }

    fn variable(self) -> &'static str {
        match self {
            Self::V3 => "CONSIGN_TEST_RABBITMQ_URL",
            Self::V4 => "CONSIGN_TEST_RABBITMQ4_URL",
            Self::V43 => "CONSIGN_TEST_RABBITMQ43_URL",
        }
    }

    /// Returns options that connect directly to the server.
    pub fn connect(self) -> ConnectOptions {
        // Long timeouts keep a slow server from dropping a connection. Tests cut connections explicitly.
        let long = Duration::from_secs(30);
        ConnectOptions { heartbeat: long, connection_timeout: long, ..parsed(self.variable()) }
    }

    pub async fn open(self) -> Connection {
        Connection::open(&self.connect()).await.unwrap_or_else(|error| panic!("{self:?}: {error}"))
    }

    pub async fn channel(self) -> Channel {
        self.open().await.open_channel().await.unwrap()
    }

    pub async fn publisher(self) -> Publisher {
        self.open().await.open_publisher().await.unwrap()
    }
}

pub struct Fixture {
    pub server: Server,
    pub exchange: String,
    pub queue: String,
    pub proxy: Proxy,
    pub origin: Instant,
    /// A channel that bypasses the proxy.
    pub side: Channel,
}

impl Fixture {
    /// Declares a direct exchange and a queue of type `kind`, bound with the routing key `bound`.
    pub async fn new(server: Server, kind: &str) -> Self {
        Self::with(server, FieldTable::new().with("x-queue-type", kind)).await
    }

    pub async fn with(server: Server, mut arguments: FieldTable) -> Self {
        let (proxy, _) = proxied(&environment(server.variable())).await;
        let side = server.channel().await;
        let exchange = unique("exchange");
        let queue = unique("queue");
        if arguments.get("x-queue-type").and_then(|kind| kind.as_text()) == Some("stream") {
            arguments.insert("x-max-age", "10m");
        } else {
            arguments.insert("x-expires", EXPIRES_MILLISECONDS);
        }
        declare_exchange(&side, &exchange, "direct").await;
        side.queue_declare(&queue, &QueueDeclaration::durable(arguments)).await.unwrap();
        let fixture = Self { server, exchange, queue, proxy, origin: Instant::now(), side };
        fixture.bind("bound").await;
        fixture
    }

    /// Returns options that connect through the proxy.
    pub fn connect(&self) -> ConnectOptions {
        let address = self.proxy.address();
        ConnectOptions { host: address.ip().to_string(), port: address.port(), ..self.server.connect() }
    }

    pub fn destination_options(&self) -> DestinationOptions {
        DestinationOptions::new(self.connect(), self.exchange.clone())
    }

    /// Returns a connected destination.
    pub async fn destination(&self) -> RabbitMqDestination {
        self.destination_with(self.destination_options()).await
    }

    pub async fn destination_with(&self, options: DestinationOptions) -> RabbitMqDestination {
        let destination = RabbitMqDestination::new(options, self.origin);
        accepting(&destination).await;
        destination
    }

    pub fn source(&self, prefetch: u16) -> RabbitMqSource {
        RabbitMqSource::new(SourceOptions {
            connect: self.connect(),
            queue: self.queue.clone(),
            prefetch: NonZeroU16::new(prefetch).unwrap(),
            is_single_active: false,
        })
    }

    pub async fn bind(&self, key: &str) {
        self.side.queue_bind(&self.queue, &self.exchange, key, &FieldTable::new()).await.unwrap();
    }

    pub async fn ready(&self) -> u64 {
        self.side.queue_declare_passive(&self.queue).await.unwrap().messages.into()
    }

    /// Publishes an event to the bound queue, as the relay normally does.
    pub async fn publish(&self, destination: &RabbitMqDestination, event: Event) -> Outcome {
        self.publish_in(destination, PublishMode::Window, event, "bound").await
    }

    /// Publishes `count` events with the ids `0`, `1` and so on, and ignores the outcomes.
    pub async fn publish_numbered(&self, destination: &RabbitMqDestination, count: usize) {
        for number in 0..count {
            let _ = self.publish(destination, event(number.to_string(), "{}")).await;
        }
    }

    pub async fn publish_in(
        &self,
        destination: &RabbitMqDestination,
        mode: PublishMode,
        event: Event,
        key: &str,
    ) -> Outcome {
        let publish = publish(event, key, self.origin, PUBLISH_WAIT);
        within("the result of the publish", destination.publish(mode, publish)).await
    }

    pub async fn publish_with_headers(&self, headers: FieldTable) {
        let properties = Properties { headers, ..with_id("raw") };
        let verdict = publish_raw(&self.server.publisher().await, &self.exchange, "bound", properties).await;
        assert!(matches!(verdict, Verdict::Acked { .. }), "{verdict:?}");
    }
}

/// Declares an exchange that the broker deletes with its last binding.
pub async fn declare_exchange(channel: &Channel, name: &str, kind: &str) {
    let declaration = ExchangeDeclaration { auto_delete: true, ..ExchangeDeclaration::durable(kind) };
    channel.exchange_declare(name, &declaration).await.unwrap();
}

pub fn with_id(id: &str) -> Properties {
    Properties { message_id: Some(id.to_owned()), ..Properties::default() }
}

/// Publishes with the AMQP client directly, bypassing the adapter.
pub async fn publish_raw(
    publisher: &Publisher,
    exchange: &str,
    key: &str,
    properties: Properties,
) -> Verdict {
    let exchange = exchange.to_owned();
    let routing_key = key.to_owned();
    let publication = Publication { exchange, routing_key, properties, body: "{}".into() };
    publisher.publish(publication, Instant::now() + PATIENCE).await
}

pub fn topology_of(queue: Queue) -> Topology {
    Topology { exchanges: Vec::new(), queues: vec![queue] }
}

pub fn finding<'a>(findings: &'a [Finding], code: &str) -> &'a Finding {
    let found = findings.iter().find(|finding| finding.code == code);
    found.unwrap_or_else(|| panic!("no {code}: {findings:#?}"))
}

/// Returns the codes of the findings whose severity is error.
pub fn errors(findings: &[Finding]) -> Vec<&str> {
    findings.iter().filter(|it| it.severity == Severity::Error).map(|it| it.code).collect()
}
