//! The logic of consign's transactional outbox and idempotent consumer. This crate has no I/O, async runtime,
//! clock or randomness, so the same code runs in production and in the deterministic simulator.
//!
//! The types enforce the order of the steps, because each step consumes the value that the previous one
//! returned. A row cannot be marked SENT without a confirmation, and a message cannot be acknowledged before
//! its commit:
//!
//! ```text
//! relay:    row ─claim─► Claim ─start─► (Publish, Pending) ─broker─► Outcome ─► Settlement ─store─► Settled
//! consumer: Delivery ─parse─► Operation ─process─┬► Committed ─► ack
//!                                                └► Failed ────► retry, park or dead-letter
//! ```
//!
//! - Outbox: [`relay`] is the state machine that publishes each [`event`] along its [`route`]. It claims rows
//!   under a [`lease`], classifies each [`outcome`], and records it ([`settle`], [`retry`]). [`leader`] adds
//!   exclusive mode, `source` the leader of an application's own table, and [`systemic`] shares outages between
//!   processes. [`chain_plan`] chooses the rows of an ordered claim, and [`lanes`] limits those of HTTP destinations.
//!   [`call_size`] has the size limits of an HTTP call.
//! - Consumer: [`inbox`] applies the [`operation`] in a [`delivery`] once, subject to its [`guard`].
//!   [`consumer`] adds batching, retries and dead letters, [`filter`] a duplicate cache, and [`declared`] SQL
//!   consumers. [`offsets`] decides what a consumer of a log may commit, and `verification` whether a consumer has
//!   missed a sent event.
//! - Related patterns: [`effect`] (HTTP calls), [`idempotency`] (idempotent APIs), [`transaction`] (RocketMQ
//!   transactions).
//! - Adapters implement the traits in [`ports`].
//! - Support: [`json`] and [`value`] (exact payload values), [`time`], [`failure`] (typed reasons), [`finding`],
//!   [`problem`], `printed` (times and commands in messages), [`safeguard`] (mutation tests).

#![warn(missing_docs)]

mod answer;
pub mod call_size;
pub mod chain_plan;
pub mod consumer;
pub mod declared;
pub mod delivery;
pub mod due;
pub mod effect;
pub mod event;
pub mod failure;
mod fencing;
pub mod filter;
pub mod finding;
pub mod forwarded;
pub mod guard;
pub mod idempotency;
pub mod inbox;
pub mod json;
pub mod lanes;
pub mod leader;
pub mod lease;
pub mod offsets;
pub mod operation;
pub mod outcome;
pub mod ports;
pub mod printed;
pub mod problem;
pub mod push_types;
pub mod relay;
pub mod retry;
pub mod route;
pub mod safeguard;
pub mod settle;
pub mod source;
mod spelling;
pub mod statement;
pub mod systemic;
pub mod time;
pub mod transaction;
pub mod value;
pub mod verification;
