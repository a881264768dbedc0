//! The temporary database, queue and optional Redis prefix in which one side of a scenario runs.

mod cluster;
mod unreachable_database;

use std::num::NonZeroU16;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use consign::adapters::{AnyDestination, AnySource};
use consign::clock::ProcessClock;
use consign_broker::{embedded, rabbitmq, rocketmq};
use consign_config::parts::{self, AnyFilter};
use consign_config::scratch::Scratch;
use consign_config::{ConnectionUrl, TlsFiles};
use consign_filter::{FilterOptions, RedisFilter};
use consign_stub::Stub;
use serde::{Deserialize, Serialize};

pub use cluster::Cluster;
pub use unreachable_database::UnreachableDatabase;

use super::queue::ROUTE;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Backend {
    /// SQLite and the embedded queue.
    Embedded,
    /// SQLite with a stub HTTP provider or an API.
    Effects,
    /// A database server and RabbitMQ.
    RabbitMq,
    /// A database server, RabbitMQ and Redis.
    Redis,
    /// A database server and RocketMQ.
    RocketMq,
    /// A database server and Kafka.
    Kafka,
}

impl Backend {
    pub const ALL: [Self; 6] =
        [Self::Embedded, Self::Effects, Self::RabbitMq, Self::Redis, Self::RocketMq, Self::Kafka];

    pub const fn needs_servers(self) -> bool {
        !matches!(self, Self::Embedded | Self::Effects)
    }

    /// Returns true if the messages of a crashed consumer return only after many seconds.
    pub const fn waits(self) -> bool {
        matches!(self, Self::RocketMq | Self::Kafka)
    }

    /// Returns the name used on the command line and in reports.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Embedded => "embedded",
            Self::Effects => "effects",
            Self::RabbitMq => "rabbitmq",
            Self::Redis => "redis",
            Self::RocketMq => "rocketmq",
            Self::Kafka => "kafka",
        }
    }
}

/// A server URL and its TLS files. Contains secrets and must never be printed.
#[derive(Clone, Serialize, Deserialize)]
pub struct Address {
    pub url: String,
    /// The certificate authorities to trust.
    pub ca: Option<PathBuf>,
    /// The client's certificate and key.
    pub client: Option<(PathBuf, PathBuf)>,
}

/// The location of a side's business tables.
#[derive(Clone, Serialize, Deserialize)]
pub enum Store {
    File(PathBuf),
    Server(Address),
}

/// The location of a side's queue.
#[derive(Clone, Serialize, Deserialize)]
pub enum Broker {
    File(PathBuf),
    RabbitMq(Address),
    RocketMq(Cluster),
    Kafka(Scratch),
}

/// The message type of a side's RocketMQ topic. It also determines whether the group consumes in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Messages {
    Normal,
    Fifo,
    Transaction,
}

/// Connection details for a side's processes. Contains secrets: pass it in the environment and never print
/// it.
#[derive(Clone, Serialize, Deserialize)]
pub struct Sandbox {
    pub store: Store,
    pub broker: Broker,
    pub redis: Option<Address>,
    /// Name of the queue, exchange, topic and group, and the prefix of Redis keys.
    pub name: String,
    pub messages: Messages,
}

/// Time after which the embedded queue redelivers the messages of a crashed consumer.
pub const DELIVERY_LEASE: Duration = Duration::from_millis(1200);
/// How long RocketMQ hides a received message from other consumers: a proxy's default minimum.
pub const INVISIBLE: Duration = Duration::from_secs(10);

impl Sandbox {
    /// Starts a stub provider. Its ledger persists across process runs.
    pub async fn provider(&self) -> anyhow::Result<Stub> {
        let Store::File(path) = &self.store else { anyhow::bail!("the HTTP scenarios run only on SQLite") };
        Stub::start(0, &path.with_extension("ledger")).await
    }

    pub fn rabbitmq(&self) -> anyhow::Result<rabbitmq::ConnectOptions> {
        let Broker::RabbitMq(address) = &self.broker else {
            return Err(anyhow!("this scenario is not running on RabbitMQ"));
        };
        address.rabbitmq()
    }

    pub fn cluster(&self) -> anyhow::Result<&Cluster> {
        let Broker::RocketMq(cluster) = &self.broker else {
            return Err(anyhow!("this scenario is not running on RocketMQ"));
        };
        Ok(cluster)
    }

    /// Returns the route key, which on RocketMQ and Kafka is the topic name.
    pub fn route(&self) -> &str {
        match &self.broker {
            Broker::File(_) | Broker::RabbitMq(_) => ROUTE,
            Broker::RocketMq(_) | Broker::Kafka(_) => &self.name,
        }
    }

