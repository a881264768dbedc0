//! Counts outbox rows, with one statement per count, because the server's time limit is per statement.
//!
//! An outbox may hold only the retries of an application's own table, its *source table*. If that table keeps its sent
//! rows, `self.source_rows` adds its rows to the counts.
//!
//! `prepared` is the cached definition of the table. `reset_if_stale` passes a result through, and drops that cache
//! after a schema error.

use std::collections::HashSet;
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::systemic::SystemicFailure;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::database::{Backend, Database};
use crate::driver::failure::is_missing;
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::findings::unclaimable;
use crate::flag::{Flag, status_flags};
use crate::operators::status::{OutboxStatus, PENDING_MAX, Stuck, UnsentRows, UntakenRows, route_name};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql::{
    ATTEMPT_COUNT, ATTEMPTS_FENCED, EVENTS_STANDING, OUTBOX_EXPIRED, OUTBOX_PENDING, OUTBOX_STATUS,
    OUTBOX_WAITING,
};
use crate::table::introspection::TableShape;
use crate::table::mapping::OutboxMapping;
use crate::table::numbers::count;

/// Finds the rows that no relay can claim until an operator corrects them.
pub async fn find_unreadable_rows(outbox: &Outbox) -> Result<Vec<UntakenRows>, StoreError> {
    let prepared = outbox.reset_if_stale(outbox.prepared().await)?;
    let mut counter = RowCounter::new(outbox.store());
    let found = counter.find_unclaimable_rows(outbox.mapping(), &prepared.shape).await;
    let mut found = outbox.reset_if_stale(found)?;
    if !counter.timed_out.is_empty() {
        return Err(StoreError::Contended("the search for rows that no relay can claim timed out".into()));
    }
    found.retain(needs_correction);
    Ok(found)
}

/// Returns false for events that are only scheduled far ahead, which a producer may intend.
pub fn needs_correction(rows: &UntakenRows) -> bool {
    rows.finding.code != "outbox-due-far"
}

/// Whether a status counts finished work, such as sent events and markers. Those counts are slow in a large table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Totals {
    Count,
    /// The counts are `None`.
    Skip,
}

impl Totals {
    /// Returns whether the count with this name, as in `gave_up`, is one of the totals.
    pub fn includes(count: &str) -> bool {
        matches!(count, "sent" | "discarded" | "fenced" | "markers")
    }
}

/// Whether other outboxes write to the same attempt log.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LogSharing {
    Dedicated,
    /// The entries of the other outboxes must be left out.
    Shared,
}

/// Like [`Outbox::status`], with [`Totals::Skip`].
pub async fn unsent_status(outbox: &Outbox) -> Result<OutboxStatus, StoreError> {
    outbox.reset_if_stale(outbox.count_all(LogSharing::Dedicated, Totals::Skip).await)
}

impl<D: Backend> Outbox<D> {
    /// Counts rows by status, and all *fenced* settles: results that were not stored, because their relay had lost
    /// the lease. Use it if the database has one outbox.
    pub async fn status(&self) -> Result<OutboxStatus, StoreError> {
        self.reset_if_stale(self.count_all(LogSharing::Dedicated, Totals::Count).await)
    }

    /// Like [`Outbox::status`], but counts only this outbox's fenced settles in the shared attempt log.
    pub async fn status_among_several(&self) -> Result<OutboxStatus, StoreError> {
        self.reset_if_stale(self.count_all(LogSharing::Shared, Totals::Count).await)
    }

    /// Returns only [`OutboxStatus::oldest_pending`], which is cheap enough to poll.
    pub async fn oldest_pending(&self) -> Result<Option<Duration>, StoreError> {
        if let Some(source_rows) = &self.source_rows {
            return source_rows.oldest_pending().await;
        }
        let prepared = self.reset_if_stale(self.prepared().await)?;
        let flags = [prepared.order_index.flag()];
        let statement =
            Sql::with_flags(self.dialect(), OUTBOX_PENDING, &prepared.names, &prepared.shape, flags);
        let reading = self.store().read_plain(move |session| read_oldest_age(session, statement).boxed());
        self.reset_if_stale(reading.await)
    }

