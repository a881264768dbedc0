//! The driver for PostgreSQL 14 and later.
//!
//! Three things differ from the other databases:
//!
//! - Any error aborts the transaction. A COMMIT then reports success although it rolls back.
//! - Parameters have types, which `parameters.rs` asks the server for.
//! - A pooler such as PgBouncer may give each transaction another server session. A setting, lock or LISTEN outlives its
//!   transaction only on a session that is proved to be consign's own (`scripts.rs`).
//!
//! This file declares the database's capabilities, each of which `driver/dialect.rs` explains. `driver.rs` says
//! what the submodules provide.

use std::sync::OnceLock;

use consign_core::statement::scan::Lexicon;

use crate::driver::dialect::{Definition, Dialect, Typing};

mod connection;
mod each;
mod failure;
mod findings;
mod handlers;
mod introspection;
mod listen;
mod migration;
mod options;
mod parameters;
mod scripts;
mod statements;
mod trigger;
mod value;
mod walk;

pub use connection::Database;
pub use findings::SessionDefaults;
pub use options::Options;

pub use crate::driver::encryption::Encryption;

pub(super) const DIALECT: Dialect = Dialect(&DEFINITION);

static DEFINITION: Definition = Definition {
    // Running statements.
    quote: '"',
    lexicon: Lexicon::Postgres,
    files: include!(concat!(env!("OUT_DIR"), "/postgres.rs")),
    macros: OnceLock::new(),
    placeholder: |number| format!("${number}"),
    arrays: true,
    errors_abort: true,
    locks_all: false,
    computes_checksums: true,
    classify: failure::classify,
    is_savepoint_gone: failure::is_savepoint_gone,

    // Relays.
    sorts_payloads: false,
    rejects_unstorable: true,
    returns_ids: true,
    autocommits: false,
    has_galera: false,
    shows_row_locks: true,
    locks_subqueries: false,
    receipts: false,

    // Consumers.
    typing: Typing::Declared,
    rewritten_json: Some("jsonb"),
    json_as_text: None,
    check_value: value::check_value,
    read_value: value::read_value,
    stores_exactly: value::stores_exactly,
    marker_time_type: "TIMESTAMPTZ",
    make_exact: findings::make_exact,
    make_nullable: findings::make_nullable,
    execute_each: |open, statement, values| Box::pin(each::in_one_block(open, statement, values)),
    is_lock_wait: failure::is_lock_wait,
    survives_cancellation: false,

    // Operator commands.
    denial_codes: &["(42501)"],
    is_unfit_value: failure::is_unfit_value,
    scanning: walk::SCANNING,

    // Tables and migrations.
    first_schema_version: 3,
    exact_names: true,
    has_search_path: true,
    name_bytes_max: 63,
    indexes_end_with_primary_key: false,
    numbered_is_unique: false,
    partitioned_tables: true,
};
