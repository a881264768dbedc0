//! A minimal queue client for the naive code: publish, receive, acknowledge and requeue.

mod log;
mod topic;

use std::time::Duration;

use anyhow::{Context, bail};
use consign::adapters::AnyReceipt;
use consign_amqp::{Channel, Connection, DeliveryHandle, Properties, Publication, Publisher, Verdict};
use sqlx::SqlitePool;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePoolOptions};
use sqlx::{ConnectOptions as _, Connection as _};
use tokio::time::Instant;

use super::database::Database;
use super::sandbox::{Broker, DELIVERY_LEASE, Sandbox, redirect};

pub use topic::{Topic, acknowledged, reader};

/// The route key of every message.
pub const ROUTE: &str = "OrderPaid";
/// How long a queue must stay empty. A broker redelivers messages only after it notices the consumer's crash.
const QUIET: Duration = Duration::from_millis(600);
const POLL_INTERVAL: Duration = Duration::from_millis(15);
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for the next message to arrive.
const TIMEOUT: Duration = Duration::from_mins(1);

pub struct QueueClient {
    name: String,
    kind: Kind,
}

enum Kind {
    File(SqlitePool),
    RabbitMq { channel: Channel, publisher: Publisher, _connection: Connection },
    RocketMq(Box<Topic>),
    Kafka(Box<log::Log>),
}

/// A received message that is not yet acknowledged or requeued.
pub struct Delivery {
    pub id: String,
    pub body: Vec<u8>,
    handle: Handle,
}

enum Handle {
    Row(i64),
    Delivery(DeliveryHandle),
    Receipt(consign_rocketmq::Handle),
    Record(Box<consign_core::delivery::Delivery<AnyReceipt>>),
}

/// The broker's reply to a publish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The message is in a queue.
    Taken,
    /// No queue is bound for the message, or its topic does not exist.
    NoQueue,
    /// The broker did not reply, or its reply was inconclusive.
    None,
}

impl QueueClient {
    /// Opens the queue. `proxy_port` is an optional local proxy port.
    pub async fn open(
        sandbox: &Sandbox,
        database: &Database,
        proxy_port: Option<u16>,
    ) -> anyhow::Result<Self> {
        let kind = match &sandbox.broker {
            Broker::File(path) => {
                let options = SqliteConnectOptions::new().filename(path).busy_timeout(REPLY_TIMEOUT);
                Kind::File(SqlitePoolOptions::new().max_connections(3).connect_with(options).await?)
            }
            Broker::RabbitMq(_) => {
                let mut options = sandbox.rabbitmq()?;
                if let Some(port) = proxy_port {
                    redirect(&mut options, port);
                }
                let connection = Connection::open(&options).await.context("cannot connect to RabbitMQ")?;
                let channel = connection.open_channel().await?;
                let publisher = connection.open_publisher().await?;
                Kind::RabbitMq { channel, publisher, _connection: connection }
            }
            Broker::RocketMq(_) => {
                Kind::RocketMq(Box::new(Topic::open(sandbox, database, proxy_port).await?))
            }
            Broker::Kafka(topic) => Kind::Kafka(Box::new(log::Log::open(topic).await?)),
        };
        Ok(Self { name: sandbox.name.clone(), kind })
    }

    /// Publishes a message and waits up to `within` for the broker's reply.
    pub async fn publish(&self, id: &str, body: &str, within: Duration) -> anyhow::Result<Answer> {
        match &self.kind {
            Kind::File(file) => {
                let inserting = sqlx::query(
                    "INSERT INTO consign_queue_message (queue, message_id, type, headers, available_at, body)
                     SELECT queue, ?, 'OrderPaid', '[]', CAST(unixepoch('subsec') * 1000 AS INTEGER), ?
                     FROM consign_queue_binding WHERE topic = 'OrderPaid'",
                );
                // A file that stays locked stands for a broker that does not reply. SQLite itself must give up,
                // because an abandoned INSERT would still succeed once the lock is released.
                let options = file.connect_options().as_ref().clone().busy_timeout(within);
                let mut connection = options.connect().await?;
                let inserted = inserting.bind(id).bind(body.as_bytes()).execute(&mut connection).await;
                connection.close().await?;
                match inserted {
                    Ok(inserted) if inserted.rows_affected() == 0 => Ok(Answer::NoQueue),
                    Ok(_) => Ok(Answer::Taken),
                    Err(sqlx::Error::Database(error)) if error.message().contains("locked") => {
                        Ok(Answer::None)
                    }
                    Err(error) => Err(error.into()),
                }
            }
            Kind::RabbitMq { publisher, .. } => {
                let publication = self.publication(id, body);
                match publisher.publish(publication, Instant::now() + within).await {
                    Verdict::Acked { .. } => Ok(Answer::Taken),
                    Verdict::Returned { .. } => Ok(Answer::NoQueue),
                    Verdict::NotSent { reason } => bail!("cannot send the message: {reason}"),
                    Verdict::Nacked
                    | Verdict::TimedOut { .. }
                    | Verdict::ChannelClosed { .. }
                    | Verdict::ConnectionLost { .. } => Ok(Answer::None),
                }
            }
            Kind::RocketMq(topic) => topic.publish(topic.message(id, body), within).await,
            Kind::Kafka(log) => log.publish(id, body).await,
        }
    }

