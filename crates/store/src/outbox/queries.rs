//! The queries of operators and of continuous verification. Most of their arguments and results are defined in
//! `crate::operators`.
//!
//! | Modules | Job |
//! |---|---|
//! | `status`, `sample` | count rows, and sample the events that wait |
//! | `list`, `find`, `dead` | list events by status, by a filter, or as dead letters |
//! | `trace` | look up an event and its attempts |
//! | `walk` | scan all events for `consign reconcile`, and append missing ones |
//! | `relays` | find out whether a relay reads a table, and announce that one does |
//! | `sent_index` | read sent events in index order, for continuous verification |

mod dead;
mod find;
mod list;
pub mod relays;
mod sample;
pub mod sent_index;
pub mod status;
mod trace;
mod walk;
