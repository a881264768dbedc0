//! librdkafka's producers, and the supervisor thread that makes all blocking calls: it connects, looks up topics,
//! and replaces the producers after a fatal error, an outage or the expiry of a record.
//!
//! ```text
//! create ─► connect ─► serve ─ fatal error, outage or new credentials ─► drop the producers ─► create
//! ```
//!
//! The destination accepts records only during `serve`. A record *expires* if Kafka has not confirmed it within the
//! delivery timeout, or sooner if replicas are missing. The supervisor then fails all unconfirmed records together,
//! so that none overtakes the expired one (`expiry.rs`), and continues to serve with new producers.
//!
//! There are always two producers: `batching` for ordinary records, and `quarantine` for records that must succeed
//! or fail alone. Publishes (`batch.rs`) reach them through a [`ProducerIntake`], and get each result back as a
//! [`DeliveryReport`].

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::thread;
use std::time::{Duration, Instant};

use consign_core::ports::{PublishMode, Readiness};
use rdkafka::client::OAuthToken;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::message::OwnedHeaders;
use rdkafka::producer::{
    BaseRecord, DeliveryResult, Producer, ProducerContext, PurgeConfig, ThreadedProducer,
};
use rdkafka::{ClientContext, Message};
use tokio::sync::{mpsc, watch};

use super::DestinationOptions;
use super::expiry::{ReplicaShortage, Stamp, UnconfirmedStamps};
use super::outcome::{self, ErrorScope};
use super::record::OutgoingRecord;
use super::topics::{Probe, Topics};
use crate::kafka::KafkaError;
use crate::kafka::connection::{ClientLog, read_token};

/// How often the idle supervisor checks for failures.
const TICK: Duration = Duration::from_millis(100);
/// The wait before new producers are created after a failure.
const RESTART_DELAY: Duration = Duration::from_millis(500);
const REQUEST_RETRY_DELAY: Duration = Duration::from_millis(10);
/// This many failed requests confirm a report that all brokers are down. A pause of this process can cause one.
const FAILED_RECONNECTS_MAX: u32 = 2;
/// Timeout of one metadata request. The next request may go to another broker.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Before an expiry, healthy partitions get this long to confirm their records.
const EXPIRY_GRACE: Duration = Duration::from_millis(250);
/// The limit of each producer's queue: twice the relay's default `window_bytes`.
const QUEUE_BYTES: usize = 16 << 20;
const CONNECT_ADVICE: &str = "start Kafka, or correct the destination's url, login and certificates";

/// Goes with a record to librdkafka, and says where its [`DeliveryReport`] belongs.
pub(super) struct DeliveryTicket {
    /// The record's index in its batch of publishes.
    pub(super) index: usize,
    pub(super) batch: mpsc::UnboundedSender<DeliveryReport>,
    /// Set if the record tests whether a failing partition works again.
    pub(super) probe: Option<Probe>,
}

/// librdkafka's final result for a record. It also comes when a producer is dropped, which purges its queue.
#[derive(Clone, Copy)]
pub(super) struct DeliveryReport {
    pub(super) index: usize,
    /// The partition and the offset of the stored record, or the error.
    pub(super) result: Result<(i32, i64), Code>,
}

/// The state that publishes, callbacks and the supervisor share.
pub(super) struct SharedProducers {
    pub(super) options: DestinationOptions,
    pub(super) topics: Topics,
    /// `None` while the cluster is unavailable. Only the supervisor writes it, and drops the producers.
    producers: RwLock<Option<Producers>>,
    /// Whether the producers take no records, because they are being replaced after an expiry.
    is_expiring: AtomicBool,
    shortage: ReplicaShortage,
    log: ClientLog,
    all_brokers_down: AtomicBool,
    /// Whether a connection has failed since the supervisor last compared the credentials.
    connection_failed: AtomicBool,
    stopped: AtomicBool,
}

pub(super) struct Producers {
    /// The producer for ordinary publishes, which batches its records.
    batching: ThreadedProducer<Callbacks>,
    /// When the unconfirmed records of `batching` were sent.
    unconfirmed: UnconfirmedStamps,
    /// Sends each record in a batch of its own, so that an error belongs to that record. Its records expire one by one.
    quarantine: ThreadedProducer<Callbacks>,
    credentials_hash: u64,
}