    /// Publishes a message and fails unless the broker accepts it.
    pub async fn send(&self, id: &str, body: &str) -> anyhow::Result<()> {
        match self.publish(id, body, REPLY_TIMEOUT).await? {
            Answer::Taken => Ok(()),
            Answer::NoQueue => bail!("cannot publish message {id}: no queue is bound for it"),
            Answer::None => bail!("the broker did not confirm message {id}"),
        }
    }

    /// Publishes a message without waiting for a reply.
    pub fn send_blindly(&self, id: &str, body: &str) {
        match &self.kind {
            Kind::File(file) => {
                let file = file.clone();
                let name = self.name.clone();
                let id = id.to_owned();
                let body = body.to_owned();
                tokio::spawn(async move {
                    let queue = Self { name, kind: Kind::File(file) };
                    let _ = queue.publish(&id, &body, REPLY_TIMEOUT).await;
                });
            }
            Kind::RabbitMq { publisher, .. } => {
                drop(publisher.publish(self.publication(id, body), Instant::now() + REPLY_TIMEOUT));
            }
            Kind::RocketMq(topic) => topic.send_blindly(topic.message(id, body)),
            Kind::Kafka(_) => unreachable!("no scenario on Kafka ignores the reply"),
        }
    }

    fn publication(&self, id: &str, body: &str) -> Publication {
        let properties =
            Properties { message_id: Some(id.into()), delivery_mode: Some(2), ..Properties::default() };
        Publication {
            exchange: self.name.clone(),
            routing_key: ROUTE.into(),
            properties,
            body: body.to_owned().into(),
        }
    }

    /// Returns the next message, if one is available now.
    pub async fn receive(&self) -> anyhow::Result<Option<Delivery>> {
        match &self.kind {
            Kind::File(file) => {
                let found: Option<(i64, String, Vec<u8>)> = sqlx::query_as(
                    "UPDATE consign_queue_message
                     SET lease_token = 'mine', delivery_count = delivery_count + 1,
                         locked_until = CAST(unixepoch('subsec') * 1000 AS INTEGER) + ?
                     WHERE id = (SELECT id FROM consign_queue_message
                                 WHERE queue = ? AND (locked_until IS NULL
                                     OR locked_until <= CAST(unixepoch('subsec') * 1000 AS INTEGER))
                                 ORDER BY id LIMIT 1)
                     RETURNING id, message_id, body",
                )
                .bind(i64::try_from(DELIVERY_LEASE.as_millis())?)
                .bind(&self.name)
                .fetch_optional(file)
                .await?;
                Ok(found.map(|(row, id, body)| Delivery { id, body, handle: Handle::Row(row) }))
            }
            Kind::RabbitMq { channel, .. } => {
                let Some(delivery) = channel.get(&self.name).await? else { return Ok(None) };
                let id = delivery.properties.ok().and_then(|properties| properties.message_id);
                let handle = Handle::Delivery(delivery.handle);
                Ok(Some(Delivery { id: id.unwrap_or_default(), body: delivery.body.to_vec(), handle }))
            }
            Kind::RocketMq(topic) => Ok(topic.receive(1).await?.pop().map(|received| Delivery {
                id: received.message_id,
                body: received.body.to_vec(),
                handle: Handle::Receipt(received.handle),
            })),
            Kind::Kafka(log) => Ok(log.receive().await?.map(|record| Delivery {
                id: record.message.id.clone().unwrap_or_default(),
                body: record.message.body.to_vec(),
                handle: Handle::Record(Box::new(record)),
            })),
        }
    }

