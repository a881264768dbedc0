//! Consumes one topic as a member of a consumer group.
//!
//! [`Offsets`] decides what is handed out and committed. `member` runs the client on a thread of its own, `group`
//! handles its callbacks, `fetch_size` adapts the size of its fetches, and `record` converts records to messages.

use std::num::NonZeroU16;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consign_core::delivery::{AckPermit, Delivery, Message, Receipt, ReceiptLost};
use consign_core::offsets::{Offsets, Ticket};
use consign_core::ports::{Source, SourceFailure};
use consign_core::time::Monotonic;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use self::fetch_size::FetchSize;
use super::{ConnectOptions, KafkaError, check_topic_name};

mod fetch_size;
mod group;
mod member;
pub(super) mod record;

/// How long `close` waits for the last commit and for leaving the group.
const CLOSE_WAIT: Duration = Duration::from_secs(5);

/// What a consumer does when the next offset to read is no longer in the log. Both choices log an error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnLostRecords {
    /// Stop reading that partition, and keep its committed offset. Other partitions are not affected.
    #[default]
    Stop,
    /// Continue with the oldest record that the partition still has.
    Continue,
}

/// Options of a [`KafkaSource`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SourceOptions {
    /// The cluster.
    pub connect: ConnectOptions,
    /// The topic. The source waits for a topic that does not exist yet.
    pub topic: String,
    /// The consumer group. A partition without a committed offset is read from its beginning.
    pub group: String,
    /// The event types to deliver, each exact or a prefix with `*`. Empty means all. A record of another type counts
    /// as finished, but a record without a type is delivered.
    pub event_types: Vec<String>,
    /// Maximum number of unacknowledged records. Default: 200.
    pub prefetch: NonZeroU16,
    /// Maximum size of the unacknowledged records, which one record may exceed. Default: 64 MiB.
    pub held_bytes: usize,
    /// Maximum size of one fetch from one broker, as it is stored: 4 KiB to 64 MiB. A broker still returns one
    /// whole batch of any size. The client decompresses a response at once, so its memory is this size times the
    /// compression ratio. Default: 16 KiB.
    pub fetch_bytes: usize,
    /// Whether the default `fetch_bytes` grows, up to 1 MiB, if it limits the rate and the records compress little. The
    /// consumer joins its group again for that. Any other `fetch_bytes` is fixed. Default: true.
    pub adapts_fetch_bytes: bool,
    /// The header with the type that `event_types` is compared with, if a record has it.
    pub type_header: Option<String>,
    /// What to do when records were deleted before they were read.
    pub on_lost_records: OnLostRecords,
    /// How long the partitions of a crashed member stay unread. Default: 45 s. Brokers allow 6 s to 30 min by default.
    pub session_timeout: Duration,
}

impl SourceOptions {
    /// Returns the default options.
    pub fn new(connect: ConnectOptions, topic: impl Into<String>, group: impl Into<String>) -> Self {
        Self {
            connect,
            topic: topic.into(),
            group: group.into(),
            event_types: Vec::new(),
            prefetch: const { NonZeroU16::new(200).unwrap() },
            held_bytes: 64 << 20,
            fetch_bytes: fetch_size::INITIAL_BYTES,
            adapts_fetch_bytes: true,
            type_header: None,
            on_lost_records: OnLostRecords::default(),
            session_timeout: Duration::from_secs(45),
        }
    }

    /// Returns whether `event_types` excludes the message.
    fn skips(&self, message: &Message) -> bool {
        let named = self.type_header.as_deref().and_then(|name| message.text_header(name));
        let Some(found) = named.as_deref().or(message.message_type.as_deref()) else { return false };
        let matches = |wanted: &String| {
            wanted.strip_suffix(['*', '#']).map_or(wanted == found, |prefix| found.starts_with(prefix))
        };
        !self.event_types.is_empty() && !self.event_types.iter().any(matches)
    }
}

/// The life cycle of a source, which only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SourceStage {
    Open,
    /// No more records are handed out, but acknowledgements are still committed.
    Stopped,
    /// The thread commits for the last time, and leaves the group.
    Closed,
}

#[derive(Debug)]
struct KafkaSourceState {
    offsets: Offsets<Arc<Message>>,
    stage: SourceStage,
    fetch_size: FetchSize,
}

/// What the source, its receipts and its thread share.
#[derive(Debug)]
struct SharedKafkaSource {
    options: SourceOptions,
    /// The zero point of the monotonic clock.
    origin: Instant,
    state: Mutex<KafkaSourceState>,
    /// Wakes the thread when there is room for records, when a revocation may end, or when the source closes.
    changed: Condvar,
    /// Wakes `next`.
    arrived: Notify,
    /// How often the consumer has found that records were lost before it read them.
    lost_ranges: Arc<AtomicU64>,
    failure: SourceFailure,
}

impl SharedKafkaSource {
    fn state(&self) -> MutexGuard<'_, KafkaSourceState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Monotonic {
        Monotonic::new(self.origin.elapsed())
    }

    /// Blocks the calling thread while `condition` holds, for at most `limit`.
    fn wait_while(&self, limit: Duration, condition: impl Fn(&KafkaSourceState) -> bool) {
        drop(self.changed.wait_timeout_while(self.state(), limit, |state| condition(state)));
    }

    fn advance_to(&self, stage: SourceStage) {
        let mut state = self.state();
        state.stage = state.stage.max(stage);
        self.changed.notify_one();
    }
}

