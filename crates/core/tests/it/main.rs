//! Tests of the core's public API: the relay engine, the inbox with an in-memory store, and the value types.

mod client_vectors;
mod draw;
mod event;
mod fuzz;
mod harness;
mod inbox;
mod lease;
mod poison_or_outage;
mod relay;
mod retry;
mod route;
mod source;
mod transaction;
