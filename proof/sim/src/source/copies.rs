//! The statements that connect the two tables: they copy or move rows, follow the copies, and look up their rows.

use std::collections::{BTreeSet, HashMap};

use consign_core::event::EventId;
use consign_core::lease::Claim;
use consign_core::source::{
    ChangedCopy, CopyAttempts, CopyFacts, CopyOrigin, CopyState, CopyUpdate, EntryUpdate, RowKey, RowMark,
    RowState, Transfer,
};
use consign_core::time::Monotonic;

use crate::options::Fault;
use crate::store::Status;
use crate::trace::Actor;

use super::environment::Environment;
use super::history::Content;
use super::retries::{Retry, SWEPT};
use super::situations::Met;
use super::table::{Marker, Row, parse_id};

/// Says that a row has a copy.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    /// `None` once the row of a failed copy has changed.
    pub checksum: Option<i64>,
    has_failed: bool,
    attempts: i64,
}

impl Environment {
    /// Returns whether a copy keeps the leader from reading this row.
    pub fn is_hidden(&self, id: usize) -> bool {
        let uncovers = |entry: &Entry| self.setup.table.has_failed_marker || entry.checksum.is_none();
        self.retries.entries.get(&id).is_some_and(|entry| !(entry.has_failed && uncovers(entry)))
    }

    /// Returns whether the later rows of its aggregate wait for this pending row.
    pub fn is_unfinished(&self, id: usize) -> bool {
        !self.is_hidden(id) || self.retries.entries.get(&id).is_some_and(|entry| !entry.has_failed)
    }

    /// Returns the unfinished row that directly precedes a pending row in its aggregate, in ordered mode.
    fn predecessor(&self, id: usize) -> Option<usize> {
        let row = self
            .table
            .rows
            .get(&id)
            .filter(|row| row.marker == Marker::Pending && self.setup.is_ordered())?;
        let aggregate = self.aggregate_of(row.content).filter(|_| self.is_unfinished(id))?;
        let mut earlier = self.table.pending.range(..(row.sequence, id)).rev().map(|(_, id)| *id);
        earlier.find(|id| {
            self.aggregate_of(self.table.rows[id].content) == Some(aggregate) && self.is_unfinished(*id)
        })
    }

    /// Passes the unchanged rows to the retry table. Returns the rows that it refuses, or `None` if the lease is lost.
    pub fn transfer(&mut self, token: u128, rows: &[RowKey], how: Transfer) -> Option<Vec<RowKey>> {
        if !self.is_leader(token) {
            self.log.met.meet(Met::WriteFenced);
            return None;
        }

        let keeps_order = how == Transfer::Enqueue;
        let is_unchanged = |this: &Self, key: &RowKey| this.unsent_checksum(&key.id) == Some(key.checksum);
        let mut refused = Vec::new();
        if keeps_order && !rows.iter().all(|key| is_unchanged(self, key)) {
            return Some(refused);
        }

        let mut blocked = BTreeSet::new();
        for key in rows {
            if !is_unchanged(self, key) || key.aggregate.as_ref().is_some_and(|key| blocked.contains(key)) {
                continue;
            }
            self.check_transfer(key, how);

            let id = parse_id(&key.id);
            let existing = self.retries.rows.get(&id).copied();
            let dead = existing.filter(|retry| key.has_dead_copy && retry.has_failed());
            let is_leftover = existing
                .is_some_and(|retry| matches!(retry.status, Status::Sent | Status::Discarded))
                && key.tries > 0
                && self.setup.table.keeps_rows;
            let is_duplicate = existing.is_some() && dead.is_none() && !is_leftover;
            if is_duplicate || self.inject(Fault::RefusedMoves, 100) {
                blocked.extend(key.aggregate.as_ref().filter(|_| keeps_order));
                refused.push(key.clone());
                continue;
            }

            self.log.met.meet_if(dead.is_some(), Met::DeadCopyReplaced);
            self.log.met.meet_if(keeps_order && dead.is_none(), Met::Enqueued);
            let lease_end = self.log.now.plus(self.setup.settings.lease);
            let retry = self.insert_retry(id);
            retry.place = dead.map_or(retry.place, |dead| dead.place);
            match how {
                Transfer::Claim(token) => {
                    *retry = Retry {
                        status: Status::Sending,
                        attempts: 1,
                        lease: Some((token, lease_end)),
                        ..*retry
                    };
                }
                Transfer::Inherit => retry.outcome = SWEPT,
                Transfer::Enqueue => {}
            }
        }
        Some(refused)
    }

