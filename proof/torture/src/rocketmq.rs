//! Reads the topics of a RocketMQ 4 cluster, and changes the role of its masters.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use consign_rocketmq::admin::{Admin, AdminOptions};
use consign_testkit::rocketmq::set_broker_option;
use consign_testkit::waiting::{PATIENCE, poll};
use tokio::time::timeout;

use crate::audit::Received;
use crate::stage::QUERY_TIMEOUT;

/// A message's partition is its queue, plus this number for each earlier master.
pub const PARTITIONS_PER_MASTER: u32 = 100;
/// The role with which the test servers start.
pub const USUAL_ROLE: &str = "ASYNC_MASTER";
/// A group that every broker has.
const GROUP: &str = "TOOLS_CONSUMER";

pub struct Cluster {
    admin: Admin,
    pub masters: Vec<SocketAddr>,
}

impl Cluster {
    pub async fn connect(name_server: &str) -> Result<Self> {
        let admin = Admin::new(AdminOptions { deadline: QUERY_TIMEOUT, ..AdminOptions::new(name_server)? });
        let mut masters = Vec::new();
        for master in admin.masters().await? {
            // Just after its start, a broker of version 4 answers this request with an exception, which `init` reports.
            let has_status = async || admin.runtime(&master.address).await.ok();
            poll(PATIENCE, Duration::from_millis(100), has_status)
                .await
                .context("a master has no runtime status")?;
            masters.push(master.address.parse()?);
        }
        Ok(Self { admin, masters })
    }

    /// Returns every message of the topic. The messages of one queue are in order.
    pub async fn read(&self, topic: &str) -> Result<Vec<Received>> {
        let mut copies = Vec::new();
        for (master, index) in self.masters.iter().map(ToString::to_string).zip(0..) {
            let config = self.admin.topic(&master, topic).await?.context("a master lacks the topic")?;
            for queue in 0..config.read_queues {
                let end = self.admin.end_offset(&master, topic, queue).await?;
                let mut offset = 0;
                while offset < end {
                    let pulled = self.admin.pull(&master, GROUP, topic, queue, offset, 32).await?;
                    ensure!(pulled.next_offset > offset, "queue {queue} of {master} has no message {offset}");
                    offset = pulled.next_offset;
                    for message in pulled.messages {
                        copies.push(Received {
                            event_id: message.property("CE_id").context("a message has no CE_id")?.into(),
                            body: String::from_utf8(message.body.to_vec())?,
                            partition: (index * PARTITIONS_PER_MASTER + queue).try_into()?,
                            ..Received::default()
                        });
                    }
                }
            }
        }
        Ok(copies)
    }

    pub async fn delete_topic(&self, topic: &str) -> Result<()> {
        Ok(self.admin.delete_topic(topic).await?)
    }
}

/// Sets `brokerRole` on a running master.
pub async fn set_role(master: SocketAddr, role: &str) -> Result<()> {
    let answer = timeout(QUERY_TIMEOUT, set_broker_option(master, "brokerRole", role)).await;
    answer
        .with_context(|| format!("{master} did not answer"))?
        .with_context(|| format!("cannot give {master} the role {role}"))
}
