//! Finds the scheduled events that hold back later events of their aggregates, for `status` and `trace`.
//!
//! In ordered mode, an event that its producer has scheduled for tomorrow also delays all later events of its
//! aggregate, which looks like a stuck relay. That event is the *blocker*, and the later ones are its *followers*.
//! Only a sample of the pending rows is read, so a blocker can be missed.

use std::collections::BTreeMap;

use consign_core::ports::StoreError;

use super::followers::SHORT_DELAY_MAX;
use crate::driver::database::Backend;
use crate::driver::session::Row;
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::outbox::source::SourceTable;
use crate::sql::SCHEDULED_SAMPLE;
use crate::table::numbers::micros;

/// The most pending rows that are read from each table.
const SAMPLE_ROWS: u32 = 10_000;

/// An event that its producer has scheduled, and the events that wait only because of it.
#[derive(Debug)]
pub struct ScheduledBlocker {
    pub event_id: String,
    pub aggregate_type: Option<String>,
    pub aggregate_id: String,
    /// The scheduled time, by the database's clock.
    pub due_at: Option<String>,
    /// The ids of the events that wait.
    pub followers: Vec<String>,
}

/// A row of `scheduled_sample.sql` or `source_scheduled.sql`.
pub(in crate::outbox) struct ScheduleSample {
    event_id: String,
    aggregate_type: Option<String>,
    aggregate_id: Option<String>,
    due_at: Option<String>,
    /// Whether only an earlier event can make this one wait.
    is_ready: bool,
    /// Whether a relay has set the due time, for a retry or a pause.
    is_postponed: bool,
}

impl ScheduleSample {
    pub(in crate::outbox) fn read(event_id: String, row: &Row) -> Result<Self, sqlx::Error> {
        // A row with an invalid aggregate must not fail the whole report.
        let text = |column: &str| {
            let bytes = row.get::<Option<Vec<u8>>>(column);
            bytes.map(|bytes| bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
        };
        Ok(Self {
            event_id,
            aggregate_type: text("aggregate_type")?,
            aggregate_id: text("aggregate_id")?,
            due_at: text("due_at")?,
            is_ready: row.get("is_ready")?,
            is_postponed: row.get("is_postponed")?,
        })
    }
}

/// Returns the blockers of an ordered outbox and its `source` table, or only the blocker of the event `follower`.
pub async fn find_scheduled_blockers<D: Backend>(
    outbox: &Outbox<D>,
    source: Option<&SourceTable>,
    follower: Option<&str>,
) -> Result<Vec<ScheduledBlocker>, StoreError> {
    let prepared = outbox.prepared().await?;
    let select = outbox.search_query(SCHEDULED_SAMPLE, &prepared, [(Flag::BY_KEY, follower.is_some())]);
    let mut select = select.set("within", micros(SHORT_DELAY_MAX)).set("limit", SAMPLE_ROWS);
    if let Some(id) = follower {
        select = select.set("id", prepared.ids.bind(id));
    }
    let read =
        |row: &Row| prepared.ids.find(row, "event_id")?.map(|id| ScheduleSample::read(id, row)).transpose();
    let mut rows: Vec<_> = outbox.store().list(select, read).await?.into_iter().flatten().collect();
    if let Some(table) = source {
        rows.extend(outbox.intake(table.clone()).sample_schedule(SAMPLE_ROWS).await?);
    }
    let is_wanted = |id: &String| follower.is_none_or(|follower| id == follower);
    Ok(first_scheduled(rows).filter(|blocker| blocker.followers.iter().any(is_wanted)).collect())
}

/// Returns the first scheduled event of each aggregate, with the ready events behind it. `rows` must be in the
/// order of publishing.
fn first_scheduled(rows: Vec<ScheduleSample>) -> impl Iterator<Item = ScheduledBlocker> {
    let mut blockers = BTreeMap::<_, ScheduledBlocker>::new();
    for ScheduleSample { event_id, aggregate_type, aggregate_id, due_at, is_ready, is_postponed } in rows {
        let Some(aggregate_id) = aggregate_id else { continue };
        let entry = blockers.entry((aggregate_type.clone(), aggregate_id.clone()));
        if is_ready {
            entry.and_modify(|blocker| blocker.followers.push(event_id));
        } else if !is_postponed {
            entry.or_insert(ScheduledBlocker {
                event_id,
                aggregate_type,
                aggregate_id,
                due_at,
                followers: Vec::new(),
            });
        }
    }
    blockers.into_values()
}
