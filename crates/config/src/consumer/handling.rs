//! `external` and `push_to`: consumers whose business change is made by the user's own service.
//!
//! With `external`, that service reads the queue itself. With `push_to`, consign reads it and calls the service
//! over HTTP. This file runs first, and writes defaults into the raw section, so that the same code can then
//! validate every kind of consumer.

use consign_core::declared::Handling;
use consign_core::route::DestinationName;

use super::ConsumerContext;
use crate::checker::Checker;
use crate::raw::{RawCompare, RawConsumer};

/// The largest request body of an HTTP destination.
const PUSH_BYTES_MAX: u64 = 1 << 20;

/// The keys that have no effect with `external = true`.
const NOT_EXTERNAL: &str = "push_to statement statements prefetch held_bytes message_bytes_max workers batch \
     batch_linger_milliseconds schema guard attempts_max retry_delay_seconds on_conflict dead_letter \
     id_header type_header unwrap_json tombstone parked_max";

/// Validates `external` and `push_to`, and fills in the keys that they make optional.
pub fn handling(
    checker: &mut Checker<'_>,
    key: &str,
    raw: &mut RawConsumer,
    context: &ConsumerContext<'_>,
) -> Handling {
    let (handling, unused, why) = if raw.external {
        (Handling::External, NOT_EXTERNAL, "external = true, because your service reads the queue")
    } else if let Some(name) = raw.push_to.take() {
        check_push(checker, &format!("{key}.push_to"), &name, context);
        let bytes = raw.message_bytes_max.unwrap_or(PUSH_BYTES_MAX);
        raw.message_bytes_max =
            Some(checker.within(&format!("{key}.message_bytes_max"), bytes, 1..=PUSH_BYTES_MAX));
        (
            Handling::Push(DestinationName::new(name)),
            "statement statements",
            "push_to, because your service makes the change",
        )
    } else {
        return Handling::Statements;
    };

    for unused in unused.split(' ').map(|name| format!("{key}.{name}")) {
        if checker.has(&unused) {
            checker.reject(&unused, format!("has no effect with {why}: remove it"));
        }
    }

    // Such a consumer runs no SQL. By default, it deduplicates by event id.
    raw.statement = Vec::new();
    raw.statements = Some("none".into());
    raw.key.get_or_insert_with(|| "{event_id}".into());
    handling
}

/// Sets `compare = []` if the consumer has no comparison and needs none: it deduplicates by event id, or runs no
/// SQL.
///
/// Returns whether it must compare each message's type and whole payload instead. That is the default when
/// deduplicating by event id, because producers may reuse an id for other content.
pub fn default_comparison(raw: &mut RawConsumer, handling: &Handling) -> bool {
    let is_by_id = raw.key.as_deref().is_some_and(|key| key.contains("{event_id}"));
    let is_optional = is_by_id || *handling != Handling::Statements;
    if !is_optional || raw.compare.is_some() || raw.fingerprint.is_some() {
        return false;
    }
    raw.compare = Some(RawCompare::Names(Vec::new()));
    // The service of an external consumer writes the markers.
    is_by_id && *handling != Handling::External
}

/// Requires `name` to be an HTTP destination.
pub fn check_push_destination(
    checker: &mut Checker<'_>,
    key: &str,
    name: &str,
    context: &ConsumerContext<'_>,
) {
    checker.known(
        key,
        name,
        context.names,
        &format!("write a URL, or add [destination.{name}] with type = \"http\""),
    );
    if context.destinations.get(&DestinationName::new(name)).is_some_and(|it| it.provider().is_none()) {
        checker.reject(key, format!("{name:?} is a broker: name a destination with type = \"http\""));
    }
}

/// Also requires an outbox in the database of `[store]`, because a push is stored in its marker's transaction.
fn check_push(checker: &mut Checker<'_>, key: &str, name: &str, context: &ConsumerContext<'_>) {
    check_push_destination(checker, key, name, context);
    if context.outboxes.iter().all(|outbox| outbox.database.is_some()) {
        checker.reject(key, "needs an outbox in the database of [store]: add an [[outbox]] without url");
    }
}
