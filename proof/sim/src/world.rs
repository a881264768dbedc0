//! The main simulation of one seed: relays, the store, the broker and the faults between them.

mod chaos;
mod check;
mod exclusive;
mod operate;
pub(crate) mod order;
mod relay;
pub mod situations;
mod work;

use std::time::Duration;

use consign_core::lease::PublishId;
use consign_core::outcome::Outcome;
use consign_core::relay::{Input, Order};
use consign_core::time::Monotonic;

use crate::broker::{Copy, SimBroker};
use crate::draw::Seeded;
use crate::inbox::Consumers;
use crate::inbox::facts::Fact;
use crate::log::RunLog;
use crate::options::{Cut, Fault, Faults, Injections, Options, millis};
use crate::queue::Queue;
use crate::require;
use crate::source;
use crate::store::{Row, RowKind, SimStore, Status};
use crate::trace::Actor;
use crate::transactions;
use order::OrderFacts;
use relay::Slot;
pub(crate) use relay::routes;
use situations::Met;
use work::Work;

pub const DESTINATIONS: [&str; 2] = ["a", "b"];

/// Time after the faults stop by which all work must be finished (L1).
const LIVENESS_BOUND: Duration = Duration::from_mins(3);
/// Number of steps without time advancing that counts as an endless loop.
const STEPS_PER_MOMENT_MAX: u32 = 4_000;

#[derive(Debug)]
enum Event {
    /// A producer inserts the row, and later commits or rolls back.
    Insert(usize),
    Commit(usize),
    Start(usize),
    /// The store runs a transaction, even if the relay that sent it has crashed.
    Work(usize, u64, Work),
    Reply(usize, u64, Input),
    /// A published message reaches the broker.
    Accept(Sent),
    /// A publish completes. Ignored if `edition` is outdated because the publish ended differently.
    Completion {
        relay: usize,
        incarnation: u64,
        id: PublishId,
        edition: u32,
        outcome: Outcome,
    },
    ChannelDeath {
        relay: usize,
        incarnation: u64,
        id: PublishId,
    },
    /// The relay is notified of the destination's current availability.
    Readiness {
        relay: usize,
        incarnation: u64,
        destination: usize,
    },
    Reconnect {
        relay: usize,
        incarnation: u64,
        destination: usize,
    },
    /// The leader's lease on the outbox is due for renewal.
    Keep {
        relay: usize,
        incarnation: u64,
    },
    OutageEnds(usize),
    Unblock(usize),
    Bind(usize),
    Unlock(usize),
    Chaos,
}

/// A message in transit to the broker.
#[derive(Debug)]
struct Sent {
    relay: usize,
    incarnation: u64,
    id: PublishId,
    token: u128,
    destination: usize,
    copy: Copy,
    /// Whether the broker will confirm the message.
    confirm: bool,
}

/// A confirm that reached a relay.
#[derive(Debug)]
struct Success {
    row: usize,
    destination: usize,
    at: Monotonic,
}

/// The complete state of a running simulation.
#[derive(Debug)]
pub struct World {
    options: Options,
    cut: Cut,
    /// The faults that are currently enabled.
    faults: Faults,
    injections: Injections,
    injected: u32,
    draw: Seeded,
    queue: Queue<Event>,
    store: SimStore,
    broker: SimBroker,
    slots: Vec<Slot>,
    consumers: Option<Consumers>,
    /// Set if the relays run in exclusive mode on a table with the order index.
    order: Option<OrderFacts>,
    successes: Vec<Success>,
    /// For each destination, whether a relay saw enough consecutive failures to open the route circuit.
    paused: [bool; DESTINATIONS.len()],
    log: RunLog,
    steps_at_this_moment: u32,
    /// Number of rows that are not yet committed or rolled back.
    rows_to_come: usize,
    /// The time at which the faults stopped.
    healed_at: Option<Monotonic>,
    /// The destination that stays down permanently.
    gone: Option<usize>,
    /// Set once all work is finished. Relays that stop after that are not replaced.
    finishing: bool,
    /// Whether a relay suspected a broken table at the final shutdown, which discards the relays' state.
    table_suspect_at_stop: bool,
}

/// The result of a run.
#[derive(Debug)]
pub struct Ending {
    pub log: RunLog,
    pub injections: Injections,
    /// Number of relay-side faults drawn, which [`Cut::injections`] indexes.
    pub injected: u32,
    /// Number of consumer-side faults drawn, which [`Cut::consumer_injections`] indexes.
    pub consumer_injected: u32,
}

