//! Amazon SQS and SNS, through the AWS SDK with its retries turned off.
//!
//! - `connection`: the URL, and the SDK's clients.
//! - `credentials`: the SDK's settings, and its search for credentials.
//! - `failure`: classifies the errors of requests and of single batch entries.
//! - `message`: converts between events and the bodies and attributes that the services accept.
//! - `destination`: publishes to queues or topics, in batches.
//! - `source`: reads a queue.
//! - `administration`: checks and creates queues, topics and subscriptions.
//! - [`login`]: IAM tokens for RDS and MSK.
//!
//! A Rust service passes an [`AwsBroker`] to `Consign::custom_broker`. The format of the messages is in
//! `docs/guides/aws.md`.

pub mod administration;
mod connection;
mod credentials;
pub mod destination;
pub(crate) mod failure;
pub mod login;
mod message;
mod source;

use std::num::NonZeroU16;
use std::time::Duration;

use aws_sdk_sns::types::Subscription;
use tokio::time::Instant;

pub use administration::Administration;
pub use connection::{ConnectOptions, Service, check_name, check_region, is_fifo, requests_sent};
pub use destination::AwsDestination;
pub use source::{SqsReceipt, SqsSource};

use crate::custom::{Connector, CustomDestination, CustomSource, Opening};
use crate::envelope;

/// The most entries that a request or a receive can have.
const BATCH_ENTRIES_MAX: usize = 10;

/// An invalid URL, region or name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct AwsError(String);

/// The queues and topics of one account in one region, and the settings for publishing to them.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AwsBroker {
    /// Its service decides whether a route key names a queue or a topic.
    pub connect: ConnectOptions,
    /// The queues that must exist.
    pub queues: Vec<Queue>,
    /// The names of the topics that must exist.
    pub topics: Vec<String>,
    /// How long an event waits for others to fill its batch.
    pub linger: Duration,
    /// The limit for a message with its attributes, and for a whole batch.
    pub message_bytes_max: usize,
    /// The content type of events that have no such header. See [`envelope::content_type`].
    pub content_type: String,
    /// How long a destination may go without a response before it sends a request to check its health.
    pub probe_interval: Duration,
}

/// An SQS queue.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Queue {
    /// The name of a FIFO queue ends in `.fifo`.
    pub name: String,
    /// The SNS topics that the queue subscribes to.
    pub topics: Vec<String>,
    /// How long a message stays hidden after its consumer has crashed, in whole seconds from 1.
    pub visibility: Duration,
}

impl Queue {
    /// Returns a queue without subscriptions, and with SQS's default visibility timeout.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), topics: Vec::new(), visibility: Duration::from_secs(30) }
    }
}

impl AwsBroker {
    /// Returns the default settings, without queues or topics.
    pub fn new(connect: ConnectOptions) -> Self {
        Self {
            message_bytes_max: match connect.service {
                Service::Sqs => 1 << 20,
                Service::Sns => 256 << 10,
            },
            connect,
            queues: Vec::new(),
            topics: Vec::new(),
            linger: Duration::from_millis(5),
            content_type: envelope::JSON.into(),
            probe_interval: Duration::from_secs(30),
        }
    }

    /// Returns the queue with this name.
    pub fn queue(&self, name: &str) -> Option<&Queue> {
        self.queues.iter().find(|queue| queue.name == name)
    }

    /// Returns the names that a route key can have: those of the queues for SQS, and of the topics for SNS.
    pub fn route_keys(&self) -> Vec<&str> {
        match self.connect.service {
            Service::Sqs => self.queues.iter().map(|queue| queue.name.as_str()).collect(),
            Service::Sns => self.topics.iter().map(String::as_str).collect(),
        }
    }

    /// Returns the queues that must subscribe to a topic, and that are not among its `subscriptions`.
    fn unsubscribed_queues(&self, topic: &str, subscriptions: &[Subscription]) -> Vec<&Queue> {
        let is_missing = |queue: &&Queue| {
            let arn = self.connect.arn(Service::Sqs, &queue.name);
            queue.topics.iter().any(|name| name == topic)
                && subscriptions.iter().all(|subscription| subscription.endpoint() != Some(&arn))
        };
        self.queues.iter().filter(is_missing).collect()
    }
}

impl Connector for AwsBroker {
    fn open_destination<'a>(&'a self, sender: &'a str, origin: Instant) -> Opening<'a, CustomDestination> {
        Box::pin(async move { Ok(AwsDestination::start(self.clone(), sender, origin).await.into_custom()) })
    }

    fn open_source<'a>(
        &'a self,
        queue: &'a str,
        prefetch: NonZeroU16,
        held_bytes: usize,
    ) -> Opening<'a, CustomSource> {
        Box::pin(async move {
            let queue = self.queue(queue).cloned().unwrap_or_else(|| Queue::new(queue));
            Ok(CustomSource::new(SqsSource::start(&self.connect, queue, prefetch, held_bytes).await))
        })
    }
}
