//! Reads the sent events of an outbox in the order of an index, for continuous verification.
//!
//! An ordinary outbox is read by `(available_at, event_id)`. A retry, a requeue and a replay move `available_at` to the
//! present, so such an event appears as a new one. `outbox/source/sent_index.rs` reads source tables.
//!
//! Verification checks that each sent event has its markers, and stores how far it has come as a [`Position`]: a
//! value of the indexed column, and an event id. A [`Range`] starts after one position and includes another.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use consign_core::event::Event;
use consign_core::ports::StoreError;
use consign_core::verification::{Page, Position, Range, RangeCount};
use futures_util::FutureExt;

use crate::driver::catalog::new_index::NewIndex;
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, query};
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::outbox::queries::walk::decode_outbox_row;
use crate::outbox::source::Intake;
use crate::sql::{self, File};
use crate::table::mapping::Identifier;
use crate::table::numbers::count;

/// Pages start small, because the size of the payloads is unknown.
const FIRST_PAGE_ROWS: usize = 32;
const PAGE_ROWS_MAX: usize = 500;
/// A page ends early once its payloads have this size.
pub(in crate::outbox) const PAGE_BYTES: usize = 4 << 20;

/// A sent row of an outbox.
#[derive(Debug)]
pub struct SentRow {
    /// `None` if the row can no longer be read as an event.
    pub event: Option<Event>,
    /// The time since the event was created, if the table stores it.
    pub age: Option<Duration>,
    /// The time since the event was sent, or else `age`.
    pub since_sent: Option<Duration>,
}

impl SentRow {
    pub(in crate::outbox) fn payload_bytes(&self) -> usize {
        self.event.as_ref().and_then(|event| event.payload.as_ref()).map_or(0, bytes::Bytes::len)
    }
}

/// The sent events of one outbox.
#[derive(Debug)]
pub struct SentIndex {
    table: SentTable,
    identity: String,
    /// The number of rows that the next page asks for.
    page_rows: AtomicUsize,
}

#[derive(Debug)]
enum SentTable {
    Own(Outbox),
    Source(Intake),
}

impl SentIndex {
    /// Checks that an index has the sent events in order. Otherwise, the inner error says how to create one.
    pub async fn open(outbox: &Outbox) -> Result<Result<Self, String>, StoreError> {
        let (table, identity) = match &outbox.source_rows {
            Some(source_rows) => (
                SentTable::Source(source_rows.source.clone()),
                source_rows.source.sent_index_identity().await?,
            ),
            None => (SentTable::Own(outbox.clone()), own_identity(outbox).await?),
        };
        Ok(identity.map(|identity| Self { table, identity, page_rows: FIRST_PAGE_ROWS.into() }))
    }

    /// Names the table, the column and the form of ids. A position is valid only for the same identity.
    pub fn identity(&self) -> &str {
        &self.identity
    }

    /// Returns the position of the last sent event.
    pub async fn newest(&self) -> Result<Option<Position>, StoreError> {
        let outbox = match &self.table {
            SentTable::Own(outbox) => outbox,
            SentTable::Source(source) => return source.newest_sent().await,
        };
        let prepared = outbox.prepared().await?;
        let select = query(&Sql::new(outbox.dialect(), sql::SENT_NEWEST, &prepared.names, &prepared.shape));
        Ok(outbox.store().list(select, |row| position(row, &prepared)).await?.pop())
    }

    /// Returns the position of the last sent event of a range.
    pub async fn last_sent(&self, range: &Range) -> Result<Option<Position>, StoreError> {
        let outbox = match &self.table {
            SentTable::Own(outbox) => outbox,
            SentTable::Source(source) => return source.last_sent_in(range).await,
        };
        let prepared = outbox.prepared().await?;
        let select = range_query(outbox, &prepared, sql::SENT_RANGE_LAST, range);
        Ok(outbox.store().list(select, |row| position(row, &prepared)).await?.pop())
    }

    /// Returns the position of the last event of a range that is yet to be sent, and the number of such events.
    pub async fn last_unsent(&self, range: &Range) -> Result<Option<(Position, u64)>, StoreError> {
        let outbox = match &self.table {
            SentTable::Own(outbox) => outbox,
            SentTable::Source(source) => return source.last_unsent_in(range).await,
        };
        let prepared = outbox.prepared().await?;
        let select = range_query(outbox, &prepared, sql::UNSENT_RANGE_LAST, range);
        let decode = |row: &Row| Ok((position(row, &prepared)?, count(row.get("unsent")?)));
        Ok(outbox.store().list(select, decode).await?.pop())
    }

