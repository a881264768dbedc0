//! Finds the unsent events that hold back later events of their aggregates, for `status` and `trace`.
//!
//! Such an event is a *blocker*, and the later ones are its *followers*. [`find_blockers`] reads only a sample of the
//! pending rows, so a blocker can be missed, and can have more followers. `status.rs` finds the dead letters that block.
//! [`find_turns`] starts from the followers instead.

use std::collections::{BTreeMap, HashMap};

use consign_core::chain_plan::in_places;
use consign_core::failure::FailureReason;
use consign_core::ports::StoreError;
use consign_core::relay::{DeadHead, Order};

use super::claim::read_schedule;
use super::followers::SHORT_DELAY_MAX;
use crate::driver::database::Backend;
use crate::driver::session::Row;
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::outbox::source::SourceTable;
use crate::sql::{BLOCKER_OF, BLOCKER_SAMPLE};
use crate::table::numbers::micros;

/// The most pending rows that are read from each table.
const SAMPLE_ROWS: u32 = 10_000;

/// Why a blocker is not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockerCause {
    /// Its own last attempt has failed.
    Failing,
    /// It has not failed, but its destination is unavailable or slow, or has asked it to wait.
    AwaitsDestination,
    /// It is not due, and its table cannot show whether that is a schedule or a backoff.
    NotDue,
}

/// The state of the event that a follower waits behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockerState {
    /// It is NEW, and waits for a reason of its own.
    Waiting(BlockerCause),
    /// It is NEW, and a relay can take it.
    Ready,
    Sending,
    Dead,
}

/// What a NEW event waits for in ordered mode. Its own due time then says nothing about when it is sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Turn {
    /// Another event of its aggregate goes first.
    Behind {
        event_id: String,
        state: BlockerState,
        /// The due time of that event if it is [`BlockerState::Waiting`], by the database's clock.
        due_at: Option<String>,
    },
    /// A relay has postponed it behind an event that has ended since.
    Next,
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
    /// The number of its destination, if each has its own order.
    receiver: i64,
    due_at: Option<String>,
    /// `None` if only an earlier event or a relay makes this one wait.
    cause: Option<BlockerCause>,
}

impl SampledRow {
    pub(in crate::outbox) fn read(event_id: String, row: &Row) -> Result<Self, sqlx::Error> {
        Ok(Self {
            event_id,
            aggregate_type: read_text(row, "aggregate_type")?,
            aggregate_id: read_text(row, "aggregate_id")?,
            receiver: if row.has("receiver") { row.get("receiver")? } else { 0 },
            due_at: read_text(row, "due_at")?,
            cause: read_cause(row)?,
        })
    }
}

