//! A service from the builder on a destination or broker that the user wrote.

use std::future::pending;
use std::num::NonZeroU16;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign::custom::{
    Connector, CustomDestination, CustomSource, Destination, Opening, Outcome, Proof, Publish, PublishMode,
    Readiness, UnknownReason,
};
use consign::service::StartError;
use consign::{Consign, HandlerError, NewEvent, Running};
use consign_broker::embedded::{Queue, SourceOptions};
use consign_testkit::sql::Sql;
use sqlx::{Executor, Sqlite, SqlitePool, Transaction};
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::world::{PATIENCE, pool, within};

/// Records each publish, and refuses the first one.
struct Recorder {
    publishes: mpsc::UnboundedSender<Publish>,
    refuses: AtomicBool,
}

impl Recorder {
    fn new() -> (Self, mpsc::UnboundedReceiver<Publish>) {
        let (publishes, received) = mpsc::unbounded_channel();
        (Self { publishes, refuses: AtomicBool::new(true) }, received)
    }
}

impl Destination for Recorder {
    async fn publish(&self, _: PublishMode, publish: Publish) -> Outcome {
        self.publishes.send(publish).unwrap();
        if self.refuses.swap(false, Ordering::Relaxed) {
            return Outcome::Refused { reason: "busy".into(), retry_after: None };
        }
        Outcome::Confirmed(Proof::Appended { partition: 0, offset: 0 })
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        if *known == Readiness::Accepting { pending().await } else { Readiness::Accepting }
    }
}

/// Never answers.
struct Silent;

impl Destination for Silent {
    async fn publish(&self, _: PublishMode, _: Publish) -> Outcome {
        pending().await
    }

    async fn readiness_after(&self, _: &Readiness) -> Readiness {
        pending().await
    }
}

/// The embedded queue, used as if consign had no variant for it.
struct OwnBroker(Queue);

impl Connector for OwnBroker {
    fn open_destination<'a>(&'a self, sender: &'a str, origin: Instant) -> Opening<'a, CustomDestination> {
        Box::pin(async move { Ok(CustomDestination::new(self.0.destination(origin, sender))) })
    }

    fn open_source<'a>(
        &'a self,
        queue: &'a str,
        prefetch: NonZeroU16,
        _: usize,
    ) -> Opening<'a, CustomSource> {
        let options =
            SourceOptions { queue: queue.into(), prefetch: prefetch.get(), lease: Duration::from_mins(5) };
        Box::pin(async { Ok(CustomSource::new(self.0.source(options))) })
    }
}

async fn create_database() -> (TempDir, SqlitePool) {
    let folder = tempfile::tempdir().unwrap();
    let pool = pool(&folder.path().join("shop.db")).await;
    pool.execute("CREATE TABLE award (id INTEGER)").await.unwrap();
    (folder, pool)
}

async fn pay_order(pool: &SqlitePool, service: &Running<Sqlite>, order: i64) {
    let mut tx = pool.begin().await.unwrap();
    service.outbox().append(&mut tx, NewEvent::new("OrderPaid", order, order.to_string())).await.unwrap();
    tx.commit().await.unwrap();
    service.wakeup().wake();
}

async fn award_points(tx: &mut Transaction<'_, Sqlite>, order: &i64) -> Result<(), HandlerError> {
    sqlx::query("INSERT INTO award VALUES (?)").bind(order).execute(&mut **tx).await?;
    Ok(())
}

#[tokio::test]
async fn an_event_is_published_to_a_custom_destination_until_it_is_confirmed() {
    let (_folder, pool) = create_database().await;
    let (recorder, mut publishes) = Recorder::new();
    let service = Consign::new(&pool).create_tables().custom_destination(recorder).start().await.unwrap();

    pay_order(&pool, &service, 7).await;
    let refused = within(publishes.recv()).await.unwrap();
    let confirmed = within(publishes.recv()).await.unwrap();
    let drained = within(service.drain()).await;

    assert_eq!(refused.event.id, confirmed.event.id);
    assert_eq!(confirmed.event.payload.as_deref(), Some(&b"7"[..]));
    assert_eq!(confirmed.route.key, "OrderPaid");
    assert_eq!(drained.relay.sent, 1);
}

#[tokio::test]
async fn a_publish_that_misses_its_deadline_has_an_unknown_outcome() {
    let (_folder, pool) = create_database().await;
    let (recorder, mut publishes) = Recorder::new();
    let service = Consign::new(&pool).create_tables().custom_destination(recorder).start().await.unwrap();
    pay_order(&pool, &service, 7).await;
    let mut publish = within(publishes.recv()).await.unwrap();
    within(service.drain()).await;
    let broker = consign::custom::CustomBroker::from_destination(Silent);
    let silent = broker.connector().open_destination("test", Instant::now()).await.unwrap();

    publish.deadline = consign_core::time::Monotonic::new(Duration::ZERO);
    let outcome = within(silent.publish(PublishMode::Window, publish)).await;

    assert_eq!(outcome, Outcome::Unknown(UnknownReason::ConfirmTimedOut));
}

#[tokio::test]
async fn a_consumer_of_a_destination_without_queues_prevents_the_start() {
    let (_folder, pool) = create_database().await;
    let consign = Consign::new(&pool).create_tables().custom_destination(Silent);

    let started = consign.consumer("points", "OrderPaid", i64::to_string, award_points).start().await;

    let Err(StartError::Broker(error)) = started else { panic!("the broker must be rejected") };
    assert!(error.to_string().contains("the destination only publishes"), "{error}");
}

#[tokio::test]
async fn a_consumer_of_a_custom_broker_applies_each_key_once_and_acknowledges_every_message() {
    let (folder, pool) = create_database().await;
    let queue = Queue::open(folder.path().join("queue.db")).await.unwrap();
    queue.declare("points", &["OrderPaid"]).await.unwrap();
    let consign = Consign::new(&pool).create_tables().custom_broker(OwnBroker(queue.clone()));
    let service =
        consign.consumer("points", "OrderPaid", i64::to_string, award_points).start().await.unwrap();

    for order in [1, 1, 2] {
        pay_order(&pool, &service, order).await;
    }
    Sql::Sqlite(pool.clone())
        .until(PATIENCE, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 3)
        .await;
    let file = Sql::Sqlite(crate::world::pool(queue.path()).await);
    file.until(PATIENCE, "SELECT COUNT(*) FROM consign_queue_message", 0).await;
    let drained = within(service.drain()).await;

    assert_eq!(drained.consumers["points"].totals.applied, 2);
}