impl World {
    /// Creates the simulation without the parts in `cut`. With `keep`, the steps are stored for printing.
    pub fn new(options: Options, cut: Cut, keep: bool) -> Self {
        let faults = cut.faults.iter().fold(options.faults, |faults, cut| faults.without(*cut));
        let mut world = Self {
            faults,
            injections: Injections::default(),
            injected: 0,
            draw: Seeded::new(!options.seed),
            queue: Queue::new(),
            store: SimStore::new(&options.settings, options.missing),
            broker: SimBroker::new(options.destinations),
            slots: (0..options.relays).map(|_| Slot::new(&options.settings)).collect(),
            consumers: None,
            order: OrderFacts::of(&options),
            successes: Vec::new(),
            paused: [false; DESTINATIONS.len()],
            // Start above zero, so that subtracting a duration does not saturate.
            log: RunLog::new(Monotonic::new(Duration::from_secs(1_000)), keep),
            steps_at_this_moment: 0,
            rows_to_come: 0,
            healed_at: None,
            gone: None,
            finishing: false,
            table_suspect_at_stop: false,
            options,
            cut,
        };

        if !world.options.has_source_table() {
            world.begin();
        }
        world
    }

    fn begin(&mut self) {
        for relay in 0..self.options.relays {
            let delay = self.span(200);
            if !self.cut.relays.contains(&relay) {
                self.schedule(delay, Event::Start(relay));
            }
        }

        let longest =
            u64::try_from(self.options.faults_end.as_millis()).expect("the duration fits into a u64");
        let mut moments: Vec<u64> = (0..self.options.rows).map(|_| 1 + self.draw.below(longest)).collect();
        moments.sort_unstable();
        let hot = self.faults.may(Fault::HotAggregate);
        let mut facts = Vec::new();
        if hot && self.options.settings.order != Order::Pipelined {
            self.injections.count(Fault::HotAggregate);
        }

        for (number, moment) in moments.into_iter().enumerate() {
            let mut row = self.draw_row(number, hot);
            if let Some(consumers) = &self.options.consumers {
                let fact = fact(&facts, &row, consumers.users);
                row.payload = fact.body.clone();
                facts.push(fact);
            }
            self.store.insert(row);
            if !self.cut.rows.contains(&number) {
                self.rows_to_come += 1;
                // Add the row number, so that rows are inserted at distinct times and in order.
                let after = Duration::from_micros(moment * 1_000 + number as u64);
                self.schedule(after, Event::Insert(number));
            }
        }

        self.schedule(millis(100), Event::Chaos);
        if let Some(options) = self.options.consumers.clone() {
            let missing = self.options.missing;
            self.consumers =
                Some(Consumers::new(options, self.faults, &self.cut, missing, facts, &mut self.log));
        }
    }

    fn draw_row(&mut self, number: usize, hot: bool) -> Row {
        let odd = [RowKind::Invalid, RowKind::Unroutable, RowKind::Malformed, RowKind::NoRoute];
        let poison = self.draw.chance(20);
        let oddity = self.draw.chance(25);
        let odd = self.draw.pick(&odd);
        let kind = if self.faults.may(Fault::Poison) && poison {
            RowKind::Poison
        } else if self.faults.may(Fault::OddRows) && oddity {
            odd
        } else {
            RowKind::Plain
        };
        match kind {
            RowKind::Plain => {}
            RowKind::Poison => self.injections.count(Fault::Poison),
            _ => self.injections.count(Fault::OddRows),
        }
        let destination = self.draw.index(self.options.destinations);
        let padding = if self.draw.chance(10) { 3_000 } else { self.draw.index(400) };
        let mut row = Row::new(number, kind, destination, padding);
        let aggregate = self.draw.index(self.options.aggregates);
        let none = self.draw.chance(10);
        // Consumers would expect the strict order of ordered mode.
        let has_leaders_order = self.order.is_some() && self.options.consumers.is_none();
        if (self.options.settings.order != Order::Pipelined || has_leaders_order) && !none {
            row.aggregate = Some(if hot && self.draw.chance(80) { 0 } else { aggregate });
        }
        row
    }

    /// Runs the fault phase, continues until all work is finished, and then shuts down every relay.
    pub fn run(&mut self) {
        // Pushes have their own table, from which no guard is ever missing.
        if self.options.missing.is_none() {
            self.run_pushes();
        }
        if self.passing() {
            self.run_without_pushes();
        }
    }

    pub(crate) fn run_pushes(&mut self) {
        crate::push::run(self.options.seed, self.faults, &mut self.injections, &mut self.log);
    }

    /// Runs only the scenarios that have an HTTP destination.
    #[cfg(feature = "mutants")]
    pub(crate) fn run_http(&mut self) {
        self.run_pushes();
        crate::provider::run(self.options.seed, self.faults, &mut self.injections, &mut self.log);
    }

