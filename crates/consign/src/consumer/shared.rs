//! Lets several consumers in one process share a queue. Messages are dispatched by event type.
//!
//! [`SharedQueue`] owns the broker's source, and passes each delivery to the [`SharedSource`] of one consumer.
//! [`ConsumerTurns`] keeps each aggregate's order between them.
//!
//! A message that no consumer handles is *unhandled*. It is parked in the database under the queue's name. A
//! process that has a consumer for its type, as during a rolling deployment, then *adopts* it: the parked row moves
//! to that consumer. If no process does so in time, the message becomes a dead letter.
//!
//! A shutdown, or the stop of any consumer, stops the source (`SharedQueueStage::Stopped`). Once every consumer
//! has finished its deliveries, the queue closes the source (`SharedQueueStage::Closed`).

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use consign_core::consumer::{AnyReceipt, ConsumerOrder, ConsumerTurns};
use consign_core::declared::MessageFormat;
use consign_core::delivery::{Delivery, Message, Receipt};
use consign_core::inbox::Failed;
use consign_core::ports::{InboxStore, ParkDelivery, ParkReason, Parking, Source, SourceFailure, StoreError};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::parked::{ParkedSource, Wake};
use super::shared_receipt::{SharedReceipt, TurnEnd};
use crate::clock::ProcessClock;
use crate::shutdown::Shutdown;

/// How often to check for unhandled messages that other processes parked.
const ADOPT_EVERY: Duration = Duration::from_secs(5);
/// Retry delay after an unhandled message could not be parked or dead-lettered.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Maximum number of expired unhandled messages fetched at once for dead-lettering.
const OVERDUE_MAX: usize = 100;
/// Maximum number of unhandled event types that are logged. Each is logged once.
const LOGGED_TYPES_MAX: usize = 100;

/// Where and for how long messages are parked when no consumer handles their event type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnhandledPolicy {
    /// The name to park them under: the same in every process that reads the queue, and not a consumer's
    /// name.
    pub name: String,
    /// How long a message waits for a consumer before it is dead-lettered.
    pub patience: Duration,
}

impl UnhandledPolicy {
    /// The default of [`patience`](Self::patience).
    pub const PATIENCE: Duration = Duration::from_hours(24);

    /// Returns the usual [`name`](Self::name) for a queue. Its slash keeps it apart from consumer names.
    pub fn name_of(broker: &str, queue: &str) -> String {
        format!("{broker}/{queue}")
    }
}

