//! The temporary RabbitMQ queue or RocketMQ topic that `bench relay` publishes to.

use anyhow::bail;
use consign::adapters::AnyDestination;
use consign::clock::ProcessClock;
use consign_broker::rocketmq::{Admin, MessageType};
use consign_config::{Config, DestinationConfig, RocketMqConfig, parts};
use consign_rocketmq::TopicKind;

use crate::queue::Queue;
use crate::relay_process::destination_sections;
use crate::topic::{self, QUEUES};

/// Name of the exchange and queue, or of the topic.
pub const NAME: &str = "consign_bench";

pub enum Broker {
    RabbitMq(Box<Queue>),
    RocketMq { config: Box<RocketMqConfig>, admin: Box<Admin> },
}

impl Broker {
    /// Uses the first RabbitMQ or RocketMQ destination of the config.
    pub fn of(config: &Config) -> anyhow::Result<Self> {
        for (name, destination) in &config.destinations {
            match destination {
                DestinationConfig::RabbitMq(_) => {
                    return Ok(Self::RabbitMq(Box::new(Queue::of(config, NAME, "bench relay")?)));
                }
                DestinationConfig::RocketMq(cluster) => {
                    let admin = topic::admin(name, cluster, "bench relay")?;
                    let mut config = cluster.clone();
                    // Measure a plain drain, without the cost of ordered or delayed messages.
                    config.message_type = MessageType::Normal;
                    return Ok(Self::RocketMq { config, admin: Box::new(admin) });
                }
                _ => {}
            }
        }
        bail!("no destination is of type rabbitmq or rocketmq: bench relay needs one of these brokers")
    }

    /// Creates the queue or topic and waits until it accepts messages.
    pub async fn create(&self) -> anyhow::Result<()> {
        match self {
            Self::RabbitMq(queue) => queue.create().await,
            Self::RocketMq { config, admin } => topic::create(admin, config, NAME, TopicKind::Normal).await,
        }
    }

    /// Deletes the queue or topic, if it exists.
    pub async fn remove(&self) -> anyhow::Result<()> {
        match self {
            Self::RabbitMq(queue) => queue.delete().await,
            Self::RocketMq { admin, .. } => Ok(admin.delete_topic(NAME).await?),
        }
    }

    /// Empties the queue so that one round does not slow the next. A topic is a log and does not slow down.
    pub async fn renew(&self) -> anyhow::Result<()> {
        match self {
            Self::RabbitMq(_) => {
                self.remove().await?;
                self.create().await
            }
            Self::RocketMq { .. } => Ok(()),
        }
    }

    /// Returns the URL including its password, for the environment of a relay process.
    pub fn url(&self) -> String {
        match self {
            Self::RabbitMq(queue) => queue.broker.url.expose(),
            Self::RocketMq { config, .. } => config.url.expose(),
        }
    }

    /// Returns a relay's `[destination]` and `[[route]]`. They read the URL from `CONSIGN_BENCH_BROKER_URL`.
    pub fn sections(&self) -> String {
        match self {
            Self::RabbitMq(queue) => queue.sections("{event_type}"),
            Self::RocketMq { config, .. } => {
                let further: Vec<String> = config.proxies.iter().skip(1).map(ToString::to_string).collect();
                let accepted: Vec<&str> = config.accepted.iter().map(|status| status.name()).collect();
                let settings = format!(
                    "type = \"rocketmq\"\nendpoints = {further:?}\naccept_statuses = {accepted:?}\n\
                     topic = [{{ name = \"{NAME}\", queues = {QUEUES} }}]"
                );
                destination_sections(NAME, &config.tls, &settings, NAME)
            }
        }
    }

    /// Returns the route key for an event type.
    pub fn key(&self, event_type: &str) -> String {
        match self {
            Self::RabbitMq(_) => event_type.to_owned(),
            Self::RocketMq { .. } => NAME.to_owned(),
        }
    }

    /// Opens a destination in this process.
    pub async fn destination(&self, clock: ProcessClock) -> anyhow::Result<AnyDestination> {
        Ok(match self {
            Self::RabbitMq(queue) => AnyDestination::RabbitMq(Box::new(queue.destination(clock))),
            Self::RocketMq { config, .. } => {
                let destination = parts::rocketmq::destination(NAME.to_owned(), config, clock).await?;
                AnyDestination::RocketMq(Box::new(destination))
            }
        })
    }
}
