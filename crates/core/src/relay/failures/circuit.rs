//! The circuit breaker of a destination. It combines the adapter's readiness with recent publish outcomes.
//!
//! Five failures in a row, or one with a `Retry-After`, open the circuit. After a pause it admits one event,
//! the *probe*. A response closes the circuit, and another failure opens it for longer. Nothing is admitted
//! while the adapter reports the destination as unavailable.

use std::time::Duration;

use crate::failure::ProbeTimer;
use crate::safeguard::Safeguard;
use crate::time::{Monotonic, RandomSource};

const FAILURES_TO_OPEN: u32 = 5;
/// Maximum time that the circuit stays open, unless the destination requests more.
const PAUSE_CAP: Duration = Duration::from_secs(30);
/// Maximum delay of a row that an open circuit releases, so that rows are due when the destination recovers.
const ROW_WAIT_CAP: Duration = Duration::from_secs(5);
/// A circuit that has been due for a probe this long is no longer reported as open.
const UNPROBED_MAX: Duration = Duration::from_mins(1);
const RETRY_AFTER_CAP: Duration = Duration::from_hours(1);

/// Limits the delay that a destination requested with `Retry-After`.
pub(crate) fn capped_retry_after(requested: Duration) -> Duration {
    requested.min(RETRY_AFTER_CAP)
}

/// Each relay has its own circuit. Jitter keeps relays from probing at the same time.
#[derive(Debug)]
pub(crate) struct Circuit {
    state: BreakerState,
    /// The next probe. Meaningful only in [`BreakerState::Open`].
    timer: ProbeTimer,
    unavailable_since: Option<Monotonic>,
    /// Number of failures since the last response.
    failures: u32,
    /// How often the circuit has opened since the last response. Each time doubles the pause.
    openings: u32,
    last_answer: Option<Monotonic>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BreakerState {
    Closed,
    Open {
        /// The destination requested the delay, so released rows wait for all of it.
        has_retry_after: bool,
    },
    /// The probe is in flight.
    Probing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    /// As many events as the window allows.
    Full,
    /// One event, to test whether the destination has recovered.
    Probe,
    /// Nothing. Rows are released with this delay.
    Wait(Duration),
}

impl Circuit {
    /// A destination counts as unavailable until its adapter reports otherwise.
    pub(crate) fn new(now: Monotonic) -> Self {
        Self {
            state: BreakerState::Closed,
            timer: ProbeTimer::start(now, now),
            unavailable_since: Some(now),
            failures: 0,
            openings: 0,
            last_answer: None,
        }
    }

    pub(crate) fn admission(&self, now: Monotonic) -> Admission {
        if let Some(since) = self.unavailable_since.filter(|_| !Safeguard::Unavailable.is_disabled_by_test())
        {
            return Admission::Wait(ProbeTimer::start(since, now).backoff(now, ROW_WAIT_CAP));
        }
        match self.state {
            BreakerState::Closed => Admission::Full,
            BreakerState::Open { .. } if self.timer.is_due(now) => Admission::Probe,
            BreakerState::Open { has_retry_after: true } => Admission::Wait(self.timer.time_left(now)),
            BreakerState::Open { has_retry_after: false } => {
                Admission::Wait(self.timer.time_left(now).min(ROW_WAIT_CAP))
            }
            BreakerState::Probing if Safeguard::OneProbe.is_disabled_by_test() => Admission::Probe,
            BreakerState::Probing => Admission::Wait(ProbeTimer::INTERVAL_MIN),
        }
    }

    /// Returns when the next probe is due, if the circuit is open and the destination is connected.
    pub(crate) fn probe_at(&self) -> Option<Monotonic> {
        match (self.unavailable_since, self.state) {
            (None, BreakerState::Open { .. }) => Some(self.timer.due_at),
            (None, BreakerState::Closed | BreakerState::Probing) | (Some(_), _) => None,
        }
    }

    pub(crate) fn start_probe(&mut self) {
        self.state = BreakerState::Probing;
    }

    /// Allows another probe at once, after a probe that revealed nothing about the destination.
    pub(crate) fn probe_withdrawn(&mut self, now: Monotonic) {
        if self.state == BreakerState::Probing {
            self.allow_probe(now);
        }
    }

    /// Records a response, positive or negative, which shows that the destination is up. A `Retry-After`
    /// stays in force, because the response belongs to an earlier publish.
    pub(crate) fn record_response(&mut self, now: Monotonic) {
        self.last_answer = Some(now);
        self.failures = 0;
        self.openings = 0;
        if !self.awaits_retry_after(now) {
            self.state = BreakerState::Closed;
        }
    }

