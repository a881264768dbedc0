//! Two parts of `consign doctor` on MySQL: the check that an outbox's status column can store every status, and
//! the `ALTER TABLE` statements that findings suggest as their fix.
//!
//! A *word* is the value that the config stores for a status, such as `PENDING` or `0` for NEW.

use std::ops::RangeInclusive;

use consign_core::finding::Finding;

use crate::driver::catalog::AlterTarget;
use crate::driver::checks::subject;
use crate::table::introspection::{Column, ColumnKind, TableShape};
use crate::table::mapping::{OutboxMapping, STATUS_LENGTH};
use crate::table::status_column::{declared, numeric_status_fix};

const QUOTE: char = '`';

/// Reports the status values that the column cannot store.
pub(super) fn missing_status_finding(
    table: &AlterTarget,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Option<Finding> {
    let column = shape.column("status")?;
    let words = mapping.statuses().words();
    let lacking: Vec<&str> = words.into_iter().filter(|word| !can_store_status(column, word)).collect();
    if lacking.is_empty() {
        return None;
    }

    let list = lacking.join(", ");
    let alter = |to: &str| modify_type(table, column, to);
    let longest = mapping.statuses().longest();
    // The fix depends on the column's type: extend an ENUM, widen text or an integer, or configure numbers.
    let (code, text, fix) = if declared(column).is_some() {
        let unclosed_enum = column.declared.strip_suffix(')').unwrap_or(&column.declared);
        let text = format!("the type {} lacks {list}, so relays cannot write every status", column.declared);
        ("outbox-status-words", text, alter(&format!("{unclosed_enum},'{}')", lacking.join("','"))))
    } else if matches!(column.kind, ColumnKind::Text | ColumnKind::Bytes) {
        let text =
            format!("the type {} is too short for {list}: it needs {longest} characters", column.declared);
        ("outbox-column-short", text, alter(&format!("VARCHAR({})", longest.max(STATUS_LENGTH))))
    } else if column.kind == ColumnKind::Integer && words.iter().all(|word| word.parse::<i64>().is_ok()) {
        ("outbox-status-words", format!("the type {} cannot store {list}", column.declared), alter("BIGINT"))
    } else {
        let text = format!("the column's type is {}, which cannot store {list}", column.declared);
        ("outbox-status-words", text, numeric_status_fix())
    };
    Some(Finding::error(code, subject(mapping.table(), column), text, fix))
}

/// Returns an error text if the status column is numeric but some status values are not. MySQL compares such
/// a value equal to 0, so every statement would match the rows with status 0.
pub(super) fn numeric_status_error(mapping: &OutboxMapping, shape: &TableShape) -> Option<String> {
    let column = shape.column("status")?;
    let numeric = matches!(column.kind, ColumnKind::Integer | ColumnKind::Decimal | ColumnKind::Float);
    let is_number = |word: &str| word.parse::<i64>().is_ok();
    (numeric && !mapping.statuses().words().into_iter().all(is_number)).then(|| {
        format!("{} has type {}: {}", subject(mapping.table(), column), column.declared, numeric_status_fix())
    })
}

fn can_store_status(column: &Column, word: &str) -> bool {
    if let Some(words) = declared(column) {
        // Most collations ignore case, and an ENUM cannot have two values that differ only in case.
        return words.iter().any(|declared| declared.to_lowercase() == word.to_lowercase());
    }
    match column.kind {
        ColumnKind::Text | ColumnKind::Bytes => column.excess(word).is_none(),
        ColumnKind::Integer => {
            word.parse::<i128>().is_ok_and(|number| integer_range(&column.declared).contains(&number))
        }
        ColumnKind::Decimal => word.parse::<i64>().is_ok(),
        ColumnKind::Float | ColumnKind::Json | ColumnKind::DateTime | ColumnKind::Other => false,
    }
}

/// Returns the range of a MySQL integer type.
fn integer_range(declared: &str) -> RangeInclusive<i128> {
    let declared = declared.to_ascii_lowercase();
    let bits = [("tinyint", 8), ("smallint", 16), ("mediumint", 24), ("bigint", 64)];
    let bits = bits.iter().find(|(kind, _)| declared.starts_with(kind)).map_or(32, |(_, bits)| *bits);
    if declared.contains("unsigned") {
        0..=(1 << bits) - 1
    } else {
        -(1 << (bits - 1))..=(1 << (bits - 1)) - 1
    }
}

/// Returns the statement that redeclares a timestamp column with microseconds and without ON UPDATE.
pub(super) fn redeclare_timestamp(table: &AlterTarget, column: &Column) -> String {
    modify_type(
        table,
        column,
        if column.declared.starts_with("timestamp") { "TIMESTAMP(6)" } else { "DATETIME(6)" },
    )
}

/// Returns the statement that changes a column's type to `to`.
pub(super) fn modify_type(table: &AlterTarget, column: &Column, to: &str) -> String {
    format!("ALTER TABLE {} {}", table.name.quoted(QUOTE), modify_clause(table, column, to))
}

/// MODIFY replaces the whole definition, so the clause repeats its other parts, except for ON UPDATE. A
/// `CURRENT_TIMESTAMP` default gains microseconds.
pub(super) fn modify_clause(table: &AlterTarget, column: &Column, to: &str) -> String {
    let kept = table.kept.get(&column.name).cloned().unwrap_or_default();
    let collation = column.collation.as_ref().map(|name| format!(" COLLATE {name}")).unwrap_or_default();
    let nullable = match (column.nullable, &kept.generated) {
        (false, _) => " NOT NULL",
        (true, None) => " NULL",
        // MariaDB rejects NULL after a GENERATED clause.
        (true, Some(_)) => "",
    };
    let default = kept.default.map(|sql| {
        if column.kind == ColumnKind::DateTime && sql.to_ascii_lowercase().starts_with("current_timestamp") {
            " DEFAULT CURRENT_TIMESTAMP(6)".to_owned()
        } else if to.starts_with("LONG") && !sql.starts_with('(') {
            // MySQL accepts only an expression as the default of a LONGTEXT or LONGBLOB column.
            format!(" DEFAULT ({sql})")
        } else {
            format!(" DEFAULT {sql}")
        }
    });
    format!(
        "MODIFY `{}` {to}{collation}{}{nullable}{}{}",
        column.name.replace(QUOTE, "``"),
        kept.generated.unwrap_or_default(),
        default.unwrap_or_default(),
        kept.attributes
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integer_ranges_match_the_declared_type() {
        for (declared, least, most) in [
            ("tinyint(1)", -128, 127),
            ("TINYINT(3) UNSIGNED", 0, 255),
            ("int", -2_147_483_648, 2_147_483_647),
            ("bigint(20) unsigned", 0, 18_446_744_073_709_551_615),
        ] {
            assert_eq!(integer_range(declared), least..=most, "{declared}");
        }
    }
}
