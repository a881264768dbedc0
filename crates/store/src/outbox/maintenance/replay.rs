//! Scans the outbox for the events that a replay selects.
//!
//! A replay publishes SENT events again. This file only finds them, page by page, and `decide.rs` makes them due. A
//! *position* is a row's `sequence`, or its event id in a table without that column. If this outbox is the retry
//! table of a source table that keeps its rows, `self.source_rows` scans both tables.

use std::time::Duration;

use consign_core::event::EventId;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::Backend;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, query};
use crate::flag::Flag;
use crate::operators::destination;
use crate::operators::replay::{ReplayEvent, ReplayFilter, ReplayPage};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql::{MOMENT, REPLAY_PAGE};
use crate::table::introspection::ColumnKind;
use crate::table::numbers::{count, micros};

impl<D: Backend> Outbox<D> {
    /// Returns the database's current time minus `ago`, as text.
    pub async fn moment(&self, ago: Duration) -> Result<String, StoreError> {
        let select = query(&Sql::own(self.dialect(), MOMENT)).set("ago", micros(ago));
        self.store().read(|session| async { Ok(select.fetch_one(session).await?.get(0)?) }.boxed()).await
    }

    /// Reads up to `rows` rows after the position `after`, and returns those that match `filter`. A filter
    /// with ids is read as one page. Fails with [`StoreError::Data`] if `after` is not a valid position.
    pub async fn replay_page(
        &self,
        filter: &ReplayFilter,
        after: Option<&str>,
        rows: u32,
    ) -> Result<ReplayPage, StoreError> {
        if let Some(source_rows) = &self.source_rows {
            return source_rows.replay_page(filter, after, rows).await;
        }

        let prepared = self.prepared().await?;
        let shape = &prepared.shape;
        let flags = [
            (Flag::BY_EVENT_TYPE, filter.event_type.is_some()),
            (Flag::BY_DESTINATION, filter.destination.is_some()),
            (Flag::BY_AGGREGATE, filter.aggregate.is_some()),
            (Flag::BY_FROM, filter.from.is_some()),
            (Flag::BY_UNTIL, filter.until.is_some()),
            (Flag::BY_ID, !filter.ids.is_empty()),
            (Flag::AFTER, after.is_some()),
        ];
        let limit = if filter.ids.is_empty() { rows.max(1) } else { u32::MAX };

        // Bind a numeric aggregate id as a number, so that ids above 2^53 are not rounded.
        let by_number = shape.column("aggregate_id").is_some_and(|column| column.kind == ColumnKind::Integer);
        let aggregate = match &filter.aggregate {
            Some(id) if by_number => id.parse().map_or(Bind::Null, |id: i64| Bind::Integer(id.into())),
            other => other.as_deref().into(),
        };

        let select = self
            .search_query(REPLAY_PAGE, &prepared, flags)
            .set("event_type", &filter.event_type)
            .set("aggregate", aggregate)
            .set("from", &filter.from)
            .set("until", &filter.until)
            // The ids stay in one statement, because the page is in scan order.
            .cases("ids", prepared.ids.bind_all(filter.ids.iter().map(EventId::as_str)))
            .set("after", after.map(|position| bind_position(&prepared, position)).transpose()?)
            .set("limit", limit)
            .once();
        let select = destination::bind_destination(select, filter.destination.as_ref());

        let reading = self.store().read(move |session| {
            async move {
                let ids = &prepared.ids;
                let has_sequence = prepared.shape.has("sequence");
                let found = select.fetch_all(session).await?;
                let mut page =
                    ReplayPage { more: found.len() as u64 == u64::from(limit), ..ReplayPage::default() };
                for row in &found {
                    let position =
                        if has_sequence { row.get("position")? } else { ids.read(row, "position")? };
                    if row.get::<bool>("chosen")? {
                        let age = row.get::<Option<i64>>("age")?.unwrap_or_default();
                        page.chosen.push(ReplayEvent {
                            event_id: EventId::stored(ids.read(row, "event_id")?),
                            position: position.clone(),
                            at: row.get::<Option<String>>("at")?.unwrap_or_default(),
                            age: Duration::from_secs(count(age)),
                        });
                    }
                    page.last = Some(position);
                }
                Ok(page)
            }
            .boxed()
        });
        reading.await
    }
}

fn bind_position<'p>(prepared: &Prepared, position: &'p str) -> Result<Bind<'p>, StoreError> {
    let (value, meaning) = if prepared.shape.has("sequence") {
        (position.parse::<i64>().ok().map(Into::into), "a sequence number")
    } else {
        (prepared.ids.key(position).map(|_| prepared.ids.bind(position)), "an event id")
    };
    value.ok_or_else(|| {
        StoreError::Data(format!(
            "{position:?} is not a valid replay position: in this table, a position is {meaning}"
        ))
    })
}
