//! Operator queries and actions on HTTP calls, and the purge of old results.
//!
//! An *effect* is an HTTP call, and its *result* is the provider's final response. Two cases need an operator: a
//! *doubt* is a call whose outcome is unknown, and a *double* is a call that the provider executed twice.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use consign_core::effect::{Ending, Fingerprint};
use consign_core::event::{Event, EventId};
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::follow_up::Detail;
use super::tables::{CallTable, CallTables, StoredCalls, reject_outdated};
use super::task::TaskMarker;
use super::{EffectRecords, InDoubtRecord, ResultRecord, results};
use crate::driver::catalog;
use crate::driver::database::{Backend, Purpose};
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::operators::audit;
use crate::operators::record::Audit;
use crate::operators::record::draft::AuditDraft;
use crate::operators::retention::{PurgeStep, SentPosition};
use crate::outbox::Outbox;
use crate::outbox::maintenance::retention::PurgePage;
use crate::outbox::prepared::Prepared;
use crate::sql::{
    EFFECT_COUNT, EFFECT_SEARCH, EVENTS_STANDING, IN_DOUBT_DISCARDED, IN_DOUBT_LIST, RESULT_LIST,
    RESULT_PAGE, RESULT_RESOLVE,
};
use crate::table::mapping::{Identifier, OutboxMapping};
use crate::table::numbers::{count, micros};

/// The HTTP calls to one destination that need an operator's attention.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenEffects {
    /// Number of calls with an unknown outcome, not counting calls in flight.
    pub doubtful: u64,
    /// Number of unresolved calls that the provider executed twice.
    pub doubled: u64,
    /// The oldest calls with an unknown outcome.
    pub doubts: Vec<InDoubtRecord>,
    /// The newest calls that the provider executed twice.
    pub doubles: Vec<ResultRecord>,
}

impl<D: Backend> Outbox<D> {
    /// Returns the in-doubt calls and results recorded for these events.
    pub async fn effects(&self, ids: &[EventId]) -> Result<EffectRecords, StoreError> {
        Ok(self.stored_calls(ids.to_vec()).await?.records)
    }

    /// Returns the records of this event's HTTP call, ignoring a result of another request with its id.
    pub async fn effects_of(&self, event: &Event) -> Result<EffectRecords, StoreError> {
        let mut known = self.stored_calls(vec![event.id.clone()]).await?;
        let prepared = self.prepared().await?;
        // An id can be reused, so compare the request's content. The fingerprint's flag `harmless` plays no part
        // here.
        if known.result_conflict(event.id.as_str(), &Fingerprint::new(event, false), &prepared).is_some() {
            known.records.results.clear();
        }
        Ok(known.records)
    }

    /// Returns the ids of up to `limit` events whose call has this idempotency key or reference, newest first.
    pub async fn search_calls(&self, value: &str, limit: u32) -> Result<Vec<String>, StoreError> {
        let select = query(&Sql::own(self.dialect(), EFFECT_SEARCH))
            .set("outbox", self.mapping().table().as_str())
            .set("value", Bind::lossy(value));
        self.store().list(select.set("limit", limit), |row| row.get("event_id")).await
    }

    /// Fails if a table of HTTP calls exists and must be migrated.
    pub async fn reject_outdated_call_tables(&self) -> Result<(), StoreError> {
        self.store().read(|session| reject_outdated(session).boxed()).await.map(drop)
    }

    /// Reads all records with these ids, including those of other outboxes.
    async fn stored_calls(&self, ids: Vec<EventId>) -> Result<StoredCalls, StoreError> {
        let prepared = self.prepared().await?;
        let reading = self.store().read(move |session| {
            async move {
                let tables = CallTables::of(session, &prepared).await?;
                tables.read(session, &texts(&ids), false).await.map_err(with_migration_advice)
            }
            .boxed()
        });
        reading.await
    }

