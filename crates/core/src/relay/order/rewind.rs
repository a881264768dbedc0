//! Keeps the order of a leader's rows when a publish fails: in a source table, and in exclusive mode.
//!
//! The leader (`source.rs` or `leader/sequence.rs`) reads such rows in their order, whatever their due times. So the engine can
//! *return* a row: it stays pending in its place, at no cost. The engine must then also return the later rows that
//! would overtake it, including those of a claim that is under way. Once they are all settled, it *rewinds*: its next
//! claim tells the leader to read from the first pending row again.
//!
//! ```text
//! claimed A1 B1 A2 ──► A1 is refused ──► A1 and A2 are returned, B1 is published ──► rewind ──► claimed A1 A2
//! ```
//!
//! - Outside ordered mode, a row is returned if its broker failed or its route is late (`late_routes.rs`), and
//!   `stall.rs` says which rows wait behind it. A row that fails by itself is retried later and is overtaken, and so
//!   is a failed HTTP call.
//! - In ordered mode, the failed row always goes to the retry table, where it blocks its aggregate. The rest of its
//!   chain is returned (`chains.rs`).
//!
//! Only a row whose lease has `is_in_sequence` can be returned. A *lane* is a set of rows that keep their order,
//! usually an aggregate, and it is *stalled* while its rows wait behind a returned one. If an event keeps failing
//! while others succeed, the stall *yields*: for a while, failed rows of that type are overtaken instead of returned.
//!
//! The steps are:
//!
//! 1. The engine *releases* a row, which settles it as unsent without counting an attempt.
//! 2. `return_if_in_sequence` decides whether that release is a return, and `stall_behind` stalls the row's lane.
//! 3. The later rows of the lane go the same way, through `holds_back` and `release_behind`.
//! 4. `rewind` waits until the stall is due and these rows are settled, and then lifts the stall.

use std::collections::VecDeque;
use std::time::Duration;

use crate::event::Event;
use crate::lease::{Claim, PublishId};
use crate::ports::PublishMode;
use crate::relay::broker::late_routes::longest_wait;
use crate::relay::destination::{DestinationState, InFlight};
use crate::relay::failures::circuit::Admission;
use crate::relay::{Order, Relay};
use crate::route::{DestinationName, Route};
use crate::settle::{ReleaseCause, Settlement, Transition, Trial};
use crate::source::{LISTED_MAX, SourceSafeguard};
use crate::time::{Monotonic, RandomSource};

/// The progress towards the next rewind. Once `is_pending` is set, no claim starts. `Relay::rewind` waits for the
/// claim in progress and for the settles of the unsent rows, and then raises `count`, which each claim passes to
/// the leader.
#[derive(Debug, Default)]
pub(crate) struct Rewind {
    /// The number of rewinds so far.
    pub(crate) count: u64,
    /// Whether the next claim waits for a rewind.
    pub(crate) is_pending: bool,
    /// The number of rows that were returned since the last rewind.
    returned_rows: usize,
    /// Whether more rows were returned before the last rewind than the leader can read past.
    was_reading_blocked: bool,
    /// Whether the settle in progress has a result that the next rewind must wait for.
    pub(crate) awaits_settle: bool,
}

/// Returns whether the leader must know this result before it reads from the start again.
pub(crate) fn precedes_rewind(settlement: &Settlement) -> bool {
    settlement.is_in_sequence() && !matches!(settlement.to(), Transition::Sent(_))
}

/// Takes back a publish that the caller has not started, if an earlier event of its lane has failed since the engine's
/// command. Returns whether it did. The caller asks about all such publishes in their order.
pub fn withdraw_if_behind<D: RandomSource>(relay: &mut Relay<D>, now: Monotonic, id: PublishId) -> bool {
    let withdrawn = relay.destinations.values_mut().find_map(|destination| {
        let InFlight { pending, route, healthy_start, mode, .. } = destination.in_flight.get(&id)?;
        // Never withdraw the probe of an open circuit (no `healthy_start`), or a suspected poison message that is
        // published alone (not `Window`). The engine chose those when it already knew of the earlier failures.
        let is_behind = pending.lease.is_in_sequence
            && *healthy_start
            && *mode == PublishMode::Window
            && destination.stall.has_returned_row(&pending.event, route);
        let publish = is_behind.then(|| destination.finish_publish(id))??;
        if let Some(throttle) = &mut destination.throttle {
            throttle.record_withdrawal(&publish);
        }
        Some(publish)
    });
    let Some(InFlight { pending, .. }) = withdrawn else { return false };
    relay.push_settlement(now, pending.withdraw().release_behind());
    true
}

