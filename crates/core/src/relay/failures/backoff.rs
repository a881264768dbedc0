//! Backoff after database failures. Claims, settles and sweeps back off independently.

use std::time::Duration;

use crate::ports::StoreError;
use crate::time::RandomSource;

#[derive(Debug, Default)]
pub(crate) struct Backoff {
    failures: u32,
}

impl Backoff {
    /// Records a failure and returns the delay: exponential, with jitter so that relays do not retry in step.
    pub(crate) fn record_failure(&mut self, error: &StoreError, draw: &mut impl RandomSource) -> Duration {
        self.record_failure_after(Duration::ZERO, error, draw)
    }

    /// Like [`Self::record_failure`], for a statement that failed after the time `waited`.
    pub(crate) fn record_failure_after(
        &mut self,
        waited: Duration,
        error: &StoreError,
        draw: &mut impl RandomSource,
    ) -> Duration {
        const DOUBLINGS_MAX: u32 = 10;
        const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
        let (base, cap) = match error {
            // A table is locked. Each wait takes a connection from the other outboxes of the server.
            StoreError::Contended(_) if waited >= LOCK_TIMEOUT => {
                (Duration::from_secs(1), Duration::from_secs(10))
            }
            // Lock contention is brief, so retry almost at once.
            StoreError::Contended(_) => (Duration::from_millis(5), Duration::from_millis(200)),
            StoreError::Unavailable(_)
            | StoreError::CommitUnknown(_)
            | StoreError::Schema(_)
            | StoreError::Data(_)
            | StoreError::Mismatch(_) => (Duration::from_millis(100), Duration::from_secs(5)),
        };
        let ceiling = base.saturating_mul(1 << self.failures.min(DOUBLINGS_MAX)).min(cap);
        self.failures = self.failures.saturating_add(1);
        ceiling.mul_f64(0.5 + draw.fraction() / 2.0)
    }

    pub(crate) fn record_success(&mut self) {
        self.failures = 0;
    }

    pub(crate) fn is_failing(&self) -> bool {
        self.failures > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Fixed;

    fn delays(error: &StoreError, fraction: f64) -> Vec<u128> {
        let mut backoff = Backoff::default();
        (0..12).map(|_| backoff.record_failure(error, &mut Fixed(fraction)).as_micros()).collect()
    }

    #[test]
    fn waits_for_a_locked_table_become_rare() {
        let mut backoff = Backoff::default();
        let error = StoreError::Contended("lock timeout".into());

        let delays =
            [(); 6].map(|()| backoff.record_failure_after(Duration::from_secs(2), &error, &mut Fixed(0.0)));

        assert_eq!(delays.map(|delay| delay.as_millis()), [500, 1000, 2000, 4000, 5000, 5000]);
    }

    #[test]
    fn delays_double_and_contention_is_retried_sooner() {
        let contended = delays(&StoreError::Contended("deadlock".into()), 1.0);
        let unavailable = delays(&StoreError::Unavailable("down".into()), 1.0);

        assert_eq!(contended[..7], [5_000, 10_000, 20_000, 40_000, 80_000, 160_000, 200_000]);
        assert_eq!(unavailable[..7], [100_000, 200_000, 400_000, 800_000, 1_600_000, 3_200_000, 5_000_000]);
        assert_eq!((contended[11], unavailable[11]), (200_000, 5_000_000));
    }

    #[test]
    fn jitter_removes_up_to_half_of_a_delay() {
        let unavailable = StoreError::Unavailable("down".into());

        assert_eq!((delays(&unavailable, 0.0)[0], delays(&unavailable, 0.5)[0]), (50_000, 75_000));
    }

    #[test]
    fn a_success_ends_the_series() {
        let mut backoff = Backoff::default();
        let fail = |backoff: &mut Backoff| {
            backoff.record_failure(&StoreError::Contended("deadlock".into()), &mut Fixed(1.0)).as_millis()
        };
        assert!(!backoff.is_failing());

        fail(&mut backoff);
        assert_eq!((fail(&mut backoff), backoff.is_failing()), (10, true));
        backoff.record_success();

        assert!(!backoff.is_failing());
        assert_eq!(fail(&mut backoff), 5);
    }
}
