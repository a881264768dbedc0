//! Monotonic time and randomness, supplied by the caller. Only the database uses wall-clock time.

use std::time::Duration;

/// A point on the process's monotonic clock. It is never stored, sent or compared with a wall-clock time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Monotonic(Duration);

impl Monotonic {
    /// Creates the point that lies `since_origin` after the clock's origin.
    pub const fn new(since_origin: Duration) -> Self {
        Self(since_origin)
    }

    /// Returns the time since the clock's origin.
    pub const fn since_origin(self) -> Duration {
        self.0
    }

    /// Adds a duration, saturating on overflow.
    #[must_use]
    pub fn plus(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration))
    }

    /// Subtracts a duration, saturating at the origin.
    #[must_use]
    pub fn minus(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration))
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    pub fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

/// Where the engines' randomness comes from: the operating system in production, a seed in simulation.
pub trait RandomSource {
    /// Returns 128 random bits. Lease tokens rely on these values being unique in practice.
    fn bits(&mut self) -> [u8; 16];

    /// Returns a uniform random number in `0.0..1.0`, for jitter.
    fn fraction(&mut self) -> f64 {
        let [a, b, c, d, ..] = self.bits();
        f64::from(u32::from_le_bytes([a, b, c, d])) / (f64::from(u32::MAX) + 1.0)
    }
}

#[cfg(test)]
pub(crate) struct Fixed(pub f64);

#[cfg(test)]
impl RandomSource for Fixed {
    fn bits(&mut self) -> [u8; 16] {
        [0; 16]
    }

    fn fraction(&mut self) -> f64 {
        self.0
    }
}
