//! Restarts, outages, locks and rejected dead letters must neither lose a message nor stop a consumer.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use consign::consumer::DeadLetters;
use consign_conformance::proxy::Cut;
use consign_conformance::waiting::eventually;
use consign_core::lease::Publish;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode, Readiness, Source};
use consign_core::route::{DestinationName, Route};
use consign_testkit::mysql::Server;
use consign_testkit::servers::rabbitmq_variables;

use crate::world::{PATIENCE, Paid, TABLE, World, paid, within};

mod rabbit;
pub mod shop;

use rabbit::Rabbit;
use shop::{AWARDS, DEAD, PARKED, Shop};

fn payload(order: i64, user: i64) -> String {
    format!(r#"{{"order":{order},"user":{user},"amount":5}}"#)
}

/// The broker counts every delivery, whether or not a handler saw it.
#[tokio::test]
#[ignore = "needs MySQL and RabbitMQ"]
async fn restarts_during_a_backlog_use_no_attempts() {
    for &variable in rabbitmq_variables() {
        let shop = Shop::new().await;
        let rabbit = Rabbit::new(variable, 20).await;
        rabbit.publish(&payload(1, 8)).await;
        for restart in 0..4 {
            let mut source = rabbit.source();
            let taken = within(source.next()).await.unwrap();
            assert!(taken.message.delivery_count > restart, "{:?}", taken.message);
            rabbit.proxy.cut(Cut::Reset);
        }

        let consumer =
            shop.start(rabbit.source(), TABLE, |settings| settings.retry_delay = Duration::from_secs(1));
        shop.until(
            "SELECT COUNT(*) + 2 * (SELECT COUNT(*) FROM consign_dead_delivery) FROM consign_parked_delivery",
            1,
        )
        .await;
        shop.open_account(8).await;
        shop.until(AWARDS, 1).await;
        let end = consumer.drain().await;

        assert_eq!((end.totals.applied, end.totals.dead), (1, 0), "{variable}: {end:?}");
    }
}

/// A queue counts a delivery each time a channel closes (for example after 30 minutes without an ack), and
/// drops the message at its delivery limit.
#[tokio::test]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_store_outage_of_any_length_counts_as_one_delivery() {
    let shop = Shop::new().await;
    let rabbit = Rabbit::new("CONSIGN_TEST_RABBITMQ4_URL", 1).await;
    shop.proxy.refuse();
    shop.proxy.cut(Cut::Reset);
    rabbit.publish(&payload(1, 7)).await;
    let consumer =
        shop.start(rabbit.source(), TABLE, |settings| settings.retry_delay = Duration::from_millis(1));
    eventually(PATIENCE, async || shop.proxy.refused() > 100).await;

    rabbit.proxy.cut(Cut::Reset);
    eventually(PATIENCE, async || rabbit.ready().await == 1).await;
    // A consumer that reopened its channel would do so within this time and receive the message again.
    let taken = eventually(PATIENCE, async || rabbit.ready().await == 0);
    let _ = tokio::time::timeout(Duration::from_secs(6), taken).await;
    rabbit.proxy.cut(Cut::Reset);
    // Stopping the consumer releases its unacknowledged deliveries.
    consumer.drain().await;
    shop.proxy.heal();
    let consumer = shop.start(rabbit.source(), TABLE, |_| {});
    shop.until(AWARDS, 1).await;
    consumer.drain().await;

    assert_eq!(rabbit.ready().await, 0);
    assert_eq!(shop.number(DEAD).await, 0);
}

struct Refusing;

impl Destination for Refusing {
    async fn publish(&self, _: PublishMode, _: Publish) -> Outcome {
        Outcome::Rejected { reason: "too many headers".into() }
    }

    async fn readiness_after(&self, _: &Readiness) -> Readiness {
        std::future::pending().await
    }
}

#[tokio::test]
#[ignore = "needs MySQL and RabbitMQ"]
async fn rejected_dead_letters_are_recorded_and_do_not_block_other_messages() {
    let shop = Shop::new().await;
    let rabbit = Rabbit::new("CONSIGN_TEST_RABBITMQ4_URL", 20).await;
    for _ in 0..5 {
        rabbit.publish("no json").await;
    }
    for order in 1..=5 {
        rabbit.publish(&payload(order, 8)).await;
    }
    rabbit.publish(&payload(6, 7)).await;
    let route = Route { destination: DestinationName::new("dead"), key: "points".into() };

    let dead_letters = DeadLetters::Destination(Arc::new(Refusing), route);
    // One worker keeps the order. Failures count against a message only after a later delivery succeeds.
    let consumer = shop.start(rabbit.source(), dead_letters, |settings| {
        settings.workers = 1;
        settings.attempts_max = 1;
    });
    shop.until(AWARDS, 1).await;
    shop.until(DEAD, 10).await;
    let end = consumer.drain().await;

    assert_eq!((end.totals.applied, end.totals.dead), (1, 10), "{end:?}");
    let explained = "SELECT COUNT(*) FROM consign_dead_delivery WHERE reason LIKE '%too many headers%'";
    assert_eq!(shop.number(explained).await, 10);
    assert_eq!(rabbit.ready().await, 0);
}

