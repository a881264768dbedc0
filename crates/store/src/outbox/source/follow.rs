//! Brings source rows up to date with their *copies* in the retry table, which is called *following* the copies.
//!
//! Each copy has an *entry* in `consign_copy`, with the state that its row already shows. This file finds the copies
//! that differ from their entries, asks the leader in `consign_core` what to write, and writes that. `layout`
//! describes the source table, and `retries` the retry table.
//!
//! For example, a row fails and is copied. When the copy is sent, its row is marked as sent, and the copy and its
//! entry are deleted. When the copy fails, its row gets the attempts and the error, if it has columns for them.
//! This runs after each settle of copies, and periodically for all copies, which catches crashes and the actions of
//! operators.

use std::collections::{BTreeMap, VecDeque};

use consign_core::ports::StoreError;
use consign_core::source::{ChangedCopy, CopyAttempts, CopyState, CopyUpdate, EntryUpdate, RowKey, RowMark};
use consign_failpoint as failpoint;
use futures_util::FutureExt;

use super::copies::{CHECKSUMS_ONLY, ids, on_retry_table, record_entries, row_keys};
use super::expression::UNEVALUATED;
use super::statements::ROWS_MAX;
use super::writes::{LOCKED, LeasedSource, SourceWriter, UPDATE_IGNORED};
use crate::driver::database::Purpose;
use crate::driver::session::{Bind, Row, Session};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::rejected_rows::{bisect, check_count, is_rejection};
use crate::sql;
use crate::table::diagnostic::fitted;

impl LeasedSource {
    /// Brings all source rows up to date with their copies. Returns false if more may be left.
    ///
    /// With `frees_edited_dead_rows`, also checks the next page of dead letters, and lets the leader read their
    /// rows again if the application has changed them.
    pub(super) async fn follow_all_copies(&self, frees_edited_dead_rows: bool) -> Result<bool, StoreError> {
        let mut checked_up_to = self.shared.following_copies.lock().await;
        let is_done = self.follow_copies(None).await?;
        if frees_edited_dead_rows {
            *checked_up_to = self.source.uncover_changed_rows(&self.layout, &checked_up_to).await?;
        }
        Ok(is_done)
    }

    /// Brings the source rows of the copies with these event ids up to date.
    pub(super) async fn follow_settled_copies(&self, event_ids: &[&str]) -> Result<(), StoreError> {
        let _lock = self.shared.following_copies.lock().await;
        self.follow_copies(Some(event_ids)).await.map(drop)
    }

    /// Follows the listed copies, or with `None` up to [`ROWS_MAX`] changed ones. Returns false if more may be
    /// left.
    async fn follow_copies(&self, event_ids: Option<&[&str]>) -> Result<bool, StoreError> {
        let layout = &self.layout;
        let retries = self.source.outbox.prepared().await?;
        let listed = event_ids.unwrap_or_default().iter().filter_map(|id| layout.key.row_key(id));
        let limit = event_ids.map_or(ROWS_MAX, <[_]>::len);
        let select =
            on_retry_table(layout, &retries, sql::COPY_CHANGED, &[(Flag::LISTED, event_ids.is_some())]);
        let select = select.list("row_keys", listed).set("limit", limit as u64);
        let changed = self.source.list(select, |row| self.decode_change(&retries, row)).await?;
        let is_done = changed.len() < limit;
        let updates = self.shared.leader().follow_copies(changed);

        // Write each group in one transaction. If the database rejects a group, halve it until the row at
        // fault is alone. Rows that are rejected or locked are skipped: recorded, and tried again later.
        let mut groups: VecDeque<_> = updates.chunks(ROWS_MAX).map(<[_]>::to_vec).collect();
        let mut skipped = Vec::new();
        let mut writer = SourceWriter::new(self);
        while let Some(group) = groups.pop_front() {
            let keys: Vec<RowKey> = group.iter().map(|(_, key)| key.clone()).collect();
            let reason = match writer.write(|leased| leased.follow_group(group.clone())).await {
                Ok(()) => {
                    self.forget_skipped(&keys).await?;
                    continue;
                }
                // The lease is lost, so the rest is the next leader's work.
                Err(_) if !self.is_leader().await? => return Ok(true),
                Err(error) if is_rejection(&error) && group.len() > 1 => {
                    bisect(group, &mut groups);
                    continue;
                }
                Err(error) if is_rejection(&error) => error.to_string(),
                Err(StoreError::Contended(_)) => LOCKED.to_owned(),
                Err(error) => return self.source.layout.reset_if_stale(Err(error)),
            };
            let reason =
                format!("the row cannot be given the state of its copy in the retry table: {reason}");
            skipped.extend(keys.into_iter().map(|key| (key, reason.clone())));
        }

        self.skip(&skipped).await?;
        Ok(is_done)
    }

