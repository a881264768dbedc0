//! The traits that each database driver implements. The outbox and the inbox are written once, on top of them.
//!
//! A driver is one module here and one line in the list below. Each has the same files:
//!
//! | File | Provides |
//! |---|---|
//! | `<name>.rs` | the [`Dialect`](dialect::Definition): capabilities and syntax |
//! | `connection.rs` | [`Driver`] and [`SqlxBackend`]: pools and transactions |
//! | `statements.rs` | [`Statements`]: running SQL, binding values and reading rows |
//! | `failure.rs` | the meaning of each error code |
//! | `introspection.rs` | [`Catalog`]: table definitions |
//! | `migration.rs` | [`Migrations`]: changing them online |
//! | `findings.rs` | [`Checks`]: the database's part of `consign doctor` |
//! | `handlers.rs` | [`Handlers`]: the statements of consumers |
//! | `walk.rs` | how `consign reconcile` reads the tables of applications |
//! | `sql/` | its macros, its DDL, and the statements that are not portable |
//!
//! Code outside this folder and `backends.rs` never names a database. It asks the dialect for a capability.
//!
//! Most work is one closure that runs as one transaction. A *multi-step transaction* instead stays open while
//! a *handler* runs, which is the application's code or SQL for a message or a request. Its *guard savepoint*,
//! `consign_unit`, disappears if the handler ends the transaction, so the commit can detect that.

use std::any::Any;
use std::fmt;
use std::time::Duration;

use consign_core::finding::Finding;
use consign_core::ports::{CommitError, StoreError};
use futures_util::future::BoxFuture;

use crate::driver::catalog::Catalog;
use crate::driver::checks::Checks;
use crate::driver::database::{Purpose, Reading};
use crate::driver::dialect::Dialect;
use crate::driver::handlers::Handlers;
use crate::driver::migration::Migrations;
use crate::driver::row::Row;
use crate::driver::server_pool::{LoginKey, Servers};
use crate::driver::session::{Dedicated, Live, Session};
use crate::driver::unit::ErasedWork;
use crate::driver::value::Bind;
use crate::table::mapping::Identifier;

pub mod catalog;
pub(crate) mod cell;
pub(crate) mod checks;
mod connector;
pub mod database;
pub(crate) mod dialect;
pub mod encryption;
pub mod failure;
mod fast_pool;
mod handler_pool;
pub(crate) mod handlers;
pub mod identity;
pub(crate) mod ids;
pub(crate) mod migration;
#[cfg(feature = "mysql")]
pub mod mysql;
mod plain;
#[cfg(feature = "postgres")]
pub mod postgres;
mod query;
pub(crate) mod rendered;
mod row;
mod server;
pub mod server_pool;
pub(crate) mod session;
#[cfg(feature = "sqlite")]
pub mod sqlite;
pub(crate) mod transaction;
pub(crate) mod unit;
mod value;
pub mod version;

