//! Finds the parked messages that hold back later messages of their aggregates, for `status` and the metrics.
//!
//! Such a message is a *blocker*, and the later ones are its *followers*. A blocker is the first parked row of its aggregate
//! among the consumers of one queue.

use std::cmp::Reverse;
use std::time::Duration;

use consign_core::ports::{ParkReason, StoreError};

use crate::driver::database::Backend;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::inbox::Inbox;
use crate::inbox::message_row::read_envelope;
use crate::operators::record::draft::identity::Envelope;
use crate::operators::record::draft::reason_of;
use crate::sql::{DEAD_DELIVERY_FIND, PARKED_BLOCKERS, PARKED_CONSUMERS};
use crate::table::numbers::{count, micros};

/// The most blockers that are returned for one queue.
const BLOCKERS_MAX: u32 = 100;

/// A parked message that holds back others.
#[derive(Clone, Debug)]
pub struct ParkedBlocker {
    pub consumer: String,
    pub aggregate: String,
    /// The message id, or else the business key.
    pub trace_id: Option<String>,
    /// Whether the message has become a dead letter. Otherwise it is still retried.
    pub is_dead: bool,
    /// The last error.
    pub detail: String,
    pub followers: u64,
    digest: String,
    envelope: Envelope,
}

impl<D: Backend> Inbox<D> {
    /// Returns the names under which messages are parked.
    pub async fn parked_consumers(&self) -> Result<Vec<String>, StoreError> {
        let select = query(&Sql::own(self.store().dialect(), PARKED_CONSUMERS));
        self.store().list(select, |row: &Row| row.get::<String>("consumer_name")).await
    }

    /// Returns the blockers among the `consumers` of one queue, those with most followers first. A message that is still retried
    /// counts once it has been parked for `grace`.
    pub async fn parked_blockers(
        &self,
        consumers: &[String],
        grace: Duration,
    ) -> Result<Vec<ParkedBlocker>, StoreError> {
        let select = query(&Sql::own(self.store().dialect(), PARKED_BLOCKERS));
        let select =
            select.cases("consumers", consumers).set("age", micros(grace)).set("limit", BLOCKERS_MAX);
        let mut blockers = self.store().list(select, decode_blocker).await?;
        blockers.sort_by_key(|it| (Reverse(it.followers), it.aggregate.clone()));
        Ok(blockers)
    }

    /// Returns the id of the blocker's dead letter, if that is unresolved. Version 0.2.0 discards a dead letter without deleting
    /// the row that keeps its place.
    pub async fn dead_letter_of(&self, blocker: &ParkedBlocker) -> Result<Option<i64>, StoreError> {
        let select = query(&Sql::own(self.store().dialect(), DEAD_DELIVERY_FIND));
        let select = select.set("consumer", &blocker.consumer).list("keys", [blocker.digest.as_str()]);
        let read = |row: &Row| {
            let id: i64 = row.get("id")?;
            let resolution: Option<String> = row.get("resolution")?;
            let is_own = read_envelope(row)?.is_same_message(&blocker.envelope);
            Ok((is_own && resolution.is_none()).then_some(id))
        };
        Ok(self.store().list(select, read).await?.pop().flatten())
    }
}

fn decode_blocker(row: &Row) -> Result<ParkedBlocker, sqlx::Error> {
    Ok(ParkedBlocker {
        consumer: row.get("consumer_name")?,
        aggregate: row.get("aggregate")?,
        trace_id: row.get("trace_id")?,
        is_dead: reason_of(&row.get::<String>("reason")?) == ParkReason::Dead,
        detail: row.get("detail")?,
        followers: count(row.get("followers")?),
        digest: row.get("content_digest")?,
        envelope: read_envelope(row)?,
    })
}
