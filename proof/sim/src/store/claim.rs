//! Claims due rows and sweeps expired leases.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::event::REPEAT;
use consign_core::lanes::Lane;
use consign_core::lease::{ClaimRequest, Renewal};
use consign_core::ports::{Claimed, Followers};
use consign_core::relay::{DeadHead, Order};
use consign_core::settle::{SweepRequest, Swept};
use consign_core::time::Monotonic;

use crate::guard::StoreGuard;
use crate::log::RunLog;
use crate::require;
use crate::trace::Actor;
use crate::world::situations::Met;

use super::row::{SUSPECT, SWEPT};
use super::{Claimer, DEAD_DELAY, Row, RowKind, SimStore, Status};

/// The rows selected for one claim.
pub(super) struct Plan {
    /// Row numbers, in the order in which the claim returns them.
    pub rows: Vec<usize>,
    /// Whether more rows may be due, so that the relay should claim again immediately.
    pub more: bool,
    /// Number of rows that were postponed.
    pub deferred: usize,
    /// The lanes of the rows that exceed their quotas.
    pub left: BTreeSet<Lane>,
}

impl SimStore {
    /// Claims due rows under the request's token.
    pub fn claim(&mut self, log: &mut RunLog, request: &ClaimRequest) -> Claimed {
        self.claim_as(log, request, Claimer::Competing)
    }

    /// Claims due rows on behalf of the given kind of relay.
    pub fn claim_as(&mut self, log: &mut RunLog, request: &ClaimRequest, by: Claimer) -> Claimed {
        let now = self.clock(log.now);
        let token = request.token().bits();
        require!(log, "I5", None, self.tokens.insert(token), "a lease token was used for two claims");
        let due_rows = self.rows.iter().filter(|row| self.is_due(row, now)).count();
        let reports_followers = self.order != Order::Pipelined && matches!(by, Claimer::Competing);
        if due_rows == 0 {
            let followers = if reports_followers { Followers::Absent } else { Followers::Unknown };
            return Claimed { followers, ..Claimed::default() };
        }
        let plan = match self.order {
            Order::Pipelined => self.plan_freely(log, now, request),
            Order::PerAggregate { dead } => self.plan_in_order(log, now, request, dead),
        };
        for &number in &plan.rows {
            self.mark(log, number, (token, request.length), by);
        }

        let is_filtered = request.quotas.as_ref().is_some_and(|quotas| quotas.is_filtered());
        let has_seen_all = !(plan.more || is_filtered) && plan.deferred == 0 && plan.left.is_empty();
        let followers = if reports_followers && has_seen_all {
            Followers::of_rows_left(due_rows.saturating_sub(plan.rows.len()))
        } else {
            Followers::Unknown
        };
        Claimed { followers, ..self.build_claims(log, request, plan, false) }
    }

    /// Leases the row to a claim, and checks I28: no other relay is the leader.
    pub(super) fn mark(
        &mut self,
        log: &mut RunLog,
        number: usize,
        (token, length): (u128, Duration),
        by: Claimer,
    ) {
        let now = self.clock(log.now);
        let owner = self.owner(log.now);
        let row = &mut self.rows[number];
        require!(log, "I28", Some(number), by.may_take(owner), "claimed while another relay is the leader");
        row.alone = row.suspect();
        row.turn(log, Actor::Store, "claim", Status::Sending);
        row.token = Some(token);
        row.settled = None;
        row.attempts += 1;
        row.locked_until = now.plus(length);
        row.leased_until = log.now.plus(length);
    }

