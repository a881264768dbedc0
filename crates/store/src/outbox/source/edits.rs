//! Pending rows that were edited, or whose mapping has changed, after they were copied to the retry table.
//!
//! The retry publishes the row as it is now. The stale message would have the same id, so a consumer would apply that
//! one and drop the correction as a duplicate. Only the claim in memory changes: the copy and its entry keep the old
//! checksum, so the sent copy does not mark the row, and the leader's next read publishes the same message once more.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

use consign_core::event::Event;
use consign_core::internal::with_event;
use consign_core::lease::Claim;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::copies::CHECKSUMS_ONLY;
use super::expression::failure_of_expression;
use super::intake::Intake;
use super::key::Key;
use super::layout::ROWS_MAX;
use super::removal::bisect;
use super::row::Found;
use crate::driver::session::Row;
use crate::outbox::rejected_rows::is_rejection;
use crate::sql;

impl Intake {
    /// Returns the ids of edited rows, among up to [`ROWS_MAX`] waiting copies.
    pub(crate) async fn outdated_copies(&self) -> Result<Vec<String>, StoreError> {
        Ok(self.edited_rows(None).await?.into_iter().map(|row| row.id.to_string()).collect())
    }

    /// Gives the claims of copies the current content of their rows. The copies in `fresh` were made a moment ago, and
    /// are not checked.
    ///
    /// A claim whose row cannot be read keeps its copy. An error would leave the whole batch to the sweep.
    pub(super) async fn apply_edits(&self, claims: Vec<Claim>, fresh: &[Arc<str>]) -> Vec<Claim> {
        let fresh: HashSet<&str> = fresh.iter().map(AsRef::as_ref).collect();
        let ids = claims.iter().map(|claim| claim.event().id.as_str());
        let ids: Vec<&str> = ids.filter(|id| !fresh.contains(id)).collect();
        let mut current = HashMap::new();
        for ids in ids.chunks(ROWS_MAX) {
            match self.current_events(ids).await {
                Ok(events) => current.extend(events.into_iter().map(|event| (event.id.clone(), event))),
                Err(error) => {
                    tracing::warn!(%error, "cannot check whether the rows of retried events were edited");
                }
            }
        }
        let apply = |claim: Claim| {
            let copy = claim.event();
            let Some(mut event) = current.remove(&copy.id) else { return claim };
            if self.is_ordered {
                // The claim has its place among the events of this aggregate.
                event.aggregate = copy.aggregate.clone();
            }
            // The old message may have reached the broker.
            event.mark_repeat();
            let publication = copy.publication().map(str::to_owned);
            with_event(claim, event).with_publication(publication)
        };
        claims.into_iter().map(apply).collect()
    }

    /// Returns the events of the edited rows among these. Leaves out a row on which an expression fails.
    async fn current_events(&self, event_ids: &[&str]) -> Result<Vec<Event>, StoreError> {
        let edited = self.edited_rows(Some(event_ids)).await?;
        let mut groups = VecDeque::from([edited]);
        let mut events = Vec::new();
        while let Some(group) = groups.pop_front().filter(|group| !group.is_empty()) {
            match self.read_pending(group.clone(), &[("any_state", true)]).await {
                Ok(rows) => events.extend(rows.into_iter().filter_map(|row| row.event.ok())),
                Err(error) if !is_rejection(&error) && failure_of_expression(&error).is_none() => {
                    return Err(error);
                }
                Err(_) if group.len() > 1 => bisect(group, &mut groups),
                Err(_) => {}
            }
        }
        Ok(events)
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
