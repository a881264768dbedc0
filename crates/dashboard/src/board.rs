//! Metrics of all processes, and their history for charts. Each process writes its metrics to
//! `consign_process` and reads those of the others, so that every dashboard shows the whole deployment.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign::metrics::catalog::{ACCEPTING, DELIVERIES, EVENTS, PUBLISHES};
use consign::metrics::{Metric, Snapshot, Value};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::{Dashboard, VERSION, lock, real};

/// Interval between metric snapshots, over which rates are computed.
const COUNT_EVERY: Duration = Duration::from_secs(2);
/// Number of snapshots over which failed publishes are averaged, which is one minute.
const FAILURE_SNAPSHOTS: usize = 30;
const EXCHANGE_EVERY: Duration = Duration::from_secs(5);
/// A process is removed from the list if it has not reported for this long.
const REPORT_TTL: Duration = Duration::from_secs(20);
/// Number of points in a chart.
pub const POINTS: u16 = 240;
/// The periods that the charts cover.
const PERIODS: [Duration; 2] = [Duration::from_hours(1), Duration::from_hours(24)];

/// One process's report. Different releases may run side by side, so every field has a default.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Process {
    pub name: String,
    pub command: String,
    pub version: String,
    pub unready: Vec<String>,
    /// Gauges and recent histogram means, keyed by the metric name and label values joined with spaces.
    levels: BTreeMap<String, f64>,
    /// Counter increases per second.
    rates: BTreeMap<String, f64>,
}

/// The combined metrics of all processes.
#[derive(Debug, Default)]
pub struct Figures(BTreeMap<String, f64>);

/// One value for each step: outbox, publish and consume.
pub type Point = [Option<f64>; 3];

pub struct Board {
    own: Mutex<Process>,
    /// The other processes, or the error from reading them. `None` before the first read.
    others: Mutex<Option<Result<Vec<Process>, String>>>,
    /// For each of [`PERIODS`], the peak values of each time step, with the step's number since startup.
    past: Mutex<[VecDeque<(u128, Point)>; 2]>,
}

impl Board {
    pub fn new(name: &str, command: &str) -> Self {
        let own = Process {
            name: name.into(),
            command: command.into(),
            version: VERSION.into(),
            ..Process::default()
        };
        Self { own: Mutex::new(own), others: Mutex::default(), past: Mutex::default() }
    }

    /// Returns all processes, starting with this one.
    pub fn processes(&self) -> Vec<Process> {
        let own = lock(&self.own).clone();
        std::iter::once(own).chain(lock(&self.others).iter().flatten().flatten().cloned()).collect()
    }

    pub fn exchange_error(&self) -> Option<String> {
        lock(&self.others).as_ref()?.as_ref().err().cloned()
    }

    /// Combines all processes by adding their rates and taking the worst value of each gauge.
    pub fn figures(&self) -> Figures {
        let mut all = BTreeMap::new();
        for Process { levels, rates, .. } in self.processes() {
            for (series, rate) in rates {
                *all.entry(series).or_default() += rate;
            }
            for (series, level) in levels {
                let worse = if series.starts_with(ACCEPTING.name) { f64::min } else { f64::max };
                all.entry(series).and_modify(|known| *known = worse(*known, level)).or_insert(level);
            }
        }
        Figures(all)
    }

    /// Returns one step's points for the last hour and the last day, oldest first.
    pub fn charts(&self, handoff: usize) -> [Vec<Option<f64>>; 2] {
        lock(&self.past).each_ref().map(|points| points.iter().map(|(_, point)| point[handoff]).collect())
    }

    fn record(&self, since_start: Duration, now: Point) {
        for (points, period) in lock(&self.past).iter_mut().zip(PERIODS) {
            let step = since_start.as_millis() * u128::from(POINTS) / period.as_millis();
            match points.back_mut().filter(|(last, _)| *last == step) {
                Some((_, point)) => {
                    *point = [0, 1, 2].map(|at| point[at].into_iter().chain(now[at]).reduce(f64::max));
                }
                None => points.push_back((step, now)),
            }
            points.drain(..points.len().saturating_sub(POINTS.into()));
        }
    }
}

