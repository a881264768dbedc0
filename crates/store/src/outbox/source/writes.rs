//! Runs the leader's writes to a source table. `SourceLeader` in `consign_core` chooses among three:
//!
//! - *Finish* sent rows: mark them as sent, or delete them.
//! - List sent rows in a *receipt*, where deleting is slow. A later claim deletes them.
//! - *Transfer* rows to the retry table: copy them if the source table keeps its rows, and otherwise move them.
//!
//! These writes require the leader lease, and leave a row alone if its checksum has changed since it was read. A
//! row that is locked, or whose write the database rejects, is *skipped*: it is recorded in `consign_passed_by`,
//! and tried again with backoff.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::source::{Action, RowKey, Transfer, Write, Written};
use consign_failpoint as failpoint;
use futures_util::FutureExt;

use super::SourceState;
use super::copies::{self, ArrivalState};
use super::expression::UNEVALUATED;
use super::layout::Layout;
use super::state::Intake;
use super::statements::ROWS_MAX;
use crate::driver::database::Purpose;
use crate::driver::session::{Bind, Query, Session};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::leader_lease::{LeaderLease, hex};
use crate::outbox::relay::rejected_rows::{bisect, blame_rows, check_count, is_rejection};
use crate::sql;
use crate::table::diagnostic::cut;
use crate::table::numbers::micros;

/// Maximum size of the events that one transaction moves, unless it moves only one.
const MOVE_BYTES_MAX: usize = 1 << 20;
/// Maximum size of a receipt, which is below any usual packet limit.
const RECEIPT_BYTES_MAX: usize = 512 << 10;
/// The wait before a row is tried again doubles up to 2 to the power of this, in seconds.
const DOUBLINGS_MAX: i64 = 8;
/// Limits of the texts that are stored in `consign_passed_by`.
const EVENT_ID_BYTES_MAX: usize = 255;
const REASON_BYTES_MAX: usize = 1024;
const DELETE_IGNORED: &str = "the row cannot be deleted: the DELETE succeeded but left it in the table, so check the \
    table's row security policies, rules and triggers";
pub(super) const UPDATE_IGNORED: &str = "the UPDATE succeeded but left the row pending, so check the table's row \
    security policies, rules and triggers";
pub(super) const LOCKED: &str = "another transaction has locked the row";

/// A source table under one leader lease.
#[derive(Clone)]
pub(super) struct LeasedSource {
    /// Runs statements on the source table. Its `outbox` is the retry table.
    pub(super) source: Intake,
    pub(super) shared: Arc<SourceState>,
    pub(super) layout: Arc<Layout>,
    pub(super) lease: LeaderLease,
    /// The token of the leader lease. A write takes effect only while the lease has this token.
    pub(super) token: u128,
}

/// A write after which the leader no longer reads a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteKind {
    /// Mark the rows as sent, or delete them.
    Finish,
    /// Copy the rows to the retry table, or move them there if the source table does not keep its rows.
    Transfer(Transfer),
}

/// Splits rows into groups that each fit one transaction.
fn groups(layout: &Layout, rows: &[RowKey], how: WriteKind) -> VecDeque<Vec<RowKey>> {
    let mut groups = VecDeque::<Vec<RowKey>>::new();
    let rows_max = if how == WriteKind::Finish { layout.sent_rows_max() } else { ROWS_MAX };
    let mut bytes = 0;
    for row in rows {
        let weight = if how == WriteKind::Finish { 0 } else { row.bytes };
        bytes += weight;
        if let Some(group) =
            groups.back_mut().filter(|group| group.len() < rows_max && bytes <= MOVE_BYTES_MAX)
        {
            group.push(row.clone());
        } else {
            groups.push_back(vec![row.clone()]);
            bytes = weight;
        }
    }
    groups
}

/// Runs the writes of one operation, and finds out whether rows or the table have caused a schema error.
pub(super) struct SourceWriter {
    leased: LeasedSource,
    /// Whether the database has accepted the table's writes without any row. Later schema errors are then due to
    /// rows.
    has_passed_probe: bool,
}

impl SourceWriter {
    pub(super) fn new(leased: &LeasedSource) -> Self {
        Self { leased: leased.clone(), has_passed_probe: false }
    }

