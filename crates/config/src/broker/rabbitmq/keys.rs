//! The unvalidated sections for RabbitMQ.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserializer, Error, MapAccess, Visitor, value};
use serde::{Deserialize, Serialize};
use toml::Value;

use crate::shape::{Shape, Shaped};

sections! {
    pub struct Keys {
        pub url: Option<String>,
        pub password_file: Option<String>,
        pub tls_ca_file: Option<String>,
        pub tls_client_cert_file: Option<String>,
        pub tls_client_key_file: Option<String>,
        pub channels: u64 = 1,
        pub message_bytes_max: Option<u64>,
        pub content_type: Option<String>,
        pub exchange: Option<RawExchange>,
        pub other_exchange: Vec<RawExchange>,
        pub queue: Vec<RawQueue>,
    }

    /// `exchange = { … }` and `[[destination.NAME.other_exchange]]`
    pub struct RawExchange {
        pub name: Option<String>,
        #[serde(rename = "type")]
        pub kind: String = "topic".into(),
        pub durable: bool = true,
        pub arguments: BTreeMap<String, Value>,
        pub declared_elsewhere: bool,
    }

    pub struct RawQueue {
        pub name: Option<String>,
        #[serde(rename = "type")]
        pub kind: String = "quorum".into(),
        pub durable: bool = true,
        pub bindings: Vec<RawQueueBinding>,
        pub dead_letter_exchange: Option<String>,
        pub dead_letter_key: Option<String>,
        pub dead_letter_strategy: Option<String>,
        pub single_active_consumer: bool,
        pub delivery_limit: Option<i64>,
        pub max_length: Option<u64>,
        pub overflow: Option<String>,
        pub arguments: BTreeMap<String, Value>,
        pub declared_elsewhere: bool,
    }

    /// `{ exchange = "…", key = "…" }`
    pub struct RawBindingTable {
        pub exchange: Option<String>,
        pub key: Option<String>,
        pub arguments: BTreeMap<String, Value>,
    }
}

/// An entry of `bindings`: a key for the destination's exchange, or a table.
#[derive(Serialize)]
#[serde(untagged)]
pub enum RawQueueBinding {
    Key(String),
    Table(RawBindingTable),
}

impl Shaped for RawQueueBinding {
    fn shape() -> Shape {
        Shape::TextOr(RawBindingTable::shape().into())
    }
}

impl<'de> Deserialize<'de> for RawQueueBinding {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Binding;

        impl<'de> Visitor<'de> for Binding {
            type Value = RawQueueBinding;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a key, or a table with exchange, key or arguments")
            }

            fn visit_str<E: Error>(self, key: &str) -> Result<RawQueueBinding, E> {
                Ok(RawQueueBinding::Key(key.to_owned()))
            }

            fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<RawQueueBinding, A::Error> {
                Deserialize::deserialize(value::MapAccessDeserializer::new(table)).map(RawQueueBinding::Table)
            }
        }

        deserializer.deserialize_any(Binding)
    }
}
