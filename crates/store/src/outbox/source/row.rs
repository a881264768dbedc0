//! Converts a row of a source table to an event.
//!
//! Invalid content does not fail the query: the row is returned with the reason, so that the leader can skip only
//! that row. Each row also gets a checksum of its content, by which a later write detects that the application has
//! edited it.
//!
//! A query may only *measure* a large payload: it returns the size, and `page.rs` fetches the payload afterwards.

use std::fmt;
use std::time::Duration;

use consign_core::due::set_due_time;
use consign_core::event::{Event, REPEAT};
use consign_core::json::Json;
use consign_core::source;
use consign_core::source::RowKey;
use sha2::{Digest, Sha256};

use super::expression::{SqlExpression, hash_expressions};
use super::layout::Layout;
use super::table::{SourceTable, TypeSource, header_setting};
use crate::driver::session::Row;
use crate::flag::Flag;
use crate::outbox::row::StoredRow;
use crate::table::mapping::Identifier;
use crate::table::numbers::count;

/// The length at which `@source_text` cuts a value.
const TEXT_CUT: usize = 65_536;

/// The part of an event that a column is read into.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Field {
    AggregateType,
    AggregateId,
    EventType,
    Header(String),
    Headers,
    RouteKey,
    BusinessKey,
    AggregateVersion,
}

/// A decoded row of a source table.
pub(super) struct DecodedRow {
    pub(super) key: RowKey,
    /// The event, or why the row cannot be read.
    pub(super) event: Result<Event, String>,
    /// The time since the row was created; zero if the table does not record that.
    pub(super) age: Duration,
    /// The time since the row became due, in microseconds. It is negative for a row that is scheduled for later.
    pub(super) overdue_micros: i64,
    /// The value of the column `sequence`, as text.
    pub(super) sequence: Option<String>,
    /// The size of the payload as the query returned it.
    pub(super) read_bytes: usize,
    /// Whether the payload was only measured, and is still to be read.
    pub(super) is_partial: bool,
}

impl DecodedRow {
    pub(super) fn into_row(self) -> source::Row {
        // The time from the row's creation until it became due.
        let delay = self.age.saturating_sub(Duration::from_micros(count(self.overdue_micros)));
        source::Row { key: self.key, event: self.event, age: self.age, delay }
    }
}

/// Where the text of a field comes from. It displays as the name that an error gives it.
#[derive(Clone, Debug)]
pub(super) enum FieldOrigin {
    Column(Identifier),
    Expression { setting: String, sql: SqlExpression },
}

impl FieldOrigin {
    /// Returns what the config maps to a `standard` column name, such as `event_type`.
    pub(super) fn of(table: &SourceTable, standard: &str) -> Option<Self> {
        match table.expression(standard) {
            Some(sql) => Some(Self::Expression { setting: format!("columns.{standard}"), sql: sql.clone() }),
            None => table.column(standard).cloned().map(Self::Column),
        }
    }

    pub(super) const fn column(&self) -> Option<&Identifier> {
        if let Self::Column(name) = self { Some(name) } else { None }
    }
}

impl fmt::Display for FieldOrigin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Column(name) => name.fmt(formatter),
            Self::Expression { setting, .. } => write!(formatter, "the value of {setting}"),
        }
    }
}

/// Returns the fields that are read as text. Stored checksums depend on their order.
pub(super) fn text_fields(table: &SourceTable) -> Vec<(Field, FieldOrigin)> {
    let mapped = |(field, standard)| Some((field, FieldOrigin::of(table, standard)?));
    let before = [
        (Field::AggregateType, "aggregate_type"),
        (Field::AggregateId, "aggregate_id"),
        (Field::EventType, "event_type"),
    ];
    let stored =
        table.header_columns.iter().map(|(name, column)| (name, FieldOrigin::Column(column.clone())));
    let computed = (table.header_expressions.iter()).map(|(name, sql)| {
        (name, FieldOrigin::Expression { setting: header_setting(name), sql: sql.clone() })
    });
    let headers = stored.chain(computed).map(|(name, origin)| (Field::Header(name.clone()), origin));
    let after = [
        (Field::Headers, "headers"),
        (Field::RouteKey, "route_key"),
        (Field::BusinessKey, "business_key"),
        (Field::AggregateVersion, "aggregate_version"),
    ];
    before.into_iter().filter_map(mapped).chain(headers).chain(after.into_iter().filter_map(mapped)).collect()
}

