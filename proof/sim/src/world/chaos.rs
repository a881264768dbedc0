//! Injects faults into relay processes, connections, destinations and the database's clock.

use std::time::Duration;

use consign_core::relay::{Input, Order};

use crate::options::{Fault, Options, millis};
use crate::trace::Actor;

use super::situations::Met;
use super::{Event, World};

impl World {
    /// Injects one random fault, if this seed enables it, and schedules the next injection.
    pub(super) fn chaos(&mut self) {
        if self.healed_at.is_some() || self.slots.is_empty() {
            return;
        }

        let relay = self.draw.index(self.slots.len());
        let destination = self.draw.index(self.options.destinations);
        match self.draw.below(14) {
            0 if self.slots[relay].alive() && self.inject(Fault::Crashes, 100) => self.crash(relay),
            1 if self.inject(Fault::Pauses, 100) => self.pause(relay),
            2 if self.inject(Fault::Drains, 100) => self.drain(relay),
            3 if self.inject(Fault::LostConnections, 100) => self.disconnect(relay, destination),
            4 if self.inject(Fault::Outages, 100) => self.outage(destination),
            5 if self.inject(Fault::BlockedBroker, 100) => self.block(destination),
            6 if self.inject(Fault::TopologyChanges, 100) => self.unbind(destination),
            7 if self.inject(Fault::ClockJumps, 100) => self.jump(),
            8 if self.inject(Fault::LockedRows, 100) => self.lock_rows(),
            9 if self.inject(Fault::Reconfigurations, 100) => self.reconfigure(relay),
            10..=12 if self.options.owners.is_some() && self.inject(Fault::Operators, 70) => {
                self.store.edit(&mut self.log);
            }
            10 if self.inject(Fault::Operators, 100) => self.operate(),
            11 | 13 if self.inject(Fault::Purges, 100) => drop(self.purge()),
            12 if self.inject(Fault::Wakeups, 100) => self.feed(relay, Input::Wakeup),
            _ => {}
        }

        let delay = self.span(600);
        self.schedule(delay, Event::Chaos);
    }

    fn pause(&mut self, relay: usize) {
        let lease = self.options.settings.lease;
        let span = self.span(u64::try_from(lease.as_millis()).unwrap_or(1) * 2);
        let in_flight = !self.slots[relay].flights.is_empty();
        self.log.note(Actor::Relay(relay), "is suspended", None, span.as_secs());
        self.log.met.meet_if(span > lease && in_flight, Met::PauseBeyondALease);
        self.pause_ends_later(relay, self.log.now.plus(span));
    }

    /// Takes the destination down for all relays and schedules its recovery.
    fn outage(&mut self, destination: usize) {
        self.go_down(destination);
        let delay = self.span(6_000);
        self.schedule(delay, Event::OutageEnds(destination));
    }

    /// Takes one destination down permanently (L3).
    pub(super) fn lose_a_destination(&mut self) {
        let destination = self.draw.index(self.options.destinations);
        self.injections.count(Fault::GoneDestinations);
        self.gone = Some(destination);
        self.go_down(destination);
    }

    fn go_down(&mut self, destination: usize) {
        self.log.note(Actor::Broker(destination), "goes down", None, 0);
        self.broker.destinations[destination].down = true;
        for relay in 0..self.slots.len() {
            self.disconnect(relay, destination);
        }
    }

    /// Makes the destination block its publishers for a while and notifies the relays.
    fn block(&mut self, destination: usize) {
        self.log.note(Actor::Broker(destination), "blocks its publishers", None, 0);
        self.broker.destinations[destination].blocked = true;
        let in_flight = self.slots.iter().flat_map(|slot| slot.flights.values());
        let in_flight = in_flight.filter(|flight| flight.destination == destination).count();
        self.log.met.meet_if(in_flight > 0, Met::BlockedWithFlights);
        for relay in 0..self.slots.len() {
            let incarnation = self.slots[relay].incarnation;
            let delay = self.span(20);
            self.schedule(delay, Event::Readiness { relay, incarnation, destination });
        }
        let delay = self.span(6_000);
        self.schedule(delay, Event::Unblock(destination));
    }

    pub(super) fn unblock(&mut self, destination: usize) {
        self.broker.destinations[destination].blocked = false;
        self.log.note(Actor::Broker(destination), "unblocks its publishers", None, 0);
        self.notify_readiness(destination);
    }

    /// Unbinds the queue for a while, so that messages are returned as unroutable.
    fn unbind(&mut self, destination: usize) {
        self.log.note(Actor::Broker(destination), "queue is unbound", None, 0);
        self.broker.destinations[destination].unbound = true;
        let delay = self.span(3_000);
        self.schedule(delay, Event::Bind(destination));
    }

    fn jump(&mut self) {
        let forwards = self.draw.chance(60);
        let span = self.span(10_000);
        self.jump_by(forwards, span);
    }

    /// Makes a relay lose the first row of an aggregate while it believes that its lease is valid. Random
    /// jumps rarely do that. Applies only in ordered mode, because a jump disables the checks I26 and I29.
    pub(super) fn jump_before_a_sweep(&mut self) {
        if self.options.settings.order != Order::Pipelined && self.inject(Fault::EarlySweeps, 60) {
            self.jump_by(true, self.options.settings.lease);
        }
    }

    fn jump_by(&mut self, forwards: bool, span: Duration) {
        self.store.jump(forwards, span);
        let what = if forwards { "clock jumps forwards" } else { "clock jumps backwards" };
        self.log.note(Actor::Store, what, None, span.as_secs());
        self.log.met.meet_if(!forwards, Met::ClockWentBack);
    }

    /// Locks random rows from another session for a while.
    fn lock_rows(&mut self) {
        let rows = self.store.rows().len();
        for number in 0..rows {
            if self.draw.chance(40) {
                self.store.row_mut(number).locked = true;
                let delay = self.span(3_000);
                self.schedule(delay, Event::Unlock(number));
            }
        }
        self.log.note(Actor::Operator, "locks rows", None, 0);
    }

    /// Changes a running relay's limits. The lease and ordering mode stay the same because the stored rows
    /// depend on them. In exclusive mode the row limits also stay the same.
    fn reconfigure(&mut self, relay: usize) {
        let other = Options::draw(self.draw.number()).settings;
        let mut settings = self.slots[relay].settings.clone();
        if self.options.owners.is_none() {
            settings.batch_rows = other.batch_rows;
            settings.held_rows = other.held_rows;
        }
        settings.window = other.window;
        settings.window_bytes = other.window_bytes;
        settings.batch_bytes = other.batch_bytes;
        settings.held_bytes = other.held_bytes;
        settings.publish.deadline = millis(500 + self.draw.below(2_500));
        self.log.note(Actor::Relay(relay), "is reconfigured", None, 0);
        let routes = self.routes();
        self.feed(relay, Input::Reconfigure(Box::new(settings), routes));
    }

    /// Stops some relays permanently, leaving at least one.
    pub(super) fn stop_some_permanently(&mut self) {
        let first = self.draw.index(self.slots.len().max(1));
        self.injections.count(Fault::DeadRelays);
        for relay in 0..self.slots.len() {
            if relay != first && !self.cut.relays.contains(&first) && self.draw.chance(50) {
                if self.slots[relay].alive() {
                    self.crash(relay);
                }
                self.slots[relay].never_restart = true;
            }
        }
    }
}
