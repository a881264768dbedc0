//! Publishes a broker's queued rows in their order.
//!
//! A row waits in the queue while the *window*, the limit on publishes in flight, is full. It is released to its table
//! if a circuit is open, if its route is paused after refusals, or if it must stay behind a failed row.

use crate::lease::{Claim, PublishId};
use crate::ports::PublishMode;
use crate::relay::destination::{DestinationState, InFlight};
use crate::relay::failures::circuit::Admission;
use crate::relay::{Relay, RelaySettings};
use crate::route::{DestinationName, Route};
use crate::safeguard::Safeguard;
use crate::settle::{ReleaseCause, Settlement, Transition};
use crate::time::{Monotonic, RandomSource};

use super::BrokerPolicy;
use super::throttle::{Flow, row_delay};

/// What happens next to a queued row.
#[derive(Clone, Copy, Debug)]
enum PublishStep {
    /// The row and all later ones stay queued until some outcome arrives.
    Stop,
    /// Only this row stays queued.
    Skip,
    /// The row is published, unless a circuit is open.
    Start,
    /// An earlier event of its stream has failed.
    ReleaseBehind,
    /// Its route is paused after refusals.
    ReleaseUntil(Monotonic),
}

impl<D: RandomSource> Relay<D> {
    /// Queues a row, unless it is surplus. A row that a leader has read in order is always queued, because later rows
    /// would overtake it.
    pub(crate) fn queue_message(&mut self, now: Monotonic, claim: Claim, route: Route) {
        let name = &route.destination;
        let is_surplus = self.destinations.len() > 1
            && !claim.lease.is_in_sequence
            && self.destinations[name]
                .is_crowded(self.sizes().batch_rows as usize, self.settings.batch_bytes);
        if is_surplus {
            self.release_surplus(now, name, claim);
        } else {
            self.destination(name).queue(claim, route);
        }
    }

    pub(crate) fn start_messages(&mut self, now: Monotonic, name: &DestinationName) {
        self.publish_suspects(now, name);
        self.publish_waiting(now, name);
    }

    /// Publishes the queued rows in order, until the window is full.
    fn publish_waiting(&mut self, now: Monotonic, name: &DestinationName) {
        let mut position = 0;
        loop {
            let step = self.destinations[name].next_step(now, position, &self.settings);
            let destination = self.destination(name);
            let mut take_row = || destination.dequeue_at(position).expect("the step is for a queued row");

            match step {
                PublishStep::Stop => return,
                PublishStep::Skip => position += 1,
                PublishStep::Start => {
                    let (claim, route) = take_row();
                    self.start_message(now, claim, route, PublishMode::Window);
                }
                PublishStep::ReleaseBehind => {
                    let (claim, _) = take_row();
                    self.push_settlement(now, claim.release_behind());
                }
                PublishStep::ReleaseUntil(until) => {
                    let (claim, route) = take_row();
                    let why = self.broker(name).refusal_reason(&route);
                    let delay = self.stagger(now, row_delay(until.since(now)));
                    self.push_settlement(now, claim.release(delay, why).because(ReleaseCause::RouteRefused));
                }
            }
        }
    }

    /// Starts one publish and returns its id. Returns `None` if the row is released instead, because a circuit
    /// is open or the lease is too short.
    pub(crate) fn start_message(
        &mut self,
        now: Monotonic,
        claim: Claim,
        route: Route,
        mode: PublishMode,
    ) -> Option<PublishId> {
        let name = route.destination.clone();
        let destination = self.destination(&name);
        let admission = destination.circuit.admission(now);
        if let Admission::Wait(delay) = admission {
            let delay = destination.return_delay(now, delay);
            let why = destination.unavailable_reason.clone();
            self.push_settlement(now, claim.release(delay, why));
            return None;
        }

        let claim = self.admit_to_route(now, claim, &route)?;
        let id = self.start_publish(now, claim, route, mode)?;

        let destination = self.destination(&name);
        if admission == Admission::Probe {
            destination.circuit.start_probe();
        }
        destination.record_start(now, id);
        Some(id)
    }

