//! The description of a source table: which columns make an event, which rows are pending, and what marks a row
//! as sent.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::event::{AMQP_PROPERTY_PREFIX, ROCKETMQ_PROPERTY_PREFIX};

use super::expression::SqlExpression;
use crate::table::ids::IdSettings;
use crate::table::mapping::Identifier;

/// Maximum number of columns that make up an event id.
pub(super) const ID_COLUMNS_MAX: usize = 8;
/// PostgreSQL's functions take at most 100 arguments, and an object needs two for each column.
const PAYLOAD_COLUMNS_MAX: usize = 48;
/// Maximum number of values per column in `pending` and `ignored`.
const VALUES_MAX: usize = 32;
const TEXT_BYTES_MAX: usize = 255;
const INTERVAL_DAYS_MAX: u64 = 3650;
const MIN_AGE_MAX: Duration = Duration::from_hours(24);

/// An application's own outbox table, which consign publishes without changing its definition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceTable {
    pub table: Identifier,
    /// The event id: a UUID, text or an integer. It must be part of a primary or unique key.
    pub event_id: Identifier,
    /// The further columns of a composite id. Their values follow that of `event_id`, separated by colons.
    pub more_id_columns: Vec<Identifier>,
    /// Read only if `has_aggregate_type` is set.
    pub aggregate_type: Identifier,
    pub has_aggregate_type: bool,
    /// The key for ordering and partitioning. Read only if `has_aggregate_id` is set.
    pub aggregate_id: Identifier,
    pub has_aggregate_id: bool,
    /// Read only if `type_source` is [`TypeSource::Column`].
    pub event_type: Identifier,
    pub type_source: TypeSource,
    /// Read only if `payload_columns` is empty.
    pub payload: Identifier,
    /// For a table without a payload column: the columns that form a JSON object.
    pub payload_columns: Vec<Identifier>,
    /// Without this column, an event's age counts from when the relay reads it.
    pub created_at: Option<Identifier>,
    /// A column with a JSON object of headers.
    pub headers: Option<Identifier>,
    /// Header names, each with the column that is read as its text. NULL gives no header.
    pub header_columns: Vec<(String, Identifier)>,
    /// The topic or routing key. If it is NULL or empty, the route's key applies.
    pub route_key: Option<Identifier>,
    pub business_key: Option<Identifier>,
    pub aggregate_version: Option<Identifier>,
    /// The column by which rows are read, such as a serial number or the creation time. Ordered mode needs it.
    pub sequence: Option<Identifier>,
    /// The earliest time at which a row is published. NULL means now.
    pub available_at: Option<Identifier>,
    /// How long after `created_at` a row is left to an application that publishes it itself. At most a day. A row whose
    /// creation time is NULL, or over ten minutes in the future, does not wait.
    pub min_age: Duration,
    /// A counter to which the relay adds each failed attempt.
    pub attempts: Option<Identifier>,
    /// A column to which the relay writes the last error.
    pub last_error: Option<Identifier>,
    /// A row is pending if each of these columns has one of its values. Without any, every row is pending.
    pub pending: Vec<(Identifier, Vec<ColumnValue>)>,
    pub sent: WhenSent,
    /// The values that the relay writes when an event becomes a dead letter.
    pub failed: Vec<(Identifier, ColumnValue)>,
    /// Rows that are deliberately not published, such as cancelled ones. They are not reported as stuck.
    pub ignored: Vec<(Identifier, Vec<ColumnValue>)>,
    /// The columns whose values `doctor` does not report. If `pending` has such a column and the relay does not write
    /// it, the rows that it holds back are not reported as stuck.
    pub accepted: Vec<Identifier>,
    /// The prefix of event ids, and the byte order of binary UUIDs.
    pub ids: IdSettings,
    /// Header names, each with the expression that gives its text. NULL gives no header.
    pub header_expressions: Vec<(String, SqlExpression)>,
    /// The expressions that stand in place of columns, by standard name.
    expressions: BTreeMap<&'static str, SqlExpression>,
}

/// Where an event's type comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TypeSource {
    /// The column [`SourceTable::event_type`].
    Column,
    /// All events have this type.
    Constant(String),
    /// A string in the JSON payload, named by its keys joined with dots.
    PayloadField(String),
}