    /// Records a failure of the destination. Returns true if it opened the circuit.
    pub(crate) fn record_failure(
        &mut self,
        now: Monotonic,
        retry_after: Option<Duration>,
        draw: &mut impl RandomSource,
    ) -> bool {
        self.failures = self.failures.saturating_add(1);
        let opens = match self.state {
            BreakerState::Probing => true,
            BreakerState::Closed => self.failures >= FAILURES_TO_OPEN || retry_after.is_some(),
            // An earlier publish failed. Only a longer `Retry-After` changes an open circuit.
            BreakerState::Open { .. } => {
                if let Some(delay) =
                    retry_after.map(capped_retry_after).filter(|delay| now.plus(*delay) > self.timer.due_at)
                {
                    self.timer.postpone(now, delay);
                    self.state = BreakerState::Open { has_retry_after: true };
                }
                false
            }
        };

        if opens {
            if self.state == BreakerState::Closed {
                self.timer = ProbeTimer::start(now, now);
            }
            let backoff = ProbeTimer::jittered_backoff(self.openings, PAUSE_CAP, draw);
            self.timer.postpone(now, backoff.max(retry_after.map(capped_retry_after).unwrap_or_default()));
            self.openings = self.openings.saturating_add(1);
            self.state = BreakerState::Open { has_retry_after: retry_after.is_some() };
        }
        opens
    }

    pub(crate) fn mark_unavailable(&mut self, now: Monotonic) {
        self.unavailable_since.get_or_insert(now);
    }

    /// Records that the adapter is ready, and allows a probe at once. A `Retry-After` stays in force.
    pub(crate) fn mark_available(&mut self, now: Monotonic) {
        self.unavailable_since = None;
        match self.state {
            BreakerState::Closed | BreakerState::Open { has_retry_after: true } => {}
            BreakerState::Open { has_retry_after: false } | BreakerState::Probing => self.allow_probe(now),
        }
    }

    pub(crate) fn is_healthy(&self) -> bool {
        self.unavailable_since.is_none() && self.state == BreakerState::Closed
    }

    /// Returns true until the destination responds again, or until no event has probed it for a while (other
    /// relays may have sent them all).
    pub(crate) fn is_open(&self, now: Monotonic) -> bool {
        match self.state {
            BreakerState::Closed => false,
            BreakerState::Open { .. } => now < self.timer.due_at.plus(UNPROBED_MAX),
            BreakerState::Probing => true,
        }
    }

    pub(crate) fn is_unavailable(&self) -> bool {
        self.unavailable_since.is_some()
    }

    pub(crate) fn answered_since(&self, moment: Monotonic) -> bool {
        self.last_answer.is_some_and(|answer| answer > moment)
    }

    fn allow_probe(&mut self, now: Monotonic) {
        self.timer.postpone(now, Duration::ZERO);
        self.state = BreakerState::Open { has_retry_after: false };
    }

