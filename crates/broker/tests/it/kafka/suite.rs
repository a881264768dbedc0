//! The broker suite on Kafka. The suite's queue is a topic with one partition, and a consumer group.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use consign_broker::kafka::{ConnectOptions, KafkaDestination, KafkaSource, SourceOptions};
use consign_conformance::broker::{BrokerCapabilities, BrokerFixture};
use consign_conformance::proxy::{Cut, Proxy};
use consign_core::route::Route;
use consign_core::time::Monotonic;
use consign_testkit::random::unique;
use consign_testkit::servers::{environment, proxied};
use rdkafka::admin::AdminOptions;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::{Offset, TopicPartitionList};

use super::fixture::{ADMIN, Publisher, TestTopic, client};
use crate::events::{PATIENCE, event, freeze, interrupt, route};

consign_conformance::broker_suite!(single_node, Kafka, (), ignore = "needs Kafka");

const LARGE: usize = 5_000_000;

struct Kafka {
    publisher: Publisher,
    /// The bound topic and the unbound one. The first one's name is also the group's.
    topics: [TestTopic; 2],
    /// Which of the topics the sources read.
    read: AtomicUsize,
    proxy: Proxy,
    connect: ConnectOptions,
    /// Reads the group's offsets without joining it.
    observer: Arc<BaseConsumer>,
}

impl Kafka {
    fn topic(&self) -> &str {
        &self.topics[self.read.load(Ordering::Relaxed)].name
    }
}

fn first_partition(topic: &str, offset: Offset) -> TopicPartitionList {
    TopicPartitionList::from_topic_map(&[((topic.to_owned(), 0), offset)].into()).unwrap()
}

impl BrokerFixture for Kafka {
    type Kind = ();
    type Destination = KafkaDestination;
    type Source = KafkaSource;

    async fn fresh((): ()) -> Self {
        let (proxy, url) = proxied(&environment("CONSIGN_TEST_KAFKA_URL")).await;
        let connect = ConnectOptions::parse(&url).unwrap();
        let publisher = Publisher::start(connect.clone(), |options| options.message_bytes_max = LARGE);
        let topic = TestTopic::new(1, &[("max.message.bytes", &LARGE.to_string())]).await;
        // The fault tests need a producer that is already connected to the partition's leader.
        publisher.deliver(&topic.name, event("first", "{}")).await;
        ADMIN.delete_records(&first_partition(&topic.name, Offset::End), &AdminOptions::new()).await.unwrap();
        let observer = Arc::new(client().set("group.id", &topic.name).create().unwrap());
        let topics = [topic, TestTopic { name: unique("unbound") }];
        Self { publisher, topics, read: AtomicUsize::new(0), proxy, connect, observer }
    }

    fn capabilities(&self) -> BrokerCapabilities {
        BrokerCapabilities {
            mandatory_return: true,
            delivery_count: false,
            keeps_order: true,
            empty_body: true,
            receipts_outlive_connections: true,
            remembers_deliveries: false,
            client_retries: true,
        }
    }

    fn destination(&self) -> &KafkaDestination {
        &self.publisher.destination
    }

    async fn source(&self) -> KafkaSource {
        KafkaSource::new(SourceOptions::new(self.connect.clone(), self.topic(), &self.topics[0].name))
            .unwrap()
    }

    fn now(&self) -> Monotonic {
        Monotonic::new(self.publisher.origin.elapsed())
    }

    fn bound_route(&self) -> Route {
        route(&self.topics[0].name)
    }

    fn unbound_route(&self) -> Route {
        route(&self.topics[1].name)
    }

    async fn bind(&self) {
        self.topics[1].create(1, &[]).await;
        self.read.store(1, Ordering::Relaxed);
    }

    async fn ready(&self) -> u64 {
        let observer = Arc::clone(&self.observer);
        let topic = self.topic().to_owned();
        let lag = move || {
            let committed =
                observer.committed_offsets(first_partition(&topic, Offset::Invalid), PATIENCE).unwrap();
            let (low, high) = observer.fetch_watermarks(&topic, 0, PATIENCE).unwrap();
            high.abs_diff(committed.elements()[0].offset().to_raw().unwrap().max(low))
        };
        tokio::task::spawn_blocking(lag).await.unwrap()
    }

    async fn restart(&self) {
        // A consumer's connection is never idle, and it repeats a lost commit.
        interrupt(&self.proxy, self.destination()).await;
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
