//! Builds RocketMQ clients from the config.
//!
//! Producers and consumers connect to the cluster's gRPC proxies. The admin client uses the classic protocol, and
//! needs `name_servers`. Also derives the topology and the warning about order that `consign doctor` uses.

use std::time::Duration;

use anyhow::Context;
use consign_broker::rocketmq::{
    Admin, AdminOptions, DestinationOptions, MessageType, RocketMqHalves, SourceOptions, Topology,
    Transactions,
};
use consign_core::finding::Finding;
use consign_core::route::DestinationName;
use consign_rocketmq::{Credentials, Options};

use super::TIMEOUT_MAX;
use crate::section::order::OrderPromise;
use crate::{Config, GroupConfig, RocketMqConfig, TransactionConfig};

/// Returns the client options for a cluster.
pub fn connect_options(config: &RocketMqConfig) -> anyhow::Result<Options> {
    let mut options = Options { addresses: config.proxies.clone(), ..Options::default() };
    options.credentials = credentials(config);
    options.tls = (config.url.scheme == "rocketmqs").then(|| config.tls.options());
    for (key, value) in &config.url.query {
        let seconds = || {
            let seconds: u16 = value.parse().with_context(|| format!("{key} is not a number of seconds"))?;
            anyhow::Ok(Duration::from_secs(seconds.min(TIMEOUT_MAX).into()))
        };
        match key.as_str() {
            "access_points_only" => options.access_points_only = value == "true",
            "connection_timeout" => options.connection_timeout = seconds()?,
            "request_timeout" => options.request_timeout = seconds()?,
            // Validation rejects other parameters. Do not quote the name: it may be the rest of a secret.
            _ => anyhow::bail!("the RocketMQ URL has an unknown query parameter"),
        }
    }
    Ok(options)
}

fn credentials(config: &RocketMqConfig) -> Option<Credentials> {
    let (Some(user), Some(secret)) = (&config.url.user, &config.url.password) else { return None };
    Some(Credentials { access_key: user.clone(), secret_key: secret.for_client() })
}

pub(super) fn destination_options(config: &RocketMqConfig) -> anyhow::Result<DestinationOptions> {
    let mut options = DestinationOptions::new(connect_options(config)?);
    let relayed = config.topics.iter().filter(|topic| config.may_send_to(topic));
    options.topics = relayed.map(|topic| topic.name.clone()).collect();
    options.message_type = config.message_type;
    options.accepted.clone_from(&config.accepted);
    options.empty_body = config.empty_body;
    options.message_ids = config.message_ids;
    options.body_bytes_max = config.message_bytes_max.unwrap_or(options.body_bytes_max);
    Ok(options)
}

pub(super) fn source_options(connect: &Options, group: &GroupConfig) -> SourceOptions {
    SourceOptions {
        invisible: group.invisible,
        ordered: group.ordered,
        broker_retries: group.broker_retries,
        dead_letter_topic: group.dead_letter_topic,
        ..SourceOptions::new(connect.clone(), &group.name, group.subscription.clone())
    }
}

/// Starts the client for half messages, which RocketMQ hides until their transaction commits. It receives the
/// broker's status checks for the configured transaction topics.
pub async fn halves(
    config: &RocketMqConfig,
    transaction: &TransactionConfig,
) -> anyhow::Result<RocketMqHalves> {
    let topics = transaction.topics.iter().cloned();
    Ok(RocketMqHalves::start(&connect_options(config)?, topics, transaction.first_check).await?)
}

/// Returns an admin client, or `None` if no name server is configured.
pub fn admin(config: &RocketMqConfig) -> anyhow::Result<Option<Admin>> {
    if config.name_servers.is_empty() {
        return Ok(None);
    }
    let addresses: Vec<String> = config.name_servers.iter().map(ToString::to_string).collect();
    let mut options = AdminOptions::new(&addresses.join(";"))?;
    options.proxies = config.remoting_proxies.iter().map(ToString::to_string).collect();
    options.credentials = credentials(config);
    options.tls = config.secure_administration.then(|| config.tls.options());
    Ok(Some(Admin::new(options)))
}

/// Like [`admin`], with the timeout and the retries of lookups.
pub fn lookup_admin(config: &RocketMqConfig) -> anyhow::Result<Option<Admin>> {
    Ok(admin(config)?.map(Admin::for_lookups))
}

/// Warns if the relay publishes in order, but the cluster does not keep the order of this type of message.
pub fn order_lost(config: &Config, name: &DestinationName, cluster: &RocketMqConfig) -> Option<Finding> {
    let promise = OrderPromise::of(config).filter(|_| config.routes.leads_to(name))?;
    let cause = match cluster.message_type {
        MessageType::Normal if cluster.is_classic() => return None,
        MessageType::Normal => "the proxy spreads messages of type normal over their topic's queues",
        MessageType::Delay(_) => "messages of type delay are delivered by their due time",
        MessageType::Fifo => return None,
    };
    let steps = "set message_type = \"fifo\" and use fifo topics; or publish normal messages over the classic protocol, \
                 which keeps the order on an ordinary topic (name_servers without url)";
    Some(promise.warn(format!("destination {name}"), cause, Some(steps)))
}

/// Returns the topics, groups and transaction settings that the cluster must have.
pub fn topology(config: &Config, name: &DestinationName, cluster: &RocketMqConfig) -> Topology {
    let transactions =
        config.transaction.as_ref().filter(|it| it.destination == *name).map(|it| Transactions {
            longest: it.spans.longest(),
            first_check_after: it.first_check,
            send_again: it.send_again,
        });
    let groups = cluster.groups.iter().map(GroupConfig::group).collect();
    Topology { topics: cluster.topics.clone(), groups, transactions }
}
