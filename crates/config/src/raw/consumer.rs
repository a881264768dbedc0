//! The unvalidated `[[consumer]]` section.

use std::collections::BTreeMap;
use std::fmt;

use consign::consumer::ConsumerSettings;
use consign::service::Subscription;
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor, value};
use serde::{Deserialize, Serialize};

use super::word::Word;
use super::{milliseconds, whole};
use crate::shape::{Shape, Shaped};

sections! {
    pub struct RawConsumer {
        pub name: Option<String>,
        pub source: Option<String>,
        pub queue: Option<String>,
        pub group: Option<String>,
        pub events: Vec<String>,
        pub id_header: Option<String>,
        pub type_header: Option<String>,
        pub unwrap_json: bool,
        pub external: bool,
        pub push_to: Option<String>,
        pub prefetch: u64 = Subscription::PREFETCH.get().into(),
        pub held_bytes: u64 = whole(Subscription::HELD_BYTES),
        pub message_bytes_max: Option<u64>,
        pub workers: u64 = whole(ConsumerSettings::default().workers),
        pub batch: u64 = whole(ConsumerSettings::default().batch),
        pub batch_linger_milliseconds: u64 = milliseconds(ConsumerSettings::default().linger),
        pub schema: Option<String>,
        pub key: Option<String>,
        pub compare: Option<RawCompare>,
        pub fingerprint: Option<Vec<String>>,
        pub compare_version: u64 = 1,
        pub compare_history: Vec<RawHistory>,
        pub guard: Option<RawGuard>,
        pub attempts_max: u64 = ConsumerSettings::default().attempts_max.into(),
        pub retry_delay_seconds: u64 = ConsumerSettings::default().retry_delay.as_secs(),
        pub on_conflict: String = "record_and_ack".into(),
        pub dead_letter: Option<RawDeadLetter>,
        pub bind: BTreeMap<String, RawBinding>,
        pub statement: Vec<RawStatement>,
        pub statements: Option<String>,
        pub tombstone: Option<RawTombstone>,
    }

    pub struct RawTombstone {
        pub bind: BTreeMap<String, RawBinding>,
        pub statement: Vec<RawStatement>,
        pub statements: Option<String>,
    }

    pub struct RawHistory {
        pub version: Option<u64>,
        pub compare: Option<RawCompare>,
        pub fingerprint: Option<Vec<String>>,
    }

    pub struct RawGuard {
        pub rule: Option<String>,
        pub aggregate: Option<String>,
        pub version: Option<String>,
        pub first: i64 = 1,
        pub gap_seconds: u64 = ConsumerSettings::default().gap_wait.as_secs(),
        pub state: Option<String>,
        pub allowed: Vec<String>,
    }

    pub struct RawDeadLetter {
        pub destination: Option<String>,
        pub key: Option<String>,
    }

    pub struct RawBinding {
        pub pointer: Option<String>,
        pub header: Option<String>,
        #[serde(rename = "type")]
        pub kind: Option<String>,
        pub required: bool = true,
        pub skip: Vec<String>,
    }

    pub struct RawStatement {
        pub sql: Option<String>,
        pub expect_rows: RawRows = RawRows("1".into()),
    }
}

/// `compare`: a list of binding names, or a table that maps inbox columns to bindings.
#[derive(Serialize)]
#[serde(untagged)]
pub enum RawCompare {
    Names(Vec<String>),
    Columns(BTreeMap<String, String>),
}

/// `expect_rows`: a number, `">=n"` or `"any"`.
#[derive(Serialize)]
pub struct RawRows(pub String);

impl Shaped for RawCompare {
    fn shape() -> Shape {
        Shape::Value(
            r#"{"type": ["array", "object"], "items": {"type": "string"}, "additionalProperties": {"type": "string"}}"#,
        )
    }
}

impl Shaped for RawRows {
    fn shape() -> Shape {
        Word::shape()
    }
}

impl<'de> Deserialize<'de> for RawCompare {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Compare;

        impl<'de> Visitor<'de> for Compare {
            type Value = RawCompare;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a list of binding names, or a table of column = \"binding\"")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, names: A) -> Result<RawCompare, A::Error> {
                Vec::deserialize(value::SeqAccessDeserializer::new(names)).map(RawCompare::Names)
            }

            fn visit_map<A: MapAccess<'de>>(self, columns: A) -> Result<RawCompare, A::Error> {
                BTreeMap::deserialize(value::MapAccessDeserializer::new(columns)).map(RawCompare::Columns)
            }
        }

        deserializer.deserialize_any(Compare)
    }
}

impl<'de> Deserialize<'de> for RawRows {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Rows;

        impl Visitor<'_> for Rows {
            type Value = RawRows;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a number, \">=n\" or \"any\"")
            }

            fn visit_i64<E: Error>(self, rows: i64) -> Result<RawRows, E> {
                Ok(RawRows(rows.to_string()))
            }

            fn visit_u64<E: Error>(self, rows: u64) -> Result<RawRows, E> {
                Ok(RawRows(rows.to_string()))
            }

            fn visit_str<E: Error>(self, rows: &str) -> Result<RawRows, E> {
                Ok(RawRows(rows.to_owned()))
            }
        }

        deserializer.deserialize_any(Rows)
    }
}
