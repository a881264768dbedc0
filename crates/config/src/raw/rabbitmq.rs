//! The unvalidated sections for RabbitMQ.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserializer, Error, MapAccess, Visitor, value};
use serde::{Deserialize, Serialize};
use toml::Value;

#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawRabbitMq {
    pub url: Option<String>,
    pub password_file: Option<String>,
    pub tls_ca_file: Option<String>,
    pub tls_client_cert_file: Option<String>,
    pub tls_client_key_file: Option<String>,
    pub channels: u64,
    pub message_bytes_max: Option<u64>,
    pub content_type: Option<String>,
    pub exchange: Option<RawExchange>,
    pub other_exchange: Vec<RawExchange>,
    pub queue: Vec<RawQueue>,
}

/// `exchange = { … }` and `[[destination.NAME.other_exchange]]`
#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawExchange {
    pub name: Option<String>,
    #[serde(rename = "type")]
    pub kind: String,
    pub durable: bool,
    pub arguments: BTreeMap<String, Value>,
    pub external: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawQueue {
    pub name: Option<String>,
    #[serde(rename = "type")]
    pub kind: String,
    pub durable: bool,
    pub bindings: Vec<RawQueueBinding>,
    pub dead_letter_exchange: Option<String>,
    pub dead_letter_key: Option<String>,
    pub dead_letter_strategy: Option<String>,
    pub single_active_consumer: bool,
    pub delivery_limit: Option<i64>,
    pub max_length: Option<u64>,
    pub overflow: Option<String>,
    pub arguments: BTreeMap<String, Value>,
    pub external: bool,
}

/// An entry of `bindings`: a key for the destination's exchange, or a table.
#[derive(Serialize)]
#[serde(untagged)]
pub enum RawQueueBinding {
    Key(String),
    Table(RawBindingTable),
}

/// `{ exchange = "…", key = "…" }`
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RawBindingTable {
    pub exchange: Option<String>,
    pub key: Option<String>,
    pub arguments: BTreeMap<String, Value>,
}

impl Default for RawRabbitMq {
    fn default() -> Self {
        Self {
            url: None,
            password_file: None,
            tls_ca_file: None,
            tls_client_cert_file: None,
            tls_client_key_file: None,
            channels: 1,
            message_bytes_max: None,
            content_type: None,
            exchange: None,
            other_exchange: Vec::new(),
            queue: Vec::new(),
        }
    }
}

impl Default for RawExchange {
    fn default() -> Self {
        Self { name: None, kind: "topic".into(), durable: true, arguments: BTreeMap::new(), external: false }
    }
}

impl Default for RawQueue {
    fn default() -> Self {
        Self {
            name: None,
            kind: "quorum".into(),
            durable: true,
            bindings: Vec::new(),
            dead_letter_exchange: None,
            dead_letter_key: None,
            dead_letter_strategy: None,
            single_active_consumer: false,
            delivery_limit: None,
            max_length: None,
            overflow: None,
            arguments: BTreeMap::new(),
            external: false,
        }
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
