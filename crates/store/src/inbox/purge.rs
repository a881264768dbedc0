//! Purges markers that are older than the retention period, page by page in key order.
//!
//! Once its marker is gone, a duplicate looks like a new message. So the purge first records a *cut-off* for
//! the consumer, which then does not apply messages that are older than it.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use consign_core::ports::StoreError;
use futures_util::FutureExt;
use sha2::{Digest, Sha256};

use crate::driver::catalog;
use crate::driver::database::{Backend, Purpose};
use crate::driver::dialect::{Dialect, Typing};
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::inbox::{Inbox, cutoff};
use crate::operators::clock::check_clocks;
use crate::operators::record::{PurgeMarkers, PurgePlan, PurgeReport};
use crate::sql::{MARKER_PAGE, MARKER_PURGE, MARKER_PURGE_LIMIT};
use crate::table::introspection::{ColumnKind, TableShape};
use crate::table::mapping::MarkerMapping;
use crate::table::numbers::micros;

/// Maximum number of markers per transaction, which limits how long locks are held.
const PAGE_MAX: u32 = 10_000;

struct PurgeStatements {
    first_page: Sql,
    next_page: Sql,
    purge: Sql,
}

/// The consumer name and business key of a marker.
type MarkerKey = (String, String);

/// The result of reading one page of markers.
#[derive(Default)]
struct MarkerPage {
    examined: u64,
    /// Number of markers without a timestamp, which are kept.
    undated: u64,
    /// The markers to delete, in key order.
    old: Vec<MarkerKey>,
    /// The timestamp of the oldest marker in `old`.
    oldest: Option<String>,
    /// The consumer names outside the purge's scope, each with whether a marker is old.
    others: BTreeSet<(String, bool)>,
    /// The key of the last marker examined.
    last: Option<MarkerKey>,
    /// Whether more markers may follow.
    more: bool,
}

impl<D: Backend> Inbox<D> {
    /// Deletes the markers that are older than the retention period. Each page is read without locks and
    /// deleted in one short transaction. Markers without a timestamp are kept.
    ///
    /// The purge first records a [cut-off](consign_core::inbox::cutoff) for each affected consumer, so a
    /// duplicate of an older event waits for an operator. A duplicate without an event time is applied again,
    /// so the retention period must exceed every retry and replay.
    ///
    /// Fails with [`StoreError::Schema`] unless `applied_at` is a timestamp column, or if the clocks of the
    /// database and the process differ by more than a day. After any error, earlier pages stay deleted.
    pub async fn purge_markers(&self, purge: &PurgeMarkers) -> Result<PurgeReport, StoreError> {
        self.purge_markers_while(purge, |_| ControlFlow::Continue(())).await
    }

    /// Like [`Inbox::purge_markers`], but calls `observe` after every page, which can stop the purge.
    pub async fn purge_markers_while(
        &self,
        purge: &PurgeMarkers,
        mut observe: impl FnMut(&PurgeReport) -> ControlFlow<()> + Send,
    ) -> Result<PurgeReport, StoreError> {
        self.purge_pages(purge, |report, _| observe(report).map_continue(|()| Duration::ZERO)).await
    }

    /// After each page, `next` gets the page's duration, and stops the purge or says how long to pause.
    async fn purge_pages(
        &self,
        purge: &PurgeMarkers,
        mut next: impl FnMut(&PurgeReport, Duration) -> ControlFlow<(), Duration> + Send,
    ) -> Result<PurgeReport, StoreError> {
        let (statements, applied_before, cutoff_micros) = self.prepare_purge(purge).await?;
        check_clocks(self.store()).await?;

        let page_size = purge.page.clamp(1, PAGE_MAX);
        let mut report = PurgeReport::default();
        let mut announced = BTreeSet::new();
        let mut others = BTreeSet::new();
        let mut after: Option<MarkerKey> = None;
        loop {
            let remaining = purge.limit.map_or(u64::MAX, |limit| limit.saturating_sub(report.purged));
            if remaining == 0 {
                return Ok(report);
            }

            let began = Instant::now();
            let found = self
                .read_page(&statements, applied_before.clone(), after.take(), page_size, remaining)
                .await?;
            report.examined += found.examined;
            report.undated += found.undated;
            others.extend(found.others);

            // Record each consumer's cut-off once, before its first marker is deleted.
            let consumers = found.old.iter().map(|(consumer, _)| consumer.clone());
            let consumers: Vec<_> = consumers.filter(|consumer| announced.insert(consumer.clone())).collect();
            if !consumers.is_empty() {
                cutoff::announce_cutoff(self.store(), consumers, cutoff_micros).await?;
            }
            if !found.old.is_empty() {
                let purged = self.purge(&statements, applied_before.clone(), found.old).await?;
                report.purged += purged;
                report.pages += u64::from(purged > 0);
            }

            if !found.more {
                let growing =
                    others.iter().filter(|(name, is_old)| *is_old && others.contains(&(name.clone(), false)));
                report.growing_names = growing.map(|(name, _)| name.clone()).collect();
                report.finished = true;
                return Ok(report);
            }
            match next(&report, began.elapsed()) {
                ControlFlow::Break(()) => return Ok(report),
                ControlFlow::Continue(Duration::ZERO) => {}
                ControlFlow::Continue(pause) => tokio::time::sleep(pause).await,
            }
            after = found.last;
        }
    }

