//! Relays with their table and an HTTP destination, which a script drives and watches from outside.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::lease::{Publish, PublishId};
use consign_core::outcome::Outcome;
use consign_core::ports::{Readiness, StoreError};
use consign_core::relay::failures::recall::Recall;
use consign_core::relay::{Command, DeadHead, Input, Relay, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, Limits, RouteTable, Rule, Template};
use consign_core::time::Monotonic;

use crate::broker::{confirmed, returned, timed_out};
use crate::draw::Seeded;
use crate::options::millis;
use crate::queue::Queue;
use crate::store::{Status, number};

use super::table::Table;

/// The destination under test.
const RECEIVER: &str = "app";
/// The name of a broker, and the type of its events.
pub const BROKER: &str = "broker";
/// A type for that broker, to which nothing subscribes.
pub const UNBOUND: &str = "broker.unbound";
/// The round trips of a transaction before it takes effect, and again until the relay has its answer.
const ROUND_TRIPS: u32 = 3;

/// The config of a run.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub is_provider: bool,
    pub is_ordered: bool,
    pub relays: usize,
    pub concurrency: usize,
    pub timeout: Duration,
    pub lease: Duration,
    /// The user's `attempts_max`.
    pub limit: Option<u32>,
    /// Whether the outbox also has events for a broker.
    pub has_broker: bool,
    pub round_trip: Duration,
}

impl Setup {
    /// The config of `consign init --push-to`.
    pub const INIT: Self = Self {
        is_provider: false,
        is_ordered: true,
        relays: 1,
        concurrency: 8,
        timeout: Duration::from_secs(15),
        lease: Duration::from_secs(30),
        limit: None,
        has_broker: false,
        round_trip: Duration::from_micros(500),
    };
    /// The config that a client package writes for its worker, with eight handlers.
    pub const WORKER: Self = Self { lease: Duration::from_secs(20), ..Self::INIT };
    pub const PROVIDER: Self = Self { is_provider: true, is_ordered: false, ..Self::INIT };

    fn retry(&self) -> RetryPolicy {
        let (base, cap, attempts_max, min_age_before_dead) = match (self.is_provider, self.limit) {
            (true, _) => (5, 3_600, 20, Duration::from_hours(72)),
            (false, None) => (1, 900, 10, Duration::from_mins(15)),
            (false, Some(limit)) => (1, 900, limit, Duration::ZERO),
        };
        let [base, cap] = [base, cap].map(Duration::from_secs);
        RetryPolicy { base, cap, jitter: 0.5, attempts_max, min_age_before_dead, ..RetryPolicy::default() }
    }

    fn routes(&self) -> RouteTable {
        let [name, broker] = [RECEIVER, BROKER].map(DestinationName::new);
        let rule = |event_type: &str, destination: &DestinationName| Rule {
            event_type: event_type.into(),
            destination: destination.clone(),
            key: Template::parse("{event_type}").expect("the template is valid"),
            retry: None,
        };
        let mut rules = Vec::from_iter(self.has_broker.then(|| rule("broker*", &broker)));
        let names = [name.clone()].into_iter().chain(self.has_broker.then_some(broker)).collect();
        rules.extend(self.is_provider.then(|| rule("*", &name)));

        let mut routes = RouteTable::new(rules, names);
        if !self.is_provider {
            routes = routes.with_push_rule(rule("*", &name));
        }
        if self.has_broker && self.is_ordered {
            routes = routes.with_separate_orders(Vec::new());
        }
        if self.limit.is_some() {
            routes.limit_push_attempts(RECEIVER, name.clone());
        }
        let limits = Limits { window: self.concurrency, deadline: self.timeout };
        routes.with_retry(BTreeMap::from([(name.clone(), self.retry())])).with_limits(name, limits)
    }
}

/// What the receiver knows about a call.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    /// The time since the start of the run.
    pub at: Duration,
    /// The event's group, by which a script tells its events apart.
    pub group: &'static str,
    /// A random number from 0 to 1.
    pub luck: f64,
}

