//! Adds this process's numbers to `consign_history`, and keeps a copy of that table for the dashboard's charts.
//!
//! In each *step* of ten seconds, the process takes a *sample*: the increase of its counters, and the current
//! backlog. The table combines the samples of all processes into *slots*, each of which covers one period of time.
//!
//! A process runs at most one statement in each step. A step that reads the table therefore leaves its sample for
//! the next step's write.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign::metrics::catalog::{
    DELIVERIES, DELIVERY_DELAY, EVENT_DELAY, EVENTS, PUBLISHES, QUEUE_MESSAGES, SETTLES,
};
use consign::metrics::{Snapshot, Value};
use consign_config::{Config, ConsumerConfig};
use consign_core::ports::StoreError;
use consign_store::history::{Numbers, Slot};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use crate::{Dashboard, lock, unix_time};

/// Interval between samples, which is also the length of the table's shortest slots.
pub const STEP: Duration = Duration::from_secs(10);
/// After a late step, the next step runs no statement unless this much time has passed.
const STATEMENT_GAP_MIN: Duration = Duration::from_secs(9);
/// How long a sample is kept while the database is unavailable.
const UNWRITTEN_MAX: Duration = Duration::from_mins(5);
/// The charts count as watched for this long after a request.
const WATCHED_FOR: Duration = Duration::from_secs(30);
/// The indexes of [`ChartHistory::errors`].
const LAST_READ: usize = 0;
const LAST_WRITE: usize = 1;

#[derive(Default)]
pub struct ChartHistory {
    /// The table as it was last read, oldest first.
    pub slots: Mutex<Vec<Slot>>,
    /// The errors of the last read and of the last write.
    pub errors: Mutex<[Option<String>; 2]>,
    /// When a user last requested the charts. The table is read more often while they are watched.
    pub watched: Mutex<Option<Instant>>,
    samples: tokio::sync::Mutex<Samples>,
}

#[derive(Default)]
struct Samples {
    /// The counts since the process started, at the time of the last sample.
    totals: Numbers,
    /// The samples that are not in the table yet, each with the time at which it was taken.
    unwritten: VecDeque<(Instant, Numbers)>,
}

/// Takes a sample in every step, and then either writes the pending samples or reads the table. Only a process
/// that serves the dashboard reads.
pub async fn record_periodically(dashboard: Arc<Dashboard>) {
    let history = &dashboard.history;
    let serves_pages = dashboard.config.dashboard.is_some();
    let mut last_statement = Instant::now();
    if serves_pages {
        read(&dashboard).await;
    }

    let wait = time_until_first_step(&dashboard);
    let mut steps = interval_at(Instant::now() + wait, STEP);
    steps.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        steps.tick().await;
        let mut samples = history.samples.lock().await;
        samples.take_sample(&dashboard);
        if last_statement.elapsed() < STATEMENT_GAP_MIN {
            continue;
        }

        last_statement = Instant::now();
        let is_watched = lock(&history.watched).is_some_and(|at| at.elapsed() < WATCHED_FOR);
        // Read once a minute while the charts are not watched. Otherwise read in every step, or in every second
        // step if there are samples to write. Steps are numbered by Unix time, so processes that alternate all
        // write in the same step, and see each other's samples in the next.
        let steps_per_read = if !is_watched {
            6
        } else if samples.unwritten.is_empty() {
            1
        } else {
            2
        };
        if serves_pages && (unix_time().as_secs() / STEP.as_secs()).is_multiple_of(steps_per_read) {
            read(&dashboard).await;
        } else {
            samples.write(&dashboard).await;
        }
    }
}

/// Returns the wait that puts every step at the same offset into its slot.
///
/// The database's clock assigns samples to slots. Sampling near the middle of a slot keeps timer jitter from
/// putting two samples into one. `consign dashboard` comes later, to read what the others have just written.
fn time_until_first_step(dashboard: &Dashboard) -> Duration {
    let offset = Duration::from_secs(if dashboard.board.is_dashboard_only() { 7 } else { 4 });
    let now = unix_time();
    let first = Duration::from_secs(now.as_secs().next_multiple_of(STEP.as_secs())) + offset;
    let wait = first.saturating_sub(now);
    // Start one step earlier if that moment is still ahead.
    wait.checked_sub(STEP).unwrap_or(wait)
}

