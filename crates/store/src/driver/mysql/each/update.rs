//! Merges a consumer's single-row UPDATEs, one for each message of a batch, into one UPDATE. The parent module
//! runs it.
//!
//! Each original UPDATE is an *operation*. Its values become one row of a JSON array, such as `[[10,1],[25,2]]`,
//! which the merged statement joins to the table through `JSON_TABLE`. An UPDATE changes each row only once, so
//! operations on the same row go into successive statements, called *waves*.
//!
//! Each value must keep the type that it would have as a bound parameter. That holds for 64-bit integers
//! anywhere, for decimals unless the statement multiplies, and for other values only if they are assigned
//! directly to a column that stores them unchanged.

use std::collections::HashMap;
use std::fmt::Write;

use consign_core::declared::{Role, UpdateShape};
use consign_core::json::Json;
use consign_core::value::Value;

use crate::driver::mysql::DIALECT;
use crate::driver::mysql::each::{MergedStatement, TargetTable};
use crate::driver::rendered::Sql;
use crate::driver::session::query;
use crate::statement::packet;
use crate::table::introspection::ColumnKind;

/// The digits of `DECIMAL(65, 30)` on either side of the point.
const WHOLE_DIGITS: usize = 35;
const FRACTION_DIGITS: usize = 30;

/// An UPDATE that can be merged, provided that the values of a batch fit its placeholders.
#[derive(Debug)]
pub(super) struct UpdatePlan {
    shape: UpdateShape,
    /// The values that each placeholder accepts.
    placeholders: Vec<Accepted>,
}

/// The values that a placeholder accepts in a merged UPDATE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Accepted {
    /// Integers.
    Integer,
    /// Integers and decimals.
    Number,
    /// Any value that a column of this kind stores unchanged.
    Assigned(ColumnKind),
}

/// How a placeholder's values are encoded in the JSON array.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JsonEncoding {
    /// As a JSON number, read as BIGINT.
    Integer,
    /// As a JSON string.
    Text,
    /// As a JSON string, cast to DECIMAL.
    Decimal,
}

impl UpdatePlan {
    /// Returns `None` unless the table's keys guarantee that each operation changes only its own row.
    pub(super) fn new(shape: &UpdateShape, target: &TargetTable) -> Option<Self> {
        let is_exact_number =
            |column: &String| matches!(target.kind(column), Some(ColumnKind::Integer | ColumnKind::Decimal));
        let fits = target.is_key(&shape.key)
            && target.kind(&shape.key) == Some(ColumnKind::Integer)
            && shape.operands.iter().all(is_exact_number)
            && !shape.assigned.iter().any(|column| target.is_in_key(column));
        if !fits {
            return None;
        }
        let placeholder = |role: &Role| match role {
            // A product of `DECIMAL(65, 30)` values would lose fractional digits that bound numbers keep.
            Role::Operand if shape.multiplies => Some(Accepted::Integer),
            Role::Operand => Some(Accepted::Number),
            Role::Assigned(column) => target.kind(column).map(Accepted::Assigned),
        };
        let placeholders = shape.roles.iter().map(placeholder).collect::<Option<_>>()?;
        Some(Self { shape: shape.clone(), placeholders })
    }

    /// Returns the merged statements in order; `None` if the JSON encoding could change a value.
    pub(super) fn merge(&self, values: &[&[Value]]) -> Option<Vec<MergedStatement>> {
        // A column of the `JSON_TABLE` has one type, so all values of a placeholder need the same encoding.
        let encodings: Vec<JsonEncoding> = self
            .placeholders
            .iter()
            .enumerate()
            .map(|(index, placeholder)| {
                let mut column = values.iter().map(|values| values.get(index));
                let first = encoding(*placeholder, column.next()??)?;
                column
                    .all(|value| value.and_then(|value| encoding(*placeholder, value)) == Some(first))
                    .then_some(first)
            })
            .collect::<Option<_>>()?;

        let text = Sql::written(DIALECT, self.sql(&encodings));
        let statements = self.group_into_waves(values)?.into_iter().flat_map(|wave| {
            let rows: Vec<(usize, String)> =
                wave.into_iter().map(|operation| (operation, json_row(values[operation]))).collect();
            let pieces = packet::pieces(&rows, rows_that_fit).map(|piece| {
                let array: Vec<&str> = piece.iter().map(|(_, row)| row.as_str()).collect();
                let statement = query(&text).bind(format!("[{}]", array.join(",")));
                MergedStatement {
                    operations: piece.iter().map(|(operation, _)| *operation).collect(),
                    statement,
                }
            });
            pieces.collect::<Vec<_>>()
        });
        Some(statements.collect())
    }

    /// Groups the operations into waves, so that wave N holds the Nth operation on each row. The first wave
    /// locks all rows in key order, which prevents deadlocks between transactions of the same consumer.
    fn group_into_waves(&self, values: &[&[Value]]) -> Option<Vec<Vec<usize>>> {
        let mut waves: Vec<Vec<(i64, usize)>> = Vec::new();
        let mut last_wave_of_key: HashMap<i64, usize> = HashMap::with_capacity(values.len());
        for (operation, values) in values.iter().enumerate() {
            let key = as_integer(values.get(self.shape.key_parameter)?)?;
            let wave = last_wave_of_key.entry(key).and_modify(|wave| *wave += 1).or_insert(0);
            if *wave == waves.len() {
                waves.push(Vec::new());
            }
            waves[*wave].push((key, operation));
        }
        let in_order = |mut wave: Vec<(i64, usize)>| {
            wave.sort_unstable();
            wave.into_iter().map(|(_, operation)| operation).collect()
        };
        Some(waves.into_iter().map(in_order).collect())
    }

