//! Finds the unsent events that hold back later events of their aggregates, for `status` and `trace`.
//!
//! Such an event is a *blocker*, and the later ones are its *followers*. Only a sample of the pending rows is read, so
//! a blocker can be missed, and can have more followers. `status.rs` finds the dead letters that block.

use std::collections::BTreeMap;

use consign_core::failure::FailureReason;
use consign_core::ports::StoreError;

use super::followers::SHORT_DELAY_MAX;
use crate::driver::database::Backend;
use crate::driver::session::Row;
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::outbox::source::SourceTable;
use crate::sql::BLOCKER_SAMPLE;
use crate::table::numbers::micros;

/// The most pending rows that are read from each table.
const SAMPLE_ROWS: u32 = 10_000;

/// Why a blocker is not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockerCause {
    /// Its last attempt has failed.
    Failing,
    /// It is not due, and its table cannot show whether that is a schedule or a backoff.
    NotDue,
}

/// An unsent event, and the events that wait for it.
#[derive(Debug)]
pub struct Blocker {
    pub event_id: String,
    pub aggregate_type: Option<String>,
    pub aggregate_id: String,
    pub cause: BlockerCause,
    /// The time of its next attempt, by the database's clock.
    pub due_at: Option<String>,
    /// The ids of the events that wait.
    pub followers: Vec<String>,
}

/// A row of `blocker_sample.sql` or `source_scheduled.sql`.
pub(in crate::outbox) struct SampledRow {
    event_id: String,
    aggregate_type: Option<String>,
    aggregate_id: Option<String>,
    due_at: Option<String>,
    /// `None` if only an earlier event or a relay makes this one wait.
    cause: Option<BlockerCause>,
}

impl SampledRow {
    pub(in crate::outbox) fn read(event_id: String, row: &Row) -> Result<Self, sqlx::Error> {
        // A row with an invalid aggregate must not fail the whole report.
        let text = |column: &str| {
            let bytes = row.get::<Option<Vec<u8>>>(column);
            bytes.map(|bytes| bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
        };

        let is_ready: bool = row.get("is_ready")?;
        let error = text("last_error")?.filter(|error| !error.is_empty());
        let cause = match error.as_deref().map(FailureReason::parse) {
            Some(reason) if reason.is_postponement() || reason.is_slow_handler() && !is_ready => None,
            Some(reason) if reason.is_requested_wait() && is_ready => None,
            Some(_) => Some(BlockerCause::Failing),
            None if row.get("has_attempts")? => Some(BlockerCause::Failing),
            None => (!is_ready).then_some(BlockerCause::NotDue),
        };
        Ok(Self {
            event_id,
            aggregate_type: text("aggregate_type")?,
            aggregate_id: text("aggregate_id")?,
            due_at: text("due_at")?,
            cause,
        })
    }
}

/// Returns the blockers of an ordered outbox and its `source` table, or only the blocker of the event `follower`.
pub async fn find_blockers<D: Backend>(
    outbox: &Outbox<D>,
    source: Option<&SourceTable>,
    follower: Option<&str>,
) -> Result<Vec<Blocker>, StoreError> {
    let prepared = outbox.prepared().await?;
    let select = outbox.search_query(BLOCKER_SAMPLE, &prepared, [(Flag::BY_KEY, follower.is_some())]);
    let mut select = select.set("within", micros(SHORT_DELAY_MAX)).set("limit", SAMPLE_ROWS);
    if let Some(id) = follower {
        select = select.set("id", prepared.ids.bind(id));
    }
    let read =
        |row: &Row| prepared.ids.find(row, "event_id")?.map(|id| SampledRow::read(id, row)).transpose();
    let mut rows: Vec<_> = outbox.store().list(select, read).await?.into_iter().flatten().collect();
    let has_blocker = rows.iter().any(|row| row.cause.is_some());
    if let Some(table) = source.filter(|table| has_blocker || table.available_at.is_some()) {
        rows.extend(outbox.intake(table.clone()).sample_pending_rows(SAMPLE_ROWS).await?);
    }
    let is_wanted = |id: &String| follower.is_none_or(|follower| id == follower);
    Ok(first_blockers(rows).filter(|blocker| blocker.followers.iter().any(is_wanted)).collect())
}

/// Returns the first blocker of each aggregate, with its followers. `rows` must be in the order of publishing.
fn first_blockers(rows: Vec<SampledRow>) -> impl Iterator<Item = Blocker> {
    let mut blockers = BTreeMap::<_, Blocker>::new();
    for SampledRow { event_id, aggregate_type, aggregate_id, due_at, cause } in rows {
        let Some(aggregate_id) = aggregate_id else { continue };
        let key = (aggregate_type.clone(), aggregate_id.clone());
        match (blockers.get_mut(&key), cause) {
            // An event that is not due would wait anyway.
            (Some(_), Some(BlockerCause::NotDue)) | (None, None) => {}
            (Some(blocker), Some(BlockerCause::Failing) | None) => blocker.followers.push(event_id),
            (None, Some(cause)) => {
                let followers = Vec::new();
                blockers.insert(
                    key,
                    Blocker { event_id, aggregate_type, aggregate_id, cause, due_at, followers },
                );
            }
        }
    }
    blockers.into_values()
}