    /// Decodes a row of `copy_changed.sql`.
    fn decode_change(&self, retries: &Prepared, row: &Row) -> Result<ChangedCopy, sqlx::Error> {
        let key = RowKey {
            checksum: row.get("checksum")?,
            tries: row.get::<Option<i64>>("tries")?.unwrap_or(0),
            ..RowKey::of(retries.ids.read(row, "event_id")?)
        };
        let attempts = || {
            let column = self.layout.table.last_error.as_ref().map(|name| &self.layout.columns[name]);
            let error = row.get::<Option<String>>("last_error")?;
            Ok::<_, sqlx::Error>(CopyAttempts {
                total: row.get("attempts")?,
                recorded: row.get("known_attempts")?,
                last_error: error.zip(column).map(|(error, column)| fitted(&error, column)),
            })
        };
        let state = match row.get::<i64>("state")? {
            0 => CopyState::Waiting(attempts()?),
            1 => CopyState::Failed(attempts()?),
            2 => CopyState::Sent,
            _ => CopyState::Gone,
        };
        Ok(ChangedCopy { key, state })
    }

    /// Updates source rows and their entries in one transaction. Fails if this relay is no longer the leader.
    async fn follow_group(self, group: Vec<(CopyUpdate, RowKey)>) -> Result<(), StoreError> {
        let mut changes = BTreeMap::<CopyUpdate, Vec<RowKey>>::new();
        for (change, key) in group {
            changes.entry(change).or_default().push(key);
        }
        let this = self.clone();
        let outbox = &self.source.outbox;
        let retries = outbox.prepared().await?;
        let following = outbox.store().transact(Purpose::Settle, move |session| {
            async move {
                for (change, rows) in &changes {
                    this.update_rows(session, &retries, change, rows).await?;
                    this.update_copies(session, &retries, change, rows).await?;
                }
                // The fence is a query of its own here, because a paused leader must keep no lock on the lease.
                check_count("the check of the lease", this.is_leader_in(session).await?.into(), 1)?;
                failpoint::pass("copy.after_update_before_commit");
                Ok(())
            }
            .boxed()
        });
        outbox.reset_if_stale(following.await)
    }

    /// Writes a change to the source rows. One that was deleted or rewritten meanwhile is left alone.
    async fn update_rows(
        &self,
        session: &mut Session<'_>,
        retries: &Prepared,
        change: &CopyUpdate,
        rows: &[RowKey],
    ) -> Result<(), UnitError> {
        let layout = &self.layout;
        let (mark, assignments) = match change.mark {
            Some(RowMark::Sent) => (Flag::SENT, "set_sent"),
            Some(RowMark::Failed) => (Flag::FAILED, "set_failed"),
            Some(RowMark::Retrying) => (Flag::RETRYING, "set_retrying"),
            None => return Ok(()),
        };
        if !layout.has_assignments(assignments) {
            return Ok(());
        }

        let rows = layout.unchanged(session, rows).await?;
        if rows.is_empty() {
            return Ok(());
        }
        let update =
            layout.list_query(sql::SOURCE_MARK, &rows, &[(mark, true)]).set("attempts", change.new_attempts);
        let updated = update.set("error", Bind::lossy(&change.error)).execute(session).await?;

        // A trigger may have changed a column that an expression reads, such as `updated_at`, and that is no edit. If the
        // UPDATE has matched every row, it has locked them all, so nothing else can have changed them.
        let holds_all_rows = layout.has_unique_id && updated == rows.len() as u64;
        if change.mark != Some(RowMark::Sent) && layout.table.has_expressions() && holds_all_rows {
            let found = layout.select(session, &rows, &CHECKSUMS_ONLY).await?;
            let rows: Vec<RowKey> = found.into_iter().map(|row| row.key).collect();
            record_entries(layout, retries, &rows).execute(session).await?;
        }
        Ok(())
    }

    /// Records in `consign_copy` that the change was written, or removes a finished copy and its entry. Fails
    /// if a source row that should have left the pending state has not.
    async fn update_copies(
        &self,
        session: &mut Session<'_>,
        retries: &Prepared,
        change: &CopyUpdate,
        rows: &[RowKey],
    ) -> Result<(), UnitError> {
        let layout = &self.layout;
        let statement = match change.entry {
            EntryUpdate::Record { has_failed, attempts } => {
                layout.query(sql::COPY_CHANGE, &[]).set("failed", has_failed).set("attempts", attempts)
            }
            EntryUpdate::DeleteWithCopy | EntryUpdate::Delete => layout.query(sql::COPY_DELETE, &[]),
        };
        statement.list("row_keys", row_keys(layout, rows)).execute(session).await?;

        if change.entry == EntryUpdate::DeleteWithCopy {
            let delete = on_retry_table(layout, retries, sql::COPY_REMOVE, &[(Flag::SENT, true)]);
            let deleted = delete.list("ids", ids(retries, rows)).execute(session).await?;
            check_count("deleting the sent copies", deleted, rows.len())?;
        }

        if change.must_end_pending(layout.has_failed_marker()) {
            let without_payloads = [(Flag::SIZE_ONLY, true), UNEVALUATED];
            let still_pending = layout.fetch_with_flags(session, rows, &without_payloads).await?;
            if !still_pending.is_empty() {
                return Err(StoreError::Mismatch(UPDATE_IGNORED.into()).into());
            }
        }
        Ok(())
    }
}
