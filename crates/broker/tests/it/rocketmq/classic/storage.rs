//! Where and when a real broker stores the messages.

use std::time::{Duration, UNIX_EPOCH};

use consign_broker::rocketmq::MessageType;
use consign_conformance::broker::BrokerFixture;
use consign_core::event::Event;

use super::suite::{Classic, RELEASE_5};
use super::{Publisher, keyed, kinds};
use crate::events::within;

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_key_keeps_its_order_across_batches_in_the_queue_of_its_java_hash() {
    const EVENTS: usize = 600;
    let fixture = Classic::fresh(RELEASE_5).await;

    let events = (0..EVENTS).map(|number| keyed("order-2", &number.to_string())).collect();
    assert_eq!(kinds(&fixture.publisher.publish(events).await), vec!["Confirmed"; EVENTS]);

    let mut reader = fixture.source().await;
    for number in 0..EVENTS {
        let stored = within("a message", reader.next_stored()).await.unwrap();
        // "order-2".hashCode() is -1207111309.
        assert_eq!((stored.queue_id, stored.message_id()), (1, Some(number.to_string().as_str())));
    }
}

/// The broker ignores the delays in a batch.
#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_delayed_message_stays_hidden_behind_one_that_is_due() {
    let fixture = Classic::fresh(RELEASE_5).await;
    let delay = MessageType::Delay(Duration::from_hours(1));
    let topic = &fixture.publisher.topic;
    let publisher =
        Publisher::start(&fixture.name_server.address, topic, |it| it.options.message_type = delay).await;
    let now = i64::try_from(UNIX_EPOCH.elapsed().unwrap().as_micros()).unwrap();

    let events = vec![Event { created_at_micros: Some(now), ..keyed("0", "later") }, keyed("0", "due")];
    assert_eq!(kinds(&publisher.publish(events).await), ["Confirmed"; 2]);

    let first = within("a message", fixture.source().await.next_stored()).await.unwrap();
    assert_eq!(first.message_id(), Some("due"));
}
