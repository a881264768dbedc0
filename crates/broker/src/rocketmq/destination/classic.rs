//! Publishes to RocketMQ over the classic protocol, which needs name servers and no proxy.
//!
//! This client therefore chooses each message's queue itself. An event's *key* is its aggregate id, whose hash selects
//! one of the topic's queues on one broker. A key keeps its order as long as it keeps that queue. [`crate::rocketmq`]
//! defines RocketMQ's terms.
//!
//! ```text
//! Publish ─► dispatcher ─► the key's queue ─► batch ─► the broker's connection ─► Outcome
//! ```
//!
//! - `dispatcher`: the task that owns all state. It keeps one request in flight for each queue, which keeps the order.
//! - `cluster`: routes, connections and readiness.
//! - `layout`: the queue of a key.
//! - `holds`: refuses the later events of a key until its failed event is retried.
//! - `pauses`: a circuit breaker for each master.
//! - `request`: sends a batch, and isolates a message that fails it.
//! - `outcome`: the meaning of each response.

use std::collections::BTreeMap;

use consign_core::lease::Publish;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode, Readiness, ReportOutcome};
use consign_failpoint as failpoint;
use consign_rocketmq::Kind;
use consign_rocketmq::admin::Admin;
use consign_rocketmq::classic::route::queue_index;
use consign_rocketmq::classic::send::EncodedMessage;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use self::dispatcher::ClassicDispatcher;
use self::outcome::timed_out;
use self::request::{OutcomeSender, QueuedEvent};
use super::DestinationOptions;
use super::mapping::{Mapping, hash_key};
use crate::custom::{Connector, CustomDestination, Opening};

mod cluster;
mod dispatcher;
mod holds;
mod layout;
mod outcome;
mod pauses;
mod request;

/// When the events of a key may go to another broker, where they can overtake the key's earlier events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum KeyMoves {
    /// As with `WithRoute`, and also when the broker fails a request. This is for events without a promise of
    /// order.
    OnFailure,
    /// When the name server no longer lists the broker, as with the Java client.
    #[default]
    WithRoute,
    /// The events wait in the outbox until their broker is back.
    Never,
}

/// What happens to a key while its broker is unavailable.
#[derive(Clone, Debug, Default)]
pub struct KeyPlacement {
    pub moves: KeyMoves,
    /// The topics whose brokers the config lists: those brokers in order, each with its number of queues. The keys
    /// of these topics never move, whatever `moves` says.
    pub fixed: BTreeMap<String, Vec<(String, u32)>>,
}

/// Starts destinations that publish over the classic protocol.
#[derive(Clone, Debug)]
pub struct ClassicConnector {
    /// Has the name servers, the credentials and the TLS settings.
    pub admin: Admin,
    /// Its `connect` is not used.
    pub options: DestinationOptions,
    pub placement: KeyPlacement,
}

impl Connector for ClassicConnector {
    fn open_destination<'a>(&'a self, sender: &'a str, origin: Instant) -> Opening<'a, CustomDestination> {
        Box::pin(async move {
            let mapping = Mapping { source: sender.into(), ..self.options.mapping() };
            // The relay's limit on publishes in flight bounds this channel. Waiting for room could reorder two
            // batches.
            let (arrivals, arrived) = mpsc::unbounded_channel();
            let dispatcher = ClassicDispatcher::new(self);
            let readiness = dispatcher.watch_readiness();
            let mut task = JoinSet::new();
            task.spawn(dispatcher.run(arrived));
            Ok(CustomDestination::new(ClassicDestination {
                mapping,
                origin,
                arrivals,
                readiness,
                _task: task,
            }))
        })
    }
}

struct ClassicDestination {
    mapping: Mapping,
    /// The zero of the relay's clock, from which publish deadlines count.
    origin: Instant,
    arrivals: mpsc::UnboundedSender<Vec<QueuedEvent>>,
    readiness: watch::Receiver<Readiness>,
    /// Dropping it stops the dispatcher.
    _task: JoinSet<()>,
}

impl ClassicDestination {
    /// Encodes the event at `index` of its batch for the dispatcher. Fails with the outcome of an invalid event.
    fn prepare(
        &self,
        mode: PublishMode,
        publish: Publish,
        index: usize,
        arrived_at: Instant,
        outcomes: &OutcomeSender,
    ) -> Result<QueuedEvent, Outcome> {
        let message = self.mapping.message(&publish.event, publish.route.key)?;
        Ok(QueuedEvent {
            message: EncodedMessage::new(&message).map_err(|reason| Outcome::Rejected { reason })?,
            key: hash_key(&publish.event).map(queue_index),
            is_alone: mode == PublishMode::Quarantine || matches!(message.kind, Kind::Delay { .. }),
            id: message.message_id,
            topic: message.topic,
            deadline: self.origin + publish.deadline.since_origin(),
            // The dispatcher numbers the batches as they arrive.
            arrival: 0,
            index,
            arrived_at,
            failed_brokers: Vec::new(),
            may_be_stored: false,
            outcomes: outcomes.clone(),
        })
    }
}

impl Destination for ClassicDestination {
    async fn publish(&self, mode: PublishMode, publish: Publish) -> Outcome {
        let mut result = None;
        self.publish_batch(mode, vec![publish], &mut |_, outcome| result = Some(outcome)).await;
        result.unwrap_or_else(timed_out)
    }

    async fn publish_batch(&self, mode: PublishMode, batch: Vec<Publish>, report: &mut ReportOutcome<'_>) {
        let (sender, mut outcomes) = mpsc::unbounded_channel();
        let mut is_waiting = vec![false; batch.len()];
        let mut valid = Vec::with_capacity(batch.len());
        let now = Instant::now();
        for (index, publish) in batch.into_iter().enumerate() {
            match self.prepare(mode, publish, index, now, &sender) {
                Ok(queued) => {
                    is_waiting[index] = true;
                    valid.push(queued);
                }
                Err(outcome) => report(index, outcome),
            }
        }
        drop(sender);

        // The relay gives all publishes of a batch the same deadline.
        let Some(deadline) = valid.first().map(|queued| queued.deadline) else { return };
        // Nothing was awaited so far, so the dispatcher gets the events in the order of the calls.
        let _ = self.arrivals.send(valid);
        failpoint::pass("publish.before_confirm");

        let collect = async {
            while let Some((index, outcome)) = outcomes.recv().await {
                is_waiting[index] = false;
                report(index, outcome);
            }
        };
        let _ = timeout_at(deadline, collect).await;
        for index in (0..is_waiting.len()).filter(|index| is_waiting[*index]) {
            report(index, timed_out());
        }
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        let mut readiness = self.readiness.clone();
        let changed = readiness.wait_for(|now| now != known).await.map(|now| now.clone());
        match changed {
            Ok(now) => now,
            Err(_) => std::future::pending().await,
        }
    }
}
