//! Claims in ordered mode, with the same rules as the real stores. A claim reads only one page of due rows,
//! so blocked rows must be postponed or they would hide other rows.

use std::time::Duration;

use consign_core::lease::ClaimRequest;
use consign_core::relay::DeadHead;
use consign_core::time::Monotonic;

use crate::guard::StoreGuard;
use crate::log::RunLog;
use crate::world::situations::Met;

use super::claim::Plan;
use super::{DEAD_DELAY, SimStore, Status};

/// Delay for rows whose aggregate has a SENDING row.
const HELD_DELAY: Duration = Duration::from_millis(100);

/// The due rows of one aggregate within the page. A row without an aggregate forms its own group.
struct Group {
    aggregate: Option<usize>,
    due: Vec<usize>,
}

/// The rows of an aggregate that can be claimed now.
struct Chain {
    /// The earliest rows, without a gap.
    ready: Vec<usize>,
    /// The time that the remaining rows must wait.
    delay: Option<Duration>,
}

impl SimStore {
    /// Selects the earliest rows of each aggregate, round-robin, and skips aggregates that have a SENDING
    /// row. Postpones rows that cannot be claimed yet.
    pub(super) fn plan_in_order(
        &mut self,
        log: &mut RunLog,
        now: Monotonic,
        request: &ClaimRequest,
        dead: DeadHead,
    ) -> Plan {
        let limit = request.limit as usize;
        let page = limit + limit / 8 + 8;
        let due = self.rows.iter().filter(|row| self.is_due(row, now)).map(|row| row.number).collect();
        let due = self.page(due, request, page);
        let full = due.len() >= page;

        let mut chains = Vec::new();
        let mut held = Vec::new();
        let mut deferred = Vec::new();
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
                // This table marks no followers, so those of an HTTP call come back soon. `scripted/table.rs` has the marks.
                let delay = if request.quotas.is_some() { delay.min(DEAD_DELAY) } else { delay };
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
        let mut rows = interleave(&chains);
        let left = self.keep_within_quotas(&mut rows, request, true);
        // The followers of a row without a quota wait like those of a running one.
        let without_quota =
            chains.iter().filter(|chain| chain.first().is_some_and(|head| !rows.contains(head)));
        for head in without_quota.map(|chain| &self.rows[chain[0]]).filter(|head| head.aggregate.is_some()) {
            let follows =
                |number: &&usize| **number != head.number && self.rows[**number].aggregate == head.aggregate;
            held.extend(due.iter().filter(follows));
        }
        rows.truncate(limit);
        let fitting = self.fitting(&rows, request.bytes_max);
        let more = full || fitting < chains.iter().map(Vec::len).sum();
        rows.truncate(fitting);
        // Postpone rows that wait for an in-flight publish only if they crowd other rows out of the page.
        if full && fitting <= limit / 2 {
            deferred.extend(held.into_iter().map(|number| (number, HELD_DELAY)));
        }
        let deferred = self.defer(log, now, deferred);
        Plan { rows: self.unlocked(log, rows), more, deferred, left }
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

    /// Returns true if any row of the aggregate is SENDING.
    fn is_held(&self, aggregate: usize) -> bool {
        let sending = |row: &super::Row| row.aggregate == Some(aggregate) && row.status == Status::Sending;
        self.guards(StoreGuard::OrderHeld) && self.rows.iter().any(sending)
    }

    /// Returns the claimable rows among the aggregate's first `length` NEW rows.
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

    /// Cuts the chain so that a suspected poison message is either excluded or claimed alone.
    fn before_a_suspect(&self, mut chain: Vec<usize>) -> Vec<usize> {
        if let Some(place) = chain.iter().position(|number| self.goes_alone(*number)) {
            chain.truncate(place.max(1));
        }
        chain
    }

    /// Postpones the rows that are not locked and returns their number.
    fn defer(&mut self, log: &mut RunLog, now: Monotonic, deferred: Vec<(usize, Duration)>) -> usize {
        let mut moved = 0;
        for (number, delay) in deferred {
            let row = &mut self.rows[number];
            if !row.locked {
                row.available_at = row.available_at.max(now.plus(delay));
                log.met.meet(Met::DeferredBehindItsAggregate);
                moved += 1;
            }
        }
        moved
    }

    /// Removes rows that another session has locked, and all later rows of their aggregates.
    fn unlocked(&self, log: &mut RunLog, rows: Vec<usize>) -> Vec<usize> {
        let mut broken = Vec::new();
        let mut had = Vec::new();
        for number in rows {
            let row = &self.rows[number];
            log.met.meet_if(row.locked, Met::LockedRowSkipped);
            if row.locked {
                broken.extend(row.aggregate);
            } else if !row.aggregate.is_some_and(|aggregate| broken.contains(&aggregate)) {
                had.push(number);
            }
        }
        had
    }
}

/// Interleaves the chains: all first rows, then all second rows, and so on.
fn interleave(chains: &[Vec<usize>]) -> Vec<usize> {
    let longest = chains.iter().map(Vec::len).max().unwrap_or(0);
    (0..longest).flat_map(|place| chains.iter().filter_map(move |chain| chain.get(place).copied())).collect()
}
