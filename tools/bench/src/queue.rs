//! A benchmark's own quorum queue on RabbitMQ, its own topic on Kafka or RocketMQ, or its own SQS queue.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::{Context, bail};
use consign::adapters::{AnyDestination, AnySource};
use consign::clock::ProcessClock;
use consign_broker::rocketmq::Admin;
use consign_config::scratch::Scratch;
use consign_config::{Config, ConnectionUrl, DestinationConfig, Reads, RocketMqConfig};
use consign_core::delivery::{Delivery, Receipt};
use consign_core::inbox::Failed;
use consign_core::outcome::Proof;
use consign_core::ports::{Destination, Readiness, Source};
use consign_rocketmq::TopicKind;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::topic::{self, QUEUES};

/// The brokers from which a benchmark can also consume.
pub const READABLE: &[&str] = &["RabbitMQ", "Kafka"];
/// How long the broker may take to accept or to deliver a message.
const PATIENCE: Duration = Duration::from_mins(1);

/// The option that measures RabbitMQ in the same run.
#[derive(Debug, clap::Args)]
pub struct Against {
    /// Also measure a quorum queue on this RabbitMQ in each round, and report the ratio. Write a password as
    /// ${VARIABLE}, in single quotes.
    #[arg(long, value_name = "AMQP_URL")]
    against: Option<String>,
}

impl Against {
    /// Checks the URL, and deletes any queue that an interrupted run left.
    pub async fn queue(&self, name: &str) -> anyhow::Result<Option<Queue>> {
        let Some(url) = &self.against else { return Ok(None) };
        let url = ConnectionUrl::parse(url, |name| std::env::var(name).ok()).map_err(anyhow::Error::msg);
        let server =
            url.and_then(|url| Scratch::server("rabbitmq", url.expose())).context("invalid --against")?;
        let queue = Queue::on(&server, name)?;
        queue.delete().await.context("cannot use the RabbitMQ of --against")?;
        Ok(Some(queue))
    }
}

/// A queue or topic that receives every message. Its name is also the route key.
#[derive(Clone)]
pub struct Queue {
    pub scratch: Scratch,
    /// Kafka runs in a JVM, which is slow until it has compiled its code.
    pub is_kafka: bool,
    /// Counts this process's requests, if the broker charges for each.
    pub request_counter: Option<fn() -> u64>,
    rocketmq: Option<std::sync::Arc<(Admin, RocketMqConfig)>>,
}

impl Queue {
    /// Uses the first destination on one of these brokers. `bench` names the command in error messages.
    pub fn of(config: &Config, name: &str, bench: &str, brokers: &[&str]) -> anyhow::Result<Self> {
        let fits =
            |it: &DestinationConfig| brokers.iter().any(|broker| broker.eq_ignore_ascii_case(it.kind()));
        let titles = brokers.join(" and ");
        let types = brokers.join(" or ").to_lowercase();
        let mut all = config.destinations.iter();
        match (all.clone().find(|(_, it)| fits(it)), all.find(|(_, it)| it.reads() == Reads::Groups)) {
            (Some((destination, DestinationConfig::RocketMq(cluster))), _) => {
                let further: Vec<String> = cluster.proxies.iter().skip(1).map(ToString::to_string).collect();
                let accepted: Vec<&str> = cluster.accepted.iter().map(|status| status.name()).collect();
                let keys = format!(
                    "type = \"rocketmq\"\nendpoints = {further:?}\naccept_statuses = {accepted:?}\n\
                     topic = [{{ name = \"{name}\", queues = {QUEUES} }}]"
                );
                let rocketmq = (topic::admin(destination, cluster, bench)?, cluster.as_ref().clone());
                let scratch = Scratch::new(name, cluster.url.expose(), &cluster.tls, keys);
                Ok(Self { scratch, is_kafka: false, request_counter: None, rocketmq: Some(rocketmq.into()) })
            }
            (Some((_, destination)), _) => Self::on(destination, name),
            (None, Some((destination, other))) => bail!(
                "destination {destination} is of type {}, and {bench} measures {titles} only: use a config with \
                 a destination of type {types}; bench relay and bench transaction measure RocketMQ",
                other.kind()
            ),
            (None, None) => bail!("no destination is of type {types}: add one, because {bench} needs it"),
        }
    }

