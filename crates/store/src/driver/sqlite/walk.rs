//! How the table scans of `consign reconcile` read SQLite's types.
//!
//! Each value has its own type, its *storage class*, whatever its column declares. So the declared type only
//! identifies UUIDs and times. `CellForm::Bytes` leaves the decoding to the storage class.
//!
//! `operators/walk.rs` runs the scans, for which this file fills in [`Scanning`]. A [`CellForm`] says how to select and
//! decode a column so that no information is lost.

use crate::driver::cell::CellForm;
use crate::driver::dialect::Scanning;
use crate::table::introspection::ColumnKind;

pub(super) const SCANNING: Scanning = Scanning {
    form: |kind, declared| match (kind, declared.split(['(', ' ']).next()) {
        _ if declared == "binary(16)" => CellForm::Uuid,
        (ColumnKind::DateTime, _) | (ColumnKind::Other, Some("date" | "time")) => CellForm::Time,
        _ => CellForm::Bytes,
    },
    // An untyped column compares by the type of each value.
    is_ordered: |declared| !declared.is_empty(),
    row_id: Some("_rowid_"),
    seeks_by_row: true,
    has_storage_classes: true,
    index_prefix: |_| "",
};
