//! What must neither lose a message nor stop a consumer: restarts, outages, locks, and messages that nobody takes.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use consign::adapters::AnyDestination;
use consign::consumer::DeadLetters;
use consign_conformance::proxy::Cut;
use consign_conformance::waiting::eventually;
use consign_core::lease::Publish;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, Lane, Readiness, Source};
use consign_core::route::{DestinationName, Route};
use consign_testkit::mysql::Server;

use crate::world::{PATIENCE, Paid, World, paid, within};

mod rabbit;
pub mod shop;

use rabbit::Rabbit;
use shop::{AWARDS, DEAD, PARKED, Shop};

const TABLE: DeadLetters<AnyDestination> = DeadLetters::Table;

fn payload(order: i64, user: i64) -> String {
    format!(r#"{{"order":{order},"user":{user},"amount":5}}"#)
}

/// The broker counts what it handed out, whether or not anybody saw it.
#[tokio::test]
async fn restarts_under_a_backlog_are_no_tries() {
    for variable in ["CONSIGN_TEST_RABBITMQ_URL", "CONSIGN_TEST_RABBITMQ4_URL", "CONSIGN_TEST_RABBITMQ43_URL"]
    {
        let (shop, rabbit) = (Shop::new().await, Rabbit::new(variable, 20).await);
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

/// A queue counts a delivery with each channel that ends, as after half an hour without an acknowledgement, and drops the
/// message beyond its limit.
#[tokio::test]
async fn an_outage_of_the_store_is_one_delivery_for_the_queue_however_long_it_is() {
    let (shop, rabbit) = (Shop::new().await, Rabbit::new("CONSIGN_TEST_RABBITMQ4_URL", 1).await);
    shop.proxy.refuse();
    shop.proxy.cut(Cut::Reset);
    rabbit.publish(&payload(1, 7)).await;
    let consumer =
        shop.start(rabbit.source(), TABLE, |settings| settings.retry_delay = Duration::from_millis(1));
    eventually(PATIENCE, async || shop.proxy.refused() > 100).await;

    rabbit.proxy.cut(Cut::Reset);
    eventually(PATIENCE, async || rabbit.ready().await == 1).await;
    // A consumer that opens its channel again does so within this time, and takes the message once more.
    let taken = eventually(PATIENCE, async || rabbit.ready().await == 0);
    let _ = tokio::time::timeout(Duration::from_secs(6), taken).await;
    rabbit.proxy.cut(Cut::Reset);
    // What this process has in hand goes with it.
    consumer.drain().await;
    shop.proxy.heal();
    let consumer = shop.start(rabbit.source(), TABLE, |_| {});
    shop.until(AWARDS, 1).await;
    consumer.drain().await;

    assert_eq!(rabbit.ready().await, 0);
    assert_eq!(shop.number(DEAD).await, 0);
}

/// A place for dead letters that takes none, for a reason that never passes.
struct Refusing;

impl Destination for Refusing {
    async fn publish(&self, _: Lane, _: Publish) -> Outcome {
        Outcome::Rejected { reason: "too many headers".into() }
    }

    async fn readiness_after(&self, _: &Readiness) -> Readiness {
        std::future::pending().await
    }
}

#[tokio::test]
async fn dead_letters_that_are_never_taken_let_the_others_pass_and_are_recorded() {
    let (shop, rabbit) = (Shop::new().await, Rabbit::new("CONSIGN_TEST_RABBITMQ4_URL", 20).await);
    for _ in 0..5 {
        rabbit.publish("no json").await;
    }
    for order in 1..=5 {
        rabbit.publish(&payload(order, 8)).await;
    }
    rabbit.publish(&payload(6, 7)).await;
    let route = Route { destination: DestinationName::new("dead"), key: "points".into() };

    let dead_letters = DeadLetters::Destination(Arc::new(Refusing), route);
    // One worker keeps the order: only a delivery that is applied after their refusals speaks against the others.
    let consumer = shop.start(rabbit.source(), dead_letters, |settings| {
        (settings.workers, settings.attempts_max) = (1, 1);
    });
    shop.until(AWARDS, 1).await;
    shop.until(DEAD, 10).await;
    let end = consumer.drain().await;

    assert_eq!((end.totals.applied, end.totals.dead), (1, 10), "{end:?}");
    let explained = "SELECT COUNT(*) FROM consign_dead_delivery WHERE reason LIKE '%too many headers%'";
    assert_eq!(shop.number(explained).await, 10);
    assert_eq!(rabbit.ready().await, 0);
}

/// Brokers take messages that the database does not take in one piece.
#[tokio::test]
async fn a_dead_letter_larger_than_the_database_takes_is_kept_whole_in_parts() {
    let shop = Shop::on(Server::MariaDb).await;
    let world = World::new().await;
    // Tests of the store change the limit for a moment.
    let mut lock = shop.pool.acquire().await.unwrap();
    sqlx::query("SELECT GET_LOCK('consign-test-packet-limit', 300)").execute(&mut *lock).await.unwrap();
    let limit = shop.number("SELECT CAST(@@GLOBAL.max_allowed_packet AS SIGNED)").await;
    let size = usize::try_from(limit).unwrap() + 1000;
    let mut filling = ('a'..='z').collect::<String>().repeat(size.div_ceil(26));
    filling.truncate(size);
    world.publish_raw(&filling).await;
    world.publish(&paid(1, 5)).await;

    let consumer = shop.start(world.source_of(1), TABLE, |_| {});
    // So many bytes take their time on a busy machine.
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

/// Other sessions hold locks for longer than a server lets anybody wait.
#[tokio::test]
async fn a_locked_row_costs_no_try_of_a_handler_that_uses_sqlx() {
    let (shop, world) = (Shop::new().await, World::new().await);
    let lock = shop.lock(7).await;
    world.publish(&paid(1, 5)).await;

    let consumer = shop.start(world.source(), TABLE, |settings| settings.attempts_max = 1);
    // A refusal would have been its last try.
    shop.until_run(2).await;
    lock.rollback().await.unwrap();
    shop.until(AWARDS, 1).await;
    let end = consumer.drain().await;

    assert_eq!((end.totals.applied, end.totals.dead, end.totals.parked), (1, 0, 0), "{end:?}");
    assert_eq!((shop.number(PARKED).await, shop.number(DEAD).await), (0, 0));
}

/// The server rolls back the whole transaction of its victim, with all that shared it.
#[tokio::test]
async fn a_deadlock_costs_nobody_in_its_batch_a_try() {
    let (shop, world) = (Shop::new().await, World::new().await);
    shop.open_account(8).await;
    shop.run("CREATE TABLE ballast (id BIGINT AUTO_INCREMENT PRIMARY KEY)").await;
    let mut other = shop.lock(7).await;
    // The server gives up the transaction that has changed less.
    let ballast = "INSERT INTO ballast SELECT NULL FROM information_schema.COLUMNS LIMIT 500";
    sqlx::query(ballast).execute(&mut *other).await.unwrap();
    for (order, user) in [(1, 8), (2, 7), (3, 8)] {
        world.publish(&Paid { user, ..paid(order, 5) }).await;
    }

    let consumer = shop.start(world.source(), TABLE, |settings| {
        (settings.workers, settings.attempts_max) = (1, 1);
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

    assert!(crossing.is_ok(), "the consumer was the victim: {crossing:?}");
    assert_eq!((end.totals.applied, end.totals.dead, end.totals.parked), (3, 0, 0), "{end:?}");
}

#[tokio::test]
async fn a_connection_that_is_lost_under_a_handler_costs_no_try() {
    let (shop, world) = (Shop::new().await, World::new().await);
    let lock = shop.lock(7).await;
    world.publish(&paid(1, 5)).await;

    let consumer = shop.start(world.source(), TABLE, |settings| settings.attempts_max = 1);
    for run in 1..=3 {
        shop.until_run(run).await;
        shop.proxy.cut(Cut::Reset);
    }
    lock.rollback().await.unwrap();
    shop.until(AWARDS, 1).await;
    let end = consumer.drain().await;

    assert_eq!((end.totals.applied, end.totals.dead, end.totals.parked), (1, 0, 0), "{end:?}");
}

#[tokio::test]
async fn a_row_that_is_not_there_is_a_refusal_and_ends_after_all_tries() {
    let (shop, world) = (Shop::new().await, World::new().await);
    world.publish(&Paid { user: 8, ..paid(1, 5) }).await;

    let consumer = shop.start(world.source(), TABLE, |settings| settings.attempts_max = 2);
    shop.until(PARKED, 1).await;
    world.publish(&paid(2, 5)).await;
    shop.until(DEAD, 1).await;
    let end = consumer.drain().await;

    assert_eq!((end.totals.applied, end.totals.dead), (1, 1), "{end:?}");
}
