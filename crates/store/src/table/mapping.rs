//! Maps consign's standard table names, column names and statuses to those of the application's database.
//!
//! SQL cannot bind identifiers, so each configured name is validated here and quoted wherever it is used.
//!
//! The *standard* names are the defaults, which the code and the SQL files use. The config becomes an
//! [`OutboxMapping`] or a [`MarkerMapping`], whose [`Names`] the renderer in [`crate::statement`] substitutes.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;

use consign_core::value::ValueType;

use crate::flag::Flag;
use crate::table::ids::IdSettings;

mod statuses;

pub use statuses::{InvalidStatus, InvalidStatuses, STATUSES, Statuses};

/// MySQL's limit on each part of a name, in characters.
const PART_MAX: usize = 64;

/// A validated table or column name that is safe to put into SQL.
///
/// A name has at most 64 letters, digits, `_` and `$`, and does not start with a digit. A table may be
/// written as `schema.table`. A part of a table name in backticks or double quotes may also contain `.` and
/// `-`, and start with a digit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Identifier(String);

/// Why a configured name is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidName {
    /// The text is not an identifier.
    #[error(
        "{name:?} is not a valid name: use at most {PART_MAX} letters, digits, _ and $, and do not start \
         with a digit"
    )]
    Malformed { name: String },
    /// A column name contains a dot.
    #[error("{name:?} is not a column name: only tables may be written as schema.table")]
    DottedColumn { name: String },
    /// The mapping names a column that is not a standard column.
    #[error("{column:?} is not a standard column of {table}: the columns that can be renamed are {known}")]
    UnknownColumn {
        /// The standard name of the table.
        table: &'static str,
        /// The unknown column.
        column: String,
        /// The standard columns, separated by commas.
        known: String,
    },
}

impl Identifier {
    /// Validates a table name, with or without a schema.
    pub fn table(text: &str) -> Result<Self, InvalidName> {
        let (schema, local) = parts(text).ok_or_else(|| InvalidName::Malformed { name: text.into() })?;
        Ok(Self::joined(schema, local))
    }

    /// Joins schema and table. Quotes only the parts that need it, so that equal names have equal text.
    pub(crate) fn joined(schema: Option<&str>, local: &str) -> Self {
        let spelled = |part: &str| if is_name(part) { part.to_owned() } else { format!("`{part}`") };
        Self(schema.into_iter().chain([local]).map(spelled).collect::<Vec<_>>().join("."))
    }

    /// Reinterprets `schema.table` as the name of a single table that contains a dot.
    pub(crate) fn literal(&self) -> Option<Self> {
        self.schema().and_then(|_| Self::table(&format!("`{self}`")).ok())
    }

    /// Validates a column name.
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

    /// Returns the name as a config spells it, with backticks only around parts that need them.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the schema, if the name has one.
    pub fn schema(&self) -> Option<&str> {
        parts(&self.0).and_then(|(schema, _)| schema)
    }

    /// Returns the name without its schema.
    pub fn local(&self) -> &str {
        parts(&self.0).map_or(self.0.as_str(), |(_, local)| local)
    }

    /// Returns the name with each part enclosed in `quote`. A validated name contains no quote character.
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

/// Splits a table name into unquoted schema and table; `None` if the name is invalid.
fn parts(text: &str) -> Option<(Option<&str>, &str)> {
    let (first, rest) = first_part(text)?;
    if rest.is_empty() {
        return Some((None, first));
    }
    let (second, rest) = first_part(rest.strip_prefix('.')?)?;
    rest.is_empty().then_some((Some(first), second))
}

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

/// Maps standard names and statuses to those used in the database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    identifiers: BTreeMap<&'static str, Identifier>,
    statuses: Statuses,
    /// Template text by name; see [`Names::define`].
    fragments: BTreeMap<&'static str, String>,
    /// SQL from the config; see [`Names::add_verbatim`].
    verbatim: Vec<String>,
}

impl Names {
    /// Creates an empty mapping, which keeps all standard names.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the actual name for a standard name, if it is mapped.
    pub fn get(&self, standard: &str) -> Option<&Identifier> {
        self.identifiers.get(standard)
    }

    /// Iterates over the pairs of standard name and actual name.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &Identifier)> {
        self.identifiers.iter().map(|(standard, actual)| (*standard, actual))
    }

    /// Maps a standard name to `actual`.
    pub fn insert(&mut self, standard: &'static str, actual: Identifier) {
        self.identifiers.insert(standard, actual);
    }

    /// Returns the values of the status column.
    pub fn statuses(&self) -> &Statuses {
        &self.statuses
    }

    /// Defines the macro `@name`. If `name` is that of the outbox table, the text replaces the table instead.
    pub(crate) fn define(&mut self, name: &'static str, template: String) {
        self.fragments.insert(name, template);
    }

    /// Adds SQL that is not a template. `@verbatim(0)` inserts the first such text unchanged, and so on.
    pub(crate) fn add_verbatim(&mut self, sql: String) {
        self.verbatim.push(sql);
    }

    pub(crate) fn verbatim(&self, number: usize) -> Option<&str> {
        self.verbatim.get(number).map(String::as_str)
    }

    pub(crate) fn fragment(&self, name: &str) -> Option<&str> {
        self.fragments.get(name).map(String::as_str)
    }
}

/// Panics if the name is not mapped.
impl Index<&str> for Names {
    type Output = Identifier;

