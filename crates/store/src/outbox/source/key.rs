//! Converts between the event id of a source row and the values of its id columns.
//!
//! An event id is the configured prefix, followed by the column's value as text. The values of a composite id are
//! joined with colons, with `%3A` for a colon and `%25` for a percent sign inside a value: `7` and `a:b` give `7:a%3Ab`.
//!
//! Three forms of an id occur: the *event id* that is published, the *bound value* that a statement compares with
//! the column, and the *row key*, the text by which consign's own tables refer to the row.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;

use super::columns::Columns;
use super::table::{ID_COLUMNS_MAX, SourceTable};
use crate::driver::dialect::Dialect;
use crate::driver::ids::Ids;
use crate::driver::session::{Bind, Row};
use crate::table::ids::IdKind;
use crate::table::introspection::{ColumnKind, TableShape};
use crate::table::mapping::OutboxMapping;

/// The parameters for the columns of a composite id.
pub(super) const ID_PARTS: [&str; ID_COLUMNS_MAX] = ["id0", "id1", "id2", "id3", "id4", "id5", "id6", "id7"];

/// The length of the column `row_key` in consign's own tables.
const ROW_KEY_CHARS_MAX: usize = 255;

const KEEP_DEBEZIUM_IDS: &str =
    "to replace Debezium, set id_prefix = \"\", which keeps its id header; otherwise ";

/// The id format of a source table.
#[derive(Debug)]
pub(super) struct KeyFormat {
    /// For a composite id, the format of the joined text.
    pub(super) ids: Ids,
    /// The type of each column of a composite id; empty for an id in one column.
    parts: Vec<ColumnKind>,
}

impl KeyFormat {
    pub(super) fn new(dialect: Dialect, table: &SourceTable, columns: &Columns) -> Result<Self, StoreError> {
        if !table.more_id_columns.is_empty() {
            let parts = table.id_columns().map(|name| columns[name].kind).collect();
            return Ok(Self { ids: Ids::new(IdKind::Text, &table.ids), parts });
        }
        // The id column gets the checks of an ordinary outbox, as if it were that table's only column.
        let mut shape = TableShape::default();
        shape.columns.insert("event_id".into(), columns[&table.event_id].clone());
        let mapping = OutboxMapping::new(table.table.clone()).with_ids(table.ids.clone());
        let (ids, _) = crate::findings::ids::read(dialect, &mapping, &shape).map_err(
            |Finding { code, subject, text, fix, .. }| {
                let may_be_debezium = code == "outbox-id-prefix" && table.is_append_only();
                let keeps_ids = if may_be_debezium { KEEP_DEBEZIUM_IDS } else { "" };
                StoreError::Schema(format!("{subject} {text}: {keeps_ids}{fix}"))
            },
        )?;
        Ok(Self { ids, parts: Vec::new() })
    }

    pub(super) const fn is_composite(&self) -> bool {
        !self.parts.is_empty()
    }

    /// Returns the value that the id column has for an event id. Bytes that are no UUID were read as hexadecimal digits.
    pub(super) fn bind<'i>(&self, id: &'i str) -> Bind<'i> {
        match (self.ids.bind(id), self.ids.kind()) {
            (Bind::Null, IdKind::Bytes(_)) => hex::decode(id).ok().into(),
            (bound, _) => bound,
        }
    }

    /// Returns the value of each id column for an event id.
    pub(super) fn bind_parts(&self, id: &str) -> Vec<Bind<'static>> {
        if !self.is_composite() {
            return vec![self.bind(id).into_owned()];
        }
        let mut texts = id.strip_prefix(self.ids.prefix()).unwrap_or_default().split(':');
        let unescaped = |text: &str| text.replace("%3A", ":").replace("%25", "%");
        self.parts.iter().map(|kind| bind_text(texts.next().map(unescaped), *kind)).collect()
    }

    /// Returns the text by which consign's own tables refer to the row. SQL computes the same text as `@row_key`.
    pub(super) fn row_key(&self, id: &str) -> Option<String> {
        match self.bind(id) {
            Bind::Text(text) => Some(text.chars().take(ROW_KEY_CHARS_MAX).collect()),
            Bind::Integer(number) => Some(number.to_string()),
            Bind::Bytes(bytes) => Some(hex::encode(bytes)),
            _ => None,
        }
    }

    /// Returns the row's event id. Bytes that are no UUID become hexadecimal digits.
    pub(super) fn read_id(&self, row: &Row) -> Result<String, sqlx::Error> {
        if let IdKind::Bytes(_) = self.ids.kind() {
            return self
                .ids
                .find(row, "event_id")?
                .map_or_else(|| row.get::<Vec<u8>>("event_id").map(hex::encode), Ok);
        }
        let mut id: String = row.get("event_id")?;
        // A column with ZEROFILL prints leading zeros, which are no part of the id.
        if matches!(self.ids.kind(), IdKind::Number { .. })
            && let Ok(number) = id.parse::<i128>()
        {
            id = number.to_string();
        }
        if !self.ids.prefix().is_empty() {
            id.insert_str(0, self.ids.prefix());
        }
        Ok(id)
    }
}

/// Converts a value that was read as text back to its column's type. Bytes were read as hexadecimal digits.
pub(super) fn bind_text(text: Option<String>, kind: ColumnKind) -> Bind<'static> {
    let Some(text) = text else { return Bind::Null };
    match kind {
        ColumnKind::Integer => text.parse().map_or(Bind::Null, Bind::Integer),
        ColumnKind::Bytes => hex::decode(text).ok().into(),
        _ => text.into(),
    }
}
