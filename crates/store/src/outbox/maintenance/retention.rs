//! Purges sent rows, the results of their HTTP calls, and old attempts in small steps.
//!
//! The caller repeats each step while [`PurgeStep::more`] is set. A step reads one page of rows, and deletes
//! those older than `before`, a timestamp from the database's clock. The next page of sent rows starts after
//! [`PurgeStep::last`].

use std::time::{Duration, Instant};

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Backend, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::operators::clock::check_clocks;
use crate::operators::retention::{PurgeStep, Retention, SentPosition};
use crate::outbox::Outbox;
use crate::sql::{ATTEMPT_PAGE, ATTEMPT_PURGE, SENT_PAGE, SENT_PURGE};

/// Begins the time in a position of [`Retention::purge_sent`], once the purge has reached the results.
const IN_RESULTS: &str = "results:";

/// The rows that expire with an outbox's retention, in the order in which they must be purged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expired {
    Events,
    /// The results of pushes and other HTTP calls.
    Results,
}

/// The rows that one step examines.
#[derive(Clone, Copy, Debug)]
pub struct PurgePage<'a> {
    pub before: &'a str,
    pub after: Option<&'a SentPosition>,
    pub rows: u32,
    /// If false, the step only counts.
    pub deletes: bool,
}

/// Like [`Retention::purge_sent`], for a caller that counts each kind of row.
pub async fn run_purge_step(
    outbox: &Outbox,
    kind: Expired,
    page: PurgePage<'_>,
) -> Result<PurgeStep, StoreError> {
    match kind {
        Expired::Events => outbox.purge_events(page).await,
        Expired::Results => outbox.purge_results(page).await,
    }
}

impl<D: Backend> Retention for Outbox<D> {
    async fn before(&self, age: Duration) -> Result<String, StoreError> {
        let before = self.moment(age).await?;
        check_clocks(self.store()).await?;
        Ok(before)
    }

    async fn purge_sent(
        &self,
        before: &str,
        after: Option<&SentPosition>,
        rows: u32,
    ) -> Result<PurgeStep, StoreError> {
        let page = PurgePage { before, after, rows, deletes: true };
        let in_results = after.and_then(|after| {
            let due_at = after.due_at.strip_prefix(IN_RESULTS)?.into();
            Some(SentPosition { due_at, event_id: after.event_id.clone() })
        });
        let mut step =
            if in_results.is_some() { PurgeStep::default() } else { self.purge_events(page).await? };
        if step.more {
            return Ok(step);
        }

        // The results of HTTP calls follow their events. The step's counts are only those of the events.
        let results = self.purge_results(PurgePage { after: in_results.as_ref(), ..page }).await?;
        step.took = step.took.max(results.took);
        if results.more {
            step.more = true;
            step.last = results
                .last
                .map(|last| SentPosition { due_at: format!("{IN_RESULTS}{}", last.due_at), ..last });
        }
        Ok(step)
    }

    async fn purge_attempts(&self, before: &str, rows: u32) -> Result<PurgeStep, StoreError> {
        // Other outboxes share the log, so it is purged even if this one's table is missing.
        if self.prepared().await.is_ok_and(|prepared| !prepared.log.exists()) {
            return Ok(PurgeStep::default());
        }
        let before = before.to_owned();
        let transaction = self.store().transact(Purpose::General, move |session| {
            async move { purge_attempts(session, &before, rows).await }.boxed()
        });
        transaction.await
    }
}

impl<D: Backend> Outbox<D> {
    async fn purge_events(&self, page: PurgePage<'_>) -> Result<PurgeStep, StoreError> {
        let PurgePage { before, after, rows, deletes } = page;
        let (mut step, mut ids) = self.read_sent_page(before, after, rows).await?;
        if ids.is_empty() || !deletes {
            return Ok(step);
        }

        // Change rows in key order to avoid deadlocks.
        ids.sort_unstable();
        let prepared = self.prepared().await?;
        let names = &prepared.names;
        let shape = &prepared.shape;
        let delete =
            query(&Sql::with_flags(self.dialect(), SENT_PURGE, names, shape, prepared.table_flags()))
                .list("ids", prepared.ids.bind_all(ids.iter().map(String::as_str)))
                .set("before", before);
        let transaction = self.store().transact(Purpose::General, move |session| {
            async move {
                let started = Instant::now();
                Ok((delete.execute(session).await?, started.elapsed()))
            }
            .boxed()
        });
        (step.purged, step.took) = transaction.await?;
        Ok(step)
    }

    /// Reads the next page of sent rows, and returns the ids of those sent before `before`.
    async fn read_sent_page(
        &self,
        before: &str,
        after: Option<&SentPosition>,
        rows: u32,
    ) -> Result<(PurgeStep, Vec<String>), StoreError> {
        let prepared = self.prepared().await?;
        let flags = [(Flag::AFTER, after.is_some())];
        let select =
            query(&Sql::with_flags(self.dialect(), SENT_PAGE, &prepared.names, &prepared.shape, flags))
                .set("before", before)
                .set("due_at", after.map(|position| &position.due_at))
                .set("id", after.map(|position| prepared.ids.bind(&position.event_id)))
                .set("limit", rows);

        let reading = self.store().read(move |session| {
            async move {
                let found = select.fetch_all(session).await?;
                let mut step = PurgeStep { examined: found.len() as u64, ..PurgeStep::default() };
                step.more = step.examined == u64::from(rows);
                let mut ids = Vec::new();
                for row in &found {
                    let event_id = prepared.ids.read(row, "event_id")?;
                    if row.get::<bool>("old")? {
                        step.old += 1;
                        // These timestamps sort chronologically as text.
                        let dated: String = row.get("dated")?;
                        step.oldest = step.oldest.take().into_iter().chain([dated]).min();
                        ids.push(event_id.clone());
                    }
                    step.last = Some(SentPosition { due_at: row.get("due_at")?, event_id });
                }
                Ok((step, ids))
            }
            .boxed()
        });
        reading.await
    }
}

/// Reads the first page of the attempt log, and deletes its entries up to the first one that is too recent.
async fn purge_attempts(session: &mut Session<'_>, before: &str, rows: u32) -> Result<PurgeStep, UnitError> {
    let select = query(&session.own(ATTEMPT_PAGE)).set("before", before).set("limit", rows);
    let found = select.fetch_all(session).await?;
    let mut step = PurgeStep { examined: found.len() as u64, ..PurgeStep::default() };
    let mut range: Option<(i64, i64)> = None;
    for row in &found {
        if !row.get::<bool>("old")? {
            break;
        }
        let id: i64 = row.get("attempt_id")?;
        range = Some((range.map_or(id, |(first, _)| first), id));
        step.old += 1;
    }
    let Some((first, last)) = range else { return Ok(step) };
    let started = Instant::now();
    let statement = query(&session.own(ATTEMPT_PURGE)).set("first", first).set("last", last);
    step.purged = statement.set("before", before).execute(session).await?;
    step.took = started.elapsed();
    step.more = step.old == u64::from(rows);
    Ok(step)
}
