//! Runs an outbox, its relay and your consumers inside your service, on the service's own database.
//!
//! [`Consign`] needs only a database, a broker and your handlers.
//!
//! The builder only collects settings. [`Consign::start`] checks them, opens the tables and the broker, and starts
//! the tasks with the same code as the `consign` binary. It returns [`Running`], which stops them.

use std::collections::BTreeMap;
use std::sync::Arc;

use consign_core::inbox::{HandlerError, Inbox};
use consign_core::ports::StoreError;
use consign_core::relay::{Order, RelaySettings};
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_store::SourceTable;
use consign_store::mapping::{Identifier, MarkerMapping, OutboxMapping};
use serde::de::DeserializeOwned;
use sqlx::{Pool, Transaction};

use crate::adapters::OpenError;
use crate::clock::ProcessClock;
use crate::consumer::{DuplicateFilter, Interpret};
use crate::dialect::{Change, ChangeWithState, Supported};
use crate::inbox::consumer;
use crate::metrics::Registry;
use crate::opening::{is_unavailable, retry_while_unavailable};
use crate::pause::Pauses;
use crate::retention::RetentionPeriods;
use crate::retention::unapplied::UnappliedEvents;
use crate::shutdown::shutdown;
use crate::testing::Deliver;

#[doc(hidden)]
pub mod assembly;
mod broker;
#[cfg(feature = "http")]
mod providers;
mod running;
mod subscription;
mod tables;

use assembly::{
    AnyConsumer, ConsumerSpec, DefaultMode, InboxSpec, ModeChoice, ModeOrigin, Receiver, RelayMode,
    RelayOptions, RelaySpec, Service, ServiceSpec, SharedFilter, TableKind, default_mode,
};
use broker::{BrokerNeeds, ChosenBroker};
pub use running::{Drained, Halted, Running};
pub use subscription::Subscription;
use subscription::{Subscriptions, check, check_wildcards, readers};
use tables::{OpenedTables, ServiceTables};

/// Builds a relay and its consumers: choose a broker, add consumers, then call [`start`](Self::start).
///
/// **By default, the events of each aggregate are published in order**: in exclusive mode from a database server to
/// RabbitMQ, Kafka or the embedded queue, and in ordered mode from SQLite, to a destination of your own, or with HTTP
/// calls. RocketMQ gets no order by default. To state a mode, call [`exclusive`](Self::exclusive) or
/// [`competing`](Self::competing), or pass [`RelaySettings::ordered`] to [`relay_settings`](Self::relay_settings).
#[must_use = "nothing runs before `start`"]
pub struct Consign<DB: Supported> {
    pool: Pool<DB>,
    name: String,
    tables: ServiceTables,
    broker: Option<ChosenBroker>,
    #[cfg(feature = "http")]
    providers: Vec<providers::HttpDestination>,
    /// Whether to create the broker's topology at startup.
    declares: bool,
    /// `None` selects the defaults for the broker.
    relay: Option<RelaySettings>,
    payload_bytes_max: Option<u64>,
    filter: SharedFilter,
    /// `None` selects the default, unless `relay` selects ordered mode.
    mode: Option<ModeChoice>,
    is_single_writer: bool,
    source: Option<SourceTable>,
    periods: RetentionPeriods,
    subscriptions: Subscriptions,
    /// The consumer of each subscription, in the same order.
    consumers: Vec<AnyConsumer<DB::Backend>>,
    /// The same consumers in the same order, for [`testing`](crate::testing).
    handlers: Vec<Arc<dyn Deliver<DB::Backend>>>,
}

type Tx<DB> = consign_store::Transaction<<DB as Supported>::Backend>;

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
    #[error(
        "no broker is configured: call `Consign::rabbitmq`, `kafka`, `rocketmq`, `embedded` or `custom_destination`"
    )]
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
        "exclusive mode needs a database server, and cannot be combined with ordered mode: remove \
         `Consign::exclusive` or `Consign::append_only`"
    )]
    Exclusive,
    /// The relay is set to keep an order that the database's engine breaks.
    #[error("{0}")]
    Engine(String),
    /// The outbox lacks the index that its mode needs.
    #[error("{0}")]
    Mode(String),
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
    /// The address for wake-ups from other processes cannot be used.
    #[error("{0}")]
    Wakeup(String),
    /// An HTTP destination cannot be used with its settings.
    #[error("HTTP destination {name:?}: {reason}")]
    #[non_exhaustive]
    HttpDestination {
        /// The destination's name.
        name: String,
        /// What is wrong, and how to correct it.
        reason: String,
    },
    /// The payload limit is below its minimum.
    #[error("a payload limit of {0} bytes is too low: pass at least {min} to `Consign::payload_bytes_max`", min = RelayOptions::PAYLOAD_LIMIT_MIN)]
    PayloadLimit(u64),
}

