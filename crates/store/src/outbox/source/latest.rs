//! Reads the latest events of an outbox, sent or not, for `consign preview`. Nothing here writes, and nothing needs
//! consign's own tables.
//!
//! The preview should also show rare events without reading every payload. So a search first lists the ids, types
//! and route keys of many rows, newest first. It then reads the newest rows in full, and an older row only if it
//! has a new *kind*: a type or a route key that no newer row has.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use consign_core::event::{Event, REPEAT};
use consign_core::ports::StoreError;
use consign_core::source::RowKey;

use super::expression::SqlExpression;
use super::layout::Layout;
use super::page::UNMEASURED_ROWS_MAX;
use super::row::DecodedRow;
use super::state::Intake;
use super::table::{SourceTable, TypeSource, WhenSent};
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::flag::Flag;
use crate::operators::walk::OutboxRow;
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql;

/// The number of rows that are searched for types and route keys.
const SEARCHED_ROWS_MAX: u32 = 100_000;
/// The most types, and the most route keys, of which an older event is read.
const KINDS_MAX: usize = 500;
/// The newest rows are read whatever their type, up to this number and this size.
const RECENT_ROWS_MAX: usize = 1000;
const RECENT_BYTES_MAX: usize = 64 << 20;

/// The newest events, followed by the latest one of each other type and route key.
#[derive(Debug, Default)]
pub struct LatestEvents {
    pub rows: Vec<LatestRow>,
    /// The number of rows whose types were seen, if the table has more.
    pub searched_only: Option<usize>,
    /// Whether an SQL expression can give one row different payloads.
    pub payload_varies: bool,
}

#[derive(Debug)]
pub struct LatestRow {
    pub id: String,
    /// The event as the relay reads it, or why the relay could not.
    pub event: Result<Event, String>,
    /// The time from the row's creation until it is due. `None` if the row does not show that.
    pub delay: Option<Duration>,
}

impl LatestRow {
    fn from_source(table: &SourceTable, row: DecodedRow) -> Self {
        let overdue = Duration::from_micros(row.overdue_micros.unsigned_abs());
        let delay = if row.overdue_micros < 0 { row.age + overdue } else { row.age.saturating_sub(overdue) };
        let is_known = table.created_at.is_some() || !table.has_due_times();
        Self { id: row.key.id.to_string(), event: row.event, delay: is_known.then_some(delay) }
    }
}

/// A row's id, with its stored type and route key.
struct Listed {
    id: String,
    kinds: [Option<Vec<u8>>; 2],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ListOrder {
    NewestFirst,
    /// The fallback if sorting the table times out.
    Unsorted,
}

/// The table to read, with its definition: a source table, or an ordinary outbox.
enum LatestReader {
    Source(Intake, Arc<Layout>),
    Outbox(Outbox, Arc<Prepared>),
}

/// Reads the latest events of `source` if the outbox has one, and otherwise of `outbox`. With `id`, reads only
/// that event.
pub async fn latest_events(
    outbox: &Outbox,
    source: Option<&SourceTable>,
    id: Option<&str>,
) -> Result<LatestEvents, StoreError> {
    let Some(reader) = LatestReader::open(outbox, source).await? else { return Ok(LatestEvents::default()) };
    let mut latest = match id {
        Some(id) => LatestEvents { rows: reader.read(&[id]).await?, ..LatestEvents::default() },
        None => reader.search().await?,
    };
    let expression = source.and_then(|table| table.expression("payload"));
    latest.payload_varies = expression.is_some_and(SqlExpression::reads_changing_state);
    // Reading one row twice reveals other changing expressions, such as a random value.
    if let Some(first) = expression.and_then(|_| latest.rows.iter().find_map(|row| row.event.as_ref().ok())) {
        let again = reader.read(&[first.id.as_str()]).await?;
        latest.payload_varies |=
            again.iter().flat_map(|row| &row.event).any(|it| it.payload != first.payload);
    }
    Ok(latest)
}

impl LatestReader {
    /// Returns `None` if `consign migrate` has yet to create the outbox.
    async fn open(outbox: &Outbox, source: Option<&SourceTable>) -> Result<Option<Self>, StoreError> {
        let table = match source {
            Some(table) => Some(table.clone()),
            None => match outbox.prepared().await {
                Err(StoreError::Schema(_)) => describe_unmigrated(outbox).await?,
                prepared => return Ok(Some(Self::Outbox(outbox.clone(), prepared?))),
            },
        };
        let Some(table) = table else { return Ok(None) };
        let source = outbox.intake(table);
        let layout = source.read_unmigrated_layout().await?;
        Ok(Some(Self::Source(source, Arc::new(layout))))
    }

