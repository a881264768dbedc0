//! Records the metrics and trace spans of a consumer, through the callbacks of [`Observe`]. The health checks also
//! ask [`MeasuredConsumer`] whether its consumer is stalled.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use consign_core::delivery::Message;
use consign_core::inbox::Processed;
use consign_core::inbox::cutoff::event_time;

use super::catalog::{DELIVERIES, DELIVERY_DELAY, LOST_RANGES, UNIT_DURATION};
use super::spans::{BEGUN, Span, Spans, Step, TraceContext};
use super::{Counter, Histogram, Registry};
use crate::consumer::{ConsumerTotals, Observation, Observe, Progress};

/// The values of the label `result`, in the order in which `finished` lists the totals.
const RESULTS: [&str; 7] = ["applied", "duplicate", "conflict", "stale", "parked", "returned", "dead"];

/// An observer that records the metrics of one consumer.
#[derive(Debug)]
pub struct MeasuredConsumer {
    results: [Arc<Counter>; RESULTS.len()],
    lost_ranges: Arc<Counter>,
    duration: Arc<Histogram>,
    delay: Arc<Histogram>,
    spans: Spans,
    run: Mutex<ConsumerRun>,
}

/// The consumer's current run. After a pause it starts a new one, whose totals begin at zero.
#[derive(Debug, Default)]
struct ConsumerRun {
    progress: Progress,
    /// The totals that have already been added to the counters.
    counted: [u64; RESULTS.len()],
}

/// What a consumer has done in this process.
#[derive(Clone, Copy, Debug)]
pub struct ConsumerActivity {
    /// Whether a batch is running.
    pub is_busy: bool,
    /// The number of deliveries, with any result.
    pub deliveries: u64,
    /// The number of dead letters.
    pub dead: u64,
}

impl MeasuredConsumer {
    /// Registers the metrics of the named consumer.
    pub fn new(registry: &Registry, consumer: &str) -> Self {
        let own = ("consumer", consumer);
        Self {
            results: RESULTS.map(|result| registry.counter(DELIVERIES, &[own, ("result", result)])),
            lost_ranges: registry.counter(LOST_RANGES, &[own]),
            duration: registry.histogram(UNIT_DURATION, &[own]),
            delay: registry.histogram(DELIVERY_DELAY, &[own]),
            spans: registry.spans.clone(),
            run: Mutex::default(),
        }
    }

    /// Returns why the consumer is stalled, if it is. See [`Progress::stall`].
    pub fn stall(&self) -> Option<String> {
        self.run().progress.stall()
    }

    /// Returns whether the consumer is stalled by more than the retries of a single parked message.
    pub fn is_unable_to_work(&self) -> bool {
        self.run().progress.is_unable_to_work()
    }

    pub fn activity(&self) -> ConsumerActivity {
        let is_busy = self.run().progress.is_busy();
        let counts @ [.., dead] = self.results.each_ref().map(|result| result.own.load(Ordering::Relaxed));
        ConsumerActivity { is_busy, deliveries: counts.iter().sum(), dead }
    }

    fn run(&self) -> MutexGuard<'_, ConsumerRun> {
        self.run.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Observe for MeasuredConsumer {
    /// Records only the delay and the span. `finished` updates the result counters once per batch.
    fn processed(&self, observation: &Observation<'_>) {
        if let (Ok(Processed::Applied), Some(age)) = (observation.result, age(observation.message)) {
            self.delay.observe(age);
        }
        if self.spans.are_collected()
            // The task that runs the batch has stored its start time in this task-local value.
            && let Ok(begun) = BEGUN.try_with(Clone::clone)
        {
            let Observation { operation, result, message } = observation;
            self.spans.offer(Span {
                step: Step::Process,
                name: operation.consumer.clone(),
                address: message.source.clone(),
                message_id: message.id.clone(),
                context: TraceContext::among(&message.headers),
                begun,
                took: begun.elapsed(),
                failure: result.map_or(Some("refused"), |processed| {
                    (processed == Processed::Conflict).then_some("conflict")
                }),
            });
        }
    }

    fn started(&self, progress: Progress) {
        *self.run() = ConsumerRun { progress, counted: [0; RESULTS.len()] };
    }

    /// Includes the source's own count in the metric: how often Kafka had deleted records before they were read.
    fn watch_losses(&self, lost_ranges: Arc<AtomicU64>) {
        self.lost_ranges.followed.lock().unwrap_or_else(PoisonError::into_inner).push(lost_ranges);
    }

    fn finished(&self, totals: &ConsumerTotals, took: Duration) {
        let ConsumerTotals { applied, duplicates, conflicts, stale, parked, retried, dead, .. } = *totals;
        let totals = [applied, duplicates, conflicts, stale, parked, retried, dead];
        // The totals are cumulative, so add only their increase since the last batch.
        let counted = std::mem::replace(&mut self.run().counted, totals);
        for ((result, total), counted) in self.results.iter().zip(totals).zip(counted) {
            result.add(total.saturating_sub(counted));
        }
        self.duration.observe(took);
    }
}

/// Returns the time since the event was inserted, if the message carries that timestamp. Uses the local
/// clock, because the producer's database belongs to another service and cannot be queried.
#[expect(clippy::disallowed_methods, reason = "only reported as a metric; no decision depends on it")]
fn age(message: &Message) -> Option<Duration> {
    let inserted = UNIX_EPOCH + event_time(message)?;
    Some(SystemTime::now().duration_since(inserted).unwrap_or_default())
}