    /// Runs a write that is safe to repeat. A trigger can raise a schema error for only some rows. If the same write
    /// works without rows, that error becomes a *rejection* ([`is_rejection`]), for which the caller skips rows.
    pub(super) async fn write<T, F>(&mut self, write: impl Fn(LeasedSource) -> F) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        let mut result = write(self.leased.clone()).await;
        let source = self.leased.source.clone();
        if matches!(result, Err(StoreError::Schema(_))) && !self.has_passed_probe {
            // The table's columns may have changed.
            source.layout.clear();
            self.leased.layout = source.layout().await?;
            result = write(self.leased.clone()).await;
        }
        let Err(error) = result else { return result };
        let without_rows = async {
            if !self.has_passed_probe {
                source.probe_writes().await?;
                self.has_passed_probe = true;
            }
            Ok(())
        };
        Err(blame_rows(error, without_rows).await)
    }
}

impl LeasedSource {
    /// Sets the parameters of `@is_leader`.
    pub(super) fn bind_leader(&self, statement: Query) -> Query {
        statement.set("leased", &self.lease.outbox).set("token", hex(self.token))
    }

    /// Runs a write of a settle. Adds the sent rows that another program has marked first to `foreign_marks`.
    pub(super) async fn run(&self, write: &Write, foreign_marks: &mut u64) -> Result<Written, StoreError> {
        // Rows that a receipt cannot name are deleted at once.
        let receipt = (write.action == Action::Receipt).then(|| self.receipt(&write.rows)).flatten();
        let written = match (write.action, receipt) {
            (Action::Transfer(how), _) => {
                return self.write_rows(&write.rows, WriteKind::Transfer(how), None).await;
            }
            (Action::Finish | Action::Receipt, None) => {
                let foreign_marks = (!write.is_repeated).then_some(foreign_marks);
                self.write_rows(&write.rows, WriteKind::Finish, foreign_marks).await?
            }
            (Action::Finish | Action::Receipt, Some(receipt)) => {
                let is_written = self.source.execute(receipt).await? == 1;
                failpoint::pass("receipt.after_commit");
                if is_written { Written::Except(Vec::new()) } else { Written::LeaseLost }
            }
        };
        failpoint::pass("settle.after_update_before_commit");
        Ok(written)
    }

