//! Tests of the advice about brokers. Each test provokes a finding, applies its fix, and checks that the finding is gone.

mod advice;
mod applying;
mod embedded;
mod queues;
mod rabbitmq;
mod rocketmq;
mod routes;
mod start;
mod topology;

use std::path::PathBuf;

use consign_amqp::Channel;
use serde_json::Value;
use tempfile::TempDir;

use crate::commands::json;
use crate::harness::{environment, random_name};
use crate::post::{Ended, run};

/// The environment variables that hold the URLs of the RabbitMQ servers.
const V3: &str = "CONSIGN_TEST_RABBITMQ_URL";
const V4: &str = "CONSIGN_TEST_RABBITMQ4_URL";
const V43: &str = "CONSIGN_TEST_RABBITMQ43_URL";

/// The config of a consumer of the queue NAME-tasks. More keys may be appended.
const CONSUMER: &str = r#"
    [[consumer]]
    name = "tasks"
    source = "main"
    queue = "NAME-tasks"
    key = "task:{id}"
    compare = []
    bind.id = { pointer = "/id", type = "integer" }
    statement = [{ sql = "UPDATE task SET done = 1 WHERE id = :id" }]
"#;

/// A unique name on a broker, and a folder for configs. No database is needed.
struct Site {
    name: String,
    /// The type of the destination.
    kind: &'static str,
    url: String,
    folder: TempDir,
}

impl Site {
    /// Uses the broker whose URL is in the environment variable `server`.
    fn on(server: &str) -> Self {
        let name = format!("advice_{}", random_name());
        let kind = if server.contains("ROCKETMQ") { "rocketmq" } else { "rabbitmq" };
        Self { name, kind, url: environment(server), folder: tempfile::tempdir().unwrap() }
    }

    /// Uses the embedded queue.
    fn embedded() -> Self {
        let folder = tempfile::tempdir().unwrap();
        Self { name: String::new(), kind: "embedded", url: String::new(), folder }
    }

    /// Writes a config with `text` as its destination, replacing the placeholders NAME, URL and CONSUMER.
    fn config(&self, text: &str) -> PathBuf {
        let url = if text.contains("url = ") || self.url.is_empty() { "" } else { "url = \"URL\"\n" };
        let text = format!(
            "store.url = \"sqlite:unused.db\"\n[destination.main]\ntype = \"{}\"\n{url}{text}\n",
            self.kind
        );
        let path = self.folder.path().join("consign.toml");
        std::fs::write(
            &path,
            text.replace("CONSUMER", CONSUMER).replace("NAME", &self.name).replace("URL", &self.url),
        )
        .unwrap();
        path
    }

    fn check(&self, text: &str) -> Checked {
        Checked::of(&run(&["topology", "check", "--json"], &self.config(text)))
    }

    /// Runs `consign doctor`, which also checks the config.
    fn doctor(&self, text: &str) -> Checked {
        Checked::of(&run(&["doctor", "--json"], &self.config(text)))
    }

    fn apply(&self, text: &str) -> Ended {
        run(&["topology", "apply"], &self.config(text))
    }

    /// Applies a topology that has errors, as an earlier release or another tool may have.
    fn force(&self, text: &str) -> Ended {
        run(&["topology", "apply", "--force"], &self.config(text))
    }

    async fn channel(&self) -> Channel {
        let connection = consign_amqp::Connection::open(&self.url.parse().unwrap()).await.unwrap();
        connection.open_channel().await.unwrap()
    }

    /// Deletes the exchange or queue with this name, if it exists. A queue must be empty, as the fixes require.
    async fn delete(&self, name: &str) {
        let name = name.replace("NAME", &self.name);
        if let Ok(queue) = self.channel().await.queue_declare_passive(&name).await {
            assert_eq!(queue.messages, 0, "{name} is not empty");
        }
        let channel = self.channel().await;
        channel.queue_delete(&name, false, false).await.unwrap();
        channel.exchange_delete(&name, false).await.unwrap();
    }
}

/// The result of `topology check` or `doctor`.
struct Checked {
    /// The errors and warnings from the JSON output.
    problems: Vec<Value>,
    /// The error message if the config was rejected, and otherwise empty.
    refusal: String,
}

impl Checked {
    fn of(output: &Ended) -> Self {
        const INVALID_CONFIG: i32 = 2;
        if output.code == INVALID_CONFIG {
            return Self { problems: Vec::new(), refusal: output.stderr.clone() };
        }
        let mut problems = json(output)["findings"].as_array().unwrap().clone();
        problems.retain(|finding| finding["severity"] != "fine");
        Self { problems, refusal: String::new() }
    }

    fn codes(&self) -> Vec<&str> {
        self.problems.iter().map(|finding| finding["code"].as_str().unwrap()).collect()
    }

    /// Returns the fix of every finding with this code.
    fn fixes(&self, code: &str) -> Vec<&str> {
        let found = self.problems.iter().filter(|finding| finding["code"] == code);
        found.map(|finding| finding["fix"].as_str().unwrap()).collect()
    }
}
