//! Compares the events in the retry table with the source rows that they were copied from.
//!
//! If a source table keeps its rows, a row that fails gets a *copy* in the retry table. An *entry* in
//! `consign_copy` links the two, and has the row's checksum from that time; see `copies.rs`. The application may
//! still edit, reschedule, cancel or delete the row, and a retry must respect that (invariant 17 in
//! ARCHITECTURE.md).
//!
//! So before claimed copies are published, `claim.rs` gets their [`CopyFacts`] from here. `SourceLeader` in
//! `consign_core` decides what happens to each copy, and [`Intake::drop_copies`] removes those that it gives up.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use consign_core::event::EventId;
use consign_core::lease::Claim;
use consign_core::ports::StoreError;
use consign_core::source::{CopyFacts, CopyOrigin, RowKey, RowState};
use futures_util::FutureExt;

use super::copies::{CHECKSUMS_ONLY, on_retry_table, row_keys};
use super::layout::Layout;
use super::state::Intake;
use super::statements::ROWS_MAX;
use crate::driver::Backend;
use crate::driver::failure::is_missing;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::sql;
use crate::table::numbers::count;

/// Records whether the outbox's relay has an HTTP destination. Without one, the relay need not be able to read the
/// table of in-doubt calls.
pub fn set_makes_calls<D: Backend>(outbox: &Outbox<D>, makes_calls: bool) {
    outbox.shared.makes_no_calls.store(!makes_calls, Ordering::Relaxed);
}

impl Intake {
    /// Returns the facts about those of the claims that are copies. There are none about a copy whose id several rows
    /// have, so that copy is published as it is.
    pub(super) async fn copy_facts(
        &self,
        claims: &[Claim],
    ) -> Result<HashMap<EventId, CopyFacts>, StoreError> {
        let mut facts = HashMap::new();
        if claims.is_empty() || !self.table.keeps_rows() {
            return Ok(facts);
        }
        let layout = self.layout().await?;
        for claims in claims.chunks(ROWS_MAX) {
            facts.extend(self.read_copy_facts(&layout, claims).await?);
        }
        Ok(facts)
    }

    async fn read_copy_facts(
        &self,
        layout: &Arc<Layout>,
        claims: &[Claim],
    ) -> Result<Vec<(EventId, CopyFacts)>, StoreError> {
        let retries = self.outbox.prepared().await?;
        // Read the entries. A claimed event without an entry is not a copy.
        let listed = claims.iter().filter_map(|claim| layout.key.row_key(claim.event().id.as_str()));
        let select = on_retry_table(layout, &retries, sql::COPY_ORIGIN, &[]).list("row_keys", listed);
        let decode = |row: &Row| {
            // `copy_origin.sql` defines these numbers.
            let origin = match row.get::<i64>("origin")? {
                1 => CopyOrigin::Replay,
                2 => CopyOrigin::Requeue,
                _ => CopyOrigin::Leader,
            };
            Ok((
                RowKey { checksum: row.get("checksum")?, ..RowKey::of(retries.ids.read(row, "event_id")?) },
                origin,
            ))
        };
        let (entries, origins): (Vec<RowKey>, Vec<CopyOrigin>) =
            self.list(select, decode).await?.into_iter().unzip();
        if entries.is_empty() {
            return Ok(Vec::new());
        }

        // Compare the checksums, and read only the edited rows in full.
        let mut rows = self.read_checksums(layout, entries.clone(), &[]).await?;
        let shared_ids = remove_shared_ids(&mut rows);
        // In ordered mode, a copy must not overtake its *predecessor*, an earlier pending row of its aggregate.
        let predecessors = self.find_predecessors(layout, &rows).await?;
        let edited = edited_rows(&entries, rows);
        let mut edits = HashMap::new();
        if !edited.is_empty() {
            let rows = self.read_rows(layout, edited).await?.into_iter();
            edits.extend(rows.map(|row| (row.key.id, (row.key.checksum, row.event))));
        }

        // The states come last, so that a row which is deleted meanwhile counts as gone.
        let select = layout.list_query(sql::SOURCE_ROW_STATES, &entries, &[]);
        let decode = |row: &Row| Ok((layout.key.read_id(row)?, decode_state(row)?));
        let states: HashMap<String, RowState> = self.list(select, decode).await?.into_iter().collect();
        let state = |entry: &RowKey| states.get(&*entry.id).copied().unwrap_or(RowState::Gone);

        // An in-doubt HTTP call matters only if its copy might be changed, delayed or dropped.
        let is_publishable_as_copied = |entry: &&RowKey| {
            state(entry) == RowState::Due
                && !edits.contains_key(&entry.id)
                && !predecessors.contains_key(&entry.id)
        };
        let needs_decision = entries.iter().filter(|entry| !is_publishable_as_copied(entry));
        let in_doubt = self.in_doubt(needs_decision.map(|entry| &*entry.id).collect()).await?;

        let known = entries.iter().zip(origins).filter(|(entry, _)| !shared_ids.contains(&entry.id));
        let facts = known.map(|(entry, origin)| {
            let row = state(entry);
            let is_in_doubt = origin == CopyOrigin::Leader && in_doubt.contains(&*entry.id);
            let origin = if is_in_doubt { CopyOrigin::InDoubt } else { origin };
            let edit =
                edits.remove(&entry.id).filter(|_| !matches!(row, RowState::NotPending | RowState::Gone));
            let predecessor = predecessors.get(&entry.id).map(|id| EventId::stored(&**id));
            (EventId::stored(&*entry.id), CopyFacts { origin, row, edit, predecessor })
        });
        Ok(facts.collect())
    }

