//! Lets one process at a time read a RabbitMQ queue that has no single active consumer, so that it keeps its order.
//!
//! The reader holds a lease in the consumers' database, and the other processes stand by. They still retry parked
//! messages. AMQP's exclusive flag is no substitute, because a quorum queue accepts two such consumers.
//!
//! A frozen process keeps its unacknowledged messages beyond its lease, and later ones would overtake them. So the next
//! reader also waits until the broker has no other consumer.

use std::num::NonZeroU16;
use std::pin::pin;
use std::time::Duration;

use consign_broker::admin::DepthCounter;
use consign_broker::rabbitmq::{DestinationOptions, QueueCounter};
use consign_core::delivery::{Delivery, Receipt};
use consign_core::ports::{InboxStore, Source, SourceFailure, StoreError};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{AnyReceipt, AnySource, Reader};
use crate::shutdown::{Shutdown, ShutdownTrigger, shutdown};

const LEASE: Duration = Duration::from_secs(10);
/// The interval at which the reader renews its lease, and at which the others try to get it.
const INTERVAL: Duration = Duration::from_secs(2);
/// A consumer that stays for longer is another program's. RabbitMQ closes a silent connection after three heartbeats at most.
const OTHER_CONSUMER_HEARTBEATS: u32 = 4;

/// The consumers' end of the queue.
pub(super) struct SoleReader {
    deliveries: mpsc::Receiver<Delivery<AnyReceipt>>,
    failure: SourceFailure,
    stop: ShutdownTrigger,
    /// Dropped when the last delivery is finished.
    unfinished: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

/// The task that has the lease and the broker's source. It must close that source even while no consumer reads.
struct LeasedQueue<S> {
    reader: Reader,
    prefetch: NonZeroU16,
    options: DestinationOptions,
    store: S,
    holder: String,
    failure: SourceFailure,
}

pub(super) fn start<S: InboxStore + 'static>(
    reader: Reader,
    prefetch: NonZeroU16,
    options: DestinationOptions,
    store: S,
) -> SoleReader {
    let (sender, deliveries) = mpsc::channel(prefetch.get().into());
    let (stop, stopping) = shutdown();
    let (unfinished, finished) = oneshot::channel();
    let failure = SourceFailure::default();
    let holder = uuid::Uuid::now_v7().to_string();
    let queue = LeasedQueue { reader, prefetch, options, store, holder, failure: failure.clone() };
    let task = tokio::spawn(queue.run(sender, stopping, finished));
    SoleReader { deliveries, failure, stop, unfinished, task }
}

impl<S: InboxStore> LeasedQueue<S> {
    async fn run(
        self,
        sender: mpsc::Sender<Delivery<AnyReceipt>>,
        mut stop: Shutdown,
        finished: oneshot::Receiver<()>,
    ) {
        loop {
            let (mut source, is_leased) = tokio::select! {
                opened = self.take_over() => opened,
                () = stop.requested() => break,
            };

            let mut keeping = pin!(self.keep_lease(is_leased, source.failure().unwrap_or_default()));
            let is_lost = tokio::select! {
                () = forward(&mut source, &sender) => false,
                () = stop.requested() => false,
                () = &mut keeping => true,
            };
            source.stop().await;
            if is_lost {
                tracing::warn!(queue = self.reader.queue, "lost the lease on the queue; standing by");
                source.close().await;
                continue;
            }

            drop(sender);
            let mut finished = pin!(finished);
            tokio::select! {
                _ = &mut finished => {}
                () = keeping => drop(finished.await),
            }
            source.close().await;
            break;
        }
        self.release().await;
    }

    async fn hold(&self, duration: Duration) -> Result<bool, StoreError> {
        let subject = format!("reader {} in {}", self.reader.queue_name(), self.options.connect.virtual_host);
        self.store.hold(&subject, &self.holder, duration).await
    }

    /// After an error, the lease simply expires.
    async fn release(&self) {
        let _ = timeout(INTERVAL, self.hold(Duration::ZERO)).await;
    }

