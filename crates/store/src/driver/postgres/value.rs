//! Makes sure that the values in a marker's *comparison columns* read back from PostgreSQL as they were written.
//!
//! A consumer stores chosen fields of each message in those columns, and compares them when the same business key
//! arrives again. An altered value would make a duplicate look like a conflict. The inbox calls these functions
//! through the dialect.

use consign_core::value::{Timestamp, Value, ValueType};
use uuid::Uuid;

use crate::table::introspection::{Column, ColumnKind};

/// Rejects a value that `column` would alter. The server itself rejects values that are out of range.
pub(super) fn check_value(value: &Value, column: &Column) -> Result<(), String> {
    let Column { name, declared, .. } = column;
    let text = value.text();
    if text.contains('\0') && column.kind != ColumnKind::Bytes {
        return Err(format!(
            "the value for column {name} contains NUL (\\u0000), which PostgreSQL cannot store"
        ));
    }
    // The server would drop excess spaces without an error.
    if let (Some(length), Some(limit)) = (column.excess(&text), column.length) {
        return Err(format!(
            "column {name} has length {limit}, but the value has length {length}: widen the column"
        ));
    }

    let is_exact = match (value, column.kind) {
        (Value::Null, _) | (_, ColumnKind::Bytes) => true,
        // char(n) does not distinguish trailing spaces from its padding.
        (_, ColumnKind::Text) if declared.starts_with("character(") || declared == "bpchar" => {
            !text.ends_with(' ')
        }
        // The type `name` silently truncates to 63 bytes.
        (_, ColumnKind::Text) => declared != "name" || text.len() < 64,
        // A timestamp is truncated to whole seconds or milliseconds before it is stored, and compared likewise.
        (Value::Timestamp(instant), ColumnKind::DateTime) => {
            column.fraction.is_none_or(|digits| matches!(digits, 0 | 3) || instant.fits(digits))
        }
        (Value::Integer(_) | Value::Decimal(_), ColumnKind::Decimal) => {
            // `numeric(precision, scale)` would round a fraction that is longer than its scale.
            let digits = text.split_once('.').map_or(0, |(_, fraction)| fraction.trim_end_matches('0').len());
            let scale = declared.strip_suffix(')').and_then(|rest| rest.split_once(','));
            scale.is_none_or(|(_, scale)| scale.parse().is_ok_and(|scale: usize| digits <= scale))
        }
        (Value::Boolean(_), kind) => kind != ColumnKind::DateTime,
        (_, ColumnKind::Integer) => text.parse::<i64>().is_ok_and(|number| number.to_string() == text),
        (Value::Text(_), ColumnKind::Json) => declared == "json",
        (_, ColumnKind::Json) => true,
        (_, ColumnKind::Other) if declared == "uuid" => {
            Uuid::try_parse(&text).is_ok_and(|id| id.to_string() == text)
        }
        // Such as the label of an enum.
        (Value::Text(_), ColumnKind::Other) => declared != "boolean",
        (_, ColumnKind::Decimal | ColumnKind::Float | ColumnKind::DateTime | ColumnKind::Other) => false,
    };

    if is_exact {
        return Ok(());
    }
    Err(format!(
        "column {name} has type {declared} and cannot store the value exactly: correct the message, or change \
         the column to a type such as TEXT, NUMERIC or TIMESTAMPTZ"
    ))
}

/// Converts the server's text for a value to the text that the other databases return.
pub(super) fn read_value(text: String, column: &Column) -> String {
    let converted = match column.kind {
        ColumnKind::Bytes => {
            text.strip_prefix("\\x").and_then(|hex| String::from_utf8(hex::decode(hex).ok()?).ok())
        }
        // The server omits trailing zeros, but the number of digits shows how precisely to compare.
        ColumnKind::DateTime => Timestamp::parse_stored(&text).map(|instant| {
            let full = instant.to_string();
            let omitted = match column.fraction {
                Some(0) => ".ffffff".len(),
                Some(3) => 3,
                _ => 0,
            };
            full[..full.len() - omitted].to_owned()
        }),
        _ => (column.declared == "boolean").then(|| u8::from(text == "true").to_string()),
    };
    converted.unwrap_or(text)
}

/// Returns whether the column has a PostgreSQL type that stores every value of this kind exactly.
pub(super) fn stores_exactly(kind: ValueType, column: &Column) -> bool {
    match kind {
        ValueType::Boolean => column.declared == "boolean",
        ValueType::String => column.declared == "uuid",
        ValueType::Json => column.kind == ColumnKind::Json,
        ValueType::Timestamp => column.fraction == Some(6),
        ValueType::Integer | ValueType::Decimal => false,
    }
}
