//! Relays that call an HTTP provider which fails for single payloads, declines others, and has outages.
//!
//! The database and the processes work here; `world` breaks those, and `effects` checks calls in doubt. This part checks
//! that each failure is attributed to its real cause (invariants P1 to P4 of `docs/internals/proof/simulator.md`).

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use consign_core::effect::{Answer, Ending, LearntBy, Verdict};
use consign_core::lease::Publish;
use consign_core::outcome::{Outcome, UnknownReason, answer_reason};
use consign_core::ports::Readiness;
use consign_core::relay::{Command, DeadHead, Input, Order, Relay, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, Limits};
use consign_core::settle::Transition;
use consign_core::time::Monotonic;

use crate::book::Book;
use crate::draw::Seeded;
use crate::options::{Fault, Faults, Strikes, millis};
use crate::queue::Queue;
use crate::store::{Nature, Row, SimStore, Status, number};
use crate::trace::Actor;
use crate::world::situations::Met;
use crate::world::{DESTINATIONS, routes};
use crate::{broker, require};

/// The deadline of a call, and the pause that the provider asks for.
pub const DEADLINE: Duration = Duration::from_secs(3);
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// No healthy event becomes a dead letter in so many outages, whatever their timing (P1).
const OUTAGES_MAX: u64 = 3;
/// How long failing events may delay a healthy one (P2). A batch of them looks like an outage until the first success.
const DELAY_MAX: Duration = Duration::from_secs(20);
/// Every event that can end has ended this long after the last outage (P3).
const LIVENESS_BOUND: Duration = Duration::from_mins(20);

/// How a call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The provider answers with this status: 401, 403, 404, 429 or one of 5xx.
    Status(u16),
    /// 429 with `Retry-After`.
    Throttled,
    Hang,
    Reset,
}

impl Symptom {
    pub const ALL: [Self; 9] = [
        Self::Status(401),
        Self::Status(403),
        Self::Status(404),
        Self::Status(429),
        Self::Status(500),
        Self::Status(503),
        Self::Throttled,
        Self::Hang,
        Self::Reset,
    ];

    fn outcome(self) -> Outcome {
        let reason = |status| answer_reason(status, "", b"no");
        match self {
            Self::Status(404) => Outcome::Unroutable { code: 404, text: reason(404) },
            Self::Status(status @ 500..) => Outcome::Unknown(UnknownReason::Inconclusive(reason(status))),
            Self::Status(status) => Outcome::Refused { reason: reason(status), retry_after: None },
            Self::Throttled => Outcome::Refused { reason: reason(429), retry_after: Some(RETRY_AFTER) },
            Self::Hang => broker::timed_out(),
            Self::Reset => broker::connection_lost(),
        }
    }
}

/// What a working provider does with an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payload {
    Healthy,
    /// It fails with the scenario's symptom.
    Failing,
    /// It is declined with this status.
    Declined(u16),
}

/// One run. Times count from its start.
#[derive(Clone, Debug)]
pub struct Scenario {
    pub seed: u64,
    pub relays: usize,
    pub settings: RelaySettings,
    /// Calls at once for each relay.
    pub window: usize,
    /// Events that are inserted at the start, in this order.
    pub batch: Vec<Payload>,
    /// A further healthy event is inserted this often, until the batch has ended and the last outage is over.
    pub healthy_every: Option<Duration>,
    /// While every call fails.
    pub outages: Vec<Range<Duration>>,
    pub symptom: Symptom,
}

/// What became of an event.
#[derive(Clone, Debug)]
pub struct Fate {
    pub payload: Payload,
    pub status: Status,
    pub attempts: u32,
    pub calls: u32,
    /// From its insert to its last settle.
    pub took: Duration,
    /// Every `last_error` that was stored for it.
    pub errors: Vec<String>,
    inserted_at: Monotonic,
    declines: u32,
}

/// Runs a scenario if the seed has one of the provider's faults.
pub fn run(seed: u64, faults: Faults, strikes: &mut Strikes, book: &mut Book) {
    let kinds = [Fault::FailingPayloads, Fault::Declines, Fault::ProviderOutages];
    if !kinds.into_iter().any(|fault| faults.may(fault)) {
        return;
    }
    kinds.into_iter().filter(|fault| faults.may(*fault)).for_each(|fault| strikes.count(fault));
    // Its steps and situations go into the seed's book only if it fails: they would be mistaken for those of `world`.
    let (scenario, mut own) = (Scenario::draw(seed, faults), Book::new(book.now, false));
    let fates = scenario.run(&mut own);
    if own.violation.is_some() {
        scenario.run(book);
    }
    let any = |payload, status| fates.iter().any(|fate| (fate.payload, fate.status) == (payload, status));
    book.met.meet_if(any(Payload::Failing, Status::Dead), Met::FailingPayloadEnded);
    book.met.meet_if(any(Payload::Declined(422), Status::Dead), Met::DeclineRepeated);
    let recovered = |fate: &Fate| fate.payload == Payload::Healthy && fate.attempts > 1;
    book.met.meet_if(fates.iter().any(recovered), Met::OutageCountedAnAttempt);
}

