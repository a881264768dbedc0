//! Models of consign's protocols, checked exhaustively within stated bounds.
//!
//! - Models: `lease` (claims, settles, sweeps), `inbox` (the idempotent consumer), `chain` (ordered mode),
//!   `checkback` (transaction messages), `owner` (exclusive mode), `append_only`, `source_table`. Each starts with a map to
//!   the production code.
//! - [`plan`] lists the bounds and mutants, `check` and `search` explore the states, and [`report`] prints
//!   results.
//!
//! A model is only as accurate as that map. The simulator complements it by running the real engines.

mod append_only;
mod chain;
mod check;
mod checkback;
mod guards;
mod inbox;
mod lease;
mod owner;
pub mod plan;
pub mod report;
mod search;
mod source_table;
