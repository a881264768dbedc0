//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.
//!
//! An item is here if another crate needs it, but applications must not depend on it. Most functions stand in for a
//! method, which would become part of its type's public API.

use crate::answer::uuid_of;
pub use crate::consumer::pacing::PARKED_MAX;
use crate::declared::{DeclaredChange, DeclaredConsumer};
use crate::delivery::Message;
pub use crate::due::{DUE_HEADER, due_time, set_due_time};
pub use crate::failure::reason::RETRY_LATER_REMARK;
pub use crate::forwarded::forwarded_json;
use crate::lease::{Claim, ClaimRequest};
use crate::operation::Comparison;
pub use crate::printed::{is_hidden, printed_time, printed_utc, shell_operand, shell_option, shell_word};
pub use crate::relay::broker::returns::withdraw_if_behind;
pub use crate::relay::cooperation::reach::yield_to_wider_reach;
pub use crate::relay::failures::recall::{
    EventTypes, POSTPONEMENT_MAX, Recall, RecallKind, allow_waking, finish_recall, poll_recall,
};
pub use crate::relay::http::kept::{SLOT_KEPT_MAX, free_slot, keep_slot, running_push};
pub use crate::relay::http::safeguard::HttpSafeguard;
use crate::route::{DestinationName, RouteTable};
pub use crate::statement::scan::sql_tokens;

/// The leader of a source table.
pub mod source {
    pub use crate::source::*;
}

/// The leader of an outbox table with the order index.
pub mod sequence {
    pub use crate::leader::sequence::*;
}

/// Continuous verification.
pub mod verification {
    pub use crate::verification::*;
}

// Headers.

/// An event's header with this prefix sets the AMQP property that the rest of its name gives. As a header, the value
/// also survives in the retry table.
pub const AMQP_PROPERTY_PREFIX: &str = "consign-amqp-";

/// The prefix of the headers that set the tag and the keys of a RocketMQ message.
pub const ROCKETMQ_PROPERTY_PREFIX: &str = "consign-rocketmq-";

/// Marks a conflicting message that an operator has chosen to apply as a second operation.
pub const REPROCESSED_HEADER: &str = "consign-reprocessed";

/// The header with the name of the outbox that an event comes from.
pub const OUTBOX_HEADER: &str = "consign-outbox";

// Several outboxes in one process.

/// The name of an outbox that the config does not name.
pub const DEFAULT_OUTBOX: &str = "outbox";

/// Gives the event the header [`OUTBOX_HEADER`], in place of any that its producer wrote. A push keeps the header of the
/// message that it stands for.
pub fn name_outbox(claim: &mut Claim, outbox: &str) {
    name_outbox_of_event(std::sync::Arc::make_mut(&mut claim.event), outbox);
}

/// Like [`name_outbox`], for an event that is not claimed.
pub fn name_outbox_of_event(event: &mut crate::event::Event, outbox: &str) {
    if event.pushed_by().is_none() {
        event.headers.retain(|(name, _)| !name.eq_ignore_ascii_case(OUTBOX_HEADER));
        event.headers.push((OUTBOX_HEADER.into(), outbox.into()));
    }
}

/// Returns the size of the events that the relay held when it made the request. It counts towards the memory limit
/// that the relays of a process share.
pub const fn held_bytes(request: &ClaimRequest) -> usize {
    request.held_bytes
}

// Failed publishes.

/// The code of an unroutable outcome if the exchange or topic exists, and no queue subscribes to the message. It is
/// AMQP's `NO_ROUTE`.
pub const NO_SUBSCRIBER: u16 = 312;

/// The code of an unroutable outcome if a policy or an encryption key denies the publish. It is AMQP's
/// `ACCESS_REFUSED`.
pub const DENIED: u16 = 403;

/// Returns whether a row's `last_error` says that the broker denied access.
pub fn is_denial(reason: &str) -> bool {
    crate::failure::FailureReason::parse(reason).is_denial()
}

/// Returns whether a row's `last_error` says that its HTTP call has timed out, or waits because others have.
pub fn is_call_timeout(reason: &str) -> bool {
    crate::failure::FailureReason::parse(reason).is_call_timeout()
}

/// Returns whether a row's `last_error` says that its push has only just timed out, and the handler may still succeed.
pub fn is_slow_handler(reason: &str) -> bool {
    crate::failure::FailureReason::parse(reason).is_slow_handler()
}

/// Returns whether a row's `last_error` says that the marker of its push is locked.
pub fn is_locked_marker(reason: &str) -> bool {
    crate::failure::FailureReason::parse(reason).is_locked_marker()
}

/// Returns whether a row's `last_error` says that a handler has asked to wait.
pub fn is_requested_wait(reason: &str) -> bool {
    crate::failure::FailureReason::parse(reason).is_requested_wait()
}

/// Splits a `last_error` into the error and its suffix " (waits for …)", which may be absent.
/// The relay finds the rows that wait for a recovery by that suffix (`relay/failures/recall.rs`).
pub fn split_waiting_mark(reason: &str) -> (&str, &str) {
    crate::failure::FailureReason::split_waiting_mark(reason)
}

/// A route's circuit breaker is named `DESTINATION EVENT_TYPE ROUTE_KEY`. This no-break space replaces each space
/// in the key, so that the name can be split at its last space. It looks the same in a terminal.
pub const SPACE_IN_ROUTE_KEY: &str = "\u{a0}";

// Consumers, and their pushes: the events that a relay delivers to a consumer's HTTP handler.

/// Combines `payload`, the hash of a message's payload, with the message's type. A marker stores such a
/// *fingerprint* to distinguish a duplicate from a conflict.
pub fn content_fingerprint(payload: &Comparison, message: &Message) -> Comparison {
    payload.with_type_of(message)
}

/// Returns the id under which an event is pushed straight from this outbox. `key` is its idempotency key, which only
/// its own outbox keeps unique. Handlers store the result, so it must never change.
pub fn push_id(outbox: &str, key: &str) -> String {
    if outbox == DEFAULT_OUTBOX { key.to_owned() } else { uuid_of(&format!("outbox {outbox} {key}")) }
}

/// Returns whether the consumer has asked for ordered pushes, and this push has no aggregate to be ordered by.
pub fn lacks_aggregate(consumer: &DeclaredConsumer, change: &DeclaredChange) -> bool {
    consumer.orders_pushes && change.pushed().is_some_and(|event| event.aggregate.id.is_none())
}

/// Declares that the user has limited the attempts of this consumer's pushes. The success of any event type then counts
/// against a failing push, so that the limit also applies to a type that never succeeds.
pub fn limit_push_attempts(routes: &mut RouteTable, consumer: &str, destination: DestinationName) {
    routes.limited_pushes.push((consumer.into(), destination));
}
