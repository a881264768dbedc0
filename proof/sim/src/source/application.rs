//! The application that writes the source table, and the operators.

use std::ops::Range;
use std::time::Duration;

use consign_core::relay::Input;
use consign_core::source::Sequence;

use crate::options::Fault;
use crate::store::Status;
use crate::trace::Actor;
use crate::world::situations::Met as WorldMet;

use super::environment::Environment;
use super::history::{Content, Kind, PAYLOAD_BYTES_MAX, Record, VERSIONS_MAX};
use super::table::{Marker, Row};
use super::{Action, Scenario};

/// What the application does with an existing row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Edit,
    Delete,
    Postpone,
    Cancel,
    /// Makes a row pending again.
    Reset,
    /// Replaces a row with another event that has the same id.
    Reuse,
}

impl Change {
    pub const ALL: [Self; 6] =
        [Self::Edit, Self::Delete, Self::Postpone, Self::Cancel, Self::Reset, Self::Reuse];
}

impl Scenario<'_> {
    pub fn plan_transactions(&mut self) {
        for _ in 0..self.setup.backlog {
            let mut environment = self.environment.borrow_mut();
            let aggregate = environment.draw_aggregate();
            let event = environment.create_event(aggregate, None);
            environment.commit(event);
        }
        self.transactions = self.setup.transactions;
        for _ in 0..self.transactions {
            let delay = self.environment.borrow_mut().part_of(self.setup.writes_end);
            let events = self.environment.borrow_mut().draw.pick(&[1, 1, 1, 2, 4]);
            self.schedule(delay, Action::Begin(events));
        }
    }

    /// Inserts events of one aggregate, unless another transaction has locked that aggregate.
    pub fn begin_transaction(&mut self, events: usize) {
        let mut environment = self.environment.borrow_mut();
        let now = environment.log.now;
        let aggregate = environment.draw_aggregate();
        let lock = aggregate.and_then(|aggregate| environment.history.locked_until.get(&aggregate).copied());
        let longest = environment.draw.pick(&[2, 30, 150]);
        let delay = environment.span(longest);
        if lock.is_some_and(|until| now <= until) {
            drop(environment);
            return self.schedule(delay, Action::Begin(events));
        }
        environment.history.locked_until.extend(aggregate.map(|aggregate| (aggregate, now.plus(delay))));
        let first = environment.history.events.len();
        for _ in 0..events {
            environment.create_event(aggregate, None);
        }
        drop(environment);
        self.schedule(delay, Action::Commit(first..first + events));
    }

    pub fn end_transaction(&mut self, events: Range<usize>) {
        self.transactions -= 1;
        let mut environment = self.environment.borrow_mut();
        let rolls_back = environment.inject(Fault::Rollbacks, 100);
        for event in events {
            if rolls_back {
                environment.withdraw(event);
            } else {
                environment.commit(event);
            }
        }
        if environment.draw.chance(50) {
            self.processes.iter_mut().flatten().for_each(|process| process.inbox.push_back(Input::Wakeup));
        }
    }
}

impl Environment {
    fn draw_aggregate(&mut self) -> Option<usize> {
        let aggregate = self.draw.index(self.setup.aggregates);
        (!self.draw.chance(8)).then_some(aggregate)
    }

    fn draw_defect(&mut self) -> Option<(u32, Kind)> {
        let kind = self.draw.pick(&[Kind::Poison, Kind::Invalid, Kind::Invalid, Kind::Unreadable]);
        if self.setup.is_large() && !self.draw.chance(1) {
            None
        } else if self.inject(Fault::Poison, 50) {
            Some((0, Kind::Poison))
        } else if self.inject(Fault::OddRows, 150) {
            // An edit can make a row unreadable, too.
            Some((u32::from(kind == Kind::Unreadable && self.draw.chance(50)), kind))
        } else if !self.setup.is_large() && self.inject(Fault::Poison, 8) {
            // This kind and the next take a minute or more to resolve, so few runs can have one.
            Some((0, Kind::Crashing))
        } else if !self.setup.is_large() && self.inject(Fault::LostConfirms, 20) {
            Some((0, Kind::Unanswered))
        } else {
            None
        }
    }

    /// Gives a new event its sequence, as an INSERT does. Returns the event's number.
    fn create_event(&mut self, aggregate: Option<usize>, reused_id: Option<usize>) -> usize {
        let destination = match aggregate {
            Some(aggregate) if !self.draw.chance(10) => aggregate / 2,
            _ => self.draw.index(2),
        };
        self.create_event_for(destination % self.setup.destinations, aggregate, reused_id)
    }

    pub fn create_event_for(
        &mut self,
        destination: usize,
        aggregate: Option<usize>,
        reused_id: Option<usize>,
    ) -> usize {
        let number = self.history.events.len();
        let sequence = match self.setup.table.sequence {
            Sequence::Absent => self.draw.number() / 2,
            Sequence::Serial => number as u64,
            // Each aggregate has a clock of its own, which runs behind or ahead of the others.
            Sequence::PerAggregate => (number + aggregate.unwrap_or(0) % 3 * 5) as u64,
        };
        let defect = if reused_id.is_some() { None } else { self.draw_defect() };

        let record = Record {
            id: reused_id.unwrap_or(number),
            aggregate,
            destination,
            sequence,
            payload_bytes: if self.draw.chance(10) { PAYLOAD_BYTES_MAX } else { self.draw.index(400) },
            defect,
            may_be_overtaken: defect.is_some() && !self.setup.is_ordered(),
            reuses_id: reused_id.is_some(),
            ..Record::default()
        };
        self.add_event(record);
        number
    }

