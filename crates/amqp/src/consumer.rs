//! Consumers, their deliveries, and the handles that acknowledge or reject a delivery.
//!
//! The connection's task receives the messages, and queues them for [`Consumer::next`]. To *settle* a delivery is
//! to acknowledge or reject it, which works only on the channel that received it. The consumer and each
//! [`DeliveryHandle`] therefore share a `ChannelLease`, which keeps that channel open until the last is dropped.

use std::fmt;
use std::num::{NonZeroU16, NonZeroU64};
use std::sync::{Arc, OnceLock};

use bytes::{BufMut, Bytes};
use tokio::sync::mpsc;

use crate::command::{ChannelKey, ChannelLease, ConnectionCommand, Sink};
use crate::error::{ChannelError, ChannelId, ConsumerEnd};
use crate::method::{self, DeliveryArguments, RawContent, ServerMethod};
use crate::properties::{Properties, UndecodableProperties};
use crate::request::{Declaration, cancel, fixed_method, give_back};
use crate::table::FieldTable;

/// Options of a [`Consumer`].
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumeOptions {
    /// Maximum number of unsettled deliveries.
    pub prefetch: NonZeroU16,
    /// The connection stops reading while this many body bytes are unsettled, which bounds memory use to
    /// within one message. Do not set a limit on a shared connection.
    pub bytes_max: usize,
    /// The consumer tag. If empty, the broker generates one.
    pub consumer_tag: String,
    /// Whether to request exclusive access to the queue.
    pub exclusive: bool,
    /// Additional arguments, such as `x-priority`.
    pub arguments: FieldTable,
}

impl ConsumeOptions {
    /// Returns options for a non-exclusive consumer with a generated tag.
    pub fn new(prefetch: NonZeroU16) -> Self {
        Self {
            prefetch,
            bytes_max: usize::MAX,
            consumer_tag: String::new(),
            exclusive: false,
            arguments: FieldTable::new(),
        }
    }
}

/// A consumer with its own channel.
#[derive(Debug)]
pub struct Consumer {
    lease: Arc<ChannelLease>,
    tag: String,
    deliveries: mpsc::UnboundedReceiver<(DeliveryArguments, RawContent)>,
    end: Arc<OnceLock<ConsumerEnd>>,
}

impl Consumer {
    pub(crate) async fn start(
        lease: ChannelLease,
        queue: &str,
        options: &ConsumeOptions,
    ) -> Result<Self, ChannelError> {
        let channel = lease.id.number;
        let mut qos = bytes::BytesMut::with_capacity(7);
        // A prefetch size of 0 sets no limit in bytes.
        qos.put_u32(0);
        qos.put_u16(options.prefetch.get());
        // global = false applies the limit per consumer. RabbitMQ 4.3 rejects a global limit.
        qos.put_u8(0);
        let qos = fixed_method(channel, method::BASIC_QOS, &qos);
        lease.call(qos, &[method::BASIC_QOS_OK], None).await?;

        let consume = Declaration {
            channel,
            id: method::BASIC_CONSUME,
            names: &[("queue", queue), ("consumer_tag", &options.consumer_tag)],
            // no-local, no-ack, exclusive, no-wait
            flags: Some(&[false, false, options.exclusive, false]),
            arguments: Some(&options.arguments),
        };
        let (sender, deliveries) = mpsc::unbounded_channel();
        let end = Arc::new(OnceLock::new());
        let sink = Sink {
            deliveries: sender,
            prefetch: options.prefetch.get(),
            bytes_max: options.bytes_max,
            end: Arc::clone(&end),
        };

        let reply = lease.call(consume.encode()?, &[method::BASIC_CONSUME_OK], Some(sink)).await?;
        let tag = match reply.method {
            ServerMethod::ConsumeOk { consumer_tag } => consumer_tag,
            _ => options.consumer_tag.clone(),
        };
        Ok(Self { lease: Arc::new(lease), tag, deliveries, end })
    }

    /// Returns the consumer tag.
    pub fn tag(&self) -> &str {
        &self.tag
    }

    /// Returns the channel's id.
    pub fn id(&self) -> ChannelId {
        self.lease.id
    }

    /// Waits for the next delivery, or returns `None` once the consumer has [`ended`](Self::ended). Cancel
    /// safe. Buffered deliveries are discarded when the channel closes, because the broker redelivers them.
    pub async fn next(&mut self) -> Option<Delivery> {
        let (origin, content) = self.deliveries.recv().await?;
        if !self.lease.is_open() {
            self.deliveries.close();
            while self.deliveries.try_recv().is_ok() {}
            return None;
        }
        Some(Delivery::new(Arc::clone(&self.lease), origin, &content))
    }

    /// Returns why the consumer ended, or `None` while it is active.
    pub fn ended(&self) -> Option<ConsumerEnd> {
        self.end.get().cloned().or_else(|| self.lease.ended().map(ConsumerEnd::Channel))
    }