/// How long a call takes, and its outcome.
pub type Answer = (Duration, Outcome);

/// What has happened to an event.
#[derive(Debug)]
pub struct History {
    group: &'static str,
    pub runs: u64,
    /// When its last run started, and in which relay.
    pub last_run: Option<(Duration, usize)>,
    is_accepted: bool,
    /// When the row became SENT or DEAD.
    pub ended_at: Option<Duration>,
}

#[derive(Debug)]
enum Step {
    Transaction(Command),
    Recall(Recall),
    Recalled(Recall, u32),
    Input(Input),
    /// A push times out, and its connection stays open.
    Timeout(PublishId),
    LateAnswer(PublishId, Outcome),
}

pub struct System {
    /// When each failed call started.
    pub failed_calls: Vec<Duration>,
    /// The most handlers that have run at once.
    pub handlers_max: usize,
    /// The ends of the running handlers.
    handlers: Vec<Monotonic>,
    answer: Box<dyn FnMut(Call) -> Answer>,
    histories: Vec<History>,
    setup: Setup,
    /// Each relay with the number of its process, and its next timer.
    relays: Vec<(u64, Relay<Seeded>, Option<Monotonic>)>,
    table: Table,
    steps: Queue<(usize, u64, Step)>,
    draw: Seeded,
    clock: Monotonic,
}

impl System {
    pub fn new(seed: u64, setup: Setup, answer: impl FnMut(Call) -> Answer + 'static) -> Self {
        let mut system = Self {
            failed_calls: Vec::new(),
            handlers_max: 0,
            handlers: Vec::new(),
            answer: Box::new(answer),
            histories: Vec::new(),
            setup,
            relays: Vec::new(),
            table: Table::default(),
            steps: Queue::new(),
            draw: Seeded::new(seed),
            clock: Monotonic::default(),
        };
        system.table.is_ordered = setup.is_ordered;
        system.relays = (0..setup.relays).map(|_| system.start_relay()).collect();
        system
    }

    fn start_relay(&mut self) -> (u64, Relay<Seeded>, Option<Monotonic>) {
        let defaults = if self.setup.is_ordered {
            RelaySettings::ordered(DeadHead::Block)
        } else {
            RelaySettings::default()
        };
        let settings = RelaySettings { lease: self.setup.lease, ..defaults };
        let mut relay =
            Relay::new(settings, self.setup.routes(), Seeded::new(self.draw.number()), self.clock);
        relay.allow_waking();
        for name in [RECEIVER, BROKER] {
            relay.handle(self.clock, Input::Readiness(DestinationName::new(name), Readiness::Accepting));
        }
        (self.draw.number(), relay, Some(self.clock))
    }

    /// Kills the first relay, and starts a new one.
    pub fn restart(&mut self) {
        self.relays[0] = self.start_relay();
    }

    /// Commits events without an aggregate in one transaction.
    pub fn commit(&mut self, event_type: &str, group: &'static str, count: usize) {
        (0..count).for_each(|_| self.commit_to(None, event_type, group));
    }

    pub fn commit_to(&mut self, aggregate: Option<usize>, event_type: &str, group: &'static str) {
        self.table.insert(self.clock, event_type.into(), aggregate);
        self.histories.push(History { group, runs: 0, last_run: None, is_accepted: false, ended_at: None });
    }

    pub fn run(&mut self, span: Duration) {
        let until = self.clock.plus(span);
        loop {
            let timer =
                self.relays.iter().enumerate().filter_map(|(relay, (.., at))| Some(((*at)?, relay))).min();
            let next =
                [timer.map(|(at, _)| at), self.steps.next_at()].into_iter().flatten().fold(until, Ord::min);
            self.clock = self.clock.max(next);

            match timer {
                _ if next == until => return,
                Some((at, relay)) if at == next => self.feed(relay, Input::Timer),
                Some(_) | None => {
                    let (_, (relay, process, step)) = self.steps.pop().expect("a step is next");
                    if self.relays[relay].0 == process {
                        self.take_step(relay, step);
                    }
                }
            }
        }
    }

