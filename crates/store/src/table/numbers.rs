//! Converts between durations or counts and the integers of SQL.

use std::time::Duration;

/// Converts a delay to microseconds for SQL, saturating at about 31 years.
pub(crate) fn micros(delay: Duration) -> i64 {
    const MICROS_MAX: i64 = 1_000_000_000_000_000;
    i64::try_from(delay.as_micros()).unwrap_or(MICROS_MAX).min(MICROS_MAX)
}

/// Converts a count or an age, clamping negative values to zero.
pub(crate) fn count(number: i64) -> u64 {
    u64::try_from(number).unwrap_or(0)
}
