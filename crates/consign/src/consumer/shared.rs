//! A queue with events of several types: one source reads it for all its consumers in this process, and each gets the types
//! that it takes.
//!
//! What none of them takes, a stray, waits in the database for a consumer of another release, so that releases with other
//! consumers can run side by side. After a while it becomes a dead delivery under the queue's own name.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use consign_core::consumer::AnyReceipt;
use consign_core::delivery::{Delivery, Message, Receipt};
use consign_core::inbox::Failed;
use consign_core::ports::{InboxStore, ParkDelivery, ParkReason, Parking, Source, StoreError};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::parked::{ParkedSource, Wake};
use crate::clock::ProcessClock;
use crate::shutdown::Shutdown;

/// How often strays that other processes left are looked for.
const ADOPT_EVERY: Duration = Duration::from_secs(5);
/// The pause after a stray could be neither parked nor recorded.
const PAUSE: Duration = Duration::from_secs(5);
/// Strays that are recorded as dead at a time.
const OVERDUE_MAX: usize = 100;
/// Types that are named in the log, each once.
const NAMED_MAX: usize = 100;

/// Where the strays of a queue wait, and how long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnhandledPolicy {
    /// The name under which they are parked: the same in every process that reads the queue, and no consumer's name.
    pub name: String,
    /// How long they wait for a consumer that takes them.
    pub patience: Duration,
}

impl UnhandledPolicy {
    /// How long they wait, unless it is said otherwise.
    pub const PATIENCE: Duration = Duration::from_hours(24);
}

/// A queue that several consumers read.
#[derive(Debug)]
pub struct SharedQueue<Q: Source, S> {
    source: Q,
    store: Arc<S>,
    strays: UnhandledPolicy,
    clock: ProcessClock,
    takers: Vec<Taker<Q::Receipt>>,
    stop: Arc<Notify>,
    stage: watch::Sender<Stage>,
}

/// How far the end of a queue has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Open,
    /// The source has stopped: what is handed back now keeps its place in the queue.
    Stopped,
    /// The broker has taken every settlement.
    Closed,
}

/// A consumer, from the queue's side.
#[derive(Debug)]
struct Taker<R> {
    consumer: String,
    event_types: Vec<String>,
    deliveries: mpsc::Sender<Delivery<R>>,
    /// Resolves when the consumer has settled its last delivery.
    finished: oneshot::Receiver<()>,
}

/// A consumer's part of a shared queue. When one of them stops, the queue stops for all.
#[derive(Debug)]
pub struct SharedSource<R> {
    deliveries: mpsc::Receiver<Delivery<R>>,
    stop: Arc<Notify>,
    stage: watch::Receiver<Stage>,
    /// Dropped when the last delivery is settled.
    unfinished: oneshot::Sender<()>,
}

