//! Reads a *page* for the leader: the next pending rows of a source table, within a limit of rows and of bytes.
//!
//! There are two ways to read the payloads without exceeding that limit by much:
//!
//! - Usually the query returns only small payloads, and *measures* the others: it returns their size. A second
//!   query then fetches those that fit the page.
//! - The server must convert a JSON value to text for both of those queries. So while the leader expects payloads
//!   of medium size, one *unmeasured* query returns them all, truncated to a fixed length. If a payload reaches
//!   that length, the page is read again in the usual way.
//!
//! A page has no gap. It ends before a row that changes between two queries, so that no later row overtakes that
//! one.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use consign_core::source::{Cursor, MEDIUM_BYTES, Page, Read, RowKey};

use super::expression::UNEVALUATED;
use super::key::bind_text;
use super::layout::Layout;
use super::row::DecodedRow;
use super::table::TypeSource;
use crate::driver::session::{Query, Session};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::sql;

/// The number of rows that are read at once where the size of their events is unknown.
pub(super) const UNMEASURED_ROWS_MAX: usize = 32;

/// The rows of a page so far.
#[derive(Default)]
struct PageRows {
    found: Vec<DecodedRow>,
    bytes: usize,
    /// Whether the page leaves out rows that the query has found.
    is_cut_short: bool,
}

impl PageRows {
    /// Adds a row if it fits the limit of bytes or is the first. Returns whether it was added.
    fn push(&mut self, row: DecodedRow, bytes_max: usize) -> bool {
        self.bytes = self.bytes.saturating_add(row.key.bytes);
        self.is_cut_short = self.bytes > bytes_max && !self.found.is_empty();
        if !self.is_cut_short {
            self.found.push(row);
        }
        !self.is_cut_short
    }

    /// Drops the row at `index` and all later ones. Does nothing for `None`.
    fn end_before(&mut self, index: Option<usize>) {
        if let Some(index) = index {
            self.found.truncate(index);
            self.is_cut_short = true;
        }
    }

    fn into_page(mut self, took: Duration) -> Page {
        let last = self
            .found
            .last_mut()
            .map(|row| Cursor { id: Arc::clone(&row.key.id), sequence: row.sequence.take() });
        let rows = self.found.into_iter().map(DecodedRow::into_row).collect();
        Page { rows, last, is_cut_short: self.is_cut_short, took }
    }
}

pub(super) async fn read(session: &mut Session<'_>, layout: &Layout, read: &Read) -> Result<Page, UnitError> {
    let began = Instant::now();
    // `None` selects the usual way. SQLite, and a payload that an expression computes, allow no other.
    let truncate_at = read.expects_medium_rows.then(|| layout.unmeasured_bytes(MEDIUM_BYTES.end)).flatten();
    let mut rows = match select(session, layout, read, truncate_at, &[]).await? {
        Some(rows) => rows,
        None => select(session, layout, read, None, &[]).await?.expect("no payload is cut"),
    };
    let took = began.elapsed();
    // Replace each measured row with the whole row. The fetch keeps the order, and leaves out rows that have
    // changed.
    let large: Vec<RowKey> =
        rows.found.iter().filter(|row| row.is_partial).map(|row| row.key.clone()).collect();
    let mut fetched =
        layout.fetch_with_flags(session, &large, &[layout.unmeasured_flag()]).await?.into_iter().peekable();
    let first_changed = rows.found.iter_mut().position(|row| {
        row.is_partial
            && fetched.next_if(|whole| whole.key.id == row.key.id).map(|whole| *row = whole).is_none()
    });
    rows.end_before(first_changed);
    Ok(rows.into_page(took))
}

