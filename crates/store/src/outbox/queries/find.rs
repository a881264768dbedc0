//! Counts and lists events by an operator's filter or by the start of their id, examining a bounded number of
//! rows.
//!
//! If this outbox is the retry table of a source table that keeps its rows, `self.source_rows` answers for both
//! tables.

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::catalog::index_on;
use crate::driver::database::Backend;
use crate::driver::session::{Query, Row};
use crate::flag::Flag;
use crate::operators::criteria::{Count, Criteria, EXAMINED_MAX, FoundEvent, Page, Position};
use crate::operators::walk::age;
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql::{EVENT_COUNT, EVENT_EDGE, EVENT_FIND, EVENT_PREFIX, File};
use crate::table::ids::IdKind;
use crate::table::numbers::count;

impl<D: Backend> Outbox<D> {
    /// Returns whether the table has the pending index. Without it, every count and list scans the table.
    pub async fn has_pending_index(&self) -> Result<bool, StoreError> {
        let outbox = self.without_backend_type();
        let reading = self.store().read(move |session| {
            async move { index_on(session, outbox.mapping(), &["status", "available_at"]).await }.boxed()
        });
        Ok(reading.await?.is_some())
    }

    /// Counts the matching events among the oldest or newest [`EXAMINED_MAX`] rows.
    pub async fn count(&self, criteria: &Criteria, newest_first: bool) -> Result<Count, StoreError> {
        if let Some(source_rows) = &self.source_rows {
            return source_rows.count(criteria, newest_first).await;
        }
        let prepared = self.prepared().await?;
        let select = self.filter_query(EVENT_COUNT, &prepared, criteria, &[(Flag::NEWEST, newest_first)]);
        let read = |row: &Row| {
            let is_capped = row.get::<i64>("examined")? >= EXAMINED_MAX.into();
            Ok(Count { matched: count(row.get("matched")?), is_capped })
        };
        Ok(self.store().list(select.set("depth", EXAMINED_MAX), read).await?.pop().unwrap_or_default())
    }

    /// Returns up to `limit` matching events by due time, among the [`EXAMINED_MAX`] rows that follow `after`.
    pub async fn find(
        &self,
        criteria: &Criteria,
        newest_first: bool,
        after: Option<&Position>,
        limit: u32,
    ) -> Result<Page<FoundEvent, Position>, StoreError> {
        if let Some(source_rows) = &self.source_rows {
            return source_rows.find(criteria, newest_first, after, limit).await;
        }

        let prepared = self.prepared().await?;
        let select = |file, bounded| {
            let flags =
                [(Flag::NEWEST, newest_first), (Flag::BEHIND, after.is_some()), (Flag::BOUNDED, bounded)];
            self.filter_query(file, &prepared, criteria, &flags)
                .set("due_at", after.map(|after| &after.due_at))
                .set("id", after.map(|after| prepared.ids.bind(&after.event_id)))
        };

        // A filter that matches few rows could scan the whole table. So first find the *edge* in the index:
        // the last row that this page may examine, and the row beyond it, where the search stops.
        let mut edge = Vec::new();
        if criteria.reads_rows() {
            let select = select(EVENT_EDGE, false).set("depth", EXAMINED_MAX - 1);
            edge = self.store().list(select, |row| decode_position(row, &prepared)).await?;
        }

        let beyond = edge.get(1).and_then(Option::as_ref);
        let select = select(EVENT_FIND, beyond.is_some())
            .set("edge_due_at", beyond.map(|beyond| &beyond.due_at))
            .set("edge_id", beyond.map(|beyond| prepared.ids.bind(&beyond.event_id)))
            .set("limit", limit.saturating_add(1));
        let found = self.store().list(select, |row| decode_event(row, &prepared)).await?;

        // If the page is not full and rows lie beyond the edge, the next page starts at the edge.
        let last_examined = beyond.and(edge.first()).cloned().flatten();
        Ok(Page::new(found, limit, last_examined, |last| last.position.clone()))
    }