    /// Counts the markers that [`Inbox::purge_markers`] would delete, without changing anything.
    pub async fn plan_purge(&self, purge: &PurgeMarkers) -> Result<PurgePlan, StoreError> {
        let (statements, applied_before, _) = self.prepare_purge(purge).await?;
        let page_size = purge.page.clamp(1, PAGE_MAX);
        let mut plan = PurgePlan::default();
        let mut after: Option<MarkerKey> = None;
        loop {
            let found =
                self.read_page(&statements, applied_before.clone(), after, page_size, u64::MAX).await?;
            plan.examined += found.examined;
            plan.undated += found.undated;
            plan.old += found.old.len() as u64;
            // These timestamps sort chronologically as text.
            plan.oldest_applied_at = plan.oldest_applied_at.into_iter().chain(found.oldest).min();
            if !found.more {
                return Ok(plan);
            }
            after = found.last;
        }
    }

    /// Returns the statements and the cut-off time, as text and in microseconds since the Unix epoch. The
    /// cut-off is computed once, so that the purge terminates.
    async fn prepare_purge(
        &self,
        purge: &PurgeMarkers,
    ) -> Result<(PurgeStatements, String, i64), StoreError> {
        let mapping = self.mapping().clone();
        let retention = micros(purge.retention);
        let reading = self.store().read(move |session| {
            async move {
                let shape = read_checked_shape(session, &mapping).await?;
                let key = ["consumer_name", "business_key"];
                let primary_key_flag =
                    catalog::primary_key_flag(session, mapping.table(), &shape, &key).await?;
                let row = query(&session.own(MARKER_PURGE_LIMIT))
                    .set("retention", retention)
                    .fetch_one(session)
                    .await?;
                let cutoff_micros = row.get::<Option<i64>>(1)?.unwrap_or_default();
                Ok((
                    PurgeStatements::new(session.dialect(), &mapping, &shape, primary_key_flag),
                    row.get::<String>(0)?,
                    cutoff_micros,
                ))
            }
            .boxed()
        });
        reading.await
    }

    /// Reads the next page, stopping early once `remaining` old markers are found.
    async fn read_page(
        &self,
        statements: &PurgeStatements,
        applied_before: String,
        after: Option<MarkerKey>,
        limit: u32,
        remaining: u64,
    ) -> Result<MarkerPage, StoreError> {
        let text = if after.is_some() { statements.next_page.clone() } else { statements.first_page.clone() };
        let scope = self.purge_scope.clone();
        let reading = self.store().read(move |session| {
            async move {
                let (consumer, key) = after.unzip();
                let select = query(&text).set("applied_before", applied_before).set("limit", limit);
                let rows = select.set("consumer", consumer).set("key", key).fetch_all(session).await?;

                let mut page = MarkerPage::default();
                for row in &rows {
                    let key: MarkerKey = (row.get("consumer_name")?, row.get("business_key")?);
                    page.examined += 1;
                    let is_in_scope = scope.as_ref().is_none_or(|names| names.contains(&key.0));
                    let (is_undated, is_old): (bool, bool) = (row.get("undated")?, row.get("old")?);
                    page.undated += u64::from(is_in_scope && is_undated);
                    if !is_in_scope && !is_undated {
                        page.others.insert((key.0.clone(), is_old));
                    }
                    if is_in_scope && is_old {
                        page.old.push(key.clone());
                        let applied_at: String = row.get("applied_at")?;
                        page.oldest = page.oldest.take().into_iter().chain([applied_at]).min();
                    }
                    page.last = Some(key);
                    if page.old.len() as u64 == remaining {
                        break;
                    }
                }

                // More markers may follow if the page was full, or if the loop stopped early.
                page.more = rows.len() as u64 == u64::from(limit) || page.examined < rows.len() as u64;
                Ok(page)
            }
            .boxed()
        });
        reading.await
    }