/// A queue that several consumers read.
#[derive(Debug)]
pub struct SharedQueue<Q: Source, S> {
    source: Q,
    store: Arc<S>,
    policy: UnhandledPolicy,
    format: MessageFormat,
    clock: ProcessClock,
    subscribers: Vec<QueueSubscriber<Q::Receipt>>,
    /// Notified by a consumer that stops.
    stop: Arc<Notify>,
    stage: watch::Sender<SharedQueueStage>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SharedQueueStage {
    Open,
    /// The source has stopped, so a returned delivery now keeps its position in the queue.
    Stopped,
    /// The broker has received every acknowledgement.
    Closed,
}

/// The queue's end of one [`SharedSource`].
#[derive(Debug)]
struct QueueSubscriber<R> {
    consumer: String,
    event_types: Vec<String>,
    order: ConsumerOrder,
    deliveries: mpsc::Sender<Delivery<SharedReceipt<R>>>,
    /// Resolves when the consumer has finished its last delivery.
    finished: oneshot::Receiver<()>,
}

/// One consumer's share of a [`SharedQueue`]. Stopping it stops the queue for all consumers.
#[derive(Debug)]
pub struct SharedSource<R> {
    deliveries: mpsc::Receiver<Delivery<SharedReceipt<R>>>,
    stop: Arc<Notify>,
    stage: watch::Receiver<SharedQueueStage>,
    /// Dropped when the last delivery is finished.
    unfinished: oneshot::Sender<()>,
    lost_ranges: Option<Arc<AtomicU64>>,
    failure: Option<SourceFailure>,
}

impl<Q, S> SharedQueue<Q, S>
where
    Q: Source,
    S: InboxStore + Parking + 'static,
{
    /// Creates a queue without consumers. Add them with [`part`](Self::part).
    pub fn new(source: Q, store: S, policy: UnhandledPolicy, clock: ProcessClock) -> Self {
        let store = Arc::new(store);
        let stop = Arc::new(Notify::new());
        let stage = watch::Sender::new(SharedQueueStage::Open);
        Self {
            source,
            store,
            policy,
            format: MessageFormat::default(),
            clock,
            subscribers: Vec::new(),
            stop,
            stage,
        }
    }

    /// Takes the id and type of each message from the headers that `format` names.
    #[must_use]
    pub fn with_format(self, format: MessageFormat) -> Self {
        Self { format, ..self }
    }

    /// Registers a consumer for exactly these `event_types` and returns its source. If two consumers list a type,
    /// the first gets it. Pass the `prefetch` of the underlying source, so that a slow consumer blocks the others
    /// only when it holds every unacknowledged delivery.
    pub fn part(
        &mut self,
        consumer: &str,
        event_types: &[String],
        order: ConsumerOrder,
        prefetch: u16,
    ) -> SharedSource<Q::Receipt> {
        let (sender, deliveries) = mpsc::channel(prefetch.max(1).into());
        let (unfinished, finished) = oneshot::channel();
        let consumer = consumer.to_owned();
        let event_types = event_types.to_vec();
        self.subscribers.push(QueueSubscriber { consumer, event_types, order, deliveries: sender, finished });
        let stop = Arc::clone(&self.stop);
        let stage = self.stage.subscribe();
        SharedSource {
            deliveries,
            stop,
            stage,
            unfinished,
            lost_ranges: self.source.lost_ranges(),
            failure: self.source.failure(),
        }
    }

    /// Dispatches deliveries until shutdown or until a consumer stops, then waits for all consumers to close.
    pub async fn run(mut self, mut shutdown: Shutdown) {
        let wake = Arc::<Wake>::default();
        // Unhandled messages are parked with `patience` as their delay, so one that is due has waited in vain.
        let mut overdue = ParkedSource::new(Arc::clone(&self.store), &self.policy.name, wake, self.clock);
        let mut adopting = interval(ADOPT_EVERY);
        adopting.set_missed_tick_behavior(MissedTickBehavior::Delay);

        // Spawned tasks, so that no transaction is cancelled.
        let mut tasks: FuturesUnordered<JoinHandle<()>> = FuturesUnordered::new();
        let mut stopping = false;
        let mut logged_types = HashSet::new();
        let mut source_ended = false;
        let mut turns = ConsumerTurns::<Delivery<Q::Receipt>>::default();
        let (turn_ends, mut finished) = mpsc::unbounded_channel::<String>();
        // The deliveries whose turn it is, each with the index of its consumer.
        let mut ready = VecDeque::<(usize, Delivery<SharedReceipt<Q::Receipt>>)>::new();

        while !source_ended || !ready.is_empty() || turns.has_waiting() {
            let subscriber = ready.front().map(|(subscriber, _)| &self.subscribers[*subscriber]);
            tokio::select! {
                capacity = capacity(subscriber) => match (capacity, ready.pop_front()) {
                    (Some(capacity), Some((_, delivery))) => capacity.send(delivery),
                    // The consumer has ended. If returning the message fails, the broker still redelivers it.
                    (None, Some((_, delivery))) => drop(delivery.receipt.retry(Duration::ZERO).await),
                    (_, None) => {}
                },
                Some(aggregate) = finished.recv() => {
                    for (subscriber, delivery) in turns.finish(&aggregate) {
                        let end = TurnEnd::new(aggregate.clone(), turn_ends.clone());
                        ready.push_back((subscriber, SharedReceipt::wrap(delivery, Some(end))));
                    }
                }
                delivery = self.source.next(), if !source_ended && ready.is_empty() => match delivery {
                    Some(delivery) if stopping => drop(delivery.receipt.retry(Duration::ZERO).await),
                    Some(mut delivery) => {
                        self.format.identify(&mut delivery.message);
                        let Some(subscriber) = self.subscriber(&delivery.message) else {
                            self.log_unhandled(&mut logged_types, &delivery.message);
                            tasks.push(self.park(delivery, shutdown.clone()));
                            continue;
                        };
                        let aggregate = self.aggregate(subscriber, &delivery.message);
                        let admitted = match &aggregate {
                            Some(aggregate) => turns.admit(aggregate, subscriber, delivery),
                            None => Some(delivery),
                        };
                        if let Some(delivery) = admitted {
                            let end = aggregate.map(|aggregate| TurnEnd::new(aggregate, turn_ends.clone()));
                            ready.push_back((subscriber, SharedReceipt::wrap(delivery, end)));
                        }
                    }
                    None => source_ended = true,
                },
                (parked, until) = overdue.next(OVERDUE_MAX, None), if !stopping => {
                    // A message that an operator has requeued waits for a consumer again.
                    let requeued = parked.reason == ParkReason::Requeued;
                    let (unhandled, _) = AnyReceipt::<Q::Receipt, S>::from_parked(Arc::clone(&self.store), parked, until);
                    tasks.push(if requeued { self.park(unhandled, shutdown.clone()) } else { self.dead_letter(unhandled) });
                }
                _ = adopting.tick(), if !stopping => tasks.push(self.adopt()),
                Some(_) = tasks.next(), if !tasks.is_empty() => {}
                () = stop_requested(&self.stop, &mut shutdown), if !stopping => {
                    stopping = true;
                    self.source.stop().await;
                    self.stage.send_replace(SharedQueueStage::Stopped);
                    // The consumers now return deliveries unprocessed, which these must not overtake.
                    for delivery in turns.drain() {
                        let _ = delivery.receipt.retry(Duration::ZERO).await;
                    }
                }
            }
        }

        self.stage.send_replace(SharedQueueStage::Stopped);
        while tasks.next().await.is_some() {}
        // Dropping the senders signals the end of the stream to the consumers.
        let unfinished: Vec<_> = self.subscribers.into_iter().map(|subscriber| subscriber.finished).collect();
        for finished in unfinished {
            let _ = finished.await;
        }

        self.source.close().await;
        self.stage.send_replace(SharedQueueStage::Closed);
    }

    /// Returns the index of the consumer that handles the message. A tombstone has no event type, so it can be
    /// assigned only if there is a single consumer.
    fn subscriber(&self, message: &Message) -> Option<usize> {
        let Some(event_type) = &message.message_type else {
            return (self.format.takes_tombstones && message.is_tombstone() && self.subscribers.len() == 1)
                .then_some(0);
        };
        self.subscribers.iter().position(|subscriber| subscriber.event_types.contains(event_type))
    }

    /// Returns the aggregate that must be with one consumer at a time, if the message has one.
    fn aggregate(&self, subscriber: usize, message: &Message) -> Option<String> {
        (self.subscribers.len() > 1).then(|| self.subscribers[subscriber].order.aggregate(None, message))?
    }

    fn log_unhandled(&self, logged_types: &mut HashSet<String>, message: &Message) {
        let event_type = message.message_type.clone().unwrap_or_default();
        if logged_types.len() < LOGGED_TYPES_MAX && logged_types.insert(event_type.clone()) {
            tracing::warn!(
                queue = self.policy.name,
                event_type,
                patience = ?self.policy.patience,
                "no consumer in this process handles this event type; its messages are parked for another \
                 release to process, and are dead-lettered if none does in time"
            );
        }
    }

    /// Parks an unhandled message, and leaves it unacknowledged until that succeeds.
    fn park<R: Receipt + 'static>(&self, unhandled: Delivery<R>, mut shutdown: Shutdown) -> JoinHandle<()> {
        let store = Arc::clone(&self.store);
        let UnhandledPolicy { name, patience } = self.policy.clone();
        tokio::spawn(async move {
            let mut failed = refused(unhandled);
            loop {
                let detail = failed.error.to_string();
                let message = Message::default();
                let parked = ParkDelivery {
                    consumer: &name,
                    business_key: None,
                    // A placeholder: `park` substitutes the message of the failed delivery.
                    message: &message,
                    reason: ParkReason::Retry,
                    detail: &detail,
                    attempts: 0,
                    step: None,
                    aggregate: None,
                    delay: patience,
                };

                let error = match failed.park(&*store, parked).await {
                    Ok(_) => return,
                    // The message is too large to be parked.
                    Err((back, StoreError::Data(_))) => return record_dead(back, &*store, &name).await,
                    Err((back, error)) => {
                        failed = back;
                        error
                    }
                };

                tracing::warn!(
                    queue = name, %error,
                    "cannot park an unhandled message; leaving it unacknowledged"
                );
                tokio::select! {
                    () = sleep(RETRY_DELAY) => {}
                    () = shutdown.requested() => {
                        let _ = failed.retry(Duration::ZERO).await;
                        return;
                    }
                }
            }
        })
    }

