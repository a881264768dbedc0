//! The world of one seed: relays, the store, the broker and what goes wrong between them.

mod chaos;
mod check;
mod operate;
mod owner;
mod relay;
pub mod situations;
mod work;

use std::time::Duration;

use consign_core::lease::PublishId;
use consign_core::outcome::Outcome;
use consign_core::relay::{Input, Order};
use consign_core::time::Monotonic;

use crate::book::Book;
use crate::broker::{Copy, SimBroker};
use crate::draw::Seeded;
use crate::inbox::Consumers;
use crate::inbox::facts::Fact;
use crate::options::{Cut, Fault, Faults, Options, Strikes, millis};
use crate::queue::Queue;
use crate::require;
use crate::store::{Nature, Row, SimStore, Status};
use crate::trace::Actor;
use crate::transactions;
use relay::Slot;
pub(crate) use relay::routes;
use situations::Met;
use work::Work;

/// The names of destinations.
pub const DESTINATIONS: [&str; 2] = ["a", "b"];

/// Once the faults have stopped everything must have drained after this long (L1).
const LIVENESS_BOUND: Duration = Duration::from_mins(3);
/// So many steps at one moment are a loop.
const STEPS_PER_MOMENT_MAX: u32 = 4_000;

#[derive(Debug)]
enum Event {
    /// A producer inserts the row; it commits later or never.
    Insert(usize),
    Commit(usize),
    Start(usize),
    /// The store runs a unit of work, whether or not its relay still lives.
    Work(usize, u64, Work),
    Reply(usize, u64, Input),
    /// The broker takes a message that was published under this token.
    Accept(Sent),
    /// A publish ends; void if its flight has ended otherwise.
    Landing {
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
    /// The relay learns whether the destination is connected at this moment.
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
    /// It is time to renew the lease on the outbox.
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

/// A message on its way to the broker.
#[derive(Debug)]
struct Sent {
    relay: usize,
    incarnation: u64,
    id: PublishId,
    token: u128,
    destination: usize,
    copy: Copy,
    /// The broker says that it took it.
    confirm: bool,
}

/// A confirm that reached a relay.
#[derive(Debug)]
struct Success {
    row: usize,
    destination: usize,
    at: Monotonic,
}

/// Everything there is while a seed runs.
#[derive(Debug)]
pub struct World {
    options: Options,
    cut: Cut,
    /// The faults that may happen now.
    faults: Faults,
    strikes: Strikes,
    struck: u32,
    draw: Seeded,
    queue: Queue<Event>,
    store: SimStore,
    broker: SimBroker,
    slots: Vec<Slot>,
    consumers: Option<Consumers>,
    successes: Vec<Success>,
    /// Where a relay saw so many events fail in a row that nobody is judged until one is sent.
    paused: [bool; DESTINATIONS.len()],
    book: Book,
    steps_at_this_moment: u32,
    /// Rows that are still to be inserted and committed or rolled back.
    rows_to_come: usize,
    /// When the faults stopped.
    healed_at: Option<Monotonic>,
    /// The destination that never comes back.
    gone: Option<usize>,
    /// Set once everything has drained: relays that stop are not replaced.
    finishing: bool,
    /// A relay doubted the table when all were told to stop. What they knew ends with them.
    stopped_in_doubt: bool,
}

/// What a seed came to.
#[derive(Debug)]
pub struct Ending {
    /// What was written down.
    pub book: Book,
    pub strikes: Strikes,
    /// How many strikes were drawn, which is what [`Cut::strikes`] counts.
    pub struck: u32,
    /// The same for [`Cut::consumers_strikes`].
    pub consumers_struck: u32,
}

impl World {
    /// The world of these options, less what is cut; `keep` the steps to print them.
    pub fn new(options: Options, cut: Cut, keep: bool) -> Self {
        let faults = cut.faults.iter().fold(options.faults, |faults, cut| faults.without(*cut));
        let mut world = Self {
            faults,
            strikes: Strikes::default(),
            struck: 0,
            draw: Seeded::new(!options.seed),
            queue: Queue::new(),
            store: SimStore::new(&options.settings, options.missing),
            broker: SimBroker::new(options.destinations),
            slots: (0..options.relays).map(|_| Slot::new(&options.settings)).collect(),
            consumers: None,
            successes: Vec::new(),
            paused: [false; DESTINATIONS.len()],
            // Not at zero, so that spans into the past do not saturate.
            book: Book::new(Monotonic::new(Duration::from_secs(1_000)), keep),
            steps_at_this_moment: 0,
            rows_to_come: 0,
            healed_at: None,
            gone: None,
            finishing: false,
            stopped_in_doubt: false,
            options,
            cut,
        };
        world.begin();
        world
    }

    fn begin(&mut self) {
        for relay in 0..self.options.relays {
            let delay = self.span(200);
            if !self.cut.relays.contains(&relay) {
                self.schedule(delay, Event::Start(relay));
            }
        }
        let longest = u64::try_from(self.options.faults_end.as_millis()).expect("the span is short");
        let mut moments: Vec<u64> = (0..self.options.rows).map(|_| 1 + self.draw.below(longest)).collect();
        moments.sort_unstable();
        let hot = self.faults.may(Fault::HotAggregate);
        let mut facts = Vec::new();
        if hot && self.options.settings.order != Order::Competing {
            self.strikes.count(Fault::HotAggregate);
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
                // Never two at one moment: their numbers are their order.
                let after = Duration::from_micros(moment * 1_000 + number as u64);
                self.schedule(after, Event::Insert(number));
            }
        }
        self.schedule(millis(100), Event::Chaos);
        if let Some(options) = self.options.consumers.clone() {
            let missing = self.options.missing;
            self.consumers =
                Some(Consumers::new(options, self.faults, &self.cut, missing, facts, &mut self.book));
        }
    }

    fn draw_row(&mut self, number: usize, hot: bool) -> Row {
        let odd = [Nature::Invalid, Nature::Unroutable, Nature::Malformed, Nature::Stray];
        let (poison, oddity) = (self.draw.chance(20), self.draw.chance(25));
        let odd = self.draw.pick(&odd);
        let nature = if self.faults.may(Fault::Poison) && poison {
            Nature::Poison
        } else if self.faults.may(Fault::OddRows) && oddity {
            odd
        } else {
            Nature::Plain
        };
        match nature {
            Nature::Plain => {}
            Nature::Poison => self.strikes.count(Fault::Poison),
            _ => self.strikes.count(Fault::OddRows),
        }
        let destination = self.draw.index(self.options.destinations);
        let padding = if self.draw.chance(10) { 3_000 } else { self.draw.index(400) };
        let mut row = Row::new(number, nature, destination, padding);
        let aggregate = self.draw.index(self.options.aggregates);
        let none = self.draw.chance(10);
        if self.options.settings.order != Order::Competing && !none {
            row.aggregate = Some(if hot && self.draw.chance(80) { 0 } else { aggregate });
        }
        row
    }

    /// Runs through the faults, on until everything has drained, and to the end of every relay.
    pub fn run(&mut self) {
        crate::handover::run(self.options.seed, &mut self.book);
        transactions::run(self.options.seed, &mut self.book);
        crate::effects::run(self.options.seed, &mut self.book);
        crate::provider::run(self.options.seed, self.faults, &mut self.strikes, &mut self.book);
        if !self.sound() {
            return;
        }
        let faults_end = self.book.now.plus(self.options.faults_end);
        while self.book.now < faults_end && self.sound() {
            self.step();
        }
        self.heal();
        loop {
            self.work_off();
            let open: Vec<bool> = self.store.rows().iter().map(|row| !row.ended()).collect();
            self.stop_relays();
            if !self.sound() || !(self.has_freed(&open) || self.has_left_a_stray()) {
                break;
            }
            self.finishing = false;
            (0..self.slots.len()).for_each(|relay| self.start(relay));
        }
        if self.sound() {
            self.check_at_the_end();
        }
        self.settle_consumers();
    }

    /// True when a relay that drained has ended one of the `open` rows, and another waits behind it: a further relay must take that.
    fn has_freed(&self, open: &[bool]) -> bool {
        let mut waiting = (0..open.len()).filter(|&number| !self.store.ended(number));
        waiting.any(|number| self.store.before(number).any(|row| row.ended() && open[row.number]))
    }

    /// True when a relay had to stop before it could give a row without a route back: a further relay must sweep that.
    fn has_left_a_stray(&self) -> bool {
        let left = |row: &Row| row.nature == Nature::Stray && row.status == Status::Sending;
        self.store.rows().iter().any(|row| left(row) && !self.is_stranded(row.number))
    }

    /// Runs until nothing more can become of any row or delivery.
    fn work_off(&mut self) {
        let bound = self.book.now.plus(LIVENESS_BOUND);
        while self.sound() && !self.drained() {
            if self.book.now >= bound {
                if !self.published() {
                    self.check_liveness();
                } else if let (Some(consumers), Some(since)) = (&mut self.consumers, self.healed_at) {
                    consumers.check_liveness(&mut self.book, since);
                }
                break;
            }
            self.step();
        }
    }

    /// What it came to, also when something in it panicked.
    pub fn ending(mut self) -> Ending {
        let mut consumers_struck = 0;
        if let Some(consumers) = &mut self.consumers {
            consumers.give_back(&mut self.book);
            self.strikes.merge(&consumers.strikes());
            consumers_struck = consumers.struck();
        }
        Ending { book: self.book, strikes: self.strikes, struck: self.struck, consumers_struck }
    }

    fn sound(&self) -> bool {
        self.book.violation.is_none()
    }

    /// The faults stop. What works from now on works for good; some relays may stay dead for good, and one of two destinations.
    fn heal(&mut self) {
        self.book.note(Actor::World, "the faults stop", None, 0);
        let stay_dead = self.faults.may(Fault::DeadRelays);
        // What never reaches a consumer would have to be left out of its account.
        let lose_one = self.faults.may(Fault::GoneDestinations) && self.consumers.is_none();
        self.faults = Faults::NONE;
        self.healed_at = Some(self.book.now);
        self.broker.heal();
        if let Some(consumers) = &mut self.consumers {
            consumers.heal();
        }
        if stay_dead {
            self.bury_some();
        }
        if lose_one && self.options.destinations > 1 {
            self.lose_a_destination();
        }
        for destination in 0..self.options.destinations {
            self.tell_readiness(destination);
        }
        self.store.unlock_all();
    }

    fn drained(&self) -> bool {
        self.published() && self.consumed()
    }

    fn consumed(&self) -> bool {
        self.consumers.as_ref().is_none_or(Consumers::drained)
    }

    /// True when nothing more can become of any row.
    fn published(&self) -> bool {
        self.rows_to_come == 0 && (0..self.store.rows().len()).all(|number| self.is_done(number))
    }

    /// True when nothing more can become of the row, or nothing but claims that bring it to a relay in vain.
    fn is_done(&self, number: usize) -> bool {
        let waits = || {
            let row = self.store.row(number);
            // What fails again and again is mostly on its way.
            row.status == Status::New
                || row.is_at_fault()
                || self.slots.iter().any(|slot| slot.alive() && slot.keeps(row))
        };
        self.store.ended(number) || (self.is_stranded(number) && waits())
    }

    /// True when nothing can become of the row, or of one that it must wait for, until something changes: its destination is
    /// gone, or it is at fault and no other event was sent since it failed.
    fn is_stranded(&self, number: usize) -> bool {
        // What cannot be decoded goes DEAD whatever its destination does.
        let gone = |row: &Row| self.gone == Some(row.destination) && row.nature != Nature::Malformed;
        let unjudged =
            |row: &Row| row.is_at_fault() && (self.paused[row.destination] || self.fails_alone(row));
        let waits = |row: &Row| gone(row) || unjudged(row) || self.is_unreadable(row);
        let mut before = self.store.before(number);
        waits(self.store.row(number)) || before.any(|row| waits(row) && !self.store.passed(row))
    }

    /// True when some relay has seen the row fail, and none has sent another event on the same way since. What processes saw that
    /// have ended, or that stand by, counts no more.
    fn fails_alone(&self, row: &Row) -> bool {
        // What relays tell each other is late by the time on the way.
        const LATE: Duration = Duration::from_millis(100);
        let (now, owner) = (self.book.now, self.store.owner(self.book.now));
        let works = |slot: &&Slot| slot.alive() && (owner.is_none() || slot.owning.tenure(now) == owner);
        let alive = || self.slots.iter().filter(works).map(|slot| &slot.memory);
        let known = alive().filter_map(|memory| memory.failures.get(&row.number));
        let seen = known.filter(|seen| !seen.forgotten).filter_map(|seen| seen.refused).min();
        let sent = alive().filter_map(|memory| memory.sent[row.destination]).max();
        // A row is given up when it is old, which no clock tells that has jumped.
        seen.is_some_and(|seen| sent < Some(seen.plus(LATE)) || self.store.jumped())
    }

    /// True when the row cannot be read, and a relay waits for a sent event before it blames the row.
    fn is_unreadable(&self, row: &Row) -> bool {
        row.nature == Nature::Malformed
            && if self.finishing { self.stopped_in_doubt } else { self.doubts_the_table() }
    }

    fn doubts_the_table(&self) -> bool {
        self.slots.iter().any(|slot| slot.alive() && slot.memory.doubts_the_table())
    }

    /// Whether another event was sent on the row's way at that moment or later.
    fn others_sent(&self, row: &Row, since: Monotonic) -> bool {
        let there = self.successes.iter().filter(|success| success.destination == row.destination);
        there.filter(|success| success.row != row.number).any(|success| success.at >= since)
    }

    /// Drains every relay.
    fn stop_relays(&mut self) {
        let bound = self.book.now.plus(self.options.settings.drain).plus(Duration::from_mins(1));
        (self.stopped_in_doubt, self.finishing) = (self.doubts_the_table(), true);
        for relay in 0..self.slots.len() {
            if self.sound() {
                self.drain(relay);
            }
        }
        while self.sound() && self.slots.iter().any(Slot::alive) {
            let now = self.book.now;
            require!(self.book, "L6", None, now < bound, "a relay does not stop");
            self.step();
        }
    }

    /// What relays published last is consumed, and the consumers give their account.
    fn settle_consumers(&mut self) {
        if self.consumers.is_none() {
            return;
        }
        let bound = self.book.now.plus(LIVENESS_BOUND);
        // No relay is there for rows that still wait.
        while self.sound() && !self.consumed() && self.book.now < bound {
            self.step();
        }
        let sound = self.sound();
        if let Some(consumers) = self.consumers.as_mut().filter(|_| sound) {
            consumers.check_at_the_end(&mut self.book);
        }
    }

    /// The next thing happens: an event, or a relay's timer.
    fn step(&mut self) {
        let timers = self.slots.iter().enumerate().filter_map(|(relay, slot)| Some((slot.timer()?, relay)));
        let timer = timers.min();
        let event = self.queue.next_at();
        let delivery = self.consumers.as_ref().and_then(Consumers::next_at);
        let Some(at) = timer.map(|(at, _)| at).into_iter().chain(event).chain(delivery).min() else {
            return self.book.violate("L1", None, "nothing is to come any more".into());
        };
        self.steps_at_this_moment = if at > self.book.now { 0 } else { self.steps_at_this_moment + 1 };
        let steps = self.steps_at_this_moment;
        require!(self.book, "L0", None, steps < STEPS_PER_MOMENT_MAX, "a loop at one moment");
        self.book.now = self.book.now.max(at);
        if let Some(consumers) = self.consumers.as_mut().filter(|_| delivery == Some(at)) {
            return consumers.step(&mut self.book);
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
            Event::Landing { relay, incarnation, id, edition, outcome } => {
                self.landing(relay, incarnation, id, edition, outcome);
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
                self.tell_readiness(destination);
            }
            Event::Unblock(destination) => self.unblock(destination),
            Event::Bind(destination) => {
                self.book.note(Actor::Broker(destination), "bound again", None, 0);
                self.broker.destinations[destination].unbound = false;
            }
            Event::Unlock(row) => self.store.row_mut(row).locked = false,
            Event::Chaos => self.chaos(),
        }
    }

    /// A producer inserts a row, and commits, or rolls back.
    fn insert(&mut self, number: usize) {
        if self.strikes(Fault::Rollbacks, 20) {
            self.book.note(Actor::Producer, "rolls back", Some(number), 0);
            self.book.met.meet(Met::RolledBack);
            self.rows_to_come -= 1;
        } else if self.store.row(number).aggregate.is_none() && self.draw.chance(20) {
            // Transactions of one aggregate follow each other; others may be open side by side.
            let delay = self.span(1_500);
            self.schedule(delay, Event::Commit(number));
        } else {
            self.commit(number);
        }
    }

    fn commit(&mut self, number: usize) {
        self.rows_to_come -= 1;
        self.store.commit(&mut self.book, number);
        if self.draw.chance(50) {
            (0..self.slots.len()).for_each(|relay| self.feed(relay, Input::Wakeup));
        }
    }

    /// A fault of this kind strikes in `percent` of a hundred draws, if it may.
    fn strikes(&mut self, fault: Fault, percent: u64) -> bool {
        if !self.faults.may(fault) || !self.draw.chance(percent) {
            return false;
        }
        let number = self.struck;
        self.struck += 1;
        let strikes = !self.cut.strikes.contains(&number);
        if strikes {
            self.strikes.count(fault);
        }
        strikes
    }

    fn schedule(&mut self, delay: Duration, event: Event) {
        self.schedule_at(self.book.now.plus(delay), event);
    }

    fn schedule_at(&mut self, at: Monotonic, event: Event) {
        let tie = self.draw.number();
        self.queue.push(at, tie, event);
    }

    /// Up to `longest` milliseconds, at least one.
    fn span(&mut self, longest: u64) -> Duration {
        millis(1 + self.draw.below(longest.max(1)))
    }

    /// True when the row's status is this one.
    fn is(&self, number: usize, status: Status) -> bool {
        self.store.row(number).status == status
    }
}

/// What a row says to the consumers.
fn fact(before: &[Fact], row: &Row, users: i64) -> Fact {
    let aggregate = row.aggregate;
    let alone = Fact::of_the_outbox(row.number, aggregate, 1, users);
    let earlier = before.iter().filter(|fact| aggregate.is_some() && fact.stream == alone.stream).count();
    let version = 1 + i64::try_from(earlier).unwrap_or(0);
    Fact { version, ..alone }.with_body(row.payload.len())
}
