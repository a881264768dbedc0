//! A source table as operators see it: its state, and the choice about its existing rows.
//!
//! A source table is the application's own outbox, which the leader of its *retry table* publishes. The
//! terms:
//!
//! - An *append-only* table has no sent marker, so its rows are deleted once they are sent.
//! - *Adoption* records whether the rows that such a table already has are published or deleted. They may
//!   have been published by another program, so an operator must choose.
//! - A *receipt* lists rows that were sent and are not deleted yet.
//! - A row is *skipped* if the leader cannot read, move, mark or delete it. It is recorded in
//!   `consign_passed_by`, and tried again later.
//!
//! [`Intake`] is the handle of one source table. The leader uses it too, for the cached [`Layout`] (the table's
//! definition and statements) and to run queries.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_core::source::RowKey;
use futures_util::FutureExt;

use super::layout::{Layout, ReadOptions};
use super::row::DecodedRow;
use super::statements::ROWS_MAX;
use super::table::SourceTable;
use crate::driver::checks::ROW_SECURITY;
use crate::driver::database::{Backend, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row};
use crate::flag::Flag;
use crate::operators::audit;
use crate::operators::record::Audit;
use crate::operators::record::draft::AuditDraft;
use crate::operators::retention::OnSent;
use crate::outbox::Outbox;
use crate::outbox::relay::read_back::ReadBack;
use crate::sql;
use crate::table::cache::Cached;
use crate::table::ids::IdKind;

/// Maximum number of rows that an adoption deletes. Their ids are kept in memory.
const EXISTING_ROWS_MAX: u32 = 1_000_000;

/// A source table as operators see it. It needs no lease. Clones share all state.
#[derive(Clone, Debug)]
pub struct Intake {
    /// The retry table.
    pub(in crate::outbox) outbox: Outbox,
    pub(super) table: Arc<SourceTable>,
    /// The source table's definition and statements.
    pub(super) layout: Arc<Cached<Layout>>,
    /// The number of rows that the leader has tried to delete, counted before each statement.
    pub(super) deletes: Arc<AtomicU64>,
    /// Decides when a row is read back, to check that the database kept its sent marker.
    pub(super) sent_read_back: Arc<ReadBack>,
    pub(super) is_ordered: bool,
}

/// What happens to the rows that an append-only table has before consign first publishes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExistingRows {
    Publish,
    Delete,
}

/// The state of a source table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct IntakeStatus {
    /// The recorded choice. Until there is one, relays leave an append-only table with rows alone.
    pub adopted: Option<ExistingRows>,
    /// The number of unsent rows, up to the requested limit. It includes those that were skipped.
    pub waiting: u64,
    /// The number of sent rows that are still to be deleted.
    pub receipted: u64,
    /// The number of rows that leaders have read or an adoption has deleted. It lags by a few seconds, and
    /// a crash makes it inexact.
    pub rows_met: u64,
    /// The number of rows that stay in the table because they cannot be read, moved, marked or deleted.
    pub passed_by: u64,
    /// 1 while a leader publishes the table. A higher number counts the leaders that crashed in a row.
    pub(super) open_terms: u64,
}

/// A row that stays in the source table and is tried again later.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PassedBy {
    pub event_id: String,
    pub reason: String,
}

/// Unsent rows of a source table that no relay will publish, and that the retry table does not have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StrandedRows {
    /// Their number, up to [`StrandedRows::COUNTED_MAX`].
    pub rows: u64,
    /// The id of one of them.
    pub example: Option<String>,
}

impl StrandedRows {
    pub const COUNTED_MAX: u32 = 10_000;
}

impl<D: Backend> Outbox<D> {
    /// Returns the operators' view of `table`, whose retry table this outbox is.
    pub fn intake(&self, table: SourceTable) -> Intake {
        Intake {
            outbox: self.without_backend_type(),
            sent_read_back: Arc::default(),
            is_ordered: false,
            table: Arc::new(table),
            layout: Arc::default(),
            deletes: Arc::default(),
        }
    }
}

