//! Decodes messages in the format of a broker's *commit log*, the file in which it stores all messages
//! (`MessageDecoder` in apache/rocketmq). The admin calls that pull or search messages get them in this format.
//!
//! RocketMQ keeps its own data about a message, such as the id and the tag, in *system properties* beside those of
//! the producer. Some concern only a *half message*, which stays hidden until its transaction commits.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::{Duration, SystemTime};

use bytes::{Buf, Bytes};

/// The magic number of a message whose topic name has at most 127 bytes.
const MAGIC: u32 = 0xdaa3_20a7;
/// The magic number of a message with a longer topic name.
const MAGIC_LONG_TOPIC: u32 = 0xdaa3_20ab;

// Bits of a message's system flags. The "born host" is the producer.
const COMPRESSED: u32 = 1;
const BORN_HOST_V6: u32 = 1 << 4;
const STORE_HOST_V6: u32 = 1 << 5;

/// Property names reserved by RocketMQ, sorted for binary search.
const SYSTEM_PROPERTIES: [&str; 66] = [
    "1ST_POP_TIME",
    "ARRIVE_TIME",
    "BORN_TIMESTAMP",
    "BUYER_ID",
    "CHECK_IMMUNITY_TIME_IN_SECONDS",
    "CLUSTER",
    "CONSUME_START_TIME",
    "CORRECTION_FLAG",
    "CORRELATION_ID",
    "DELAY",
    "DLQ_ORIGIN_MESSAGE_ID",
    "DLQ_ORIGIN_TOPIC",
    "DUP_INFO",
    "EXTEND_UNIQ_INFO",
    "INNER_BASE",
    "INNER_MULTI_DISPATCH",
    "INNER_MULTI_QUEUE_OFFSET",
    "INNER_NUM",
    "INSTANCE_ID",
    "KEYS",
    "MAX_OFFSET",
    "MAX_RECONSUME_TIMES",
    "MIN_OFFSET",
    "MQ2_FLAG",
    "MSG_REGION",
    "MSG_TYPE",
    "ORIGIN_GROUP",
    "ORIGIN_MESSAGE_ID",
    "PGROUP",
    "POP_CK",
    "POP_CK_OFFSET",
    "PROPERTY_FORWARD_QUEUE_ID",
    "PUSH_REPLY_TIME",
    "REAL_QID",
    "REAL_TOPIC",
    "RECONSUME_TIME",
    "REDIRECT",
    "REPLY_TO_CLIENT",
    "RETRY_TOPIC",
    "TAGS",
    "TIMER_DELAY_LEVEL",
    "TIMER_DELAY_MS",
    "TIMER_DELAY_SEC",
    "TIMER_DELIVER_MS",
    "TIMER_DEL_UNIQKEY",
    "TIMER_DEQUEUE_MS",
    "TIMER_ENQUEUE_MS",
    "TIMER_OUT_MS",
    "TIMER_ROLL_LABEL",
    "TIMER_ROLL_TIMES",
    "TRACE_CONTEXT",
    "TRACE_ON",
    "TRANSACTION_CHECK_TIMES",
    "TRANSFER_FLAG",
    "TRANS_OFFSET",
    "TRAN_MSG",
    "TRAN_PREPARED_QUEUE_OFFSET",
    "TTL",
    "UNIQ_KEY",
    "WAIT",
    "_SYS_MSG_PRIORITY_",
    "__BORNHOST",
    "__CRC32#",
    "__LITE_TOPIC",
    "__SHARDINGKEY",
    "__transactionId__",
];

/// Returns whether RocketMQ reserves this property name. Proxies do not reject all reserved names, and some
/// of them change how the message is treated.
pub fn is_system_property(name: &str) -> bool {
    SYSTEM_PROPERTIES.binary_search(&name).is_ok() || name.starts_with("__RMQ.TRANSIENT.")
}

/// One copy of a message, as a broker stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredMessage {
    /// The topic that holds the message. For half and discarded messages, this is a system topic.
    pub topic: String,
    /// The queue that holds the message.
    pub queue_id: u32,
    /// The offset in the queue.
    pub queue_offset: u64,
    /// The offset in the broker's commit log.
    pub log_offset: u64,
    /// The creation time, by the producer's clock.
    pub born_at: SystemTime,
    /// The storage time, by the broker's clock.
    pub stored_at: SystemTime,
    /// The address of the broker that stored the message.
    pub store_host: SocketAddr,
    /// Whether `body` is compressed. It is not decompressed here, because consign never compresses bodies.
    pub compressed: bool,
    pub body: Bytes,
    /// All properties, including system properties.
    pub properties: BTreeMap<String, String>,
}

impl StoredMessage {
    /// Returns the producer-assigned id, which all copies of the message share.
    pub fn message_id(&self) -> Option<&str> {
        self.property("UNIQ_KEY")
    }

    /// Returns the original topic of a message that is stored in a system topic.
    pub fn real_topic(&self) -> Option<&str> {
        self.property("REAL_TOPIC")
    }

    pub fn tag(&self) -> Option<&str> {
        self.property("TAGS")
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.property("KEYS").unwrap_or_default().split(' ').filter(|key| !key.is_empty())
    }

    /// Returns the number of status checks that the broker has made for this half message.
    pub fn checks(&self) -> u32 {
        self.property("TRANSACTION_CHECK_TIMES").and_then(|times| times.parse().ok()).unwrap_or(0)
    }

