//! Queue arguments, with their value types and the queue types and versions that support them. RabbitMQ
//! rejects an argument meant for another queue type, but silently accepts an unknown argument.
//! Source: `declare_args` in `rabbit_amqqueue.erl` and each type's `capabilities` (3.10.8, 4.0.5, 4.3.5).

use consign_amqp::FieldValue;
use consign_core::declared::nearest_name;

use super::queue::{DELIVERY_LIMIT, DeadLetterStrategy, Overflow, Queue, QueueKind};
use crate::rabbitmq::server::ServerRelease;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ArgumentType {
    Number,
    Text,
    Bool,
}

/// The oldest RabbitMQ version that consign supports.
const OLDEST: (u32, u32) = (3, 10);

pub(super) struct QueueArgument {
    pub name: &'static str,
    /// The equivalent key in consign's config.
    pub key: Option<&'static str>,
    value_type: ArgumentType,
    /// The queue types that support the argument, each with the first version that does.
    supported_by: &'static [(QueueKind, (u32, u32))],
}

const fn argument(
    name: &'static str,
    key: Option<&'static str>,
    value_type: ArgumentType,
    supported_by: &'static [(QueueKind, (u32, u32))],
) -> QueueArgument {
    QueueArgument { name, key, value_type, supported_by }
}

const CLASSIC: (QueueKind, (u32, u32)) = (QueueKind::Classic, OLDEST);
const QUORUM: (QueueKind, (u32, u32)) = (QueueKind::Quorum, OLDEST);
const STREAM: (QueueKind, (u32, u32)) = (QueueKind::Stream, OLDEST);
const QUORUM_4_3: (QueueKind, (u32, u32)) = (QueueKind::Quorum, (4, 3));

const ARGUMENTS: [QueueArgument; 28] = [
    argument("x-queue-type", Some("type"), ArgumentType::Text, &[CLASSIC, QUORUM, STREAM]),
    argument("x-dead-letter-exchange", Some("dead_letter_exchange"), ArgumentType::Text, &[CLASSIC, QUORUM]),
    argument("x-dead-letter-routing-key", Some("dead_letter_key"), ArgumentType::Text, &[CLASSIC, QUORUM]),
    argument("x-dead-letter-strategy", Some("dead_letter_strategy"), ArgumentType::Text, &[QUORUM]),
    argument(
        "x-single-active-consumer",
        Some("single_active_consumer"),
        ArgumentType::Bool,
        &[CLASSIC, QUORUM],
    ),
    argument(DELIVERY_LIMIT, Some("delivery_limit"), ArgumentType::Number, &[QUORUM]),
    argument("x-max-length", Some("max_length"), ArgumentType::Number, &[CLASSIC, QUORUM]),
    argument("x-max-length-bytes", None, ArgumentType::Number, &[CLASSIC, QUORUM, STREAM]),
    argument("x-overflow", Some("overflow"), ArgumentType::Text, &[CLASSIC, QUORUM]),
    argument("x-expires", None, ArgumentType::Number, &[CLASSIC, QUORUM]),
    argument("x-message-ttl", None, ArgumentType::Number, &[CLASSIC, QUORUM]),
    argument("x-max-priority", None, ArgumentType::Number, &[CLASSIC]),
    argument("x-queue-mode", None, ArgumentType::Text, &[CLASSIC]),
    argument("x-queue-version", None, ArgumentType::Number, &[CLASSIC]),
    argument("x-queue-master-locator", None, ArgumentType::Text, &[CLASSIC]),
    argument(
        "x-queue-leader-locator",
        None,
        ArgumentType::Text,
        &[(QueueKind::Classic, (4, 0)), QUORUM, STREAM],
    ),
    argument("x-quorum-initial-group-size", None, ArgumentType::Number, &[QUORUM]),
    argument("x-max-in-memory-length", None, ArgumentType::Number, &[QUORUM]),
    argument("x-max-in-memory-bytes", None, ArgumentType::Number, &[QUORUM]),
    argument("x-consumer-timeout", None, ArgumentType::Number, &[QUORUM_4_3]),
    argument("x-consumer-disconnected-timeout", None, ArgumentType::Number, &[QUORUM_4_3]),
    argument("x-delayed-retry-type", None, ArgumentType::Text, &[QUORUM_4_3]),
    argument("x-delayed-retry-min", None, ArgumentType::Number, &[QUORUM_4_3]),
    argument("x-delayed-retry-max", None, ArgumentType::Number, &[QUORUM_4_3]),
    argument("x-max-age", None, ArgumentType::Text, &[STREAM]),
    argument("x-stream-max-segment-size-bytes", None, ArgumentType::Number, &[STREAM]),
    argument("x-stream-filter-size-bytes", None, ArgumentType::Number, &[STREAM]),
    argument("x-initial-cluster-size", None, ArgumentType::Number, &[STREAM]),
];

pub(super) fn known(name: &str) -> Option<&'static QueueArgument> {
    ARGUMENTS.iter().find(|argument| argument.name == name)
}

impl QueueArgument {
    /// Returns whether any version supports the argument for this queue type.
    pub fn is_for(&self, kind: QueueKind) -> bool {
        self.supported_by.iter().any(|(supported, _)| *supported == kind)
    }

    /// Returns the first version that supports the argument for this queue type, if `server` is older.
    pub fn missing_until(&self, kind: QueueKind, server: &ServerRelease) -> Option<(u32, u32)> {
        let since = self.supported_by.iter().find(|(supported, _)| *supported == kind)?.1;
        (!server.is_at_least(since.0, since.1)).then_some(since)
    }

