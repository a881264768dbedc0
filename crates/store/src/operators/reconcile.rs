//! Stores the results of `consign reconcile`. Timestamps are text, in UTC.
//!
//! A *check* compares the keys of two sides, left and right, such as events and a consumer's markers. Each
//! run stores its counts. The *discrepancies*, the keys on which the sides disagree, are kept only for the
//! latest successful run.

use std::collections::HashMap;
use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Database, Purpose};
use crate::driver::failure::with_migration_advice;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::sql::{
    DISCREPANCY_FORGET, DISCREPANCY_INSERT, DISCREPANCY_SELECT, RECONCILE_FORGET, RECONCILE_INSERT,
    RECONCILE_SELECT,
};
use crate::table::diagnostic::cut;
use crate::table::numbers::count;

/// Maximum number of discrepancies listed per check. All are counted.
pub const NAMED_MAX: u32 = 1000;
const RUNS_KEPT: i64 = 1000;
/// A length that fits the key and text columns with any characters.
const TEXT_BYTES_MAX: usize = 1024;
const ID_BYTES_MAX: usize = 255;

/// The key counts of one run of a check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub left: u64,
    pub right: u64,
    /// Keys on the left side only.
    pub missing: u64,
    /// Keys on the right side only.
    pub extra: u64,
    /// Keys on both sides, with different values.
    pub different: u64,
    /// Inconclusive mismatches: the row is too recent, may have been purged, or is changing.
    pub unjudged: u64,
}

/// One run of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    pub finished_at: String,
    /// Time since the run finished, by the database's clock.
    pub age: Duration,
    /// The counts, or the error that ended the run.
    pub outcome: Result<Counts, String>,
}

/// A key on which the two sides of a check disagree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscrepancyRecord {
    /// `missing`, `extra` or `different`.
    pub kind: String,
    pub key: String,
    pub event_id: Option<String>,
    /// Where the event currently is; set only by the check of a consumer.
    pub place: Option<String>,
    pub detail: String,
    /// When the discrepancy was first found; `None` until it is recorded.
    pub first_seen_at: Option<String>,
}

impl Counts {
    pub const fn discrepancies(&self) -> u64 {
        self.missing + self.extra + self.different
    }
}

impl Database {
    /// Records a run in one transaction. A successful run replaces the discrepancies of the previous run.
    pub async fn record_run(
        &self,
        check: &str,
        outcome: Result<Counts, String>,
        found: Vec<DiscrepancyRecord>,
    ) -> Result<(), StoreError> {
        let check = check.to_owned();
        let unit = self.transact(Purpose::General, move |session| {
            async move {
                let last = query(&session.own(RECONCILE_SELECT)).set("check", &check).set("limit", 1);
                let last = last.fetch_optional(session).await.map_err(with_migration_advice)?;
                let run = 1 + last.map_or(Ok(0), |row| row.get::<i64>("run"))?;

                let Counts { left, right, missing, extra, different, unjudged } =
                    outcome.clone().unwrap_or_default();
                let failure = outcome.as_ref().err().map(|failure| cut(failure, TEXT_BYTES_MAX));
                let insert = query(&session.own(RECONCILE_INSERT)).set("check", &check).set("run", run);
                let insert = insert.set("left", left).set("right", right).set("missing", missing);
                let insert = insert.set("extra", extra).set("different", different).set("unjudged", unjudged);
                insert.set("failure", Bind::lossy(failure)).execute(session).await?;

                let forget = query(&session.own(RECONCILE_FORGET)).set("check", &check);
                forget.set("run", run - RUNS_KEPT).execute(session).await?;
                if outcome.is_ok() {
                    replace(session, &check, &found).await?;
                }
                Ok(())
            }
            .boxed()
        });
        unit.await
    }

