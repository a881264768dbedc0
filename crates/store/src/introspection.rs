//! What a table really has: which columns, of which kinds, how long, compared how.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{IdKind, UuidBytes};

#[cfg(any(feature = "mysql", feature = "sqlite"))]
pub(crate) mod look;

/// consign's own column that saves a producer's delay: `settle_retry.sql`.
pub(crate) const DELAY_COLUMN: &str = "consign_delay";

/// The kind of a column, as far as it matters here.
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
    /// The server's own JSON type, which does not keep bytes.
    Json,
    /// A date with a time.
    DateTime,
    /// Anything else.
    Other,
}

/// What a column's length counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Characters, as in `VARCHAR(64)`.
    Characters,
    /// Bytes, as in `VARBINARY(64)` and in MySQL's `TEXT` types.
    Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its name in the database.
    pub name: String,
    pub kind: ColumnKind,
    /// Its type as the server prints it.
    pub declared: String,
    /// The longest text, in `unit`; `None` where there is no such limit.
    pub length: Option<u64>,
    /// What `length` counts.
    pub unit: Unit,
    /// How text is encoded.
    pub character_set: Option<String>,
    /// How text is compared.
    pub collation: Option<String>,
    /// Digits after the second, for dates.
    pub fraction: Option<u32>,
    /// Whether it may be NULL.
    pub nullable: bool,
    /// Whether the database numbers its rows by itself.
    pub numbered: bool,
    /// The text it has by default, where that is known.
    pub default: Option<String>,
}

impl Column {
    /// How long `text` is in the column's unit, when that is more than the column holds.
    pub fn excess(&self, text: &str) -> Option<u64> {
        let length = match self.unit {
            Unit::Characters => text.chars().count(),
            Unit::Bytes => text.len(),
        } as u64;
        self.length.is_some_and(|limit| length > limit).then_some(length)
    }
}

/// One table's columns under their contract names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableShape {
    /// Columns of the contract that exist.
    pub columns: BTreeMap<String, Column>,
    /// All other columns, under their own names.
    pub others: BTreeMap<String, Column>,
}

impl TableShape {
    /// True when the contract's `column` exists.
    pub fn has(&self, column: &str) -> bool {
        self.columns.contains_key(column)
    }

    /// The contract's `column`.
    pub fn column(&self, column: &str) -> Option<&Column> {
        self.columns.get(column)
    }

    /// The contract's columns that exist, and the words for ids that are not text and for saved delays, for rendering.
    pub fn present(&self) -> BTreeSet<String> {
        let kind = self.column("event_id").and_then(|id| IdKind::of(id, UuidBytes::default()));
        let word = kind.and_then(IdKind::word).map(str::to_owned);
        let delay = self.saves_delays().then(|| "delay".to_owned());
        self.columns.keys().cloned().chain(word).chain(delay).collect()
    }

    /// Whether an event's age can exclude the delay that its producer asked for. Only `last_outcome` shows whether
    /// `available_at` is still the producer's value.
    pub(crate) fn saves_delays(&self) -> bool {
        let is_date = |name| {
            self.column(name).is_some_and(|date| matches!(date.kind, ColumnKind::DateTime | ColumnKind::Text))
        };
        self.others.contains_key(DELAY_COLUMN)
            && self.has("last_outcome")
            && is_date("created_at")
            && is_date("available_at")
    }

    /// Those of `wanted` that do not exist.
    pub fn missing<'a>(&self, wanted: &[&'a str]) -> Vec<&'a str> {
        wanted.iter().copied().filter(|column| !self.has(column)).collect()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Index {
    pub(crate) name: String,
    /// Whether it refuses repeats.
    pub(crate) unique: bool,
    /// Whether it covers only some rows.
    pub(crate) partial: bool,
    pub(crate) fulltext: bool,
    /// Its columns in order.
    pub(crate) parts: Vec<IndexPart>,
}

/// What an index has of one column.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IndexPart {
    /// In lower case; empty for an expression.
    pub(crate) column: String,
    /// How many of its characters are covered; 0 is all of them.
    pub(crate) characters: u64,
    /// How they are compared, where each index has its own way.
    pub(crate) collation: Option<String>,
}

impl Index {
    /// Its columns in order, in lower case; expressions are empty.
    pub(crate) fn columns(&self) -> Vec<String> {
        self.parts.iter().map(|part| part.column.clone()).collect()
    }
}