/// What the relay does with a row after the broker has confirmed its event.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WhenSent {
    Delete,
    /// Keep the row, and write these values to it.
    Set(Vec<(Identifier, ColumnValue)>),
}

/// A value that the relay looks for in a column, or writes to it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ColumnValue {
    Null,
    Boolean(bool),
    Integer(i64),
    Text(String),
    /// The database's current time, as a timestamp.
    Now,
    /// The database's current time, in seconds since the Unix epoch.
    NowUnixSeconds,
    /// The database's current time, in milliseconds since the Unix epoch.
    NowUnixMillis,
    /// One of the three forms of the current time, plus an interval of whole seconds, up to 3,650 days.
    Later(Box<Self>, Duration),
}

impl ColumnValue {
    /// Returns whether the value depends on the current time, so that it can be written but not looked for.
    pub const fn is_time(&self) -> bool {
        self.is_now() || matches!(self, Self::Later(..))
    }

    pub(crate) const fn is_now(&self) -> bool {
        matches!(self, Self::Now | Self::NowUnixSeconds | Self::NowUnixMillis)
    }

    /// Returns the value as a database prints it, with 0 and 1 for a boolean; `None` for NULL and times.
    pub(crate) fn text(&self) -> Option<String> {
        match self {
            Self::Boolean(truth) => Some(u8::from(*truth).to_string()),
            Self::Integer(number) => Some(number.to_string()),
            Self::Text(text) => Some(text.clone()),
            Self::Null | Self::Now | Self::NowUnixSeconds | Self::NowUnixMillis | Self::Later(..) => None,
        }
    }

    fn is_same(&self, other: &Self) -> bool {
        self == other || self.text().is_some() && self.text() == other.text()
    }
}

/// Why the settings of a source table cannot work together.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key} {problem}")]
#[non_exhaustive]
pub struct InvalidSource {
    /// The setting, as a key of `[outbox.source]`.
    pub key: &'static str,
    pub problem: String,
}

impl SourceTable {
    /// Describes an append-only table with Debezium's column names. Every row is pending, and is deleted once it
    /// is sent.
    pub fn new(table: Identifier) -> Self {
        let column = |name| Identifier::column(name).expect("the constant is a valid column name");
        Self {
            table,
            event_id: column("id"),
            more_id_columns: Vec::new(),
            aggregate_type: column("aggregatetype"),
            has_aggregate_type: true,
            aggregate_id: column("aggregateid"),
            has_aggregate_id: true,
            event_type: column("type"),
            type_source: TypeSource::Column,
            payload: column("payload"),
            payload_columns: Vec::new(),
            created_at: None,
            headers: None,
            header_columns: Vec::new(),
            route_key: None,
            business_key: None,
            aggregate_version: None,
            sequence: None,
            available_at: None,
            min_age: Duration::ZERO,
            attempts: None,
            last_error: None,
            pending: Vec::new(),
            sent: WhenSent::Delete,
            failed: Vec::new(),
            ignored: Vec::new(),
            accepted: Vec::new(),
            ids: IdSettings::default(),
            header_expressions: Vec::new(),
            expressions: BTreeMap::new(),
        }
    }

    /// Describes a table with the columns `id` and `payload`. The table's name is the type of all events.
    pub fn minimal(table: Identifier, pending: Vec<(Identifier, Vec<ColumnValue>)>, sent: WhenSent) -> Self {
        Self {
            has_aggregate_type: false,
            has_aggregate_id: false,
            type_source: TypeSource::Constant(table.local().into()),
            pending,
            sent,
            ..Self::new(table)
        }
    }

    /// The standard names that [`Self::set_column`] accepts.
    pub const COLUMNS: [&'static str; 14] = [
        "event_id",
        "aggregate_type",
        "aggregate_id",
        "event_type",
        "payload",
        "created_at",
        "headers",
        "route_key",
        "business_key",
        "aggregate_version",
        "sequence",
        "available_at",
        "attempts",
        "last_error",
    ];

