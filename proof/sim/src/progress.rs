//! Checks progress while a fault lasts (L15 and L16 in `docs/internals/guarantees.md`). One route of a destination
//! keeps failing, and healthy events are committed behind its backlog.
//!
//! This module has the faults, the bounds and the scenario for consign's own table. `source/progress.rs` has the
//! scenario for a source table. No other fault strikes meanwhile, because none has a bounded cost.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::outcome::{Outcome, Part};
use consign_core::ports::Readiness;
use consign_core::relay::{Command, DeadHead, Input, Order, Relay, RelaySettings};
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_core::settle::Transition;
use consign_core::time::Monotonic;

use crate::draw::Seeded;
use crate::log::RunLog;
use crate::options::millis;
use crate::queue::Queue;
use crate::store::{Row, RowKind, SimStore, number};
use crate::trace::Actor;
use crate::world::DESTINATIONS;
use crate::{broker, require};

/// Maximum time from a healthy event's commit to its arrival at the broker.
pub(crate) const DELAY_MAX: Duration = Duration::from_secs(10);
/// Maximum time from the creation of a missing queue until its backlog has arrived.
const RECOVERY_MAX: Duration = Duration::from_secs(40);
/// The number of healthy events. Each is committed [`DELAY_MAX`] after the previous one.
pub(crate) const HEALTHY_EVENTS: usize = 3;
/// The share of the seeds that check progress, in percent. Such a run is long.
pub(crate) const SHARE: u64 = 4;
/// The number of inputs within [`DELAY_MAX`] that counts as an endless loop.
const STEPS_MAX: u32 = 50_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastingFault {
    FullQueue,
    /// A full queue that has room for ten more events in each second.
    SlowQueue,
    /// The broker refuses a single event, and accepts the others of its route.
    RefusedEvent,
    MissingQueue,
    UnavailablePartition,
}

/// The part of the broker that fails.
#[derive(Debug)]
pub(crate) struct FailingRoute {
    pub fault: LastingFault,
    began: Monotonic,
    accepted: usize,
    failed: usize,
}

impl FailingRoute {
    pub fn draw(draw: &mut Seeded, now: Monotonic) -> Self {
        use LastingFault::{FullQueue, MissingQueue, RefusedEvent, SlowQueue, UnavailablePartition};
        let fault = draw.pick(&[FullQueue, SlowQueue, RefusedEvent, MissingQueue, UnavailablePartition]);
        Self { fault, began: now, accepted: 0, failed: 0 }
    }

    /// Draws the number of events that fail.
    pub fn backlog(&self, draw: &mut Seeded) -> usize {
        if self.has_own_route() { draw.pick(&[6, 20, 100]) } else { 1 }
    }

    pub fn has_own_route(&self) -> bool {
        self.fault != LastingFault::RefusedEvent
    }

    /// Returns the outcome of an event of the backlog, unless the broker stores it.
    pub fn failure(&mut self, now: Monotonic) -> Option<Outcome> {
        let outcome = match self.fault {
            LastingFault::SlowQueue if millis(100 * self.accepted as u64) < now.since(self.began) => {
                self.accepted += 1;
                return None;
            }
            LastingFault::FullQueue | LastingFault::SlowQueue | LastingFault::RefusedEvent => {
                broker::queue_full()
            }
            LastingFault::MissingQueue => Outcome::Unroutable { code: 312, text: "NO_ROUTE".into() },
            LastingFault::UnavailablePartition => {
                Outcome::PartRefused { part: Part::Partition, cause: "no leader".into() }
            }
        };
        self.failed += 1;
        Some(outcome)
    }

    /// Checks L15, [`DELAY_MAX`] after the commit of a healthy row, and L16.
    pub fn check(&self, log: &mut RunLog, row: usize, has_arrived: bool, relays: usize, window: usize) {
        let Self { fault, failed, .. } = self;
        require!(
            log,
            "L15",
            Some(row),
            has_arrived,
            "a healthy event waited for {DELAY_MAX:?} behind {fault:?}"
        );
        require!(log, "L15", None, *failed > 0 || self.accepted > 0, "no event was published to {fault:?}");
        if matches!(fault, LastingFault::FullQueue | LastingFault::SlowQueue) {
            let seconds = usize::try_from(log.now.since(self.began).as_secs()).expect("a run is short");
            let allowed = relays * (window + 10 + seconds) + self.accepted / 2;
            require!(
                log,
                "L16",
                None,
                *failed <= allowed,
                "{fault:?} refused {failed} publishes, not {allowed}"
            );
        }
    }
}

/// Runs the scenario for consign's own table, for a share of the seeds.
pub(crate) fn run(seed: u64, log: &mut RunLog) {
    // Record steps in the seed's log only on failure, so that they are not confused with those of `world`.
    let mut own = RunLog::new(log.now, false);
    run_scenario(seed, &mut own);
    if own.violation.is_some() {
        run_scenario(seed, log);
    }
}

