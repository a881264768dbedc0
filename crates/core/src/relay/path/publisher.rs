//! Starts publishing the claimed rows that wait in each destination's queue.
//!
//! A publish starts only if the destination's *window* (its limit on publishes in flight) has room, the
//! circuit breakers of the destination and the route allow it, and enough of the lease remains. A full window
//! makes the row wait. In the other cases it is released, so that it can be claimed again later. A route that has
//! refused events also has a window and pauses of its own (`throttle.rs`).
//!
//! A suspected poison message is published in *quarantine*: alone, so that a failure can be attributed to it.

use std::time::Duration;

use crate::failure::FailureReason;
use crate::lease::{Claim, Pending, Publish, PublishId, PublishLimits};
use crate::ports::{PublishMode, Readiness};
use crate::relay::broker::throttle::{Flow, row_delay};
use crate::relay::destination::InFlight;
use crate::relay::failures::circuit::Admission;
use crate::relay::failures::route_circuit::ROW_WAIT;
use crate::relay::http::state::Call;
use crate::relay::http::wait::Until;
use crate::relay::{Command, Relay, Report};
use crate::route::{DestinationName, Route};
use crate::safeguard::{Safeguard, is_enabled};
use crate::settle::{ReleaseCause, Settlement, Transition};
use crate::time::{Monotonic, RandomSource};

