//! Misconfigured clusters: groups created late, colliding retry topics, and clock skew.

use std::num::NonZeroU16;
use std::time::{Duration, SystemTime};

use consign_broker::rocketmq::{RocketMqSource, SourceOptions, Topic, TopicKind, Topology, Transactions};
use consign_core::outcome::Outcome;
use consign_core::ports::{PublishMode, Source};
use consign_rocketmq::{Message, Producer};
use tokio::time::Instant;

use super::consumer::World;
use super::fixture::{Fixture, QUEUES};
use super::{Mode, unique};
use crate::events::{PUBLISH_WAIT, ack, event, eventually, next, retry, within};

/// `createDefaultConsumerSettingsBuilder` of apache/rocketmq: the proxy reports a missing group as unordered
/// and sends no update later. A consumer started before `topology apply` would stall for five minutes.
async fn a_group_made_late_is_consumed_at_once(mode: Mode) {
    let world = World::through(mode, true).await;
    world.fixture.admin.delete_group(&world.group).await.unwrap();
    let mut source = world.source().await;
    // Long enough for the proxy to report the group as unordered.
    let early = tokio::time::timeout(Duration::from_secs(5), source.next()).await;
    assert!(early.is_err(), "a message arrived before the group existed");

    world.fixture.create_group(&world.group, true, &world.fixture.topic).await;
    world.publish(event("late", "{}")).await;

    let delivery = next(&mut source).await;
    assert_eq!(delivery.message.id.as_deref(), Some("late"));
    ack(delivery).await.unwrap();
    within("the close", source.close()).await;
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn an_ordered_group_made_after_its_consumer_is_consumed_at_once() {
    a_group_made_late_is_consumed_at_once(Mode::Local).await;
}

#[tokio::test]
#[ignore = "needs a second RocketMQ proxy (--full)"]
async fn an_ordered_group_made_after_its_consumer_is_consumed_at_once_in_cluster_mode() {
    a_group_made_late_is_consumed_at_once(Mode::Cluster).await;
}

/// The config rejects such pairs of groups (`KeyBuilder` of apache/rocketmq): `%RETRY%a_b_c` is the retry
/// topic of group `a` for topic `b_c`, and also of group `a_b` for topic `c`.
#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_failed_message_reaches_another_group_whose_retry_topic_has_the_same_name() {
    let fixture = Fixture::new(TopicKind::Normal).await;
    let short = fixture.topic.clone();
    let long = format!("b_{}", fixture.topic);
    fixture.create_topic(&long, TopicKind::Normal).await;
    let group = unique("group");
    let join = async |group: String, topic: &str| {
        fixture.create_group(&group, false, topic).await;
        let options = SourceOptions {
            prefetch: NonZeroU16::new(4).unwrap(),
            invisible: Duration::from_secs(10),
            dead_letter_topic: false,
            ..fixture.source_options(&group, topic)
        };
        RocketMqSource::start(options).await.unwrap()
    };
    let mut refusing = join(group.clone(), &long).await;
    let mut other = join(format!("{group}_b"), &short).await;
    let destination = fixture.destination().await;
    let outcome = fixture.publish_to(&destination, PublishMode::Window, event("foreign", "{}"), &long).await;
    assert!(matches!(outcome, Outcome::Confirmed(_)), "{outcome:?}");

    retry(next(&mut refusing).await, Duration::from_millis(10)).await.unwrap();

    assert_eq!(next(&mut other).await.message.id.as_deref(), Some("foreign"));
}

/// `EndTransactionProcessor` silently rejects commits from a host whose clock is a minute behind.
#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "a message carries its producer's timestamp")]
#[ignore = "needs RocketMQ"]
async fn a_producer_clock_that_is_behind_is_reported_until_it_is_corrected() {
    let fixture = Fixture::new(TopicKind::Transaction).await;
    let topic = Topic { name: fixture.topic.clone(), kind: TopicKind::Transaction, queues: QUEUES };
    let transactions = Transactions {
        longest: Duration::from_secs(10),
        first_check_after: Some(Duration::from_secs(30)),
        send_again: Duration::from_hours(6),
    };
    let topology = Topology { topics: vec![topic], transactions: Some(transactions), ..Topology::default() };
    let producer = Producer::start(&Mode::Local.options(), [fixture.topic.clone()]).await.unwrap();
    let begin = async |behind: u64| {
        let message = Message {
            topic: fixture.topic.clone(),
            message_id: format!("behind-{behind}"),
            body: "{}".into(),
            born_at: Some(SystemTime::now() - Duration::from_secs(behind)),
            ..Message::default()
        };
        drop(producer.send_half(message, Instant::now() + PUBLISH_WAIT).await.unwrap());
    };
    let reported = async || {
        let findings = topology.check(&fixture.admin, &[]).await;
        findings.into_iter().any(|finding| finding.code == "producer-clock")
    };

    // Keep sending, because the check reads only the newest half messages and all tests share one queue.
    let reported_after_another_send = async || {
        begin(60).await;
        reported().await
    };
    eventually("the finding", || Box::pin(reported_after_another_send())).await;
    begin(0).await;
    eventually("no finding", || async { !reported().await }).await;
    producer.close().await;
}
