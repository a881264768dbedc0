//! Pending rows that were edited, or whose mapping has changed, after they were copied to the retry table.
//!
//! The retry publishes the row as it is now. The stale message would have the same id, so a consumer would apply that
//! one and drop the correction as a duplicate. Only the claim in memory changes, and the leader remembers which
//! content the broker has confirmed, so that the sent copy marks the row. If the leader crashes before that, the entry
//! still has the old checksum, and the next leader publishes the row once more.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use consign_core::internal::with_event;
use consign_core::lease::Claim;
use consign_core::ports::StoreError;
use consign_core::settle::{Settlement, Transition};
use futures_util::FutureExt;

use super::SourceOutbox;
use super::copies::CHECKSUMS_ONLY;
use super::expression::failure_of_expression;
use super::intake::Intake;
use super::key::Key;
use super::layout::ROWS_MAX;
use super::removal::bisect;
use super::row::Found;
use crate::driver::database::Backend;
use crate::driver::session::Row;
use crate::outbox::rejected_rows::is_rejection;
use crate::sql;

/// What the leader knows about the edited rows that it publishes.
#[derive(Debug, Default)]
pub(super) struct Edits {
    /// The lease token of each claim that has a row's current content, and that content's checksum, by event id.
    claimed: HashMap<Arc<str>, (u128, i64)>,
    /// The checksums of the confirmed ones, until their rows are marked.
    pub(super) confirmed: Checksums,
}

/// Checksums of source rows, by event id.
pub(super) type Checksums = HashMap<Arc<str>, i64>;

impl Edits {
    /// Records the end of a claim.
    pub(super) fn settle(&mut self, settlement: &Settlement) {
        let id = settlement.id().as_str();
        if self.claimed.get(id).is_some_and(|(token, _)| *token == settlement.token().bits())
            && let Some((id, (_, checksum))) = self.claimed.remove_entry(id)
            && matches!(settlement.to(), Transition::Sent(_))
        {
            self.confirmed.insert(id, checksum);
        }
    }
}

impl<D: Backend> SourceOutbox<D> {
    /// Gives the claims of copies, which have this lease token, the current content of their rows.
    ///
    /// A claim whose row cannot be read keeps its copy. An error would leave the whole batch to the sweep.
    pub(super) async fn apply_edits(&self, claims: Vec<Claim>, token: u128) -> Vec<Claim> {
        let fresh = std::mem::take(&mut self.term().fresh_copies);
        let ids = claims.iter().map(|claim| claim.event().id.as_str());
        let ids: Vec<&str> = ids.filter(|id| !fresh.contains(*id)).collect();
        let mut edited = HashMap::new();
        for ids in ids.chunks(ROWS_MAX) {
            match self.intake.read_edited_rows(ids).await {
                Ok(rows) => edited.extend(rows.into_iter().map(|row| (Arc::clone(&row.key.id), row))),
                Err(error) => {
                    tracing::warn!(%error, "cannot check whether the rows of retried events were edited");
                }
            }
        }
        let apply = |claim: Claim| {
            let copy = claim.event();
            let Some(Found { key, event: Ok(mut event), .. }) = edited.remove(copy.id.as_str()) else {
                return claim;
            };
            // In ordered mode, the claim has its place among the events of the copy's aggregate. If the row now has
            // another aggregate, it stays pending, and is published again in its place there.
            if self.ordered.is_some() && event.aggregate != copy.aggregate {
                event.aggregate = copy.aggregate.clone();
            } else {
                self.term().edits.claimed.insert(key.id, (token, key.checksum));
            }
            // The old message may have reached the broker.
            event.mark_repeat();
            let publication = copy.publication().map(str::to_owned);
            with_event(claim, event).with_publication(publication)
        };
        claims.into_iter().map(apply).collect()
    }
}

impl Intake {
    /// Returns the ids of edited rows, among up to [`ROWS_MAX`] waiting copies.
    pub(crate) async fn outdated_copies(&self) -> Result<Vec<String>, StoreError> {
        Ok(self.edited_rows(None).await?.into_iter().map(|row| row.id.to_string()).collect())
    }

    /// Reads the edited rows among these. Leaves out a row on which an expression fails.
    async fn read_edited_rows(&self, event_ids: &[&str]) -> Result<Vec<Found>, StoreError> {
        let edited = self.edited_rows(Some(event_ids)).await?;
        let mut groups = VecDeque::from([edited]);
        let mut found = Vec::new();
        while let Some(group) = groups.pop_front().filter(|group| !group.is_empty()) {
            match self.read_pending(group.clone(), &[("any_state", true)]).await {
                Ok(rows) => found.extend(rows),
                Err(error) if !is_rejection(&error) && failure_of_expression(&error).is_none() => {
                    return Err(error);
                }
                Err(_) if group.len() > 1 => bisect(group, &mut groups),
                Err(_) => {}
            }
        }
        Ok(found)
    }

    /// Returns the pending rows whose checksum differs from that of their copy: among those with these event ids, or
    /// among some whose copies wait.
    async fn edited_rows(&self, event_ids: Option<&[&str]>) -> Result<Vec<Key>, StoreError> {
        let layout = self.layout().await?;
        if !self.table.keeps_rows() || !layout.has_unique_id {
            return Ok(Vec::new());
        }
        let retries = self.outbox.prepared().await?;
        let listed = event_ids.unwrap_or_default().iter().filter_map(|id| layout.key.row_key(id));
        let select = layout.query(sql::COPY_WAITING, &[("listed", event_ids.is_some())]);
        let select = select.list("row_keys", listed).set("limit", ROWS_MAX as u64);
        let entry = |row: &Row| {
            Ok(Key { checksum: row.get("checksum")?, ..Key::of(retries.ids.read(row, "event_id")?) })
        };
        let entries = self.list(select, entry).await?;
        if entries.is_empty() {
            return Ok(Vec::new());
        }
        let copied: HashMap<_, _> =
            entries.iter().map(|entry| (Arc::clone(&entry.id), entry.checksum)).collect();
        let rows = self.read_pending(entries, &CHECKSUMS_ONLY).await?.into_iter().map(|row| row.key);
        Ok(rows.filter(|row| copied.get(&row.id).is_some_and(|checksum| *checksum != row.checksum)).collect())
    }

    /// Reads those of the rows that are pending, with further flags of `intake_read.sql`.
    async fn read_pending(
        &self,
        rows: Vec<Key>,
        flags: &[(&'static str, bool)],
    ) -> Result<Vec<Found>, StoreError> {
        let layout = self.layout().await?;
        let flags = [flags, &[("pending", true)]].concat();
        let reading = self
            .outbox
            .store()
            .read(|session| async move { layout.select(session, &rows, &flags).await }.boxed());
        reading.await
    }
}
