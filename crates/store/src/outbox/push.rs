//! Appends and counts the events that carry the messages of consumers with `push_to`.
//!
//! Such a consumer does not call its HTTP handler itself. It stores each message as an outbox event, in the
//! transaction of its marker, and the relay delivers that event. [`PUSH_ROUTE_PREFIX`] and the consumer's name form
//! the *push key*, which tells these rows from the service's own events.

use std::collections::BTreeMap;

use consign_core::declared::PUSH_ROUTE_PREFIX;
use consign_core::event::NewEvent;
use consign_core::ports::StoreError;

use crate::driver::Backend;
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::flag::status_flags;
use crate::operators::criteria::Criteria;
use crate::outbox::prepared::Prepared;
use crate::outbox::{Outbox, pushed_payload};
use crate::sql::{PUSH_COUNT, PUSH_FORMER_AGGREGATE, PUSH_JOIN_AGGREGATE};
use crate::table::append::{AppendError, Appended};
use crate::table::numbers::count;

/// The rows of one status, divided into pushed messages and the service's own events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PushCounts {
    /// Number of rows that are not pushed messages.
    pub events: u64,
    /// Number of pushed messages, by consumer.
    pub pushes: BTreeMap<String, u64>,
}

/// Narrows `criteria` to the pushes that a consumer of a queue has stored.
pub fn select_stored_pushes(criteria: &mut Criteria, consumer: &str) {
    criteria.push_key = Some(format!("{PUSH_ROUTE_PREFIX}{consumer}"));
}

impl<D: Backend> Outbox<D> {
    /// Counts the rows with this standard status. Unlike [`Outbox::status`], it reads each of them.
    pub async fn count_pushes(&self, status: &'static str) -> Result<PushCounts, StoreError> {
        let prepared = self.reset_if_stale(self.prepared().await)?;
        let select = self.search_query(PUSH_COUNT, &prepared, status_flags(status));
        let rows = self.store().list(select, |row| Ok((row.get::<String>("push_key")?, row.get("total")?)));
        let mut counts = PushCounts::default();
        for (key, total) in self.reset_if_stale(rows.await)? {
            match key.strip_prefix(PUSH_ROUTE_PREFIX) {
                Some(consumer) => _ = counts.pushes.insert(consumer.into(), count(total)),
                None => counts.events += count(total),
            }
        }
        // The rows of a source table are events too, and never pushes.
        if let (Some(source_rows), "NEW" | "SENT") = (&self.source_rows, status) {
            counts.events += source_rows.count_rows(status == "SENT").await?;
        }
        Ok(counts)
    }

    /// Appends the events of pushed messages in order. An event that the table already has is skipped if it is
    /// alone in its INSERT. Otherwise the call fails, because the other rows of that INSERT must not be skipped.
    pub(crate) async fn push_in(
        &self,
        session: &mut Session<'_>,
        events: Vec<NewEvent>,
    ) -> Result<(), StoreError> {
        let prepared = self.prepared().await?;
        let events: Vec<NewEvent> =
            events.into_iter().map(|event| self.adapt_to_table(event, &prepared)).collect();
        // Without `sequence`, ordered mode sorts by `created_at`, which is equal for the rows of one INSERT.
        let rows_per_insert = if prepared.shape.has("sequence") { events.len().max(1) } else { 1 };
        for events in events.chunks(rows_per_insert) {
            match self.append_in(session, events.to_vec()).await {
                Ok(_) => {}
                Err(AppendError::Duplicate(event_id)) if events.len() == 1 => {
                    tracing::warn!(%event_id, "the message had no marker, but was pushed before; not pushing it again");
                }
                Err(error) => return Err(self.explain_failed_push(error)),
            }
        }
        join_former_aggregates(session, &prepared, &events)
            .await
            .map_err(|error| self.store().classify_sql(&error))
    }

    /// Adapts an event to the table's columns.
    fn adapt_to_table(&self, mut event: NewEvent, prepared: &Prepared) -> NewEvent {
        event.aggregate.kind = event.aggregate.kind.map(|kind| storable_type(&kind, prepared));
        event.id = event.id.and_then(|uuid| prepared.ids.of_uuid(&uuid));
        // Drop an aggregate id that this table cannot store. It comes from another service, and the HTTP request
        // does not need it.
        event.aggregate.id.take_if(|id| {
            id.contains('\0') || Appended::check_aggregate_id(Some(id), &prepared.shape).is_err()
        });
        pushed_payload::encode(&mut event, &prepared.shape, self.dialect());
        event
    }

    fn explain_failed_push(&self, error: AppendError) -> StoreError {
        let failed =
            |error| format!("cannot store the pushed message in {}: {error}", self.mapping().table());
        match error {
            AppendError::Store(error) => error,
            AppendError::NoColumn { .. } => StoreError::Schema(failed(error)),
            AppendError::Duplicate(_)
            | AppendError::Invalid(_)
            | AppendError::TooLong { .. }
            | AppendError::Unfit { .. } => {
                // The operator may change the column before the next attempt.
                self.shared.prepared.clear();
                StoreError::Data(failed(error))
            }
        }
    }
}

/// Returns the consumer's name, with which the aggregate type of a push begins.
fn consumer_in(kind: &str) -> &str {
    kind.split_once('/').map_or(kind, |(consumer, _)| consumer)
}

/// Shortens the aggregate type of a push to what the table can use. That may join aggregates, but never splits one.
fn storable_type(kind: &str, prepared: &Prepared) -> String {
    // Without the index, `join_former_aggregates` would scan the table.
    let consumer = consumer_in(kind);
    if prepared.aggregate_index.is_none() {
        return consumer.to_owned();
    }
    let length = prepared.shape.column("aggregate_type").and_then(|column| column.length);
    let length = length.and_then(|length| usize::try_from(length).ok()).unwrap_or(usize::MAX);
    kind.chars()
        .take_while(|it| *it == ' ' || it.is_ascii_graphic())
        .take(length.max(consumer.len()))
        .collect()
}

/// Up to data format 10, the aggregate type of a push is only its consumer's name. This gives that type to the new pushes
/// of an aggregate in which such a push is unfinished, so that they wait for it.
async fn join_former_aggregates(
    session: &mut Session<'_>,
    prepared: &Prepared,
    events: &[NewEvent],
) -> Result<(), sqlx::Error> {
    let with_aggregate = events.iter().filter(|it| it.aggregate.id.is_some());
    let pushes: Vec<_> =
        with_aggregate.filter_map(|it| it.id.as_ref().zip(it.aggregate.kind.as_deref())).collect();
    let (Some(index), Some((_, kind))) = (&prepared.aggregate_index, pushes.first()) else { return Ok(()) };
    let mut names = prepared.names.clone();
    names.insert("idx_aggregate", index.clone());
    let dialect = session.dialect();
    let statement = |file| {
        let text = Sql::with_flags(dialect, file, &names, &prepared.shape, prepared.table_flags());
        query(&text).set("consumer", consumer_in(kind))
    };

    let ids = prepared.ids.bind_all(pushes.iter().map(|(id, _)| id.as_str()));
    let rows = statement(PUSH_FORMER_AGGREGATE).list("ids", ids).fetch_all(session).await?;
    let followers = rows.iter().map(|row| prepared.ids.read(row, 0)).collect::<Result<Vec<String>, _>>()?;
    if !followers.is_empty() {
        let ids = prepared.ids.bind_all(followers.iter().map(String::as_str));
        statement(PUSH_JOIN_AGGREGATE).list("ids", ids).execute(session).await?;
    }
    Ok(())
}
