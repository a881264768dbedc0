//! Follows one relay process from outside: the rows that it holds, its pushes and their responses.
//!
//! This module checks the invariants that brokers have too, and calls `rules.rs` for those of pushes.

use std::sync::Arc;
use std::time::Duration;

use consign_core::event::Event;
use consign_core::lease::{Publish, PublishId};
use consign_core::ports::{Claimed, PublishMode};
use consign_core::relay::{Command, Input};
use consign_core::settle::{Settlement, Transition};
use consign_core::time::Monotonic;

use crate::log::RunLog;
use crate::require;
use crate::store::number;

use super::response::Response;
use super::rules::TypeHistory;
use super::scenario::{Scenario, TIMEOUT, TYPES_MAX};
use super::situations::Met;
use super::slots::KeptSlots;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// Not pushed under this claim. The engine may already have decided to release the row.
    Waiting,
    Running(PublishId),
    Answered(Response),
}

/// A row from the reply to its claim until the reply to its settle.
#[derive(Debug)]
pub(super) struct HeldRow {
    pub row: usize,
    pub event_type: usize,
    pub attempt: u32,
    pub progress: Progress,
    /// Its address distinguishes two claims of one row.
    pub event: Arc<Event>,
    token: u128,
    lease_ends: Monotonic,
    is_settling: bool,
}

#[derive(Debug)]
pub(super) struct Observer<'r> {
    pub scenario: &'r Scenario,
    /// The rows in the order of their claims.
    pub held: Vec<HeldRow>,
    pub kept: KeptSlots,
    pub types: [TypeHistory; TYPES_MAX],
    /// The least end of the pause after the first unsent request.
    pub endpoint_paused_until: Monotonic,
    pub has_had_unsent_request: bool,
    /// The attempt numbers of the rows in the pending claim. A `Claim` does not show its own.
    pub claimed_attempts: Vec<u32>,
    /// The rows whose pushes were abandoned without a response that is an attempt. The run takes them to count them.
    pub abandoned_rows: Vec<usize>,
    /// The token and the request time of the pending claim.
    claiming: Option<(u128, Monotonic)>,
    renewal_began: Monotonic,
    is_settling: bool,
    is_settle_failing: bool,
    pub drain_ends: Option<Monotonic>,
}

impl<'r> Observer<'r> {
    pub fn new(scenario: &'r Scenario) -> Self {
        Self {
            scenario,
            held: Vec::new(),
            kept: KeptSlots::default(),
            types: Default::default(),
            endpoint_paused_until: Monotonic::default(),
            has_had_unsent_request: false,
            claimed_attempts: Vec::new(),
            abandoned_rows: Vec::new(),
            claiming: None,
            renewal_began: Monotonic::default(),
            is_settling: false,
            is_settle_failing: false,
            drain_ends: None,
        }
    }

    pub fn record_input(&mut self, log: &mut RunLog, input: &Input) {
        match input {
            Input::Claimed(claimed) => self.record_claim(claimed),
            Input::ClaimFailed(_) => self.claiming = None,
            Input::Settled(batch, _) => {
                self.is_settling = false;
                self.is_settle_failing = false;
                for settlement in &batch.settlements {
                    if let Some(position) = self.position_of(settlement) {
                        self.held.remove(position);
                    }
                }
            }
            Input::SettleFailed(..) => {
                self.is_settling = false;
                self.is_settle_failing = true;
            }
            Input::Renewed(renewal, answers) => {
                log.met.meet_if(answers.contains(&true), Met::Renewed);
                log.met.meet_if(answers.contains(&false), Met::RenewalRefused);
                for ((id, token), _) in renewal.rows().zip(answers).filter(|(_, is_renewed)| **is_renewed) {
                    let held = self
                        .held
                        .iter_mut()
                        .find(|held| (held.row, held.token) == (number(id), token.bits()));
                    if let Some(held) = held {
                        held.lease_ends = self.renewal_began.plus(renewal.length);
                    }
                }
            }
            Input::Drain => {
                self.drain_ends.get_or_insert(log.now.plus(self.scenario.settings.drain));
            }
            _ => {}
        }
    }

    fn record_claim(&mut self, claimed: &Claimed) {
        let (token, asked_at) = self.claiming.take().expect("a reply follows its claim");
        for (claim, attempt) in claimed.claims.iter().zip(std::mem::take(&mut self.claimed_attempts)) {
            let event = Arc::clone(claim.shared_event());
            let event_type: usize = event.event_type.parse().expect("the simulator numbers its types");
            self.held.push(HeldRow {
                row: number(&event.id),
                event_type,
                attempt,
                progress: Progress::Waiting,
                event,
                token,
                lease_ends: asked_at.plus(self.scenario.settings.lease),
                is_settling: false,
            });
        }
    }

