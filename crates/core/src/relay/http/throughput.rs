//! Measures how fast an HTTP provider answers, so that its backlog is not claimed and released again and again.
//!
//! The relay queues only as many rows as it can start within their lease. With one destination, it claims no more than
//! that. With several, it must claim on to find the rows of the others, and it postpones the *surplus* until the provider
//! will have time for it. If the provider runs out of rows earlier, the relay recalls the next rows of that schedule
//! (`recall.rs`). A provider that fails or hangs has no measurement, and `queue.rs` alone handles its rows.
//!
//! For example, a provider with a *window* of 10 concurrent calls of 200 ms each takes one row per 20 ms. Its
//! 1000th surplus row is then due about 20 s after the first. A *recall* makes such rows due at once.

use std::collections::VecDeque;
use std::time::Duration;

use crate::failure::FailureReason;
use crate::lease::Claim;
use crate::relay::Relay;
use crate::relay::failures::recall::{POSTPONEMENT_MAX, RecallState};
use crate::route::{DestinationName, Route};
use crate::time::{Monotonic, RandomSource};

/// The number of successful calls whose durations are averaged.
const SAMPLES: usize = 64;
/// A measurement expires if no call succeeds for this long plus twice the average call.
const SILENCE: Duration = Duration::from_secs(1);
/// How long claims pause if a provider has surplus rows before its first call has been measured.
const FIRST_ANSWER_WAIT: Duration = Duration::from_secs(1);
/// A recall misses the rows whose postponement is not committed yet, so one that found too few is repeated after this time.
const RECALL_AGAIN_AFTER: Duration = Duration::from_secs(2);

/// The recent calls of one provider, and the schedule of its surplus.
#[derive(Debug, Default)]
pub(super) struct Throughput {
    durations: VecDeque<Duration>,
    /// The sum of `durations`.
    total: Duration,
    last_success: Monotonic,
    /// Until when claims wait for the first answer of this measurement.
    first_answer_deadline: Option<Monotonic>,
    /// When the provider will have time for the next surplus row.
    next_slot: Monotonic,
    /// The due time of the latest surplus rows. Rows share it, so that one statement can update them all.
    shared_due_at: Monotonic,
    /// Whether the table is believed to have no surplus rows left. It starts as false, because an earlier relay may
    /// have postponed some.
    is_all_recalled: bool,
    /// When `is_all_recalled` expires.
    recall_again_at: Monotonic,
    /// The latest due time that any surplus row was given.
    postponed_until: Monotonic,
}

impl Throughput {
    pub(super) fn average(&self) -> Option<Duration> {
        self.total.checked_div(u32::try_from(self.durations.len()).ok()?)
    }

    fn record(&mut self, now: Monotonic, duration: Duration) {
        if self.durations.len() == SAMPLES {
            self.total -= self.durations.pop_front().unwrap_or_default();
        }
        self.durations.push_back(duration);
        self.total += duration;
        self.last_success = now;
        // A row that the last recall missed may still be postponed.
        if (self.recall_again_at..self.postponed_until).contains(&now) {
            self.is_all_recalled = false;
        }
    }

    /// Discards the measurement if the provider has stopped succeeding.
    pub(super) fn expire(&mut self, now: Monotonic) {
        if self.average().is_some_and(|average| now.since(self.last_success) > SILENCE + 2 * average) {
            self.durations.clear();
            self.total = Duration::ZERO;
        }
    }

    /// Records a recall of surplus rows. If it has found all of them, their schedule starts over.
    pub(super) fn record_recall(&mut self, has_found_all: bool) {
        self.is_all_recalled = has_found_all;
        self.recall_again_at = self.last_success.plus(RECALL_AGAIN_AFTER);
        if has_found_all {
            self.next_slot = Monotonic::default();
            self.shared_due_at = Monotonic::default();
        }
    }

