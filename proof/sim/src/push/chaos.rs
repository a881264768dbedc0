//! Injects faults into the relay processes, their connections, and the database's locks and clock.

use std::time::Duration;

use consign_core::relay::Input;

use crate::options::Fault;
use crate::trace::Actor;

use super::response::Response;
use super::run::{Run, Step};
use super::scenario::BUSY_PERIOD;

impl Run<'_> {
    /// Injects one random fault, if this seed enables it, and schedules the next injection.
    pub(super) fn chaos(&mut self) {
        if self.elapsed() >= BUSY_PERIOD {
            return;
        }
        let delay = self.span(4_000);
        self.schedule(delay, Step::Chaos);

        let relay = self.draw.index(self.processes.len());
        let Some(process) = &self.processes[relay] else { return };
        let id = process.id;
        let requests: Vec<_> = process.connections.values().map(|connection| connection.request).collect();
        match self.draw.below(10) {
            0 if self.inject(Fault::Crashes, 100) => self.replace(relay, "is killed"),
            1 if self.inject(Fault::Pauses, 100) => self.pause(relay),
            2 if self.inject(Fault::Drains, 100) => {
                self.log.note(Actor::Relay(relay), "is asked to stop", None, 0);
                self.schedule(Duration::ZERO, Step::Input(id, Input::Drain));
            }
            3 if self.inject(Fault::LostConnections, 100) => {
                for request in requests {
                    self.schedule(Duration::ZERO, Step::Response(request, Response::ConnectionLost));
                }
            }
            4 if self.inject(Fault::ClockJumps, 100) => self.jump(),
            5 if self.inject(Fault::LockedRows, 100) => self.lock_rows(),
            6 if self.inject(Fault::Wakeups, 100) => {
                self.schedule(Duration::ZERO, Step::Input(id, Input::Wakeup));
            }
            _ => {}
        }
    }

    /// Decides whether to inject this fault now, with a probability of `percent` percent if it is enabled.
    pub(super) fn inject(&mut self, fault: Fault, percent: u64) -> bool {
        let injects =
            self.scenario.faults.may(fault) && self.elapsed() < BUSY_PERIOD && self.draw.chance(percent);
        if injects {
            self.injections.count(fault);
        }
        injects
    }

    /// Suspends the process for up to two leases.
    fn pause(&mut self, relay: usize) {
        let span = self.span(60_000);
        self.log.note(Actor::Relay(relay), "is suspended", None, span.as_secs());
        if let Some(process) = &mut self.processes[relay] {
            process.paused_until = process.paused_until.max(self.log.now.plus(span));
        }
    }

    fn jump(&mut self) {
        let forwards = self.draw.chance(60);
        let span = self.span(30_000);
        self.store.jump(forwards, span);
        let what = if forwards { "clock jumps forwards" } else { "clock jumps backwards" };
        self.log.note(Actor::Store, what, None, span.as_secs());
    }

    /// Locks random rows from another session for a while.
    fn lock_rows(&mut self) {
        for row in 0..self.events.len() {
            self.store.row_mut(row).locked |= self.draw.chance(40);
        }
        self.log.note(Actor::Operator, "locks rows", None, 0);
        let delay = self.span(3_000);
        self.schedule(delay, Step::Unlock);
    }
}
