//! Stores: the outbox and the inbox on MySQL (8 and later, MariaDB 10.6 and later) and on SQLite.
//!
//! Every rule stands here once. [`Outbox`], [`Inbox`], [`Schema`] and their like work on any [`Database`]; `mysql` and `sqlite`,
//! behind the features of the same names, have what is one dialect's own, and their SQL, file by file, in `sql` folders.
//!
//! - *What is stored*: [`append`], [`row`], [`settling`], [`headers`], [`diagnostic`]; [`record`], [`replay`], [`retention`], [`status`], [`trace`]
//!   for operators, chosen by [`destination`]; [`order`] for events in order; [`demand`] for consumers.
//! - *The rules*: `outbox` (a file for each thing that is done with it), `ordered`, `inbox`, [`transaction`], `schema`, `findings`.
//!   `refusals`: rows that no claim or sweep can change. `trouble`: what processes tell each other when all of a kind fails.
//!   `process`: who runs, and whose turn it is. [`walk`]: whole tables, page by page. [`reconcile`]: what comparing them came to.
//!   [`effect`]: doubts and results of calls to providers. [`once`]: the requests of an idempotent API.
//! - *The seam*: `session` runs statements, whichever driver it has; `unit` keeps them whole, whoever stops waiting; `dialect`,
//!   `failure` and [`introspection`] say what databases can do, what their errors mean, what a table really has.
//! - *Texts*: [`mapping`] has the configured names, [`ids`] the forms of an event's id, `sql` the files, [`statement`] renders them,
//!   `text` keeps them rendered.

pub mod append;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod audit;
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
pub mod headers;
pub mod ids;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod inbox;
pub mod introspection;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod kept;
pub mod mapping;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod met;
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
mod refusals;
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
mod text;
pub mod trace;
pub mod transaction;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
mod trouble;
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
