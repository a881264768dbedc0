//! Names: the contract's tables, columns and status words, and what they are called in the database at hand.
//!
//! SQL cannot bind identifiers, so a configured name is validated once, here, and quoted wherever it is used.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;

use consign_core::value::ValueType;

use crate::ids::IdSettings;

mod statuses;

pub use statuses::{InvalidStatus, InvalidStatuses, STATUSES, Statuses};

/// The longest part of a name, in characters: MySQL's limit.
const PART_MAX: usize = 64;

/// A table or column name from a config, safe to put into SQL: letters, digits, `_` and `$`, not starting with a
/// digit, at most 64 characters, and for tables optionally `schema.table`. A part of a table's name that stands in backticks
/// or double quotes may also contain `.` and `-`, and start with a digit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Identifier(String);

/// Why a configured name is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidName {
    /// The text is not an identifier.
    #[error(
        "{name:?} is not a name: use letters, digits, _ and $, at most {PART_MAX} characters, not starting with a digit"
    )]
    Malformed { name: String },
    /// A column's name holds a dot.
    #[error("{name:?} is not a column name: only tables may be written as schema.table")]
    DottedColumn { name: String },
    /// The contract has no such column.
    #[error("the contract's {table} has no column {column:?}: it may rename {known}")]
    UnknownColumn {
        /// The contract's table.
        table: &'static str,
        /// The column that was named.
        column: String,
        /// The columns there are.
        known: String,
    },
}

impl Identifier {
    /// Validates a table's name, with or without its schema.
    ///
    /// # Errors
    /// The text is not an identifier, or two of them around one dot.
    pub fn table(text: &str) -> Result<Self, InvalidName> {
        let (schema, local) = parts(text).ok_or_else(|| InvalidName::Malformed { name: text.into() })?;
        Ok(Self::joined(schema, local))
    }

    /// Quotes only the parts that need it, so that equal names are equal texts.
    pub(crate) fn joined(schema: Option<&str>, local: &str) -> Self {
        let spelled = |part: &str| if is_name(part) { part.to_owned() } else { format!("`{part}`") };
        Self(schema.into_iter().chain([local]).map(spelled).collect::<Vec<_>>().join("."))
    }

    /// For `schema.table`, the table in the current database whose own name contains that dot.
    pub(crate) fn literal(&self) -> Option<Self> {
        self.schema().and_then(|_| Self::table(&format!("`{self}`")).ok())
    }

    /// Validates a column's name.
    ///
    /// # Errors
    /// The text is not an identifier.
    pub fn column(text: &str) -> Result<Self, InvalidName> {
        let name = Self::table(text)?;
        if name.0.contains('.') {
            return Err(InvalidName::DottedColumn { name: name.0 });
        }
        if !is_name(text) {
            return Err(InvalidName::Malformed { name: text.into() });
        }
        Ok(name)
    }

    /// The name as a config spells it: in backticks only where a part needs them.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The schema in front of the dot, if there is one.
    pub fn schema(&self) -> Option<&str> {
        parts(&self.0).and_then(|(schema, _)| schema)
    }

    /// The name without its schema.
    pub fn local(&self) -> &str {
        parts(&self.0).map_or(self.0.as_str(), |(_, local)| local)
    }

    /// The name in `quote` characters, each part on its own. A validated name holds no quote character.
    pub fn quoted(&self, quote: char) -> String {
        let parts = self.schema().into_iter().chain([self.local()]);
        parts.map(|part| format!("{quote}{part}{quote}")).collect::<Vec<_>>().join(".")
    }
}

impl fmt::Display for Identifier {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// The schema and the table, without their quotes; `None` for a text that is not a table's name.
fn parts(text: &str) -> Option<(Option<&str>, &str)> {
    let (first, rest) = first_part(text)?;
    if rest.is_empty() {
        return Some((None, first));
    }
    let (second, rest) = first_part(rest.strip_prefix('.')?)?;
    rest.is_empty().then_some((Some(first), second))
}

/// The first part of a name, and the text that follows it.
fn first_part(text: &str) -> Option<(&str, &str)> {
    let Some(quote) = text.chars().next().filter(|first| matches!(first, '`' | '"')) else {
        let (part, rest) = text.split_at(text.find('.').unwrap_or(text.len()));
        return is_name(part).then_some((part, rest));
    };
    let (part, rest) = text[1..].split_once(quote)?;
    let allowed = |next: char| next.is_ascii_alphanumeric() || "_$.-".contains(next);
    ((1..=PART_MAX).contains(&part.len()) && part.chars().all(allowed)).then_some((part, rest))
}

fn is_name(part: &str) -> bool {
    let mut characters = part.chars();
    characters.next().is_some_and(|first| first.is_ascii_alphabetic() || first == '_')
        && characters.all(|next| next.is_ascii_alphanumeric() || next == '_' || next == '$')
        && part.len() <= PART_MAX
}

/// Contract names and status words, and what stands for them in the database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    identifiers: BTreeMap<&'static str, Identifier>,
    statuses: Statuses,
}

