//! The broker suite on a real cluster, through both proxy modes. The suite's queue is a topic with a consumer
//! group, either unordered or ordered by message group.

use std::num::NonZeroU16;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_broker::rocketmq::{
    DestinationOptions, MessageType, RocketMqDestination, RocketMqSource, SourceOptions, TopicKind,
};
use consign_conformance::broker::{BrokerCapabilities, BrokerFixture};
use consign_conformance::proxy::{Cut, Direction, Flow, Proxy};
use consign_core::route::{DestinationName, Route};
use consign_core::time::Monotonic;
use consign_rocketmq::Filter;

use super::fixture::Fixture;
use super::{Mode, unique};

consign_conformance::broker_suite!(on_5, RocketMq, Way { mode: Mode::Local, in_order: false });
consign_conformance::broker_suite!(in_order_on_5, RocketMq, Way { mode: Mode::Local, in_order: true });
consign_conformance::broker_suite!(
    on_5_in_cluster_mode,
    RocketMq,
    Way { mode: Mode::Cluster, in_order: false }
);
// One combination per proxy mode is enough. `attempts` and the client's own tests cover unordered use in
// cluster mode.
consign_conformance::broker_suite!(
    in_order_on_5_in_cluster_mode,
    RocketMq,
    Way { mode: Mode::Cluster, in_order: true }
);

#[derive(Clone, Copy)]
struct Way {
    mode: Mode,
    /// Whether each message group is consumed in order.
    in_order: bool,
}

struct RocketMq {
    in_order: bool,
    fixture: Fixture,
    destination: RocketMqDestination,
    unbound: String,
    group: String,
    bound: AtomicBool,
}

fn topic_kind(in_order: bool) -> TopicKind {
    if in_order { TopicKind::Fifo } else { TopicKind::Normal }
}

impl RocketMq {
    /// Returns the topic that sources read: the first one, or the second once it exists.
    fn topic(&self) -> &str {
        if self.bound.load(Ordering::Relaxed) { &self.unbound } else { &self.fixture.topic }
    }

    fn route(key: &str) -> Route {
        Route { destination: DestinationName::new("suite"), key: key.to_owned() }
    }
}

impl BrokerFixture for RocketMq {
    type Kind = Way;
    type Destination = RocketMqDestination;
    type Source = RocketMqSource;

    async fn fresh(Way { mode, in_order }: Way) -> Self {
        let fixture = Fixture::through(mode, topic_kind(in_order)).await;
        let group = unique("group");
        fixture.admin.create_group(&group, in_order, 16).await.unwrap();
        fixture.begin_at_the_start(&group, &fixture.topic).await;
        let message_type = if in_order { MessageType::Fifo } else { MessageType::Normal };
        let options = DestinationOptions { message_type, ..fixture.options() };
        let destination = fixture.destination_with(options).await;
        Self {
            in_order,
            fixture,
            destination,
            unbound: unique("unbound"),
            group,
            bound: AtomicBool::new(false),
        }
    }

    fn capabilities(&self) -> BrokerCapabilities {
        BrokerCapabilities {
            mandatory_return: true,
            delivery_count: true,
            keeps_order: false,
            empty_body: false,
            receipts_outlive_connections: true,
        }
    }

    fn destination(&self) -> &RocketMqDestination {
        &self.destination
    }

    async fn source(&self) -> RocketMqSource {
        let options = SourceOptions {
            connect: self.fixture.connect(),
            group: self.group.clone(),
            topic: self.topic().to_owned(),
            filter: Filter::All,
            prefetch: NonZeroU16::new(10).unwrap(),
            // A few seconds longer than a poll, because the invisible time starts when the poll does.
            invisible: Duration::from_secs(8),
            ordered: self.in_order,
            broker_retries: false,
            dead_letter_topic: false,
        };
        RocketMqSource::start(options).await.unwrap()
    }

    fn now(&self) -> Monotonic {
        Monotonic::new(self.fixture.origin.elapsed())
    }

    fn bound_route(&self) -> Route {
        Self::route(&self.fixture.topic)
    }

    fn unbound_route(&self) -> Route {
        Self::route(&self.unbound)
    }

    async fn bind(&self) {
        self.fixture.create_topic(&self.unbound, topic_kind(self.in_order)).await;
        self.fixture.begin_at_the_start(&self.group, &self.unbound).await;
        self.bound.store(true, Ordering::Relaxed);
    }

    async fn ready(&self) -> u64 {
        self.fixture.behind(&self.group, self.topic()).await
    }

    async fn restart(&self) {
        crate::events::restart(&self.fixture.proxy, &self.destination).await;
    }

    async fn freeze(&self) {
        self.fixture.proxy.set(Direction::ToClient, Flow::Swallow);
        self.fixture.proxy.set(Direction::ToServer, Flow::Swallow);
    }

    async fn thaw(&self) {
        self.fixture.proxy.cut(Cut::Reset);
        self.fixture.proxy.heal();
    }

    fn proxy(&self) -> Option<&Proxy> {
        Some(&self.fixture.proxy)
    }
}
