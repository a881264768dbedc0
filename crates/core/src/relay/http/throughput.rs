//! Measures how fast each failure domain of an HTTP destination is answered, so that its backlog is not claimed and
//! released again and again. A domain is a provider, or one event type of pushes.
//!
//! The relay queues only as many rows as it can start within their lease. With one destination and one domain, it claims
//! no more than that. Otherwise it must claim on to find the other rows, and it postpones the *surplus* until the receiver
//! will have time for it. If the domain runs out of rows earlier, the relay recalls the next rows of that schedule.
//!
//! For example, a provider with a *window* of 10 concurrent calls of 200 ms each takes one row per 20 ms. Its
//! 1000th surplus row is then due about 20 s after the first. A *recall* makes such rows due at once.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::failure::FailureReason;
use crate::lease::Claim;
use crate::relay::Relay;
use crate::relay::failures::recall::{
    Awaited, POSTPONEMENT_MAX, RETURN_MARGIN, Recall, RecallKind, RecallState,
};
use crate::route::{DestinationName, Route};
use crate::time::{Monotonic, RandomSource};

use super::schedule::{ReviewedRow, count_by_domain, predecessors};
use super::state::DomainId;
use crate::safeguard::Safeguard;

/// The number of successful calls whose durations are averaged.
const SAMPLES: usize = 64;
/// An answer is overdue after this long plus twice the average call. The call may then be hanging, and a measurement
/// expires.
const OVERDUE_AFTER: Duration = Duration::from_secs(1);

/// How fast a domain takes rows.
#[derive(Clone, Copy, Debug)]
struct DomainPace {
    /// The time between two calls.
    interval: Duration,
    /// How many rows may be queued, so that each starts well before its lease is too short.
    capacity: usize,
}

/// The recent calls of one domain, and the schedule of its surplus.
#[derive(Debug, Default)]
pub(super) struct Throughput {
    durations: VecDeque<Duration>,
    /// The sum of `durations`.
    total: Duration,
    last_success: Monotonic,
    /// When the provider will have time for the next surplus row.
    next_slot: Monotonic,
    /// The due time of the latest surplus rows. Rows share it, so that one statement can update them all.
    shared_due_at: Monotonic,
    /// Whether the table is believed to have no surplus rows left. It starts as false, because an earlier relay may
    /// have postponed some.
    is_all_recalled: bool,
    /// When `is_all_recalled` expires, because a recall misses the rows whose postponement is not committed yet.
    recall_again_at: Monotonic,
    /// The latest due time that any surplus row was given.
    postponed_until: Monotonic,
}

impl Throughput {
    pub(super) fn average(&self) -> Option<Duration> {
        self.total.checked_div(u32::try_from(self.durations.len()).ok()?)
    }

    /// Returns whether an answer should have arrived `since` then.
    pub(super) fn is_overdue(&self, now: Monotonic, since: Monotonic) -> bool {
        now.since(since) >= OVERDUE_AFTER + 2 * self.average().unwrap_or_default()
    }

    /// Records the duration of a successful call for an event of this `age`.
    pub(super) fn record(&mut self, now: Monotonic, duration: Duration, age: Duration) {
        if self.durations.len() == SAMPLES {
            self.total -= self.durations.pop_front().unwrap_or_default();
        }
        self.durations.push_back(duration);
        self.total += duration;
        self.last_success = now;

        // The last recall may have missed a row. And an old event may be the first of another relay's surplus.
        if now >= self.recall_again_at && (now < self.postponed_until || age >= RETURN_MARGIN) {
            self.is_all_recalled = false;
        }
    }

    /// Discards the measurement if the provider has stopped succeeding.
    pub(super) fn expire(&mut self, now: Monotonic) {
        if !self.durations.is_empty()
            && self.is_overdue(now, self.last_success)
            && !Safeguard::PaceExpires.is_disabled_by_test()
        {
            self.durations.clear();
            self.total = Duration::ZERO;
        }
    }

    /// Records a recall of surplus rows. If it has found all of them, their schedule starts over.
    pub(super) fn record_recall(&mut self, has_found_all: bool) {
        self.is_all_recalled = has_found_all;
        self.recall_again_at = self.last_success.plus(RETURN_MARGIN);
        if has_found_all {
            self.next_slot = Monotonic::default();
            self.shared_due_at = Monotonic::default();
        }
    }

