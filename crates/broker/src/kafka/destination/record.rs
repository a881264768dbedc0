//! The topic, the value and the headers of an event's record.

use consign_core::event::Event;
use consign_core::lease::Publish;
use rdkafka::message::{Header, OwnedHeaders};

use super::DestinationOptions;
use crate::envelope::{self, CLOUD_EVENTS_PREFIX};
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

/// Returns the record's value. A null value deletes the key from a compacted topic, so a NULL payload becomes an
/// empty value unless the options ask for tombstones.
pub(super) fn value<'p>(publish: &'p Publish, options: &DestinationOptions) -> Option<&'p [u8]> {
    match publish.event.payload.as_deref() {
        None if options.debezium.is_some() || options.tombstone_topics.contains(&publish.route.key) => None,
        payload => Some(payload.unwrap_or_default()),
    }
}

/// Returns the envelope's headers, with the names of the CloudEvents binding for Kafka (binary mode). An event in
/// Debezium's format already has its final headers.
pub(super) fn headers(event: &Event, options: &DestinationOptions) -> OwnedHeaders {
    if options.debezium.is_some() {
        let add = |record: OwnedHeaders, (key, value): &(String, String)| {
            record.insert(Header { key, value: Some(value) })
        };
        return event.headers.iter().fold(OwnedHeaders::new_with_capacity(event.headers.len()), add);
    }
    let mut headers = envelope::headers(event, &options.source);
    if event.event_type.is_empty() {
        // Such an event is no CloudEvent, but a record has no other place for its id.
        headers.push(("ce_id".to_owned(), event.id.to_string()));
    }
    for (name, _) in headers.iter_mut().filter(|(name, _)| name.starts_with(CLOUD_EVENTS_PREFIX)) {
        name.replace_range(..CLOUD_EVENTS_PREFIX.len(), "ce_");
    }
    let mut record = OwnedHeaders::new_with_capacity(headers.len() + 1);
    for (at, (name, value)) in headers.iter().enumerate() {
        // Kafka allows a name twice, and consumers differ in which they read. consign's attributes come last.
        let is_attribute = name.get(..3).is_some_and(|prefix| prefix.eq_ignore_ascii_case("ce_"));
        let replaced =
            is_attribute && headers[at + 1..].iter().any(|(later, _)| later.eq_ignore_ascii_case(name));
        if !replaced && !name.eq_ignore_ascii_case("content-type") {
            record = record.insert(Header { key: name, value: Some(value) });
        }
    }
    match envelope::content_type(event, &options.content_type) {
        Some(value) => record.insert(Header { key: "content-type", value: Some(value) }),
        None => record,
    }
}