    /// Dead-letters an unhandled message under the queue's name. If it is requeued, it is parked again.
    fn dead_letter<R: Receipt + 'static>(&self, unhandled: Delivery<R>) -> JoinHandle<()> {
        let store = Arc::clone(&self.store);
        let name = self.policy.name.clone();
        tokio::spawn(async move { record_dead(refused(unhandled), &*store, &name).await })
    }

    /// Takes over parked unhandled messages that a consumer in this process can handle.
    fn adopt(&self) -> JoinHandle<()> {
        let store = Arc::clone(&self.store);
        let name = self.policy.name.clone();
        let subscribers = self
            .subscribers
            .iter()
            .map(|subscriber| (subscriber.consumer.clone(), subscriber.event_types.clone()));
        let subscribers: Vec<_> = subscribers.collect();
        tokio::spawn(async move {
            for (consumer, event_types) in subscribers {
                match store.adopt(&name, &consumer, &event_types).await {
                    // The consumers already log a missing table.
                    Ok(()) | Err(StoreError::Schema(_)) => {}
                    Err(error) => {
                        tracing::debug!(consumer, %error, "cannot check for parked unhandled messages");
                    }
                }
            }
        })
    }
}

/// Reserves capacity for one delivery, or returns `None` if the consumer ended. Pending without a consumer.
async fn capacity<R>(
    subscriber: Option<&QueueSubscriber<R>>,
) -> Option<mpsc::Permit<'_, Delivery<SharedReceipt<R>>>> {
    match subscriber {
        Some(subscriber) => subscriber.deliveries.reserve().await.ok(),
        None => std::future::pending().await,
    }
}

