//! Trouble that processes tell each other about, in a table of consign's own.

use std::time::{Duration, Instant};

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use futures_util::FutureExt;

use crate::database::{Database, Purpose};
use crate::diagnostic::cut;
use crate::failure::migrated;
use crate::introspection::{TableShape, look};
use crate::mapping::{Identifier, OutboxMapping};
use crate::outbox::status::{waiting_for, waiting_types};
use crate::session::{Bind, Row, Session, query};
use crate::settling::{count, micros};
use crate::sql::{
    OUTBOX_WAITING, TROUBLE_FAILED, TROUBLE_FORGET, TROUBLE_PROBE, TROUBLE_SELECT, TROUBLE_SUCCEEDED,
};
use crate::status::route_name;
use crate::text::Text;
use crate::unit::UnitError;

/// What a column of type TEXT takes whatever the characters, and more than anybody reads.
const REASON_BYTES_MAX: usize = 4096;

/// Writes the notes of one process and reads what all of them know. `owner` is the outbox or the consumer.
pub(crate) async fn share(
    database: &Database,
    purpose: Purpose,
    owner: String,
    notes: &[SystemicFailureNote],
) -> Result<Vec<SystemicFailure>, StoreError> {
    if notes.is_empty() {
        return database.read(move |session| async move { known(session, &owner).await }.boxed()).await;
    }
    let (notes, asked) = (notes.to_vec(), Instant::now());
    let unit = database.transact(purpose, move |session| {
        async move {
            let mut probes = Vec::new();
            query(&session.own(TROUBLE_FORGET)).bind(&owner).execute(session).await.map_err(migrated)?;
            for note in &notes {
                if write(session, &owner, note, asked).await.map_err(migrated)? {
                    probes.push(note.scope());
                }
            }
            let mut known = known(session, &owner).await?;
            for trouble in &mut known {
                trouble.probe = probes.contains(&trouble.scope.as_str());
            }
            Ok(known)
        }
        .boxed()
    });
    unit.await
}

/// Writes one note; true when it was the wish to probe, and granted.
async fn write(
    session: &mut Session<'_>,
    owner: &str,
    note: &SystemicFailureNote,
    asked: Instant,
) -> Result<bool, UnitError> {
    // A note that waited for a connection is older by that.
    let since = |ago: Duration| Bind::Before(micros(ago + asked.elapsed()));
    match note {
        SystemicFailureNote::Failed { scope, ago, reason, pause } => {
            let pause = pause.map_or(Bind::Null, |pause| Bind::After(micros(pause)));
            let reason = cut(reason, REASON_BYTES_MAX);
            let insert = query(&session.own(TROUBLE_FAILED)).bind(owner).bind(scope).bind(reason);
            insert.bind(since(*ago)).bind(pause).execute(session).await?;
            Ok(false)
        }
        SystemicFailureNote::Succeeded { scope, ago } => {
            let update =
                query(&session.own(TROUBLE_SUCCEEDED)).bind_all([since(*ago), since(*ago), since(*ago)]);
            update.bind(owner).bind(scope).execute(session).await?;
            Ok(false)
        }
        SystemicFailureNote::Probe { scope, lease } => {
            let update = query(&session.own(TROUBLE_PROBE)).bind(Bind::After(micros(*lease)));
            Ok(update.bind(owner).bind(scope).execute(session).await? == 1)
        }
    }
}

/// The owner's name for the relays of an outbox.
pub(crate) fn of_outbox(mapping: &OutboxMapping) -> String {
    format!("outbox {}", mapping.table())
}

/// Checks that relays can tell each other about trouble, and whether there is any.
pub(crate) async fn findings(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Vec<Finding>, UnitError> {
    const TABLE: &str = "consign_trouble";
    if !look::exists(session, &Identifier::table(TABLE).expect("a constant name")).await? {
        let text =
            "there is no such table: when events of many aggregates fail alike, each relay pauses by itself";
        return Ok(vec![Finding::warning("trouble-table-missing", TABLE, text, "run `consign migrate`")]);
    }
    let mut known = known(session, &of_outbox(mapping)).await?;
    known.retain(SystemicFailure::is_open);
    if !known.is_empty()
        && let Some(types) = all_waiting(session, mapping, shape).await?
    {
        known.retain(|trouble| waiting_for(&trouble.scope, &types) > 0);
    }
    Ok(known.iter().map(finding).collect())
}

/// How many events of each type wait or are on their way; `None` when they are too many, or take too long. Trouble is over when its events
/// were put aside.
async fn all_waiting(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Option<Vec<(String, u64)>>, UnitError> {
    /// As in the file.
    const LIMIT: u64 = 10_000;
    let words = [("sending", true)];
    let text = Text::with_words(session.dialect(), OUTBOX_WAITING, mapping.names(), shape, words);
    match waiting_types(session, text).await {
        Ok(types) => Ok((types.iter().map(|(_, waiting)| waiting).sum::<u64>() < LIMIT).then_some(types)),
        Err(error) if matches!(error.meaning(), StoreError::Contended(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

fn finding(trouble: &SystemicFailure) -> Finding {
    let SystemicFailure { scope, since, reason, .. } = trouble;
    let (route, seconds) = (format!("route {}", route_name(scope)), since.as_secs());
    if trouble.paused.is_some() {
        return Finding::error(
            "way-paused",
            route,
            format!(
                "its circuit breaker is open, because events of several aggregates have failed for {seconds} s: {reason}"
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

async fn known(session: &mut Session<'_>, owner: &str) -> Result<Vec<SystemicFailure>, UnitError> {
    let select = query(&session.own(TROUBLE_SELECT)).bind(owner);
    let rows = select.fetch_all(session).await.map_err(migrated)?;
    Ok(rows.iter().map(trouble).collect::<Result<_, _>>()?)
}

fn trouble(row: &Row) -> Result<SystemicFailure, sqlx::Error> {
    let span = |micros: i64| Duration::from_micros(count(micros));
    Ok(SystemicFailure {
        scope: row.get("scope")?,
        reason: row.get("reason")?,
        since: span(row.get("since_micros")?),
        paused: row.get::<Option<i64>>("paused_micros")?.map(span),
        succeeded: row.get::<Option<i64>>("succeeded_micros")?.map(span),
        probe: false,
    })
}
