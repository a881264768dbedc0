//! The database side of consign: the transactional outbox and the idempotent consumer's inbox, on PostgreSQL
//! 14+, MySQL 8+, MariaDB 10.6+ and SQLite.
//!
//! [`Outbox`], [`Inbox`] and [`Schema`] work with any [`Database`]. The modules `postgres`, `mysql` and
//! `sqlite`, behind features of the same names, connect to one. A *standard name* is a table's or column's
//! default name, which a config may map to another.
//!
//! The modules are layers, and each imports only from those before it. `cargo xtask tidy` reads this list, and enforces
//! it.
//!
//! 1. `sql`: the SQL files.
//! 2. `flag`: the conditions of their optional lines.
//! 3. `table`: the names and definitions of the application's tables.
//! 4. `statement`: rendering the SQL files.
//! 5. `driver`: running statements on each database, and reading its catalog.
//! 6. `operators`: the records, filters and scans of operator commands.
//! 7. `findings`: the checks of an outbox table that apply to every database.
//! 8. `outbox`: publishing, including source tables and HTTP calls.
//! 9. `inbox`: consuming.
//! 10. `idempotency`: idempotent API requests.
//! 11. `transaction`: transaction messages.
//! 12. `schema`: migrations.
//! 13. `backends`: the modules `postgres`, `mysql` and `sqlite`.
//! 14. `fuzz`: fuzz targets.

#![cfg_attr(
    not(all(feature = "mysql", feature = "postgres", feature = "sqlite")),
    allow(dead_code, unused_imports, unused_macros, reason = "some code serves only the other drivers")
)]

mod backends;
pub mod driver;
mod findings;
mod flag;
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

pub use crate::backends::*;
pub use crate::driver::migration::{Migration, Rebuilds, Step};
pub use crate::driver::{Backend, Database, SqlxBackend};
pub use crate::inbox::{Inbox, Transaction, demand};
pub use crate::operators::{
    criteria, destination, history, pause, reconcile, record, replay, retention, status, trace, walk,
};
pub use crate::outbox::exclusive::ExclusiveOutbox;
pub use crate::outbox::maintenance::postponed::Scan;
pub use crate::outbox::ordered::OrderedOutbox;
pub use crate::outbox::push::PushCounts;
pub use crate::outbox::relay::settling;
pub use crate::outbox::source::checks::DeleteWatch;
pub use crate::outbox::source::{
    ColumnValue, ExistingRows, Intake, IntakeStatus, InvalidSource, PassedBy, SourceOutbox, SourceSurvey,
    SourceTable, SqlExpression, StrandedRows, TypeSource, ValueCounts, WhenSent,
};
pub use crate::outbox::{Outbox, effect, order, row};
pub use crate::schema::script::{SCHEMA_VERSION, Script};
pub use crate::schema::{PayloadColumn, Schema};
pub use crate::table::{append, diagnostic, headers, ids, introspection, mapping};
pub use crate::transaction::markers::TransactionMarkers;
