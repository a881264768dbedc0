//! Converts events to the messages of SQS and SNS, and messages of any producer back.
//!
//! Both services carry only non-empty text, and SQS accepts ten attributes with restricted names. A header that
//! does not fit goes into one attribute as JSON, and a payload that does not fit is encoded.
//! `docs/guides/aws.md` specifies the format.

use std::collections::BTreeMap;

use aws_sdk_sqs::types::MessageSystemAttributeName;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use consign_core::delivery::{KEY_HEADER, Message};
use consign_core::event::{Event, Headers, PUBLICATION};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::is_fifo;
use crate::envelope::{self, AGGREGATE_ID, CLOUD_EVENTS_PREFIX};

const ID: &str = "ce_id";
const TYPE: &str = "ce_type";
const CONTENT_TYPE: &str = "content-type";
/// Says how to decode the body: `base64`, or `empty` for a placeholder.
const ENCODING: &str = "consign-encoding";
/// A JSON object with the headers that are not attributes.
const OTHER_HEADERS: &str = "consign-headers";
/// The five names above leave this many of the ten attributes to the event's own headers.
const OWN_ATTRIBUTES_MAX: usize = 5;
/// The data type of every attribute that consign writes. It counts towards a message's size.
pub(super) const DATA_TYPE: &str = "String";
const EMPTY_BODY: &str = "-";

/// The headers that may hold the id and the type, best first.
const ID_HEADERS: &[&str] = &[ID, "id"];
const TYPE_HEADERS: &[&str] = &[TYPE, "type", "eventType", "event_type"];

/// A message that both services accept, if it is small enough.
#[derive(Clone, Debug)]
pub(super) struct Outgoing {
    pub body: String,
    pub attributes: Headers,
    /// Set for a FIFO queue or topic.
    pub group_id: Option<String>,
    pub deduplication_id: Option<String>,
}

impl Outgoing {
    /// Encodes an event. The first of its own headers that are valid attributes are sent as such, and so are its
    /// id, type, content type and encoding. The remaining headers go into `OTHER_HEADERS`.
    pub fn new(event: &Event, sender: &str, default_content_type: &str) -> Self {
        let mut attributes = Headers::new();
        let mut others = BTreeMap::new();
        let (body, encoding) = Self::encode_body(event.payload.as_deref().unwrap_or_default());

        let mut own_attribute_count = 0;
        let mut headers = envelope::headers(event, sender);
        // Move a header such as `Content-Type` to the end. It repeats `content-type`, so it should become an
        // attribute only if there is room left.
        headers.sort_by_key(|(name, _)| name.eq_ignore_ascii_case(CONTENT_TYPE));
        for (name, value) in headers {
            let name =
                name.strip_prefix(CLOUD_EVENTS_PREFIX).map(|rest| format!("ce_{rest}")).unwrap_or(name);
            if [ID, TYPE, PUBLICATION].contains(&name.as_str())
                || envelope::is_replaced_content_type(&name, &value)
            {
                continue;
            }

            let is_from_event = !name.starts_with("ce_") && !name.starts_with("consign-");
            let is_new = attributes.iter().all(|(taken, _)| *taken != name);
            if is_from_event
                && is_new
                && own_attribute_count < OWN_ATTRIBUTES_MAX
                && is_attribute_name(&name)
                && is_text(&value)
            {
                own_attribute_count += 1;
                attributes.push((name, value));
            } else {
                others.insert(name, Value::from(value));
            }
        }

        let fixed = [
            (ID, Some(event.id.as_str())),
            (TYPE, Some(event.event_type.as_str()).filter(|name| !name.is_empty())),
            (CONTENT_TYPE, envelope::content_type(event, default_content_type)),
            (ENCODING, encoding),
        ];
        for (name, value) in fixed.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))) {
            if is_text(value) {
                attributes.push((name, value.to_owned()));
            } else {
                others.insert(name, value.into());
            }
        }

        if !others.is_empty() {
            // JSON escapes every forbidden character except these two.
            let json = Value::from_iter(others).to_string();
            attributes.push((
                OTHER_HEADERS.into(),
                json.replace('\u{fffe}', "\\ufffe").replace('\u{ffff}', "\\uffff"),
            ));
        }
        Self { body, attributes, group_id: None, deduplication_id: None }
    }

    fn encode_body(payload: &[u8]) -> (String, Option<&'static str>) {
        match str::from_utf8(payload) {
            Ok("") => (EMPTY_BODY.to_owned(), Some("empty")),
            Ok(text) if is_text(text) => (text.to_owned(), None),
            _ => (BASE64_STANDARD.encode(payload), Some("base64")),
        }
    }

    /// Returns the size that the services compare with their limit.
    pub fn size(&self) -> usize {
        let attributes =
            self.attributes.iter().map(|(name, value)| name.len() + DATA_TYPE.len() + value.len());
        self.body.len() + attributes.sum::<usize>()
    }
}

