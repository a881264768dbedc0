//! One relay with its table and an HTTP destination, which a script drives.

use std::time::Duration;

use consign_core::event::Event;
use consign_core::lease::{Publish, PublishId};
use consign_core::outcome::Outcome;
use consign_core::ports::Readiness;
use consign_core::relay::failures::recall::Recall;
use consign_core::relay::{Command, Input, Relay, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, Limits, RouteTable, Rule, Template};
use consign_core::settle::{Settlement, Transition};
use consign_core::time::Monotonic;

use crate::broker::{confirmed, timed_out};
use crate::draw::Seeded;
use crate::log::RunLog;
use crate::options::millis;
use crate::queue::Queue;
use crate::store::{Row, RowKind, SimStore, Status, number};

/// The time of a quick answer.
pub const QUICK: Duration = millis(20);
/// The destination under test.
const RECEIVER: &str = "app";
/// The destination and the type of the events that do not go to [`RECEIVER`].
const OTHER: &str = "other";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receiver {
    Provider,
    /// A provider, in a relay that has a second destination.
    ProviderBesideOther,
    Handlers,
    /// Handlers whose user has set `attempts_max`.
    HandlersWithLimit,
}

/// The config of a run.
#[derive(Clone, Debug)]
pub struct Setup {
    pub receiver: Receiver,
    pub concurrency: usize,
    pub settings: RelaySettings,
}

impl Setup {
    /// Returns the defaults for this receiver, except that the relay polls less often.
    pub fn new(receiver: Receiver) -> Self {
        let (base, cap, attempts_max, min_age_before_dead) = match receiver {
            Receiver::Provider | Receiver::ProviderBesideOther => (5, 3_600, 20, Duration::from_hours(72)),
            Receiver::Handlers => (1, 60, 5, Duration::from_mins(15)),
            Receiver::HandlersWithLimit => (1, 60, 3, Duration::ZERO),
        };
        let retry = RetryPolicy {
            base: Duration::from_secs(base),
            cap: Duration::from_secs(cap),
            jitter: 0.5,
            attempts_max,
            min_age_before_dead,
            ..RetryPolicy::default()
        };
        let settings =
            RelaySettings { retry, poll_min: millis(50), poll_max: millis(250), ..RelaySettings::default() };
        Self { receiver, concurrency: 8, settings }
    }

    fn routes(&self) -> RouteTable {
        let [name, other] = [RECEIVER, OTHER].map(DestinationName::new);
        let rule = |event_type: &str, destination: &DestinationName| Rule {
            event_type: event_type.into(),
            destination: destination.clone(),
            key: Template::parse("{event_type}").expect("the template is valid"),
            retry: None,
        };
        let mut routes = match self.receiver {
            Receiver::Provider => RouteTable::new(vec![rule("*", &name)], vec![name.clone()]),
            Receiver::ProviderBesideOther => {
                RouteTable::new(vec![rule(OTHER, &other), rule("*", &name)], vec![name.clone(), other])
            }
            Receiver::Handlers | Receiver::HandlersWithLimit => {
                RouteTable::new(Vec::new(), vec![name.clone()]).with_push_rule(rule("*", &name))
            }
        };
        if self.receiver == Receiver::HandlersWithLimit {
            routes.limit_push_attempts(RECEIVER, name.clone());
        }
        routes.with_limits(name, Limits { window: self.concurrency, deadline: Duration::from_secs(15) })
    }
}

/// What the receiver knows about a call.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    /// The time since the start of the run.
    pub at: Duration,
    pub row: usize,
    pub event_type: &'static str,
}

/// How long a call takes, and its outcome.
pub type Answer = (Duration, Outcome);

#[derive(Debug)]
struct EventState {
    event_type: &'static str,
    committed_at: Duration,
    /// When the first successful call started.
    accepted_at: Option<Duration>,
    last_error: Option<String>,
}

#[derive(Debug)]
enum Step {
    Transaction(Command),
    Recall(Recall),
    Input(Input),
    /// A push times out, and its connection stays open.
    Timeout(PublishId),
    LateAnswer(PublishId, Outcome),
}

pub struct System {
    pub calls: Vec<Call>,
    /// The number of updates to rows.
    pub writes: u64,
    /// The events belong to this many aggregates, in turn.
    pub aggregates: usize,
    pub answer: Box<dyn FnMut(Call) -> Answer>,
    events: Vec<EventState>,
    setup: Setup,
    relay: Relay<Seeded>,
    store: SimStore,
    steps: Queue<Step>,
    draw: Seeded,
    log: RunLog,
}

