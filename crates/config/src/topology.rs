//! Compares the configured exchanges, queues, topics and groups with the brokers, or creates them.

use anyhow::Context;
use consign_broker::rocketmq::without_name_server;
use consign_core::finding::{Finding, Severity};
use consign_core::route::DestinationName;
use consign_store::diagnostic::counted;
use consign_store::sqlite::place;

use crate::{Config, DestinationConfig, parts};

mod order;
pub mod rabbitmq;

/// Compares every destination with the config.
pub async fn check(config: &Config) -> anyhow::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for name in config.destinations.keys() {
        findings.extend(check_destination(config, name).await?);
    }
    Ok(findings)
}

/// Compares one destination with the config.
pub async fn check_destination(config: &Config, name: &DestinationName) -> anyhow::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    match config.destinations.get(name) {
        Some(DestinationConfig::RabbitMq(broker)) => {
            let connect = parts::connect_options(&broker.url, &broker.tls)?;
            let consumers = config.own_consumers().filter(|consumer| consumer.source == *name);
            let topology = consumers.fold(broker.topology.clone(), |topology, consumer| {
                topology.consumed(&consumer.queue, consumer.attempts_max)
            });
            findings.extend(rabbitmq::timeout_in_milliseconds(name, &connect));
            findings.extend(order::findings(config, name, broker));
            findings.extend(topology.check_for(&connect, broker.message_bytes_max).await);
            for finding in rabbitmq::external_queues(config, name, &topology) {
                // Both findings ask for a dead-letter exchange.
                findings
                    .retain(|other| other.code != "delivery-limit-loses" || other.subject != finding.subject);
                findings.push(finding);
            }
        }
        Some(DestinationConfig::RocketMq(cluster)) => {
            findings.extend(parts::rocketmq::order_lost(config, name, cluster));
            match parts::rocketmq::admin(cluster)? {
                Some(admin) => {
                    findings.extend(parts::rocketmq::topology(config, name, cluster).check(&admin).await);
                }
                None => findings.push(without_name_server(name.as_str())),
            }
        }
        Some(DestinationConfig::Embedded(file)) => {
            findings.push(match parts::open_queues(file).await {
                Ok(queue) => {
                    let text = format!(
                        "{} in {}",
                        counted(queue.counts().await?.len(), "queue"),
                        file.path.display()
                    );
                    Finding::fine("embedded-queues", name.as_str(), text)
                }
                Err(error) => Finding::error(
                    "queue-file-unavailable",
                    name.as_str(),
                    error.to_string(),
                    parts::QUEUE_FILE,
                ),
            });
            findings.extend(place::finding(&file.path));
        }
        Some(DestinationConfig::Http(options)) => {
            findings.push(parts::providers::finding(name, options).await);
            findings.extend(parts::providers::outlasts_drain(name, options, config.relay.settings.drain));
        }
        None => {}
    }
    Ok(findings)
}

/// Returns the reason why a broker or provider is unreachable. Returns `None` if it is reachable or local.
pub async fn unreachable(config: &Config, name: &DestinationName) -> Option<String> {
    let findings = match config.destinations.get(name)? {
        DestinationConfig::RabbitMq(broker) => {
            let connect = parts::connect_options(&broker.url, &broker.tls).ok()?;
            consign_broker::rabbitmq::Topology::default().check(&connect).await
        }
        DestinationConfig::RocketMq(cluster) => {
            return parts::rocketmq::admin(cluster)
                .ok()??
                .masters()
                .await
                .err()
                .map(|error| error.to_string());
        }
        DestinationConfig::Http(options) => vec![parts::providers::finding(name, options).await],
        DestinationConfig::Embedded(_) => return None,
    };
    findings.into_iter().find(|finding| finding.severity == Severity::Error).map(|finding| finding.text)
}

/// Returns the errors that [`check`] would report after [`apply`], without changing anything.
pub async fn errors_if_applied(config: &Config) -> anyhow::Result<Vec<Finding>> {
    let mut errors = Vec::new();
    for (name, destination) in &config.destinations {
        let place = || format!("destination {name}");
        match destination {
            DestinationConfig::RabbitMq(broker) => {
                let connect = parts::connect_options(&broker.url, &broker.tls)?;
                let planned = rabbitmq::planned_exchanges(config, &connect);
                errors
                    .extend(broker.topology.errors_if_applied(&connect, &planned).await.with_context(place)?);
            }
            DestinationConfig::RocketMq(cluster) => {
                let Some(admin) = parts::rocketmq::admin(cluster)? else { continue };
                let topology = parts::rocketmq::topology(config, name, cluster);
                errors.extend(topology.errors_if_applied(&admin).await.with_context(place)?);
            }
            DestinationConfig::Http(_) | DestinationConfig::Embedded(_) => {}
        }
    }
    Ok(errors)
}

/// Creates the configured topology at every destination, even if [`errors_if_applied`] reports errors.
pub async fn apply(config: &Config) -> anyhow::Result<()> {
    apply_reporting(config, |line| eprintln!("{line}")).await
}

pub(crate) async fn apply_reporting(config: &Config, report: fn(&str)) -> anyhow::Result<()> {
    for (name, destination) in &config.destinations {
        match destination {
            DestinationConfig::RabbitMq(broker) => {
                let connect = parts::connect_options(&broker.url, &broker.tls)?;
                let topology = &broker.topology;
                topology.apply(&connect).await.with_context(|| format!("destination {name}"))?;
                report(&format!(
                    "topology: {name}: {} and {} are as configured",
                    counted(topology.exchanges.len(), "exchange"),
                    counted(topology.queues.len(), "queue")
                ));
            }
            DestinationConfig::RocketMq(cluster) => {
                let admin = parts::rocketmq::admin(cluster)?.with_context(|| {
                    format!(
                        "destination {name} has no name_servers: add them, or create its topics and groups \
                         manually"
                    )
                })?;
                let topology = parts::rocketmq::topology(config, name, cluster);
                let applied = topology.apply(&admin).await.with_context(|| format!("destination {name}"))?;
                report(&format!(
                    "topology: {name}: {} and {} are as configured (newly created: {} and {})",
                    counted(topology.topics.len(), "topic"),
                    counted(topology.groups.len(), "group"),
                    counted(applied.topics, "topic"),
                    counted(applied.groups, "group")
                ));
            }
            DestinationConfig::Http(_) => {}
            DestinationConfig::Embedded(file) => {
                parts::open_file(file).await?;
                report(&format!(
                    "topology: {name}: the file has {} as configured",
                    counted(file.queues.len(), "queue")
                ));
            }
        }
    }
    Ok(())
}