    /// Returns the delay of the next surplus row. The provider takes one row per `interval`.
    fn schedule(&mut self, now: Monotonic, interval: Duration, queued_rows: usize) -> Duration {
        let queued = interval.saturating_mul(queued_rows.try_into().unwrap_or(u32::MAX));
        self.is_all_recalled = false;
        // The first surplus row is due when half of the queue is sent, so that the queue does not run empty.
        let slot = self.next_slot.max(now.plus(queued / 2)).min(now.plus(POSTPONEMENT_MAX));
        // About a quarter of a queue shares one due time.
        if slot.since(self.shared_due_at) >= queued / 4 {
            self.shared_due_at = slot;
        }
        self.next_slot = slot.plus(interval);
        self.postponed_until = self.postponed_until.max(self.shared_due_at);
        self.shared_due_at.since(now)
    }
}

impl<D: RandomSource> Relay<D> {
    /// Queues a row, or postpones it if other destinations need the relay's capacity.
    pub(crate) fn queue_call(&mut self, now: Monotonic, claim: Claim, route: Route) {
        let name = &route.destination;
        let Some(claim) = self.release_if_running(now, name, claim) else { return };
        let destination = self.destinations.get_mut(name).expect("routes only name configured destinations");
        let id = destination.policy.http_mut().domain_of(now, &self.routes, name, claim.event());

        if self.destinations.len() == 1 || !self.is_queue_full(name, id) {
            *self.http(name).schedule.rows.entry(id).or_default() += 1;
            self.destination(name).queue(claim, route);
        } else if let Some(delay) = self.surplus_delay(now, name, id) {
            self.postpone_surplus(now, name, id, claim, delay);
        } else {
            self.release_surplus(now, name, claim);
        }
    }

    fn is_queue_full(&self, name: &DestinationName, id: DomainId) -> bool {
        let destination = &self.destinations[name];
        let http = destination.policy.http();
        let batch_rows = self.sizes().batch_rows as usize;
        if http.has_several_types() {
            // One type's backlog must leave room for a few rows of the others.
            return http.schedule.rows_of(id) >= http.limits.window
                && destination.is_crowded(batch_rows, self.settings.batch_bytes);
        }

        let rows = self.measured_pace(name, id).map_or(batch_rows, |pace| pace.capacity.min(batch_rows));
        destination.is_crowded(rows, self.settings.batch_bytes)
    }

    /// Schedules a surplus row, and returns its delay. Returns `None` unless the domain works and is measured, and the
    /// relay can recall rows.
    fn surplus_delay(&mut self, now: Monotonic, name: &DestinationName, id: DomainId) -> Option<Duration> {
        if self.recall == RecallState::Impossible || Safeguard::Surplus.is_disabled_by_test() {
            return None;
        }
        let pace = self.measured_pace(name, id)?;
        let queued_rows = self.destinations[name].waiting.len();
        Some(self.http(name)[id].throughput.schedule(now, pace.interval, queued_rows))
    }

    /// Postpones the rows that their type cannot start in time, with the queued later events of their aggregates.
    pub(super) fn postpone_slow_types(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        rows: &mut Vec<ReviewedRow>,
    ) {
        if self.recall == RecallState::Impossible || !self.http(name).must_find_other_types() {
            return;
        }
        let counts = count_by_domain(rows);
        self.http(name).schedule.rows.clone_from(&counts);
        let if_slow = |(id, rows): (DomainId, usize)| {
            let pace = self.measured_pace(name, id).or_else(|| self.hanging_pace(now, name, id))?;
            (rows > pace.capacity).then_some((id, (pace, pace.capacity)))
        };
        // The pace of each slow type, and how many more of its rows can stay.
        let mut slow_types: BTreeMap<_, _> = counts.into_iter().filter_map(if_slow).collect();
        if slow_types.is_empty() || Safeguard::SlowType.is_disabled_by_test() {
            return;
        }

        let predecessors = predecessors(rows, self.settings.lease);
        let mut postponements = vec![None; rows.len()];
        for (position, row) in std::mem::take(rows).into_iter().enumerate() {
            let inherited = predecessors[position].and_then(|earlier| postponements[earlier]);
            postponements[position] = match slow_types.get_mut(&row.domain).filter(|_| row.is_in_line()) {
                Some((_, room @ 1..)) if inherited.is_none() => {
                    *room -= 1;
                    None
                }
                Some((pace, _)) => {
                    let delay =
                        self.http(name)[row.domain].throughput.schedule(now, pace.interval, pace.capacity);
                    inherited.max(Some((delay, row.domain)))
                }
                None => inherited,
            };

            match postponements[position] {
                Some((delay, id)) => self.postpone_surplus(now, name, id, row.claim, delay),
                None => rows.push(row),
            }
        }
    }

