//! The relays' transactions, which can fail, and their replies, which can be lost even after a commit.

use std::time::Duration;

use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, StoreError};
use consign_core::relay::{Command, Input};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept, Transition};

use crate::options::Fault;
use crate::store::{Status, number};

use super::response::Response;
use super::run::{ProcessId, Run, Step};
use super::situations::Met;

impl Run<'_> {
    pub(super) fn store_delay(&mut self) -> Duration {
        let longest = if self.inject(Fault::SlowStore, 10) { 8_000 } else { 20 };
        self.span(longest)
    }

    pub(super) fn transact(&mut self, sender: ProcessId, command: Command) {
        let error = self.draw_error();
        let is_applied = match error {
            None => true,
            Some(StoreError::CommitUnknown(_)) => self.draw.chance(60),
            Some(_) => false,
        };

        let now = self.log.now;
        let reply = match command {
            Command::Claim(request) => {
                let claimed = if is_applied { self.claim(sender, &request) } else { Claimed::default() };
                error.map_or(Input::Claimed(claimed), Input::ClaimFailed)
            }
            Command::Settle(batch) => {
                let answers = if is_applied { self.settle(sender, &batch) } else { Vec::new() };
                match error {
                    None => Input::Settled(batch, answers),
                    Some(error) => Input::SettleFailed(batch, error),
                }
            }
            Command::Renew(renewal) => {
                let answers = if is_applied { self.store.renew(self.log, &renewal) } else { Vec::new() };
                error.map_or(Input::Renewed(renewal, answers), Input::RenewalFailed)
            }
            Command::Sweep(request) => {
                let swept = if is_applied { self.sweep(request) } else { Swept::default() };
                error.map_or(Input::Swept(swept), Input::SweepFailed)
            }
            Command::ShareTrouble(notes) => {
                let known = if is_applied { self.store.share_trouble(now, now, &notes) } else { Vec::new() };
                error.map_or(Input::Trouble(known), Input::TroubleUnshared)
            }
            Command::Publish(..) | Command::Report(_) | Command::Stopped => {
                unreachable!("only database commands are passed here")
            }
        };
        let delay = self.store_delay();
        self.schedule(delay, Step::Input(sender, reply));
    }

    fn draw_error(&mut self) -> Option<StoreError> {
        if self.inject(Fault::Deadlocks, 15) {
            Some(StoreError::Contended("deadlock".into()))
        } else if self.inject(Fault::LockWaits, 10) {
            Some(StoreError::Contended("lock wait timeout".into()))
        } else if self.inject(Fault::StoreFailures, 15) {
            Some(StoreError::Unavailable("read-only".into()))
        } else if self.inject(Fault::LostCommits, 15) {
            Some(StoreError::CommitUnknown("connection lost".into()))
        } else {
            None
        }
    }

    fn claim(&mut self, sender: ProcessId, request: &ClaimRequest) -> Claimed {
        let claimed = self.store.claim(self.log, request);
        let rows: Vec<usize> = claimed.claims.iter().map(|claim| number(&claim.event().id)).collect();
        for row in &rows {
            self.check_retry_is_due(*row);
        }

        let attempts = rows.iter().map(|row| self.store.row(*row).attempts).collect();
        if let Some(process) = self.process_of(sender) {
            process.observer.claimed_attempts = attempts;
        }
        claimed
    }

    fn settle(&mut self, sender: ProcessId, batch: &SettleBatch) -> Vec<Settled> {
        let answers = self.store.settle(self.log, batch);
        for (settlement, answer) in batch.settlements.iter().zip(&answers) {
            let row = number(settlement.id());
            let response =
                self.process_of(sender).and_then(|process| process.observer.response_of(settlement));
            self.log.met.meet_if(response.is_some() && *answer == Settled::Fenced, Met::Fenced);
            // A recall may shorten a backoff, but no delay that the handler or a user's limit has fixed.
            let has_limit = self.scenario.attempts_max.is_some();
            let is_fixed = response.is_some_and(|response| {
                response.requested_wait().is_some()
                    || has_limit && response.is_attempt(true) && response != Response::TimedOut
            });
            if *answer != Settled::Applied {
                continue;
            }

            match settlement.to() {
                Transition::Sent(_) => {}
                Transition::Dead { .. } => self.check_dead_letter(row),
                Transition::Retry { delay, why } | Transition::Release { delay, why } => {
                    let event = &mut self.events[row];
                    // Like `settle_release.sql`, an empty reason leaves the column unchanged.
                    if !why.is_empty() {
                        event.last_error = Some(why.clone());
                    }
                    if is_fixed {
                        event.retry_at = self.log.now.plus(*delay);
                    }
                }
            }
        }
        answers
    }

    fn sweep(&mut self, request: SweepRequest) -> Swept {
        let is_claimed = |run: &Self, row: usize| run.store.row(row).status == Status::Sending;
        let claimed: Vec<usize> = (0..self.events.len()).filter(|row| is_claimed(self, *row)).collect();
        let swept = self.store.sweep(self.log, request);
        for row in claimed {
            if !is_claimed(self, row) {
                self.record_expired_lease(row);
            }
        }
        swept
    }
}