    /// Counts the NEW, SENDING and DEAD rows.
    pub async fn unsent(&self) -> Result<UnsentRows, StoreError> {
        let prepared = self.reset_if_stale(self.prepared().await)?;
        let [new, sending, dead] = ["NEW", "SENDING", "DEAD"]
            .map(|status| self.search_query(OUTBOX_STATUS, &prepared, status_flags(status)));
        let reading = self.store().read_plain(move |session| {
            async move {
                Ok(UnsentRows {
                    new: run_count(session, new).await?,
                    sending: run_count(session, sending).await?,
                    dead: run_count(session, dead).await?,
                })
            }
            .boxed()
        });
        self.reset_if_stale(reading.await)
    }

    async fn count_all(&self, log: LogSharing, totals: Totals) -> Result<OutboxStatus, StoreError> {
        let prepared = self.prepared().await?;
        let dialect = self.dialect();
        let names = self.mapping().names();
        let with_status = |status| self.search_query(OUTBOX_STATUS, &prepared, status_flags(status));
        let [pending, waiting] = [OUTBOX_PENDING, OUTBOX_WAITING].map(|file| {
            Sql::with_flags(dialect, file, names, &prepared.shape, [prepared.order_index.flag()])
        });
        let expired = Sql::new(dialect, OUTBOX_EXPIRED, names, &prepared.shape);

        let mut counter = RowCounter::new(self.store());
        let mut status = OutboxStatus {
            new: counter.count("new", with_status("NEW")).await?,
            sending: counter.count("sending", with_status("SENDING")).await?,
            dead: counter.count("dead", with_status("DEAD")).await?,
            oldest_pending: counter.oldest_age("oldest_pending_seconds", pending).await?,
            expired: counter.count("expired", query(&expired)).await?,
            untaken: counter.find_unclaimable_rows(self.mapping(), &prepared.shape).await?,
            ..OutboxStatus::default()
        };
        if totals == Totals::Count {
            status.sent = counter.count("sent", with_status("SENT")).await?;
            status.discarded = counter.count("discarded", with_status("DISCARDED")).await?;
        }

        // Only the attempt log records fenced settles.
        if totals == Totals::Count && prepared.log.exists() {
            let is_shared = log == LogSharing::Shared;
            status.fenced = if is_shared && !prepared.ids.are_plain() {
                self.count_fenced_by_id(&prepared, &mut counter).await?
            } else {
                let flags = [(Flag::SEVERAL, is_shared)];
                let fenced = Sql::with_flags(dialect, ATTEMPT_COUNT, names, &prepared.shape, flags);
                counter.count("fenced", query(&fenced)).await?
            };
        }

        status.stuck = self.failing_routes(&mut counter, &waiting).await?;
        status.gave_up = counter.timed_out;
        if let Some(source_rows) = &self.source_rows {
            source_rows.add_counts(&mut status).await?;
        }
        Ok(status)
    }

