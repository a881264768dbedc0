//! Exclusive mode: the lease on the outbox, and rows that are read without a write. What the process knows is the shipped
//! [`Owner`].

use std::time::Duration;

use consign_core::lease::ClaimRequest;
use consign_core::owner::{Held, Owner, Taken, Taking};
use consign_core::settle::{Settlement, Transition};
use consign_core::time::Monotonic;

use crate::book::Book;
use crate::guard::StoreGuard;
use crate::trace::Actor;
use crate::world::situations::Met;

use super::row::SWEPT;
use super::{Row, SimStore, Status, number};

/// Who claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claimer {
    Competing,
    /// A release that knows no lease on an outbox.
    Old,
    /// Under this token of its lease on the outbox.
    Owner(u128),
}

impl Claimer {
    /// Whether it may take rows while the outbox is owned under this token.
    pub(super) fn may_take(self, owner: Option<u128>) -> bool {
        owner.is_none_or(|token| [Self::Owner(token), Self::Old].contains(&self))
    }
}

fn checksum(row: &Row) -> i64 {
    let due = row.available_at.since(Monotonic::default()).as_micros();
    i64::try_from(due).expect("the world is young") * 1_000 + i64::from(row.attempts)
}

impl SimStore {
    /// The token of the lease on the outbox, while that lasts.
    pub fn owner(&self, now: Monotonic) -> Option<u128> {
        self.ownership.filter(|(_, until)| self.clock(now) < *until).map(|(token, _)| token)
    }

    /// Whether the lease on the outbox lets this relay claim.
    pub fn admits(&self, now: Monotonic, by: Claimer) -> bool {
        by.may_take(self.owner(now)) || !self.guards(StoreGuard::OwnerAdmits)
    }

    /// Takes the lease when nobody has it; tells whether the last owner had not taken leave.
    pub fn take_over(&mut self, now: Monotonic, token: u128, length: Duration) -> Option<bool> {
        let until = self.clock(now).plus(length);
        self.owner(now).is_none().then(|| self.ownership.replace((token, until)).is_some())
    }

    /// Gives a lease that lasts another end, and unless it stays `named` takes its token away. False when it does not last.
    pub fn prolong(&mut self, now: Monotonic, token: u128, length: Duration, named: bool) -> bool {
        let lasts = self.owner(now) == Some(token);
        if lasts {
            self.ownership = named.then_some((token, self.clock(now).plus(length)));
        }
        lasts
    }

    /// Whether claims last that are not the owner's.
    pub fn has_rivals(&self, now: Monotonic, owner: &Owner) -> bool {
        let (now, own) = (self.clock(now), owner.claims());
        let lasting = self.rows.iter().filter(|row| row.status == Status::Sending && now < row.locked_until);
        lasting.filter_map(|row| row.token).any(|token| !own.contains(&token))
    }

    /// An owner's claim; `None` when it has to mark rows, and the outbox is another's.
    pub fn read(
        &mut self,
        book: &mut Book,
        request: &ClaimRequest,
        owner: &mut Owner,
        tenure: u128,
    ) -> Option<Taken> {
        let (now, token, by) = (self.clock(book.now), request.token().bits(), Claimer::Owner(tenure));
        owner.sweep(book.now);
        for row in self.rows.iter().filter(|row| row.locked && self.is_due(row, now)) {
            if owner.is_free(&row.number.to_string()) {
                owner.pass_by(row.number.to_string(), book.now);
            }
        }
        let plan = self.plan_freely(book, now, request, |row| owner.is_free(&row.number.to_string()));
        let taking = owner.taking(book.now);
        let is_read = |row: &Row| taking == Taking::Read && row.outcome != SWEPT;
        if !self.admits(book.now, by) && plan.rows.iter().any(|&number| !is_read(&self.rows[number])) {
            return None;
        }
        let (mut held, until) = (Vec::new(), book.now.plus(request.length));
        for &number in &plan.rows {
            let row = &mut self.rows[number];
            let checksum = is_read(row).then(|| checksum(row));
            if checksum.is_some() {
                (row.read, row.alone) = (Some(token), false);
                book.note(Actor::Store, "read", Some(number), 0);
            } else {
                self.mark(book, number, (token, request.length), by);
            }
            held.push((number.to_string(), Held { token, until, checksum }));
        }
        Some((self.give_out(book, request, plan, taking == Taking::Inherit), held))
    }

    /// Claims a row that was `read` under that lease and with that checksum, in the transaction that settles it.
    pub fn adopt(&mut self, book: &mut Book, settlement: &Settlement, (tenure, read): (u128, i64)) {
        let row = &self.rows[number(settlement.id())];
        let (owns, same) = (self.owner(book.now) == Some(tenure), checksum(row) == read);
        let waits = row.status == Status::New;
        book.met.meet_if(!owns, Met::OwnerFenced);
        book.met.meet_if(owns && waits && !same, Met::ChangedWhileRead);
        let fenced = !owns && self.guards(StoreGuard::OwnerFence);
        if waits && !fenced && (same || !self.guards(StoreGuard::OwnerChecksum)) {
            book.met.meet_if(matches!(settlement.to(), Transition::Sent(_)), Met::SentWithOneWrite);
            self.mark(book, row.number, (settlement.token().bits(), Duration::ZERO), Claimer::Owner(tenure));
        }
    }

    /// Its application changes a row that an owner has read: what was published of it so far is not the event any more.
    pub fn edit(&mut self, book: &mut Book) {
        if let Some(row) = self.rows.iter_mut().find(|row| row.read.is_some()) {
            book.note(Actor::Producer, "edits", Some(row.number), 0);
            row.available_at = row.available_at.plus(Duration::from_millis(500));
            (row.copies_of_this_life, row.was_edited) = (0, true);
        }
    }
}
