//! The places where events leave traces, of this service and of its neighbours. They are only read, and each fails alone.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use consign_broker::embedded::{self, Look};
use consign_broker::envelope;
use consign_broker::rabbitmq::QueueCounter;
use consign_config::{Config, ConsumerConfig, DestinationConfig, OutboxConfig, RocketMqConfig, parts};
use consign_core::delivery::Message;
use consign_core::event::Event;
use consign_core::operation::Operation;
use consign_core::ports::StoreError;
use consign_store::trace::{TracedDelivery, TracedKey};
use consign_store::{Inbox, Outbox};
use futures_util::future::join_all;

use crate::trace::report::Reason;

/// How long a place may take for one answer while somebody waits.
pub const PATIENCE: Duration = Duration::from_secs(2);

/// What a place answered, or why it did not.
pub type Answer<T> = Result<T, Silence>;

/// Why a place told nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Silence {
    pub reason: Reason,
    pub text: String,
}

/// What a queue tells about a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueLook {
    /// How many messages wait, and for how many consumers.
    Depth { messages: u32, consumers: u32 },
    /// The broker knows none of this name, or does not show it.
    Hidden,
    /// Whether the message is in it.
    Searched(Look),
    /// Where the message is in its topic, and whether the consumer's group has come further.
    Stored { queue: u32, offset: u64, is_passed: bool },
    /// Nothing, and why.
    Untold(&'static str),
}

/// Every outbox and every consumer that a config leads to. Those of a neighbour are called `DATABASE/NAME`.
pub struct Places {
    pub(crate) senders: Vec<Sender>,
    pub(crate) receivers: Vec<Receiver>,
    /// The configs of the neighbours that name one.
    pub(crate) neighbours: BTreeMap<String, Answer<Arc<Config>>>,
}

/// An outbox.
pub(crate) struct Sender {
    pub name: String,
    /// The neighbour whose it is.
    pub neighbour: Option<String>,
    /// That of its own service.
    pub config: Arc<Config>,
    pub outbox: OutboxConfig,
    pub store: Answer<Outbox>,
}

/// A consumer.
#[derive(Clone)]
pub(crate) struct Receiver {
    pub name: String,
    /// That of its own service.
    pub config: Arc<Config>,
    pub consumer: ConsumerConfig,
    pub inbox: Answer<Inbox>,
}

impl Places {
    /// Opens all of them at once, and waits no longer than `patience`.
    pub async fn open(config: &Arc<Config>, patience: Duration) -> Self {
        let neighbours = neighbours(config);
        let others = neighbours.iter().filter_map(|(name, config)| Some((Some(name), config.as_ref().ok()?)));
        let services: Vec<_> = std::iter::once((None, config)).chain(others).collect();
        let (mut senders, mut receivers) = (Vec::new(), Vec::new());
        for (neighbour, config) in services {
            for outbox in config.outboxes.iter().filter(|_| neighbour.is_none() || config.produces()) {
                senders.push(async move {
                    Sender {
                        name: name(neighbour, &outbox.name),
                        neighbour: neighbour.cloned(),
                        config: Arc::clone(config),
                        outbox: outbox.clone(),
                        store: ask_within(patience, parts::outbox_to_look(config, outbox)).await,
                    }
                });
            }
            receivers.push(async move {
                let inbox = ask_within(patience, parts::inbox_to_look(config)).await;
                let receivers = config.consumers.iter().map(|consumer| Receiver {
                    name: name(neighbour, consumer.consumer.name()),
                    config: Arc::clone(config),
                    consumer: consumer.clone(),
                    inbox: inbox.clone(),
                });
                receivers.collect::<Vec<_>>()
            });
        }
        let (senders, receivers) = tokio::join!(join_all(senders), join_all(receivers));
        Self { senders, receivers: receivers.concat(), neighbours }
    }

    /// Whether every place could be opened. One that could not stays closed.
    pub fn are_open(&self) -> bool {
        self.senders.iter().all(|sender| sender.store.is_ok())
            && self.receivers.iter().all(|receiver| receiver.inbox.is_ok())
            && self.neighbours.values().all(Result::is_ok)
    }
}

/// Reads the configs of the neighbours that name one.
pub(crate) fn neighbours(config: &Config) -> BTreeMap<String, Answer<Arc<Config>>> {
    let read = config.neighbours.iter().filter_map(|(name, neighbour)| {
        let unfit =
            |error| Silence { reason: Reason::Unfit, text: format!("database.{name}.config: {error:#}") };
        Some((name.clone(), neighbour.config().transpose()?.map(Arc::new).map_err(unfit)))
    });
    read.collect()
}

/// What an outbox or a consumer is called among those of several services.
pub(crate) fn name(neighbour: Option<&String>, own: &str) -> String {
    neighbour.map_or_else(|| own.to_owned(), |neighbour| format!("{neighbour}/{own}"))
}

