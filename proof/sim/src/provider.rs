//! Simulates relays that call an HTTP provider which fails for some payloads, declines others and has
//! outages.
//!
//! The database and the processes do not fail here; `world` and `effects` cover that. This scenario checks
//! that each failure is attributed to its real cause (P1 to P4 in `docs/internals/guarantees.md`).

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use consign_core::effect::{Answer, Ending, LearntBy, Verdict};
use consign_core::lease::Publish;
use consign_core::outcome::{Answerer, FailedAnswer, FailureKind, Outcome, answer_detail, answer_reason};
use consign_core::ports::Readiness;
use consign_core::relay::{Command, DeadHead, Input, Order, Relay, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, Limits};
use consign_core::settle::Transition;
use consign_core::time::Monotonic;

use crate::draw::Seeded;
use crate::log::RunLog;
use crate::options::{Fault, Faults, Injections, millis};
use crate::queue::Queue;
use crate::store::{Row, RowKind, SimStore, Status, number};
use crate::trace::Actor;
use crate::world::situations::Met;
use crate::world::{DESTINATIONS, routes};
use crate::{broker, require};

/// The deadline of one HTTP call.
pub const DEADLINE: Duration = Duration::from_secs(3);
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// Number of outages that must never dead-letter a healthy event, whatever their timing (P1).
const OUTAGES_MAX: u64 = 3;
/// Maximum delay of a healthy event behind failing ones, which look like an outage until a success (P2).
const DELAY_MAX: Duration = Duration::from_secs(20);
/// The same for a healthy event in their batch.
const DELAY_IN_BATCH_MAX: Duration = Duration::from_mins(1);
/// The same for a later event if only a probe can reach it. Every second probe is the newest event, and a success lets the
/// failing events open the circuit again.
const PROBED_DELAY_MAX: Duration = Duration::from_mins(3);
/// Of the seeds with failing events, one in this many also runs a large batch of them.
const SEEDS_PER_LARGE_BATCH: u64 = 50;
/// Time after the last outage by which every event that can finish must have finished (P3).
const LIVENESS_BOUND: Duration = Duration::from_mins(20);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The provider answers with this status: 401, 403, 404, 429 or 5xx.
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

    /// Returns whether first calls pass the circuit that this symptom has opened.
    pub const fn is_refusal(self) -> bool {
        matches!(self, Self::Status(401 | 403 | 404))
    }

    pub(crate) fn outcome(self) -> Outcome {
        let failed = |kind, status, retry_after| {
            Outcome::Failed(FailedAnswer::new(
                Answerer::Provider,
                kind,
                status,
                &answer_detail(status, "", b"no"),
                retry_after,
            ))
        };
        match self {
            Self::Status(404) => Outcome::Unroutable { code: 404, text: answer_reason(404, "", b"no") },
            Self::Status(status @ 500..) => failed(FailureKind::InDoubt, status, None),
            Self::Status(status) => failed(FailureKind::Refused, status, None),
            Self::Throttled => failed(FailureKind::Refused, 429, Some(RETRY_AFTER)),
            Self::Hang => broker::timed_out(),
            Self::Reset => broker::connection_lost(),
        }
    }
}

/// How the provider treats an event when there is no outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payload {
    Healthy,
    /// The call always fails with the scenario's symptom.
    Failing,
    /// The provider declines the event with this status.
    Declined(u16),
}

/// The configuration of one run. Times are relative to its start.
#[derive(Clone, Debug)]
pub struct Scenario {
    pub seed: u64,
    pub relays: usize,
    pub settings: RelaySettings,
    /// Maximum number of concurrent calls per relay.
    pub window: usize,
    /// Events that are inserted at the start, in this order.
    pub batch: Vec<Payload>,
    /// Interval at which healthy events are added until the batch has finished and the last outage is over.
    pub healthy_every: Option<Duration>,
    /// Periods during which every call fails.
    pub outages: Vec<Range<Duration>>,
    pub symptom: Symptom,
}

/// The result for one event.
#[derive(Clone, Debug)]
pub struct EventResult {
    pub payload: Payload,
    pub status: Status,
    pub attempts: u32,
    pub calls: u32,
    /// Time from the insert to the last settle.
    pub took: Duration,
    /// Every `last_error` that was stored for the event.
    pub errors: Vec<String>,
    inserted_at: Monotonic,
    declines: u32,
}

