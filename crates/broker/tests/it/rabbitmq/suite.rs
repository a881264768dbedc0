//! The broker suite on RabbitMQ, by version and queue type.

use consign_broker::rabbitmq::{RabbitMqDestination, RabbitMqSource};
use consign_conformance::broker::{BrokerCapabilities, BrokerFixture};
use consign_conformance::proxy::{Cut, Proxy};
use consign_core::route::Route;
use consign_core::time::Monotonic;

use super::fixture::{Fixture, Server};
use crate::events::{freeze, restart, route};

consign_conformance::broker_suite!(
    quorum_on_3,
    RabbitMq,
    (Server::V3, "quorum"),
    ignore = "needs RabbitMQ 3 (--full)"
);
consign_conformance::broker_suite!(
    classic_on_3,
    RabbitMq,
    (Server::V3, "classic"),
    ignore = "needs RabbitMQ 3 (--full)"
);
consign_conformance::broker_suite!(quorum_on_4, RabbitMq, (Server::V4, "quorum"), ignore = "needs RabbitMQ");
consign_conformance::broker_suite!(
    classic_on_4,
    RabbitMq,
    (Server::V4, "classic"),
    ignore = "needs RabbitMQ"
);

struct RabbitMq {
    fixture: Fixture,
    destination: RabbitMqDestination,
    queue: &'static str,
}

impl BrokerFixture for RabbitMq {
    type Kind = (Server, &'static str);
    type Destination = RabbitMqDestination;
    type Source = RabbitMqSource;

    async fn fresh((server, queue): Self::Kind) -> Self {
        let fixture = Fixture::new(server, queue).await;
        let destination = fixture.destination().await;
        Self { fixture, destination, queue }
    }

    fn capabilities(&self) -> BrokerCapabilities {
        BrokerCapabilities {
            mandatory_return: true,
            delivery_count: self.queue == "quorum",
            keeps_order: true,
            empty_body: true,
            receipts_outlive_connections: false,
            remembers_deliveries: true,
            client_retries: false,
        }
    }

    fn destination(&self) -> &RabbitMqDestination {
        &self.destination
    }

    async fn source(&self) -> RabbitMqSource {
        self.fixture.source(10)
    }

    fn now(&self) -> Monotonic {
        Monotonic::new(self.fixture.origin.elapsed())
    }

    fn bound_route(&self) -> Route {
        route("bound")
    }

    fn unbound_route(&self) -> Route {
        route("unbound")
    }

    async fn bind(&self) {
        self.fixture.bind("unbound").await;
    }

    async fn ready(&self) -> u64 {
        self.fixture.ready().await
    }

    async fn restart(&self) {
        restart(&self.fixture.proxy, &self.destination).await;
    }

    async fn freeze(&self) {
        freeze(&self.fixture.proxy);
    }

    async fn thaw(&self) {
        self.fixture.proxy.cut(Cut::Reset);
        self.fixture.proxy.heal();
    }

    fn proxy(&self) -> Option<&Proxy> {
        Some(&self.fixture.proxy)
    }
}
