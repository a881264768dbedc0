//! Controls the servers through `cargo xtask services`.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use consign_testkit::process::output;
use serde_json::Value;

pub const MYSQL: &str = "mysql";
pub const POSTGRES: &str = "postgres";
/// The synchronous standby of [`POSTGRES`].
pub const REPLICA: &str = "postgres-replica";
/// The single RabbitMQ node.
pub const RABBITMQ: &str = "rabbitmq4";
/// The nodes of the RabbitMQ cluster.
pub const CLUSTER: [&str; 3] = ["rabbitmqc1", "rabbitmqc2", "rabbitmqc3"];
/// The nodes of the Kafka cluster, in the order of their ids.
pub const KAFKA_CLUSTER: [&str; 3] = ["kafkac1", "kafkac2", "kafkac3"];
/// The single Kafka node.
pub const KAFKA: &str = "kafka";
/// Two masters of RocketMQ 4. The first service also runs the name server.
pub const ROCKETMQ_MASTERS: [&str; 2] = ["rocketmq4", "rocketmq4b"];
/// The emulator of Amazon SQS.
pub const SQS: &str = "sqs";

/// The kind of broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Broker {
    Rabbitmq,
    Kafka,
    Sqs,
}

impl Broker {
    /// The factor for the relays' deadline and leases. Three JVMs on one machine can need over a second for a write.
    pub fn slowness(self) -> u32 {
        if self == Self::Kafka { 3 } else { 1 }
    }
}

const PORT_BASE: &str = "CONSIGN_SERVICES_PORT_BASE";
/// The distance between the port ranges of two sets of servers.
const PORT_OFFSET: u16 = 500;

/// The servers of a run. [`Servers::put_back`] stops those that the run started.
#[derive(Debug)]
pub struct Servers {
    runner: PathBuf,
    /// The folder and port offset, if this is a separate set of servers.
    separate: Option<(PathBuf, u16)>,
    started: Vec<&'static str>,
}

impl Servers {
    /// Starts the servers, using the xtask program at `runner`.
    pub async fn raise(runner: PathBuf, names: &[&'static str]) -> Result<Self> {
        Self { runner, separate: None, started: Vec::new() }.up(names).await
    }

    /// Starts a separate set of servers that keeps all its files in `folder`.
    pub async fn raise_in(runner: PathBuf, names: &[&'static str], folder: PathBuf) -> Result<Self> {
        Self { runner, separate: Some((folder, PORT_OFFSET)), started: Vec::new() }.up(names).await
    }

    async fn up(mut self, names: &[&'static str]) -> Result<Self> {
        for &name in names {
            if self.status(name).await?["state"] == "down" {
                self.started.push(name);
            }
        }
        let up: Vec<&str> = ["up"].into_iter().chain(names.iter().copied()).collect();
        if let Err(error) = self.run(&up).await {
            self.put_back().await?;
            return Err(error);
        }
        Ok(self)
    }

    /// Runs `cargo xtask services` with these arguments and returns its output.
    pub async fn run(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(&self.runner);
        command.arg("services").args(arguments);
        if let Some((folder, ports)) = &self.separate {
            let usual = std::env::var(PORT_BASE).ok().and_then(|text| text.parse::<u16>().ok());
            let base = usual.with_context(|| format!("{PORT_BASE} is not a port number"))?;
            command.env("CONSIGN_SERVICES_DIR", folder).env(PORT_BASE, (base + ports).to_string());
        }
        Ok(tokio::task::spawn_blocking(move || output(&mut command)).await??)
    }

    pub async fn url(&self, name: &str) -> Result<String> {
        let status = self.status(name).await?;
        Ok(status["url"].as_str().context("`services status` printed no URL")?.to_owned())
    }

    async fn status(&self, name: &str) -> Result<Value> {
        let text = self.run(&["status", "--json", name]).await?;
        let mut status: Value =
            serde_json::from_str(&text).context("`services status` printed invalid JSON")?;
        Ok(status[0].take())
    }

    /// Stops the servers that this run started. Servers that were already running stay up.
    pub async fn put_back(&self) -> Result<()> {
        if self.started.is_empty() {
            return Ok(());
        }
        let down: Vec<&str> = ["down"].into_iter().chain(self.started.iter().copied()).collect();
        self.run(&down).await.map(drop)
    }
}
