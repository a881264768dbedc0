//! Claims and sweeps.

use std::time::Duration;

use consign_core::event::REPEAT;
use consign_core::lease::ClaimRequest;
use consign_core::ports::Claimed;
use consign_core::relay::{DeadHead, Order};
use consign_core::settle::{SweepRequest, Swept};
use consign_core::time::Monotonic;

use crate::book::Book;
use crate::guard::StoreGuard;
use crate::require;
use crate::trace::Actor;
use crate::world::situations::Met;

use super::row::SWEPT;
use super::{Claimer, DEAD_DELAY, Nature, Row, SimStore, Status};

/// What one claim takes.
pub(super) struct Plan {
    /// Row numbers, in the order in which they are given out.
    pub rows: Vec<usize>,
    /// True when it is worth coming again at once.
    pub more: bool,
    /// Rows that were put off.
    pub deferred: usize,
}

impl SimStore {
    /// Claims due rows under the request's token.
    pub fn claim(&mut self, book: &mut Book, request: &ClaimRequest) -> Claimed {
        self.claim_as(book, request, Claimer::Competing)
    }

    /// The same for a relay of any kind.
    pub fn claim_as(&mut self, book: &mut Book, request: &ClaimRequest, by: Claimer) -> Claimed {
        let now = self.clock(book.now);
        let token = request.token().bits();
        require!(book, "I5", None, self.tokens.insert(token), "a token was used for a second claim");
        if !self.rows.iter().any(|row| self.is_due(row, now)) {
            return Claimed::default();
        }
        let plan = match self.order {
            Order::Competing => self.plan_freely(book, now, request, |_| true),
            Order::PerAggregate { dead } => self.plan_in_order(book, now, request, dead),
        };
        for &number in &plan.rows {
            self.mark(book, number, (token, request.length), by);
        }
        self.give_out(book, request, plan, false)
    }

    /// Makes the row this claim's. I28: the outbox is no other relay's.
    pub(super) fn mark(
        &mut self,
        book: &mut Book,
        number: usize,
        (token, length): (u128, Duration),
        by: Claimer,
    ) {
        let (now, owner) = (self.clock(book.now), self.owner(book.now));
        let row = &mut self.rows[number];
        require!(book, "I28", Some(number), by.may_take(owner), "taken while the outbox is another's");
        row.alone = row.suspect();
        row.turn(book, Actor::Store, "claim", Status::Sending);
        row.token = Some(token);
        row.settled = None;
        row.attempts += 1;
        row.locked_until = now.plus(length);
        row.leased_until = book.now.plus(length);
    }

    /// Makes claims of rows that are marked or read, all of them as `repeats` or each as it says.
    pub(super) fn give_out(
        &self,
        book: &mut Book,
        request: &ClaimRequest,
        plan: Plan,
        repeats: bool,
    ) -> Claimed {
        let now = self.clock(book.now);
        let mut claimed = Claimed { more: plan.more, deferred: plan.deferred, ..Claimed::default() };
        let mut halted = Vec::new();
        let flags = self.guards(StoreGuard::SweepFlags);
        for number in plan.rows {
            let row = &self.rows[number];
            let age = now.since(row.created_at);
            let mut event = row.event();
            if repeats || !row.outcome.is_empty() {
                event.headers.push((REPEAT.into(), "1".into()));
            }
            if row.aggregate.is_some_and(|aggregate| halted.contains(&aggregate)) {
                // Behind a row of the same claim that goes DEAD and blocks.
                let claim = request.claim(event, row.attempts_begun(), age);
                claimed.malformed.push(claim.release(DEAD_DELAY, "an earlier event of it is DEAD"));
            } else if row.nature == Nature::Malformed {
                book.met.meet(Met::Malformed);
                claimed.malformed.push(request.malformed(event.id, "payload is not JSON"));
                if self.order == (Order::PerAggregate { dead: DeadHead::Block }) {
                    halted.extend(row.aggregate);
                }
            } else {
                let claim = request.claim(event, row.attempts_begun(), age);
                claimed.claims.push(if row.alone && flags { claim.suspected() } else { claim });
            }
        }
        claimed
    }

    /// True when the row waits no longer.
    pub(super) fn is_due(&self, row: &Row, now: Monotonic) -> bool {
        let by_status = self.guards(StoreGuard::ClaimStatus);
        let waits = row.status == Status::New || (!by_status && row.status == Status::Sending);
        waits && row.available_at <= now
    }

    /// The rows that have been due the longest, whatever they belong to.
    pub(super) fn plan_freely(
        &self,
        book: &mut Book,
        now: Monotonic,
        request: &ClaimRequest,
        is_free: impl Fn(&Row) -> bool,
    ) -> Plan {
        let limit = request.limit as usize;
        let due = self.rows.iter().filter(|row| self.is_due(row, now) && is_free(row));
        let free = due.filter(|row| {
            book.met.meet_if(row.locked, Met::LockedRowSkipped);
            !row.locked
        });
        let mut rows: Vec<usize> = free.map(|row| row.number).collect();
        rows.sort_by_key(|number| (self.rows[*number].available_at, *number));
        rows.truncate(limit);
        let fitting = self.fitting(&rows, request.bytes_max);
        let more = fitting < rows.len() || (fitting > 0 && rows.len() >= limit);
        rows.truncate(fitting);
        Plan { rows, more, deferred: 0 }
    }

    /// How many of these rows fit into one claim. A suspect goes alone, and what is due after it waits until it has gone.
    pub(super) fn fitting(&self, rows: &[usize], bytes_max: usize) -> usize {
        if rows.first().is_some_and(|first| self.goes_alone(*first)) {
            return 1;
        }
        let mut bytes = 0;
        let fitting = rows.iter().take_while(|number| {
            bytes += self.rows[**number].event().weight();
            !self.goes_alone(**number) && bytes <= bytes_max
        });
        fitting.count().max(1).min(rows.len())
    }

    /// True when the row must be claimed with nothing beside it.
    pub(super) fn goes_alone(&self, number: usize) -> bool {
        self.rows[number].suspect() && self.guards(StoreGuard::SweepFlags)
    }

    /// Gives rows back whose leases have ended.
    pub fn sweep(&mut self, book: &mut Book, request: SweepRequest) -> Swept {
        let now = self.clock(book.now);
        let mut swept = Swept::default();
        let by_lease = self.guards(StoreGuard::SweepLease);
        let over = |row: &Row| row.locked_until <= now || !by_lease;
        let expired = |row: &&mut Row| row.status == Status::Sending && over(row) && !row.locked;
        for row in self.rows.iter_mut().filter(expired).take(request.limit as usize) {
            book.met.meet_if(row.leased_until > book.now, Met::LiveLeaseSwept);
            row.token = None;
            let swept_before = row.outcome == SWEPT;
            row.outcome = SWEPT;
            let age = now.since(row.created_at);
            if row.attempts >= request.attempts_max && age >= request.min_age_before_dead && swept_before {
                require!(
                    book,
                    "I10",
                    Some(row.number),
                    row.attempts >= self.attempts_max,
                    "swept to DEAD after {} attempts",
                    row.attempts
                );
                let old = age >= self.age_min || self.jumped;
                require!(book, "I10", Some(row.number), old, "swept to DEAD while it is young");
                row.turn(book, Actor::Store, "sweep", Status::Dead);
                swept.dead += 1;
                book.met.meet(Met::SweptToDead);
            } else {
                row.turn(book, Actor::Store, "sweep", Status::New);
                row.available_at = now.plus(request.delay);
                swept.returned += 1;
                book.met.meet(Met::Swept);
            }
        }
        swept
    }
}
