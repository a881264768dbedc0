//! The broker a backlog is drained to: a queue or a topic of the bench's own on the configured cluster.

use anyhow::bail;
use consign::adapters::AnyDestination;
use consign::clock::ProcessClock;
use consign_broker::rocketmq::{Admin, MessageType};
use consign_config::{Config, DestinationConfig, RocketMqConfig, parts};
use consign_rocketmq::TopicKind;

use crate::queue::Queue;
use crate::relay_process::destination_sections;
use crate::topic::{self, QUEUES};

/// The exchange and the queue, or the topic.
pub const NAME: &str = "consign_bench";

/// The first broker of the config.
pub enum Broker {
    /// An exchange and a quorum queue.
    RabbitMq(Box<Queue>),
    /// A topic.
    RocketMq { config: Box<RocketMqConfig>, admin: Box<Admin> },
}

impl Broker {
    /// The broker that the config names first.
    pub fn of(config: &Config) -> anyhow::Result<Self> {
        for (name, destination) in &config.destinations {
            match destination {
                DestinationConfig::RabbitMq(_) => {
                    return Ok(Self::RabbitMq(Box::new(Queue::of(config, NAME, "bench relay")?)));
                }
                DestinationConfig::RocketMq(cluster) => {
                    let admin = topic::admin(name, cluster, "bench relay")?;
                    let mut config = cluster.clone();
                    // Order and delays cost what they cost; this is the bench of a drain without them.
                    config.message_type = MessageType::Normal;
                    return Ok(Self::RocketMq { config, admin: Box::new(admin) });
                }
                DestinationConfig::Embedded(_) | DestinationConfig::Http(_) => {}
            }
        }
        bail!("no destination is of type rabbitmq or rocketmq: bench relay publishes to a broker")
    }

    /// Makes the queue or topic, and waits until it can be published to.
    pub async fn create(&self) -> anyhow::Result<()> {
        match self {
            Self::RabbitMq(queue) => queue.create().await,
            Self::RocketMq { config, admin } => topic::create(admin, config, NAME, TopicKind::Normal).await,
        }
    }

    /// Removes it; what is not there is no failure.
    pub async fn remove(&self) -> anyhow::Result<()> {
        match self {
            Self::RabbitMq(queue) => queue.delete().await,
            Self::RocketMq { admin, .. } => Ok(admin.delete_topic(NAME).await?),
        }
    }

    /// Relieves the broker of a round's messages, so that they do not burden the next. A topic is a log, which is as fast
    /// with messages as without.
    pub async fn renew(&self) -> anyhow::Result<()> {
        match self {
            Self::RabbitMq(_) => {
                self.remove().await?;
                self.create().await
            }
            Self::RocketMq { .. } => Ok(()),
        }
    }

    /// The url with its secret, for the environment of a process.
    pub fn url(&self) -> String {
        match self {
            Self::RabbitMq(queue) => queue.broker.url.expose(),
            Self::RocketMq { config, .. } => config.url.expose(),
        }
    }

    /// `[destination]` and `[[route]]` of a relay that publishes here; the url comes by `CONSIGN_BENCH_BROKER_URL`.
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

    /// The route key of an event of this type.
    pub fn key(&self, event_type: &str) -> String {
        match self {
            Self::RabbitMq(_) => event_type.to_owned(),
            Self::RocketMq { .. } => NAME.to_owned(),
        }
    }

    /// A destination in this process.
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