impl DestinationState {
    /// Returns whether this row must be returned, because its lane is stalled.
    pub(crate) fn holds_back(&self, claim: &Claim, route: &Route) -> bool {
        claim.lease.is_in_sequence
            && self.stall.holds_back(claim.event(), route)
            && SourceSafeguard::StalledLane.is_enabled()
    }

    /// Returns whether an earlier event of this row's aggregate is in flight to another route, which may not exist yet.
    pub(crate) fn follows_untested_route(&self, claim: &Claim, route: &Route) -> bool {
        let aggregate = &claim.event.aggregate.id;
        let mut untested = self.late_routes.untested_publishes().filter_map(|id| self.in_flight.get(id));
        aggregate.is_some()
            && untested.any(|earlier| {
                earlier.pending.event.aggregate.id == *aggregate && earlier.route.key != route.key
            })
    }

    /// Returns whether the stalled rows should be read again: their pause is over and the destination takes rows, or
    /// they no longer keep their place.
    fn is_stall_due(&self, now: Monotonic) -> bool {
        let takes_rows = self.paused.is_none() && !matches!(self.circuit.admission(now), Admission::Wait(_));
        self.stall.due_at().is_some_and(|due| takes_rows && now >= due || self.stall.yields_all(now))
    }

    /// Returns when the stall becomes due, unless that depends on an input.
    fn stall_timer(&self) -> Option<Monotonic> {
        let due = self.stall.due_at().filter(|_| self.paused.is_none())?;
        if self.circuit.is_healthy() { Some(due) } else { Some(self.circuit.probe_at()?.max(due)) }
    }
}

impl<D: RandomSource> Relay<D> {
    /// Returns whether a row that fails because of this destination keeps its place in the table.
    pub(crate) fn keeps_place(&self, now: Monotonic, name: &DestinationName, event: &Event) -> bool {
        self.settings.order == Order::Competing
            && !self.is_provider(name)
            && !self.destinations[name].stall.yields(now, event)
            && SourceSafeguard::OutageKeepsRows.is_enabled()
    }

    /// Records an unroutable event, and returns whether its row keeps its place until the route appears.
    pub(crate) fn awaits_late_route(&mut self, now: Monotonic, publish: &InFlight) -> bool {
        let name = &publish.route.destination;
        let event = &publish.pending.event;
        if !publish.pending.lease.is_in_sequence || !self.keeps_place(now, name, event) {
            return false;
        }
        let has_open_circuit = !self.route_circuits.open_cause(&self.routes, name, event).is_empty();
        // Stop waiting if the returned rows keep the leader from reading others, or if the route's circuit is open.
        let wait_max = if self.rewind.was_reading_blocked || has_open_circuit {
            Duration::ZERO
        } else {
            longest_wait(&self.retry_policy(event, name))
        };
        self.destination(name).late_routes.record_failure(now, publish, wait_max)
    }

    /// Decides whether a released row is returned to its table, and stalls the rows behind it.
    pub(crate) fn return_if_in_sequence(&mut self, now: Monotonic, settlement: &mut Settlement) {
        // Only the release of a row with `is_in_sequence` carries its event.
        let Some(event) = settlement.released_event.take() else { return };
        let Transition::Release { delay, .. } = settlement.to() else { return };
        let cause = settlement.cause;
        let is_behind = cause == ReleaseCause::BehindEarlierEvent;
        // Such a row was neither published nor postponed for a reason of its own.
        let is_unstarted = settlement.trial() == Trial::Untried && (is_behind || delay.is_zero());
        let route = self.routes.resolve(&event).ok();
        let has_lanes =
            |route: &Route| self.settings.order == Order::Competing && !self.is_provider(&route.destination);
        let is_returned = match route.filter(has_lanes) {
            // A route's circuit may stay open for a long time, so its rows lose their place.
            _ if cause == ReleaseCause::RouteOpen => false,
            Some(route) if is_unstarted || self.keeps_place(now, &route.destination, &event) => {
                self.stall_behind(now, &event, &route, settlement.trial(), cause);
                true
            }
            // The stall yields, so the row is retried later and is overtaken.
            Some(route) => {
                self.destination(&route.destination).stall.keep_yielding(now, &event);
                false
            }
            // Ordered mode, an HTTP call, or no route: no stalled lane will ask for the rewind.
            None => {
                self.rewind.is_pending |= is_unstarted;
                is_unstarted
            }
        };
        if is_returned {
            settlement.mark_returned();
        }
    }

