//! Chooses the next event for an HTTP provider, so that failing events do not block others
//! (`docs/internals/decisions/0014`).
//!
//! A provider has two circuit breakers. The destination's own admits *new* events. A second one admits the
//! *backlog* and the *retries*, so their failures never delay a new event. Any answer that shows a working
//! provider closes both.
//!
//! An event is *new* until it is tried. The *backlog* is the untried events that were already waiting when
//! the first circuit opened. An open circuit admits only an occasional call, the *probe*.
//!
//! `is_enabled(Safeguard::..)` is always true in production. Mutation tests switch such checks off.

use std::time::Duration;

use crate::ports::PublishMode;
use crate::route::DestinationName;
use crate::safeguard::{Safeguard, is_enabled};
use crate::time::{Monotonic, RandomSource};

use super::Relay;
use super::circuit::Admission;
use super::destination::DestinationState;
use super::provider_state::{Group, insertion_order};

/// Delay of a row that was not chosen as the probe, or that is queued behind hanging calls.
const SHORT_WAIT: Duration = Duration::from_secs(1);
/// A call that has no answer after this long may be hanging.
const STALLED_AFTER: Duration = Duration::from_secs(1);
/// For this long after a success, an open circuit is expected to close again soon.
const RECENT_SUCCESS: Duration = Duration::from_secs(5);

impl DestinationState {
    /// Asks the circuit breaker that is responsible for `group` whether a call may start.
    pub(super) fn admission(&self, now: Monotonic, group: Group) -> Admission {
        if group == Group::New || self.circuit.forbids_probes(now) {
            self.circuit.admission(now)
        } else {
            self.provider.backlog_circuit.admission(now)
        }
    }

    /// Returns the position in `waiting` of the row to call next, if a call may start. `window` is the limit
    /// on calls in flight. *Older* calls are those of the backlog and the retries.
    fn next_call(&self, now: Monotonic, window: usize, lease: Duration) -> Option<usize> {
        if self.in_flight.len() >= window || self.is_quarantining() {
            return None;
        }
        let state = &self.provider;
        let rows = || self.waiting.iter().map(|(claim, _)| claim).enumerate();
        let rows_in = |group| rows().filter(move |(_, claim)| state.group(claim, lease) == group);
        let youngest = |group| rows_in(group).max_by_key(|(_, claim)| insertion_order(claim, lease));
        let count_in_flight =
            |group| self.in_flight.values().filter(|publish| publish.call.group == group).count();
        let older_in_flight = self.in_flight.len() - count_in_flight(Group::New);
        let backlog_admission = self.admission(now, Group::Backlog);
        // New events go first, but leave one slot to the backlog and the retries.
        let front = rows().next().filter(|(_, claim)| state.group(claim, lease) != Group::New);
        if front.is_some() && older_in_flight == 0 && window > 1 && backlog_admission == Admission::Full {
            return Some(0);
        }
        let new = match self.admission(now, Group::New) {
            Admission::Full => rows_in(Group::New).next(),
            Admission::Probe if is_enabled(Safeguard::UntriedProbe) => youngest(Group::New),
            Admission::Probe => rows().next(),
            Admission::Wait(_) => None,
        };
        // Without a new event, take an older one. Such calls may hang until their deadline, so they leave one
        // slot to new events.
        let chosen = new.or_else(|| match backlog_admission {
            _ if older_in_flight >= window.saturating_sub(1).max(1) => None,
            Admission::Full => {
                // Keep one retry in flight, and give the other slots to the backlog first.
                let retry = rows_in(Group::Retry).next();
                retry
                    .filter(|_| count_in_flight(Group::Retry) == 0)
                    .or_else(|| youngest(Group::Backlog))
                    .or(retry)
            }
            // Probe with the row that is most likely to succeed, unless a better one is about to be claimed
            // again.
            Admission::Probe => rows_in(Group::Retry)
                .chain(rows_in(Group::Backlog))
                .max_by_key(|(_, claim)| state.rank(claim, lease))
                .filter(|(_, claim)| !state.awaits_better(now, claim, lease)),
            Admission::Wait(_) => None,
        });
        chosen.map(|(position, _)| position)
    }
}

