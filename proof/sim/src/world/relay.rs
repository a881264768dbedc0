//! Relay processes: starting, handling inputs, running commands, suspension, shutdown and crashes.

use std::collections::{BTreeMap, BTreeSet};
use std::ptr::from_ref;

use consign_core::lease::PublishId;
use consign_core::ports::{PublishMode, Readiness, StoreError};
use consign_core::relay::{Command, Input, Relay, RelaySettings, Report};
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_core::time::Monotonic;

use crate::draw::Seeded;
use crate::options::Fault;
use crate::require;
use crate::store::{Row, number};
use crate::trace::Actor;

use super::exclusive::LeaderState;
use super::situations::Met;
use super::work::Work;
use super::{DESTINATIONS, Event, World};

mod wire;

/// An in-flight publish.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags, not states")]
pub(super) struct Flight {
    pub row: usize,
    pub token: u128,
    pub destination: usize,
    pub lane: PublishMode,
    pub weight: usize,
    /// Whether this publish overlapped with another one to the same destination.
    pub overlapped: bool,
    pub started: Monotonic,
    /// Whether this publish probes an open circuit.
    pub probe: bool,
    /// Whether the destination's availability changed after this publish started.
    pub former: bool,
    /// Incremented when a fault ends the publish, which invalidates its scheduled completion.
    pub edition: u32,
    /// The connection broke before the message reached the broker.
    lost: bool,
    /// The broker has accepted the message.
    taken: bool,
}

/// A lease on a row, as the relay process sees it.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags, not states")]
pub(super) struct Lease {
    pub row: usize,
    pub token: u128,
    /// The address of the claimed event, which distinguishes claims of one row. `None` if it is malformed.
    pub claim: Option<usize>,
    /// The end of the lease on the process's clock, measured from before the claim was sent.
    pub ends: Monotonic,
    /// Whether a leader read the row without claiming it.
    pub read: bool,
    pub in_flight: bool,
    pub published: bool,
    pub result: Option<PublishResult>,
    /// Whether a settlement was sent under this lease.
    pub settled: bool,
}

/// The result of the last publish under a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PublishResult {
    Confirmed,
    Unroutable,
    Rejected,
    Refused,
    /// The broker closed a channel that this publish shared with others.
    Shared,
    /// The outcome is unknown, and this row may be the cause.
    Unknown,
    /// The outcome is unknown, and concurrent publishes were affected equally.
    UnknownShared,
}

/// A process's view of a destination.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DestinationView {
    pub connected: bool,
    /// The engine was notified that the destination accepts messages.
    pub accepting: bool,
    /// The engine reported that the destination's circuit is open.
    pub open: bool,
    /// The time of the destination's last answer to a publish.
    pub answered_at: Option<Monotonic>,
    /// The earliest arrival time for the next message, which keeps the connection in order.
    sent_until: Monotonic,
}

/// The publish failures and successes that a process has observed.
#[derive(Debug, Default)]
pub(super) struct History {
    pub failures: BTreeMap<usize, Failures>,
    /// The time of the last confirm from each destination.
    pub sent: [Option<Monotonic>; DESTINATIONS.len()],
    /// The aggregates (`Ok`) and rows without an aggregate (`Err`) that failed since that confirm.
    failed_in_a_row: [BTreeSet<Result<usize, usize>>; DESTINATIONS.len()],
    /// The rows that the process could not decode.
    unreadable: BTreeSet<usize>,
    /// Whether an event was confirmed after the first undecodable row.
    table_works: bool,
}

impl History {
    /// Records that the process marked the row DEAD under this token. Keeps failures under a newer token,
    /// which can occur before that settle is sent.
    pub fn mark_dead(&mut self, row: usize, token: u128) {
        if let Some(seen) = self.failures.get_mut(&row) {
            seen.forgotten |= seen.token == token;
            seen.refused = None;
        }
    }

    /// Returns true if the table may be broken: many rows were undecodable and no event was sent since.
    pub fn suspects_table(&self) -> bool {
        const MANY: usize = 5;
        self.unreadable.len() >= MANY && !self.table_works
    }

    /// Resets the history after a reconfiguration, because new routes may have fixed the failures.
    fn reset(&mut self) {
        self.failures.values_mut().for_each(|seen| seen.forgotten = true);
        self.sent = Default::default();
        self.failed_in_a_row = Default::default();
    }
}

