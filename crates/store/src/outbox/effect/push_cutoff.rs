//! Keeps the relay from pushing an event whose marker may have been purged, which the handler would apply again.
//!
//! A purge records a [cut-off](super::cutoff), the time before which markers may be gone. An HTTP handler that gets
//! its events straight from an outbox does not check that time, so the relay does before each push. An older event
//! is *held*: it becomes a dead letter, and is pushed only after an operator *releases* it.
//!
//! The cut-off is in the database of the markers. An outbox in another database is a *shard*.

use std::time::{Duration, Instant};

use consign_core::declared::push_id;
use consign_core::due::due_time;
use consign_core::event::Event;
use consign_core::ports::StoreError;
use futures_util::FutureExt;
use tokio::sync::Mutex;

use crate::driver::database::{Database, Purpose};
use crate::driver::failure::is_missing;
use crate::driver::rendered::Sql;
use crate::driver::session::query;
use crate::operators::clock::database_time;
use crate::operators::cutoff::{TRUSTED_FOR, release_time};
use crate::sql::{CUTOFF_POLL, PUSH_RELEASE_RECORD, PUSH_RELEASE_SELECT};
use crate::table::numbers::count;

/// How long to remember a shard's time, or that the table of cut-offs cannot be read.
const RECHECK_AFTER: Duration = Duration::from_mins(1);
/// A shard pushes younger events without a check, so that it keeps working while the markers' database is down.
const SHARD_AGE_MIN: Duration = Duration::from_hours(1);

/// Decides which events of one outbox are too old for one handler.
#[derive(Debug)]
pub struct PushCutoff {
    /// The database of the markers.
    home: Database,
    /// The consumer name under which the handler's markers and their cut-off are stored.
    marker_name: String,
    outbox: String,
    /// The outbox's database, if that is not `home`.
    shard: Option<Database>,
    /// Concurrent pushes wait for these locks, and so share one query.
    cutoff: Mutex<Option<CachedResult<Option<Duration>>>>,
    shard_time: Mutex<Option<CachedResult<Duration>>>,
}

/// A cached result of a query.
#[derive(Clone, Copy, Debug)]
struct CachedResult<T> {
    value: T,
    expires: Instant,
}

impl PushCutoff {
    pub fn new(home: Database, consumer: &str, outbox: &str, shard: Option<Database>) -> Self {
        Self {
            home,
            marker_name: format!("{consumer}:pushed"),
            outbox: outbox.into(),
            shard,
            cutoff: Mutex::default(),
            shard_time: Mutex::default(),
        }
    }

    /// Returns whether the handler's marker of this event may have been purged, and no operator has released the event.
    pub async fn holds(&self, event: &Event) -> Result<bool, StoreError> {
        let Some(cutoff) = self.cutoff_after(event).await? else { return Ok(false) };
        let select = query(&Sql::own(self.home.dialect(), PUSH_RELEASE_SELECT))
            .set("key", push_id(&self.outbox, event.id.as_str()))
            .set("cutoff", unix_micros(cutoff));
        Ok(self.home.list(select, |_| Ok(())).await?.is_empty())
    }

    /// Reads the cut-off if its cache has expired, so that [`Self::holds`] need not wait. That call reports any error.
    pub async fn prefetch(&self, event: &Event) {
        let _ = self.cutoff_after(event).await;
    }

    /// Like [`Self::prefetch`], before the event is known. A shard's young events need no cut-off, so it reads none.
    pub async fn refresh(&self) {
        // Each claim asks for a refresh, and these must not pile up behind a slow query.
        let is_reading = self.cutoff.try_lock().is_err();
        if self.shard.is_none() && !is_reading {
            let _ = self.read_cutoff().await;
        }
    }

    /// Lets the event pass the current cut-off, and any later one up to the time of this release. The release is
    /// stored, so that it also covers the push's retries.
    pub async fn release(&self, event: &Event) -> Result<(), StoreError> {
        let Some(cutoff) = self.cutoff_after(event).await? else { return Ok(()) };
        let record = query(&Sql::own(self.home.dialect(), PUSH_RELEASE_RECORD))
            .set("key", push_id(&self.outbox, event.id.as_str()));
        let unit = self.home.transact(Purpose::General, move |session| {
            async move {
                let released = release_time(session, cutoff).await?;
                record.set("cutoff", unix_micros(released)).execute(session).await?;
                Ok(())
            }
            .boxed()
        });
        unit.await
    }

    /// Returns the cut-off if the event is older.
    async fn cutoff_after(&self, event: &Event) -> Result<Option<Duration>, StoreError> {
        let Some(due) = due_time(event) else { return Ok(None) };
        if let Some(shard) = &self.shard
            && self.read_shard_time(shard).await?.saturating_sub(due) < SHARD_AGE_MIN
        {
            return Ok(None);
        }
        Ok(self.read_cutoff().await?.filter(|cutoff| due < *cutoff))
    }

    async fn read_cutoff(&self) -> Result<Option<Duration>, StoreError> {
        // The time is taken before the lock, so that the result of a slow query still serves the pushes that waited.
        let asked = Instant::now();
        let mut cached = self.cutoff.lock().await;
        if let Some(reading) = cached.filter(|reading| asked < reading.expires) {
            return Ok(reading.value);
        }

        let began = Instant::now();
        let reading = match self.poll_cutoff().await {
            Ok(value) => CachedResult {
                value,
                // A purge waits longer than this between recording its cut-off and deleting markers.
                expires: began + TRUSTED_FOR,
            },
            // Only a service that purges markers needs the table and the privilege.
            Err(error @ StoreError::Schema(_)) => {
                if cached.is_none() && !is_missing(&error) {
                    tracing::warn!(
                        consumer = self.marker_name,
                        %error,
                        "cannot read the purge cut-off, so events are pushed even if their markers were purged: grant \
                         SELECT on consign_progress"
                    );
                }
                CachedResult { value: cached.and_then(|last| last.value), expires: began + RECHECK_AFTER }
            }
            Err(error) => return Err(error),
        };
        Ok(cached.insert(reading).value)
    }

    async fn poll_cutoff(&self) -> Result<Option<Duration>, StoreError> {
        let marker_name = self.marker_name.clone();
        let polling = self.home.transact(Purpose::Autocommit, move |session| {
            async move {
                for row in query(&session.own(CUTOFF_POLL)).fetch_all(session).await? {
                    if row.get::<String>("consumer")? == marker_name {
                        let micros: Option<i64> = row.get("cutoff_micros")?;
                        return Ok(micros.map(|micros| Duration::from_micros(count(micros))));
                    }
                }
                Ok(None)
            }
            .boxed()
        });
        polling.await
    }

    async fn read_shard_time(&self, shard: &Database) -> Result<Duration, StoreError> {
        let mut cached = self.shard_time.lock().await;
        if let Some(reading) = cached.filter(|reading| Instant::now() < reading.expires) {
            return Ok(reading.value);
        }
        let value = database_time(shard).await?;
        Ok(cached.insert(CachedResult { value, expires: Instant::now() + RECHECK_AFTER }).value)
    }
}

fn unix_micros(since_epoch: Duration) -> i64 {
    since_epoch.as_micros().try_into().unwrap_or(i64::MAX)
}