impl<D: RandomSource> Relay<D> {
    pub(crate) fn start_publishes(&mut self, now: Monotonic) {
        let names: Vec<DestinationName> = self.destinations.keys().cloned().collect();
        for name in &names {
            self.release_paused(now, name);
            self.publish_suspects(now, name);
            // Only an HTTP destination has limits of its own. `http/queue.rs` chooses its rows.
            match self.routes.limits(name) {
                Some(provider) => self.start_calls(now, name, provider.window),
                None => self.publish_waiting(now, name),
            }
        }
        self.publish_alone(now);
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
                    self.begin_publish(now, publish, pending, route, (PublishMode::Quarantine, None));
                }
                Err(settlement) => self.release_expiring(now, name, settlement),
            }
        }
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
                let why = destination.refusal_reason(&route);
                let delay = self.stagger(now, row_delay(until.since(now)));
                self.push_settlement(now, claim.release(delay, why).because(ReleaseCause::RouteRefused));
            } else {
                self.start(now, claim, route, PublishMode::Window);
            }
        }
    }

    /// Publishes a row whose lease expired twice, once the relay holds no other row.
    fn publish_alone(&mut self, now: Monotonic) {
        if self.held() != 1 {
            return;
        }
        let Some((claim, route)) = self.alone.take() else { return };
        self.alone_publish = self.start(now, claim, route, PublishMode::Quarantine);
    }

    /// Starts one publish and returns its id. Returns `None` if the row is settled instead, because a circuit
    /// is open or the lease is too short.
    pub(crate) fn start(
        &mut self,
        now: Monotonic,
        claim: Claim,
        route: Route,
        mode: PublishMode,
    ) -> Option<PublishId> {
        let name = &route.destination;
        // A broker has one circuit. An HTTP destination has several, and `call` says which applies to this row.
        let (call, admission) = if self.is_provider(name) {
            let (call, admission) = self.plan_call(now, name, &claim);
            (Some(call), admission)
        } else {
            (None, self.destinations[name].circuit.admission(now))
        };
        match admission {
            Admission::Wait(delay) => {
                if let Some(call) = call {
                    self.release_blocked(now, name, (call.domain, call.group), claim, Until::NextProbe);
                } else {
                    let settlement = self.destination(name).release_unsent(now, claim, delay);
                    self.push_settlement(now, settlement);
                }
                return None;
            }
            Admission::Probe | Admission::Full if !self.route_admits(now, &claim, &route.destination) => {
                let delay = self.open_route_delay(now, &route.destination);
                let cause = self.route_circuits.open_cause(&self.routes, &route.destination, claim.event());
                let why = FailureReason::RouteOpen(&FailureReason::without_unknown(cause)).to_string();
                self.push_settlement(now, claim.release(delay, why).because(ReleaseCause::RouteOpen));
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
                    let destination = self.destination(&route.destination);
                    match call {
                        Some(call) => destination.provider[call.domain].start_probe(now, call.group),
                        None => destination.circuit.start_probe(),
                    }
                }
                Some(self.begin_publish(now, publish, pending, route, (mode, call)))
            }
            Err(settlement) => {
                self.push_settlement(now, settlement);
                None
            }
        }
    }

    /// Returns the time limits of a publish. An HTTP provider has its own deadline.
    fn publish_limits(&self, name: &DestinationName) -> PublishLimits {
        let defaults = self.settings.publish;
        PublishLimits {
            deadline: self.routes.limits(name).map_or(defaults.deadline, |provider| provider.deadline),
            ..defaults
        }
    }

    /// Returns true if the lease would shorten an HTTP call's timeout, which risks a needless in-doubt call.
    pub(crate) fn would_be_cut_short(&self, now: Monotonic, claim: &Claim, name: &DestinationName) -> bool {
        self.routes
            .limits(name)
            .is_some_and(|provider| now.plus(self.lease_needed(provider.deadline)) > claim.lease.ends)
    }

    /// Returns how much of a lease must remain when an HTTP call starts. A row may always start in the first fifth of its
    /// lease; otherwise a short lease would allow no calls.
    pub(crate) fn lease_needed(&self, deadline: Duration) -> Duration {
        let margin = self.settings.publish.margin;
        deadline.min(self.settings.lease.saturating_sub(margin) * 4 / 5) + margin
    }

    /// Returns true if the route's circuit is closed, or if this event is its probe.
    fn route_admits(&mut self, now: Monotonic, claim: &Claim, name: &DestinationName) -> bool {
        let limits = self.publish_limits(name);
        let probe_timeout = limits.deadline + limits.margin;
        self.route_circuits.admits(now, &self.routes, name, claim.event(), probe_timeout)
    }

    /// Returns a random delay for a row whose route's circuit is open, so that rows take turns to probe.
    pub(crate) fn open_route_delay(&mut self, now: Monotonic, name: &DestinationName) -> Duration {
        let delay = ROW_WAIT.mul_f64(0.5 + self.draw.fraction());
        self.destination(name).return_delay(now, delay)
    }

    /// Releases a row whose lease is nearly over. If the row was the probe, another row may probe instead.
    fn release_expiring(&mut self, now: Monotonic, name: &DestinationName, settlement: Settlement) {
        self.destination(name).circuit.probe_withdrawn(now);
        self.push_settlement(now, settlement);
    }

    /// Records the publish as in flight, and emits the command for it.
    fn begin_publish(
        &mut self,
        now: Monotonic,
        publish: Publish,
        pending: Pending,
        route: Route,
        (mode, call): (PublishMode, Option<Call>),
    ) -> PublishId {
        self.next_id += 1;
        let id = PublishId(self.next_id);
        self.destination(&route.destination).begin_publish(id, pending, route, (mode, call), now);
        self.totals.published += 1;
        self.commands.push_back(Command::Publish(id, mode, publish));
        id
    }

    /// Handles a destination's report that it accepts publishes again, or no longer does.
    pub(crate) fn update_readiness(&mut self, now: Monotonic, name: DestinationName, readiness: Readiness) {
        let Some(destination) = self.destinations.get_mut(&name) else { return };
        destination.stall.record_connection_change(now);
        let has_changed = destination.circuit.is_unavailable() == (readiness == Readiness::Accepting);
        if has_changed {
            destination.readiness_changed_at = now;
        }
        match readiness {
            Readiness::Accepting => {
                destination.mark_available(now);
                self.report(Report::Available(name));
            }
            Readiness::Unavailable(reason) => {
                destination.circuit.mark_unavailable(now);
                destination.note_cause(&reason);
                self.report(Report::Unavailable(name, reason));
            }
        }
    }
}