    pub(crate) fn run_without_pushes(&mut self) {
        crate::handover::run(self.options.seed, &mut self.log);
        crate::offsets::run(self.options.seed, &mut self.log);
        crate::verification::run(self.options.seed, &mut self.log);
        transactions::run(self.options.seed, &mut self.log);
        crate::effects::run(self.options.seed, &mut self.log);
        crate::progress::run(self.options.seed, &mut self.log);
        crate::provider::run(self.options.seed, self.faults, &mut self.injections, &mut self.log);
        if !self.passing() {
            return;
        }

        if self.options.has_source_table() {
            let Self { log, injections, injected, .. } = self;
            return source::run(&self.options, &self.cut, source::Output { log, injections, injected });
        }

        let faults_end = self.log.now.plus(self.options.faults_end);
        while self.log.now < faults_end && self.passing() {
            self.step();
        }
        self.heal();

        loop {
            self.run_until_drained();
            let open: Vec<bool> = self.store.rows().iter().map(|row| !row.ended()).collect();
            self.stop_relays();
            if !self.passing() || !(self.has_freed(&open) || self.has_left_unrouted_row()) {
                break;
            }
            self.finishing = false;
            (0..self.slots.len()).for_each(|relay| self.start(relay));
        }

        if self.passing() {
            self.check_at_the_end();
        }
        self.settle_consumers();
    }

    /// Returns true if a stopping relay finished an `open` row and so unblocked a row that needs a new relay.
    fn has_freed(&self, open: &[bool]) -> bool {
        let mut waiting = (0..open.len()).filter(|&number| !self.store.ended(number));
        waiting.any(|number| self.store.before(number).any(|row| row.ended() && open[row.number]))
    }

    /// Returns true if a relay stopped before releasing a row without a route, which a new relay must sweep.
    fn has_left_unrouted_row(&self) -> bool {
        let left = |row: &Row| row.kind == RowKind::NoRoute && row.status == Status::Sending;
        self.store.rows().iter().any(|row| left(row) && !self.is_stuck(row.number))
    }

    /// Runs until no row or delivery can make further progress.
    fn run_until_drained(&mut self) {
        let bound = self.log.now.plus(LIVENESS_BOUND);
        while self.passing() && !self.drained() {
            if self.log.now >= bound {
                if !self.published() {
                    self.check_liveness();
                } else if let (Some(consumers), Some(since)) = (&mut self.consumers, self.healed_at) {
                    consumers.check_liveness(&mut self.log, since);
                }
                break;
            }
            self.step();
        }
    }

    /// Returns the result of the run, even after a panic.
    pub fn ending(mut self) -> Ending {
        let mut consumer_injected = 0;
        if let Some(consumers) = &mut self.consumers {
            consumers.recover_log(&mut self.log);
            self.injections.merge(&consumers.injections());
            consumer_injected = consumers.injected();
        }
        Ending { log: self.log, injections: self.injections, injected: self.injected, consumer_injected }
    }

    fn passing(&self) -> bool {
        self.log.violation.is_none()
    }

    /// Stops all faults. Some relays, and one of two destinations, may stay down permanently.
    fn heal(&mut self) {
        self.log.note(Actor::World, "the faults stop", None, 0);
        let stay_dead = self.faults.may(Fault::DeadRelays);
        // Keep all destinations if there are consumers, whose final check expects every event to arrive.
        let lose_one = self.faults.may(Fault::GoneDestinations) && self.consumers.is_none();
        self.faults = Faults::NONE;
        self.healed_at = Some(self.log.now);
        self.broker.heal();
        if let Some(consumers) = &mut self.consumers {
            consumers.heal();
        }
        if stay_dead {
            self.stop_some_permanently();
        }
        if lose_one && self.options.destinations > 1 {
            self.lose_a_destination();
        }
        for destination in 0..self.options.destinations {
            self.notify_readiness(destination);
        }
        self.store.unlock_all();
    }

    fn drained(&self) -> bool {
        self.published() && self.consumed()
    }

    fn consumed(&self) -> bool {
        self.consumers.as_ref().is_none_or(Consumers::drained)
    }

    /// Returns true if no row can make further progress.
    fn published(&self) -> bool {
        self.rows_to_come == 0 && (0..self.store.rows().len()).all(|number| self.is_done(number))
    }

