//! The values and Connect schemas that Debezium makes of columns, with its default `time.precision.mode`.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use jiff::civil::{Date, DateTime, datetime};
use jiff::tz::Offset;

use super::json;
use crate::kafka::KafkaError;

const EPOCH: DateTime = datetime(1970, 1, 1, 0, 0, 0, 0);

/// The type of a column, as far as it affects Debezium's records. It parses from text such as `uuid not null`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ColumnType {
    pub kind: ColumnKind,
    /// This affects only schemas.
    pub nullable: bool,
}

/// A [`ColumnType`] without its nullability. Timestamps have the number of their fractional digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ColumnKind {
    Text,
    Uuid,
    Json,
    Bytes,
    Boolean,
    /// A signed TINYINT of MySQL, which earlier versions of Debezium treat as `SmallInt`.
    TinyInt,
    SmallInt,
    Integer,
    BigInt,
    /// Becomes the days since 1970.
    Date,
    /// Becomes the milliseconds since 1970, or the microseconds if it has more than three digits.
    Timestamp(u8),
    /// Becomes RFC 3339 text in UTC.
    TimestampTz(u8),
}

const NAMES: [(&str, ColumnKind); 10] = [
    ("text", ColumnKind::Text),
    ("uuid", ColumnKind::Uuid),
    ("json", ColumnKind::Json),
    ("bytes", ColumnKind::Bytes),
    ("boolean", ColumnKind::Boolean),
    ("tinyint", ColumnKind::TinyInt),
    ("smallint", ColumnKind::SmallInt),
    ("integer", ColumnKind::Integer),
    ("bigint", ColumnKind::BigInt),
    ("date", ColumnKind::Date),
];

impl ColumnType {
    pub const fn new(kind: ColumnKind, nullable: bool) -> Self {
        Self { kind, nullable }
    }

    /// Converts the database's text of a value to Debezium's.
    pub(super) fn convert(self, text: &str) -> Result<Cow<'_, str>, String> {
        let converted = match self.kind {
            ColumnKind::Date => {
                text.parse::<Date>().ok().map(|date| (date - EPOCH.date()).get_days().to_string())
            }
            ColumnKind::Timestamp(digits) => text.parse::<DateTime>().ok().map(|time| {
                let micros = time.duration_since(EPOCH).as_micros();
                if digits > 3 { micros } else { micros.div_euclid(1000) }.to_string()
            }),
            ColumnKind::TimestampTz(digits) => {
                // MySQL prints no offset.
                let utc = text
                    .parse()
                    .map(|time| Offset::UTC.to_datetime(time))
                    .or_else(|_| text.parse::<DateTime>());
                utc.ok().map(|utc| format!("{utc:.*}Z", usize::from(digits)))
            }
            _ => return Ok(text.into()),
        };
        converted.map(Cow::Owned).ok_or_else(|| format!("is not a valid {}", Self::new(self.kind, true)))
    }

    /// Writes a converted value as JSON.
    pub(super) fn json(self, value: Option<&str>) -> String {
        json::scalar(value, !matches!(self.connect_type().0, "string" | "bytes"))
    }

    /// Returns the members of the value's schema, without the braces around them.
    pub(super) fn schema(self) -> String {
        let (name, logical) = self.connect_type();
        let logical = logical.map(|logical| format!(r#","name":"io.debezium.{logical}","version":1"#));
        format!(r#""type":"{name}","optional":{}{}"#, self.nullable, logical.unwrap_or_default())
    }

    /// Returns the text of some value, as a database prints it.
    pub(super) fn sample(self) -> &'static str {
        match self.kind {
            ColumnKind::Text | ColumnKind::Uuid | ColumnKind::Bytes => "a",
            ColumnKind::Json => "{}",
            ColumnKind::Boolean => "true",
            ColumnKind::TinyInt | ColumnKind::SmallInt | ColumnKind::Integer | ColumnKind::BigInt => "7",
            ColumnKind::Date => "2026-03-01",
            ColumnKind::Timestamp(_) => "2026-03-01 08:00:01",
            ColumnKind::TimestampTz(_) => "2026-03-01 08:00:01+00",
        }
    }

    /// Returns the Kafka Connect type, and the name of Debezium's logical type (after `io.debezium.`) if
    /// there is one.
    fn connect_type(self) -> (&'static str, Option<&'static str>) {
        match self.kind {
            ColumnKind::Text => ("string", None),
            ColumnKind::Uuid => ("string", Some("data.Uuid")),
            ColumnKind::Json => ("string", Some("data.Json")),
            ColumnKind::Bytes => ("bytes", None),
            ColumnKind::Boolean => ("boolean", None),
            ColumnKind::TinyInt => ("int8", None),
            ColumnKind::SmallInt => ("int16", None),
            ColumnKind::Integer => ("int32", None),
            ColumnKind::BigInt => ("int64", None),
            ColumnKind::Date => ("int32", Some("time.Date")),
            ColumnKind::Timestamp(0..=3) => ("int64", Some("time.Timestamp")),
            ColumnKind::Timestamp(_) => ("int64", Some("time.MicroTimestamp")),
            ColumnKind::TimestampTz(_) => ("string", Some("time.ZonedTimestamp")),
        }
    }
}

impl FromStr for ColumnType {
    type Err = KafkaError;

    fn from_str(text: &str) -> Result<Self, KafkaError> {
        // There are few types, so compare the text with the name of each one.
        let times =
            (0..=6).flat_map(|digits| [ColumnKind::Timestamp(digits), ColumnKind::TimestampTz(digits)]);
        let kinds = NAMES.into_iter().map(|(_, kind)| kind).chain(times);
        let mut all = kinds.flat_map(|kind| [true, false].map(|nullable| Self::new(kind, nullable)));
        all.find(|known| known.to_string().eq_ignore_ascii_case(text)).ok_or_else(|| {
            let names = NAMES.map(|(name, _)| name).join(", ");
            KafkaError::new(format!(
                "unknown column type {text:?}: use {names}, timestamp(N) or timestamptz(N), optionally followed by \
                 \" not null\""
            ))
        })
    }
}

impl fmt::Display for ColumnType {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            ColumnKind::Timestamp(digits) => write!(formatter, "timestamp({digits})")?,
            ColumnKind::TimestampTz(digits) => write!(formatter, "timestamptz({digits})")?,
            kind => formatter
                .write_str(NAMES.iter().find(|(_, known)| *known == kind).map_or("", |(name, _)| name))?,
        }
        formatter.write_str(if self.nullable { "" } else { " not null" })
    }
}
