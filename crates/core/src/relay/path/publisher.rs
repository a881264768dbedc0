//! Starts publishing the claimed rows that wait in each destination's queue.
//!
//! The destination's policy chooses the next row, as far as its *window* (its limit on publishes in flight) and its
//! circuit breaker allow. Under either policy, the route's circuit must also admit the row, and enough of the lease
//! must remain. Otherwise the row is released, so that it can be claimed again later.
//!
//! A suspected poison message goes to a broker in *quarantine*: alone, so that a failure can be attributed to it.

use crate::lease::{Claim, Pending, Publish, PublishId, PublishLimits};
use crate::ports::{PublishMode, Readiness};
use crate::relay::destination::DestinationState;
use crate::relay::{Command, Relay, Report};
use crate::route::{DestinationName, Route};
use crate::time::{Monotonic, RandomSource};

/// The one suspected poison message that a relay holds: a row whose lease has expired twice.
#[derive(Debug, Default)]
pub(crate) struct Suspect {
    /// A broker's row, which is published once no other row of a broker is held.
    pub(crate) waiting: Option<(Claim, Route)>,
    /// Its publish. Nothing is claimed while that is in flight.
    pub(crate) publish: Option<PublishId>,
    /// The number of settlements that includes the result of a suspect's HTTP call, until that result is written.
    pub(crate) settled_with: Option<u64>,
}

impl<D: RandomSource> Relay<D> {
    pub(crate) fn start_publishes(&mut self, now: Monotonic) {
        let names: Vec<DestinationName> = self.destinations.keys().cloned().collect();
        for name in &names {
            self.release_paused(now, name);
            self.publish_queued(now, name);
        }
        self.publish_alone(now);
    }

    /// Publishes a row whose lease expired twice, once the relay holds no other row. It does not wait for HTTP calls and
    /// their followers, which can take minutes.
    fn publish_alone(&mut self, now: Monotonic) {
        let http = self.destinations.values().filter(|destination| !destination.policy.is_broker());
        let calls: usize = http.map(DestinationState::held_rows).sum();
        if self.held() != 1 + calls + self.chains.rows() {
            return;
        }
        let Some((claim, route)) = self.suspect.waiting.take() else { return };
        self.suspect.publish = self.publish_in_quarantine(now, claim, route);
    }

    /// Starts one publish and returns its id. Returns `None` if the row is released, because its lease is too short.
    pub(crate) fn start_publish(
        &mut self,
        now: Monotonic,
        claim: Claim,
        route: Route,
        mode: PublishMode,
    ) -> Option<PublishId> {
        let name = &route.destination;
        let is_broker = self.destinations[name].policy.is_broker();
        let start = if is_broker { Claim::start } else { Claim::start_renewed };
        let mut limits = self.publish_limits(name);
        limits.deadline = self.routes.timeout(name, &claim.event.event_type).unwrap_or(limits.deadline);

        match start(claim, now, limits, route.clone()) {
            Ok((mut publish, pending)) => {
                publish.attempt.is_last = !is_broker && self.is_last_attempt(name, &pending);
                Some(self.begin_publish(now, publish, pending, route, mode))
            }
            Err(settlement) => {
                self.push_settlement(now, settlement);
                None
            }
        }
    }

    pub(crate) fn publish_limits(&self, name: &DestinationName) -> PublishLimits {
        self.destinations[name].policy.publish_limits(self.settings.publish)
    }

    /// Records the publish as in flight, and emits the command for it.
    pub(crate) fn begin_publish(
        &mut self,
        now: Monotonic,
        publish: Publish,
        pending: Pending,
        route: Route,
        mode: PublishMode,
    ) -> PublishId {
        self.next_id += 1;
        let id = PublishId(self.next_id);
        self.destination(&route.destination).begin_publish(id, pending, route, mode, now);
        self.totals.published += 1;
        self.commands.push_back(Command::Publish(id, mode, publish));
        id
    }

    /// Handles a destination's report that it accepts publishes again, or no longer does.
    pub(crate) fn update_readiness(&mut self, now: Monotonic, name: DestinationName, readiness: Readiness) {
        let Some(destination) = self.destinations.get_mut(&name) else { return };
        destination.policy.record_connection_change(now);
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
