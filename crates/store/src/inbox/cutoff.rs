//! The purge cut-off of each consumer: the time before which its markers may have been deleted.
//!
//! Without its marker, a duplicate looks new. So a message older than the cut-off becomes a dead letter, until an
//! operator *releases* it by a requeue. Cut-offs are stored in `consign_progress`, the table of the guards.
//!
//! A consumer caches the cut-off for [`TRUSTED_FOR`]. A purge commits a new cut-off and waits longer than
//! that before it deletes any marker. So if an INSERT succeeds only because its marker was purged, every
//! cache entry that is still valid already has the new cut-off.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use consign_core::delivery::Message;
use consign_core::event::Headers;
use consign_core::finding::Finding;
use consign_core::inbox::cutoff::{event_time, precedes, release};
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Database, Purpose};
use crate::driver::failure::is_missing;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::UnitError;
use crate::inbox::record::read_without_aborting;
use crate::operators::cutoff::{TRUSTED_FOR, release_time};
use crate::sql::{CUTOFF_FUTURE, CUTOFF_RECORD, CUTOFF_SELECT};
use crate::table::numbers::count;

/// How long a purge waits before deleting. The margin allows for clocks that run at different rates.
const PURGE_WAITS: Duration = Duration::from_millis(300);

/// The cached cut-off of each consumer. Clones share the cache.
#[derive(Clone, Debug, Default)]
pub(super) struct Cutoffs(Arc<Mutex<HashMap<String, CachedCutoff>>>);

#[derive(Clone, Copy, Debug)]
pub(super) struct CachedCutoff {
    /// When the query started. The entry's age counts from then, because the value may have changed since.
    began: Instant,
    /// The time since the Unix epoch; `None` if no purge has recorded one.
    pub(super) cutoff: Option<Duration>,
}

impl Cutoffs {
    /// Returns the cached cut-off unless it has expired.
    pub(super) fn cached_cutoff(&self, consumer: &str) -> Option<CachedCutoff> {
        let readings = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        readings.get(consumer).copied().filter(|reading| reading.began.elapsed() < TRUSTED_FOR)
    }

    /// Reads and caches the cut-off. The session must not read from an older snapshot.
    pub(super) async fn read(
        self,
        session: &mut Session<'_>,
        consumer: String,
    ) -> Result<Option<Duration>, UnitError> {
        let began = Instant::now();
        let cutoff = select(session, &consumer).await?;
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(consumer, CachedCutoff { began, cutoff });
        Ok(cutoff)
    }
}

/// Reads the cut-off. A missing table means no cut-off, because consumers without guards do not need it.
async fn select(session: &mut Session<'_>, consumer: &str) -> Result<Option<Duration>, UnitError> {
    let select = query(&session.own(CUTOFF_SELECT)).set("consumer", consumer);
    match read_without_aborting(session, |session| {
        async { Ok(select.fetch_optional(session).await?) }.boxed()
    })
    .await
    {
        Ok(None) => Ok(None),
        Ok(Some(row)) => Ok(row.get::<Option<i64>>(0)?.map(|micros| Duration::from_micros(count(micros)))),
        Err(error) if matches!(error.meaning(), StoreError::Schema(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the consumer's cut-off, for a repair. Unlike a consumer's own read, this fails without the privilege.
pub async fn recorded_cutoff(database: &Database, consumer: &str) -> Result<Option<Duration>, StoreError> {
    let select = query(&Sql::own(database.dialect(), CUTOFF_SELECT)).set("consumer", consumer);
    match database.list(select, |row| row.get::<Option<i64>>(0)).await {
        Err(error) if is_missing(&error) => Ok(None),
        found => Ok(found?.pop().flatten().map(|micros| Duration::from_micros(count(micros)))),
    }
}

/// Records the cut-off for these consumers, then waits until it is safe to delete their markers.
pub(super) async fn announce_cutoff(
    database: &Database,
    consumers: Vec<String>,
    cutoff_micros: i64,
) -> Result<(), StoreError> {
    let unit = database.transact(Purpose::General, move |session| {
        async move {
            for consumer in consumers {
                query(&session.own(CUTOFF_RECORD))
                    .set("consumer", consumer)
                    .set("cutoff", cutoff_micros)
                    .execute(session)
                    .await?;
            }
            Ok(())
        }
        .boxed()
    });

    match unit.await {
        Ok(()) => tokio::time::sleep(PURGE_WAITS).await,
        Err(StoreError::Schema(reason)) => {
            return Err(StoreError::Schema(format!(
                "no marker is purged without a cut-off in consign_progress, because consumers would apply old events again: \
                 run `consign migrate`, or grant SELECT, INSERT and UPDATE on that table ({reason})"
            )));
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Adds the header that exempts a requeued message from the cut-off, to those messages of `consumer` that need it.
pub(super) async fn add_releases(
    session: &mut Session<'_>,
    consumer: &str,
    all_headers: Vec<&mut Headers>,
) -> Result<(), UnitError> {
    let mut dated = Vec::new();
    for headers in all_headers {
        let message = Message { headers: headers.clone(), ..Message::default() };
        dated.extend(event_time(&message).map(|_| (message, headers)));
    }
    if dated.is_empty() {
        return Ok(());
    }

    let Some(cutoff) = select(session, consumer).await? else { return Ok(()) };
    dated.retain(|(message, _)| precedes(message, cutoff));
    if dated.is_empty() {
        return Ok(());
    }

    let time = release_time(session, cutoff).await?;
    for (mut message, headers) in dated {
        release(&mut message, time);
        *headers = message.headers;
    }
    Ok(())
}

/// Reports those of `consumers` whose cut-off is in the future.
pub async fn future_cutoff_findings(
    database: &Database,
    consumers: &BTreeSet<String>,
) -> Result<Vec<Finding>, StoreError> {
    let finding = |row: &Row| {
        let now: i64 = row.get("now_micros")?;
        let ahead = Duration::from_micros(count(row.get::<i64>("cutoff_micros")?.saturating_sub(now)));
        Ok(Finding::error(
            "purge-cutoff-future",
            row.get::<String>("consumer_name")?,
            format!(
                "the cut-off of a marker purge is {} h in the future, so new events become dead letters",
                ahead.as_secs().div_ceil(3600)
            ),
            // The purge has deleted the markers of all earlier events, so those must still wait for an operator.
            format!(
                "correct the database's clock if it is wrong; otherwise run `UPDATE consign_progress SET version = {now} \
                 WHERE consumer_name = 'consign:purge-cutoff' AND version > {now}`, and then `consign dead requeue \
                 --force` for the events that were never applied"
            ),
        ))
    };
    match database.list(query(&Sql::own(database.dialect(), CUTOFF_FUTURE)), finding).await {
        Err(error) if is_missing(&error) => Ok(Vec::new()),
        found => Ok(found?.into_iter().filter(|finding| consumers.contains(&finding.subject)).collect()),
    }
}
