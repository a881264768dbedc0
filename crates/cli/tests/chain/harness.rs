//! Fixtures for the end-to-end tests.
//!
//! - [`World`]: a test's database, exchange and queues, including an audit queue that receives a copy of every message.
//! - [`config`] writes consign.toml, [`child`] runs the program, and [`audit`] checks the final state.
//! - [`monitoring`] waits for the state of a running process.
//! - [`rocketmq`]: the equivalent of [`World`] for RocketMQ.
//!
//! The MySQL and RabbitMQ servers are shared, so a test may only break its own proxies and processes.

#![allow(dead_code, reason = "two test binaries include this module, and each uses only part of it")]

#[path = "harness/audit.rs"]
pub mod audit;
#[path = "harness/child.rs"]
pub mod child;
#[path = "harness/config.rs"]
pub mod config;
#[path = "harness/monitoring.rs"]
mod monitoring;
#[path = "harness/rocketmq.rs"]
pub mod rocketmq;

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use consign_amqp::{ConnectOptions, Connection, ConsumeOptions, Properties, Publication, Verdict};
use consign_conformance::proxy::Proxy;
use consign_testkit::mysql::{Server, TestDatabase};
use consign_testkit::servers::rabbitmq_variables;
use consign_testkit::waiting::{clean_up, poll};
use tempfile::TempDir;
use tokio::sync::Mutex;
use tokio::time::Instant;

pub use child::{Child, consign};
pub use config::{Config, HURRIED};
pub use consign_testkit::random::unique_suffix as random_name;
pub use consign_testkit::servers::{environment, proxied};

/// The time limit for one request to a server.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The points that each test order awards.
pub const AMOUNT: i64 = 10;

/// The minimal tables that consign supports without a migration.
const MINIMAL_TABLES: &str = "
CREATE TABLE outbox_event (
    event_id VARCHAR(64) PRIMARY KEY, aggregate_id BIGINT, event_type VARCHAR(64), payload JSON,
    status VARCHAR(16), attempts INT DEFAULT 0, available_at DATETIME(6), lease_token VARCHAR(64) NULL,
    locked_until DATETIME(6) NULL, created_at DATETIME(6),
    KEY idx_pending (status, available_at, event_id)) ENGINE = InnoDB;
CREATE TABLE consumed_operation (
    consumer_name VARCHAR(64), business_key VARCHAR(128), event_id VARCHAR(64), user_id BIGINT, amount INT,
    PRIMARY KEY (consumer_name, business_key)) ENGINE = InnoDB;";

/// The application's tables. `sms_message` deliberately has no unique key, so that a duplicate effect is visible.
const BUSINESS_TABLES: &str = "
CREATE TABLE purchase_order (id BIGINT PRIMARY KEY, status VARCHAR(16) NOT NULL) ENGINE = InnoDB;
CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL) ENGINE = InnoDB;
CREATE TABLE sms_message (
    id BIGINT PRIMARY KEY AUTO_INCREMENT, order_id BIGINT NOT NULL, user_id BIGINT NOT NULL,
    event_type VARCHAR(64) NOT NULL) ENGINE = InnoDB;
INSERT INTO points_account (user_id, points) VALUES (7, 0), (8, 0), (9, 0);";

/// A RabbitMQ test server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Broker {
    /// The oldest version of this run: 3.x with `--full`, and otherwise the same server as `RabbitMq4`.
    RabbitMq,
    /// The 4.x server.
    RabbitMq4,
}

pub fn url(broker: Broker) -> String {
    environment(match broker {
        Broker::RabbitMq => rabbitmq_variables()[0],
        Broker::RabbitMq4 => "CONSIGN_TEST_RABBITMQ4_URL",
    })
}

/// A message that the audit queue received.
#[derive(Clone, Debug, PartialEq)]
pub struct Copy {
    /// The message id, which is the event id.
    pub event_id: String,
    pub payload: String,
    pub routing_key: String,
    pub properties: Properties,
}

