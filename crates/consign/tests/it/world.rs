//! Fixtures for consumer tests: a SQLite database, an embedded queue, and a consumer runtime.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use consign::adapters::AnyDestination;
use consign::clock::ProcessClock;
use consign::consumer::{
    ConflictPolicy, ConsumerEnd, ConsumerRuntime, ConsumerSettings, DeadLetters, Interpret, NoObserver,
};
use consign::inbox::{BuildConsumer, HandledConsumer, column};
use consign::shutdown::{ShutdownTrigger, shutdown};
use consign_broker::embedded::{EmbeddedSource, Queue, QueueCounts, SourceOptions};
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::filter::NoFilter;
use consign_core::guard::{Guard, Step};
use consign_core::inbox::{HandlerError, Inbox};
use consign_core::lease::{Publish, PublishAttempt};
use consign_core::outcome::Outcome;
use consign_core::ports::Parking;
use consign_core::ports::{Destination, InboxStore, InboxTransaction, PublishMode, Source};
use consign_core::route::{DestinationName, Route};
use consign_core::value::ValueType;
use consign_store::mapping::{ComparisonColumn, Identifier, MarkerMapping};
use consign_store::sqlite::{self, Creation, Database, Options, Schema};
use consign_testkit::sql::Sql;
use consign_testkit::waiting::eventually;
use serde::Deserialize;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool};
use tokio::task::JoinHandle;

pub const TABLE: DeadLetters<AnyDestination> = DeadLetters::Table;
pub const QUEUE: &str = "points";

/// The deadline for a condition. It is shorter than the one-minute lease of a parked delivery, so that no condition
/// becomes true merely because that lease expired.
pub const PATIENCE: Duration = Duration::from_secs(50);

/// A duration for leases and timeouts that must not expire during a test.
pub const LONG: Duration = Duration::from_mins(10);

/// The payload of an `OrderPaid` event.
#[derive(Clone, Debug, Deserialize)]
pub struct Paid {
    pub order: i64,
    pub user: i64,
    pub amount: i64,
    #[serde(default)]
    pub version: i64,
}

/// Amounts that make the handler panic or hang after it has updated the account.
pub const PANICS: i64 = 666;
pub const HANGS: i64 = 777;

pub type Consumer = HandledConsumer<sqlite::Transaction, Paid>;

pub struct World {
    folder: tempfile::TempDir,
    queue: Queue,
    sql: Sql,
    published: std::sync::atomic::AtomicU64,
}

consign_testkit::delegate!(World => sql: Sql);

/// A running consumer.
pub struct Started {
    pub trigger: ShutdownTrigger,
    pub running: JoinHandle<ConsumerEnd>,
}

/// Returns consumer settings with short delays, changed by `adjust`.
pub fn settings(adjust: impl FnOnce(&mut ConsumerSettings)) -> ConsumerSettings {
    let mut settings = ConsumerSettings {
        workers: 2,
        batch: 50,
        batch_bytes: 1 << 20,
        linger: Duration::from_millis(5),
        attempts_max: 3,
        retry_delay: Duration::from_millis(50),
        gap_wait: LONG,
        on_conflict: ConflictPolicy::RecordAndAck,
        publish_deadline: Duration::from_secs(5),
    };
    adjust(&mut settings);
    settings
}

impl Started {
    pub fn new<S: InboxStore + Parking + Clone + 'static>(
        inbox: Inbox<S>,
        consumer: impl Interpret<S::Transaction> + 'static,
        source: impl Source + 'static,
        dead_letters: DeadLetters<impl Destination + 'static>,
        settings: ConsumerSettings,
    ) -> Self {
        let runtime = ConsumerRuntime {
            inbox: Arc::new(inbox),
            consumer: Arc::new(consumer),
            dead_letters: Arc::new(dead_letters),
            filter: Arc::new(NoFilter),
            observer: Arc::new(NoObserver),
            settings,
            clock: ProcessClock::start(),
        };
        let (trigger, requested) = shutdown();
        Self { trigger, running: tokio::spawn(runtime.run(source, requested)) }
    }

    pub async fn drain(self) -> ConsumerEnd {
        self.trigger.request();
        self.running.await.expect("the consumer panicked")
    }

    /// Waits until the consumer stops by itself.
    pub async fn ended(self) -> ConsumerEnd {
        within(async { self.running.await.expect("the consumer panicked") }).await
    }
}

