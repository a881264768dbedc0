//! Converts events to RocketMQ messages. Invalid events are rejected here with a specific reason, because the
//! proxy reports most of the broker's rejections with the same code.
//!
//! A message has a *tag*, by which subscriptions filter, *keys*, by which operators search for it, and
//! *properties*, which are its headers. By default, the tag is the event type, and the keys are the event id and
//! the business key. An event can override both with headers; see [`property::set_by`].

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use consign_core::event::{Event, ROCKETMQ_PROPERTY_PREFIX};
use consign_core::outcome::Outcome;
use consign_rocketmq::{Code, Kind, Message};
use sha2::{Digest, Sha256};

use crate::envelope;
use crate::rocketmq::message_id::{MessageIds, derive_message_id};
use crate::rocketmq::property;

/// Maximum topic length in bytes (`Validators.TOPIC_MAX_LENGTH` in apache/rocketmq).
const TOPIC_BYTES_MAX: usize = 127;
/// The proxy's default limit on the number of user properties (`userPropertyMaxNum`).
const PROPERTIES_MAX: usize = 128;
/// The proxy's default limit on the total bytes of user properties, tag and keys (`maxUserPropertySize`).
const PROPERTIES_BYTES_MAX: usize = 16 * 1024;
/// Exclusive upper bound on the length of a message group (`maxMessageGroupSize`).
const GROUP_BYTES_END: usize = 64;
/// The prefix of CloudEvents attributes in the RocketMQ binding of the `CloudEvents` SDK.
const CLOUD_EVENTS_PREFIX: &str = "CE_";
/// The replacement for an empty body, as in the `CloudEvents` SDK.
pub(in crate::rocketmq) const PLACEHOLDER: &[u8] = &[0];

/// The type of message that a destination sends. Each RocketMQ topic accepts exactly one type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MessageType {
    /// Unordered, and sent in batches.
    #[default]
    Normal,
    /// Ordered within each aggregate, and sent one at a time per aggregate. Requires a relay in ordered mode.
    Fifo,
    /// Delivered this long after the event's `created_at`. The proxy allows at most 24 hours from now.
    Delay(Duration),
}

/// How to handle an empty or NULL payload, which the proxy does not accept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EmptyBody {
    /// Reject the event.
    #[default]
    Reject,
    /// Send one zero byte and the property `consign-empty`. Only consign's consumers see an empty body.
    Placeholder,
}

#[derive(Clone, Debug)]
pub(super) struct Mapping {
    pub message_ids: MessageIds,
    pub message_type: MessageType,
    pub body_bytes_max: usize,
    pub empty_body: EmptyBody,
    pub content_type: String,
    pub source: Arc<str>,
}

impl Mapping {
    /// Builds the message for `event`, or fails with an outcome that names the invalid field and the fix.
    pub fn message(&self, event: &Event, topic: String) -> Result<Message, Outcome> {
        let code = u16::try_from(Code::ILLEGAL_TOPIC.number()).unwrap_or(u16::MAX);
        check_topic(&topic).map_err(|text| Outcome::Unroutable { code, text })?;
        self.convert(event, topic).map_err(|reason| Outcome::Rejected { reason })
    }

    pub fn convert(&self, event: &Event, topic: String) -> Result<Message, String> {
        event.check().map_err(|invalid| invalid.to_string())?;
        let id = event.id.as_str();
        if id.chars().all(char::is_whitespace) {
            return Err(
                "event_id is blank, which RocketMQ treats as missing: give every event an id".to_owned()
            );
        }
        check_characters("event_id", id)?;
        check_characters("event_type", &event.event_type)?;

        let (body, empty) = self.body(event)?;
        let (tag, type_in_property) = match read_override(event, "tag")? {
            Some(chosen) => {
                (check_tag_override(chosen)?, chosen != event.event_type && !event.event_type.is_empty())
            }
            None => tag(&event.event_type),
        };

        let mut properties = self.properties(event)?;
        if type_in_property {
            properties.insert(property::EVENT_TYPE.to_owned(), event.event_type.clone());
        }
        if empty {
            properties.insert(property::EMPTY.to_owned(), "1".to_owned());
        }
        let message_id = match self.message_ids {
            MessageIds::EventId => id.to_owned(),
            MessageIds::Derived => {
                properties.insert(property::EVENT_ID.to_owned(), id.to_owned());
                derive_message_id(id)
            }
        };

        let keys = match read_override(event, "keys")? {
            Some(chosen) => chosen.split_whitespace().map(str::to_owned).collect(),
            None => keys(event),
        };
        check_size(&properties, tag.as_deref(), &keys)?;

        Ok(Message {
            topic,
            message_id,
            body,
            tag,
            keys,
            trace_context: properties.get("traceparent").cloned(),
            properties,
            kind: self.kind(event)?,
            born_at: event.created_at_micros.and_then(timestamp),
            check_after: None,
        })
    }

