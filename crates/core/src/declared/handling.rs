//! What happens to a declared consumer's new messages, and the outbox event that pushes one.
//!
//! A consumer with `push_to` runs no SQL. It stores each new message as an outbox event, in the marker's
//! transaction, and the relay delivers that event to the user's HTTP handler.

use std::fmt;
use std::time::Duration;

use crate::answer::uuid_of;
use crate::declared::binding::header;
use crate::delivery::Message;
use crate::event::{Aggregate, EventId, NewEvent, REPROCESSED_HEADER};
use crate::forwarded::forwarded_headers;
use crate::operation::Operation;
use crate::route::DEFAULT_OUTBOX;
use crate::route::DestinationName;

pub use crate::event::PUSHED_HEADER;

/// The route key of a pushed event is this text and the consumer's name. Tables and SQL statements contain it.
pub const PUSH_ROUTE_PREFIX: &str = "consign-push.";

/// The headers of a pushed event, each with the message headers that it is copied from.
const COPIED_HEADERS: [(&str, &[&str]); 3] = [
    ("content-type", &["content-type", "CE_datacontenttype"]),
    ("traceparent", &["traceparent"]),
    ("tracestate", &["tracestate"]),
];

/// What happens to a consumer's new messages.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Handling {
    /// consign runs the consumer's SQL statements.
    Statements,
    /// Another program reads the queue and writes the markers. consign must never read that queue.
    External,
    /// consign appends an event for this HTTP destination to the outbox, in the marker's transaction.
    Push(DestinationName),
}

impl fmt::Display for Handling {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Statements => formatter.write_str("SQL"),
            Self::External => formatter.write_str("external"),
            Self::Push(destination) => write!(formatter, "push to {destination}"),
        }
    }
}

/// Builds the event that carries `message` to `destination`.
pub(super) fn pushed(
    destination: &DestinationName,
    operation: &Operation,
    message: &Message,
    is_ordered: bool,
) -> NewEvent {
    let Operation { consumer, key, comparison, .. } = operation;
    // The id is the handler's idempotency key, so its input must never change between releases.
    //
    // An operator can reprocess a conflict, which pushes a second message under the same business key. The compared
    // values give that push its own id. The stored ids depend neither on the outbox nor on the default comparison of the whole
    // content, so those are left out unless the message is reprocessed.
    let compared = if header(message, REPROCESSED_HEADER).is_some() {
        operation.distinction()
    } else if comparison.is_content() {
        String::new()
    } else {
        comparison.text()
    };
    let id = uuid_of(&format!("push {consumer} {} {key} {compared}", key.len()));

    let copied = COPIED_HEADERS.iter().filter_map(|(name, sources)| {
        let is_source = |found: &str| sources.iter().any(|source| source.eq_ignore_ascii_case(found));
        let (_, value) = message.headers.iter().find(|(found, _)| is_source(found))?;
        Some(((*name).to_owned(), value.clone()))
    });
    // A dead push blocks the later pushes of its aggregate. consign's own header always names an aggregate, but a
    // Kafka record's key counts as one only if the consumer has asked for order (`is_ordered`).
    let key_as_aggregate = message.key().filter(|_| is_ordered);

    NewEvent {
        id: Some(EventId::stored(id)),
        // With the consumer in its aggregate type, a failing push blocks neither the original aggregate nor another consumer.
        aggregate: Aggregate {
            kind: Some(format!(
                "{consumer}/{}",
                header(message, "consign-aggregate-type").unwrap_or_default()
            )),
            id: header(message, "consign-aggregate-id").or(key_as_aggregate).map(str::to_owned),
            version: None,
        },
        event_type: message.message_type.clone().unwrap_or_default(),
        payload: Some(message.body.clone()).filter(|body| !body.is_empty()),
        business_key: Some(key.clone()),
        headers: copied
            .chain(forwarded_headers(&message.headers))
            .chain([(PUSHED_HEADER.to_owned(), consumer.clone())])
            .collect(),
        // A row that names its destination bypasses all routes. A relay with another config may have a broker under
        // this name, and would publish the event there. No queue subscribes to this route key, so the event would
        // not reach the queues of the original message.
        destination: Some(destination.to_string()),
        route_key: Some(format!("{PUSH_ROUTE_PREFIX}{consumer}")),
        delay: Duration::ZERO,
    }
}

/// Returns the id under which an event is pushed straight from this outbox. `key` is its idempotency key, which only
/// its own outbox keeps unique. Handlers store the result, so it must never change.
pub fn push_id(outbox: &str, key: &str) -> String {
    if outbox == DEFAULT_OUTBOX { key.to_owned() } else { uuid_of(&format!("outbox {outbox} {key}")) }
}