    /// Schedules a row of a type that is paused for this `length`, and returns its delay. Returns `None` for the first
    /// batch, which waits only for the end of the pause. The whole backlog would otherwise be rewritten at each pause.
    pub(super) fn paused_surplus_delay(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        id: DomainId,
        length: Duration,
    ) -> Option<Duration> {
        let batch_rows = self.sizes().batch_rows;
        let can_recall = self.recall != RecallState::Impossible;
        let domain = &mut self.http(name)[id];
        if !can_recall
            || !domain.is_rate_limited
            || now >= domain.paused_until
            || Safeguard::PausedSurplus.is_disabled_by_test()
        {
            return None;
        }

        domain.paused_rows = domain.paused_rows.saturating_add(1);
        // Assume that the handler takes one batch after each pause.
        (domain.paused_rows > batch_rows).then(|| {
            domain.throughput.schedule(now, length / batch_rows, 4 * batch_rows as usize).max(length)
        })
    }

    /// Releases a row with the reason by which a recall for the domain `id` finds it.
    pub(super) fn postpone_surplus(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        id: DomainId,
        claim: Claim,
        delay: Duration,
    ) {
        let why = FailureReason::surplus_of(name.as_str(), self.http(name)[id].event_type.as_deref());
        self.push_settlement(now, claim.release(delay, why));
    }

    fn measured_pace(&self, name: &DestinationName, id: DomainId) -> Option<DomainPace> {
        self.pace(name, id, self.destinations[name].policy.http()[id].throughput.average()?)
    }

    /// Estimates the pace of a type that can start no further call, and whose calls all have no answer yet.
    fn hanging_pace(&self, now: Monotonic, name: &DestinationName, id: DomainId) -> Option<DomainPace> {
        let http = self.destinations[name].policy.http();
        let started = http.calls.values().filter(|call| call.domain == id).map(|call| call.started).max()?;
        let is_stuck =
            http.calls.len() >= http.shared_slots() && http[id].throughput.is_overdue(now, started);
        self.pace(name, id, now.since(started))
            .filter(|_| is_stuck && !Safeguard::HangingPace.is_disabled_by_test())
    }

    /// Returns the pace of a domain whose calls take this `duration`, unless a circuit is open.
    fn pace(&self, name: &DestinationName, id: DomainId, duration: Duration) -> Option<DomainPace> {
        let destination = &self.destinations[name];
        let http = destination.policy.http();
        if !destination.circuit.is_healthy() || !http[id].is_healthy() {
            return None;
        }

        // The types that have a queue share the slots equally.
        let types = http.schedule.rows.values().filter(|rows| **rows > 1).count().max(1);
        let interval =
            duration.saturating_mul(types.try_into().ok()?) / http.shared_slots().try_into().ok()?;

        // Use three quarters of the time for which a row may wait, in case the receiver slows down.
        let wait = self.settings.lease.saturating_sub(self.lease_needed(http.limits.deadline)) * 3 / 4;
        let capacity = usize::try_from(wait.as_nanos().checked_div(interval.as_nanos())?).ok()?;
        Some(DomainPace { interval, capacity: capacity.max(http.limits.window) })
    }

    /// Returns how many rows a claim may add, if the destination has only one domain, and that is measured. Its queue is
    /// refilled once it is half empty.
    pub(crate) fn room_for_calls(&self, name: &DestinationName) -> Option<u32> {
        let destination = &self.destinations[name];
        let capacity = self.measured_pace(name, destination.policy.http().only_domain()?)?.capacity;
        let waiting = destination.waiting.len();
        let room = if waiting > capacity / 2 { 0 } else { capacity - waiting };
        u32::try_from(room).ok().filter(|_| !Safeguard::ClaimAtPace.is_disabled_by_test())
    }

    /// Returns a recall that fills half of a domain's queue, if that queue is nearly empty.
    pub(super) fn surplus_recall(&self, name: DestinationName) -> Option<Recall> {
        let destination = &self.destinations[&name];
        // Recalled rows would only wait behind due rows: those that the last claim left (`backlog`), or those of
        // the last recall (`Unclaimed`).
        if self.backlog || self.recall == RecallState::Unclaimed || !destination.takes_rows() {
            return None;
        }

        let http = destination.policy.http();
        let may_have_surplus = |id: &DomainId| {
            let is_only_provider = self.destinations.len() == 1 && http.domain_ids().count() == 1;
            !is_only_provider
                && !http[*id].throughput.is_all_recalled
                && !Safeguard::SurplusRecall.is_disabled_by_test()
        };
        let batch_rows = self.sizes().batch_rows.min(self.claim_limit.rows) as usize;
        let (id, capacity) = http.domain_ids().filter(may_have_surplus).find_map(|id| {
            let capacity = self.measured_pace(&name, id)?.capacity.min(batch_rows);
            (http.schedule.rows_of(id) <= capacity / 4).then_some((id, capacity))
        })?;

        let kind = RecallKind::Surplus(capacity.div_ceil(2).try_into().ok()?);
        Some(Recall { awaited: Awaited::Capacity(name, http[id].event_type.clone()), kind })
    }
}
