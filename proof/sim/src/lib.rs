//! A deterministic simulator that runs consign's production engines against an in-memory store, broker and
//! clock.
//!
//! A seed determines the size of the system, which faults occur and when. Invariants are checked at every
//! step, and all work must finish after the faults stop. The same seed always gives the same run.
//!
//! - Setup and scheduling: [`options`], [`draw`] (randomness), [`queue`].
//! - Main simulation: [`world`] (relays), [`store`] (the outbox), [`broker`], [`inbox`] (consumers).
//! - Source tables: `source` takes the place of the main simulation for a share of the seeds.
//! - Smaller scenarios: [`transactions`] (check-backs), [`effects`] (one in-doubt HTTP call), [`provider`] (a
//!   failing HTTP provider), [`handover`] (relays with different routes), [`offsets`] (a consumer group),
//!   `verification` (lost messages), `progress` (a route that keeps failing), `push` (a consumer's HTTP handlers).
//! - Recording: [`log`], [`trace`], [`situation`] (coverage of rare situations), [`panics`].
//! - Results: [`run`], [`report`], [`shrink`] (minimises a failure), [`render`] (prints a trace).
//! - Mutation testing: [`guard`], `scripted` (fixed situations of an HTTP destination), and `mutants` behind the feature
//!   of the same name.

pub mod broker;
pub mod draw;
pub mod effects;
pub mod guard;
pub mod handover;
pub mod inbox;
pub mod log;
#[cfg(feature = "mutants")]
pub mod mutants;
pub mod offsets;
pub mod options;
pub mod panics;
#[cfg(feature = "mutants")]
mod parallel;
mod progress;
pub mod provider;
mod push;
pub mod queue;
pub mod render;
pub mod report;
pub mod run;
#[cfg(feature = "mutants")]
pub mod scripted;
pub mod shrink;
pub mod situation;
mod source;
pub mod store;
pub mod trace;
pub mod transactions;
mod verification;
pub mod world;