    /// Returns up to `limit` events whose id starts with `prefix`, ignoring ASCII case.
    ///
    /// UUIDs that are not stored in the order of their text are searched [`EXAMINED_MAX`] at a time. To
    /// continue, pass the result's [`Page::next`] as `after`.
    pub async fn find_by_prefix(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
    ) -> Result<Page<FoundEvent, String>, StoreError> {
        if let Some(source_rows) = &self.source_rows {
            return source_rows.find_by_prefix(prefix, after, limit).await;
        }

        let prepared = self.prepared().await?;
        let ids = &prepared.ids;
        let is_uuid = matches!(ids.kind(), IdKind::Uuid | IdKind::Bytes(_));
        // Some collations sort other ids between those with the prefix, so read more than the limit.
        let depth = if is_uuid { EXAMINED_MAX } else { limit.saturating_mul(10) };
        // Event ids may have a configured prefix of their own, which the operator may have left out.
        let start = format!("{}{}", ids.prefix(), prefix.strip_prefix(ids.prefix()).unwrap_or(prefix));

        let mut found = Vec::new();
        let mut edge = None;
        // Read the ranges of the id index that can hold a match, such as 42, 420 to 429 and so on for numeric
        // ids. A range can also hold other ids, so check each one.
        for (first, last) in ids.ranges(&start) {
            let flags = [
                (Flag::RANGED, last.is_some()),
                // UUIDs are read in descending order and continue below `after`. Other ids continue above it.
                (Flag::NEWEST, is_uuid),
                (Flag::RESUMED, is_uuid && after.is_some()),
                (Flag::BEHIND, !is_uuid && after.is_some()),
            ];
            let select = self
                .search_query(EVENT_PREFIX, &prepared, flags)
                .set("first_id", ids.bind(&first))
                .set("last_id", last.as_deref().map(|last| ids.bind(last)))
                .set("id", after.map(|after| ids.bind(after)))
                .set("depth", depth);
            let read = self.store().list(select, |row| ids.find(row, "event_id")).await?;

            // If the limit on examined UUIDs was reached, the next page continues after the last one.
            edge = read.get(EXAMINED_MAX as usize - 1).filter(|_| is_uuid).cloned().flatten();
            let starts =
                |id: &String| id.get(..start.len()).is_some_and(|it| it.eq_ignore_ascii_case(&start));
            found.extend(read.into_iter().flatten().filter(starts));
            if found.len() > limit as usize {
                break;
            }
        }

        let Page { items, next, is_cut } = Page::new(found, limit, edge, |last| Some(last.clone()));
        Ok(Page { items: self.find_by_ids(&items).await?, next, is_cut })
    }

    /// Returns the events with these ids, newest first.
    pub async fn find_by_ids(&self, ids: &[String]) -> Result<Vec<FoundEvent>, StoreError> {
        if let Some(source_rows) = &self.source_rows {
            return source_rows.find_by_ids(ids).await;
        }
        let prepared = self.prepared().await?;
        let select = self
            .search_query(EVENT_FIND, &prepared, [(Flag::BY_ID, true), (Flag::NEWEST, true)])
            .list("ids", prepared.ids.bind_all(ids.iter().map(String::as_str)))
            .set("limit", EXAMINED_MAX);
        self.store().list(select, |row| decode_event(row, &prepared)).await
    }

    /// Renders `file` with the operator's filter and the further template `flags`.
    fn filter_query(
        &self,
        file: File,
        prepared: &Prepared,
        criteria: &Criteria,
        flags: &[(Flag, bool)],
    ) -> Query {
        let flags = flags.iter().copied().chain(criteria.flags());
        // The combinations of flags would fill the cache of prepared statements.
        criteria.bind(self.search_query(file, prepared, flags)).once()
    }
}

/// Returns the row's position for paging; `None` if it has no due time or no usable id.
fn decode_position(row: &Row, prepared: &Prepared) -> Result<Option<Position>, sqlx::Error> {
    let both = row.get::<Option<String>>("due_cursor")?.zip(prepared.ids.find(row, "event_id")?);
    Ok(both.map(|(due_at, event_id)| Position { due_at, event_id }))
}

fn decode_event(row: &Row, prepared: &Prepared) -> Result<FoundEvent, sqlx::Error> {
    Ok(FoundEvent {
        event: super::dead::decode_dead_event(row, prepared)?,
        due_at: row.get("due_at")?,
        age: age(row, "age_seconds")?,
        position: decode_position(row, prepared)?,
    })
}
