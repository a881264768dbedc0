//! Lets the rows behind an open route circuit wait in their table, and wakes them when the route works.
//!
//! A waiting row is postponed for a multiple of the outage's length, and its `last_error` gets a mark by which a recall
//! finds it (`recall.rs`). Only the candidates for the next probe come back within seconds. In a table that cannot hold
//! the mark, all rows do.
//!
//! | After | The relay wakes |
//! |---|---|
//! | a failed probe | one row of the route, as another candidate |
//! | the circuit has closed | the rows of the route, except those of a key that fails while its other keys work |
//! | a success of such a key | the rows of that key |
//! | it has sent a waiting event with another route than the relay that postponed it | the rows of that relay's route |
//! | its start or a reload | the rows of all routes, because the config may have been corrected |

use std::collections::VecDeque;
use std::time::Duration;

use crate::failure::FailureReason;
use crate::lease::Claim;
use crate::relay::{Relay, Report};
use crate::route::{DestinationName, Route};
use crate::settle::ReleaseCause;
use crate::time::{Monotonic, RandomSource};

use super::recall::{Awaited, EventTypes, POSTPONEMENT_MIN, Recall, RecallKind, Waits, postponement};
use super::route_circuit::ROW_WAIT;

/// The route whose recovery some rows wait for. A `scope` is the name of a route's circuit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AwaitedRoute {
    Any,
    Circuit { scope: String },
    Key { scope: String, key: String },
}

impl AwaitedRoute {
    pub(crate) fn mark(&self) -> String {
        match self {
            Self::Any => FailureReason::ROUTE_MARK_PREFIX.into(),
            Self::Circuit { scope } => FailureReason::route_mark(scope),
            Self::Key { scope, key } => FailureReason::route_mark(&format!("{scope}\0{key}")),
        }
    }
}

/// How a row waits that an open circuit has not admitted.
#[derive(Debug)]
pub(crate) struct RouteWait {
    pub(crate) awaited: AwaitedRoute,
    /// The length of the outage so far.
    pub(crate) outage: Duration,
    /// Whether the row must come back soon, because it may be the next probe.
    pub(crate) is_candidate: bool,
}

/// The recalls that have not started yet.
#[derive(Debug, Default)]
pub(crate) struct RouteRecalls(VecDeque<WantedRecall>);

#[derive(Debug)]
struct WantedRecall {
    awaited: AwaitedRoute,
    kind: RecallKind,
    /// The recall waits until this many settlements are written. It would miss a row that is not postponed yet.
    settlements: u64,
}

impl<D: RandomSource> Relay<D> {
    /// Returns the claim if its route's circuit is closed, or if the event is its probe. Otherwise releases the row.
    pub(crate) fn admit_to_route(&mut self, now: Monotonic, claim: Claim, route: &Route) -> Option<Claim> {
        let name = &route.destination;
        let limits = self.publish_limits(name);
        let probe_timeout = limits.deadline + limits.margin;
        if self.route_circuits.admits(now, &self.routes, route, claim.event(), probe_timeout) {
            return Some(claim);
        }

        let circuit = self.route_circuits.circuit(&self.routes, name, claim.event());
        let mut why =
            FailureReason::RouteOpen(&FailureReason::without_unknown(circuit.open_cause())).to_string();
        let wait =
            circuit.plan_wait(now, &claim.event.id, &route.key).filter(|_| self.waits == Waits::UntilWoken);
        why.extend(wait.as_ref().map(|wait| wait.awaited.mark()));

        let delay = match wait {
            // A young row may be healthy, if poison messages have opened the circuit.
            Some(wait) if !wait.is_candidate => {
                postponement(rounded_down(wait.outage.min(claim.age)), &mut self.draw)
            }
            Some(_) | None => self.open_route_delay(now, name),
        };
        self.push_settlement(now, claim.release(delay, why).because(ReleaseCause::RouteOpen));
        None
    }

    /// Returns a short, random delay for a row whose route's circuit is open, so that rows take turns to probe.
    pub(crate) fn open_route_delay(&mut self, now: Monotonic, name: &DestinationName) -> Duration {
        let delay = ROW_WAIT.mul_f64(0.5 + self.draw.fraction());
        self.destination(name).return_delay(now, delay)
    }

    /// Reports a route whose circuit has closed, and wakes its rows.
    pub(crate) fn resume_route(&mut self, scope: String) {
        self.report(Report::Resumed(scope.clone()));
        self.wake_route(AwaitedRoute::Circuit { scope });
    }

    pub(crate) fn wake_route(&mut self, awaited: AwaitedRoute) {
        self.request_route_recall(awaited, RecallKind::Recovery(EventTypes::ALL));
    }

    /// Wakes one more row, because the present candidates for the probe may all be poison messages.
    pub(crate) fn wake_candidate(&mut self, scope: String) {
        self.request_route_recall(AwaitedRoute::Circuit { scope }, RecallKind::Probe(EventTypes::ALL));
    }

    fn request_route_recall(&mut self, awaited: AwaitedRoute, kind: RecallKind) {
        let RouteRecalls(wanted) = &mut self.route_recalls;
        if self.waits == Waits::UntilWoken {
            wanted.retain(|earlier| earlier.awaited != awaited || earlier.kind != kind);
            wanted.push_back(WantedRecall { awaited, kind, settlements: self.queued_settlements });
        }
    }

    /// Returns the next recall that can start.
    pub(crate) fn start_route_recall(&mut self) -> Option<Recall> {
        let written = self.written_settlements();
        let WantedRecall { awaited, kind, .. } =
            self.route_recalls.0.pop_front_if(|wanted| wanted.settlements <= written)?;
        Some(Recall { awaited: Awaited::Route(awaited), kind })
    }

    /// Repeats a recall that has found many `rows` while its circuit is closed, because one recall has a limit.
    pub(crate) fn finish_route_recall(&mut self, awaited: &AwaitedRoute, rows: u32) {
        if let AwaitedRoute::Circuit { scope } | AwaitedRoute::Key { scope, .. } = awaited
            && rows >= self.sizes().batch_rows
            && !self.route_circuits.is_open(scope)
        {
            self.wake_route(awaited.clone());
        }
    }
}

/// Leaves few different lengths, because the store needs one statement for each different delay.
const fn rounded_down(length: Duration) -> Duration {
    let step = POSTPONEMENT_MIN.as_secs();
    Duration::from_secs(length.as_secs() / step * step)
}
