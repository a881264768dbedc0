//! Publishes a broker's queued rows in their order.
//!
//! A row waits in the queue while the *window*, the limit on publishes in flight, is full. It is released to its table
//! if a circuit is open, if its route is paused after refusals, or if it must stay behind a failed row.

use crate::lease::{Claim, PublishId};
use crate::ports::PublishMode;
use crate::relay::Relay;
use crate::relay::destination::{DestinationState, InFlight};
use crate::relay::failures::circuit::Admission;
use crate::route::{DestinationName, Route};
use crate::safeguard::{Safeguard, is_enabled};
use crate::settle::{ReleaseCause, Settlement, Transition};
use crate::time::{Monotonic, RandomSource};

use super::BrokerPolicy;
use super::throttle::{Flow, row_delay};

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

    /// Publishes a broker's waiting rows in order, until its window is full.
    fn publish_waiting(&mut self, now: Monotonic, name: &DestinationName) {
        loop {
            let window = self.settings.window;
            let window_bytes = self.settings.window_bytes;
            let destination = self.destination(name);
            let Some((claim, route)) = destination.waiting.front() else { return };
            let too_many = destination.in_flight.len() >= window && is_enabled(Safeguard::Window);
            let too_large = !destination.in_flight.is_empty()
                && destination.in_flight_weight + claim.weight() > window_bytes;
            let full = too_many || (too_large && is_enabled(Safeguard::WindowBytes));
            let admission = destination.circuit.admission(now);
            if matches!(admission, Admission::Wait(_)) && !is_enabled(Safeguard::AwayGoesBack) {
                return;
            }
            // Hold back other publishes, or their failures could be attributed to the suspect.
            let awaits_quarantine = destination.is_quarantining() && !matches!(admission, Admission::Wait(_));
            if awaits_quarantine || (full && admission == Admission::Full) {
                return;
            }
            // A row that the circuit does not admit goes on to `start`, which releases it. An admitted row may still
            // be behind a failed row of its aggregate (`rewind.rs`), or have a throttled route.
            let is_admitted = !matches!(admission, Admission::Wait(_));
            let is_behind = is_admitted && destination.holds_back(claim, route);
            let flow = (is_admitted && !is_behind).then(|| destination.flow(now, claim, route));
            // Keep the row queued until an outcome arrives: from its throttled route, or for an earlier event of
            // its aggregate whose topic or binding may not exist yet (`late_routes.rs`).
            if flow == Some(Flow::AwaitOutcome)
                || flow == Some(Flow::Publish) && destination.follows_untested_route(claim, route)
            {
                return;
            }
            let Some((claim, route)) = destination.dequeue() else { return };
            if is_behind {
                self.push_settlement(now, claim.release_behind());
            } else if let Some(Flow::PausedUntil(until)) = flow {
                let why = destination.policy.broker().refusal_reason(&route);
                let delay = self.stagger(now, row_delay(until.since(now)));
                self.push_settlement(now, claim.release(delay, why).because(ReleaseCause::RouteRefused));
            } else {
                self.start_message(now, claim, route, PublishMode::Window);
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
            if destination.is_quarantining() && is_enabled(Safeguard::QuarantineOneByOne) {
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

        // While the route may not exist yet, the later events of this aggregate wait for this one.
        // A row that `yields` would lose its place if it failed, so nothing waits for such a row.
        if let Some(age) = late_routes.awaited_for(now, route)
            && pending.lease.is_in_sequence
            && *mode == PublishMode::Window
            && !stall.yields(now, &pending.event)
        {
            stall.probe_late_route(now, &pending.event, route, age);
        }
        if pending.lease.is_in_sequence {
            late_routes.record_start(id, &pending.event);
        }
    }
}