impl Layout {
    /// Decodes a row of `source_read.sql` or `source_read_listed.sql`.
    pub(super) fn decode_row(&self, row: &Row) -> Result<DecodedRow, sqlx::Error> {
        let optional =
            |column, is_read: bool| if is_read { row.get::<Option<i64>>(column) } else { Ok(None) };
        let bytes_max = self.options.payload_bytes_max;
        let event_id = self.key.read_id(row)?;
        let id = event_id.as_str().into();

        let payload = row.get::<Option<Vec<u8>>>("payload")?;
        // Set only if the query has returned the size in place of the payload.
        let measured_bytes = row.get::<Option<i64>>("payload_bytes")?.map(count);
        let read_bytes = payload.as_ref().map_or(0, Vec::len);
        let size = measured_bytes.unwrap_or(read_bytes as u64);

        let texts: Vec<Option<Vec<u8>>> =
            (0..self.text_fields.len()).map(|place| row.get(place)).collect::<Result<_, _>>()?;
        // A server computes the checksum in the query. SQLite has no hash function, and returns NULL.
        let checksum = match row.get("checksum")? {
            Some(checksum) => checksum,
            None => self.checksum_of(row, &texts, payload.as_deref(), size)?,
        };

        let aggregate = if self.options.is_ordered { row.get::<Option<Vec<u8>>>("order_key")? } else { None };
        let has_created_at = self.table.created_at.is_some();
        let stored = if size > bytes_max {
            StoredRow::too_long(event_id, size, bytes_max)
        } else {
            let payload = payload.map(Into::into);
            let created_at_micros = optional("created_at_micros", has_created_at)?;
            StoredRow { event_id, payload, created_at_micros, ..StoredRow::default() }
        };
        let mut event = self.event(stored, texts, measured_bytes.is_some());
        let unread_bytes = measured_bytes.map_or(0, |bytes| usize::try_from(bytes).unwrap_or(usize::MAX / 2));

        let age_micros = optional("age_micros", has_created_at)?.unwrap_or(0).max(0);
        let overdue_micros = optional("overdue_micros", self.table.has_due_times())?;
        // As a header, the due time also reaches the row's copies in the retry table.
        if let (Ok(event), Some(overdue @ 0..)) = (&mut event, overdue_micros) {
            set_due_time(event, Duration::from_micros(count(age_micros - overdue)));
        }

        let key = RowKey {
            id,
            checksum,
            // How often the leader has skipped the row.
            tries: row.get::<Option<i64>>("tries")?.unwrap_or(0),
            bytes: event.as_ref().map_or(0, |event| event.weight() + unread_bytes),
            aggregate: aggregate.map(Into::into),
            has_dead_copy: optional("copy_failed", self.has_flag(Flag::COPIES))?.is_some(),
        };
        Ok(DecodedRow {
            key,
            age: Duration::from_micros(count(age_micros)),
            overdue_micros: overdue_micros.map_or(age_micros, |overdue| overdue.min(age_micros)),
            sequence: if self.has_flag(Flag::SEQUENCE) { row.get("sequence_text")? } else { None },
            read_bytes,
            is_partial: measured_bytes.is_some() && event.is_ok(),
            event,
        })
    }

    /// Computes the checksum of the stored values. The inputs of expressions follow the fields in `row`.
    fn checksum_of(
        &self,
        row: &Row,
        texts: &[Option<Vec<u8>>],
        payload: Option<&[u8]>,
        payload_bytes: u64,
    ) -> Result<i64, sqlx::Error> {
        let inputs: Vec<Option<Vec<u8>>> = (0..self.expression_inputs.len())
            .map(|place| row.get(texts.len() + place))
            .collect::<Result<_, _>>()?;
        let stored = self
            .text_fields
            .iter()
            .zip(texts)
            .filter_map(|((_, origin), text)| origin.column().map(|_| text));
        let values = stored.chain(&inputs).map(Option::as_deref);
        let content = match self.table.expression("payload") {
            Some(_) => checksum(values, 0),
            None => checksum(values.chain([payload]), payload_bytes),
        };
        Ok(content ^ hash_expressions(&self.table).unwrap_or(0))
    }