    /// Waits until this process may read, and opens the queue. Also returns whether it needs the lease for that.
    async fn take_over(&self) -> (AnySource, bool) {
        let queue = &self.reader.queue;
        let DestinationOptions { topology, connect, .. } = &self.options;
        let mut is_logged = false;
        // When this process first saw another consumer while it had the lease.
        let mut other_since = None;
        loop {
            let is_leased = match self.hold(LEASE).await {
                Ok(true) => match self.count_consumers().await {
                    None => None,
                    // The broker may have been unreachable when the process started.
                    Some(_) if topology.find_single_active(queue, connect).await == Some(true) => Some(false),
                    Some(0) => Some(true),
                    Some(consumers) => {
                        let since = *other_since.get_or_insert_with(Instant::now);
                        let is_foreign = since.elapsed() >= connect.heartbeat * OTHER_CONSUMER_HEARTBEATS;
                        if is_foreign {
                            tracing::warn!(
                                queue,
                                consumers,
                                "another program reads this queue too, so its messages can be applied out of order; \
                                 stop that program, or give the queue a single active consumer"
                            );
                        }
                        is_foreign.then_some(true)
                    }
                },
                Ok(false) => {
                    other_since = None;
                    self.failure.set(None);
                    if !std::mem::replace(&mut is_logged, true) {
                        tracing::info!(
                            queue,
                            "standing by, because another process reads this queue; to give up the order and share the \
                             work, set single_active_consumer = false on the queue"
                        );
                    }
                    None
                }
                Err(error @ StoreError::Schema(_)) => {
                    tracing::warn!(queue, %error, "cannot lease the queue, so a second process would reorder its messages");
                    Some(false)
                }
                Err(error) => {
                    self.failure.set(Some(format!("cannot lease the queue: {error}")));
                    None
                }
            };

            if let Some(is_leased) = is_leased {
                if !is_leased {
                    self.release().await;
                }
                match self.reader.open(self.prefetch).await {
                    Ok(source) => return (source, is_leased),
                    Err(error) => self.failure.set(Some(error.to_string())),
                }
            }
            sleep(INTERVAL).await;
        }
    }

    /// Returns the number of the queue's consumers. Without an answer, leaves the lease to a process that reaches the broker.
    async fn count_consumers(&self) -> Option<u64> {
        let mut counter = QueueCounter::new(self.options.connect.clone(), "consign consumer");
        let depth = timeout(LEASE / 2, counter.read_depth(&self.reader.queue)).await;
        let error = match depth {
            // The source reports a queue that is missing or hidden.
            Ok(Ok(depth)) => return Some(depth.and_then(|depth| depth.consumers).unwrap_or(0)),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the broker does not answer".to_owned(),
        };
        self.failure.set(Some(error));
        self.release().await;
        None
    }

    /// Renews the lease while the source works, and returns once it is lost. Also passes on the source's `failure`.
    async fn keep_lease(&self, is_leased: bool, failure: SourceFailure) {
        let mut until = Instant::now() + LEASE;
        loop {
            let error = failure.get();
            let began = Instant::now();
            self.failure.set(error.clone());
            if is_leased && error.is_none() {
                match timeout_at(until, self.hold(LEASE)).await {
                    Ok(Ok(true)) => until = began + LEASE,
                    Ok(Ok(false)) => return,
                    Ok(Err(_)) | Err(_) => {}
                }
            }
            if is_leased && Instant::now() >= until {
                return;
            }
            sleep(INTERVAL).await;
        }
    }
}

/// Passes on the source's deliveries until either end is closed. Cancel safe.
async fn forward(source: &mut AnySource, sender: &mpsc::Sender<Delivery<AnyReceipt>>) {
    while let Ok(room) = sender.reserve().await
        && let Some(delivery) = source.next().await
    {
        room.send(delivery);
    }
}

impl Source for SoleReader {
    type Receipt = AnyReceipt;

    async fn next(&mut self) -> Option<Delivery<AnyReceipt>> {
        self.deliveries.recv().await
    }

    fn failure(&self) -> Option<SourceFailure> {
        Some(self.failure.clone())
    }

    async fn stop(&mut self) {
        self.stop.request();
        // The channel ends once the broker's source has stopped. Only then does a returned delivery keep its place.
        let mut unread = Vec::new();
        while let Some(delivery) = self.deliveries.recv().await {
            unread.push(delivery);
        }
        for delivery in unread {
            let _ = delivery.receipt.retry(Duration::ZERO).await;
        }
    }

    async fn close(mut self) {
        self.stop().await;
        drop(self.unfinished);
        self.task.await.expect("the task that leases a queue panicked");
    }
}
