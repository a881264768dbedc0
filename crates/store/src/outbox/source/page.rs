//! One read of a pass: the next rows of a source table, within a limit of rows and of bytes.
//!
//! Usually a read takes only small payloads. It measures the others, and a second query fetches those that fit. The
//! server must convert a JSON value to text for each of these steps, so while the payloads are known to be of medium
//! size, a read takes them all at once.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::expression::UNEVALUATED;
use super::key::Key;
use super::layout::{Cursor, Layout};
use super::row::Found;
use crate::driver::session::{Query, Session};
use crate::driver::unit::UnitError;
use crate::sql;

/// Maximum number of held rows that the query itself leaves out. The server compares each row with all of them.
pub(super) const EXCLUDED_MAX: usize = 1024;
/// The sizes of an event that is too large for the usual read, but small enough to be read unmeasured.
const MEDIUM_BYTES: std::ops::Range<usize> = 4096..128 << 10;
/// The number of rows that are read at once where the size of their events is unknown.
pub(super) const UNMEASURED_ROWS_MAX: usize = 32;

pub(super) struct Read {
    pub(super) after: Option<Cursor>,
    /// The ids of rows that the relay holds and the query could return. They are listed before the query, because
    /// their settles may commit at any time.
    pub(super) held: Vec<Arc<str>>,
    /// Whether some rows of the table are skipped for now (`consign_passed_by`).
    pub(super) has_skipped_rows: bool,
    /// Whether to take payloads of medium size at once.
    pub(super) expects_medium_rows: bool,
    pub(super) limit: u32,
    pub(super) bytes_max: usize,
}

#[derive(Default)]
pub(super) struct Page {
    pub(super) rows: Vec<Found>,
    /// The number of rows that the cursor advances by, with the held ones, and the last of them.
    pub(super) seen: u32,
    pub(super) last: Option<Cursor>,
    /// The size of those rows, and of the largest.
    pub(super) bytes: usize,
    largest_bytes: usize,
    /// Whether the query returned more rows than fit the limit of bytes.
    pub(super) hit_byte_limit: bool,
    pub(super) took: Duration,
}

impl Page {
    /// Returns the result of a poll that found no row.
    pub(super) fn empty(took: Duration) -> Self {
        Self { took, ..Self::default() }
    }

    pub(super) fn has_medium_rows(&self) -> bool {
        MEDIUM_BYTES.contains(&self.largest_bytes)
    }
}

impl Read {
    pub(super) async fn run(&self, session: &mut Session<'_>, layout: &Layout) -> Result<Page, UnitError> {
        let began = Instant::now();
        let cut = self.expects_medium_rows.then(|| layout.unmeasured_bytes(MEDIUM_BYTES.end)).flatten();
        let mut page = match self.select(session, layout, cut, &[]).await? {
            Some(page) => page,
            None => self.select(session, layout, None, &[]).await?.expect("no payload is cut"),
        };
        page.took = began.elapsed();
        // In ordered mode, the transaction that copies the rows to the retry table reads their payloads.
        if !layout.reading.is_ordered {
            let large: Vec<Key> = page.rows.extract_if(.., |row| row.is_partial).map(|row| row.key).collect();
            page.rows.extend(layout.fetch_where(session, &large, &[layout.unmeasured_flag()]).await?);
        }
        Ok(page)
    }

    /// Repeats a read that an SQL expression has failed. It lists the rows first, and then evaluates a few at a time.
    pub(super) async fn run_isolating(
        &self,
        session: &mut Session<'_>,
        layout: &Layout,
    ) -> Result<Page, UnitError> {
        let listed = self.select(session, layout, None, &[UNEVALUATED]).await?.expect("no payload is cut");
        let keys: Vec<Key> = listed.rows.into_iter().map(|row| row.key).collect();
        let mut page = Page { hit_byte_limit: true, ..Page::default() };
        for keys in keys.chunks(UNMEASURED_ROWS_MAX) {
            let mut found = layout.select_isolating(session, keys, &[]).await?;
            for key in keys {
                // The page ends before a row that has changed, so that no later row overtakes it.
                let place =
                    found.iter().position(|row| row.key.id == key.id && row.key.checksum == key.checksum);
                let Some(mut row) = place.map(|place| found.swap_remove(place)) else { return Ok(page) };
                if page.bytes + row.key.bytes > self.bytes_max && page.seen > 0 {
                    return Ok(page);
                }
                row.key.tries = key.tries;
                page.seen += 1;
                page.bytes += row.key.bytes;
                page.last = Some(Cursor { id: Arc::clone(&key.id), sequence: row.sequence.take() });
                page.rows.push(row);
            }
        }
        Ok(Page { seen: listed.seen, last: listed.last, hit_byte_limit: listed.hit_byte_limit, ..page })
    }

    /// Runs the query. With `cut`, it takes that many bytes of each payload, and returns `None` if one is that long.
    async fn select(
        &self,
        session: &mut Session<'_>,
        layout: &Layout,
        cut: Option<usize>,
        words: &[(&str, bool)],
    ) -> Result<Option<Page>, UnitError> {
        let (excluded, other_held) = self.held.split_at(self.held.len().min(EXCLUDED_MAX));
        let other_held: HashSet<&Arc<str>> = other_held.iter().collect();
        let mut page = Page::default();
        let mut last_id = None;
        let mut last_sequence = None;
        let mut has_cut_payload = false;
        let take = &mut |row| {
            if page.hit_byte_limit || has_cut_payload {
                return Ok(());
            }
            let mut found = layout.decode_row(&row)?;
            has_cut_payload = cut.is_some_and(|cut| found.read_bytes >= cut);
            let bytes = page.bytes.saturating_add(found.key.bytes);
            page.hit_byte_limit = bytes > self.bytes_max && page.seen > 0;
            if !page.hit_byte_limit {
                page.seen += 1;
                page.bytes = bytes;
                page.largest_bytes = page.largest_bytes.max(found.key.bytes);
                last_id = Some(Arc::clone(&found.key.id));
                last_sequence = found.sequence.take();
                page.rows.extend((!other_held.contains(&found.key.id)).then_some(found));
            }
            Ok(())
        };
        self.query(layout, excluded, cut, words).each(session, take).await?;
        if !layout.has_unique_id {
            let mut ids = HashSet::new();
            page.rows.retain(|row| ids.insert(row.key.id.clone()));
        }
        page.last = last_id.map(|id| Cursor { id, sequence: last_sequence });
        Ok((!has_cut_payload).then_some(page))
    }

    fn query(
        &self,
        layout: &Layout,
        excluded: &[Arc<str>],
        cut: Option<usize>,
        words: &[(&str, bool)],
    ) -> Query {
        let flags = [
            ("onward", self.after.is_some()),
            ("excluding", !excluded.is_empty()),
            ("passing", self.has_skipped_rows),
            ("unmeasured", cut.is_some()),
        ];
        let mut select = (layout.query(sql::INTAKE_READ, &[&flags, words].concat()).set("limit", self.limit))
            .cases("held", layout.pad_list(excluded).map(|id| layout.key.bind(id)));
        if let Some(cut) = cut {
            select = select.set("cut", cut as u64);
        }
        match &self.after {
            Some(cursor) => layout.bind_cursor(select, cursor),
            None => select,
        }
    }
}