    /// Returns the delay of the next surplus row. The provider takes one row per `interval`, and needs the time
    /// `queued` for the rows that the relay has queued.
    fn schedule(&mut self, now: Monotonic, interval: Duration, queued: Duration) -> Duration {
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
    /// Queues a row, or postpones it if it is surplus.
    pub(crate) fn queue_call(&mut self, now: Monotonic, claim: Claim, route: Route) {
        let name = &route.destination;
        let is_surplus = self.destinations.len() > 1 && {
            let rows = self.queue_capacity(name).unwrap_or(usize::MAX).min(self.sizes().batch_rows as usize);
            self.destinations[name].is_crowded(rows, self.settings.batch_bytes)
        };

        if !is_surplus {
            self.destination(name).queue(claim, route);
        } else if let Some(delay) = self.surplus_delay(now, name) {
            self.push_settlement(now, claim.release(delay, FailureReason::surplus_of(name.as_str())));
        } else {
            self.release_surplus(now, name, claim);
        }
    }

    /// Records the duration of a successful call.
    pub(super) fn measure_call(&mut self, now: Monotonic, name: &DestinationName, started: Monotonic) {
        let throughput = &mut self.http(name).throughput;
        throughput.record(now, now.since(started));
        if throughput.first_answer_deadline.take().is_some() {
            // `surplus_delay` has paused the claims until this first measurement, so resume them.
            self.wake(now);
        }
    }

    /// Returns the time between two calls of a working provider whose window is full.
    fn call_interval(&self, name: &DestinationName) -> Option<Duration> {
        let destination = &self.destinations[name];
        let average = destination.policy.http().throughput.average()?;
        let interval = average.checked_div(u32::try_from(destination.policy.http().limits.window).ok()?)?;
        let is_working = destination.circuit.is_healthy() && destination.policy.http().is_working();
        (is_working && !interval.is_zero()).then_some(interval)
    }

    /// Returns how many rows may wait for a provider, so that each starts well before its lease is too short.
    pub(super) fn queue_capacity(&self, name: &DestinationName) -> Option<usize> {
        let interval = self.call_interval(name)?;
        let provider = self.destinations[name].policy.http().limits;
        // Use three quarters of the time for which a row may wait, in case the provider slows down.
        let wait = self.settings.lease.saturating_sub(self.lease_needed(provider.deadline)) * 3 / 4;
        Some(usize::try_from(wait.as_nanos() / interval.as_nanos()).ok()?.max(provider.window))
    }

    /// Returns how many rows a claim may add, if the only destination is a measured provider. Its queue is refilled
    /// once it is half empty.
    pub(crate) fn room_for_calls(&self, name: &DestinationName) -> Option<u32> {
        let destination = &self.destinations[name];
        let capacity = self.queue_capacity(name)?;
        let waiting = destination.waiting.len();
        u32::try_from(if waiting > capacity / 2 { 0 } else { capacity - waiting }).ok()
    }

    /// Schedules a surplus row, and returns its delay. Returns `None` unless the destination is a working, measured
    /// provider and the relay can recall rows. The caller then uses a default delay.
    pub(super) fn surplus_delay(&mut self, now: Monotonic, name: &DestinationName) -> Option<Duration> {
        if self.recall == RecallState::Impossible {
            return None;
        }
        let interval = self.call_interval(name);
        let destination = self.destination(name);
        if destination.policy.http().throughput.durations.is_empty() {
            // Otherwise claims would pass through the whole backlog before its schedule is known.
            let until = *destination
                .policy
                .http_mut()
                .throughput
                .first_answer_deadline
                .get_or_insert(now.plus(FIRST_ANSWER_WAIT));
            self.claim_due = self.claim_due.max(until);
            return None;
        }
        let interval = interval?;
        let queued = interval.saturating_mul(u32::try_from(destination.waiting.len()).ok()?);
        Some(destination.policy.http_mut().throughput.schedule(now, interval, queued))
    }

    /// Returns how many surplus rows to recall: half of a provider's queue, if that queue is nearly empty.
    pub(super) fn needed_surplus(&self, name: &DestinationName) -> Option<u32> {
        let destination = &self.destinations[name];
        // Recalled rows would only wait behind due rows: those that the last claim left (`backlog`), or those of
        // the last recall (`Unclaimed`).
        let has_due_rows = self.backlog || self.recall == RecallState::Unclaimed;
        let has_surplus =
            self.destinations.len() > 1 && !destination.policy.http().throughput.is_all_recalled;
        if has_due_rows || !has_surplus || !destination.takes_rows() {
            return None;
        }
        let batch_rows = self.sizes().batch_rows.min(self.claim_limit.rows);
        let capacity = self.queue_capacity(name)?.min(batch_rows as usize);
        u32::try_from(capacity.div_ceil(2)).ok().filter(|_| destination.waiting.len() <= capacity / 4)
    }
}
