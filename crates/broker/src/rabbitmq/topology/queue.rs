//! Queue definitions.

use consign_amqp::{FieldTable, FieldValue, QueueDeclaration};

use crate::rabbitmq::server::ServerRelease;

pub(super) const DELIVERY_LIMIT: &str = "x-delivery-limit";

/// The type of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueKind {
    /// Stored on one node.
    Classic,
    /// Replicated by consensus.
    Quorum,
    /// A replicated log.
    Stream,
}

impl QueueKind {
    /// Returns the AMQP name of the type.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Quorum => "quorum",
            Self::Stream => "stream",
        }
    }
}

/// What a queue does when it is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overflow {
    /// Drops the oldest messages, even if they were confirmed. This is the broker's default.
    DropHead,
    /// Rejects new messages with a nack.
    RejectPublish,
    /// Rejects new messages with a nack and dead-letters them. Classic queues only.
    RejectPublishDlx,
}

impl Overflow {
    pub const ALL: [Self; 3] = [Self::DropHead, Self::RejectPublish, Self::RejectPublishDlx];

    /// Returns the value of the `x-overflow` argument.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::DropHead => "drop-head",
            Self::RejectPublish => "reject-publish",
            Self::RejectPublishDlx => "reject-publish-dlx",
        }
    }
}

/// How messages are moved to the dead-letter exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadLetterStrategy {
    /// Without confirms, so a message can be lost.
    AtMostOnce,
    /// With confirms. Requires a quorum queue with overflow `reject-publish`.
    AtLeastOnce,
}

impl DeadLetterStrategy {
    pub const ALL: [Self; 2] = [Self::AtMostOnce, Self::AtLeastOnce];

    /// Returns the value of the `x-dead-letter-strategy` argument.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::AtMostOnce => "at-most-once",
            Self::AtLeastOnce => "at-least-once",
        }
    }
}

/// A binding of a queue to an exchange by routing key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Binding {
    pub exchange: String,
    /// The routing key, or a pattern for a topic exchange.
    pub key: String,
}

/// A binding of a queue to a headers exchange.
#[derive(Clone, Debug, PartialEq)]
pub struct HeadersBinding {
    pub exchange: String,
    /// The headers to match, plus `x-match` to choose between all and any.
    pub arguments: FieldTable,
}

/// A queue definition. The queue is never exclusive, because its messages must outlive connections.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each bool is an independent broker flag")]
pub struct Queue {
    pub name: String,
    pub kind: QueueKind,
    /// Whether the queue survives a broker restart.
    pub durable: bool,
    /// Whether the broker deletes the queue when its last consumer disconnects.
    pub auto_delete: bool,
    pub bindings: Vec<Binding>,
    pub headers_bindings: Vec<HeadersBinding>,
    /// The exchange for rejected, expired and over-limit messages. `""` means the default exchange.
    pub dead_letter_exchange: Option<String>,
    /// The dead-letter queue that this queue gets if it does not exist yet. See `defaults.rs`.
    pub default_dead_queue: Option<String>,
    /// The routing key of dead letters. `None` keeps each message's own key.
    pub dead_letter_key: Option<String>,
    /// How dead letters are moved. The broker's default is [`DeadLetterStrategy::AtMostOnce`].
    pub dead_letter_strategy: Option<DeadLetterStrategy>,
    /// Whether only one consumer at a time receives messages, with failover. Not supported by streams.
    pub single_active_consumer: bool,
    /// If `single_active_consumer` is not stated, its value for a queue that does not exist yet. See `defaults.rs`.
    pub default_single_active: Option<bool>,
    /// The maximum number of requeues in a quorum queue. -1 means no limit, on every broker version.
    pub delivery_limit: Option<i64>,
    /// Maximum number of ready messages.
    pub max_length: Option<u64>,
    /// Maximum total size of ready messages, in bytes.
    pub max_length_bytes: Option<u64>,
    /// What the queue does when it reaches either maximum.
    pub overflow: Option<Overflow>,
    /// The storage version of a classic queue, 1 or 2.
    pub classic_version: Option<u8>,
    /// Additional declaration arguments, such as `x-max-priority`. Use [`Queue::set_argument`], which moves
    /// an argument to its dedicated field, where it is validated.
    pub arguments: FieldTable,
    /// Whether another application creates the queue. If so, consign checks only that it exists.
    pub external: bool,
    /// Maximum attempts per message of consign's consumers of this queue, if there are any. The value is not
    /// sent to the broker; the check compares it with the delivery limit.
    pub attempts_max: Option<u32>,
}

