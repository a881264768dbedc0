//! A benchmark's own topic exchange and quorum queue on the configured RabbitMQ.

use std::num::NonZeroU16;
use std::time::Duration;

use anyhow::{Context, bail};
use consign::clock::ProcessClock;
use consign_broker::rabbitmq::{
    self, Binding, ConnectOptions, DestinationOptions, Exchange, ExchangeKind, QueueKind,
    RabbitMqDestination, RabbitMqSource, SourceOptions, Topology,
};
use consign_config::{Config, DestinationConfig, RabbitMqConfig, parts};
use consign_core::inbox::Failed;
use consign_core::outcome::Proof;
use consign_core::ports::{Destination, Readiness, Source};
use serde::de::DeserializeOwned;

use crate::relay_process::destination_sections;

/// An exchange and a queue with the same name. The queue receives every message.
#[derive(Clone)]
pub struct Queue {
    pub name: &'static str,
    pub broker: RabbitMqConfig,
    connect: ConnectOptions,
}

impl Queue {
    /// Uses the first RabbitMQ destination of the config. `bench` names the command in error messages.
    pub fn of(config: &Config, name: &'static str, bench: &str) -> anyhow::Result<Self> {
        let mut rocketmq = None;
        for (destination, settings) in &config.destinations {
            match settings {
                DestinationConfig::RabbitMq(broker) => {
                    let connect = parts::connect_options(&broker.url, &broker.tls)?;
                    return Ok(Self { name, broker: broker.as_ref().clone(), connect });
                }
                DestinationConfig::RocketMq(_) => rocketmq = rocketmq.or(Some(destination)),
                _ => {}
            }
        }
        match rocketmq {
            Some(name) => bail!(
                "destination {name} is of type rocketmq, and {bench} measures RabbitMQ only: use a config with a \
                 destination of type rabbitmq; bench relay and bench transaction measure RocketMQ"
            ),
            None => bail!("no destination is of type rabbitmq: {bench} needs RabbitMQ"),
        }
    }

    pub async fn create(&self) -> anyhow::Result<()> {
        let mut queue = rabbitmq::Queue::durable(self.name, QueueKind::Quorum);
        queue.bindings = vec![Binding { exchange: self.name.into(), key: "#".into() }];
        let exchanges = vec![Exchange::durable(self.name, ExchangeKind::Topic)];
        Ok(Topology { exchanges, queues: vec![queue] }.apply(&self.connect).await?)
    }

    /// Deletes the queue and the exchange, if they exist.
    pub async fn delete(&self) -> anyhow::Result<()> {
        let connection = consign_amqp::Connection::open(&self.connect).await?;
        let channel = connection.open_channel().await?;
        channel.queue_delete(self.name, false, false).await?;
        channel.exchange_delete(self.name, false).await?;
        connection.close(Duration::from_secs(5)).await;
        Ok(())
    }

    /// Returns the config sections that route all events to this queue, with `key` as route key template.
    pub fn sections(&self, key: &str) -> String {
        let settings = format!(
            "type = \"rabbitmq\"\nchannels = {}\nexchange = {{ name = \"{}\", type = \"topic\", durable = true }}",
            self.broker.channels, self.name
        );
        destination_sections(self.name, &self.broker.tls, &settings, key)
    }

    pub fn destination(&self, clock: ProcessClock) -> RabbitMqDestination {
        RabbitMqDestination::new(DestinationOptions::new(self.connect.clone(), self.name), clock.origin())
    }

    pub fn source(&self, prefetch: u16) -> anyhow::Result<RabbitMqSource> {
        let prefetch = NonZeroU16::new(prefetch).context("the prefetch count must be at least 1")?;
        let (connect, queue) = (self.connect.clone(), self.name.into());
        Ok(RabbitMqSource::new(SourceOptions { connect, queue, prefetch }))
    }

    /// Passes the JSON payload of every delivery to `record`, until the task is aborted.
    pub async fn read<P: DeserializeOwned>(self, prefetch: u16, record: impl Fn(P)) -> anyhow::Result<()> {
        let mut source = self.source(prefetch)?;
        while let Some(delivery) = source.next().await {
            let body = &delivery.message.body;
            record(serde_json::from_slice(body).context("the queue holds a message from another sender")?);
            // Without an inbox there is no commit to permit an ack, so use the dead-letter path to send it.
            let seen = Failed::refused(delivery, "seen");
            seen.dead_lettered(&Proof::Appended { partition: 0, offset: 0 }).await.ok();
        }
        Ok(())
    }
}

/// Waits up to a minute until a destination accepts messages.
pub async fn wait_until_ready(destination: &impl Destination) -> anyhow::Result<()> {
    let mut readiness = Readiness::Unavailable(String::new());
    while readiness != Readiness::Accepting {
        let change = tokio::time::timeout(Duration::from_mins(1), destination.readiness_after(&readiness));
        readiness = change.await.context("cannot reach the broker within a minute")?;
    }
    Ok(())
}
