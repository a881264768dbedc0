//! Consuming from a real cluster: redelivery, order, dead letters, lost connections.

use std::time::Duration;

use consign_broker::rocketmq::{
    DestinationOptions, Filter, Group, MessageType, RocketMqDestination, RocketMqSource, SourceOptions,
    TopicKind, Topology,
};
use consign_conformance::broker::NoopStore;
use consign_conformance::proxy::Cut;
use consign_core::delivery::{Message, Receipt};
use consign_core::event::{Aggregate, Event};
use consign_core::inbox::Failed;
use consign_core::outcome::Outcome;
use consign_core::ports::Source;

use super::fixture::{Fixture, INVISIBLE};
use super::{Mode, unique};
use crate::events::{ack, event, eventually, header, next, retry, within};

/// A topic, and a consumer group that reads it from the beginning.
pub struct World {
    pub fixture: Fixture,
    pub destination: RocketMqDestination,
    pub group: String,
    pub ordered: bool,
    pub invisible: Duration,
}

impl World {
    pub async fn new(ordered: bool) -> Self {
        Self::through(Mode::Local, ordered).await
    }

    pub async fn through(mode: Mode, ordered: bool) -> Self {
        let kind = if ordered { TopicKind::Fifo } else { TopicKind::Normal };
        let fixture = Fixture::through(mode, kind).await;
        let message_type = if ordered { MessageType::Fifo } else { MessageType::Normal };
        let options = DestinationOptions { message_type, ..fixture.options() };
        let destination = fixture.destination_with(options).await;
        let group = unique("group");
        fixture.create_group(&group, ordered, &fixture.topic).await;
        Self { fixture, destination, group, ordered, invisible: INVISIBLE }
    }

    fn options(&self) -> SourceOptions {
        let options = self.fixture.source_options(&self.group, &self.fixture.topic);
        SourceOptions { invisible: self.invisible, ordered: self.ordered, ..options }
    }

    pub async fn source(&self) -> RocketMqSource {
        RocketMqSource::start(self.options()).await.unwrap()
    }

    pub async fn publish(&self, event: Event) {
        let outcome = self.fixture.publish(&self.destination, event).await;
        assert!(matches!(outcome, Outcome::Confirmed(_)), "{outcome:?}");
    }
}

fn id(message: &Message) -> &str {
    message.id.as_deref().expect("every event has an id")
}

