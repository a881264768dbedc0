//! Decides which rows of a broker a leader *returns*, outside ordered mode: they stay pending in their place, and the
//! leader reads them again after a *rewind* (`order/rewind.rs`).
//!
//! A row is returned if its broker failed or its route is late. A row that fails by itself is retried later, and is
//! overtaken. A *stream* is a set of rows that keep their order, usually an aggregate. The steps are:
//!
//! 1. The engine releases a row, which settles it as unsent without counting an attempt.
//! 2. `return_to_stream` turns that release into a return, and *stalls* the row's stream (`stall.rs`).
//! 3. The later rows of the stream are returned too, because `holds_back` is true for them.
//! 4. The rewind waits until the stall is due and these rows are settled, and then lifts the stall.

use std::collections::VecDeque;
use std::time::Duration;

use crate::event::Event;
use crate::lease::{Claim, PublishId};
use crate::ports::PublishMode;
use crate::relay::destination::{DestinationState, InFlight};
use crate::relay::failures::circuit::Admission;
use crate::relay::{Order, Relay};
use crate::route::{DestinationName, Route};
use crate::safeguard::Safeguard;
use crate::settle::{ReleaseCause, Settlement, Trial};
use crate::time::{Monotonic, RandomSource};

use super::BrokerPolicy;
use super::late_routes::longest_wait;

impl<D: RandomSource> Relay<D> {
    /// Returns whether a released row keeps its place, and stalls its stream if so. An *unstarted* row was neither
    /// published nor postponed for a reason of its own.
    pub(crate) fn return_to_stream(
        &mut self,
        now: Monotonic,
        event: &Event,
        route: &Route,
        settlement: &Settlement,
        is_unstarted: bool,
    ) -> bool {
        let is_returned = is_unstarted || self.keeps_place(now, &route.destination, event);
        if is_returned {
            self.stall_behind(now, event, route, settlement.trial(), settlement.cause);
        } else {
            self.broker(&route.destination).stall.keep_yielding(now, event);
        }
        is_returned
    }

    /// Returns whether a row that fails because of this destination keeps its place in the table.
    pub(super) fn keeps_place(&self, now: Monotonic, name: &DestinationName, event: &Event) -> bool {
        self.settings.order == Order::Pipelined
            && !self.destinations[name].policy.broker().stall.yields(now, event)
            && !Safeguard::OutageKeepsRows.is_disabled_by_test()
    }

    /// Records an unroutable event, and returns whether its row keeps its place until the route appears.
    pub(super) fn awaits_late_route(&mut self, now: Monotonic, publish: &InFlight) -> bool {
        let name = &publish.route.destination;
        let event = &publish.pending.event;
        if !publish.pending.lease.is_in_sequence || !self.keeps_place(now, name, event) {
            return false;
        }
        let has_open_circuit = self.route_circuits.circuit(&self.routes, name, event).open.is_some();
        // Stop waiting if the returned rows keep the leader from reading others, or if the route's circuit is open.
        let wait_max = if self.rewind.was_reading_blocked || has_open_circuit {
            Duration::ZERO
        } else {
            longest_wait(&self.retry_policy(event, name))
        };
        self.broker(name).late_routes.record_failure(now, publish, wait_max)
    }

    /// Returns suspected poison messages to their table if their stream is stalled. They wait to be published alone (in
    /// *quarantine*), and would then overtake the returned row.
    pub(super) fn return_stalled_suspects(&mut self, now: Monotonic, name: &DestinationName) {
        let is_held_back = |(claim, route): &mut (Claim, Route)| {
            route.destination == *name && self.destinations[name].holds_back(claim, route)
        };
        if let Some((claim, _)) = self.suspect.waiting.take_if(is_held_back) {
            self.push_settlement(now, claim.release_behind());
        }

        let DestinationState { suspects, policy, .. } = self.destination(name);
        let stall = &policy.broker().stall;
        if suspects.is_empty() || !stall.is_active() {
            return;
        }
        let (held_back, free): (VecDeque<_>, _) = std::mem::take(suspects).into_iter().partition(
            |InFlight { pending, route, overlapped, .. }| {
                // If a publish was alone in flight, the returned rows of its stream are all later ones, so it stays.
                // Without its quarantine, a poison message would be the probe of an open circuit for ever.
                *overlapped && pending.lease.is_in_sequence && stall.holds_back(&pending.event, route)
            },
        );
        *suspects = free;
        for InFlight { pending, .. } in held_back {
            self.push_settlement(now, pending.release_behind());
        }
    }

    /// Stalls the stream of a returned row, or all streams, depending on why the row was returned.
    fn stall_behind(
        &mut self,
        now: Monotonic,
        event: &Event,
        route: &Route,
        trial: Trial,
        cause: ReleaseCause,
    ) {
        self.rewind.returned_rows += 1;
        let starves_others = self.rewind.is_reading_blocked() && self.destinations.len() > 1;
        let DestinationState { policy, circuit, .. } = self.destination(&route.destination);
        let BrokerPolicy { stall, late_routes, throttle } = policy.broker_mut();

        let is_refused =
            cause == ReleaseCause::RouteRefused && !Safeguard::PauseStallsStream.is_disabled_by_test();
        if is_refused {
            let until = throttle.as_ref().and_then(|throttle| throttle.paused_until(now, event, route));
            stall.await_route(now, event, route, trial, until.unwrap_or(now));
        }
        // A tried row has failed itself. An untried row waits for its route or stream, or else for the whole
        // destination.
        match trial {
            Trial::Tried if cause == ReleaseCause::Unroutable => {
                stall.await_late_route(
                    now,
                    event,
                    route,
                    late_routes.awaited_for(now, route).unwrap_or_default(),
                );
            }
            Trial::Tried => stall.stall_stream(now, event, route, circuit.probe_at()),
            Trial::Untried if is_refused || cause == ReleaseCause::BehindEarlierEvent => {
                stall.record_waiting(now, event);
            }
            Trial::Untried => stall.stall_all(now, event),
        }
        if starves_others && stall.is_total() {
            stall.yield_all(now);
        }
    }