    /// Returns true if the row cannot make further progress, although relays may keep claiming it.
    fn is_done(&self, number: usize) -> bool {
        let waits = || {
            let row = self.store.row(number);
            // A row that keeps failing is SENDING most of the time, so do not require NEW.
            row.status == Status::New
                || row.is_at_fault()
                || self.slots.iter().any(|slot| slot.alive() && slot.keeps(row))
        };
        self.store.ended(number) || (self.is_stuck(number) && waits())
    }

    /// Returns true if the row or an earlier row of its aggregate is stuck: its destination is permanently
    /// down, or it is faulty and no other event was sent since it failed.
    fn is_stuck(&self, number: usize) -> bool {
        // A malformed row is marked DEAD even if its destination is down, unless reads leave out its type.
        let gone = |row: &Row| {
            self.gone == Some(row.destination) && (row.kind != RowKind::Malformed || self.order.is_some())
        };
        let unjudged =
            |row: &Row| row.is_at_fault() && (self.paused[row.destination] || self.fails_alone(row));
        let waits = |row: &Row| gone(row) || unjudged(row) || self.is_unreadable(row);
        let mut before = self.store.before(number);
        waits(self.store.row(number)) || before.any(|row| waits(row) && !self.store.passed(row))
    }

    /// Returns true if a relay saw the row fail and no relay has sent another event on that route since. Only
    /// running relays that are not on standby count.
    fn fails_alone(&self, row: &Row) -> bool {
        // Allowance for the latency with which relays share successes.
        const LATE: Duration = Duration::from_millis(100);
        let now = self.log.now;
        let owner = self.store.owner(self.log.now);
        let works =
            |slot: &&Slot| slot.alive() && (owner.is_none() || slot.leader.leader_token(now) == owner);
        let alive = || self.slots.iter().filter(works).map(|slot| &slot.history);
        let known = alive().filter_map(|history| history.failures.get(&row.number));
        let seen = known.filter(|seen| !seen.forgotten).filter_map(|seen| seen.refused).min();
        let sent = alive().filter_map(|history| history.sent[row.destination]).max();
        // Dead-lettering needs a minimum age, which cannot be checked after a clock jump.
        seen.is_some_and(|seen| sent < Some(seen.plus(LATE)) || self.store.jumped())
    }

    /// Returns true if the row is malformed and a relay awaits a successful publish before marking it DEAD.
    fn is_unreadable(&self, row: &Row) -> bool {
        row.kind == RowKind::Malformed
            && if self.finishing { self.table_suspect_at_stop } else { self.suspects_table() }
    }

    fn suspects_table(&self) -> bool {
        self.slots.iter().any(|slot| slot.alive() && slot.history.suspects_table())
    }

    /// Returns true if another event was sent to the row's destination at or after `since`.
    fn others_sent(&self, row: &Row, since: Monotonic) -> bool {
        let there = self.successes.iter().filter(|success| success.destination == row.destination);
        there.filter(|success| success.row != row.number).any(|success| success.at >= since)
    }

    /// Shuts down every relay gracefully.
    fn stop_relays(&mut self) {
        let bound = self.log.now.plus(self.options.settings.drain).plus(Duration::from_mins(1));
        self.table_suspect_at_stop = self.suspects_table();
        self.finishing = true;
        for relay in 0..self.slots.len() {
            if self.passing() {
                self.drain(relay);
            }
        }
        while self.passing() && self.slots.iter().any(Slot::alive) {
            let now = self.log.now;
            require!(self.log, "L6", None, now < bound, "a relay did not stop in time");
            self.step();
        }
    }

    /// Lets the consumers process the last published messages, then runs their final checks.
    fn settle_consumers(&mut self) {
        if self.consumers.is_none() {
            return;
        }
        let bound = self.log.now.plus(LIVENESS_BOUND);
        // Wait only for the consumers, because no relay is left to publish waiting rows.
        while self.passing() && !self.consumed() && self.log.now < bound {
            self.step();
        }
        let passing = self.passing();
        if let Some(consumers) = self.consumers.as_mut().filter(|_| passing) {
            consumers.check_at_the_end(&mut self.log);
        }
    }

