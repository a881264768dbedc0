//! The request that stores messages in one queue (`SendMessageRequestHeaderV2` and `MessageDecoder` in
//! apache/rocketmq).
//!
//! `Link::send` uses it to publish over the classic protocol. A single message has its properties in the request's
//! header, and its payload as the body. In a batch, the body has one entry with both for each message.

use bytes::{BufMut, Bytes, BytesMut};

use crate::admin::command::RemotingCommand;
use crate::identity::since_1970;
use crate::message::{Kind, Message, since_epoch};

/// Batches use this code too, because RocketMQ 4.9 checks no topic permission for their own code, 320.
const SEND_MESSAGE_V2: i32 = 310;
const PRODUCER_GROUP: &str = "consign";
// Properties are encoded as one string, in which these characters end each name and each value.
const NAME_END: char = '\u{1}';
const VALUE_END: char = '\u{2}';
/// The bytes of a batch entry besides its body and properties.
const ENTRY_BYTES: usize = 22;
/// The length of the properties is a signed 16-bit number, and the broker adds some of its own.
const PROPERTIES_BYTES_MAX: usize = 30_000;
/// A broker closes the connection at a frame above 16 MiB, which would fail all requests on it.
const BODY_BYTES_MAX: usize = 15 << 20;

/// One queue of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Queue {
    pub topic: String,
    pub broker: String,
    pub id: u32,
}

/// A message that is safe to put into a request with others.
#[derive(Clone, Debug)]
pub struct EncodedMessage {
    properties: String,
    body: Bytes,
}

impl EncodedMessage {
    /// Fails with the reason if the protocol cannot carry the message.
    pub fn new(message: &Message) -> Result<Self, String> {
        let keys = message.keys.join(" ");
        let of_kind = match &message.kind {
            Kind::Normal => None,
            Kind::Fifo { group } => Some(("__SHARDINGKEY", group.clone())),
            Kind::Delay { deliver_at } => {
                Some(("TIMER_DELIVER_MS", since_epoch(*deliver_at).as_millis().to_string()))
            }
        };
        let system = [
            ("UNIQ_KEY", message.message_id.as_str()),
            ("TAGS", message.tag.as_deref().unwrap_or_default()),
            ("KEYS", keys.as_str()),
        ];
        let all = system
            .into_iter()
            .chain(of_kind.iter().map(|(name, value)| (*name, value.as_str())))
            .chain(message.properties.iter().map(|(name, value)| (name.as_str(), value.as_str())));

        let mut properties = String::with_capacity(512);
        for (name, value) in all.filter(|(_, value)| !value.is_empty()) {
            for (text, end) in [(name, NAME_END), (value, VALUE_END)] {
                if text.contains(NAME_END) || text.contains(VALUE_END) {
                    return Err(format!("property {name:?} has a control character: remove it"));
                }
                properties.push_str(text);
                properties.push(end);
            }
        }

        if properties.len() > PROPERTIES_BYTES_MAX {
            return Err(format!("the properties exceed {PROPERTIES_BYTES_MAX} bytes: shorten the headers"));
        }
        if message.body.len() > BODY_BYTES_MAX {
            return Err(format!(
                "the payload exceeds the classic protocol's {BODY_BYTES_MAX} bytes: shrink it"
            ));
        }
        Ok(Self { properties, body: message.body.clone() })
    }

    /// Returns the bytes that the message adds to a batch.
    pub fn size(&self) -> usize {
        ENTRY_BYTES + self.body.len() + self.properties.len()
    }

    fn append_to(&self, batch: &mut BytesMut) {
        const CHECKED: &str = "the constructor limits the lengths";
        batch.put_u32(self.size().try_into().expect(CHECKED));
        // The magic number and the checksum, which the broker fills in, and the application's flag.
        batch.put_bytes(0, 12);
        batch.put_u32(self.body.len().try_into().expect(CHECKED));
        batch.put_slice(&self.body);
        batch.put_u16(self.properties.len().try_into().expect(CHECKED));
        batch.put_slice(self.properties.as_bytes());
    }
}

/// Builds the request. The protocol abbreviates the names of its header fields to single letters.
pub(super) fn request(queue: &Queue, messages: &[&EncodedMessage]) -> RemotingCommand {
    let (properties, body) = if let [message] = messages {
        (message.properties.clone(), message.body.clone())
    } else {
        let mut batch = BytesMut::with_capacity(messages.iter().map(|message| message.size()).sum());
        for message in messages {
            message.append_to(&mut batch);
        }
        // `WAIT` asks the broker to respond only after it has stored the batch as durably as it is configured to.
        (format!("WAIT{NAME_END}true{VALUE_END}"), batch.freeze())
    };

    RemotingCommand::request(SEND_MESSAGE_V2)
        .with("a", PRODUCER_GROUP)
        .with("b", queue.topic.as_str())
        // The broker creates a missing topic from this template, so naming the topic itself prevents that.
        .with("c", queue.topic.as_str())
        // The number of queues of a created topic.
        .with("d", "1")
        .with("e", queue.id)
        // The system flags, the time of sending, and the application's flag.
        .with("f", "0")
        .with("g", since_1970().as_millis().to_string())
        .with("h", "0")
        .with("i", properties)
        // The number of redeliveries, and whether the body is a batch.
        .with("j", "0")
        .with("m", messages.len() > 1)
        .with("n", queue.broker.as_str())
        .with_body(body)
}

/// The broker's one response for all messages of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SendResponse {
    /// 0 is `SEND_OK`.
    pub code: i32,
    pub remark: String,
    /// The queue offset of the first message. The others follow it.
    pub offset: Option<i64>,
}

impl SendResponse {
    pub(super) fn new(response: &RemotingCommand) -> Self {
        Self {
            code: response.code,
            remark: response.summary().to_owned(),
            offset: response.fields.get("queueOffset").and_then(|offset| offset.parse().ok()),
        }
    }
}
