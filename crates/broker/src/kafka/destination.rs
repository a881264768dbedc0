//! Publishes events as records, and isolates a record that fails its batch.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::thread::{self, Thread};
use std::time::Duration;

use consign_core::lease::Publish;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode, Readiness};
use consign_failpoint as failpoint;
use rdkafka::error::RDKafkaErrorCode;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use self::outcome::{Stage, refused};
use self::producers::{Producers, Shared};
use super::{ConnectOptions, KafkaError};
use crate::envelope;

mod debezium;
mod outcome;
mod producers;
mod record;
mod topics;

pub use self::debezium::{ColumnKind, ColumnType, Converter, DebeziumFormat, Part};
pub use self::record::check_topic_name;

/// The default of the topic setting `max.message.bytes`.
const MESSAGE_BYTES_MAX: usize = 1_048_588;
/// How often a publish that waits for its result checks whether its partition still has a leader.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long a publish waits for room in the producer's queue before it tries again.
const QUEUE_WAIT: Duration = Duration::from_millis(10);

/// Options of a [`KafkaDestination`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DestinationOptions {
    /// The cluster.
    pub connect: ConnectOptions,
    /// The CloudEvents source.
    pub source: Arc<str>,
    /// The default `content-type` header; see [`envelope::content_type`].
    pub content_type: String,
    /// The compression of record batches.
    pub compression: Compression,
    /// How long a record waits for others to join its batch. The default is only 1 ms, because an ordered chain
    /// waits this long for each of its events.
    pub linger: Duration,
    /// Whether brokers drop the duplicates that the client's own retries would cause. Defaults to true.
    pub idempotence: bool,
    /// Maximum size of a record with its key and headers, before compression: 1,000 to 1,000,000,000. A larger
    /// event is rejected without being sent.
    pub message_bytes_max: usize,
    /// How long the client keeps trying to deliver a record. The default of 12 s is shorter than the relay's
    /// publish deadline, so that the client has stopped when the relay retries.
    pub delivery_timeout: Duration,
    /// Writes records as Debezium's outbox router does, instead of as CloudEvents.
    pub debezium: Option<DebeziumFormat>,
    /// The topics in which an event with a NULL payload becomes a tombstone: a record with a null value.
    pub tombstone_topics: Vec<String>,
}

impl DestinationOptions {
    /// Returns options for an idempotent producer of uncompressed JSON records.
    pub fn new(connect: ConnectOptions) -> Self {
        Self {
            connect,
            source: "consign".into(),
            content_type: envelope::JSON.to_owned(),
            compression: Compression::None,
            linger: Duration::from_millis(1),
            idempotence: true,
            message_bytes_max: MESSAGE_BYTES_MAX,
            delivery_timeout: Duration::from_secs(12),
            debezium: None,
            tombstone_topics: Vec::new(),
        }
    }

    /// Sets `delivery_timeout` so that the client has stopped trying when the relay's publish deadline passes.
    pub fn fit_deadline(&mut self, publish_deadline: Duration) {
        self.delivery_timeout = publish_deadline * 4 / 5;
    }
}

/// The compression of record batches. It parses from its name in Kafka's settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Compression {
    /// `none`.
    #[default]
    None,
    /// `gzip`.
    Gzip,
    /// `snappy`.
    Snappy,
    /// `lz4`.
    Lz4,
    /// `zstd`.
    Zstd,
}

impl Compression {
    /// Returns the name in Kafka's settings.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }
}

impl FromStr for Compression {
    type Err = KafkaError;

    fn from_str(text: &str) -> Result<Self, KafkaError> {
        let known = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];
        let found = known.into_iter().find(|compression| compression.name() == text);
        found.ok_or_else(|| KafkaError::new("unknown compression; use none, gzip, snappy, lz4 or zstd"))
    }
}

/// A destination whose route keys are topics. A publish is confirmed when all in-sync replicas have the record.
pub struct KafkaDestination {
    shared: Arc<Shared>,
    /// Also changes after each lookup of a topic. It closes when the supervisor has ended.
    readiness: watch::Receiver<Readiness>,
    supervisor: Thread,
    origin: Instant,
}

impl fmt::Debug for KafkaDestination {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("KafkaDestination").field(&self.shared.options).finish()
    }
}

impl KafkaDestination {
    /// Starts connecting in the background. `origin` is the zero point of the relay's monotonic clock.
    ///
    /// # Errors
    /// Fails if an option, such as the CA file, is invalid. An unreachable cluster is not an error.
    pub fn new(options: DestinationOptions, origin: Instant) -> Result<Self, KafkaError> {
        let shared = Arc::new(Shared::new(options));
        let first = Producers::new(&shared)?;
        let (sender, readiness) = watch::channel(Readiness::Unavailable("not connected yet".to_owned()));
        let supervised = Arc::clone(&shared);
        let supervisor = thread::Builder::new()
            .name("kafka-producer".to_owned())
            .spawn(move || supervised.supervise(first, &sender))
            .map_err(|error| KafkaError::new(format!("cannot start the Kafka producer's thread: {error}")))?;
        Ok(Self { shared, readiness, supervisor: supervisor.thread().clone(), origin })
    }