    /// Checks B3 to B5 and the settlements. A push goes to [`Self::record_push`] once it is really sent.
    pub fn record_command(&mut self, log: &mut RunLog, command: &Command) {
        match command {
            Command::Claim(request) => {
                require!(log, "B3", None, self.claiming.is_none(), "two claims are pending at the same time");
                require!(log, "B4", None, self.drain_ends.is_none(), "claimed after being asked to stop");
                require!(log, "B5", None, !self.is_settle_failing, "claimed while settles are failing");
                self.claiming = Some((request.token().bits(), log.now));
            }
            Command::Settle(batch) => {
                require!(log, "B3", None, !self.is_settling, "two settles are pending at the same time");
                self.is_settling = true;
                batch.settlements.iter().for_each(|settlement| self.check_settlement(log, settlement));
            }
            Command::Renew(_) => self.renewal_began = log.now,
            Command::Stopped => {
                require!(log, "L6", None, self.drain_ends.is_some(), "stopped without being asked");
            }
            Command::Publish(..) | Command::Sweep(_) | Command::ShareTrouble(_) | Command::Report(_) => {}
        }
    }

    pub fn record_push(&mut self, log: &mut RunLog, id: PublishId, mode: PublishMode, publish: &Publish) {
        let row = Some(number(&publish.event.id));
        let Some(position) = self.held.iter().position(|held| Arc::ptr_eq(&held.event, &publish.event))
        else {
            return log.violate("I7", row, "pushed without a lease".into());
        };

        let held = &self.held[position];
        let has_margin = log.now.plus(self.scenario.settings.publish.margin) <= held.lease_ends;
        require!(log, "I7", row, has_margin, "pushed within the margin of its lease");
        require!(log, "I11", row, held.progress == Progress::Waiting, "pushed twice under one lease");
        require!(log, "B8", row, self.drain_ends.is_none(), "pushed by a relay that was asked to stop");
        let running = self.running().count();
        require!(
            log,
            "B7",
            row,
            running < self.scenario.concurrency,
            "{running} other requests are in flight"
        );
        let timeout = publish.deadline.since(log.now);
        require!(log, "P9", row, timeout == TIMEOUT, "the lease has shortened the timeout to {timeout:?}");

        // A row whose lease has expired twice bypasses the queue.
        self.check_slot(log, position, mode == PublishMode::Window);
        self.check_pauses(log, position);
        self.types[self.held[position].event_type].was_pushed = true;
        self.held[position].progress = Progress::Running(id);
    }

    pub fn record_response(&mut self, log: &mut RunLog, id: PublishId, response: Response) {
        if let Some(position) = self.held.iter().position(|held| held.progress == Progress::Running(id)) {
            self.held[position].progress = Progress::Answered(response);
            self.expect_consequences(log, id, position, response);
        }
    }

    /// Checks I3, I4 and L8: a settlement matches the response to its push.
    fn check_settlement(&mut self, log: &mut RunLog, settlement: &Settlement) {
        let row = Some(number(settlement.id()));
        let Some(position) = self.position_of(settlement) else {
            return log.violate("I4", row, "settled without a lease".into());
        };
        let held = &mut self.held[position];
        if std::mem::replace(&mut held.is_settling, true) {
            return;
        }

        let progress = held.progress;
        let is_accepted = progress == Progress::Answered(Response::Accepted);
        let is_sent = matches!(settlement.to(), Transition::Sent(_));
        require!(log, "I3", row, is_accepted || !is_sent, "marked SENT after {progress:?}");

        // At its shutdown deadline, a relay abandons its running pushes, and ignores their responses.
        let is_abandoned = match progress {
            Progress::Waiting => false,
            Progress::Running(_) => true,
            Progress::Answered(_) => self.ends_abandoned_push(position, settlement.to()),
        };
        if is_abandoned && self.has_abandoned(log.now) {
            let is_counted = self.ends_abandoned_push(position, settlement.to());
            require!(log, "P8", row, is_counted, "{:?} follows an abandoned push", settlement.to());
            let has_limit = self.scenario.attempts_max.is_some();
            if !matches!(progress, Progress::Answered(response) if response.is_attempt(has_limit)) {
                self.abandoned_rows.extend(row);
            }
            return;
        }
        require!(log, "I3", row, is_sent || !is_accepted, "an accepted push was not marked SENT");
        if let (Progress::Answered(_), Transition::Retry { delay, .. } | Transition::Release { delay, .. }) =
            (progress, settlement.to())
        {
            require!(
                log,
                "L8",
                row,
                *delay >= Duration::from_millis(100),
                "retry delay {delay:?} is too short"
            );
        }
        self.check_transition(log, position, settlement.to());
    }

    /// Checks B2 after the engine has taken a step.
    pub fn check_held_rows(&self, log: &mut RunLog, counted: usize) {
        let leases = self.held.len();
        let agrees = leases == counted || self.has_abandoned(log.now);
        require!(log, "B2", None, agrees, "the relay has {leases} leases, but its engine counts {counted}");
    }

    /// Returns the response that the settlement records.
    pub fn response_of(&self, settlement: &Settlement) -> Option<Response> {
        let Progress::Answered(response) = self.held[self.position_of(settlement)?].progress else {
            return None;
        };
        Some(response)
    }

    pub fn running(&self) -> impl Iterator<Item = &HeldRow> {
        self.held.iter().filter(|held| matches!(held.progress, Progress::Running(_)))
    }

    fn has_abandoned(&self, now: Monotonic) -> bool {
        self.drain_ends.is_some_and(|ends| now >= ends)
    }

    fn position_of(&self, settlement: &Settlement) -> Option<usize> {
        let key = (number(settlement.id()), settlement.token().bits());
        self.held.iter().position(|held| (held.row, held.token) == key)
    }
}