    /// Runs the earliest pending event, relay timer or consumer step.
    fn step(&mut self) {
        let timers = self.slots.iter().enumerate().filter_map(|(relay, slot)| Some((slot.timer()?, relay)));
        let timer = timers.min();
        let event = self.queue.next_at();
        let delivery = self.consumers.as_ref().and_then(Consumers::next_at);
        let Some(at) = timer.map(|(at, _)| at).into_iter().chain(event).chain(delivery).min() else {
            return self.log.violate("L1", None, "work is left, but nothing is scheduled".into());
        };
        self.steps_at_this_moment = if at > self.log.now { 0 } else { self.steps_at_this_moment + 1 };
        let steps = self.steps_at_this_moment;
        require!(self.log, "L0", None, steps < STEPS_PER_MOMENT_MAX, "endless loop: time does not advance");
        self.log.now = self.log.now.max(at);
        if let Some(consumers) = self.consumers.as_mut().filter(|_| delivery == Some(at)) {
            return consumers.step(&mut self.log);
        }
        match timer {
            Some((timer, relay)) if event.is_none_or(|event| timer <= event) => self.tick(relay),
            _ => {
                if let Some((_, event)) = self.queue.pop() {
                    self.happen(event);
                }
            }
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Insert(row) => self.insert(row),
            Event::Commit(row) => self.commit(row),
            Event::Start(relay) => self.start(relay),
            Event::Work(relay, incarnation, work) => self.work(relay, incarnation, work),
            Event::Reply(relay, incarnation, input) => self.reply(relay, incarnation, input),
            Event::Accept(sent) => self.accept(sent),
            Event::Completion { relay, incarnation, id, edition, outcome } => {
                self.completion(relay, incarnation, id, edition, outcome);
            }
            Event::ChannelDeath { relay, incarnation, id } => self.channel_death(relay, incarnation, id),
            Event::Readiness { relay, incarnation, destination } => {
                self.readiness(relay, incarnation, destination);
            }
            Event::Reconnect { relay, incarnation, destination } => {
                self.reconnect(relay, incarnation, destination);
            }
            Event::Keep { relay, incarnation } => self.keep(relay, incarnation),
            Event::OutageEnds(destination) if self.gone == Some(destination) => {}
            Event::OutageEnds(destination) => {
                self.broker.destinations[destination].down = false;
                self.notify_readiness(destination);
            }
            Event::Unblock(destination) => self.unblock(destination),
            Event::Bind(destination) => {
                self.log.note(Actor::Broker(destination), "queue is bound again", None, 0);
                self.broker.destinations[destination].unbound = false;
            }
            Event::Unlock(row) => self.store.row_mut(row).locked = false,
            Event::Chaos => self.chaos(),
        }
    }

    /// Inserts a row and then commits or rolls back.
    fn insert(&mut self, number: usize) {
        if self.inject(Fault::Rollbacks, 20) {
            self.log.note(Actor::Producer, "rolls back", Some(number), 0);
            self.log.met.meet(Met::RolledBack);
            self.rows_to_come -= 1;
            return;
        }
        self.lock_aggregate(number);
        // An aggregate's transactions are serial, so its rows commit late only in a run that tracks them.
        if (self.store.row(number).aggregate.is_none() || self.order.is_some()) && self.draw.chance(20) {
            let delay = self.span(1_500);
            self.schedule(delay, Event::Commit(number));
        } else {
            self.commit(number);
        }
    }

    fn commit(&mut self, number: usize) {
        if self.order.as_mut().is_some_and(|facts| !facts.uncommitted.remove(&number)) {
            return;
        }
        self.rows_to_come -= 1;
        self.store.commit(&mut self.log, number);
        if self.draw.chance(50) {
            (0..self.slots.len()).for_each(|relay| self.feed(relay, Input::Wakeup));
        }
    }

    /// Decides whether to inject this fault now, with a probability of `percent` percent if it is enabled.
    fn inject(&mut self, fault: Fault, percent: u64) -> bool {
        if !self.faults.may(fault) || !self.draw.chance(percent) {
            return false;
        }
        let number = self.injected;
        self.injected += 1;
        let kept = !self.cut.injections.contains(&number);
        if kept {
            self.injections.count(fault);
        }
        kept
    }

    fn schedule(&mut self, delay: Duration, event: Event) {
        self.schedule_at(self.log.now.plus(delay), event);
    }

    fn schedule_at(&mut self, at: Monotonic, event: Event) {
        let tie = self.draw.number();
        self.queue.push(at, tie, event);
    }

    /// Returns a random duration of 1 to `longest` milliseconds.
    fn span(&mut self, longest: u64) -> Duration {
        millis(1 + self.draw.below(longest.max(1)))
    }

    fn is(&self, number: usize, status: Status) -> bool {
        self.store.row(number).status == status
    }
}

/// Returns the message content for a row, given the facts of the earlier rows.
fn fact(before: &[Fact], row: &Row, users: i64) -> Fact {
    let aggregate = row.aggregate;
    let alone = Fact::of_the_outbox(row.number, aggregate, 1, users);
    let earlier = before.iter().filter(|fact| aggregate.is_some() && fact.stream == alone.stream).count();
    let version = 1 + i64::try_from(earlier).unwrap_or(0);
    Fact { version, ..alone }.with_body(row.payload.len())
}