/// Counts up to `limit` unsent rows, without those that a producer has scheduled. Rows below the minimum age count.
pub async fn count_due_rows(source: &Intake, limit: u32) -> Result<u64, StoreError> {
    Ok(source.status_of(&[(Flag::DUE_ONLY, true)], limit).await?.waiting)
}

impl Intake {
    /// Checks the table and returns its state. Counts at most `waiting_max` waiting rows.
    pub async fn status(&self, waiting_max: u32) -> Result<IntakeStatus, StoreError> {
        self.status_of(&[], waiting_max).await
    }

    /// `flags` select the rows that count as waiting.
    async fn status_of(&self, flags: &[(Flag, bool)], waiting_max: u32) -> Result<IntakeStatus, StoreError> {
        let layout = self.layout().await?;
        let waiting_max = u64::from(waiting_max);
        // Rows with a receipt are still in the table, but are not waiting, so they are subtracted.
        let before = self.state(&layout).await?;
        let rows = self.count(&layout, flags, waiting_max + before.receipted).await?;
        // The leader may have deleted such rows during the count. Read the number again, and subtract the
        // smaller one, so that no waiting row is hidden.
        let state = if before.receipted > 0 { self.state(&layout).await? } else { before.clone() };
        let waiting = rows.saturating_sub(state.receipted.min(before.receipted)).min(waiting_max);
        Ok(IntakeStatus { waiting, ..state })
    }

    /// Counts up to `limit` rows: the unsent ones, or those in the `state` with the template flag `sent`,
    /// `failed` or `other`.
    pub(super) async fn count(
        &self,
        layout: &Layout,
        state: &[(Flag, bool)],
        limit: u64,
    ) -> Result<u64, StoreError> {
        let count =
            layout.query(sql::SOURCE_COUNT, &[state, &[layout.few_flag()]].concat()).set("limit", limit);
        Ok(self.list(count, |row| row.get::<u64>("counted")).await?.iter().sum())
    }

    /// Begins a statement on the first `limit` pending rows in the order of a pass.
    ///
    /// In search of more rows than are pending, the database might walk the key past all sent rows. It is therefore told
    /// to sort, unless there is a backlog.
    pub(super) async fn sample_query(
        &self,
        layout: &Layout,
        file: sql::File,
        limit: u32,
    ) -> Result<Query, StoreError> {
        const SORTED_MAX: u64 = 10_000;
        let may_walk_key =
            self.table.keeps_rows() && layout.indexed.pending_rows && !layout.has_flag(Flag::PAGED);
        let are_few = may_walk_key && self.count(layout, &[], SORTED_MAX).await? < SORTED_MAX;
        Ok(layout.query(file, &[(Flag::FEW, are_few)]).set("limit", limit))
    }

    /// Returns the rows that another program has marked as failed.
    pub async fn failed_rows(&self) -> Result<StrandedRows, StoreError> {
        if self.table.failed.is_empty() {
            return Ok(StrandedRows::default());
        }
        self.stranded(&*self.layout().await?, Flag::FAILED).await
    }

    /// Returns the rows that are neither pending nor sent, failed or ignored, such as those that an earlier poller has
    /// left in its own status for rows in progress. It may read the whole table.
    pub async fn unknown_rows(&self) -> Result<StrandedRows, StoreError> {
        if self.table.has_only_two_states() {
            return Ok(StrandedRows::default());
        }
        self.stranded(&*self.layout().await?, Flag::OTHER).await
    }

    /// Counts the rows whose `state` is `failed` or `other`, and returns an example.
    ///
    /// Without an index on the sent marker, this reads the whole table, because a sample would hide an old stuck row.
    pub(super) async fn stranded(&self, layout: &Layout, state: Flag) -> Result<StrandedRows, StoreError> {
        let flags = [(state, true), (Flag::RANGES, layout.indexed.unsent_rows)];
        let select = layout.query(sql::SOURCE_IDS, &flags).set("limit", StrandedRows::COUNTED_MAX);
        let ids = self.list(select, |row| layout.key.read_id(row)).await?;
        Ok(StrandedRows { rows: ids.len() as u64, example: ids.into_iter().next() })
    }

