//! Runs an outbox, its relay and your consumers inside your service, on the service's own database.
//!
//! [`Consign`] needs only a database, a broker and your handlers. For more control, use [`RelayRuntime`] and
//! [`ConsumerRuntime`] directly.

use std::collections::BTreeMap;
use std::sync::Arc;

use consign_core::filter::NoFilter;
use consign_core::inbox::{HandlerError, Inbox};
use consign_core::ports::StoreError;
use consign_core::relay::{Order, RelaySettings};
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_store::AppendOnlyTable;
use consign_store::mapping::{Identifier, MarkerMapping, OutboxMapping};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use sqlx::{Pool, Transaction};
use tokio::task::JoinSet;

use crate::adapters::{self, AnyDestination, AnySource, OpenError, consume};
use crate::clock::ProcessClock;
use crate::consumer::{ConsumerEnd, ConsumerRuntime, DeadLetters, Interpret, NoObserver, UnhandledPolicy};
use crate::dialect::{Change, Supported};
use crate::inbox::consumer;
use crate::opening::{is_away, patiently};
use crate::partitions;
use crate::pause::Pauses;
use crate::relay::RelayRuntime;
use crate::reload::Reload;
use crate::retention::{RetentionPeriods, purge};
use crate::shutdown::{Shutdown, shutdown};
use crate::testing::Deliver;
use crate::wakeup::Wakeup;

mod broker;
mod running;
mod subscription;
mod tables;

use broker::{Broker, Needs};
use running::Ended;
pub use running::{Drained, Halted, Running};
pub use subscription::Subscription;
use subscription::{Subscriptions, check, readers};
use tables::Tables;

/// Builds a relay and its consumers: choose a broker, add consumers, then call [`start`](Self::start).
#[must_use = "nothing runs before `start`"]
pub struct Consign<DB: Supported> {
    pool: Pool<DB>,
    name: String,
    tables: Tables,
    broker: Option<Broker>,
    declares: bool,
    relay: RelaySettings,
    periods: RetentionPeriods,
    consumers: Vec<((String, Subscription), Start<DB>)>,
    /// The same consumers in the same order, for [`testing`](crate::testing).
    handlers: Vec<Arc<dyn Deliver<DB::Backend>>>,
}

type Tx<DB> = consign_store::Transaction<<DB as Supported>::Backend>;

/// Starts a consumer once its source is open.
type Start<DB> = Box<dyn Fn(ConsumerContext<DB>, AnySource) -> BoxFuture<'static, ConsumerEnd> + Send + Sync>;

struct ConsumerContext<DB: Supported> {
    inbox: Arc<Inbox<consign_store::Inbox<DB::Backend>>>,
    clock: ProcessClock,
    shutdown: Shutdown,
}