/// The failed attempts of a row that the row itself may have caused.
#[derive(Debug)]
pub(super) struct Failures {
    /// The start time of the first attempt.
    pub first: Monotonic,
    pub tries: u32,
    /// The lease token of the last attempt.
    pub token: u128,
    /// The start of the first attempt answered after the faults stopped. Earlier results may be lost.
    pub refused: Option<Monotonic>,
    /// The engine dropped this history after marking the row DEAD or reconfiguring, so counting restarts.
    pub forgotten: bool,
}

/// The state of one relay, which outlives restarts of its process.
#[derive(Debug)]
pub(super) struct Slot {
    engine: Option<Relay<Seeded>>,
    pub leader: LeaderState,
    pub settings: RelaySettings,
    /// The highest limit on held rows that the process has had.
    pub held_max: usize,
    /// The engine's next timer, as of its last input.
    timer: Option<Monotonic>,
    pub incarnation: u64,
    /// The token and request time of the pending claim.
    claiming: Option<(u128, Monotonic)>,
    pub leases: Vec<Lease>,
    pub flights: BTreeMap<PublishId, Flight>,
    pub settle_open: bool,
    settle_failing: bool,
    /// The size of a batch in which the store just rejected a row. The other rows must not be delayed.
    refused_batch: Option<usize>,
    pub paused_until: Monotonic,
    pub view: [DestinationView; DESTINATIONS.len()],
    pub history: History,
    /// The time by which the process must have stopped (L6).
    drain_until: Option<Monotonic>,
    /// The engine's own shutdown deadline.
    pub drain_ends: Option<Monotonic>,
    /// The relay is never restarted.
    pub never_restart: bool,
}

impl Slot {
    pub fn new(settings: &RelaySettings) -> Self {
        let mut slot = Self {
            engine: None,
            leader: LeaderState::new(settings.held_max()),
            settings: settings.clone(),
            held_max: 0,
            timer: None,
            incarnation: 0,
            claiming: None,
            leases: Vec::new(),
            flights: BTreeMap::new(),
            settle_open: false,
            settle_failing: false,
            refused_batch: None,
            paused_until: Monotonic::default(),
            view: [DestinationView::default(); DESTINATIONS.len()],
            history: History::default(),
            drain_until: None,
            drain_ends: None,
            never_restart: false,
        };
        slot.set(settings.clone());
        slot
    }

    fn set(&mut self, settings: RelaySettings) {
        self.held_max = self.held_max.max(settings.held_max());
        self.settings = settings;
    }

    pub fn alive(&self) -> bool {
        self.engine.is_some()
    }

    /// Returns true if the process holds the row's lease and has not published the row.
    pub fn keeps(&self, row: &Row) -> bool {
        let mut leases = self.leases.iter();
        leases.any(|lease| lease.row == row.number && Some(lease.token) == row.token && !lease.published)
    }

    /// Returns true if this incarnation of the process is still running.
    pub fn is(&self, incarnation: u64) -> bool {
        self.alive() && self.incarnation == incarnation
    }

    /// Returns the time at which the timer fires, which a suspension delays.
    pub fn timer(&self) -> Option<Monotonic> {
        self.timer.map(|timer| timer.max(self.paused_until))
    }

    pub fn lease(&mut self, row: usize, token: u128) -> Option<&mut Lease> {
        self.leases.iter_mut().find(|lease| lease.row == row && lease.token == token)
    }
}

/// Returns routes that send each event to the destination named by its event type.
pub(crate) fn routes(destinations: usize) -> RouteTable {
    let names: Vec<DestinationName> =
        DESTINATIONS[..destinations].iter().map(|name| DestinationName::new(*name)).collect();
    let key = Template::parse("{event_type}").expect("the template is valid");
    let rule = |name: &DestinationName| Rule {
        event_type: name.as_str().into(),
        destination: name.clone(),
        key: key.clone(),
        retry: None,
    };
    RouteTable::new(names.iter().map(rule).collect(), names.clone())
}

pub(super) fn destination(name: &DestinationName) -> usize {
    DESTINATIONS.iter().position(|known| *known == name.as_str()).expect("the destination is known")
}

impl World {
    pub(super) fn routes(&self) -> RouteTable {
        let routes = routes(self.options.destinations);
        if self.options.has_default_order() { routes.with_separate_orders(Vec::new()) } else { routes }
    }

