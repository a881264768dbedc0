//! Finds settings of a [`DebeziumFormat`] with which consign's records would differ from those of the connector
//! that it replaces. The checks compare the format with the types of the table's columns, and with a record that
//! Debezium wrote.

use std::collections::BTreeMap;

use consign_core::delivery::Message;
use consign_core::event::{Aggregate, Event, EventId};
use serde_json::value::RawValue;

use super::{ColumnType, Converter, DebeziumFormat};

/// The part of an event that a column supplies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Part<'a> {
    Key,
    Payload,
    /// The header with this name, which may move to the envelope.
    Header(&'a str),
}

/// What the bytes of a key or value show about their converter.
enum ConverterShape<'a> {
    /// `{"schema": …, "payload": …}`, with the text of the schema.
    WithSchema(&'a str),
    /// A JSON string.
    Quoted,
    Other,
}

impl<'a> ConverterShape<'a> {
    fn of(bytes: &'a [u8]) -> Self {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(bytes).unwrap_or_default();
        match fields.get("schema") {
            Some(schema) if fields.len() == 2 && fields.contains_key("payload") => {
                Self::WithSchema(schema.get())
            }
            _ if serde_json::from_slice::<String>(bytes).is_ok() => Self::Quoted,
            _ => Self::Other,
        }
    }
}

impl DebeziumFormat {
    /// Returns whether the config must state the column's `actual` type, because the type that the format assumes
    /// gives other records.
    pub fn needs_type(&self, part: Part<'_>, actual: ColumnType) -> bool {
        // Convert a sample event with the configured type and with the actual type, and compare the records.
        let mut corrected = self.clone();
        let mut event = Event {
            id: EventId::stored("1"),
            aggregate: Aggregate::default(),
            event_type: String::new(),
            business_key: None,
            payload: None,
            headers: Vec::new(),
            destination: None,
            route_key: None,
            created_at_micros: None,
        };

        let sample = actual.sample().to_owned();
        match part {
            Part::Key => {
                corrected.key_type = Some(actual);
                event.aggregate.id = Some(sample);
            }
            Part::Payload => {
                corrected.payload_type = Some(actual);
                event.payload = Some(sample.into());
            }
            Part::Header(name) => {
                corrected.header_types.insert(name.to_owned(), actual);
                event.payload = Some("{}".into());
                event.headers.push((name.to_owned(), sample));
            }
        }

        self.convert(&event) != corrected.convert(&event)
    }

    /// Returns each way in which this format would write the record differently, with the setting to change.
    pub fn differences(&self, record: &Message) -> Vec<(String, String)> {
        let key = record.key().filter(|key| *key != "null").and_then(|key| {
            let key_type = self.key_type();
            // Any sample value shows whether the key's type is written without quotes.
            let is_bare = !key_type.json(Some("7")).starts_with('"');
            compare("key", key.as_bytes(), self.key_converter, is_bare, Some(key_type))
        });
        let value = Some(&record.body[..]).filter(|body| !matches!(*body, b"" | b"null")).and_then(|value| {
            let is_object = self.expand_json_payload || !self.envelope.is_empty();
            compare(
                "value",
                value,
                self.value_converter,
                is_object,
                (!is_object).then(|| self.payload_type()),
            )
        });
        key.into_iter().chain(value).collect()
    }
}

/// Compares the `bytes` of a record's `part` ("key" or "value") with what `converter` would write. Returns
/// the difference and its fix, or `None` if no difference is visible.
///
/// `unquoted` means that the JSON converter would write a number, boolean or object instead of a string.
/// `column` gives the expected schema, or is `None` if the schema depends on the payload and cannot be
/// compared.
fn compare(
    part: &str,
    bytes: &[u8],
    converter: Converter,
    unquoted: bool,
    column: Option<ColumnType>,
) -> Option<(String, String)> {
    let (found, wanted) = match (ConverterShape::of(bytes), converter) {
        (ConverterShape::WithSchema(schema), Converter::JsonWithSchema) => {
            let own = format!("{{{}}}", column?.schema());
            let setting = if part == "key" { "key_type" } else { "payload_type or expand_json_payload" };
            return (own != schema).then(|| {
                (
                    format!("its {part} has the schema {schema:.300}, but consign writes {own}"),
                    format!("correct {setting}"),
                )
            });
        }
        (ConverterShape::Quoted, Converter::Json) | (ConverterShape::Other, Converter::String) => {
            return None;
        }
        (ConverterShape::Other, Converter::Json) if unquoted => return None,
        (ConverterShape::WithSchema(_), _) => ("is JSON with a schema", "\"json-with-schema\""),
        (ConverterShape::Quoted, _) => ("is a JSON string", "\"json\""),
        (ConverterShape::Other, _) if part == "key" => ("has no quotes or schema", "\"string\""),
        (ConverterShape::Other, _) => {
            ("has no quotes or schema", "\"string\", or \"json\" with expand_json_payload = true")
        }
    };
    Some((format!("its {part} {found}, unlike consign's"), format!("set {part}_converter = {wanted}")))
}
