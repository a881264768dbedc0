//! Looks up events and their attempts, for `consign trace`.
//!
//! The *attempt log* is the table `consign_attempt`; see `outbox/relay/attempts.rs`. If this outbox is the retry table of a
//! source table that keeps its rows, `self.source_rows` answers for both tables.

use std::time::Duration;

use consign_core::event::EventId;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::catalog::has_own_table;
use crate::driver::database::Backend;
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::{Flag, status_flags};
use crate::operators::trace::{Searched, Sought, TracedAttempt, TracedEvent};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::attempts::has_inline_columns;
use crate::outbox::relay::claim::decode_row;
use crate::outbox::row::StoredRow;
use crate::sql::{ATTEMPT_FIND, ATTEMPT_INLINE, EVENT_SCAN, EVENT_SEARCH, EVENT_TRACE, SENT_OF_AGGREGATES};
use crate::table::mapping::STATUSES;

impl<D: Backend> Outbox<D> {
    /// Returns the event's row, whatever its status.
    pub async fn trace(&self, event_id: &EventId) -> Result<Option<TracedEvent>, StoreError> {
        if let Some(source_rows) = &self.source_rows {
            return source_rows.trace(event_id).await;
        }
        let id = event_id.as_str();
        let prepared = self.prepared().await?;
        let select = self.search_query(EVENT_TRACE, &prepared, []).set("id", prepared.ids.bind(id));
        let traced = self.store().list(select, |row| decode_event(row, &prepared)).await?;
        // The column's collation may treat different ids as equal, so compare them exactly.
        Ok(traced.into_iter().find(|traced| traced.event_id == id))
    }

    /// Returns the event's latest publish attempts, newest first; `None` if attempts are not recorded.
    pub async fn attempts(
        &self,
        event_id: &EventId,
        limit: u32,
    ) -> Result<Option<Vec<TracedAttempt>>, StoreError> {
        let id = event_id.clone();
        let prepared = self.prepared().await?;
        // A success may be recorded *inline*, in the event's own row, instead of in the attempt log.
        let inline =
            has_inline_columns(&prepared.shape).then(|| self.search_query(ATTEMPT_INLINE, &prepared, []));

        let reading = self.store().read(move |session| {
            async move {
                let logged = read_logged_attempts(session, &id, limit).await?;
                let Some(select) = inline else { return Ok(logged) };
                let Some(success) = read_inline_success(session, select, &prepared, &id).await? else {
                    return Ok(logged);
                };

                let mut all = logged.unwrap_or_default();
                // The log can have newer entries: fenced settles, or attempts after a manual replay.
                all.insert(
                    all.iter().take_while(|one| one.recorded_at > success.recorded_at).count(),
                    success,
                );
                all.truncate(limit as usize);
                Ok(Some(all))
            }
            .boxed()
        });
        reading.await
    }

    /// Returns the newest `limit` events of an aggregate or business key. Without an index, it searches the newest
    /// `depth` rows of each status, or the whole table if `depth` is `None`.
    pub async fn search(
        &self,
        sought: Sought<'_>,
        depth: Option<u32>,
        limit: u32,
    ) -> Result<Searched, StoreError> {
        if let Some(source_rows) = &self.source_rows {
            return source_rows.search(sought, depth, limit).await;
        }

        let prepared = self.prepared().await?;
        let (column, value, by_key) = match sought {
            Sought::Aggregate(id) => ("aggregate_id", id.to_owned(), false),
            Sought::Key(key) => ("business_key", key.to_owned(), true),
        };
        if !prepared.shape.has(column) {
            return Ok(Searched::default());
        }

        let outbox = self.without_backend_type();
        let reading = self.store().read(move |session| {
            async move {
                let indexed = outbox.has_index_on(session, column).await?;

                let mut found = SearchHits::default();
                let wanted = limit.saturating_add(1);
                let Some(depth) = (if indexed { Some(wanted) } else { depth }) else {
                    // Unlike `search_query`, this fails if an old row cannot be read, instead of finding nothing.
                    let flags = [(Flag::BY_KEY, by_key)];
                    let text = Sql::with_flags(
                        outbox.dialect(),
                        EVENT_SCAN,
                        &prepared.names,
                        &prepared.shape,
                        flags,
                    );
                    let select = query(&text).set("value", &value).set("limit", wanted);
                    found.add(&select.fetch_all(session).await?, &prepared)?;
                    return Ok(found.keep_newest(limit));
                };

                // With an index, one query covers all statuses.
                for &status in if indexed { &STATUSES[..1] } else { &STATUSES[..] } {
                    let flags = [(Flag::BY_KEY, by_key), (Flag::INDEXED, indexed)];
                    let flags = flags.into_iter().chain(status_flags(status));
                    let select = outbox.search_query(EVENT_SEARCH, &prepared, flags).set("value", &value);
                    let rows = select.set("depth", depth).set("limit", wanted).fetch_all(session).await?;
                    found.add(&rows, &prepared)?;
                    if !indexed {
                        found.record_depth(&rows, depth)?;
                    }
                }
                Ok(found.keep_newest(limit))
            }
            .boxed()
        });
        reading.await
    }

