//! Settling: settlements wait a moment for company, go out one batch at a time, and are never forgotten.

use std::time::Duration;

use crate::event::EventId;
use crate::ports::StoreError;
use crate::safeguard::{Safeguard, stands};
use crate::settle::{SettleBatch, Settled, Settlement, Transition, Trial};
use crate::time::{Draw, Monotonic};

use super::{Command, Phase, Relay, Report};

/// A row that the store refuses to settle comes back after this long, or after the longest retry delay if that is shorter.
const UNSETTLEABLE_DELAY: Duration = Duration::from_mins(1);

/// A series of refusals to mark an event SENT, with no success in between.
#[derive(Debug)]
pub(super) struct Refusing {
    since: Monotonic,
    first: EventId,
    several: bool,
}

impl<D: Draw> Relay<D> {
    pub(super) fn push_settlement(&mut self, now: Monotonic, settlement: Settlement) {
        let behind = self.chains.ending(&settlement);
        self.settlements.push(settlement);
        self.settlements.extend(behind);
        self.settle_due.get_or_insert(now.plus(self.settings.settle_linger));
    }

    pub(super) fn settle(&mut self, now: Monotonic) {
        if self.settling > 0 && stands(Safeguard::OneSettle) {
            return;
        }
        let due = self.settle_due.is_some_and(|due| now >= due);
        let batch = if self.unsettled.is_empty() {
            self.fresh_batch(due)
        } else if due {
            self.unsettled.pop_front()
        } else {
            None
        };
        let Some(batch) = batch else { return };
        self.settling = batch.settlements.len();
        self.settle_due = self.something_to_settle().then_some(now);
        self.commands.push_back(Command::Settle(batch));
    }

    fn fresh_batch(&mut self, due: bool) -> Option<SettleBatch> {
        let full = self.settlements.len() >= self.settings.batch_rows as usize;
        // Followers in chains wait for a settle, not the other way round.
        let idle = self.publishing() == self.chains.rows();
        if self.settlements.is_empty() || !(full || idle || due) {
            return None;
        }
        let size = self.settlements.len().min(self.settings.batch_rows as usize);
        let settlements = self.settlements.drain(..size).collect();
        Some(SettleBatch { settlements, repeat: false })
    }

    fn something_to_settle(&self) -> bool {
        !self.settlements.is_empty() || !self.unsettled.is_empty()
    }

    pub(super) fn settled(&mut self, now: Monotonic, batch: &SettleBatch, answers: &[Settled]) {
        assert_eq!(batch.settlements.len(), answers.len(), "a store answers every settlement");
        self.settling = 0;
        self.settle_backoff.succeeded();
        for (settlement, answer) in batch.settlements.iter().zip(answers) {
            match answer {
                Settled::Applied | Settled::AlreadyApplied => match settlement.to() {
                    Transition::Sent(_) => {
                        self.totals.sent += 1;
                        (self.sent_at, self.refusing) = (Some(now), None);
                        self.follow(now, settlement);
                    }
                    Transition::Retry { .. } => self.totals.retried += 1,
                    Transition::Release { .. } => self.totals.released += 1,
                    Transition::Dead { reason } => {
                        self.totals.dead += 1;
                        self.report(Report::Dead(settlement.id().clone(), reason.clone()));
                        self.follow(now, settlement);
                    }
                },
                Settled::Fenced => {
                    self.totals.fenced += 1;
                    self.report(Report::Fenced(settlement.id().clone()));
                    if stands(Safeguard::ChainStopsAtLoss) {
                        self.cut_chain(now, settlement);
                    } else {
                        self.follow(now, settlement);
                    }
                }
            }
            if !stands(Safeguard::ChainGoesBack) {
                self.follow(now, settlement);
            }
        }
    }