impl Scenario {
    fn draw(seed: u64, faults: Faults) -> Self {
        const OF_SCENARIOS: u64 = 0x7363_656e_6172;
        let mut draw = Seeded::new(seed ^ OF_SCENARIOS);
        let mut batch = Vec::new();
        if faults.may(Fault::FailingPayloads) {
            batch.resize(draw.pick(&[1, 3, 6, 12, 30]), Payload::Failing);
        }
        if faults.may(Fault::Declines) {
            batch.push(Payload::Declined(draw.pick(&[400, 402, 422])));
        }
        batch.resize(batch.len() + draw.index(3), Payload::Healthy);
        let mut outages = Vec::new();
        let mut end = Duration::ZERO;
        for _ in 0..if faults.may(Fault::ProviderOutages) { 1 + draw.below(OUTAGES_MAX) } else { 0 } {
            let (up, down) = (draw.pick(&[1, 500, 3_000]), draw.pick(&[500, 3_000, 20_000]));
            let start = end + millis(draw.below(up));
            end = start + millis(down / 2 + draw.below(down));
            outages.push(start..end);
        }
        let retry = RetryPolicy {
            cap: Duration::from_secs(2),
            attempts_max: 1 + draw.below_u32(4),
            min_age_before_dead: Duration::ZERO,
            max_age: draw.chance(30).then_some(Duration::from_secs(2)),
            ..RetryPolicy::default()
        };
        let order = draw.pick(&[Order::Competing, Order::PerAggregate { dead: DeadHead::Block }]);
        let batch_rows = draw.pick(&[10, 500]);
        Self {
            seed,
            relays: 1 + draw.index(2),
            settings: RelaySettings {
                retry,
                order,
                batch_rows,
                poll_min: millis(50),
                ..RelaySettings::default()
            },
            window: draw.pick(&[4, 8]),
            batch,
            healthy_every: draw.pick(&[None, Some(millis(400)), Some(millis(2_000))]),
            outages,
            symptom: draw.pick(&Symptom::ALL),
        }
    }

    /// Gives the fates of the batch, then those of the further events. A broken invariant is written into the book.
    pub fn run(&self, book: &mut Book) -> Vec<Fate> {
        let (start, name) = (book.now, DestinationName::new(DESTINATIONS[0]));
        let routes = routes(1).with_limits(name.clone(), Limits { window: self.window, deadline: DEADLINE });
        let mut draw = Seeded::new(self.seed);
        let relay = |_| Relay::new(self.settings.clone(), routes.clone(), Seeded::new(draw.number()), start);
        // The store checks the attempts of a dead letter, and does not know `max_age`.
        let mut checked = self.settings.clone();
        if let Some(max_age) = checked.retry.max_age {
            checked.retry.attempts_max = 0;
            checked.retry.min_age_before_dead = checked.retry.min_age_before_dead.min(max_age);
        }
        let mut run = Run {
            scenario: self,
            relays: (0..self.relays).map(relay).collect(),
            store: SimStore::new(&checked, None),
            inputs: Queue::new(),
            fates: Vec::new(),
            draw,
            start,
            book,
        };
        self.batch.iter().for_each(|payload| run.insert(*payload));
        for relay in 0..self.relays {
            run.feed(relay, Input::Readiness(name.clone(), Readiness::Accepting));
        }
        run.until_done();
        run.fates
    }
}

struct Run<'r> {
    scenario: &'r Scenario,
    relays: Vec<Relay<Seeded>>,
    store: SimStore,
    inputs: Queue<(usize, Input)>,
    fates: Vec<Fate>,
    draw: Seeded,
    start: Monotonic,
    book: &'r mut Book,
}