    /// Checks that the retry table can take the rows of the source table, and tell what became of them.
    pub(crate) async fn check_retry_table(&self) -> Result<(), StoreError> {
        let retries = self.outbox.prepared().await?;
        let name = self.outbox.mapping().table().clone();
        let keeps_rows = self.table.keeps_rows();
        let problem = if keeps_rows && self.outbox.shared.keeping.on_sent == OnSent::Delete {
            Some("deletes sent rows before their source rows are marked: remove on_sent")
        } else if keeps_rows && retries.ids.kind() != IdKind::Text
            || self.is_ordered && !retries.shape.has("sequence")
        {
            Some(
                "needs text ids and the column sequence: name a new table in [[outbox]], and run `consign migrate`",
            )
        } else {
            None
        };
        if let Some(problem) = problem {
            return Err(StoreError::Schema(format!("the retry table {name} {problem}")));
        }
        let table = self.table.table.clone();
        let store = self.outbox.store();
        store.read(|session| async move { super::check_distinct(session, &table, &name).await }.boxed()).await
    }

    /// Fails if the database would refuse to mark or delete any row, as it does without the privilege.
    pub(crate) async fn probe_writes(&self) -> Result<(), StoreError> {
        let layout = self.layout().await?;
        // Probe the write for a sent row, and the one for a failed row if the table has such a marker.
        for failed in [false, true].into_iter().take(1 + usize::from(!self.table.failed.is_empty())) {
            let probe = layout
                .query(sql::SOURCE_PROBE, &[(Flag::FAILED, failed)])
                .set("attempts", 0)
                .set("error", "");
            if let Err(StoreError::Schema(why) | StoreError::Data(why)) =
                self.list(probe.once(), |_| Ok(())).await
            {
                return Err(super::columns::unfit(
                    &self.table,
                    format!("does not accept the relay's writes: {why}"),
                ));
            }
        }
        Ok(())
    }

    /// Returns the highest id of a sent row, if the database numbers the ids and the table keeps its rows.
    pub(crate) async fn highest_sent_id(&self) -> Result<Option<u64>, StoreError> {
        let layout = self.layout().await?;
        if !self.table.keeps_rows()
            || layout.key.is_composite()
            || !layout.columns[&self.table.event_id].numbered
        {
            return Ok(None);
        }
        let highest =
            self.list(layout.query(sql::SOURCE_HIGHEST_SENT, &[]), |row| row.get::<String>("highest"));
        Ok(highest.await?.pop().and_then(|id| id.parse().ok()))
    }

    /// Returns whether the table has an unsent event with this id.
    pub async fn is_waiting(&self, event_id: &str) -> Result<bool, StoreError> {
        let layout = self.layout().await?;
        let select = layout.list_query(sql::SOURCE_IDS, &[RowKey::of(event_id)], &[]).searching();
        Ok(!self.has_receipt(&layout, event_id).await? && self.finds_any_row(select).await?)
    }

    /// Returns whether the row is published, and only waits to be deleted.
    pub(super) async fn has_receipt(&self, layout: &Layout, event_id: &str) -> Result<bool, StoreError> {
        let receipt = layout.query(sql::RECEIPT_SELECT, &[(Flag::NAMING, true)]).set("after", 0);
        // A receipt has one line per row: the id, a tab and a checksum.
        let receipt = receipt.set("line", format!("\n{event_id}\t"));
        Ok(layout.has_flag(Flag::RECEIPTS) && self.finds_any_row(receipt).await?)
    }

