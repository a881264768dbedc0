//! Runs the consumers of each queue, except while an operator has paused one of them.
//!
//! A pause is a graceful shutdown of these consumers, and a resume is a new start. A paused consumer therefore
//! holds no message and is not connected, so no time limit of a broker applies to it.
//!
//! A starting service calls [`consume`] with a [`Reader`] and a [`Start`] function for each consumer. Consumers of
//! the same queue divide its messages by event type through a [`SharedQueue`], so a pause of one stops them all.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::pin::pin;
use std::time::Duration;

use consign_broker::custom::CustomSource;
use consign_core::consumer::ConsumerOrder;
use consign_core::declared::MessageFormat;
use consign_core::ports::{InboxStore, Parking};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, OptionFuture, join, join_all};
use tokio::task::JoinError;
use tokio::time::sleep;

use super::{AnyBroker, AnySource, OpenError};
use crate::clock::ProcessClock;
use crate::consumer::{ConsumerEnd, SharedQueue, UnhandledPolicy};
use crate::pause::{CHECK_EVERY, Pausable, Pause, Pauses};
use crate::shutdown::{Shutdown, shutdown};

/// A consumer and the queue that it reads. Public only for the command line: it may gain fields.
#[doc(hidden)]
#[derive(Clone)]
pub struct Reader {
    pub broker: AnyBroker,
    /// The destination's name. Together with `queue`, it identifies the queue within the service.
    pub broker_name: String,
    pub consumer: String,
    pub queue: String,
    /// The consumer's share of the queue. `None` takes every message.
    pub event_types: Option<Vec<String>>,
    /// Maximum number of unacknowledged deliveries.
    pub prefetch: NonZeroU16,
    /// Limit on the payload bytes of those deliveries.
    pub held_bytes: usize,
    /// The headers in which a shared queue finds a message's id and type.
    pub format: MessageFormat,
    /// The order that the consumer keeps.
    pub order: ConsumerOrder,
    /// Whether only one process may read the queue, if its broker would spread an aggregate over several.
    pub reads_alone: bool,
}

/// Runs a consumer on an open source. It is called again after each resume.
#[doc(hidden)]
pub type Start = Box<dyn Fn(AnySource, Shutdown) -> BoxFuture<'static, ConsumerEnd> + Send + Sync>;

/// Runs the consumers of one queue. Resolves to the name and the final state of each.
#[doc(hidden)]
pub type Consuming = BoxFuture<'static, Vec<(String, ConsumerEnd)>>;

impl Reader {
    /// Returns the name that identifies the queue in every process.
    pub(crate) fn queue_name(&self) -> String {
        UnhandledPolicy::name_of(&self.broker_name, &self.queue)
    }

    /// Opens the whole queue.
    pub async fn open(&self, prefetch: NonZeroU16) -> Result<AnySource, OpenError> {
        let source = self.broker.source(&self.queue, prefetch, self.held_bytes).await;
        source.map_err(|error| OpenError::new(format_args!("consumer {:?}: {error}", self.consumer)))
    }
}

/// Opens the queues that are not paused, and returns one future per queue, which the caller must run. Messages
/// that no reader of a shared queue handles are parked in `store` for at most `patience`.
#[doc(hidden)]
pub async fn consume<S: InboxStore + Parking + Clone + 'static>(
    consumers: Vec<(Reader, Start)>,
    (store, patience): (&S, Duration),
    clock: ProcessClock,
    pauses: &Pauses,
    shutdown: &Shutdown,
) -> Result<Vec<Consuming>, OpenError> {
    let mut by_queue = BTreeMap::<_, Vec<_>>::new();
    for (reader, start) in consumers {
        by_queue.entry(reader.queue_name()).or_default().push((reader, start));
    }

    let mut running = Vec::new();
    let mut stop = shutdown.clone();
    tokio::select! {
        // Nothing may be consumed before the pauses have been read once.
        () = pauses.until(|_| true) => {}
        () = stop.requested() => return Ok(running),
    }

    for (name, consumers) in by_queue {
        let queue = ConsumedQueue {
            consumers,
            store: store.clone(),
            policy: UnhandledPolicy { name, patience },
            clock,
        };
        let is_paused = queue.names().any(|name| pauses.of(Pausable::Consumer, name).is_some());
        let opened = if is_paused { None } else { Some(queue.open().await?) };
        running.push(queue.run(opened, pauses.clone(), shutdown.clone()).boxed());
    }
    Ok(running)
}

/// The consumers of one queue, which are started, paused and stopped together.
struct ConsumedQueue<S> {
    consumers: Vec<(Reader, Start)>,
    store: S,
    policy: UnhandledPolicy,
    clock: ProcessClock,
}

/// The source of each consumer, and the dispatcher that feeds these sources if the consumers share the queue.
type OpenedSources<S> = (Vec<AnySource>, Option<SharedQueue<AnySource, S>>);