impl Run<'_> {
    fn until_done(&mut self) {
        let Scenario { outages, healthy_every, batch, .. } = self.scenario;
        let calm = self.start.plus(outages.last().map_or(Duration::ZERO, |outage| outage.end));
        let mut next_insert = healthy_every.map(|every| self.start.plus(every));
        // Without further events, a failing one cannot be told from an outage and must wait.
        let can_end = |fate: &Fate| fate.payload != Payload::Failing || healthy_every.is_some();
        let open = |fate: &Fate| matches!(fate.status, Status::New) && can_end(fate);
        while self.book.violation.is_none() {
            let now = self.book.now;
            if now >= calm && !self.fates[..batch.len()].iter().any(open) {
                next_insert = None;
                if !self.fates.iter().any(open) {
                    return;
                }
            }
            if now >= calm.plus(LIVENESS_BOUND) {
                let row = self.fates.iter().position(open);
                return self.book.violate("P3", row, "the event neither succeeds nor ends".into());
            }
            let timers =
                self.relays.iter().enumerate().filter_map(|(at, relay)| Some((relay.next_timer()?, at)));
            let (timer, relay) = timers.min().unwrap_or((now.plus(LIVENESS_BOUND), 0));
            let next = [next_insert, self.inputs.next_at()].into_iter().flatten().fold(timer, Ord::min);
            self.book.now = next.max(now);
            if next_insert == Some(next) {
                self.insert(Payload::Healthy);
                next_insert = healthy_every.map(|every| next.plus(every));
            } else if next == timer {
                self.feed(relay, Input::Timer);
            } else if let Some((_, (relay, input))) = self.inputs.pop() {
                self.feed(relay, input);
            }
        }
    }

    fn insert(&mut self, payload: Payload) {
        let number = self.fates.len();
        let nature = if payload == Payload::Healthy { Nature::Plain } else { Nature::Invalid };
        self.store.insert(Row { aggregate: Some(number), ..Row::new(number, nature, 0, 0) });
        self.store.commit(self.book, number);
        self.fates.push(Fate {
            payload,
            status: Status::New,
            attempts: 0,
            calls: 0,
            took: Duration::ZERO,
            errors: Vec::new(),
            inserted_at: self.book.now,
            declines: 0,
        });
    }

    fn feed(&mut self, relay: usize, input: Input) {
        let now = self.book.now;
        self.relays[relay].handle(now, input);
        while let Some(command) = self.relays[relay].next_command() {
            let mut answered_at = now.plus(millis(1 + self.draw.below(20)));
            let answer = match command {
                Command::Claim(request) => Input::Claimed(self.store.claim(self.book, &request)),
                Command::Sweep(request) => Input::Swept(self.store.sweep(self.book, request)),
                Command::ShareTrouble(notes) => Input::Trouble(self.store.share_trouble(now, now, &notes)),
                Command::Settle(batch) => {
                    batch.settlements.iter().for_each(|one| self.check(number(one.id()), one.to()));
                    let answers = self.store.settle(self.book, &batch);
                    Input::Settled(batch, answers)
                }
                Command::Publish(id, _, publish) => {
                    let outcome = self.call(relay, &publish);
                    answered_at = if outcome == broker::timed_out() { publish.deadline } else { answered_at };
                    Input::Outcome(id, outcome)
                }
                Command::Report(_) | Command::Stopped => continue,
            };
            self.inputs.push(answered_at, 0, (relay, answer));
        }
    }

    fn call(&mut self, relay: usize, publish: &Publish) -> Outcome {
        let (row, since_start) = (number(&publish.event.id), self.book.now.since(self.start));
        let down = self.scenario.outages.iter().any(|outage| outage.contains(&since_start));
        self.book.note(Actor::Relay(relay), if down { "calls in an outage" } else { "calls" }, Some(row), 0);
        let fate = &mut self.fates[row];
        fate.calls += 1;
        match (down, fate.payload) {
            (true, _) | (false, Payload::Failing) => self.scenario.symptom.outcome(),
            (false, Payload::Healthy) => {
                self.store.row_mut(row).copies_of_this_life += 1;
                broker::confirmed()
            }
            (false, Payload::Declined(status)) => {
                fate.declines += 1;
                let allowed = fate.declines <= if status == 402 { 1 } else { 2 };
                require!(
                    self.book,
                    "P4",
                    Some(row),
                    allowed,
                    "sent again after it was declined with {status}"
                );
                let ending = Ending {
                    event: Arc::clone(&publish.event),
                    destination: publish.route.destination.clone(),
                    key: String::new(),
                    answer: Answer {
                        status: Some(status),
                        ..Answer::bare(Verdict::Rejected, LearntBy::Answer)
                    },
                    conclusive: false,
                    harmless: false,
                };
                Outcome::Declined {
                    reason: answer_reason(status, "", b""),
                    ending: ending.into(),
                    for_good: false,
                }
            }
        }
    }

    /// P1 and P2, before the settlement is applied.
    fn check(&mut self, row: usize, to: &Transition) {
        let successes = self.fates.iter().filter(|fate| fate.status == Status::Sent);
        let has_evidence = successes.take(3).count() == 3;
        let fate = &mut self.fates[row];
        (fate.took, fate.attempts) = (self.book.now.since(fate.inserted_at), self.store.row(row).attempts);
        let error = match to {
            Transition::Sent(_) => {
                fate.status = Status::Sent;
                let in_time = fate.took <= DELAY_MAX || !self.scenario.outages.is_empty();
                require!(self.book, "P2", Some(row), in_time, "failing events delayed it by {:?}", fate.took);
                return;
            }
            Transition::Dead { reason } => {
                fate.status = Status::Dead;
                let deserved = fate.declines > 0 || (fate.payload == Payload::Failing && has_evidence);
                require!(self.book, "P1", Some(row), deserved, "a dead letter without evidence: {reason}");
                reason
            }
            Transition::Retry { why, .. } | Transition::Release { why, .. } => why,
        };
        if !error.is_empty() && fate.errors.last() != Some(error) {
            fate.errors.push(error.clone());
        }
    }
}
