//! The changes that producers and operators make to rows.

use crate::guard::StoreGuard;
use crate::log::RunLog;
use crate::trace::Actor;

use super::{Row, SimStore, Status};

impl SimStore {
    /// Inserts a row, which stays invisible until [`Self::commit`].
    pub fn insert(&mut self, row: Row) {
        self.rows.push(row);
    }

    /// Commits the producer's transaction, which makes the row due.
    pub fn commit(&mut self, log: &mut RunLog, number: usize) {
        let now = self.clock(log.now);
        let row = &mut self.rows[number];
        row.created_at = now;
        row.available_at = now;
        row.turn(log, Actor::Producer, "commit", Status::New);
    }

    /// Resets a DEAD event to NEW. Returns true if the row matched.
    pub fn requeue(&mut self, log: &mut RunLog, number: usize) -> bool {
        self.reset_to_new(log, number, Status::Dead, "requeue", StoreGuard::RequeueStatus)
    }

    /// Resets a SENT event to NEW, so that it is published again under the same id.
    pub fn replay(&mut self, log: &mut RunLog, number: usize) -> bool {
        self.reset_to_new(log, number, Status::Sent, "replay", StoreGuard::ReplayStatus)
    }

    fn reset_to_new(
        &mut self,
        log: &mut RunLog,
        number: usize,
        from: Status,
        what: &'static str,
        guard: StoreGuard,
    ) -> bool {
        let now = self.clock(log.now);
        let by_status = self.guards(guard);
        let row = &mut self.rows[number];
        let matched = row.status == from || !by_status;
        if matched {
            row.turn(log, Actor::Operator, what, Status::New);
            row.attempts = 0;
            row.outcome = what;
            row.available_at = now;
            row.token = None;
            row.settled = None;
            row.copies_since_reset = 0;
        }
        matched
    }

    /// Marks a NEW or DEAD event DISCARDED. Returns true if the row matched.
    pub fn discard(&mut self, log: &mut RunLog, number: usize) -> bool {
        let by_status = self.guards(StoreGuard::DiscardStatus);
        let row = &mut self.rows[number];
        let matched = matches!(row.status, Status::New | Status::Dead) || !by_status;
        if matched {
            row.turn(log, Actor::Operator, "discard", Status::Discarded);
            row.token = None;
            row.outcome = "discard";
        }
        matched
    }

    /// Deletes SENT events and returns their number.
    pub fn purge(&mut self, log: &mut RunLog) -> usize {
        let mut purged = 0;
        let by_status = self.guards(StoreGuard::PurgeStatus);
        for row in self.rows.iter_mut().filter(|row| row.status == Status::Sent || !by_status) {
            row.turn(log, Actor::Operator, "purge", Status::Purged);
            purged += 1;
        }
        purged
    }
}
