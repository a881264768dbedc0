//! Samples the unsent events of an outbox, so that operators can see why events wait without a scan of a large
//! backlog.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use consign_core::ports::StoreError;

use crate::driver::database::Backend;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::flag::Flag;
use crate::operators::status::{Due, WaitingEvent, WaitingEvents};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql::{ATTEMPT_ERRORS, OUTBOX_SAMPLE};
use crate::table::numbers::count;

/// Without the column `last_error`, the errors of this many events are read from the attempt log.
const LOGGED_ERRORS_MAX: usize = 1_024;

impl<D: Backend> Outbox<D> {
    /// Reads up to `limit` events of each of four kinds: claimed, due for longest, due most recently, and due
    /// next. This way, neither a backlog nor many scheduled events can hide an event that waits for a retry.
    pub async fn waiting(&self, limit: u32) -> Result<WaitingEvents, StoreError> {
        let prepared = self.reset_if_stale(self.prepared().await)?;
        // The first query reads the claimed events and those due for longest. The other two kinds are needed
        // only if it reached a limit.
        let mut events = self.sample(&prepared, None, limit).await?;
        let claimed = events.iter().flatten().filter(|event| event.claimed).count();
        let truncated = claimed.max(events.len() - claimed) >= limit as usize;
        if truncated {
            for part in [Flag::LATER, Flag::RECENT] {
                events.extend(self.sample(&prepared, Some(part), limit).await?);
            }
        }
        let mut seen = HashSet::new();
        let mut events: Vec<_> =
            events.into_iter().flatten().filter(|event| seen.insert(event.event_id.clone())).collect();
        events.sort_by_key(|event| std::cmp::Reverse(event.age));
        let keeps_errors = prepared.shape.has("last_error");
        if !keeps_errors && prepared.log.exists() {
            self.add_logged_errors(&mut events).await?;
        }
        Ok(WaitingEvents { events, truncated, keeps_errors })
    }

    /// Reads the events that are due next (`Flag::LATER`), or that became due most recently (`Flag::RECENT`).
    /// Without `part`, reads the claimed events and those due for longest.
    async fn sample(
        &self,
        prepared: &Prepared,
        part: Option<Flag>,
        limit: u32,
    ) -> Result<Vec<Option<WaitingEvent>>, StoreError> {
        let flags = part.map(|part| (part, true)).into_iter().chain([prepared.order_index.flag()]);
        let text = Sql::with_flags(self.dialect(), OUTBOX_SAMPLE, &prepared.names, &prepared.shape, flags);
        let select = query(&text).set("limit", limit);
        self.reset_if_stale(self.store().list(select, |row| decode_event(row, prepared)).await)
    }

    /// Fills in `last_error` from the attempt log, for a table without that column.
    async fn add_logged_errors(&self, events: &mut [WaitingEvent]) -> Result<(), StoreError> {
        // A rescheduled event became due later than it was created, unlike an event in a backlog.
        let was_rescheduled =
            |event: &&WaitingEvent| !matches!(event.due, Due::Since(overdue) if overdue >= event.age);
        let ids = events.iter().filter(was_rescheduled).take(LOGGED_ERRORS_MAX).map(|event| &event.event_id);
        let select = query(&Sql::own(self.dialect(), ATTEMPT_ERRORS)).list("ids", ids);
        let errors = self.store().list(select, |row| Ok((row.get("event_id")?, row.get("detail")?))).await?;
        let mut errors: HashMap<String, Option<String>> = errors.into_iter().collect();
        for event in events {
            event.last_error = errors.remove(&event.event_id).flatten().filter(|error| !error.is_empty());
        }
        Ok(())
    }
}

/// Returns `None` for a row without an id or a due time, which `findings::unclaimable` reports.
fn decode_event(row: &Row, prepared: &Prepared) -> Result<Option<WaitingEvent>, sqlx::Error> {
    // A producer may have written bytes that are not UTF-8, and one such row must not hide all others.
    let text = |column: &str| {
        let bytes: Option<Vec<u8>> = if row.has(column) { row.get(column)? } else { None };
        Ok::<_, sqlx::Error>(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    };
    let duration = |micros: i64| Duration::from_micros(count(micros));

    let (Some(event_id), Some(overdue)) =
        (prepared.ids.find(row, "event_id")?, row.get::<Option<i64>>("overdue_micros")?)
    else {
        return Ok(None);
    };

    let claimed: bool = row.get("claimed")?;
    let outcome = text("last_outcome")?;
    // A claim increments `attempts` in advance.
    let has_attempts = row.get::<Option<i64>>("attempts")? > Some(claimed.into());
    let is_requeued = matches!(outcome.as_deref(), Some("requeued" | "replayed"));

    Ok(Some(WaitingEvent {
        event_id,
        event_type: text("event_type")?.unwrap_or_default(),
        destination: text("destination")?,
        age: duration(row.get::<Option<i64>>("age_micros")?.unwrap_or(overdue)),
        due: if overdue < 0 { Due::In(duration(-overdue)) } else { Due::Since(duration(overdue)) },
        claimed,
        leased: claimed && row.get("leased")?,
        is_follower: !claimed && row.get("is_follower")?,
        tried: !is_requeued && (has_attempts || outcome.is_some()),
        postponed: row.has("postponed").then(|| row.get("postponed")).transpose()?,
        last_error: text("last_error")?.filter(|error| !is_requeued && !error.is_empty()),
    }))
}
