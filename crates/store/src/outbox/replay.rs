//! Scans the outbox for the events that a replay selects.

use std::time::Duration;

use consign_core::event::EventId;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::Backend;
use crate::driver::session::{Bind, query};
use crate::operators::destination;
use crate::operators::replay::{ReplayEvent, ReplayFilter, ReplayPage};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::outbox::settling::count;
use crate::outbox::settling::micros;
use crate::sql::{PURGE_LIMIT, REPLAY_PAGE};
use crate::statement::text::{Text, taken};
use crate::statement::{bucket, padded};
use crate::table::introspection::{ColumnKind, TableShape};

impl<D: Backend> Outbox<D> {
    /// Returns the database's current time minus `ago`, as text.
    pub async fn moment(&self, ago: Duration) -> Result<String, StoreError> {
        let ago = micros(ago);
        let reading = self.store().read(move |session| {
            async move {
                let row = query(&session.own(PURGE_LIMIT)).bind(Bind::Before(ago)).fetch_one(session).await?;
                Ok(row.get(0)?)
            }
            .boxed()
        });
        reading.await
    }

    /// Reads up to `rows` rows after the position `after`, and returns those that match `filter`. A filter
    /// with ids is read as one page. Fails with [`StoreError::Data`] if `after` is not a valid position.
    pub async fn replay_page(
        &self,
        filter: &ReplayFilter,
        after: Option<&str>,
        rows: u32,
    ) -> Result<ReplayPage, StoreError> {
        let (filter, prepared) = (filter.clone(), self.prepared().await?);
        let shape = &prepared.shape;
        let after = after.map(|position| read_position(&prepared, position)).transpose()?;
        let text = text(self, shape, &filter, after.as_ref());
        let own_destination = shape.has("destination");
        let limit = if filter.ids.is_empty() { rows.max(1) } else { u32::MAX };
        // Bind a numeric aggregate id as a number, so that ids above 2^53 are not rounded.
        let by_number = shape.column("aggregate_id").is_some_and(|column| column.kind == ColumnKind::Integer);
        let numbered = shape.has("sequence");
        let reading = self.store().read(move |session| {
            async move {
                let ids = &prepared.ids;
                let mut select = query(&text);
                if let Some(event_type) = &filter.event_type {
                    select = select.bind(event_type);
                }
                if let Some(destination) = &filter.destination {
                    if own_destination {
                        select = select.bind(&destination.name);
                    }
                    for types in destination.routes() {
                        select = select.bind(types.characters).bind(&types.text).bind(types.here);
                    }
                }
                if let Some(aggregate) = &filter.aggregate {
                    select = if by_number {
                        select.bind(aggregate.parse::<i64>().ok())
                    } else {
                        select.bind(aggregate)
                    };
                }
                for date in [&filter.from, &filter.until].into_iter().flatten() {
                    select = select.bind(date);
                }
                select = select.bind_all(ids.bind_all(padded(&filter.ids).map(EventId::as_str)));
                select = match &after {
                    Some(Position::Sequence(number)) => select.bind(*number),
                    Some(Position::Id(id)) => select.bind(ids.bind(id)),
                    None => select,
                };
                let found = select.bind(limit).fetch_all(session).await?;
                let mut page =
                    ReplayPage { more: found.len() as u64 == u64::from(limit), ..ReplayPage::default() };
                for row in &found {
                    let position = if numbered { row.get("position")? } else { ids.read(row, "position")? };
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

enum Position {
    Sequence(i64),
    Id(String),
}

fn read_position(prepared: &Prepared, position: &str) -> Result<Position, StoreError> {
    if !prepared.shape.has("sequence") {
        return match prepared.ids.key(position) {
            Some(_) => Ok(Position::Id(position.to_owned())),
            None => Err(StoreError::Data(format!(
                "{position:?} is not a valid replay position: in this table, a position is an event id"
            ))),
        };
    }
    let number = position.parse().map_err(|_| {
        StoreError::Data(format!(
            "{position:?} is not a valid replay position: in this table, a position is a sequence number"
        ))
    })?;
    Ok(Position::Sequence(number))
}

fn text<D: Backend>(
    outbox: &Outbox<D>,
    shape: &TableShape,
    filter: &ReplayFilter,
    after: Option<&Position>,
) -> Text {
    let sent = shape.has("sent_at");
    let (from, until) = (filter.from.is_some(), filter.until.is_some());
    let words = [
        ("by_event_type", filter.event_type.is_some()),
        ("by_aggregate", filter.aggregate.is_some()),
        ("by_from", from),
        ("by_from_sent", from && sent),
        ("by_from_created", from && !sent),
        ("by_until", until),
        ("by_until_sent", until && sent),
        ("by_until_created", until && !sent),
        ("by_id", !filter.ids.is_empty()),
        ("after_sequence", matches!(after, Some(Position::Sequence(_)))),
        ("after_id", matches!(after, Some(Position::Id(_)))),
    ];
    let mut present = shape.present();
    let words = words.into_iter().chain(destination::words(filter.destination.as_ref(), shape));
    present.extend(taken(words));
    let dialect = outbox.dialect();
    let rendering = dialect.rendering().names(outbox.mapping().names()).present(&present);
    let rendering = rendering.rows(destination::rows(filter.destination.as_ref()));
    Text::rendered(dialect, &rendering.placeholders(bucket(filter.ids.len())), REPLAY_PAGE)
}