impl Names {
    /// No names: everything is called as in the files.
    pub fn new() -> Self {
        Self::default()
    }

    /// What stands for a name of the contract, when that is known.
    pub fn get(&self, contract: &str) -> Option<&Identifier> {
        self.identifiers.get(contract)
    }

    /// Every name of the contract, and what stands for it.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &Identifier)> {
        self.identifiers.iter().map(|(contract, actual)| (*contract, actual))
    }

    /// Lets `actual` stand for a name of the contract.
    pub fn insert(&mut self, contract: &'static str, actual: Identifier) {
        self.identifiers.insert(contract, actual);
    }

    /// The words of the status column.
    pub fn statuses(&self) -> &Statuses {
        &self.statuses
    }
}

/// # Panics
/// The contract has no such name.
impl Index<&str> for Names {
    type Output = Identifier;

    fn index(&self, contract: &str) -> &Identifier {
        &self.identifiers[contract]
    }
}

impl<const N: usize> From<[(&'static str, Identifier); N]> for Names {
    fn from(names: [(&'static str, Identifier); N]) -> Self {
        Self { identifiers: names.into(), statuses: Statuses::default() }
    }
}

/// The outbox table's name and its columns' names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboxMapping {
    names: Names,
    ids: IdSettings,
}

/// The marker table's name and its columns' names. Comparison columns are not mapped: consumers name them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarkerMapping {
    names: Names,
}

/// A column that consumers compare by, as the config types it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComparisonColumn {
    pub name: Identifier,
    /// The values it holds.
    pub kind: ValueType,
}

impl ComparisonColumn {
    /// The word for its type in `add_comparison_column.sql`.
    pub(crate) const fn word(&self) -> &'static str {
        match self.kind {
            ValueType::Integer => "integer",
            ValueType::Decimal => "decimal",
            ValueType::String => "string",
            ValueType::Boolean => "boolean",
            ValueType::Json => "json",
            ValueType::Timestamp => "timestamp",
        }
    }
}

/// The columns every outbox table has.
pub const OUTBOX_REQUIRED: [&str; 10] = [
    "event_id",
    "aggregate_id",
    "event_type",
    "payload",
    "status",
    "attempts",
    "available_at",
    "lease_token",
    "locked_until",
    "created_at",
];

/// The columns an outbox table may have, each bringing its feature.
pub const OUTBOX_OPTIONAL: [&str; 10] = [
    "aggregate_type",
    "sequence",
    "aggregate_version",
    "destination",
    "route_key",
    "headers",
    "business_key",
    "last_error",
    "last_outcome",
    "sent_at",
];

/// The columns every marker table has.
pub const MARKER_REQUIRED: [&str; 3] = ["consumer_name", "business_key", "event_id"];

/// The columns a marker table may have.
pub const MARKER_OPTIONAL: [&str; 4] =
    ["fingerprint", "applied_at", "aggregate_version", "comparison_version"];

impl OutboxMapping {
    /// The contract's name of the table.
    pub const TABLE: &'static str = "outbox_event";

    /// The contract's columns in a table called `table`.
    pub fn new(table: Identifier) -> Self {
        let names = contract_names(Self::TABLE, table, OUTBOX_REQUIRED.iter().chain(&OUTBOX_OPTIONAL));
        Self { names, ids: IdSettings::default() }
    }

    /// The same with the contract's `column` called `actual`.
    ///
    /// # Errors
    /// The contract has no such column.
    pub fn with_column(mut self, column: &str, actual: Identifier) -> Result<Self, InvalidName> {
        rename(&mut self.names, Self::TABLE, column, actual)?;
        Ok(self)
    }

    /// The same with these words in the status column.
    #[must_use]
    pub fn with_statuses(mut self, statuses: Statuses) -> Self {
        self.names.statuses = statuses;
        self
    }

    /// The same with such ids.
    #[must_use]
    pub fn with_ids(mut self, ids: IdSettings) -> Self {
        self.ids = ids;
        self
    }

    /// What is said about its ids.
    pub fn ids(&self) -> &IdSettings {
        &self.ids
    }

    pub fn table(&self) -> &Identifier {
        &self.names[Self::TABLE]
    }

    /// All names, for rendering.
    pub fn names(&self) -> &Names {
        &self.names
    }

    /// The words of the status column.
    pub fn statuses(&self) -> &Statuses {
        &self.names.statuses
    }
}

impl MarkerMapping {
    /// The contract's name of the table.
    pub const TABLE: &'static str = "consumed_operation";