    /// Returns up to `limit` of the rows that were skipped, or only the one with `event_id`.
    pub async fn passed_by(&self, event_id: Option<&str>, limit: u32) -> Result<Vec<PassedBy>, StoreError> {
        let layout = self.layout().await?;
        let select =
            layout.query(sql::SKIPPED_SELECT, &[(Flag::LISTED, event_id.is_some())]).set("limit", limit);
        let select = select.set("row_key", event_id.and_then(|id| layout.key.row_key(id)));
        self.list(select, |row| Ok(PassedBy { event_id: row.get("event_id")?, reason: row.get("reason")? }))
            .await
    }

    /// Carries out and records the choice, with an audit entry. Returns the number of deleted rows, or `None`
    /// without a change if a choice is already recorded. Rows that commit during the call are not deleted.
    pub async fn adopt(&self, choice: ExistingRows, audit: &Audit) -> Result<Option<u64>, StoreError> {
        let layout = self.layout().await?;
        if choice == ExistingRows::Delete && !self.table.is_append_only() {
            let problem = "has a sent marker, so it needs no adoption, and its pending rows are not deleted";
            return Err(super::columns::unfit(&self.table, problem));
        }
        if self.state(&layout).await?.adopted.is_some() {
            return Ok(None);
        }
        let (recorded, action, deleted) = match choice {
            ExistingRows::Publish => ("publish", "adopt_publish", 0),
            ExistingRows::Delete => ("delete", "adopt_delete", self.delete_existing(&layout).await?),
        };
        let draft = AuditDraft::new(audit, action, &layout.name);
        let insert = layout.query(sql::SOURCE_ADOPT, &[]).set("existing_rows", recorded).set("met", deleted);
        let recording = self.outbox.store().transact(Purpose::General, move |session| {
            async move {
                insert.execute(session).await?;
                audit::insert(session, &draft).await
            }
            .boxed()
        });
        recording.await.map(|()| Some(deleted))
    }

    /// Deletes the rows that the table has now, and returns their number. One query lists them, so that they
    /// all existed at the same moment.
    async fn delete_existing(&self, layout: &Arc<Layout>) -> Result<u64, StoreError> {
        let select = layout.query(sql::SOURCE_IDS, &[]).set("limit", EXISTING_ROWS_MAX + 1);
        let table = layout.clone();
        let listing = self.outbox.store().read(move |session| {
            async move {
                let mut rows = Vec::new();
                let take = &mut |row| table.key.read_id(&row).map(|id| rows.push(RowKey::of(id)));
                select.each(session, take).await?;
                Ok(rows)
            }
            .boxed()
        });
        let rows = listing.await?;

        let mut deleted = 0;
        if rows.len() > EXISTING_ROWS_MAX as usize {
            return Err(StoreError::Data(format!(
                "{} has more than {EXISTING_ROWS_MAX} rows: delete the rows that were already published with \
                 your own tools, and try again",
                layout.name
            )));
        }

        // An operator has no leader lease, so the DELETE must not require one.
        let fenced = false;
        for rows in rows.chunks(ROWS_MAX) {
            deleted += self.execute(layout.delete(rows, fenced)).await?;
        }
        Ok(deleted)
    }

    /// Returns the state, after adopting a table that has a sent marker or is empty.
    pub(super) async fn adopt_if_safe(&self, layout: &Layout) -> Result<IntakeStatus, StoreError> {
        let state = self.state(layout).await?;
        if state.adopted.is_some() || self.table.is_append_only() && self.may_have_rows(layout).await? {
            return Ok(state);
        }
        self.execute(layout.query(sql::SOURCE_ADOPT, &[]).set("existing_rows", "publish").set("met", 0))
            .await?;
        self.state(layout).await
    }

    /// Returns false only if the table is certainly empty. Row security can make a table look empty.
    async fn may_have_rows(&self, layout: &Layout) -> Result<bool, StoreError> {
        Ok(self.count(layout, &[], 1).await? > 0
            || self.storage_findings().await?.iter().any(|finding| finding.code == ROW_SECURITY))
    }