    /// Returns the body, and whether it is the placeholder for an empty payload.
    fn body(&self, event: &Event) -> Result<(Bytes, bool), String> {
        let body = event.payload.clone().unwrap_or_default();
        if body.len() > self.body_bytes_max {
            return Err(format!(
                "the payload has {} bytes, but the destination accepts at most {}: shrink it, or raise \
                 maxMessageSize on the broker and the proxy and the destination's message_bytes_max",
                body.len(),
                self.body_bytes_max
            ));
        }
        if !body.is_empty() {
            return Ok((body, false));
        }
        match self.empty_body {
            EmptyBody::Placeholder => Ok((Bytes::from_static(PLACEHOLDER), true)),
            EmptyBody::Reject => {
                Err("the payload is empty or NULL, and RocketMQ does not accept an empty body: add a \
                     payload, or set empty_body = \"placeholder\""
                    .to_owned())
            }
        }
    }

    /// Converts the headers and envelope. Empty headers are omitted, because RocketMQ cannot store them.
    fn properties(&self, event: &Event) -> Result<BTreeMap<String, String>, String> {
        let mut properties = BTreeMap::new();
        for (name, value) in envelope::borrowed_headers(event, &self.source) {
            if value.is_empty() || property::ALL.contains(&name) || name.starts_with(ROCKETMQ_PROPERTY_PREFIX)
            {
                continue;
            }
            let attribute = name.strip_prefix(envelope::CLOUD_EVENTS_PREFIX);
            let name = attribute.map_or_else(|| name.to_owned(), |it| [CLOUD_EVENTS_PREFIX, it].concat());
            check_property(&name, &value)?;
            properties.insert(name, value.into_owned());
            // Check inside the loop to stop early, because a row can have any number of headers.
            check_count(properties.len())?;
        }
        if properties.contains_key("CE_id")
            && let Some(content_type) = envelope::content_type(event, &self.content_type)
        {
            properties.insert("CE_datacontenttype".to_owned(), content_type.to_owned());
        }
        Ok(properties)
    }

    fn kind(&self, event: &Event) -> Result<Kind, String> {
        match self.message_type {
            MessageType::Normal => Ok(Kind::Normal),
            MessageType::Fifo => Ok(Kind::Fifo { group: group(event) }),
            MessageType::Delay(delay) => {
                let created_at = event.created_at_micros.and_then(timestamp);
                let deliver_at = created_at.and_then(|at| at.checked_add(delay)).ok_or_else(|| {
                    "created_at is missing or out of range, but the delay is measured from it: set it, or \
                     use another message_type"
                        .to_owned()
                })?;
                Ok(Kind::Delay { deliver_at })
            }
        }
    }
}

pub(super) fn check_topic(topic: &str) -> Result<(), String> {
    let valid = |byte: u8| byte.is_ascii_alphanumeric() || b"%|_-".contains(&byte);
    if (1..=TOPIC_BYTES_MAX).contains(&topic.len()) && topic.bytes().all(valid) {
        return Ok(());
    }
    Err(format!(
        "the route key is not a valid topic name: use 1 to {TOPIC_BYTES_MAX} letters, digits, _ and -"
    ))
}

/// Rejects control characters, which the broker uses as separators between properties.
pub(in crate::rocketmq) fn check_characters(field: &str, text: &str) -> Result<(), String> {
    if text.chars().any(char::is_control) {
        return Err(format!("{field} has a control character, which RocketMQ rejects: remove it"));
    }
    Ok(())
}

pub(in crate::rocketmq) fn check_property(name: &str, value: &str) -> Result<(), String> {
    if name.is_empty() {
        return Err("a header has an empty name: give it a name".to_owned());
    }
    if name.chars().chain(value.chars()).any(char::is_control) {
        let name: String = name.escape_debug().take(40).collect();
        return Err(format!(
            "header \"{name}\" has a control character in its name or value, which RocketMQ rejects: remove \
             it"
        ));
    }
    if matches!(
        name,
        "DELAY" | "TIMER_DELAY_SEC" | "TIMER_DELAY_MS" | "TIMER_DELIVER_MS" | "__STARTDELIVERTIME"
    ) {
        return Err(format!(
            "header {name:?} is reserved by RocketMQ for delays: remove it, and delay a whole source table with \
             min_age_seconds, or each row with available_at, which can be a generated column \
             (docs/guides/replace-your-poller.md#delayed-messages)"
        ));
    }
    if property::is_reserved(name) {
        return Err(format!("header {name:?} is reserved by RocketMQ: rename the header"));
    }
    Ok(())
}

