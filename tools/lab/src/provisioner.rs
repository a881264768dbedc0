//! Creates and removes the sandbox of each side.

mod topic;

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use consign::draw::SystemDraw;
use consign_amqp::Connection;
use consign_broker::embedded;
use consign_broker::rabbitmq::{Binding, Exchange, ExchangeKind, Queue, QueueKind, Topology};
use consign_config::ConnectionUrl;
use consign_config::scratch::Scratch;
use consign_core::time::RandomSource;
use consign_core::value::ValueType;
use consign_store::mapping::{ComparisonColumn, Identifier, MarkerMapping, OutboxMapping};
use consign_store::{PayloadColumn, Schema};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection as _};

use super::database::Database;
use super::queue::ROUTE;
use super::sandbox::{Address, Backend, Broker, Cluster, Sandbox, Store};
use super::scenario::Scenario;
use super::servers::Servers;

/// The business tables. `points_entry` has no unique key, so that duplicate effects are visible.
const BUSINESS: &str = "
CREATE TABLE purchase_order (id BIGINT PRIMARY KEY, user_id BIGINT NOT NULL, amount BIGINT NOT NULL,
                             version BIGINT NOT NULL, status VARCHAR(16) NOT NULL);
CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL);
CREATE TABLE points_entry (order_id BIGINT NOT NULL, user_id BIGINT NOT NULL, amount BIGINT NOT NULL);
CREATE TABLE order_copy (order_id BIGINT PRIMARY KEY, amount BIGINT NOT NULL, version BIGINT NOT NULL);
CREATE TABLE processed_message (message_id VARCHAR(64) PRIMARY KEY);
CREATE TABLE message_to_send (id BIGINT PRIMARY KEY, body VARCHAR(200) NOT NULL, status VARCHAR(16) NOT NULL);
CREATE TABLE arrived_message (message_id VARCHAR(64) NOT NULL, order_id BIGINT NOT NULL);
CREATE TABLE acknowledged_message (message_id VARCHAR(64) NOT NULL);
INSERT INTO points_account (user_id, points) VALUES (7, 0);";

pub struct Provisioner {
    servers: Servers,
    folder: tempfile::TempDir,
    name: String,
    created: AtomicU32,
    /// Sandboxes on servers that have not been removed yet.
    remaining: Mutex<Vec<Sandbox>>,
}

/// Whether a sandbox starts with its queue binding or topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bindings {
    Present,
    Missing,
}

impl Provisioner {
    pub fn new(servers: Servers) -> anyhow::Result<Self> {
        let folder = tempfile::Builder::new().prefix("consign-lab-").tempdir()?;
        let own =
            SystemDraw.bits().iter().take(4).fold(String::new(), |text, byte| format!("{text}{byte:02x}"));
        Ok(Self {
            servers,
            folder,
            name: format!("consign_lab_{own}"),
            created: AtomicU32::new(0),
            remaining: Mutex::default(),
        })
    }

    /// Checks that every server that these backends need is reachable.
    pub async fn reach(&self, backends: &[Backend]) -> anyhow::Result<()> {
        if backends.iter().any(|backend| backend.needs_servers()) {
            self.execute("SELECT 1".into()).await?;
        }

        if backends.iter().any(|backend| matches!(backend, Backend::RabbitMq | Backend::Redis)) {
            let options = needed(self.servers.rabbitmq.as_ref(), "RabbitMQ")?.rabbitmq()?;
            let connection = Connection::open(&options).await.with_context(|| {
                format!("cannot reach RabbitMQ at {}:{}: check --rabbitmq", options.host, options.port)
            })?;
            connection.close(Duration::from_secs(5)).await;
        }

        if backends.contains(&Backend::RocketMq) {
            let cluster = self.cluster()?;
            let asking = cluster.admin()?;
            asking.masters().await.with_context(|| {
                format!(
                    "cannot reach RocketMQ at {}: check --rocketmq-name-servers and --rocketmq",
                    cluster.name_servers()
                )
            })?;
        }

        if backends.contains(&Backend::Kafka)
            && let Some(reason) = self.kafka(&self.name, 1)?.unreachable().await?
        {
            bail!("cannot reach Kafka: check --kafka: {reason}");
        }

        if backends.contains(&Backend::Redis) {
            let address = needed(self.servers.redis.as_ref(), "Redis")?;
            super::cache::connect(address).await.context("cannot reach Redis: check --redis")?;
        }
        Ok(())
    }

