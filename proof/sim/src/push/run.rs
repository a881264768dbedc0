//! Drives the relay engines of one scenario, as `consign/src/relay.rs` drives a real one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consign_core::event::Event;
use consign_core::lease::{Publish, PublishId};
use consign_core::ports::{PublishMode, Readiness};
use consign_core::relay::{Command, Input, Relay, RelaySettings};
use consign_core::route::DestinationName;
use consign_core::time::Monotonic;

use crate::draw::Seeded;
use crate::log::RunLog;
use crate::options::{Fault, Injections, millis};
use crate::queue::Queue;
use crate::require;
use crate::store::{Row, RowKind, SimStore, number};
use crate::trace::Actor;

use super::endpoint::Marker;
use super::observer::Observer;
use super::response::Response;
use super::results::has_bounded_delay;
use super::scenario::{CONSUMER, PlannedEvent, Scenario, TYPES_MAX};
use super::situations::Met;

/// Number of steps without time advancing that counts as an endless loop.
const STEPS_PER_MOMENT_MAX: u32 = 4_000;

/// Identifies a process across the restarts of its relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProcessId {
    pub relay: usize,
    incarnation: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub sender: ProcessId,
    pub id: PublishId,
    pub row: usize,
}

#[derive(Debug)]
pub(super) enum Step {
    Commit(PlannedEvent),
    /// Checks the progress, and commits a healthy event if faulty ones need it.
    Review,
    Chaos,
    Start(usize),
    /// The database runs the transaction of this command, even if its relay has crashed.
    Transaction(ProcessId, Command),
    Unlock,
    Input(ProcessId, Input),
    Request(Request),
    LockWaitEnds(Request),
    HandlerEnds(Request, Response),
    /// A response or the timeout reaches the relay.
    Response(Request, Response),
}

/// An event, with its state at the endpoint.
#[derive(Debug)]
pub(super) struct EventState {
    pub plan: PlannedEvent,
    /// Whether P2 covers the event.
    pub has_bounded_delay: bool,
    pub marker: Marker,
    pub handler_runs: u32,
    /// The failed pushes that may count as attempts, and the expired claims, which always do.
    pub failures: u32,
    /// The column `last_error`.
    pub last_error: Option<String>,
    /// The end of the delay that the last failure was settled with.
    pub retry_at: Monotonic,
}

#[derive(Debug)]
pub(super) struct Connection {
    pub request: Request,
    event: Arc<Event>,
    has_timed_out: bool,
}

#[derive(Debug)]
pub(super) struct Process<'r> {
    pub id: ProcessId,
    engine: Relay<Seeded>,
    pub observer: Observer<'r>,
    /// The requests whose connection is open.
    pub connections: BTreeMap<PublishId, Connection>,
    pub paused_until: Monotonic,
}

pub(super) struct Run<'r> {
    pub scenario: &'r Scenario,
    /// The running process of each relay.
    pub processes: Vec<Option<Process<'r>>>,
    pub store: SimStore,
    /// The committed events, by row number.
    pub events: Vec<EventState>,
    pub draw: Seeded,
    pub injections: &'r mut Injections,
    pub log: &'r mut RunLog,
    pub is_finished: bool,
    /// When each event type was first pushed.
    pub first_pushes: [Option<Duration>; TYPES_MAX],
    steps: Queue<Step>,
    /// Counts the scheduled steps, so that simultaneous ones keep their order.
    scheduled: u64,
    start: Monotonic,
}

impl<'r> Run<'r> {
    pub fn new(scenario: &'r Scenario, injections: &'r mut Injections, log: &'r mut RunLog) -> Self {
        // The table checks dead letters against this policy.
        let checked = RelaySettings { retry: scenario.retry(), ..scenario.settings.clone() };
        Self {
            scenario,
            first_pushes: [None; TYPES_MAX],
            processes: (0..scenario.relays).map(|_| None).collect(),
            store: SimStore::new(&checked, None),
            events: Vec::new(),
            draw: Seeded::new(scenario.seed),
            injections,
            is_finished: false,
            steps: Queue::new(),
            scheduled: 0,
            start: log.now,
            log,
        }
    }