    /// The contract's columns in a table called `table`.
    pub fn new(table: Identifier) -> Self {
        Self { names: contract_names(Self::TABLE, table, MARKER_REQUIRED.iter().chain(&MARKER_OPTIONAL)) }
    }

    /// The same with the contract's `column` called `actual`.
    ///
    /// # Errors
    /// The contract has no such column.
    pub fn with_column(mut self, column: &str, actual: Identifier) -> Result<Self, InvalidName> {
        rename(&mut self.names, Self::TABLE, column, actual)?;
        Ok(self)
    }

    pub fn table(&self) -> &Identifier {
        &self.names[Self::TABLE]
    }

    /// All names, for rendering.
    pub fn names(&self) -> &Names {
        &self.names
    }
}

impl Default for OutboxMapping {
    fn default() -> Self {
        Self::new(Identifier(Self::TABLE.into()))
    }
}

impl Default for MarkerMapping {
    fn default() -> Self {
        Self::new(Identifier(Self::TABLE.into()))
    }
}

/// The names of a table of consign's own, none of which the config changes.
///
/// # Panics
/// One of them is no name.
pub(crate) fn own_names(table: &'static str, columns: &[&'static str]) -> Names {
    let identifier = Identifier::table(table).expect("a constant name");
    contract_names(table, identifier, columns.iter())
}

fn contract_names<'a>(
    contract: &'static str,
    table: Identifier,
    columns: impl Iterator<Item = &'a &'static str>,
) -> Names {
    let mut identifiers: BTreeMap<_, _> =
        columns.map(|&column| (column, Identifier(column.into()))).collect();
    identifiers.insert(contract, table);
    Names { identifiers, statuses: Statuses::default() }
}

fn rename(
    names: &mut Names,
    table: &'static str,
    column: &str,
    actual: Identifier,
) -> Result<(), InvalidName> {
    if actual.0.contains('.') {
        return Err(InvalidName::DottedColumn { name: actual.0 });
    }
    if !is_name(&actual.0) {
        return Err(InvalidName::Malformed { name: actual.0 });
    }
    match names.identifiers.get_mut(column) {
        Some(name) if column != table => {
            *name = actual;
            Ok(())
        }
        _ => {
            let known = names.iter().map(|(name, _)| name).filter(|&name| name != table);
            let known = known.collect::<Vec<_>>().join(", ");
            Err(InvalidName::UnknownColumn { table, column: column.into(), known })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `iamsauravsharma/sqlx_migrator#17`: configurable names invite injection.
    #[test]
    fn names_that_could_end_a_quotation_are_refused() {
        let long = "a".repeat(65);
        for text in ["", "outbox`; DROP TABLE x; -- ", "a b", "1a", "a.b.c", ".a", "a.", "a\"b", "é", &long]
        {
            assert!(Identifier::table(text).is_err(), "{text:?} was accepted");
        }
        for text in ["outbox", "Outbox", "consign_outbox_body", "shop.outbox", "_a$1", &long[..64]] {
            assert_eq!(Identifier::table(text).unwrap().as_str(), text);
        }
    }

    #[test]
    fn a_quoted_part_may_contain_dots_and_hyphens() {
        for (text, spelled, sql) in [
            ("`cap.published`", "`cap.published`", "`cap.published`"),
            ("shop.\"cap.published\"", "shop.`cap.published`", "`shop`.`cap.published`"),
            ("`my-shop`.`outbox`", "`my-shop`.outbox", "`my-shop`.`outbox`"),
            ("`outbox`", "outbox", "`outbox`"),
        ] {
            let name = Identifier::table(text).unwrap();
            assert_eq!((name.as_str(), name.quoted('`').as_str()), (spelled, sql));
            assert!(Identifier::column(text).is_err(), "{text}");
        }
        for text in ["``", "`a", "`a`b", "`a``b`", "`a\"b`", "`a b`", "`a`.`b`.`c`", "`a`.", "\"a`"] {
            assert!(Identifier::table(text).is_err(), "{text:?} was accepted");
        }
    }

    #[test]
    fn a_column_has_no_schema() {
        assert!(Identifier::column("a.b").is_err());
        assert!(OutboxMapping::default().with_column("status", Identifier::table("a.b").unwrap()).is_err());
    }

    #[test]
    fn both_parts_of_a_table_name_are_quoted() {
        assert_eq!(Identifier::table("shop.outbox").unwrap().quoted('`'), "`shop`.`outbox`");
    }

    #[test]
    fn renaming_a_column_the_contract_does_not_have_names_those_it_has() {
        let actual = Identifier::column("state").unwrap();

        let error = MarkerMapping::default().with_column("state", actual).unwrap_err();

        assert!(error.to_string().contains("business_key"), "{error}");
    }
}