    /// Retries the rows whose channel closed during their publish, one at a time, each on a dedicated channel.
    fn publish_suspects(&mut self, now: Monotonic, name: &DestinationName) {
        loop {
            self.return_stalled_suspects(now, name);
            let destination = self.destination(name);
            if destination.is_quarantining() && !Safeguard::QuarantineOneByOne.is_disabled_by_test() {
                return;
            }
            let Some(InFlight { pending, route, .. }) = destination.suspects.pop_front() else { return };
            match destination.circuit.admission(now) {
                Admission::Wait(delay) => {
                    let delay = destination.return_delay(now, delay);
                    let why = destination.unavailable_reason.clone();
                    self.push_settlement(now, pending.settle(Transition::Release { delay, why }));
                    continue;
                }
                Admission::Probe => destination.circuit.start_probe(),
                Admission::Full => {}
            }
            match pending.publish(now, self.publish_limits(name), route.clone()) {
                Ok((publish, pending)) => {
                    let id = self.begin_publish(now, publish, pending, route, PublishMode::Quarantine);
                    self.destination(name).record_start(now, id);
                }
                Err(settlement) => self.release_expiring(now, name, settlement),
            }
        }
    }

    /// Releases a row whose lease is nearly over. If the row was the probe, another row may probe instead.
    fn release_expiring(&mut self, now: Monotonic, name: &DestinationName, settlement: Settlement) {
        self.destination(name).circuit.probe_withdrawn(now);
        self.push_settlement(now, settlement);
    }
}

impl DestinationState {
    fn next_step(&self, now: Monotonic, position: usize, settings: &RelaySettings) -> PublishStep {
        let Some((claim, route)) = self.waiting.get(position) else { return PublishStep::Stop };
        match self.circuit.admission(now) {
            // `start_message` releases the row.
            Admission::Wait(_) if !Safeguard::AwayGoesBack.is_disabled_by_test() => {
                return PublishStep::Start;
            }
            Admission::Wait(_) => return PublishStep::Stop,
            Admission::Full if self.is_window_full(claim, settings) => return PublishStep::Stop,
            Admission::Full | Admission::Probe => {}
        }
        // The failure of another publish could be attributed to the suspect.
        if self.is_quarantining() {
            return PublishStep::Stop;
        }

        if self.holds_back(claim, route) {
            return PublishStep::ReleaseBehind;
        }
        if claim.lease.is_in_sequence && self.policy.broker().stall.awaits_probe(claim.event(), route) {
            return PublishStep::Skip;
        }

        match self.flow(now, claim, route) {
            Flow::Publish => PublishStep::Start,
            Flow::AwaitOutcome => PublishStep::Stop,
            Flow::PausedUntil(until) => PublishStep::ReleaseUntil(until),
        }
    }

    fn is_window_full(&self, next: &Claim, settings: &RelaySettings) -> bool {
        let too_many = self.in_flight.len() >= settings.window;
        let too_large =
            !self.in_flight.is_empty() && self.in_flight_weight + next.weight() > settings.window_bytes;
        too_many && !Safeguard::Window.is_disabled_by_test()
            || too_large && !Safeguard::WindowBytes.is_disabled_by_test()
    }

    /// Returns whether the row's route takes it now.
    fn flow(&self, now: Monotonic, claim: &Claim, route: &Route) -> Flow {
        let Some(throttle) = &self.policy.broker().throttle else { return Flow::Publish };
        // If the route's pause has ended while earlier rows wait in their table, one of those must test the route.
        // Otherwise later rows would take every place that becomes free in the broker's queue.
        let waiting_since =
            self.policy.broker().stall.awaits_route_since().filter(|_| claim.lease.is_in_sequence);
        if waiting_since.is_some_and(|since| throttle.probe_became_due(since, now, claim.event(), route)) {
            return Flow::PausedUntil(now);
        }
        throttle.flow(now, claim.event(), route, self.in_flight.values())
    }

    fn record_start(&mut self, now: Monotonic, id: PublishId) {
        let InFlight { pending, route, mode, .. } = &self.in_flight[&id];
        let BrokerPolicy { stall, late_routes, throttle } = self.policy.broker_mut();
        if let Some(throttle) = throttle {
            throttle.record_start(&pending.event, route);
        }

        // A row that `yields` would lose its place if it failed, so nothing waits for such a row.
        if late_routes.awaited_for(now, route).is_some()
            && pending.lease.is_in_sequence
            && *mode == PublishMode::Window
            && !stall.yields(now, &pending.event)
        {
            stall.start_probe(id, &pending.event, route);
        }
    }
}
