//! The end of a run. After the faults stop, all work must finish, at first without help and then with an operator.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::options::millis;
use crate::require;
use crate::store::Status;

use super::Scenario;
use super::application::Change;
use super::environment::Environment;
use super::history::{Content, Kind};
use super::retries::Retry;
use super::situations::Met;
use super::table::Marker;

/// The time within which the work must finish. A row may be skipped for four minutes.
const LIVENESS_BOUND: Duration = Duration::from_mins(15);
const CHECK_INTERVAL: Duration = millis(500);
/// The number of checks between two rounds of healthy events, without which no event counts as failing by itself.
const CHECKS_PER_HEARTBEAT: u32 = 16;

impl Scenario<'_> {
    pub fn finish(&mut self) {
        self.heal();
        self.run_until_finished(|_| {});
        self.environment.borrow_mut().check_nothing_is_lost();
        self.run_until_finished(Environment::remove_faulty_events);
        self.check_progress();
        self.environment.borrow_mut().check_nothing_is_lost();
        self.is_ending = true;
        (0..self.processes.len()).for_each(|relay| self.drain(relay));
        let bound = self.now().plus(Duration::from_mins(1));
        while self.is_passing() && self.processes.iter().any(Option::is_some) {
            let now = self.now();
            require!(
                self.environment.borrow_mut().log,
                "L6",
                None,
                now < bound,
                "a relay did not stop in time"
            );
            self.step(bound);
        }
    }

    /// Checks L13: every row is sent, dead or withdrawn, unless it is faulty or waits behind such an event.
    pub fn run_until_finished(&mut self, help: impl Fn(&mut Environment)) {
        let bound = self.now().plus(LIVENESS_BOUND);
        for check in 1_u32.. {
            let mut environment = self.environment.borrow_mut();
            if environment.log.violation.is_some() {
                return;
            }
            help(&mut environment);
            match environment.unfinished() {
                None if self.transactions == 0 => return,
                Some((id, what)) if environment.log.now >= bound => {
                    return environment.log.violate(
                        "L13",
                        Some(id),
                        format!("long after the faults stopped, {what}"),
                    );
                }
                None | Some(_) => {}
            }
            if check % CHECKS_PER_HEARTBEAT == 0 {
                environment.commit_healthy_events();
            }
            drop(environment);
            self.run_for(CHECK_INTERVAL);
        }
    }
}

impl Environment {
    pub fn unused_aggregate(&self) -> usize {
        self.setup.aggregates + self.history.events.len()
    }

    /// Commits an event of a new aggregate for each destination.
    pub fn commit_healthy_events(&mut self) {
        for destination in 0..self.setup.destinations {
            let aggregate = self.unused_aggregate();
            let event = self.create_event_for(destination, Some(aggregate), None);
            self.commit(event);
        }
    }

    /// Returns whether relays may fail on this content for ever. An event that crashes them must become a dead letter.
    fn is_faulty(&self, content: Content) -> bool {
        !matches!(self.history.kind(content), Kind::Healthy | Kind::Crashing)
    }

    /// Returns whether an unsent event of the retry table may stay there.
    fn is_stuck(&self, id: usize, retry: &Retry) -> bool {
        let row =
            self.table.rows.get(&id).filter(|row| matches!(row.marker, Marker::Pending | Marker::Failed));
        match row.filter(|_| self.retries.entries.contains_key(&id)) {
            Some(row) => self.is_faulty(row.content),
            None => self.is_faulty(retry.content) && !self.retries.entries.contains_key(&id),
        }
    }

    /// Returns whether a pending row may stay in the table, because it is skipped again and again.
    fn is_skipped_for_good(&self, id: usize, content: Content) -> bool {
        self.is_faulty(content) && self.table.skipped.contains_key(&id) && !self.is_hidden(id)
    }