    pub(super) fn start(&mut self, relay: usize) {
        if self.finishing || self.slots[relay].never_restart || self.slots[relay].alive() {
            return;
        }
        self.log.note(Actor::Relay(relay), "starts", None, 0);
        let draw = Seeded::new(self.draw.number());
        let settings = self.options.settings.clone();
        let incarnation = self.slots[relay].incarnation + 1;
        self.slots[relay] = Slot { incarnation, ..Slot::new(&settings) };
        let now = self.log.now;
        self.slots[relay].engine = Some(Relay::new(settings, self.routes(), draw, now));
        for destination in 0..self.options.destinations {
            let delay = self.span(50);
            self.schedule(delay, Event::Reconnect { relay, incarnation, destination });
        }
        self.keep(relay, incarnation);
        self.commands(relay);
    }

    /// Kills the process between two steps. Requests that it has already sent stay in transit.
    pub(super) fn crash(&mut self, relay: usize) {
        let slot = &mut self.slots[relay];
        let in_flight = slot.flights.values().any(|flight| flight.edition == 0);
        let settling = slot.settle_open;
        slot.engine = None;
        slot.timer = None;
        self.log.note(Actor::Relay(relay), "is killed", None, 0);
        self.log.met.meet_if(in_flight, Met::CrashWithPublishesInFlight);
        self.log.met.meet_if(settling, Met::CrashWithSettleOpen);
        let delay = self.span(3_000);
        self.schedule(delay, Event::Start(relay));
    }

    /// May kill the process at this point in its work. Returns true if it did.
    fn maybe_crash(&mut self, relay: usize, situation: Option<Met>) -> bool {
        let crashes = self.inject(Fault::CrashPoints, 3);
        if crashes {
            if let Some(situation) = situation {
                self.log.met.meet(situation);
            }
            self.crash(relay);
        }
        crashes
    }

    pub(super) fn drain(&mut self, relay: usize) {
        let now = self.log.now;
        let slot = &mut self.slots[relay];
        if !slot.alive() || slot.drain_until.is_some() {
            return;
        }
        // Allow for slow store replies to the pending claim, the pending settle and the final settle.
        let span = slot.settings.drain + std::time::Duration::from_mins(1);
        slot.drain_until = Some(now.max(slot.paused_until).plus(span));
        self.log.note(Actor::Relay(relay), "is asked to stop", None, 0);
        let in_flight = !self.slots[relay].flights.is_empty();
        self.log.met.meet_if(in_flight, Met::DrainedWithFlights);
        self.feed(relay, Input::Drain);
    }

    pub(super) fn pause_ends_later(&mut self, relay: usize, until: Monotonic) {
        let now = self.log.now;
        let slot = &mut self.slots[relay];
        slot.paused_until = slot.paused_until.max(until);
        let span = until.since(now);
        slot.drain_until = slot.drain_until.map(|moment| moment.plus(span));
    }

    pub(super) fn reply(&mut self, relay: usize, incarnation: u64, input: Input) {
        if self.slots[relay].is(incarnation) {
            self.feed(relay, input);
        }
    }

    /// Passes an input to a running engine. A suspended process gets the input when it resumes.
    pub(super) fn feed(&mut self, relay: usize, mut input: Input) {
        let slot = &self.slots[relay];
        if !slot.alive() || self.log.violation.is_some() {
            return;
        }
        if slot.paused_until > self.log.now {
            let until = slot.paused_until;
            let incarnation = slot.incarnation;
            return self.schedule_at(until, Event::Reply(relay, incarnation, input));
        }
        if matches!(input, Input::Settled(..)) && self.maybe_crash(relay, Some(Met::CrashAfterSettle)) {
            return;
        }
        self.update_leader(relay, &mut input);
        self.learn(relay, &input);
        let now = self.log.now;
        if let Some(engine) = &mut self.slots[relay].engine {
            engine.handle(now, input);
            self.commands(relay);
        }
    }

