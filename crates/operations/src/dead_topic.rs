//! The dead letters of an external consumer on RocketMQ. Unlike those of a dead-letter queue, consign only counts them.

use anyhow::Context;
use consign_broker::rocketmq::dead_topic::DeadTopicCounter;
use consign_config::{Config, ConsumerConfig};
use consign_core::printed::shell_word;
use consign_socket::lookup;

use crate::places::query_within;

/// The topic `%DLQ%GROUP`.
pub struct DeadTopic {
    pub name: String,
    counter: DeadTopicCounter,
}

impl DeadTopic {
    /// Returns `None` unless the consumer is external, and reads from a RocketMQ cluster whose name servers are known.
    pub fn of(config: &Config, consumer: &ConsumerConfig) -> Option<Self> {
        let source = config.destinations.get(&consumer.source).filter(|_| consumer.is_external())?;
        let counter = source.dead_topic_counter(&consumer.queue)?;
        Some(Self { name: counter.topic.clone(), counter })
    }

    pub async fn depth(&self) -> anyhow::Result<u64> {
        let count = query_within(lookup::timeout(), Box::pin(self.counter.count())).await;
        count.with_context(|| format!("cannot count the messages of topic {:?}", self.name))
    }

    /// Says what to do about the messages.
    pub fn advice(&self) -> String {
        format!(
            "fix the listener, and send their events again; RocketMQ keeps the dead letters until they expire, or until \
             you run `mqadmin deleteTopic -n NAME_SERVER -c CLUSTER -t {}`",
            shell_word(&self.name)
        )
    }
}
