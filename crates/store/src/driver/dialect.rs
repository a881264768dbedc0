//! The syntax and capabilities of a database.
//!
//! Each driver fills in one [`Definition`], in `driver/<name>.rs`. Code outside `driver/` must not test which
//! database it runs on. If databases differ in a new way, add a field here and test that instead.

use std::fmt;
use std::ops::Deref;
use std::sync::OnceLock;

use consign_core::ports::StoreError;
use consign_core::statement::scan::Lexicon;
use consign_core::value::{Value, ValueType};
use sqlx::error::DatabaseError;

use crate::driver::catalog::AlterTarget;
use crate::driver::cell::CellForm;
use crate::driver::handlers::ExecuteEach;
use crate::sql::{File, Files, MACROS, PORTABLE};
use crate::statement::Rendering;
use crate::statement::macros::Macros;
use crate::table::introspection::{Column, ColumnKind};

/// A database's [`Definition`]. Dialects cannot be compared, so callers have to ask for a capability.
#[derive(Clone, Copy)]
pub(crate) struct Dialect(pub(super) &'static Definition);

impl Deref for Dialect {
    type Target = Definition;

    fn deref(&self) -> &Definition {
        self.0
    }
}

impl fmt::Debug for Dialect {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Dialect")
    }
}

/// What a driver declares about its database.
#[expect(clippy::struct_excessive_bools, reason = "independent capabilities, not states")]
pub(crate) struct Definition {
    // Running statements.
    /// The character that quotes identifiers.
    pub(crate) quote: char,
    /// The rules for strings and comments in SQL that others have written.
    pub(crate) lexicon: Lexicon,
    /// The driver's own SQL files.
    pub(super) files: Files,
    /// The SQL macros, such as `@now`, parsed on first use.
    pub(super) macros: OnceLock<Macros>,
    /// Spells the placeholder with this number, which counts from 1.
    pub(crate) placeholder: fn(usize) -> String,
    /// Whether a list is bound as one array.
    pub(crate) arrays: bool,
    /// Whether a failed statement aborts its transaction, which then accepts only a rollback.
    pub(crate) errors_abort: bool,
    /// Whether a transaction locks the whole database. If so, idle relays and consumers first poll without a
    /// lock, so that they do not block other writers.
    pub(crate) locks_all: bool,
    /// SQL can compute the checksum of a row. Otherwise the relay computes it from the values that it reads.
    pub(crate) computes_checksums: bool,
    /// Classifies an error response; `None` if it comes from another driver.
    pub(super) classify: fn(&dyn DatabaseError) -> Option<StoreError>,
    /// Returns whether an error shows that a savepoint no longer exists.
    pub(super) is_savepoint_gone: fn(&dyn DatabaseError) -> bool,

    // Relays.
    /// Whether a query without a fitting index sorts whole payloads, and fails if they are large.
    pub(crate) sorts_payloads: bool,
    /// Whether text with NUL, or an integer beyond its column's range, is an error even in a comparison.
    pub(crate) rejects_unstorable: bool,
    /// Whether an INSERT returns a generated id as a row.
    pub(crate) returns_ids: bool,
    /// Whether `Database::read` and `Purpose::Autocommit` can also write. Each statement then commits by itself.
    pub(crate) autocommits: bool,
    /// Whether the server can be a node of a Galera cluster.
    pub(crate) has_galera: bool,
    /// Whether a read without locks can tell that a row is not locked; see `@may_be_locked`.
    pub(crate) shows_row_locks: bool,
    /// Whether an UPDATE also locks the rows that its subqueries read.
    pub(crate) locks_subqueries: bool,
    /// Whether a DELETE is slow enough to postpone while an append-only table has a backlog. The relay then
    /// inserts one *receipt* row that lists the sent rows, and deletes them later.
    pub(crate) receipts: bool,