    /// Returns suspected poison messages to their table if their lane is stalled. They wait to be published alone (in
    /// *quarantine*), and would then overtake the returned row.
    pub(crate) fn return_stalled_suspects(&mut self, now: Monotonic, name: &DestinationName) {
        let is_held_back = |(claim, route): &mut (Claim, Route)| {
            route.destination == *name && self.destinations[name].holds_back(claim, route)
        };
        if let Some((claim, _)) = self.alone.take_if(is_held_back) {
            self.push_settlement(now, claim.release_behind());
        }
        let DestinationState { suspects, stall, .. } = self.destination(name);
        if suspects.is_empty() || !stall.is_active() {
            return;
        }
        let (held_back, free): (VecDeque<_>, _) = std::mem::take(suspects).into_iter().partition(
            |InFlight { pending, route, overlapped, .. }| {
                // If a publish was alone in flight, the returned rows of its lane are all later ones, so it stays.
                // Without its quarantine, a poison message would be the probe of an open circuit for ever.
                *overlapped && pending.lease.is_in_sequence && stall.holds_back(&pending.event, route)
            },
        );
        *suspects = free;
        for InFlight { pending, .. } in held_back {
            self.push_settlement(now, pending.release_behind());
        }
    }

    /// Stalls the lane of a returned row, or all lanes, depending on why the row was returned.
    fn stall_behind(
        &mut self,
        now: Monotonic,
        event: &Event,
        route: &Route,
        trial: Trial,
        cause: ReleaseCause,
    ) {
        self.rewind.returned_rows += 1;
        // Each read lists the returned rows to leave them out, and that list has a limit. Beyond it, the leader stops
        // reading, also for the other destinations.
        let starves_others = self.rewind.returned_rows > LISTED_MAX && self.destinations.len() > 1;
        let DestinationState { stall, circuit, throttle, late_routes, .. } =
            self.destination(&route.destination);
        let is_refused = cause == ReleaseCause::RouteRefused && SourceSafeguard::PauseStallsLane.is_enabled();
        if is_refused {
            let until = throttle.as_ref().and_then(|throttle| throttle.paused_until(now, event, route));
            stall.await_route(now, event, route, trial, until.unwrap_or(now));
        }
        // A tried row has failed itself. An untried row waits for its route or lane, or else for the whole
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
            Trial::Tried => stall.stall_lane(now, event, route, circuit.probe_at()),
            Trial::Untried if is_refused || cause == ReleaseCause::BehindEarlierEvent => {
                stall.record_waiting(now, event);
            }
            Trial::Untried => stall.stall_all(now, event),
        }
        if starves_others && stall.is_total() {
            stall.yield_all(now);
        }
    }

    /// Rewinds if stalled rows are due, as soon as the leader knows all rows that must wait.
    pub(crate) fn rewind(&mut self, now: Monotonic) {
        // A read can leave out only `LISTED_MAX` returned rows. The stalls time their retries by whether the leader
        // can still reach the rows behind those.
        let is_reading_blocked = self.rewind.returned_rows > LISTED_MAX;
        let can_read_on = self.backlog && !is_reading_blocked;
        for DestinationState { stall, circuit, .. } in self.destinations.values_mut() {
            stall.record_reading(now, can_read_on && circuit.is_healthy());
            if is_reading_blocked && circuit.is_healthy() {
                stall.record_blocked_reading(now);
            }
        }
        self.rewind.is_pending |= self.chains.has_stalled_aggregates()
            || self.destinations.values().any(|destination| destination.is_stall_due(now));
        if !self.rewind.is_pending || self.claiming {
            return;
        }
        // Queued rows of stalled lanes must go back first, or they would be published once the stall is lifted.
        let held_back: Vec<Claim> =
            self.destinations.values_mut().flat_map(DestinationState::take_held_back).collect();
        for claim in held_back {
            self.push_settlement(now, claim.release_behind());
        }
        let unsettled = self.unsettled.iter().flat_map(|batch| &batch.settlements);
        let is_unsettled = self.settling > 0 && self.rewind.awaits_settle
            || self.settlements.iter().chain(unsettled).any(precedes_rewind);
        if is_unsettled && SourceSafeguard::RewindAwaitsSettles.is_enabled() {
            return;
        }
        for destination in self.destinations.values_mut().filter(|destination| destination.is_stall_due(now))
        {
            destination.stall.lift(now, destination.in_flight.values());
        }
        self.chains.lift_stalls();
        self.rewind = Rewind {
            count: self.rewind.count + 1,
            was_reading_blocked: is_reading_blocked,
            ..Rewind::default()
        };
        self.wake(now);
    }

    /// Returns when a rewind becomes due, unless that depends on an input.
    pub(crate) fn rewind_timer(&self) -> Option<Monotonic> {
        self.destinations
            .values()
            .filter_map(DestinationState::stall_timer)
            .min()
            .filter(|_| !self.rewind.is_pending)
    }

    /// Returns the event types whose rows the leader need not read.
    pub(crate) fn stalled_types(&self) -> Vec<String> {
        self.destinations.values().flat_map(|destination| destination.stall.types()).cloned().collect()
    }
}