    /// Copies or moves a row to the retry table, as a new event.
    pub fn insert_retry(&mut self, id: usize) -> &mut Retry {
        let Row { content, created_at, due, .. } = self.table.rows[&id];
        if self.setup.table.keeps_rows {
            self.log.note(Actor::Store, "copies", Some(id), 0);
            let entry = Entry { checksum: Some(content.checksum()), has_failed: false, attempts: 0 };
            self.retries.entries.insert(id, entry);
        } else {
            self.log.note(Actor::Store, "moves", Some(id), 0);
            self.table.put(id, None);
        }
        self.history.progress += 1;
        self.retries.inserted += 1;
        let retry = Retry {
            content,
            place: self.retries.inserted,
            status: Status::New,
            attempts: 0,
            lease: None,
            created_at,
            due,
            outcome: "",
            is_replay: false,
        };
        self.retries.rows.insert(id, retry);
        self.retries.rows.get_mut(&id).expect("the event was just inserted")
    }

    /// Returns the changes of all copies, or of the listed ones.
    pub fn changed_copies(&self, listed: Option<&BTreeSet<usize>>) -> Vec<ChangedCopy> {
        let change = |(id, entry): (&usize, &Entry)| {
            let retry = self.retries.rows.get(id);
            let total = retry.map_or(0, |retry| i64::from(retry.attempts));
            let attempts = CopyAttempts { total, recorded: entry.attempts, last_error: None };
            let state = match retry.map(|retry| retry.status) {
                None => CopyState::Gone,
                Some(Status::Sending) => return None,
                Some(Status::Sent) => CopyState::Sent,
                Some(Status::New) => CopyState::Waiting(attempts),
                Some(_) => CopyState::Failed(attempts),
            };
            let has_new_state = match state {
                CopyState::Waiting(_) => entry.has_failed,
                CopyState::Failed(_) => !entry.has_failed,
                CopyState::Sent | CopyState::Gone => true,
            };
            let tries = self.tries_if_due(*id).filter(|_| has_new_state || total != entry.attempts)?;
            let key = RowKey { checksum: entry.checksum.unwrap_or(-1), tries, ..RowKey::of(id.to_string()) };
            Some(ChangedCopy { key, state })
        };
        let entries = self.retries.entries.iter().filter(|(id, _)| listed.is_none_or(|ids| ids.contains(id)));
        entries.filter_map(change).collect()
    }

    /// Writes the updates to the rows and their entries. Returns the rows that fail, or `None` if the lease is lost.
    pub fn follow(&mut self, token: u128, updates: &[(CopyUpdate, RowKey)]) -> Option<Vec<RowKey>> {
        if !self.is_leader(token) {
            return None;
        }

        let mut failed = Vec::new();
        for (update, key) in updates {
            let id = parse_id(&key.id);
            self.history.progress += 1;
            match update.entry {
                EntryUpdate::Record { has_failed, attempts } => {
                    if let Some(entry) = self.retries.entries.get_mut(&id) {
                        *entry = Entry { has_failed, attempts, ..*entry };
                    }
                }
                EntryUpdate::DeleteWithCopy => {
                    if self.retries.rows.get(&id).is_none_or(|retry| retry.status != Status::Sent) {
                        failed.push(key.clone());
                        continue;
                    }
                    self.retries.entries.remove(&id);
                    self.retries.rows.remove(&id);
                }
                EntryUpdate::Delete => {
                    self.retries.entries.remove(&id);
                }
            }

            if let Some(mark) = update.mark {
                self.mark_if_unchanged(id, key.checksum, mark);
            }
        }
        Some(failed)
    }

