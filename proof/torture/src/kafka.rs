//! Inspects the Kafka cluster with `kcat`, a client that shares no code with consign's adapter.

use std::collections::HashSet;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use consign_testkit::process::output;
use consign_testkit::servers::address;
use consign_testkit::waiting::poll;
use serde::Deserialize;
use serde_json::Value;

use crate::audit::Received;
use crate::servers::{KAFKA_CLUSTER, Servers};

/// Time limit for the cluster to elect a leader, or to bring a replica up to date.
const CHANGE_LIMIT: Duration = Duration::from_mins(3);

/// The addresses of the nodes, in the order of [`KAFKA_CLUSTER`].
pub struct Cluster(Vec<String>);

#[derive(Debug, Deserialize)]
pub struct Partition {
    /// A node id, which counts from 1, or -1.
    leader: i64,
    pub replicas: Vec<Value>,
    /// The replicas that are in sync.
    pub isrs: Vec<Value>,
}

impl Partition {
    /// Returns the leader's index in [`KAFKA_CLUSTER`].
    pub fn leader(&self) -> Option<usize> {
        usize::try_from(self.leader - 1).ok()
    }
}

impl Cluster {
    pub async fn of(servers: &Servers) -> Result<Self> {
        Self::of_nodes(servers, &KAFKA_CLUSTER).await
    }

    pub async fn of_nodes(servers: &Servers, nodes: &[&str]) -> Result<Self> {
        let mut addresses = Vec::new();
        for node in nodes {
            addresses.push(address(&servers.url(node).await?).to_string());
        }
        Ok(Self(addresses))
    }

    pub fn addresses(&self) -> String {
        self.0.join(",")
    }

    /// Asks one node about a topic until the partitions satisfy `condition`, and returns them.
    pub async fn wait_until(
        &self,
        (node, topic): (usize, &str),
        condition: impl Fn(&[Partition]) -> bool,
    ) -> Option<Vec<Partition>> {
        let found = async || {
            let text = kcat(&self.0[node], topic, &["-L"]).await.ok()?;
            let mut metadata: Value = serde_json::from_str(&text).ok()?;
            let partitions = Vec::deserialize(metadata.pointer_mut("/topics/0/partitions")?.take()).ok()?;
            (!partitions.is_empty() && condition(&partitions)).then_some(partitions)
        };
        poll(CHANGE_LIMIT, Duration::from_secs(1), found).await
    }

    /// Waits until every partition of the topic has a leader, and all its replicas are in sync.
    pub async fn healthy(&self, topic: &str) -> Result<Vec<Partition>> {
        let is_healthy = |it: &Partition| it.leader().is_some() && it.isrs.len() == it.replicas.len();
        let partitions = self.wait_until((0, topic), |all| all.iter().all(is_healthy)).await;
        partitions
            .with_context(|| format!("the replicas of {topic} were not in sync within {CHANGE_LIMIT:?}"))
    }

    /// Returns every record of the topic. The records of one partition are in order.
    pub async fn read(&self, topic: &str) -> Result<Vec<Received>> {
        #[derive(Deserialize)]
        struct Record {
            partition: i32,
            /// The time at which the relay handed the record to its client.
            ts: i64,
            /// Names and values in turn.
            headers: Vec<String>,
            payload: String,
        }
        // When one record times out, librdkafka starts a new producer epoch, and the brokers no longer recognise
        // its retries of other records. Such a copy has the timestamp of the original.
        let mut sends = HashSet::new();
        let received = |line| {
            let Record { partition, ts, headers, payload } = serde_json::from_str(line)?;
            let header = |name: &str| headers.chunks(2).find(|pair| pair[0] == name)?.last().cloned();
            let event_id = header("ce_id").context("a record has no header ce_id")?;
            let resent = !sends.insert((event_id.clone(), ts));
            Ok(Received {
                event_id,
                body: payload,
                marked: header("consign-repeat").is_some(),
                partition,
                resent,
                outbox: None,
            })
        };
        let text = kcat(&self.addresses(), topic, &["-C", "-o", "beginning", "-e"]).await?;
        text.lines().map(received).collect()
    }
}

async fn kcat(addresses: &str, topic: &str, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new("kcat");
    command.args(["-J", "-q", "-b", addresses, "-t", topic]).args(arguments);
    Ok(tokio::task::spawn_blocking(move || output(&mut command)).await??)
}
