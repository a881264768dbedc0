//! Consumers that share a queue. The broker delivers each message only once, so each consumer must list the
//! event types that it handles.

use std::collections::BTreeMap;

use consign::consumer::UnhandledPolicy;
use consign_core::route::DestinationName;

use super::ConsumerContext;
use crate::checker::Checker;
use crate::raw::RawConsumer;

/// Maximum length of the name that unhandled messages are parked under, in characters.
const PARKING_NAME_MAX: usize = 128;

/// Returns the name under which a queue's unhandled messages are parked. It contains a slash, so it cannot
/// collide with a consumer name.
pub fn unhandled_name(source: &DestinationName, queue: &str) -> String {
    UnhandledPolicy::name_of(source.as_str(), queue)
}

/// Validates each consumer's `events` and rejects consumers that would receive each other's messages.
pub fn check(checker: &mut Checker<'_>, raw: &[RawConsumer], context: &ConsumerContext<'_>) {
    let mut readers = BTreeMap::<_, Vec<&RawConsumer>>::new();
    for (index, consumer) in raw.iter().enumerate() {
        check_events(checker, &format!("consumer[{index}].events"), consumer);
        let Some(queue_identity) = queue_identity(consumer, context) else { continue };
        let of_queue = readers.entry(queue_identity).or_default();
        // Duplicate names are reported separately.
        for earlier in of_queue.iter().filter(|earlier| earlier.name != consumer.name) {
            check_pair(checker, &format!("consumer[{index}]"), consumer, earlier);
        }
        of_queue.push(consumer);
    }
}

fn check_events(checker: &mut Checker<'_>, key: &str, consumer: &RawConsumer) {
    for event_type in &consumer.events {
        if event_type.is_empty() || event_type.contains('*') {
            checker.reject(
                key,
                format!(
                    "{event_type:?} is not an event type: list exact types without wildcards, such as \
                     events = [\"OrderPaid\"]"
                ),
            );
        }
    }
    let queue = consumer.queue.as_ref().or(consumer.group.as_ref());
    if let (Some(source), Some(queue), false) = (&consumer.source, queue, consumer.events.is_empty()) {
        let length = unhandled_name(&DestinationName::new(source.as_str()), queue).chars().count();
        if length > PARKING_NAME_MAX {
            // The numbers leave out the slash between the two names.
            let text = format!(
                "when events is set, the source and queue names together may have at most {} characters, \
                 but they have {}: shorten them",
                PARKING_NAME_MAX - 1,
                length - 1
            );
            checker.reject(key, text);
        }
    }
}

/// Validates two consumers that read the same queue.
fn check_pair(checker: &mut Checker<'_>, key: &str, consumer: &RawConsumer, earlier: &RawConsumer) {
    let name = |consumer: &RawConsumer| consumer.name.clone().unwrap_or_default();
    let this = name(consumer);
    let other = name(earlier);
    let queue = consumer.queue.as_deref().unwrap_or_default();

    if consumer.external != earlier.external {
        let text = format!(
            "consumers {other:?} and {this:?} both read queue {queue:?}, so consign would take messages from the \
             external one: give each its own queue"
        );
        checker.reject(&format!("{key}.queue"), text);
    }
    if consumer.external || earlier.external {
        // One service may pass each message to several handlers, each with its own markers.
        return;
    }

    if consumer.source != earlier.source {
        let text = format!(
            "consumer {other:?} reads the same queue {queue:?} through [destination.{}]: use the same \
             source in both consumers",
            earlier.source.as_deref().unwrap_or_default()
        );
        checker.reject(&format!("{key}.source"), text);
    }
    if consumer.events.is_empty() || earlier.events.is_empty() {
        let text = format!(
            "consumers {other:?} and {this:?} both read queue {queue:?}, so each would miss messages: list \
             their event types in both, such as events = [\"OrderPaid\"], or give each its own queue"
        );
        checker.reject(&format!("{key}.queue"), text);
    }
    for event_type in consumer.events.iter().filter(|&event_type| earlier.events.contains(event_type)) {
        let text = format!(
            "consumers {other:?} and {this:?} both handle {event_type:?}, but queue {queue:?} delivers each \
             message only once: give each consumer its own queue"
        );
        checker.reject(&format!("{key}.events"), text);
    }
}

/// Identifies a consumer's queue by broker address and name, because two destinations may share a broker.
fn queue_identity(consumer: &RawConsumer, context: &ConsumerContext<'_>) -> Option<(String, String)> {
    let source = consumer.source.as_ref()?;
    let queue = consumer.queue.clone()?;
    let address =
        context.destinations.get(&DestinationName::new(source.as_str())).and_then(|it| it.address());
    Some((address.unwrap_or_else(|| source.clone()), queue))
}

/// Requires the consumers of one queue to name the same headers, because the type decides which of them gets a message.
pub fn check_headers(checker: &mut Checker<'_>, raw: &[RawConsumer]) {
    let mut first_readers = BTreeMap::new();
    for (index, consumer) in raw.iter().enumerate() {
        let Some(queue) = &consumer.queue else { continue };
        let first = *first_readers.entry((&consumer.source, queue)).or_insert(consumer);
        for (name, differs) in [
            ("id_header", first.id_header != consumer.id_header),
            ("type_header", first.type_header != consumer.type_header),
        ] {
            if differs {
                let text =
                    "differs from an earlier consumer of the same queue: give all of them the same value";
                checker.reject(&format!("consumer[{index}].{name}"), text);
            }
        }
    }
}