/// Repeats a read in which an SQL expression from the config has failed. It lists the rows without the expressions,
/// and then evaluates a few rows at a time, so that only the rows at fault are returned as unreadable.
pub(super) async fn read_isolating(
    session: &mut Session<'_>,
    layout: &Layout,
    read: &Read,
) -> Result<Page, UnitError> {
    let listed = select(session, layout, read, None, &[UNEVALUATED]).await?.expect("no payload is cut");
    let keys: Vec<RowKey> = listed.found.into_iter().map(|row| row.key).collect();
    let mut rows = PageRows::default();
    for keys in keys.chunks(UNMEASURED_ROWS_MAX) {
        let mut found = layout.select_isolating(session, keys, &[]).await?;
        for key in keys {
            let index = found.iter().position(|row| row.key.id == key.id && row.key.checksum == key.checksum);
            let is_added = index.map(|index| found.swap_remove(index)).is_some_and(|mut row| {
                // Keep the count of how often the row was skipped, which the listing has read.
                row.key.tries = key.tries;
                rows.push(row, read.bytes_max)
            });
            if !is_added {
                return Ok(PageRows { is_cut_short: true, ..rows }.into_page(Duration::ZERO));
            }
        }
    }
    Ok(PageRows { is_cut_short: listed.is_cut_short, ..rows }.into_page(Duration::ZERO))
}

/// Runs the query. With `truncate_at`, it is unmeasured, and the result is `None` if a payload has that many bytes.
async fn select(
    session: &mut Session<'_>,
    layout: &Layout,
    read: &Read,
    truncate_at: Option<usize>,
    flags: &[(Flag, bool)],
) -> Result<Option<PageRows>, UnitError> {
    let mut rows = PageRows::default();
    let mut has_truncated_payload = false;
    let take = &mut |row| {
        if !rows.is_cut_short && !has_truncated_payload {
            let found = layout.decode_row(&row)?;
            has_truncated_payload = truncate_at.is_some_and(|truncate_at| found.read_bytes >= truncate_at);
            rows.push(found, read.bytes_max);
        }
        Ok(())
    };
    query(layout, read, truncate_at, flags).each(session, take).await?;
    if !layout.has_unique_id {
        // The engine can hold only one row with each id.
        let mut ids = HashSet::new();
        let count = rows.found.len();
        rows.found.retain(|row| ids.insert(Arc::clone(&row.key.id)));
        rows.is_cut_short |= rows.found.len() < count;
    }
    Ok((!has_truncated_payload).then_some(rows))
}

fn query(layout: &Layout, read: &Read, truncate_at: Option<usize>, more_flags: &[(Flag, bool)]) -> Query {
    let table = &layout.table;
    // No condition may contain an SQL expression, or parse a payload.
    let has_type_column = table.type_source == TypeSource::Column && table.column("event_type").is_some();
    let flags = [
        (Flag::ONWARD, read.after.is_some()),
        // The horizon is the highest sequence to read.
        (Flag::HORIZON, read.horizon.is_some()),
        (Flag::EXCLUDING, !read.excluded_ids.is_empty()),
        (Flag::EXCLUDING_TYPES, has_type_column && !read.excluded_types.is_empty()),
        (Flag::EXCLUDING_AGGREGATES, !read.excluded_aggregates.is_empty()),
        // Leave out the rows that are skipped for a while, because they could not be read or written.
        (Flag::SKIPPING, read.has_skipped_rows),
        (Flag::UNMEASURED, truncate_at.is_some()),
    ];

    let select = layout.query(sql::SOURCE_READ, &[&flags, more_flags].concat()).set("limit", read.limit);
    let select =
        layout.bind_aggregates(layout.bind_excluded(select, &read.excluded_ids), &read.excluded_aggregates);
    let mut select =
        select.cases("types", layout.pad_list(&read.excluded_types).map(|it| it.clone().into_bytes()));

    if let Some(sequence) = &table.sequence {
        select = select.set("horizon", bind_text(read.horizon.clone(), layout.columns[sequence].kind));
    }
    if let Some(truncate_at) = truncate_at {
        select = select.set("cut", truncate_at as u64);
    }
    match &read.after {
        Some(cursor) => layout.bind_cursor(select, cursor),
        None => select,
    }
}
