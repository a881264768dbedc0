//! Detects queue settings that are invalid on every RabbitMQ version, and so are rejected in a config.

use super::{Overflow, Queue, QueueKind, argument};

/// A queue setting that no RabbitMQ version honours.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mistake {
    /// The finding code, used when the topology was not loaded from a config file.
    pub(super) code: &'static str,
    /// The config key that has the error.
    pub key: &'static str,
    pub text: String,
    /// How to fix the setting.
    pub fix: String,
}

impl Queue {
    /// Returns the settings that the broker would reject or ignore, or that would lose messages.
    pub fn mistakes(&self) -> Vec<Mistake> {
        let mut mistakes = Vec::new();
        if self.external {
            return mistakes;
        }
        let mut add = |code, key, text: &str, fix: &str| {
            mistakes.push(Mistake { code, key, text: text.to_owned(), fix: fix.to_owned() });
        };

        let kind = self.kind.as_str();
        for (name, _) in self.declared_arguments(self.delivery_limit).iter() {
            let Some(argument) = argument::known(name).filter(|argument| !argument.is_for(self.kind)) else {
                continue;
            };
            let (key, of) =
                argument.key.map_or(("arguments", format!("{name} ")), |key| (key, String::new()));
            let text = format!("{of}does not apply to a {kind} queue");
            add("queue-argument-unsupported", key, &text, "remove it or use another type");
        }
        if self.kind != QueueKind::Classic && !self.durable {
            let text = format!("a {kind} queue is always durable");
            add("queue-argument-unsupported", "durable", &text, "remove durable = false");
        }

        if self.dead_letter_exchange.is_none() {
            let dependent = [
                ("dead_letter_key", self.dead_letter_key.is_some()),
                ("dead_letter_strategy", self.dead_letter_strategy.is_some()),
            ];
            for (key, _) in dependent.into_iter().filter(|(_, written)| *written) {
                add("dead-letter-without-exchange", key, "also requires dead_letter_exchange", "add it");
            }
        }

        // The broker removes a message whose requeues exceed the limit (`return_one` in `rabbit_fifo.erl`).
        if self.kind == QueueKind::Quorum
            && self.delivery_limit == Some(0)
            && self.dead_letter_exchange.is_none()
        {
            add(
                "delivery-limit-drops",
                "delivery_limit",
                "0 drops a message the first time it is requeued, as happens when a consumer crashes",
                "write -1 for no limit, or add dead_letter_exchange",
            );
        }

        // With a dead-letter exchange, overflowing messages are moved instead of dropped.
        if self.is_limited() && self.kind != QueueKind::Stream && self.dead_letter_exchange.is_none() {
            let limit = if self.max_length.is_some() { "max_length" } else { "arguments" };
            match (self.kind, self.overflow) {
                (_, None) => add(
                    "overflow-drops-head",
                    limit,
                    "drops the oldest messages when the queue is full, even though they were confirmed",
                    "write overflow = \"reject-publish\" to reject new messages instead, or overflow = \
                     \"drop-head\" if losing the oldest is acceptable",
                ),
                // The broker falls back to drop-head (`overflow` in `rabbit_quorum_queue.erl`).
                (QueueKind::Quorum, Some(Overflow::RejectPublishDlx)) => add(
                    "queue-argument-unsupported",
                    "overflow",
                    "\"reject-publish-dlx\" is for classic queues, and a quorum queue drops its oldest messages instead",
                    "write overflow = \"reject-publish\"",
                ),
                (_, Some(_)) => {}
            }
        }
        mistakes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(queue: &Queue) -> Vec<&'static str> {
        queue.mistakes().iter().map(|mistake| mistake.key).collect()
    }

    #[test]
    fn unsupported_arguments_are_reported_by_config_key() {
        let queue = |kind| Queue::durable("q", kind);
        let mut priorities = queue(QueueKind::Quorum);
        priorities.set_argument("x-max-priority", 10.into()).unwrap();

        assert_eq!(keys(&priorities), ["arguments"]);
        assert!(priorities.mistakes()[0].text.starts_with("x-max-priority does not apply to a quorum queue"));
        assert_eq!(
            keys(&Queue { delivery_limit: Some(-1), ..queue(QueueKind::Classic) }),
            ["delivery_limit"]
        );
        assert_eq!(keys(&Queue { max_length: Some(9), ..queue(QueueKind::Stream) }), ["max_length"]);
        assert_eq!(keys(&Queue { durable: false, ..queue(QueueKind::Stream) }), ["durable"]);
        assert_eq!(keys(&Queue { external: true, ..priorities }), Vec::<&str>::new());
    }

    #[test]
    fn a_delivery_limit_of_zero_needs_a_dead_letter_exchange() {
        let limited = Queue { delivery_limit: Some(0), ..Queue::durable("q", QueueKind::Quorum) };

        assert_eq!(keys(&limited), ["delivery_limit"]);
        assert_eq!(keys(&Queue { delivery_limit: Some(1), ..limited.clone() }), Vec::<&str>::new());
        let moved = Queue { dead_letter_exchange: Some("dead".into()), ..limited };
        assert_eq!(keys(&moved), Vec::<&str>::new());
    }

    /// RabbitMQ uses drop-head if the value is absent or unknown (`overflow` in `rabbit_quorum_queue.erl`).
    #[test]
    fn a_length_limit_needs_an_explicit_overflow_or_a_dead_letter_exchange() {
        let limited = |kind, overflow| Queue { max_length: Some(9), overflow, ..Queue::durable("q", kind) };
        for kind in [QueueKind::Classic, QueueKind::Quorum] {
            assert_eq!(keys(&limited(kind, None)), ["max_length"]);
            assert_eq!(keys(&limited(kind, Some(Overflow::DropHead))), Vec::<&str>::new());
            assert_eq!(keys(&limited(kind, Some(Overflow::RejectPublish))), Vec::<&str>::new());
        }
        let moved = Queue { dead_letter_exchange: Some("full".into()), ..limited(QueueKind::Quorum, None) };
        assert_eq!(keys(&moved), Vec::<&str>::new());
        assert_eq!(keys(&limited(QueueKind::Quorum, Some(Overflow::RejectPublishDlx))), ["overflow"]);
        assert_eq!(keys(&limited(QueueKind::Classic, Some(Overflow::RejectPublishDlx))), Vec::<&str>::new());
    }
}
