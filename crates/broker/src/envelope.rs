//! The headers that are published with every event. They are all text, because streams and other protocols
//! have no nested header values.

use std::borrow::Cow;

use consign_core::event::{Event, Headers, NAME_BYTES_MAX};
use consign_core::json::unmarked;
use serde_json::value::RawValue;

/// The business key, so that a consumer need not parse the payload for it.
pub const BUSINESS_KEY: &str = "consign-business-key";
/// The type of the event's aggregate, such as `order`.
pub const AGGREGATE_TYPE: &str = "consign-aggregate-type";
/// The id of the event's aggregate.
pub const AGGREGATE_ID: &str = "consign-aggregate-id";
/// The aggregate's version after the event, in decimal.
pub const AGGREGATE_VERSION: &str = "consign-aggregate-version";
/// `1` when the payload is an SQL `NULL`; an empty payload has no such header.
pub const NULL_PAYLOAD: &str = consign_core::delivery::NULL_PAYLOAD_HEADER;
/// The prefix of headers that carry CloudEvents attributes.
pub const CLOUD_EVENTS_PREFIX: &str = "cloudEvents:";

/// The default content type of a destination.
pub const JSON: &str = "application/json";

/// Returns the event's `content-type` header, or else the destination's `default`.
///
/// Returns `None` if the default is empty, or if it is [`JSON`] and the payload is not valid JSON.
pub fn content_type<'a>(event: &'a Event, default: &'a str) -> Option<&'a str> {
    let header = event.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("content-type"));
    let is_json = |payload: &[u8]| serde_json::from_slice::<&RawValue>(unmarked(payload)).is_ok();
    match header {
        Some((_, own)) if is_content_type(own) => Some(own),
        _ if default == JSON => event.payload.as_deref().is_some_and(is_json).then_some(JSON),
        _ => Some(default).filter(|default| !default.is_empty()),
    }
}

/// Returns whether an adapter must drop this header of an event, because it writes [`content_type`] as
/// `content-type`. A valid value under another spelling, such as `Content-Type`, is kept: names are case-sensitive
/// on Kafka and AWS, so a consumer may depend on that spelling.
#[cfg(any(feature = "aws", feature = "kafka"))]
pub(crate) fn is_replaced_content_type(name: &str, value: &str) -> bool {
    name == "content-type" || name.eq_ignore_ascii_case("content-type") && !is_content_type(value)
}

/// Whether every destination can carry this text as a content type: printable ASCII with a slash, and at most 255 bytes.
pub fn is_content_type(text: &str) -> bool {
    text.len() <= NAME_BYTES_MAX
        && text.contains('/')
        && text.bytes().all(|byte| (b' '..=b'~').contains(&byte))
}

/// Returns the event's own headers, followed by consign's headers and the CloudEvents attributes (binary
/// mode).
///
/// A producer's header with one of consign's names is dropped, because consumers rely on consign's value.
/// CloudEvents requires a non-empty type, so an event without a type has no CloudEvents attributes.
pub fn headers(event: &Event, source: &str) -> Headers {
    let headers = borrowed_headers(event, source).into_iter();
    headers.map(|(name, value)| (name.to_owned(), value.into_owned())).collect()
}

/// Like [`headers`], without copying the event's texts.
pub(crate) fn borrowed_headers<'e>(event: &'e Event, source: &'e str) -> Vec<(&'e str, Cow<'e, str>)> {
    let Event { aggregate, .. } = event;
    let attributes = [
        ("cloudEvents:specversion", Some("1.0".into())),
        ("cloudEvents:id", Some(event.id.as_str().into())),
        ("cloudEvents:type", Some(event.event_type.as_str().into())),
        ("cloudEvents:source", Some(source.into())),
        ("cloudEvents:subject", aggregate.id.as_deref().filter(|id| !id.is_empty()).map(Cow::from)),
        ("cloudEvents:time", event.created_at_micros.and_then(rfc3339).map(Cow::from)),
    ];
    let described = [
        (BUSINESS_KEY, event.business_key.as_deref().map(Cow::from)),
        (AGGREGATE_TYPE, aggregate.kind.as_deref().map(Cow::from)),
        (AGGREGATE_ID, aggregate.id.as_deref().map(Cow::from)),
        (AGGREGATE_VERSION, aggregate.version.map(|version| version.to_string().into())),
        (NULL_PAYLOAD, event.payload.is_none().then_some("1".into())),
    ];

    let attribute_count = if event.event_type.is_empty() { 0 } else { attributes.len() };
    let mut headers = Vec::with_capacity(event.headers.len() + described.len() + attribute_count);
    let computed = described.into_iter().chain(attributes.into_iter().take(attribute_count));
    headers.extend(computed.filter_map(|(name, value)| Some((name, value?))));

    let computed_count = headers.len();
    for (name, value) in &event.headers {
        if headers[..computed_count].iter().all(|(taken, _)| taken != name) {
            headers.push((name, value.into()));
        }
    }
    // Move the computed headers behind the event's own.
    headers.rotate_left(computed_count);
    headers
}

/// Returns the event's own headers, and the one that tells a NULL payload from an empty one.
#[cfg(feature = "rabbitmq")]
pub(crate) fn lean_headers(event: &Event) -> Headers {
    let mut headers = event.headers.clone();
    // This header says when a delayed event became due. It only corrects the CloudEvents `time`, which is not sent
    // here.
    headers.retain(|(name, _)| name != consign_core::due::DUE_HEADER);
    if event.payload.is_none() {
        headers.retain(|(name, _)| name != NULL_PAYLOAD);
        headers.push((NULL_PAYLOAD.to_owned(), "1".to_owned()));
    }
    headers
}

