//! Reads the values that a status column allows, from its ENUM type. The `doctor` checks of the drivers share
//! this code.

use crate::table::introspection::Column;
use crate::table::mapping::STATUSES;

/// Returns the values of an ENUM or SET that is declared as part of its column.
pub(crate) fn declared(column: &Column) -> Option<Vec<String>> {
    let (kind, words) = column.declared.split_once('(')?;
    if !["enum", "set"].contains(&kind.to_ascii_lowercase().as_str()) {
        return None;
    }
    let words = words.strip_suffix(')')?.strip_prefix('\'')?.strip_suffix('\'')?;
    Some(words.split("','").map(|word| word.replace("''", "'")).collect())
}

/// Returns the fix for a numeric status column whose values are not configured.
pub(crate) fn numeric_status_fix() -> String {
    format!("in `statuses` of this outbox, set the number that represents each of {}", STATUSES.join(", "))
}