impl Queue {
    /// Returns a durable queue with the broker's defaults and no bindings.
    pub fn durable(name: impl Into<String>, kind: QueueKind) -> Self {
        Self {
            name: name.into(),
            kind,
            durable: true,
            auto_delete: false,
            bindings: Vec::new(),
            headers_bindings: Vec::new(),
            dead_letter_exchange: None,
            default_dead_queue: None,
            dead_letter_key: None,
            dead_letter_strategy: None,
            single_active_consumer: false,
            default_single_active: None,
            delivery_limit: None,
            max_length: None,
            max_length_bytes: None,
            overflow: None,
            classic_version: None,
            arguments: FieldTable::new(),
            external: false,
            attempts_max: None,
        }
    }

    /// Returns a queue for dead letters. It has no delivery limit, so RabbitMQ never drops one that is read and returned.
    pub fn for_dead_letters(name: impl Into<String>) -> Self {
        Self { delivery_limit: Some(-1), ..Self::durable(name, QueueKind::Quorum) }
    }

    /// Adds a binding.
    #[must_use]
    pub fn bound_to(mut self, exchange: impl Into<String>, key: impl Into<String>) -> Self {
        self.bindings.push(Binding { exchange: exchange.into(), key: key.into() });
        self
    }

    pub(super) fn bound_exchanges(&self) -> impl Iterator<Item = &str> {
        let by_key = self.bindings.iter().map(|binding| binding.exchange.as_str());
        by_key.chain(self.headers_bindings.iter().map(|binding| binding.exchange.as_str()))
    }

    pub(super) const fn is_limited(&self) -> bool {
        self.max_length.is_some() || self.max_length_bytes.is_some()
    }

    pub(super) fn subject(&self) -> String {
        format!("queue {:?}", self.name)
    }

    /// Returns the delivery limit to declare on this server, or `None` to omit the argument.
    ///
    /// "No limit" is a negative number since RabbitMQ 4.0, and an absent argument before. Older versions
    /// would treat -1 as exceeded on the first requeue (`return_one` in `rabbit_fifo.erl`).
    pub(super) fn declared_delivery_limit(&self, server: &ServerRelease) -> Option<i64> {
        self.delivery_limit.filter(|limit| *limit >= 0 || server.is_at_least(4, 0))
    }

    pub(super) fn declaration(&self, server: &ServerRelease) -> QueueDeclaration {
        QueueDeclaration {
            durable: self.durable,
            exclusive: false,
            auto_delete: self.auto_delete,
            arguments: self.declared_arguments(self.declared_delivery_limit(server)),
        }
    }

    pub(super) fn declared_arguments(&self, delivery_limit: Option<i64>) -> FieldTable {
        let number = |value: u64| FieldValue::Int(i64::try_from(value).unwrap_or(i64::MAX));
        let own = [
            ("x-queue-type", Some(self.kind.as_str().into())),
            ("x-dead-letter-exchange", self.dead_letter_exchange.clone().map(FieldValue::Text)),
            ("x-dead-letter-routing-key", self.dead_letter_key.clone().map(FieldValue::Text)),
            ("x-dead-letter-strategy", self.dead_letter_strategy.map(|strategy| strategy.as_str().into())),
            // The broker distinguishes an absent argument from `false`.
            ("x-single-active-consumer", self.single_active_consumer.then_some(true.into())),
            (DELIVERY_LIMIT, delivery_limit.map(FieldValue::Int)),
            ("x-max-length", self.max_length.map(number)),
            ("x-max-length-bytes", self.max_length_bytes.map(number)),
            ("x-overflow", self.overflow.map(|overflow| overflow.as_str().into())),
            ("x-queue-version", self.classic_version.map(|version| i64::from(version).into())),
        ];
        let own = own.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        own.chain(self.arguments.iter().map(|(name, value)| (name.to_owned(), value.clone()))).collect()
    }
}
