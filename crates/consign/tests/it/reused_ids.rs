//! A Rust consumer whose key is the message's id, and producers that use an id twice.

use consign::inbox::BuildConsumer;
use consign_core::event::Event;

use crate::world::{CONFLICTS, MARKERS, Started, World, event};

async fn start(world: &World) -> Started {
    let consumer = world.inbox().await.consumer::<serde_json::Value>("mail");
    let consumer = consumer.key(|received| format!("mail:{}", received.id.as_deref().unwrap()));
    world.start(consumer.handle(|_, _| Box::pin(async { Ok(()) })), |_| {}).await
}

#[tokio::test]
async fn another_type_or_payload_is_a_conflict() {
    let world = World::new().await;
    let consumer = start(&world).await;
    world.publish_event(event("order-42", r#"{"a":1}"#)).await;
    world.until(MARKERS, 1).await;

    world.publish_event(event("order-42", r#"{ "a": 1.0 }"#)).await;
    world.publish_event(Event { event_type: "OrderShipped".into(), ..event("order-42", r#"{"a":1}"#) }).await;
    world.publish_event(event("order-42", r#"{"a":2}"#)).await;

    world.until_queued(0).await;
    let totals = consumer.drain().await.totals;
    assert_eq!((totals.applied, totals.duplicates, world.number(CONFLICTS).await), (1, 1, 2));
}

#[tokio::test]
async fn a_marker_of_an_earlier_release_still_compares_the_payload() {
    let world = World::new().await;
    // printf '{"a":1,"b":2}' | sha256sum
    world
        .run(
            "INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint) VALUES \
             ('mail', 'mail:e-1', 'e-1', '43258cff783fe7036d8a43033f830adfc60ec037382473548ac742b888292777')",
        )
        .await;
    let consumer = start(&world).await;

    world.publish_event(event("e-1", r#"{"a":1,"b":2}"#)).await;
    world.publish_event(event("e-1", r#"{"a":1,"b":3}"#)).await;

    world.until_queued(0).await;
    let totals = consumer.drain().await.totals;
    assert_eq!((totals.applied, totals.duplicates, totals.conflicts), (0, 1, 1));
}
