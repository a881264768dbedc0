//! The order of an aggregate's messages through a consumer's crash, and through a locked file.

use std::pin::pin;

use tokio::time::timeout;

use super::*;
use crate::events::accepting;

const EXPIRE_LEASES: &str =
    "UPDATE consign_queue_message SET locked_until = 0 WHERE locked_until IS NOT NULL";
/// How long a test waits for something that must not happen.
const BRIEFLY: Duration = Duration::from_millis(300);

/// Publishes a message for each id. The text before a `-` is its aggregate, and an id without a `-` has none.
async fn with_messages(ids: &[&str]) -> Fixture {
    let fixture = Fixture::with_queue().await;
    let destination = fixture.queue.destination(fixture.origin, "test");
    for &id in ids {
        let mut event = event(id, "{}");
        event.aggregate.id = id.split_once('-').map(|(aggregate, _)| aggregate.into());
        let publish = publish(event, "order.paid", fixture.origin, PATIENCE);
        assert!(confirmed(&destination.publish(PublishMode::Window, publish).await));
    }
    fixture
}

/// Leaves the first `count` messages leased, as a killed consumer does.
async fn crash_with(fixture: &Fixture, count: u16) {
    let mut crashed = source(&fixture.other().await, "points", count, LEASE);
    for _ in 0..count {
        drop(next(&mut crashed).await);
    }
}

/// Acknowledges the next `count` deliveries, and returns their ids.
async fn take(source: &mut EmbeddedSource, count: usize) -> Vec<String> {
    let mut ids = Vec::new();
    for _ in 0..count {
        let delivery = next(source).await;
        ids.extend(delivery.message.id.clone());
        ack(delivery).await.unwrap();
    }
    ids
}

#[tokio::test]
async fn only_the_aggregates_of_a_crashed_consumer_wait_for_its_leases() {
    let fixture = with_messages(&["a-1", "job1", "a-2", "b-1", "a-3", "job2", "b-2"]).await;
    crash_with(&fixture, 2).await;
    let mut restarted = source(&fixture.queue, "points", 2, LEASE);

    let before = take(&mut restarted, 3).await;
    run(&mut other_connection(&fixture).await, EXPIRE_LEASES).await;
    let after = take(&mut restarted, 4).await;

    assert_eq!(before, ["b-1", "job2", "b-2"]);
    assert_eq!(after, ["a-1", "job1", "a-2", "a-3"]);
}

#[tokio::test]
async fn a_lease_of_version_0_1_0_holds_back_its_aggregate() {
    let fixture = with_messages(&["a-1", "a-2", "b-1"]).await;
    let lease = "UPDATE consign_queue_message SET lease_token = '015bb7a591c7f0ceac3e296c1584e8db',
                 locked_until = (unixepoch() + 600) * 1000 WHERE message_id = 'a-1'";
    run(&mut other_connection(&fixture).await, lease).await;

    assert_eq!(take(&mut source(&fixture.queue, "points", 10, LEASE), 1).await, ["b-1"]);
}

#[tokio::test]
async fn a_second_consumer_continues_an_aggregate_once_the_first_has_acknowledged() {
    let fixture = with_messages(&["a-1", "a-2", "b-1"]).await;
    let mut first = source(&fixture.queue, "points", 1, LEASE);
    let mut second = source(&fixture.other().await, "points", 1, LEASE);
    let held = next(&mut first).await;

    assert_eq!(take(&mut second, 1).await, ["b-1"]);
    ack(held).await.unwrap();
    assert_eq!(take(&mut second, 1).await, ["a-2"]);
}

#[tokio::test]
async fn a_message_that_waits_for_a_retry_holds_back_nothing() {
    let fixture = with_messages(&["a-1", "a-2"]).await;
    let mut first = source(&fixture.queue, "points", 1, LEASE);
    retry(next(&mut first).await, Duration::from_hours(1)).await.unwrap();

    assert_eq!(take(&mut source(&fixture.queue, "points", 1, LEASE), 1).await, ["a-2"]);
}

/// The unrelated message at the end shows how far a claim reads.
#[tokio::test]
async fn a_claim_does_not_read_through_a_long_backlog_that_is_held_back() {
    let fixture = with_messages(&["a-1", "b-1"]).await;
    let mut connection = other_connection(&fixture).await;
    let lengthen = "
        UPDATE consign_queue_message SET id = 5000 WHERE message_id = 'b-1';
        WITH RECURSIVE number (n) AS (SELECT 2 UNION ALL SELECT n + 1 FROM number WHERE n < 2000)
        INSERT INTO consign_queue_message (id, queue, message_id, type, headers, available_at, body)
        SELECT n, queue, 'a-' || n, type, headers, 0, body FROM number, consign_queue_message WHERE id = 1";
    run(&mut connection, lengthen).await;
    crash_with(&fixture, 1).await;
    let mut restarted = source(&fixture.queue, "points", 2, LEASE);

    assert!(timeout(BRIEFLY, restarted.next()).await.is_err(), "a message was delivered");
    run(&mut connection, EXPIRE_LEASES).await;
    assert_eq!(take(&mut restarted, 2).await, ["a-1", "a-2"]);
}

/// Locks the file, and starts a publish that may wait for `first_wait`, and then a second one. Unlocks the file as soon
/// as the first has failed. Neither must be stored, and both must then succeed in their order.
async fn assert_order_through_a_lock(first_wait: Duration) {
    let fixture = Fixture::with_queue().await;
    let destination = fixture.queue.destination(fixture.origin, "test");
    let start = |id: &'static str, wait| {
        destination.publish(PublishMode::Window, publish(event(id, "{}"), "order.paid", fixture.origin, wait))
    };
    let mut locker = other_connection(&fixture).await;
    run(&mut locker, "BEGIN IMMEDIATE").await;

    // The writer begins to wait for the lock with the first publish alone.
    let mut first = pin!(start("e-1", first_wait));
    assert!(timeout(BRIEFLY, &mut first).await.is_err(), "the first publish did not wait");
    let unlock_after_first = async {
        let outcome = first.await;
        run(&mut locker, "ROLLBACK").await;
        outcome
    };
    let outcomes = tokio::join!(biased; start("e-2", PATIENCE), unlock_after_first);

    assert!(matches!(outcomes, (Outcome::Refused { .. }, Outcome::Refused { .. })), "{outcomes:?}");
    accepting(&destination).await;
    for id in ["e-1", "e-2"] {
        assert!(confirmed(&start(id, PATIENCE).await));
    }
    assert_eq!(take(&mut source(&fixture.queue, "points", 2, LEASE), 2).await, ["e-1", "e-2"]);
}

#[tokio::test]
async fn no_publish_overtakes_one_whose_transaction_got_no_lock() {
    assert_order_through_a_lock(PATIENCE).await;
}

#[tokio::test]
async fn no_publish_overtakes_one_that_reached_its_deadline() {
    assert_order_through_a_lock(Duration::from_secs(5)).await;
}

#[tokio::test]
async fn the_file_becomes_available_again_while_a_consumer_polls() {
    let fixture = Fixture::with_queue().await;
    let destination = fixture.queue.destination(fixture.origin, "test");
    let mut connection = other_connection(&fixture).await;
    run(&mut connection, "ALTER TABLE consign_queue_message RENAME TO hidden").await;
    assert!(!confirmed(&fixture.publish("e-1", "order.paid").await));
    run(&mut connection, UNHIDE).await;
    let mut polling = source(&fixture.queue, "points", 1, LEASE);

    tokio::select! {
        () = accepting(&destination) => {}
        _ = polling.next() => panic!("the queue is empty"),
    }
}
