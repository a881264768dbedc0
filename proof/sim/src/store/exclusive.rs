//! The store side of exclusive mode: the leader's lease, and rows that are read without a claim.

use std::time::Duration;

use consign_core::leader::{FetchMode, Held, Leader, Taken};
use consign_core::lease::ClaimRequest;
use consign_core::settle::{Settlement, Transition};
use consign_core::time::Monotonic;

use crate::guard::StoreGuard;
use crate::log::RunLog;
use crate::trace::Actor;
use crate::world::situations::Met;

use super::row::SWEPT;
use super::{Row, SimStore, Status, number};

/// The kind of relay that makes a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claimer {
    Competing,
    /// A relay of a release without exclusive mode, which ignores the leader's lease.
    Old,
    /// A leader, with the token of its lease on the outbox.
    Leader(u128),
}

impl Claimer {
    /// Returns true if this relay may take rows, given the current leader's token.
    pub(super) fn may_take(self, owner: Option<u128>) -> bool {
        owner.is_none_or(|token| [Self::Leader(token), Self::Old].contains(&self))
    }
}

fn checksum(row: &Row) -> i64 {
    let due = row.available_at.since(Monotonic::default()).as_micros();
    i64::try_from(due).expect("simulated time fits into an i64") * 1_000 + i64::from(row.attempts)
}

impl SimStore {
    /// Returns the leader's token if its lease is still valid.
    pub fn owner(&self, now: Monotonic) -> Option<u128> {
        self.ownership.filter(|(_, until)| self.clock(now) < *until).map(|(token, _)| token)
    }

    /// Returns true if the leader's lease does not prevent this relay from claiming.
    pub fn admits(&self, now: Monotonic, by: Claimer) -> bool {
        by.may_take(self.owner(now)) || !self.guards(StoreGuard::OwnerAdmits)
    }

    /// Acquires the lease if it is free. Returns `Some(true)` if the last leader did not resign cleanly.
    pub fn take_over(&mut self, now: Monotonic, token: u128, length: Duration) -> Option<bool> {
        let until = self.clock(now).plus(length);
        self.owner(now).is_none().then(|| self.ownership.replace((token, until)).is_some())
    }

    /// Sets a new end for the lease, or removes it if `named` is false. Returns false if it has expired.
    pub fn prolong(&mut self, now: Monotonic, token: u128, length: Duration, named: bool) -> bool {
        let lasts = self.owner(now) == Some(token);
        if lasts {
            self.ownership = named.then_some((token, self.clock(now).plus(length)));
        }
        lasts
    }

    /// Claims rows for the leader of a table without the order index. Returns `None` if another relay is now the leader.
    pub(crate) fn fetch(
        &mut self,
        log: &mut RunLog,
        request: &ClaimRequest,
        owner: &mut Leader,
        leader_token: u128,
    ) -> Option<Taken> {
        let now = self.clock(log.now);
        owner.sweep(log.now);
        let plan = self.plan_freely(log, now, request);
        let taking = owner.fetch_mode(log.now);
        let held = self.hold(log, request, &plan.rows, FetchMode::Claim, leader_token)?;
        Some((self.build_claims(log, request, plan, taking == FetchMode::Inherit), held))
    }

    /// Reads or claims these rows. Returns `None` if a row needs a claim and another relay is now the leader.
    pub(super) fn hold(
        &mut self,
        log: &mut RunLog,
        request: &ClaimRequest,
        rows: &[usize],
        mode: FetchMode,
        leader_token: u128,
    ) -> Option<Vec<(String, Held)>> {
        let token = request.token().bits();
        let by = Claimer::Leader(leader_token);
        let is_read =
            |row: &Row| mode == FetchMode::Read && row.outcome != SWEPT && row.outcome != super::row::SUSPECT;
        if !self.admits(log.now, by) && rows.iter().any(|&number| !is_read(&self.rows[number])) {
            return None;
        }

        let mut held = Vec::new();
        let until = log.now.plus(request.length);
        for &number in rows {
            let row = &mut self.rows[number];
            let checksum = is_read(row).then(|| checksum(row));
            if checksum.is_some() {
                row.read = Some(token);
                row.alone = false;
                log.note(Actor::Store, "read", Some(number), 0);
            } else {
                self.mark(log, number, (token, request.length), by);
            }
            held.push((number.to_string(), Held { token, until, checksum }));
        }
        Some(held)
    }

    /// Claims a row that the leader only read, within its settle, if the lease and the checksum still match.
    pub(crate) fn claim_in_settle(
        &mut self,
        log: &mut RunLog,
        settlement: &Settlement,
        (leader_token, read): (u128, i64),
    ) {
        let row = &self.rows[number(settlement.id())];
        let owns = self.owner(log.now) == Some(leader_token);
        let same = checksum(row) == read;
        let waits = row.status == Status::New;
        log.met.meet_if(!owns, Met::OwnerFenced);
        log.met.meet_if(owns && waits && !same, Met::ChangedWhileRead);
        let fenced = !owns && self.guards(StoreGuard::OwnerFence);
        if waits && !fenced && (same || !self.guards(StoreGuard::OwnerChecksum)) {
            log.met.meet_if(matches!(settlement.to(), Transition::Sent(_)), Met::SentWithOneWrite);
            self.mark(
                log,
                row.number,
                (settlement.token().bits(), Duration::ZERO),
                Claimer::Leader(leader_token),
            );
        }
    }

    /// Edits a row that a leader has read. Messages published earlier no longer match the event.
    pub fn edit(&mut self, log: &mut RunLog) {
        let read = self.rows.iter_mut().filter(|row| row.read.is_some());
        if let Some(row) = read.max_by_key(|row| row.copies_since_reset) {
            log.note(Actor::Producer, "edits", Some(row.number), 0);
            row.available_at = row.available_at.plus(Duration::from_millis(500));
            row.copies_since_reset = 0;
            row.was_edited = true;
        }
    }
}