impl<Q, S> SharedQueue<Q, S>
where
    Q: Source,
    S: InboxStore + Parking + 'static,
{
    /// A queue without consumers.
    pub fn new(source: Q, store: S, strays: UnhandledPolicy, clock: ProcessClock) -> Self {
        let (store, stop, stage) =
            (Arc::new(store), Arc::new(Notify::new()), watch::Sender::new(Stage::Open));
        Self { source, store, strays, clock, takers: Vec::new(), stop, stage }
    }

    /// The part of a consumer that takes these event types. Of two that take one type, the first gets it. `prefetch` is the
    /// source's: so a consumer that is slow holds up the others only when every unsettled delivery is its own.
    pub fn part(
        &mut self,
        consumer: &str,
        event_types: &[String],
        prefetch: u16,
    ) -> SharedSource<Q::Receipt> {
        let (sender, deliveries) = mpsc::channel(prefetch.max(1).into());
        let (unfinished, finished) = oneshot::channel();
        let (consumer, event_types) = (consumer.to_owned(), event_types.to_vec());
        self.takers.push(Taker { consumer, event_types, deliveries: sender, finished });
        let (stop, stage) = (Arc::clone(&self.stop), self.stage.subscribe());
        SharedSource { deliveries, stop, stage, unfinished }
    }

    /// Hands out deliveries until a consumer stops its part, or `shutdown` asks for a drain; returns when every consumer has
    /// closed its part.
    pub async fn run(mut self, mut shutdown: Shutdown) {
        let wake = Arc::<Wake>::default();
        let mut overdue = ParkedSource::new(Arc::clone(&self.store), &self.strays.name, wake, self.clock);
        let mut adopting = interval(ADOPT_EVERY);
        adopting.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // Units of work are tasks that nothing aborts.
        let mut working: FuturesUnordered<JoinHandle<()>> = FuturesUnordered::new();
        let (mut stopping, mut named) = (false, HashSet::new());
        // The delivery at hand, and its consumer.
        let mut held: Option<(usize, Delivery<Q::Receipt>)> = None;
        loop {
            let taker = held.as_ref().map(|(taker, _)| &self.takers[*taker]);
            tokio::select! {
                room = room(taker) => match (room, held.take()) {
                    (Some(room), Some((_, delivery))) => room.send(delivery),
                    // That consumer has ended. A lost receipt comes again as well.
                    (None, Some((_, delivery))) => drop(delivery.receipt.retry(Duration::ZERO).await),
                    (_, None) => {}
                },
                delivery = self.source.next(), if held.is_none() => match delivery {
                    Some(delivery) => if let Some(taker) = self.taker(&delivery.message) {
                        held = Some((taker, delivery));
                    } else {
                        self.name(&mut named, &delivery.message);
                        working.push(self.leave(delivery, shutdown.clone()));
                    },
                    None => break,
                },
                (parked, until) = overdue.next(OVERDUE_MAX), if !stopping => {
                    let requeued = parked.reason == ParkReason::Requeued;
                    let (stray, _) = AnyReceipt::<Q::Receipt, S>::from_parked(Arc::clone(&self.store), parked, until);
                    working.push(if requeued { self.leave(stray, shutdown.clone()) } else { self.give_up(stray) });
                }
                _ = adopting.tick(), if !stopping => working.push(self.adopt()),
                Some(_) = working.next(), if !working.is_empty() => {}
                () = asked(&self.stop, &mut shutdown), if !stopping => {
                    stopping = true;
                    self.source.stop().await;
                    self.stage.send_replace(Stage::Stopped);
                }
            }
        }
        self.stage.send_replace(Stage::Stopped);
        while working.next().await.is_some() {}
        // Without their senders, consumers see that nothing more comes.
        let unfinished: Vec<_> = self.takers.into_iter().map(|taker| taker.finished).collect();
        for finished in unfinished {
            let _ = finished.await;
        }
        self.source.close().await;
        self.stage.send_replace(Stage::Closed);
    }

    /// The consumer that takes a message.
    fn taker(&self, message: &Message) -> Option<usize> {
        let event_type = message.message_type.as_ref()?;
        self.takers.iter().position(|taker| taker.event_types.contains(event_type))
    }

    /// Says once for each type that nobody here takes it.
    fn name(&self, named: &mut HashSet<String>, message: &Message) {
        let event_type = message.message_type.clone().unwrap_or_default();
        if named.len() < NAMED_MAX && named.insert(event_type.clone()) {
            tracing::warn!(
                queue = self.strays.name,
                event_type,
                patience = ?self.strays.patience,
                "no consumer of this process takes such events: they wait for one of another release, then they are dead"
            );
        }
    }

    /// Lets a stray wait in the database, and keeps it in hand until it is there.
    fn leave<R: Receipt + 'static>(&self, stray: Delivery<R>, mut shutdown: Shutdown) -> JoinHandle<()> {
        let (store, UnhandledPolicy { name, patience }) = (Arc::clone(&self.store), self.strays.clone());
        tokio::spawn(async move {
            let mut failed = refused(stray);
            loop {
                let (detail, message) = (failed.error.to_string(), Message::default());
                let parked = ParkDelivery {
                    consumer: &name,
                    business_key: None,
                    // The failed delivery brings its own.
                    message: &message,
                    reason: ParkReason::Retry,
                    detail: &detail,
                    attempts: 0,
                    step: None,
                    delay: patience,
                };
                let error = match failed.park(&*store, parked).await {
                    Ok(_) => return,
                    // It would never wait there: it is too large.
                    Err((back, StoreError::Data(_))) => return record_dead(back, &*store, &name).await,
                    Err((back, error)) => {
                        failed = back;
                        error
                    }
                };
                tracing::warn!(queue = name, %error, "a delivery that nobody takes cannot be parked: it stays in hand");
                tokio::select! {
                    () = sleep(PAUSE) => {}
                    () = shutdown.requested() => {
                        let _ = failed.retry(Duration::ZERO).await;
                        return;
                    }
                }
            }
        })
    }

    /// Records a stray as dead, under the queue's name: sent back from there, it waits again.
    fn give_up<R: Receipt + 'static>(&self, stray: Delivery<R>) -> JoinHandle<()> {
        let (store, name) = (Arc::clone(&self.store), self.strays.name.clone());
        tokio::spawn(async move { record_dead(refused(stray), &*store, &name).await })
    }

    /// Takes over what waits for the consumers of this process.
    fn adopt(&self) -> JoinHandle<()> {
        let (store, name) = (Arc::clone(&self.store), self.strays.name.clone());
        let takers = self.takers.iter().map(|taker| (taker.consumer.clone(), taker.event_types.clone()));
        let takers: Vec<_> = takers.collect();
        tokio::spawn(async move {
            for (consumer, event_types) in takers {
                match store.adopt(&name, &consumer, &event_types).await {
                    // Without the table, consumers say what to do.
                    Ok(()) | Err(StoreError::Schema(_)) => {}
                    Err(error) => tracing::debug!(consumer, %error, "looking for strays"),
                }
            }
        })
    }
}

