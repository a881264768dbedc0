//! Converts events to AMQP messages, and AMQP deliveries to [`Message`]s.

use std::sync::Arc;

use consign_amqp::{FieldTable, FieldValue, Properties, Publication, UndecodableProperties};
use consign_core::delivery::Message;
use consign_core::event::{AMQP_PROPERTY_PREFIX, Event, Headers, NAME_BYTES_MAX};

use super::properties;
use crate::envelope;

/// The AMQP delivery mode of a message that the broker writes to disk.
const PERSISTENT: u8 = 2;

/// The settings of a destination that shape its messages.
#[derive(Clone, Debug)]
pub(super) struct Mapping {
    pub exchange: String,
    pub content_type: String,
    pub source: Arc<str>,
    /// Maximum total size of the headers. All properties must fit in one frame.
    pub headers_bytes_max: usize,
    /// Whether to omit what consign adds to describe an event, except for its id, type and content type.
    pub is_lean: bool,
}

impl Mapping {
    /// Builds the AMQP message for `event`, or fails with a reason that names the invalid field. All headers
    /// are strings, because streams drop or reject nested values.
    pub fn publication(&self, event: &Event, routing_key: String) -> Result<Publication, String> {
        event.check().map_err(|invalid| invalid.to_string())?;
        self.check_length(&event.headers)?;
        let mut headers =
            if self.is_lean { envelope::lean_headers(event) } else { envelope::headers(event, &self.source) };
        headers.iter().try_for_each(|(name, _)| check_header(name))?;

        let seconds = event.created_at_micros.and_then(|micros| u64::try_from(micros / 1_000_000).ok());
        // A header with this prefix sets an AMQP property, such as `priority`, and is not sent as a header.
        let property_overrides: Headers =
            headers.extract_if(.., |(name, _)| name.starts_with(AMQP_PROPERTY_PREFIX)).collect();
        let mut properties = Properties {
            content_type: envelope::content_type(event, &self.content_type).map(str::to_owned),
            headers: headers.into_iter().collect(),
            delivery_mode: Some(PERSISTENT),
            message_id: Some(event.id.as_str().to_owned()),
            timestamp: seconds.filter(|_| !self.is_lean),
            kind: Some(event.event_type.clone()).filter(|kind| !kind.is_empty()),
            app_id: (!self.is_lean).then(|| "consign".to_owned()),
            ..Properties::default()
        };
        for (header, value) in property_overrides {
            properties::set(&mut properties, &header[AMQP_PROPERTY_PREFIX.len()..], value)?;
        }

        Ok(Publication {
            exchange: self.exchange.clone(),
            routing_key,
            properties,
            body: event.payload.clone().unwrap_or_default(),
        })
    }

    fn check_length(&self, headers: &Headers) -> Result<(), String> {
        let bytes: usize = headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        if bytes > self.headers_bytes_max {
            return Err(format!(
                "the {} headers have {bytes} bytes in total, but the broker accepts at most {}: shorten \
                 them, or move them into the payload",
                headers.len(),
                self.headers_bytes_max
            ));
        }
        Ok(())
    }
}

fn check_header(name: &str) -> Result<(), String> {
    if name.len() > NAME_BYTES_MAX {
        let start: String = name.chars().take(40).collect();
        return Err(format!(
            "header {start:?}... has a name of {} bytes: shorten it to at most {NAME_BYTES_MAX}",
            name.len()
        ));
    }
    // RabbitMQ reads these two as lists of further routing keys and closes the channel on anything else.
    if matches!(name, "CC" | "BCC") {
        return Err(format!("header {name:?} is reserved by RabbitMQ: rename the header"));
    }
    Ok(())
}

/// Converts a delivery from `queue`. Undecodable properties affect only this message.
pub(super) fn message(
    properties: Result<Properties, UndecodableProperties>,
    body: bytes::Bytes,
    redelivered: bool,
    queue: &str,
) -> Message {
    let (properties, undecodable) = match properties {
        Ok(properties) => (properties, None),
        Err(error) => (Properties::default(), Some(error.to_string())),
    };

    let mut headers = text_headers(&properties.headers);
    // JSON is recognized without a header; see `envelope::content_type`.
    if let Some(content_type) =
        properties.content_type.filter(|text| text != envelope::JSON && envelope::is_content_type(text))
        && !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type"))
    {
        headers.push(("content-type".to_owned(), content_type));
    }

    Message {
        id: properties.message_id.filter(|id| !id.is_empty()),
        message_type: properties.kind.filter(|kind| !kind.is_empty()),
        delivery_count: delivery_count(&properties.headers),
        headers,
        body,
        redelivered,
        source: queue.to_owned(),
        undecodable,
    }
}