/// Why a service cannot start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The database cannot be used.
    #[error(transparent)]
    Store(StoreError),
    /// A table is missing, or lacks a column.
    #[error("{0}; alternatively, call `Consign::create_tables` to create what is missing")]
    Tables(StoreError),
    /// No broker was configured.
    #[error("no broker is configured: call `Consign::rabbitmq`, `kafka`, `rocketmq` or `embedded`")]
    NoBroker,
    /// Two consumers have the same name, so they would share deduplication records.
    #[error("two consumers are named {0:?}: give each a unique name")]
    SameName(String),
    /// Two consumers read one event type from one queue, which delivers each message to only one of them.
    #[error(
        "two consumers read {event_type:?} from queue {queue:?}, so only one would get each message: give \
         each its own queue"
    )]
    SameEvents {
        /// The queue.
        queue: String,
        /// The event type.
        event_type: String,
    },
    /// Exclusive mode was combined with SQLite, or with settings that require order.
    #[error(
        "exclusive mode needs a database server and does not keep events in order: remove `Consign::exclusive` \
         or `Consign::append_only`"
    )]
    Exclusive,
    /// The broker URL is invalid.
    #[cfg(feature = "rabbitmq")]
    #[error(transparent)]
    BrokerUrl(consign_broker::rabbitmq::UriError),
    /// The broker rejected an exchange or queue, or already has one of that name with other settings.
    #[cfg(feature = "rabbitmq")]
    #[error(transparent)]
    Topology(consign_broker::rabbitmq::TopologyError),
    /// The broker cannot be used with these settings.
    #[error(transparent)]
    Broker(#[from] OpenError),
    /// The queue file cannot be used.
    #[cfg(feature = "embedded")]
    #[error(transparent)]
    QueueFile(#[from] consign_broker::embedded::QueueError),
}

impl<DB: Supported> Consign<DB> {
    /// Creates a builder for the database of `pool`. consign opens its own connections and never drains the
    /// pool.
    pub fn new(pool: &Pool<DB>) -> Self {
        let named = |table| Identifier::table(table).expect("the default table names are valid");
        Self {
            pool: pool.clone(),
            name: "relay".into(),
            tables: Tables {
                outbox: OutboxMapping::new(named(OutboxMapping::TABLE)),
                markers: MarkerMapping::new(named(MarkerMapping::TABLE)),
                creates: false,
                exclusive: false,
                append_only: None,
            },
            broker: None,
            declares: false,
            relay: RelaySettings::default(),
            periods: RetentionPeriods::default(),
            consumers: Vec::new(),
            handlers: Vec::new(),
        }
    }

    /// Sets the service name, which is recorded with publish attempts and sent as the source of each message.
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Creates missing tables at startup, and adds missing columns as nullable. Without this,
    /// [`start`](Self::start) fails if a table is missing.
    pub fn create_tables(mut self) -> Self {
        self.tables.creates = true;
        self
    }

    /// Sets the table and column names of the outbox. The default table is `outbox_event`.
    pub fn outbox_table(mut self, mapping: OutboxMapping) -> Self {
        self.tables.outbox = mapping;
        self
    }

    /// Sets the table and column names for deduplication records. The default table is `consumed_operation`.
    pub fn marker_table(mut self, mapping: MarkerMapping) -> Self {
        self.tables.markers = mapping;
        self
    }

    /// Uses RabbitMQ. Events go to the topic exchange `exchange`, with their type as the routing key.
    #[cfg(feature = "rabbitmq")]
    pub fn rabbitmq(self, url: &str, exchange: impl Into<String>) -> Self {
        Self { broker: Some(Broker::RabbitMq { url: url.into(), exchange: exchange.into() }), ..self }
    }

    /// Uses RocketMQ 5 through the proxy at `url`, such as `rocketmq://localhost:8081`. Events go to `topic`
    /// with their type as the tag, and a consumer's queue is a consumer group that filters by these tags. With
    /// [`RelaySettings::ordered`], the topic and the groups are FIFO.
    ///
    /// `name_servers`, such as `localhost:9876`, are needed to declare the topic and the groups, and to refuse
    /// a group whose running members have other event types, which would lose messages. They are reached with
    /// the URL's credentials and TLS settings.
    #[cfg(feature = "rocketmq")]
    pub fn rocketmq(self, url: &str, name_servers: Option<&str>, topic: impl Into<String>) -> Self {
        let (url, name_servers) = (url.into(), name_servers.map(str::to_owned));
        Self { broker: Some(Broker::RocketMq { url, name_servers, topic: topic.into() }), ..self }
    }

    /// Uses Kafka at `url`, such as `kafka://localhost:9092`. Events go to `topic` with their aggregate id as the
    /// key. A consumer's queue is a consumer group, which skips the event types that its consumers do not handle.
    #[cfg(feature = "kafka")]
    pub fn kafka(self, url: &str, topic: impl Into<String>) -> Self {
        let options = crate::kafka::ConnectOptions::parse(url).map(crate::kafka::DestinationOptions::new);
        Self { broker: Some(Broker::Kafka { options: options.map(Box::new), topic: topic.into() }), ..self }
    }

    /// Like [`kafka`](Self::kafka), with options such as TLS files, the SASL mechanism and compression.
    #[cfg(feature = "kafka")]
    pub fn kafka_with(self, options: crate::kafka::DestinationOptions, topic: impl Into<String>) -> Self {
        Self { broker: Some(Broker::Kafka { options: Ok(Box::new(options)), topic: topic.into() }), ..self }
    }

    /// Uses a queue in a SQLite file, which is created if needed. Any number of processes can share the file.
    #[cfg(feature = "embedded")]
    pub fn embedded(self, file: impl Into<std::path::PathBuf>) -> Self {
        Self { broker: Some(Broker::Embedded(file.into())), ..self }
    }

    /// Declares the exchange or topic at startup, and each consumer's queue or group with its event types.
    pub fn declare_queues(self) -> Self {
        Self { declares: true, ..self }
    }

    /// Replaces the default relay settings, for example with [`RelaySettings::ordered`].
    pub fn relay_settings(self, settings: RelaySettings) -> Self {
        Self { relay: settings, ..self }
    }

    /// Selects exclusive mode: one instance of the service publishes while the others stand by, which saves a
    /// database write per event. Only failed attempts are logged. [`start`](Self::start) fails on SQLite, and
    /// with [`RelaySettings::ordered`].
    pub fn exclusive(mut self) -> Self {
        self.tables.exclusive = true;
        self
    }

    /// Also publishes and deletes the rows of a table without a status column, such as Debezium's, and selects
    /// [`exclusive`](Self::exclusive) mode. Events that fail move to the outbox table. If `table` has rows at the
    /// first start, it is left alone until `consign adopt` or [`Intake::adopt`](crate::outbox::Intake::adopt)
    /// decides about them.
    pub fn append_only(mut self, table: AppendOnlyTable) -> Self {
        self.tables.append_only = Some(table);
        self.exclusive()
    }

    /// Sets how long sent events and publish attempts are kept.
    pub fn keep(self, periods: RetentionPeriods) -> Self {
        Self { periods, ..self }
    }

    /// Adds a consumer that reads `event_type` from the queue `name`. `key` returns the business key, which
    /// must be the same for all duplicates. The changes of `handler` are committed at most once per key.
    pub fn consumer<T, F>(
        self,
        name: &str,
        event_type: &str,
        key: impl Fn(&T) -> String + Send + Sync + 'static,
        handler: F,
    ) -> Self
    where
        T: DeserializeOwned + Send + Sync + 'static,
        F: AsyncFn(&mut Transaction<'static, DB>, &T) -> Result<(), HandlerError>
            + for<'a> Change<'a, Transaction<'static, DB>, T>
            + 'static,
    {
        let keyed = consumer::<Tx<DB>, T>(name).key(move |event| key(&event.payload));
        self.subscribe(Subscription::new(name, event_type), keyed.run(handler))
    }

    /// Adds a consumer with custom settings. Build it with [`inbox::consumer`](crate::inbox::consumer).
    pub fn subscribe<C>(mut self, subscription: Subscription, consumer: C) -> Self
    where
        C: Interpret<Tx<DB>> + 'static,
    {
        let (name, settings) = (consumer.name().to_owned(), subscription.settings.clone());
        let consumer = Arc::new(consumer);
        self.handlers.push(consumer.clone());
        let start = move |context: ConsumerContext<DB>, source: AnySource| {
            let runtime = ConsumerRuntime {
                inbox: context.inbox,
                consumer: Arc::clone(&consumer),
                dead_letters: Arc::new(DeadLetters::<AnyDestination>::Table),
                filter: Arc::new(NoFilter),
                observer: Arc::new(NoObserver),
                settings: settings.clone(),
                clock: context.clock,
            };
            runtime.run(source, context.shutdown).boxed()
        };
        self.consumers.push(((name, subscription), Box::new(start)));
        self
    }

    /// Starts the relay and the consumers as background tasks. Waits for an unavailable database. Waits for
    /// the broker only if queues must be declared; otherwise events stay in the outbox until the broker is
    /// available.
    ///
    /// Fails on errors that a retry cannot fix, such as a missing table, an invalid URL or a conflicting
    /// queue.
    pub async fn start(self) -> Result<Running<DB>, StartError> {
        let Self { pool, name, tables, broker, declares, relay, periods, consumers, .. } = self;
        let broker = broker.ok_or(StartError::NoBroker)?;
        let (subscriptions, starts): (Subscriptions, Vec<Start<DB>>) = consumers.into_iter().unzip();
        check(&subscriptions)?;
        if tables.exclusive && (relay.order != Order::Competing || DB::URL_SCHEMES.contains(&"sqlite")) {
            return Err(StartError::Exclusive);
        }
        let clock = ProcessClock::start();
        let (trigger, shutdown) = shutdown();
        let consumes = !subscriptions.is_empty();
        let is_away = |error: &StartError| matches!(error, StartError::Store(error) if is_away(error));
        let open = || tables.open(&pool, &name, &relay, consumes);
        let (outbox, inbox) =
            patiently("store", shutdown.clone(), is_away, open).await?.expect(NO_SHUTDOWN_YET);
        let needs = Needs { subscriptions: &subscriptions, declares, relay: &relay, stop: shutdown.clone() };
        let (opened, (broker_name, key)) = (broker.open(needs).await?, broker.route());
        let destination = Arc::new(opened.destination(&name, clock).await?);
        let readers = readers(&subscriptions, broker_name, &opened);
        let pauses = Pauses::watch(outbox.table().database().clone().into());
        let mut parts = JoinSet::new();
        if let Some(store) = inbox {
            let inbox = Arc::new(Inbox::new(store.clone()));
            let starts = starts.into_iter().map(|start| -> adapters::Start {
                let inbox = Arc::clone(&inbox);
                Box::new(move |source, shutdown| {
                    start(ConsumerContext { inbox: Arc::clone(&inbox), clock, shutdown }, source)
                })
            });
            let (consumers, parking) =
                (readers.into_iter().zip(starts).collect(), (&store, UnhandledPolicy::PATIENCE));
            let queues = consume(consumers, parking, clock, &pauses, &shutdown).await?;
            parts.extend(queues.into_iter().map(|queue| queue.map(Ended::Consumers)));
        }
        let (wakeup, table) = (Wakeup::default(), outbox.table().clone());
        let keeping = partitions::keep(
            name.clone(),
            Arc::new(outbox.clone()),
            vec![Arc::clone(&destination)],
            partitions::LEASE,
            shutdown.clone(),
        );
        parts.spawn(keeping.map(|()| Ended::Support));
        let (purged_table, stop, outbox_name) = (table.clone(), shutdown.clone(), name.clone());
        parts.spawn(async move {
            purge(&outbox_name, &purged_table, periods, stop).await;
            Ended::Support
        });
        let (watched, stop, outbox_name) = (outbox.clone(), shutdown.clone(), name.clone());
        parts.spawn(async move {
            let home = watched.table().database().clone().into();
            tokio::join!(
                watched.report_faults(&outbox_name, stop.clone()),
                watched.report_problems(home, stop)
            );
            Ended::Support
        });
        let destination_name = DestinationName::new(broker_name);
        let runtime = RelayRuntime {
            name,
            store: Arc::new(outbox),
            destinations: BTreeMap::from([(destination_name.clone(), destination)]),
            routes: to_one(destination_name, key),
            settings: relay,
            clock,
            wakeup: wakeup.clone(),
            reload: Reload::default(),
        };
        parts.spawn(runtime.run_with_pauses(shutdown, pauses, table.clone()).map(Ended::Relay));
        Ok(Running::new(table, wakeup, trigger, parts))
    }

    /// Checks the consumers and tables as `start` does. Returns the inbox and the service's name.
    pub(crate) async fn open_inbox(
        &self,
    ) -> Result<(Inbox<consign_store::Inbox<DB::Backend>>, &str), StartError> {
        check(&self.consumers.iter().map(|(subscription, _)| subscription.clone()).collect())?;
        let tables = Tables { exclusive: false, append_only: None, ..self.tables.clone() };
        let (_, inbox) = tables.open(&self.pool, &self.name, &self.relay, true).await?;
        Ok((Inbox::new(inbox.expect("a service that consumes has an inbox")), &self.name))
    }

    /// Returns the consumers of `event_type` with their names. A final `*` or `#` matches any suffix.
    pub(crate) fn subscribers(
        &self,
        event_type: &str,
    ) -> impl Iterator<Item = (&str, &dyn Deliver<DB::Backend>)> {
        let matches = move |bound: &String| {
            bound == event_type
                || bound.strip_suffix(['*', '#']).is_some_and(|start| event_type.starts_with(start))
        };
        self.consumers.iter().zip(&self.handlers).filter_map(move |(((name, subscription), _), handler)| {
            subscription.event_types.iter().any(matches).then_some((name.as_str(), &**handler))
        })
    }
}

const NO_SHUTDOWN_YET: &str = "shutdown cannot be requested before `start` returns";

fn to_one(destination: DestinationName, key: &str) -> RouteTable {
    let key = Template::parse(key).expect("the key is a constant, or a validated topic name");
    let rule = Rule { event_type: "*".into(), destination: destination.clone(), key, retry: None };
    RouteTable::new(vec![rule], vec![destination])
}
