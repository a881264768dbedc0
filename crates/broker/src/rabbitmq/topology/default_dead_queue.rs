//! Gives a dead-letter queue to each new quorum queue whose definition names none. RabbitMQ would otherwise drop a
//! message that is rejected, or exceeds the delivery limit.
//!
//! A queue's arguments cannot change, so one that exists without a dead-letter queue stays as it is. Only the broker knows
//! which of the two forms applies.

use super::broker::{DeclarationMatch, TopologyClient};
use super::delivery_limit::holds_dead_letters;
use super::{DeadLetterStrategy, Overflow, Queue, QueueKind, Topology, TopologyError};

/// The most bytes in a queue's name.
const NAME_BYTES_MAX: usize = 255;

impl Topology {
    /// Names the dead-letter queue `NAME-dead` for each queue that needs one.
    #[must_use]
    pub fn with_default_dead_queues(mut self) -> Self {
        let names: Vec<_> = self.queues.iter().map(|queue| self.default_dead_queue(queue)).collect();
        for (queue, name) in self.queues.iter_mut().zip(names) {
            queue.default_dead_queue = name;
        }
        self
    }

    fn default_dead_queue(&self, queue: &Queue) -> Option<String> {
        // A queue that is meant to discard old messages would move all of them to a queue without a limit.
        let discards = queue.arguments.get("x-message-ttl").is_some()
            || queue.overflow.map_or(queue.is_limited(), |overflow| overflow != Overflow::RejectPublish);
        let needs_one = queue.kind == QueueKind::Quorum
            && !queue.external
            && queue.dead_letter_exchange.is_none()
            && queue.dead_letter_key.is_none()
            && queue.dead_letter_strategy.is_none()
            && queue.delivery_limit != Some(-1)
            && !discards
            && !holds_dead_letters(queue, self);
        Some(format!("{}-dead", queue.name)).filter(|name| needs_one && name.len() <= NAME_BYTES_MAX)
    }

    /// Returns the topology with each default dead-letter queue that the broker has, or can still get.
    pub(super) async fn resolve(&self, broker: &mut TopologyClient) -> Result<Self, TopologyError> {
        let server = broker.server();
        let mut resolved = self.clone();
        for (place, written) in self.queues.iter().enumerate() {
            let Some(dead) = &written.default_dead_queue else { continue };
            let protected = Queue {
                // The empty name is the default exchange, which routes to the queue that the key names.
                dead_letter_exchange: Some(String::new()),
                dead_letter_key: Some(dead.clone()),
                dead_letter_strategy: Some(DeadLetterStrategy::AtLeastOnce),
                overflow: Some(Overflow::RejectPublish),
                ..written.clone()
            };
            let is_protected = match broker.compare_queue(written, &server).await? {
                DeclarationMatch::Missing => true,
                DeclarationMatch::Differs(_) => {
                    broker.compare_queue(&protected, &server).await? == DeclarationMatch::Same
                }
                DeclarationMatch::Same | DeclarationMatch::Refused { .. } => false,
            };
            if is_protected {
                resolved.queues[place] = protected;
                if self.queues.iter().all(|queue| queue.name != *dead) {
                    resolved.queues.push(Queue::for_dead_letters(dead));
                }
            }
        }
        Ok(resolved)
    }
}