/// Formats microseconds since the Unix epoch as `2026-12-02T03:54:00.000001Z`; `None` after the year 9999.
fn rfc3339(micros: i64) -> Option<String> {
    let epoch = jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0);
    let utc = epoch.checked_add(jiff::SignedDuration::from_micros(micros)).ok()?;
    Some(format!("{utc:.6}Z"))
}

#[cfg(test)]
pub(crate) mod tests {
    use consign_core::event::{Aggregate, EventId};

    use super::*;

    /// The sample event of the mapping tests of every broker.
    pub(crate) fn event() -> Event {
        Event {
            id: EventId::stored("e-1"),
            aggregate: Aggregate { kind: Some("order".into()), id: Some("42".into()), version: Some(3) },
            event_type: "OrderPaid".into(),
            business_key: Some("order:42:paid".into()),
            payload: Some("{\"amount\": 5}".into()),
            headers: vec![("traceparent".into(), "00-ab-cd-01".into())],
            destination: None,
            route_key: None,
            created_at_micros: Some(1_709_210_096_789_012),
        }
    }

    fn value<'a>(headers: &'a Headers, name: &str) -> Option<&'a str> {
        headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    #[test]
    fn an_event_carries_its_aggregate_key_and_cloudevents_attributes() {
        let headers = headers(&event(), "shop");

        assert_eq!(headers[0], ("traceparent".to_owned(), "00-ab-cd-01".to_owned()));
        assert_eq!(value(&headers, BUSINESS_KEY), Some("order:42:paid"));
        assert_eq!(value(&headers, AGGREGATE_TYPE), Some("order"));
        assert_eq!(value(&headers, AGGREGATE_ID), Some("42"));
        assert_eq!(value(&headers, AGGREGATE_VERSION), Some("3"));
        assert_eq!(value(&headers, NULL_PAYLOAD), None);
        assert_eq!(value(&headers, "cloudEvents:id"), Some("e-1"));
        assert_eq!(value(&headers, "cloudEvents:source"), Some("shop"));
        assert_eq!(value(&headers, "cloudEvents:subject"), Some("42"));
        assert_eq!(value(&headers, "cloudEvents:time"), Some("2024-02-29T12:34:56.789012Z"));
    }

    /// NULL and empty payloads must stay distinguishable (Debezium issues DBZ-6760 and DBZ-5654).
    #[test]
    fn only_a_null_payload_is_marked_as_null() {
        let null = Event { payload: None, ..event() };
        let empty = Event { payload: Some(bytes::Bytes::new()), ..event() };

        assert_eq!(value(&headers(&null, "shop"), NULL_PAYLOAD), Some("1"));
        assert_eq!(value(&headers(&empty, "shop"), NULL_PAYLOAD), None);
    }

    #[test]
    fn a_producer_cannot_shadow_what_consign_computed() {
        let forged = Event { headers: vec![(BUSINESS_KEY.into(), "other".into())], ..event() };

        let headers = headers(&forged, "shop");

        let keys: Vec<_> = headers.iter().filter(|(name, _)| name == BUSINESS_KEY).collect();
        assert_eq!(keys, [&(BUSINESS_KEY.to_owned(), "order:42:paid".to_owned())]);
    }

    #[test]
    fn the_content_type_is_the_events_own_or_the_default_and_never_json_by_mistake() {
        let avro = "application/avro";
        let long = "a/".repeat(128);
        let cases: [(&[u8], &str, &str, Option<&str>); 12] = [
            (b" {\"a\": [1e999]}\n", "", JSON, Some(JSON)),
            (b"\xef\xbb\xbf7", "", JSON, Some(JSON)),
            (b"\x00\x02\xff", "", JSON, None),
            (b"{\"a\":\"\xfc\"}", "", JSON, None),
            (b"{\"a\":1}\n{\"a\":2}", "", JSON, None),
            (b"{\"a\":", "", JSON, None),
            (b"", "", JSON, None),
            (b"{}", "", "", None),
            (b"\x00", "", avro, Some(avro)),
            (b"{}", "text/plain", avro, Some("text/plain")),
            (b"{}", "text/plain\r\n", JSON, Some(JSON)),
            (b"\x00", &long, avro, Some(avro)),
        ];
        for (payload, header, default, expected) in cases {
            let headers = vec![("Content-Type".into(), header.into())];
            let event = Event { payload: Some(payload.to_vec().into()), headers, ..event() };

            assert_eq!(content_type(&event, default), expected, "{payload:?} {header} {default}");
        }
    }

    #[test]
    fn dates_before_and_after_the_epoch_are_written_in_utc() {
        assert_eq!(rfc3339(0).unwrap(), "1970-01-01T00:00:00.000000Z");
        assert_eq!(rfc3339(-1).unwrap(), "1969-12-31T23:59:59.999999Z");
        assert_eq!(rfc3339(951_782_400_000_000).unwrap(), "2000-02-29T00:00:00.000000Z");
        assert_eq!(rfc3339(4_107_542_399_999_999).unwrap(), "2100-02-28T23:59:59.999999Z");
        assert_eq!(rfc3339(4_107_542_400_000_000).unwrap(), "2100-03-01T00:00:00.000000Z");
        assert_eq!(rfc3339(i64::MAX), None);
    }
}

/// A message as a broker receives it. Each adapter's `preview` builds it with the code that publishes, or returns the
/// reason why the adapter would reject the event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WireMessage {
    /// Where it goes, in the broker's terms: `topic`, `queue`, `exchange`, `routing_key` or `url`.
    pub address: Vec<(&'static str, String)>,
    /// The key that selects a partition or queue, or the message group of a FIFO queue or topic.
    pub key: Option<String>,
    pub headers: Headers,
    pub properties: Vec<(&'static str, String)>,
    /// `None` is Kafka's tombstone.
    pub body: Option<Vec<u8>>,
}
