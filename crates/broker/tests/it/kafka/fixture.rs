//! Topics on the shared server, and destinations that publish to them.

use std::process::Command;
use std::sync::{Arc, LazyLock};

use consign_broker::kafka::{ConnectOptions, DestinationOptions, KafkaDestination};
use consign_core::event::Event;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode};
use consign_testkit::process::output;
use consign_testkit::random::unique;
use consign_testkit::servers::environment;
use consign_testkit::waiting::clean_up;
use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use serde_json::Value;
use tokio::time::Instant;

use crate::events::{PATIENCE, PUBLISH_WAIT, accepting, eventually, publish};

pub static ADMIN: LazyLock<AdminClient<DefaultClientContext>> = LazyLock::new(|| client().create().unwrap());

pub fn connect() -> ConnectOptions {
    ConnectOptions::parse(&environment("CONSIGN_TEST_KAFKA_URL")).unwrap()
}

/// Returns the settings of a client that shares no code with the adapter.
pub fn client() -> ClientConfig {
    keep_openssl_at_exit();
    ClientConfig::from_iter([("bootstrap.servers".to_owned(), connect().servers.join(","))])
}

/// Call it before creating a client or a mock cluster, whose threads could otherwise crash while the process
/// exits. The adapter does the same, but only the first use of OpenSSL decides.
pub fn keep_openssl_at_exit() {
    openssl_sys::init();
}

/// A topic that is deleted when this value is dropped.
pub struct TestTopic {
    pub name: String,
}

impl TestTopic {
    pub async fn new(partitions: i32, settings: &[(&str, &str)]) -> Self {
        let topic = Self { name: unique("topic") };
        topic.create(partitions, settings).await;
        topic
    }

    /// Creates the topic, and waits until its partitions have a leader.
    pub async fn create(&self, partitions: i32, settings: &[(&str, &str)]) {
        let mut topic = NewTopic::new(&self.name, partitions, TopicReplication::Fixed(1));
        topic.config = settings.to_vec();
        let created = ADMIN.create_topics([&topic], &AdminOptions::new()).await.unwrap();
        assert!(created[0].is_ok(), "{created:?}");
        let name: Arc<str> = self.name.as_str().into();
        eventually("the topic's leader", || {
            let name = Arc::clone(&name);
            let exists = move || {
                let metadata = ADMIN.inner().fetch_metadata(Some(&name), PATIENCE).unwrap();
                !metadata.topics()[0].partitions().is_empty()
            };
            async { tokio::task::spawn_blocking(exists).await.unwrap() }
        })
        .await;
    }

    /// Reads all records with `kcat`, as objects with `partition`, `offset`, `ts`, `key`, `headers` and `payload`.
    pub fn records(&self) -> Vec<Value> {
        let servers = connect().servers.join(",");
        let arguments = ["-CJeq", "-m", "60", "-X", "fetch.wait.max.ms=20", "-b", &servers, "-t", &self.name];
        let lines = output(Command::new("kcat").args(arguments)).unwrap();
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

impl Drop for TestTopic {
    fn drop(&mut self) {
        clean_up(async || drop(ADMIN.delete_topics(&[&self.name], &AdminOptions::new()).await));
    }
}

/// A destination with its clock.
pub struct Publisher {
    pub destination: KafkaDestination,
    pub origin: Instant,
}

impl Publisher {
    /// Starts a destination whose timeout outlasts a stalled machine.
    pub fn start(connect: ConnectOptions, change: impl FnOnce(&mut DestinationOptions)) -> Self {
        let mut options = DestinationOptions::new(connect);
        let origin = Instant::now();
        options.delivery_timeout = PUBLISH_WAIT;
        change(&mut options);
        Self { destination: KafkaDestination::new(options, origin).unwrap(), origin }
    }

    /// Like [`Publisher::start`], and waits until the destination accepts publishes.
    pub async fn connected(connect: ConnectOptions, change: impl FnOnce(&mut DestinationOptions)) -> Self {
        let publisher = Self::start(connect, change);
        accepting(&publisher.destination).await;
        publisher
    }

    pub async fn publish(&self, topic: &str, event: Event) -> Outcome {
        self.destination.publish(PublishMode::Window, publish(event, topic, self.origin, PUBLISH_WAIT)).await
    }

    /// Publishes until the event is confirmed, as the relay does.
    pub async fn deliver(&self, topic: &str, event: Event) {
        let confirmed =
            || async { matches!(self.publish(topic, event.clone()).await, Outcome::Confirmed(_)) };
        eventually("a confirm", confirmed).await;
    }
}
