//! Lists the events with one status, page by page.

use consign_core::ports::StoreError;

use crate::driver::database::Backend;
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, query};
use crate::flag::{Flag, status_flags};
use crate::operators::record::{EventFilter, ListedEvent};
use crate::operators::walk::age;
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql::{EVENT_LIST, File};
use crate::table::numbers::count;

impl<D: Backend> Outbox<D> {
    /// Returns one page of events. It uses keyset pagination, so later pages cost no more than the first.
    pub async fn list(&self, filter: EventFilter<'_>) -> Result<Vec<ListedEvent>, StoreError> {
        let prepared = self.prepared().await?;
        let flags = [(Flag::NEWEST, filter.newest_first), (Flag::BEHIND, filter.behind.is_some())];
        let flags = flags.into_iter().chain(status_flags(filter.status));
        let mut select = self.search_query(EVENT_LIST, &prepared, flags).set("status", filter.status);
        // `behind` is the last event of the previous page.
        if let Some((due_at, event_id)) = filter.behind {
            select = select.set("due_at", due_at).set("id", prepared.ids.bind(event_id));
        }
        let event = |row: &Row| {
            Ok(ListedEvent {
                event_id: prepared.ids.read(row, "event_id")?,
                event_type: row.get("event_type")?,
                aggregate_id: row.get("aggregate_id")?,
                attempts: row.get::<Option<i64>>("attempts")?.map_or(0, count),
                due_at: row.get("due_at")?,
                age: age(row, "age_seconds")?,
                last_error: if row.has("last_error") { row.get("last_error")? } else { None },
            })
        };
        self.store().list(select.set("limit", filter.limit), event).await
    }

    /// Renders a read-only query on the outbox table for an operator's input. A value that its column cannot hold,
    /// such as a malformed UUID, [finds no rows](Query::searching) instead of failing.
    pub(in crate::outbox) fn search_query(
        &self,
        file: File,
        prepared: &Prepared,
        flags: impl IntoIterator<Item = (Flag, bool)>,
    ) -> Query {
        query(&Sql::with_flags(self.dialect(), file, &prepared.names, &prepared.shape, flags)).searching()
    }
}