    /// Gives `column` the meaning of a standard column. Returns false if `standard` is not in [`Self::COLUMNS`].
    #[must_use]
    pub fn set_column(&mut self, standard: &str, column: Identifier) -> bool {
        match standard {
            "event_id" => self.event_id = column,
            "aggregate_type" => {
                self.aggregate_type = column;
                self.has_aggregate_type = true;
            }
            "aggregate_id" => {
                self.aggregate_id = column;
                self.has_aggregate_id = true;
            }
            "event_type" => {
                self.event_type = column;
                self.type_source = TypeSource::Column;
            }
            "payload" => self.payload = column,
            "created_at" => self.created_at = Some(column),
            "headers" => self.headers = Some(column),
            "route_key" => self.route_key = Some(column),
            "business_key" => self.business_key = Some(column),
            "aggregate_version" => self.aggregate_version = Some(column),
            "sequence" => self.sequence = Some(column),
            "available_at" => self.available_at = Some(column),
            "attempts" => self.attempts = Some(column),
            "last_error" => self.last_error = Some(column),
            _ => return false,
        }

        self.expressions.remove(standard);
        true
    }

    /// Computes a part of the message with `expression` instead of reading a column. Returns false unless `standard`
    /// is `payload`, `event_type`, `aggregate_id`, `aggregate_type`, `aggregate_version`, `route_key`, `business_key`
    /// or `headers`.
    #[must_use]
    pub fn set_expression(&mut self, standard: &str, expression: SqlExpression) -> bool {
        let stored = ["event_id", "created_at", "sequence", "available_at", "attempts", "last_error"];
        let Some(standard) = Self::COLUMNS.into_iter().find(|it| *it == standard && !stored.contains(it))
        else {
            return false;
        };
        match standard {
            "event_type" => self.type_source = TypeSource::Column,
            // A row whose key cannot be computed would have no place in any order.
            "aggregate_id" => self.has_aggregate_id = false,
            _ => {}
        }
        self.expressions.insert(standard, expression);
        true
    }

    /// Returns the expression that stands in place of a standard column.
    pub fn expression(&self, standard: &str) -> Option<&SqlExpression> {
        self.expressions.get(standard)
    }

    pub(crate) fn has_expressions(&self) -> bool {
        !self.expressions.is_empty() || !self.header_expressions.is_empty()
    }

    /// Returns each expression with its key in `[outbox.source]`.
    pub(super) fn all_expressions(&self) -> impl Iterator<Item = (String, &SqlExpression)> {
        let columns = self.expressions.iter().map(|(standard, it)| (format!("columns.{standard}"), it));
        columns.chain(self.header_expressions.iter().map(|(header, it)| (header_setting(header), it)))
    }

    /// Returns the column that has the meaning of a standard column, or the first column of a composite id.
    pub fn column(&self, standard: &str) -> Option<&Identifier> {
        match standard {
            _ if self.expressions.contains_key(standard) => None,
            "event_id" => Some(&self.event_id),
            "aggregate_type" => self.has_aggregate_type.then_some(&self.aggregate_type),
            "aggregate_id" => self.has_aggregate_id.then_some(&self.aggregate_id),
            "event_type" => (self.type_source == TypeSource::Column).then_some(&self.event_type),
            "payload" => self.payload_columns.is_empty().then_some(&self.payload),
            "created_at" => self.created_at.as_ref(),
            "headers" => self.headers.as_ref(),
            "route_key" => self.route_key.as_ref(),
            "business_key" => self.business_key.as_ref(),
            "aggregate_version" => self.aggregate_version.as_ref(),
            "sequence" => self.sequence.as_ref(),
            "available_at" => self.available_at.as_ref(),
            "attempts" => self.attempts.as_ref(),
            "last_error" => self.last_error.as_ref(),
            _ => None,
        }
    }

    /// Returns whether sent rows stay in the table.
    pub const fn keeps_rows(&self) -> bool {
        matches!(self.sent, WhenSent::Set(_))
    }

