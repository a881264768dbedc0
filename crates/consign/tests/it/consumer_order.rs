//! The order of an aggregate's messages while one of them is parked.

use consign_core::event::{Aggregate, Event};

use crate::world::{AWARDS, DEAD, LONG, PARKED, World, event};

const APPLIED_VERSIONS: &str = "SELECT CAST(version AS TEXT) FROM award WHERE version > 0 ORDER BY id";

/// Publishes a version of aggregate `a`. Its handler fails unless `user` has an account.
async fn publish(world: &World, version: i64, user: i64) {
    let payload = format!(r#"{{"order":{version},"user":{user},"amount":1,"version":{version}}}"#);
    let aggregate = Aggregate { id: Some("a".into()), ..Aggregate::default() };
    world.publish_event(Event { aggregate, ..event(&format!("a-{version}"), &payload) }).await;
}

async fn publish_unrelated(world: &World) {
    let aggregate = Aggregate { id: Some("b".into()), ..Aggregate::default() };
    world.publish_event(Event { aggregate, ..event("b", r#"{"order":0,"user":7,"amount":1}"#) }).await;
}

#[tokio::test]
async fn later_messages_wait_across_a_restart_and_two_processes_apply_them_in_order() {
    let world = World::new().await;
    publish(&world, 1, 8).await;
    for version in 2..=120 {
        publish(&world, version, 7).await;
    }
    publish_unrelated(&world).await;
    let first = world.consume(|settings| settings.retry_delay = LONG).await;
    world.until(PARKED, 120).await;
    world.until(AWARDS, 1).await;
    first.drain().await;

    let second = world.consume(|_| {}).await;
    publish(&world, 121, 7).await;
    world.until(PARKED, 121).await;
    assert_eq!(world.number("SELECT SUM(attempts) FROM consign_parked_delivery").await, 1);
    let third = world.consume(|_| {}).await;
    world.open_account(8).await;
    world.run("UPDATE consign_parked_delivery SET due_at = parked_at WHERE reason = 'RETRY'").await;
    world.until(PARKED, 0).await;
    second.drain().await;
    third.drain().await;

    let in_order: Vec<String> = (1..=121).map(|version| version.to_string()).collect();
    assert_eq!(world.lines(APPLIED_VERSIONS).await, in_order);
}

#[tokio::test]
async fn later_messages_wait_behind_a_dead_letter_until_its_row_is_gone() {
    let world = World::new().await;
    for (version, user) in [(1, 8), (2, 7), (3, 7)] {
        publish(&world, version, user).await;
    }
    let consumer = world.consume(|_| {}).await;
    world.until("SELECT COUNT(*) FROM consign_parked_delivery WHERE reason = 'HELD'", 1).await;
    assert_eq!(world.number(AWARDS).await, 0);

    publish_unrelated(&world).await;
    world.until(DEAD, 1).await;
    publish(&world, 4, 7).await;
    world.until("SELECT COUNT(*) FROM consign_parked_delivery WHERE reason = 'BEHIND'", 3).await;
    assert_eq!(world.number(AWARDS).await, 1);

    world.run("DELETE FROM consign_parked_delivery WHERE reason = 'DEAD'").await;
    world.until(PARKED, 0).await;
    consumer.drain().await;

    assert_eq!(world.lines(APPLIED_VERSIONS).await, ["2", "3", "4"]);
}