/// Asserts that no delivery arrives within the time that a redelivery would take.
async fn assert_silent(source: &mut RocketMqSource) {
    let more = tokio::time::timeout(INVISIBLE * 3, source.next()).await;
    if let Ok(Some(delivery)) = more {
        panic!("{} was redelivered: attempt {}", id(&delivery.message), delivery.message.delivery_count);
    }
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_message_arrives_unchanged_and_is_not_redelivered_after_its_ack() {
    let world = World::new(false).await;
    world.publish(event("e-1", r#"{"amount": 5}"#)).await;
    let mut source = world.source().await;

    let delivery = next(&mut source).await;

    let message = &delivery.message;
    assert_eq!((id(message), message.message_type.as_deref()), ("e-1", Some("OrderPaid")));
    assert_eq!(&message.body[..], br#"{"amount": 5}"#);
    assert_eq!((message.redelivered, message.delivery_count), (false, 1));
    assert_eq!(message.source, world.fixture.topic);
    assert_eq!(header(message, "consign-business-key"), Some("order:42:paid"));
    assert_eq!(header(message, "consign-aggregate-id"), Some("42"));
    assert!(header(message, "traceparent").is_some_and(|context| context.starts_with("00-0af7651916cd43dd")));
    ack(delivery).await.unwrap();
    assert_silent(&mut source).await;
    within("the close", source.close()).await;
}

/// apache/rocketmq-clients#951, apache/rocketmq#9583: the source extends the invisible time and acknowledges
/// with the new receipt handle.
#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_slow_handler_keeps_its_message_beyond_the_invisible_time() {
    let world = World::new(false).await;
    world.publish(event("slow", "{}")).await;
    let mut source = world.source().await;
    let slow = next(&mut source).await;

    // Longer than the original invisible time, but shorter than the extended one.
    let meanwhile = tokio::time::timeout(INVISIBLE * 2, source.next()).await;

    assert!(meanwhile.is_err(), "the message was redelivered while it was being handled");
    ack(slow).await.expect("the handle is the newest");
    assert_silent(&mut source).await;
}

/// apache/rocketmq#9170: the SDKs do not recover from this. Receipt handles belong to messages, so they stay
/// valid across connections.
#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_source_survives_lost_connections_and_its_receipts_stay_valid() {
    let world = World::new(false).await;
    let mut options = world.options();
    options.invisible = Duration::from_mins(1);
    let mut source = RocketMqSource::start(options).await.unwrap();
    world.publish(event("before", "{}")).await;
    let held = next(&mut source).await;

    world.fixture.proxy.cut(Cut::Reset);
    ack(held).await.expect("the receipt handle is valid");
    eventually("a publish that is confirmed", || async {
        let outcome = world.fixture.publish(&world.destination, event("after", "{}")).await;
        matches!(outcome, Outcome::Confirmed(_))
    })
    .await;

    let after = next(&mut source).await;
    assert_eq!(id(&after.message), "after", "the acknowledged message must not be redelivered");
    ack(after).await.unwrap();
    within("the close", source.close()).await;
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn an_ordered_group_keeps_its_order_around_a_message_that_fails() {
    let world = World::new(true).await;
    let of = |aggregate: &str, step: u32| Event {
        aggregate: Aggregate { kind: Some("order".into()), id: Some(aggregate.into()), version: None },
        ..event(format!("{aggregate}{step}"), "{}")
    };
    for step in 1..=3 {
        world.publish(of("a", step)).await;
        world.publish(of("b", step)).await;
    }
    let mut source = world.source().await;
    let mut refused = 0;
    let mut seen = Vec::new();
    while seen.len() < 6 {
        let delivery = next(&mut source).await;
        assert!(delivery.receipt.stays_with_broker());
        let name = id(&delivery.message).to_owned();
        if name == "a1" && refused < 3 {
            refused += 1;
            assert_eq!(delivery.message.delivery_count, refused);
            retry(delivery, Duration::from_millis(300)).await.unwrap();
            continue;
        }
        seen.push(name);
        ack(delivery).await.unwrap();
    }

    let of =
        |aggregate: &str| seen.iter().filter(|id| id.starts_with(aggregate)).cloned().collect::<Vec<_>>();
    assert_eq!([of("a"), of("b")], [["a1", "a2", "a3"], ["b1", "b2", "b3"]]);
    assert_silent(&mut source).await;
}

/// apache/rocketmq#8154: an unordered consumer group delivers concurrently, whatever the topic's type.
#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn an_ordered_source_takes_nothing_from_a_group_that_the_broker_does_not_order() {
    let mut world = World::new(false).await;
    world.publish(event("e-1", "{}")).await;
    world.ordered = true;
    let mut source = world.source().await;

    let delivered = tokio::time::timeout(INVISIBLE, source.next()).await;

    assert!(delivered.is_err(), "an unordered group delivered a message to an ordered source");
}

/// All members of a consumer group must use the same filter.
#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_source_takes_the_tags_of_its_filter() {
    let world = World::new(false).await;
    for (id, kind) in [("paid", "OrderPaid"), ("created", "OrderCreated"), ("closed", "OrderClosed")] {
        world.publish(Event { event_type: kind.into(), ..event(id, "{}") }).await;
    }
    let mut options = world.options();
    options.filter = Filter::Tag("OrderPaid || OrderClosed".into());
    let mut source = RocketMqSource::start(options).await.unwrap();

    let mut seen = Vec::new();
    for _ in 0..2 {
        let delivery = next(&mut source).await;
        seen.push(id(&delivery.message).to_owned());
        ack(delivery).await.unwrap();
    }
    seen.sort();
    assert_eq!(seen, ["closed", "paid"]);
    // The third message is already stored, so one more poll would return it.
    let third = tokio::time::timeout(INVISIBLE, source.next()).await;
    assert!(third.is_err(), "a message with another tag was delivered");
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_dead_letter_is_recorded_and_moved_to_the_groups_dead_letter_topic() {
    let world = World::new(false).await;
    world.publish(event("poison", "not json")).await;
    let mut source = world.source().await;
    let failed = Failed::refused(next(&mut source).await, "not JSON");

    failed.record_dead(&NoopStore, "points-award", None, None).await.unwrap().unwrap();

    assert_silent(&mut source).await;
    let topic = format!("%DLQ%{}", world.group);
    let Fixture { admin, master, reader, .. } = &world.fixture;
    eventually("the dead letter", || async {
        let Ok(pulled) = admin.pull(master, reader, &topic, 0, 0, 32).await else { return false };
        let ids: Vec<_> =
            pulled.messages.iter().map(|message| message.message_id().map(str::to_owned)).collect();
        ids == [Some("poison".to_owned())]
    })
    .await;
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_message_beyond_its_groups_attempts_goes_to_the_dead_letter_topic() {
    let world = World::new(false).await;
    let Fixture { admin, master, reader, .. } = &world.fixture;
    admin.create_group(&world.group, false, 1).await.unwrap();
    world.publish(event("stubborn", "{}")).await;
    let mut source = world.source().await;
    for attempt in 1..=2 {
        let delivery = next(&mut source).await;
        assert_eq!(delivery.message.delivery_count, attempt);
        retry(delivery, Duration::from_millis(10)).await.unwrap();
    }

    let topic = format!("%DLQ%{}", world.group);
    let moved = eventually("the dead letter", || async {
        let pulled = admin.pull(master, reader, &topic, 0, 0, 32).await;
        pulled.is_ok_and(|pulled| pulled.messages.len() == 1)
    });
    // The proxy moves the message when a poll would return it for the third time.
    tokio::select! {
        () = moved => {}
        _ = source.next() => panic!("the message was delivered beyond its attempts"),
    }
    let group = Group { name: world.group.clone(), ordered: false, retries: 1, subscriptions: Vec::new() };
    let topology = Topology { groups: vec![group], ..Topology::default() };
    let reported = async || {
        let findings = topology.check(admin, &[]).await;
        findings.into_iter().find(|finding| finding.code == "group-dead-letters").map(|finding| finding.text)
    };
    let found = reported().await;
    assert!(found.as_ref().is_some_and(|text| text.starts_with("1 dead letter is in")), "{found:?}");
    // The last step of the finding's fix.
    admin.delete_topic(&topic).await.unwrap();
    assert_eq!(reported().await, None);
}