impl System {
    pub fn new(seed: u64, setup: Setup, answer: impl FnMut(Call) -> Answer + 'static) -> Self {
        let log = RunLog::new(Monotonic::default(), false);
        let mut draw = Seeded::new(seed);
        Self {
            calls: Vec::new(),
            writes: 0,
            aggregates: usize::MAX,
            answer: Box::new(answer),
            events: Vec::new(),
            relay: start_relay(&setup, &mut draw, log.now),
            store: SimStore::new(&setup.settings, None),
            setup,
            steps: Queue::new(),
            draw,
            log,
        }
    }

    /// Commits events in one transaction.
    pub fn commit(&mut self, event_type: &'static str, count: usize) {
        for _ in 0..count {
            let number = self.events.len();
            let mut row = Row::new(number, RowKind::Plain, 0, 0);
            row.aggregate = Some(number % self.aggregates);
            // The row number keeps the creation times distinct.
            let created_at_micros = i64::try_from(self.now().as_micros() + number as u128).ok();
            row.given = Some(Event { event_type: event_type.into(), created_at_micros, ..row.event() });
            self.store.insert(row);
            self.store.commit(&mut self.log, number);

            let committed_at = self.now();
            self.events.push(EventState { event_type, committed_at, accepted_at: None, last_error: None });
        }
    }

    /// Makes a row due, as `consign retry` does.
    pub fn retry(&mut self, row: usize) {
        self.store.row_mut(row).available_at = self.store.clock(self.log.now);
    }

    /// Returns a relay that has just started, and has not run yet.
    pub fn new_relay(&mut self) -> Relay<Seeded> {
        start_relay(&self.setup, &mut self.draw, self.log.now)
    }

    /// Waits until the relay holds no rows, and returns it. `successor` runs from then on.
    pub fn replace_relay(&mut self, successor: Relay<Seeded>) -> Relay<Seeded> {
        while self.steps.next_at().is_some() || self.relay.held() > 0 {
            self.run(millis(1));
        }
        std::mem::replace(&mut self.relay, successor)
    }

    pub fn run(&mut self, span: Duration) {
        let until = self.log.now.plus(span);
        self.feed(Input::Timer);
        loop {
            let timer = self.relay.next_timer();
            let next = [timer, self.steps.next_at()].into_iter().flatten().fold(until, Ord::min);
            self.log.now = self.log.now.max(next);

            if next == until {
                return assert_eq!(self.log.violation, None);
            } else if Some(next) == timer {
                self.feed(Input::Timer);
            } else if let Some((_, step)) = self.steps.pop() {
                self.take_step(step);
            }
        }
    }

    /// Commits an event after each `interval`.
    pub fn run_traffic(&mut self, span: Duration, event_type: &'static str, interval: Duration) {
        for _ in 0..span.as_millis() / interval.as_millis() {
            self.commit(event_type, 1);
            self.run(interval);
        }
    }

    /// Runs until all events of this type are SENT, for `span` at most. Returns how many seconds that took.
    pub fn seconds_until_sent(&mut self, event_type: &str, span: Duration) -> u64 {
        let mut seconds = 0;
        while seconds < span.as_secs()
            && self.count(event_type, Status::Sent) < self.of_type(event_type).count()
        {
            self.run(Duration::from_secs(1));
            seconds += 1;
        }
        seconds
    }

    fn now(&self) -> Duration {
        self.log.now.since_origin()
    }

    pub fn count(&self, event_type: &str, status: Status) -> usize {
        self.of_type(event_type).filter(|row| self.store.row(*row).status == status).count()
    }

    /// Returns the most seconds that an event of this type has waited for the start of its successful call.
    pub fn longest_wait(&self, event_type: &str) -> u64 {
        let wait =
            |event: &EventState| event.accepted_at.unwrap_or(self.now()).saturating_sub(event.committed_at);
        self.of_type(event_type).map(|row| wait(&self.events[row])).max().unwrap_or_default().as_secs()
    }

    /// Returns how many events were accepted before an earlier one of their aggregate.
    pub fn count_overtakers(&self) -> u64 {
        let mut latest = vec![Duration::ZERO; self.aggregates];
        let mut overtakers = 0;
        for (row, event) in self.events.iter().enumerate() {
            let accepted_at = event.accepted_at.unwrap_or(Duration::MAX);
            let latest = &mut latest[row % self.aggregates];
            overtakers += u64::from(accepted_at < *latest);
            *latest = accepted_at.max(*latest);
        }
        overtakers
    }