impl<D: RandomSource> Relay<D> {
    /// Starts the calls that the window and the circuits allow, and releases the rows that would have to wait long.
    pub(super) fn pump_calls(&mut self, now: Monotonic, name: &DestinationName, window: usize) {
        let lease = self.settings.lease;
        let window_bytes = self.settings.window_bytes;
        loop {
            let destination = self.destination(name);
            let Some(position) = destination.next_call(now, window, lease) else { break };
            let weight = destination.in_flight_weight + destination.waiting[position].0.weight();
            if !destination.in_flight.is_empty() && weight > window_bytes {
                break;
            }
            let Some((claim, route)) = destination.dequeue_at(position) else { break };
            self.start(now, claim, route, PublishMode::Window);
        }
        // Rows are not called in the order of their claims, so one may be passed over until its lease is nearly used up.
        while self.destinations[name]
            .waiting
            .front()
            .is_some_and(|(claim, _)| self.would_be_cut_short(now, claim, name))
            && let Some((claim, _)) = self.destination(name).dequeue()
        {
            self.push_settlement(now, claim.release(Duration::ZERO, ""));
        }
        self.release_blocked(now, name);
    }

    /// Releases the rows behind an open circuit or hanging calls, so that claims go on and find the new events.
    fn release_blocked(&mut self, now: Monotonic, name: &DestinationName) {
        let lease = self.settings.lease;
        let batch_rows = self.sizes().batch_rows as usize;
        // Keep half of the row count at which the relay would stop claiming or start releasing new rows.
        let kept =
            if self.destinations.len() > 1 { batch_rows } else { self.sizes().held_rows - batch_rows } / 2;
        let destination = self.destination(name);
        // While older calls hang, the queued rows beyond `kept` are surplus.
        let mut older_calls =
            destination.in_flight.values().filter(|publish| publish.call.group != Group::New);
        let stalled = older_calls.any(|publish| now.since(publish.started) >= STALLED_AFTER);
        let mut surplus = if stalled { destination.waiting.len().saturating_sub(kept) } else { 0 };
        if surplus == 0
            && destination.circuit.is_healthy()
            && destination.provider.backlog_circuit.is_healthy()
        {
            return;
        }
        // The youngest row of the backlog gets the next free slot, so it is never surplus.
        let rows = destination.waiting.iter().map(|(claim, _)| claim);
        let backlog = rows.filter(|claim| destination.provider.group(claim, lease) == Group::Backlog);
        let next =
            backlog.max_by_key(|claim| insertion_order(claim, lease)).map(|claim| claim.event.id.clone());
        let has_worked = destination.provider.evidence.has_success_since(now.minus(RECENT_SUCCESS));
        let mut released = Vec::new();
        // Go once through the queue, and either release each row or queue it again.
        for _ in 0..destination.waiting.len() {
            let Some((claim, route)) = destination.dequeue() else { break };
            let group = destination.provider.group(&claim, lease);
            let is_next = next.as_ref() == Some(&claim.event.id);
            match (destination.admission(now, group), group) {
                // Each success of a new event lets a few calls through. Released rows return in the same order, so
                // this one could otherwise be claimed just too late every time.
                (_, Group::Backlog) if is_next && has_worked => destination.queue(claim, route),
                (Admission::Wait(delay), Group::New) => {
                    released.push(destination.release_unsent(now, claim, delay));
                }
                (Admission::Wait(delay), Group::Backlog | Group::Retry) => {
                    destination.provider.expect_back(now, &claim, lease, delay);
                    released.push(destination.release_unsent(now, claim, delay));
                }
                (Admission::Probe, Group::Backlog | Group::Retry) => {
                    released.push(destination.release_unsent(now, claim, SHORT_WAIT));
                }
                (Admission::Full, Group::Backlog | Group::Retry) if surplus > 0 && !is_next => {
                    surplus -= 1;
                    released.push(claim.release(destination.return_delay(now, SHORT_WAIT), ""));
                }
                (Admission::Full | Admission::Probe, _) => destination.queue(claim, route),
            }
        }
        for settlement in released {
            self.push_settlement(now, settlement);
        }
    }
}