    async fn search(&self) -> Result<LatestEvents, StoreError> {
        let listed = match self.list(ListOrder::NewestFirst).await {
            Err(StoreError::Contended(_)) => self.list(ListOrder::Unsorted).await?,
            listed => listed?,
        };

        let mut rows = Vec::new();
        // The types and the route keys so far, as in `Listed::kinds`.
        let mut seen = [HashSet::new(), HashSet::new()];
        let mut bytes = 0;
        for chunk in listed.chunks(UNMEASURED_ROWS_MAX) {
            let is_recent = rows.len() < RECENT_ROWS_MAX && bytes < RECENT_BYTES_MAX;
            let mut ids = Vec::new();
            for row in chunk {
                let mut is_new_kind = false;
                for (seen, kind) in seen.iter_mut().zip(&row.kinds) {
                    is_new_kind |= seen.len() < KINDS_MAX && seen.insert(kind);
                }
                ids.extend((is_recent || is_new_kind).then_some(row.id.as_str()));
            }

            let read = self.read(&ids).await?;
            bytes += read.iter().flat_map(|row| &row.event).map(Event::weight).sum::<usize>();
            rows.extend(read);
        }

        // A type that is not stored in a column is known only for the rows that were read.
        let searched_only = if self.computes_types() || seen[0].len() == KINDS_MAX {
            (rows.len() < listed.len()).then_some(rows.len())
        } else {
            (listed.len() >= SEARCHED_ROWS_MAX as usize).then_some(listed.len())
        };
        Ok(LatestEvents { rows, searched_only, payload_varies: false })
    }

    fn computes_types(&self) -> bool {
        let Self::Source(_, layout) = self else { return false };
        layout.table.column("event_type").is_none()
            && !matches!(layout.table.type_source, TypeSource::Constant(_))
    }

    async fn list(&self, order: ListOrder) -> Result<Vec<Listed>, StoreError> {
        let flags = [(Flag::UNSORTED, order == ListOrder::Unsorted)];
        let decode =
            |id, row: &Row| Ok(Listed { id, kinds: [row.get("event_type")?, row.get("route_key")?] });
        match self {
            Self::Source(source, layout) => {
                let select = layout.query(sql::SOURCE_LATEST, &flags).set("limit", SEARCHED_ROWS_MAX);
                source.list(select, |row| decode(layout.key.read_id(row)?, row)).await
            }
            Self::Outbox(outbox, table) => {
                let text =
                    Sql::with_flags(outbox.dialect(), sql::EVENT_LATEST, &table.names, &table.shape, flags);
                let select = query(&text).set("limit", SEARCHED_ROWS_MAX);
                outbox.store().list(select, |row| decode(table.ids.read(row, "event_id")?, row)).await
            }
        }
    }

    /// Reads the rows that still exist, in the order of `ids`.
    async fn read(&self, ids: &[&str]) -> Result<Vec<LatestRow>, StoreError> {
        let mut rows: Vec<LatestRow> = match self {
            _ if ids.is_empty() => Vec::new(),
            Self::Source(source, layout) => {
                let found = source.read_rows(layout, ids.iter().copied().map(RowKey::of).collect()).await?;
                found.into_iter().map(|row| LatestRow::from_source(&layout.table, row)).collect()
            }
            Self::Outbox(outbox, _) => {
                let convert = |row: OutboxRow| {
                    let mut event = row.walked.event;
                    // Show the first publication of a sent row, and not its replay.
                    event.headers.retain(|(name, _)| name != REPEAT);
                    LatestRow {
                        id: event.id.to_string(),
                        event: row.problem.map_or(Ok(event), Err),
                        delay: None,
                    }
                };
                outbox.revisit_rows(ids).await?.into_iter().map(convert).collect()
            }
        };
        rows.sort_by_key(|row| ids.iter().position(|id| *id == row.id));
        Ok(rows)
    }
}

/// Describes an outbox that lacks consign's own columns as a source table, which needs none of them to be read.
async fn describe_unmigrated(outbox: &Outbox) -> Result<Option<SourceTable>, StoreError> {
    let mapping = outbox.mapping();
    let columns = outbox.store().table_columns(mapping.table().clone()).await?;
    let mut table = SourceTable::minimal(mapping.table().clone(), Vec::new(), WhenSent::Delete);
    table.ids = mapping.ids().clone();
    for (standard, name) in mapping.names().iter() {
        let exists = columns.iter().any(|(column, _)| column.name.eq_ignore_ascii_case(name.as_str()));
        if exists && !["attempts", "last_error"].contains(&standard) {
            // This ignores the columns that are no part of a message.
            let _ = table.set_column(standard, name.clone());
        }
    }
    Ok((!columns.is_empty()).then_some(table))
}