    /// Returns the routes on which all events are failing. `waiting` counts the waiting events by type.
    async fn failing_routes(
        &self,
        counter: &mut RowCounter<'_>,
        waiting: &Sql,
    ) -> Result<Vec<Stuck>, StoreError> {
        let failures = match self.read_systemic_failures().await {
            Ok(failures) => failures,
            // Without `consign_trouble`, relays share no failures.
            Err(error) if is_missing(&error) => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        let open: Vec<SystemicFailure> = failures.into_iter().filter(SystemicFailure::is_open).collect();
        let types = if open.is_empty() { Some(Vec::new()) } else { counter.waiting_by_type(waiting).await? };
        let routes = open.into_iter().map(|failure| Stuck {
            waiting: types.as_ref().map(|types| waiting_on_route(&failure.scope, types)),
            way: route_name(&failure.scope),
            since: failure.since,
            paused: failure.paused.is_some(),
            reason: failure.reason,
        });
        Ok(routes.collect())
    }

    /// Counts this outbox's fenced settles without a join. The log has the event id as text, such as `orders-42`,
    /// which does not equal the outbox's column if ids have a prefix or another type.
    async fn count_fenced_by_id(
        &self,
        prepared: &Prepared,
        counter: &mut RowCounter<'_>,
    ) -> Result<Option<u64>, StoreError> {
        let existing_events = Sql::new(self.dialect(), EVENTS_STANDING, &prepared.names, &prepared.shape);
        let ids = prepared.ids.clone();
        let number = counter.run("fenced", move |session| {
            async move {
                let fenced_ids = query(&session.own(ATTEMPTS_FENCED)).fetch_all(session).await?;
                let fenced_ids: Vec<String> =
                    fenced_ids.iter().map(|row| row.get("event_id")).collect::<Result<_, sqlx::Error>>()?;
                let select =
                    query(&existing_events).list("ids", ids.bind_all(fenced_ids.iter().map(String::as_str)));
                let rows = select.fetch_all(session).await?;
                let own: HashSet<String> =
                    rows.iter().map(|row| ids.read(row, "event_id")).collect::<Result<_, _>>()?;
                Ok(fenced_ids.iter().filter(|id| own.contains(*id)).count() as u64)
            }
            .boxed()
        });
        number.await
    }
}

/// Runs a counting query. If the status column is an SQL enum without the requested value, the query returns no
/// row, which counts as zero.
async fn run_count(session: &mut Session<'_>, select: Query) -> Result<u64, UnitError> {
    Ok(select.fetch_optional(session).await?.map_or(Ok(0), |row| row.get(0).map(count))?)
}

/// Returns the age of the oldest pending event among the first SENDING and NEW rows.
async fn read_oldest_age(session: &mut Session<'_>, statement: Sql) -> Result<Option<Duration>, UnitError> {
    let mut oldest = None;
    for row in query(&statement).set("limit", PENDING_MAX).fetch_all(session).await? {
        if row.get("pending")? {
            oldest = oldest.max(row.get::<Option<i64>>("age_micros")?);
        }
    }
    Ok(oldest.map(|micros| Duration::from_micros(count(micros))))
}

/// Runs `outbox_waiting.sql`, and returns each event type with its number of waiting events.
pub(crate) async fn count_waiting_by_type(
    session: &mut Session<'_>,
    statement: Sql,
) -> Result<Vec<(String, u64)>, UnitError> {
    let rows = query(&statement).fetch_all(session).await?;
    let decode = |row: &Row| Ok((row.get("event_type")?, count(row.get("waiting")?)));
    Ok(rows.iter().map(decode).collect::<Result<_, sqlx::Error>>()?)
}

/// Counts the waiting events of a route, whose name is `DESTINATION EVENT_TYPE ROUTE_KEY`. `types` has the
/// number for each event type.
pub(crate) fn waiting_on_route(route: &str, types: &[(String, u64)]) -> u64 {
    let type_and_key = route.split_once(' ').map_or("", |(_, type_and_key)| type_and_key);
    let is_on_route =
        |event_type: &str| type_and_key.strip_prefix(event_type).is_some_and(|key| key.starts_with(' '));
    types.iter().filter(|(event_type, _)| is_on_route(event_type)).map(|(_, waiting)| waiting).sum()
}

/// Runs counting queries. One that times out returns `None`, and its name is added to `timed_out`, so that the
/// other counts can still be shown.
pub(crate) struct RowCounter<'a> {
    database: &'a Database,
    pub(crate) timed_out: Vec<&'static str>,
}

impl<'a> RowCounter<'a> {
    pub(crate) fn new(database: &'a Database) -> Self {
        Self { database, timed_out: Vec::new() }
    }

    pub(crate) async fn count(
        &mut self,
        name: &'static str,
        select: Query,
    ) -> Result<Option<u64>, StoreError> {
        self.run(name, move |session| run_count(session, select).boxed()).await
    }

    async fn oldest_age(
        &mut self,
        name: &'static str,
        statement: Sql,
    ) -> Result<Option<Duration>, StoreError> {
        Ok(self.run(name, move |session| read_oldest_age(session, statement).boxed()).await?.flatten())
    }

    async fn waiting_by_type(&mut self, statement: &Sql) -> Result<Option<Vec<(String, u64)>>, StoreError> {
        let statement = statement.clone();
        self.run("waiting", move |session| count_waiting_by_type(session, statement).boxed()).await
    }

    async fn find_unclaimable_rows(
        &mut self,
        mapping: &OutboxMapping,
        shape: &TableShape,
    ) -> Result<Vec<UntakenRows>, StoreError> {
        let mapping = mapping.clone();
        let shape = shape.clone();
        let search = self.run("untaken", move |session| {
            async move { unclaimable::find(session, &mapping, &shape).await }.boxed()
        });
        Ok(search.await?.unwrap_or_default())
    }

    async fn run<T, W>(&mut self, name: &'static str, work: W) -> Result<Option<T>, StoreError>
    where
        T: Send + 'static,
        W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> BoxFuture<'s, Result<T, UnitError>> + Send + 'static,
    {
        match self.database.read(work).await {
            Ok(answer) => Ok(Some(answer)),
            // These queries take no row locks, so this is a timeout or a table lock.
            Err(StoreError::Contended(_)) => {
                self.timed_out.push(name);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}