    /// Returns the ids of the events whose HTTP call is in doubt.
    async fn in_doubt(&self, ids: Vec<&str>) -> Result<HashSet<String>, StoreError> {
        if ids.is_empty() {
            return Ok(HashSet::new());
        }
        let select = query(&Sql::own(self.outbox.dialect(), sql::IN_DOUBT_AMONG));
        let select = select.set("outbox", self.outbox.mapping().table().as_str()).list("ids", ids);
        match self.outbox.store().list(select, |row| row.get("event_id")).await {
            // Only a config with an HTTP destination has the table.
            Err(error) if is_missing(&error) => Ok(HashSet::new()),
            // MySQL reports a missing table as a missing privilege, unless the account may read the whole database.
            Err(StoreError::Schema(_)) if self.outbox.shared.makes_no_calls.load(Ordering::Relaxed) => {
                Ok(HashSet::new())
            }
            ids => Ok(ids?.into_iter().collect()),
        }
    }

    /// Deletes the `withdrawn` copies if they are NEW. The `detached` copies lose only their entries, and so become
    /// ordinary events of the retry table.
    pub(super) async fn drop_copies(
        &self,
        withdrawn: &[EventId],
        detached: &[EventId],
    ) -> Result<(), StoreError> {
        if let Some(event_id) = withdrawn.first() {
            let layout = self.layout().await?;
            let retries = self.outbox.prepared().await?;
            let delete = on_retry_table(&layout, &retries, sql::COPY_REMOVE, &[(Flag::WAITING, true)]);
            self.execute(delete.list("ids", retries.ids.bind_all(withdrawn.iter().map(EventId::as_str))))
                .await?;
            tracing::info!(
                table = layout.name, events = withdrawn.len(), %event_id,
                "events are not retried, because their rows are no longer pending or have to wait for earlier rows"
            );
        }

        if let Some(event_id) = detached.first() {
            let layout = self.layout().await?;
            let keys: Vec<RowKey> = detached.iter().map(|id| RowKey::of(id.as_str())).collect();
            self.execute(layout.query(sql::COPY_DELETE, &[]).list("row_keys", row_keys(&layout, &keys)))
                .await?;
            tracing::warn!(
                table = layout.name, events = detached.len(), %event_id,
                "unsent events no longer have a pending row in the source table; unless an operator has requeued \
                 them, they are now dead letters: see `consign dead list`"
            );
        }
        Ok(())
    }

    /// Returns the ids of edited rows, among up to [`ROWS_MAX`] waiting copies, for `consign doctor`.
    pub(crate) async fn outdated_copies(&self) -> Result<Vec<String>, StoreError> {
        let layout = self.layout().await?;
        if !self.table.keeps_rows() {
            return Ok(Vec::new());
        }
        let entries = self.copy_entries(&layout, None).await?;
        let mut rows = self.read_checksums(&layout, entries.clone(), &[(Flag::PENDING, true)]).await?;
        remove_shared_ids(&mut rows);
        Ok(edited_rows(&entries, rows).into_iter().map(|row| row.id.to_string()).collect())
    }

