//! Passes each decision that depends on the kind of destination to its policy, `broker` or `http`.

use std::time::Duration;

use crate::lease::{Claim, PublishId, PublishLimits};
use crate::outcome::Outcome;
use crate::ports::PublishMode;
use crate::route::{DestinationName, Limits, Route};
use crate::time::{Monotonic, RandomSource};

use super::Relay;
use super::broker::BrokerPolicy;
use super::destination::{DestinationState, InFlight};
use super::failures::circuit::Admission;
use super::failures::recall::Recall;
use super::http::HttpPolicy;

/// The state that only one kind of destination has.
#[derive(Debug)]
pub(crate) enum Policy {
    Broker(Box<BrokerPolicy>),
    Http(Box<HttpPolicy>),
}

impl Policy {
    /// Only an HTTP destination has `limits` of its own.
    pub(crate) fn new(limits: Option<Limits>) -> Self {
        match limits {
            None => Self::Broker(Box::default()),
            Some(limits) => Self::Http(Box::new(HttpPolicy::new(limits))),
        }
    }

    pub(crate) const fn is_broker(&self) -> bool {
        matches!(self, Self::Broker(_))
    }

    pub(crate) fn publish_limits(&self, defaults: PublishLimits) -> PublishLimits {
        match self {
            Self::Broker(_) => defaults,
            Self::Http(http) => PublishLimits { deadline: http.limits.deadline, ..defaults },
        }
    }

    pub(crate) fn expire(&mut self, now: Monotonic) {
        if let Self::Http(http) = self {
            http.expire_kept_slots(now);
        }
    }

    pub(crate) fn record_dequeued(&mut self, position: usize) {
        if let Self::Http(http) = self {
            http.record_dequeued(position);
        }
    }

    pub(crate) fn record_connection_change(&mut self, now: Monotonic) {
        if let Self::Broker(broker) = self {
            broker.record_connection_change(now);
        }
    }
}

impl DestinationState {
    /// Returns how many rows are worth claiming for this destination.
    pub(crate) fn claim_admission(&self, now: Monotonic) -> Admission {
        match self.policy {
            // Its quotas limit the claim (`http/claims.rs`).
            Policy::Http(_) if !self.circuit.is_unavailable() => Admission::Full,
            Policy::Broker(_) | Policy::Http(_) => self.circuit.admission(now),
        }
    }

    pub(crate) fn has_open_circuit(&self, now: Monotonic) -> bool {
        match &self.policy {
            Policy::Broker(_) => self.circuit.is_open(now),
            Policy::Http(http) => http.is_down(now),
        }
    }
}

impl<D: RandomSource> Relay<D> {
    /// Queues a claimed row. Releases it instead if the queue is full, and other destinations need the relay's capacity.
    pub(crate) fn queue_claim(&mut self, now: Monotonic, claim: Claim, route: Route) {
        match self.destinations[&route.destination].policy {
            Policy::Broker(_) => self.queue_message(now, claim, route),
            Policy::Http(_) => self.queue_call(now, claim, route),
        }
    }

    /// Publishes as many queued rows as the destination takes now.
    pub(crate) fn publish_queued(&mut self, now: Monotonic, name: &DestinationName) {
        if !self.update_policy(now, name) {
            return;
        }
        match self.destinations[name].policy {
            Policy::Broker(_) => self.start_messages(now, name),
            Policy::Http(_) => self.start_calls(now, name),
        }
    }

    /// Publishes a suspected poison message. Returns `None` if its row is released instead, or if its destination has
    /// become an HTTP one.
    pub(crate) fn publish_in_quarantine(
        &mut self,
        now: Monotonic,
        claim: Claim,
        route: Route,
    ) -> Option<PublishId> {
        match self.destinations[&route.destination].policy {
            Policy::Broker(_) => self.start_message(now, claim, route, PublishMode::Quarantine),
            Policy::Http(_) => {
                self.queue_call(now, claim, route);
                None
            }
        }
    }

    /// Decides what becomes of the row of a finished publish.
    pub(crate) fn judge(&mut self, now: Monotonic, id: PublishId, publish: InFlight, outcome: Outcome) {
        match self.destinations[&publish.route.destination].policy {
            Policy::Broker(_) => self.judge_message(now, id, publish, outcome),
            Policy::Http(_) => self.judge_call(now, id, publish, outcome),
        }
    }

    /// Returns a recall that some policy needs now, and records that it starts.
    pub(crate) fn start_policy_recall(&mut self, now: Monotonic) -> Option<Recall> {
        let http = self.destinations.iter().filter(|(_, destination)| !destination.policy.is_broker());
        let names: Vec<_> = http.map(|(name, _)| name.clone()).collect();
        names.into_iter().find_map(|name| self.start_http_recall(now, name))
    }

    /// Returns when a policy next has work that no input would start.
    pub(crate) fn policy_timer(&self) -> Option<Monotonic> {
        let timer = |destination: &DestinationState| match &destination.policy {
            Policy::Broker(_) => destination.stall_timer().filter(|_| !self.rewind.is_pending),
            Policy::Http(_) => None,
        };
        // A policy that is being replaced does no work.
        let current = self.destinations.iter().filter(|(name, destination)| {
            destination.policy.is_broker() == self.routes.limits(name).is_none()
        });
        current.filter_map(|(_, destination)| timer(destination)).min()
    }

    /// Follows a change of the routes. If the destination is now of the other kind, returns false until the old policy
    /// has judged its publishes.
    fn update_policy(&mut self, now: Monotonic, name: &DestinationName) -> bool {
        let limits = self.routes.limits(name);
        let destination = self.destination(name);
        match (&mut destination.policy, limits) {
            (Policy::Broker(_), None) => {}
            (Policy::Http(http), Some(limits)) => http.limits = limits,
            _ if !destination.in_flight.is_empty() => return false,
            (policy, _) => {
                *policy = Policy::new(limits);
                while let Some((claim, _)) = self.destination(name).dequeue() {
                    self.push_settlement(now, claim.release(Duration::ZERO, ""));
                }
                let destination = self.destination(name);
                for InFlight { pending, .. } in std::mem::take(&mut destination.suspects) {
                    self.push_settlement(now, pending.release(Duration::ZERO, ""));
                }
                // The new policy would never ask for the rows that the old one has left in their table.
                self.rewind.is_pending |= self.rewind.has_returned_rows();
            }
        }
        true
    }
}
