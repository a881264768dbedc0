//! The circuit breaker that stops requests to Redis while it is failing.
//!
//! ```text
//! Closed  ─ FAILURES_TO_OPEN failures in a row ─► Open
//! Open    ─ a request after the pause ──────────► Probing
//! Probing ─ the probe succeeds ─────────────────► Closed
//! Probing ─ the probe fails ────────────────────► Open, with a longer pause
//! Probing ─ the probe is cancelled ─────────────► Open, with the pause already over
//! ```

use std::time::Duration;

use consign_core::time::Monotonic;

const FAILURES_TO_OPEN: u32 = 3;
/// How long the circuit first stays open. Each failed probe doubles the time.
const PAUSE_BASE: Duration = Duration::from_secs(5);
const PAUSE_CAP: Duration = Duration::from_mins(1);

/// A closed circuit admits every request. An open circuit admits none until its pause ends, then one probe.
#[derive(Debug)]
pub(crate) struct FilterCircuit {
    state: FilterCircuitState,
    /// The length of the next pause.
    pause: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FilterCircuitState {
    Closed {
        failures: u32,
    },
    Open {
        until: Monotonic,
    },
    /// A probe is in flight. `due` is when the pause ended.
    Probing {
        due: Monotonic,
    },
}

/// Permission to send one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestPermit {
    Ordinary,
    /// The single request that decides whether the circuit closes.
    Probe,
}

impl FilterCircuit {
    pub(crate) fn new() -> Self {
        Self { state: FilterCircuitState::Closed { failures: 0 }, pause: PAUSE_BASE }
    }

    /// Returns permission for one request, or `None` if the circuit is open.
    pub(crate) fn admit(&mut self, now: Monotonic) -> Option<RequestPermit> {
        match self.state {
            FilterCircuitState::Closed { .. } => Some(RequestPermit::Ordinary),
            FilterCircuitState::Open { until } if now >= until => {
                self.state = FilterCircuitState::Probing { due: until };
                Some(RequestPermit::Probe)
            }
            FilterCircuitState::Open { .. } | FilterCircuitState::Probing { .. } => None,
        }
    }

    /// Records a success and returns true if it closed the circuit. Only the probe can close the circuit,
    /// because a late response to an older request says little about the server's current state.
    pub(crate) fn record_success(&mut self, pass: RequestPermit) -> bool {
        match (self.state, pass) {
            (FilterCircuitState::Closed { .. }, _) => self.state = FilterCircuitState::Closed { failures: 0 },
            (FilterCircuitState::Probing { .. }, RequestPermit::Probe) => {
                *self = Self::new();
                return true;
            }
            (FilterCircuitState::Open { .. }, _)
            | (FilterCircuitState::Probing { .. }, RequestPermit::Ordinary) => {}
        }
        false
    }

    /// Records a failure. Returns the length of the pause if the failure opened the circuit.
    pub(crate) fn record_failure(&mut self, now: Monotonic, pass: RequestPermit) -> Option<Duration> {
        match (self.state, pass) {
            (FilterCircuitState::Closed { failures }, _) if failures + 1 < FAILURES_TO_OPEN => {
                self.state = FilterCircuitState::Closed { failures: failures + 1 };
                None
            }
            (FilterCircuitState::Closed { .. }, _)
            | (FilterCircuitState::Probing { .. }, RequestPermit::Probe) => {
                let pause = self.pause;
                self.state = FilterCircuitState::Open { until: now.plus(pause) };
                self.pause = pause.saturating_mul(2).min(PAUSE_CAP);
                Some(pause)
            }
            (FilterCircuitState::Open { .. }, _)
            | (FilterCircuitState::Probing { .. }, RequestPermit::Ordinary) => None,
        }
    }

