//! The broker suite on a standard queue, a FIFO queue, and a topic with a subscribed queue.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_broker::aws::{AwsDestination, SqsSource};
use consign_conformance::broker::{BrokerCapabilities, BrokerFixture};
use consign_conformance::proxy::{Cut, Proxy};
use consign_core::ports::{Destination, Readiness};
use consign_core::route::Route;
use consign_core::time::Monotonic;
use consign_testkit::servers::proxied;

use crate::events::{accepting, eventually, freeze, route, within};
use crate::fixture::{Fixture, Kind, apply};

consign_conformance::broker_suite!(standard, Aws, Kind::Standard, ignore = "needs SQS");
consign_conformance::broker_suite!(fifo, Aws, Kind::Fifo, ignore = "needs SQS");
consign_conformance::broker_suite!(topic, Aws, Kind::Topic, ignore = "needs SNS (--full)");

struct Aws {
    kind: Kind,
    fixture: Fixture,
    /// A queue that does not exist, or a topic without subscriptions.
    unbound: String,
    is_bound: AtomicBool,
    proxy: Proxy,
}

impl BrokerFixture for Aws {
    type Kind = Kind;
    type Destination = AwsDestination;
    type Source = SqsSource;

    async fn fresh(kind: Kind) -> Self {
        let (proxy, endpoint) = proxied(&kind.endpoint()).await;
        let fixture =
            Fixture::behind(kind, &endpoint, |broker| broker.probe_interval = Duration::from_secs(1)).await;
        let unbound = kind.unique_name();
        let mut without_queue = kind.describe(&kind.endpoint(), &unbound);
        without_queue.queues.clear();
        apply(&without_queue).await;
        Self { kind, fixture, unbound, is_bound: AtomicBool::new(false), proxy }
    }

    fn capabilities(&self) -> BrokerCapabilities {
        BrokerCapabilities {
            mandatory_return: true,
            delivery_count: true,
            keeps_order: false,
            empty_body: true,
            receipts_outlive_connections: true,
            remembers_deliveries: true,
            client_retries: false,
        }
    }

    /// Base64 adds a third, and the attributes count too.
    fn payload_bytes_max(&self) -> usize {
        self.fixture.broker.message_bytes_max / 4 * 3 - 1000
    }

    fn deduplicates(&self) -> bool {
        self.kind == Kind::Fifo
    }

    fn destination(&self) -> &AwsDestination {
        &self.fixture.destination
    }

    async fn source(&self) -> SqsSource {
        let mut queue = self.fixture.broker.queues[0].clone();
        if self.is_bound.load(Ordering::Relaxed) {
            queue.name.clone_from(&self.unbound);
        }
        SqsSource::start(&self.fixture.broker.connect, queue, 100.try_into().unwrap(), 64 << 20).await
    }

    fn now(&self) -> Monotonic {
        Monotonic::new(self.fixture.origin.elapsed())
    }

    fn bound_route(&self) -> Route {
        route(&self.fixture.name)
    }

    fn unbound_route(&self) -> Route {
        route(&self.unbound)
    }

    async fn bind(&self) {
        apply(&self.kind.describe(&self.kind.endpoint(), &self.unbound)).await;
        self.is_bound.store(true, Ordering::Relaxed);
    }

    async fn ready(&self) -> u64 {
        self.fixture.counts().await[0]
    }

    /// The emulators keep nothing over a restart, so this only interrupts the connections.
    async fn restart(&self) {
        eventually("the deletions", || async { self.fixture.counts().await[1] == 0 }).await;
        self.proxy.refuse();
        self.proxy.cut(Cut::Close);
        within("the outage", self.destination().readiness_after(&Readiness::Accepting)).await;
        self.proxy.heal();
        accepting(self.destination()).await;
    }

    async fn freeze(&self) {
        freeze(&self.proxy);
    }

    async fn thaw(&self) {
        self.proxy.cut(Cut::Reset);
        self.proxy.heal();
    }

    fn proxy(&self) -> Option<&Proxy> {
        Some(&self.proxy)
    }
}