    /// Disconnects, and waits until librdkafka's threads have ended. Unconfirmed publishes become unknown.
    pub async fn close(&self) {
        self.shared.stop();
        self.supervisor.unpark();
        let _ = self.readiness.clone().wait_for(|_| false).await;
    }

    /// Waits until the topic is known. Returns the record's partition, or `None` to let the partitioner choose.
    async fn admit(
        &self,
        publish: &Publish,
        named: Option<i32>,
        deadline: Instant,
    ) -> Result<Option<i32>, Outcome> {
        let started = std::time::Instant::now();
        let mut changes = self.readiness.clone();
        loop {
            if let Readiness::Unavailable(reason) = &*changes.borrow_and_update() {
                return Err(refused(reason.as_str()));
            }
            if let Some(admission) = self.shared.topics.admit(publish, named, started) {
                return admission;
            }
            self.supervisor.unpark();
            if !matches!(timeout_at(deadline, changes.changed()).await, Ok(Ok(()))) {
                return Err(refused("the cluster did not describe the topic before the publish deadline"));
            }
        }
    }

    /// Sends the record once, to the `named` partition if the event names one. Returns `None` if its batch failed,
    /// perhaps because of another record.
    async fn send(
        &self,
        mode: PublishMode,
        publish: &Publish,
        named: Option<i32>,
        deadline: Instant,
    ) -> Option<Outcome> {
        let topic = &publish.route.key;
        let mut report = loop {
            let partition = match self.admit(publish, named, deadline).await {
                Ok(partition) => partition,
                Err(outcome) => return Some(outcome),
            };
            if deadline <= Instant::now() {
                return Some(refused("the publish deadline passed before the record was sent"));
            }
            match self.shared.enqueue(mode, publish, partition) {
                Ok(report) => break report,
                Err(RDKafkaErrorCode::QueueFull) => sleep(QUEUE_WAIT).await,
                Err(code) => return Some(outcome::outcome_of_failure(code, topic, Stage::Unsent)),
            }
        };
        // The failpoint simulates a crash between sending and the broker's response.
        failpoint::pass("publish.before_confirm");
        loop {
            let check = deadline.min(Instant::now() + LEADER_CHECK_INTERVAL);
            let code = match timeout_at(check, &mut report).await {
                Ok(Ok(Ok((partition, offset)))) => {
                    return Some(outcome::outcome_of_delivery(topic, partition, offset));
                }
                Ok(Ok(Err(code))) if mode == PublishMode::Window && outcome::is_batch_error(code) => {
                    return None;
                }
                Ok(Ok(Err(code))) => code,
                Ok(Err(_)) => RDKafkaErrorCode::PurgeInflight,
                Err(_) if check == deadline => RDKafkaErrorCode::MessageTimedOut,
                // Give up early, or records without a leader would fill the relay's window.
                Err(_) => match self.shared.topics.undeliverable_reason(publish, named) {
                    Some(code) => code,
                    None => continue,
                },
            };
            return Some(outcome::outcome_of_failure(code, topic, Stage::Sent));
        }
    }
}

impl Drop for KafkaDestination {
    fn drop(&mut self) {
        self.shared.stop();
    }
}

impl Destination for KafkaDestination {
    async fn publish(&self, mut mode: PublishMode, mut publish: Publish) -> Outcome {
        if let Err(error) = check_topic_name(&publish.route.key) {
            return Outcome::Rejected { reason: error.to_string() };
        }
        let converted = self
            .shared
            .options
            .debezium
            .as_ref()
            .map(|format| format.convert(Arc::make_mut(&mut publish.event)));
        let named = match converted.transpose() {
            Ok(partition) => partition.flatten(),
            Err(reason) => return Outcome::Rejected { reason },
        };
        let deadline = self.origin + publish.deadline.since_origin();
        // A record from a failed batch is sent again alone. The relay's own quarantine would stop all other
        // publishes meanwhile, and a consumer that publishes a dead letter has no quarantine.
        loop {
            match self.send(mode, &publish, named, deadline).await {
                Some(outcome) => return outcome,
                None => mode = PublishMode::Quarantine,
            }
        }
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        let changed = self.readiness.clone().wait_for(|now| now != known).await.map(|now| now.clone());
        match changed {
            Ok(readiness) => readiness,
            Err(_) => std::future::pending().await,
        }
    }
}