/// Writes what the process has counted since its last write.
pub async fn flush(dashboard: &Dashboard) {
    let mut samples = dashboard.history.samples.lock().await;
    samples.take_sample(dashboard);
    samples.write(dashboard).await;
}

/// Replaces the copy of the table. After an error, the old copy stays.
async fn read(dashboard: &Dashboard) {
    let read = async { anyhow::Ok(dashboard.home().await?.history().await?) }.await;
    lock(&dashboard.history.errors)[LAST_READ] = read.as_ref().err().map(|error| format!("{error:#}"));
    if let Ok(mut slots) = read {
        slots.sort_by_key(|slot| slot.began);
        *lock(&dashboard.history.slots) = slots;
    }
}

impl Samples {
    /// Queues a sample: the increase of each count since the last sample, and the current backlog.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the gauges hold counts")]
    fn take_sample(&mut self, dashboard: &Dashboard) {
        let before = std::mem::replace(
            &mut self.totals,
            sum_by_column(&dashboard.config, &dashboard.registry.snapshot()),
        );
        let since = |column, total: u64| total.saturating_sub(before.get(column).copied().unwrap_or(0));
        let counts = self.totals.iter().map(|(column, total)| (*column, since(*column, *total)));
        let mut sample: Numbers = counts.filter(|(_, count)| *count > 0).collect();
        if dashboard.board.records_backlog() {
            let figures = dashboard.board.figures();
            let [new, sending] = ["new", "sending"].map(|status| figures.sum(EVENTS, &["*", status]));
            let waiting = new.zip(sending).map(|(new, sending)| new + sending);
            let levels = [("waiting", waiting), ("queued", figures.sum(QUEUE_MESSAGES, &[]))];
            sample.extend(levels.into_iter().filter_map(|(column, level)| Some((column, level? as u64))));
        }
        self.unwritten.retain(|(taken, _)| taken.elapsed() < UNWRITTEN_MAX);
        self.unwritten.extend((!sample.is_empty()).then(|| (Instant::now(), sample)));
    }

    /// Adds the queued samples to the table in one statement, and logs only the first of consecutive errors.
    async fn write(&mut self, dashboard: &Dashboard) {
        if self.unwritten.is_empty() {
            return;
        }
        let aged: Vec<_> = self.unwritten.iter().map(|(taken, sample)| (taken.elapsed(), sample)).collect();
        let written = async { anyhow::Ok(dashboard.home().await?.add_history(&aged).await?) }.await;
        let error = written.err();
        // Repeating a write that may have been committed would count its samples twice.
        if error.as_ref().is_none_or(|it| matches!(it.downcast_ref(), Some(StoreError::CommitUnknown(_)))) {
            self.unwritten.clear();
        }
        let error = error.map(|error| format!("{error:#}"));
        let known = &mut lock(&dashboard.history.errors)[LAST_WRITE];
        if let (Some(error), None) = (&error, &known) {
            tracing::info!(error, "cannot record this process's numbers for the dashboard's charts");
        }
        *known = error;
    }
}