pub async fn within<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, work).await.expect("the operation timed out")
}

/// Opens a store with a busy timeout that is long enough for an overloaded machine.
pub async fn database(path: &Path, creation: Creation) -> Database {
    let options = Options { creation, busy_timeout: PATIENCE, ..Options::default() };
    Database::open_with(path, options).await.unwrap()
}

/// Opens the test's own connections to a file, with the same busy timeout.
pub async fn pool(path: &Path) -> SqlitePool {
    let file = SqliteConnectOptions::new().filename(path).create_if_missing(true).busy_timeout(PATIENCE);
    SqlitePool::connect_with(file).await.unwrap()
}

impl World {
    /// Creates the tables, the queue and the account of user 7.
    pub async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let queue = Queue::open(folder.path().join("queue.db")).await.unwrap();
        queue.declare(QUEUE, &["*"]).await.unwrap();
        let path = folder.path().join("store.db");
        let database = database(&path, Creation::IfMissing).await;
        let schema = Schema::new(database).with_markers(mapping()).with_comparison(compared_columns());
        schema.apply().await.unwrap();
        let sql = Sql::Sqlite(pool(&path).await);
        sql.run(
            "CREATE TABLE account (user INTEGER PRIMARY KEY, points INTEGER NOT NULL);
             CREATE TABLE award (id INTEGER PRIMARY KEY AUTOINCREMENT, \"order\" INTEGER, version INTEGER);",
        )
        .await;
        let world = Self { folder, queue, sql, published: 0.into() };
        world.open_account(7).await;
        world
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("store.db")
    }

    pub async fn open_account(&self, user: i64) {
        self.run(&format!("INSERT INTO account VALUES ({user}, 0)")).await;
    }