/// Runs a scenario if the seed enables a provider fault.
pub fn run(seed: u64, faults: Faults, injections: &mut Injections, log: &mut RunLog) {
    let kinds = [Fault::FailingPayloads, Fault::Declines, Fault::ProviderOutages];
    if !kinds.into_iter().any(|fault| faults.may(fault)) {
        return;
    }
    kinds.into_iter().filter(|fault| faults.may(*fault)).for_each(|fault| injections.count(fault));
    if faults.may(Fault::FailingPayloads) && seed.is_multiple_of(SEEDS_PER_LARGE_BATCH) {
        Scenario::large_batch(seed).run_quietly(log);
    }

    let results = Scenario::draw(seed, faults).run_quietly(log);
    let any =
        |payload, status| results.iter().any(|event| (event.payload, event.status) == (payload, status));
    log.met.meet_if(any(Payload::Failing, Status::Dead), Met::FailingPayloadEnded);
    log.met.meet_if(any(Payload::Declined(422), Status::Dead), Met::DeclineRepeated);
    let recovered = |event: &EventResult| event.payload == Payload::Healthy && event.attempts > 1;
    log.met.meet_if(results.iter().any(recovered), Met::OutageCountedAnAttempt);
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
            let up = draw.pick(&[1, 500, 3_000]);
            let down = draw.pick(&[500, 3_000, 20_000]);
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
        let order = draw.pick(&[Order::Pipelined, Order::PerAggregate { dead: DeadHead::Block }]);
        let batch_rows = draw.pick(&[10, 500]);

        Self {
            seed,
            relays: 1 + draw.index(2),
            settings: RelaySettings {
                retry,
                order,
                batch_rows,
                poll_min: millis(50),
                poll_max: millis(1_000),
                ..RelaySettings::default()
            },
            window: draw.pick(&[4, 8]),
            batch,
            healthy_every: draw.pick(&[None, Some(millis(400)), Some(millis(2_000))]),
            outages,
            symptom: draw.pick(&Symptom::ALL),
        }
    }

    /// Returns a scenario with healthy events behind 300 failing ones, or among them, and no other traffic.
    fn large_batch(seed: u64) -> Self {
        let behind = [vec![Payload::Failing; 300], vec![Payload::Healthy; 10]].concat();
        let among = [vec![Payload::Failing; 9], vec![Payload::Healthy]].concat().repeat(30);
        let (batch, symptom) = match seed / SEEDS_PER_LARGE_BATCH % 3 {
            0 => (behind, Symptom::Status(500)),
            1 => (behind, Symptom::Hang),
            _ => (among, Symptom::Status(403)),
        };
        let retry = RetryPolicy { base: Duration::from_secs(5), ..RetryPolicy::default() };

        Self {
            seed,
            relays: 1,
            settings: RelaySettings { retry, poll_min: millis(50), ..RelaySettings::default() },
            window: 8,
            batch,
            healthy_every: None,
            outages: Vec::new(),
            symptom,
        }
    }

    /// Records steps in the seed's log only on failure, so that they are not confused with those of `world`.
    fn run_quietly(&self, log: &mut RunLog) -> Vec<EventResult> {
        let mut own = RunLog::new(log.now, false);
        let results = self.run(&mut own);
        if own.violation.is_some() {
            self.run(log);
        }
        results
    }

    /// Returns the results for the batch, followed by those for added events. Violations go to the log.
    pub fn run(&self, log: &mut RunLog) -> Vec<EventResult> {
        let start = log.now;
        let name = DestinationName::new(DESTINATIONS[0]);
        let routes = routes(1).with_limits(name.clone(), Limits { window: self.window, deadline: DEADLINE });
        let mut draw = Seeded::new(self.seed);
        let relay = |_| Relay::new(self.settings.clone(), routes.clone(), Seeded::new(draw.number()), start);

        // The store's check for dead letters does not know about `max_age`, so relax its limits.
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
            results: Vec::new(),
            draw,
            start,
            log,
        };

        self.batch.iter().for_each(|payload| run.insert(*payload));
        for relay in 0..self.relays {
            // Some tables have no column for the mark of a waiting row.
            if !self.seed.is_multiple_of(4) {
                run.relays[relay].allow_waking();
            }
            run.feed(relay, Input::Readiness(name.clone(), Readiness::Accepting));
        }

        run.until_done();
        run.results
    }
}

struct Run<'r> {
    scenario: &'r Scenario,
    relays: Vec<Relay<Seeded>>,
    store: SimStore,
    inputs: Queue<(usize, Input)>,
    results: Vec<EventResult>,
    draw: Seeded,
    start: Monotonic,
    log: &'r mut RunLog,
}