    /// Lets the leader read the rows of dead letters again, if the application has changed those rows.
    ///
    /// In a table that cannot mark a row as failed, the row of a dead letter stays pending, and only its entry
    /// hides it from the leader. That must end once the row is edited, deleted or no longer pending.
    ///
    /// One call checks a page of entries after the row key `after`. It returns the key for the next call, which is
    /// empty after the last page.
    pub(super) async fn uncover_changed_rows(
        &self,
        layout: &Arc<Layout>,
        after: &str,
    ) -> Result<String, StoreError> {
        let mut entries = self.copy_entries(layout, Some(after)).await?;
        let last = entries.get(ROWS_MAX - 1).and_then(|entry| layout.key.row_key(&entry.id));
        if !entries.is_empty() {
            let pending = self.read_checksums(layout, entries.clone(), &[(Flag::PENDING, true)]).await?;
            let pending: HashSet<_> = pending.iter().map(|row| (&row.id, row.checksum)).collect();
            entries.retain(|entry| !pending.contains(&(&entry.id, entry.checksum)));
        }
        if !entries.is_empty() {
            self.execute(layout.query(sql::COPY_UNCOVER, &[]).list("row_keys", row_keys(layout, &entries)))
                .await?;
        }
        Ok(last.unwrap_or_default())
    }

    /// Returns up to [`ROWS_MAX`] entries of `consign_copy`: those of waiting copies, or with `failed_after`, those of
    /// the failed copies that hide a row, after that row key.
    async fn copy_entries(
        &self,
        layout: &Layout,
        failed_after: Option<&str>,
    ) -> Result<Vec<RowKey>, StoreError> {
        let retries = self.outbox.prepared().await?;
        let select = layout.query(sql::COPY_ENTRIES, &[(Flag::FAILED, failed_after.is_some())]);
        let decode = |row: &Row| {
            Ok(RowKey { checksum: row.get("checksum")?, ..RowKey::of(retries.ids.read(row, "event_id")?) })
        };
        self.list(select.set("after", failed_after).set("limit", ROWS_MAX as u64), decode).await
    }

    /// Reads the current checksums of rows, with further flags of `source_read_listed.sql`.
    async fn read_checksums(
        &self,
        layout: &Arc<Layout>,
        rows: Vec<RowKey>,
        flags: &[(Flag, bool)],
    ) -> Result<Vec<RowKey>, StoreError> {
        let layout = Arc::clone(layout);
        let flags = [flags, &CHECKSUMS_ONLY].concat();
        let reading = self
            .outbox
            .store()
            .read(|session| async move { layout.select(session, &rows, &flags).await }.boxed());
        Ok(reading.await?.into_iter().map(|row| row.key).collect())
    }
}

/// Removes the rows whose id another row has too, and returns those ids. Only a table without a unique id has such rows.
fn remove_shared_ids(rows: &mut Vec<RowKey>) -> HashSet<Arc<str>> {
    let mut seen = HashSet::new();
    let repeated = rows.iter().filter(|row| !seen.insert(&row.id));
    let shared: HashSet<_> = repeated.map(|row| Arc::clone(&row.id)).collect();
    rows.retain(|row| !shared.contains(&row.id));
    shared
}

/// Returns the rows whose checksum differs from that of their entry.
fn edited_rows(entries: &[RowKey], mut rows: Vec<RowKey>) -> Vec<RowKey> {
    let copied: HashMap<_, _> = entries.iter().map(|entry| (&entry.id, entry.checksum)).collect();
    rows.retain(|row| copied.get(&row.id).is_some_and(|checksum| *checksum != row.checksum));
    rows
}

/// Decodes a row of `source_row_states.sql`.
fn decode_state(row: &Row) -> Result<RowState, sqlx::Error> {
    Ok(match row.get::<i64>("row_state")? {
        0 => RowState::Due,
        1 => {
            // The time until `infinity` is NULL.
            let wait = row.get::<Option<i64>>("wait_micros")?;
            RowState::Scheduled(wait.map_or(Duration::MAX, |micros| Duration::from_micros(count(micros))))
        }
        2 => RowState::Failed,
        _ => RowState::NotPending,
    })
}
