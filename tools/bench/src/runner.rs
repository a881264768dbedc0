//! Ctrl-C handling and the report, shared by all benchmarks.

use consign_operations::output::{self, Table};
use serde_json::Value;

use crate::{median, median_ratio, rounded};

/// Runs a measurement and turns Ctrl-C into an error, so that the caller can still remove its tables.
pub fn interruptible<T>(
    measurement: impl Future<Output = anyhow::Result<T>>,
) -> impl Future<Output = anyhow::Result<T>> {
    let measurement = Box::pin(measurement);
    async {
        tokio::select! {
            result = measurement => result,
            _ = tokio::signal::ctrl_c() => Err(anyhow::anyhow!("interrupted")),
        }
    }
}

/// The results of a benchmark, printed as JSON or as tables.
#[derive(Default)]
pub struct Report {
    pub document: Value,
    /// Keys of the document that the main table shows, in order. A dot separates a section from its key.
    shown: Vec<String>,
    /// A table to print after the main one.
    pub extra_table: Option<Table>,
}

impl Report {
    /// Adds a value to the JSON document only.
    pub fn detail(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.document[key] = value.into();
        self
    }

    /// Adds a value to the JSON document and the table.
    pub fn figure(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.shown.push(key.to_owned());
        self.detail(key, value)
    }

    /// Adds the median of the rounds as a figure, and the individual rounds under `rounds`.
    pub fn rate(mut self, key: &str, rounds: &[f64]) -> Self {
        self.document["rounds"][key] = rounds.into();
        self.figure(key, rounded(median(rounds)))
    }

    /// Adds the median of the per-round ratios as a figure.
    pub fn ratio(self, key: &str, measured: &[f64], baseline: &[f64]) -> Self {
        self.figure(key, rounded(median_ratio(measured, baseline)))
    }

    /// Adds RabbitMQ's rate and the ratio to it, if `--against` measured one.
    pub fn against(self, name: &str, measured: &[f64], rabbitmq: &[f64]) -> Self {
        if rabbitmq.is_empty() {
            return self;
        }
        self.rate(&format!("rabbitmq_{name}_per_second"), rabbitmq).ratio(
            &format!("ratio_{name}_to_rabbitmq"),
            measured,
            rabbitmq,
        )
    }

    /// Adds the figures and details of `section` as an object under `name`.
    pub(crate) fn section(mut self, name: &str, section: Self) -> Self {
        self.shown.extend(section.shown.iter().map(|key| format!("{name}.{key}")));
        self.detail(name, section.document)
    }

    pub fn print(&self, json: bool) -> anyhow::Result<()> {
        if json {
            return Ok(output::print_json(&self.document)?);
        }
        let mut table = Table::new(["figure", "value"]);
        for key in &self.shown {
            let value = key.split('.').fold(&self.document, |object, key| &object[key]);
            table.row([key, &value.to_string()]);
        }
        let tables = (!table.is_empty()).then_some(&table).into_iter().chain(&self.extra_table);
        Ok(output::print(tables.map(ToString::to_string).collect::<Vec<_>>().join("\n"))?)
    }
}