    /// Stops new deliveries. Existing handles stay valid, and [`next`](Self::next) still returns buffered
    /// deliveries. When the consumer and its last handle are dropped, the channel closes and unsettled
    /// messages return to their positions in the queue.
    pub async fn cancel(&mut self) -> Result<(), ChannelError> {
        if self.end.get().is_none() {
            let frame = cancel(self.lease.id.number, &self.tag, false)?;
            self.lease.call(frame, &[method::BASIC_CANCEL_OK], None).await?;
            // If the server cancelled the consumer first, keep that reason.
            let _ = self.end.set(ConsumerEnd::CancelledByClient);
            self.deliveries.close();
        }
        Ok(())
    }

    /// Discards further deliveries to save memory. They stay unacknowledged on the broker.
    pub fn keep_no_more(&mut self) {
        self.deliveries.close();
    }

    /// Requeues all unsettled deliveries with a single `basic.nack`. Their handles must not be used
    /// afterwards.
    ///
    /// A single nack is needed because a quorum queue accepts only a few dozen settlements at a time from one
    /// channel. The broker buffers the rest and discards them when the channel closes.
    pub fn give_back(self) {
        drop(self.lease.commands.send(ConnectionCommand::RequeueAll { key: self.lease.key }));
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        // Handles can keep the channel open after the consumer is dropped, so stop further deliveries.
        if self.lease.is_open()
            && self.end.get().is_none()
            && let Ok(frame) = cancel(self.lease.id.number, &self.tag, true)
        {
            drop(self.lease.commands.send(ConnectionCommand::Send { key: self.lease.key, frame }));
        }
    }
}

/// A message received from a queue.
#[derive(Debug)]
pub struct Delivery {
    /// The handle that acknowledges or rejects the message.
    pub handle: DeliveryHandle,
    /// The exchange to which the message was published.
    pub exchange: String,
    /// The routing key with which the message was published.
    pub routing_key: String,
    /// Whether the message may have been delivered before.
    pub redelivered: bool,
    /// The consumer tag, or empty for a message fetched with `basic.get`.
    pub consumer_tag: String,
    /// The message's properties. A decoding error affects only this delivery.
    pub properties: Result<Properties, UndecodableProperties>,
    pub body: Bytes,
}

impl Delivery {
    pub(crate) fn new(lease: Arc<ChannelLease>, origin: DeliveryArguments, content: &RawContent) -> Self {
        let DeliveryArguments { consumer_tag, tag, redelivered, exchange, routing_key } = origin;
        Self {
            handle: DeliveryHandle { lease, tag },
            exchange,
            routing_key,
            redelivered,
            consumer_tag,
            properties: Properties::decode(&content.properties),
            body: content.body.clone(),
        }
    }
}

/// Identifies a delivery in logs and messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DeliveryId {
    pub channel: ChannelId,
    /// The delivery tag on that channel.
    pub tag: NonZeroU64,
}

impl fmt::Display for DeliveryId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.channel, self.tag)
    }
}

/// The delivery cannot be settled because its channel is closed. The broker will redeliver the message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot settle delivery {id}: {reason}")]
pub struct HandleLost {
    pub id: DeliveryId,
    /// Why the channel closed.
    pub reason: ChannelError,
}

/// A handle that settles (acknowledges or rejects) one delivery on the channel that received it.
///
/// Settling only queues a frame, because AMQP sends no reply. A channel's frames reach the broker in call
/// order. If the handle is dropped, the message is requeued when the channel closes.
#[derive(Debug)]
#[must_use]
pub struct DeliveryHandle {
    lease: Arc<ChannelLease>,
    tag: NonZeroU64,
}

impl DeliveryHandle {
    /// Returns the delivery's id.
    pub fn id(&self) -> DeliveryId {
        DeliveryId { channel: self.lease.id, tag: self.tag }
    }

    /// Returns whether the delivery's channel is still open.
    pub fn is_valid(&self) -> bool {
        self.lease.is_open()
    }

    /// Acknowledges the message.
    ///
    /// Acks that are queued at the same time share a frame if all earlier deliveries are settled. An ack is
    /// never delayed to wait for others.
    pub fn ack(self) -> Result<(), HandleLost> {
        self.settle(|key, tag| ConnectionCommand::Ack { key, tag })
    }

    /// Rejects the message with `basic.nack`. Without `requeue`, the broker dead-letters or drops it.
    pub fn nack(self, requeue: bool) -> Result<(), HandleLost> {
        self.give_back(method::BASIC_NACK, requeue)
    }

    /// Like [`nack`](Self::nack), but uses the standard `basic.reject` method.
    pub fn reject(self, requeue: bool) -> Result<(), HandleLost> {
        self.give_back(method::BASIC_REJECT, requeue)
    }

    fn give_back(self, id: method::MethodId, requeue: bool) -> Result<(), HandleLost> {
        let frame = give_back(self.lease.id.number, id, self.tag.get(), requeue);
        self.settle(|key, tag| ConnectionCommand::Nack { key, tags: tag..=tag, frame })
    }

    fn settle(self, command: impl FnOnce(ChannelKey, u64) -> ConnectionCommand) -> Result<(), HandleLost> {
        if let Some(reason) = self.lease.ended() {
            return Err(HandleLost { id: self.id(), reason });
        }
        let command = command(self.lease.key, self.tag.get());
        self.lease.commands.send(command).map_err(|_| HandleLost { id: self.id(), reason: self.lease.lost() })
    }
}