/// Room for one more delivery in a consumer's hands; `None` when it takes no more. Without a consumer it never resolves.
async fn room<R>(taker: Option<&Taker<R>>) -> Option<mpsc::Permit<'_, Delivery<R>>> {
    match taker {
        Some(taker) => taker.deliveries.reserve().await.ok(),
        None => std::future::pending().await,
    }
}

fn refused<R: Receipt>(stray: Delivery<R>) -> Failed<R> {
    let reason = match &stray.message.message_type {
        Some(event_type) => format!("no consumer of its queue takes events of type {event_type:?}"),
        None => "it has no event type, and the consumers of its queue choose by that".to_owned(),
    };
    Failed::refused(stray, reason)
}

async fn record_dead<R: Receipt>(failed: Failed<R>, store: &impl InboxStore, queue: &str) {
    let reason = failed.error.to_string();
    match failed.record_dead(store, queue, None).await {
        Ok(_) => tracing::error!(queue, reason, "delivery put aside as dead"),
        Err((failed, error)) => {
            tracing::error!(queue, reason, %error, "dead delivery was not recorded: it comes again");
            let _ = failed.retry(PAUSE).await;
        }
    }
}

async fn asked(stop: &Notify, shutdown: &mut Shutdown) {
    tokio::select! {
        () = stop.notified() => {}
        () = shutdown.requested() => {}
    }
}

impl<R: Receipt + 'static> Source for SharedSource<R> {
    type Receipt = R;

    async fn next(&mut self) -> Option<Delivery<R>> {
        self.deliveries.recv().await
    }

    /// The queue's unsettled deliveries have a bound that all of its consumers share.
    fn holds_up_others(&self) -> bool {
        true
    }

    async fn stop(&mut self) {
        self.stop.notify_one();
        // An error means that the queue is closed and gone.
        let _ = self.stage.wait_for(|stage| *stage >= Stage::Stopped).await;
        // What this consumer has not seen yet goes back; a lost receipt comes again as well.
        self.deliveries.close();
        while let Some(delivery) = self.deliveries.recv().await {
            let _ = delivery.receipt.retry(Duration::ZERO).await;
        }
    }

    async fn close(self) {
        let Self { deliveries, mut stage, unfinished, .. } = self;
        drop((deliveries, unfinished));
        let _ = stage.wait_for(|stage| *stage == Stage::Closed).await;
    }
}