    fn on(destination: &DestinationConfig, name: &str) -> anyhow::Result<Self> {
        let scratch =
            destination.scratch(name, None).context("this type of destination cannot be measured")?;
        let request_counter = destination.request_counter();
        Ok(Self { scratch, is_kafka: destination.kind() == "kafka", request_counter, rocketmq: None })
    }

    /// Creates the queue or topic and waits until it accepts messages.
    pub async fn create(&self) -> anyhow::Result<()> {
        match self.rocketmq.as_deref() {
            Some((admin, cluster)) => {
                topic::create(admin, cluster, &self.scratch.name, TopicKind::Normal).await
            }
            None => self.scratch.create().await,
        }
    }

    /// Deletes the queue or topic, if it exists.
    pub async fn delete(&self) -> anyhow::Result<()> {
        match self.rocketmq.as_deref() {
            Some((admin, _)) => Ok(admin.delete_topic(&self.scratch.name).await?),
            None => self.scratch.delete().await,
        }
    }

    /// Empties the queue, so that one round does not affect the next. Nothing reads a RocketMQ topic
    /// or an SQS queue, and SQS refuses the name of a deleted queue for a minute.
    pub async fn renew(&self) -> anyhow::Result<()> {
        if self.rocketmq.is_none() && self.request_counter.is_none() {
            self.delete().await?;
            self.create().await?;
        }
        Ok(())
    }

    /// Returns the config sections that route all events to this queue.
    pub fn sections(&self) -> String {
        let section = self.scratch.section();
        let name = &self.scratch.name;
        format!("{section}[[route]]\nevent_type = \"*\"\ndestination = \"{name}\"\nkey = \"{name}\"\n")
    }

    /// Opens a destination in this process, and waits until it accepts messages.
    pub async fn destination(&self, clock: ProcessClock) -> anyhow::Result<AnyDestination> {
        let destination = self.scratch.open().await?.destination("consign", clock).await?;
        let mut readiness = Readiness::Unavailable(String::new());
        while readiness != Readiness::Accepting {
            let change = timeout(PATIENCE, destination.readiness_after(&readiness));
            readiness = change.await.context("cannot reach the broker within a minute")?;
        }
        Ok(destination)
    }

    pub async fn source(&self, prefetch: u16) -> anyhow::Result<AnySource> {
        Ok(self.scratch.open().await?.source(&self.scratch.name, prefetch.try_into()?, 64 << 20).await?)
    }

    /// Passes the JSON payload of every delivery to `record`, until the task is aborted.
    pub async fn read<P: DeserializeOwned>(self, prefetch: u16, record: impl Fn(P)) -> anyhow::Result<()> {
        let mut source = self.source(prefetch).await?;
        while let Some(delivery) = source.next().await {
            let body = &delivery.message.body;
            record(serde_json::from_slice(body).context("the queue holds a message from another sender")?);
            acknowledge(delivery).await;
        }
        Ok(())
    }

    /// Consumes the queue, and fails unless it has this many distinct events.
    pub async fn expect(&self, events: usize) -> anyhow::Result<()> {
        let mut source = self.source(5000).await?;
        let mut ids = HashSet::new();
        while ids.len() < events {
            let Ok(Some(delivery)) = timeout(PATIENCE, source.next()).await else {
                bail!("only {} of {events} SENT events arrived at the broker", ids.len())
            };
            ids.insert(delivery.message.id.clone());
            acknowledge(delivery).await;
        }
        source.close().await;
        Ok(())
    }
}

/// Without an inbox there is no commit to permit an ack, so this uses the dead-letter path to send it.
async fn acknowledge(delivery: Delivery<impl Receipt>) {
    Failed::refused(delivery, "seen").dead_lettered(&Proof::Appended { partition: 0, offset: 0 }).await.ok();
}
