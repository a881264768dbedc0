//! Shares systemic failures between processes through the table `consign_trouble`.
//!
//! A failure is systemic if it affects all messages of a route, for example a missing binding.
//! Each process writes *notes* about what it saw: a failure, a success, or a request to send the next probe.
//! It then reads the combined state, so that all processes open and close their circuit breakers together.
//!
//! A row's *owner* is the outbox, and its *scope* is the part that fails, such as one route.

use std::time::{Duration, Instant};

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::catalog;
use crate::driver::database::{Database, Purpose};
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::operators::status::route_name;
use crate::outbox::queries::status::{count_waiting_by_type, waiting_on_route};
use crate::sql::{
    OUTBOX_WAITING, SYSTEMIC_FAILED, SYSTEMIC_PROBE, SYSTEMIC_PURGE, SYSTEMIC_SELECT, SYSTEMIC_SUCCEEDED,
};
use crate::table::diagnostic::cut;
use crate::table::introspection::TableShape;
use crate::table::mapping::{Identifier, OutboxMapping};
use crate::table::numbers::{count, micros};

/// Maximum stored length of an error text. It fits a TEXT column with any characters.
const REASON_BYTES_MAX: usize = 4096;

/// Writes this process's notes and returns the shared state. `owner` names the outbox.
pub(crate) fn share<'a>(
    database: &'a Database,
    owner: String,
    notes: &'a [SystemicFailureNote],
) -> BoxFuture<'a, Result<Vec<SystemicFailure>, StoreError>> {
    Box::pin(async move {
        if notes.is_empty() {
            return database
                .read_plain(move |session| async move { read_failures(session, &owner).await }.boxed())
                .await;
        }

        let notes = notes.to_vec();
        let started = Instant::now();
        let unit = database.transact(Purpose::Settle, move |session| {
            async move {
                let mut granted_probes = Vec::new();
                // Delete the failures that no process has reported for an hour.
                query(&session.own(SYSTEMIC_PURGE))
                    .set("owner", &owner)
                    .execute(session)
                    .await
                    .map_err(with_migration_advice)?;

                for note in &notes {
                    if write_note(session, &owner, note, started).await.map_err(with_migration_advice)? {
                        granted_probes.push(note.scope());
                    }
                }

                let mut known = read_failures(session, &owner).await?;
                for failure in &mut known {
                    failure.probe = granted_probes.contains(&failure.scope.as_str());
                }
                Ok(known)
            }
            .boxed()
        });
        unit.await
    })
}

/// Writes one note. Returns true if it requested a probe and the request was granted.
async fn write_note(
    session: &mut Session<'_>,
    owner: &str,
    note: &SystemicFailureNote,
    started: Instant,
) -> Result<bool, UnitError> {
    // Add the time that the note spent waiting for a connection.
    let since = |ago: &Duration| micros(*ago + started.elapsed());
    let statement = match note {
        SystemicFailureNote::Failed { ago, reason, pause, .. } => query(&session.own(SYSTEMIC_FAILED))
            .set("reason", Bind::lossy(cut(reason, REASON_BYTES_MAX)))
            .set("ago", since(ago))
            .set("pause", pause.map(micros)),
        SystemicFailureNote::Succeeded { ago, .. } => {
            query(&session.own(SYSTEMIC_SUCCEEDED)).set("ago", since(ago))
        }
        SystemicFailureNote::Probe { lease, .. } => {
            query(&session.own(SYSTEMIC_PROBE)).set("lease", micros(*lease))
        }
    };
    let changed =
        statement.set("owner", owner).set("scope", Bind::lossy(note.scope())).execute(session).await?;
    // The update of a probe postpones the next one, so it changes the row for only one process.
    Ok(matches!(note, SystemicFailureNote::Probe { .. }) && changed == 1)
}

/// Returns the owner name of an outbox's rows.
pub(crate) fn of_outbox(mapping: &OutboxMapping) -> String {
    format!("outbox {}", mapping.table())
}

/// Checks that `consign_trouble` exists, and reports the routes that are failing.
pub(crate) async fn findings(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Vec<Finding>, UnitError> {
    const TABLE: &str = "consign_trouble";
    if !catalog::exists(session, &Identifier::table(TABLE).expect("the constant is a valid table name"))
        .await?
    {
        let text = "the table does not exist, so relays cannot share their circuit breakers: each relay detects a \
             failing route by itself";
        return Ok(vec![Finding::warning("trouble-table-missing", TABLE, text, "run `consign migrate`")]);
    }
    let mut known = read_failures(session, &of_outbox(mapping)).await?;
    known.retain(SystemicFailure::is_open);
    if !known.is_empty()
        && let Some(types) = all_waiting(session, mapping, shape).await?
    {
        known.retain(|failure| waiting_on_route(&failure.scope, &types) > 0);
    }
    Ok(known.iter().map(finding).collect())
}

/// Counts the NEW and SENDING events of each type; `None` if there are too many or the query times out. A
/// failure is no longer reported once its route has no such events.
async fn all_waiting(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Option<Vec<(String, u64)>>, UnitError> {
    /// The LIMIT in `outbox_waiting.sql`.
    const LIMIT: u64 = 10_000;
    let flags = [(Flag::SENDING, true)];
    let text = Sql::with_flags(session.dialect(), OUTBOX_WAITING, mapping.names(), shape, flags);
    match count_waiting_by_type(session, text).await {
        Ok(types) => Ok((types.iter().map(|(_, waiting)| waiting).sum::<u64>() < LIMIT).then_some(types)),
        Err(error) if matches!(error.meaning(), StoreError::Contended(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

fn finding(failure: &SystemicFailure) -> Finding {
    let SystemicFailure { scope, since, reason, .. } = failure;
    let route = format!("route {}", route_name(scope));
    let seconds = since.as_secs();
    // `paused` is the time until the next probe of an open circuit, and is unrelated to `consign pause`.
    if failure.paused.is_some() {
        return Finding::error(
            "way-paused",
            route,
            format!(
                "the circuit breaker is open, because events of several aggregates have failed for {seconds} s: {reason}"
            ),
            "fix the cause that the error names, such as a missing binding; the events are then sent without a restart, \
             and none is lost",
        );
    }
    Finding::warning(
        "event-unjudged",
        route,
        format!(
            "an event has failed for {seconds} s, and no other event was sent on this route since: {reason}"
        ),
        "fix the cause that the error names, or discard the event with `consign dead discard outbox:EVENT_ID`; \
         if the event itself is at fault, it becomes DEAD after another event is sent on this route",
    )
}

async fn read_failures(session: &mut Session<'_>, owner: &str) -> Result<Vec<SystemicFailure>, UnitError> {
    let select = query(&session.own(SYSTEMIC_SELECT)).set("owner", owner);
    let rows = select.fetch_all(session).await.map_err(with_migration_advice)?;
    Ok(rows.iter().map(decode_failure).collect::<Result<_, _>>()?)
}

fn decode_failure(row: &Row) -> Result<SystemicFailure, sqlx::Error> {
    let duration = |micros: i64| Duration::from_micros(count(micros));
    Ok(SystemicFailure {
        scope: row.get("scope")?,
        reason: row.get("reason")?,
        since: duration(row.get("since_micros")?),
        paused: row.get::<Option<i64>>("paused_micros")?.map(duration),
        succeeded: row.get::<Option<i64>>("succeeded_micros")?.map(duration),
        probe: false,
    })
}
