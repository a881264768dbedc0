//! The faults that strike at random times, and the changes that the application and the operators make.

use std::time::Duration;

use consign_core::relay::Input;
use consign_core::route::DestinationName;

use crate::options::{Fault, Faults};
use crate::trace::Actor;
use crate::world::DESTINATIONS;

use super::broker::{Destination, PARTITIONS, Symptom};
use super::{Action, Scenario};

/// The number of chances that each fault gets in a run, on average.
const ROUNDS: u32 = 25;

impl Scenario<'_> {
    pub fn chaos(&mut self) {
        let mut environment = self.environment.borrow_mut();
        if environment.is_healed {
            return;
        }

        environment.change_a_row();
        if environment.inject(Fault::Operators, 400) {
            environment.operate();
        }

        let relay = environment.draw.index(self.setup.relays);
        let destination = environment.draw.index(self.setup.destinations);
        let next = environment.part_of(2 * self.setup.faults_end / ROUNDS);
        let length = environment.part_of(self.setup.faults_end);
        let suspension = environment.part_of(2 * self.setup.settings.lease.min(3 * self.setup.leader_lease));
        let faults = [
            Fault::Crashes,
            Fault::Pauses,
            Fault::Drains,
            Fault::Outages,
            Fault::BlockedBroker,
            Fault::Operators,
        ];
        let fault = environment.draw.pick(&faults);
        let fault = environment.inject(fault, 400).then_some(fault);
        let now = environment.log.now;
        drop(environment);

        self.schedule(next, Action::Chaos);
        match (fault, &mut self.processes[relay]) {
            (Some(Fault::Crashes), _) => self.end_process(relay, "is killed"),
            (Some(Fault::Pauses), Some(process)) => {
                self.environment.borrow_mut().log.note(Actor::Relay(relay), "is suspended", None, 0);
                process.suspended_until = process.suspended_until.max(now.plus(suspension));
            }
            (Some(Fault::Drains), _) => self.drain(relay),
            (Some(Fault::Outages), _) => self.begin_outage(destination, length, false),
            (Some(Fault::BlockedBroker), _) => self.begin_outage(destination, length, true),
            (Some(Fault::Operators), _) => {
                self.pause_destinations(&[destination]);
                self.schedule(length / 4, Action::ResumeDestinations);
            }
            _ => {}
        }
    }

    pub fn drain(&mut self, relay: usize) {
        if let Some(process) = &mut self.processes[relay] {
            self.environment.borrow_mut().log.note(Actor::Relay(relay), "is asked to stop", None, 0);
            process.inbox.push_back(Input::Drain);
        }
    }

    fn begin_outage(&mut self, destination: usize, length: Duration, is_partial: bool) {
        let mut environment = self.environment.borrow_mut();
        let now = environment.log.now;
        if now < self.destinations[destination].down_until {
            return;
        }
        let loudest = if is_partial { Symptom::PartitionUnavailable } else { Symptom::Disconnected };
        let symptom = environment.draw.pick(&[
            loudest,
            loudest,
            Symptom::Refusals,
            Symptom::FullQueue,
            Symptom::Timeouts,
        ]);
        let partition = is_partial.then(|| environment.draw.index(PARTITIONS));
        let what = if is_partial { "a partition fails" } else { "an outage begins" };
        environment.log.note(Actor::Broker(destination), what, None, 0);
        environment.history.destinations[destination].had_trouble = true;
        let delay = environment.span(100);
        drop(environment);
        self.destinations[destination] = Destination { down_until: now.plus(length), symptom, partition };
        if symptom == Symptom::Disconnected {
            self.schedule(delay, Action::Announce(destination));
            self.schedule(length + delay, Action::Announce(destination));
        }
    }

    /// Pauses these destinations in the running relays, and resumes the others.
    pub fn pause_destinations(&mut self, destinations: &[usize]) {
        let mut environment = self.environment.borrow_mut();
        let now = environment.log.now;
        environment.log.note(
            Actor::Operator,
            if destinations.is_empty() { "resumes" } else { "pauses" },
            None,
            0,
        );
        for destination in destinations {
            environment.history.destinations[*destination].had_trouble = true;
        }
        drop(environment);
        let names: Vec<_> =
            destinations.iter().map(|destination| DestinationName::new(DESTINATIONS[*destination])).collect();
        for relay in 0..self.processes.len() {
            let Some(process) = &mut self.processes[relay] else { continue };
            if now < process.suspended_until {
                let delay = process.suspended_until.since(now);
                self.schedule(delay, Action::ResumeDestinations);
            } else {
                process.engine.set_paused(now, &names, Duration::from_secs(1));
                self.run_commands(relay);
            }
        }
    }

    pub fn heal(&mut self) {
        let mut environment = self.environment.borrow_mut();
        environment.log.note(Actor::World, "the faults stop", None, 0);
        environment.faults = Faults::NONE;
        environment.is_healed = true;
        drop(environment);
        for destination in 0..self.setup.destinations {
            if self.now() < std::mem::take(&mut self.destinations[destination]).down_until {
                self.announce(destination);
            }
        }
    }
}