impl Producers {
    pub(super) fn new(shared: &Arc<SharedProducers>) -> Result<Self, KafkaError> {
        let options = &shared.options;
        let credentials_hash = options.connect.credentials_hash();
        let mut config = options.connect.client_config("consign-relay");
        let create = |config: &rdkafka::ClientConfig| {
            let producer = config.create_with_context(Callbacks(Arc::clone(shared)));
            producer.map_err(|error| KafkaError::failed("create the Kafka producer", &error))
        };

        // The configured servers may be the ones that have failed.
        let servers = [options.connect.servers.clone(), shared.topics.brokers()].concat();
        config
            .set("bootstrap.servers", servers.join(","))
            .set("acks", "all")
            .set("enable.idempotence", options.idempotence.to_string())
            // The Java client's partitioner. librdkafka's default would put a key in another partition.
            .set("partitioner", "murmur2_random")
            .set("compression.type", options.compression.name())
            .set("linger.ms", options.linger.as_millis().to_string())
            .set("message.max.bytes", options.message_bytes_max.to_string())
            .set(
                "queue.buffering.max.kbytes",
                QUEUE_BYTES.max(options.message_bytes_max).div_ceil(1024).to_string(),
            )
            .set("request.timeout.ms", (options.delivery_timeout / 2).as_millis().to_string());

        // `expiry.rs` replaces both limits, and reads the log. This context logs nothing for a successful request.
        let mut unlimited = config.clone();
        unlimited.set("message.timeout.ms", "0").set("retries", i32::MAX.to_string());
        unlimited.set("debug", "broker").set_log_level(RDKafkaLogLevel::Debug);
        let batching = create(&unlimited)?;

        // With idempotence, each rejected record would interrupt the sequence of the records behind it.
        config.set("enable.idempotence", "false").set("batch.num.messages", "1").set("linger.ms", "0");
        config.set("message.timeout.ms", options.delivery_timeout.as_millis().to_string());
        // Enough for a lost connection, while too few replicas are reported within a second. Following a new leader
        // does not count as a retry.
        config.set("retries", "2");
        Ok(Self {
            batching,
            unconfirmed: UnconfirmedStamps::default(),
            quarantine: create(&config)?,
            credentials_hash,
        })
    }
}

/// The right to send records. It holds a read lock on the producers, so the supervisor cannot expire their records
/// between a caller's check of the partition and its `enqueue`.
pub(super) struct ProducerIntake<'a>(RwLockReadGuard<'a, Option<Producers>>);

impl ProducerIntake<'_> {
    /// Hands the record to librdkafka, which stamps it with the current time. Retention counts from the
    /// timestamp, so a record with the date of an old event would be deleted at once.
    pub(super) fn enqueue(
        &self,
        mode: PublishMode,
        record: &OutgoingRecord<'_>,
        headers: OwnedHeaders,
        ticket: DeliveryTicket,
    ) -> Result<(), Code> {
        let producers = self.0.as_ref().ok_or(Code::Fatal)?;
        // A probe of an unavailable partition will probably fail too. In `batching`, it would expire with the records
        // of all partitions, and hide the broker's error. It can safely fail alone, because it is its partition's
        // only record in flight.
        let is_partition_probe =
            ticket.probe.as_deref().is_some_and(|code| outcome::classify(*code).0 == ErrorScope::Partition);
        let (producer, stamp) = if mode == PublishMode::Quarantine || is_partition_probe {
            (&producers.quarantine, None)
        } else {
            (&producers.batching, Some(producers.unconfirmed.stamp()))
        };

        let record = BaseRecord {
            topic: record.topic,
            partition: record.partition,
            payload: record.value.as_deref(),
            key: record.key.as_deref(),
            timestamp: None,
            headers: Some(headers),
            delivery_opaque: Box::new((ticket, stamp)),
        };
        producer.send(record).map_err(|(error, _)| code_of(&error))
    }
}

impl SharedProducers {
    pub(super) fn new(options: DestinationOptions) -> Self {
        Self {
            options,
            topics: Topics::default(),
            producers: RwLock::default(),
            is_expiring: AtomicBool::new(false),
            shortage: ReplicaShortage::default(),
            log: ClientLog::default(),
            all_brokers_down: AtomicBool::new(false),
            connection_failed: AtomicBool::new(false),
            stopped: AtomicBool::new(false),
        }
    }