    /// Builds the merged UPDATE. `shape.parts` is the original text, split at its placeholders. Placeholder N
    /// becomes the column `consign_pN` of the `JSON_TABLE`.
    fn sql(&self, encodings: &[JsonEncoding]) -> String {
        let mut columns = String::new();
        for (index, encoding) in encodings.iter().enumerate() {
            let kind = match encoding {
                JsonEncoding::Integer => "BIGINT",
                JsonEncoding::Text | JsonEncoding::Decimal => "LONGTEXT CHARACTER SET utf8mb4",
            };
            let comma = if index == 0 { "" } else { ", " };
            let _ = write!(
                columns,
                "{comma}consign_p{index} {kind} PATH '$[{index}]' ERROR ON EMPTY ERROR ON ERROR"
            );
        }

        let mut sql = format!(
            "UPDATE JSON_TABLE(?, '$[*]' COLUMNS ({columns})) AS consign_each STRAIGHT_JOIN {} ",
            self.shape.quoted_table
        );
        for (index, part) in self.shape.parts.iter().enumerate() {
            sql.push_str(part);
            let _ = match encodings.get(index) {
                Some(JsonEncoding::Integer | JsonEncoding::Text) => {
                    write!(sql, "consign_each.consign_p{index}")
                }
                Some(JsonEncoding::Decimal) => write!(
                    sql,
                    "CAST(consign_each.consign_p{index} AS DECIMAL({}, {FRACTION_DIGITS}))",
                    WHOLE_DIGITS + FRACTION_DIGITS
                ),
                None => Ok(()),
            };
        }
        sql
    }
}

/// Returns how many of the JSON rows fit the next statement.
fn rows_that_fit(rows: &[(usize, String)]) -> usize {
    let mut bytes = 0;
    rows.iter()
        .take_while(|(_, row)| {
            bytes += row.len() + 1;
            bytes <= packet::BYTES_MAX
        })
        .count()
}

/// Chooses the encoding for a value; `None` if no encoding preserves it.
fn encoding(placeholder: Accepted, value: &Value) -> Option<JsonEncoding> {
    let takes_numbers = match placeholder {
        Accepted::Integer | Accepted::Number => true,
        Accepted::Assigned(kind) => {
            matches!(kind, ColumnKind::Integer | ColumnKind::Decimal | ColumnKind::Text)
        }
    };
    match (placeholder, value) {
        (_, Value::Integer(_) | Value::Boolean(_)) if takes_numbers => {
            as_integer(value).map(|_| JsonEncoding::Integer)
        }
        (
            Accepted::Assigned(ColumnKind::Text | ColumnKind::DateTime),
            Value::Text(_) | Value::Timestamp(_),
        )
        | (Accepted::Assigned(ColumnKind::Text | ColumnKind::Json), Value::Json(_)) => {
            Some(JsonEncoding::Text)
        }
        (Accepted::Number | Accepted::Assigned(ColumnKind::Decimal), Value::Decimal(digits)) => {
            fits_decimal(digits).then_some(JsonEncoding::Decimal)
        }
        (Accepted::Integer | Accepted::Number | Accepted::Assigned(_), _) => None,
    }
}

fn as_integer(value: &Value) -> Option<i64> {
    match value {
        Value::Integer(number) => i64::try_from(*number).ok(),
        Value::Boolean(truth) => Some(i64::from(*truth)),
        Value::Null | Value::Decimal(_) | Value::Text(_) | Value::Json(_) | Value::Timestamp(_) => None,
    }
}

fn fits_decimal(digits: &str) -> bool {
    let unsigned = digits.strip_prefix('-').unwrap_or(digits);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let plain = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    plain(whole) && plain(fraction) && whole.len() <= WHOLE_DIGITS && fraction.len() <= FRACTION_DIGITS
}

/// Encodes the values of one operation as a JSON array.
fn json_row(values: &[Value]) -> String {
    let cells: Vec<String> = values
        .iter()
        .map(|value| match as_integer(value) {
            Some(number) => number.to_string(),
            None => Json::Text(value.text()).canonical(),
        })
        .collect();
    format!("[{}]", cells.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_that_json_preserves_are_batched() {
        let number = Value::Integer(i64::MAX.into());
        let text = Value::Text("1".into());
        let decimal = Value::Decimal("1.5".into());

        assert_eq!(encoding(Accepted::Integer, &number), Some(JsonEncoding::Integer));
        assert_eq!(encoding(Accepted::Number, &number), Some(JsonEncoding::Integer));
        assert_eq!(encoding(Accepted::Integer, &Value::Integer(i128::from(i64::MAX) + 1)), None);
        assert_eq!(encoding(Accepted::Number, &text), None);
        assert_eq!(encoding(Accepted::Integer, &decimal), None);
        assert_eq!(encoding(Accepted::Number, &decimal), Some(JsonEncoding::Decimal));
        assert_eq!(encoding(Accepted::Number, &Value::Null), None);
        assert_eq!(encoding(Accepted::Assigned(ColumnKind::Text), &text), Some(JsonEncoding::Text));
        assert_eq!(encoding(Accepted::Assigned(ColumnKind::Integer), &text), None);
        assert_eq!(encoding(Accepted::Assigned(ColumnKind::Decimal), &decimal), Some(JsonEncoding::Decimal));
        assert_eq!(encoding(Accepted::Assigned(ColumnKind::Float), &decimal), None);
        let long = Value::Decimal("1".repeat(36));
        assert_eq!(encoding(Accepted::Assigned(ColumnKind::Decimal), &long), None);
        assert_eq!(encoding(Accepted::Assigned(ColumnKind::Text), &Value::Null), None);
    }
}
