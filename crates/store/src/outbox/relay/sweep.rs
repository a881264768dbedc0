//! Sweeps rows whose lease has expired: resets them to NEW, or marks them DEAD.
//!
//! A lease expires if its relay crashed or stalled before it settled the row. The row is then published
//! again, unless it has reached the limits in the [`SweepRequest`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::settle::{SweepRequest, Swept};
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::database::{Database, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::rejected_rows::{RowUpdate, SkippedIds, check_count};
use crate::outbox::relay::settling::Expired;
use crate::table::numbers::micros;

/// The error that is stored in a swept row.
const LEASE_EXPIRED: &str = "the lease expired before the result of the attempt was recorded";

/// Runs one sweep in one transaction. If the database rejects the update of a row, repeats without that row.
pub(crate) fn sweep(
    database: &Database,
    prepared: Arc<Prepared>,
    request: SweepRequest,
) -> BoxFuture<'_, Result<Swept, StoreError>> {
    Box::pin(async move {
        let transaction = |skipped: SkippedIds| {
            let prepared = Arc::clone(&prepared);
            database.transact(Purpose::Settle, move |session| {
                async move { sweep_in(session, &prepared, &skipped, request).await }.boxed()
            })
        };
        prepared.rejected_rows.run_without_rejected(transaction).await
    })
}

/// Selects expired rows and updates them. `skipped` has the ids of rows that the database rejected earlier.
async fn sweep_in(
    session: &mut Session<'_>,
    prepared: &Prepared,
    skipped: &BTreeSet<String>,
    request: SweepRequest,
) -> Result<Swept, UnitError> {
    let limit = request.limit.saturating_add(u32::try_from(skipped.len()).unwrap_or(u32::MAX));
    let rows = query(&prepared.sweep_select).set("limit", limit).fetch_all(session).await?;

    let mut returned = Vec::new();
    let mut dead = Vec::new();
    for row in &rows {
        let Some(id) = prepared.ids.find(row, "event_id")? else { continue };
        if skipped.contains(&id) || returned.len() + dead.len() >= request.limit as usize {
            continue;
        }
        let expired = Expired {
            attempts: row.get("attempts")?,
            age_micros: row.get("age_micros")?,
            was_suspect: row.get("was_suspect")?,
        };
        let ids = if expired.is_given_up(request) { &mut dead } else { &mut returned };
        ids.push(id);
    }

    // Change rows in key order to avoid deadlocks.
    returned.sort_unstable();
    dead.sort_unstable();

    let reason = format!("{LEASE_EXPIRED}, and attempts reached the limit of {}", request.attempts_max);
    let reset_to_new = SweepUpdate {
        prepared,
        text: &prepared.sweep_return,
        delay: Some(request.delay),
        error: LEASE_EXPIRED,
    };
    prepared.rejected_rows.change(&reset_to_new, session, &returned).await?;

    let mark_dead = SweepUpdate { prepared, text: &prepared.sweep_dead, delay: None, error: &reason };
    prepared.rejected_rows.change(&mark_dead, session, &dead).await?;
    Ok(Swept { returned: length(&returned), dead: length(&dead) })
}

/// The update that a sweep applies to a list of rows.
struct SweepUpdate<'a> {
    prepared: &'a Prepared,
    text: &'a Sql,
    /// The time until the row is due again; `None` if it becomes DEAD.
    delay: Option<Duration>,
    error: &'a str,
}

impl RowUpdate for SweepUpdate<'_> {
    fn name(&self) -> &'static str {
        "sweep"
    }

    async fn apply(&self, session: &mut Session<'_>, ids: &[String]) -> Result<(), UnitError> {
        let Self { prepared, text, delay, error } = *self;
        prepared.log.log_swept(session, error, ids).await?;
        // A crash here must roll back the log entries too, because the rows are not updated yet.
        failpoint::pass("sweep.mid_batch");
        let update = query(text).list("ids", prepared.ids.bind_all(ids.iter().map(String::as_str)));
        let update = update.set("delay", delay.map(micros)).set("error", prepared.last_error(error));
        check_count("recovering expired leases", update.execute(session).await?, ids.len())
    }
}

fn length(ids: &[String]) -> u32 {
    u32::try_from(ids.len()).unwrap_or(u32::MAX)
}
