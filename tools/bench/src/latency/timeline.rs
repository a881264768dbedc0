//! Records when each event was due, begun, committed and delivered.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use crate::durations::Durations;

/// Timestamps per event, in microseconds since `origin`. Only the first is kept, so duplicates do not count.
pub struct Timeline {
    origin: Instant,
    begun: Vec<AtomicU64>,
    committed: Vec<AtomicU64>,
    delivered: Vec<AtomicU64>,
    every: Duration,
}

impl Timeline {
    /// Schedules `events` events at `rate` per second, starting now.
    pub fn start(events: u32, rate: u32) -> Self {
        let moments = || (0..events).map(|_| AtomicU64::new(0)).collect();
        Self {
            origin: Instant::now(),
            begun: moments(),
            committed: moments(),
            delivered: moments(),
            every: Duration::from_secs(1) / rate,
        }
    }

    pub fn due(&self, event: u32) -> Instant {
        self.origin + self.every * event
    }

    pub fn begun(&self, event: u32) {
        self.note(&self.begun, event);
    }

    pub fn committed(&self, event: u32) {
        self.note(&self.committed, event);
    }

    /// Records a delivery. Returns false for a duplicate or an unknown event.
    pub fn delivered(&self, event: u32) -> bool {
        self.note(&self.delivered, event)
    }

    fn note(&self, moments: &[AtomicU64], event: u32) -> bool {
        let now = u64::try_from(self.origin.elapsed().as_micros()).unwrap_or(u64::MAX).max(1);
        let moment = moments.get(event as usize);
        moment
            .is_some_and(|moment| moment.compare_exchange(0, now, Ordering::SeqCst, Ordering::SeqCst).is_ok())
    }

    /// Returns the number of undelivered events.
    pub fn missing(&self) -> u64 {
        self.delivered.iter().map(|moment| u64::from(moment.load(Ordering::SeqCst) == 0)).sum()
    }

    /// Returns the durations from commit to delivery for delivered events from `first` on. A delivery that
    /// arrived before COMMIT returned counts as zero.
    pub fn latencies(&self, first: u32) -> Durations {
        durations(&self.committed, &self.delivered, first)
    }

    /// Returns the durations from BEGIN to the return of COMMIT.
    pub fn commits(&self, first: u32) -> Durations {
        durations(&self.begun, &self.committed, first)
    }

    /// Returns how far behind schedule each transaction started.
    pub fn lateness(&self, first: u32) -> Durations {
        let late = (first..).zip(self.begun.iter().skip(first as usize)).map(|(event, begun)| {
            let due = u64::try_from((self.every * event).as_micros()).unwrap_or(u64::MAX);
            begun.load(Ordering::SeqCst).saturating_sub(due)
        });
        Durations::of(late)
    }
}

fn durations(from: &[AtomicU64], to: &[AtomicU64], first: u32) -> Durations {
    let pairs = from.iter().zip(to).skip(first as usize);
    let pairs = pairs.map(|(from, to)| (from.load(Ordering::SeqCst), to.load(Ordering::SeqCst)));
    Durations::of(pairs.filter(|(_, to)| *to != 0).map(|(from, to)| to.saturating_sub(from)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicates_are_ignored_and_undelivered_events_are_missing() {
        let timeline = Timeline::start(3, 1000);
        (0..3).for_each(|event| timeline.committed(event));

        assert!(timeline.delivered(0));
        assert!(!timeline.delivered(0), "a duplicate");
        assert!(!timeline.delivered(7), "an unknown event");

        assert_eq!(timeline.missing(), 2);
        assert_eq!(timeline.latencies(0).count(), 1);
    }
}
