//! The queues to which RabbitMQ itself moves dead letters.
//!
//! These hold messages that were rejected or redelivered too often, and are separate from the dead letters that
//! consign stores in the database. [`expand`] turns the shorthand `dead_letter_queue` into RabbitMQ's settings.
//! [`queue_of`] goes the other way, from the settings to the queue.

use consign_broker::rabbitmq::{Binding, ExchangeKind, Queue};

use super::keys::RawQueue;
use super::{RabbitMqConfig, reach};
use crate::broker::Reach;
use crate::checker::Checker;
use crate::section::envelope::check_short_string;

/// RabbitMQ 4's own default.
const DELIVERY_LIMIT: i64 = 20;

/// Replaces `dead_letter_queue` with the keys that it stands for, and returns the queue to declare for it.
pub fn expand(checker: &mut Checker<'_>, section: &str, raw: &mut RawQueue) -> Option<Queue> {
    let key = format!("{section}.dead_letter_queue");
    let name = raw.dead_letter_queue.take()?;
    let name = checker.required(&key, Some(name), "dead_letter_queue = \"billing-dead\"")?;
    check_short_string(checker, &key, &name);
    let replaced = ["dead_letter_exchange", "dead_letter_key", "dead_letter_strategy"];
    checker.forbid(section, &replaced, "dead_letter_queue sets this key: remove one of the two");
    if raw.kind != "quorum" {
        checker.reject(&key, "applies only to a quorum queue: set dead_letter_exchange instead");
        return None;
    }
    if raw.name.as_ref() == Some(&name) {
        checker.reject(&key, "names the queue itself: choose another name");
    }
    // The empty name is the default exchange, which routes to the queue that the key names.
    raw.dead_letter_exchange = Some(String::new());
    raw.dead_letter_key = Some(name.clone());
    raw.dead_letter_strategy = Some("at-least-once".into());
    raw.overflow.get_or_insert_with(|| "reject-publish".into());
    raw.delivery_limit.get_or_insert(DELIVERY_LIMIT);
    Some(Queue { external: raw.declared_elsewhere, ..Queue::for_dead_letters(name) })
}

/// Follows the dead-letter exchange of `queue` to a queue that holds only dead letters. Returns `None` if the config
/// shows no such queue.
pub fn queue_of<'c>(broker: &'c RabbitMqConfig, queue: &str) -> Option<&'c str> {
    let queues = &broker.topology.queues;
    let declared = queues.iter().find(|declared| declared.name == queue)?;
    let Some(exchange) = declared.dead_letter_exchange.as_deref() else {
        return declared.default_dead_queue.as_deref();
    };
    let key = declared.dead_letter_key.as_deref();
    // The default exchange routes to the queue that the key names.
    if exchange.is_empty() {
        return key
            .filter(|key| *key != queue && !queues.iter().any(|it| it.name == *key && is_delay_queue(it)));
    }
    // Without `dead_letter_key`, a dead letter keeps its routing key. On the exchange that the relay publishes to,
    // it then reaches the queues of ordinary messages.
    if key.is_none() && broker.exchange().is_some_and(|published| published.name == exchange) {
        return None;
    }
    let known = broker.topology.exchanges.iter().find(|known| known.name == exchange);
    let kind = known.map_or(&ExchangeKind::Topic, |known| &known.kind);
    let matches = |binding: &Binding| {
        binding.exchange == exchange && key.is_none_or(|key| reach::is_match(kind, &binding.key, key))
    };
    // A queue that is bound to all of the relay's events does not hold only dead letters. No real binding has the
    // key "\0", so only such a queue receives that key.
    let gets_every_event = |other: &Queue| reach::find_reach(broker, "\0", &other.name) == Reach::Gets;
    let mut bound = queues.iter().filter(|other| other.name != queue && other.bindings.iter().any(matches));
    bound.find(|other| !gets_every_event(other) && !is_delay_queue(other)).map(|other| other.name.as_str())
}

/// Returns whether the queue passes its messages on after a delay, which is how services retry on RabbitMQ.
fn is_delay_queue(queue: &Queue) -> bool {
    queue.dead_letter_exchange.is_some() && queue.arguments.get("x-message-ttl").is_some()
}