    fn cluster(&self) -> anyhow::Result<&Cluster> {
        self.servers.rocketmq.as_ref().context("no RocketMQ URL was given: pass --rocketmq")
    }

    fn kafka(&self, name: &str, partitions: u32) -> anyhow::Result<Scratch> {
        let topic = self.servers.kafka.as_ref().and_then(|cluster| cluster.scratch(name, Some(partitions)));
        topic.context("no Kafka URL was given: pass --kafka")
    }

    fn server(&self) -> anyhow::Result<&Address> {
        needed(self.servers.database.as_ref(), "database")
    }

    /// Runs a statement on a connection of its own, outside all sandboxes.
    async fn execute(&self, sql: String) -> anyhow::Result<()> {
        let url = database_url(self.server()?)?;
        macro_rules! run {
            ($store:expr, $name:literal, $flag:literal, $port:literal) => {{
                let mut connection = $store.pool().connect_options().connect().await.with_context(|| {
                    format!(
                        "cannot reach {} at {}:{}: check {}",
                        $name,
                        url.host,
                        url.port.unwrap_or($port),
                        $flag
                    )
                })?;
                sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut connection).await?;
                Ok(connection.close().await?)
            }};
        }
        match Database::open(&Store::Server(Address::plain(url.expose()))).await? {
            Database::MySql(store) => run!(store, "MySQL", "--mysql", 3306),
            Database::Postgres(store) => run!(store, "PostgreSQL", "--postgres", 5432),
            Database::Sqlite(..) => bail!("a SQLite file has no databases"),
        }
    }

    pub async fn create(&self, backend: Backend, id: Scenario) -> anyhow::Result<Sandbox> {
        let bindings = id.bindings();
        let messages = id.messages();
        let number = self.created.fetch_add(1, Ordering::Relaxed);
        let name = format!("{}_{number}", self.name);
        let sandbox = match backend {
            Backend::Embedded | Backend::Effects => Sandbox {
                store: Store::File(self.folder.path().join(format!("{name}.db"))),
                broker: Broker::File(self.folder.path().join(format!("{name}-queue.db"))),
                redis: None,
                name,
                messages,
            },
            Backend::RabbitMq | Backend::Redis | Backend::RocketMq | Backend::Kafka => {
                self.on_servers(backend, name, id)?
            }
        };
        if let Store::Server(_) = &sandbox.store {
            self.remaining.lock().unwrap_or_else(PoisonError::into_inner).push(sandbox.clone());
            let denied = "cannot create a temporary database: the user needs CREATE and DROP (MySQL) or CREATEDB (PostgreSQL)";
            self.execute(format!("CREATE DATABASE {}", sandbox.name)).await.context(denied)?;
        }
        self.create_tables_and_queue(&sandbox, bindings).await?;
        Ok(sandbox)
    }

    fn on_servers(&self, backend: Backend, name: String, id: Scenario) -> anyhow::Result<Sandbox> {
        let address = self.server()?;
        let mut url = database_url(address)?;
        url.path = Some(name.clone());
        Ok(Sandbox {
            store: Store::Server(Address { url: url.expose(), ..address.clone() }),
            broker: match backend {
                Backend::RocketMq => Broker::RocketMq(self.cluster()?.clone()),
                Backend::Kafka => Broker::Kafka(self.kafka(&name, id.partitions())?),
                Backend::Embedded | Backend::Effects | Backend::RabbitMq | Backend::Redis => {
                    Broker::RabbitMq(needed(self.servers.rabbitmq.as_ref(), "RabbitMQ")?.clone())
                }
            },
            redis: self.servers.redis.clone().filter(|_| backend == Backend::Redis),
            name,
            messages: id.messages(),
        })
    }

    /// Removes the sandboxes that an interrupted or failed run left on servers.
    pub async fn clear(&self) -> anyhow::Result<()> {
        let remaining = std::mem::take(&mut *self.remaining.lock().unwrap_or_else(PoisonError::into_inner));
        for sandbox in &remaining {
            self.remove(sandbox).await.with_context(|| format!("cannot remove {}", sandbox.name))?;
        }
        Ok(())
    }

    async fn create_tables_and_queue(&self, sandbox: &Sandbox, bindings: Bindings) -> anyhow::Result<()> {
        let database = Database::open(&sandbox.store).await?;
        database.script(BUSINESS).await?;
        let columns = ["user_id", "amount"].map(|name| ComparisonColumn {
            name: Identifier::column(name).expect("the column name is valid"),
            kind: ValueType::Integer,
        });
        let schema = Schema::new(database.store())
            .with_outbox(OutboxMapping::default(), PayloadColumn::Json)
            .with_markers(MarkerMapping::default())
            .with_comparison(columns.into());
        match &sandbox.store {
            Store::File(_) => schema.with_effects().with_requests().apply().await?,
            Store::Server(_) => schema.with_transactions().apply().await?,
        };
        database.close().await;

        match &sandbox.broker {
            Broker::File(path) => {
                embedded::Queue::open(path).await?.declare(&sandbox.name, &[]).await?;
            }
            Broker::RabbitMq(_) => {
                topology(&sandbox.name, Bindings::Missing).apply(&sandbox.rabbitmq()?).await?;
            }
            // A topic has no separate bindings, so `bind` creates all of it.
            Broker::RocketMq(_) | Broker::Kafka(_) => {}
        }
        if bindings == Bindings::Present {
            bind(sandbox).await?;
        }
        Ok(())
    }

    pub async fn remove(&self, sandbox: &Sandbox) -> anyhow::Result<()> {
        if let Store::Server(address) = &sandbox.store {
            let force = if address.is_postgres() { "WITH (FORCE)" } else { "" };
            self.execute(format!("DROP DATABASE IF EXISTS {} {force}", sandbox.name)).await?;
        }
        match &sandbox.broker {
            Broker::File(_) => {}
            Broker::RabbitMq(_) => {
                let connection = Connection::open(&sandbox.rabbitmq()?).await?;
                let channel = connection.open_channel().await?;
                channel.queue_delete(&sandbox.name, false, false).await?;
                channel.exchange_delete(&sandbox.name, false).await?;
                connection.close(Duration::from_secs(5)).await;
            }
            Broker::RocketMq(cluster) => topic::remove(sandbox, cluster).await?,
            Broker::Kafka(topic) => topic.delete().await?,
        }
        let mut remaining = self.remaining.lock().unwrap_or_else(PoisonError::into_inner);
        remaining.retain(|other| other.name != sandbox.name);
        Ok(())
    }
}

