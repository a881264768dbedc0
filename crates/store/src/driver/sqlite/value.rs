//! Binds values exactly, avoiding floating point wherever SQLite has an alternative.
//!
//! [`check_value`] guards the values that a consumer stores in its marker. If a column rounded or truncated one,
//! a duplicate of the message would differ from the marker, and look like a conflict. SQLite alters values by
//! *affinity*: unless a column is declared as text or blob, it converts text that looks like a number.

use consign_core::value::Value;
use sqlx::query::Query;
use sqlx::sqlite::SqliteArguments;
use sqlx::{Arguments, Sqlite};

use crate::driver::session::Bind;
use crate::table::introspection::{Column, ColumnKind};

/// Number of decimal digits that a float preserves.
const FLOAT_DIGITS_MAX: usize = 15;
/// The largest integer up to which a float is exact.
const FLOAT_WHOLE_MAX: u128 = 1 << 53;

pub(crate) type SqliteQuery<'q> = Query<'q, Sqlite, SqliteArguments>;

/// Binds a value for one of consign's own statements. A decimal is bound as text, which the column's affinity
/// may convert to a number; [`check_value`] has verified that this is lossless.
pub(crate) fn add(arguments: &mut SqliteArguments, value: &Bind<'_>) {
    let added = match value {
        Bind::Null => arguments.add(None::<&str>),
        Bind::Text(text) | Bind::Lossy(text) | Bind::Digits(text) => arguments.add(&**text),
        Bind::Utc(time) => arguments.add(time),
        Bind::Bytes(bytes) => arguments.add(&**bytes),
        Bind::Integer(number) => match i64::try_from(*number) {
            Ok(number) => arguments.add(number),
            Err(_) => arguments.add(number.to_string()),
        },
        Bind::Float(number) => arguments.add(number),
    };
    added.expect("encoding numbers, bytes and text cannot fail");
}

/// Binds a value for a handler's statement. SQLite has no decimal type, so a short decimal is bound as a
/// float, and a longer one as text, which text columns preserve.
pub(crate) fn bind_value<'q>(statement: SqliteQuery<'q>, value: &'q Value) -> SqliteQuery<'q> {
    match value {
        Value::Null => statement.bind(None::<&str>),
        Value::Integer(number) => match i64::try_from(*number) {
            Ok(number) => statement.bind(number),
            Err(_) => statement.bind(number.to_string()),
        },
        Value::Decimal(digits) => match (digits.parse::<i64>(), digits.parse::<f64>()) {
            (Ok(whole), _) => statement.bind(whole),
            (Err(_), Ok(float)) if significant_digits(digits) <= FLOAT_DIGITS_MAX => statement.bind(float),
            (Err(_), _) => statement.bind(digits.as_str()),
        },
        Value::Text(text) | Value::Json(text) => statement.bind(text.as_str()),
        Value::Boolean(truth) => statement.bind(i64::from(*truth)),
        // In UTC, in SQLite's own timestamp format.
        Value::Timestamp(instant) => statement.bind(instant.to_string()),
    }
}

/// Rejects a value that `column` would alter, because the stored value must compare equal later.
pub(crate) fn check_value(value: &Value, column: &Column) -> Result<(), String> {
    let converts_to_number = match column.kind {
        ColumnKind::Text | ColumnKind::Bytes => false,
        ColumnKind::Integer
        | ColumnKind::Decimal
        | ColumnKind::Float
        | ColumnKind::Json
        | ColumnKind::DateTime
        | ColumnKind::Other => true,
    };
    let name = &column.name;
    let too_long = |length: u64| {
        let limit = column.length.unwrap_or(length);
        format!("column {name} has length {limit}, but the value has length {length}: widen the column")
    };

    match value {
        Value::Text(text) | Value::Json(text) => match column.excess(text) {
            Some(length) => Err(too_long(length)),
            None if converts_to_number && text.trim().parse::<f64>().is_ok() => Err(format!(
                "column {name} has type {:?} and would convert text that looks like a number: change it to \
                 a text type",
                column.declared
            )),
            None => Ok(()),
        },
        Value::Integer(number) if converts_to_number && i64::try_from(*number).is_err() => Err(format!(
            "column {name} stores only 64-bit integers: change it to a text type for larger values"
        )),
        Value::Integer(number)
            if column.kind == ColumnKind::Float && number.unsigned_abs() > FLOAT_WHOLE_MAX =>
        {
            Err(format!(
                "column {name} has type {:?} and would round the value: change it to BIGINT",
                column.declared
            ))
        }
        Value::Decimal(digits) if converts_to_number && significant_digits(digits) > FLOAT_DIGITS_MAX => {
            Err(format!(
                "column {name} has type {:?} and would round a number of more than {FLOAT_DIGITS_MAX} digits: \
                 change it to a text type",
                column.declared
            ))
        }
        Value::Boolean(_) if column.kind == ColumnKind::Float => Err(format!(
            "column {name} has type {:?} and would store true as 1.0: change it to BIGINT",
            column.declared
        )),
        // A timestamp does not look like a number, so no affinity converts it.
        Value::Null | Value::Integer(_) | Value::Decimal(_) | Value::Boolean(_) | Value::Timestamp(_) => {
            Ok(())
        }
    }
}

fn significant_digits(digits: &str) -> usize {
    digits.trim_start_matches(['-', '0', '.']).bytes().filter(u8::is_ascii_digit).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn significant_digits_leave_out_sign_point_and_leading_zeros() {
        assert_eq!(significant_digits("-0.0010"), 2);
        assert_eq!(significant_digits("1234567890123456"), 16);
    }
}
