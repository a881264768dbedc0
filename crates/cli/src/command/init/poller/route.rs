//! Describes where an existing poller publishes: the kind of broker, and the route of each event type.
//!
//! The *poller* is the program that consign replaces. `consign init` writes each [`PollerRoute`] as a `[[route]]`.

use crate::command::init::arguments::PollerArguments;
use crate::command::init::draft::Draft;

/// The brokers on which a poller can have consumers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PollerBroker {
    RabbitMq,
    Kafka,
    RocketMq,
    Sqs,
    Sns,
}

impl PollerBroker {
    pub fn of(scheme: &str) -> Option<Self> {
        Some(match scheme {
            "amqp" | "amqps" => Self::RabbitMq,
            "kafka" | "kafkas" => Self::Kafka,
            "rocketmq" | "rocketmqs" => Self::RocketMq,
            "sqs" => Self::Sqs,
            "sns" => Self::Sns,
            _ => return None,
        })
    }

    /// Returns the destination's `type` in the config.
    pub const fn kind(self) -> &'static str {
        match self {
            Self::RabbitMq => "rabbitmq",
            Self::Kafka => "kafka",
            Self::RocketMq => "rocketmq",
            Self::Sqs => "sqs",
            Self::Sns => "sns",
        }
    }

    /// Returns what a route key names, unless the route has an exchange.
    pub const fn noun(self) -> &'static str {
        match self {
            Self::RabbitMq | Self::Sqs => "queue",
            Self::Kafka | Self::RocketMq | Self::Sns => "topic",
        }
    }
}

/// Where the events of one type go.
pub struct PollerRoute {
    pub event_type: String,
    /// Empty for RabbitMQ's default exchange, and for other brokers.
    pub exchange: String,
    /// The topic, queue or routing key. `None` if a column gives each row its own.
    pub key: Option<String>,
}

impl PollerRoute {
    /// Returns the `key` of the `[[route]]`, which also applies to a row whose own key is NULL or empty.
    pub fn key(&self) -> &str {
        match &self.key {
            Some(key) => key,
            // An empty routing key in a row is as valid as any other.
            None if !self.exchange.is_empty() => "",
            None => "{event_type}",
        }
    }
}

/// Reads the answer `''` as empty text.
pub fn unquote(answer: String) -> String {
    if matches!(answer.as_str(), "''" | "\"\"") { String::new() } else { answer }
}

pub fn ask_routing_key(draft: &Draft, flags: &PollerArguments) -> anyhow::Result<String> {
    let question = "Which routing key does the poller use: a constant, {event_type}, or '' for a fanout exchange? (For a \
                    key per type, start again with --route TYPE=KEY.)";
    let options = "--routing-key KEY, or --column route_key=NAME if a column holds it";
    draft.ask(flags.routing_key.as_deref(), question, options, None).map(unquote)
}