/// Generates [`Database`] and the dispatch to each driver, from lines of `Variant = module if "feature";`.
macro_rules! drivers {
    ($($(#[$doc:meta])* $variant:ident = $module:ident if $feature:literal;)*) => {
        /// A database of any supported kind. Clones share the same connections.
        #[derive(Clone, Debug)]
        #[non_exhaustive]
        pub enum Database {
            $($(#[$doc])* #[cfg(feature = $feature)] $variant($module::Database),)*
        }

        pub(crate) const DIALECTS: &[Dialect] = &[$(#[cfg(feature = $feature)] $module::DIALECT,)*];

        /// Returns the dialect of the driver with this name, if the driver is compiled in.
        pub(crate) fn dialect_named(name: &str) -> Option<Dialect> {
            match name {
                $(#[cfg(feature = $feature)] $feature => Some($module::DIALECT),)*
                _ => None,
            }
        }

        impl Database {
            pub(crate) fn driver(&self) -> &dyn Driver {
                match *self {
                    $(#[cfg(feature = $feature)] Self::$variant(ref database) => database,)*
                }
            }
        }

        $(
            #[cfg(feature = $feature)]
            impl sealed::Sealed for $module::Database {}

            #[cfg(feature = $feature)]
            impl From<$module::Database> for Database {
                fn from(database: $module::Database) -> Self {
                    Self::$variant(database)
                }
            }
        )*
    };
}

drivers! {
    /// MySQL or MariaDB.
    MySql = mysql if "mysql";
    /// PostgreSQL.
    Postgres = postgres if "postgres";
    /// A SQLite file.
    Sqlite = sqlite if "sqlite";
}

/// The database type of a store: that of one driver, or [`Database`] if the config selects the driver.
pub trait Backend: Clone + fmt::Debug + Into<Database> + Send + Sync + sealed::Sealed + 'static {}

impl<D: Clone + fmt::Debug + Into<Database> + Send + Sync + sealed::Sealed + 'static> Backend for D {}

mod sealed {
    pub trait Sealed {}

    impl Sealed for super::Database {}
}

/// The database type of one driver. Its stores also work inside the application's own sqlx transactions.
#[expect(private_interfaces, reason = "the trait is sealed, and its methods are internal")]
pub trait SqlxBackend: Backend {
    /// sqlx's type for this database, such as `sqlx::Postgres`.
    type Sqlx: sqlx::Database;

    /// Wraps one of the application's connections, so that consign's statements can run on it.
    #[doc(hidden)]
    fn session<'c>(&'c self, connection: &'c mut <Self::Sqlx as sqlx::Database>::Connection) -> Session<'c>;

    /// Commits, and never reports success for a transaction that the database rolled back. If `watched` is
    /// set, also fails if the guard savepoint `consign_unit` no longer exists.
    #[doc(hidden)]
    fn commit(
        transaction: sqlx::Transaction<'static, Self::Sqlx>,
        watched: bool,
    ) -> BoxFuture<'static, Result<(), sqlx::Error>>;
}

/// Returns the SQL that follows PostgreSQL's `SET TIME ZONE`. `zone` must be validated, because it is not
/// escaped.
pub(crate) fn zone_literal(zone: &str) -> String {
    // As a plain string, '+09:00' would be a POSIX zone, which is nine hours behind UTC.
    if zone.starts_with(['+', '-']) { format!("INTERVAL '{zone}'") } else { format!("'{zone}'") }
}

/// The connection pools of one database.
pub(crate) trait Driver: Send + Sync {
    fn dialect(&self) -> Dialect;

    /// Runs `work` in one transaction, and rolls back on error.
    fn transact(&self, purpose: Purpose, work: ErasedWork) -> BoxFuture<'_, Result<(), StoreError>>;

    /// Runs read-only queries. They never wait for a writer, and a failed query does not affect the next.
    fn read(&self, reading: Reading, work: ErasedWork) -> BoxFuture<'_, Result<(), StoreError>>;

    /// Begins a multi-step transaction, and returns whether its guard savepoint is already set.
    fn begin(&self) -> BoxFuture<'_, Result<(Live, bool), StoreError>>;

    /// Opens a connection outside the pools, for long work such as a migration.
    fn dedicated(&self) -> BoxFuture<'_, Result<Dedicated, StoreError>>;

    /// Returns a handle with a separate pool for idempotent API requests. A server ends a transaction that is
    /// idle for `silent_max`, which releases the locks of a hung process.
    fn for_requests(&self, connections: u32, silent_max: Duration) -> Database;

    /// Returns a handle that shares one connection limit with the other databases on its server; see
    /// [`server_pool`]. Returns `None` if the database has no server.
    fn within_bound(&self, _servers: &Servers, _key: &LoginKey) -> Option<Database> {
        None
    }

    /// Implements [`database::with_own_permits`]. Returns `None` if the database has no server.
    fn with_own_permits(&self, _connections: u32) -> Option<Database> {
        None
    }

    /// Implements [`database::keep_handler_connection`]. Does nothing if the database has no server.
    fn keep_handler_connection(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Returns whether the latest connection has a server session to itself, so that [`Purpose::OneStatement`] needs no
    /// transaction.
    fn has_own_sessions(&self) -> bool {
        false
    }

    /// Wakes `relay` for the changes of an outbox, for as long as the future runs. Ends at once if the database cannot.
    fn follow_changes<'a>(&'a self, _outbox: &'a Identifier, _relay: &'a dyn Sleeper) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Runs the server checks of `consign doctor`. `process_micros` is this process's Unix time.
    fn findings(&self, process_micros: i64) -> BoxFuture<'_, Result<Vec<Finding>, StoreError>>;

    fn close(&self) -> BoxFuture<'_, ()>;

    /// Decides whether a failed COMMIT was certainly rolled back, or has an unknown result.
    fn classify_commit(&self, error: &sqlx::Error) -> CommitError;

    /// Stops reusing the open connections if `error` shows that they are useless, as after a failover.
    fn retire_connections_on(&self, _error: &sqlx::Error) {}

    /// Called when the COMMIT of a multi-step transaction has timed out.
    fn record_abandoned_commit(&self) {}

    /// Returns the time limit for a statement or transaction. A database without a network needs none.
    fn unit_timeout(&self) -> Duration {
        Duration::MAX
    }

    /// Returns the configured session time zone, if any.
    fn time_zone(&self) -> Option<&str> {
        None
    }

    /// Returns a finding if the connection could be read or modified in transit.
    fn exposure(&self) -> Option<Finding> {
        None
    }
}

/// A relay that the database can wake.
#[cfg_attr(not(feature = "postgres"), allow(dead_code))]
pub(crate) trait Sleeper: Sync {
    fn wake(&self);

    /// Says whether, from now on, a wake-up follows each commit that inserts a row or sets a due time.
    fn set_is_notified(&self, is_notified: bool);

    /// Returns whether the relay's last claim has found no due row.
    fn is_idle(&self) -> bool;
}

/// Everything that a driver does on one connection.
pub(crate) trait Connection: Statements + Catalog + Migrations + Checks + Handlers + Send {}

impl<C: Statements + Catalog + Migrations + Checks + Handlers + Send> Connection for C {}

/// Runs SQL on one connection.
pub(crate) trait Statements {
    fn dialect(&self) -> Dialect;

    fn execute<'a>(&'a mut self, bound: Bound<'a>) -> BoxFuture<'a, Result<Done, sqlx::Error>>;

    fn fetch<'a>(&'a mut self, bound: Bound<'a>, take: Take<'a>) -> BoxFuture<'a, Result<(), sqlx::Error>>;

    /// Runs one or more statements that have no bound values.
    fn script<'a>(&'a mut self, sql: &'a str) -> BoxFuture<'a, Result<(), sqlx::Error>>;

    /// Returns sqlx's connection.
    fn as_any(&mut self) -> &mut dyn Any;
}

/// One statement with a `?` for each argument. The SQL never contains payload data.
pub(crate) struct Bound<'q> {
    sql: String,
    arguments: Vec<Argument<'q>>,
    /// Whether to keep the prepared statement.
    persistent: bool,
    /// Whether every parameter is known to have the type `text`.
    #[cfg_attr(not(feature = "postgres"), allow(dead_code))]
    takes_text: bool,
}

/// The value of one placeholder.
#[derive(Clone, Copy)]
enum Argument<'q> {
    Value(&'q Bind<'static>),
    /// A whole list, for `= ANY (?)`. Occurs only if the dialect has arrays.
    Array(&'q [Bind<'static>]),
    /// The values of one column in the rows of a SELECT. Occurs only if the dialect has arrays.
    Column(&'q [Bind<'static>]),
}

/// The result of a statement that returns no rows.
pub(crate) struct Done {
    /// The number of changed rows.
    rows: u64,
    /// The auto-increment value of an INSERT, or 0.
    inserted_id: i128,
}

/// Receives each row of a result.
pub(crate) type Take<'t> = &'t mut (dyn FnMut(Row) -> Result<(), sqlx::Error> + Send);
