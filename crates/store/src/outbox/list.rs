//! Lists the events with one status, page by page.

use consign_core::ports::StoreError;

use crate::driver::database::Backend;
use crate::driver::session::{Row, query};
use crate::operators::record::{EventFilter, ListedEvent};
use crate::operators::walk::age;
use crate::outbox::Outbox;
use crate::outbox::settling::count;
use crate::sql::EVENT_LIST;
use crate::statement::text::Text;

impl<D: Backend> Outbox<D> {
    /// Returns one page of events. It uses keyset pagination, so later pages cost no more than the first.
    pub async fn list(&self, filter: EventFilter<'_>) -> Result<Vec<ListedEvent>, StoreError> {
        let prepared = self.prepared().await?;
        let words = [("newest", filter.newest_first), ("behind", filter.behind.is_some())];
        let text =
            Text::with_words(self.dialect(), EVENT_LIST, self.mapping().names(), &prepared.shape, words);
        let mut select = query(&text).bind(prepared.statuses.word(filter.status));
        if let Some((due_at, event_id)) = filter.behind {
            select = select.bind(due_at).bind(due_at).bind(prepared.ids.bind(event_id));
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
        self.store().list(select.bind(filter.limit), event).await
    }
}