fn run_scenario(seed: u64, log: &mut RunLog) {
    const OF_PROGRESS: u64 = 0x7072_6f67_7265;
    let mut draw = Seeded::new(seed ^ OF_PROGRESS);
    if !draw.chance(SHARE) {
        return;
    }
    let settings = RelaySettings {
        order: draw.pick(&[Order::Pipelined, Order::PerAggregate { dead: DeadHead::Block }]),
        batch_rows: draw.pick(&[10, 500]),
        window: draw.pick(&[4, 32]),
        poll_min: millis(50),
        poll_max: millis(1_000),
        ..RelaySettings::default()
    };
    let name = DestinationName::new(DESTINATIONS[0]);
    let key = Template::parse("{event_type}").expect("the template is valid");
    let rule = Rule { event_type: "*".into(), destination: name.clone(), key, retry: None };
    let routes = RouteTable::new(vec![rule], vec![name.clone()]);
    let route = FailingRoute::draw(&mut draw, log.now);
    let backlog = route.backlog(&mut draw);
    let count = 1 + draw.index(2);
    let relay = |_| Relay::new(settings.clone(), routes.clone(), Seeded::new(draw.number()), log.now);
    let relays = (0..count).map(relay).collect();
    let store = SimStore::new(&settings, None);
    let mut run =
        Run { relays, store, inputs: Queue::new(), route, backlog, last_errors: BTreeMap::new(), draw, log };
    (0..backlog).for_each(|row| run.commit(row));
    for relay in 0..count {
        run.relays[relay].allow_waking();
        run.feed(relay, Input::Readiness(name.clone(), Readiness::Accepting));
    }
    for row in backlog..backlog + HEALTHY_EVENTS {
        run.commit(row);
        run.run_for(DELAY_MAX);
        run.route.check(run.log, row, run.store.row(row).copies_since_reset > 0, count, settings.window);
    }

    if run.route.fault == LastingFault::MissingQueue {
        run.backlog = 0;
        run.run_for(RECOVERY_MAX);
        let waiting = (0..backlog).find(|row| run.store.row(*row).copies_since_reset == 0);
        require!(
            run.log,
            "L15",
            waiting,
            waiting.is_none(),
            "an event still waits although its queue exists"
        );
    }
}

struct Run<'r> {
    relays: Vec<Relay<Seeded>>,
    store: SimStore,
    inputs: Queue<(usize, Input)>,
    route: FailingRoute,
    /// The number of failing rows, which come first.
    backlog: usize,
    last_errors: BTreeMap<usize, String>,
    draw: Seeded,
    log: &'r mut RunLog,
}

impl Run<'_> {
    fn commit(&mut self, row: usize) {
        // A row's destination is only its event type here.
        let event_type = usize::from(row < self.backlog && self.route.has_own_route());
        self.store.insert(Row { aggregate: Some(row), ..Row::new(row, RowKind::Plain, event_type, 0) });
        self.store.commit(self.log, row);
    }

    fn run_for(&mut self, duration: Duration) {
        let end = self.log.now.plus(duration);
        let mut steps = 0;
        while self.log.violation.is_none() && self.log.now < end {
            let timers =
                self.relays.iter().enumerate().filter_map(|(at, relay)| Some((relay.next_timer()?, at)));
            let (timer, relay) = timers.fold((end, 0), Ord::min);
            let is_input_first = self.inputs.next_at().is_some_and(|at| at <= timer);
            let input = if is_input_first { self.inputs.pop() } else { None };
            let (at, (relay, input)) = input.unwrap_or((timer, (relay, Input::Timer)));
            steps += 1;
            require!(self.log, "L0", None, steps < STEPS_MAX, "the relays are in a busy loop");
            self.log.now = self.log.now.max(at);
            self.feed(relay, input);
        }
    }

    fn feed(&mut self, relay: usize, input: Input) {
        let now = self.log.now;
        self.relays[relay].handle(now, input);
        self.store.recall(now, &mut self.relays[relay], |row| self.last_errors.get(&row));

        while let Some(command) = self.relays[relay].next_command() {
            let answer = match command {
                Command::Claim(request) => Input::Claimed(self.store.claim(self.log, &request)),
                Command::Renew(_) => unreachable!("only an HTTP call renews its lease"),
                Command::Sweep(request) => Input::Swept(self.store.sweep(self.log, request)),
                Command::ShareTrouble(notes) => Input::Trouble(self.store.share_trouble(now, now, &notes)),
                Command::Settle(batch) => {
                    for settlement in &batch.settlements {
                        if let Transition::Retry { why, .. } | Transition::Release { why, .. } =
                            settlement.to()
                        {
                            self.last_errors.insert(number(settlement.id()), why.clone());
                        }
                    }
                    let answers = self.store.settle(self.log, &batch);
                    Input::Settled(batch, answers)
                }
                Command::Publish(id, _, publish) => {
                    Input::Outcome(id, self.publish(relay, number(&publish.event.id)))
                }
                Command::Report(_) | Command::Stopped => continue,
            };
            self.inputs.push(now.plus(millis(1 + self.draw.below(20))), 0, (relay, answer));
        }
    }

    fn publish(&mut self, relay: usize, row: usize) -> Outcome {
        self.log.note(Actor::Relay(relay), "publishes", Some(row), 0);
        let failure = if row < self.backlog { self.route.failure(self.log.now) } else { None };
        failure.unwrap_or_else(|| {
            self.store.row_mut(row).copies_since_reset += 1;
            broker::confirmed()
        })
    }
}
