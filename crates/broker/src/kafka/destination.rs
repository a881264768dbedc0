//! The Kafka destination and its options.
//!
//! - `batch` follows the records of one call until each has an outcome.
//! - `record` and `debezium` convert events to records, and `outcome` converts librdkafka's results.
//! - `producers` has the *supervisor*, the thread that connects, looks up topics and replaces failed producers.
//! - `topics` tracks which topics and partitions can take records.
//! - `holds` and `expiry` keep later records from overtaking one that waits or has timed out.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::thread::{self, Thread};
use std::time::Duration;

use consign_core::lease::Publish;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode, Readiness, ReportOutcome};
use tokio::sync::watch;
use tokio::time::Instant;

use self::batch::RecordBatch;
use self::holds::TopicHolds;
use self::producers::{Producers, SharedProducers};
use super::{ConnectOptions, KafkaError};
use crate::envelope;

mod batch;
mod debezium;
mod expiry;
mod holds;
mod outcome;
mod producers;
pub mod record;
mod topics;

pub use self::debezium::{ColumnKind, ColumnType, Converter, DebeziumFormat, Part};
pub use self::record::check_topic_name;

/// The default of the topic setting `max.message.bytes`.
const MESSAGE_BYTES_MAX: usize = 1_048_588;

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
    /// How long a record waits for others to join its batch. The default is only 1 ms, because ordered mode
    /// publishes the events of an aggregate one at a time, and each of them waits this long.
    pub linger: Duration,
    /// Whether brokers drop the duplicates that the client's own retries would cause. Defaults to true.
    pub idempotence: bool,
    /// Maximum size of a record with its key and headers, before compression: 1,000 to 1,000,000,000. A larger
    /// event is rejected without being sent.
    pub message_bytes_max: usize,
    /// How long the client keeps trying to deliver a record. The default of 12 s is shorter than the relay's
    /// publish deadline, so that the client has stopped when the relay retries. The records behind it expire with it.
    /// While a partition has too few in-sync replicas, the limit is at most 2 s.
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
    shared: Arc<SharedProducers>,
    /// Also changes after each lookup of a topic. It closes when the supervisor has ended.
    readiness: watch::Receiver<Readiness>,
    supervisor: Thread,
    holds: TopicHolds,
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
        let shared = Arc::new(SharedProducers::new(options));
        let first = Producers::new(&shared)?;
        let (sender, readiness) = watch::channel(Readiness::Unavailable("not connected yet".to_owned()));
        let supervised = Arc::clone(&shared);
        let supervisor = thread::Builder::new()
            .name("kafka-producer".to_owned())
            .spawn(move || supervised.supervise(first, &sender))
            .map_err(|error| KafkaError::new(format!("cannot start the Kafka producer's thread: {error}")))?;
        Ok(Self {
            shared,
            readiness,
            supervisor: supervisor.thread().clone(),
            holds: TopicHolds::default(),
            origin,
        })
    }

    /// Disconnects, and waits until librdkafka's threads have ended. Unconfirmed publishes become unknown.
    pub async fn close(&self) {
        self.shared.stop();
        self.supervisor.unpark();
        let _ = self.readiness.clone().wait_for(|_| false).await;
    }
}

impl Drop for KafkaDestination {
    fn drop(&mut self) {
        self.shared.stop();
    }
}

impl Destination for KafkaDestination {
    async fn publish(&self, mode: PublishMode, publish: Publish) -> Outcome {
        let mut reported = None;
        self.publish_batch(mode, vec![publish], &mut |_, outcome| reported = Some(outcome)).await;
        reported.expect("a batch reports an outcome for each event")
    }

    async fn publish_batch(&self, mode: PublishMode, batch: Vec<Publish>, report: &mut ReportOutcome<'_>) {
        RecordBatch::new(self, mode, batch, report).run().await;
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        let changed = self.readiness.clone().wait_for(|now| now != known).await.map(|now| now.clone());
        match changed {
            Ok(readiness) => readiness,
            Err(_) => std::future::pending().await,
        }
    }
}