    pub(super) fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }

    /// Returns `None` while records are being expired.
    pub(super) fn intake(&self) -> Option<ProducerIntake<'_>> {
        let producers = self.installed();
        (!self.is_expiring.load(Ordering::SeqCst)).then_some(ProducerIntake(producers))
    }

    fn installed(&self) -> RwLockReadGuard<'_, Option<Producers>> {
        self.producers.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the producers, and returns the previous ones.
    fn install(&self, producers: Option<Producers>) -> Option<Producers> {
        std::mem::replace(&mut *self.producers.write().unwrap_or_else(PoisonError::into_inner), producers)
    }

    /// Runs until [`SharedProducers::stop`].
    pub(super) fn supervise(self: &Arc<Self>, first: Producers, readiness: &watch::Sender<Readiness>) {
        let report_unavailable =
            |reason: String| drop(readiness.send_replace(Readiness::Unavailable(reason)));
        let mut first = Some(first);
        while !self.is_stopped() {
            match first.take().map_or_else(|| Producers::new(self), Ok) {
                Ok(producers) if self.connect(&producers, report_unavailable) => {
                    self.install(Some(producers));
                    readiness.send_replace(Readiness::Accepting);
                    report_unavailable(self.serve(readiness));
                    // Dropping the producers discards their queues. The relay publishes those events again, and
                    // a record that arrived much later could be out of order.
                    drop(self.install(None));
                    // This forgets the brokers too, because the configured names may now lead to another cluster.
                    self.topics.clear();
                }
                Ok(_) => {}
                Err(error) => report_unavailable(error.to_string()),
            }
            if !self.is_stopped() {
                thread::park_timeout(RESTART_DELAY);
            }
        }
        report_unavailable("the destination is closed".to_owned());
    }

    /// Returns whether a connection has failed, and new producers would have other credentials.
    fn needs_new_credentials(&self, producers: &Producers) -> bool {
        self.connection_failed.swap(false, Ordering::Relaxed)
            && self.options.connect.credentials_hash() != producers.credentials_hash
    }

    /// Waits for the first response of a broker. Returns false if these producers are of no further use.
    fn connect(&self, producers: &Producers, report_unavailable: impl Fn(String)) -> bool {
        let started = Instant::now();
        let mut has_reported_cause = false;
        while producers.batching.client().fetch_cluster_id(TICK).is_none() {
            if self.is_stopped() || self.needs_new_credentials(producers) {
                return false;
            }
            let silent = !has_reported_cause && started.elapsed() >= self.options.delivery_timeout;
            if let Some(cause) = self.log.take_error().or_else(|| silent.then(|| "no response".to_owned())) {
                // Without the duration at its end, the reason stays the same and the relay logs it once.
                let cause = cause.split(" (after ").next().unwrap_or_default();
                report_unavailable(format!("cannot connect to Kafka: {cause}; {CONNECT_ADVICE}"));
                has_reported_cause = true;
            }
            thread::sleep(REQUEST_RETRY_DELAY);
        }
        self.all_brokers_down.store(false, Ordering::Relaxed);
        true
    }

    /// Looks up topics until the producers must be replaced, and returns the reason.
    fn serve(self: &Arc<Self>, readiness: &watch::Sender<Readiness>) -> String {
        let mut successors = None;
        let mut silent_since = None;
        let mut failed_reconnects = 0;
        while !self.is_stopped() {
            if let Err(error) = self.expire_records(&mut successors) {
                return error.to_string();
            }

            let producers = self.installed();
            let producers = producers.as_ref().expect("the supervisor has installed them");
            let client = producers.batching.client();
            if let Some((_, cause)) = client.fatal_error() {
                return format!("the Kafka producer failed and is being replaced: {cause}");
            }
            if self.needs_new_credentials(producers) {
                return "a connection to Kafka failed, and the producer is being replaced to use new credentials".into();
            }

            // librdkafka also reports this state between two addresses of one host, so verify it.
            let is_reported_down = self.all_brokers_down.load(Ordering::Relaxed);
            let wanted = self.topics.next_wanted();
            if wanted.is_none() && !is_reported_down {
                thread::park_timeout(TICK);
                continue;
            }

            let topic = wanted.or_else(|| self.topics.any_known());
            let started = Instant::now();
            // The request blocks this thread, so it must end when the oldest record is due to expire.
            let waited = producers.unconfirmed.longest_wait();
            let until_expiry =
                self.shortage.timeout(waited, self.options.delivery_timeout).saturating_sub(waited);
            let Ok(metadata) =
                client.fetch_metadata(topic.as_deref(), until_expiry.clamp(TICK, REQUEST_TIMEOUT))
            else {
                failed_reconnects += u32::from(is_reported_down);
                let silent = silent_since.get_or_insert_with(Instant::now).elapsed();
                if failed_reconnects >= FAILED_RECONNECTS_MAX || silent >= self.options.delivery_timeout {
                    let cause = self.log.take_error().unwrap_or_else(|| "no response".to_owned());
                    return format!("lost the connection to Kafka: {cause}; {CONNECT_ADVICE}");
                }
                thread::sleep(REQUEST_RETRY_DELAY);
                continue;
            };

            silent_since = None;
            failed_reconnects = 0;
            self.all_brokers_down.store(false, Ordering::Relaxed);
            if let Some(topic) = topic {
                if let Some(partition) = self.topics.looked_up(&topic, started, &metadata).first() {
                    self.warn_unavailable(&topic, *partition, Code::LeaderNotAvailable);
                }
                let error = metadata.topics().first().and_then(|found| found.error().map(Code::from));
                if let Some(code @ Code::TopicAuthorizationFailed) = error {
                    self.log.warn(&format!("events are waiting: {}", outcome::describe(code, &topic)));
                }
                // Wake the batches that wait for this lookup.
                readiness.send_modify(|_| {});
            }
        }
        "the destination is closed".to_owned()
    }

    /// Withdraws all records of the producers once the oldest has expired. Their partitions then count as unavailable,
    /// and the `successors` serve the others. Those are created at half the timeout, so that they can connect in time.
    ///
    /// librdkafka cannot withdraw the records of one partition. And a purged producer is of no further use, because
    /// its sequence numbers have a gap (`rd_kafka_toppar_purge_queues`).
    fn expire_records(self: &Arc<Self>, successors: &mut Option<Producers>) -> Result<(), KafkaError> {
        let longest_wait =
            || self.installed().as_ref().map_or(Duration::ZERO, |it| it.unconfirmed.longest_wait());
        let waited = longest_wait();
        let timeout = self.shortage.timeout(waited, self.options.delivery_timeout);

        if waited < timeout / 2 {
            *successors = None;
        } else if successors.is_none() {
            *successors = Some(Producers::new(self)?);
        }
        if waited < timeout {
            return Ok(());
        }

        self.is_expiring.store(true, Ordering::SeqCst);
        thread::sleep(EXPIRY_GRACE.min(timeout / 8));
        let expired = if longest_wait() >= timeout { self.install(successors.take()) } else { None };
        for producer in expired.iter().flat_map(|expired| [&expired.batching, &expired.quarantine]) {
            producer.purge(PurgeConfig::default().queue().inflight());
            // This only waits for the delivery reports. A record without one fails at its publish deadline.
            let _ = producer.flush(REQUEST_TIMEOUT);
        }
        self.is_expiring.store(false, Ordering::SeqCst);
        Ok(())
    }

    fn warn_unavailable(&self, topic: &str, partition: i32, code: Code) {
        let reason = outcome::describe(code, topic);
        self.log.warn(&format!("events for partition {partition} are waiting: {reason}"));
    }
}

