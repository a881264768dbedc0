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
use crate::driver::session::{Bind, Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::operators::destination;
use crate::operators::replay::{ReplayEvent, ReplayFilter, ReplayPage};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql::{File, MOMENT, REPLAY_EDGE, REPLAY_PAGE};
use crate::table::introspection::ColumnKind;
use crate::table::numbers::{count, micros};

impl<D: Backend> Outbox<D> {
    /// Returns the database's current time minus `ago`, as text.
    pub async fn moment(&self, ago: Duration) -> Result<String, StoreError> {
        let select = query(&Sql::own(self.dialect(), MOMENT)).set("ago", micros(ago));
        self.store().read(|session| async { Ok(select.fetch_one(session).await?.get(0)?) }.boxed()).await
    }

    /// Examines up to `rows` rows after the position `after`, and returns those that match `filter`. A filter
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
        let after =
            after.map(|position| bind_position(&prepared, position)).transpose()?.map(Bind::into_owned);
        let filter = filter.clone();
        let outbox = self.without_backend_type();
        let reading = self.store().read(move |session| {
            async move {
                let scan = ReplayScan { outbox: &outbox, prepared: &prepared, filter: &filter, after };
                let next = if filter.ids.is_empty() { scan.find_edge(session, rows).await? } else { None };
                Ok(ReplayPage { chosen: scan.select(session, next.as_deref()).await?, next })
            }
            .boxed()
        });
        reading.await
    }
}

/// The rest of a replay's scan.
struct ReplayScan<'a> {
    outbox: &'a Outbox,
    prepared: &'a Prepared,
    filter: &'a ReplayFilter,
    after: Option<Bind<'static>>,
}

impl ReplayScan<'_> {
    /// Returns the position of the last of the next `rows` rows, or `None` if fewer remain.
    async fn find_edge(&self, session: &mut Session<'_>, rows: u32) -> Result<Option<String>, UnitError> {
        let is_indexed =
            self.filter.aggregate.is_some() && self.outbox.has_index_on(session, "aggregate_id").await?;
        let select =
            self.query(REPLAY_EDGE, &[(Flag::INDEXED, is_indexed)]).set("depth", rows.saturating_sub(1));
        Ok(select.fetch_optional(session).await?.map(|row| self.read_position(&row)).transpose()?)
    }

    /// Returns the matching events up to the position `edge`.
    async fn select(
        &self,
        session: &mut Session<'_>,
        edge: Option<&str>,
    ) -> Result<Vec<ReplayEvent>, UnitError> {
        let Self { filter, prepared, .. } = *self;
        let flags = [
            (Flag::BY_EVENT_TYPE, filter.event_type.is_some()),
            (Flag::BY_DESTINATION, filter.destination.is_some()),
            (Flag::BY_AGGREGATE, filter.aggregate.is_some()),
            (Flag::BY_FROM, filter.from.is_some()),
            (Flag::BY_UNTIL, filter.until.is_some()),
            (Flag::BY_ID, !filter.ids.is_empty()),
            (Flag::BOUNDED, edge.is_some()),
        ];
        let select = self
            .query(REPLAY_PAGE, &flags)
            .set("event_type", &filter.event_type)
            .set("from", &filter.from)
            .set("until", &filter.until)
            // The ids stay in one statement, because the page is in scan order.
            .cases("ids", prepared.ids.bind_all(filter.ids.iter().map(EventId::as_str)))
            .set("edge", edge.map(|position| bind_position(prepared, position)).transpose()?);
        let rows =
            destination::bind_destination(select, filter.destination.as_ref()).fetch_all(session).await?;

        let decode = |row: &Row| {
            Ok(ReplayEvent {
                event_id: EventId::stored(prepared.ids.read(row, "event_id")?),
                position: self.read_position(row)?,
                at: row.get::<Option<String>>("at")?.unwrap_or_default(),
                age: Duration::from_secs(count(row.get::<Option<i64>>("age")?.unwrap_or_default())),
            })
        };
        rows.iter().map(decode).collect()
    }

    fn query(&self, file: File, flags: &[(Flag, bool)]) -> Query {
        // Bind a numeric aggregate id as a number, so that ids above 2^53 are not rounded.
        let column = self.prepared.shape.column("aggregate_id");
        let aggregate = match &self.filter.aggregate {
            Some(id) if column.is_some_and(|column| column.kind == ColumnKind::Integer) => {
                id.parse().map_or(Bind::Null, |id: i64| Bind::Integer(id.into()))
            }
            other => other.as_deref().into(),
        };
        let flags = flags.iter().copied().chain([(Flag::AFTER, self.after.is_some())]);
        let select = self.outbox.search_query(file, self.prepared, flags);
        select.set("aggregate", aggregate).set("after", self.after.clone()).once()
    }

    fn read_position(&self, row: &Row) -> Result<String, sqlx::Error> {
        if self.prepared.shape.has("sequence") {
            row.get("position")
        } else {
            self.prepared.ids.read(row, "position")
        }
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