    /// Returns the store with its address replaced by a local port.
    fn store_at(&self, port: u16) -> anyhow::Result<Store> {
        let Store::Server(address) = &self.store else {
            return Err(anyhow!("this scenario is not running on a database server"));
        };
        let mut url = ConnectionUrl::parse(&address.url, |_| None)
            .map_err(|invalid| anyhow!("the database url {invalid}"))?;
        "127.0.0.1".clone_into(&mut url.host);
        url.port = Some(port);
        Ok(Store::Server(Address { url: url.expose(), ..address.clone() }))
    }

    /// Opens consign's destination. `proxy_port` is an optional local proxy port.
    pub async fn destination(
        &self,
        clock: ProcessClock,
        proxy_port: Option<u16>,
    ) -> anyhow::Result<AnyDestination> {
        Ok(match &self.broker {
            Broker::File(file) => {
                let queue = embedded::Queue::open(file).await?;
                AnyDestination::Embedded(queue.destination(clock.origin(), "consign/lab"))
            }
            Broker::RabbitMq(address) => {
                let mut connect = address.rabbitmq()?;
                if let Some(port) = proxy_port {
                    redirect(&mut connect, port);
                }
                let options = rabbitmq::DestinationOptions::new(connect, self.name.clone());
                AnyDestination::RabbitMq(Box::new(rabbitmq::RabbitMqDestination::new(
                    options,
                    clock.origin(),
                )))
            }
            Broker::RocketMq(cluster) => {
                // Do not declare the topic: the relay would wait for a missing declared topic without trying
                // to send.
                let options = rocketmq::DestinationOptions::new(cluster.options_through(proxy_port));
                let destination = rocketmq::RocketMqDestination::start(options, clock.origin()).await?;
                AnyDestination::RocketMq(Box::new(destination))
            }
            Broker::Kafka(topic) => topic.open().await?.destination("consign/lab", clock).await?,
        })
    }

    pub async fn source(&self, prefetch: NonZeroU16) -> anyhow::Result<AnySource> {
        Ok(match &self.broker {
            Broker::File(file) => {
                let queue = embedded::Queue::open(file).await?;
                let options = embedded::SourceOptions {
                    queue: self.name.clone(),
                    prefetch: prefetch.get(),
                    lease: DELIVERY_LEASE,
                };
                AnySource::Embedded(Box::new(queue.source(options)))
            }
            Broker::RabbitMq(address) => {
                let connect = address.rabbitmq()?;
                let options = rabbitmq::SourceOptions {
                    connect,
                    queue: self.name.clone(),
                    prefetch,
                    is_single_active: false,
                };
                AnySource::RabbitMq(Box::new(rabbitmq::RabbitMqSource::new(options)))
            }
            Broker::RocketMq(cluster) => {
                let options = rocketmq::SourceOptions {
                    connect: cluster.options(),
                    group: self.name.clone(),
                    topic: self.name.clone(),
                    filter: rocketmq::Filter::All,
                    prefetch,
                    invisible: INVISIBLE,
                    ordered: self.messages == Messages::Fifo,
                    broker_retries: false,
                    dead_letter_topic: true,
                };
                AnySource::RocketMq(Box::new(rocketmq::RocketMqSource::start(options).await?))
            }
            Broker::Kafka(topic) => topic.open().await?.source(&self.name, prefetch, 1 << 20).await?,
        })
    }

    /// Returns the duplicate filter, which is a no-op without Redis.
    pub fn filter(&self) -> anyhow::Result<Arc<AnyFilter>> {
        let Some(address) = &self.redis else {
            return Ok(Arc::new(AnyFilter::None(consign_core::filter::NoFilter)));
        };
        let mut options = FilterOptions::new(address.url.as_str(), Duration::from_hours(1));
        options.prefix.clone_from(&self.name);
        options.ca_file.clone_from(&address.ca);
        Ok(Arc::new(AnyFilter::Redis(Box::new(RedisFilter::new(options)?))))
    }
}

impl Address {
    /// Returns an address without TLS files.
    pub const fn plain(url: String) -> Self {
        Self { url, ca: None, client: None }
    }

    pub fn is_postgres(&self) -> bool {
        self.url.starts_with("postgres")
    }

    pub fn rabbitmq(&self) -> anyhow::Result<rabbitmq::ConnectOptions> {
        let url = ConnectionUrl::parse(&self.url, |_| None)
            .map_err(|invalid| anyhow!("the RabbitMQ url {invalid}"))?;
        let (client_cert, client_key) = self.client.clone().unzip();
        let tls = TlsFiles { ca: self.ca.clone(), client_cert, client_key };
        parts::connect_options(&url, &tls).context("the RabbitMQ URL is invalid")
    }
}

/// Redirects a connection to a local port, but still verifies the certificate against the original host.
pub fn redirect(connect: &mut rabbitmq::ConnectOptions, port: u16) {
    let host = std::mem::replace(&mut connect.host, "127.0.0.1".into());
    connect.port = port;
    if let Some(tls) = &mut connect.tls {
        tls.server_name.get_or_insert(host);
    }
}
