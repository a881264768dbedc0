//! The backlog and the dead letters that a consumer has at its broker, outside of consign's tables.

use std::fmt;

use anyhow::Context;
use consign_broker::admin::{Depth, is_queue_denied, total_lag};
use consign_config::{At, Config, ConsumerConfig};
use consign_core::printed::shell_option;
use consign_core::route::DestinationName;
use consign_socket::lookup;

use crate::places::query_within;

/// The queue to which the broker moves the messages that a consumer rejects, or that exceed the delivery limit.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct DeadQueue<'c> {
    pub consumer: &'c ConsumerConfig,
    pub name: &'c str,
    config: &'c Config,
}

/// The error for the depth of a queue whose broker has no such number.
#[derive(Debug)]
pub(crate) struct NotReported;

impl fmt::Display for NotReported {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("this broker does not report it")
    }
}

/// The error for the depth of a queue that its broker does not know.
#[derive(Debug)]
pub(crate) struct MissingQueue {
    pub name: String,
    text: &'static str,
}

impl fmt::Display for MissingQueue {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.text)
    }
}

/// Returns the dead-letter queue of each consumer for which the config shows one.
pub fn dead_queues(config: &Config) -> impl Iterator<Item = DeadQueue<'_>> {
    config.consumers.iter().filter_map(|consumer| DeadQueue::of(config, consumer))
}

/// Returns the number of messages that wait in a queue on the consumer's source, or the lag of a group.
pub async fn depth(config: &Config, consumer: &ConsumerConfig, queue: &str) -> anyhow::Result<u64> {
    Ok(read_depth(config, &consumer.source, queue).await?.messages)
}

/// Like [`depth`], for any broker, and with the number of readers.
pub(crate) async fn read_depth(
    config: &Config,
    broker: &DestinationName,
    queue: &str,
) -> anyhow::Result<Depth> {
    // If the query succeeds, it gives one of these:
    // - `None`: this broker reports no depths.
    // - `Some(Err(_))`: the account may not read the queue.
    // - `Some(Ok(None))`: the queue or group does not exist.
    // - `Some(Ok(Some(depth)))`.
    let reading = async {
        let Some(inspector) = config.destinations[broker].create_inspector()? else {
            return Ok(None);
        };
        match inspector.create_counter() {
            Some(mut counter) => anyhow::Ok(Some(separate_denial(counter.read_depth(queue).await)?)),
            None => Ok(inspector
                .read_offsets(queue)
                .await?
                .as_deref()
                .map(|it| Ok(total_lag(it).map(Depth::new)))),
        }
    };

    let text = if config.destinations[broker].topic_of(queue).is_some() {
        "the group or its topic does not exist: check their names in the config, and see `consign topology check`"
    } else {
        "the queue does not exist: run `consign topology apply`"
    };
    let depth = query_within(lookup::timeout(), reading)
        .await
        .map_err(anyhow::Error::from)
        .and_then(|answer| answer.context(NotReported)??.context(MissingQueue { name: queue.into(), text }));
    depth.with_context(|| format!("cannot read the depth of queue {queue:?}"))
}

/// Moves a missing permission for a queue to the inner result. Only an outer error counts as a failed query, which
/// can make `consign status` exit with an error. An account with minimal rights must not cause that.
pub(crate) fn separate_denial<T>(answer: anyhow::Result<T>) -> anyhow::Result<anyhow::Result<T>> {
    match answer {
        Err(error) if is_queue_denied(&error) => Ok(Err(error)),
        answer => answer.map(Ok),
    }
}

impl<'c> DeadQueue<'c> {
    /// Returns `None` unless the config shows the consumer's dead-letter queue.
    pub fn of(config: &'c Config, consumer: &'c ConsumerConfig) -> Option<Self> {
        let source = config.destinations.get(&consumer.source)?;
        Some(Self { consumer, name: source.dead_letter_queue(&consumer.queue)?, config })
    }

    pub async fn depth(&self) -> anyhow::Result<u64> {
        let is_optional = self.config.destinations[&self.consumer.source].is_default_dead_queue(self.name);
        match depth(self.config, self.consumer, self.name).await {
            Err(error) if is_optional && error.is::<MissingQueue>() => Ok(0),
            depth => depth,
        }
    }

    /// Returns whether the broker may drop a message that an interrupted or failed requeue returns to this queue.
    pub fn may_drop_messages(&self) -> bool {
        !self.config.destinations[&self.consumer.source].keeps_returned_messages(self.name)
    }

    /// Returns the command that moves the messages back, and requeues no other dead letter.
    pub fn requeue_command(&self) -> String {
        format!(
            "consign dead requeue {} --from-queue",
            shell_option("--consumer", self.consumer.consumer.name())
        )
    }

    /// Moves up to `limit` messages back to the consumer's queue, and adds their number to `moved`, also if it fails.
    pub async fn requeue(&self, limit: u64, moved: &mut u64) -> anyhow::Result<()> {
        let ConsumerConfig { source, queue, .. } = self.consumer;
        let admin =
            self.config.destinations[source].create_admin(At { config: self.config, name: source })?;
        admin
            .context("this broker cannot move messages")?
            .requeue_dead_letters(self.name, queue, limit, moved)
            .await
    }
}
