//! Rate-limits log lines, so that a thousand rows with the same error are reported once a minute.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::route::DestinationName;
use crate::time::Monotonic;

const INTERVAL: Duration = Duration::from_mins(1);
/// Maximum number of event types reported per minute, since a producer can use any number of them.
const TYPES_MAX: usize = 100;

/// When each combination of destination and event type was last reported.
#[derive(Debug, Default)]
pub(crate) struct LogLimiter(BTreeMap<(Option<DestinationName>, String), Monotonic>);

impl LogLimiter {
    /// Returns true, and records the time, if this combination was not reported in the last minute.
    pub(crate) fn should_log(
        &mut self,
        now: Monotonic,
        destination: Option<&DestinationName>,
        event_type: &str,
    ) -> bool {
        self.0.retain(|_, logged| now.since(*logged) < INTERVAL);
        let key = (destination.cloned(), event_type.to_owned());
        if self.0.len() >= TYPES_MAX || self.0.contains_key(&key) {
            return false;
        }
        self.0.insert(key, now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Monotonic = Monotonic::new(Duration::from_secs(1000));

    #[test]
    fn a_type_is_logged_once_a_minute_per_destination() {
        let mut log_limiter = LogLimiter::default();
        let there = DestinationName::new("there");

        assert!(log_limiter.should_log(NOW, None, "a"));
        assert!(log_limiter.should_log(NOW, None, "b") && log_limiter.should_log(NOW, Some(&there), "a"));
        assert!(!log_limiter.should_log(
            NOW.plus(INTERVAL.saturating_sub(Duration::from_millis(1))),
            None,
            "a"
        ));
        assert!(log_limiter.should_log(NOW.plus(INTERVAL), None, "a"));
    }

    #[test]
    fn at_most_a_hundred_types_are_logged_per_minute() {
        let mut log_limiter = LogLimiter::default();

        let logged =
            (0..1_000).filter(|number| log_limiter.should_log(NOW, None, &number.to_string())).count();

        assert_eq!(logged, TYPES_MAX);
        assert!(log_limiter.should_log(NOW.plus(INTERVAL), None, "another"));
    }
}
