//! The code specific to MySQL 8+ and MariaDB 10.6+.
//!
//! - `connection`: sessions and transactions. `fast_pool`: the pools for claims and settles.
//! - `encryption`: TLS settings. `privileges`: the account's grants. `failure`: error classification.
//! - `value`: binding values. `introspection`, `findings`: table checks. `each`: batched handler statements.
//!
//! Lock order: outbox rows by ascending primary key; a marker before the business rows of its operation.

pub(crate) mod connection;
pub(crate) mod each;
mod encryption;
pub(crate) mod failure;
mod fast_pool;
pub(crate) mod findings;
pub(crate) mod introspection;
pub(crate) mod privileges;
pub(crate) mod value;

pub use connection::{Database, Options};
pub use encryption::Encryption;

pub use crate::schema::PayloadColumn;

/// An inbox on MySQL.
pub type Inbox = crate::Inbox<Database>;
/// An open inbox transaction on MySQL.
pub type Transaction = crate::Transaction<Database>;
/// An outbox on MySQL.
pub type Outbox = crate::Outbox<Database>;
/// An outbox on MySQL whose claims keep the order of each aggregate.
pub type OrderedOutbox = crate::OrderedOutbox<Database>;
/// The tables in a MySQL database.
pub type Schema = crate::Schema<Database>;
/// Markers of transaction messages on MySQL.
pub type TransactionMarkers = crate::TransactionMarkers<Database>;