/// Binds the sandbox's queue or creates its topic, as an operator would.
pub async fn bind(sandbox: &Sandbox) -> anyhow::Result<()> {
    match &sandbox.broker {
        Broker::File(path) => embedded::Queue::open(path).await?.declare(&sandbox.name, &[ROUTE]).await?,
        Broker::RabbitMq(_) => topology(&sandbox.name, Bindings::Present).apply(&sandbox.rabbitmq()?).await?,
        Broker::RocketMq(cluster) => topic::make(sandbox, cluster).await?,
        Broker::Kafka(topic) => topic.create().await?,
    }
    Ok(())
}

fn topology(name: &str, bindings: Bindings) -> Topology {
    let mut queue = Queue::durable(name, QueueKind::Classic);
    if bindings == Bindings::Present {
        queue.bindings = vec![Binding { exchange: name.into(), key: ROUTE.into() }];
    }
    Topology { exchanges: vec![Exchange::durable(name, ExchangeKind::Topic)], queues: vec![queue] }
}

fn needed<'a>(address: Option<&'a Address>, action: &str) -> anyhow::Result<&'a Address> {
    address.with_context(|| format!("no {action} URL was given"))
}

fn database_url(address: &Address) -> anyhow::Result<ConnectionUrl> {
    let mut url = ConnectionUrl::parse(&address.url, |_| None)
        .map_err(|invalid| anyhow!("the database url {invalid}"))?;
    if url.scheme == "mariadb" {
        url.scheme = "mysql".into();
    }
    Ok(url)
}