    /// Commits one event of each type and group after each `interval`.
    pub fn run_traffic(&mut self, span: Duration, interval: Duration, events: &[(&str, &'static str)]) {
        for _ in 0..span.as_millis() / interval.as_millis() {
            events.iter().for_each(|(event_type, group)| self.commit(event_type, group, 1));
            self.run(interval);
        }
    }

    /// Runs until all events of this group have ended, for `span` at most. Returns how long that took.
    pub fn run_until_ended(&mut self, group: &str, span: Duration) -> Duration {
        let began = self.now();
        while self.now() < began + span && self.histories(group).any(|history| history.ended_at.is_none()) {
            self.run(Duration::from_secs(1));
        }
        let ended_at = self.histories(group).map(|history| history.ended_at.unwrap_or(self.now())).max();
        ended_at.unwrap_or_default().saturating_sub(began)
    }

    pub fn now(&self) -> Duration {
        self.clock.since_origin()
    }

    pub fn histories(&self, group: &str) -> impl Iterator<Item = &History> {
        self.histories.iter().filter(move |history| history.group == group)
    }

    fn rows(&self, group: &str) -> impl Iterator<Item = (&super::table::Row, &History)> {
        self.table.rows.iter().zip(&self.histories).filter(move |(_, history)| history.group == group)
    }

    pub fn runs(&self, group: &str) -> u64 {
        self.histories(group).map(|history| history.runs).sum()
    }

    pub fn dead_letters(&self, group: &str) -> u64 {
        self.rows(group).filter(|(row, _)| row.status == Status::Dead).count() as u64
    }

    /// Returns the mean number of updates to a row of this group, rounded up.
    pub fn updates_per_row(&self, group: &str) -> u64 {
        self.rows(group).map(|(row, _)| row.updates).sum::<u64>().div_ceil(self.rows(group).count() as u64)
    }

    /// Returns how long this `percent` of the group's events have waited at most for the start of their successful call.
    pub fn wait(&self, group: &str, percent: usize) -> Duration {
        let wait = |(row, history): (&super::table::Row, &History)| {
            let accepted = history.last_run.filter(|_| history.is_accepted);
            accepted.map_or(self.now(), |(at, _)| at).saturating_sub(row.created_at.since_origin())
        };
        let mut waits: Vec<Duration> = self.rows(group).map(wait).collect();
        waits.sort_unstable();
        waits[(waits.len() - 1) * percent / 100]
    }

    fn take_step(&mut self, relay: usize, step: Step) {
        let now = self.clock;
        let engine = &mut self.relays[relay].1;
        let input = match step {
            Step::Input(input) => input,
            Step::Transaction(command) => {
                self.table.set_types_aside(now, engine.routes().set_aside_types());
                let input = self.transact(command);
                return self.schedule_in_database(relay, Step::Input(input));
            }
            Step::Recall(recall) => {
                let rows = self.table.recall(now, &recall);
                return self.schedule_in_database(relay, Step::Recalled(recall, rows));
            }
            Step::Recalled(recall, rows) => {
                engine.finish_recall(now, &recall, rows);
                Input::Timer
            }
            Step::Timeout(id) => {
                engine.keep_slot(now, id);
                Input::Outcome(id, timed_out())
            }
            Step::LateAnswer(id, outcome) => {
                engine.free_slot(now, id, &outcome);
                Input::Timer
            }
        };
        self.feed(relay, input);
    }

    /// Passes an input to an engine, and schedules the resulting commands.
    fn feed(&mut self, relay: usize, input: Input) {
        self.relays[relay].1.handle(self.clock, input);
        if let Some(recall) = self.relays[relay].1.poll_recall(self.clock) {
            self.schedule_in_database(relay, Step::Recall(recall));
        }

        while let Some(command) = self.relays[relay].1.next_command() {
            match command {
                Command::Publish(id, _, publish) => self.call(relay, id, &publish),
                Command::Report(_) | Command::Stopped => {}
                Command::Claim(_)
                | Command::Settle(_)
                | Command::Renew(_)
                | Command::Sweep(_)
                | Command::ShareTrouble(_) => {
                    self.schedule_in_database(relay, Step::Transaction(command));
                }
            }
        }
        let (_, engine, timer) = &mut self.relays[relay];
        *timer = engine.next_timer();
        assert!(timer.is_none_or(|at| at > self.clock), "the relay asks for a timer that has passed");
    }

    fn transact(&mut self, command: Command) -> Input {
        let now = self.clock;
        match command {
            Command::Claim(request) => Input::Claimed(self.table.claim(now, &request)),
            Command::Settle(batch) => {
                let answers =
                    batch.settlements.iter().map(|settlement| self.table.settle(now, settlement)).collect();
                for row in batch.settlements.iter().map(|settlement| number(settlement.id())) {
                    if matches!(self.table.rows[row].status, Status::Sent | Status::Dead) {
                        self.histories[row].ended_at.get_or_insert(now.since_origin());
                    }
                }
                Input::Settled(batch, answers)
            }
            Command::Renew(renewal) => {
                let answers = self.table.renew(now, &renewal);
                Input::Renewed(renewal, answers)
            }
            Command::Sweep(request) => Input::Swept(self.table.sweep(now, request.delay)),
            Command::ShareTrouble(_) => Input::TroubleUnshared(StoreError::Schema("no such table".into())),
            Command::Publish(..) | Command::Report(_) | Command::Stopped => unreachable!("no transaction"),
        }
    }

    fn call(&mut self, relay: usize, id: PublishId, publish: &Publish) {
        let row = number(&publish.event.id);
        assert!(
            !self.setup.is_ordered || !self.table.is_behind(row),
            "event {row} has overtaken its predecessor"
        );
        // The adapter has stored the late answer of a handler.
        if self.histories[row].is_accepted && self.setup.timeout <= Setup::INIT.timeout {
            return self.schedule(relay, millis(1), Step::Input(Input::Outcome(id, confirmed())));
        }

        let at = self.now();
        let is_broker = publish.route.destination.as_str() == BROKER;
        let call = Call {
            at,
            group: self.histories[row].group,
            luck: f64::from(self.draw.below_u32(1_000)) / 1_000.0,
        };
        let (usual, outcome) = match (is_broker, publish.event.event_type.as_str()) {
            (true, UNBOUND) => (millis(2), returned()),
            (true, _) => (millis(2), confirmed()),
            (false, _) => (self.answer)(call),
        };
        // Quick calls vary by half of their duration.
        let duration = if usual < Duration::from_secs(1) {
            usual * (50 + self.draw.below_u32(100)) / 100
        } else {
            usual
        };

        let history = &mut self.histories[row];
        history.runs += 1;
        history.last_run = Some((at, relay));
        history.is_accepted = outcome == confirmed();
        self.failed_calls.extend((!history.is_accepted).then_some(at));
        self.handlers.retain(|ends| *ends > self.clock);
        self.handlers.extend((!is_broker).then_some(self.clock.plus(duration)));
        self.handlers_max = self.handlers_max.max(self.handlers.len());

        let timeout = publish.deadline.since(self.clock);
        if duration < timeout {
            self.schedule(relay, duration, Step::Input(Input::Outcome(id, outcome)));
        } else if self.setup.is_provider {
            self.schedule(relay, timeout, Step::Input(Input::Outcome(id, timed_out())));
        } else {
            self.schedule(relay, timeout, Step::Timeout(id));
            self.schedule(relay, duration, Step::LateAnswer(id, outcome));
        }
    }

    fn schedule_in_database(&mut self, relay: usize, step: Step) {
        let delay = self.setup.round_trip * ROUND_TRIPS + Duration::from_micros(self.draw.below(200));
        self.schedule(relay, delay, step);
    }

    fn schedule(&mut self, relay: usize, delay: Duration, step: Step) {
        self.steps.push(self.clock.plus(delay), self.draw.number(), (relay, self.relays[relay].0, step));
    }
}