    /// Deletes old markers in batches, or one by one after a lock timeout. On a small table, the server may
    /// scan all markers of a consumer for a batch, and so wait for running transactions.
    async fn purge(
        &self,
        statements: &PurgeStatements,
        applied_before: String,
        old: Vec<MarkerKey>,
    ) -> Result<u64, StoreError> {
        let old = Arc::new(old);
        match self.delete(statements, applied_before.clone(), Arc::clone(&old), false).await {
            Err(StoreError::Contended(_)) => self.delete(statements, applied_before, old, true).await,
            done => done,
        }
    }

    /// Deletes the markers in one transaction, with one statement per consumer, or per marker if
    /// `one_by_one`.
    async fn delete(
        &self,
        statements: &PurgeStatements,
        applied_before: String,
        old: Arc<Vec<MarkerKey>>,
        one_by_one: bool,
    ) -> Result<u64, StoreError> {
        let text = statements.purge.clone();
        let unit = self.store().transact(Purpose::General, move |session| {
            async move {
                let mut purged = 0;
                for keys in old.chunk_by(|left, right| !one_by_one && left.0 == right.0) {
                    let delete =
                        query(&text).set("consumer", &keys[0].0).set("applied_before", &applied_before);
                    purged += delete.list("keys", keys.iter().map(|(_, key)| key)).execute(session).await?;
                }
                Ok(purged)
            }
            .boxed()
        });
        unit.await
    }
}

/// Limits the inbox's purges to the markers with these consumer names. Call it after the inbox's `with_` methods.
pub fn limit_purges(inbox: Inbox, consumers: BTreeSet<String>) -> Inbox {
    Inbox { purge_scope: Some(Arc::new(consumers)), ..inbox }
}

/// Returns a short text that is equal for inboxes with the same [`limit_purges`]; `None` without a limit.
pub fn purge_scope_digest(inbox: &Inbox) -> Option<String> {
    let names = inbox.purge_scope.as_ref()?.iter().map(String::as_str).collect::<Vec<_>>().join("\0");
    let digest = *Sha256::digest(names).first_chunk().expect("a digest has 32 bytes");
    Some(format!("{:016x}", u64::from_be_bytes(digest)))
}

/// Like [`Inbox::purge_markers`], and pauses after each page for as long as `pause_after` says for its duration.
pub async fn purge_markers_with_pauses(
    inbox: &Inbox,
    purge: &PurgeMarkers,
    pause_after: fn(Duration) -> Duration,
) -> Result<PurgeReport, StoreError> {
    inbox.purge_pages(purge, |_, took| ControlFlow::Continue(pause_after(took))).await
}

/// Returns the time of the oldest marker in the first page, if `purge` would delete it.
pub async fn find_old_marker(inbox: &Inbox, purge: &PurgeMarkers) -> Result<Option<String>, StoreError> {
    let (statements, applied_before, _) = inbox.prepare_purge(purge).await?;
    Ok(inbox.read_page(&statements, applied_before, None, purge.page, u64::MAX).await?.oldest)
}

impl PurgeStatements {
    fn new(
        dialect: Dialect,
        mapping: &MarkerMapping,
        shape: &TableShape,
        primary_key_flag: (Flag, bool),
    ) -> Self {
        let page =
            |after| Sql::with_flags(dialect, MARKER_PAGE, mapping.names(), shape, [(Flag::AFTER, after)]);
        Self {
            first_page: page(false),
            next_page: page(true),
            purge: Sql::with_flags(dialect, MARKER_PURGE, mapping.names(), shape, [primary_key_flag]),
        }
    }
}

/// Returns the table's columns after checking that `applied_at` is a timestamp. The server would convert any
/// other type in the comparison and delete the wrong markers.
async fn read_checked_shape(
    session: &mut Session<'_>,
    mapping: &MarkerMapping,
) -> Result<TableShape, UnitError> {
    let shape = catalog::shape(session, MarkerMapping::TABLE, mapping.names()).await?;
    let table = mapping.table();
    let Some((shape, column)) = shape.as_ref().and_then(|shape| Some((shape, shape.column("applied_at")?)))
    else {
        return Err(StoreError::Schema(format!(
            "cannot purge markers, because {table} has no column applied_at: run `consign migrate`, or map \
             the column in the config"
        ))
        .into());
    };
    // SQLite stores timestamps as text, and its statements ignore values in any other format.
    if session.dialect().typing != Typing::Affinity && column.kind != ColumnKind::DateTime {
        return Err(StoreError::Schema(format!(
            "cannot purge markers, because {table}.{} has type {}: change the column to {}",
            column.name,
            column.declared,
            session.dialect().marker_time_type
        ))
        .into());
    }
    Ok(shape.clone())
}
