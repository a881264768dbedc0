//! Batches messages by topic. There is no linger time: messages that arrive while all request slots are busy
//! are sent together in the next request.
//!
//! The RocketMQ destination calls [`ProxyBatches::publish`] for each normal message. One *dispatcher* task collects the
//! messages, sends them to the proxy, and returns each outcome to its caller.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use consign_core::outcome::{Outcome, UnknownReason};
use consign_failpoint as failpoint;
use consign_rocketmq::{Message, Producer};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::accepted::StoredStatus;
use super::outcome::{outcome, refused};

/// Maximum number of concurrent requests.
const REQUESTS_MAX: usize = 6;
/// Maximum number of messages per request.
const MESSAGES_MAX: usize = 64;
/// Maximum bytes per request. The broker limits a batch to `maxMessageSize`, 4 MiB by default.
const BYTES_MAX: usize = 1024 * 1024;
/// Capacity of the dispatcher's channel. Publishers wait when the channel is full.
const WAITING_MAX: usize = 4096;

struct QueuedMessage {
    message: Message,
    bytes: usize,
    deadline: Instant,
    /// Set by the dispatcher on sending, or by the publisher at its deadline. If the publisher is first, the
    /// message is never sent and its outcome is a refusal. Otherwise a timeout leaves the outcome unknown.
    taken: Arc<AtomicBool>,
    answer: oneshot::Sender<Outcome>,
}

/// A handle to the dispatcher task. Dropping it cancels the task and its in-flight requests.
#[derive(Debug)]
pub(super) struct ProxyBatches {
    sender: mpsc::Sender<QueuedMessage>,
    _dispatcher: JoinSet<()>,
}

impl ProxyBatches {
    pub fn start(producer: Producer, accepted: Arc<[StoredStatus]>) -> Self {
        let (sender, waiting) = mpsc::channel(WAITING_MAX);
        let mut dispatcher = JoinSet::new();
        dispatcher.spawn(ProxyDispatcher { producer, accepted, backlog: Backlog::default() }.run(waiting));
        Self { sender, _dispatcher: dispatcher }
    }

    /// Sends the message in a batch with others of its topic, and returns by the deadline.
    pub async fn publish(&self, message: Message, deadline: Instant) -> Outcome {
        let taken = Arc::new(AtomicBool::new(false));
        let (answer, answered) = oneshot::channel();
        let bytes = size(&message);
        let queued = QueuedMessage { message, bytes, deadline, taken: Arc::clone(&taken), answer };
        let exchange = async {
            if self.sender.send(queued).await.is_err() {
                return refused("the destination is closed");
            }
            // The message is now queued for sending or already sent.
            failpoint::pass("publish.before_confirm");
            answered.await.unwrap_or_else(|_| {
                Outcome::Unknown(UnknownReason::ConnectionLost(
                    "the destination was closed during the publish".to_owned(),
                ))
            })
        };
        match timeout_at(deadline, exchange).await {
            Ok(outcome) => outcome,
            Err(_) if taken.swap(true, Ordering::AcqRel) => Outcome::Unknown(UnknownReason::ConfirmTimedOut),
            Err(_) => refused("no request slot became free before the publish deadline"),
        }
    }
}

/// Estimates the bytes that a message adds to a batch.
fn size(message: &Message) -> usize {
    const FRAME_BYTES: usize = 128;
    let properties: usize = message.properties.iter().map(|(name, value)| name.len() + value.len() + 2).sum();
    let keys: usize = message.keys.iter().map(String::len).sum();
    message.body.len() + properties + keys + message.message_id.len() + FRAME_BYTES
}

/// The waiting messages by topic. Topics are served round-robin.
#[derive(Default)]
struct Backlog {
    waiting: HashMap<String, VecDeque<QueuedMessage>>,
    /// The topics in `waiting`, in the order in which they get a request.
    turns: VecDeque<String>,
}

impl Backlog {
    fn push(&mut self, queued: QueuedMessage) {
        let topic = queued.message.topic.clone();
        let queue = self.waiting.entry(topic.clone()).or_default();
        if queue.is_empty() {
            self.turns.push_back(topic);
        }
        queue.push_back(queued);
    }

    fn next(&mut self) -> Option<Vec<QueuedMessage>> {
        let topic = self.turns.pop_front()?;
        let queue = self.waiting.get_mut(&topic)?;
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(queued) = queue.front() {
            if batch.len() == MESSAGES_MAX || (!batch.is_empty() && bytes + queued.bytes > BYTES_MAX) {
                break;
            }
            bytes += queued.bytes;
            batch.extend(queue.pop_front());
        }
        if queue.is_empty() {
            self.waiting.remove(&topic);
        } else {
            self.turns.push_back(topic);
        }
        Some(batch)
    }
}