    /// Records whether the leader can reach the rows behind the returned ones. The stalls time their retries by that.
    pub(crate) fn record_reading(&mut self, now: Monotonic) {
        let is_reading_blocked = self.rewind.is_reading_blocked();
        let can_read_on = self.claimer.has_backlog && !is_reading_blocked;
        for DestinationState { policy, circuit, .. } in self.brokers_mut() {
            let stall = &mut policy.broker_mut().stall;
            stall.record_reading(now, can_read_on && circuit.is_healthy());
            if is_reading_blocked && circuit.is_healthy() {
                stall.record_blocked_reading(now);
            }
        }
    }

    pub(crate) fn has_stalled_streams(&self) -> bool {
        self.brokers().any(|(_, destination)| destination.policy.broker().stall.has_stalled_streams())
    }

    pub(crate) fn has_due_stall(&self, now: Monotonic) -> bool {
        self.brokers().any(|(_, destination)| destination.is_stall_due(now))
    }

    /// Returns the queued rows of stalled streams to their table. They would be published once the stall is lifted.
    pub(crate) fn return_held_back_rows(&mut self, now: Monotonic) {
        let held_back: Vec<Claim> = self.brokers_mut().flat_map(DestinationState::take_held_back).collect();
        for claim in held_back {
            self.push_settlement(now, claim.release_behind());
        }
    }

    pub(crate) fn lift_due_stalls(&mut self, now: Monotonic) {
        for destination in self.brokers_mut().filter(|destination| destination.is_stall_due(now)) {
            destination.policy.broker_mut().stall.lift(now, destination.in_flight.values());
        }
    }

    /// Returns the event types whose rows the leader need not read.
    pub(crate) fn stalled_types(&self) -> Vec<String> {
        self.brokers()
            .flat_map(|(_, destination)| destination.policy.broker().stall.types())
            .cloned()
            .collect()
    }
}

impl DestinationState {
    /// Removes the queued rows that must wait behind a returned row.
    fn take_held_back(&mut self) -> Vec<Claim> {
        let mut held_back = Vec::new();
        let rows_to_check = if self.policy.broker().stall.is_active() { self.waiting.len() } else { 0 };
        for _ in 0..rows_to_check {
            let Some((claim, route)) = self.dequeue() else { break };
            if self.holds_back(&claim, &route) {
                held_back.push(claim);
            } else {
                self.queue(claim, route);
            }
        }
        held_back
    }

    /// Returns whether this row must be returned, because its stream is stalled.
    pub(super) fn holds_back(&self, claim: &Claim, route: &Route) -> bool {
        claim.lease.is_in_sequence
            && self.policy.broker().stall.holds_back(claim.event(), route)
            && !Safeguard::StalledStream.is_disabled_by_test()
    }

    /// Returns whether the stalled rows should be read again: their pause is over and the destination takes rows, or
    /// they no longer keep their place.
    fn is_stall_due(&self, now: Monotonic) -> bool {
        let takes_rows = self.paused.is_none() && !matches!(self.circuit.admission(now), Admission::Wait(_));
        self.policy
            .broker()
            .stall
            .due_at()
            .is_some_and(|due| takes_rows && now >= due || self.policy.broker().stall.yields_all(now))
    }

    /// Returns when the stall becomes due, unless that depends on an input.
    pub(crate) fn stall_timer(&self) -> Option<Monotonic> {
        let due = self.policy.broker().stall.due_at().filter(|_| self.paused.is_none())?;
        if self.circuit.is_healthy() { Some(due) } else { Some(self.circuit.probe_at()?.max(due)) }
    }
}

/// Takes back a publish that the caller has not started, if an earlier event of its stream has failed since the engine's
/// command. Returns whether it did. The caller asks about all such publishes in their order.
pub fn withdraw_if_behind<D: RandomSource>(relay: &mut Relay<D>, now: Monotonic, id: PublishId) -> bool {
    let withdrawn = relay.brokers_mut().find_map(|destination| {
        let InFlight { pending, route, healthy_start, mode, .. } = destination.in_flight.get(&id)?;
        // Never withdraw the probe of an open circuit (no `healthy_start`), or a suspected poison message that is
        // published alone (not `Window`). The engine chose those when it already knew of the earlier failures.
        let is_behind = pending.lease.is_in_sequence
            && *healthy_start
            && *mode == PublishMode::Window
            && destination.policy.broker().stall.is_behind_returned_row(id, &pending.event, route);
        is_behind.then(|| destination.finish_publish(id))?
    });
    let Some(publish) = withdrawn else { return false };

    let broker = relay.broker(&publish.route.destination);
    broker.stall.record_end(id, &publish);
    if let Some(throttle) = &mut broker.throttle {
        throttle.record_withdrawal(&publish);
    }
    relay.push_settlement(now, publish.pending.withdraw().release_behind());
    true
}
