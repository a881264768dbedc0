//! Records publish results in the simulated outbox.

use std::time::Duration;

use consign_core::settle::{SettleBatch, Settled, Settlement, Transition};

use crate::guard::StoreGuard;
use crate::log::RunLog;
use crate::require;
use crate::trace::Actor;
use crate::world::situations::Met;

use super::{Row, RowKind, SimStore, Status};

impl SimStore {
    /// Applies a batch of settlements in one transaction.
    pub fn settle(&mut self, log: &mut RunLog, batch: &SettleBatch) -> Vec<Settled> {
        let answers: Vec<Settled> =
            batch.settlements.iter().map(|one| self.settle_one(log, one, batch.repeat)).collect();
        let fenced = answers.iter().filter(|answer| **answer == Settled::Fenced).count();
        log.met.meet_if(fenced > 0 && fenced < answers.len(), Met::SettlePartlyFenced);
        answers
    }

    pub(crate) fn settle_one(&mut self, log: &mut RunLog, settlement: &Settlement, repeat: bool) -> Settled {
        let now = self.clock(log.now);
        let by_token = self.guards(StoreGuard::SettleToken);
        let Some(number) = self.find(settlement.id()) else { return Settled::Fenced };
        let row = &mut self.rows[number];
        let token = settlement.token().bits();
        let word = settlement.to().word();

        // I4: a settle needs the row's current lease token.
        if row.status != Status::Sending || (row.token != Some(token) && by_token) {
            // A settled row has no token, so a retry matches regardless of which relay settled the row.
            let there = (row.status, row.outcome) == (target_status(settlement.to()), word);
            if repeat && there && row.token.is_none() {
                log.met.meet(Met::SettleRepeatedAndFoundApplied);
                return Settled::AlreadyApplied;
            }

            let own = row.settled == Some((token, word)) && !repeat;
            require!(
                log,
                "I4",
                Some(row.number),
                !own,
                "the relay retried a settle without flagging the retry, and was fenced by its own write"
            );
            log.met.meet(Met::SettleFenced);
            log.met.meet_if(repeat, Met::SettleRepeatedAndFenced);
            log.met.meet_if(row.status == Status::Purged, Met::SettledAfterPurge);
            log.note(Actor::Store, "settle fenced", Some(row.number), 0);
            return Settled::Fenced;
        }

        let back = |row: &mut Row, log: &mut RunLog, what, delay: Duration| {
            row.turn(log, Actor::Store, what, Status::New);
            row.available_at = now.plus(delay);
        };
        match settlement.to() {
            Transition::Sent(_) => {
                let copies = row.copies_since_reset;
                require!(
                    log,
                    "I2",
                    Some(row.number),
                    copies > 0,
                    "marked SENT although the broker has no copy"
                );
                row.turn(log, Actor::Store, "settle sent", Status::Sent);
                log.met.meet_if(row.was_returned, Met::SentAfterReturn);
                log.met.meet_if(row.was_requeued, Met::Requeued);
                log.met.meet_if(row.was_replayed, Met::Replayed);
            }
            Transition::Retry { delay, .. } => {
                back(row, log, "settle retry", *delay);
            }
            Transition::Release { delay, .. } => {
                back(row, log, "settle release", *delay);
                row.attempts = row.attempts.saturating_sub(1);
            }
            Transition::Dead { reason } => {
                if reason.starts_with("given up") {
                    let attempts = row.attempts;
                    let least = self.attempts_max;
                    let what = attempts >= least;
                    require!(
                        log,
                        "I10",
                        Some(row.number),
                        what,
                        "marked DEAD after only {attempts} of {least} attempts"
                    );
                    let old = now.since(row.created_at) >= self.age_min || self.jumped;
                    require!(log, "I10", Some(row.number), old, "marked DEAD before the minimum age");
                    log.met.meet(Met::DeadAfterLastAttempt);
                } else {
                    // I15: an event is marked DEAD early only if it is faulty or the policy covers its
                    // return. If the store rejected the reason text, the cause is unknown and is not checked.
                    let reason_lost = reason.starts_with("the database rejected the original error text");
                    let justified = row.kind != RowKind::Plain || row.was_returned || reason_lost;
                    require!(
                        log,
                        "I15",
                        Some(row.number),
                        justified,
                        "a healthy event was marked DEAD: {reason}"
                    );
                }
                row.turn(log, Actor::Store, "settle dead", Status::Dead);
            }
        }

        row.token = None;
        row.outcome = word;
        row.settled = Some((token, word));
        Settled::Applied
    }
}

/// Returns the status that a transition leads to.
fn target_status(to: &Transition) -> Status {
    match to {
        Transition::Sent(_) => Status::Sent,
        Transition::Retry { .. } | Transition::Release { .. } => Status::New,
        Transition::Dead { .. } => Status::Dead,
    }
}
