//! Rate limiting and cancellation for bulk commands.

use std::num::NonZeroU32;
use std::time::Duration;

use consign::shutdown::{Shutdown, shutdown};
use futures_util::FutureExt;
use tokio::time::Instant;

use crate::signals;

/// A batch holds at most this much time's worth of items, which spreads the load evenly.
const BATCH_DURATION: Duration = Duration::from_millis(100);
/// Maximum number of items in one batch, which is one transaction.
pub const BATCH_MAX: usize = 100;

/// The value of `--rate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    number: NonZeroU32,
    per: Duration,
}

impl Rate {
    pub fn duration_of(self, items: u64) -> Duration {
        let nanos = self.per.as_nanos().saturating_mul(items.into()) / u128::from(self.number.get());
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    fn batch(self) -> usize {
        let items = BATCH_DURATION.as_nanos() * u128::from(self.number.get()) / self.per.as_nanos();
        usize::try_from(items).unwrap_or(BATCH_MAX).clamp(1, BATCH_MAX)
    }
}

/// Parses `50/s`, `300/m`, or `50`, which means per second.
pub fn parse_rate(text: &str) -> Result<Rate, String> {
    const FORM: &str = "write a positive number per second or minute, such as 50/s or 300/m";
    let (number, per) = match text.split_once('/') {
        None | Some((_, "s")) => (text.split('/').next().unwrap_or_default(), Duration::from_secs(1)),
        Some((number, "m")) => (number, Duration::from_mins(1)),
        Some(_) => return Err(FORM.into()),
    };
    let number = number.parse().map_err(|_| FORM.to_owned())?;
    Ok(Rate { number, per })
}

/// Delays batches to keep to a rate, and watches for a stop signal.
pub struct BatchPace {
    rate: Option<Rate>,
    due: Instant,
    stop: Shutdown,
}

impl BatchPace {
    /// Starts watching for Ctrl-C and SIGTERM.
    pub fn new(rate: Option<Rate>) -> anyhow::Result<Self> {
        let (trigger, stop) = shutdown();
        signals::watch_between_steps(trigger)?;
        Ok(Self { rate, due: Instant::now(), stop })
    }

    pub fn batch(&self) -> usize {
        self.rate.map_or(BATCH_MAX, Rate::batch)
    }

    pub fn is_stopped(&self) -> bool {
        self.stop.clone().requested().now_or_never().is_some()
    }

    /// Waits until a batch of `items` may start. Returns `false` if a stop signal arrived.
    pub async fn next(&mut self, items: usize) -> bool {
        tokio::select! {
            biased;
            () = self.stop.requested() => return false,
            () = tokio::time::sleep_until(self.due) => {}
        }
        // Count from now, so that a slow batch is not followed by a burst.
        self.due = Instant::now() + self.rate.map_or(Duration::ZERO, |rate| rate.duration_of(items as u64));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_a_number_per_second_or_minute() {
        let rate = |number, seconds| Rate {
            number: NonZeroU32::new(number).unwrap(),
            per: Duration::from_secs(seconds),
        };

        assert_eq!(parse_rate("50/s"), Ok(rate(50, 1)));
        assert_eq!(parse_rate("50"), Ok(rate(50, 1)));
        assert_eq!(parse_rate("300/m"), Ok(rate(300, 60)));
        for text in ["", "0/s", "0", "/s", "50/", "50/h", "-1/s", "1.5/s", "50/s/s"] {
            assert!(parse_rate(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_batch_is_a_tenth_of_a_second_of_the_rate() {
        let batch = |text: &str| parse_rate(text).unwrap().batch();

        assert_eq!((batch("5/s"), batch("100/s"), batch("300/m")), (1, 10, 1));
        assert_eq!(batch("4000000000/s"), BATCH_MAX);
        assert_eq!(parse_rate("100/s").unwrap().duration_of(250), Duration::from_millis(2_500));
    }
}
