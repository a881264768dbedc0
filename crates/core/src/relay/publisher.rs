//! Publishing: what waits takes off as windows and circuits allow, and never with too little of its lease left.

use std::time::Duration;

use crate::lease::{Claim, Pending, Publish, PublishId, PublishLimits};
use crate::ports::{Lane, Readiness};
use crate::route::{DestinationName, Route};
use crate::safeguard::{Safeguard, stands};
use crate::settle::{Settlement, Transition};
use crate::time::{Draw, Monotonic};

use super::circuit::Admission;
use super::outlet::unsent_because;
use super::provider_queue::{Call, Group};
use super::way::ROW_WAIT;
use super::{Command, Relay, Report};

/// Why a row is released unpublished while its route is paused. The error that paused the route follows.
const PAUSED: &str = "its route is paused because events of many aggregates fail there";

impl<D: Draw> Relay<D> {
    pub(super) fn pump(&mut self, now: Monotonic) {
        let names: Vec<DestinationName> = self.outlets.keys().cloned().collect();
        for name in &names {
            self.pump_suspects(now, name);
            match self.routes.limits(name) {
                Some(provider) => self.pump_calls(now, name, provider.window),
                None => self.pump_waiting(now, name),
            }
        }
        self.pump_alone(now);
    }

    /// Suspects go one at a time, each alone on the quarantine lane, as far as the circuit allows.
    fn pump_suspects(&mut self, now: Monotonic, name: &DestinationName) {
        loop {
            let outlet = self.outlet(name);
            if outlet.quarantining() && stands(Safeguard::QuarantineOneByOne) {
                return;
            }
            let Some((pending, route)) = outlet.suspects.pop_front() else { return };
            match outlet.circuit.admission(now) {
                Admission::Wait(delay) => {
                    let delay = outlet.return_delay(now, delay);
                    let why = outlet.unavailable_reason.clone();
                    self.push_settlement(now, pending.settle(Transition::Release { delay, why }));
                    continue;
                }
                Admission::Probe => outlet.circuit.probing(),
                Admission::Full => {}
            }
            match pending.publish(now, self.publish_limits(name), route.clone()) {
                Ok((publish, pending)) => {
                    self.take_off(now, publish, pending, route, (Lane::Quarantine, Call::default()));
                }
                Err(settlement) => self.withdraw(now, name, settlement),
            }
        }
    }

    fn pump_waiting(&mut self, now: Monotonic, name: &DestinationName) {
        loop {
            let window = self.settings.window;
            let window_bytes = self.settings.window_bytes;
            let outlet = self.outlet(name);
            let Some((claim, _)) = outlet.waiting.front() else { return };
            let crowded = outlet.flights.len() >= window && stands(Safeguard::Window);
            let heavy = !outlet.flights.is_empty() && outlet.flying_weight + claim.weight() > window_bytes;
            let full = crowded || (heavy && stands(Safeguard::WindowBytes));
            let admission = outlet.circuit.admission(now);
            if matches!(admission, Admission::Wait(_)) && !stands(Safeguard::AwayGoesBack) {
                return;
            }
            // A suspect that shared even the connection with others could be blamed for what they did.
            let held_back = outlet.quarantining() && !matches!(admission, Admission::Wait(_));
            if held_back || (full && admission == Admission::Full) {
                return;
            }
            let Some((claim, route)) = outlet.dequeue() else { return };
            self.start(now, claim, route, Lane::Window);
        }
    }

    /// A twice-swept row goes once nothing else is held, not even an unsettled row.
    fn pump_alone(&mut self, now: Monotonic) {
        if self.held() != 1 {
            return;
        }
        let Some((claim, route)) = self.alone.take() else { return };
        self.alone_flight = self.start(now, claim, route, Lane::Quarantine);
    }

