//! Creates and deletes the RocketMQ topic and consumer groups of one side.

use std::time::Duration;

use anyhow::ensure;
use consign_broker::rocketmq::{Filter, Group, Subscription, Topic, Topology};
use consign_rocketmq::{Producer, TopicKind};
use tokio::time::Instant;

use crate::queue::reader;
use crate::sandbox::{Cluster, Messages, Sandbox};

/// Redeliveries before a message is dead-lettered. 16 is the broker's default. Ordered groups follow the
/// classic clients, which retry almost without limit.
const RETRIES: u32 = 16;
const RETRIES_ORDERED: u32 = 100_000;
/// Time limit for a new topic to appear. A proxy caches for a while that a topic was missing.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Creates the topic and its groups as consign does, including their start offsets, and waits until the proxy
/// has a route to the topic.
pub async fn make(sandbox: &Sandbox, cluster: &Cluster) -> anyhow::Result<()> {
    let name = &sandbox.name;
    let (kind, ordered) = match sandbox.messages {
        Messages::Normal => (TopicKind::Normal, false),
        Messages::Fifo => (TopicKind::Fifo, true),
        Messages::Transaction => (TopicKind::Transaction, false),
    };
    let retries = if ordered { RETRIES_ORDERED } else { RETRIES };
    let subscriptions = vec![Subscription { topic: name.clone(), filter: Filter::All }];
    let topology = Topology {
        topics: vec![Topic { name: name.clone(), kind: kind.clone(), queues: 1 }],
        groups: vec![
            Group { name: name.clone(), ordered, retries, subscriptions },
            Group { name: reader(name), ordered: false, retries: RETRIES, subscriptions: Vec::new() },
        ],
        transactions: None,
    };
    topology.apply(&cluster.admin()?).await?;

    let producer = Producer::start(&cluster.options(), [name.clone()]).await?;
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let asked = Instant::now() + Duration::from_secs(5);
        let route = Box::pin(producer.route(name, asked)).await;
        if route.is_ok_and(|route| !route.writable.is_empty() && route.accepts.contains(&kind)) {
            break;
        }
        ensure!(Instant::now() < deadline, "the proxy has no route to topic {name} after {TIMEOUT:?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    producer.close().await;
    Ok(())
}

/// Deletes the topic, its groups, and the retry and dead-letter topics that the broker created.
pub async fn remove(sandbox: &Sandbox, cluster: &Cluster) -> anyhow::Result<()> {
    let admin = cluster.admin()?;
    let name = &sandbox.name;
    for group in [name, &reader(name)] {
        admin.delete_group(group).await?;
    }
    let retries = [format!("%RETRY%{name}_{name}"), format!("%RETRY%{name}+{name}"), format!("%DLQ%{name}")];
    for topic in std::iter::once(name).chain(&retries) {
        admin.delete_topic(topic).await?;
    }
    Ok(())
}