    /// Runs until every event has ended, or an invariant is violated.
    pub fn finish(mut self) {
        for event in &self.scenario.events {
            self.schedule(event.at, Step::Commit(*event));
        }
        for relay in 0..self.scenario.relays {
            let delay = self.span(200);
            self.schedule(delay, Step::Start(relay));
        }
        self.schedule(Duration::ZERO, Step::Chaos);
        self.schedule(Duration::ZERO, Step::Review);

        let mut steps_at_this_moment = 0;
        while self.log.violation.is_none() && !self.is_finished {
            let before = self.log.now;
            self.step();
            steps_at_this_moment = if self.log.now > before { 0 } else { steps_at_this_moment + 1 };
            let advances = steps_at_this_moment < STEPS_PER_MOMENT_MAX;
            require!(self.log, "L0", None, advances, "endless loop: time does not advance");
        }
    }

    /// Runs the earliest timer or scheduled step.
    fn step(&mut self) {
        let timer_of = |process: &Process| {
            Some((process.engine.next_timer()?.max(process.paused_until), process.id.relay))
        };
        let timer = self.processes.iter().flatten().filter_map(timer_of).min();
        if let Some((at, relay)) = timer.filter(|(at, _)| Some(*at) < self.steps.next_at()) {
            self.log.now = self.log.now.max(at);
            return self.feed(relay, Input::Timer);
        }

        let (at, step) = self.steps.pop().expect("a review is always scheduled");
        self.log.now = at;
        match step {
            Step::Commit(event) => self.commit(event),
            Step::Review => self.review(),
            Step::Chaos => self.chaos(),
            Step::Start(relay) => self.start(relay),
            Step::Transaction(sender, command) => self.transact(sender, command),
            Step::Unlock => self.store.unlock_all(),
            Step::Request(request) => self.receive_request(request),
            Step::LockWaitEnds(request) => self.lock_marker(request),
            Step::HandlerEnds(request, response) => self.end_handler(request, response),
            Step::Input(to, _) | Step::Response(Request { sender: to, .. }, _) => self.deliver(to, step),
        }
    }

    /// Passes an input or a response to its process. A suspended process gets it when it resumes.
    fn deliver(&mut self, to: ProcessId, step: Step) {
        let Some(paused_until) = self.process_of(to).map(|process| process.paused_until) else { return };
        match step {
            _ if paused_until > self.log.now => self.schedule(paused_until.since(self.log.now), step),
            Step::Input(_, input) => self.feed(to.relay, input),
            Step::Response(request, response) => self.receive_response(request, response),
            _ => unreachable!("only inputs and responses are delivered"),
        }
    }

    pub fn commit(&mut self, plan: PlannedEvent) {
        let number = self.events.len();
        let kind = if plan.payload.is_faulty() { RowKind::Invalid } else { RowKind::Plain };
        let aggregate = plan.aggregate.unwrap_or(usize::MAX - number);
        let mut row = Row { aggregate: Some(aggregate), ..Row::new(number, kind, 0, 0) };
        // The row number keeps the creation times of a batch distinct.
        let created_at_micros = i64::try_from(plan.at.as_micros() + number as u128).ok();
        row.given = Some(Event { event_type: plan.event_type.to_string(), created_at_micros, ..row.event() });
        self.store.insert(row);
        self.store.commit(self.log, number);

        self.events.push(EventState {
            plan,
            has_bounded_delay: has_bounded_delay(self.scenario, plan),
            marker: Marker::Absent,
            handler_runs: 0,
            failures: 0,
            last_error: None,
            retry_at: self.log.now,
        });
    }

    fn start(&mut self, relay: usize) {
        let Scenario { settings, can_wake, .. } = self.scenario;
        let draw = Seeded::new(self.draw.number());
        let mut engine = Relay::new(settings.clone(), self.scenario.routes(), draw, self.log.now);
        if *can_wake {
            engine.allow_waking();
        }

        self.log.note(Actor::Relay(relay), "starts", None, 0);
        self.processes[relay] = Some(Process {
            id: ProcessId { relay, incarnation: self.draw.number() },
            engine,
            observer: Observer::new(self.scenario),
            connections: BTreeMap::new(),
            paused_until: self.log.now,
        });
        self.feed(relay, Input::Readiness(DestinationName::new(CONSUMER), Readiness::Accepting));
    }