    /// Returns whether the table has no sent marker, so that every row is an unsent event.
    pub const fn is_append_only(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns whether the table uses only the settings that [`Self::new`] describes, with any names, a creation
    /// time and headers.
    pub fn has_debezium_layout(&self) -> bool {
        // The first seven standard columns are Debezium's five, the creation time and the headers.
        let (required, others) = Self::COLUMNS.split_at(5);
        self.is_append_only()
            && self.more_id_columns.is_empty()
            && self.min_age.is_zero()
            && !self.has_expressions()
            && required.iter().all(|standard| self.column(standard).is_some())
            && others[2..].iter().all(|standard| self.column(standard).is_none())
    }

    /// Returns whether the table says which events belong together, and in which order.
    pub const fn has_order(&self) -> bool {
        self.sequence.is_some() && self.has_aggregate_id
    }

    /// Returns whether a pending row can be due later.
    pub(crate) const fn has_due_times(&self) -> bool {
        self.available_at.is_some() || !self.min_age.is_zero()
    }

    /// Returns whether every row that is not pending is sent, as with a single timestamp.
    pub(crate) fn has_only_two_states(&self) -> bool {
        let is_set =
            |column| self.sent_values().iter().any(|(name, value)| name == column && value.is_time());
        match &self.pending[..] {
            [] => true,
            [(column, _)] => is_set(column),
            _ => false,
        }
    }

    pub(crate) fn id_columns(&self) -> impl Iterator<Item = &Identifier> {
        std::iter::once(&self.event_id).chain(&self.more_id_columns)
    }

    pub(crate) fn sent_values(&self) -> &[(Identifier, ColumnValue)] {
        match &self.sent {
            WhenSent::Delete => &[],
            WhenSent::Set(values) => values,
        }
    }

    /// Returns the column with the time of sending, if it decides whether a row is pending.
    pub(crate) fn sent_time(&self) -> Option<&Identifier> {
        let times = self.sent_values().iter().filter(|(_, value)| value.is_now());
        times.map(|(name, _)| name).find(|name| self.pending_values(name).is_some())
    }

    /// Returns the values that make a row pending in `column`; `None` if that does not depend on the column.
    pub(crate) fn pending_values(&self, column: &Identifier) -> Option<&[ColumnValue]> {
        self.pending.iter().find(|(name, _)| name == column).map(|(_, values)| &values[..])
    }

    /// Checks the settings that do not depend on the database.
    pub fn validate(&self) -> Result<(), InvalidSource> {
        require(self.id_columns().count() <= ID_COLUMNS_MAX, "columns.event_id", || {
            format!("has too many columns: list at most {ID_COLUMNS_MAX}")
        })?;
        require(self.payload_columns.len() <= PAYLOAD_COLUMNS_MAX, "columns.payload", || {
            format!("has too many columns: list at most {PAYLOAD_COLUMNS_MAX}")
        })?;
        require(self.min_age <= MIN_AGE_MAX, "min_age_seconds", || {
            format!("is too long: use at most {}", MIN_AGE_MAX.as_secs())
        })?;
        require(self.min_age.is_zero() || self.created_at.is_some(), "min_age_seconds", || {
            "needs the time at which a row was created: set columns.created_at".into()
        })?;

        match &self.type_source {
            TypeSource::Column => {}
            TypeSource::Constant(name) => check_text("event_type", name)?,
            TypeSource::PayloadField(path) => {
                let is_key = |key: &str| Identifier::column(key).is_ok();
                require(path.split('.').all(is_key), "event_type_field", || {
                    "is not a path: join keys of letters, digits and _ with dots, as in \"meta.type\"".into()
                })?;
            }
        }

        for (key, conditions) in [("pending", &self.pending), ("ignored", &self.ignored)] {
            for (column, values) in conditions {
                let is_valid =
                    (1..=VALUES_MAX).contains(&values.len()) && !values.iter().any(ColumnValue::is_time);
                require(is_valid, key, || {
                    format!(
                        "needs 1 to {VALUES_MAX} values for {column}, and cannot look for the current time"
                    )
                })?;
                values.iter().try_for_each(|value| check_value(key, value))?;
            }
        }

        if self.keeps_rows() {
            self.check_marker("sent", self.sent_values())?;
            if !self.failed.is_empty() {
                self.check_marker("failed", &self.failed)?;
            }
            return Ok(());
        }

        let updates = [
            ("failed", !self.failed.is_empty()),
            ("columns.attempts", self.attempts.is_some()),
            ("columns.last_error", self.last_error.is_some()),
        ];
        updates.into_iter().try_for_each(|(key, is_set)| {
            require(!is_set, key, || {
                "has no effect with sent = \"delete\", because a row that fails leaves the table: remove it"
                    .into()
            })
        })
    }

    /// Checks that writing `values` ends a row's pending state, and does not change its event.
    fn check_marker(
        &self,
        key: &'static str,
        values: &[(Identifier, ColumnValue)],
    ) -> Result<(), InvalidSource> {
        let ends_pending = |(column, value): &(Identifier, ColumnValue)| {
            self.pending_values(column).is_some_and(|pending| !pending.iter().any(|it| it.is_same(value)))
        };
        require(values.iter().any(ends_pending), key, || {
            "would leave a row pending, so it would be published again: give a column of `pending` another value"
                .into()
        })?;

        let is_like_sent = |(column, value): &(Identifier, ColumnValue)| {
            self.pending_values(column).is_none()
                || self.sent_values().iter().any(|sent| sent.0 == *column && sent.1.is_same(value))
        };
        require(key == "sent" || !values.iter().all(is_like_sent), key, || {
            "would make a failed row look sent: give it other values than `sent`".into()
        })?;

        for (column, value) in values {
            check_value(key, value)?;
            let mut content = Self::COLUMNS.into_iter().filter_map(|standard| self.column(standard));
            require(!content.any(|it| it == column) && !self.more_id_columns.contains(column), key, || {
                format!("writes {column}, which `columns` also uses: remove it from one of the two")
            })?;
        }
        Ok(())
    }
}

/// Returns the key of `[outbox.source]` that sets a header.
pub(super) fn header_setting(header: &str) -> String {
    match header.strip_prefix(AMQP_PROPERTY_PREFIX).or(header.strip_prefix(ROCKETMQ_PROPERTY_PREFIX)) {
        Some(property) => format!("property_columns.{property}"),
        None => format!("header_columns.{header}"),
    }
}

fn require(holds: bool, key: &'static str, problem: impl FnOnce() -> String) -> Result<(), InvalidSource> {
    if holds { Ok(()) } else { Err(InvalidSource { key, problem: problem() }) }
}

fn check_value(key: &'static str, value: &ColumnValue) -> Result<(), InvalidSource> {
    match value {
        ColumnValue::Text(text) => check_text(key, text),
        ColumnValue::Later(now, interval) => {
            require(now.is_now() && interval.as_secs() <= INTERVAL_DAYS_MAX * 86_400, key, || {
                format!("has an invalid interval: add at most {INTERVAL_DAYS_MAX} days to the current time")
            })
        }
        _ => Ok(()),
    }
}

/// Such text becomes a literal in SQL, because a database uses a partial index only for a literal.
fn check_text(key: &'static str, text: &str) -> Result<(), InvalidSource> {
    let is_plain =
        !text.contains(|next: char| next.is_control() || "'\\{".contains(next)) && !text.contains("--");
    require(is_plain && text.len() <= TEXT_BYTES_MAX, key, || {
        format!(
            "has the value {text:?}: use at most {TEXT_BYTES_MAX} bytes, without control characters, ', \\, {{ or --"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> Identifier {
        Identifier::column(text).unwrap()
    }

    fn table(pending: ColumnValue, sent: (&str, ColumnValue)) -> SourceTable {
        let sent = WhenSent::Set(vec![(name(sent.0), sent.1)]);
        SourceTable::minimal(name("outbox"), vec![(name("status"), vec![pending])], sent)
    }

    #[test]
    fn a_marker_that_leaves_the_row_pending_is_rejected() {
        for sent in [("status", ColumnValue::Integer(0)), ("sent_at", ColumnValue::Now)] {
            let error = table(ColumnValue::Boolean(false), sent).validate().unwrap_err();

            assert!(error.to_string().starts_with("sent would leave a row pending"), "{error}");
        }
        assert_eq!(table(ColumnValue::Null, ("status", ColumnValue::Now)).validate(), Ok(()));
    }

    #[test]
    fn a_failed_row_must_not_look_sent() {
        let mut table = table(ColumnValue::Integer(0), ("status", ColumnValue::Integer(1)));
        table.failed = vec![(name("status"), ColumnValue::Integer(1)), (name("failed_at"), ColumnValue::Now)];

        assert_eq!(table.validate().unwrap_err().key, "failed");
    }

    #[test]
    fn text_that_could_end_its_literal_is_rejected() {
        for text in ["a'b", "a\\", "a\nb", "a -- ? b", "{value}"] {
            let table = table(ColumnValue::Text(text.into()), ("status", ColumnValue::Integer(1)));

            assert_eq!(table.validate().unwrap_err().key, "pending", "{text}");
        }
    }
}
