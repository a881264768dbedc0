//! Whether the status column takes every word that an event's status can be. Only servers refuse words; SQLite takes them all.

use std::ops::RangeInclusive;

use consign_core::finding::Finding;

use crate::findings::subject;
use crate::introspection::{Column, ColumnKind, TableShape};
use crate::mapping::{Identifier, OutboxMapping, STATUSES};
use crate::schema::STATUS_LENGTH;

/// Only MySQL has such types.
const QUOTE: char = '`';

/// The words a column is declared to take, when it is an ENUM or a SET.
pub(crate) fn declared(column: &Column) -> Option<Vec<String>> {
    let (kind, words) = column.declared.split_once('(')?;
    if !["enum", "set"].contains(&kind.to_ascii_lowercase().as_str()) {
        return None;
    }
    let words = words.strip_suffix(')')?.strip_prefix('\'')?.strip_suffix('\'')?;
    Some(words.split("','").map(|word| word.replace("''", "'")).collect())
}

/// The words that the column cannot hold: no event can be given such a status.
pub(crate) fn lacking(mapping: &OutboxMapping, shape: &TableShape) -> Option<Finding> {
    let column = shape.column("status")?;
    let words = mapping.statuses().words();
    let lacking: Vec<&str> = words.into_iter().filter(|word| !holds(column, word)).collect();
    if lacking.is_empty() {
        return None;
    }
    let list = lacking.join(", ");
    let alter = |to: &str| modified(mapping.table(), column, to);
    let longest = mapping.statuses().longest();
    let (code, text, fix) = if declared(column).is_some() {
        let all = column.declared.strip_suffix(')').unwrap_or(&column.declared);
        let text = format!("{} lacks {list}: no event can be given such a status", column.declared);
        ("outbox-status-words", text, alter(&format!("{all},'{}')", lacking.join("','"))))
    } else if matches!(column.kind, ColumnKind::Text | ColumnKind::Bytes) {
        let text = format!("{} holds fewer than {longest} characters, as {list} has", column.declared);
        ("outbox-column-short", text, alter(&format!("VARCHAR({})", longest.max(STATUS_LENGTH))))
    } else if column.kind == ColumnKind::Integer && words.iter().all(|word| word.parse::<i64>().is_ok()) {
        ("outbox-status-words", format!("{} cannot hold {list}", column.declared), alter("BIGINT"))
    } else {
        let text = format!("is {}, and {list} is no such value", column.declared);
        ("outbox-status-words", text, numbers())
    };
    Some(Finding::error(code, subject(mapping.table(), column), text, fix))
}

/// Why nothing may be done with the table: to the server any word equals the number 0, so that each statement would take the
/// rows of that status, whatever it asks for.
pub(crate) fn misread(mapping: &OutboxMapping, shape: &TableShape) -> Option<String> {
    let column = shape.column("status")?;
    let numeric = matches!(column.kind, ColumnKind::Integer | ColumnKind::Decimal | ColumnKind::Float);
    let is_number = |word: &str| word.parse::<i64>().is_ok();
    (numeric && !mapping.statuses().words().into_iter().all(is_number))
        .then(|| format!("{} is {}: {}", subject(mapping.table(), column), column.declared, numbers()))
}

fn numbers() -> String {
    format!("say in `statuses` of this outbox which number stands for each of {}", STATUSES.join(", "))
}

fn holds(column: &Column, word: &str) -> bool {
    if let Some(words) = declared(column) {
        // Most collations take two spellings of a word for one, and an ENUM cannot have both.
        return words.iter().any(|declared| declared.to_lowercase() == word.to_lowercase());
    }
    match column.kind {
        ColumnKind::Text | ColumnKind::Bytes => column.excess(word).is_none(),
        ColumnKind::Integer => {
            word.parse::<i128>().is_ok_and(|number| numbers_of(&column.declared).contains(&number))
        }
        ColumnKind::Decimal => word.parse::<i64>().is_ok(),
        ColumnKind::Float | ColumnKind::Json | ColumnKind::DateTime | ColumnKind::Other => false,
    }
}

/// What an integer type holds.
fn numbers_of(declared: &str) -> RangeInclusive<i128> {
    let declared = declared.to_ascii_lowercase();
    let bits = [("tinyint", 8), ("smallint", 16), ("mediumint", 24), ("bigint", 64)];
    let bits = bits.iter().find(|(kind, _)| declared.starts_with(kind)).map_or(32, |(_, bits)| *bits);
    if declared.contains("unsigned") {
        0..=(1 << bits) - 1
    } else {
        -(1 << (bits - 1))..=(1 << (bits - 1)) - 1
    }
}

/// The statement that declares a date column again without its ON UPDATE clause, and with microseconds.
pub(crate) fn redeclared(table: &Identifier, column: &Column) -> String {
    modified(
        table,
        column,
        if column.declared.starts_with("timestamp") { "TIMESTAMP(6)" } else { "DATETIME(6)" },
    )
}

/// The statement that changes a column's type and nothing else about it; dates become exact.
pub(crate) fn modified(table: &Identifier, column: &Column, to: &str) -> String {
    let collation = column.collation.as_ref().map(|name| format!(" COLLATE {name}")).unwrap_or_default();
    let nullable = if column.nullable { " NULL" } else { " NOT NULL" };
    let default = column.default.as_ref().map(|text| {
        if text.to_ascii_lowercase().starts_with("current_timestamp") {
            return " DEFAULT CURRENT_TIMESTAMP(6)".into();
        }
        format!(" DEFAULT '{}'", text.replace('\'', "''"))
    });
    let name = column.name.replace(QUOTE, "``");
    format!(
        "ALTER TABLE {} MODIFY `{name}` {to}{collation}{nullable}{}",
        table.quoted(QUOTE),
        default.unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_hold_what_the_server_says() {
        for (declared, least, most) in [
            ("tinyint(1)", -128, 127),
            ("TINYINT(3) UNSIGNED", 0, 255),
            ("int", -2_147_483_648, 2_147_483_647),
            ("bigint(20) unsigned", 0, 18_446_744_073_709_551_615),
        ] {
            assert_eq!(numbers_of(declared), least..=most, "{declared}");
        }
    }
}
