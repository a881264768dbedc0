//! Describes the actual columns and indexes of a table.
//!
//! An application's table may rename columns and lack optional ones, so statements are rendered from its
//! [`TableShape`]. A *standard column* is one that consign knows, and its *standard name* is its default name,
//! such as `event_id`. `driver/catalog.rs` reads these types from the database.

use std::collections::{BTreeMap, BTreeSet};

use crate::flag::{Flag, enabled_flags};
use crate::table::ids::{IdKind, UuidBytes};

/// consign's own column that preserves a producer's delay across retries; see `settle_retry.sql`.
pub(crate) const DELAY_COLUMN: &str = "consign_delay";

/// The category of a column's type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnKind {
    /// Characters in a character set.
    Text,
    /// Raw bytes.
    Bytes,
    /// A whole number.
    Integer,
    /// An exact decimal number.
    Decimal,
    /// A floating-point number.
    Float,
    /// The server's native JSON type, which does not preserve the original bytes.
    Json,
    /// A date with a time.
    DateTime,
    /// Any other type.
    Other,
}

/// The unit of a column's length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Characters, as in `VARCHAR(64)`.
    Characters,
    /// Bytes, as in `VARBINARY(64)` and in MySQL's `TEXT` types.
    Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The column's name in the database.
    pub name: String,
    pub kind: ColumnKind,
    /// The declared type, as the server prints it.
    pub declared: String,
    /// The maximum length in `unit`; `None` if there is no limit.
    pub length: Option<u64>,
    /// The unit of `length`.
    pub unit: Unit,
    /// The character set of a text column.
    pub character_set: Option<String>,
    /// The collation of a text column.
    pub collation: Option<String>,
    /// The number of fractional-second digits of a timestamp column.
    pub fraction: Option<u32>,
    /// Whether the column allows NULL.
    pub nullable: bool,
    /// Whether the column is auto-increment.
    pub numbered: bool,
    /// The default value as text, if known.
    pub default: Option<String>,
}

impl Column {
    /// Returns the length of `text` in the column's unit if it exceeds the column's limit.
    pub fn excess(&self, text: &str) -> Option<u64> {
        let length = match self.unit {
            Unit::Characters => text.chars().count(),
            Unit::Bytes => text.len(),
        } as u64;
        self.length.is_some_and(|limit| length > limit).then_some(length)
    }
}

/// The columns of one table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableShape {
    /// The standard columns that exist, keyed by their standard names.
    pub columns: BTreeMap<String, Column>,
    /// All other columns, keyed by their own names in lower case.
    pub others: BTreeMap<String, Column>,
}

impl TableShape {
    /// Returns whether the standard column `column` exists.
    pub fn has(&self, column: &str) -> bool {
        self.columns.contains_key(column)
    }

    /// Returns the standard column `column`.
    pub fn column(&self, column: &str) -> Option<&Column> {
        self.columns.get(column)
    }

    /// Returns the table's SQL template flags: its standard columns, a non-text id type, `delay`, and `json`
    /// for a JSON payload.
    pub fn present(&self) -> BTreeSet<String> {
        let kind = self.column("event_id").and_then(|id| IdKind::of(id, UuidBytes::default()));
        let id_type = kind.and_then(IdKind::flag).map(|flag| (flag, true));
        let is_json = self.column("payload").is_some_and(|it| it.kind == ColumnKind::Json);
        let flags = [(Flag::DELAY, self.saves_delays()), (Flag::JSON, is_json)].into_iter().chain(id_type);
        self.columns.keys().cloned().chain(enabled_flags(flags)).collect()
    }

    /// Returns whether an event's age can exclude the delay that its producer requested. That needs
    /// `last_outcome`, which shows whether `available_at` is still the producer's value.
    pub(crate) fn saves_delays(&self) -> bool {
        let is_date = |name| {
            self.column(name).is_some_and(|date| matches!(date.kind, ColumnKind::DateTime | ColumnKind::Text))
        };
        self.others.contains_key(DELAY_COLUMN)
            && self.has("last_outcome")
            && is_date("created_at")
            && is_date("available_at")
    }

    /// Returns whether a row shows that its event was replayed or requeued, and differs from one replay to the
    /// next.
    ///
    /// That needs `last_outcome`, and a `sent_at` of the same kind as `available_at` with at least milliseconds.
    /// With whole seconds, two replays could find the same `sent_at`. SQLite declares no precision, and stores
    /// milliseconds.
    pub(crate) fn records_replays(&self) -> bool {
        let date_kind = self.column("available_at").map(|date| date.kind);
        let is_precise =
            |date: &Column| Some(date.kind) == date_kind && date.fraction.is_none_or(|it| it >= 3);
        self.has("last_outcome") && self.column("sent_at").is_some_and(is_precise)
    }

    /// Returns whether an outbox has all required columns, so that its statements can be prepared.
    pub(crate) fn is_complete(&self) -> bool {
        self.missing(&crate::table::mapping::OUTBOX_REQUIRED).is_empty()
    }

    /// Returns the columns in `wanted` that do not exist.
    pub fn missing<'a>(&self, wanted: &[&'a str]) -> Vec<&'a str> {
        wanted.iter().copied().filter(|column| !self.has(column)).collect()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Index {
    pub(crate) name: String,
    pub(crate) unique: bool,
    /// Whether the index covers only some rows.
    pub(crate) partial: bool,
    pub(crate) fulltext: bool,
    pub(crate) parts: Vec<IndexPart>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IndexPart {
    /// The column's name in lower case; empty for an expression.
    pub(crate) column: String,
    /// The length of the indexed prefix in characters; 0 for the whole column.
    pub(crate) characters: u64,
    /// The collation, if the database sets one per index.
    pub(crate) collation: Option<String>,
}

impl Index {
    /// Returns the column names in order and in lower case. Expressions have an empty name.
    pub(crate) fn columns(&self) -> Vec<String> {
        self.parts.iter().map(|part| part.column.clone()).collect()
    }
}
