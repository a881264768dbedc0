//! The settings that only a new queue gets, unless its definition states them:
//!
//! - A quorum queue gets a dead-letter queue. RabbitMQ would otherwise drop a message that is rejected, or exceeds the
//!   delivery limit.
//! - The queue of one of consign's consumers gets a single active consumer, because two would reorder its messages.
//!
//! A queue's arguments cannot change, so one that exists without these stays as it is. Only the broker knows which
//! form applies.

use std::time::Duration;

use consign_amqp::ConnectOptions;

use super::broker::{DeclarationMatch, TopologyClient};
use super::delivery_limit::holds_dead_letters;
use super::{DeadLetterStrategy, Overflow, Queue, QueueKind, Topology, TopologyError};

/// The most bytes in a queue's name.
const NAME_BYTES_MAX: usize = 255;

/// A consumer starts after this long, even if the broker has not said which form its queue has.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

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

    /// Gives `queue` a single active consumer if it is new, and its definition leaves that open. A dead-letter queue
    /// gets none, because `basic.get` reads it, which such a quorum queue refuses.
    pub fn prefer_single_active(&mut self, queue: &str) {
        let Some(place) = self.queues.iter().position(|it| it.name == queue) else { return };
        let is_for_dead_letters = holds_dead_letters(&self.queues[place], self)
            || self.queues.iter().any(|it| it.default_dead_queue.as_deref() == Some(queue));
        if let Some(default) = &mut self.queues[place].default_single_active {
            *default = !is_for_dead_letters;
        }
    }

    /// Returns whether `queue` has a single active consumer. If only the broker knows and does not answer, returns
    /// true: a consumer that assumes it merely raises the delivery count of the messages that it holds when it stops.
    pub async fn is_single_active(&self, queue: &str, connect: &ConnectOptions) -> bool {
        self.find_single_active(queue, connect).await.unwrap_or(true)
    }

    /// Like [`Self::is_single_active`], but returns `None` if the broker does not answer.
    pub async fn find_single_active(&self, queue: &str, connect: &ConnectOptions) -> Option<bool> {
        let Some(written) = self.queues.iter().find(|it| it.name == queue) else { return Some(false) };
        if written.default_single_active != Some(true) {
            return Some(written.single_active_consumer);
        }
        let lookup = async {
            let mut broker = TopologyClient::open(connect).await.ok()?;
            Some(resolve_queue(written, &mut broker).await.ok()?.single_active_consumer)
        };
        tokio::time::timeout(LOOKUP_TIMEOUT, Box::pin(lookup)).await.ok().flatten()
    }

    /// Returns the topology with each default that the broker has, or can still get.
    pub(super) async fn resolve(&self, broker: &mut TopologyClient) -> Result<Self, TopologyError> {
        let mut resolved = self.clone();
        for (place, written) in self.queues.iter().enumerate() {
            let queue = resolve_queue(written, broker).await?;
            if let Some(dead) = &written.default_dead_queue
                && queue.dead_letter_key.is_some()
                && self.queues.iter().all(|queue| queue.name != *dead)
            {
                resolved.queues.push(Queue::for_dead_letters(dead));
            }
            resolved.queues[place] = queue;
        }
        Ok(resolved)
    }
}

/// Returns the form that the queue has on the broker, or that it gets if it is new.
async fn resolve_queue(written: &Queue, broker: &mut TopologyClient) -> Result<Queue, TopologyError> {
    if written.default_dead_queue.is_none() && written.default_single_active.is_none() {
        return Ok(written.clone());
    }

    let protected = written.default_dead_queue.as_ref().map(|dead| Queue {
        // The empty name is the default exchange, which routes to the queue that the key names.
        dead_letter_exchange: Some(String::new()),
        dead_letter_key: Some(dead.clone()),
        dead_letter_strategy: Some(DeadLetterStrategy::AtLeastOnce),
        overflow: Some(Overflow::RejectPublish),
        ..written.clone()
    });
    let single_active =
        written.default_single_active.map_or(vec![written.single_active_consumer], |new| vec![new, !new]);

    // The first form is that of a new queue.
    let server = broker.server();
    let mut closest = written.clone();
    for form in protected.into_iter().chain([written.clone()]) {
        for &single_active_consumer in &single_active {
            let form = Queue { single_active_consumer, ..form.clone() };
            match broker.compare_queue(&form, &server).await? {
                DeclarationMatch::Missing | DeclarationMatch::Same => return Ok(form),
                DeclarationMatch::Refused { .. } => return Ok(written.clone()),
                // If no form matches, the error must name a difference that the definition can remove.
                DeclarationMatch::Differs(difference)
                    if difference.argument == "x-single-active-consumer" =>
                {
                    closest.single_active_consumer |= single_active.len() > 1 && difference.found == "true";
                }
                DeclarationMatch::Differs(_) => {}
            }
        }
    }
    Ok(closest)
}
