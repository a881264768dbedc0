//! The backlog and the dead letters that a consumer has at its broker, outside of consign's tables.

use anyhow::Context;
use consign_config::{At, Config, ConsumerConfig};
use consign_socket::internal::lookup;

use crate::places::query_within;

/// The queue to which the broker moves the messages that a consumer rejects, or that exceed the delivery limit.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct DeadQueue<'c> {
    pub consumer: &'c ConsumerConfig,
    pub name: &'c str,
    config: &'c Config,
}

/// Returns the dead-letter queue of each consumer for which the config shows one.
pub fn dead_queues(config: &Config) -> impl Iterator<Item = DeadQueue<'_>> {
    config.consumers.iter().filter_map(|consumer| DeadQueue::of(config, consumer))
}

/// Returns the number of messages that wait in a queue on the consumer's source.
pub async fn depth(config: &Config, consumer: &ConsumerConfig, queue: &str) -> anyhow::Result<u64> {
    let reading = async {
        let inspector = config.destinations[&consumer.source].create_inspector()?;
        match inspector.and_then(|it| it.create_counter()) {
            Some(mut counter) => anyhow::Ok(Some(counter.read_depth(queue).await?)),
            None => Ok(None),
        }
    };
    let depth =
        query_within(lookup::timeout(), reading).await.map_err(anyhow::Error::from).and_then(|answer| {
            answer
                .context("this broker does not report it")?
                .context("the queue does not exist: run `consign topology apply`")
        });
    Ok(depth.with_context(|| format!("cannot read the depth of queue {queue:?}"))?.messages)
}

impl<'c> DeadQueue<'c> {
    /// Returns `None` unless the config shows the consumer's dead-letter queue.
    pub fn of(config: &'c Config, consumer: &'c ConsumerConfig) -> Option<Self> {
        let source = config.destinations.get(&consumer.source)?;
        Some(Self { consumer, name: source.dead_letter_queue(&consumer.queue)?, config })
    }

    pub async fn depth(&self) -> anyhow::Result<u64> {
        depth(self.config, self.consumer, self.name).await
    }

    /// Returns whether the broker may drop a message that an interrupted or failed requeue returns to this queue.
    pub fn may_drop_messages(&self) -> bool {
        !self.config.destinations[&self.consumer.source].keeps_returned_messages(self.name)
    }

    /// Returns the command that moves the messages back.
    pub fn requeue_command(&self) -> String {
        format!("consign dead requeue --consumer {}", self.consumer.consumer.name())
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
