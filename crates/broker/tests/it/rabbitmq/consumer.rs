//! Consuming: redelivery, lost channels and unusual messages.

use std::time::Duration;

use consign_amqp::{FieldTable, FieldValue};
use consign_broker::rabbitmq::RabbitMqSource;
use consign_conformance::proxy::Cut;
use consign_core::outcome::Outcome;
use consign_core::ports::Source;
use tokio::time::Instant;

use super::fixture::{Fixture, Server, declare_exchange};
use crate::events::{ack, event, eventually, next, retry};

async fn with_messages(server: Server, kind: &str, ids: &[&str]) -> Fixture {
    let fixture = Fixture::new(server, kind).await;
    for id in ids {
        publish_event(&fixture, id).await;
    }
    fixture
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_retry_is_redelivered_after_its_delay_and_quorum_queues_count_it() {
    for server in Server::before_4_3() {
        let fixture = with_messages(server, "quorum", &["e-1"]).await;
        let mut source = fixture.source(5);
        let retried_at = Instant::now();
        retry(next(&mut source).await, Duration::from_millis(400)).await.unwrap();

        let again = next(&mut source).await;

        assert!(retried_at.elapsed() >= Duration::from_millis(390), "after {:?}", retried_at.elapsed());
        assert_eq!((again.message.redelivered, again.message.delivery_count), (true, 2));
        ack(again).await.unwrap();
    }
}

/// Creates a quorum queue with this delivery limit, and a second fixture that receives its dead letters.
async fn limited(server: Server, limit: Option<i64>) -> (Fixture, Fixture) {
    let dead_letters = Fixture::new(server, "classic").await;
    let mut arguments = FieldTable::new()
        .with("x-queue-type", "quorum")
        .with("x-dead-letter-exchange", dead_letters.exchange.as_str());
    if let Some(limit) = limit {
        arguments.insert("x-delivery-limit", limit);
    }
    let fixture = Fixture::with(server, arguments).await;
    publish_event(&fixture, "e-1").await;
    (fixture, dead_letters)
}

async fn publish_event(fixture: &Fixture, id: &str) {
    let destination = fixture.destination().await;
    let outcome = fixture.publish(&destination, event(id, "{}")).await;
    assert!(matches!(outcome, Outcome::Confirmed(_)), "{outcome:?}");
}

async fn requeue(fixture: &Fixture, times: u32) -> RabbitMqSource {
    let mut source = fixture.source(1);
    for count in 1..=times {
        let delivery = next(&mut source).await;
        assert_eq!((delivery.message.delivery_count, delivery.message.redelivered), (count, count > 1));
        retry(delivery, Duration::ZERO).await.unwrap();
    }
    source
}

/// rabbitmq/rabbitmq-server#11937: verifies on real brokers what the topology findings say about delivery
/// limits.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_quorum_queue_dead_letters_a_message_on_the_first_requeue_beyond_its_limit() {
    for server in Server::before_4_3() {
        let (fixture, dead_letters) = limited(server, Some(3)).await;

        let _source = requeue(&fixture, 4).await;

        eventually("the dead letter", || async { dead_letters.ready().await == 1 }).await;
        assert_eq!(fixture.ready().await, 0);
    }
}