    /// Writes the rows that are still unsent and unchanged, and skips those that cannot be written. It is safe to
    /// repeat.
    ///
    /// Each group of rows is one transaction. `foreign_marks`, if given, is raised by the number of rows that
    /// another program has finished first.
    pub(super) async fn write_rows(
        &self,
        rows: &[RowKey],
        how: WriteKind,
        mut foreign_marks: Option<&mut u64>,
    ) -> Result<Written, StoreError> {
        let mut groups = groups(&self.layout, rows, how);
        let mut writer = SourceWriter::new(self);
        let mut skipped: Vec<(RowKey, String)> = Vec::new();
        let mut still_pending = Vec::new();
        let keeps_order = how == WriteKind::Transfer(Transfer::Enqueue);
        // In ordered mode: the aggregates with a row that was not transferred. Their later rows must not overtake
        // it.
        let mut blocked_aggregates = HashSet::new();

        while let Some(mut group) = groups.pop_front() {
            blocked_aggregates
                .extend(skipped.iter().filter(|_| keeps_order).filter_map(|(row, _)| row.aggregate.clone()));
            group.retain(|row| {
                row.aggregate.as_ref().is_none_or(|aggregate| !blocked_aggregates.contains(aggregate))
            });
            if group.is_empty() {
                continue;
            }

            let result = writer.write(|leased| leased.write_group(group.clone(), how)).await;
            // After an error or an incomplete write, check for causes outside the rows: a changed table, a lost
            // lease, or another program that publishes the same table.
            if result != Ok(group.len()) {
                self.source.layout.clear();
                if !self.is_leader().await? {
                    return Ok(Written::LeaseLost);
                }
                if let (Ok(written), Some(total)) = (&result, foreign_marks.as_deref_mut()) {
                    // The count only feeds a warning, so its failure must not fail the settle.
                    *total += writer.leased.count_finished(&group).await.unwrap_or(0).saturating_sub(*written)
                        as u64;
                }
            }

            // `Ok(true)` means that every row of the group was written.
            match result.map(|written| written == group.len()) {
                // Find the sent rows that are still pending. Even a complete write is checked now and then, because
                // a trigger may have undone it.
                Ok(is_complete)
                    if how == WriteKind::Finish && (!is_complete || self.source.sent_read_back.is_due()) =>
                {
                    skipped.extend(writer.leased.read_back(group, &mut still_pending).await?);
                }
                // A row has changed, so `transfer_in` has transferred none of the group.
                Ok(false) if keeps_order => {
                    blocked_aggregates.extend(group.into_iter().filter_map(|row| row.aggregate));
                }
                Ok(_) => self.forget_skipped(&group).await?,
                // Halve a rejected group until the row at fault is alone, and then skip that row.
                Err(error) if is_rejection(&error) && group.len() > 1 => bisect(group, &mut groups),
                Err(error) if is_rejection(&error) => {
                    skipped.push((
                        group.remove(0),
                        format!("the row cannot be {}: {error}", self.describe(how)),
                    ));
                }
                // Copying locks no source row, so the lock is on a copy. An earlier leader whose process is paused
                // may hold that lock for hours.
                Err(StoreError::Contended(_))
                    if how != WriteKind::Finish && self.layout.table.keeps_rows() =>
                {
                    skipped.extend(group.into_iter().map(|row| (row, format!("{LOCKED}'s copy"))));
                }
                // Skip the locked rows, and write the others again. Looking for locks needs a privilege that the
                // account may lack. If it fails or finds no lock, the caller tries again.
                Err(error @ StoreError::Contended(_)) => {
                    let Ok(unlocked) = self.find_unlocked(&group).await else { return Err(error) };
                    if unlocked.len() == group.len() {
                        return Err(error);
                    }
                    let locked = group.extract_if(.., |row| unlocked.iter().all(|id| *id != *row.id));
                    skipped.extend(locked.map(|row| (row, LOCKED.to_owned())));
                    groups.push_front(group);
                }
                Err(error) => return Err(error),
            }
        }

        if !skipped.is_empty() {
            // The operator may widen a column of the retry table before the next try.
            self.source.outbox.look_again();
        }
        if how == WriteKind::Finish {
            // Report a failure only if no row at all could be marked or deleted.
            let first = skipped.first().filter(|_| skipped.len() == rows.len());
            *self.shared.marking_failure() = first.map(|(row, reason)| format!("event {}: {reason}", row.id));
        }

        self.skip(&skipped).await?;
        Ok(Written::Except(skipped.into_iter().map(|(row, _)| row.id).chain(still_pending).collect()))
    }

    /// Returns the ids of the rows that no other transaction has locked. The query locks them briefly, which a read
    /// must not do.
    async fn find_unlocked(&self, rows: &[RowKey]) -> Result<Vec<String>, StoreError> {
        let select = self.layout.list_query(sql::SOURCE_IDS, rows, &[(Flag::UNLOCKED, true)]);
        let layout = Arc::clone(&self.layout);
        let finding = self.source.outbox.store().transact(Purpose::Settle, move |session| {
            async move {
                let rows = select.fetch_all(session).await?;
                Ok(rows.iter().map(|row| layout.key.read_id(row)).collect::<Result<_, _>>()?)
            }
            .boxed()
        });
        finding.await
    }

    /// Counts the rows that any program has marked as sent, claimed or, if sent rows are deleted, removed.
    async fn count_finished(&self, rows: &[RowKey]) -> Result<usize, StoreError> {
        let select = |state: &[(Flag, bool)]| self.layout.list_query(sql::SOURCE_IDS, rows, state);
        if !self.layout.table.keeps_rows() {
            return Ok(rows.len().saturating_sub(self.source.list(select(&[]), |_| Ok(())).await?.len()));
        }
        let sent = self.source.list(select(&[(Flag::SENT, true)]), |_| Ok(())).await?;
        let claimed = self.source.list(select(&[(Flag::OTHER, true)]), |_| Ok(())).await?;
        Ok(sent.len() + claimed.len())
    }

