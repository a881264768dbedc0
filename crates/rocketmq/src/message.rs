//! Outgoing messages, their conversion to the gRPC protocol, and the conversions of protobuf times.
//!
//! A *half message* belongs to a transaction, and stays hidden until its producer commits it. If no result arrives,
//! the broker asks for it with a *status check*.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use prost_types::Timestamp;

use crate::generated::messages::{self, Encoding, MessageType, SystemProperties};
use crate::identity::{ClientIdentity, resource, since_1970};

/// The type of an outgoing message. A message group, a delivery time and a transaction are mutually exclusive
/// (`TopicMessageType.parseFromMessageProperty` in apache/rocketmq).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    /// An unordered, immediate message. A half message must have this kind.
    #[default]
    Normal,
    /// A message that is delivered in order within its message group.
    Fifo {
        /// The message group. By default, proxies allow at most 63 bytes.
        group: String,
    },
    /// A message that stays hidden until a given time.
    Delay {
        /// The delivery time. A time in the past means immediately.
        deliver_at: SystemTime,
    },
}

/// A message to send.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    pub topic: String,
    /// The caller's id for the message, which must not be blank. The proxy stores it as `UNIQ_KEY`, so
    /// consumers see the same id on all copies. The broker does not deduplicate by it.
    pub message_id: String,
    /// The body. By default, proxies reject an empty body and brokers reject more than 4 MiB.
    pub body: Bytes,
    /// The tag that consumers can filter by.
    pub tag: Option<String>,
    /// Lookup keys. They must not contain spaces, which the broker uses as separators.
    pub keys: Vec<String>,
    /// User properties. Reserved names and control characters are not allowed.
    pub properties: BTreeMap<String, String>,
    pub kind: Kind,
    /// The creation time. `None` means now.
    pub born_at: Option<SystemTime>,
    /// The trace context to send with the message.
    pub trace_context: Option<String>,
    /// For a half message, the delay before the broker's first status check. `None` uses the broker's
    /// default. After this delay, the broker accepts a commit or rollback only in response to a check.
    pub check_after: Option<Duration>,
}

/// Whether a message is sent as an ordinary one, or as the half message of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageForm {
    Whole,
    Half,
}

impl Message {
    pub(crate) fn into_wire(self, identity: &ClientIdentity, stage: MessageForm) -> messages::Message {
        let (message_type, group, deliver_at) = match (stage, self.kind) {
            (MessageForm::Half, _) => (MessageType::Transaction, None, None),
            (MessageForm::Whole, Kind::Normal) => (MessageType::Normal, None, None),
            (MessageForm::Whole, Kind::Fifo { group }) => (MessageType::Fifo, Some(group), None),
            (MessageForm::Whole, Kind::Delay { deliver_at }) => (MessageType::Delay, None, Some(deliver_at)),
        };

        let born = self.born_at.map_or_else(since_1970, since_epoch);
        let system = SystemProperties {
            tag: self.tag,
            keys: self.keys,
            message_id: self.message_id,
            body_encoding: Encoding::Identity.into(),
            message_type: message_type.into(),
            born_timestamp: Some(timestamp(born)),
            born_host: identity.client_id().to_owned(),
            delivery_timestamp: deliver_at.map(|at| timestamp(since_epoch(at))),
            message_group: group,
            trace_context: self.trace_context,
            orphaned_transaction_recovery_duration: self
                .check_after
                .filter(|_| stage == MessageForm::Half)
                .map(duration),
            ..SystemProperties::default()
        };

        messages::Message {
            topic: Some(resource(&self.topic)),
            user_properties: self.properties,
            system_properties: Some(system),
            body: self.body,
        }
    }
}

pub(crate) fn since_epoch(at: SystemTime) -> Duration {
    at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

fn timestamp(since_1970: Duration) -> Timestamp {
    Timestamp {
        seconds: i64::try_from(since_1970.as_secs()).unwrap_or(i64::MAX),
        nanos: i32::try_from(since_1970.subsec_nanos()).unwrap_or_default(),
    }
}

pub(crate) fn duration(span: Duration) -> prost_types::Duration {
    prost_types::Duration {
        seconds: i64::try_from(span.as_secs()).unwrap_or(i64::MAX),
        nanos: i32::try_from(span.subsec_nanos()).unwrap_or_default(),
    }
}

/// Converts a protobuf timestamp. Returns `None` if it is out of range.
pub(crate) fn date(timestamp: Option<&Timestamp>) -> Option<SystemTime> {
    let timestamp = timestamp?;
    let seconds = u64::try_from(timestamp.seconds).ok()?;
    let nanos = u32::try_from(timestamp.nanos).ok()?;
    if nanos >= 1_000_000_000 {
        return None;
    }
    SystemTime::UNIX_EPOCH.checked_add(Duration::new(seconds, nanos))
}