    // Consumers.
    /// Whether the database enforces the declared type of a column.
    pub(crate) typing: Typing,
    /// The JSON column type that reformats its values, such as `jsonb`; `None` if there is none.
    pub(crate) rewritten_json: Option<&'static str>,
    /// The type and the collation that the server reports for a JSON column that it stores as checked text.
    pub(crate) json_as_text: Option<(&'static str, &'static str)>,
    /// Rejects a value that a column of the marker table would alter. A duplicate message would otherwise differ
    /// from its marker, and look like a conflict.
    pub(crate) check_value: fn(&Value, &Column) -> Result<(), String>,
    /// Converts the text of a comparison column to the form that `Value::same_as_stored` expects.
    pub(crate) read_value: fn(String, &Column) -> String,
    /// Returns whether a type that only this database has stores a kind of value exactly.
    pub(crate) stores_exactly: fn(ValueType, &Column) -> bool,
    /// The column type to recommend for the timestamps of markers.
    pub(crate) marker_time_type: &'static str,
    /// Returns the fix, a statement if possible, that makes a key column compare byte by byte.
    pub(crate) make_exact: fn(&AlterTarget, &Column) -> String,
    /// Returns the fix, a statement if possible, that lets a column hold NULL.
    pub(crate) make_nullable: fn(&AlterTarget, &Column) -> String,
    /// Runs a handler's statement for a batch of messages, in the fastest safe way for this database.
    pub(crate) execute_each: ExecuteEach,
    /// Returns whether a contention error was caused by another session.
    pub(super) is_lock_wait: fn(&dyn DatabaseError) -> bool,
    /// Whether a connection can still roll back after a statement's future was dropped.
    pub(crate) survives_cancellation: bool,

    // Operator commands.
    /// The server's error codes for a missing privilege, as [`Self::classify`] writes them into an error's text.
    pub(super) denial_codes: &'static [&'static str],
    /// Returns whether an error shows that a value is not valid for the type that it is compared with.
    pub(super) is_unfit_value: fn(&dyn DatabaseError) -> bool,
    /// How `consign reconcile` pages through a table and reads its types.
    pub(crate) scanning: Scanning,

    // Tables and migrations.
    /// The version of the tables in the first release with this driver.
    pub(crate) first_schema_version: u32,
    /// Whether the names of tables and columns are case-sensitive.
    pub(crate) exact_names: bool,
    /// Whether a table name without a schema is looked up in several schemas.
    pub(crate) has_search_path: bool,
    /// The length above which the database rejects or truncates a name.
    pub(crate) name_bytes_max: usize,
    /// Whether every index implicitly ends with the columns of the index named `PRIMARY`.
    pub(crate) indexes_end_with_primary_key: bool,
    /// Whether an auto-increment column is unique without an index.
    pub(crate) numbered_is_unique: bool,
    /// Whether tables can be partitioned. Every unique key must then contain the partitioning columns.
    pub(crate) partitioned_tables: bool,
}

/// How a database enforces the declared type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Typing {
    /// A server converts every value to the declared type or rejects it.
    Declared,
    /// SQLite keeps text as text unless it looks like a number.
    Affinity,
}

/// What a driver declares for table scans. The functions take a column's declared type in lower case.
#[derive(Debug)]
pub(crate) struct Scanning {
    /// Returns the form in which a column's values are selected.
    pub(crate) form: fn(ColumnKind, &str) -> CellForm,
    /// Returns whether the type sorts in the order of its comparisons, which paging needs.
    pub(crate) is_ordered: fn(&str) -> bool,
    /// The hidden key of a table that declares none.
    pub(crate) row_id: Option<&'static str>,
    /// Whether an index serves `(a, b) > (?, ?)`. Otherwise it serves only the equivalent with OR.
    pub(crate) seeks_by_row: bool,
    /// Whether each value has its own type, whatever its column declares.
    pub(crate) has_storage_classes: bool,
    /// Returns the length, in parentheses, that must follow the column in an index if it cannot be indexed whole.
    pub(crate) index_prefix: fn(&Column) -> &'static str,
}

impl Dialect {
    /// Returns whether the plain JSON type would change payloads, for example by rounding their decimals.
    pub(crate) fn needs_text_payload(self) -> bool {
        self.rewritten_json == Some("json")
    }

    /// Returns whether a column can hold a value of any type.
    pub(crate) fn has_loose_types(self) -> bool {
        self.typing == Typing::Affinity
    }

    /// Returns the driver's own text of a statement, or else the portable one; empty if neither exists.
    pub(crate) fn template(self, file: File) -> &'static str {
        file.find(self.files).or_else(|| file.find(PORTABLE)).unwrap_or_default()
    }

    /// Returns a renderer that renames no table or column.
    pub(crate) fn rendering<'a>(self) -> Rendering<'a> {
        let Definition { macros, files, quote, .. } = self.0;
        // Files whose names end with that of `macros.sql` hold the definitions.
        let definitions = PORTABLE.iter().chain(*files).filter(|(name, _)| name.ends_with(MACROS.0));
        Rendering::new(*quote).macros(macros.get_or_init(|| Macros::parse(definitions.map(|file| file.1))))
    }
}