struct Callbacks(Arc<SharedProducers>);

impl ClientContext for Callbacks {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, file: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        read_token(file)
    }

    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        if matches!(level, RDKafkaLogLevel::Debug) {
            self.0.shortage.read_log(facility, message);
        } else {
            self.0.log.log(level, facility, message);
        }
    }

    fn error(&self, error: rdkafka::error::KafkaError, reason: &str) {
        self.0.connection_failed.store(true, Ordering::Relaxed);
        if code_of(&error) == Code::AllBrokersDown {
            self.0.all_brokers_down.store(true, Ordering::Relaxed);
        }
        self.0.log.error(error, reason);
    }
}

impl ProducerContext for Callbacks {
    type DeliveryOpaque = Box<(DeliveryTicket, Option<Stamp>)>;

    fn delivery(&self, result: &DeliveryResult<'_>, opaque: Self::DeliveryOpaque) {
        let (ticket, _stamp) = *opaque;
        let (record, error) = match result {
            Ok(record) => (record, None),
            Err((error, record)) => (record, Some(code_of(error))),
        };
        // A purge by `expire_records` stands for a timeout.
        let error = error.map(|code| match code {
            Code::PurgeQueue | Code::PurgeInflight if self.0.is_expiring.load(Ordering::SeqCst) => {
                Code::MessageTimedOut
            }
            code => code,
        });
        if error.is_none_or(|code| {
            matches!(outcome::classify(code).0, ErrorScope::Partition | ErrorScope::DeniedTopic)
        }) {
            self.0.topics.record_delivery(record, ticket.probe, error);
            if let Some(code) = error {
                self.0.warn_unavailable(record.topic(), record.partition(), code);
            }
        }
        let result = error.map_or(Ok((record.partition(), record.offset())), Err);
        // The batch may have ended at its deadline.
        let _ = ticket.batch.send(DeliveryReport { index: ticket.index, result });
    }
}

fn code_of(error: &rdkafka::error::KafkaError) -> Code {
    error.rdkafka_error_code().unwrap_or(Code::Fail)
}
