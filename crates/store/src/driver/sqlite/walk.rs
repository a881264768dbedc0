//! How table scans read SQLite's types. A declared type only refines the storage class of each value.

use crate::operators::walk::{Form, Scanning};
use crate::table::introspection::ColumnKind;

pub(super) const SCANNING: Scanning = Scanning {
    form: |kind, declared| match (kind, declared.split(['(', ' ']).next()) {
        _ if declared == "binary(16)" => Form::Uuid,
        (ColumnKind::DateTime, _) | (ColumnKind::Other, Some("date" | "time")) => Form::Time,
        _ => Form::Bytes,
    },
    // An untyped column compares by the type of each value.
    is_ordered: |declared| !declared.is_empty(),
    row_id: Some("_rowid_"),
    seeks_by_row: true,
    has_storage_classes: true,
};