impl Receiver {
    /// The event as the consumer gets it, and what it reads out of that or why it cannot. What copies differ in tells nothing here.
    pub fn read(&self, event: &Event) -> (Message, Result<Operation, String>) {
        let message = Message {
            id: Some(event.id.as_str().to_owned()),
            message_type: Some(event.event_type.clone()).filter(|event_type| !event_type.is_empty()),
            headers: envelope::headers(event, "consign"),
            body: event.payload.clone().unwrap_or_default(),
            delivery_count: 1,
            source: self.consumer.queue.clone(),
            ..Message::default()
        };
        let operation = self.consumer.interpreter().operation(&message).map(|(operation, _)| operation);
        (message, operation)
    }

    /// What became of a message.
    pub async fn delivery(&self, message: &Message, operation: Option<&Operation>) -> Answer<TracedDelivery> {
        ask(self.inbox.clone()?.trace(self.consumer.consumer.name(), message, operation)).await
    }

    /// What the consumer met under a key.
    pub async fn key(&self, key: &str) -> Answer<TracedKey> {
        ask(self.inbox.clone()?.trace_key(self.consumer.consumer.name(), key)).await
    }

    /// What its queue tells about a message.
    pub async fn queue(&self, event_id: &str, patience: Duration) -> Answer<QueueLook> {
        let consumer = &self.consumer;
        match self.config.destinations.get(&consumer.source) {
            Some(DestinationConfig::RabbitMq(broker)) => {
                let depth = async {
                    let connect = parts::connect_options(&broker.url, &broker.tls)?;
                    anyhow::Ok(QueueCounter::new(connect, "consign trace").count(&consumer.queue).await?)
                };
                Ok(ask_within(patience, depth).await?.map_or(QueueLook::Hidden, |status| QueueLook::Depth {
                    messages: status.messages,
                    consumers: status.consumers,
                }))
            }
            Some(DestinationConfig::Embedded(file)) => {
                ask_within(patience, embedded::look_for(&file.path, &consumer.queue, event_id))
                    .await
                    .map(QueueLook::Searched)
            }
            Some(DestinationConfig::RocketMq(cluster)) => {
                ask_within(patience, stored(cluster, &consumer.queue, event_id)).await
            }
            Some(DestinationConfig::Http(_)) | None => {
                Ok(QueueLook::Untold("its source is not in the config"))
            }
        }
    }
}

/// Where a message is in the topic of a consumer group, and whether the group has passed it.
async fn stored(cluster: &RocketMqConfig, group: &str, event_id: &str) -> anyhow::Result<QueueLook> {
    let (Some(admin), Some(reader)) = (parts::rocketmq::admin(cluster)?, cluster.group(group)) else {
        return Ok(QueueLook::Untold("the config has no name_servers, by which the cluster is asked"));
    };
    let topic = &reader.subscription.topic;
    for broker in admin.masters().await? {
        let copies = admin.copies(&broker.address, topic, event_id).await?;
        if let Some(copy) = copies.last() {
            let (queue, offset) = (copy.queue_id, copy.queue_offset);
            let next = admin.group_offset(&broker.address, group, topic, queue).await?;
            return Ok(QueueLook::Stored {
                queue,
                offset,
                is_passed: next.is_some_and(|next| next > offset),
            });
        }
    }
    Ok(QueueLook::Untold("the cluster finds no copy by its id: it deleted it, or has no index of ids"))
}

/// Waits for an answer as long as a place may take.
pub(crate) async fn ask<T, E: Into<anyhow::Error>>(
    question: impl Future<Output = Result<T, E>>,
) -> Answer<T> {
    ask_within(PATIENCE, question).await
}

/// Waits for an answer no longer than `patience`.
pub async fn ask_within<T, E: Into<anyhow::Error>>(
    patience: Duration,
    question: impl Future<Output = Result<T, E>>,
) -> Answer<T> {
    let answer = tokio::time::timeout(patience, question).await.map_err(|_| {
        let text = format!("no answer within {} s", patience.as_secs());
        Silence { reason: Reason::GaveUp, text }
    });
    answer?.map_err(|error| silence(&error.into()))
}

fn silence(error: &anyhow::Error) -> Silence {
    let reason = match error.chain().find_map(|cause| cause.downcast_ref::<StoreError>()) {
        Some(StoreError::Contended(_)) => Reason::GaveUp,
        Some(StoreError::Schema(_) | StoreError::Data(_) | StoreError::Mismatch(_)) => Reason::Unfit,
        Some(StoreError::Unavailable(_) | StoreError::CommitUnknown(_)) | None => Reason::Away,
    };
    Silence { reason, text: format!("{error:#}") }
}

impl fmt::Display for Silence {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl std::error::Error for Silence {}