/// Adds up the process's counters and histograms, by column of the table.
///
/// A consumer with `push_to` stores each message as an outbox event, which the relay sends to the handler. The
/// metrics count that as a delivery and a publish. The charts count it once: as applied, when the handler accepts
/// it.
fn sum_by_column(config: &Config, snapshot: &Snapshot) -> Numbers {
    let mut totals = Numbers::new();
    let mut add = |column, number| *totals.entry(column).or_insert(0_u64) += number;
    for ((metric, labels), value) in &snapshot.0 {
        let label = |name| labels.iter().find(|(label, _)| *label == name).map(|(_, value)| value.as_str());
        let receives_only_pushes = |destination: &str| !config.sole_pushers(destination).is_empty();
        let consumer = config.push_consumers().find(|it| Some(it.consumer.name()) == label("consumer"));
        let is_push = label("destination").is_some_and(receives_only_pushes);
        let is_push_consumer =
            consumer.and_then(ConsumerConfig::push_to).is_some_and(|to| receives_only_pushes(to.as_str()));
        // The last label of these counters is the outcome or result.
        let outcome = labels.last().map_or("", |(_, last)| last.as_str());

        // A direct consumer has `push_to` and no queue, so one request both applies an event and publishes it. The
        // match below counts the publish.
        if let Value::Counter(count) = value
            && *metric == PUBLISHES
            && label("destination").is_some_and(|name| config.direct_consumer(name).is_some())
        {
            add(if outcome == "confirmed" { "applied" } else { "apply_failed" }, *count);
        }

        match (value, outcome) {
            (Value::Counter(count), "confirmed") if *metric == PUBLISHES && is_push => add("applied", *count),
            (Value::Counter(count), _) if *metric == PUBLISHES && is_push => add("apply_failed", *count),
            // Such a consumer has only stored the message. Its push is counted above.
            (Value::Counter(_), "applied") if is_push_consumer => {}
            (Value::Histogram(..), _) if is_push => {}
            (Value::Counter(count), "confirmed") if *metric == PUBLISHES => add("published", *count),
            (Value::Counter(count), _) if *metric == PUBLISHES => add("publish_failed", *count),
            (Value::Counter(count), "dead") if *metric == SETTLES => add("dead", *count),
            (Value::Counter(count), "applied") if *metric == DELIVERIES => add("applied", *count),
            (Value::Counter(count), result @ ("parked" | "returned" | "dead")) if *metric == DELIVERIES => {
                add("apply_failed", *count);
                add("dead", if result == "dead" { *count } else { 0 });
            }
            (Value::Histogram(buckets, sum), _) if [EVENT_DELAY, DELIVERY_DELAY].contains(metric) => {
                let is_publish = *metric == EVENT_DELAY;
                add(if is_publish { "publish_timed" } else { "apply_timed" }, buckets.iter().sum());
                let millis = sum.as_millis().try_into().unwrap_or(0);
                add(if is_publish { "publish_millis" } else { "apply_millis" }, millis);
            }
            (Value::Counter(_) | Value::Gauge(_) | Value::Histogram(..), _) => {}
        }
    }
    totals
}

#[cfg(test)]
mod tests {
    use consign::metrics::Registry;
    use consign_config::Environment;

    use super::*;

    #[test]
    fn a_push_counts_as_applied_when_its_handler_accepts_it_and_never_as_published() {
        let text = "store.url = 'sqlite:a.db'\n\
            destination.main = { type = 'embedded', path = 'q.db', queue = [{ name = 'q' }] }\n\
            consumer = [{ name = 'billing', source = 'main', queue = 'q', push_to = 'http://localhost/' }]";
        let config = Config::read("test", text, "".as_ref(), &Environment::default()).unwrap();
        let registry = Registry::default();
        for (destination, outcome, count) in
            [("main", "confirmed", 5), ("billing", "confirmed", 3), ("billing", "unknown", 2)]
        {
            registry.counter(PUBLISHES, &[("destination", destination), ("outcome", outcome)]).add(count);
        }
        registry.counter(DELIVERIES, &[("consumer", "billing"), ("result", "applied")]).add(5);

        let totals = sum_by_column(&config, &registry.snapshot());

        assert_eq!(totals, Numbers::from([("published", 5), ("applied", 3), ("apply_failed", 2)]));
    }

    #[test]
    fn a_push_without_a_queue_counts_as_published_and_as_applied() {
        let text = "store.url = 'sqlite:a.db'\nconsumer = [{ name = 'app', push_to = 'http://localhost/' }]";
        let config = Config::read("test", text, "".as_ref(), &Environment::default()).unwrap();
        let registry = Registry::default();
        registry.counter(PUBLISHES, &[("destination", "app"), ("outcome", "confirmed")]).add(3);

        let totals = sum_by_column(&config, &registry.snapshot());

        assert_eq!(totals, Numbers::from([("published", 3), ("applied", 3)]));
    }
}