    /// Counts the sent events of a range, and checks whether the range also has unsent ones.
    pub async fn count(&self, range: &Range) -> Result<RangeCount, StoreError> {
        let decode =
            |row: &Row| Ok(RangeCount { sent: count(row.get("sent")?), has_unsent: row.get("has_unsent")? });
        let (outbox, select) = match &self.table {
            SentTable::Own(outbox) => {
                (outbox, range_query(outbox, &*outbox.prepared().await?, sql::SENT_RANGE_COUNT, range))
            }
            SentTable::Source(source) => {
                (&source.outbox, source.sent_range_query(sql::SOURCE_SENT_RANGE_COUNT, range).await?)
            }
        };
        let counted = outbox.reset_if_stale(outbox.store().list(select, decode).await)?.pop();
        counted.ok_or_else(|| StoreError::Data("the count of sent events returned no row".into()))
    }

    /// Reads the first events of a range.
    pub async fn read(&self, range: &Range) -> Result<Page<SentRow>, StoreError> {
        // If this read fails or is abandoned, its page may have been too large.
        let limit = self.page_rows.swap(FIRST_PAGE_ROWS, Ordering::Relaxed);
        let mut page = match &self.table {
            SentTable::Own(outbox) => read_own(outbox, range, limit).await?,
            SentTable::Source(source) => source.read_sent(range, limit).await?,
        };
        page.is_last |= page.events.last().is_none_or(|(position, _)| *position == range.through);
        // Size the next page by the average payload of this one.
        let bytes: usize = page.events.iter().map(|(_, row)| row.payload_bytes()).sum();
        let fitting = (PAGE_BYTES * page.events.len()).checked_div(bytes).unwrap_or(PAGE_ROWS_MAX);
        self.page_rows.store(fitting.clamp(1, PAGE_ROWS_MAX), Ordering::Relaxed);
        Ok(page)
    }
}

/// Returns the [identity](SentIndex::identity) of an ordinary outbox, or else how to create the index that it
/// lacks.
async fn own_identity(outbox: &Outbox) -> Result<Result<String, String>, StoreError> {
    let prepared = outbox.prepared().await?;
    let table = outbox.mapping().table();
    let owned = table.clone();
    let indexes = outbox.store().read(|session| async move { session.indexes(&owned).await }.boxed()).await?;
    let columns = ["status", "available_at", "event_id"].map(|standard| &prepared.names[standard]);
    let needed = [columns[0], columns[1]].map(|name| name.as_str().to_ascii_lowercase());
    if indexes.iter().any(|index| !index.partial && index.columns().starts_with(&needed)) {
        return Ok(Ok(format!("{table} {} {}", columns[1], prepared.ids.prefix())));
    }
    Ok(Err(advise_index(outbox, table, &columns).await?))
}

/// Returns advice on how to create an index on `columns`.
pub(in crate::outbox) async fn advise_index(
    outbox: &Outbox,
    table: &Identifier,
    columns: &[&Identifier],
) -> Result<String, StoreError> {
    let quote = outbox.dialect().quote;
    let columns: Vec<String> = columns.iter().map(|name| name.quoted(quote)).collect();
    let index = NewIndex {
        table: table.clone(),
        name: format!("{:.50}_sent", table.local()),
        is_unique: false,
        definition: format!("({})", columns.join(", ")),
    };
    let statements = index.statements_for(outbox.store()).await?;
    Ok(format!("run {statements}"))
}

async fn read_own(outbox: &Outbox, range: &Range, limit: usize) -> Result<Page<SentRow>, StoreError> {
    let prepared = outbox.prepared().await?;
    let select = range_query(outbox, &prepared, sql::SENT_RANGE, range).set("limit", limit as u64);
    let reading = outbox.store().read(move |session| {
        async move {
            let mut events = Vec::new();
            let mut bytes = 0;
            let mut take = |row: Row| {
                if bytes < PAGE_BYTES {
                    let walked = decode_outbox_row(&row, &prepared)?.walked;
                    let sent =
                        SentRow { event: Some(walked.event), age: walked.age, since_sent: walked.rest };
                    bytes += sent.payload_bytes();
                    events.push((position(&row, &prepared)?, sent));
                }
                Ok(())
            };
            select.each(session, &mut take).await?;
            Ok(Page { is_last: events.len() < limit && bytes < PAGE_BYTES, events })
        }
        .boxed()
    });
    reading.await
}

fn range_query(outbox: &Outbox, prepared: &Prepared, file: File, Range { after, through }: &Range) -> Query {
    let flags = [(Flag::AFTER, after.is_some()), prepared.order_index.flag()];
    query(&Sql::with_flags(outbox.dialect(), file, &prepared.names, &prepared.shape, flags))
        .set("due_at", after.as_ref().map(|after| after.value.as_str()))
        .set("id", after.as_ref().map(|after| prepared.ids.bind(&after.event_id)))
        .set("last_due_at", through.value.as_str())
        .set("last_id", prepared.ids.bind(&through.event_id))
}

fn position(row: &Row, prepared: &Prepared) -> Result<Position, sqlx::Error> {
    Ok(Position { value: row.get("due_at")?, event_id: prepared.ids.read(row, "event_id")? })
}