impl Copy {
    /// Returns whether both messages are equal, ignoring the `consign-repeat` header.
    pub fn is_like(&self, other: &Self) -> bool {
        let unmarked = |copy: &Self| {
            let mut copy = copy.clone();
            copy.properties.headers.remove("consign-repeat");
            copy
        };
        unmarked(self) == unmarked(other)
    }

    /// Returns whether the `consign-repeat` header flags the message as a possible duplicate.
    pub fn is_marked_as_repeat(&self) -> bool {
        self.properties.headers.get("consign-repeat").and_then(|value| value.as_text()) == Some("1")
    }
}

/// The database, broker names and folder that belong to one test.
pub struct World {
    /// The exchange and the queues are named after this database.
    database: TestDatabase,
    /// Holds configs and logs.
    pub folder: TempDir,
    /// The broker that the configs point to, which also hosts the audit queue.
    pub broker: Broker,
    audited: Mutex<Vec<Copy>>,
}

consign_testkit::delegate!(World => database: TestDatabase);

impl World {
    /// Creates the application's tables and only the minimal outbox and deduplication tables.
    pub async fn unmigrated() -> Self {
        let world = Self::new().await;
        world.run(MINIMAL_TABLES).await;
        world
    }

    /// Creates the application's tables and runs `consign migrate`.
    pub async fn migrated() -> Self {
        Self::migrated_on(Broker::RabbitMq).await
    }

    /// Like [`World::migrated`], and also prepares the default config.
    pub async fn prepared() -> (Self, PathBuf) {
        let world = Self::migrated().await;
        let config = world.prepare(world.config());
        (world, config)
    }

    pub async fn migrated_on(broker: Broker) -> Self {
        let world = Self::new().await.on(broker);
        let config = world.config().write("migrate.toml");
        succeed(&["migrate", "--config", text(&config)]);
        world
    }

    /// Selects the broker. The default is [`Broker::RabbitMq`].
    #[must_use]
    pub fn on(mut self, broker: Broker) -> Self {
        self.broker = broker;
        self
    }

    async fn new() -> Self {
        let database = TestDatabase::with_exact_collation(Server::MySql).await;
        let folder = tempfile::tempdir().unwrap();
        let world = Self { database, folder, broker: Broker::RabbitMq, audited: Mutex::default() };
        world.run(BUSINESS_TABLES).await;
        world
    }

    pub fn store_url(&self) -> String {
        self.database.url()
    }

    /// Returns a config with this test's names and short intervals.
    pub fn config(&self) -> Config {
        Config::new(self, &url(self.broker))
    }

    /// Writes the config, declares its exchange and queues, and returns its path.
    #[expect(clippy::unused_self, reason = "the config names this world's exchange and queues")]
    pub fn prepare(&self, config: Config) -> PathBuf {
        const TRIES: usize = 3;
        let path = config.write("consign.toml");
        let apply = ["topology", "apply", "--config", text(&path)];
        // On a busy machine, the first handshake with the broker can time out.
        let timed_out =
            |output: &Output| String::from_utf8_lossy(&output.stderr).contains("connection timed out after");
        let mut output = consign(&apply);
        for _ in 1..TRIES {
            if timed_out(&output) {
                output = consign(&apply);
            }
        }
        check(&apply, output);
        path
    }

    /// Starts a proxy in front of the broker. Returns the proxy and the URL that connects through it.
    pub async fn proxy(&self) -> (Proxy, String) {
        proxied(&url(self.broker)).await
    }

    /// Returns every message that has reached the audit queue, oldest first, including those from earlier calls.
    ///
    /// It reads up to a sentinel message, so the result includes everything that the broker accepted before the call.
    pub async fn audit(&self) -> Vec<Copy> {
        let mut audited = self.audited.lock().await;
        let work = self.drain_audit(&mut audited);
        tokio::time::timeout(3 * TIMEOUT, work).await.expect("timed out reading the audit queue");
        audited.clone()
    }