    /// Counts calls executed twice and calls in doubt for over `grace`, and lists up to `limit` of each.
    pub async fn open_effects(
        &self,
        destination: &str,
        grace: Duration,
        limit: u32,
    ) -> Result<OpenEffects, StoreError> {
        let listed = |file| {
            query(&Sql::own_with_flags(self.dialect(), file, [(Flag::BY_DESTINATION, true)]))
                .set("outbox", self.mapping().table().as_str())
                .set("destination", destination)
                .set("grace", micros(grace))
                .set("limit", limit)
        };
        let read = |row: &Row| Ok((count(row.get("doubtful")?), count(row.get("doubled")?)));
        let (doubtful, doubled) =
            self.store().list(listed(EFFECT_COUNT), read).await?.pop().unwrap_or_default();
        let mut open = OpenEffects { doubtful, doubled, ..OpenEffects::default() };
        if limit > 0 {
            self.reject_outdated_call_tables().await?;
            open.doubts = self.store().list(listed(IN_DOUBT_LIST), InDoubtRecord::read).await?;
            open.doubles =
                self.store().list(listed(RESULT_LIST).set("doubled", true), ResultRecord::read).await?;
        }
        Ok(open)
    }

    /// Returns the newest results that need no operator action.
    pub async fn latest_results(&self, limit: u32) -> Result<Vec<ResultRecord>, StoreError> {
        self.reject_outdated_call_tables().await?;
        let select =
            query(&Sql::own(self.dialect(), RESULT_LIST)).set("outbox", self.mapping().table().as_str());
        self.store().list(select.set("doubled", false).set("limit", limit), ResultRecord::read).await
    }

    /// Marks a duplicate execution as resolved. Returns false if the event has no unresolved one.
    pub async fn resolve_double(&self, id: &EventId, audit: &Audit) -> Result<bool, StoreError> {
        let update = query(&Sql::own(self.dialect(), RESULT_RESOLVE))
            .set("id", id)
            .set("outbox", self.mapping().table().as_str());
        let line = AuditDraft::new(audit, "event_double_resolve", id.as_str());
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let changed = update.execute(session).await.map_err(with_migration_advice)? == 1;
                if changed {
                    audit::insert(session, &line).await?;
                }
                Ok(changed)
            }
            .boxed()
        });
        unit.await
    }

    /// Runs one step of the purge of old results.
    ///
    /// A result is kept as long as this table has its event, because it stops a replay from repeating the call.
    pub(crate) async fn purge_results(&self, page: PurgePage<'_>) -> Result<PurgeStep, StoreError> {
        let prepared = self.prepared().await?;
        if !self.store().read(|session| result_table_exists(session).boxed()).await? {
            return Ok(PurgeStep::default());
        }

        let PurgePage { before, after, rows, deletes } = page;
        let select =
            query(&Sql::own_with_flags(self.dialect(), RESULT_PAGE, [(Flag::AFTER, after.is_some())]))
                .set("outbox", prepared.names[OutboxMapping::TABLE].as_str())
                .set("before", before)
                .set("due_at", after.map(|position| &position.due_at))
                .set("id", after.map(|position| &position.event_id))
                .set("limit", rows);
        let step = if deletes {
            let deleting = self.store().transact(Purpose::General, move |session| {
                async move { delete_expired(session, &prepared, select).await }.boxed()
            });
            deleting.await?
        } else {
            let reading = self
                .store()
                .read(move |session| async move { find_expired(session, &prepared, select).await }.boxed());
            reading.await?.0
        };
        Ok(PurgeStep { more: step.examined == u64::from(rows), ..step })
    }
}

/// Reads a page of old results, and returns the ids of those whose events no longer exist.
async fn find_expired(
    session: &mut Session<'_>,
    prepared: &Prepared,
    page: Query,
) -> Result<(PurgeStep, Vec<String>), UnitError> {
    let Prepared { names, shape, ids, .. } = prepared;
    let rows = page.fetch_all(session).await?;
    let Some(last) = rows.last() else { return Ok((PurgeStep::default(), Vec::new())) };
    let last = SentPosition { due_at: last.get("due_at")?, event_id: last.get("event_id")? };
    let decode = |row: &Row| Ok((row.get("event_id")?, row.get("dated")?));
    let mut old: Vec<(String, String)> = rows.iter().map(decode).collect::<Result<_, sqlx::Error>>()?;

    let events = Sql::new(session.dialect(), EVENTS_STANDING, names, shape);
    let select = query(&events).list("ids", old.iter().map(|(id, _)| ids.bind(id)));
    let existing = select.fetch_all(session).await?;
    let existing: HashSet<String> =
        existing.iter().map(|row| ids.read(row, "event_id")).collect::<Result<_, _>>()?;
    old.retain(|(id, _)| !existing.contains(id));

    let step = PurgeStep {
        examined: rows.len() as u64,
        old: old.len() as u64,
        oldest: old.first().map(|(_, dated)| dated.clone()),
        last: Some(last),
        ..PurgeStep::default()
    };
    Ok((step, old.into_iter().map(|(id, _)| id).collect()))
}