    fn awaits_retry_after(&self, now: Monotonic) -> bool {
        self.state == (BreakerState::Open { has_retry_after: true }) && !self.timer.is_due(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Fixed;

    const NOW: Monotonic = Monotonic::new(Duration::from_secs(1000));

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn closed() -> Circuit {
        let mut circuit = Circuit::new(NOW);
        circuit.mark_available(NOW);
        circuit
    }

    fn pause(circuit: &mut Circuit, retry_after: Option<Duration>, fraction: f64) -> Duration {
        let mut failures = 0..FAILURES_TO_OPEN;
        assert!(
            failures.any(|_| circuit.record_failure(NOW, retry_after, &mut Fixed(fraction))),
            "the circuit opens"
        );
        circuit.probe_at().expect("the circuit is open").since(NOW)
    }

    #[test]
    fn the_circuit_first_opens_for_half_a_second_to_a_second() {
        assert_eq!(pause(&mut closed(), None, 0.0), millis(500));
        assert_eq!(pause(&mut closed(), None, 0.5), millis(750));
    }

    #[test]
    fn the_open_time_doubles_with_every_failed_probe_until_a_response() {
        let mut circuit = closed();

        let pauses: Vec<Duration> = (0..8)
            .map(|_| {
                let pause = pause(&mut circuit, None, 0.0);
                circuit.start_probe();
                pause
            })
            .collect();
        circuit.record_response(NOW);

        assert_eq!(pauses, [500, 1_000, 2_000, 4_000, 8_000, 15_000, 15_000, 15_000].map(millis));
        assert_eq!(pause(&mut circuit, None, 0.0), millis(500));
    }

    #[test]
    fn retry_after_extends_the_open_time_up_to_an_hour_and_never_shortens_it() {
        let hour = Duration::from_hours(1);

        assert_eq!(pause(&mut closed(), Some(millis(40_000)), 0.0), millis(40_000));
        assert_eq!(pause(&mut closed(), Some(millis(1)), 0.0), millis(500));
        assert_eq!(pause(&mut closed(), Some(hour * 9), 0.0), hour);
    }

    #[test]
    fn retry_after_survives_a_reconnect() {
        for (asked, probe) in [(None, 0), (Some(millis(40_000)), 40_000)] {
            let mut circuit = closed();
            pause(&mut circuit, asked, 1.0);

            circuit.mark_unavailable(NOW);
            circuit.mark_available(NOW);

            assert_eq!(circuit.probe_at(), Some(NOW.plus(millis(probe))), "{asked:?}");
        }
    }

    #[test]
    fn an_open_circuit_delays_rows_for_seconds_unless_retry_after_is_longer() {
        for (asked, wait) in [(None, 5_000), (Some(millis(9_000)), 9_000)] {
            let mut circuit = Circuit { openings: 4, ..closed() };
            pause(&mut circuit, asked, 1.0);
            // The circuit stays open for 16 seconds.
            let moment = NOW.plus(millis(7_000));

            assert_eq!(circuit.admission(moment), Admission::Wait(millis(wait)), "{asked:?}");
            assert_eq!(circuit.admission(NOW.plus(millis(16_000))), Admission::Probe);
        }
    }

    #[test]
    fn the_row_delay_grows_with_the_outage_from_one_to_five_seconds() {
        let mut circuit = closed();
        circuit.mark_unavailable(NOW);
        circuit.mark_unavailable(NOW.plus(millis(2_000)));

        for (after, wait) in [(0, 1_000), (3_000, 3_000), (60_000, 5_000)] {
            assert_eq!(circuit.admission(NOW.plus(millis(after))), Admission::Wait(millis(wait)));
        }
        assert!(circuit.is_unavailable());
        assert_eq!(circuit.probe_at(), None, "an unavailable destination is not probed");
    }

    #[test]
    fn an_inconclusive_probe_allows_another_and_keeps_the_circuit_open() {
        let mut circuit = closed();
        circuit.probe_withdrawn(NOW);
        assert_eq!(circuit.admission(NOW), Admission::Full);

        pause(&mut circuit, None, 0.0);
        circuit.probe_withdrawn(NOW);
        assert_eq!(circuit.admission(NOW), Admission::Wait(millis(500)), "no probe was in flight");
        circuit.start_probe();
        assert_eq!(circuit.admission(NOW), Admission::Wait(millis(1_000)));
        circuit.probe_withdrawn(NOW);
        assert_eq!(circuit.admission(NOW), Admission::Probe);
    }

    #[test]
    fn a_destination_is_healthy_while_it_accepts_and_its_breaker_is_closed() {
        let mut open = closed();
        pause(&mut open, None, 0.0);
        let mut unavailable = closed();
        unavailable.mark_unavailable(NOW);

        assert!(closed().is_healthy() && !closed().is_unavailable());
        assert!(!open.is_healthy() && !open.is_unavailable());
        assert!(!unavailable.is_healthy());
    }

    #[test]
    fn a_breaker_is_reported_as_open_only_while_events_come_to_probe_it() {
        let mut circuit = closed();
        assert!(!circuit.is_open(NOW));
        let idle = NOW.plus(pause(&mut circuit, None, 0.0) + UNPROBED_MAX);

        assert!(circuit.is_open(idle.minus(millis(1))) && !circuit.is_open(idle));
        circuit.start_probe();
        assert!(circuit.is_open(idle));
    }

    #[test]
    fn an_answer_counts_for_what_was_published_before_it() {
        let mut circuit = closed();
        assert!(!circuit.answered_since(NOW));

        circuit.record_response(NOW);

        assert!(circuit.answered_since(NOW.minus(millis(1))));
        assert!(!circuit.answered_since(NOW), "a simultaneous response does not count");
        assert!(!circuit.answered_since(NOW.plus(millis(1))));
    }
}
