//! Operator tasks that the command line and the dashboard share, so that both give the same results.
//!
//! - Inspect: [`trace`] follows one event, [`reconcile`] compares all events, [`doctor`] checks the setup,
//!   [`dry_run`] tries one message, `status` counts rows and messages, `idle` finds unfinished work, and [`stuck`]
//!   groups waiting events by error. `blockers` finds the messages that hold back others, and `problems` lists what is
//!   wrong, for every view.
//! - Repair: [`dead`] handles dead letters, [`effects`] in-doubt HTTP calls, and [`horizon`] limits replays
//!   by age. [`pause`] stops destinations and consumers, and [`retry`] ends a backoff. `push_replay` lets
//!   a replay reach push handlers, and `waiting_pushes` selects and skips the pushes of a consumer.
//!   [`conflicts`] works out what was applied under a conflict's key, and [`tasks`] marks a worker's task as done.
//! - Consumers: [`push`] counts pushed messages, and [`external`] reads their queues and dead-letter queues.
//!   `changes` notices a renamed consumer, a changed key, and a route that takes events from a queue.
//!   `derived_ids` matches the records that have RocketMQ's message id.
//! - Setup: `relayed_tables` records where each outbox's events go, and `schema_layout` finds an outbox that no relay reads.
//!   `relay_mode` finds an outbox that lacks what its mode needs, and `taken_types` the event types that no worker takes.
//! - Support: [`places`] opens databases, `reach` resolves routes, [`age`] parses ages, `when` parses
//!   times, `readiness` defines the lines of `/readyz`, `owner` addresses commands to the right service, and
//!   [`output`] prints. `lookup_errors` classifies the errors of queries.

pub mod age;
pub mod blockers;
pub mod changes;
pub mod conflicts;
pub mod dead;
pub mod dead_topic;
mod derived_ids;
pub mod doctor;
pub mod dry_run;
pub mod effects;
pub mod external;
pub mod horizon;
pub mod idle;
pub mod lookup_errors;
pub mod output;
pub mod owner;
pub mod pause;
pub mod places;
pub mod problems;
pub mod push;
pub mod push_replay;
pub mod reach;
pub mod readiness;
pub mod reconcile;
pub mod relay_mode;
pub mod relayed_tables;
pub mod retry;
pub mod schema_layout;
pub mod status;
pub mod stuck;
mod taken_types;
pub mod tasks;
pub mod trace;
pub mod waiting_pushes;
pub mod when;
