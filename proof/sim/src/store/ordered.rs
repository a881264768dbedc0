//! Ordered claims: which of the due rows one claim takes, and which stand in the way. The rules are those of the real
//! stores, and so is what follows from them: a claim sees only a page of the due rows, so that rows which have to wait
//! must be moved, or they would hide others.

use std::time::Duration;

use consign_core::lease::ClaimRequest;
use consign_core::relay::DeadHead;
use consign_core::time::Monotonic;

use crate::book::Book;
use crate::guard::StoreGuard;
use crate::world::situations::Met;

use super::claim::Plan;
use super::{DEAD_DELAY, SimStore, Status};

/// Rows behind one that is SENDING come back soon.
const HELD_DELAY: Duration = Duration::from_millis(100);

/// The due rows of one aggregate that a claim saw; a row without an aggregate is by itself.
struct Group {
    aggregate: Option<usize>,
    due: Vec<usize>,
}

/// How far an aggregate may go on.
struct Chain {
    /// Its earliest rows, without a gap.
    ready: Vec<usize>,
    /// How long those behind them have to wait.
    delay: Option<Duration>,
}

impl SimStore {
    /// Of each aggregate the earliest rows without a gap, all first ones before all second ones; nothing of one that has a
    /// row SENDING. Moves rows that cannot go yet.
    pub(super) fn plan_in_order(
        &mut self,
        book: &mut Book,
        now: Monotonic,
        request: &ClaimRequest,
        dead: DeadHead,
    ) -> Plan {
        let limit = request.limit as usize;
        let page = limit + limit / 8 + 8;
        let mut due: Vec<usize> =
            self.rows.iter().filter(|row| self.is_due(row, now)).map(|row| row.number).collect();
        due.sort_by_key(|number| (self.rows[*number].available_at, *number));
        due.truncate(page);
        let full = due.len() >= page;

        let (mut chains, mut held, mut deferred) = (Vec::new(), Vec::new(), Vec::new());
        for group in self.groups(&due) {
            let Some(aggregate) = group.aggregate else {
                chains.push(group.due);
                continue;
            };
            if self.is_held(aggregate) {
                held.extend(group.due);
                continue;
            }
            let chain = self.chain(aggregate, (group.due.len() + 1).min(limit), now, dead);
            if let Some(delay) = chain.delay {
                let behind = group.due.into_iter().filter(|number| !chain.ready.contains(number));
                deferred.extend(behind.map(|number| (number, delay)));
            }
            chains.push(self.before_a_suspect(chain.ready));
        }
        if !self.guards(StoreGuard::ClaimOrder) {
            for chain in &mut chains {
                chain.reverse();
            }
        }
        let mut rows = side_by_side(&chains);
        rows.truncate(limit);
        let fitting = self.fitting(&rows, request.bytes_max);
        let more = full || fitting < chains.iter().map(Vec::len).sum();
        rows.truncate(fitting);
        // Rows that wait for a broker's answer are moved only when they keep others from being seen.
        if full && fitting <= limit / 2 {
            deferred.extend(held.into_iter().map(|number| (number, HELD_DELAY)));
        }
        let deferred = self.defer(book, now, deferred);
        Plan { rows: self.unlocked(book, rows), more, deferred }
    }

    fn groups(&self, due: &[usize]) -> Vec<Group> {
        let mut groups: Vec<Group> = Vec::new();
        for number in due {
            let aggregate = self.rows[*number].aggregate;
            let known = groups.iter_mut().find(|group| aggregate.is_some() && group.aggregate == aggregate);
            match known {
                Some(group) => group.due.push(*number),
                None => groups.push(Group { aggregate, due: vec![*number] }),
            }
        }
        groups
    }

    /// True when a row of the aggregate is SENDING, wherever in it.
    fn is_held(&self, aggregate: usize) -> bool {
        let sending = |row: &super::Row| row.aggregate == Some(aggregate) && row.status == Status::Sending;
        self.guards(StoreGuard::OrderHeld) && self.rows.iter().any(sending)
    }

    /// Of the aggregate's `length` earliest NEW rows those that may go.
    fn chain(&self, aggregate: usize, length: usize, now: Monotonic, dead: DeadHead) -> Chain {
        let blocks = dead == DeadHead::Block && self.guards(StoreGuard::OrderDead);
        let mut ready = Vec::new();
        for row in self.rows.iter().filter(|row| row.aggregate == Some(aggregate)) {
            if ready.len() == length {
                break;
            }
            match row.status {
                Status::Dead if blocks => return Chain { ready, delay: Some(DEAD_DELAY) },
                Status::New if row.available_at > now => {
                    return Chain { ready, delay: Some(row.available_at.since(now)) };
                }
                Status::New => ready.push(row.number),
                _ => {}
            }
        }
        Chain { ready, delay: None }
    }

    /// A suspect goes alone, so a chain ends before it, or with it when it is the first.
    fn before_a_suspect(&self, mut chain: Vec<usize>) -> Vec<usize> {
        if let Some(place) = chain.iter().position(|number| self.goes_alone(*number)) {
            chain.truncate(place.max(1));
        }
        chain
    }

    /// Puts rows off, and counts them.
    fn defer(&mut self, book: &mut Book, now: Monotonic, deferred: Vec<(usize, Duration)>) -> usize {
        let mut moved = 0;
        for (number, delay) in deferred {
            let row = &mut self.rows[number];
            if !row.locked {
                row.available_at = row.available_at.max(now.plus(delay));
                book.met.meet(Met::DeferredBehindItsAggregate);
                moved += 1;
            }
        }
        moved
    }

    /// The rows that nobody else has locked: a chain ends before its first row that somebody has.
    fn unlocked(&self, book: &mut Book, rows: Vec<usize>) -> Vec<usize> {
        let mut broken = Vec::new();
        let mut had = Vec::new();
        for number in rows {
            let row = &self.rows[number];
            book.met.meet_if(row.locked, Met::LockedRowSkipped);
            if row.locked {
                broken.extend(row.aggregate);
            } else if !row.aggregate.is_some_and(|aggregate| broken.contains(&aggregate)) {
                had.push(number);
            }
        }
        had
    }
}

/// All first rows, then all second ones, and so on.
fn side_by_side(chains: &[Vec<usize>]) -> Vec<usize> {
    let longest = chains.iter().map(Vec::len).max().unwrap_or(0);
    (0..longest).flat_map(|place| chains.iter().filter_map(move |chain| chain.get(place).copied())).collect()
}