    /// Builds the event from `stored`, which has the id and the payload, and from `texts`, the values of the
    /// layout's `text_fields`. With `is_partial`, the payload is still to be read. The error says why the row is
    /// unreadable.
    fn event(
        &self,
        mut stored: StoredRow,
        texts: Vec<Option<Vec<u8>>>,
        is_partial: bool,
    ) -> Result<Event, String> {
        // Fail if the payload is too large.
        stored.unread.take().map_or(Ok(()), Err)?;
        if self.key.ids.key(&stored.event_id).is_none() {
            return Err(format!("the id is not {}: correct it", self.key.ids.kind().describe_type()));
        }

        let mut headers = Vec::new();
        for ((field, column), text) in self.text_fields.iter().zip(texts) {
            let Some(text) = text else { continue };
            if text.len() >= TEXT_CUT {
                return Err(format!("{column} has {TEXT_CUT} bytes or more: shorten it"));
            }
            let utf8 =
                |text| String::from_utf8(text).map_err(|_| format!("{column} is not UTF-8: correct it"));
            match field {
                Field::AggregateType => stored.aggregate_type = Some(text),
                Field::AggregateId => stored.aggregate_id = Some(text),
                Field::EventType => stored.event_type = Some(text),
                // This header marks a possible duplicate. Consumers rely on it, so a producer must not set it.
                Field::Header(name) if name == REPEAT => {}
                Field::Header(name) => headers.push((name.clone(), utf8(text)?)),
                Field::Headers => stored.headers = Some(text),
                Field::RouteKey => stored.route_key = Some(text).filter(|key| !key.is_empty()),
                Field::BusinessKey => stored.business_key = Some(text),
                Field::AggregateVersion => {
                    let version =
                        utf8(text)?.parse().map_err(|_| format!("{column} is not an integer: correct it"));
                    stored.aggregate_version = Some(version?);
                }
            }
        }

        // MySQL and SQLite give NULL for many errors, and so does a subquery that finds nothing.
        for (standard, is_null) in
            [("payload", stored.payload.is_none()), ("event_type", stored.event_type.is_none())]
        {
            if is_null && self.table.expression(standard).is_some() {
                return Err(format!(
                    "the SQL expression of columns.{standard} gives NULL: correct the row, or the expression"
                ));
            }
        }

        match &self.table.type_source {
            TypeSource::Constant(name) => stored.event_type = Some(name.clone().into()),
            TypeSource::PayloadField(path) if !is_partial => {
                stored.event_type =
                    Some(string_field(stored.payload.as_deref().unwrap_or_default(), path)?.into());
            }
            TypeSource::Column | TypeSource::PayloadField(_) => {}
        }

        let mut event = stored.event()?;
        // A header with its own column or expression overrides the same name in the column `headers`.
        event.headers.retain(|(name, _)| headers.iter().all(|(own, _)| own != name));
        event.headers.extend(headers);
        Ok(event)
    }
}

fn string_field(payload: &[u8], path: &str) -> Result<String, String> {
    let json = Json::parse(payload).map_err(|error| {
        format!("the event type is the field {path}, but the payload is not JSON: {error}")
    })?;
    match json.pointer(&format!("/{}", path.replace('.', "/"))) {
        Some(Json::Text(text)) => Ok(text.clone()),
        _ => Err(format!("the payload has no string {path} for the event type: correct it")),
    }
}

/// Stands in for `@source_checksum` in a database without a hash function. Tables store the result.
pub(super) fn checksum<'v>(values: impl Iterator<Item = Option<&'v [u8]>>, payload_bytes: u64) -> i64 {
    let mut digest = Sha256::new_with_prefix(payload_bytes.to_be_bytes());
    for value in values {
        digest.update(value.map_or(u64::MAX, |bytes| bytes.len() as u64).to_be_bytes());
        digest.update(value.unwrap_or_default());
    }
    i64::from_be_bytes(*digest.finalize().first_chunk().expect("a digest has 32 bytes"))
}
