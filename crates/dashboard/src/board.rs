//! Shares metrics between processes, so that every dashboard shows the whole deployment.
//!
//! The *board* holds the latest *report* (`BoardEntry`) of each process. Two tasks keep it current: `count` computes
//! this process's report from its metrics, and `exchange_reports` writes that to `consign_process` and reads the
//! others. Pages read the combined reports as `Figures`, without a query.
//!
//! A report has one number for each *series*: a metric with one set of label values. Its key is
//! `METRIC VALUE VALUE…` without the names of the labels, so callers select labels by position. For example,
//! `figures.sum(EVENTS, &["*", "new"])` adds up the NEW events of all outboxes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign::metrics::catalog::{ACCEPTING, PUBLISHES};
use consign::metrics::{Labels, Metric, Snapshot, Value};
use consign_operations::output::shortened;
use consign_operations::readiness::UnreadyPart;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout_at};

use crate::health::Health;
use crate::{Dashboard, VERSION, lock, real};

/// Interval between metric snapshots, over which rates are computed.
const COUNT_EVERY: Duration = Duration::from_secs(2);
/// Number of snapshots over which failed publishes are averaged, which is one minute.
const FAILURE_SNAPSHOTS: usize = 30;
const EXCHANGE_EVERY: Duration = Duration::from_secs(5);
/// How soon a change of the readiness is written. The check reads only memory.
const READINESS_POLL: Duration = Duration::from_millis(200);
/// A process is removed from the list if it has not reported for this long.
const REPORT_TTL: Duration = Duration::from_secs(20);
/// A report with more rates than this, as with many outboxes, leaves out those that are zero.
const RATES_MAX: usize = 1000;
/// Maximum number of characters in the cause of an alert.
const CAUSE_MAX: usize = 300;

/// One process's report. Different releases may run side by side, so every field has a default.
/// `consign status` reads it too.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BoardEntry {
    pub name: String,
    pub command: String,
    pub version: String,
    /// The reasons why the process is not ready.
    pub unready: Vec<String>,
    /// The part that a reason is about, if `consign status` distinguishes it.
    unready_parts: BTreeMap<String, UnreadyPart>,
    is_draining: bool,
    /// The problems of the outboxes that the process cannot serve, although it is ready.
    pub unserved: Vec<String>,
    /// Gauges and recent histogram means, keyed by the metric name and label values joined with spaces.
    levels: BTreeMap<String, f64>,
    /// Counter increases per second.
    rates: BTreeMap<String, f64>,
    /// The error texts behind some of the gauges.
    causes: BTreeMap<String, String>,
}

/// The combined metrics of all processes.
#[derive(Debug, Default)]
pub struct Figures {
    numbers: BTreeMap<String, f64>,
}

/// The latest report of this process and of each other process.
pub struct Board {
    own: Mutex<BoardEntry>,
    /// The other processes, or the error from reading them. `None` before the first read.
    others: Mutex<Option<Result<Vec<BoardEntry>, String>>>,
    /// Locked while the report is written, so that no write follows the deregistration.
    has_left: tokio::sync::Mutex<bool>,
}

impl Board {
    pub fn new(name: &str, command: &str) -> Self {
        let own = BoardEntry {
            name: name.into(),
            command: command.into(),
            version: VERSION.into(),
            ..BoardEntry::default()
        };
        Self { own: Mutex::new(own), others: Mutex::default(), has_left: false.into() }
    }

    /// Returns all processes, starting with this one.
    pub fn processes(&self) -> Vec<BoardEntry> {
        let own = lock(&self.own).clone();
        std::iter::once(own).chain(lock(&self.others).iter().flatten().flatten().cloned()).collect()
    }

    pub fn exchange_error(&self) -> Option<String> {
        lock(&self.others).as_ref()?.as_ref().err().cloned()
    }

    /// Combines all processes by adding their rates and taking the worst value of each gauge.
    pub fn figures(&self) -> Figures {
        let mut all = BTreeMap::new();
        for BoardEntry { levels, rates, .. } in self.processes() {
            for (series, rate) in rates {
                *all.entry(series).or_default() += rate;
            }
            for (series, level) in levels {
                // `ACCEPTING` is 1 while a destination is healthy, so its worst value is the lowest.
                let worse = if series.starts_with(ACCEPTING.name) { f64::min } else { f64::max };
                all.entry(series).and_modify(|known| *known = worse(*known, level)).or_insert(level);
            }
        }
        Figures { numbers: all }
    }

    /// Returns whether this process is `consign dashboard`, which neither publishes nor consumes.
    pub fn is_dashboard_only(&self) -> bool {
        lock(&self.own).command == "dashboard"
    }

    /// Returns false if this process can leave the backlog's history to a relay or consumer with the same figures.
    pub fn records_backlog(&self) -> bool {
        !self.is_dashboard_only() || self.processes().iter().all(|process| process.command == "dashboard")
    }
}