    pub fn commit(&mut self, event: usize) {
        let now = self.log.now;
        let Record { id, sequence, .. } = self.history.events[event];
        self.log.note(Actor::Producer, "commits", Some(id), 0);
        self.log.met.meet_if(self.table.is_behind_cursor((sequence, id)), WorldMet::CommittedBehindTheCursor);
        let content = Content { event, version: 0 };
        self.table
            .put(id, Some(Row { content, sequence, marker: Marker::Pending, created_at: now, due: now }));
        self.history.events[event].changed_at = now;
        if self.setup.table.has_schedule && !self.is_healed && self.draw.chance(8) {
            self.change_row(id, Change::Postpone);
        }
    }

    fn withdraw(&mut self, event: usize) {
        let record = &mut self.history.events[event];
        record.is_withdrawn = true;
        record.may_be_overtaken = true;
    }

    /// Changes a row. It prefers the rows that a relay is working on.
    pub fn change_a_row(&mut self) {
        if self.setup.changes.is_empty() {
            return;
        }
        let change = self.draw.pick(&self.setup.changes);
        let ids: Vec<usize> = match self.draw.below(4) {
            0 | 1 if !self.retries.entries.is_empty() => self.retries.entries.keys().copied().collect(),
            0..3 => self.table.pending.iter().take(8).map(|(_, id)| *id).collect(),
            _ => self.history.events.iter().take(64).map(|record| record.id).collect(),
        };
        if !ids.is_empty() {
            let id = self.draw.pick(&ids);
            self.change_row(id, change);
        }
    }

    pub fn change_row(&mut self, id: usize, change: Change) {
        let now = self.log.now;
        let Some(mut row) = self.table.rows.get(&id).copied() else { return };
        let event = row.content.event;
        let is_pending = row.marker == Marker::Pending;
        let is_ordered = self.setup.is_ordered();
        let has_waiting_copy = self.retries.rows.get(&id).is_some_and(|retry| retry.status == Status::New);
        let delay = self.part_of(Duration::from_secs(3));
        let record = &mut self.history.events[event];

        let what = match change {
            Change::Edit
                if (is_pending || row.marker == Marker::Failed) && record.version + 1 < VERSIONS_MAX =>
            {
                record.version += 1;
                row.content.version = record.version;
                "edits"
            }
            Change::Postpone if is_pending => {
                record.may_be_overtaken |= !is_ordered;
                row.due = now.plus(delay);
                "postpones"
            }
            Change::Cancel if is_pending => {
                row.marker = Marker::Cancelled;
                "cancels"
            }
            Change::Reset if !is_pending => {
                record.is_withdrawn = false;
                row.marker = Marker::Pending;
                "resets"
            }
            Change::Delete | Change::Reuse => {
                record.has_vanished =
                    is_pending && has_waiting_copy && change == Change::Delete && record.arrived == 0;
                "deletes"
            }
            Change::Edit | Change::Postpone | Change::Cancel | Change::Reset => return,
        };

        record.changed_at = now;
        record.delivered_at = None;
        let Record { aggregate, was_resent, .. } = *record;
        self.log.note(Actor::Producer, what, Some(id), 0);

        let is_deleted = matches!(change, Change::Delete | Change::Reuse);
        self.table.put(id, Some(row).filter(|_| !is_deleted));
        if is_deleted || change == Change::Cancel {
            self.withdraw(event);
        }

        if change == Change::Reuse {
            let aggregate = if self.draw.chance(50) { aggregate } else { self.draw_aggregate() };
            let event = self.create_event(aggregate, Some(id));
            self.history.events[event].was_resent = was_resent;
            self.commit(event);
        }
    }

    /// Requeues or discards an event of the retry table, or replays a row that is marked as sent.
    pub fn operate(&mut self) {
        let now = self.log.now;
        let open =
            self.retries.rows.iter().filter(|(_, retry)| matches!(retry.status, Status::New | Status::Dead));
        let open: Vec<usize> = open.map(|(id, _)| *id).collect();
        if !open.is_empty() {
            let id = self.draw.pick(&open);
            if self.retries.rows[&id].status == Status::Dead && self.draw.chance(70) {
                let retry = self.change_retry(Actor::Operator, id, Status::New, "requeued");
                retry.attempts = 0;
                retry.due = now;
                self.record_resend(id);
            } else if self.draw.chance(30) {
                self.discard(id);
            }
            return;
        }

        let id = self.draw.index(self.history.events.len() + 1);
        let is_sent = self.table.rows.get(&id).is_some_and(|row| row.marker == Marker::Sent);
        if is_sent && !self.retries.rows.contains_key(&id) && !self.retries.entries.contains_key(&id) {
            self.log.note(Actor::Operator, "replays", Some(id), 0);
            let retry = self.insert_retry(id);
            retry.outcome = "replayed";
            retry.is_replay = true;
            retry.due = now;
            self.record_resend(id);
        }
    }

    pub fn discard(&mut self, id: usize) {
        self.change_retry(Actor::Operator, id, Status::Discarded, "discarded");
    }

    fn record_resend(&mut self, id: usize) {
        self.history
            .events
            .iter_mut()
            .filter(|record| record.id == id)
            .for_each(|record| record.was_resent = true);
    }
}
