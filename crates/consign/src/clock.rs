//! The monotonic clock that relays and consumers use for timers and deadlines.

use std::time::Duration;

use consign_core::time::Monotonic;
use tokio::time::Instant;

/// Measures the time since its creation. Share one clock in a process, so that a deadline computed by the
/// relay means the same moment to a destination.
#[derive(Clone, Copy, Debug)]
pub struct ProcessClock {
    origin: Instant,
}

impl ProcessClock {
    /// Starts a clock at zero.
    pub fn start() -> Self {
        Self { origin: Instant::now() }
    }

    /// Returns the instant at which the clock started. Adapters need it to convert deadlines.
    pub const fn origin(&self) -> Instant {
        self.origin
    }

    /// Returns the current time.
    pub fn now(&self) -> Monotonic {
        Monotonic::new(self.origin.elapsed())
    }

    /// Converts a reading of this clock to an [`Instant`].
    pub fn instant(&self, moment: Monotonic) -> Instant {
        self.origin + moment.since_origin()
    }

    /// Sleeps until `moment`, or for a day if it is `None`.
    pub async fn sleep_until(&self, moment: Option<Monotonic>) {
        const NEVER: Duration = Duration::from_hours(24);
        match moment {
            Some(moment) => tokio::time::sleep_until(self.instant(moment)).await,
            None => tokio::time::sleep(NEVER).await,
        }
    }
}