/// Joins a metric's name and label values with spaces.
fn series_key((metric, labels): &(Metric, Labels)) -> String {
    labels.iter().fold(metric.name.to_owned(), |name, (_, value)| name + " " + &escape_label(value))
}

/// Replaces the spaces that the name of a queue may contain.
fn escape_label(label: &str) -> String {
    label.replace(' ', "\u{a0}")
}

/// Returns the first label and the value of each series of `metric` whose labels start with `labels`.
fn matching_series<'f, T>(
    all: &'f BTreeMap<String, T>,
    metric: Metric,
    labels: &'f [&str],
) -> impl Iterator<Item = (&'f str, &'f T)> {
    // `!` follows the space in ASCII, so this range has exactly the keys that start with the name and a space.
    all.range(format!("{} ", metric.name)..format!("{}!", metric.name)).filter_map(move |(series, found)| {
        let mut values = series.split(' ').skip(1).peekable();
        let first = *values.peek()?;
        values
            .zip(labels)
            .all(|(value, wanted)| *wanted == "*" || value == escape_label(wanted))
            .then_some((first, found))
    })
}

impl Figures {
    /// Returns the first label and value of each series that starts with `labels`, where `*` matches any.
    pub fn list_series<'f>(
        &'f self,
        metric: Metric,
        labels: &'f [&str],
    ) -> impl Iterator<Item = (&'f str, f64)> {
        matching_series(&self.numbers, metric, labels).map(|(first, number)| (first, *number))
    }

    /// Sums the matching series, or returns `None` if there are none.
    pub fn sum(&self, metric: Metric, labels: &[&str]) -> Option<f64> {
        self.list_series(metric, labels).map(|(_, number)| number).reduce(|sum, number| sum + number)
    }
}

/// Updates this process's report from memory.
pub async fn count(dashboard: Arc<Dashboard>) {
    let board = &dashboard.board;
    let started = Instant::now();
    // The latest snapshots with their times. Rates are measured from the newest, and failures from the oldest.
    let mut recent = VecDeque::from([(Snapshot::default(), started)]);
    loop {
        // Take the first snapshots sooner, so that the page has numbers right after startup.
        sleep(COUNT_EVERY.min(started.elapsed() + COUNT_EVERY / 10)).await;
        let now = dashboard.registry.snapshot();
        if let (Some((before, then)), Some((oldest, since))) = (recent.back(), recent.front()) {
            let mut own = lock(&board.own);
            own.update(before, &now, then.elapsed());
            own.update_readiness(&dashboard);
            own.average_failures(oldest, &now, since.elapsed());
            let causes = dashboard.registry.causes().into_iter();
            own.causes =
                causes.map(|(series, cause)| (series_key(&series), shortened(&cause, CAUSE_MAX))).collect();
        }
        recent.push_back((now, Instant::now()));
        recent.drain(..recent.len().saturating_sub(FAILURE_SNAPSHOTS));
    }
}

impl BoardEntry {
    fn update_readiness(&mut self, Dashboard { config, health, .. }: &Dashboard) {
        let problems = health.unready_parts();
        let known = UnreadyPart::by_name(config);
        self.unready_parts =
            problems.iter().filter_map(|it| Some((it.line.clone(), known.get(&it.part)?.clone()))).collect();
        self.unready = problems.into_iter().map(|it| it.line).collect();
        self.unserved = health.unserved();
        self.is_draining = health.is_draining();
    }

    /// Replaces the rates of failed publishes with their average since `oldest`. An open circuit lets only one
    /// probe fail in up to half a minute, so a rate over two seconds would mostly be zero.
    fn average_failures(&mut self, oldest: &Snapshot, now: &Snapshot, between: Duration) {
        let mut averaged = Self::default();
        averaged.update(oldest, now, between);
        self.rates.extend(averaged.rates.into_iter().filter(|(series, _)| {
            series.starts_with(PUBLISHES.name)
                && (series.ends_with(" refused") || series.ends_with(" unknown"))
        }));
    }