impl<S: InboxStore + Parking + Clone + 'static> ConsumedQueue<S> {
    fn names(&self) -> impl Iterator<Item = &str> {
        self.consumers.iter().map(|(reader, _)| reader.consumer.as_str())
    }

    fn is_paused(&self, pauses: &[Pause]) -> bool {
        self.names().any(|name| pauses.iter().any(|pause| pause.is(Pausable::Consumer, name)))
    }

    /// Opens a source for each consumer. Consumers with event types get parts of one shared source, whose
    /// prefetch is the sum of theirs.
    async fn open(&self) -> Result<OpenedSources<S>, OpenError> {
        let mut sources = Vec::new();
        let mut shared = None;
        let total_prefetch =
            self.consumers.iter().fold(0_u16, |sum, (it, _)| sum.saturating_add(it.prefetch.get()));
        for (reader, _) in &self.consumers {
            let Some(event_types) = &reader.event_types else {
                sources.push(self.open_whole(reader, reader.prefetch).await?);
                continue;
            };
            if shared.is_none() {
                let source = self
                    .open_whole(reader, NonZeroU16::new(total_prefetch).unwrap_or(reader.prefetch))
                    .await?;
                let queue = SharedQueue::new(source, self.store.clone(), self.policy.clone(), self.clock);
                shared = Some(queue.with_format(reader.format.clone()));
            }
            let part = shared
                .as_mut()
                .map(|queue| queue.part(&reader.consumer, event_types, reader.order.clone(), total_prefetch));
            sources.extend(part.map(|part| AnySource::Custom(CustomSource::new(part))));
        }
        Ok((sources, shared))
    }

    /// Opens the whole queue. RabbitMQ spreads one without a single active consumer over its readers, so they take turns.
    async fn open_whole(&self, reader: &Reader, prefetch: NonZeroU16) -> Result<AnySource, OpenError> {
        #[cfg(feature = "rabbitmq")]
        if let AnyBroker::RabbitMq(options) = &reader.broker
            && self.consumers.iter().any(|(reader, _)| reader.reads_alone)
            && options.topology.find_single_active(&reader.queue, &options.connect).await != Some(true)
        {
            let source =
                super::sole_reader::start(reader.clone(), prefetch, *options.clone(), self.store.clone());
            return Ok(AnySource::Custom(CustomSource::new(source)));
        }
        reader.open(prefetch).await
    }

    /// Opens the queue once it is not paused.
    async fn reopen(&self, pauses: &Pauses) -> OpenedSources<S> {
        loop {
            pauses.until(|now| !self.is_paused(now)).await;
            match self.open().await {
                Ok(opened) => return opened,
                Err(error) => tracing::error!(%error, "cannot resume consuming; retrying"),
            }
            sleep(CHECK_EVERY * 5).await;
        }
    }

    /// Runs the consumers, and starts them again after each pause. Returns their totals over all runs after a
    /// shutdown, or when they end by themselves. `opened` is `None` if the queue starts paused.
    async fn run(
        self,
        mut opened: Option<OpenedSources<S>>,
        pauses: Pauses,
        mut stop: Shutdown,
    ) -> Vec<(String, ConsumerEnd)> {
        let mut ends: Vec<_> = self.names().map(|name| (name.to_owned(), ConsumerEnd::default())).collect();
        loop {
            let reopening =
                async { if let Some(opened) = opened.take() { opened } else { self.reopen(&pauses).await } };
            let (sources, shared) = tokio::select! {
                biased;
                opened = reopening => opened,
                () = stop.requested() => return ends,
            };

            // Each run has its own shutdown signal, so that a pause stops only this queue.
            let (trigger, stopping) = shutdown();
            let consumers = self.consumers.iter().zip(sources);
            let consumers = consumers.map(|((_, start), source)| {
                tokio::spawn(start(source, stopping.clone())).map(propagate_panic)
            });
            let shared = OptionFuture::from(
                shared.map(|queue| tokio::spawn(queue.run(stopping.clone())).map(propagate_panic)),
            );
            let mut running = pin!(join(join_all(consumers), shared));

            // `ended` is `None` if the consumers are still running. Only a pause is followed by another run.
            let (ended, is_last_run) = tokio::select! {
                ended = &mut running => (Some(ended), true),
                () = stop.requested() => (None, true),
                () = pauses.until(|now| self.is_paused(now)) => (None, false),
            };
            trigger.request();
            let (consumers, _) = if let Some(ended) = ended { ended } else { running.await };

            for ((_, overall), end) in ends.iter_mut().zip(consumers) {
                overall.totals += end.totals;
                overall.halted = end.halted;
            }
            if is_last_run || ends.iter().any(|(_, end)| end.halted.is_some()) {
                return ends;
            }
            tracing::info!(queue = self.policy.name, "the consumers of this queue have stopped for a pause");
        }
    }
}

/// Passes on the panic of a task. A task is cancelled only when the runtime shuts down.
fn propagate_panic<T: Default>(result: Result<T, JoinError>) -> T {
    result.unwrap_or_else(|error| {
        error.try_into_panic().map_or_else(|_| T::default(), |panic| std::panic::resume_unwind(panic))
    })
}