    /// Completes the sentence "the row cannot be".
    fn describe(&self, how: WriteKind) -> &'static str {
        match (how == WriteKind::Finish, self.layout.table.keeps_rows()) {
            (true, true) => "marked as sent",
            (true, false) => "deleted",
            (false, true) => "copied to the retry table",
            (false, false) => "moved to the retry table",
        }
    }

    /// Returns the number of rows that were written.
    async fn write_group(self, rows: Vec<RowKey>, how: WriteKind) -> Result<usize, StoreError> {
        // The server's count of deleted rows is compared with this one, to detect another program that deletes rows.
        self.source.deletes.fetch_add(rows.len() as u64, Ordering::SeqCst);
        let this = self.clone();
        let outbox = &self.source.outbox;
        let arrival = match how {
            WriteKind::Finish => {
                let purpose = self.source.write_purpose();
                let finishing = outbox.store().transact(purpose, move |session| {
                    async move { this.finish_in(session, &rows).await }.boxed()
                });
                return finishing.await;
            }
            WriteKind::Transfer(Transfer::Claim(token)) => ArrivalState::Claimed(token),
            WriteKind::Transfer(Transfer::Inherit) => ArrivalState::Inherited,
            WriteKind::Transfer(Transfer::Enqueue) => ArrivalState::New,
        };
        let retries = outbox.prepared().await?;
        let moving = outbox.store().transact(Purpose::Settle, move |session| {
            async move { this.transfer_in(session, &retries, &rows, arrival).await }.boxed()
        });
        outbox.reset_if_stale(moving.await)
    }

    /// Marks or deletes sent rows, in one statement that also checks the lease.
    async fn finish_in(&self, session: &mut Session<'_>, rows: &[RowKey]) -> Result<usize, UnitError> {
        let unchanged = self.layout.unchanged(session, rows).await?;
        if unchanged.is_empty() {
            return Ok(0);
        }
        let write = if self.layout.table.keeps_rows() {
            self.layout.list_query(sql::SOURCE_MARK, &unchanged, &[(Flag::SENT, true), (Flag::FENCED, true)])
        } else {
            self.layout.delete(&unchanged, true)
        };
        Ok(usize::try_from(self.bind_leader(write).execute(session).await?).unwrap_or(usize::MAX))
    }

    /// Returns the sent rows that are still pending and unchanged, which the next read would publish again. Adds
    /// the ids of all rows that are still pending, edited or not, to `still_pending`.
    async fn read_back(
        &self,
        rows: Vec<RowKey>,
        still_pending: &mut Vec<Arc<str>>,
    ) -> Result<Vec<(RowKey, String)>, StoreError> {
        let layout = Arc::clone(&self.layout);
        let listed = rows.clone();
        let reading = self.source.outbox.store().read(|session| {
            async move { layout.select(session, &listed, &[(Flag::SIZE_ONLY, true), UNEVALUATED]).await }
                .boxed()
        });
        let pending: HashSet<_> =
            reading.await?.into_iter().map(|row| (row.key.id, row.key.checksum)).collect();
        let (remaining, gone): (Vec<_>, Vec<_>) =
            rows.into_iter().partition(|row| pending.contains(&(Arc::clone(&row.id), row.checksum)));
        if !remaining.is_empty() {
            self.source.sent_read_back.record_fault();
        }
        still_pending.extend(pending.into_iter().map(|(id, _)| id));
        self.forget_skipped(&gone).await?;
        let reason = if self.layout.table.keeps_rows() {
            format!("the row cannot be marked as sent: {UPDATE_IGNORED}")
        } else {
            DELETE_IGNORED.to_owned()
        };
        Ok(remaining.into_iter().map(|row| (row, reason.clone())).collect())
    }

    /// Copies or moves rows to the retry table. Leaves out those that are sent or changed, and returns the number
    /// of the others.
    async fn transfer_in(
        &self,
        session: &mut Session<'_>,
        retries: &Prepared,
        rows: &[RowKey],
        arrival: ArrivalState,
    ) -> Result<usize, UnitError> {
        let found = self.layout.fetch(session, rows).await?;
        let keys: Vec<RowKey> = found.iter().map(|row| row.key.clone()).collect();
        // A row that has changed is read again, and must keep its place until then.
        if keys.is_empty() || arrival == ArrivalState::New && keys.len() < rows.len() {
            return Ok(0);
        }
        copies::insert(session, &self.source, &self.layout, retries, found, arrival).await?;
        let removed = if self.layout.table.keeps_rows() {
            keys.len() as u64
        } else {
            self.layout.delete(&keys, false).execute(session).await?
        };
        // The fence is a query of its own here, because a paused leader must keep no lock on the lease.
        check_count("the move", if self.is_leader_in(session).await? { removed } else { 0 }, keys.len())?;
        failpoint::pass("settle.after_update_before_commit");
        Ok(keys.len())
    }

    pub(super) async fn is_leader(&self) -> Result<bool, StoreError> {
        let this = self.clone();
        self.source
            .outbox
            .store()
            .read(|session| async move { this.is_leader_in(session).await }.boxed())
            .await
    }

    pub(super) async fn is_leader_in(&self, session: &mut Session<'_>) -> Result<bool, UnitError> {
        let lease = self.lease.lease(session).await?;
        Ok(lease.live && lease.token == Some(hex(self.token)))
    }

    /// Records and logs rows that stay in the table, each with its reason.
    pub(super) async fn skip(&self, rows: &[(RowKey, String)]) -> Result<(), StoreError> {
        let Some((RowKey { id: event_id, .. }, reason)) = rows.first() else { return Ok(()) };
        tracing::error!(
            table = self.layout.name,
            rows = rows.len(),
            event_id = &**event_id,
            reason,
            "rows stay in the source table and will be tried again; the table consign_passed_by lists them"
        );
        let rows: BTreeMap<_, _> =
            rows.iter().filter_map(|row| Some((self.layout.key.row_key(&row.0.id)?, row))).collect();
        let delay = |row: &RowKey| micros(Duration::from_secs(1 << (row.tries + 1).clamp(1, DOUBLINGS_MAX)));
        let insert = (self.layout.query(sql::SKIPPED_INSERT, &[]).list("row_keys", rows.keys()))
            .list("event_ids", rows.values().map(|(row, _)| cut(&row.id, EVENT_ID_BYTES_MAX)))
            .list("reasons", rows.values().map(|(_, reason)| Bind::lossy(cut(reason, REASON_BYTES_MAX))))
            .list("tries", rows.values().map(|(row, _)| row.tries + 1))
            .list("delays", rows.values().map(|(row, _)| delay(row)));
        self.shared.leader().expect_skipped_rows();
        self.source.execute(insert).await.map(drop)
    }

    /// Deletes the entries in `consign_passed_by` of rows that were skipped earlier.
    pub(super) async fn forget_skipped(&self, rows: &[RowKey]) -> Result<(), StoreError> {
        let keys: Vec<_> =
            rows.iter().filter(|row| row.tries > 0).map(|row| self.layout.key.row_key(&row.id)).collect();
        if !keys.is_empty() {
            self.source
                .execute(
                    self.layout.query(sql::SKIPPED_DELETE, &[(Flag::LISTED, true)]).list("row_keys", keys),
                )
                .await?;
        }
        Ok(())
    }

    /// Returns the statement that writes a receipt for the rows, if a receipt can name them.
    fn receipt(&self, rows: &[RowKey]) -> Option<Query> {
        let mut lines = String::new();
        for row in rows {
            write!(lines, "\n{}\t{}", row.id, row.checksum).expect("writing to a string cannot fail");
        }
        // A receipt does not store `tries`, without which `forget_skipped` would miss a row that was skipped earlier.
        let is_plain = |row: &RowKey| row.tries == 0 && !row.id.contains(['\n', '\t']);
        (lines.len() <= RECEIPT_BYTES_MAX && rows.iter().all(is_plain)).then(|| {
            let insert = self.bind_leader(self.layout.query(sql::RECEIPT_INSERT, &[]));
            insert.set("row_count", rows.len() as u64).set("sent_rows", lines.into_bytes())
        })
    }

    /// Deletes the rows of up to `limit` receipts, each receipt after its rows. Returns true if none is left.
    pub(super) async fn clear_receipts(&self, limit: usize) -> Result<bool, StoreError> {
        let mut after = 0_i64;
        for _ in 0..limit {
            let select = self.layout.query(sql::RECEIPT_SELECT, &[]).set("after", after);
            let found = self.source.list(select, |row| Ok((row.get("id")?, row.get::<String>("sent_rows")?)));
            let Some((id, lines)) = found.await?.pop() else { return Ok(true) };
            let key = |line: &str| {
                let (id, checksum) = line.rsplit_once('\t')?;
                Some(RowKey { id: id.into(), checksum: checksum.parse().ok()?, ..RowKey::default() })
            };
            let rows: Vec<RowKey> = lines.split('\n').filter_map(key).collect();
            if let Written::LeaseLost = self.write_rows(&rows, WriteKind::Finish, None).await? {
                break;
            }
            failpoint::pass("receipt.after_delete");
            self.source.execute(self.layout.query(sql::RECEIPT_DELETE, &[]).set("id", id)).await?;
            after = id;
        }
        Ok(false)
    }
}
