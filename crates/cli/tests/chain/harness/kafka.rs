//! Runs `examples/kafka` with a test's own database and topics.
//!
//! The tests read and write the topics with `kcat`, so that they do not depend on consign's client.

use std::io::Write;
use std::process::{Command, Stdio};

use consign_broker::kafka::{Admin, ConnectOptions};
use consign_testkit::process::output;
use serde_json::Value;

use super::config::COMPETING;
use super::{Broker, Database, Deployment};

pub const EXAMPLE: &str = include_str!("../../../../../examples/kafka/consign.toml");

impl Deployment {
    /// Writes the example's config for PostgreSQL after replacing texts in it. The topics, the groups and the consumer
    /// `points-award` begin with the deployment's name instead of `points`. `consign run` creates the tables
    /// and topics.
    pub async fn kafka_example(changes: &[(&str, &str)]) -> Self {
        Self::from_kafka_config(EXAMPLE, changes).await
    }

    /// Like [`Deployment::kafka_example`], with the config of another example.
    pub async fn from_kafka_config(example: &str, changes: &[(&str, &str)]) -> Self {
        // The lease and the deadline are long, because their expiry on a slow machine would publish duplicates.
        const RELAY: &str = "[relay]\nlease_seconds = 60\npublish_deadline_seconds = 40\npoll_max_milliseconds = 100\n[setup]";
        let deployment = Self::new(Database::Postgres, Broker::Kafka).await;
        let text = changes.iter().fold(example.replace("[setup]", RELAY), |text, (from, to)| {
            assert!(text.contains(from), "{from:?} is not in the example");
            text.replace(from, to)
        });
        // A test that states no mode gets competing relays.
        let text = if text.contains("mode = ") {
            text
        } else {
            text.replace("[relay]\n", &format!("[relay]\n{COMPETING}"))
        };
        let text = text
            .replace("postgres://postgres@127.0.0.1:23032/points_kafka", &deployment.store_url())
            .replace("kafka://127.0.0.1:23092", &Broker::Kafka.url())
            .replace("\"../", concat!("\"", env!("CARGO_MANIFEST_DIR"), "/../../examples/"))
            .replace(":9185", ":0")
            .replace("\"points", &format!("\"{}", deployment.name))
            .replace("destination.points", &format!("destination.{}", deployment.name));
        deployment.write_config(&text);
        deployment
    }

    /// Publishes one `OrderPaid` record for each line `key|value`, with a header `origin`.
    pub fn produce(&self, lines: &str) {
        self.produce_with(&["ce_type=OrderPaid", "origin=kcat"], lines);
    }

    /// Like [`Deployment::produce`], with these headers. An empty value is a tombstone.
    pub fn produce_with(&self, headers: &[&str], lines: &str) {
        self.run_producer(&[], headers, lines);
    }

    /// Like [`Deployment::produce_with`], in one transaction. Its marker takes one more offset in each partition that
    /// gets a record. The broker may write the marker shortly after this returns.
    pub fn produce_in_transaction(&self, headers: &[&str], lines: &str) {
        self.run_producer(&["-X", &format!("transactional.id={}", self.name)], headers, lines);
    }

    fn run_producer(&self, options: &[&str], headers: &[&str], lines: &str) {
        let mut command = kcat(&["-P", "-t", &self.name, "-K|", "-Z"]);
        command.args(options);
        command.args(headers.iter().flat_map(|header| ["-H", header]));
        let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
        assert!(child.wait().unwrap().success());
    }

    /// Returns all records of the topic `name` + `suffix`, with `key`, `payload`, `partition` and `offset`.
    pub fn records(&self, suffix: &str) -> Vec<Value> {
        let topic = format!("{}{suffix}", self.name);
        let lines =
            output(&mut kcat(&["-C", "-t", &topic, "-e", "-J", "-X", "fetch.wait.max.ms=10"])).unwrap();
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

/// Deletes the topics of the examples that begin with `name`.
pub(super) async fn delete_topics(name: &str) {
    let admin = Admin::new(ConnectOptions::parse(&Broker::Kafka.url()).unwrap()).unwrap();
    // Deleting a topic also deletes its offsets, and Kafka then drops the empty groups.
    for suffix in ["", "-dead", ".order"] {
        let _ = admin.delete_topic(&format!("{name}{suffix}")).await;
    }
}

pub fn kcat(arguments: &[&str]) -> Command {
    let url = Broker::Kafka.url();
    let mut command = Command::new("kcat");
    command.args(["-m", "60", "-b", url.trim_start_matches("kafka://")]).args(arguments);
    command
}