    /// Returns the aggregates whose later events have to wait for an operator, in ordered mode.
    fn blocked_aggregates(&self) -> BTreeSet<usize> {
        let blocks = |(id, retry): &(&usize, &Retry)| {
            retry.is_unsent() && self.is_stuck(**id, retry)
                || retry.status == Status::Dead && self.setup.blocks_behind_dead()
        };
        let retries = self.retries.rows.iter().filter(blocks).map(|(_, retry)| retry.content);
        let skipped = self.table.skipped.keys().filter_map(|id| Some((*id, self.table.rows.get(id)?)));
        let skipped = skipped
            .filter(|(id, row)| row.marker == Marker::Pending && self.is_skipped_for_good(*id, row.content));
        let contents = retries.chain(skipped.map(|(_, row)| row.content));
        contents
            .filter(|_| self.setup.is_ordered())
            .filter_map(|content| self.aggregate_of(content))
            .collect()
    }

    /// Returns the id of an event that the relays have yet to finish, and what is left to do.
    fn unfinished(&self) -> Option<(usize, &'static str)> {
        let blocked = self.blocked_aggregates();
        let is_blocked =
            |content| self.aggregate_of(content).is_some_and(|aggregate| blocked.contains(&aggregate));
        for (id, retry) in &self.retries.rows {
            if retry.is_unsent() && !self.is_stuck(*id, retry) && !is_blocked(retry.content) {
                return Some((*id, "the event is still in the retry table"));
            }
        }
        if let Some(change) = self.changed_copies(None).first() {
            let id = super::table::parse_id(&change.key.id);
            if self.retries.rows.get(&id).is_none_or(|retry| !retry.is_unsent()) {
                return Some((id, "the row does not show the state of its copy"));
            }
        }
        let is_open = |id: &usize| {
            let content = self.table.rows[id].content;
            let copy = self.retries.entries.get(id).zip(self.retries.rows.get(id));
            // Without a marker for failed rows, the row of a dead letter stays pending.
            let is_covered = copy.is_some_and(|(entry, retry)| {
                let is_dead_letter = retry.has_failed() && entry.checksum == Some(content.checksum());
                retry.is_unsent() || is_dead_letter && !self.setup.table.has_failed_marker
            });
            !is_covered && !self.is_skipped_for_good(*id, content) && !is_blocked(content)
        };
        self.table.pending.iter().map(|(_, id)| *id).find(is_open).map(|id| (id, "the row is still pending"))
    }

    /// Discards the dead letters and the faulty events of the retry table, and deletes the rows that are skipped for good.
    fn remove_faulty_events(&mut self) {
        let is_faulty = |(id, retry): &(&usize, &Retry)| {
            retry.status == Status::Dead || retry.status == Status::New && self.is_stuck(**id, retry)
        };
        let faulty: Vec<usize> = self.retries.rows.iter().filter(is_faulty).map(|(id, _)| *id).collect();
        for id in faulty {
            self.discard(id);
        }
        for id in self.table.skipped.keys().copied().collect::<Vec<_>>() {
            if self.table.rows.get(&id).is_some_and(|row| self.is_skipped_for_good(id, row.content)) {
                self.change_row(id, Change::Delete);
            }
        }
    }

    /// Checks I37: every event has arrived or is still stored. Checks I43: a vanished row has left a dead letter.
    fn check_nothing_is_lost(&mut self) {
        if self.log.violation.is_some() {
            return;
        }

        for (event, record) in self.history.events.iter().enumerate() {
            let retry = self.retries.rows.get(&record.id);
            let is_stored = retry.is_some_and(|retry| retry.is_unsent() || retry.has_failed());
            if record.has_vanished && record.arrived == 0 && !record.was_resent {
                require!(
                    self.log,
                    "I43",
                    Some(record.id),
                    is_stored,
                    "a failed row vanished without a dead letter"
                );
                self.log.met.meet(Met::Vanished);
            }

            let content = Content { event, version: record.version };
            let row = self.table.rows.get(&record.id).filter(|row| row.content == content);
            // The application has edited a failed row after an earlier content was sent.
            let is_failed = row.is_some_and(|row| row.marker == Marker::Failed) && record.arrived != 0;
            let is_pending = row.is_some_and(|row| row.marker == Marker::Pending);
            let is_safe = self.history.has_arrived(content)
                || record.is_withdrawn
                || is_stored
                || is_pending
                || is_failed;
            require!(self.log, "I37", Some(record.id), is_safe, "the event is lost");
        }
    }
}