    /// Updates the simulator's view of a process from an input that the process receives.
    fn learn(&mut self, relay: usize, input: &Input) {
        let now = self.log.now;
        let slot = &mut self.slots[relay];
        match input {
            Input::Claimed(claimed) => {
                let Some((token, asked_at)) = slot.claiming.take() else {
                    return self.log.violate("I4", None, "a claim reply arrived without a request".into());
                };
                let ends = asked_at.plus(slot.settings.lease);
                let whole = claimed.claims.iter();
                let whole =
                    whole.map(|claim| (number(&claim.event().id), Some(from_ref(claim.event()).addr())));
                let malformed = claimed.to_settle.iter().map(|settlement| (number(settlement.id()), None));
                slot.history.unreadable.extend(malformed.clone().map(|(row, _)| row));

                for (row, claim) in whole.chain(malformed) {
                    let in_flight = false;
                    let published = false;
                    let result = None;
                    let read = slot.leader.has_read(row, token);
                    let lease =
                        Lease { row, token, claim, ends, read, in_flight, published, result, settled: false };
                    slot.leases.push(lease);
                    self.log.note(Actor::Relay(relay), "has claimed", Some(row), 0);
                }
            }
            Input::ClaimFailed(_) => slot.claiming = None,
            Input::Settled(batch, _) => {
                slot.settle_open = false;
                slot.settle_failing = false;
                for settlement in &batch.settlements {
                    let row = number(settlement.id());
                    let token = settlement.token().bits();
                    slot.leases.retain(|lease| lease.row != row || lease.token != token);
                }
            }
            Input::SettleFailed(batch, error) => {
                // A rejected row does not mean that the store is failing.
                slot.settle_open = false;
                slot.settle_failing = !matches!(error, StoreError::Data(_));
                let goes_on = !slot.settle_failing && slot.drain_ends.is_none_or(|ends| self.log.now < ends);
                slot.refused_batch = Some(batch.settlements.len()).filter(|rows| goes_on && *rows > 1);
                self.log.met.meet(Met::SettleFailed);
            }
            Input::Readiness(name, readiness) => {
                let there = destination(name);
                let view = &mut slot.view[there];
                view.accepting = *readiness == Readiness::Accepting;
                for flight in slot.flights.values_mut() {
                    flight.probe = false;
                    flight.former |= flight.destination == there;
                }
            }
            Input::Drain => {
                slot.drain_ends = Some(now.plus(slot.settings.drain));
            }
            Input::Reconfigure(settings, _) => {
                let in_flight = !slot.flights.is_empty();
                slot.set((**settings).clone());
                slot.history.reset();
                self.log.met.meet_if(in_flight, Met::Reconfigured);
            }
            _ => {}
        }
    }

    pub(super) fn tick(&mut self, relay: usize) {
        let timer = self.slots[relay].timer;
        let now = self.log.now;
        let Some(engine) = &mut self.slots[relay].engine else { return };
        engine.handle(now, Input::Timer);
        let commands = self.commands(relay);
        let moved = commands > 0 || self.slots[relay].timer != timer;
        require!(self.log, "L0", None, moved, "the timer of relay {relay} fired without making progress");
    }

    fn commands(&mut self, relay: usize) -> usize {
        let mut commands = 0;
        let mut published = 0;
        while let Some(command) = self.slots[relay].engine.as_mut().and_then(Relay::next_command) {
            commands += 1;
            match command {
                Command::Claim(request) => {
                    self.check_claim(relay);
                    if !self.maybe_crash(relay, Some(Met::CrashBeforeClaim)) {
                        self.slots[relay].claiming = Some((request.token().bits(), self.log.now));
                        let others = self.slots.iter().filter(|slot| slot.claiming.is_some()).count();
                        self.log.met.meet_if(others > 1, Met::ClaimNextToAnother);
                        self.send_to_store(relay, Work::Claim(request));
                    }
                }
                Command::Settle(batch) => {
                    batch.settlements.iter().for_each(|settlement| self.check_settlement(relay, settlement));
                    let open = self.slots[relay].settle_open;
                    require!(self.log, "B3", None, !open, "two settles are pending at the same time");
                    self.slots[relay].settle_open = true;
                    self.slots[relay].refused_batch.take_if(|rows| batch.settlements.len() < *rows);
                    let writes = self.plan_writes(relay, &batch);
                    self.send_to_store(relay, Work::Settle(batch, writes));
                }
                Command::Renew(_) => unreachable!("only an HTTP call renews its lease"),
                Command::Sweep(request) => self.send_to_store(relay, Work::Sweep(request)),
                Command::ShareTrouble(notes) => {
                    self.send_to_store(relay, Work::ShareFailures(self.log.now, notes));
                }
                Command::Publish(id, lane, publish) => {
                    if !self.maybe_crash_before_publish(relay, published) {
                        published += 1;
                        self.publish(relay, id, lane, &publish);
                    }
                }
                Command::Report(report) => self.record_report(relay, &report),
                Command::Stopped => self.stopped(relay),
            }
        }

        self.check_engine(relay);
        commands
    }