/// The default is 20 since RabbitMQ 4.0, and unlimited before.
#[tokio::test]
#[ignore = "needs RabbitMQ 3 (--full)"]
async fn a_quorum_queue_without_a_declared_limit_has_the_default_of_its_brokers_version() {
    let (before, untouched) = limited(Server::V3, None).await;
    let (since, dead_letters) = limited(Server::V4, None).await;

    let mut source = requeue(&before, 30).await;
    let _source = requeue(&since, 21).await;

    ack(next(&mut source).await).await.unwrap();
    eventually("the dead letter", || async { dead_letters.ready().await == 1 }).await;
    assert_eq!((untouched.ready().await, since.ready().await), (0, 0));
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_dead_letter_routed_back_to_its_own_queue_is_dropped() {
    for server in Server::before_4_3() {
        let (fixture, cycle) = limited(server, Some(1)).await;
        let back = FieldTable::new();
        fixture.side.queue_bind(&fixture.queue, &cycle.exchange, "bound", &back).await.unwrap();
        let mut source = requeue(&fixture, 2).await;
        eventually("the duplicate in the other queue", || async { cycle.ready().await == 1 }).await;

        publish_event(&fixture, "e-2").await;

        let second = next(&mut source).await;
        assert_eq!(second.message.id.as_deref(), Some("e-2"), "{server:?}");
        ack(second).await.unwrap();
        let nothing = tokio::time::timeout(Duration::from_millis(500), source.next()).await;
        assert!(nothing.is_err(), "{server:?}: the message was redelivered");
    }
}

/// Prefetched deliveries count too, so the maximum number of attempts must stay well below the limit.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_lost_connection_counts_as_a_delivery_on_a_quorum_queue() {
    for server in Server::before_4_3() {
        let fixture = with_messages(server, "quorum", &["e-1"]).await;
        let mut source = fixture.source(1);
        let held = next(&mut source).await;

        fixture.proxy.cut(Cut::Reset);
        let again = next(&mut source).await;

        assert_eq!((again.message.redelivered, again.message.delivery_count), (true, 2), "{server:?}");
        drop(held);
        ack(again).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_classic_queue_reports_only_the_redelivered_flag() {
    for server in Server::before_4_3() {
        let fixture = with_messages(server, "classic", &["e-1"]).await;
        let mut source = fixture.source(1);
        let mut reported = Vec::new();
        for _ in 0..3 {
            let delivery = next(&mut source).await;
            reported.push((delivery.message.redelivered, delivery.message.delivery_count));
            retry(delivery, Duration::ZERO).await.unwrap();
        }

        assert_eq!(reported, [(false, 1), (true, 1), (true, 1)], "{server:?}");
        ack(next(&mut source).await).await.unwrap();
    }
}

/// rabbitmq/rabbitmq-java-client#343: a stale ack or retry must not close the consumer's new channel.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn receipts_of_a_lost_connection_are_stale_and_the_messages_are_redelivered() {
    for server in Server::before_4_3() {
        let fixture = with_messages(server, "quorum", &["a", "b", "c"]).await;
        let mut source = fixture.source(3);
        let held = [next(&mut source).await, next(&mut source).await, next(&mut source).await];

        fixture.proxy.cut(Cut::Reset);
        let again = next(&mut source).await;
        let [first, second, third] = held;

        assert!(ack(first).await.is_err());
        assert!(retry(second, Duration::ZERO).await.is_err());
        assert!(retry(third, Duration::from_secs(1)).await.is_err());
        assert!(again.message.redelivered);
        ack(again).await.unwrap();
        for _ in 0..2 {
            ack(next(&mut source).await).await.unwrap();
        }
        eventually("an empty queue", || async { fixture.ready().await == 0 }).await;
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn acks_just_before_the_source_is_dropped_reach_the_broker() {
    for server in Server::before_4_3() {
        let fixture = with_messages(server, "classic", &["a", "b"]).await;
        let mut source = fixture.source(2);
        let held = [next(&mut source).await, next(&mut source).await];
        source.stop().await;

        for delivery in held {
            ack(delivery).await.unwrap();
        }
        drop(source);

        let mut later = fixture.source(2);
        let nothing = tokio::time::timeout(Duration::from_millis(500), later.next()).await;
        assert!(nothing.is_err(), "an acknowledged message was redelivered");
        assert_eq!(fixture.ready().await, 0);
    }
}

/// MassTransit/MassTransit#1478: when a channel closes, a quorum queue loses acks that wait behind a burst of
/// requeues. The source must therefore not requeue in bursts.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn acks_just_before_close_survive_the_requeue_of_many_prefetched_messages() {
    const ROUNDS: u64 = 4;
    const TAKEN: u64 = 4;
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "quorum").await;
        let destination = fixture.destination().await;
        fixture.publish_numbered(&destination, 150).await;
        let published = fixture.ready().await;

        for round in 1..=ROUNDS {
            let mut source = fixture.source(100);
            let mut held = Vec::new();
            for _ in 0..TAKEN {
                held.push(next(&mut source).await);
            }
            source.stop().await;
            for delivery in held {
                ack(delivery).await.unwrap();
            }
            source.close().await;

            let left = published - round * TAKEN;
            eventually("every other message in the queue", || async { fixture.ready().await == left }).await;
        }
    }
}

