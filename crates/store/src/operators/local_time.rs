//! Converts between UTC and the zone in which a database writes its times. The database does the conversion, because
//! only it knows that zone and its daylight saving rules.
//!
//! Commands and the dashboard show all times in UTC. They pass the stored times of a listing to
//! [`LocalTimes::read`], and then format each with [`LocalTimes::printed`]. [`local_time`] converts the other
//! way, for an operator's filter.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::printed::{printed_time, printed_utc};
use consign_core::value::Timestamp;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::database::Database;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::sql::{TIME_FROM_EPOCH, TIME_TO_EPOCH};

const DAY_SECONDS: u64 = 86_400;

/// Some times of one database, ready to be printed in UTC.
#[derive(Debug, Default)]
pub struct LocalTimes {
    is_utc: bool,
    /// The Unix seconds of each time, by its [`local_seconds`].
    converted: BTreeMap<u64, u64>,
}

impl LocalTimes {
    /// Converts `times`. A failure is only logged, because the times can still be shown as they are stored.
    pub fn read<'t>(
        database: &Database,
        times: impl IntoIterator<Item = &'t str>,
    ) -> BoxFuture<'static, Self> {
        let times: BTreeSet<u64> = times.into_iter().filter_map(local_seconds).collect();
        let database = database.clone();
        Box::pin(async move {
            // A database without a type for times stores them as text in UTC.
            let is_utc = database.dialect().has_loose_types();
            let mut converted = BTreeMap::new();
            if !is_utc && !times.is_empty() {
                match database.read(move |session| convert(session, times).boxed()).await {
                    Ok(times) => converted = times,
                    Err(error) => tracing::warn!("cannot convert the database's times to UTC: {error}"),
                }
            }
            Self { is_utc, converted }
        })
    }

    /// Converts and formats a single time.
    pub async fn print(database: &Database, stored: &str) -> String {
        Self::read(database, [stored]).await.printed(stored)
    }

    /// Formats one of the times for display. A time that was not converted is marked as such.
    pub fn printed(&self, stored: &str) -> String {
        // No conversion is needed for text that is no time, or for a time that states its own offset.
        if self.is_utc || Timestamp::parse_stored(stored).is_none() || Timestamp::parse(stored).is_ok() {
            return printed_utc(stored);
        }
        match local_seconds(stored).and_then(|local| self.converted.get(&local)) {
            Some(&seconds) => printed_time(Duration::from_secs(seconds)),
            None => format!("{stored} (database time)"),
        }
    }
}

/// Returns `time` as the database writes it. A time that is too distant for the database to convert stays in UTC.
pub async fn local_time(database: &Database, time: Timestamp) -> Result<String, StoreError> {
    let mut text = time.to_string();
    let seconds = time.since_unix_epoch().and_then(|since| u32::try_from(since.as_secs()).ok());
    let Some(seconds) = seconds.map(i64::from) else { return Ok(text) };
    let reading = database.read(move |session| {
        async move {
            let select = query(&session.own(TIME_FROM_EPOCH)).set("seconds", seconds);
            let local: Option<String> = select.fetch_one(session).await?.get(0)?;
            Ok(local)
        }
        .boxed()
    });
    let whole_seconds = .."YYYY-MM-DD HH:MM:SS".len();
    if let Some(local) = reading.await?.as_deref().and_then(|local| local.get(whole_seconds)) {
        text.replace_range(whole_seconds, local);
    }
    Ok(text)
}

/// Returns the Unix seconds that a time would have if its zone were UTC.
fn local_seconds(stored: &str) -> Option<u64> {
    Some(Timestamp::parse_stored(stored)?.since_unix_epoch()?.as_secs())
}

/// Maps each of `times`, which are [`local_seconds`], to its Unix seconds.
///
/// To save queries, the database converts only the two midnights of each day. If they are 24 hours apart, the
/// whole day has one offset. Otherwise the clocks change on that day, and each time needs its own query.
async fn convert(session: &mut Session<'_>, times: BTreeSet<u64>) -> Result<BTreeMap<u64, u64>, UnitError> {
    let mut converted = BTreeMap::new();
    let mut last_midnight = None;
    let mut start_of_24_hour_day = None;
    for time in times {
        let midnight = time - time % DAY_SECONDS;
        if last_midnight.replace(midnight) != Some(midnight) {
            let start = read_unix_seconds(session, midnight).await?;
            let end = read_unix_seconds(session, midnight + DAY_SECONDS).await?;
            start_of_24_hour_day = start.filter(|start| end == Some(start + DAY_SECONDS));
        }
        let seconds = match start_of_24_hour_day {
            Some(start) => Some(start + time % DAY_SECONDS),
            None => read_unix_seconds(session, time).await?,
        };
        converted.extend(seconds.map(|seconds| (time, seconds)));
    }
    Ok(converted)
}

/// Lets the database convert one time. Returns `None` if it is too distant, such as the year 9999 for "never".
async fn read_unix_seconds(session: &mut Session<'_>, local: u64) -> Result<Option<u64>, UnitError> {
    if local > u64::from(u32::MAX) {
        return Ok(None);
    }
    let local = printed_time(Duration::from_secs(local)).replace('T', " ").replace('Z', "");
    let select = query(&session.own(TIME_TO_EPOCH)).set("local", local);
    let micros: Option<i64> = select.fetch_one(session).await?.get(0)?;
    Ok(micros.and_then(|micros| u64::try_from(micros / 1_000_000).ok()))
}