    fn maybe_crash_before_publish(&mut self, relay: usize, published: usize) -> bool {
        let situation = if published > 0 {
            Some(Met::CrashBetweenPublishes)
        } else {
            self.slots[relay].flights.is_empty().then_some(Met::CrashBeforePublish)
        };
        self.maybe_crash(relay, situation)
    }

    /// Checks B3 to B5: a relay has one claim pending at most, and none while it stops or while settles fail.
    fn check_claim(&mut self, relay: usize) {
        let slot = &self.slots[relay];
        require!(self.log, "B3", None, slot.claiming.is_none(), "two claims are pending at the same time");
        require!(self.log, "B4", None, slot.drain_ends.is_none(), "claimed after being asked to stop");
        require!(self.log, "B5", None, !slot.settle_failing, "claimed while settles are failing");
    }

    fn check_engine(&mut self, relay: usize) {
        let slot = &mut self.slots[relay];
        slot.timer = slot.engine.as_ref().and_then(Relay::next_timer);
        let Some(engine) = &slot.engine else { return };
        let now = self.log.now;
        if let Some(timer) = slot.timer {
            require!(self.log, "L0", None, timer > now, "relay {relay} set a timer that is already due");
        }

        let is_split = slot.refused_batch.take().is_none();
        require!(self.log, "L11", None, is_split, "a batch with a rejected row was not split immediately");
        let held = engine.held();
        let most = slot.held_max;
        require!(
            self.log,
            "B1",
            None,
            held <= most,
            "relay {relay} holds {held} rows, but the limit is {most}"
        );

        // After its shutdown deadline, the engine abandons its leases and lets them expire.
        if slot.drain_ends.is_none_or(|ends| now < ends) {
            let leased = slot.leases.len();
            require!(
                self.log,
                "B2",
                None,
                held == leased,
                "lease count of relay {relay} is {leased}, but its engine counts {held}"
            );
        }
    }

    fn stopped(&mut self, relay: usize) {
        let slot = &mut self.slots[relay];
        let now = self.log.now;
        let until = slot.drain_until;
        let Some(engine) = slot.engine.take() else { return };
        slot.timer = None;
        self.log.note(Actor::Relay(relay), "has stopped", None, 0);
        let in_time = until.is_some_and(|until| now <= until);
        require!(self.log, "L6", None, in_time, "relay {relay} stopped late or without being asked");
        require!(self.log, "L6", None, engine.held() == 0, "relay {relay} stopped while holding rows");
        self.log.met.meet_if(engine.totals().late_outcomes > 0, Met::LateOutcome);
        self.leave(relay);
        if !self.finishing {
            let delay = self.span(2_000);
            self.schedule(delay, Event::Start(relay));
        }
    }

    fn record_report(&mut self, relay: usize, report: &Report) {
        match report {
            Report::NoRoute(..) => self.log.met.meet(Met::NoRoute),
            Report::CircuitOpened(name, _) => {
                let there = destination(name);
                let slot = &mut self.slots[relay];
                slot.view[there].open = true;
                // An older publish can fail late and reopen the circuit. That counts as the probe's result,
                // so the next probe may overlap the current one.
                for flight in slot.flights.values_mut().filter(|flight| flight.destination == there) {
                    flight.probe = false;
                }

                self.log.met.meet(Met::CircuitOpened);
                self.log.note(Actor::Relay(relay), "opens a circuit", None, destination(name) as u64);
            }
            Report::Quarantined(name, _) => {
                self.log.met.meet(Met::Quarantined);
                self.log.note(Actor::Relay(relay), "quarantines", None, destination(name) as u64);
            }
            Report::Unavailable(..) => self.log.met.meet(Met::UnavailableDestination),
            Report::Paused(route, why) if !crate::broker::is_queue_full(why) => {
                self.log.met.meet(Met::RouteCircuitOpened);
                self.order.iter_mut().for_each(|facts| facts.has_opened_route = true);
                self.log.note(Actor::Relay(relay), "opens a route circuit", None, route.len() as u64);
            }
            Report::Resumed(_) => self.log.met.meet(Met::RouteCircuitClosed),
            _ => {}
        }
    }
}