    pub(super) fn start(
        &mut self,
        now: Monotonic,
        claim: Claim,
        route: Route,
        lane: Lane,
    ) -> Option<PublishId> {
        let (is_provider, outlet) = (self.is_provider(&route.destination), &self.outlets[&route.destination]);
        let group = if is_provider { outlet.provider.group(&claim, self.settings.lease) } else { Group::New };
        let admission = outlet.admission(now, group);
        let tests_event = outlet.provider.evidence.provider_works_for_others(&claim.event.id, claim.attempt);
        let call = Call { group, probe: is_provider && admission == Admission::Probe, tests_event };
        match admission {
            Admission::Wait(delay) => {
                let settlement = self.outlet(&route.destination).turn_away(now, claim, delay);
                self.push_settlement(now, settlement);
                return None;
            }
            Admission::Probe | Admission::Full if !self.is_free(now, &claim, &route.destination) => {
                let delay = self.turn_delay(now, &route.destination);
                let cause = self.ways.pause_cause(&self.routes, &route.destination, claim.event());
                let why = unsent_because(PAUSED, cause);
                self.push_settlement(now, claim.release(delay, why));
                return None;
            }
            Admission::Probe | Admission::Full => {}
        }
        let started = if self.would_be_cut_short(now, &claim, &route.destination) {
            Err(claim.release(Duration::ZERO, ""))
        } else {
            claim.start(now, self.publish_limits(&route.destination), route.clone())
        };
        match started {
            Ok((publish, pending)) => {
                if admission == Admission::Probe {
                    let outlet = self.outlet(&route.destination);
                    outlet.circuit_of(group).probing();
                    outlet.provider.probing(now, group);
                }
                Some(self.take_off(now, publish, pending, route, (lane, call)))
            }
            Err(settlement) => {
                self.push_settlement(now, settlement);
                None
            }
        }
    }

    fn publish_limits(&self, name: &DestinationName) -> PublishLimits {
        let usual = self.settings.publish;
        PublishLimits {
            deadline: self.routes.limits(name).map_or(usual.deadline, |own| own.deadline),
            ..usual
        }
    }

    /// A request that is cut short is a doubt for nothing. In the first fifth of its lease a row always goes, or a tight
    /// lease would let none.
    pub(super) fn would_be_cut_short(&self, now: Monotonic, claim: &Claim, name: &DestinationName) -> bool {
        let margin = self.settings.publish.margin;
        self.routes.limits(name).is_some_and(|own| {
            let needed = own.deadline.min(self.settings.lease.saturating_sub(margin) * 4 / 5);
            now.plus(needed + margin) > claim.lease.ends
        })
    }

    /// Whether the event's way is open, or the event is the one that tries it.
    fn is_free(&mut self, now: Monotonic, claim: &Claim, name: &DestinationName) -> bool {
        let limits = self.publish_limits(name);
        let patience = limits.deadline + limits.margin;
        self.ways.is_free(now, &self.routes, name, claim.event(), patience)
    }

    /// How long a row waits for its way to be tried again. It is drawn, so that each gets its turn to try.
    pub(super) fn turn_delay(&mut self, now: Monotonic, name: &DestinationName) -> Duration {
        let delay = ROW_WAIT.mul_f64(0.5 + self.draw.fraction());
        self.outlet(name).return_delay(now, delay)
    }

    /// A row whose lease is nearly over goes back; if it was to be the probe, another row may be.
    fn withdraw(&mut self, now: Monotonic, name: &DestinationName, settlement: Settlement) {
        self.outlet(name).circuit.probe_withdrawn(now);
        self.push_settlement(now, settlement);
    }

    fn take_off(
        &mut self,
        now: Monotonic,
        publish: Publish,
        pending: Pending,
        route: Route,
        (lane, call): (Lane, Call),
    ) -> PublishId {
        self.next_id += 1;
        let id = PublishId(self.next_id);
        self.outlet(&route.destination).take_off(id, pending, route, (lane, call), now);
        self.totals.published += 1;
        self.commands.push_back(Command::Publish(id, lane, publish));
        id
    }

    pub(super) fn readiness(&mut self, now: Monotonic, name: DestinationName, readiness: Readiness) {
        let Some(outlet) = self.outlets.get_mut(&name) else { return };
        match readiness {
            Readiness::Accepting => {
                outlet.accepting(now);
                self.report(Report::Available(name));
            }
            Readiness::Unavailable(reason) => {
                outlet.circuit.unavailable(now);
                outlet.note_cause(&reason);
                self.report(Report::Unavailable(name, reason));
            }
        }
    }
}