impl Figures {
    /// Returns the first label and value of each series that starts with `labels`, where `*` matches any.
    pub fn each<'f>(&'f self, metric: Metric, labels: &'f [&str]) -> impl Iterator<Item = (&'f str, f64)> {
        let named = self.0.range(format!("{} ", metric.name)..format!("{}!", metric.name));
        named.filter_map(move |(series, number)| {
            let mut values = series.split(' ').skip(1).peekable();
            let first = *values.peek()?;
            values
                .zip(labels)
                .all(|(value, wanted)| ["*", value].contains(wanted))
                .then_some((first, *number))
        })
    }

    /// Sums the matching series, or returns `None` if there are none.
    pub fn sum(&self, metric: Metric, labels: &[&str]) -> Option<f64> {
        self.each(metric, labels).map(|(_, number)| number).reduce(|sum, number| sum + number)
    }
}

/// Updates this process's report and the charts from memory.
pub async fn count(dashboard: Arc<Dashboard>) {
    let (board, started) = (&dashboard.board, Instant::now());
    let mut recent = VecDeque::from([(Snapshot::default(), started)]);
    loop {
        // Take the first snapshots sooner, so that the page has numbers right after startup.
        sleep(COUNT_EVERY.min(started.elapsed() + COUNT_EVERY / 10)).await;
        let now = dashboard.registry.snapshot();
        if let (Some((before, then)), Some((oldest, since))) = (recent.back(), recent.front()) {
            let mut own = lock(&board.own);
            own.update(before, &now, then.elapsed(), dashboard.health.unready());
            own.average_failures(oldest, &now, since.elapsed());
        }
        recent.push_back((now, Instant::now()));
        recent.drain(..recent.len().saturating_sub(FAILURE_SNAPSHOTS));
        let figures = board.figures();
        let point = [
            figures.sum(EVENTS, &["*", "new"]),
            figures.sum(PUBLISHES, &["*", "*", "confirmed"]),
            figures.sum(DELIVERIES, &["*", "applied"]),
        ];
        board.record(started.elapsed(), point);
    }
}

impl Process {
    /// An open circuit lets only one probe fail in up to half a minute, so a rate over two seconds would mostly be zero.
    fn average_failures(&mut self, oldest: &Snapshot, now: &Snapshot, between: Duration) {
        let mut averaged = Self::default();
        averaged.update(oldest, now, between, Vec::new());
        self.rates.extend(averaged.rates.into_iter().filter(|(series, _)| {
            series.starts_with(PUBLISHES.name)
                && (series.ends_with(" refused") || series.ends_with(" unknown"))
        }));
    }

    fn update(&mut self, before: &Snapshot, now: &Snapshot, between: Duration, unready: Vec<String>) {
        self.unready = unready;
        self.levels.clear();
        for (series @ (metric, labels), value) in &now.0 {
            let name = labels.iter().fold(metric.name.to_owned(), |name, (_, value)| name + " " + value);
            match (value, before.0.get(series)) {
                (Value::Gauge(level), _) => self.levels.insert(name, *level),
                (Value::Counter(total), Some(Value::Counter(earlier))) => {
                    self.rates.insert(name, real(total.saturating_sub(*earlier)) / between.as_secs_f64())
                }
                (Value::Histogram(buckets, sum), Some(Value::Histogram(earlier, earlier_sum)))
                    if buckets != earlier =>
                {
                    let samples = buckets.iter().sum::<u64>() - earlier.iter().sum::<u64>();
                    self.levels.insert(name, sum.saturating_sub(*earlier_sum).as_secs_f64() / real(samples))
                }
                (Value::Counter(_) | Value::Histogram(..), _) => None,
            };
        }
    }
}