    async fn drain_audit(&self, audited: &mut Vec<Copy>) {
        const PREFETCH: NonZeroU16 = NonZeroU16::new(2000).unwrap();
        let queue = format!("{}-audit", self.name);
        let connection = connect(self.broker).await;
        let sentinel = format!("audit-end-{}", random_name());
        let publisher = connection.open_publisher().await.unwrap();
        let properties = Properties {
            message_id: Some(sentinel.clone()),
            delivery_mode: Some(2),
            ..Properties::default()
        };
        let publication = Publication {
            exchange: String::new(),
            routing_key: queue.clone(),
            properties,
            body: String::new().into(),
        };
        let verdict = publisher.publish(publication, Instant::now() + TIMEOUT).await;
        assert!(
            matches!(verdict, Verdict::Acked { .. }),
            "the broker did not confirm the sentinel message: {verdict:?}"
        );
        let mut consumer = connection.open_consumer(&queue, ConsumeOptions::new(PREFETCH)).await.unwrap();
        loop {
            let delivery = consumer.next().await.expect("the audit queue ended before the sentinel message");
            let properties = delivery.properties.expect("cannot decode the message properties");
            let event_id = properties.message_id.clone().unwrap_or_default();
            delivery.handle.ack().unwrap();
            if event_id == sentinel {
                break;
            }
            let payload = String::from_utf8_lossy(&delivery.body).into_owned();
            audited.push(Copy { event_id, payload, routing_key: delivery.routing_key, properties });
        }
        connection.close(TIMEOUT).await;
    }

    /// Inserts one event that is due now.
    pub async fn insert(&self, id: &str, event_type: &str, payload: &str) {
        sqlx::query(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             VALUES (?, 1, ?, ?, 'NEW', NOW(6), NOW(6))",
        )
        .bind(id)
        .bind(event_type)
        .bind(payload)
        .execute(&self.pool)
        .await
        .unwrap();
    }

    /// Inserts the events of paid orders 1 to `rows`, with the same content as [`World::purchase`].
    pub async fn insert_many(&self, rows: u32) {
        let mariadb = self.lines("SELECT VERSION()").await[0].contains("MariaDB");
        let limit = if mariadb { "max_recursive_iterations" } else { "cte_max_recursion_depth" };
        let insert = format!(
            "SET SESSION {limit} = 1000000;
             INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             WITH RECURSIVE number (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM number WHERE n < {rows})
             SELECT CONCAT('e-', LPAD(n, 6, '0')), n, 'OrderPaid',
                    JSON_OBJECT('orderId', n, 'userId', 7 + n % 3, 'amount', {AMOUNT}), 'NEW', NOW(6), NOW(6)
             FROM number"
        );
        self.run(&insert).await;
    }

    /// Inserts a paid order and its event `e-<order>` in one transaction. The order awards [`AMOUNT`] points to user 7, 8
    /// or 9. After an error, the transaction may still have committed.
    pub async fn purchase(&self, order: u32) -> sqlx::Result<()> {
        let mut tx = self.pool.begin().await?;
        sqlx::query("INSERT INTO purchase_order (id, status) VALUES (?, 'PAID')")
            .bind(order)
            .execute(&mut *tx)
            .await?;
        sqlx::query(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             VALUES (?, ?, 'OrderPaid', JSON_OBJECT('orderId', ?, 'userId', ?, 'amount', ?), 'NEW', NOW(6), NOW(6))",
        )
        .bind(format!("e-{order:06}"))
        .bind(order)
        .bind(order)
        .bind(7 + order % 3)
        .bind(AMOUNT)
        .execute(&mut *tx)
        .await?;
        tx.commit().await
    }

    /// Calls [`World::purchase`] for each order, which must succeed.
    pub async fn purchase_all(&self, orders: impl IntoIterator<Item = u32>) {
        for order in orders {
            self.purchase(order).await.unwrap();
        }
    }

    /// Expires the 60-second lease of every claimed row.
    pub async fn pass_leases(&self) {
        let pass = "UPDATE outbox_event SET locked_until = locked_until - INTERVAL 60 SECOND WHERE status = 'SENDING'";
        // Retry, because the update can lose a deadlock against a running relay.
        let passed = async || sqlx::query(pass).execute(&self.pool).await.is_ok();
        self.eventually(3 * TIMEOUT, "the leases have expired", passed).await;
    }

    /// Returns the number of outbox rows with this status.
    pub async fn count(&self, status: &str) -> i64 {
        self.number(&count_query(status)).await
    }