/// Returns the delivery count, starting at 1. Quorum queues report earlier failed deliveries in
/// `x-delivery-count` and, since 4.3, all earlier deliveries in `x-acquired-count`.
fn delivery_count(headers: &FieldTable) -> u32 {
    let earlier = ["x-delivery-count", "x-acquired-count"]
        .into_iter()
        .filter_map(|name| headers.get(name)?.as_int())
        .max()
        .unwrap_or(0);
    u32::try_from(earlier.max(0)).unwrap_or(u32::MAX).saturating_add(1)
}

/// Converts the headers to strings, omitting lists, tables and raw bytes.
pub(super) fn text_headers(headers: &FieldTable) -> Headers {
    headers.iter().filter_map(|(name, value)| Some((name.to_owned(), text(value)?))).collect()
}

fn text(value: &FieldValue) -> Option<String> {
    match value {
        FieldValue::Text(text) => Some(text.clone()),
        FieldValue::Bool(truth) => Some(truth.to_string()),
        FieldValue::Int(number) => Some(number.to_string()),
        FieldValue::Float(number) => Some(number.to_string()),
        FieldValue::Timestamp(seconds) => Some(seconds.to_string()),
        FieldValue::Decimal { scale, value } => Some(decimal(*value, *scale)),
        _ => None,
    }
}

