//! Stores the results of `consign reconcile`. Timestamps are text, in UTC.

use std::collections::HashMap;
use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Database, Purpose};
use crate::driver::failure::migrated;
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::settling::count;
use crate::sql::{
    DISCREPANCY_FORGET, DISCREPANCY_INSERT, DISCREPANCY_SELECT, RECONCILE_FORGET, RECONCILE_INSERT,
    RECONCILE_SELECT,
};
use crate::statement::packet;
use crate::statement::text::{RowsText, Text};
use crate::table::diagnostic::cut;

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
                let last = query(&session.own(RECONCILE_SELECT)).bind(&check).bind(1).fetch_optional(session);
                let run = 1 + last.await.map_err(migrated)?.map_or(Ok(0), |row| row.get::<i64>("run"))?;
                let Counts { left, right, missing, extra, different, unjudged } =
                    outcome.clone().unwrap_or_default();
                let failure = outcome.as_ref().err().map(|failure| cut(failure, TEXT_BYTES_MAX));
                let insert = query(&session.own(RECONCILE_INSERT)).bind(&check).bind(run);
                insert
                    .bind_all([left, right, missing, extra, different, unjudged])
                    .bind(failure)
                    .execute(session)
                    .await?;
                query(&session.own(RECONCILE_FORGET))
                    .bind(&check)
                    .bind(run - RUNS_KEPT)
                    .execute(session)
                    .await?;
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
        self.list(query(&Text::own(self.dialect(), RECONCILE_SELECT)).bind(check).bind(limit), run).await
    }

    /// Returns the latest successful run of a check.
    pub async fn last_complete_run(&self, check: &str) -> Result<Option<Run>, StoreError> {
        let (dialect, words) = (self.dialect(), ["complete".to_owned()].into());
        let text = Text::rendered(dialect, &dialect.rendering().present(&words), RECONCILE_SELECT);
        Ok(self.list(query(&text).bind(check).bind(1), run).await?.pop())
    }

    /// Returns up to `limit` discrepancies of the latest successful run, skipping the first `from`.
    pub async fn discrepancies(
        &self,
        check: &str,
        from: u32,
        limit: u32,
    ) -> Result<Vec<DiscrepancyRecord>, StoreError> {
        let select = query(&Text::own(self.dialect(), DISCREPANCY_SELECT)).bind(check).bind(from).bind(limit);
        self.list(select, discrepancy).await
    }
}

async fn replace(
    session: &mut Session<'_>,
    check: &str,
    found: &[DiscrepancyRecord],
) -> Result<(), UnitError> {
    let select = query(&session.own(DISCREPANCY_SELECT)).bind(check).bind(0).bind(NAMED_MAX);
    let mut since = HashMap::new();
    for row in select.fetch_all(session).await.map_err(migrated)? {
        let known = discrepancy(&row)?;
        since.insert((known.kind, known.key), known.first_seen_at);
    }
    query(&session.own(DISCREPANCY_FORGET)).bind(check).execute(session).await?;
    let texts = RowsText::rendered(session.dialect(), &session.dialect().rendering(), DISCREPANCY_INSERT);
    let weigh = |record: &DiscrepancyRecord| {
        packet::weight(8, check.len() + record.key.len() + record.detail.len() + ID_BYTES_MAX)
    };
    let mut lines = 0_u32..;
    for records in packet::pieces(found, |rest| packet::rows(rest, weigh)) {
        let mut insert = query(texts.sized(records.len()));
        for DiscrepancyRecord { kind, key, event_id, place, detail, .. } in records {
            let key = cut(key, TEXT_BYTES_MAX);
            let first_seen_at = since.remove(&(kind.clone(), key.to_owned())).flatten();
            insert = insert.bind(check).bind(lines.next()).bind(kind).bind(key);
            insert = insert.bind(event_id.as_deref().map(|id| cut(id, ID_BYTES_MAX))).bind(place.as_deref());
            insert = insert.bind(cut(detail, TEXT_BYTES_MAX)).bind(first_seen_at);
        }
        insert.execute(session).await?;
    }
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
