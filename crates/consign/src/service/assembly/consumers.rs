//! Describes and starts the consumers of a service.
//!
//! The builder or the config fills an [`InboxSpec`], and `Service::start` runs it. Each consumer has its own
//! handler type, which [`AnyConsumer`] hides in a closure. That closure builds a new [`ConsumerRuntime`] on each
//! call, because a consumer starts again after every pause.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consign_core::consumer::pacing::PARKED_MAX;
use consign_store::{Backend, Database, Inbox, Transaction};
use futures_util::FutureExt;

use super::tasks::{Ended, Service, TaskKind};
use super::{Monitor, SharedFilter, Work};
use crate::adapters::{AnyDestination, AnySource, OpenError, Reader, Start, consume};
use crate::clock::ProcessClock;
use crate::consumer::{
    ConsumerEnd, ConsumerRuntime, ConsumerSettings, DeadLetters, Interpret, Observe, QueueConsumers,
    UnhandledPolicy, WaitingRules,
};
use crate::pause::Pauses;
use crate::shutdown::Shutdown;

/// The consumers of a service, and what they share.
#[non_exhaustive]
pub struct InboxSpec<B = Database> {
    pub store: Inbox<B>,
    pub consumers: Vec<ConsumerSpec<B>>,
    /// The pauses of the inbox's database.
    pub pauses: Pauses,
    pub filter: SharedFilter,
    /// How long a message stays parked if no consumer of its shared queue handles it.
    pub unhandled_patience: Duration,
}

/// One consumer.
#[non_exhaustive]
pub struct ConsumerSpec<B = Database> {
    /// The consumer's name, and the queue that it reads.
    pub reader: Reader,
    pub consumer: AnyConsumer<B>,
    pub settings: ConsumerSettings,
    /// The number of parked messages at which a run of data errors slows the fetching.
    pub parked_max: u32,
    pub dead_letters: DeadLetters<AnyDestination>,
    /// Receives the results instead of the service's monitor.
    pub observer: Option<Arc<dyn Observe>>,
}

/// A consumer's message parser and handler, of any type.
pub struct AnyConsumer<B = Database> {
    name: String,
    run: Box<RunConsumer<B>>,
}

type RunConsumer<B> = dyn Fn(&Dependencies<B>, AnySource, Shutdown) -> Work<ConsumerEnd> + Send + Sync;

/// The fields of a [`ConsumerRuntime`] that do not depend on the consumer's type.
struct Dependencies<B> {
    store: Inbox<B>,
    dead_letters: Arc<DeadLetters<AnyDestination>>,
    filter: SharedFilter,
    observer: Arc<dyn Observe>,
    waiting: WaitingRules,
    settings: ConsumerSettings,
    clock: ProcessClock,
}

impl<B: Backend> AnyConsumer<B> {
    pub fn new<C: Interpret<Transaction<B>> + 'static>(consumer: Arc<C>) -> Self {
        let name = consumer.name().to_owned();
        let run: Box<RunConsumer<B>> = Box::new(move |dependencies, source, shutdown| {
            let runtime = ConsumerRuntime {
                inbox: Arc::new(consign_core::inbox::Inbox::new(dependencies.store.clone())),
                consumer: Arc::clone(&consumer),
                dead_letters: Arc::clone(&dependencies.dead_letters),
                filter: Arc::new(dependencies.filter.clone()),
                observer: Arc::clone(&dependencies.observer),
                settings: dependencies.settings.clone(),
                clock: dependencies.clock,
            };
            runtime.run_with(source, dependencies.waiting.clone(), shutdown).boxed()
        });
        Self { name, run }
    }
}

impl<B> ConsumerSpec<B> {
    /// Describes a consumer that stores its dead letters in its database.
    pub fn new(reader: Reader, consumer: AnyConsumer<B>, settings: ConsumerSettings) -> Self {
        Self {
            reader,
            consumer,
            settings,
            parked_max: PARKED_MAX,
            dead_letters: DeadLetters::Table,
            observer: None,
        }
    }
}

impl<B: Backend> InboxSpec<B> {
    pub fn new(store: Inbox<B>, consumers: Vec<ConsumerSpec<B>>, pauses: Pauses) -> Self {
        let filter = SharedFilter::default();
        Self { store, consumers, pauses, filter, unhandled_patience: UnhandledPolicy::PATIENCE }
    }

    /// Opens the queues that are not paused, and spawns one task for each queue on `service`.
    pub(super) async fn start(
        self,
        service: &mut Service,
        clock: ProcessClock,
        monitor: &Arc<dyn Monitor>,
        shutdown: &Shutdown,
    ) -> Result<(), OpenError> {
        let mut names = BTreeMap::<String, Vec<String>>::new();
        for ConsumerSpec { reader, consumer, .. } in &self.consumers {
            names.entry(reader.queue_name()).or_default().push(consumer.name.clone());
        }
        let queues: BTreeMap<String, QueueConsumers> =
            names.into_iter().map(|(queue, names)| (queue, QueueConsumers::new(names))).collect();

        let mut consumers = Vec::new();
        for ConsumerSpec { reader, consumer, settings, parked_max, dead_letters, observer } in self.consumers
        {
            let name = reader.consumer.clone();
            let queue = queues[&reader.queue_name()].clone();
            let dependencies = Dependencies {
                store: self.store.clone(),
                dead_letters: Arc::new(dead_letters),
                filter: self.filter.clone(),
                observer: observer.unwrap_or_else(|| monitor.observe_consumer(&name)),
                waiting: WaitingRules { parked_max, order: reader.order.clone(), queue },
                settings,
                clock,
            };

            let monitor = Arc::clone(monitor);
            let start: Start = Box::new(move |source, shutdown| {
                let consuming = (consumer.run)(&dependencies, source, shutdown);
                Arc::clone(&monitor).watch_consumer(&name, consuming)
            });
            consumers.push((reader, start));
        }

        let parking = (&self.store, self.unhandled_patience);
        for queue in consume(consumers, parking, clock, &self.pauses, shutdown).await? {
            service.spawn(TaskKind::Consumers, queue.map(Ended::Consumers).boxed());
        }
        Ok(())
    }
}