/// Periodically writes this process's report and reads the others. Errors, such as a missing table or
/// privilege, appear on the pages instead of in the log.
pub async fn exchange(dashboard: Arc<Dashboard>) {
    loop {
        let others = others(&dashboard).await.map_err(|error| format!("{error:#}"));
        *lock(&dashboard.board.others) = Some(others);
        sleep(EXCHANGE_EVERY).await;
    }
}

async fn others(dashboard: &Dashboard) -> anyhow::Result<Vec<Process>> {
    let (home, id) = (&dashboard.store().await?.home, &dashboard.id);
    let facts = serde_json::to_string(&*lock(&dashboard.board.own))?;
    // A read-only account can still see the other processes.
    if let Err(error) = home.hold(id, id, &facts, REPORT_TTL).await {
        tracing::debug!(%error, "cannot write this process's report for other dashboards");
    }
    let others = home.held().await?.into_iter().filter(|(subject, _)| subject != id);
    Ok(others.filter_map(|(_, facts)| serde_json::from_str(&facts).ok()).collect())
}

pub async fn leave(dashboard: &Dashboard) -> anyhow::Result<()> {
    if matches!(*lock(&dashboard.board.others), Some(Ok(_))) {
        dashboard.store().await?.home.hold(&dashboard.id, &dashboard.id, "", Duration::ZERO).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use consign::metrics::Registry;

    use super::*;

    #[test]
    fn a_failed_probe_stays_in_the_failure_rate_after_its_interval() {
        let (registry, mut process) = (Registry::default(), Process::default());
        let counter = |outcome| {
            registry.counter(PUBLISHES, &[("outbox", "a"), ("destination", "b"), ("outcome", outcome)])
        };
        let counters = ["confirmed", "unknown"].map(counter);
        let oldest = registry.snapshot();
        for counter in counters {
            counter.add(3);
        }
        let now = registry.snapshot();

        process.update(&now, &now, COUNT_EVERY, Vec::new());
        process.average_failures(&oldest, &now, Duration::from_mins(1));

        let figures = Figures(process.rates);
        assert_eq!(
            ["confirmed", "unknown"].map(|outcome| figures.sum(PUBLISHES, &["a", "b", outcome])),
            [Some(0.0), Some(0.05)]
        );
    }

    #[test]
    fn rates_of_processes_add_up_and_the_worst_level_counts() {
        let process = |applied, waiting, accepting| {
            let (registry, mut process) = (Registry::default(), Process::default());
            let counter = registry.counter(DELIVERIES, &[("consumer", "sms"), ("result", "applied")]);
            counter.add(1000);
            let before = registry.snapshot();
            counter.add(applied);
            registry.gauge(EVENTS, &[("outbox", "a"), ("status", "new")]).set(Some(waiting));
            registry.gauge(ACCEPTING, &[("destination", "main")]).set(Some(accepting));
            process.update(&before, &registry.snapshot(), Duration::from_secs(2), Vec::new());
            process
        };
        let board = Board::new("a", "dashboard");
        *lock(&board.others) = Some(Ok(vec![process(10, 7.0, 1.0), process(4, 9.0, 0.0)]));

        let figures = board.figures();

        assert_eq!(figures.sum(DELIVERIES, &["sms", "applied"]), Some(7.0));
        assert_eq!(
            (figures.sum(EVENTS, &["*", "new"]), figures.sum(EVENTS, &["*", "dead"])),
            (Some(9.0), None)
        );
        assert_eq!(figures.sum(ACCEPTING, &["main"]), Some(0.0));
    }

    #[test]
    fn charts_keep_their_size_for_days_and_lose_no_peak() {
        let board = Board::new("a", "run");
        for second in (0..2 * 86_400).step_by(5) {
            board.record(Duration::from_secs(second), [Some(f64::from(second == 100_005)), None, None]);
        }

        let [hour, day] = board.charts(0);

        assert_eq!((hour.len(), day.len()), (POINTS.into(), POINTS.into()));
        assert!(day.contains(&Some(1.0)) && !hour.contains(&Some(1.0)));
    }
}
