//! Lets the rows behind an open route circuit wait in their table, and wakes them when the route works.
//!
//! A waiting row is postponed for a multiple of the outage's length, and its `last_error` gets a mark by which a recall
//! finds it (`recall.rs`). Only the candidates for the next probe come back within seconds. In a table that cannot hold
//! the mark, all rows do.
//!
//! | After | The relay wakes |
//! |---|---|
//! | the circuit has closed | the rows of the route, except those of a key that fails while its other keys work |
//! | a success of such a key | the rows of that key |
//! | it has sent a waiting event with another route than the relay that postponed it | the rows of that relay's route |
//! | its start or a reload | the rows of all routes, because the config may have been corrected |

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::failure::FailureReason;
use crate::lease::Claim;
use crate::relay::{Relay, Report};
use crate::route::{DestinationName, Route};
use crate::settle::ReleaseCause;
use crate::time::{Monotonic, RandomSource};

use super::recall::{Awaited, POSTPONEMENT_MIN, Recall, RecallKind, Waits, postponement};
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

#[derive(Debug, Default)]
pub(crate) struct RouteWaits {
    /// The recalls that have not started yet.
    recalls: VecDeque<WantedRecall>,
    /// The delays that were drawn since the last claim, by the length of the outage.
    delays: BTreeMap<Duration, Duration>,
}

impl RouteWaits {
    pub(crate) fn record_claim(&mut self) {
        self.delays.clear();
    }

    /// The rows of one claim share a few delays, because the store needs one statement for each different delay.
    fn delay(&mut self, outage: Duration, draw: &mut impl RandomSource) -> Duration {
        // From the first of these lengths on, a postponement has its maximum.
        let lengths = [2 * POSTPONEMENT_MIN, POSTPONEMENT_MIN];
        let rounded = lengths.into_iter().find(|length| outage >= *length).unwrap_or_default();
        *self.delays.entry(rounded).or_insert_with(|| postponement(rounded, draw))
    }
}

#[derive(Debug)]
struct WantedRecall {
    awaited: AwaitedRoute,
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
                self.route_waits.delay(wait.outage.min(claim.age), &mut self.draw)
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
        let wanted = &mut self.route_waits.recalls;
        if self.waits == Waits::UntilWoken {
            wanted.retain(|earlier| earlier.awaited != awaited);
            wanted.push_back(WantedRecall { awaited, settlements: self.settler.queued_results });
        }
    }

    /// Returns the next recall that can start.
    pub(crate) fn start_route_recall(&mut self) -> Option<Recall> {
        let written = self.settler.written_results();
        let WantedRecall { awaited, .. } =
            self.route_waits.recalls.pop_front_if(|wanted| wanted.settlements <= written)?;
        Some(Recall { awaited: Awaited::Route(awaited), kind: RecallKind::Recovery })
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