/// The broker cancels a consumer whose queue is deleted; the source waits for the queue and consumes again.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_deleted_queue_is_consumed_again_once_it_is_recreated() {
    for server in Server::before_4_3() {
        let fixture = with_messages(server, "classic", &["before"]).await;
        let mut source = fixture.source(5);
        ack(next(&mut source).await).await.unwrap();
        fixture.side.queue_delete(&fixture.queue, false, false).await.unwrap();
        let gone = tokio::time::timeout(Duration::from_millis(500), source.next()).await;
        assert!(gone.is_err());

        let arguments = FieldTable::new().with("x-expires", 600_000);
        let declaration = consign_amqp::QueueDeclaration::durable(arguments);
        fixture.side.queue_declare(&fixture.queue, &declaration).await.unwrap();
        declare_exchange(&fixture.side, &fixture.exchange, "direct").await;
        fixture.bind("bound").await;
        publish_event(&fixture, "after").await;

        assert_eq!(next(&mut source).await.message.id.as_deref(), Some("after"));
    }
}

/// pika/pika#1205: no header type may crash the consumer.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn headers_of_every_type_are_delivered() {
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "classic").await;
        let headers = FieldTable::new()
            .with("text", "a")
            .with("number", 42)
            .with("truth", true)
            .with("nothing", FieldValue::Void)
            .with("bytes", bytes::Bytes::from_static(&[0xff, 0xfe]))
            .with("list", vec![FieldValue::Int(1), FieldValue::from("b")])
            .with("table", FieldTable::new().with("inner", 1.5));
        fixture.publish_with_headers(headers).await;

        let mut message = next(&mut fixture.source(1)).await.message;

        assert_eq!(message.undecodable, None);
        // RabbitMQ may reorder headers.
        message.headers.sort();
        let expected = [("number", "42"), ("text", "a"), ("truth", "true")];
        let expected: Vec<_> = expected.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        assert_eq!(message.headers, expected);
    }
}

/// A stream stores no consumer position, so a consumer would reprocess or miss messages.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_stream_is_not_consumed() {
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "stream").await;
        let mut source = fixture.source(5);
        let destination = fixture.destination().await;
        let consuming = tokio::time::timeout(Duration::from_secs(2), source.next());
        let publishing = fixture.publish_numbered(&destination, 10);

        let (delivery, ()) = tokio::join!(consuming, publishing);

        assert!(delivery.is_err(), "a delivery of a stream came through");
    }
}

/// A shovel from a stream into a queue keeps the stream's header; such a message must not stop the consumer.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_message_with_a_streams_header_is_delivered_from_any_other_queue() {
    for server in Server::before_4_3() {
        for kind in ["classic", "quorum"] {
            let fixture = Fixture::new(server, kind).await;
            for _ in 0..2 {
                fixture.publish_with_headers(FieldTable::new().with("x-stream-offset", 7)).await;
            }
            let mut source = fixture.source(1);

            for _ in 0..2 {
                let delivery = next(&mut source).await;
                assert!(!delivery.message.redelivered, "{server:?} {kind}: the message was requeued first");
                ack(delivery).await.unwrap();
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn stopping_before_the_broker_was_ever_reached_ends_the_source() {
    let fixture = Fixture::new(Server::V4, "classic").await;
    fixture.proxy.refuse();
    let mut source = fixture.source(1);
    let waiting = tokio::time::timeout(Duration::from_millis(200), source.next()).await;
    assert!(waiting.is_err());

    source.stop().await;

    assert!(source.next().await.is_none());
}
