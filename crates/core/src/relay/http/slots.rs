//! Queues the claimed rows of an HTTP destination, and gives each free slot to one of them.

use std::time::Duration;

use crate::call_size::check_event;
use crate::lease::{Claim, PublishId};
use crate::ports::PublishMode;
use crate::relay::Relay;
use crate::route::{DestinationName, Route};
use crate::safeguard::Safeguard;
use crate::time::{Monotonic, RandomSource};

use super::state::{Call, Gate, HttpPolicy, LaneId, SLOW_RETRY_INTERVAL, TypeKind, TypeState};

/// A row goes back to its table if it has waited for this many times the span for which the relay claims.
const QUEUE_SPANS_MAX: u32 = 5;

/// Adds a sample to a moving average.
fn average_with(average: Option<Duration>, sample: Duration) -> Duration {
    const WEIGHT: u32 = 8;
    average.map_or(sample, |average| (average * (WEIGHT - 1) + sample) / WEIGHT)
}

impl HttpPolicy {
    /// Follows the removal of a row from the destination's queue.
    pub(crate) fn record_dequeued(&mut self, position: usize) {
        if let Some((id, _)) = self.queue.remove(position) {
            self.lane(&id).queued -= 1;
        }
    }

    /// Returns how many further slots a type may take, if it has `own` of the `taken` ones.
    pub(super) fn slots_for(&self, now: Monotonic, state: &TypeState, own: usize, taken: usize) -> usize {
        let free = self.limits.window.saturating_sub(taken);
        let leaves_last_slot = state.health.is_some() && now < state.newest_until
            || self.has_several_types && (own > 0 || free > 1);
        let is_reserved =
            leaves_last_slot && self.limits.window > 1 && !Safeguard::LastSlot.is_disabled_by_test();
        free.saturating_sub(is_reserved.into())
    }

    /// Returns the position in the queue of the row to call next, if a slot is free for it.
    fn next_call(&self, now: Monotonic) -> Option<usize> {
        let taken = self.calls.len();
        if taken >= self.limits.window || self.queue.is_empty() {
            return None;
        }

        let lanes = self.types.iter().flat_map(|(name, state)| {
            [false, true].map(|is_retry| (name, state, is_retry, &state.lanes[usize::from(is_retry)]))
        });
        let mut ready = lanes.filter(|(_, state, is_retry, lane)| {
            lane.queued > 0
                && self.gate(now, state, *is_retry) != Gate::Nothing
                && self.slots_for(now, state, state.running(), taken) > 0
        });
        let (event_type, _, is_retry, _) = if Safeguard::FewestFirst.is_disabled_by_test() {
            ready.next()?
        } else {
            ready.min_by_key(|(.., lane)| (lane.running, lane.yields_until))?
        };
        self.queue.iter().position(|(id, _)| id.is_retry == is_retry && id.event_type == *event_type)
    }

    /// Frees the slot of a call, and returns the call.
    pub(super) fn end_call(&mut self, now: Monotonic, id: PublishId) -> Option<Call> {
        let call = self.calls.remove(&id)?;
        let took = now.since(call.started);
        self.average = Some(average_with(self.average, took));

        let state = self.type_of(&call.lane);
        state.average = Some(average_with(state.average, took));
        state.answers += 1;

        let lane = self.lane(&call.lane);
        lane.running -= 1;
        lane.yields_until = now.plus(took);
        Some(call)
    }
}

impl<D: RandomSource> Relay<D> {
    pub(super) fn lane_of(&mut self, name: &DestinationName, claim: &Claim) -> LaneId {
        let is_push = self.routes.is_push(claim.event(), name);
        self.lane_of_type(name, &claim.event.event_type, claim.attempt > 1, is_push)
    }

    pub(super) fn lane_of_type(
        &mut self,
        name: &DestinationName,
        event_type: &str,
        is_retry: bool,
        is_push: bool,
    ) -> LaneId {
        let kind = match (is_push, self.routes.selection(name).takes(event_type)) {
            (false, _) => TypeKind::Call,
            (true, true) => TypeKind::Push,
            (true, false) => TypeKind::Left,
        };
        self.http(name).lane_id(event_type, is_retry, kind)
    }

    /// Queues a claimed row. An event that is too large for a call becomes a dead letter instead.
    pub(crate) fn queue_call(&mut self, now: Monotonic, claim: Claim, route: Route) {
        let name = &route.destination.clone();
        if let Err(reason) = check_event(claim.event(), self.routes.is_push(claim.event(), name)) {
            return self.push_settlement(now, claim.dead(reason));
        }

        let Some(claim) = self.release_if_running(now, name, claim) else { return };
        let id = self.lane_of(name, &claim);

        let http = self.http(name);
        http.lane(&id).queued += 1;
        http.queue.push_back((id, now));
        self.destination(name).queue(claim, route);
    }

    /// Starts the calls for which slots are free, and releases the rows that have waited too long for one.
    pub(crate) fn start_calls(&mut self, now: Monotonic, name: &DestinationName) {
        let window_bytes = self.settings.window_bytes;
        while let destination = self.destination(name)
            && !destination.circuit.is_unavailable()
            && let Some(position) = destination.policy.http_mut().next_call(now)
            && (destination.in_flight.is_empty()
                || destination.in_flight_weight + destination.waiting[position].0.weight() <= window_bytes)
            && let Some((claim, route)) = destination.dequeue_at(position)
        {
            self.start_call(now, claim, route);
        }

        let wait_max = (QUEUE_SPANS_MAX * self.claim_span()).min(self.settings.lease / 2);
        while let Some((id, since)) = self.http(name).queue.front().cloned()
            && now.since(since) >= wait_max
            && let Some((claim, _)) = self.destination(name).dequeue()
        {
            // The type is slower than measured, so the relay claims no more of its rows ahead.
            let state = self.http(name).type_of(&id);
            state.average = state.average.max(Some(wait_max));
            state.answers = 0;
            self.release_unstarted(now, name, &id, claim, Duration::ZERO);
        }
    }

    /// Releases a row that has no slot. If it is untried and its type is paused, it gets the cause as its error.
    pub(super) fn release_unstarted(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        id: &LaneId,
        claim: Claim,
        delay: Duration,
    ) {
        let http = self.http(name);
        http.lane(id).is_waiting = true;
        let pause = if http.pause.count > 0 { &http.pause } else { &http.health_mut(id).pause };
        let why = if pause.count > 0 && !id.is_retry { pause.reason.clone() } else { String::new() };
        self.push_settlement(now, claim.release(delay, why));
    }

    /// Starts one call, unless its row has to be released.
    fn start_call(&mut self, now: Monotonic, claim: Claim, route: Route) {
        let name = &route.destination.clone();
        let lane = self.lane_of(name, &claim);
        let Some(claim) = self.release_if_running(now, name, claim) else { return };
        let http = self.http(name);
        let gate = http.gate(now, &http.types[&lane.event_type], lane.is_retry);

        let Some(claim) = self.admit_to_route(now, claim, &route) else { return };
        let event = claim.event.id.clone();
        let mode = if claim.suspect { PublishMode::Quarantine } else { PublishMode::Window };
        let Some(id) = self.start_publish(now, claim, route, mode) else { return };

        let http = self.http(name);
        http.probes = http.probes.wrapping_add((gate == Gate::Probe).into());
        http.lane(&lane).running += 1;
        if lane.is_retry {
            http.health_mut(&lane).next_slow_retry = now.plus(SLOW_RETRY_INTERVAL);
        }
        http.calls.insert(id, Call { event, lane, started: now, kept_until: None });
    }
}
