//! The broker suite on the embedded queue.

use std::time::Duration;

use consign_broker::embedded::{EmbeddedDestination, EmbeddedSource, Queue, SourceOptions};
use consign_conformance::broker::{BrokerCapabilities, BrokerFixture};
use consign_conformance::proxy::Proxy;
use consign_core::ports::{Destination, PublishMode, Readiness};
use consign_core::route::Route;
use consign_core::time::Monotonic;
use sqlx::ConnectOptions;
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::embedded::UNHIDE;
use crate::events::{PATIENCE, event, publish, route, within};

consign_conformance::broker_suite!(embedded, EmbeddedFixture, ());

const QUEUE: &str = "points";

struct EmbeddedFixture {
    _directory: tempfile::TempDir,
    queue: Queue,
    destination: EmbeddedDestination,
    origin: Instant,
    other_connection: Mutex<SqliteConnection>,
}

impl EmbeddedFixture {
    async fn run_externally(&self, sql: &'static str) {
        sqlx::raw_sql(sql).execute(&mut *self.other_connection.lock().await).await.unwrap();
    }
}

impl BrokerFixture for EmbeddedFixture {
    type Kind = ();
    type Destination = EmbeddedDestination;
    type Source = EmbeddedSource;

    async fn fresh((): ()) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let queue = Queue::open(directory.path().join("queue.db")).await.unwrap();
        queue.declare(QUEUE, &["bound"]).await.unwrap();
        let origin = Instant::now();
        let destination = queue.destination(origin, "suite");
        let options = SqliteConnectOptions::new().filename(queue.path()).busy_timeout(PATIENCE);
        let other_connection = Mutex::new(options.connect().await.unwrap());
        Self { _directory: directory, queue, destination, origin, other_connection }
    }

    fn capabilities(&self) -> BrokerCapabilities {
        BrokerCapabilities {
            mandatory_return: true,
            delivery_count: true,
            keeps_order: true,
            empty_body: true,
            receipts_outlive_connections: false,
            remembers_deliveries: true,
            client_retries: false,
        }
    }

    fn destination(&self) -> &EmbeddedDestination {
        &self.destination
    }

    async fn source(&self) -> EmbeddedSource {
        let lease = Duration::from_secs(3);
        self.queue.source(SourceOptions { queue: QUEUE.to_owned(), prefetch: 10, lease })
    }

    fn now(&self) -> Monotonic {
        Monotonic::new(self.origin.elapsed())
    }

    fn bound_route(&self) -> Route {
        route("bound")
    }

    fn unbound_route(&self) -> Route {
        route("unbound")
    }

    async fn bind(&self) {
        self.queue.declare(QUEUE, &["unbound"]).await.unwrap();
    }

    async fn ready(&self) -> u64 {
        self.queue.counts().await.unwrap()[0].ready
    }

    /// A failing statement makes the writer drop its connection and open a new one.
    async fn restart(&self) {
        self.run_externally("ALTER TABLE consign_queue_message RENAME TO hidden").await;
        let failing = publish(event("restart", "{}"), "bound", self.origin, PATIENCE);
        let _ = self.destination.publish(PublishMode::Window, failing).await;
        let down = within("the failure", self.destination.readiness_after(&Readiness::Accepting)).await;
        self.run_externally(UNHIDE).await;
        let up = within("the restart", self.destination.readiness_after(&down)).await;
        assert_eq!(up, Readiness::Accepting);
    }

    async fn freeze(&self) {
        self.run_externally("BEGIN IMMEDIATE").await;
    }

    async fn thaw(&self) {
        self.run_externally("ROLLBACK").await;
    }

    fn proxy(&self) -> Option<&Proxy> {
        None
    }
}