    fn index(&self, standard: &str) -> &Identifier {
        &self.identifiers[standard]
    }
}

impl<const N: usize> From<[(&'static str, Identifier); N]> for Names {
    fn from(names: [(&'static str, Identifier); N]) -> Self {
        Self { identifiers: names.into(), ..Self::default() }
    }
}

/// The names of an outbox table and its columns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboxMapping {
    names: Names,
    ids: IdSettings,
}

/// The names of a marker table and its columns, except comparison columns, which consumers name directly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarkerMapping {
    names: Names,
}

/// A column of the marker table that a consumer compares to detect conflicts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComparisonColumn {
    pub name: Identifier,
    /// The type of the column's values.
    pub kind: ValueType,
}

impl ComparisonColumn {
    /// Returns the template flag for this type in `add_comparison_column.sql`.
    pub(crate) const fn type_flag(&self) -> Flag {
        match self.kind {
            ValueType::Integer => Flag::INTEGER,
            ValueType::Decimal => Flag::DECIMAL,
            ValueType::String => Flag::STRING,
            ValueType::Boolean => Flag::BOOLEAN,
            ValueType::Json => Flag::JSON,
            ValueType::Timestamp => Flag::TIMESTAMP,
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

/// The optional columns of an outbox table. Each enables a feature.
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

/// The columns of the index that claims and sweeps read.
pub(crate) const PENDING_INDEX: [&str; 3] = ["status", "available_at", "event_id"];

/// The length of the status column in a new outbox, in characters.
pub(crate) const STATUS_LENGTH: usize = 16;

/// The columns that hold the application's own data, which a migration cannot add.
pub(crate) const OUTBOX_CONTENT: [&str; 3] = ["event_id", "event_type", "payload"];

/// The columns every marker table has.
pub const MARKER_REQUIRED: [&str; 3] = ["consumer_name", "business_key", "event_id"];

/// The columns a marker table may have.
pub const MARKER_OPTIONAL: [&str; 4] =
    ["fingerprint", "applied_at", "aggregate_version", "comparison_version"];

impl OutboxMapping {
    /// The standard name of the table.
    pub const TABLE: &'static str = "outbox_event";

    /// Creates a mapping for `table` with the standard column names.
    pub fn new(table: Identifier) -> Self {
        let names = standard_names(Self::TABLE, table, OUTBOX_REQUIRED.iter().chain(&OUTBOX_OPTIONAL));
        Self { names, ids: IdSettings::default() }
    }

    /// Maps the standard column `column` to `actual`. Fails if `column` is not a standard column.
    pub fn with_column(mut self, column: &str, actual: Identifier) -> Result<Self, InvalidName> {
        rename(&mut self.names, Self::TABLE, column, actual)?;
        Ok(self)
    }

    /// Sets the values of the status column.
    #[must_use]
    pub fn with_statuses(mut self, statuses: Statuses) -> Self {
        self.names.statuses = statuses;
        self
    }

    /// Sets the id prefix and byte order.
    #[must_use]
    pub fn with_ids(mut self, ids: IdSettings) -> Self {
        self.ids = ids;
        self
    }

    /// Returns the id settings.
    pub fn ids(&self) -> &IdSettings {
        &self.ids
    }

    pub fn table(&self) -> &Identifier {
        &self.names[Self::TABLE]
    }

    /// Returns all names, for rendering SQL.
    pub fn names(&self) -> &Names {
        &self.names
    }

    /// Returns the values of the status column.
    pub fn statuses(&self) -> &Statuses {
        &self.names.statuses
    }
}

impl MarkerMapping {
    /// The standard name of the table.
    pub const TABLE: &'static str = "consumed_operation";

    /// Creates a mapping for `table` with the standard column names.
    pub fn new(table: Identifier) -> Self {
        Self { names: standard_names(Self::TABLE, table, MARKER_REQUIRED.iter().chain(&MARKER_OPTIONAL)) }
    }

    /// Maps the standard column `column` to `actual`. Fails if `column` is not a standard column.
    pub fn with_column(mut self, column: &str, actual: Identifier) -> Result<Self, InvalidName> {
        rename(&mut self.names, Self::TABLE, column, actual)?;
        Ok(self)
    }

    pub fn table(&self) -> &Identifier {
        &self.names[Self::TABLE]
    }

    /// Returns all names, for rendering SQL.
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

/// Returns the fixed names of one of consign's own tables. Panics if `table` is invalid.
pub(crate) fn own_names(table: &'static str, columns: &[&'static str]) -> Names {
    let identifier = Identifier::table(table).expect("the constant is a valid table name");
    standard_names(table, identifier, columns.iter())
}

fn standard_names<'a>(
    standard: &'static str,
    table: Identifier,
    columns: impl Iterator<Item = &'a &'static str>,
) -> Names {
    let mut identifiers: BTreeMap<_, _> =
        columns.map(|&column| (column, Identifier(column.into()))).collect();
    identifiers.insert(standard, table);
    Names { identifiers, ..Names::default() }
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

    /// `iamsauravsharma/sqlx_migrator#17`: configurable names must not allow SQL injection.
    #[test]
    fn names_that_could_escape_their_quotes_are_rejected() {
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
    fn renaming_an_unknown_column_lists_the_standard_columns() {
        let actual = Identifier::column("state").unwrap();

        let error = MarkerMapping::default().with_column("state", actual).unwrap_err();

        assert!(error.to_string().contains("business_key"), "{error}");
    }
}
