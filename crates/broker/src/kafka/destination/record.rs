//! Builds the Kafka record for an event, for publishes and previews. By default it is a CloudEvent in binary mode:
//! the key is the aggregate id, the value is the payload, and the headers are those of [`envelope`]. With the
//! option `debezium`, it has Debezium's format instead.

use std::borrow::Cow;

use consign_core::event::Event;
use rdkafka::message::{Header, Headers as _, OwnedHeaders};

use super::DestinationOptions;
use super::debezium::Converted;
use super::topics::partition_of;
use crate::envelope;
use crate::envelope::{CLOUD_EVENTS_PREFIX, WireMessage};
use crate::kafka::KafkaError;

/// Checks a topic name against Kafka's rules.
///
/// # Errors
/// Fails with a text that states the rules.
pub fn check_topic_name(name: &str) -> Result<(), KafkaError> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if (1..=249).contains(&name.len()) && name.bytes().all(is_legal) && !matches!(name, "." | "..") {
        return Ok(());
    }
    Err(KafkaError::new(format!(
        "{name:?} is not a legal Kafka topic name; use 1 to 249 ASCII letters, digits, dots, underscores and hyphens"
    )))
}

/// The record of an event. It borrows from the event wherever it can.
pub(super) struct OutgoingRecord<'e> {
    pub(super) event: &'e Event,
    pub(super) topic: &'e str,
    /// `None` leaves the choice to the partitioner.
    pub(super) partition: Option<i32>,
    pub(super) key: Option<Cow<'e, str>>,
    /// `None` deletes the key from a compacted topic.
    pub(super) value: Option<Cow<'e, [u8]>>,
    /// The headers in Debezium's format. Otherwise the record is a CloudEvent.
    debezium_headers: Option<Vec<(&'e str, Cow<'e, str>)>>,
}

impl<'e> OutgoingRecord<'e> {
    /// Fails with the reason why Kafka can never take the event.
    pub(super) fn new(
        event: &'e Event,
        topic: &'e str,
        options: &DestinationOptions,
    ) -> Result<Self, String> {
        check_topic_name(topic).map_err(|error| error.to_string())?;
        if let Some(format) = &options.debezium {
            let Converted { partition, key, value, headers } = format.convert(event)?;
            return Ok(Self { event, topic, partition, key, value, debezium_headers: Some(headers) });
        }
        // A NULL payload becomes an empty value, unless the options ask for tombstones.
        let value = match event.payload.as_deref() {
            None if options.tombstone_topics.iter().any(|name| name == topic) => None,
            payload => Some(payload.unwrap_or_default().into()),
        };
        let key = event.aggregate.id.as_deref().map(Cow::from);
        Ok(Self { event, topic, partition: None, key, value, debezium_headers: None })
    }

    pub(super) fn headers(&self, options: &DestinationOptions) -> OwnedHeaders {
        match &self.debezium_headers {
            Some(headers) => (headers.iter())
                .fold(OwnedHeaders::new_with_capacity(headers.len()), |all, (name, value)| {
                    add(all, name, value)
                }),
            None => cloud_event_headers(self.event, options),
        }
    }
}

/// Returns the message that would be published for an event, without connecting. With the topic's number of
/// `partitions`, the result also shows the partition of the key.
pub fn preview(
    options: &DestinationOptions,
    event: &Event,
    topic: &str,
    partitions: Option<u32>,
) -> Result<WireMessage, String> {
    let record = OutgoingRecord::new(event, topic, options)?;
    let text = |header: Header<'_, &[u8]>| {
        (header.key.to_owned(), String::from_utf8_lossy(header.value.unwrap_or_default()).into_owned())
    };
    let by_key =
        record.key.as_deref().zip(partitions).map(|(key, count)| partition_of(key, count.cast_signed()));
    let partition = record.partition.or(by_key);
    Ok(WireMessage {
        address: vec![("topic", topic.into())],
        headers: record.headers(options).iter().map(text).collect(),
        key: record.key.map(Cow::into_owned),
        properties: Vec::from_iter(partition.map(|number| ("partition", number.to_string()))),
        body: record.value.map(Cow::into_owned),
    })
}

fn add(headers: OwnedHeaders, name: &str, value: &str) -> OwnedHeaders {
    headers.insert(Header { key: name, value: Some(value) })
}

/// Returns the envelope's headers, with the names of the CloudEvents binding for Kafka (binary mode).
pub(super) fn cloud_event_headers(event: &Event, options: &DestinationOptions) -> OwnedHeaders {
    let mut headers = envelope::borrowed_headers(event, &options.source);
    if event.event_type.is_empty() {
        // Such an event is no CloudEvent, but a record has no other place for its id.
        headers.push(("ce_id", event.id.as_str().into()));
    }

    let mut record = OwnedHeaders::new_with_capacity(headers.len() + 1);
    let mut renamed = String::with_capacity("ce_specversion".len());
    for (index, (name, value)) in headers.iter().enumerate() {
        // Kafka allows a name twice, and consumers differ in which they read, so keep only the last header for each
        // attribute. The event's own headers come first in the list, so consign's values win.
        let is_repeated_later = |attribute: &str| {
            let mut later = headers[index + 1..].iter().filter_map(|(name, _)| attribute_name(name));
            later.any(|other| other.eq_ignore_ascii_case(attribute))
        };
        let may_be_from_event = index < event.headers.len();
        if may_be_from_event
            && (envelope::is_replaced_content_type(name, value)
                || attribute_name(name).is_some_and(is_repeated_later))
        {
            continue;
        }

        record = match name.strip_prefix(CLOUD_EVENTS_PREFIX) {
            Some(attribute) => {
                renamed.clear();
                renamed.extend(["ce_", attribute]);
                add(record, &renamed, value)
            }
            None => add(record, name, value),
        };
    }

    match envelope::content_type(event, &options.content_type) {
        Some(value) => add(record, "content-type", value),
        None => record,
    }
}

/// Returns the CloudEvents attribute that a header carries, with the envelope's prefix or with Kafka's.
fn attribute_name(header: &str) -> Option<&str> {
    let with_kafka_prefix =
        || header.split_at_checked(3).filter(|(prefix, _)| prefix.eq_ignore_ascii_case("ce_"));
    header.strip_prefix(CLOUD_EVENTS_PREFIX).or_else(|| with_kafka_prefix().map(|(_, attribute)| attribute))
}