impl Run<'_> {
    fn until_done(&mut self) {
        let Scenario { outages, healthy_every, batch, .. } = self.scenario;
        let calm = self.start.plus(outages.last().map_or(Duration::ZERO, |outage| outage.end));
        let mut next_insert = healthy_every.map(|every| self.start.plus(every));
        // Without healthy traffic, a failing event is indistinguishable from an outage and must wait.
        let can_end = |event: &EventResult| event.payload != Payload::Failing || healthy_every.is_some();
        let open = |event: &EventResult| matches!(event.status, Status::New) && can_end(event);

        while self.log.violation.is_none() {
            let now = self.log.now;
            if now >= calm && !self.results[..batch.len()].iter().any(open) {
                next_insert = None;
                if !self.results.iter().any(open) {
                    return;
                }
            }
            if now >= calm.plus(LIVENESS_BOUND) {
                let row = self.results.iter().position(open);
                return self.log.violate("P3", row, "the event was neither sent nor dead-lettered".into());
            }

            let timers =
                self.relays.iter().enumerate().filter_map(|(at, relay)| Some((relay.next_timer()?, at)));
            let (timer, relay) = timers.min().unwrap_or((now.plus(LIVENESS_BOUND), 0));
            let next = [next_insert, self.inputs.next_at()].into_iter().flatten().fold(timer, Ord::min);
            self.log.now = next.max(now);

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
        let number = self.results.len();
        let kind = if payload == Payload::Healthy { RowKind::Plain } else { RowKind::Invalid };
        self.store.insert(Row { aggregate: Some(number), ..Row::new(number, kind, 0, 0) });
        self.store.commit(self.log, number);
        self.results.push(EventResult {
            payload,
            status: Status::New,
            attempts: 0,
            calls: 0,
            took: Duration::ZERO,
            errors: Vec::new(),
            inserted_at: self.log.now,
            declines: 0,
        });
    }

    fn feed(&mut self, relay: usize, input: Input) {
        let now = self.log.now;
        self.relays[relay].handle(now, input);
        self.store.recall(now, &mut self.relays[relay], |row| self.results[row].errors.last());
        while let Some(command) = self.relays[relay].next_command() {
            let mut answered_at = now.plus(millis(1 + self.draw.below(20)));
            let answer = match command {
                Command::Claim(request) => Input::Claimed(self.store.claim(self.log, &request)),
                Command::Renew(renewal) => {
                    let answers = self.store.renew(self.log, &renewal);
                    Input::Renewed(renewal, answers)
                }
                Command::Sweep(request) => Input::Swept(self.store.sweep(self.log, request)),
                Command::ShareTrouble(notes) => Input::Trouble(self.store.share_trouble(now, now, &notes)),
                Command::Settle(batch) => {
                    batch.settlements.iter().for_each(|one| self.check(number(one.id()), one.to()));
                    let answers = self.store.settle(self.log, &batch);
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
        let row = number(&publish.event.id);
        let since_start = self.log.now.since(self.start);
        let down = self.scenario.outages.iter().any(|outage| outage.contains(&since_start));
        self.log.note(Actor::Relay(relay), if down { "calls in an outage" } else { "calls" }, Some(row), 0);

        let event = &mut self.results[row];
        event.calls += 1;
        match (down, event.payload) {
            (true, _) | (false, Payload::Failing) => self.scenario.symptom.outcome(),
            (false, Payload::Healthy) => {
                self.store.row_mut(row).copies_since_reset += 1;
                broker::confirmed()
            }
            (false, Payload::Declined(status)) => {
                event.declines += 1;
                let allowed = event.declines <= if status == 402 { 1 } else { 2 };
                require!(
                    self.log,
                    "P4",
                    Some(row),
                    allowed,
                    "the event was sent again after the provider declined it with {status}"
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

    /// Checks P1 and P2 before the settlement is applied.
    fn check(&mut self, row: usize, to: &Transition) {
        let successes = self.results.iter().filter(|event| event.status == Status::Sent);
        let has_evidence = successes.take(3).count() == 3;
        let event = &mut self.results[row];
        event.took = self.log.now.since(event.inserted_at);
        event.attempts = self.store.row(row).attempts;

        let error = match to {
            Transition::Sent(_) => {
                event.status = Status::Sent;
                let limit = match (self.scenario.symptom.is_refusal(), row < self.scenario.batch.len()) {
                    (true, true) => DELAY_IN_BATCH_MAX,
                    (true, false) => DELAY_MAX,
                    // The probes reach an event in the batch only after the events on one side of it. P3 bounds that.
                    (false, true) => Duration::MAX,
                    (false, false) => PROBED_DELAY_MAX,
                };
                let in_time = event.took <= limit || !self.scenario.outages.is_empty();
                require!(
                    self.log,
                    "P2",
                    Some(row),
                    in_time,
                    "failing events delayed this event by {:?}",
                    event.took
                );
                return;
            }
            Transition::Dead { reason } => {
                event.status = Status::Dead;
                let deserved = event.declines > 0 || (event.payload == Payload::Failing && has_evidence);
                require!(
                    self.log,
                    "P1",
                    Some(row),
                    deserved,
                    "dead-lettered without evidence that the event caused the failure: {reason}"
                );
                reason
            }
            Transition::Retry { why, .. } | Transition::Release { why, .. } => why,
        };

        if !error.is_empty() && event.errors.last() != Some(error) {
            event.errors.push(error.clone());
        }
    }
}
