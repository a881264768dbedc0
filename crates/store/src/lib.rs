//! The database side of consign: the transactional outbox and the idempotent consumer's inbox, on MySQL 8+,
//! MariaDB 10.6+ and SQLite.
//!
//! [`Outbox`], [`Inbox`] and [`Schema`] work with any [`Database`]. The modules `mysql` and `sqlite`, behind
//! features of the same names, hold the dialect-specific code and SQL files. A *standard name* is a table's
//! or column's default name, which a config may map to another.
//!
//! - Publishing: `outbox`, `ordered`, [`order`], [`append`], [`row`], [`settling`], `rejected_rows`,
//!   [`effect`] (HTTP calls).
//! - Consuming: `inbox`, [`demand`], `handler_error`. Idempotent API requests: [`once`]. Transaction
//!   messages: [`transaction`].
//! - Operating: `schema` (migrations), `findings` (`consign doctor`), `audit`, [`record`], [`replay`],
//!   [`retention`], [`status`], [`trace`], [`destination`], [`walk`] (table scans), [`reconcile`].
//! - State shared between processes: `systemic_failures`, `process`.
//! - Running SQL: `database`, `session`, `unit` (cancel safety), `dialect`, `failure`, `packet`,
//!   [`introspection`], `cache`.
//! - Building SQL: `sql`, [`statement`], `text`, [`mapping`], [`ids`], [`headers`], [`diagnostic`].

pub mod append;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod audit;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod cache;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod database;
pub mod demand;
pub mod destination;
pub mod diagnostic;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod dialect;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
pub mod effect;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod failure;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod findings;
#[cfg(test)]
mod fuzz;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod handler_error;
pub mod headers;
pub mod ids;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod inbox;
pub mod introspection;
pub mod mapping;
#[cfg(feature = "mysql")]
pub mod mysql;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
pub mod once;
pub mod order;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod ordered;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod outbox;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod packet;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod process;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
pub mod reconcile;
pub mod record;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod rejected_rows;
pub mod replay;
pub mod retention;
pub mod row;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod schema;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod session;
pub mod settling;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod sql;
#[cfg(feature = "sqlite")]
pub mod sqlite;
pub mod statement;
pub mod status;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod systemic_failures;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod text;
pub mod trace;
pub mod transaction;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod unit;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
pub mod walk;

#[cfg(any(feature = "mysql", feature = "sqlite"))]
pub use crate::{
    database::{Backend, Database},
    inbox::{Inbox, Transaction},
    ordered::OrderedOutbox,
    outbox::{Outbox, exclusive::ExclusiveOutbox},
    schema::{Migration, PayloadColumn, Rebuilds, Schema, Step},
    transaction::markers::TransactionMarkers,
};