/// Returns whether a body or an attribute can be this text: it is not empty, and has only the characters of XML.
fn is_text(text: &str) -> bool {
    let is_legal = |character| matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
    !text.is_empty() && text.chars().all(is_legal)
}

fn is_attribute_name(name: &str) -> bool {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
    let lower = name.to_ascii_lowercase();
    name.len() <= 256
        && name.split('.').all(|part| !part.is_empty() && part.bytes().all(is_legal))
        && !["aws.", "amazon."].iter().any(|reserved| lower.starts_with(reserved))
}

/// Returns the FIFO message group: the aggregate id, or else the event id. An id that is not 1 to 128 visible ASCII
/// characters is replaced by its SHA-256.
pub(super) fn group_id(event: &Event) -> String {
    let id = event.aggregate.id.as_deref().unwrap_or(event.id.as_str());
    if (1..=128).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic()) {
        return id.to_owned();
    }
    hex::encode(Sha256::digest(id))
}

/// Returns the id by which a FIFO queue or topic confirms and drops a duplicate for five minutes, even if the first
/// message was consumed. Every process derives the same id for a retry.
///
/// A replay must get a new id, so the id includes the [`PUBLICATION`] label, the state of the row when it was claimed.
/// For an event without that label, the id is random, which can cause a duplicate but no loss.
pub(super) fn deduplication_id(event: &Event) -> Result<String, getrandom::Error> {
    let Some(publication) = event.publication() else {
        let mut random = [0; 32];
        getrandom::fill(&mut random)?;
        return Ok(hex::encode(random));
    };
    // The content counts too, because two outboxes can number their events alike.
    let group = group_id(event);
    let texts = [event.id.as_str(), publication, &event.event_type, &group].map(str::as_bytes);
    let mut hash = Sha256::new();
    for part in texts.into_iter().chain(event.payload.as_deref()) {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    Ok(hex::encode(hash.finalize()))
}

/// Converts a received message. If consign's encoding is damaged, the result is `undecodable`, and keeps the body
/// or the attribute that could not be decoded.
pub(super) fn decode(queue: &str, received: aws_sdk_sqs::types::Message) -> Message {
    let count =
        received.attributes().and_then(|all| all.get(&MessageSystemAttributeName::ApproximateReceiveCount));
    let delivery_count = count.and_then(|count| count.parse().ok()).unwrap_or(1_u32).max(1);
    // On a standard queue, a group names a tenant of a fair queue, and implies no order.
    let group = received.attributes().and_then(|all| all.get(&MessageSystemAttributeName::MessageGroupId));
    let group = group.filter(|_| is_fifo(queue)).cloned();

    let attributes = received.message_attributes.into_iter().flatten().filter_map(|(name, value)| {
        Some((
            name,
            value.string_value.or_else(|| value.binary_value.map(|bytes| binary_text(bytes.as_ref())))?,
        ))
    });
    let mut raw = IncomingMessage {
        id: received.message_id,
        headers: attributes.collect(),
        body: received.body.unwrap_or_default(),
    };
    // SNS may have wrapped the message in JSON. A message with consign's attributes is not wrapped, even if its
    // payload looks like that.
    if ![ID, OTHER_HEADERS].iter().any(|name| raw.headers.contains_key(*name)) {
        raw.unwrap_notification();
    }

    let (body, body_error) = raw.take_body();
    let (headers, headers_error) = raw.take_headers();
    let mut message = Message {
        id: None,
        message_type: None,
        headers,
        body,
        redelivered: delivery_count > 1,
        delivery_count,
        source: queue.to_owned(),
        undecodable: body_error.or(headers_error),
    };

    let find = |message: &Message, names: &[&str]| {
        names.iter().find_map(|name| message.last_header(name)).map(Into::into)
    };
    message.id = find(&message, ID_HEADERS).or(raw.id);
    message.message_type = find(&message, TYPE_HEADERS);

    // The group plays the part of a Kafka record's key. consign's own groups only repeat the aggregate or the id.
    if let Some(group) = group
        && message.last_header(AGGREGATE_ID).is_none()
        && message.last_header(ID) != Some(&group)
    {
        message.headers.retain(|(name, _)| name != KEY_HEADER);
        message.headers.push((KEY_HEADER.into(), group));
    }
    message
}

struct IncomingMessage {
    /// The id that SQS or SNS gave the message.
    id: Option<String>,
    headers: BTreeMap<String, String>,
    body: String,
}

impl IncomingMessage {
    /// Replaces the JSON envelope of a subscription without raw message delivery by its content.
    fn unwrap_notification(&mut self) {
        if !self.body.contains("\"TopicArn\"") {
            return;
        }
        let envelope: Value = serde_json::from_str(&self.body).unwrap_or_default();
        let [kind, id, topic, body, subject] =
            ["Type", "MessageId", "TopicArn", "Message", "Subject"].map(|key| envelope[key].as_str());
        let (Some("Notification"), Some(id), Some(topic), Some(body)) = (kind, id, topic, body) else {
            return;
        };
        for (name, attribute) in envelope["MessageAttributes"].as_object().into_iter().flatten() {
            let value = text_of(&attribute["Value"]);
            let is_binary = attribute["Type"].as_str().is_some_and(|kind| kind.starts_with("Binary"));
            let bytes = BASE64_STANDARD.decode(&value).ok().filter(|_| is_binary);
            self.headers.insert(name.clone(), bytes.map_or(value, |bytes| binary_text(&bytes)));
        }
        self.headers.insert("sns-topic-arn".into(), topic.into());
        self.headers.extend(subject.map(|subject| ("sns-subject".into(), subject.into())));
        // SNS can deliver a notification twice, and SQS then gives each copy its own id.
        self.id = Some(id.into());
        self.body = body.into();
    }

    fn take_body(&mut self) -> (Bytes, Option<String>) {
        let body = std::mem::take(&mut self.body);
        let decoded = match self.headers.get(ENCODING).map(String::as_str) {
            None => return (body.into(), None),
            Some("empty") if body == EMPTY_BODY => Some(Vec::new()),
            Some("base64") => BASE64_STANDARD.decode(&body).ok(),
            Some(_) => None,
        };
        let Some(decoded) = decoded else {
            return (body.into(), Some(format!("the body does not match the attribute {ENCODING}")));
        };
        self.headers.remove(ENCODING);
        (decoded.into(), None)
    }

    fn take_headers(&mut self) -> (Headers, Option<String>) {
        let mut headers = std::mem::take(&mut self.headers);
        let mut error = None;
        match headers.get(OTHER_HEADERS).map(|json| serde_json::from_str::<BTreeMap<String, Value>>(json)) {
            Some(Ok(others)) => {
                headers.remove(OTHER_HEADERS);
                headers.extend(others.into_iter().map(|(name, value)| (name, text_of(&value))));
            }
            Some(Err(_)) => error = Some(format!("the attribute {OTHER_HEADERS} is not a JSON object")),
            None => {}
        }
        (headers.into_iter().collect(), error)
    }
}

fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), Into::into)
}

/// Returns text unchanged, and other bytes as `0x` and hexadecimal digits. PostgreSQL cannot store NUL.
fn binary_text(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => text.to_owned(),
        _ => format!("0x{}", hex::encode(bytes)),
    }
}
