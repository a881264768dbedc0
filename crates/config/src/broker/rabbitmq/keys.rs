//! The unvalidated sections for RabbitMQ.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserializer, Error, MapAccess, Visitor, value};
use serde::{Deserialize, Serialize};
use toml::Value;

use crate::parsing::shape::{Shape, Shaped};

sections! {
    pub struct Keys {
        /// Required. `amqp://user@host:5672/vhost` or `amqps://…`, with `%2f` for the virtual host `/`.
        pub url: Option<String>,
        /// A file with the password, instead of a password in the URL.
        pub password_file: Option<String>,
        /// Certificate authorities to trust (PEM). Needs `amqps://`.
        pub tls_ca_file: Option<String>,
        /// The client certificate chain (PEM).
        pub tls_client_cert_file: Option<String>,
        /// The client's private key (PEM).
        pub tls_client_key_file: Option<String>,
        /// Larger payloads are rejected before they reach the broker. Default: the broker's own limit.
        pub message_bytes_max: Option<u64>,
        /// The [content type](tables.md#content-type) of events without a `content-type` header, up to 255
        /// bytes; `""` sends none. Default: `application/json` for JSON payloads, and none for others.
        pub content_type: Option<String>,
        /// The number of channels that publish in parallel, 1 to 4. To keep their order, the events of one
        /// aggregate share a channel, and so do all events without an aggregate id.
        pub channels: u64 = 1,
        /// `true` omits [the properties and headers](../guides/rabbitmq.md#lean-properties) that describe an event, which
        /// makes RabbitMQ faster. Only external consumers can read from such a destination.
        pub lean_properties: bool,
        /// The [exchange](#exchange) to publish to. Default: RabbitMQ's default exchange, where the routing
        /// key names the queue.
        pub exchange: Option<RawExchange>,
        /// Other exchanges that must exist, because queues are bound or dead-lettered to them. Same keys as
        /// `exchange`.
        pub other_exchange: Vec<RawExchange>,
        /// The [queues](#destinationnamequeue) that must exist.
        pub queue: Vec<RawQueue>,
    }

    /// `exchange = { … }` and `[[destination.NAME.other_exchange]]`
    pub struct RawExchange {
        /// Required. The exchange's name.
        pub name: Option<String>,
        /// `"direct"`, `"topic"`, `"fanout"`, `"headers"`, or a plugin's type. Bindings to
        /// `"x-consistent-hash"` (plugin `rabbitmq_consistent_hash_exchange`) are weights, such as `"1"`.
        #[serde(rename = "type")]
        pub kind: String = "topic".into(),
        /// Whether the exchange survives a broker restart.
        pub durable: bool = true,
        /// Additional arguments: `{ "alternate-exchange" = "unrouted" }`.
        pub arguments: BTreeMap<String, Value>,
        /// `true` if you create the exchange elsewhere. consign then checks only that it exists.
        pub declared_elsewhere: bool,
    }

    pub struct RawQueue {
        /// Required. The queue's name.
        pub name: Option<String>,
        /// `"classic"`, `"quorum"` or `"stream"`.
        #[serde(rename = "type")]
        pub kind: String = "quorum".into(),
        /// Whether the queue survives a broker restart. Quorum queues and streams always do.
        pub durable: bool = true,
        /// Binding keys for the destination's exchange, or [tables](#bindings).
        pub bindings: Vec<RawQueueBinding>,
        /// Quorum queues: the queue that receives, without a loss, each message that is rejected or redelivered more
        /// than `delivery_limit` times, by default 20. consign declares it. Replaces the three keys below.
        /// Default for a new queue: its name with `-dead`, unless it has no delivery limit or discards old messages.
        pub dead_letter_queue: Option<String>,
        /// The exchange that receives messages that RabbitMQ itself dead-letters.
        pub dead_letter_exchange: Option<String>,
        /// The routing key for those messages. Default: the message's own key.
        pub dead_letter_key: Option<String>,
        /// Quorum queues: `"at-most-once"`, or `"at-least-once"`, which needs `overflow = "reject-publish"`.
        pub dead_letter_strategy: Option<String>,
        /// Deliver to one consumer at a time, in order, and fail over to the next. Not for streams.
        /// Default for a new queue: `true` if one of this config's own consumers reads it, unless `relay.mode` is set to
        /// `"competing"` or the consumer has `ordered = false`. If this key is `false`, all processes read at once,
        /// in no order.
        pub single_active_consumer: Option<bool>,
        /// Quorum queues: the number of redeliveries after which RabbitMQ drops or dead-letters a message.
        /// `-1` means no limit, on every RabbitMQ version.
        pub delivery_limit: Option<i64>,
        /// Maximum number of messages. Needs `overflow` or `dead_letter_exchange`.
        pub max_length: Option<u64>,
        /// What a full queue does: `"drop-head"` (loses confirmed messages), `"reject-publish"`, or
        /// `"reject-publish-dlx"` (classic queues only).
        pub overflow: Option<String>,
        /// Additional arguments, with RabbitMQ's names and types: `{ "x-max-priority" = 10 }`.
        pub arguments: BTreeMap<String, Value>,
        /// `true` if you create the queue elsewhere. consign then checks only that it exists.
        pub declared_elsewhere: bool,
    }

    /// `{ exchange = "…", key = "…" }`
    pub struct RawBindingTable {
        /// The exchange. Default: the destination's exchange.
        pub exchange: Option<String>,
        /// Required. The binding key, pattern or weight.
        pub key: Option<String>,
        /// For a headers exchange, instead of `key`: the headers that a message must have. The value `{}`
        /// matches any value. With `"x-match" = "any"`, one matching header is enough. The relay sends
        /// headers as strings.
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
