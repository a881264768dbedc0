//! The reports that processes with a `[dashboard]` store every few seconds. The dashboard's `board` writes them.
//!
//! `consign status` reads them to learn what only a running process can see, such as a destination that refuses
//! messages.

use std::collections::BTreeMap;

use consign::metrics::Metric;
use consign::metrics::catalog::{ACCEPTING, DELIVERIES, PUBLISHES};
use consign_core::ports::StoreError;
use consign_store::Database;
use consign_store::driver::failure::is_missing;
use serde::Deserialize;

use crate::readiness::UnreadyPart;

/// The keys of the maps are a metric's name and its label values, joined with spaces.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ProcessReport {
    pub name: String,
    pub command: String,
    /// Why the process is not ready.
    pub unready: Vec<String>,
    /// The part that a line of `unready` is about.
    pub unready_parts: BTreeMap<String, UnreadyPart>,
    pub is_draining: bool,
    /// Why it cannot serve some outboxes, while it serves others.
    pub unserved: Vec<String>,
    /// The values of gauges.
    levels: BTreeMap<String, f64>,
    /// The rates of counters. Only their presence is used, which shows what the process runs.
    rates: BTreeMap<String, f64>,
    /// The errors behind the values in `levels`.
    causes: BTreeMap<String, String>,
}

pub(super) async fn read(home: &Database) -> Result<Vec<ProcessReport>, StoreError> {
    let entries = match home.held().await {
        Err(error) if is_missing(&error) => Vec::new(),
        entries => entries?,
    };
    // The table also holds leases and other entries.
    Ok(entries.iter().filter_map(|(_, facts)| serde_json::from_str(facts).ok()).collect())
}

impl ProcessReport {
    pub fn publishes(&self, outbox: &str) -> bool {
        series(&self.rates, PUBLISHES, outbox).next().is_some()
    }

    pub fn consumes(&self, consumer: &str) -> bool {
        series(&self.rates, DELIVERIES, consumer).next().is_some()
    }

    pub fn is_refused_by(&self, destination: &str) -> bool {
        series(&self.levels, ACCEPTING, destination).any(|accepting| *accepting < 1.0)
    }

    /// Returns the error with which the destination refuses messages.
    pub fn refusal(&self, destination: &str) -> Option<String> {
        series(&self.causes, ACCEPTING, destination).next().cloned()
    }
}

/// Returns the values of the series whose first label is `label`.
fn series<'r, T>(all: &'r BTreeMap<String, T>, metric: Metric, label: &str) -> impl Iterator<Item = &'r T> {
    all.iter().filter(move |(key, _)| key.split(' ').take(2).eq([metric.name, label])).map(|(_, value)| value)
}
