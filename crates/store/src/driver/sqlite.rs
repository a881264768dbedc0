//! The driver for SQLite. Any number of processes may share one file, and each may be killed at any moment.
//!
//! Every write transaction starts with `BEGIN IMMEDIATE`, because SQLite fails at once to upgrade a read lock
//! if another writer came first (`vjt/grappa-irc#524`). Writers in one process queue for a single connection;
//! between processes, SQLite's busy handler waits. The lock covers the whole file, so a claim that cannot get
//! it in time fails with a contention error and claims nothing.
//!
//! This file declares the database's capabilities, each of which `driver/dialect.rs` explains. `driver.rs` says
//! what the submodules provide.

use std::sync::OnceLock;

use consign_core::statement::scan::Lexicon;

use crate::driver::dialect::{Definition, Dialect, Typing};

pub(crate) mod connection;
pub(crate) mod execute;
pub(crate) mod failure;
pub(crate) mod findings;
mod handlers;
pub(crate) mod introspection;
mod migration;
pub mod place;
mod statements;
pub(crate) mod value;
mod walk;

pub use connection::{Creation, Database, Options};

pub(super) const DIALECT: Dialect = Dialect(&DEFINITION);

static DEFINITION: Definition = Definition {
    // Running statements.
    quote: '"',
    lexicon: Lexicon::Sqlite,
    files: include!(concat!(env!("OUT_DIR"), "/sqlite.rs")),
    macros: OnceLock::new(),
    placeholder: |_| "?".into(),
    arrays: false,
    errors_abort: false,
    locks_all: true,
    computes_checksums: false,
    classify: |answer| answer.try_downcast_ref().map(failure::classify),
    // SQLite has no error code for a missing savepoint.
    is_savepoint_gone: |answer| answer.message().starts_with("no such savepoint"),

    // Relays.
    sorts_payloads: false,
    rejects_unstorable: false,
    returns_ids: false,
    autocommits: false,
    has_galera: false,
    shows_row_locks: false,
    locks_subqueries: true,
    receipts: false,

    // Consumers.
    typing: Typing::Affinity,
    rewritten_json: None,
    json_as_text: None,
    check_value: value::check_value,
    read_value: |text, _| text,
    stores_exactly: |_, _| false,
    marker_time_type: "DATETIME(6)",
    make_exact: findings::make_exact,
    make_nullable: findings::make_nullable,
    execute_each: |open, statement, values| Box::pin(execute::in_runs(open, statement, values)),
    is_lock_wait: |answer| answer.message().contains("is locked"),
    survives_cancellation: true,

    // Operator commands.
    denial_codes: &[],
    is_unfit_value: |_| false,
    scanning: walk::SCANNING,

    // Tables and migrations.
    first_schema_version: 1,
    exact_names: false,
    has_search_path: false,
    name_bytes_max: 64,
    indexes_end_with_primary_key: false,
    numbered_is_unique: true,
    partitioned_tables: false,
};
