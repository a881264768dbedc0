//! Runs a consumer: reads deliveries, processes them in batched transactions, commits, then acknowledges.
//!
//! The [`Worker`] in `consign-core` makes the decisions. This module adds the tasks, timers and logging.
//!
//! One loop takes deliveries from the broker and from the table of parked messages. It adds each delivery to the
//! queue of one worker, and spawns a task for each batch. A batch that is not full *lingers*: it waits
//! briefly for more deliveries.
//!
//! | While | The loop takes |
//! |---|---|
//! | the database stays unavailable | nothing |
//! | the queues are full | only parked deliveries, a batch or two at a time |
//! | the circuit breaker has slowed the fetching | one delivery at a time, as a *probe* |
//! | so many retries fail that they are *paced* | all new deliveries, but only a few parked ones at a time |
//!
//! A consumer stops at a shutdown, or *halts* after a conflict if its [`ConflictPolicy`] says so. In both cases it
//! stops its source, finishes the running batches, returns the other deliveries, and closes the source.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use consign_core::consumer::pacing::PARKED_MAX;
use consign_core::consumer::{AnyReceipt, Batch, Bounds, ConsumerOrder, Report, Wait, Worker, WorkerQueues};
pub use consign_core::consumer::{ConflictPolicy, ConsumerSettings, ConsumerTotals, DeadLetters};
use consign_core::declared::{DeclaredChange, DeclaredConsumer};
use consign_core::delivery::{Delivery, Message};
pub use consign_core::filter::{DuplicateFilter, Hint};
use consign_core::inbox::{Handler, Inbox, ProcessError, Processed, Unit};
use consign_core::operation::Operation;
use consign_core::ports::Source;
use consign_core::ports::{Destination, InboxStore, InboxTransaction, ParkedDelivery, Parking};
use consign_core::time::Monotonic;
use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use crate::clock::ProcessClock;
use crate::metrics::spans::BEGUN;
use crate::shutdown::{Shutdown, ShutdownTrigger};

mod followers;
mod parked;
mod process;
pub(crate) mod progress;
mod shared;
mod shared_receipt;
mod unordered;

use parked::ParkedSource;
pub(crate) use parked::QueueConsumers;
use process::ProcessContext;
pub use shared::UnhandledPolicy;
#[doc(hidden)]
pub use {
    progress::Progress,
    shared::{SharedQueue, SharedSource},
    shared_receipt::SharedReceipt,
    unordered::warn_if_unordered,
};

/// While retries are paced, at most this many are in progress, so that a new message waits behind few of them.
const PACED_RETRIES: usize = 10;

/// Converts a message into an operation (its business key and content) and the handler that applies it.
pub trait Interpret<Tx>: Send + Sync {
    /// The business change for one message.
    type Handler: Handler<Tx> + 'static;

    /// Returns the consumer's name, which is part of the key of every deduplication record.
    fn name(&self) -> &str;

    /// Parses a message. An error means that the message can never be processed and becomes a dead letter.
    fn interpret(&self, message: &Message) -> Result<(Operation, Self::Handler), String>;

    /// Returns whether this message's business key contains its position in a topic. Such a key cannot recognise a
    /// record that its producer sent twice, so the consumer reports it.
    fn keys_by_position(&self, message: &Message) -> bool {
        let _ = message;
        false
    }
}

impl<Tx: InboxTransaction> Interpret<Tx> for DeclaredConsumer {
    type Handler = DeclaredChange;

    fn name(&self) -> &str {
        self.name()
    }

    fn interpret(&self, message: &Message) -> Result<(Operation, DeclaredChange), String> {
        let interpreted = self.operation(message).map_err(|refusal| refusal.to_string());
        interpreted.inspect(|(_, change)| unordered::warn_if_unordered(self, message, change))
    }

    fn keys_by_position(&self, message: &Message) -> bool {
        self.keys_by_position(message)
    }
}

/// The result of one delivery, for tracing and metrics.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct Observation<'a> {
    /// The operation parsed from the message.
    pub operation: &'a Operation,
    /// The result. A failed delivery may be retried.
    pub result: Result<Processed, &'a ProcessError>,
    /// The delivered message.
    pub message: &'a Message,
}