impl<DB: Supported> Consign<DB> {
    /// Creates a builder for the database of `pool`. consign opens its own connections and never drains the
    /// pool.
    pub fn new(pool: &Pool<DB>) -> Self {
        let named = |table| Identifier::table(table).expect("the default table names are valid");
        Self {
            pool: pool.clone(),
            name: "relay".into(),
            tables: ServiceTables {
                outbox: OutboxMapping::new(named(OutboxMapping::TABLE)),
                markers: MarkerMapping::new(named(MarkerMapping::TABLE)),
                creates: false,
                records_calls: false,
            },
            broker: None,
            #[cfg(feature = "http")]
            providers: Vec::new(),
            declares: false,
            relay: None,
            payload_bytes_max: None,
            filter: SharedFilter::default(),
            mode: None,
            is_single_writer: false,
            source: None,
            periods: RetentionPeriods::default(),
            subscriptions: Vec::new(),
            consumers: Vec::new(),
            handlers: Vec::new(),
        }
    }

    /// Sets the service name, which is recorded with publish attempts and sent as the source of each message.
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Creates missing tables at startup, and adds missing columns as nullable. That includes the tables of the
    /// binary's verification and dashboard. Without this, [`start`](Self::start) fails if a table is missing.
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
        Self { broker: Some(ChosenBroker::RabbitMq { url: url.into(), exchange: exchange.into() }), ..self }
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
        let url = url.into();
        let name_servers = name_servers.map(str::to_owned);
        Self { broker: Some(ChosenBroker::RocketMq { url, name_servers, topic: topic.into() }), ..self }
    }

    /// Uses Kafka at `url`, such as `kafka://localhost:9092`. Events go to `topic` with their aggregate id as the
    /// key. A consumer's queue is a consumer group, which skips the event types that its consumers do not handle.
    #[cfg(feature = "kafka")]
    pub fn kafka(self, url: &str, topic: impl Into<String>) -> Self {
        let options = crate::kafka::ConnectOptions::parse(url).map(crate::kafka::DestinationOptions::new);
        Self {
            broker: Some(ChosenBroker::Kafka { options: options.map(Box::new), topic: topic.into() }),
            ..self
        }
    }

    /// Like [`kafka`](Self::kafka), with options such as TLS files, the SASL mechanism and compression.
    #[cfg(feature = "kafka")]
    pub fn kafka_with(self, options: crate::kafka::DestinationOptions, topic: impl Into<String>) -> Self {
        Self {
            broker: Some(ChosenBroker::Kafka { options: Ok(Box::new(options)), topic: topic.into() }),
            ..self
        }
    }

    /// Uses a queue in a SQLite file, which is created if needed. Any number of processes can share the file.
    #[cfg(feature = "embedded")]
    pub fn embedded(self, file: impl Into<std::path::PathBuf>) -> Self {
        Self { broker: Some(ChosenBroker::Embedded(file.into())), ..self }
    }

    /// Declares the exchange or topic at startup, and each consumer's queue or group with its event types.
    pub fn declare_queues(self) -> Self {
        Self { declares: true, ..self }
    }

    /// Replaces the default relay settings, for example with [`RelaySettings::ordered`]. They are used as
    /// given, so set `window` to 4000 for Kafka to keep its default. Settings without an order state no mode.
    pub fn relay_settings(self, settings: RelaySettings) -> Self {
        Self { relay: Some(settings), ..self }
    }

    /// Marks an event DEAD if its payload is larger than `bytes`, without reading the payload. The minimum is
    /// 4096. By default there is no limit.
    pub fn payload_bytes_max(self, bytes: u64) -> Self {
        Self { payload_bytes_max: Some(bytes), ..self }
    }

    /// Gives all consumers a cache that detects duplicates without a write transaction, such as
    /// `consign::filter::RedisFilter`. The database confirms each of the filter's answers.
    pub fn duplicate_filter(self, filter: Arc<impl DuplicateFilter + 'static>) -> Self {
        Self { filter: SharedFilter::new(filter), ..self }
    }

    /// Selects exclusive mode: one instance of the service publishes while the others stand by. That saves a
    /// database write per event, and keeps the order of each aggregate. Only failed attempts are logged.
    /// [`start`](Self::start) fails on SQLite, on a table without the order index, and with [`RelaySettings::ordered`].
    pub fn exclusive(mut self) -> Self {
        self.mode = Some(ModeChoice::Exclusive);
        self
    }

    /// Selects competing mode, which gives up the order of events: all instances of the service publish, the outbox
    /// needs no further index, and all read a RabbitMQ queue that has no single active consumer.
    /// [`RelaySettings::ordered`] overrides this.
    pub fn competing(mut self) -> Self {
        self.mode = Some(ModeChoice::Competing);
        self
    }

    /// States that all producers write to one node of a Galera cluster, or to one TiDB server. Without this,
    /// [`start`](Self::start) fails on those engines if the relay is to keep an order, because each node numbers rows by itself.
    pub fn single_writer(self) -> Self {
        Self { is_single_writer: true, ..self }
    }

    /// Also publishes the application's own outbox `table`, without changing its definition. One instance of the
    /// service does that while the others stand by. Events that fail go to the outbox table.
    ///
    /// If `table` has no sent marker and has rows at the first start, it is left alone until `consign adopt` or
    /// [`Intake::adopt`](crate::outbox::Intake::adopt) decides about them.
    pub fn source_table(mut self, table: SourceTable) -> Self {
        self.source = Some(table);
        self
    }

    /// Like [`source_table`](Self::source_table), for a table such as Debezium's, and selects
    /// [`exclusive`](Self::exclusive) mode.
    pub fn append_only(self, table: SourceTable) -> Self {
        self.source_table(table).exclusive()
    }

    /// Sets how long sent events and publish attempts are kept.
    pub fn keep(self, periods: RetentionPeriods) -> Self {
        Self { periods, ..self }
    }

    /// Adds a consumer that reads `event_type` from the queue `name`. `key` returns the business key, which
    /// must be the same for all duplicates. The changes of `handler` are committed at most once per key.
    ///
    /// `handler` cannot capture variables. Pass them to [`consumer_with_state`](Self::consumer_with_state) instead.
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

    /// Like [`consumer`](Self::consumer), but `handler` also receives `&state` as its third argument. The state can
    /// hold settings, or an [outbox](crate::outbox) for follow-up events.
    ///
    /// Concurrent runs of the handler share the state, and a rollback does not undo changes to it.
    pub fn consumer_with_state<T, S, F>(
        self,
        name: &str,
        event_type: &str,
        key: impl Fn(&T) -> String + Send + Sync + 'static,
        state: S,
        handler: F,
    ) -> Self
    where
        T: DeserializeOwned + Send + Sync + 'static,
        S: Send + Sync + 'static,
        F: AsyncFn(&mut Transaction<'static, DB>, &T, &S) -> Result<(), HandlerError>
            + for<'a> ChangeWithState<'a, Transaction<'static, DB>, T, S>
            + 'static,
    {
        let keyed = consumer::<Tx<DB>, T>(name).key(move |event| key(&event.payload));
        self.subscribe(Subscription::new(name, event_type), keyed.run_with_state(state, handler))
    }

    /// Adds a consumer with custom settings. Build it with [`inbox::consumer`](crate::inbox::consumer).
    pub fn subscribe<C>(mut self, subscription: Subscription, consumer: C) -> Self
    where
        C: Interpret<Tx<DB>> + 'static,
    {
        self.subscriptions.push((consumer.name().to_owned(), subscription));
        let consumer = Arc::new(consumer);
        self.handlers.push(consumer.clone());
        self.consumers.push(AnyConsumer::new(consumer));
        self
    }

    /// Starts the relay and the consumers as background tasks. Waits for an unavailable database. Waits for
    /// the broker only if queues must be declared; otherwise events stay in the outbox until the broker is
    /// available.
    ///
    /// Fails on errors that a retry cannot fix, such as a missing table, an invalid URL or a conflicting
    /// queue.
    pub async fn start(self) -> Result<Running<DB>, StartError> {
        let options = self.relay_options();
        self.check_settings(&options)?;
        let mode = self.choose_mode();
        let Self { pool, name, tables, broker, declares, subscriptions, consumers, filter, .. } = self;
        let clock = ProcessClock::start();
        let (trigger, shutdown) = shutdown();

        // Open the tables, waiting for the database.
        let is_unavailable =
            |error: &StartError| matches!(error, StartError::Store(error) if is_unavailable(error));
        let open = || tables.open(&pool, &options, !subscriptions.is_empty());
        let OpenedTables { outbox, appending, inbox } =
            retry_while_unavailable("store", shutdown.clone(), is_unavailable, open)
                .await?
                .expect(NO_SHUTDOWN_YET);

        // Open the broker. A service that only makes HTTP calls has none.
        let mut destinations = BTreeMap::new();
        let mut routes = RouteTable::default();
        let mut queues = Vec::new();
        if let Some(broker) = &broker {
            let stop = shutdown.clone();
            let keeps_order = !matches!(options.mode, RelayMode::Competing);
            let needs = BrokerNeeds {
                subscriptions: &subscriptions,
                declares,
                keeps_order,
                relay: &options.settings,
                stop,
            };
            let opened = broker.open(needs).await?;
            let (broker_name, key) = broker.route();
            let destination = opened.destination(&name, clock).await?;
            destinations.insert(DestinationName::new(broker_name), Arc::new(destination));
            routes = route_all_to(DestinationName::new(broker_name), key);
            queues = readers(&subscriptions, broker_name, &opened, keeps_order);
        }

        // Describe the relay and the consumers, and start them.
        let pauses = Pauses::watch(outbox.table().database().clone());
        let mut relay = RelaySpec::new(options, outbox, destinations, routes, pauses.clone());
        let names = subscriptions.iter().map(|(name, _)| name.clone()).collect();
        relay.unapplied = Some(Arc::new(UnappliedEvents::of_any_outbox(relay.home.clone(), names)));
        #[cfg(feature = "http")]
        providers::add_to_relay(&self.providers, &mut relay, clock).await?;
        if mode.has_separate_orders {
            let third_parties = relay.destinations.iter().filter(|(_, it)| it.is_http());
            relay.routes =
                relay.routes.with_separate_orders(third_parties.map(|(name, _)| name.clone()).collect());
        }
        let wakeup = relay.wakeup.clone();

        let metrics = Arc::new(Registry::default());
        let mut spec = ServiceSpec::new(clock, metrics.clone());
        spec.relays.push(relay);
        spec.opens_queues_first = true;
        if let Some(store) = inbox {
            let mut described = Vec::new();
            for ((reader, consumer), (_, subscription)) in
                queues.into_iter().zip(consumers).zip(subscriptions)
            {
                described.push(ConsumerSpec::new(reader, consumer, subscription.settings));
            }
            spec.inbox = Some(InboxSpec { filter, ..InboxSpec::new(store, described, pauses) });
        }

        let service = Service::start(spec, shutdown).await?;
        Ok(Running::new(appending, wakeup, metrics, trigger, service))
    }

    /// Rejects the settings that are invalid whatever the database and the broker contain.
    fn check_settings(&self, options: &RelayOptions) -> Result<(), StartError> {
        let only_calls_http = self.tables.records_calls && self.subscriptions.is_empty();
        if self.broker.is_none() && !only_calls_http {
            return Err(StartError::NoBroker);
        }
        check(&self.subscriptions)?;
        // Such messages are kept, and the service's other work is unaffected, so it may still start.
        if let Err(error) = check_wildcards(&self.subscriptions) {
            tracing::error!(%error, "the messages for a wildcard will be parked as unhandled");
        }
        if self.mode == Some(ModeChoice::Exclusive)
            && (options.settings.order != Order::Pipelined || DB::URL_SCHEMES.contains(&"sqlite"))
        {
            return Err(StartError::Exclusive);
        }
        if let Some(bytes) = self.payload_bytes_max.filter(|bytes| *bytes < RelayOptions::PAYLOAD_LIMIT_MIN) {
            return Err(StartError::PayloadLimit(bytes));
        }
        #[cfg(feature = "http")]
        providers::check(&self.providers, self.broker.as_ref().map(|broker| broker.route().0))?;
        Ok(())
    }

    /// Returns the resolved settings of the relay. Public only so that a test can compare them with a config's.
    #[doc(hidden)]
    pub fn relay_options(&self) -> RelayOptions {
        let DefaultMode { choice, origin, .. } = self.choose_mode();
        let defaults = match choice {
            ModeChoice::Ordered => RelaySettings::ordered(origin.dead_head()),
            ModeChoice::Competing | ModeChoice::Exclusive => RelaySettings::default(),
        };
        let settings = match (&self.relay, &self.broker) {
            (Some(settings), _) if origin == ModeOrigin::Stated => settings.clone(),
            (Some(settings), _) => RelaySettings { order: defaults.order, ..settings.clone() },
            #[cfg(feature = "kafka")]
            (None, Some(ChosenBroker::Kafka { .. })) => RelaySettings { window: KAFKA_WINDOW, ..defaults },
            (None, _) => defaults,
        };

        let mode = RelayMode::select(settings.order, choice == ModeChoice::Exclusive, self.source.as_ref());
        let mut options = RelayOptions::new(&self.name, &self.name, mode, settings);
        options.mode_origin = origin;
        if origin == ModeOrigin::DefaultForCalls {
            // A call takes much longer than a claim, so any relay with a free slot should get it.
            options.partitions = 0;
        }
        options.retention = self.periods;
        options.payload_bytes_max = self.payload_bytes_max;
        options.is_single_writer = self.is_single_writer;
        options
    }

    /// Returns the stated mode, or else the default.
    fn choose_mode(&self) -> DefaultMode {
        let is_ordered = self.relay.as_ref().is_some_and(|settings| settings.order != Order::Pipelined);
        if let Some(stated) = is_ordered.then_some(ModeChoice::Ordered).or(self.mode) {
            return DefaultMode { choice: stated, origin: ModeOrigin::Stated, has_separate_orders: false };
        }

        #[cfg(feature = "http")]
        let calls = std::iter::repeat_n(Receiver::ThirdParty, self.providers.len());
        #[cfg(not(feature = "http"))]
        let calls = None::<Receiver>;
        let receivers: Vec<_> = self.broker.iter().map(ChosenBroker::receiver).chain(calls).collect();
        let table = TableKind::of(self.source.as_ref(), DB::URL_SCHEMES.contains(&"sqlite"));
        default_mode(&receivers, &[table])
    }

    /// Checks the consumers and tables as `start` does. Returns the inbox and the service's name.
    pub(crate) async fn open_inbox(
        &self,
    ) -> Result<(Inbox<consign_store::Inbox<DB::Backend>>, &str), StartError> {
        check(&self.subscriptions)?;
        check_wildcards(&self.subscriptions)?;
        // No relay runs, so the test needs no leader, no index of a mode and no append-only table.
        let mut options = self.relay_options();
        options.mode = RelayMode::select(options.settings.order, false, None);
        options.mode_origin = ModeOrigin::Stated;
        let inbox = self.tables.open(&self.pool, &options, true).await?.inbox;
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
        self.subscriptions.iter().zip(&self.handlers).filter_map(move |((name, subscription), handler)| {
            subscription.event_types.iter().any(matches).then_some((name.as_str(), &**handler))
        })
    }
}

/// Kafka needs more publishes in flight than the relay's default to fill its batches.
#[cfg(feature = "kafka")]
const KAFKA_WINDOW: usize = 4000;

const NO_SHUTDOWN_YET: &str = "shutdown cannot be requested before `start` returns";

/// Returns routes that send every event to `destination`, with the route key template `key`.
fn route_all_to(destination: DestinationName, key: &str) -> RouteTable {
    let key = Template::parse(key).expect("the key is a constant, or a validated topic name");
    let rule = Rule { event_type: "*".into(), destination: destination.clone(), key, retry: None };
    RouteTable::new(vec![rule], vec![destination])
}