    /// Waits for the next message. Returns `None` once the queue stays empty.
    pub async fn next(&self) -> anyhow::Result<Option<Delivery>> {
        let mut empty_since: Option<Instant> = None;
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            // Skip the long poll if the topic has nothing left.
            let nothing_there =
                matches!(self.kind, Kind::RocketMq(_) | Kind::Kafka(_)) && self.left().await? == 0;
            if !nothing_there && let Some(delivery) = self.receive().await? {
                return Ok(Some(delivery));
            }
            // Remaining messages are leased to a consumer that may have crashed.
            empty_since = (self.left().await? == 0).then(|| empty_since.unwrap_or_else(Instant::now));
            let quiet_time =
                if matches!(self.kind, Kind::File(_) | Kind::Kafka(_)) { Duration::ZERO } else { QUIET };
            if empty_since.is_some_and(|since| since.elapsed() >= quiet_time) {
                return Ok(None);
            }
            tokio::time::sleep(self.poll_interval()).await;
        }
        Ok(None)
    }

    const fn poll_interval(&self) -> Duration {
        match self.kind {
            Kind::File(_) | Kind::RabbitMq { .. } => POLL_INTERVAL,
            Kind::RocketMq(_) | Kind::Kafka(_) => topic::POLL_INTERVAL,
        }
    }

    /// Returns the queue depth. On RabbitMQ this excludes unacknowledged deliveries.
    pub async fn left(&self) -> anyhow::Result<u64> {
        match &self.kind {
            Kind::File(file) => {
                let count: i64 =
                    sqlx::query_scalar("SELECT COUNT(*) FROM consign_queue_message WHERE queue = ?")
                        .bind(&self.name)
                        .fetch_one(file)
                        .await?;
                Ok(count.unsigned_abs())
            }
            Kind::RabbitMq { channel, .. } => {
                Ok(channel.queue_declare_passive(&self.name).await?.messages.into())
            }
            Kind::RocketMq(topic) => topic.left().await,
            Kind::Kafka(log) => log.left().await,
        }
    }

    /// Returns the RocketMQ topic, or an error on other brokers.
    pub fn topic(self) -> anyhow::Result<Topic> {
        match self.kind {
            Kind::RocketMq(topic) => Ok(*topic),
            Kind::File(_) | Kind::RabbitMq { .. } | Kind::Kafka(_) => {
                bail!("this scenario is not running on RocketMQ")
            }
        }
    }

    /// Acknowledges a message and waits until the broker has processed the ack.
    pub async fn ack(&self, delivery: Delivery) -> anyhow::Result<()> {
        match (&self.kind, delivery.handle) {
            (Kind::File(file), Handle::Row(row)) => {
                let sql = "DELETE FROM consign_queue_message WHERE id = ?";
                sqlx::query(sql).bind(row).execute(file).await?;
            }
            (Kind::RabbitMq { .. }, Handle::Delivery(handle)) => {
                handle.ack()?;
                self.left().await?;
            }
            (Kind::RocketMq(topic), Handle::Receipt(handle)) => topic.ack(&delivery.id, handle).await?,
            (Kind::Kafka(log), Handle::Record(record)) => log.ack(*record).await?,
            _ => unreachable!("the delivery came from another kind of broker"),
        }
        Ok(())
    }

    /// Returns a message to the head of the queue.
    pub async fn requeue(&self, delivery: Delivery) -> anyhow::Result<()> {
        match (&self.kind, delivery.handle) {
            (Kind::File(file), Handle::Row(row)) => {
                let sql =
                    "UPDATE consign_queue_message SET locked_until = NULL, lease_token = NULL WHERE id = ?";
                sqlx::query(sql).bind(row).execute(file).await?;
            }
            (Kind::RabbitMq { .. }, Handle::Delivery(handle)) => {
                handle.nack(true)?;
                self.left().await?;
            }
            (Kind::RocketMq(topic), Handle::Receipt(handle)) => topic.requeue(handle).await?,
            _ => unreachable!("no scenario requeues such a delivery"),
        }
        Ok(())
    }
}