/// A row with invalid text must not fail the whole report.
fn read_text(row: &Row, column: &str) -> Result<Option<String>, sqlx::Error> {
    Ok(row.get::<Option<Vec<u8>>>(column)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// Returns `None` if only an earlier event or a relay makes the row wait.
fn read_cause(row: &Row) -> Result<Option<BlockerCause>, sqlx::Error> {
    let is_ready: bool = row.get("is_ready")?;
    let has_attempts: bool = row.get("has_attempts")?;
    let error = read_text(row, "last_error")?.filter(|error| !error.is_empty());

    // An event that was not tried quotes the error of others as its root cause.
    let is_own_failure = |reason: FailureReason<'_>| {
        has_attempts
            && reason.root_cause() == reason
            && !(reason.is_requested_wait() || reason.is_slow_handler() || reason.is_locked_marker())
    };
    Ok(match error.as_deref().map(FailureReason::parse) {
        Some(reason) if reason.is_postponement() || reason.is_slow_handler() && !is_ready => None,
        Some(reason) if reason.is_requested_wait() && is_ready => None,
        Some(reason) if is_own_failure(reason) => Some(BlockerCause::Failing),
        Some(_) => Some(BlockerCause::AwaitsDestination),
        None if has_attempts => Some(BlockerCause::Failing),
        None => (!is_ready).then_some(BlockerCause::NotDue),
    })
}

/// Returns the turn of those of `ids` that wait behind another event, by their ids. Outside ordered mode, none does.
pub async fn find_turns<D: Backend>(
    outbox: &Outbox<D>,
    source: Option<&SourceTable>,
    order: Order,
    ids: &[&str],
) -> Result<HashMap<String, Turn>, StoreError> {
    let Order::PerAggregate { dead } = order else { return Ok(HashMap::new()) };
    if ids.is_empty() {
        return Ok(HashMap::new());
    }
    if source.is_some() {
        return Ok(turns_behind(find_blockers(outbox, source).await?, ids));
    }

    let prepared = outbox.prepared().await?;
    let select = outbox
        .order_query(BLOCKER_OF, &prepared, &[(Flag::BLOCK, dead == DeadHead::Block)])
        .await?
        .searching();
    let select =
        select.set("within", micros(SHORT_DELAY_MAX)).list("ids", prepared.ids.bind_all(ids.iter().copied()));
    let read = |row: &Row| {
        let turn = read_turn(row, prepared.ids.find(row, "blocker_id")?)?;
        Ok(prepared.ids.find(row, "event_id")?.zip(turn))
    };
    Ok(outbox.store().list(select, read).await?.into_iter().flatten().collect())
}

/// Reads a row of `blocker_of.sql`.
fn read_turn(row: &Row, blocker: Option<String>) -> Result<Option<Turn>, sqlx::Error> {
    let Some(event_id) = blocker else { return Ok(row.get::<bool>("is_postponed")?.then_some(Turn::Next)) };
    let state = if row.get("is_dead")? {
        BlockerState::Dead
    } else if row.get("is_sending")? {
        BlockerState::Sending
    } else {
        read_cause(row)?.map_or(BlockerState::Ready, BlockerState::Waiting)
    };
    let due_at = read_text(row, "due_at")?.filter(|_| matches!(state, BlockerState::Waiting(_)));
    Ok(Some(Turn::Behind { event_id, state, due_at }))
}

/// Returns the turns of those of `ids` that follow one of the `blockers`. The followers of a source table are in another
/// table than its failed events, so only a sample connects them.
fn turns_behind(blockers: Vec<Blocker>, ids: &[&str]) -> HashMap<String, Turn> {
    let mut turns = HashMap::new();
    for Blocker { event_id, cause, due_at, followers, .. } in blockers {
        let turn = Turn::Behind { event_id, state: BlockerState::Waiting(cause), due_at };
        let wanted = followers.into_iter().filter(|id| ids.contains(&id.as_str()));
        turns.extend(wanted.map(|id| (id, turn.clone())));
    }
    turns
}

/// Returns the blockers of an ordered outbox and its `source` table.
pub async fn find_blockers<D: Backend>(
    outbox: &Outbox<D>,
    source: Option<&SourceTable>,
) -> Result<Vec<Blocker>, StoreError> {
    let prepared = outbox.prepared().await?;
    let select = outbox.order_query(BLOCKER_SAMPLE, &prepared, &[]).await?.searching();
    let select = select.set("within", micros(SHORT_DELAY_MAX)).set("limit", SAMPLE_ROWS);
    let read = |row: &Row| {
        let Some(id) = prepared.ids.find(row, "event_id")? else { return Ok(None) };
        Ok(Some((SampledRow::read(id, row)?, read_schedule(row)?)))
    };
    let mut rows: Vec<_> = outbox.store().list(select, read).await?.into_iter().flatten().collect();
    if source.is_none() {
        rows = in_places(rows, true, |(_, schedule)| *schedule);
    }
    let mut rows: Vec<SampledRow> = rows.into_iter().map(|(row, _)| row).collect();
    let has_blocker = rows.iter().any(|row| row.cause.is_some());
    if let Some(table) = source.filter(|table| has_blocker || table.available_at.is_some()) {
        rows.extend(outbox.intake(table.clone()).sample_pending_rows(SAMPLE_ROWS).await?);
    }
    Ok(first_blockers(rows).filter(|blocker| !blocker.followers.is_empty()).collect())
}

/// Returns the first blocker of each aggregate, with its followers. `rows` must be in the order of publishing.
fn first_blockers(rows: Vec<SampledRow>) -> impl Iterator<Item = Blocker> {
    let mut blockers = BTreeMap::<_, Blocker>::new();
    for SampledRow { event_id, aggregate_type, aggregate_id, receiver, due_at, cause } in rows {
        let Some(aggregate_id) = aggregate_id else { continue };
        let key = (aggregate_type.clone(), aggregate_id.clone(), receiver);
        match (blockers.get_mut(&key), cause) {
            // An event that is not due would wait anyway.
            (Some(_), Some(BlockerCause::NotDue)) | (None, None) => {}
            (Some(blocker), Some(BlockerCause::Failing | BlockerCause::AwaitsDestination) | None) => {
                blocker.followers.push(event_id);
            }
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