    pub(super) fn settle_failed(&mut self, now: Monotonic, mut batch: SettleBatch, error: StoreError) {
        self.settling = 0;
        batch.repeat |= matches!(error, StoreError::CommitUnknown(_)) && stands(Safeguard::RepeatIsKnown);
        let next_try = now.plus(self.settle_backoff.failed(&error, &mut self.draw));
        if self.phase == Phase::Abandoning {
            // The leases end by themselves; any relay sweeps the rows. What has not been tried yet has its one try.
            self.unsettled.clear();
            self.chains.clear();
        } else if matches!(error, StoreError::Data(_) | StoreError::Mismatch(_)) {
            self.narrow(now, batch, &error);
            self.settle_due = self.something_to_settle().then_some(now);
            if self.settle_due.is_none() {
                // Claims would wait for a settle that never comes.
                self.settle_backoff.succeeded();
            }
            return;
        } else if stands(Safeguard::SettleAgain) {
            self.unsettled.push_front(batch);
        }
        self.settle_due = self.something_to_settle().then_some(next_try);
        self.report(Report::Store("settle", error));
    }

    /// The store works but refuses a row of the batch, and the others must not wait for it: each half is tried by itself, at
    /// last the row alone, and then without its reason.
    fn narrow(&mut self, now: Monotonic, batch: SettleBatch, error: &StoreError) {
        let SettleBatch { mut settlements, repeat } = batch;
        let back = settlements.split_off(settlements.len().div_ceil(2));
        if back.is_empty()
            && let Some(mut alone) = settlements.pop()
        {
            if alone.forget_reason() {
                settlements.push(alone);
            } else {
                self.put_back(now, alone, error);
            }
        }
        for settlements in [back, settlements] {
            if !settlements.is_empty() {
                self.unsettled.push_front(SettleBatch { settlements, repeat });
            }
        }
    }

    /// The store never gives this row its status, as when the column lacks the word. The row can go back to where its claim
    /// found it, and comes again after a while in which somebody may have mended the table. An event that was sent is sent
    /// again then, so its attempts count and have an end. A row that does not even go back is left to its lease.
    fn put_back(&mut self, now: Monotonic, refused: Settlement, error: &StoreError) {
        let (status, tries) = (refused.to().status(), refused.tries());
        if self.refusals.is_news(now, None, refused.id().as_str()) {
            self.report(Report::Unsettled(refused.id().clone(), status, error.clone()));
        }
        let (attempts_max, age_min) = self.routes.least_before_dead(&self.settings.retry);
        let exhausted = tries.attempt >= attempts_max && tries.age >= age_min;
        let round = UNSETTLEABLE_DELAY.min(self.settings.retry.cap);
        // A table that refuses every event is at fault itself, and no event is dead-lettered for that.
        let refuses_all =
            matches!(refused.to(), Transition::Sent(_)) && self.refuses_all(now, refused.id(), round);
        let takes_others = self.sent_at >= Some(now.minus(tries.age)) && !refuses_all;
        let why = format!("the status {status} was refused: {error}");
        let to = match refused.to() {
            Transition::Retry { .. } | Transition::Release { .. } => return self.cut_chain(now, &refused),
            Transition::Sent(_) if exhausted && takes_others => {
                Transition::Dead { reason: format!("given up after {} attempts: {why}", tries.attempt) }
            }
            Transition::Sent(_) | Transition::Dead { .. } => {
                let delay = self.unsettleable.next(now, round);
                match refused.trial() {
                    Trial::Tried => Transition::Retry { delay, why },
                    Trial::Untried => Transition::Release { delay, why },
                }
            }
        };
        self.push_settlement(now, refused.instead(to));
    }

    /// Notes a refusal. True once the store has refused several events and accepted none for a whole `round` of retries.
    fn refuses_all(&mut self, now: Monotonic, id: &EventId, round: Duration) -> bool {
        let series =
            self.refusing.get_or_insert_with(|| Refusing { since: now, first: id.clone(), several: false });
        series.several |= series.first != *id;
        series.several && now.since(series.since) >= round
    }
}