/// A source that consumes one topic. It reconnects and rejoins its group automatically.
#[derive(Debug)]
pub struct KafkaSource {
    shared: Arc<SharedKafkaSource>,
    /// Closed when the thread has ended.
    running: watch::Receiver<()>,
}

impl KafkaSource {
    /// Joins the group in the background. Fails if the options are invalid, but not if the cluster is down.
    pub fn new(options: SourceOptions) -> Result<Self, KafkaError> {
        check_topic_name(&options.topic)?;
        if options.group.is_empty() {
            return Err(KafkaError::new("the name of the consumer group is empty; name a group"));
        }
        let offsets = Offsets::new(options.prefetch.get().into(), options.held_bytes);
        let fetch_size = FetchSize::new(options.fetch_bytes, options.adapts_fetch_bytes);
        let shared = Arc::new(SharedKafkaSource {
            options,
            origin: Instant::now(),
            state: Mutex::new(KafkaSourceState { offsets, stage: SourceStage::Open, fetch_size }),
            changed: Condvar::new(),
            arrived: Notify::new(),
            lost_ranges: Arc::default(),
            failure: SourceFailure::default(),
        });
        let (alive, running) = watch::channel(());
        let member = member::GroupClient::new(&shared, None)?;
        let thread = std::thread::Builder::new().name("kafka-consumer".into()).spawn(move || {
            member.run();
            drop(alive);
        });
        thread.map_err(|error| KafkaError::new(format!("cannot start the consumer's thread: {error}")))?;
        Ok(Self { shared, running })
    }
}

impl Source for KafkaSource {
    type Receipt = KafkaReceipt;

    async fn next(&mut self) -> Option<Delivery<KafkaReceipt>> {
        loop {
            let now = self.shared.now();
            let (taken, retry_at) = {
                let mut state = self.shared.state();
                if state.stage != SourceStage::Open {
                    return None;
                }
                (state.offsets.take(now), state.offsets.next_retry())
            };
            if let Some((ticket, record, redelivered)) = taken {
                let receipt = KafkaReceipt { shared: Arc::clone(&self.shared), ticket: Some(ticket) };
                return Some(Delivery {
                    message: Message { redelivered, ..Message::clone(&record) },
                    receipt,
                });
            }
            tokio::select! {
                () = self.shared.arrived.notified() => {}
                () = sleep(retry_at.unwrap_or(now).since(now)), if retry_at.is_some() => {}
                _ = self.running.changed() => return None,
            }
        }
    }

    fn failure(&self) -> Option<SourceFailure> {
        Some(self.shared.failure.clone())
    }

    fn lost_ranges(&self) -> Option<Arc<AtomicU64>> {
        Some(Arc::clone(&self.shared.lost_ranges))
    }

    /// The member keeps its partitions until it is closed, so that the last acknowledgements can be committed.
    async fn stop(&mut self) {
        self.shared.advance_to(SourceStage::Stopped);
    }

    /// Commits the finished records and leaves the group.
    async fn close(mut self) {
        self.shared.advance_to(SourceStage::Closed);
        if timeout(CLOSE_WAIT, self.running.changed()).await.is_err() {
            tracing::warn!(
                group = self.shared.options.group,
                "Kafka did not confirm the last offsets before shutdown; their records may be delivered again"
            );
        }
    }
}

impl Drop for KafkaSource {
    /// The thread commits and leaves the group in the background.
    fn drop(&mut self) {
        self.shared.advance_to(SourceStage::Closed);
    }
}

/// The receipt of one record. Dropping it delivers the record again.
///
/// The methods return immediately, and the offset is committed later. If that commit is lost, the record is delivered
/// again and the consumer skips it as a duplicate.
#[derive(Debug)]
pub struct KafkaReceipt {
    shared: Arc<SharedKafkaSource>,
    /// `None` once the record is settled.
    ticket: Option<Ticket>,
}

impl KafkaReceipt {
    /// Finishes the record, or hands it out again after `retry`.
    fn settle(&mut self, retry: Option<Duration>) -> Result<(), ReceiptLost> {
        let Some(ticket) = self.ticket.take() else { return Ok(()) };
        let mut state = self.shared.state();
        // The thread may be waiting for room for more records, or for the last tickets of a revoked
        // partition.
        let awaited = state.offsets.is_full() || state.offsets.is_stale(&ticket);
        let result = match retry {
            None => state.offsets.finish(ticket),
            Some(delay) => state.offsets.retry(ticket, self.shared.now().plus(delay)),
        };
        drop(state);
        if awaited {
            self.shared.changed.notify_one();
        }
        if retry.is_some() {
            self.shared.arrived.notify_one();
        }
        result
    }
}

impl Receipt for KafkaReceipt {
    async fn ack(mut self, _: AckPermit) -> Result<(), ReceiptLost> {
        self.settle(None)
    }

    async fn retry(mut self, delay: Duration) -> Result<(), ReceiptLost> {
        self.settle(Some(delay))
    }

    fn is_stale(&self) -> bool {
        self.ticket.as_ref().is_some_and(|ticket| self.shared.state().offsets.is_stale(ticket))
    }
}

impl Drop for KafkaReceipt {
    fn drop(&mut self) {
        // If the partition was revoked, its next owner reads the record.
        let _ = self.settle(Some(Duration::ZERO));
    }
}