    fn of_type(&self, event_type: &str) -> impl Iterator<Item = usize> {
        (0..self.events.len()).filter(move |row| self.events[*row].event_type == event_type)
    }

    fn take_step(&mut self, step: Step) {
        let now = self.log.now;
        let input = match step {
            Step::Input(input) => input,
            Step::Transaction(command) => self.transact(command),
            Step::Recall(recall) => {
                let rows = self.store.make_due(now, &recall, |row| self.events[row].last_error.as_ref());
                self.writes += u64::from(rows);
                self.relay.finish_recall(now, &recall, rows);
                Input::Timer
            }
            Step::Timeout(id) => {
                self.relay.keep_slot(now, id);
                Input::Outcome(id, timed_out())
            }
            Step::LateAnswer(id, outcome) => {
                self.relay.free_slot(now, id, &outcome);
                Input::Timer
            }
        };
        self.feed(input);
    }

    /// Passes an input to the engine, and schedules the resulting commands.
    fn feed(&mut self, input: Input) {
        self.relay.handle(self.log.now, input);
        if let Some(recall) = self.relay.poll_recall(self.log.now) {
            // A recall searches the table, and so takes longer than the other transactions.
            self.schedule(millis(100), Step::Recall(recall));
        }

        while let Some(command) = self.relay.next_command() {
            match command {
                Command::Publish(id, _, publish) => self.call(id, &publish),
                Command::Report(_) | Command::Stopped => {}
                Command::Claim(_) | Command::Settle(_) | Command::Sweep(_) | Command::ShareTrouble(_) => {
                    let delay = millis(1 + self.draw.below(20));
                    self.schedule(delay, Step::Transaction(command));
                }
            }
        }
    }

    fn transact(&mut self, command: Command) -> Input {
        let now = self.log.now;
        match command {
            Command::Claim(request) => {
                let claimed = self.store.claim(&mut self.log, &request);
                self.writes += claimed.claims.len() as u64;
                Input::Claimed(claimed)
            }
            Command::Settle(batch) => {
                batch.settlements.iter().for_each(|settlement| self.record_settlement(settlement));
                let answers = self.store.settle(&mut self.log, &batch);
                Input::Settled(batch, answers)
            }
            Command::Sweep(request) => Input::Swept(self.store.sweep(&mut self.log, request)),
            Command::ShareTrouble(notes) => Input::Trouble(self.store.share_trouble(now, now, &notes)),
            Command::Publish(..) | Command::Report(_) | Command::Stopped => unreachable!("no transaction"),
        }
    }

    fn record_settlement(&mut self, settlement: &Settlement) {
        self.writes += 1;
        if let Transition::Retry { why, .. } | Transition::Release { why, .. } = settlement.to()
            && !why.is_empty()
        {
            self.events[number(settlement.id())].last_error = Some(why.clone());
        }
    }

    fn call(&mut self, id: PublishId, publish: &Publish) {
        let row = number(&publish.event.id);
        // The adapter has stored the late answer of a handler.
        if self.events[row].accepted_at.is_some() {
            return self.schedule(Duration::ZERO, Step::Input(Input::Outcome(id, confirmed())));
        }

        let call = Call { at: self.now(), row, event_type: self.events[row].event_type };
        let (duration, outcome) = (self.answer)(call);
        self.calls.push(call);
        if outcome == confirmed() {
            self.events[row].accepted_at = Some(call.at);
            self.store.row_mut(row).copies_since_reset += 1;
        }

        let timeout = publish.deadline.since(self.log.now);
        if duration < timeout {
            self.schedule(duration, Step::Input(Input::Outcome(id, outcome)));
        } else if self.relay.running_push(id).is_some() {
            self.schedule(timeout, Step::Timeout(id));
            self.schedule(duration, Step::LateAnswer(id, outcome));
        } else {
            self.schedule(timeout, Step::Input(Input::Outcome(id, timed_out())));
        }
    }

    fn schedule(&mut self, delay: Duration, step: Step) {
        self.steps.push(self.log.now.plus(delay), self.draw.number(), step);
    }
}

fn start_relay(setup: &Setup, draw: &mut Seeded, now: Monotonic) -> Relay<Seeded> {
    let mut relay = Relay::new(setup.settings.clone(), setup.routes(), Seeded::new(draw.number()), now);
    relay.allow_waking();
    for name in [RECEIVER, OTHER] {
        relay.handle(now, Input::Readiness(DestinationName::new(name), Readiness::Accepting));
    }
    relay
}
