//! Reads the parked messages and markers that are stored under a consumer's name.
//!
//! After a consumer is renamed or removed, its rows remain under the old name, where no process retries or checks
//! them. `operations/src/changes.rs` uses these queries to detect that.

use std::time::Duration;

use consign_core::ports::StoreError;

use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::inbox::Inbox;
use crate::sql::{MARKER_SAMPLE, PARKED_CONSUMERS, PARKED_OVERDUE};
use crate::table::numbers::count;

/// The parked messages of one consumer.
#[derive(Debug)]
pub struct ParkedBacklog {
    pub consumer: String,
    pub messages: u64,
    /// For how long all of the messages have been ready for a retry that no process has made.
    pub overdue: Duration,
}

/// Returns the parked messages of all consumers but the `known` ones.
pub async fn parked_for_others(inbox: &Inbox, known: &[String]) -> Result<Vec<ParkedBacklog>, StoreError> {
    let database = inbox.database();
    let select = |file| query(&Sql::own(database.dialect(), file));
    let mut consumers =
        database.list(select(PARKED_CONSUMERS), |row: &Row| row.get::<String>("consumer_name")).await?;
    consumers.retain(|consumer| !known.contains(consumer));
    let mut backlogs = Vec::new();
    for consumer in consumers {
        let decode = |row: &Row| {
            Ok(ParkedBacklog {
                consumer: consumer.clone(),
                messages: count(row.get("deliveries")?),
                overdue: Duration::from_micros(row.get::<Option<i64>>("overdue_micros")?.map_or(0, count)),
            })
        };
        backlogs.extend(database.list(select(PARKED_OVERDUE).set("consumer", &consumer), decode).await?);
    }
    backlogs.retain(|backlog| backlog.messages > 0);
    Ok(backlogs)
}

/// Reads up to `limit` markers of a consumer, and returns the event id of each, if it has one.
pub async fn sample_markers(
    inbox: &Inbox,
    consumer: &str,
    limit: u32,
) -> Result<Vec<Option<String>>, StoreError> {
    let database = inbox.database();
    let prepared = inbox.prepared().await?;
    let select = Sql::new(database.dialect(), MARKER_SAMPLE, prepared.mapping().names(), prepared.shape());
    let event_id = |row: &Row| if row.has("event_id") { row.get("event_id") } else { Ok(None) };
    database.list(query(&select).set("consumer", consumer).set("limit", limit), event_id).await
}
