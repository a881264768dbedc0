//! The database side of consign: the transactional outbox and the idempotent consumer's inbox, on PostgreSQL
//! 14+, MySQL 8+, MariaDB 10.6+ and SQLite.
//!
//! [`Outbox`], [`Inbox`] and [`Schema`] work with any [`Database`]. The modules `postgres`, `mysql` and
//! `sqlite`, behind features of the same names, connect to one. A *standard name* is a table's or column's
//! default name, which a config may map to another. The source is grouped by subject:
//!
//! - `outbox`: publishing. `inbox`: consuming. [`effect`]: HTTP calls. [`idempotency`]: idempotent API requests.
//!   [`transaction`]: transaction messages.
//! - `operators`: status, trace, replay, purge and reconcile. `schema`: migrations. `findings`:
//!   `consign doctor`.
//! - `table`: the names and definitions of the application's tables.
//! - `sql`: the SQL files. [`statement`]: rendering them. `driver`: running them on each database.

#![cfg_attr(
    not(all(feature = "mysql", feature = "postgres", feature = "sqlite")),
    allow(dead_code, unused_imports, unused_macros, reason = "some code serves only the other drivers")
)]

pub mod driver;
pub mod effect;
mod findings;
#[cfg(test)]
mod fuzz;
pub mod idempotency;
pub mod inbox;
pub mod operators;
pub mod outbox;
pub mod schema;
mod sql;
pub mod statement;
pub mod table;
pub mod transaction;

pub use crate::driver::modules::*;
pub use crate::driver::{Backend, Database, SqlxBackend};
pub use crate::inbox::{Inbox, Transaction, demand};
pub use crate::operators::source::DeleteWatch;
pub use crate::operators::{
    criteria, destination, history, pause, reconcile, record, replay, retention, status, trace, walk,
};
pub use crate::outbox::exclusive::ExclusiveOutbox;
pub use crate::outbox::maintenance::postponed::Scan;
pub use crate::outbox::ordered::OrderedOutbox;
pub use crate::outbox::push::PushCounts;
pub use crate::outbox::relay::settling;
pub use crate::outbox::source::{
    ColumnValue, ExistingRows, Intake, IntakeStatus, InvalidSource, PassedBy, SourceOutbox, SourceSurvey,
    SourceTable, SqlExpression, StrandedRows, TypeSource, ValueCounts, WhenSent,
};
pub use crate::outbox::{Outbox, order, row};
pub use crate::schema::script::{SCHEMA_VERSION, Script};
pub use crate::schema::{Migration, PayloadColumn, Rebuilds, Schema, Step};
pub use crate::table::{append, diagnostic, headers, ids, introspection, mapping};
pub use crate::transaction::markers::TransactionMarkers;
