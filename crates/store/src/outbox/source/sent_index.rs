//! Reads the sent rows of a source table in the order of its *position column*, for continuous verification. That is an
//! indexed column which grows with time: a serial number, the time of sending, or the time of creation.
//!
//! These methods are the source-table half of `SentIndex` in `outbox/queries/sent_index.rs`, which documents them. A
//! [`Position`] is a row's value in that column together with its event id. The layout stores the column as
//! `verification_column`.

use std::collections::HashMap;

use consign_core::ports::StoreError;
use consign_core::source::RowKey;
use consign_core::verification::{Page, Position, Range};

use super::columns::Columns;
use super::key::bind_text;
use super::layout::Layout;
use super::state::Intake;
use super::table::SourceTable;
use crate::driver::session::{Query, Row};
use crate::flag::Flag;
use crate::outbox::queries::sent_index::{PAGE_BYTES, SentRow, advise_index};
use crate::sql::{self, File};
use crate::statement::LIST_MAX;
use crate::table::introspection::Index;
use crate::table::mapping::Identifier;
use crate::table::numbers::count;

/// Returns the columns that grow with time, the best first.
fn growing_columns<'t>(table: &'t SourceTable, columns: &'t Columns) -> impl Iterator<Item = &'t Identifier> {
    let serial = table.id_columns().chain(&table.sequence).filter(|name| columns[*name].numbered);
    let sent_at = table.sent_values().iter().find(|(_, value)| value.is_now()).map(|(name, _)| name);
    serial.chain(sent_at).chain(&table.created_at)
}

/// Returns the position column, if an index has the sent rows in the order of a growing column.
pub(super) fn position_column(
    table: &SourceTable,
    columns: &Columns,
    indexes: &[Index],
) -> Option<Identifier> {
    // All sent rows have the same value in such a column, so it may precede the position column.
    let is_constant = |column: &String| {
        table.sent_values().iter().any(|(name, value)| {
            !value.is_time()
                && table.pending_values(name).is_some()
                && name.as_str().eq_ignore_ascii_case(column)
        })
    };
    let is_indexed = |name: &&Identifier| {
        let usable = indexes.iter().filter(|index| !index.partial && !index.fulltext);
        let mut leading =
            usable.filter_map(|index| index.columns().into_iter().find(|column| !is_constant(column)));
        // SQLite lists no index for a numbered primary key.
        leading.any(|column| name.as_str().eq_ignore_ascii_case(&column))
            || columns[*name].numbered && table.id_columns().eq([*name])
    };
    growing_columns(table, columns).find(is_indexed).cloned()
}

impl Intake {
    /// Returns a text that changes whenever stored positions become invalid. If the table has no position column,
    /// the inner error says how to add one.
    pub(in crate::outbox) async fn sent_index_identity(&self) -> Result<Result<String, String>, StoreError> {
        let layout = self.layout().await?;
        let table = &layout.table;
        let growing = growing_columns(table, &layout.columns).next();
        Ok(match (&layout.verification_column, growing) {
            (Some(column), _) => Ok(format!("{} {column} {}", table.table, layout.key.ids.prefix())),
            (None, Some(column)) => Err(advise_index(&self.outbox, &table.table, &[column]).await?),
            (None, None) => Err("add an indexed timestamp column, and name it in columns.created_at".into()),
        })
    }

    pub(in crate::outbox) async fn newest_sent(&self) -> Result<Option<Position>, StoreError> {
        let layout = self.layout().await?;
        Ok(self.list(layout.query(sql::SOURCE_SENT_NEWEST, &[]), |row| position(&layout, row)).await?.pop())
    }

    pub(in crate::outbox) async fn last_sent_in(
        &self,
        range: &Range,
    ) -> Result<Option<Position>, StoreError> {
        let layout = self.layout().await?;
        let select = self.sent_range_query(sql::SOURCE_SENT_RANGE_LAST, range).await?;
        Ok(self.list(select, |row| position(&layout, row)).await?.pop())
    }

    pub(in crate::outbox) async fn last_unsent_in(
        &self,
        range: &Range,
    ) -> Result<Option<(Position, u64)>, StoreError> {
        let layout = self.layout().await?;
        let select = self.sent_range_query(sql::SOURCE_UNSENT_RANGE_LAST, range).await?;
        Ok(self.list(select, |row| Ok((position(&layout, row)?, count(row.get("unsent")?)))).await?.pop())
    }

    pub(in crate::outbox) async fn sent_range_query(
        &self,
        file: File,
        range: &Range,
    ) -> Result<Query, StoreError> {
        let layout = self.layout().await?;
        let Some(column) = &layout.verification_column else {
            return Err(StoreError::Schema(format!(
                "the index of the sent rows of {} is gone",
                layout.table.table
            )));
        };
        let value =
            |position: &Position| bind_text(Some(position.value.clone()), layout.columns[column].kind);
        let Range { after, through } = range;
        Ok(layout
            .query(file, &[(Flag::AFTER, after.is_some())])
            .set("position", after.as_ref().map(value))
            .set("id", after.as_ref().map(|after| layout.key.bind(&after.event_id)))
            .set("last_position", value(through))
            .set("last_id", layout.key.bind(&through.event_id)))
    }

    /// Lists up to `limit` positions, and then reads their rows in chunks until the payloads reach [`PAGE_BYTES`].
    pub(in crate::outbox) async fn read_sent(
        &self,
        range: &Range,
        limit: usize,
    ) -> Result<Page<SentRow>, StoreError> {
        let layout = self.layout().await?;
        let select = self.sent_range_query(sql::SOURCE_SENT_RANGE, range).await?.set("limit", limit as u64);
        let positions = self.list(select, |row| position(&layout, row)).await?;
        let mut events = Vec::new();
        let mut bytes = 0;
        for positions in positions.chunks(LIST_MAX) {
            if bytes >= PAGE_BYTES {
                return Ok(Page { events, is_last: false });
            }
            let keys = positions.iter().map(|position| RowKey::of(position.event_id.as_str())).collect();
            let found = self.read_rows(&layout, keys).await?;
            let mut found: HashMap<_, _> = found.into_iter().map(|row| (row.key.id.clone(), row)).collect();
            for position in positions {
                let row = found.remove(position.event_id.as_str());
                let age = row.as_ref().filter(|_| layout.table.created_at.is_some()).map(|row| row.age);
                let sent = SentRow { event: row.and_then(|row| row.event.ok()), age, since_sent: age };
                bytes += sent.payload_bytes();
                events.push((position.clone(), sent));
            }
        }
        Ok(Page { events, is_last: positions.len() < limit })
    }
}

fn position(layout: &Layout, row: &Row) -> Result<Position, sqlx::Error> {
    Ok(Position { value: row.get("position_text")?, event_id: layout.key.read_id(row)? })
}
