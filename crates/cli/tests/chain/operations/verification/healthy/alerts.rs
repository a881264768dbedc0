//! Evaluates `monitoring/alerts.yml` with `promtool` on real scrapes.
//!
//! An alert needs up to an hour to fire, so the last scrape is continued: gauges keep their values, counters and offsets
//! keep their last increase, and timestamps keep their age.

use std::collections::BTreeMap;
use std::process::Command;

use consign_testkit::servers::environment;
use serde_json::{Value, json};

use crate::harness::{Child, Deployment};

const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../monitoring/alerts.yml");
const MINUTES: u32 = 90;

/// The value of each series. Timestamps count from the time of the scrape.
pub struct Scrape(BTreeMap<String, f64>);

impl Scrape {
    pub async fn of(process: &Child, deployment: &Deployment) -> Self {
        let target = format!("job=\"consign\",instance=\"{}\"", process.dashboard_address().await);
        let page = process.get("/metrics").await.unwrap();
        let now: f64 =
            deployment.first_value("SELECT extract(epoch FROM now())::text").await.parse().unwrap();

        let samples = page.lines().filter(|line| line.starts_with("consign_")).map(|line| {
            let (series, value) = line.rsplit_once(' ').unwrap();
            let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
            let start = if name.ends_with("_timestamp_seconds") { now } else { 0.0 };
            (format!("{name}{{{target},{labels}"), value.parse::<f64>().unwrap() - start)
        });
        Self(samples.collect())
    }

    pub fn is_zero(&self, name: &str) -> bool {
        self.0.iter().any(|(series, value)| series.starts_with(name) && *value == 0.0)
    }

    /// Returns the series of a process that stops after this scrape.
    pub fn then_stopped(&self) -> Vec<Value> {
        self.0
            .iter()
            .map(|(series, value)| json!({ "series": series, "values": format!("{value} stale") }))
            .collect()
    }

    /// Returns the series of a process that repeats, every minute, what it has done since `earlier`.
    pub fn continued(&self, earlier: &Self) -> Vec<Value> {
        let continued = self.0.iter().map(|(series, value)| {
            let step = if series.contains("_timestamp_seconds{") {
                60.0
            } else if series.contains("_total{") || series.starts_with("consign_queue_offset{") {
                value - earlier.0.get(series).unwrap_or(&0.0)
            } else {
                0.0
            };
            json!({ "series": series, "values": format!("{value}{step:+}x{MINUTES}") })
        });
        continued.collect()
    }
}

/// Returns the output of `promtool`, which names the alerts, if any alert fires at any time.
pub fn fired(deployment: &Deployment, series: &[Value]) -> Option<String> {
    let none_has_fired = json!({
        "expr": "count_over_time(ALERTS{alertstate='firing'}[1d])",
        "eval_time": format!("{MINUTES}m"),
        "exp_samples": [],
    });
    let test = json!({ "interval": "1m", "input_series": series, "promql_expr_test": [none_has_fired] });
    let file =
        deployment.write_file("alerts.yml", &json!({ "rule_files": [RULES], "tests": [test] }).to_string());

    let output = Command::new(environment("CONSIGN_TEST_PROMTOOL"))
        .args(["test", "rules"])
        .arg(file)
        .output()
        .unwrap();
    (!output.status.success())
        .then(|| String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}
