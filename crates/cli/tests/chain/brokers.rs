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

use crate::harness::command::{CommandOutput, run_command};
use crate::harness::{Broker, Deployment};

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

/// Writes a config with `text` as its destination, replacing the placeholders NAME, URL and CONSUMER.
fn write_destination(deployment: &Deployment, text: &str) -> PathBuf {
    let needs_url = !text.contains("url = ") && deployment.broker != Broker::Embedded;
    let url = if needs_url { "url = \"URL\"\n" } else { "" };
    let kind = deployment.broker.destination_type();
    let text =
        format!("store.url = \"sqlite:unused.db\"\n[destination.main]\ntype = \"{kind}\"\n{url}{text}\n");
    let text = text.replace("CONSUMER", CONSUMER).replace("NAME", &deployment.name);
    deployment.write_file("consign.toml", &text.replace("URL", &deployment.broker.url()))
}

fn check_topology(deployment: &Deployment, text: &str) -> Checked {
    Checked::of(&run_command(&["topology", "check", "--json"], &write_destination(deployment, text)))
}

/// Runs `consign doctor`, which also checks the config.
fn run_doctor(deployment: &Deployment, text: &str) -> Checked {
    Checked::of(&run_command(&["doctor", "--json"], &write_destination(deployment, text)))
}

fn apply_topology(deployment: &Deployment, text: &str) -> CommandOutput {
    run_command(&["topology", "apply"], &write_destination(deployment, text))
}

/// Applies a topology that has errors, as another tool may have.
fn force_topology(deployment: &Deployment, text: &str) -> CommandOutput {
    run_command(&["topology", "apply", "--force"], &write_destination(deployment, text))
}

async fn open_channel(deployment: &Deployment) -> Channel {
    let connection = consign_amqp::Connection::open(&deployment.broker.url().parse().unwrap()).await.unwrap();
    connection.open_channel().await.unwrap()
}

/// Deletes the exchange or queue with this name, if it exists. A queue must be empty, as the fixes require.
async fn delete_object(deployment: &Deployment, name: &str) {
    let name = name.replace("NAME", &deployment.name);
    if let Ok(queue) = open_channel(deployment).await.queue_declare_passive(&name).await {
        assert_eq!(queue.messages, 0, "{name} is not empty");
    }
    let channel = open_channel(deployment).await;
    channel.queue_delete(&name, false, false).await.unwrap();
    channel.exchange_delete(&name, false).await.unwrap();
}

/// The result of `topology check` or `doctor`.
struct Checked {
    /// The errors and warnings from the JSON output.
    problems: Vec<Value>,
    /// The error message if the config was rejected, and otherwise empty.
    refusal: String,
}

impl Checked {
    fn of(output: &CommandOutput) -> Self {
        const INVALID_CONFIG: i32 = 2;
        if output.code == INVALID_CONFIG {
            return Self { problems: Vec::new(), refusal: output.stderr.clone() };
        }
        let mut problems = output.json()["findings"].as_array().unwrap().clone();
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