    /// Ends a process, and starts its successor soon. Its requests and transactions stay in transit.
    pub fn replace(&mut self, relay: usize, what: &'static str) {
        self.processes[relay] = None;
        self.log.note(Actor::Relay(relay), what, None, 0);
        let delay = self.span(3_000);
        self.schedule(delay, Step::Start(relay));
    }

    /// Passes an input to the engine, and executes the resulting commands.
    fn feed(&mut self, relay: usize, input: Input) {
        let now = self.log.now;
        let Some(process) = &mut self.processes[relay] else { return };
        let sender = process.id;
        process.observer.record_input(self.log, &input);
        process.engine.handle(now, input);
        let recalled =
            self.store.recall(now, &mut process.engine, |row| self.events[row].last_error.as_ref());
        self.log.met.meet_if(recalled > 0, Met::Recalled);

        while let Some(process) = &mut self.processes[relay] {
            let Some(command) = process.engine.next_command() else {
                return process.observer.check_held_rows(self.log, process.engine.held());
            };
            process.observer.record_command(self.log, &command);
            for row in process.observer.abandoned_rows.drain(..) {
                self.events[row].failures += 1;
            }
            match command {
                Command::Report(_) => {}
                Command::Stopped => self.replace(relay, "has stopped"),
                _ if self.inject(Fault::CrashPoints, 1) => self.replace(relay, "is killed"),
                Command::Publish(id, mode, publish) => self.push(sender, id, mode, publish),
                Command::Claim(_)
                | Command::Settle(_)
                | Command::Renew(_)
                | Command::Sweep(_)
                | Command::ShareTrouble(_) => {
                    let delay = self.store_delay();
                    self.schedule(delay, Step::Transaction(sender, command));
                }
            }
        }
    }

    fn push(&mut self, sender: ProcessId, id: PublishId, mode: PublishMode, publish: Publish) {
        let now = self.log.now;
        let row = number(&publish.event.id);
        let request = Request { sender, id, row };
        self.log.note(Actor::Relay(sender.relay), "pushes", Some(row), 0);
        self.check_row_is_ready(row);
        self.store.row_mut(row).publishes += 1;

        let delay = self.span(5);
        self.schedule(delay, Step::Request(request));
        self.schedule(publish.deadline.since(now), Step::Response(request, Response::TimedOut));

        let Some(process) = &mut self.processes[sender.relay] else { return };
        process.observer.record_push(self.log, id, mode, &publish);
        process.connections.insert(id, Connection { request, event: publish.event, has_timed_out: false });
    }

    /// Reports a response or the timeout of a request to the engine. The connection stays open after a timeout.
    fn receive_response(&mut self, request: Request, response: Response) {
        let now = self.log.now;
        let Request { sender, id, row } = request;
        let Some(process) = &mut self.processes[sender.relay] else { return };
        let Some(connection) = process.connections.remove(&id) else { return };
        let outcome = response.outcome(&connection.event);
        self.log.note(Actor::Relay(sender.relay), response.word(), Some(row), 0);

        if connection.has_timed_out {
            self.log.met.meet_if(response != Response::ConnectionLost, Met::HandlerOutlivedRequest);
            process.observer.record_late_response(self.log, id, response);
            process.engine.free_slot(now, id, &outcome);
            return self.feed(sender.relay, Input::Timer);
        }

        if response == Response::TimedOut {
            process.connections.insert(id, Connection { has_timed_out: true, ..connection });
            process.engine.keep_slot(now, id);
        }
        process.observer.record_response(self.log, id, response);
        self.events[row].failures += u32::from(response.is_attempt(self.scenario.attempts_max.is_some()));
        self.feed(sender.relay, Input::Outcome(id, outcome));
    }

    /// Returns the process, unless it has ended.
    pub fn process_of(&mut self, id: ProcessId) -> Option<&mut Process<'r>> {
        self.processes[id.relay].as_mut().filter(|process| process.id == id)
    }

    pub fn schedule(&mut self, delay: Duration, step: Step) {
        self.scheduled += 1;
        self.steps.push(self.log.now.plus(delay), self.scheduled, step);
    }

    /// Returns a random duration of 1 to `longest` milliseconds.
    pub fn span(&mut self, longest: u64) -> Duration {
        millis(1 + self.draw.below(longest))
    }

    pub fn elapsed(&self) -> Duration {
        self.log.now.since(self.start)
    }
}