    /// Returns the single value of a query, or 0 if it is NULL.
    pub async fn number(&self, query: &str) -> i64 {
        self.number_or_zero(query).await
    }

    /// Returns the payloads by event id, as the database formats them.
    pub async fn payloads(&self) -> BTreeMap<String, String> {
        let rows = sqlx::query_as("SELECT event_id, CAST(payload AS CHAR) FROM outbox_event");
        rows.fetch_all(&self.pool).await.unwrap().into_iter().collect()
    }

    /// Waits until `condition` holds. Polling slows down over time, because a check may count rows or start a process.
    pub async fn eventually(&self, deadline: Duration, what: &str, mut condition: impl AsyncFnMut() -> bool) {
        let held = poll(deadline, Duration::from_millis(400), async || condition().await.then_some(())).await;
        assert!(held.is_some(), "timed out after {deadline:?} waiting for: {what}");
    }

    /// Waits until a query returns `wanted`.
    pub async fn until(&self, deadline: Duration, query: &str, wanted: impl Into<i64>) {
        let wanted = wanted.into();
        let what = format!("{query} returns {wanted}");
        self.eventually(deadline, &what, async || self.number(query).await == wanted).await;
    }

    /// Waits until a query returns `least` or more.
    pub async fn until_at_least(&self, deadline: Duration, query: &str, least: impl Into<i64>) {
        let least = least.into();
        let what = format!("{query} returns at least {least}");
        self.eventually(deadline, &what, async || self.number(query).await >= least).await;
    }

    /// Waits until exactly `rows` outbox rows have this status.
    pub async fn until_status(&self, deadline: Duration, status: &str, rows: impl Into<i64>) {
        self.until(deadline, &count_query(status), rows).await;
    }

    /// Waits until exactly `rows` outbox rows are SENT.
    pub async fn until_sent(&self, deadline: Duration, rows: impl Into<i64>) {
        self.until_status(deadline, "SENT", rows).await;
    }

    /// Waits until more than `rows` outbox rows are SENT.
    pub async fn until_sent_beyond(&self, deadline: Duration, rows: i64) {
        self.until_at_least(deadline, &count_query("SENT"), rows + 1).await;
    }
}

impl Drop for World {
    /// Deletes the exchange and the queues, if RabbitMQ is reachable. A RocketMQ test may run without RabbitMQ.
    fn drop(&mut self) {
        let (name, broker) = (&self.database.name, self.broker);
        clean_up(async || {
            let Ok(connection) = Connection::open(&url(broker).parse().unwrap()).await else { return };
            for queue in ["points", "sms", "dead", "audit"] {
                if let Ok(channel) = connection.open_channel().await {
                    let _ = channel.queue_delete(&format!("{name}-{queue}"), false, false).await;
                }
            }
            if let Ok(channel) = connection.open_channel().await {
                let _ = channel.exchange_delete(name, false).await;
            }
            connection.close(TIMEOUT).await;
        });
    }
}

fn count_query(status: &str) -> String {
    format!("SELECT COUNT(*) FROM outbox_event WHERE status = '{status}'")
}

/// Asserts that `text` contains each of `parts`.
#[track_caller]
pub fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in:\n{text}");
    }
}

/// Connects to the broker, retrying until it accepts the connection.
pub async fn connect(broker: Broker) -> Connection {
    const PAUSE: Duration = Duration::from_millis(100);
    let options: ConnectOptions = url(broker).parse().unwrap();
    let end = Instant::now() + TIMEOUT;
    loop {
        match Connection::open(&options).await {
            Ok(connection) => return connection,
            Err(error) => assert!(Instant::now() < end, "cannot connect to the broker: {error}"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Runs a command that must exit with 0, and returns its standard output.
pub fn succeed(arguments: &[&str]) -> String {
    check(arguments, consign(arguments))
}

fn check(arguments: &[&str], output: Output) -> String {
    assert!(
        output.status.success(),
        "consign {arguments:?} ended with {}: {}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

pub fn text(path: &Path) -> &str {
    path.to_str().expect("the path is not UTF-8")
}
