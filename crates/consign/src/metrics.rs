//! Metrics for relays and consumers, and their Prometheus text format.
//!
//! Counters, gauges and histograms are atomics, so recording never blocks. A [`Registry`] holds them and
//! produces a [`Snapshot`] on request. `docs/reference/metrics.md` lists all metrics.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

#[doc(hidden)]
pub mod catalog;
#[doc(hidden)]
pub mod consumed;
#[doc(hidden)]
pub mod measured;
#[doc(hidden)]
pub mod spans;
mod text;

/// Upper bounds of the histogram buckets, in microseconds. One more bucket is unbounded.
#[doc(hidden)]
pub const BOUNDS: [u64; 19] = [
    1_000,
    2_500,
    5_000,
    10_000,
    25_000,
    50_000,
    75_000,
    100_000,
    250_000,
    500_000,
    750_000,
    1_000_000,
    2_500_000,
    5_000_000,
    7_500_000,
    10_000_000,
    30_000_000,
    60_000_000,
    300_000_000,
];

/// The name and help text of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Metric {
    /// The name, including the unit.
    pub name: &'static str,
    /// A one-sentence description.
    pub help: &'static str,
}

/// A value that only increases.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Counter {
    own: AtomicU64,
    /// Counts that another crate maintains, and that are added to `own`.
    followed: Mutex<Vec<Arc<AtomicU64>>>,
}

impl Counter {
    /// Increases the counter.
    pub fn add(&self, more: u64) {
        self.own.fetch_add(more, Ordering::Relaxed);
    }
}

/// A value that can rise and fall. It is unknown until first set.
// The fields are the bits of an `f64`, which is NaN while the value is unknown, and the text from `explain`.
#[derive(Debug)]
#[doc(hidden)]
pub struct Gauge(AtomicU64, Mutex<Option<String>>);

impl Default for Gauge {
    fn default() -> Self {
        Self(AtomicU64::new(f64::NAN.to_bits()), Mutex::default())
    }
}

impl Gauge {
    /// Sets the value. `None` makes it unknown.
    pub fn set(&self, now: Option<f64>) {
        self.0.store(now.unwrap_or(f64::NAN).to_bits(), Ordering::Relaxed);
    }

    /// Records why the gauge has its value, such as an error text. Only the dashboard shows it.
    pub fn explain(&self, cause: Option<String>) {
        *self.1.lock().unwrap_or_else(PoisonError::into_inner) = cause;
    }

    /// Adds `by` to the value. An unknown value counts as 0.
    pub fn change(&self, by: f64) {
        let changed = |bits| {
            let now = f64::from_bits(bits);
            Some((if now.is_nan() { by } else { now + by }).to_bits())
        };
        let _ = self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, changed);
    }

    /// Returns the value, if it is known.
    pub fn get(&self) -> Option<f64> {
        Some(f64::from_bits(self.0.load(Ordering::Relaxed))).filter(|number| !number.is_nan())
    }
}

/// A distribution of durations.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Histogram {
    buckets: [AtomicU64; BOUNDS.len() + 1],
    micros: AtomicU64,
}

impl Histogram {
    /// Records one duration.
    pub fn observe(&self, duration: Duration) {
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        self.buckets[BOUNDS.partition_point(|bound| *bound < micros)].fetch_add(1, Ordering::Relaxed);
        self.micros.fetch_add(micros, Ordering::Relaxed);
    }
}

/// The label names and values of a series. Values come from the config or from a fixed list.
pub type Labels = Vec<(&'static str, String)>;

/// All metrics of a process. Requesting a series twice returns the same instrument.
#[derive(Debug, Default)]
pub struct Registry {
    instruments: Mutex<BTreeMap<(Metric, Labels), Instrument>>,
    /// Trace spans, which are recorded at the same points as the metrics.
    pub spans: spans::Spans,
}

#[derive(Clone, Debug)]
enum Instrument {
    Counter(Arc<Counter>),
    Gauge(Arc<Gauge>),
    Histogram(Arc<Histogram>),
}

/// The values of all series at one moment, by metric and labels.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Snapshot(pub BTreeMap<(Metric, Labels), Value>);

/// The value of one series.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// The count since the process started.
    Counter(u64),
    /// The current value.
    Gauge(f64),
    /// The number of observations in each bucket, and the sum of their durations.
    Histogram([u64; BOUNDS.len() + 1], Duration),
}

/// Formats a struct of counters for a log line, as `sent: 5, dead: 0`.
#[doc(hidden)]
pub fn counters(totals: &impl std::fmt::Debug) -> String {
    let text = format!("{totals:?}");
    text.split_once(" { ").map_or(&*text, |(_, fields)| fields.trim_end_matches(" }")).to_owned()
}

macro_rules! instruments {
    ($($(#[$doc:meta])* $function:ident = $kind:ident;)*) => {
        $($(#[$doc])*
        ///
        /// Panics if the series already exists as another kind of instrument.
        #[doc(hidden)]
        pub fn $function(&self, metric: Metric, labels: &[(&'static str, &str)]) -> Arc<$kind> {
            let labels = labels.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
            let mut all = self.instruments.lock().unwrap_or_else(PoisonError::into_inner);
            let made = || Instrument::$kind(Arc::default());
            match all.entry((metric, labels)).or_insert_with(made) {
                Instrument::$kind(instrument) => Arc::clone(instrument),
                other => panic!("metric {} is already registered as {other:?}", metric.name),
            }
        })*
    };
}

impl Registry {
    instruments! {
        /// Returns the counter of a series, creating it if needed.
        counter = Counter;
        /// Returns the gauge of a series, creating it if needed.
        gauge = Gauge;
        /// Returns the histogram of a series, creating it if needed.
        histogram = Histogram;
    }

    /// Removes every series with this label value, as when a reload removes an outbox.
    #[doc(hidden)]
    pub fn remove(&self, label: &str, value: &str) {
        let mut all = self.instruments.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|(_, labels), _| !labels.iter().any(|(name, known)| *name == label && known == value));
    }

    /// Returns the texts given to [`Gauge::explain`].
    #[doc(hidden)]
    pub fn causes(&self) -> Vec<((Metric, Labels), String)> {
        let all = self.instruments.lock().unwrap_or_else(PoisonError::into_inner);
        let causes = all.iter().filter_map(|(series, instrument)| {
            let Instrument::Gauge(gauge) = instrument else { return None };
            let cause = gauge.1.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
            Some((series.clone(), cause))
        });
        causes.collect()
    }

    /// Returns the current values. Gauges with an unknown value are omitted.
    pub fn snapshot(&self) -> Snapshot {
        let all = self.instruments.lock().unwrap_or_else(PoisonError::into_inner);
        let read = |number: &AtomicU64| number.load(Ordering::Relaxed);
        let values = all.iter().filter_map(|(series, instrument)| {
            let value = match instrument {
                Instrument::Counter(counter) => {
                    let followed = counter.followed.lock().unwrap_or_else(PoisonError::into_inner);
                    Value::Counter(followed.iter().fold(read(&counter.own), |sum, count| sum + read(count)))
                }
                Instrument::Gauge(gauge) => Value::Gauge(gauge.get()?),
                Instrument::Histogram(histogram) => {
                    let sum = Duration::from_micros(read(&histogram.micros));
                    Value::Histogram(histogram.buckets.each_ref().map(read), sum)
                }
            };
            Some((series.clone(), value))
        });
        Snapshot(values.collect())
    }
}