    /// Records a cancelled request. If it was the probe, another probe is allowed.
    pub(crate) fn record_cancellation(&mut self, pass: RequestPermit) {
        if let (FilterCircuitState::Probing { due }, RequestPermit::Probe) = (self.state, pass) {
            self.state = FilterCircuitState::Open { until: due };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Monotonic {
        Monotonic::new(Duration::from_secs(seconds))
    }

    /// Returns a circuit that opened at second 100.
    fn open() -> FilterCircuit {
        let mut circuit = FilterCircuit::new();
        for failure in 1..=FAILURES_TO_OPEN {
            let pass = circuit.admit(at(100)).unwrap();
            let pause = circuit.record_failure(at(100), pass);
            assert_eq!(pause.is_some(), failure == FAILURES_TO_OPEN);
        }
        circuit
    }

    #[test]
    fn the_third_consecutive_failure_opens_the_circuit() {
        let mut circuit = open();

        assert_eq!(circuit.admit(at(100)), None);
        assert_eq!(circuit.admit(at(104)), None);
    }

    #[test]
    fn a_success_resets_the_failure_count() {
        let mut circuit = FilterCircuit::new();
        for _ in 0..5 {
            assert_eq!(circuit.record_failure(at(1), RequestPermit::Ordinary), None);
            assert_eq!(circuit.record_failure(at(1), RequestPermit::Ordinary), None);
            assert!(!circuit.record_success(RequestPermit::Ordinary));
        }

        assert_eq!(circuit.admit(at(1)), Some(RequestPermit::Ordinary));
    }

    #[test]
    fn exactly_one_probe_goes_after_the_pause() {
        let mut circuit = open();

        assert_eq!(circuit.admit(at(105)), Some(RequestPermit::Probe));
        assert_eq!(circuit.admit(at(105)), None);
        assert_eq!(circuit.admit(at(999)), None);
    }

    #[test]
    fn successful_probe_closes_the_circuit_and_resets_the_pause() {
        let mut circuit = open();
        let probe = circuit.admit(at(105)).unwrap();
        circuit.record_failure(at(105), probe);
        let probe = circuit.admit(at(115)).unwrap();

        assert!(circuit.record_success(probe));

        assert_eq!(circuit.admit(at(115)), Some(RequestPermit::Ordinary));
        let pauses: Vec<_> =
            (0..3).map(|_| circuit.record_failure(at(115), RequestPermit::Ordinary)).collect();
        assert_eq!(pauses, [None, None, Some(PAUSE_BASE)]);
    }

    #[test]
    fn failed_probes_double_the_pause_up_to_a_minute() {
        let mut circuit = open();
        let mut now = Monotonic::new(Duration::from_secs(105));
        let mut pauses = Vec::new();
        for _ in 0..6 {
            let probe = circuit.admit(now).unwrap();
            let pause = circuit.record_failure(now, probe).unwrap();
            assert_eq!(circuit.admit(now.plus(pause).minus(Duration::from_nanos(1))), None);
            now = now.plus(pause);
            pauses.push(pause.as_secs());
        }

        assert_eq!(pauses, [10, 20, 40, 60, 60, 60]);
    }

    #[test]
    fn late_results_of_older_requests_change_nothing() {
        let mut circuit = open();
        assert!(!circuit.record_success(RequestPermit::Ordinary));
        assert_eq!(circuit.record_failure(at(104), RequestPermit::Ordinary), None);
        assert_eq!(circuit.admit(at(104)), None);

        let probe = circuit.admit(at(105)).unwrap();
        assert!(!circuit.record_success(RequestPermit::Ordinary));
        assert_eq!(circuit.record_failure(at(105), RequestPermit::Ordinary), None);
        assert_eq!(circuit.admit(at(105)), None);
        assert!(circuit.record_success(probe));
    }

    #[test]
    fn cancelled_probe_allows_another_probe() {
        let mut circuit = open();
        let probe = circuit.admit(at(105)).unwrap();

        circuit.record_cancellation(RequestPermit::Ordinary);
        assert_eq!(circuit.admit(at(105)), None);
        circuit.record_cancellation(probe);

        assert_eq!(circuit.admit(at(105)), Some(RequestPermit::Probe));
    }
}