    fn mark_if_unchanged(&mut self, id: usize, checksum: i64, mark: RowMark) {
        let Some(row) = self.table.rows.get(&id).copied().filter(|row| row.matches(checksum)) else { return };
        let (marker, what) = match mark {
            RowMark::Sent => return self.finish_row(id, row.content),
            RowMark::Failed => (Marker::Failed, "marks as failed"),
            RowMark::Retrying => (Marker::Pending, "marks as retried"),
        };
        if self.setup.table.has_failed_marker {
            self.log.note(Actor::Store, what, Some(id), 0);
            self.table.mark(id, marker);
        }
    }

    /// Lets the leader read the changed rows of failed copies again, in a table without a marker for failed rows.
    pub fn uncover_changed_rows(&mut self) {
        for (id, entry) in self.retries.entries.iter_mut().filter(|(_, entry)| entry.has_failed) {
            let row = self.table.rows.get(id).filter(|row| row.marker == Marker::Pending);
            if entry.checksum.take_if(|checksum| row.is_none_or(|row| !row.matches(*checksum))).is_some() {
                self.log.note(Actor::Store, "uncovers", Some(*id), 0);
                self.log.met.meet_if(row.is_some(), Met::Uncovered);
            }
        }
    }

    /// Returns the origins and edits of those claims that are copies. The states of their rows come later.
    pub fn copy_facts(&self, claims: &[Claim], claimed_at: Monotonic) -> HashMap<EventId, CopyFacts> {
        let facts = |claim: &Claim| {
            let id = parse_id(claim.event().id.as_str());
            let entry = self.retries.entries.get(&id)?;
            let origin = match self.retries.rows.get(&id)? {
                retry if retry.is_replay => CopyOrigin::Replay,
                retry if retry.outcome == "requeued" || entry.has_failed => CopyOrigin::Requeue,
                _ => CopyOrigin::Leader,
            };
            let content = self.table.rows.get(&id).map(|row| row.content);
            let edit = content.filter(|content| entry.checksum != Some(content.checksum()));
            let edit =
                edit.map(|content: Content| (content.checksum(), self.history.decode(content, claimed_at)));
            let predecessor = self.predecessor(id).map(|id| EventId::stored(id.to_string()));
            Some((claim.event().id.clone(), CopyFacts { origin, row: RowState::Gone, edit, predecessor }))
        };
        claims.iter().filter_map(facts).collect()
    }

    pub fn add_row_states(&mut self, facts: &mut HashMap<EventId, CopyFacts>) {
        let now = self.log.now;
        for (id, facts) in facts {
            facts.row = match self.table.rows.get(&parse_id(id.as_str())) {
                None => RowState::Gone,
                Some(Row { marker: Marker::Pending, due, .. }) if *due > now => {
                    RowState::Scheduled(due.since(now))
                }
                Some(Row { marker: Marker::Pending, .. }) => RowState::Due,
                Some(Row { marker: Marker::Failed, .. }) => RowState::Failed,
                Some(Row { marker: Marker::Sent | Marker::Cancelled, .. }) => RowState::NotPending,
            };
            facts.edit.take_if(|_| matches!(facts.row, RowState::NotPending | RowState::Gone));
            self.log.met.meet_if(matches!(facts.row, RowState::Scheduled(_)), Met::Postponed);
            self.log.met.meet_if(facts.row == RowState::Due && facts.edit.is_some(), Met::EditRetried);
        }
    }

    pub fn withdraw_copies(&mut self, ids: &[EventId]) {
        for id in ids.iter().map(|id| parse_id(id.as_str())) {
            if self.retries.rows.get(&id).is_some_and(|retry| retry.status == Status::New) {
                self.log.note(Actor::Store, "withdraws the copy", Some(id), 0);
                self.log.met.meet(Met::Withdrawn);
                let is_behind = self.predecessor(id).is_some();
                self.log.met.meet_if(is_behind, Met::CopyBehindRow);
                self.retries.rows.remove(&id);
            }
        }
    }

    pub fn detach_copies(&mut self, ids: &[EventId]) {
        for id in ids.iter().map(|id| parse_id(id.as_str())) {
            self.log.note(Actor::Store, "detaches the copy", Some(id), 0);
            self.retries.entries.remove(&id);
        }
    }
}