/// Wraps an unhandled message as a failed delivery, with the reason.
fn refused<R: Receipt>(unhandled: Delivery<R>) -> Failed<R> {
    let reason = match &unhandled.message.message_type {
        Some(event_type) => format!("no consumer of this queue handles events of type {event_type:?}"),
        None => "the message has no event type, so no consumer of this shared queue can be chosen".to_owned(),
    };
    Failed::refused(unhandled, reason)
}

async fn record_dead<R: Receipt>(failed: Failed<R>, store: &impl InboxStore, queue: &str) {
    let reason = failed.error.to_string();
    match failed.record_dead(store, queue, None, None).await {
        Ok(_) => tracing::error!(queue, reason, "message was dead-lettered; see `consign dead list`"),
        Err((failed, error)) => {
            tracing::error!(
                queue, reason, %error,
                "cannot store the dead letter; the message will be retried"
            );
            let _ = failed.retry(RETRY_DELAY).await;
        }
    }
}

async fn stop_requested(stop: &Notify, shutdown: &mut Shutdown) {
    tokio::select! {
        () = stop.notified() => {}
        () = shutdown.requested() => {}
    }
}

impl<R: Receipt + 'static> Source for SharedSource<R> {
    type Receipt = SharedReceipt<R>;

    async fn next(&mut self) -> Option<Delivery<SharedReceipt<R>>> {
        self.deliveries.recv().await
    }

    /// All consumers of the queue share one limit on unacknowledged deliveries.
    fn holds_up_others(&self) -> bool {
        true
    }

    fn failure(&self) -> Option<SourceFailure> {
        self.failure.clone()
    }

    fn lost_ranges(&self) -> Option<Arc<AtomicU64>> {
        self.lost_ranges.clone()
    }

    async fn stop(&mut self) {
        self.stop.notify_one();
        // An error means that the queue is already closed.
        let _ = self.stage.wait_for(|stage| *stage >= SharedQueueStage::Stopped).await;
        // Return the buffered deliveries. If that fails, the broker still redelivers them.
        self.deliveries.close();
        while let Some(delivery) = self.deliveries.recv().await {
            let _ = delivery.receipt.retry(Duration::ZERO).await;
        }
    }

    async fn close(self) {
        let Self { deliveries, mut stage, unfinished, .. } = self;
        // This tells the queue that the consumer has finished. The queue closes its source once all have.
        drop((deliveries, unfinished));
        let _ = stage.wait_for(|stage| *stage == SharedQueueStage::Closed).await;
    }
}