fn decimal(value: i32, scale: u8) -> String {
    let scale = usize::from(scale);
    let digits = format!("{:0>width$}", value.unsigned_abs(), width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    let sign = if value < 0 { "-" } else { "" };
    if fraction.is_empty() { format!("{sign}{whole}") } else { format!("{sign}{whole}.{fraction}") }
}

#[cfg(test)]
mod tests {
    use consign_core::event::EventId;

    use super::*;
    use crate::envelope::tests::event;

    fn mapping() -> Mapping {
        Mapping {
            exchange: "orders".into(),
            content_type: "application/json".into(),
            source: "shop".into(),
            headers_bytes_max: 131_072,
            is_lean: false,
        }
    }

    fn publication(event: &Event) -> Result<Publication, String> {
        mapping().publication(event, "order.paid".into())
    }

    #[test]
    fn lean_properties_keep_the_id_the_type_and_the_producers_headers() {
        let event = Event { headers: vec![("tenant".into(), "7".into())], payload: None, ..event() };

        let lean =
            Mapping { is_lean: true, ..mapping() }.publication(&event, String::new()).unwrap().properties;

        let full = publication(&event).unwrap().properties;
        assert_eq!((lean.message_id, lean.kind, lean.delivery_mode), (full.message_id, full.kind, Some(2)));
        assert_eq!((lean.timestamp, lean.app_id), (None, None));
        let names: Vec<&str> = lean.headers.iter().map(|(name, _)| name).collect();
        assert_eq!(names.len(), 2, "{names:?}");
        assert!(names.contains(&"tenant") && names.contains(&envelope::NULL_PAYLOAD), "{names:?}");
    }

    #[test]
    fn an_event_becomes_a_persistent_message_with_its_id_type_time_and_headers() {
        let publication = publication(&event()).unwrap();

        let properties = &publication.properties;
        assert_eq!(
            (publication.exchange.as_str(), publication.routing_key.as_str()),
            ("orders", "order.paid")
        );
        assert_eq!(properties.message_id.as_deref(), Some("e-1"));
        assert_eq!(properties.kind.as_deref(), Some("OrderPaid"));
        assert_eq!(properties.delivery_mode, Some(2));
        assert_eq!(properties.timestamp, Some(1_709_210_096));
        assert_eq!(properties.content_type.as_deref(), Some("application/json"));
        assert_eq!(properties.app_id.as_deref(), Some("consign"));
        let header = |name: &str| properties.headers.get(name).and_then(FieldValue::as_text);
        assert_eq!(header("traceparent"), Some("00-ab-cd-01"));
        assert_eq!(header("consign-business-key"), Some("order:42:paid"));
        assert_eq!(header("cloudEvents:type"), Some("OrderPaid"));
        assert_eq!(&publication.body[..], b"{\"amount\": 5}");
    }

    #[test]
    fn a_content_type_other_than_json_becomes_a_header() {
        for (content_type, headers) in [("text/xml", 1), (envelope::JSON, 0), ("xml", 0)] {
            let properties = Properties { content_type: Some(content_type.into()), ..Properties::default() };
            assert_eq!(
                message(Ok(properties), "".into(), false, "q").headers.len(),
                headers,
                "{content_type}"
            );
        }
    }

    /// Streams do not accept nested values (rabbitmq/rabbitmq-server#3565).
    #[test]
    fn every_header_is_plain_text() {
        let publication = publication(&event()).unwrap();

        assert!(publication.properties.headers.iter().all(|(_, value)| value.as_text().is_some()));
    }

    /// Values that AMQP cannot encode must be rejected before sending (streadway/amqp#76).
    #[test]
    fn overlong_names_and_reserved_headers_are_rejected() {
        let long = "ü".repeat(200);
        let with_header = |name: &str| Event { headers: vec![(name.into(), "1".into())], ..event() };

        let kind = publication(&Event { event_type: long.clone(), ..event() }).unwrap_err();
        let id = publication(&Event { id: EventId::stored(long.clone()), ..event() }).unwrap_err();
        let header = publication(&with_header(&long)).unwrap_err();
        let reserved = publication(&with_header("CC")).unwrap_err();

        assert_eq!(kind, "event_type has 400 bytes: shorten it to at most 255");
        assert_eq!(id, "event_id has 400 bytes: shorten it to at most 255");
        assert!(header.contains("400 bytes"), "{header}");
        assert!(reserved.contains("\"CC\""), "{reserved}");
    }

    fn delivered(headers: FieldTable) -> Message {
        message(Ok(Properties { headers, ..Properties::default() }), "x".into(), true, "points")
    }

    #[test]
    fn typed_headers_arrive_in_their_text_form_and_nested_ones_are_left_out() {
        let headers = FieldTable::new()
            .with("text", "a")
            .with("number", i64::MAX)
            .with("truth", true)
            .with("price", FieldValue::Decimal { scale: 2, value: -5 })
            .with("list", vec![FieldValue::Int(1)])
            .with("table", FieldTable::new());

        let message = delivered(headers);

        let expected =
            [("text", "a"), ("number", "9223372036854775807"), ("truth", "true"), ("price", "-0.05")];
        let expected: Vec<_> = expected.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        assert_eq!(message.headers, expected);
    }

    #[test]
    fn deliveries_are_counted_from_one_by_the_larger_of_the_brokers_counts() {
        assert_eq!(delivered(FieldTable::new()).delivery_count, 1);
        assert_eq!(delivered(FieldTable::new().with("x-delivery-count", 2)).delivery_count, 3);
        let both = FieldTable::new().with("x-delivery-count", 1).with("x-acquired-count", 4);
        assert_eq!(delivered(both).delivery_count, 5);
    }

    /// One delivery with invalid properties must not stop the consumer (pika/pika#1205).
    #[test]
    fn undecodable_properties_mark_the_message_and_keep_the_body() {
        let odd =
            UndecodableProperties { reason: "field type 0x7a is unknown".into(), raw: bytes::Bytes::new() };

        let message = message(Err(odd), "x".into(), false, "points");

        assert!(message.undecodable.unwrap().contains("0x7a"));
        assert_eq!(&message.body[..], b"x");
    }

    mod untrusted_headers {
        use std::time::Duration;

        use consign_testkit::process::thread_cpu_time;

        use super::*;

        fn with_headers(count: usize) -> Event {
            let headers = (0..count).map(|number| (format!("h{number}"), String::new())).collect();
            Event { headers, ..event() }
        }

        /// A slow conversion would block the relay's task, and with it every destination of the outbox.
        #[test]
        fn too_many_headers_are_rejected_quickly() {
            let many = with_headers(18_000);
            let too_many = with_headers(100_000);
            let began = thread_cpu_time();

            let refused = publication(&too_many).unwrap_err();

            let took = thread_cpu_time().saturating_sub(began);
            assert!(took < Duration::from_millis(100), "{took:?}");
            assert!(
                refused.contains("100000 headers have") && refused.contains("at most 131072"),
                "{refused}"
            );
            assert!(publication(&many).unwrap().properties.headers.len() > 18_000);
        }

        /// A trace header is untrusted input: any client of the application can set it.
        #[test]
        fn a_trace_header_is_sent_unchanged_within_the_size_limit() {
            let traced = |text: &str| {
                let headers = vec![("traceparent".to_owned(), text.to_owned())];
                publication(&Event { headers, ..event() })
            };
            let odd = "00-\r\nX-Admin: 1\u{1b}[2J";

            let travelling = traced(odd).unwrap().properties.headers;

            assert_eq!(travelling.get("traceparent").and_then(FieldValue::as_text), Some(odd));
            assert!(traced(&"0".repeat(200_000)).unwrap_err().contains("at most 131072"));
        }
    }
}
