//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.

use std::sync::Arc;

use crate::event::Event;
use crate::lease::Claim;

/// The code of an unroutable outcome if the exchange or topic exists, and no queue subscribes to the message. It is
/// AMQP's `NO_ROUTE`.
pub const NO_SUBSCRIBER: u16 = 312;

/// An event's header with this prefix sets the AMQP property that the rest of its name gives. As a header, the value
/// also survives in the retry table.
pub const AMQP_PROPERTY_PREFIX: &str = "consign-amqp-";

/// Returns the claim with a later version of its event, which must have the same id.
pub fn with_event(mut claim: Claim, event: Event) -> Claim {
    assert_eq!(claim.event.id, event.id, "a claim is settled by its event's id");
    claim.event = Arc::new(event);
    claim
}
