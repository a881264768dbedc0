//! The broker suite on a real cluster, through both proxy modes. The suite's queue is a topic with a consumer
//! group, either unordered or ordered by message group.

use std::num::NonZeroU16;
use std::sync::atomic::{AtomicBool, Ordering};

use consign_broker::rocketmq::{RocketMqDestination, RocketMqSource, SourceOptions, TopicKind};
use consign_conformance::broker::{BrokerCapabilities, BrokerFixture};
use consign_conformance::proxy::{Cut, Proxy};
use consign_core::route::Route;
use consign_core::time::Monotonic;

use super::consumer::World;
use super::{Mode, unique};
use crate::events::{freeze, restart, route};

consign_conformance::broker_suite!(on_5, RocketMq, (Mode::Local, UNORDERED), ignore = "needs RocketMQ");
consign_conformance::broker_suite!(
    in_order_on_5,
    RocketMq,
    (Mode::Local, ORDERED),
    ignore = "needs RocketMQ"
);
consign_conformance::broker_suite!(
    on_5_in_cluster_mode,
    RocketMq,
    (Mode::Cluster, UNORDERED),
    ignore = "needs a second RocketMQ proxy (--full)"
);
consign_conformance::broker_suite!(
    in_order_on_5_in_cluster_mode,
    RocketMq,
    (Mode::Cluster, ORDERED),
    ignore = "needs a second RocketMQ proxy (--full)"
);

const ORDERED: bool = true;
const UNORDERED: bool = false;

struct RocketMq {
    world: World,
    unbound: String,
    bound: AtomicBool,
}

impl RocketMq {
    /// Returns the topic that sources read: the first one, or the second once it exists.
    fn topic(&self) -> &str {
        if self.bound.load(Ordering::Relaxed) { &self.unbound } else { &self.world.fixture.topic }
    }
}

impl BrokerFixture for RocketMq {
    type Kind = (Mode, bool);
    type Destination = RocketMqDestination;
    type Source = RocketMqSource;

    async fn fresh((mode, ordered): Self::Kind) -> Self {
        let world = World::through(mode, ordered).await;
        Self { world, unbound: unique("unbound"), bound: AtomicBool::new(false) }
    }

    fn capabilities(&self) -> BrokerCapabilities {
        BrokerCapabilities {
            mandatory_return: true,
            delivery_count: true,
            keeps_order: false,
            empty_body: false,
            receipts_outlive_connections: true,
            remembers_deliveries: true,
            client_retries: false,
        }
    }

    fn destination(&self) -> &RocketMqDestination {
        &self.world.destination
    }

    async fn source(&self) -> RocketMqSource {
        let options = SourceOptions {
            prefetch: NonZeroU16::new(10).unwrap(),
            ordered: self.world.ordered,
            broker_retries: false,
            dead_letter_topic: false,
            ..self.world.fixture.source_options(&self.world.group, self.topic())
        };
        RocketMqSource::start(options).await.unwrap()
    }

    fn now(&self) -> Monotonic {
        Monotonic::new(self.world.fixture.origin.elapsed())
    }

    fn bound_route(&self) -> Route {
        route(&self.world.fixture.topic)
    }

    fn unbound_route(&self) -> Route {
        route(&self.unbound)
    }

    async fn bind(&self) {
        let kind = if self.world.ordered { TopicKind::Fifo } else { TopicKind::Normal };
        self.world.fixture.create_topic(&self.unbound, kind).await;
        self.world.fixture.begin_at_the_start(&self.world.group, &self.unbound).await;
        self.bound.store(true, Ordering::Relaxed);
    }

    async fn ready(&self) -> u64 {
        self.world.fixture.behind(&self.world.group, self.topic()).await
    }

    async fn restart(&self) {
        restart(&self.world.fixture.proxy, &self.world.destination).await;
    }

    async fn freeze(&self) {
        freeze(&self.world.fixture.proxy);
    }

    async fn thaw(&self) {
        self.world.fixture.proxy.cut(Cut::Reset);
        self.world.fixture.proxy.heal();
    }

    fn proxy(&self) -> Option<&Proxy> {
        Some(&self.world.fixture.proxy)
    }
}
