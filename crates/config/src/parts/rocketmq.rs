//! The config's RocketMQ clusters in the adapters' terms.

use std::num::NonZeroU16;
use std::time::Duration;

use anyhow::Context;
use consign::clock::ProcessClock;
use consign_broker::rocketmq::{
    Admin, AdminOptions, DestinationOptions, MessageType, RocketMqDestination, RocketMqHalves,
    RocketMqSource, SourceOptions, Topology, Transactions,
};
use consign_core::finding::{Finding, Severity};
use consign_core::relay::Order;
use consign_core::route::DestinationName;
use consign_rocketmq::{Credentials, Options, TlsOptions};

use crate::destination::TIMEOUT_MAX;
use crate::{Config, ConsumerConfig, GroupConfig, RocketMqConfig, TransactionConfig};

/// The client's options for a cluster.
pub fn connect_options(config: &RocketMqConfig) -> anyhow::Result<Options> {
    let mut options = Options { addresses: config.proxies.clone(), ..Options::default() };
    options.credentials = credentials(config);
    options.tls = (config.url.scheme == "rocketmqs").then(|| tls(config));
    for (key, value) in &config.url.query {
        let seconds = || {
            let seconds: u16 = value.parse().with_context(|| format!("{key} is not a number of seconds"))?;
            anyhow::Ok(Duration::from_secs(seconds.min(TIMEOUT_MAX).into()))
        };
        match key.as_str() {
            "access_points_only" => options.access_points_only = value == "true",
            "connection_timeout" => options.connection_timeout = seconds()?,
            "request_timeout" => options.request_timeout = seconds()?,
            // The config knows no others. The name is not shown: it may be the rest of a secret.
            _ => anyhow::bail!("the cluster's url has an unknown key"),
        }
    }
    Ok(options)
}

fn tls(config: &RocketMqConfig) -> TlsOptions {
    TlsOptions {
        ca_file: config.tls.ca.clone(),
        client_cert: config.tls.client_cert.clone(),
        client_key: config.tls.client_key.clone(),
        server_name: None,
    }
}

fn credentials(config: &RocketMqConfig) -> Option<Credentials> {
    let (Some(user), Some(secret)) = (&config.url.user, &config.url.password) else { return None };
    Some(Credentials { access_key: user.clone(), secret_key: secret.expose().to_owned() })
}

/// Starts a producer for the relay; a proxy that is away is no failure.
pub async fn destination(
    source: String,
    config: &RocketMqConfig,
    clock: ProcessClock,
) -> anyhow::Result<RocketMqDestination> {
    typed_destination(source, config, consign_broker::envelope::JSON.into(), clock).await
}

/// The same with another default content type.
pub(super) async fn typed_destination(
    source: String,
    config: &RocketMqConfig,
    content_type: String,
    clock: ProcessClock,
) -> anyhow::Result<RocketMqDestination> {
    let mut options = DestinationOptions::new(connect_options(config)?);
    options.content_type = content_type;
    let relayed = config.topics.iter().filter(|topic| config.may_send_to(topic));
    options.topics = relayed.map(|topic| topic.name.clone()).collect();
    options.message_type = config.message_type;
    options.accepted.clone_from(&config.accepted);
    options.empty_body = config.empty_body;
    if let Some(bytes) = config.message_bytes_max {
        options.body_bytes_max = bytes;
    }
    options.source = source.into();
    Ok(RocketMqDestination::start(options, clock.origin()).await?)
}

/// Joins a consumer's group, unless members with another subscription are in it.
pub async fn source(config: &RocketMqConfig, consumer: &ConsumerConfig) -> anyhow::Result<RocketMqSource> {
    let place = || format!("consumer {:?}", consumer.consumer.name());
    let group = config
        .group(&consumer.queue)
        .with_context(|| format!("{} reads unknown group {:?}", place(), consumer.queue))?;
    if let Some(admin) = admin(config)? {
        check_members(&admin, &place(), group).await?;
    }
    let prefetch = NonZeroU16::new(consumer.prefetch)
        .with_context(|| format!("{} has prefetch 0: set it to at least 1", place()))?;
    let options = SourceOptions {
        connect: connect_options(config)?,
        group: group.name.clone(),
        topic: group.subscription.topic.clone(),
        filter: group.subscription.filter.clone(),
        prefetch,
        invisible: group.invisible,
        ordered: group.ordered,
        broker_retries: group.broker_retries,
        dead_letter_topic: group.dead_letter_topic,
    };
    Ok(RocketMqSource::start(options).await?)
}

/// A cluster that cannot be asked keeps nobody from consuming.
async fn check_members(admin: &Admin, place: &str, group: &GroupConfig) -> anyhow::Result<()> {
    match group.group().check_members(admin).await {
        Ok(findings) => {
            for Finding { severity, subject, text, fix, .. } in findings {
                if severity == Severity::Error {
                    anyhow::bail!("{place} does not join {subject}: {text}; {fix}");
                }
                tracing::warn!(
                    group = group.name,
                    reason = text,
                    fix,
                    "not every member of the group may be visible"
                );
            }
        }
        Err(error) => {
            tracing::warn!(group = group.name, %error, "whether the group has members with another subscription is not known");
        }
    }
    Ok(())
}

/// Declares the topics of transaction messages that this process answers for.
pub async fn halves(
    config: &RocketMqConfig,
    transaction: &TransactionConfig,
) -> anyhow::Result<RocketMqHalves> {
    let topics = transaction.topics.iter().cloned();
    Ok(RocketMqHalves::start(&connect_options(config)?, topics, transaction.first_check).await?)
}

/// Who administrates the cluster; `None` when no name server is configured.
pub fn admin(config: &RocketMqConfig) -> anyhow::Result<Option<Admin>> {
    if config.name_servers.is_empty() {
        return Ok(None);
    }
    let addresses: Vec<String> = config.name_servers.iter().map(ToString::to_string).collect();
    let mut options = AdminOptions::new(&addresses.join(";"))?;
    options.proxies = config.remoting_proxies.iter().map(ToString::to_string).collect();
    options.credentials = credentials(config);
    options.tls = config.secure_administration.then(|| tls(config));
    Ok(Some(Admin::new(options)))
}

/// What a relay in ordered mode loses at a cluster: it hands events over in order, and only messages of type fifo stay in it.
pub fn order_lost(config: &Config, name: &DestinationName, cluster: &RocketMqConfig) -> Option<Finding> {
    let loses = match cluster.message_type {
        MessageType::Normal => "spread over the queues of their topic",
        MessageType::Delay(_) => "delivered by their time",
        MessageType::Fifo => return None,
    };
    let ordered = config.relay.settings.order != Order::Competing;
    (ordered && config.routes.leads_to(name)).then(|| {
        let word = cluster.message_word();
        Finding::warning(
            "order-lost",
            format!("destination {name}"),
            format!("relay.mode is \"ordered\", and messages of type {word} are {loses}: consumers see no order"),
            "write message_type = \"fifo\" and send to topics of type fifo, or keep a version guard in the consumers",
        )
    })
}

/// What a cluster must look like.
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
