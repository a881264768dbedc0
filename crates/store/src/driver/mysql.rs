//! The driver for MySQL 8+ and MariaDB 10.6+.
//!
//! To avoid deadlocks, transactions lock outbox rows by ascending primary key, and a marker before the business rows
//! that its message changes.
//!
//! This file declares the database's capabilities, each of which `driver/dialect.rs` explains. `driver.rs` says
//! what the submodules provide.

use std::sync::OnceLock;

use consign_core::statement::scan::Lexicon;

use crate::driver::dialect::{Definition, Dialect, Typing};

mod abandoned;
pub(crate) mod connection;
pub(crate) mod each;
pub(crate) mod failure;
pub(crate) mod findings;
mod handlers;
pub(crate) mod introspection;
mod kept_clauses;
mod migration;
pub(crate) mod privileges;
mod statements;
pub mod tls_parameters;
pub(crate) mod value;
mod walk;

pub use connection::{Database, Options};

pub use crate::driver::encryption::Encryption;

pub(super) const DIALECT: Dialect = Dialect(&DEFINITION);

static DEFINITION: Definition = Definition {
    // Running statements.
    quote: '`',
    lexicon: Lexicon::MySql,
    files: include!(concat!(env!("OUT_DIR"), "/mysql.rs")),
    macros: OnceLock::new(),
    placeholder: |_| "?".into(),
    arrays: false,
    errors_abort: false,
    // InnoDB locks rows, not the whole database.
    locks_all: false,
    computes_checksums: true,
    classify: |answer| answer.try_downcast_ref().map(failure::classify),
    is_savepoint_gone: failure::is_savepoint_gone,

    // Relays.
    // A sort without an index copies the payloads into its buffer, and fails if they are large.
    sorts_payloads: true,
    // A value that no row can have is no error in a comparison; it just matches nothing.
    rejects_unstorable: false,
    returns_ids: false,
    autocommits: true,
    has_galera: true,
    shows_row_locks: false,
    locks_subqueries: true,
    // A DELETE is slower than a publish, so in a backlog the relay lists sent rows and deletes them later.
    receipts: true,

    // Consumers.
    typing: Typing::Declared,
    rewritten_json: Some("json"),
    // MariaDB's JSON is an alias for this, with a constraint.
    json_as_text: Some(("longtext", "utf8mb4_bin")),
    check_value: value::check_value,
    read_value: |text, _| text,
    stores_exactly: |_, _| false,
    marker_time_type: "DATETIME(6)",
    make_exact: findings::make_exact,
    make_nullable: findings::make_nullable,
    execute_each: |open, statement, values| Box::pin(each::execute_batch(open, statement, values)),
    is_lock_wait: failure::is_lock_wait,
    // After a statement was cancelled, its connection cannot roll back any more.
    survives_cancellation: false,

    // Operator commands.
    denial_codes: &["(1142)", "(1143)"],
    is_unfit_value: |_| false,
    scanning: walk::SCANNING,

    // Tables and migrations.
    first_schema_version: 1,
    exact_names: false,
    has_search_path: false,
    name_bytes_max: 64,
    indexes_end_with_primary_key: true,
    // An AUTO_INCREMENT column is unique only with a unique index.
    numbered_is_unique: false,
    partitioned_tables: true,
};