/// Brokers accept messages that exceed the database's packet limit.
#[tokio::test]
#[ignore = "needs MariaDB"]
async fn a_dead_letter_larger_than_the_packet_limit_is_stored_in_parts() {
    let shop = Shop::on(Server::MariaDb).await;
    let world = World::new().await;
    // The store's tests change the limit temporarily.
    let mut lock = shop.pool.acquire().await.unwrap();
    sqlx::query("SELECT GET_LOCK('consign-test-packet-limit', 300)").execute(&mut *lock).await.unwrap();
    let limit = shop.number("SELECT CAST(@@GLOBAL.max_allowed_packet AS SIGNED)").await;
    let size = usize::try_from(limit).unwrap() + 1000;
    let mut filling = ('a'..='z').collect::<String>().repeat(size.div_ceil(26));
    filling.truncate(size);
    world.publish_raw(&filling).await;
    world.publish(&paid(1, 5)).await;

    let consumer = shop.start(world.source_of(1), TABLE, |_| {});
    // A message of this size is slow on a busy machine.
    eventually(Duration::from_mins(4), async || shop.number(DEAD).await > 0).await;
    shop.until(AWARDS, 1).await;
    world.until_queued(0).await;
    let end = consumer.drain().await;

    assert_eq!((end.totals.applied, end.totals.dead), (1, 1), "{end:?}");
    let parts: Vec<(Vec<u8>, i64)> =
        sqlx::query_as("SELECT payload, payload_bytes FROM consign_dead_delivery ORDER BY id")
            .fetch_all(&shop.pool)
            .await
            .unwrap();
    assert!(parts.iter().all(|(_, bytes)| usize::try_from(*bytes).unwrap() == size));
    lock.close().await.unwrap();
    let whole = parts.into_iter().map(|(part, _)| part).collect::<Vec<_>>().concat();
    assert!(whole == filling.as_bytes(), "{} of {size} bytes", whole.len());
}

/// Another session holds a lock until the server's lock wait timeout, or while the handler's connection is cut.
#[tokio::test]
#[ignore = "needs MySQL"]
async fn a_lock_timeout_or_a_lost_connection_in_a_handler_uses_no_attempt() {
    let interrupted = async |runs: u64, cuts: bool| {
        let shop = Shop::new().await;
        let world = World::new().await;
        let lock = shop.lock(7).await;
        world.publish(&paid(1, 5)).await;

        // If an interruption counted as a failure, the first run would be the last attempt.
        let consumer = shop.start(world.source(), TABLE, |settings| settings.attempts_max = 1);
        for run in 1..=runs {
            shop.until_run(run).await;
            if cuts {
                shop.proxy.cut(Cut::Reset);
            }
        }
        lock.rollback().await.unwrap();
        shop.until(AWARDS, 1).await;
        let end = consumer.drain().await;

        assert_eq!(
            (end.totals.applied, end.totals.dead, end.totals.parked),
            (1, 0, 0),
            "cuts {cuts}: {end:?}"
        );
        assert_eq!((shop.number(PARKED).await, shop.number(DEAD).await), (0, 0), "cuts {cuts}");
    };
    tokio::join!(Box::pin(interrupted(2, false)), Box::pin(interrupted(3, true)));
}

/// The server rolls back the victim's whole transaction, including the rest of its batch.
#[tokio::test]
#[ignore = "needs MySQL"]
async fn a_deadlock_uses_no_attempt_of_any_message_in_the_batch() {
    let shop = Shop::new().await;
    let world = World::new().await;
    shop.open_account(8).await;
    shop.run("CREATE TABLE ballast (id BIGINT AUTO_INCREMENT PRIMARY KEY)").await;
    let mut other = shop.lock(7).await;
    // The server picks the transaction with fewer changes as the victim.
    let ballast = "INSERT INTO ballast SELECT NULL FROM information_schema.COLUMNS LIMIT 500";
    sqlx::query(ballast).execute(&mut *other).await.unwrap();
    for (order, user) in [(1, 8), (2, 7), (3, 8)] {
        world.publish(&Paid { user, ..paid(order, 5) }).await;
    }

    let consumer = shop.start(world.source(), TABLE, |settings| {
        settings.workers = 1;
        settings.attempts_max = 1;
        settings.linger = Duration::from_millis(200);
    });
    shop.until_run(2).await;
    let crossing =
        sqlx::query("UPDATE account SET points = points WHERE user = 8").execute(&mut *other).await;
    let before = shop.runs.load(Ordering::Relaxed);
    shop.until_run(before + 1).await;
    other.rollback().await.unwrap();
    shop.until(AWARDS, 3).await;
    let end = consumer.drain().await;

    assert!(crossing.is_ok(), "the consumer must be the deadlock victim: {crossing:?}");
    assert_eq!((end.totals.applied, end.totals.dead, end.totals.parked), (3, 0, 0), "{end:?}");
}

#[tokio::test]
#[ignore = "needs MySQL"]
async fn a_missing_row_is_a_failure_that_is_dead_lettered_after_all_attempts() {
    let shop = Shop::new().await;
    let world = World::new().await;
    world.publish(&Paid { user: 8, ..paid(1, 5) }).await;

    let consumer = shop.start(world.source(), TABLE, |settings| settings.attempts_max = 2);
    shop.until(PARKED, 1).await;
    world.publish(&paid(2, 5)).await;
    shop.until(DEAD, 1).await;
    let end = consumer.drain().await;

    assert_eq!((end.totals.applied, end.totals.dead), (1, 1), "{end:?}");
}