fn check_count(properties: usize) -> Result<(), String> {
    if properties > PROPERTIES_MAX {
        return Err(format!(
            "the event needs {properties} user properties or more, but RocketMQ accepts at most \
             {PROPERTIES_MAX}: use fewer headers"
        ));
    }
    Ok(())
}

pub(in crate::rocketmq) fn check_size(
    properties: &BTreeMap<String, String>,
    tag: Option<&str>,
    keys: &[String],
) -> Result<(), String> {
    check_count(properties.len())?;
    let named: usize = properties.iter().map(|(name, value)| name.len() + value.len()).sum();
    let bytes = named + tag.map_or(0, str::len) + keys.iter().map(String::len).sum::<usize>();
    if bytes > PROPERTIES_BYTES_MAX {
        return Err(format!(
            "headers, event_type and keys have {bytes} bytes in total, but RocketMQ accepts at most \
             {PROPERTIES_BYTES_MAX}: shorten the headers"
        ));
    }
    Ok(())
}

/// Returns the tag, and whether the event type must go into a property instead. Subscriptions split tags at
/// `|`, trim them and treat `*` as a wildcard, so such types cannot be tags.
pub(in crate::rocketmq) fn tag(event_type: &str) -> (Option<String>, bool) {
    if event_type.is_empty() {
        return (None, false);
    }
    if event_type.contains('|') || event_type == "*" || event_type.trim() != event_type {
        return (None, true);
    }
    (Some(event_type.to_owned()), false)
}

/// Like [`property::set_by`], but rejects characters that a message cannot have.
fn read_override<'e>(event: &'e Event, name: &str) -> Result<Option<&'e str>, String> {
    property::set_by(event, name).map(|value| check_characters(name, value).map(|()| value)).transpose()
}

/// Checks a tag that the event sets with a header. `*` means no tag, because applications often store it for that.
fn check_tag_override(chosen: &str) -> Result<Option<String>, String> {
    match tag(chosen) {
        (_, true) if chosen != "*" => Err(format!(
            "no subscription can select the tag {chosen:?}: remove each | and the surrounding spaces"
        )),
        (tag, _) => Ok(tag),
    }
}

/// Returns the key whose hash selects the queue over the classic protocol.
pub(super) fn hash_key(event: &Event) -> Option<&str> {
    event.aggregate.id.as_deref()
}

/// Returns the keys under which the broker indexes the message: the event id and the business key.
fn keys(event: &Event) -> Vec<String> {
    let mut keys = vec![key(event.id.as_str())];
    let business_key = event.business_key.as_deref().filter(|key| !key.is_empty()).map(key);
    keys.extend(business_key.filter(|key| *key != keys[0]));
    keys
}

/// Percent-encodes whitespace, control characters and `%`, because the broker separates keys with spaces.
pub(in crate::rocketmq) fn key(text: &str) -> String {
    let mut key = String::with_capacity(text.len());
    for character in text.chars() {
        if character == '%' || character.is_whitespace() || character.is_control() {
            let mut bytes = [0; 4];
            for byte in character.encode_utf8(&mut bytes).bytes() {
                write!(key, "%{byte:02X}").expect("writing to a string cannot fail");
            }
        } else {
            key.push(character);
        }
    }
    key
}

/// Returns the message group, which is the aggregate or, if there is none, the event id.
fn group(event: &Event) -> String {
    let aggregate = &event.aggregate;
    let id = aggregate.id.as_deref().filter(|id| !id.is_empty());
    let group = match (aggregate.kind.as_deref().filter(|kind| !kind.is_empty()), id) {
        (Some(kind), Some(id)) => format!("{kind}:{id}"),
        (None, Some(id)) => id.to_owned(),
        (_, None) => event.id.as_str().to_owned(),
    };
    let plain = group.len() < GROUP_BYTES_END
        && !group.chars().all(char::is_whitespace)
        && !group.chars().any(char::is_control);
    if plain { group } else { digest(&group) }
}

/// Hashes a group name that the proxy would reject. A collision only makes two groups share an order.
fn digest(group: &str) -> String {
    format!("sha256:{}", hex::encode(&Sha256::digest(group.as_bytes())[..20]))
}

fn timestamp(micros: i64) -> Option<SystemTime> {
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_micros(u64::try_from(micros).ok()?))
}

#[cfg(test)]
mod tests;