    /// Formats a value from a broker error as a TOML value.
    pub fn to_toml(&self, value: &str) -> String {
        match self.value_type {
            ArgumentType::Text => format!("{value:?}"),
            ArgumentType::Number | ArgumentType::Bool => value.to_owned(),
        }
    }

    fn fits(&self, value: &FieldValue) -> bool {
        match self.value_type {
            ArgumentType::Number => value.as_int().is_some(),
            ArgumentType::Text => value.as_text().is_some(),
            ArgumentType::Bool => value.as_bool().is_some(),
        }
    }
}

/// Returns the config key that corresponds to a queue argument.
pub fn queue_key(argument: &str) -> Option<&'static str> {
    known(argument)?.key
}

impl Queue {
    /// Sets an argument by its AMQP name, such as `x-max-length`.
    ///
    /// # Errors
    /// The name looks misspelled or the value is invalid. The message explains the fix.
    pub fn set_argument(&mut self, name: &str, value: FieldValue) -> Result<(), String> {
        let Some(argument) = known(name) else {
            let names = ARGUMENTS.iter().map(|argument| argument.name);
            if let Some(near) = nearest_name(name, names) {
                return Err(format!("{name:?} is not a queue argument: did you mean {near:?}?"));
            }
            self.arguments.insert(name, value);
            return Ok(());
        };

        if !argument.fits(&value) {
            let example = match argument.value_type {
                ArgumentType::Number => "a whole number without quotes",
                ArgumentType::Text => "a string in quotes",
                ArgumentType::Bool => "true or false without quotes",
            };
            return Err(format!("{name} has the wrong type: use {example}"));
        }

        match (name, &value) {
            ("x-queue-type", _) => {
                return Err(format!("{name} cannot be set as an argument: set the queue's type instead"));
            }
            ("x-dead-letter-exchange", FieldValue::Text(exchange)) => {
                self.dead_letter_exchange = Some(exchange.clone());
            }
            ("x-dead-letter-routing-key", FieldValue::Text(key)) => self.dead_letter_key = Some(key.clone()),
            ("x-dead-letter-strategy", FieldValue::Text(word)) => {
                let known = DeadLetterStrategy::ALL.map(|strategy| (strategy.as_str(), strategy));
                self.dead_letter_strategy = Some(one_of(name, word, &known)?);
            }
            ("x-overflow", FieldValue::Text(word)) => {
                let known = Overflow::ALL.map(|overflow| (overflow.as_str(), overflow));
                self.overflow = Some(one_of(name, word, &known)?);
            }
            ("x-single-active-consumer", FieldValue::Bool(true)) => self.single_active_consumer = true,
            (DELIVERY_LIMIT, FieldValue::Int(limit)) => self.delivery_limit = Some(*limit),
            ("x-max-length", FieldValue::Int(length)) => self.max_length = Some(non_negative(name, *length)?),
            ("x-max-length-bytes", FieldValue::Int(bytes)) => {
                self.max_length_bytes = Some(non_negative(name, *bytes)?);
            }
            ("x-queue-version", FieldValue::Int(version @ 1..=2)) => {
                self.classic_version = u8::try_from(*version).ok();
            }
            _ => self.arguments.insert(name, value),
        }
        Ok(())
    }
}

fn one_of<T: Copy>(name: &str, word: &str, known: &[(&str, T)]) -> Result<T, String> {
    let found = known.iter().find(|(known, _)| *known == word);
    found.map(|(_, value)| *value).ok_or_else(|| {
        let words: Vec<&str> = known.iter().map(|(word, _)| *word).collect();
        format!("{word:?} is not a valid value for {name}: use one of {}", words.join(", "))
    })
}

fn non_negative(name: &str, number: i64) -> Result<u64, String> {
    u64::try_from(number).map_err(|_| format!("{name} is {number}: use 0 or more"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classic() -> Queue {
        Queue::durable("tasks", QueueKind::Classic)
    }

    #[test]
    fn known_arguments_set_their_dedicated_fields() {
        let mut to_toml = classic();
        for (name, value) in [
            ("x-dead-letter-exchange", FieldValue::from("dead")),
            ("x-dead-letter-routing-key", "tasks".into()),
            ("x-overflow", "reject-publish".into()),
            ("x-max-length", 5.into()),
            ("x-single-active-consumer", true.into()),
            ("x-queue-version", 2.into()),
        ] {
            to_toml.set_argument(name, value).unwrap();
        }

        let fields = Queue {
            dead_letter_exchange: Some("dead".into()),
            dead_letter_key: Some("tasks".into()),
            overflow: Some(Overflow::RejectPublish),
            max_length: Some(5),
            single_active_consumer: true,
            classic_version: Some(2),
            ..classic()
        };
        assert_eq!(to_toml, fields);
    }

    #[test]
    fn invalid_arguments_are_rejected_with_a_fix() {
        let refused = |name: &str, value: FieldValue| classic().set_argument(name, value).unwrap_err();

        assert!(refused("x-max-prioirty", 10.into()).contains("did you mean \"x-max-priority\"?"));
        assert!(refused("x-max-priority", "10".into()).contains("a whole number without quotes"));
        assert!(refused("x-overflow", "reject".into()).contains("use one of drop-head, reject-publish"));
        assert!(refused("x-max-length", (-1).into()).contains("0 or more"));
        assert!(refused("x-queue-type", "quorum".into()).contains("type"));
        let mut own = classic();
        own.set_argument("team", "billing".into()).unwrap();
        assert_eq!(own.arguments.get("team"), Some(&"billing".into()));
    }
}
