//! Faults of a Kafka cluster. Each one checks that it had its effect, and that it cost no event an attempt.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;

use crate::kafka::{Cluster, Partition};
use crate::servers::KAFKA_CLUSTER;
use crate::stage::Stage;

/// The topic has one partition, whose leader coordinates every consumer group.
const OFFSETS: &str = "__consumer_offsets";
/// How long the producers write after the nodes have stopped. The cluster notices a lost node after 9 s.
const OUTAGE: Duration = Duration::from_secs(14);
const EVENTS_PER_SECOND: u64 = 20;
/// The attempts that count. An expired lease counts too, but a stalled relay can cause that at any time.
const CHARGED: &str = "FROM consign_attempt WHERE outcome IN ('retry', 'dead')";

/// The nodes that a fault stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The leader of a partition.
    Leader,
    /// The coordinator of the consumer group.
    Coordinator,
    /// Two of the three nodes. The controllers lose their majority too, so the metadata still looks healthy.
    TwoNodes,
    /// One node of a topic with two replicas. Some partitions then reject writes, while others accept them.
    Replica,
}

/// Stops the target with the command `stop` of `cargo xtask services`, which is `kill` or `pause`.
pub async fn inject(stage: &mut Stage, stop: &str, target: Target) -> Result<()> {
    stage.recovered().await?;
    let cluster = Cluster::of(&stage.scenery.broker).await?;
    let topic = if target == Target::Coordinator { OFFSETS.to_owned() } else { stage.name.clone() };
    let partitions = cluster.healthy(&topic).await?;
    let drawn = usize::try_from(stage.random.below(partitions.len() as u64))?;
    let node = partitions[drawn].leader().context("a healthy partition has no leader")?;
    let stopped = [node, (node + 1) % 3].map(|node| KAFKA_CLUSTER[node]);
    let stopped = &stopped[..if target == Target::TwoNodes { 2 } else { 1 }];
    let charged = stage.database.number(&format!("SELECT COUNT(*) {CHARGED}")).await?;

    // Stop the nodes in the middle of a stream of publishes.
    stage.load.grant(10 * EVENTS_PER_SECOND, Duration::from_secs(1));
    sleep(Duration::from_millis(500)).await;
    stage.scenery.broker.run(&[&[stop], stopped].concat()).await?;
    stage.server_kills += if stop == "kill" { stopped.len() as u64 } else { 0 };
    let observed = observe(stage, &cluster, &topic, node, target).await;
    // This also resumes paused nodes.
    stage.scenery.broker.run(&[&["up"], stopped].concat()).await?;
    observed?;

    cluster.healthy(&stage.name).await?;
    cluster.healthy(OFFSETS).await?;
    stage.recovered().await?;
    let details = stage.database.column(&format!("SELECT detail {CHARGED} ORDER BY attempt_id")).await?;
    let new = &details[usize::try_from(charged)?..];
    ensure!(new.is_empty(), "the outage cost {} attempts; the first failed with: {}", new.len(), new[0]);
    Ok(())
}

/// Writes events while `node` is stopped, and checks that the cluster and the relays react as they must.
async fn observe(
    stage: &mut Stage,
    cluster: &Cluster,
    topic: &str,
    node: usize,
    target: Target,
) -> Result<()> {
    let first = stage.load.next_number();
    stage.load.grant(EVENTS_PER_SECOND * OUTAGE.as_secs(), OUTAGE);
    sleep(OUTAGE).await;
    if target != Target::TwoNodes {
        let has_reacted = |all: &[Partition]| {
            all.iter().all(|it| it.leader().is_some_and(|leader| leader != node))
                && (target != Target::Replica || all.iter().any(|it| it.isrs.len() == 1))
        };
        let reacted = cluster.wait_until(((node + 2) % 3, topic), has_reacted).await;
        reacted.context("the cluster did not replace the stopped leader")?;
    }
    let count = async |status: &str| {
        let events = stage.mode.query("SELECT COUNT(*) FROM ledger JOIN outbox_event USING (event_id)");
        stage.database.number(&format!("{events} WHERE number >= {first} AND status {status}")).await
    };
    let sent = count("= 'SENT'").await?;
    let waiting = count("<> 'SENT'").await?;
    eprintln!("torture: during the outage, {sent} events were sent and {waiting} had to wait");
    match target {
        Target::Leader | Target::Coordinator => {
            stage.recovered().await.context("two nodes were not enough to publish and consume")?;
        }
        Target::TwoNodes => ensure!(waiting > 0 && sent == 0, "{sent} events became SENT with one replica"),
        Target::Replica => {
            ensure!(waiting > 0, "all events became SENT, although partitions had one replica");
        }
    }
    Ok(())
}