    /// Returns the properties set by the producer, without system properties.
    pub fn user_properties(&self) -> impl Iterator<Item = (&str, &str)> {
        self.properties
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .filter(|(name, _)| !is_system_property(name))
    }

    /// Returns the property with this name.
    pub fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(String::as_str)
    }

    /// Decodes all messages in a response body. Errors never contain payloads.
    pub(super) fn decode_all(mut bytes: Bytes) -> Result<Vec<Self>, String> {
        let mut messages = Vec::new();
        while !bytes.is_empty() {
            let length = bytes
                .clone()
                .try_get_u32()
                .map_err(|_| "a message's length field is truncated".to_owned())?;
            let length =
                usize::try_from(length).map_err(|_| "a message is too large for this platform".to_owned())?;
            if length < 4 || length > bytes.len() {
                return Err(format!("invalid message length {length} (remaining length {})", bytes.len()));
            }
            let number = messages.len();
            let message = bytes.split_to(length);
            messages.push(decode(message).map_err(|reason| format!("message {number}: {reason}"))?);
        }
        Ok(messages)
    }
}

fn decode(mut bytes: Bytes) -> Result<StoredMessage, String> {
    read(&mut bytes).map_err(|error| match error {
        MalformedMessage::Short => "the data is truncated".to_owned(),
        MalformedMessage::Value(reason) => reason,
    })
}

enum MalformedMessage {
    Short,
    Value(String),
}

impl From<bytes::TryGetError> for MalformedMessage {
    fn from(_: bytes::TryGetError) -> Self {
        Self::Short
    }
}

fn read(bytes: &mut Bytes) -> Result<StoredMessage, MalformedMessage> {
    let _total = bytes.try_get_u32()?;
    let magic = bytes.try_get_u32()?;
    if magic != MAGIC && magic != MAGIC_LONG_TOPIC {
        return Err(MalformedMessage::Value(format!("unknown magic number {magic:#x}")));
    }

    let _body_checksum = bytes.try_get_u32()?;
    let queue_id = bytes.try_get_u32()?;
    let _user_flag = bytes.try_get_u32()?;
    let queue_offset = bytes.try_get_u64()?;
    let log_offset = bytes.try_get_u64()?;
    let flags = bytes.try_get_u32()?;
    let born_at = to_system_time(bytes.try_get_u64()?)?;
    let _born_host = take_host(bytes, flags & BORN_HOST_V6 != 0)?;
    let stored_at = to_system_time(bytes.try_get_u64()?)?;
    let store_host = take_host(bytes, flags & STORE_HOST_V6 != 0)?;
    let _consumed_again = bytes.try_get_u32()?;
    let _half_offset = bytes.try_get_u64()?;

    let body_length = bytes.try_get_u32()?;
    let body = take_bytes(bytes, body_length)?;
    let topic_length =
        if magic == MAGIC { u32::from(bytes.try_get_u8()?) } else { u32::from(bytes.try_get_u16()?) };
    let topic = to_text(take_bytes(bytes, topic_length)?, "topic")?;
    let properties_length = u32::from(bytes.try_get_u16()?);
    let properties = to_text(take_bytes(bytes, properties_length)?, "properties")?;

    Ok(StoredMessage {
        topic,
        queue_id,
        queue_offset,
        log_offset,
        born_at,
        stored_at,
        store_host,
        compressed: flags & COMPRESSED != 0,
        body,
        properties: split_properties(&properties),
    })
}

fn to_system_time(milliseconds: u64) -> Result<SystemTime, MalformedMessage> {
    SystemTime::UNIX_EPOCH
        .checked_add(Duration::from_millis(milliseconds))
        .ok_or_else(|| MalformedMessage::Value(format!("timestamp {milliseconds} is out of range")))
}

fn take_host(bytes: &mut Bytes, v6: bool) -> Result<SocketAddr, MalformedMessage> {
    let address: IpAddr = if v6 {
        Ipv6Addr::from(bytes.try_get_u128()?).into()
    } else {
        Ipv4Addr::from(bytes.try_get_u32()?).into()
    };
    let port = bytes.try_get_u32()?;
    let port =
        u16::try_from(port).map_err(|_| MalformedMessage::Value(format!("port {port} is out of range")))?;
    Ok(SocketAddr::new(address, port))
}

fn take_bytes(bytes: &mut Bytes, length: u32) -> Result<Bytes, MalformedMessage> {
    let length = usize::try_from(length).map_err(|_| MalformedMessage::Short)?;
    if length > bytes.len() {
        return Err(MalformedMessage::Short);
    }
    Ok(bytes.split_to(length))
}

fn to_text(bytes: Bytes, what: &str) -> Result<String, MalformedMessage> {
    String::from_utf8(bytes.into())
        .map_err(|_| MalformedMessage::Value(format!("invalid UTF-8 in the {what}")))
}

/// Byte 1 terminates a name and byte 2 a value. The last terminator is optional.
fn split_properties(text: &str) -> BTreeMap<String, String> {
    let pair = |pair: &str| {
        let (name, value) = pair.split_once('\u{1}')?;
        Some((name.to_owned(), value.to_owned()))
    };
    text.split('\u{2}').filter_map(pair).collect()
}

#[cfg(test)]
pub(super) mod tests;
