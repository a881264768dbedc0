//! How the table scans of `consign reconcile` read MySQL's types.
//!
//! `operators/walk.rs` runs the scans, for which this file fills in [`Scanning`]. A [`CellForm`] says how to select and
//! decode a column so that no information is lost.

use crate::driver::cell::CellForm;
use crate::driver::dialect::Scanning;
use crate::table::introspection::ColumnKind;

pub(super) const SCANNING: Scanning = Scanning {
    form,
    // These types sort by number but compare by text.
    is_ordered: |declared| !["enum", "set", "bit"].iter().any(|odd| declared.starts_with(odd)),
    row_id: None,
    seeks_by_row: false,
    has_storage_classes: false,
    index_prefix: |definition| {
        // InnoDB indexes only a prefix of a TEXT or BLOB, and at most 768 characters of any column.
        let is_long = ["text", "blob"].iter().any(|end| definition.declared.ends_with(end))
            || definition.length > Some(768);
        if is_long { "(63)" } else { "" }
    },
};

/// Chooses how to select and decode a column, from its declared type in lower case, such as `decimal(10,2)`.
fn form(kind: ColumnKind, declared: &str) -> CellForm {
    match (kind, declared.split(['(', ' ']).next().unwrap_or_default()) {
        _ if declared == "binary(16)" => CellForm::Uuid,
        (ColumnKind::Integer | ColumnKind::Decimal, _) | (ColumnKind::Other, "year") => CellForm::Number,
        // MySQL rounds a `DOUBLE(10, 2)` in floating point, so 1.14 is stored as 1.1400000000000001. It
        // prints all declared digits.
        (ColumnKind::Float, _) if declared.contains(',') => CellForm::Number,
        (ColumnKind::Float, "float") => CellForm::Single,
        (ColumnKind::Float, _) => CellForm::Double,
        (ColumnKind::Text, _) => CellForm::Text,
        (ColumnKind::Json, _) => CellForm::Json,
        (ColumnKind::DateTime, "timestamp") => CellForm::Timestamp,
        (ColumnKind::DateTime, _) | (ColumnKind::Other, "date" | "time") => CellForm::Time,
        (ColumnKind::Other, "bit") => CellForm::Bits,
        (ColumnKind::Other, "uuid" | "inet4" | "inet6") => CellForm::Printed,
        (ColumnKind::Bytes | ColumnKind::Other, _) => CellForm::Bytes,
    }
}
