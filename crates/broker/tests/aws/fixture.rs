//! Queues and topics with unique names on the emulators.

use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_sdk_sqs::types::QueueAttributeName;
use aws_smithy_http_client::Builder;
use consign_broker::admin::BrokerAdmin;
use consign_broker::aws::{Administration, AwsBroker, AwsDestination, ConnectOptions, Queue, SqsSource};
use consign_core::event::{Aggregate, Event};
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode};
use consign_core::route::DestinationName;
use consign_testkit::random::unique;
use consign_testkit::servers::environment;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::events::{PUBLISH_WAIT, accepting, event, publish};

pub const REGION: &str = "us-east-1";
pub const ACCOUNT: &str = "123456789012";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Standard,
    Fifo,
    /// A topic, and a queue of the same name that subscribes to it.
    Topic,
    FifoTopic,
}

impl Kind {
    pub fn is_topic(self) -> bool {
        matches!(self, Self::Topic | Self::FifoTopic)
    }

    /// Returns the emulator's URL, after checking that no client can use real credentials or look for any.
    pub fn endpoint(self) -> String {
        let variables = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_EC2_METADATA_DISABLED"];
        assert!(
            variables.map(environment) == ["test", "test", "true"],
            "export the output of `cargo xtask services urls`, which has dummy credentials"
        );
        environment(if self.is_topic() { "CONSIGN_TEST_SNS_URL" } else { "CONSIGN_TEST_SQS_URL" })
    }

    pub fn unique_name(self) -> String {
        unique("aws") + if matches!(self, Self::Fifo | Self::FifoTopic) { ".fifo" } else { "" }
    }

    /// Describes one queue or subscribed topic behind `endpoint`.
    pub fn describe(self, endpoint: &str, name: &str) -> AwsBroker {
        let scheme = if self.is_topic() { "sns" } else { "sqs" };
        let url = format!("{scheme}://{REGION}/{ACCOUNT}?endpoint={endpoint}");
        let mut broker = AwsBroker::new(ConnectOptions::parse(&url).unwrap());
        let mut queue = Queue::new(name);
        if self.is_topic() {
            broker.topics.push(name.into());
            queue.topics.push(name.into());
        }
        broker.queues.push(queue);
        broker
    }
}

pub async fn apply(broker: &AwsBroker) -> String {
    let administration = Administration::new(broker.clone());
    administration.apply_topology(&DestinationName::new("test")).await.unwrap().unwrap()
}

pub async fn sdk_config(kind: Kind) -> SdkConfig {
    let loader = aws_config::defaults(BehaviorVersion::latest()).region(Region::new(REGION));
    Box::pin(loader.http_client(Builder::new().build_http()).endpoint_url(kind.endpoint()).load()).await
}

/// A queue or topic, a destination for it, and an SDK client that bypasses any proxy.
pub struct Fixture {
    pub name: String,
    pub broker: AwsBroker,
    pub destination: Arc<AwsDestination>,
    pub origin: Instant,
    pub sqs: aws_sdk_sqs::Client,
    pub queue_url: String,
}

impl Fixture {
    pub async fn new(kind: Kind) -> Self {
        Self::behind(kind, &kind.endpoint(), |_| {}).await
    }

    /// The destination and the sources connect to `endpoint`.
    pub async fn behind(kind: Kind, endpoint: &str, adjust: impl FnOnce(&mut AwsBroker)) -> Self {
        let name = kind.unique_name();
        apply(&kind.describe(&kind.endpoint(), &name)).await;
        let mut broker = kind.describe(endpoint, &name);
        adjust(&mut broker);
        let origin = Instant::now();
        let destination = Arc::new(AwsDestination::start(broker.clone(), "shop", origin).await);
        accepting(&*destination).await;
        let sqs = aws_sdk_sqs::Client::new(&sdk_config(kind).await);
        let queue_url = sqs.get_queue_url().queue_name(&name).send().await.unwrap().queue_url.unwrap();
        Self { name, broker, destination, origin, sqs, queue_url }
    }

    pub async fn source(&self) -> SqsSource {
        self.source_with(100, 64 << 20).await
    }

    pub async fn source_with(&self, prefetch: u16, held_bytes: usize) -> SqsSource {
        let prefetch = NonZeroU16::new(prefetch).unwrap();
        SqsSource::start(&self.broker.connect, self.broker.queues[0].clone(), prefetch, held_bytes).await
    }

    pub async fn publish_to(&self, key: &str, event: Event) -> Outcome {
        self.destination.publish(PublishMode::Window, publish(event, key, self.origin, PUBLISH_WAIT)).await
    }

    pub async fn publish(&self, event: Event) -> Outcome {
        self.publish_to(&self.name, event).await
    }

    pub async fn deliver(&self, event: Event) {
        let outcome = self.publish(event).await;
        assert!(matches!(outcome, Outcome::Confirmed(_)), "{outcome:?}");
    }

    /// Publishes concurrently, and returns the outcomes in the order of the events.
    pub async fn publish_all(&self, events: impl IntoIterator<Item = Event>) -> Vec<Outcome> {
        let mut publishes = JoinSet::new();
        for (index, event) in events.into_iter().enumerate() {
            let destination = Arc::clone(&self.destination);
            let publish = publish(event, &self.name, self.origin, PUBLISH_WAIT);
            publishes.spawn(async move { (index, destination.publish(PublishMode::Window, publish).await) });
        }
        let mut outcomes = publishes.join_all().await;
        outcomes.sort_by_key(|(index, _)| *index);
        outcomes.into_iter().map(|(_, outcome)| outcome).collect()
    }

    /// Returns the numbers of visible and hidden messages. The emulators count exactly.
    pub async fn counts(&self) -> [u64; 2] {
        let read = self
            .sqs
            .get_queue_attributes()
            .queue_url(&self.queue_url)
            .attribute_names(QueueAttributeName::All);
        let attributes = read.send().await.unwrap().attributes.unwrap();
        [
            QueueAttributeName::ApproximateNumberOfMessages,
            QueueAttributeName::ApproximateNumberOfMessagesNotVisible,
        ]
        .map(|name| attributes[&name].parse().unwrap())
    }
}

/// Makes a batch wait until it is full.
pub fn full_batches(broker: &mut AwsBroker) {
    broker.linger = Duration::from_mins(10);
}

pub fn event_of(aggregate: &str, id: &str) -> Event {
    Event { aggregate: Aggregate { id: Some(aggregate.into()), ..Aggregate::default() }, ..event(id, "{}") }
}

pub fn numbered(count: usize) -> impl Iterator<Item = Event> {
    (0..count).map(|number| event(number.to_string(), "{}"))
}

pub fn all_confirmed(outcomes: &[Outcome]) -> bool {
    outcomes.iter().all(|outcome| matches!(outcome, Outcome::Confirmed(_)))
}
