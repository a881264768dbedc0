//! Creates a benchmark's own topic on the configured RocketMQ cluster.

use std::time::Duration;

use anyhow::{Context, ensure};
use consign_broker::rocketmq::Admin;
use consign_config::{RocketMqConfig, parts};
use consign_core::route::DestinationName;
use consign_rocketmq::{Producer, TopicKind};
use tokio::time::Instant;

/// Queues per topic, equal to the default for declared topics.
pub const QUEUES: u32 = 8;
/// Time limit for a new topic to become known to the proxy.
const ROUTE_DEADLINE: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the cluster's admin client. `bench` names the command in error messages.
pub fn admin(destination: &DestinationName, cluster: &RocketMqConfig, bench: &str) -> anyhow::Result<Admin> {
    ensure!(
        !cluster.proxies.is_empty(),
        "destination {destination} has no url: add it, because {bench} needs a RocketMQ proxy"
    );
    consign_config::parts::rocketmq::lookup_admin(cluster)?.with_context(|| {
        format!(
            "destination {destination} has no name_servers: add them, because {bench} needs them to create \
             its topic"
        )
    })
}

/// Creates the topic on every master broker and waits until a proxy has a route to it.
pub async fn create(
    admin: &Admin,
    cluster: &RocketMqConfig,
    name: &str,
    kind: TopicKind,
) -> anyhow::Result<()> {
    admin.create_topic(name, kind, QUEUES).await?;
    let options = parts::rocketmq::connect_options(cluster)?;
    let producer = Producer::start(&options, [name.to_owned()]).await?;
    let end = Instant::now() + ROUTE_DEADLINE;
    while let Err(error) = producer.route(name, Instant::now() + options.request_timeout).await {
        ensure!(
            Instant::now() < end,
            "topic {name} did not become available within {ROUTE_DEADLINE:?}: {error}"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    producer.close().await;
    Ok(())
}
