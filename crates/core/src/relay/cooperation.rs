//! What the relays of one outbox agree on through the table of systemic failures.

pub(super) mod handover;
pub mod reach;
pub(super) mod route_circuits;