    /// Publishes a payment to the queue with a new message id.
    pub async fn publish(&self, paid: &Paid) {
        let Paid { order, user, amount, version } = paid;
        let payload = format!(r#"{{"order":{order},"user":{user},"amount":{amount},"version":{version}}}"#);
        self.publish_raw(&payload).await;
    }

    pub async fn publish_raw(&self, payload: &str) {
        let number = self.published.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        self.publish_event(event(&format!("event-{number}"), payload)).await;
    }

    /// Empties the queue, as the end of a broker's retention does.
    pub async fn lose_queued_messages(&self) {
        Sql::Sqlite(pool(&self.folder.path().join("queue.db")).await)
            .run("DELETE FROM consign_queue_message")
            .await;
    }

    pub async fn publish_event(&self, event: Event) {
        let clock = ProcessClock::start();
        let destination = self.queue.destination(clock.origin(), "test");
        let route = Route { destination: DestinationName::new("points"), key: "OrderPaid".into() };
        let deadline = clock.now().plus(LONG);
        let outcome = destination
            .publish(
                PublishMode::Window,
                Publish { event: Arc::new(event), route, deadline, attempt: PublishAttempt::default() },
            )
            .await;
        assert!(matches!(outcome, Outcome::Confirmed(_)), "{outcome:?}");
    }

    pub async fn inbox(&self) -> Inbox<sqlite::Inbox> {
        let database = database(&self.path(), Creation::Never).await;
        Inbox::new(sqlite::Inbox::new(database, mapping()))
    }

    /// Starts the consumer that awards points, without a version guard.
    pub async fn consume(&self, adjust: impl FnOnce(&mut ConsumerSettings)) -> Started {
        self.start(self.consumer(false).await, adjust).await
    }

    /// Returns the consumer that awards points. If `sequential` is set, it applies the versions of an order in sequence.
    pub async fn consumer(&self, sequential: bool) -> Consumer {
        self.consumer_within(sequential, LONG).await
    }

    /// Like [`World::consumer`], with `limit` as the handler's timeout.
    pub async fn consumer_within(&self, sequential: bool, limit: Duration) -> Consumer {
        let keyed = self
            .inbox()
            .await
            .consumer::<Paid>("points-award")
            .key(move |event| {
                let Paid { order, version, .. } = event.payload;
                if sequential { format!("order:{order}:{version}") } else { format!("order:{order}:paid") }
            })
            .compare(|event| vec![column("user", event.payload.user), column("amount", event.payload.amount)])
            .timeout(limit);
        let keyed = if sequential {
            keyed.guard(|event| Guard {
                aggregate: format!("order:{}", event.payload.order),
                step: Step::Sequential { version: event.payload.version, first: 1 },
            })
        } else {
            keyed
        };
        keyed.handle(move |tx, event| {
            Box::pin(async move {
                let Paid { order, user, amount, version } = event.payload.clone();
                let values = [amount.into(), user.into()];
                let rows =
                    tx.execute("UPDATE account SET points = points + ? WHERE user = ?", &values).await?;
                assert_ne!(amount, PANICS, "this handler panics");
                if amount == HANGS {
                    // Skip to the timeout, so that it can be long enough for the healthy handlers.
                    tokio::spawn(async move {
                        tokio::time::pause();
                        tokio::time::advance(limit).await;
                        tokio::time::resume();
                    });
                    std::future::pending::<()>().await;
                }
                let values = [order.into(), version.into()];
                tx.execute("INSERT INTO award (\"order\", version) VALUES (?, ?)", &values).await?;
                if rows == 1 { Ok(()) } else { Err(HandlerError::Refused(format!("{rows} accounts, not 1"))) }
            })
        })
    }

    pub async fn start<C>(&self, consumer: C, adjust: impl FnOnce(&mut ConsumerSettings)) -> Started
    where
        C: Interpret<sqlite::Transaction> + 'static,
    {
        self.start_on(self.source(), consumer, adjust).await
    }

    pub fn source(&self) -> EmbeddedSource {
        self.source_of(200)
    }

    pub fn source_of(&self, prefetch: u16) -> EmbeddedSource {
        self.queue.source(SourceOptions { queue: QUEUE.into(), prefetch, lease: LONG })
    }

    pub async fn start_on(
        &self,
        source: impl Source + 'static,
        consumer: impl Interpret<sqlite::Transaction> + 'static,
        adjust: impl FnOnce(&mut ConsumerSettings),
    ) -> Started {
        Started::new(self.inbox().await, consumer, source, TABLE, settings(adjust))
    }

    /// Waits until a query returns `wanted`.
    pub async fn until(&self, sql: &'static str, wanted: i64) {
        self.sql.until(PATIENCE, sql, wanted).await;
    }

    /// Returns the number of messages in the queue, in any state.
    pub async fn queued(&self) -> u64 {
        let counts: Vec<QueueCounts> = self.queue.counts().await.unwrap();
        counts.iter().map(|counts| counts.ready + counts.delayed + counts.leased).sum()
    }

    pub async fn until_queued(&self, wanted: u64) {
        eventually(PATIENCE, || async { self.queued().await == wanted }).await;
    }
}

/// Returns an `OrderPaid` event without optional fields.
pub fn event(id: &str, payload: &str) -> Event {
    Event {
        id: EventId::stored(id),
        aggregate: Aggregate::default(),
        event_type: "OrderPaid".into(),
        business_key: None,
        payload: Some(payload.to_owned().into()),
        headers: Vec::new(),
        destination: None,
        route_key: None,
        created_at_micros: None,
    }
}

pub fn compared_columns() -> Vec<ComparisonColumn> {
    let column =
        |name| ComparisonColumn { name: Identifier::column(name).unwrap(), kind: ValueType::Integer };
    vec![column("user"), column("amount")]
}

pub fn mapping() -> MarkerMapping {
    MarkerMapping::new(Identifier::table("consumed_operation").unwrap())
}

pub fn paid(order: i64, amount: i64) -> Paid {
    Paid { order, user: 7, amount, version: 0 }
}

pub fn step(order: i64, version: i64) -> Paid {
    Paid { order, user: 7, amount: 1, version }
}

pub const AWARDS: &str = "SELECT COUNT(*) FROM award";
pub const PARKED: &str = "SELECT COUNT(*) FROM consign_parked_delivery";
pub const DEAD: &str = "SELECT COUNT(*) FROM consign_dead_delivery";
pub const CONFLICTS: &str = "SELECT COUNT(*) FROM consign_conflict";
pub const MARKERS: &str = "SELECT COUNT(*) FROM consumed_operation";
