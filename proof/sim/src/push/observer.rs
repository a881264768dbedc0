//! Follows one relay process from outside: the rows that it holds, its pushes and their responses.
//!
//! This module checks the invariants that brokers have too, and calls `rules.rs` for those of pushes.

use std::collections::BTreeMap;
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
use super::rules::{Expectations, TypeHistory};
use super::scenario::{Scenario, TIMEOUT, TYPES_MAX};
use super::slots::KeptSlots;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// Not pushed under this claim. The engine may already have decided to release the row.
    Waiting,
    Running {
        id: PublishId,
        since: Monotonic,
    },
    Answered(Response),
}

/// A row from the reply to its claim until the reply to its settle.
#[derive(Debug)]
pub(super) struct HeldRow {
    pub row: usize,
    pub event_type: usize,
    pub attempt: u32,
    pub progress: Progress,
    /// Whether the process has held another row of the aggregate at the same time, which changes the row's turn.
    pub shares_aggregate: bool,
    pub expected: Expectations,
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
    /// The time and the attempt number of each row's last failure in this process.
    pub last_failures: BTreeMap<usize, (Monotonic, u32)>,
    /// Set once a 503 may have paused the endpoint, to the end of the pause that it must have caused.
    pub endpoint_paused_until: Option<Monotonic>,
    /// Set after a 429, which must not pause the endpoint, to the time by which the relay must claim again.
    pub claim_due: Option<Monotonic>,
    /// The attempt numbers of the rows in the pending claim. A `Claim` does not show its own.
    pub claimed_attempts: Vec<u32>,
    /// The token and the request time of the pending claim.
    claiming: Option<(u128, Monotonic)>,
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
            last_failures: BTreeMap::new(),
            endpoint_paused_until: None,
            claim_due: None,
            claimed_attempts: Vec::new(),
            claiming: None,
            is_settling: false,
            is_settle_failing: false,
            drain_ends: None,
        }
    }

    pub fn record_input(&mut self, log: &mut RunLog, input: &Input) {
        match input {
            Input::Claimed(claimed) => self.record_claim(log, claimed),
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
            Input::Drain => {
                self.drain_ends.get_or_insert(log.now.plus(self.scenario.settings.drain));
            }
            _ => {}
        }
    }

    fn record_claim(&mut self, log: &mut RunLog, claimed: &Claimed) {
        let (token, asked_at) = self.claiming.take().expect("a reply follows its claim");
        let first = self.held.len();
        for (claim, attempt) in claimed.claims.iter().zip(std::mem::take(&mut self.claimed_attempts)) {
            let event = Arc::clone(claim.shared_event());
            let event_type: usize = event.event_type.parse().expect("the simulator numbers its types");
            self.types[event_type].was_claimed = true;

            let mut shares_aggregate = false;
            for other in self.held.iter_mut().filter(|other| other.event.aggregate.id == event.aggregate.id) {
                other.shares_aggregate = true;
                shares_aggregate = true;
            }
            self.held.push(HeldRow {
                row: number(&event.id),
                event_type,
                attempt,
                progress: Progress::Waiting,
                shares_aggregate,
                expected: Expectations::default(),
                event,
                token,
                lease_ends: asked_at.plus(self.scenario.settings.lease),
                is_settling: false,
            });
        }
        self.expect_postponements(log.now, asked_at, first);
    }

    /// Checks B3 to B5 and the settlements. A push goes to [`Self::record_push`] once it is really sent.
    pub fn record_command(&mut self, log: &mut RunLog, command: &Command) {
        match command {
            Command::Claim(request) => {
                require!(log, "B3", None, self.claiming.is_none(), "two claims are pending at the same time");
                require!(log, "B4", None, self.drain_ends.is_none(), "claimed after being asked to stop");
                require!(log, "B5", None, !self.is_settle_failing, "claimed while settles are failing");
                self.check_claims_go_on(log);
                self.claiming = Some((request.token().bits(), log.now));
            }
            Command::Settle(batch) => {
                require!(log, "B3", None, !self.is_settling, "two settles are pending at the same time");
                self.is_settling = true;
                batch.settlements.iter().for_each(|settlement| self.check_settlement(log, settlement));
            }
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
        let has_margin = publish.deadline.plus(self.scenario.settings.publish.margin) <= held.lease_ends;
        require!(log, "I7", row, has_margin, "the deadline violates the lease margin");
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
        if mode == PublishMode::Window {
            self.check_turn(log, position);
        }
        self.check_slot(log, position, mode);
        self.check_pauses(log, position);
        self.types[self.held[position].event_type].was_pushed = true;
        self.held[position].progress = Progress::Running { id, since: log.now };
    }

    pub fn record_response(&mut self, log: &mut RunLog, id: PublishId, response: Response) {
        for position in 0..self.held.len() {
            if let Progress::Running { id: running, since } = self.held[position].progress
                && running == id
            {
                self.held[position].progress = Progress::Answered(response);
                if response == Response::TimedOut {
                    self.keep_slot(log.now, id, position);
                }
                return self.expect_consequences(log, position, since, response);
            }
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

        // After its shutdown deadline, a relay releases its pushes, and ignores their responses.
        if self.has_abandoned(log.now) && matches!(settlement.to(), Transition::Release { .. }) {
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

    /// Returns whether the settlement records a timeout, after which a recall may bring the row back early.
    pub fn has_timed_out(&self, settlement: &Settlement) -> bool {
        self.position_of(settlement)
            .is_some_and(|position| self.held[position].progress == Progress::Answered(Response::TimedOut))
    }

    /// Returns whether the settlement records the response to a push.
    pub fn has_response(&self, settlement: &Settlement) -> bool {
        self.position_of(settlement)
            .is_some_and(|position| matches!(self.held[position].progress, Progress::Answered(_)))
    }

    pub fn running(&self) -> impl Iterator<Item = &HeldRow> {
        self.held.iter().filter(|held| matches!(held.progress, Progress::Running { .. }))
    }

    fn has_abandoned(&self, now: Monotonic) -> bool {
        self.drain_ends.is_some_and(|ends| now >= ends)
    }

    fn position_of(&self, settlement: &Settlement) -> Option<usize> {
        let key = (number(settlement.id()), settlement.token().bits());
        self.held.iter().position(|held| (held.row, held.token) == key)
    }
}