    /// Returns the ids of sent events of these aggregates, each with its aggregate id, the newest first. It examines
    /// only the newest `depth` sent events: those of the aggregates if an index allows that, and otherwise of all.
    pub async fn sent_of_aggregates(
        &self,
        aggregates: &[&str],
        depth: u32,
    ) -> Result<Vec<(String, String)>, StoreError> {
        if let Some(source_rows) = &self.source_rows {
            return source_rows.sent_of_aggregates(aggregates, depth).await;
        }

        let prepared = self.prepared().await?;
        let aggregates: Vec<String> = aggregates.iter().map(|id| (*id).to_owned()).collect();
        let outbox = self.without_backend_type();
        let reading = self.store().read(move |session| {
            async move {
                let flags = [(Flag::INDEXED, outbox.has_index_on(session, "aggregate_id").await?)];
                let select = outbox.search_query(SENT_OF_AGGREGATES, &prepared, flags);
                let rows = select.list("keys", aggregates).set("depth", depth).fetch_all(session).await?;
                let decode = |row: &Row| Ok((prepared.ids.read(row, "event_id")?, row.get("aggregate_id")?));
                rows.iter().map(decode).collect()
            }
            .boxed()
        });
        reading.await
    }
}

fn decode_event(row: &Row, prepared: &Prepared) -> Result<TracedEvent, sqlx::Error> {
    let text = |column: &str| row.get::<Option<String>>(column);
    let optional = |column: &str| if prepared.shape.has(column) { text(column) } else { Ok(None) };
    // The possible-duplicate header belongs to the next publish, not to the stored event.
    let stored = StoredRow { repeated: false, ..decode_row(row, prepared)? };
    Ok(TracedEvent {
        event_id: stored.event_id.clone(),
        status: prepared.statuses.read(row.get("status")?),
        attempts: u32::try_from(stored.attempts.max(0)).unwrap_or(u32::MAX),
        created_at: text("created_at")?,
        available_at: text("available_at")?,
        locked_until: text("locked_until")?,
        sent_at: optional("sent_at")?,
        last_error: optional("last_error")?,
        age: Duration::from_micros(stored.age_micros.unwrap_or(0).try_into().unwrap_or(0)),
        event: stored.event(),
    })
}

/// Reads the event's entries in the attempt log; `None` if that table does not exist.
async fn read_logged_attempts(
    session: &mut Session<'_>,
    event_id: &EventId,
    limit: u32,
) -> Result<Option<Vec<TracedAttempt>>, UnitError> {
    if !has_own_table(session, "consign_attempt", "started_at").await? {
        return Ok(None);
    }
    let text = session.own(ATTEMPT_FIND);
    let rows = query(&text).searching().set("id", event_id).set("limit", limit).fetch_all(session).await?;
    let attempts = rows.iter().map(|row| {
        Ok(TracedAttempt {
            relay: row.get("relay")?,
            outcome: row.get("outcome")?,
            detail: row.get("detail")?,
            recorded_at: row.get("recorded_at")?,
            took: attempt_duration(row)?,
        })
    });
    Ok(Some(attempts.collect::<Result<_, sqlx::Error>>()?))
}

/// Returns the success that is recorded inline in the event's row.
async fn read_inline_success(
    session: &mut Session<'_>,
    select: Query,
    prepared: &Prepared,
    event_id: &EventId,
) -> Result<Option<TracedAttempt>, UnitError> {
    let select = select.set("id", prepared.ids.bind(event_id.as_str()));
    let Some(row) = select.fetch_optional(session).await? else { return Ok(None) };
    let Some(relay) = row.get("sent_by")? else { return Ok(None) };
    let recorded_at = row.get("sent_at")?;
    let success = TracedAttempt {
        relay,
        outcome: "confirmed".into(),
        detail: None,
        recorded_at,
        took: attempt_duration(&row)?,
    };
    Ok((prepared.ids.read(&row, "event_id")? == event_id.as_str()).then_some(success))
}

fn attempt_duration(row: &Row) -> Result<Option<Duration>, sqlx::Error> {
    let micros: Option<i64> = row.get("took_micros")?;
    Ok(micros.and_then(|micros| u64::try_from(micros).ok()).map(Duration::from_micros))
}

/// Collects the results of a search's queries, one per status.
#[derive(Default)]
struct SearchHits {
    /// The due time and id of each event.
    events: Vec<(Option<String>, String)>,
    /// If a query stopped at its depth: the time before which the search is incomplete.
    back_to: Option<String>,
}

impl SearchHits {
    /// Adds the matches of one query.
    fn add(&mut self, rows: &[Row], prepared: &Prepared) -> Result<(), sqlx::Error> {
        for row in rows {
            if let Some(id) = prepared.ids.find(row, "event_id")? {
                self.events.push((row.get("due_at")?, id));
            }
        }
        Ok(())
    }

    /// Records whether a query has stopped at `depth`. Each row has the number of rows scanned, and the oldest time
    /// among them. If nothing matches, a single row without an id has only those.
    fn record_depth(&mut self, rows: &[Row], depth: u32) -> Result<(), sqlx::Error> {
        let Some(row) = rows.first() else { return Ok(()) };
        if row.get::<i64>("rows_read")? >= i64::from(depth) {
            self.back_to = self.back_to.take().max(row.get("oldest")?);
        }
        Ok(())
    }

    fn keep_newest(mut self, limit: u32) -> Searched {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        self.events.sort_unstable_by(|one, other| other.cmp(one));
        let more = self.events.len() > limit;
        let events = self.events.into_iter().take(limit).map(|(_, id)| id).collect();
        Searched { events, more, back_to: self.back_to }
    }
}