    /// Computes the rates and levels from two snapshots that were taken `between` apart.
    fn update(&mut self, before: &Snapshot, now: &Snapshot, between: Duration) {
        // A gauge that is now unknown, or a histogram without new samples, must not keep its old value.
        self.levels.clear();
        for (series, value) in &now.0 {
            let name = series_key(series);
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

/// Writes this process's report and reads the others, periodically and when its readiness changes. Errors, such as a
/// missing table or privilege, appear on the pages instead of in the log.
pub async fn exchange_reports(dashboard: Arc<Dashboard>) {
    let Dashboard { board, health, .. } = &*dashboard;
    let mut own = BoardEntry::default();
    let mut due = Instant::now();
    loop {
        // An early report repeats the last metrics. Those of the first moments would show a destination that is still
        // connecting as unavailable.
        let is_periodic = Instant::now() >= due;
        if is_periodic {
            own.clone_from(&lock(&board.own));
        }
        let written = failing_parts(health);
        own.update_readiness(&dashboard);

        let has_left = board.has_left.lock().await;
        if *has_left {
            return;
        }
        let others = write_own_report_and_read_others(&dashboard, &mut own).await;
        *lock(&board.others) = Some(others.map_err(|error| format!("{error:#}")));
        drop(has_left);

        if is_periodic {
            due = Instant::now() + EXCHANGE_EVERY;
        }
        until_report_is_due(health, &written, due).await;
    }
}

/// Omits the reasons, because some contain a time and so change constantly.
fn failing_parts(health: &Health) -> Vec<String> {
    health.unready_parts().into_iter().map(|problem| problem.part).collect()
}

/// `written` are the [`failing_parts`] of the last report.
async fn until_report_is_due(health: &Health, written: &[String], due: Instant) {
    let change = async {
        while failing_parts(health) == written {
            sleep(READINESS_POLL).await;
        }
    };
    let _ = timeout_at(due, change).await;
}

async fn write_own_report_and_read_others(
    dashboard: &Dashboard,
    own: &mut BoardEntry,
) -> anyhow::Result<Vec<BoardEntry>> {
    let home = &dashboard.home().await?;
    let id = &dashboard.id;
    if own.rates.len() > RATES_MAX {
        own.rates.retain(|_, rate| *rate > 0.0);
    }
    let facts = serde_json::to_string(&own)?;
    // `hold` writes a row that expires. This process's id is both its key and its owner. An error is ignored, so
    // that a read-only account can still see the other processes.
    if let Err(error) = home.hold(id, id, &facts, REPORT_TTL).await {
        tracing::debug!(%error, "cannot write this process's report for other dashboards");
    }
    let rows = home.held().await?;
    dashboard.sign_outs.add_stored(&rows);
    let others = rows.into_iter().filter(|(subject, _)| subject != id);
    Ok(others.filter_map(|(_, facts)| serde_json::from_str(&facts).ok()).collect())
}

/// Makes this process's report expire now. Does nothing unless the last exchange could read the table.
pub async fn deregister_process(dashboard: &Dashboard) -> anyhow::Result<()> {
    // Wait for a write in progress, unless the database is known to fail.
    if dashboard.board.exchange_error().is_none() {
        *dashboard.board.has_left.lock().await = true;
    }
    if matches!(*lock(&dashboard.board.others), Some(Ok(_))) {
        dashboard.home().await?.hold(&dashboard.id, &dashboard.id, "", Duration::ZERO).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use consign::metrics::Registry;
    use consign::metrics::catalog::{DELIVERIES, EVENTS};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_report_is_written_early_only_if_the_readiness_changes() {
        let (_trigger, shutdown) = consign::shutdown::shutdown();
        let health = Health::new(shutdown);
        let written = failing_parts(&health);

        for (problem, delay) in [(Some("still starting"), EXCHANGE_EVERY), (None, READINESS_POLL)] {
            let begun = Instant::now();
            tokio::join!(until_report_is_due(&health, &written, begun + EXCHANGE_EVERY), async {
                sleep(READINESS_POLL / 2).await;
                health.report(Health::PROCESS, problem);
            });

            assert_eq!(begun.elapsed(), delay);
        }
    }

    #[test]
    fn a_failed_probe_stays_in_the_failure_rate_after_its_interval() {
        let registry = Registry::default();
        let mut process = BoardEntry::default();
        let counter = |outcome| {
            registry.counter(PUBLISHES, &[("outbox", "a"), ("destination", "b"), ("outcome", outcome)])
        };
        let counters = ["confirmed", "unknown"].map(counter);
        let oldest = registry.snapshot();
        for counter in counters {
            counter.add(3);
        }
        let now = registry.snapshot();

        process.update(&now, &now, COUNT_EVERY);
        process.average_failures(&oldest, &now, Duration::from_mins(1));

        let figures = Figures { numbers: process.rates };
        assert_eq!(
            ["confirmed", "unknown"].map(|outcome| figures.sum(PUBLISHES, &["a", "b", outcome])),
            [Some(0.0), Some(0.05)]
        );
    }

    #[test]
    fn rates_of_processes_add_up_and_the_worst_level_counts() {
        let process = |applied, waiting, accepting| {
            let registry = Registry::default();
            let mut process = BoardEntry::default();
            let counter = registry.counter(DELIVERIES, &[("consumer", "sms"), ("result", "applied")]);
            counter.add(1000);
            let before = registry.snapshot();
            counter.add(applied);
            registry.gauge(EVENTS, &[("outbox", "a"), ("status", "new")]).set(Some(waiting));
            registry.gauge(ACCEPTING, &[("destination", "main")]).set(Some(accepting));
            process.update(&before, &registry.snapshot(), Duration::from_secs(2));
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
}