    pub(crate) async fn storage_findings(&self) -> Result<Vec<Finding>, StoreError> {
        let table = self.table.clone();
        let store = self.outbox.store();
        store
            .read(|session| async move { session.storage(&table.table, table.keeps_rows()).await }.boxed())
            .await
    }

    /// Reads what consign's own tables record about the source table. `waiting` is left at zero.
    pub(super) async fn state(&self, layout: &Layout) -> Result<IntakeStatus, StoreError> {
        let state = |row: &Row| {
            let choice =
                |text: String| if text == "delete" { ExistingRows::Delete } else { ExistingRows::Publish };
            Ok(IntakeStatus {
                adopted: row.get::<Option<String>>("existing_rows")?.map(choice),
                waiting: 0,
                receipted: row.get("receipted")?,
                rows_met: row.get("rows_met")?,
                passed_by: row.get("passed_by")?,
                open_terms: row.get("open_terms")?,
            })
        };
        Ok(self.list(layout.query(sql::SOURCE_STATE, &[]), state).await?.pop().unwrap_or_default())
    }

    pub(super) async fn layout(&self) -> Result<Arc<Layout>, StoreError> {
        self.layout.get(self.read_layout(true)).await
    }

    /// Returns the query for any row to publish, if the table's definition is cached.
    pub(crate) fn cached_poll(&self) -> Option<Sql> {
        let layout = self.layout.peek()?;
        Some(layout.render(sql::SOURCE_POLL, &[layout.few_flag()]))
    }

    /// Reads the definition for a command that may run before `consign migrate` has created consign's tables.
    pub(super) async fn read_unmigrated_layout(&self) -> Result<Layout, StoreError> {
        self.read_layout(false).await
    }

    /// Reads the definition without the cache. `is_migrated` is false if consign's own tables may not exist
    /// yet.
    async fn read_layout(&self, is_migrated: bool) -> Result<Layout, StoreError> {
        let table = (*self.table).clone();
        let payload_bytes_max = self.outbox.shared.payload_bytes_max.load(Ordering::Relaxed);
        let options = ReadOptions { payload_bytes_max, is_ordered: self.is_ordered, is_migrated };
        self.outbox.store().read(move |session| Layout::read(session, table, options).boxed()).await
    }

    /// Returns whether the relay has asked for the header that labels the attempts to publish an event.
    pub(super) fn labels_publications(&self) -> bool {
        self.outbox.shared.labels_publications.load(Ordering::Relaxed)
    }

    pub(super) async fn list<T>(
        &self,
        select: Query,
        read: impl Fn(&Row) -> Result<T, sqlx::Error>,
    ) -> Result<Vec<T>, StoreError> {
        self.layout.reset_if_stale(self.outbox.store().list(select, read).await)
    }

    /// Reads the rows with these ids in any state. A row on which an SQL expression fails is unreadable.
    pub(super) async fn read_rows(
        &self,
        layout: &Arc<Layout>,
        keys: Vec<RowKey>,
    ) -> Result<Vec<DecodedRow>, StoreError> {
        let layout = Arc::clone(layout);
        let reading = self.outbox.store().read(move |session| {
            async move { layout.select_isolating(session, &keys, &[(Flag::ANY_STATE, true)]).await }.boxed()
        });
        reading.await
    }

    async fn finds_any_row(&self, select: Query) -> Result<bool, StoreError> {
        Ok(!self.list(select, |_| Ok(())).await?.is_empty())
    }

    /// Runs a statement and commits it. With autocommit, a relay whose process freezes keeps no lock.
    pub(super) async fn execute(&self, statement: Query) -> Result<u64, StoreError> {
        let store = self.outbox.store();
        store
            .transact(self.write_purpose(), |session| {
                async move { Ok(statement.execute(session).await?) }.boxed()
            })
            .await
    }

    /// Selects autocommit if the database has it.
    pub(super) fn write_purpose(&self) -> Purpose {
        if self.outbox.dialect().autocommits { Purpose::Autocommit } else { Purpose::Settle }
    }
}