struct ProxyDispatcher {
    producer: Producer,
    accepted: Arc<[StoredStatus]>,
    backlog: Backlog,
}

impl ProxyDispatcher {
    async fn run(mut self, mut waiting: mpsc::Receiver<QueuedMessage>) {
        let mut requests = JoinSet::new();
        loop {
            tokio::select! {
                queued = waiting.recv() => match queued {
                    Some(queued) => self.backlog.push(queued),
                    None => return,
                },
                Some(_) = requests.join_next() => {}
            }
            // Let concurrent publishers enqueue their messages before the request is built.
            tokio::task::yield_now().await;
            while let Ok(queued) = waiting.try_recv() {
                self.backlog.push(queued);
            }
            while requests.len() < REQUESTS_MAX {
                let Some(batch) = self.backlog.next() else { break };
                let batch = take_unexpired(batch);
                if !batch.is_empty() {
                    requests.spawn(send(self.producer.clone(), Arc::clone(&self.accepted), batch));
                }
            }
        }
    }
}

/// Drops messages whose publish has timed out, and marks the others as sent.
fn take_unexpired(batch: Vec<QueuedMessage>) -> Vec<QueuedMessage> {
    batch.into_iter().filter(|queued| !queued.taken.swap(true, Ordering::AcqRel)).collect()
}

async fn send(producer: Producer, accepted: Arc<[StoredStatus]>, batch: Vec<QueuedMessage>) {
    // The request uses the latest deadline. Each publish enforces its own deadline separately.
    let Some(deadline) = batch.iter().map(|queued| queued.deadline).max() else { return };
    let messages: Vec<Message> = batch.iter().map(|queued| queued.message.clone()).collect();
    let alone = messages.len() == 1;
    let results = producer.send_many(messages, deadline).await;
    let outcomes = results.into_iter().map(|result| outcome(result, &accepted));
    let mut suspects = Vec::new();
    for (queued, outcome) in batch.into_iter().zip(outcomes) {
        // The broker rejects a batch as a whole without naming the cause, so retry each message individually.
        if !alone && matches!(outcome, Outcome::Rejected { .. }) {
            suspects.push(queued);
        } else {
            let _ = queued.answer.send(outcome);
        }
    }
    for QueuedMessage { message, deadline, answer, .. } in suspects {
        let result = Box::pin(producer.send(message, deadline)).await;
        let _ = answer.send(outcome(result, &accepted));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queued(topic: &str, id: usize, bytes: usize) -> QueuedMessage {
        let message = Message { topic: topic.into(), message_id: id.to_string(), ..Message::default() };
        QueuedMessage {
            message,
            bytes,
            deadline: Instant::now(),
            taken: Arc::default(),
            answer: oneshot::channel().0,
        }
    }

    fn ids(batch: &[QueuedMessage]) -> Vec<&str> {
        batch.iter().map(|queued| queued.message.message_id.as_str()).collect()
    }

    #[tokio::test]
    async fn a_batch_has_one_topic_and_topics_take_turns() {
        let mut backlog = Backlog::default();
        for (id, topic) in ["a", "b", "a", "b", "a"].into_iter().enumerate() {
            backlog.push(queued(topic, id, 10));
        }

        assert_eq!(ids(&backlog.next().unwrap()), ["0", "2", "4"]);
        assert_eq!(ids(&backlog.next().unwrap()), ["1", "3"]);
        assert!(backlog.next().is_none() && backlog.waiting.is_empty());
    }

    #[tokio::test]
    async fn a_batch_ends_before_it_has_too_many_messages_or_bytes() {
        let mut backlog = Backlog::default();
        for id in 0..=MESSAGES_MAX {
            backlog.push(queued("many", id, 10));
        }
        for (id, bytes) in [BYTES_MAX / 2, BYTES_MAX / 2, 1, 2 * BYTES_MAX, 1].into_iter().enumerate() {
            backlog.push(queued("large", id, bytes));
        }

        let mut batches = std::iter::from_fn(|| backlog.next().map(|batch| batch.len()));

        assert_eq!(batches.by_ref().take(2).collect::<Vec<_>>(), [MESSAGES_MAX, 2]);
        assert_eq!(batches.collect::<Vec<_>>(), [1, 1, 1, 1], "the oversized message is sent alone");
    }

    #[tokio::test]
    async fn a_message_whose_publish_timed_out_is_not_sent() {
        let kept = queued("t", 0, 1);
        let gone = queued("t", 1, 1);
        gone.taken.store(true, Ordering::Release);

        let batch = take_unexpired(vec![kept, gone]);

        assert_eq!(ids(&batch), ["0"]);
        assert!(batch[0].taken.load(Ordering::Acquire), "the remaining message is marked as sent");
    }
}
