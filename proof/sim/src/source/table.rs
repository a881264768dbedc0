//! The source table with its receipts and skipped rows. Each function is one statement of `store/src/sql/source`.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use consign_core::source::{
    Cursor, Handover, OrderKey, Page, Progress, Read, Row as ReadRow, RowKey, RowSearch, StoredState,
};
use consign_core::time::Monotonic;

use crate::guard::StoreGuard;
use crate::options::{Fault, millis};
use crate::require;
use crate::trace::Actor;
use crate::world::DESTINATIONS;
use crate::world::situations::Met as WorldMet;

use super::environment::Environment;
use super::history::Content;
use super::situations::Met;

/// How long a skipped row must be overdue before the leader forgets it.
const OVERDUE: Duration = Duration::from_secs(30);

/// A row's sequence and id.
type Position = (u64, usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Marker {
    Pending,
    Sent,
    Failed,
    Cancelled,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    pub content: Content,
    pub sequence: u64,
    pub marker: Marker,
    pub created_at: Monotonic,
    pub due: Monotonic,
}

impl Row {
    /// Returns whether a leader's write applies to the row.
    pub fn matches(&self, checksum: i64) -> bool {
        matches!(self.marker, Marker::Pending | Marker::Failed) && self.content.checksum() == checksum
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Skipped {
    tries: i64,
    until: Monotonic,
}

#[derive(Debug, Default)]
pub(super) struct SourceTable {
    pub rows: BTreeMap<usize, Row>,
    /// The index of the pending rows.
    pub pending: BTreeSet<Position>,
    pub skipped: BTreeMap<usize, Skipped>,
    pub receipts: BTreeMap<u64, Vec<RowKey>>,
    receipts_written: u64,
    /// The checksums that receipts name.
    receipted: HashSet<i64>,
    handover: Handover,
    /// The end of the latest page.
    cursor: Option<Position>,
}

impl SourceTable {
    /// Inserts, replaces or deletes a row.
    pub fn put(&mut self, id: usize, row: Option<Row>) {
        if let Some(old) = self.rows.remove(&id) {
            self.pending.remove(&(old.sequence, id));
        }
        let Some(row) = row else { return };
        if row.marker == Marker::Pending {
            self.pending.insert((row.sequence, id));
        }
        self.rows.insert(id, row);
    }

    pub fn mark(&mut self, id: usize, marker: Marker) {
        self.put(id, self.rows.get(&id).map(|row| Row { marker, ..*row }));
    }

    pub fn has_receipt(&self, content: Content) -> bool {
        self.receipted.contains(&content.checksum())
    }

    pub fn is_behind_cursor(&self, position: Position) -> bool {
        Some(position) < self.cursor
    }
}

pub(super) fn parse_id(id: &str) -> usize {
    id.parse().expect("ids are numbers")
}

fn position(cursor: &Cursor) -> Position {
    let sequence = cursor.sequence.as_ref().and_then(|sequence| sequence.parse().ok());
    (sequence.expect("a cursor has a sequence"), parse_id(&cursor.id))
}

fn order_key(aggregate: usize) -> OrderKey {
    aggregate.to_be_bytes().into()
}

impl Environment {
    pub fn load_state(&mut self) -> StoredState {
        let has_receipts = !self.table.receipts.is_empty();
        self.log
            .met
            .meet_if(has_receipts && self.table.handover != Handover::Clean, WorldMet::ReceiptInherited);
        StoredState {
            handover: if self.guards(StoreGuard::PassFlags) { self.table.handover } else { Handover::Clean },
            has_receipts,
            has_skipped_rows: !self.table.skipped.is_empty(),
        }
    }

    pub fn record_progress(&mut self, token: u128, progress: Progress) -> bool {
        let is_leader = self.is_leader(token);
        if is_leader && progress.handover != self.table.handover {
            self.history.open_terms += u64::from(progress.handover > self.table.handover);
            self.table.handover = progress.handover;
            self.log.note(Actor::Store, "records the open terms", None, progress.handover.open_terms());
        }
        is_leader
    }

    pub fn horizon(&self) -> Option<String> {
        self.table.pending.last().map(|(sequence, _)| sequence.to_string())
    }

    /// Runs a read of the claim that began at `claimed_at`. Checks I35: the leader reads no row that a receipt names.
    pub fn read(&mut self, token: u128, read: &Read, claimed_at: Monotonic) -> Page {
        let now = self.log.now;
        let mut after = read.after.as_ref().map(position);
        if !self.guards(StoreGuard::PassRestarts) {
            after = after.or(self.table.cursor);
        }
        let horizon =
            read.horizon.as_ref().map_or(u64::MAX, |text| text.parse().expect("a sequence is a number"));
        self.log.met.meet_if(after.is_some() && read.horizon.is_some(), Met::Horizon);
        let excluded: HashSet<usize> = read.excluded_ids.iter().map(|id| parse_id(id)).collect();
        let is_leader = self.is_leader(token);

        let mut page = Page { took: millis(1), ..Page::default() };
        let mut bytes = 0;
        let mut last = None;
        let ahead =
            self.table.pending.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        for &(sequence, id) in ahead.take_while(|(sequence, _)| *sequence <= horizon) {
            let row = &self.table.rows[&id];
            let record = &self.history.events[row.content.event];
            let skipped = self.table.skipped.get(&id).filter(|_| read.has_skipped_rows);
            let aggregate = record.aggregate.filter(|_| self.setup.is_ordered()).map(order_key);
            let has_excluded_type = self.setup.has_type_column
                && read.excluded_types.iter().any(|name| name == DESTINATIONS[record.destination]);
            self.log.met.meet_if(has_excluded_type, Met::TypesLeftOut);
            if excluded.contains(&id)
                || has_excluded_type
                || row.due > now
                || self.is_hidden(id)
                || skipped.is_some_and(|skipped| skipped.until > now)
                || aggregate.as_ref().is_some_and(|aggregate| read.excluded_aggregates.contains(aggregate))
                    && !self.retries.entries.contains_key(&id)
            {
                continue;
            }

            let event = self.history.decode(row.content, claimed_at);
            let weight = event.as_ref().map_or(0, consign_core::event::Event::weight);
            bytes += weight;
            page.is_cut_short = bytes > read.bytes_max && !page.rows.is_empty();
            if page.is_cut_short {
                break;
            }

            let is_sent = is_leader && self.table.has_receipt(row.content) && skipped.is_none();
            require!(self.log, "I35", Some(id), !is_sent, "a sent row was read again");
            self.log.note(Actor::Store, "read", Some(id), 0);
            let key = RowKey {
                id: id.to_string().into(),
                checksum: row.content.checksum(),
                tries: skipped.map_or(0, |skipped| skipped.tries),
                bytes: weight,
                aggregate,
                has_dead_copy: self.retries.entries.contains_key(&id),
            };
            page.rows.push(ReadRow {
                key,
                event,
                age: now.since(row.created_at),
                delay: row.due.since(row.created_at),
            });

            last = Some((sequence, id));
            if page.rows.len() >= read.limit as usize {
                break;
            }
        }

        self.table.cursor = last.or(after);
        page.last = last
            .map(|(sequence, id)| Cursor { id: id.to_string().into(), sequence: Some(sequence.to_string()) });
        page
    }

    /// Lists the pending rows of some aggregates up to a position, including the scheduled and skipped ones.
    pub fn pending_rows(&self, search: &RowSearch) -> Vec<(Arc<str>, OrderKey)> {
        let excluded: HashSet<usize> = search.excluded_ids.iter().map(|id| parse_id(id)).collect();
        let listed = |&(_, id): &Position| {
            let aggregate = order_key(self.history.events[self.table.rows[&id].content.event].aggregate?);
            let is_listed = search.aggregates.contains(&aggregate) && self.is_unfinished(id);
            is_listed.then(|| (id.to_string().into(), aggregate))
        };
        let rows = self.table.pending.range(..=(position(&search.up_to).0, usize::MAX));
        rows.filter(|(_, id)| !excluded.contains(id)).filter_map(listed).collect()
    }

    /// Marks or deletes sent rows, and returns whether it has changed all. Checks I36: no unsent row is deleted.
    pub fn finish_rows(&mut self, token: u128, rows: &[RowKey], is_receipt: bool) -> bool {
        if !self.is_leader(token) {
            self.log.met.meet(Met::WriteFenced);
            return false;
        }
        let ignores_checksum = is_receipt && !self.guards(StoreGuard::ReceiptChecksum);
        let mut finished = 0;
        for key in rows {
            let id = parse_id(&key.id);
            let Some(row) = self.table.rows.get(&id).copied() else { continue };
            let is_reused = row.content.event != Content::of_checksum(key.checksum).event;
            self.log.met.meet_if(is_receipt && is_reused, WorldMet::ReceiptForAReusedKey);
            if !row.matches(key.checksum) && !ignores_checksum || self.inject(Fault::IgnoredDeletes, 30) {
                continue;
            }
            let has_arrived = self.history.has_arrived(row.content);
            require!(self.log, "I36", Some(id), has_arrived || !is_receipt, "an unsent row was deleted");
            self.finish_row(id, row.content);
            finished += 1;
        }
        finished == rows.len()
    }

    pub fn finish_row(&mut self, id: usize, content: Content) {
        self.check_mark(content);
        self.history.progress += 1;
        if self.setup.table.keeps_rows {
            self.log.note(Actor::Store, "marks as sent", Some(id), 0);
            self.table.mark(id, Marker::Sent);
        } else {
            self.log.note(Actor::Store, "deletes", Some(id), 0);
            self.table.put(id, None);
        }
    }

    /// Returns the checksum of a row that the leader has yet to publish.
    pub fn unsent_checksum(&self, id: &str) -> Option<i64> {
        let id = parse_id(id);
        let row = self.table.rows.get(&id).filter(|row| row.marker == Marker::Pending && !self.is_hidden(id));
        row.map(|row| row.content.checksum())
    }

    pub fn write_receipt(&mut self, token: u128, rows: &[RowKey]) -> bool {
        let is_leader = self.is_leader(token);
        if is_leader {
            for key in rows {
                self.log.note(Actor::Store, "writes a receipt", Some(parse_id(&key.id)), 0);
                self.table.receipted.insert(key.checksum);
            }
            self.table.receipts_written += 1;
            self.table.receipts.insert(self.table.receipts_written, rows.to_vec());
        }
        is_leader
    }

    pub fn next_receipt(&self, after: u64) -> Option<(u64, Vec<RowKey>)> {
        let next =
            self.table.receipts.range(after + 1..).next().filter(|_| self.guards(StoreGuard::ReceiptsFirst));
        next.map(|(number, rows)| (*number, rows.clone()))
    }

    pub fn delete_receipt(&mut self, number: u64) {
        for key in self.table.receipts.remove(&number).unwrap_or_default() {
            self.table.receipted.remove(&key.checksum);
        }
    }

    pub fn skip(&mut self, rows: &[RowKey]) {
        for key in rows {
            let id = parse_id(&key.id);
            self.log.note(Actor::Store, "skips", Some(id), 0);
            self.log.met.meet(WorldMet::PassedBy);
            self.history.progress += 1;
            let until = self.log.now.plus(Duration::from_secs(1 << (key.tries + 1).clamp(1, 8)));
            self.table.skipped.insert(id, Skipped { tries: key.tries + 1, until });
        }
    }

    /// Forgets the skipped rows that are long overdue, and returns whether others remain.
    pub fn forget_overdue_rows(&mut self) -> bool {
        let now = self.log.now;
        self.table.skipped.retain(|_, skipped| now.since(skipped.until) <= OVERDUE);
        !self.table.skipped.is_empty()
    }

    /// Returns how often a row was skipped, or `None` if it has to wait.
    pub fn tries_if_due(&self, id: usize) -> Option<i64> {
        self.table
            .skipped
            .get(&id)
            .map_or(Some(0), |skipped| (skipped.until <= self.log.now).then_some(skipped.tries))
    }
}
