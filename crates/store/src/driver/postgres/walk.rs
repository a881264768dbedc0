//! How the table scans of `consign reconcile` read PostgreSQL's types.
//!
//! `operators/walk.rs` runs the scans, for which this file fills in [`Scanning`]. A [`CellForm`] says how to select and
//! decode a column so that no information is lost.

use crate::driver::cell::CellForm;
use crate::driver::dialect::Scanning;
use crate::table::introspection::ColumnKind;

pub(super) const SCANNING: Scanning = Scanning {
    form,
    // Every type sorts as it compares, so a scan can page by it.
    is_ordered: |_| true,
    // A table without a key has no hidden one to page by.
    row_id: None,
    // An index serves `(a, b) > (?, ?)`.
    seeks_by_row: true,
    // Unlike in SQLite, a value always has its column's type.
    has_storage_classes: false,
    // Unlike in MySQL, an index needs no length for a long column.
    index_prefix: |_| "",
};

/// Chooses how to select and decode a column, from its declared type in lower case.
fn form(kind: ColumnKind, declared: &str) -> CellForm {
    match (kind, declared) {
        (_, "boolean") => CellForm::Bits,
        (ColumnKind::Integer | ColumnKind::Decimal, _) => CellForm::Number,
        (ColumnKind::Float, "real") => CellForm::Single,
        (ColumnKind::Float, _) => CellForm::Double,
        (ColumnKind::Json, _) => CellForm::Json,
        (ColumnKind::Bytes, _) => CellForm::Bytes,
        (ColumnKind::DateTime, _) if declared.ends_with("with time zone") => CellForm::Timestamp,
        // The cast to text removes the padding of char(n), as MySQL does, and prints times without trailing zeros.
        (ColumnKind::DateTime | ColumnKind::Text | ColumnKind::Other, _) => CellForm::Printed,
    }
}