    /// Returns the latest runs of a check, newest first.
    pub async fn runs(&self, check: &str, limit: u32) -> Result<Vec<Run>, StoreError> {
        let select = query(&Sql::own(self.dialect(), RECONCILE_SELECT));
        self.list(select.set("check", check).set("limit", limit), run).await
    }

    /// Returns the latest successful run of a check.
    pub async fn last_complete_run(&self, check: &str) -> Result<Option<Run>, StoreError> {
        let text = Sql::own_with_flags(self.dialect(), RECONCILE_SELECT, [(Flag::COMPLETE, true)]);
        Ok(self.list(query(&text).set("check", check).set("limit", 1), run).await?.pop())
    }

    /// Returns up to `limit` discrepancies of the latest successful run, skipping the first `from`.
    pub async fn discrepancies(
        &self,
        check: &str,
        from: u32,
        limit: u32,
    ) -> Result<Vec<DiscrepancyRecord>, StoreError> {
        let select = query(&Sql::own(self.dialect(), DISCREPANCY_SELECT)).set("check", check);
        self.list(select.set("from", from).set("limit", limit), discrepancy).await
    }
}

/// Replaces the stored discrepancies of a check. One that was already known keeps its `first_seen_at`.
async fn replace(
    session: &mut Session<'_>,
    check: &str,
    found: &[DiscrepancyRecord],
) -> Result<(), UnitError> {
    let select = query(&session.own(DISCREPANCY_SELECT)).set("check", check).set("from", 0);
    let mut since = HashMap::new();
    for row in select.set("limit", NAMED_MAX).fetch_all(session).await.map_err(with_migration_advice)? {
        let known = discrepancy(&row)?;
        since.insert((known.kind, known.key), known.first_seen_at);
    }
    query(&session.own(DISCREPANCY_FORGET)).set("check", check).execute(session).await?;

    // A known key is looked up in the form that was stored, which may lack NUL characters.
    let first_seen_at = |record: &DiscrepancyRecord| {
        let key = cut(&record.key, TEXT_BYTES_MAX);
        let mut take = |key| since.remove(&(record.kind.clone(), key)).flatten();
        take(key.to_owned()).or_else(|| take(key.replace('\0', "\u{fffd}")))
    };
    let ids = found.iter().map(|record| record.event_id.as_deref().map(|id| cut(id, ID_BYTES_MAX)));
    let insert = query(&session.own(DISCREPANCY_INSERT))
        .set("check", check)
        .list("line", 0..found.len() as u64)
        .list("kind", found.iter().map(|record| &record.kind))
        .list("key", found.iter().map(|record| Bind::lossy(cut(&record.key, TEXT_BYTES_MAX))))
        .list("event_id", ids.map(Bind::lossy))
        .list("place", found.iter().map(|record| &record.place))
        .list("detail", found.iter().map(|record| Bind::lossy(cut(&record.detail, TEXT_BYTES_MAX))))
        .list("first_seen_at", found.iter().map(first_seen_at));
    insert.execute(session).await?;
    Ok(())
}

fn run(row: &Row) -> Result<Run, sqlx::Error> {
    let number = |column| row.get(column).map(count);
    let counts = Counts {
        left: number("left_keys")?,
        right: number("right_keys")?,
        missing: number("missing")?,
        extra: number("extra")?,
        different: number("different")?,
        unjudged: number("unjudged")?,
    };
    Ok(Run {
        finished_at: row.get("finished_at")?,
        age: Duration::from_secs(number("age_seconds")?),
        outcome: row.get::<Option<String>>("failure")?.map_or(Ok(counts), Err),
    })
}

fn discrepancy(row: &Row) -> Result<DiscrepancyRecord, sqlx::Error> {
    Ok(DiscrepancyRecord {
        kind: row.get("kind")?,
        key: row.get("business_key")?,
        event_id: row.get("event_id")?,
        place: row.get("place")?,
        detail: row.get("detail")?,
        first_seen_at: row.get("first_seen_at")?,
    })
}
