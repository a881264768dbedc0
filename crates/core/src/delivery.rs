//! Deliveries: a message from a broker, together with a receipt that can acknowledge it once.

use std::borrow::Cow;
use std::future::Future;
use std::time::Duration;

use bytes::Bytes;

use crate::event::Headers;
use crate::json::Json;

/// A message as it came from a broker.
#[derive(Clone, Debug, Default)]
pub struct Message {
    /// The message id: the event id, when consign published it.
    pub id: Option<String>,
    /// The message type: the event's type.
    pub message_type: Option<String>,
    /// Headers with a text form.
    pub headers: Headers,
    /// The body, unchanged.
    pub body: Bytes,
    /// Whether the broker may have delivered the message before.
    pub redelivered: bool,
    /// The broker's delivery count, or 1 if the broker keeps none. It is not a count of attempts: closing a
    /// channel raises it for every unacknowledged message.
    pub delivery_count: u32,
    /// The queue or topic that the message came from.
    pub source: String,
    /// The error, if properties or headers could not be decoded. Such a message must be dead-lettered.
    pub undecodable: Option<String>,
}

/// The header in which a log's source stores the record's key. Headers survive parking and dead-lettering.
pub const KEY_HEADER: &str = "consign-record-key";
/// The header in which a log's source stores the record's partition, in decimal.
pub const PARTITION_HEADER: &str = "consign-record-partition";
/// The header in which a log's source stores the record's offset, in decimal.
pub const OFFSET_HEADER: &str = "consign-record-offset";

/// The header that marks a message whose payload is null rather than empty.
pub const NULL_PAYLOAD_HEADER: &str = "consign-null";

/// The place of a record in a partitioned log, such as a Kafka topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Position {
    /// The partition, from 0.
    pub partition: i32,
    /// The offset within the partition, from 0.
    pub offset: i64,
}

impl Position {
    /// Creates a position.
    pub const fn new(partition: i32, offset: i64) -> Self {
        Self { partition, offset }
    }
}

impl Message {
    /// Returns the key of a Kafka record, or the group of another producer's message in an SQS FIFO queue. A key that is
    /// not text is given as `0x` and hexadecimal digits.
    pub fn key(&self) -> Option<&str> {
        self.header(KEY_HEADER)
    }

    /// Returns the partition and offset of a Kafka record. Its topic is [`Message::source`].
    pub fn position(&self) -> Option<Position> {
        let partition = self.header(PARTITION_HEADER)?;
        let offset = self.header(OFFSET_HEADER)?;
        Some(Position::new(partition.parse().ok()?, offset.parse().ok()?))
    }

    /// Sets the record's key and position, and removes any that its producer wrote into the headers.
    pub fn set_record(&mut self, key: Option<String>, position: Position) {
        self.headers.retain(|(name, _)| !is_record_header(name));
        self.headers.extend(key.map(|key| (KEY_HEADER.into(), key)));
        self.headers.push((PARTITION_HEADER.into(), position.partition.to_string()));
        self.headers.push((OFFSET_HEADER.into(), position.offset.to_string()));
    }

    /// Returns whether the payload is null, which in a compacted topic deletes the record's key.
    pub fn is_tombstone(&self) -> bool {
        self.body.is_empty() && self.header(NULL_PAYLOAD_HEADER).is_some()
    }

    /// Returns whether the record had no id, so that its source made one: `TOPIC:PARTITION:OFFSET:TIMESTAMP`.
    pub fn has_position_id(&self) -> bool {
        let mut parts = self.id.as_deref().unwrap_or_default().rsplit(':').skip(1);
        [OFFSET_HEADER, PARTITION_HEADER]
            .iter()
            .all(|name| parts.next().is_some_and(|part| self.header(name) == Some(part)))
    }

    /// Returns the last value of a header that is not empty. Kafka allows a name twice, and its clients read the last.
    pub fn last_header(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .rfind(|(known, value)| known == name && !value.is_empty())
            .map(|(_, value)| value.as_str())
    }

    /// Like [`Self::last_header`], without the quotes of a JSON string. Spring's header mapper adds those
    /// (`micronaut-projects/micronaut-core#605`).
    pub fn text_header(&self, name: &str) -> Option<Cow<'_, str>> {
        let value = self.last_header(name)?;
        Some(match value.starts_with('"').then(|| Json::parse(value.as_bytes())) {
            Some(Ok(Json::Text(unquoted))) => unquoted.into(),
            _ => value.into(),
        })
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }
}

pub(crate) fn is_record_header(name: &str) -> bool {
    [KEY_HEADER, PARTITION_HEADER, OFFSET_HEADER].contains(&name)
}

/// Permission to acknowledge a delivery. Only this crate creates permits, and only after a commit.
///
/// ```
/// # use consign_core::delivery::{AckPermit, Receipt};
/// async fn acknowledge(receipt: impl Receipt, permit: AckPermit) {
///     let _ = receipt.ack(permit).await;
/// }
/// ```
///
/// ```compile_fail,E0423
/// # use consign_core::delivery::{AckPermit, Receipt};
/// async fn acknowledge(receipt: impl Receipt) {
///     let _ = receipt.ack(AckPermit(())).await;
/// }
/// ```
#[derive(Debug)]
pub struct AckPermit(pub(crate) ());

/// The receipt's channel closed or its lease expired, so the message will be redelivered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the delivery's channel is gone, so the message will be redelivered: {0}")]
pub struct ReceiptLost(pub String);

/// An adapter's handle for one delivery, such as a channel and a delivery tag. It can be used only once.
pub trait Receipt: Send + Sized {
    /// Acknowledges the delivery.
    fn ack(self, permit: AckPermit) -> impl Future<Output = Result<(), ReceiptLost>> + Send;

    /// Returns the delivery to the broker, to be redelivered after about `delay`.
    fn retry(self, delay: Duration) -> impl Future<Output = Result<(), ReceiptLost>> + Send;

    /// Moves the delivery to the broker's own dead-letter queue, or acknowledges it if the broker has none.
    /// Called after the dead letter was committed to the database.
    fn put_aside(self, permit: AckPermit) -> impl Future<Output = Result<(), ReceiptLost>> + Send {
        self.ack(permit)
    }

    /// Returns true if a failed delivery must go back to the broker instead of being parked, either to
    /// preserve message order or because the broker should count the attempts.
    fn stays_with_broker(&self) -> bool {
        false
    }

    /// Returns true if [`Receipt::retry`] keeps the message in this process, so that the broker counts no delivery.
    fn retries_locally(&self) -> bool {
        false
    }

    /// Returns true if the broker has given the message to another consumer, so that it should not be started here.
    fn is_stale(&self) -> bool {
        false
    }

    /// Returns the number of earlier failed attempts, if the source tracks it. Brokers only count deliveries.
    fn refusals(&self) -> Option<u32> {
        None
    }

    /// Returns the time since the delivery was first parked, or zero if it comes from a broker.
    #[doc(hidden)]
    fn parked_for(&self) -> Duration {
        Duration::ZERO
    }
}

/// A message and the receipt that acknowledges it.
#[must_use = "a dropped delivery is delivered again only when its channel closes"]
#[derive(Debug)]
pub struct Delivery<R> {
    /// The message.
    pub message: Message,
    /// The receipt. The inbox takes ownership of it.
    pub receipt: R,
}
