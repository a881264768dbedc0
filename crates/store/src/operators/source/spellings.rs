//! How applications spell flags and statuses. A list of words is one string, separated by spaces.

use crate::table::introspection::Column;

/// The usual statuses of pending rows, in lower case and without separators.
pub const PENDING_VALUES: &str =
    "new pending waiting ready created queued unsent unpublished unprocessed notsent notpublished";
/// The same for sent rows.
pub const SENT_VALUES: &str =
    "sent published processed dispatched delivered completed done succeeded success";
/// The spellings of false and true.
pub const TRUTHS: [(&str, &str); 5] = [("false", "true"), ("0", "1"), ("f", "t"), ("n", "y"), ("no", "yes")];

/// Reads a value as false or true; `None` if it is neither.
pub fn truth(value: &str) -> Option<bool> {
    let mut spellings = TRUTHS.into_iter().flat_map(|(no, yes)| [(no, false), (yes, true)]);
    spellings.find(|(word, _)| word.eq_ignore_ascii_case(value)).map(|(_, truth)| truth)
}

pub fn is_boolean(column: &Column) -> bool {
    matches!(&*column.declared.to_ascii_lowercase(), "boolean" | "bool" | "bit" | "bit(1)" | "tinyint(1)")
}

/// Returns whether the column is a version. Its values alone look like a sent flag, because optimistic locking raises
/// it from 0 to 1 when a poller marks the row.
pub fn is_version(column: &Column) -> bool {
    column.name.to_ascii_lowercase().ends_with("version")
}
