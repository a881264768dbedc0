//! How the relay reacts to failures of the database, a destination, a route or a row, under either policy.

pub(super) mod backoff;
pub(super) mod circuit;
pub mod recall;
pub(super) mod route_circuit;
pub(super) mod route_wait;
pub(super) mod stagger;
pub(super) mod unreadable;