    /// Builds the claims for the planned rows. With `repeats`, flags every event as a possible duplicate.
    pub(super) fn build_claims(
        &self,
        log: &mut RunLog,
        request: &ClaimRequest,
        plan: Plan,
        repeats: bool,
    ) -> Claimed {
        let now = self.clock(log.now);
        let mut claimed =
            Claimed { more: plan.more, deferred: plan.deferred, left: plan.left, ..Claimed::default() };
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
                // An earlier row in this claim will be marked DEAD and blocks the aggregate.
                let claim = request.claim(event, row.attempts_begun(), age);
                claimed
                    .to_settle
                    .push(claim.release(DEAD_DELAY, "an earlier event of its aggregate is DEAD"));
            } else if row.kind == RowKind::Malformed {
                log.met.meet(Met::Malformed);
                claimed.to_settle.push(request.malformed(event.id, "payload is not JSON"));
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

    pub(super) fn is_due(&self, row: &Row, now: Monotonic) -> bool {
        let by_status = self.guards(StoreGuard::ClaimStatus);
        let waits = row.status == Status::New || (!by_status && row.status == Status::Sending);
        waits && row.available_at <= now
    }

    /// Selects the rows that have been due the longest, ignoring aggregates.
    pub(super) fn plan_freely(&self, log: &mut RunLog, now: Monotonic, request: &ClaimRequest) -> Plan {
        let due = self.rows.iter().filter(|row| self.is_due(row, now));
        let free = due.filter(|row| {
            log.met.meet_if(row.locked, Met::LockedRowSkipped);
            !row.locked
        });
        let mut rows = self.page(free.map(|row| row.number).collect(), request, request.limit as usize);
        let is_full = !rows.is_empty() && rows.len() == request.limit as usize;
        let left = self.keep_within_quotas(&mut rows, request, false);
        let plan = self.cut(rows, request);
        Plan { more: plan.more || is_full, left, ..plan }
    }

    /// Returns those of the `due` rows that the request's query reads.
    pub(super) fn page(&self, mut due: Vec<usize>, request: &ClaimRequest, limit: usize) -> Vec<usize> {
        due.sort_by_key(|number| (self.rows[*number].available_at, *number));
        if let Some(quotas) = request.quotas.as_deref().filter(|quotas| quotas.is_filtered()) {
            due.retain(|number| quotas.reads(&self.rows[*number].lane()));
            if !quotas.newest.is_empty() {
                due.reverse();
            }
        }
        due.truncate(limit);
        due
    }

    /// Drops the rows that exceed their quotas, and returns their lanes. `in_order`, the later rows of their aggregates go too.
    pub(super) fn keep_within_quotas(
        &self,
        rows: &mut Vec<usize>,
        request: &ClaimRequest,
        in_order: bool,
    ) -> BTreeSet<Lane> {
        let mut check = request.quota_check();
        let mut cut = Vec::new();
        rows.retain(|number| {
            let row = &self.rows[*number];
            let aggregate = row.aggregate.filter(|_| in_order);
            let is_kept = request.quotas.is_none()
                || aggregate.is_none_or(|it| !cut.contains(&it)) && check.admits(Some(&row.lane()));
            cut.extend(aggregate.filter(|_| !is_kept));
            is_kept
        });
        check.into_left()
    }

    /// Extends the leases of the rows that still have their tokens.
    pub fn renew(&mut self, log: &mut RunLog, renewal: &Renewal) -> Vec<bool> {
        let now = self.clock(log.now);
        let mut answers = Vec::new();
        for (id, token) in renewal.rows() {
            let row = self
                .find(id)
                .map(|number| &mut self.rows[number])
                .filter(|row| row.token == Some(token.bits()));
            answers.push(row.is_some());
            if let Some(row) = row {
                row.locked_until = now.plus(renewal.length);
                row.leased_until = log.now.plus(renewal.length);
            }
        }
        answers
    }

    /// Keeps the leading rows that fit into one claim.
    pub(super) fn cut(&self, mut rows: Vec<usize>, request: &ClaimRequest) -> Plan {
        let limit = request.limit as usize;
        rows.truncate(limit);
        let fitting = self.fitting(&rows, request.bytes_max);
        let more = fitting < rows.len() || (fitting > 0 && rows.len() >= limit);
        rows.truncate(fitting);
        Plan { rows, more, deferred: 0, left: BTreeSet::new() }
    }

    /// Returns how many leading rows fit into one claim. A suspected poison message is claimed alone.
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

    /// Returns true if the row is a suspected poison message that must be claimed alone.
    pub(super) fn goes_alone(&self, number: usize) -> bool {
        self.rows[number].suspect() && self.guards(StoreGuard::SweepFlags)
    }

    /// Recovers rows whose lease has expired.
    pub fn sweep(&mut self, log: &mut RunLog, request: SweepRequest) -> Swept {
        let now = self.clock(log.now);
        let mut swept = Swept::default();
        let by_lease = self.guards(StoreGuard::SweepLease);
        let over = |row: &Row| row.locked_until <= now || !by_lease;
        let expired = |row: &&mut Row| row.status == Status::Sending && over(row) && !row.locked;

        for row in self.rows.iter_mut().filter(expired).take(request.limit as usize) {
            log.met.meet_if(row.leased_until > log.now, Met::LiveLeaseSwept);
            row.token = None;
            let was_suspect = row.outcome == SUSPECT;
            row.outcome = if was_suspect || row.outcome == SWEPT { SUSPECT } else { SWEPT };
            let age = now.since(row.created_at);

            if row.attempts >= request.attempts_max && age >= request.min_age_before_dead && was_suspect {
                require!(
                    log,
                    "I10",
                    Some(row.number),
                    row.attempts >= self.attempts_max,
                    "a sweep marked the event DEAD at attempt {}, before the limit",
                    row.attempts
                );
                let old = age >= self.age_min || self.jumped;
                require!(
                    log,
                    "I10",
                    Some(row.number),
                    old,
                    "a sweep marked the event DEAD before the minimum age"
                );
                row.turn(log, Actor::Store, "sweep", Status::Dead);
                swept.dead += 1;
                log.met.meet(Met::SweptToDead);
            } else {
                row.turn(log, Actor::Store, "sweep", Status::New);
                row.available_at = now.plus(request.delay);
                swept.returned += 1;
                log.met.meet(Met::Swept);
            }
        }
        swept
    }
}
