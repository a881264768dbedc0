//! Converts a message from a proxy's gRPC response into the [`Received`] that `Consumer::receive` returns.
//!
//! The broker hides a delivered message from other consumers for its *invisible duration*. Within that time, the
//! consumer uses the delivery's [`Handle`] to acknowledge or postpone it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use tokio::time::Instant;

use crate::body;
use crate::generated::messages::{self, Resource};
use crate::message::date;
use crate::options::Address;
use crate::route::RoutedBroker;
use crate::transport::ProxyLink;

/// The receipt handle of one delivery, valid until its invisible duration ends. Calls such as `ack` consume
/// the handle and return it if they fail.
#[derive(Debug)]
#[must_use = "a delivery that is not settled comes again"]
pub struct Handle {
    pub(super) origin: Arc<DeliveryOrigin>,
    pub(super) message_id: String,
    pub(super) receipt: String,
    /// When the handle was received. The broker issued it no later than this.
    pub(super) received_at: Instant,
}

/// Where a delivery came from, and so where the calls that settle it must go.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct DeliveryOrigin {
    pub(super) topic: Resource,
    /// The broker's proxies, starting with the one that made the delivery.
    pub(super) addresses: Vec<Address>,
}

impl Handle {
    /// The id of the message.
    pub fn message_id(&self) -> &str {
        &self.message_id
    }

    /// Returns the receipt handle as a string. It differs for each delivery.
    pub fn as_str(&self) -> &str {
        &self.receipt
    }
}

/// A received message.
#[derive(Debug)]
pub struct Received {
    pub topic: String,
    /// The producer-assigned id, which all copies of the message share.
    pub message_id: String,
    pub tag: Option<String>,
    pub keys: Vec<String>,
    /// The message group.
    pub group: Option<String>,
    /// The decompressed body, or the raw body if `undecodable` is set.
    pub body: Bytes,
    /// The reason why decoding the body failed, such as a digest mismatch or an unsupported compression.
    pub undecodable: Option<String>,
    /// User properties.
    pub properties: BTreeMap<String, String>,
    /// The trace context sent with the message.
    pub trace_context: Option<String>,
    /// The creation time, by the producer's clock.
    pub born_at: Option<SystemTime>,
    /// The number of this delivery, starting at 1.
    pub delivery_attempt: u32,
    /// The name of the broker that holds the message.
    pub broker: String,
    /// The queue on that broker.
    pub queue_id: i32,
    /// Offset in the queue.
    pub offset: i64,
    /// The handle for acknowledging this delivery.
    pub handle: Handle,
}

impl Received {
    pub(super) fn new(message: messages::Message, link: &ProxyLink, broker: &RoutedBroker) -> Self {
        let messages::Message { topic, user_properties, system_properties, body } = message;
        let topic = topic.unwrap_or_default();
        let system = system_properties.unwrap_or_default();
        let (body, undecodable) = body::decode(body, &system);

        let others = broker.addresses.iter().filter(|address| *address != link.address());
        let addresses = std::iter::once(link.address()).chain(others).cloned().collect();
        let handle = Handle {
            origin: Arc::new(DeliveryOrigin { topic: topic.clone(), addresses }),
            message_id: system.message_id.clone(),
            receipt: system.receipt_handle.unwrap_or_default(),
            received_at: Instant::now(),
        };

        Self {
            topic: topic.name,
            message_id: system.message_id,
            tag: system.tag,
            keys: system.keys,
            group: system.message_group,
            body,
            undecodable,
            properties: user_properties,
            trace_context: system.trace_context,
            born_at: date(system.born_timestamp.as_ref()),
            delivery_attempt: system
                .delivery_attempt
                .and_then(|attempt| attempt.try_into().ok())
                .unwrap_or(1),
            broker: broker.name.clone(),
            queue_id: system.queue_id,
            offset: system.queue_offset.unwrap_or_default(),
            handle,
        }
    }
}
