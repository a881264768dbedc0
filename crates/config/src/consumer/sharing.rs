//! Consumers that share a queue: each must say which events it takes, since the broker gives every message to one of them.

use consign_core::route::DestinationName;

use super::Surroundings;
use crate::checker::Checker;
use crate::destination::DestinationConfig;
use crate::raw::RawConsumer;

/// The longest name that deliveries are parked under, in characters.
const STRAYS_MAX: usize = 128;

/// The name under which messages of a queue wait that no consumer takes. No consumer's name has a slash.
pub fn strays(source: &DestinationName, queue: &str) -> String {
    format!("{source}/{queue}")
}

/// Checks `events` of every consumer, and refuses two that would take each other's messages.
pub fn check(checker: &mut Checker<'_>, raw: &[RawConsumer], around: &Surroundings<'_>) {
    for (index, consumer) in raw.iter().enumerate() {
        check_events(checker, &format!("consumer[{index}].events"), consumer);
        let Some(place) = place(consumer, around) else { continue };
        for earlier in &raw[..index] {
            // Two of one name are refused for that.
            if earlier.name != consumer.name && self::place(earlier, around).as_ref() == Some(&place) {
                check_pair(checker, &format!("consumer[{index}]"), consumer, earlier);
            }
        }
    }
}

fn check_events(checker: &mut Checker<'_>, key: &str, consumer: &RawConsumer) {
    for event_type in &consumer.events {
        if event_type.is_empty() || event_type.contains('*') {
            checker.refuse(
                key,
                format!("{event_type:?} is not an event type: write whole types, events = [\"OrderPaid\"]"),
            );
        }
    }
    let queue = consumer.queue.as_ref().or(consumer.group.as_ref());
    if let (Some(source), Some(queue), false) = (&consumer.source, queue, consumer.events.is_empty()) {
        let length = strays(&DestinationName::new(source.as_str()), queue).chars().count();
        if length > STRAYS_MAX {
            let text = format!(
                "need a source and a queue whose names have {} characters at most, and these have {}",
                STRAYS_MAX - 1,
                length - 1
            );
            checker.refuse(key, text);
        }
    }
}

/// `consumer` and the one before it read one queue.
fn check_pair(checker: &mut Checker<'_>, key: &str, consumer: &RawConsumer, earlier: &RawConsumer) {
    let name = |consumer: &RawConsumer| consumer.name.clone().unwrap_or_default();
    let (this, other) = (name(consumer), name(earlier));
    let queue = consumer.queue.as_deref().unwrap_or_default();
    if consumer.source != earlier.source {
        let text = format!(
            "{queue:?} is the queue that consumer {other:?} reads from [destination.{}]: name the same source in both",
            earlier.source.as_deref().unwrap_or_default()
        );
        checker.refuse(&format!("{key}.source"), text);
    }
    if consumer.events.is_empty() || earlier.events.is_empty() {
        let text = format!(
            "{queue:?} is read by the consumers {other:?} and {this:?}, and would give each message to either of them: say in \
             both which event types they take, events = [\"OrderPaid\"], or give each a queue of its own"
        );
        checker.refuse(&format!("{key}.queue"), text);
    }
    for event_type in consumer.events.iter().filter(|&event_type| earlier.events.contains(event_type)) {
        let text = format!(
            "{event_type:?} is taken by the consumers {other:?} and {this:?}, and the queue {queue:?} delivers it once: give \
             each a queue of its own"
        );
        checker.refuse(&format!("{key}.events"), text);
    }
}

/// Where a consumer's queue is: two destinations may lead to one broker.
fn place(consumer: &RawConsumer, around: &Surroundings<'_>) -> Option<(String, String)> {
    let (source, queue) = (consumer.source.as_ref()?, consumer.queue.clone()?);
    let broker = match around.destinations.get(&DestinationName::new(source.as_str())) {
        Some(DestinationConfig::RabbitMq(broker)) => {
            let path = broker.url.path.as_deref().unwrap_or("/");
            let port = broker.url.port.unwrap_or(if broker.url.scheme == "amqps" { 5671 } else { 5672 });
            format!("{}:{port}/{path}", broker.url.host.to_lowercase())
        }
        Some(DestinationConfig::Embedded(file)) => file.path.display().to_string(),
        Some(DestinationConfig::RocketMq(_) | DestinationConfig::Http(_)) | None => source.clone(),
    };
    Some((broker, queue))
}