/// Callbacks for monitoring a consumer. They run between commit and acknowledgement, and must not block.
#[doc(hidden)]
pub trait Observe: Send + Sync {
    /// Called after each attempt to process a delivery.
    fn processed(&self, observation: &Observation<'_>);

    /// Called after each batch, with its duration and the consumer's totals since it started.
    fn finished(&self, totals: &ConsumerTotals, took: Duration) {
        let _ = (totals, took);
    }

    /// Called when the consumer starts. Keep `progress` to check later whether the consumer is stalled.
    fn started(&self, progress: Progress) {
        let _ = progress;
    }

    /// Called when the consumer starts, with the live count of [`Source::lost_ranges`] if the source has one.
    fn watch_losses(&self, lost_ranges: Arc<AtomicU64>) {
        drop(lost_ranges);
    }
}

/// An observer that does nothing.
#[derive(Clone, Copy, Debug, Default)]
#[doc(hidden)]
pub struct NoObserver;

impl Observe for NoObserver {
    fn processed(&self, _: &Observation<'_>) {}
}

/// The final state of a consumer that has stopped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerEnd {
    /// Delivery counts since the start.
    pub totals: ConsumerTotals,
    /// Why the consumer stopped itself, or `None` after a requested shutdown.
    pub halted: Option<String>,
}

/// How a consumer's messages wait in its database.
#[derive(Clone, Debug)]
pub(crate) struct WaitingRules {
    /// The number of parked messages at which a run of data errors slows the fetching.
    pub(crate) parked_max: u32,
    pub(crate) order: ConsumerOrder,
    pub(crate) queue: QueueConsumers,
}

/// A consumer and its dependencies, ready to [`run`](Self::run) on one source.
#[doc(hidden)]
pub struct ConsumerRuntime<S, C, D, F> {
    /// The database with the deduplication records and the business tables.
    pub inbox: Arc<Inbox<S>>,
    /// The application's message parser and handler.
    pub consumer: Arc<C>,
    /// Where dead letters are sent.
    pub dead_letters: Arc<DeadLetters<D>>,
    /// A cache that detects duplicates without a write transaction.
    pub filter: Arc<F>,
    /// Monitoring callbacks.
    pub observer: Arc<dyn Observe>,
    /// Concurrency, batching and retry settings.
    pub settings: ConsumerSettings,
    /// The process clock, shared with the destinations.
    pub clock: ProcessClock,
}

impl<S, C, D, F> ConsumerRuntime<S, C, D, F>
where
    S: InboxStore + Parking + Clone + 'static,
    C: Interpret<S::Transaction> + 'static,
    D: Destination + 'static,
    F: DuplicateFilter + 'static,
{
    /// Consumes until `shutdown` is requested, then finishes and acknowledges the deliveries in progress.
    pub async fn run<Q: Source>(self, source: Q, shutdown: Shutdown) -> ConsumerEnd {
        let queue = QueueConsumers::new(vec![self.consumer.name().to_owned()]);
        let waiting = WaitingRules { parked_max: PARKED_MAX, order: ConsumerOrder::default(), queue };
        self.run_with(source, waiting, shutdown).await
    }

    /// Like [`run`](Self::run), with other rules than the defaults.
    pub(crate) async fn run_with<Q: Source>(
        self,
        source: Q,
        waiting: WaitingRules,
        shutdown: Shutdown,
    ) -> ConsumerEnd {
        let WaitingRules { parked_max, order, queue } = waiting;
        let wake = queue.wake_of(self.consumer.name());
        // Retry the messages whose failure may have been systemic: this process may have the fix.
        wake.retry_held();

        // The workers stop the consumer through `halt`, and suspend its intake through `suspend_intake`. They see a
        // shutdown only through `stopped`, after the source has stopped.
        let (halt, halted) = watch::channel(None);
        let (source_stopped, stopped) = crate::shutdown::shutdown();
        let (suspend_intake, intake_suspended) = watch::channel(false);

        let bounds = Bounds { rows: self.settings.batch, bytes: self.settings.batch_bytes };
        let store = Arc::new(self.inbox.store().clone());
        let parked =
            ParkedSource::new(Arc::clone(&store), self.consumer.name(), Arc::clone(&wake), self.clock);
        let queues = WorkerQueues::new(self.settings.workers, bounds);

        let progress = Progress::new(source.failure().unwrap_or_default());
        self.observer.started(progress.clone());
        if let Some(lost_ranges) = source.lost_ranges() {
            self.observer.watch_losses(lost_ranges);
        }

        let (stop_reporting, reporting_stopped) = crate::shutdown::shutdown();
        let reporting = report_problems(
            self.consumer.name().to_owned(),
            progress.clone(),
            Arc::clone(&store),
            reporting_stopped,
        );
        let reporting = tokio::spawn(reporting);

        let process = ProcessContext {
            progress,
            consumer: self.consumer.name().to_owned(),
            observer: self.observer,
            clock: self.clock,
            shutdown: stopped,
            wake,
            halt,
            suspend_intake,
        };
        let name = self.consumer.name().to_owned();
        let settings = self.settings;
        let filter = self.filter;
        let worker = Worker::new(name, self.inbox, self.dead_letters, filter, settings, process)
            .with_parked_max(parked_max)
            .with_order(order, queue.names.clone());

        let running = ConsumerLoop {
            worker: Arc::new(worker),
            consumer: self.consumer,
            store,
            queue,
            queues,
            tasks: FuturesUnordered::new(),
            totals: ConsumerTotals::default(),
            partial_since: None,
            retry_count: 0,
            source_stopped,
            intake_suspended,
        };
        let end = running.run(source, parked, shutdown, halted).await;

        stop_reporting.request();
        reporting.await.expect("the task that reports problems panicked");
        end
    }
}

/// Stores the consumer's problems for `status` and `doctor`, until `stop` is requested.
async fn report_problems<S: InboxStore>(consumer: String, progress: Progress, store: Arc<S>, stop: Shutdown) {
    let store = &*store;
    let write = |reporter: String, problem, duration| async move {
        store.report_problem(&reporter, &problem, duration).await
    };
    crate::problems::report(|| progress.problems(&consumer), write, stop).await;
}

/// The deliveries that wait for a worker. Each came from the broker or from the table of parked messages.
type Queues<Q, S, H> = WorkerQueues<AnyReceipt<<Q as Source>::Receipt, S>, H>;

/// The result of a worker task.
struct WorkerResult {
    /// `None` for a message that could not be parsed, and has no aggregate.
    worker: Option<usize>,
    /// How many of its deliveries came from the parked messages.
    retry_count: usize,
    report: Report,
    took: Duration,
}

/// The state of a consumer's main loop.
struct ConsumerLoop<Q: Source, S: InboxStore, C: Interpret<S::Transaction>, D, F> {
    worker: Arc<Worker<S, D, F, ProcessContext>>,
    consumer: Arc<C>,
    store: Arc<S>,
    queue: QueueConsumers,
    queues: Queues<Q, S, C::Handler>,
    /// Spawned tasks, so that no transaction is cancelled before its COMMIT or ROLLBACK.
    tasks: FuturesUnordered<JoinHandle<WorkerResult>>,
    totals: ConsumerTotals,
    /// When an idle worker began waiting for its partial batch to fill.
    partial_since: Option<Instant>,
    /// The parked deliveries that are queued or in progress.
    retry_count: usize,
    /// Notifies the workers that the source has stopped.
    source_stopped: ShutdownTrigger,
    /// True while the consumer must not take new deliveries.
    intake_suspended: watch::Receiver<bool>,
}

impl<Q, S, C, D, F> ConsumerLoop<Q, S, C, D, F>
where
    Q: Source,
    S: InboxStore + Parking + 'static,
    C: Interpret<S::Transaction> + 'static,
    D: Destination + 'static,
    F: DuplicateFilter + 'static,
{
    /// Takes deliveries and starts batches until the source has ended and all started work is finished. Then
    /// returns the unprocessed deliveries, and closes the source.
    async fn run(
        mut self,
        mut source: Q,
        mut parked: ParkedSource<S>,
        mut shutdown: Shutdown,
        mut halted: watch::Receiver<Option<String>>,
    ) -> ConsumerEnd {
        let mut stopping = false;
        // Whether the source has returned its last delivery.
        let mut source_ended = false;
        let mut unstarted = Vec::new();

        while !source_ended || !self.tasks.is_empty() || !self.queues.idle() {
            let is_open = !*self.intake_suspended.borrow_and_update();
            let has_room = is_open && !self.queues.full();
            let linger_until = self.linger_until();
            // While its circuit breaker is open, a consumer may take only an occasional delivery, as a probe, and
            // only while no other is in progress.
            let probe_at = self.worker.next_probe_at().filter(|_| !stopping);
            let probe_at = probe_at.map(|moment| self.worker.surroundings.clock.instant(moment));
            let idle = self.tasks.is_empty() && self.queues.idle();
            let may_lease = is_open && probe_at.is_none_or(|moment| idle && moment <= Instant::now());
            let may_fetch = may_lease && has_room;
            let retry_at = self.worker.next_retry_at();
            let lease_limit = if probe_at.is_some() { 1 } else { self.retries_to_lease(retry_at.is_some()) };

            // Not biased: a parked delivery may stay due while it waits for a message still at the broker.
            tokio::select! {
                Some(finished) = self.tasks.next(), if !self.tasks.is_empty() => self.record_finished(finished),
                // Read a shared queue even between probes, because its unread deliveries block the other consumers.
                delivery = source.next(), if !source_ended && (may_fetch || has_room && source.holds_up_others()) => match delivery {
                    Some(delivery) => {
                        self.accept(delivery);
                        // Add deliveries that have already arrived, so that they can share the transaction.
                        while !source_ended && !self.queues.full() && probe_at.is_none() {
                            match source.next().now_or_never() {
                                Some(Some(delivery)) => self.accept(delivery),
                                Some(None) => source_ended = true,
                                None => break,
                            }
                        }
                    }
                    None => source_ended = true,
                },
                // Take leased deliveries even between probes, to park them again for other processes.
                (delivery, until) = parked.next(lease_limit, retry_at), if !stopping && (may_lease && lease_limit > 0 || is_open && parked.has_leased()) => {
                    self.accept_parked(delivery, until);
                    while let Some((delivery, until)) = parked.take_leased() {
                        self.accept_parked(delivery, until);
                    }
                }
                // These three branches only wake the loop, so that it evaluates its conditions again.
                () = sleep_until(probe_at.unwrap_or_else(Instant::now)), if idle && !may_fetch && probe_at.is_some() => {}
                () = sleep_until(linger_until.unwrap_or_else(Instant::now)), if linger_until.is_some() => {}
                Ok(()) = self.intake_suspended.changed() => {}
                () = shutdown.requested(), if !stopping => {
                    stopping = true;
                    source.stop().await;
                    self.source_stopped.request();
                    unstarted = self.queues.drain();
                }
                () = halt_requested(&mut halted), if !stopping => {
                    stopping = true;
                    source.stop().await;
                    self.source_stopped.request();
                    unstarted = self.queues.drain();
                }
            }

            self.dispatch(stopping);
        }

        // Return unstarted deliveries only now: a burst of returns would delay the last acknowledgement.
        for delivery in unstarted {
            self.worker.return_unprocessed(delivery).await;
        }
        for (delivery, until) in parked.into_unprocessed().await {
            let (delivery, _) =
                AnyReceipt::<Q::Receipt, S>::from_parked(Arc::clone(&self.store), delivery, until);
            self.worker.return_unprocessed(delivery).await;
        }

        // The process may exit next, so wait until the broker has the last acknowledgements.
        source.close().await;
        // A consumer that has stopped is not stalled.
        self.worker.surroundings.progress.record_end(true, false);
        let halted = halted.borrow().clone();
        ConsumerEnd { totals: self.totals, halted }
    }

    /// Returns how many parked deliveries to lease now. It is zero while enough retries are queued or running,
    /// because thousands could otherwise queue ahead of new messages.
    fn retries_to_lease(&self, is_paced: bool) -> usize {
        let ConsumerSettings { batch, workers, .. } = self.worker.settings;
        if is_paced {
            if self.retry_count == 0 { batch.min(PACED_RETRIES) } else { 0 }
        } else if self.retry_count <= batch.max(workers) {
            batch
        } else {
            0
        }
    }

    /// Returns when a partial batch must start, or `None` if there is no partial batch.
    fn linger_until(&mut self) -> Option<Instant> {
        if !self.queues.partial() {
            self.partial_since = None;
            return None;
        }
        let since = *self.partial_since.get_or_insert_with(Instant::now);
        Some(since + self.worker.settings.linger)
    }

    /// Starts every batch that is ready. A partial batch is ready once it has lingered, or during a shutdown.
    fn dispatch(&mut self, stopping: bool) {
        let lingered = self.linger_until().is_some_and(|until| until <= Instant::now());
        while let Some(batch) = self.queues.take(lingered || stopping) {
            self.start(batch);
        }
    }

    fn start(&mut self, batch: Batch<AnyReceipt<Q::Receipt, S>, C::Handler>) {
        self.worker.surroundings.progress.record_start();
        let worker = Arc::clone(&self.worker);
        self.tasks.push(tokio::spawn(async move {
            let number = batch.worker;
            let deliveries = batch.units.iter().map(|unit| &unit.delivery);
            let deliveries = deliveries.chain(batch.invalid.iter().map(|(delivery, _)| delivery));
            let retry_count = deliveries.filter(|it| matches!(it.receipt, AnyReceipt::Parked(_))).count();
            let begun = Instant::now();
            let report = BEGUN.scope(begun.into_std(), worker.process(batch)).await;
            WorkerResult { worker: Some(number), retry_count, report, took: begun.elapsed() }
        }));
    }

    fn accept(&mut self, delivery: Delivery<Q::Receipt>) {
        if self.consumer.keys_by_position(&delivery.message) {
            let id = delivery.message.id.as_deref().unwrap_or_default();
            self.worker.surroundings.progress.record_position_key(self.consumer.name(), id);
        }
        self.interpret(AnyReceipt::from_broker(delivery), None);
    }

    /// Queues a parked delivery whose lease ends at `until`.
    fn accept_parked(&mut self, parked: ParkedDelivery, until: Monotonic) {
        let (delivery, wait) = AnyReceipt::from_parked(Arc::clone(&self.store), parked, until);
        self.retry_count += 1;
        self.interpret(delivery, Some(wait));
    }

    /// Parses a delivery and queues it for a worker, or rejects it if it cannot be parsed. Only a delivery from the
    /// parked messages has a `wait`.
    fn interpret(&mut self, delivery: Delivery<AnyReceipt<Q::Receipt, S>>, wait: Option<Wait>) {
        let message = &delivery.message;
        let interpreted = match &message.undecodable {
            Some(reason) => Err(reason.clone()),
            None => self.consumer.interpret(message),
        };
        match interpreted {
            Ok((operation, handler)) => {
                self.queues.accept(Unit { delivery, operation, handler }, wait);
            }
            Err(reason) if self.worker.order.aggregate(None, message).is_some() => {
                self.queues.accept_invalid(delivery, reason);
            }
            Err(reason) => {
                self.worker.surroundings.progress.record_start();
                let worker = Arc::clone(&self.worker);
                self.tasks.push(tokio::spawn(async move {
                    let begun = Instant::now();
                    let report = worker.refuse(delivery, reason).await;
                    WorkerResult {
                        worker: None,
                        retry_count: wait.is_some().into(),
                        report,
                        took: begun.elapsed(),
                    }
                }));
            }
        }
    }

    /// Counts the results of a worker task, and frees its worker for the next batch.
    fn record_finished(&mut self, finished: Result<WorkerResult, tokio::task::JoinError>) {
        let WorkerResult { worker, retry_count, report, took } =
            finished.expect("a consumer worker panicked");
        self.retry_count -= retry_count;
        self.totals += report.totals;
        self.queue.wake_followers(&report.freed);
        let ConsumerTotals { applied, duplicates, conflicts, stale, dead, .. } = report.totals;
        let completed = applied + duplicates + conflicts + stale + dead > 0;
        self.worker.surroundings.progress.record_end(completed, !self.tasks.is_empty());
        self.worker.surroundings.observer.finished(&self.totals, took);
        if let Some(worker) = worker {
            self.queues.finished(worker, report.course);
        }
    }
}

async fn halt_requested(halted: &mut watch::Receiver<Option<String>>) {
    // An error means that all workers have ended.
    let _ = halted.wait_for(Option::is_some).await;
}