async fn delete_expired(
    session: &mut Session<'_>,
    prepared: &Prepared,
    page: Query,
) -> Result<PurgeStep, UnitError> {
    let (step, ids) = find_expired(session, prepared, page).await?;
    if ids.is_empty() {
        return Ok(step);
    }

    // Change rows in key order to avoid deadlocks.
    let mut ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    ids.sort_unstable();
    let tables = CallTables::of(session, prepared).await?;
    let started = Instant::now();
    tables.delete(session, CallTable::Results, &ids).await?;
    Ok(PurgeStep { purged: step.old, took: started.elapsed(), ..step })
}

async fn result_table_exists(session: &mut Session<'_>) -> Result<bool, UnitError> {
    catalog::exists(
        session,
        &Identifier::table("consign_effect_result").expect("the constant is a valid table name"),
    )
    .await
}

fn texts(ids: &[EventId]) -> Vec<&str> {
    ids.iter().map(EventId::as_str).collect()
}

/// How an operator's action on events changes the records of their HTTP calls.
pub(crate) enum CallUpdate {
    /// The in-doubt records stay, with their keys, but no longer count as open.
    Discarded,
    /// The calls go on with their idempotency keys.
    Requeued,
    /// The calls start again with new idempotency keys, and their earlier records are deleted.
    Renewed,
    /// The operator obtained the provider's response, which is stored as the result.
    Resolved(Box<Ending>),
    /// Like `Resolved`. The event was DISCARDED, so only its in-doubt record shows that it is not resolved yet.
    ResolvedAfterDiscard(Box<Ending>),
    /// Like `Resolved`, for a push whose task also gets its marker.
    TaskDone(Box<Ending>, TaskMarker),
}

impl CallUpdate {
    /// Updates the records of the `changed` events, in the transaction of the operator's action.
    pub(crate) async fn follow(
        &self,
        session: &mut Session<'_>,
        prepared: &Prepared,
        changed: &[EventId],
    ) -> Result<(), UnitError> {
        let ids = texts(changed);
        let tables = CallTables::of(session, prepared).await?;

        if let Self::TaskDone(_, marker) = self {
            marker.write(session).await?;
        }
        if let Self::ResolvedAfterDiscard(ending) = self
            && tables.read(session, &ids, true).await?.records.doubt(ending.event.id.as_str()).is_none()
        {
            return Err(StoreError::Data("the call is no longer in doubt".into()).into());
        }

        match self {
            Self::Resolved(ending) | Self::ResolvedAfterDiscard(ending) | Self::TaskDone(ending, _) => {
                results::record(session, tables, &[ending], Detail::Full)
                    .await
                    .map_err(with_migration_advice)?;
            }
            Self::Discarded if result_table_exists(session).await? => {
                tables.query(session, IN_DOUBT_DISCARDED).list("ids", &ids).execute(session).await?;
            }
            Self::Requeued if result_table_exists(session).await? => {
                tables.record_requeue(session, &ids).await?;
            }
            Self::Discarded | Self::Requeued => {}
            Self::Renewed => {
                // Renewing inserts in-doubt records. Lock the records with these ids, and if some belong to other
                // outboxes, drop the unique index on the id alone, which would reject the new ones.
                if !tables.read(session, &ids, true).await.map_err(with_migration_advice)?.others.is_empty() {
                    tables.allow_shared_ids(session).await?;
                }
                for id in &ids {
                    tables.renew(session, id).await?;
                }
                tables.record_requeue(session, &ids).await?;
            }
        }
        Ok(())
    }
}
