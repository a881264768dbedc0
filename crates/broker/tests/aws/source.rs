//! Visibility, FIFO order, limits and failures of a source.

use std::time::Duration;

use aws_sdk_sqs::types::MessageAttributeValue;
use consign_core::delivery::Receipt;
use consign_core::ports::Source;
use serde_json::json;

use crate::events::{ack, event, eventually, next, retry};
use crate::fixture::{Fixture, Kind, all_confirmed, event_of, numbered};
use crate::gateway::{Gateway, Reply};

const DELETE: &str = "DeleteMessageBatch";
const HIDE: &str = "ChangeMessageVisibilityBatch";
const RECEIVE: &str = "ReceiveMessage";

/// Prefetched messages need this too (`Bogdanp/dramatiq_sqs#53`, `bbc/sqs-consumer#218`).
#[tokio::test]
#[ignore = "needs SQS"]
async fn the_visibility_of_delivered_and_of_buffered_messages_is_extended_repeatedly() {
    let gateway = Gateway::start().await;
    let short =
        |broker: &mut consign_broker::aws::AwsBroker| broker.queues[0].visibility = Duration::from_secs(2);
    let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, short).await;
    assert!(all_confirmed(&fixture.publish_all(numbered(2)).await));
    let mut source = fixture.source_with(2, 1 << 20).await;

    let _held = next(&mut source).await;

    eventually("three extensions of both messages", || async {
        let is_extension = |request: &&serde_json::Value| {
            request["Entries"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|entry| entry["VisibilityTimeout"] == 2)
                .count()
                == 2
        };
        gateway.requests(HIDE).iter().filter(is_extension).count() >= 3
    })
    .await;
    assert!(gateway.requests(DELETE).is_empty());
}

/// A failure must hold back the rest of its group (`aws-powertools/powertools-lambda-python#1934`).
#[tokio::test]
#[ignore = "needs SQS"]
async fn a_failed_fifo_message_holds_back_only_its_own_group() {
    let fixture = Fixture::new(Kind::Fifo).await;
    for (aggregate, id) in [("a", "a1"), ("a", "a2"), ("a", "a3"), ("b", "b1"), ("b", "b2")] {
        fixture.deliver(event_of(aggregate, id)).await;
    }
    let mut source = fixture.source().await;
    let mut applied = Vec::new();

    while applied.len() < 5 {
        let delivery = next(&mut source).await;
        assert!(delivery.receipt.stays_with_broker());
        let id = delivery.message.id.clone().unwrap();
        if id == "a1" && applied.len() < 2 {
            retry(delivery, Duration::from_millis(20)).await.unwrap();
        } else {
            applied.push(id);
            ack(delivery).await.unwrap();
        }
    }

    assert_eq!(applied, ["b1", "b2", "a1", "a2", "a3"]);
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_closed_source_returns_a_fifo_group_in_order() {
    let fixture = Fixture::new(Kind::Fifo).await;
    for id in ["1", "2", "3"] {
        fixture.deliver(event_of("a", id)).await;
    }
    let mut source = fixture.source_with(3, 1 << 20).await;
    retry(next(&mut source).await, Duration::from_hours(1)).await.unwrap();

    source.close().await;

    let mut source = fixture.source().await;
    for id in ["1", "2", "3"] {
        let delivery = next(&mut source).await;
        assert_eq!(delivery.message.id.as_deref(), Some(id));
        ack(delivery).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_backlog_costs_at_most_a_quarter_of_a_request_per_message() {
    let gateway = Gateway::start().await;
    let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, |_| {}).await;
    assert!(all_confirmed(&fixture.publish_all(numbered(1000)).await));
    let mut source = fixture.source().await;

    for _ in 0..1000 {
        ack(next(&mut source).await).await.unwrap();
    }

    eventually("the deletions", || async { fixture.counts().await == [0, 0] }).await;
    let requests: usize = [RECEIVE, DELETE, HIDE].map(|action| gateway.requests(action).len()).iter().sum();
    assert!(requests <= 250, "{requests}");
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_source_stops_receiving_at_its_limits() {
    for (prefetch, held_bytes, held) in [(4, 1 << 20, 4), (100, 1, 10)] {
        let gateway = Gateway::start().await;
        let short = |broker: &mut consign_broker::aws::AwsBroker| {
            broker.queues[0].visibility = Duration::from_secs(1);
        };
        let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, short).await;
        assert!(all_confirmed(&fixture.publish_all(numbered(30)).await));

        let _source = fixture.source_with(prefetch, held_bytes).await;

        // By the first extension, the source has had its chance to receive again.
        eventually("an extension", || async { !gateway.requests(HIDE).is_empty() }).await;
        let asked: Vec<_> =
            gateway.requests(RECEIVE).iter().map(|it| it["MaxNumberOfMessages"].clone()).collect();
        assert_eq!(asked, [held]);
    }
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_failed_deletion_is_repeated() {
    let gateway = Gateway::start().await;
    let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, |_| {}).await;
    let failed =
        json!({ "Successful": [], "Failed": [{ "Id": "0", "Code": "InternalError", "SenderFault": false }] });
    let mut replies = vec![Reply::With(200, failed), Reply::error(400, "RequestThrottled")];
    gateway.set_rule(
        move |action, _| {
            if action == DELETE { replies.pop().unwrap_or(Reply::Forward) } else { Reply::Forward }
        },
    );
    fixture.deliver(event("a", "{}")).await;
    let mut source = fixture.source().await;

    ack(next(&mut source).await).await.unwrap();

    eventually("the deletion", || async { fixture.counts().await == [0, 0] }).await;
    assert_eq!(gateway.requests(DELETE).len(), 3);
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_denied_receive_or_deletion_is_reported_until_it_is_allowed() {
    for denied in [RECEIVE, DELETE] {
        let gateway = Gateway::start().await;
        let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, |_| {}).await;
        gateway.set_rule(
            move |action, _| {
                if action == denied { Reply::error(403, "AccessDenied") } else { Reply::Forward }
            },
        );
        assert!(all_confirmed(&fixture.publish_all(numbered(2)).await));
        let mut source = fixture.source().await;
        let failure = source.failure().unwrap();
        if denied == DELETE {
            ack(next(&mut source).await).await.unwrap();
        }

        eventually("the report", || async {
            failure.get().is_some_and(|text| text.contains("AccessDenied"))
        })
        .await;
        gateway.heal();
        ack(next(&mut source).await).await.unwrap();
        eventually("the recovery", || async { failure.get().is_none() }).await;
    }
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_damaged_encoding_is_undecodable_and_keeps_the_content() {
    let fixture = Fixture::new(Kind::Standard).await;
    let mut source = fixture.source().await;

    for (name, value) in
        [("consign-encoding", "base64"), ("consign-encoding", "gzip"), ("consign-headers", "[")]
    {
        let attribute =
            MessageAttributeValue::builder().data_type("String").string_value(value).build().unwrap();
        let send = fixture.sqs.send_message().queue_url(&fixture.queue_url).message_body("not base64!");
        let id = send.message_attributes(name, attribute).send().await.unwrap().message_id;

        let delivery = next(&mut source).await;
        let message = &delivery.message;
        assert!(message.undecodable.as_ref().is_some_and(|error| error.contains(name)), "{message:?}");
        assert_eq!((&message.id, &message.body[..]), (&id, &b"not base64!"[..]));
        assert_eq!(message.last_header(name), Some(value));
        ack(delivery).await.unwrap();
    }
}

/// Other JSON from SNS must arrive whole (`MassTransit/MassTransit#5293`), and so must a forwarded notification.
/// Such messages have no attributes at all (`JasperFx/wolverine#3190`).
#[tokio::test]
#[ignore = "needs SQS"]
async fn only_a_notification_from_sns_is_unwrapped() {
    let fixture = Fixture::new(Kind::Standard).await;
    let mut source = fixture.source().await;
    let envelope = |kind| {
        json!({ "Type": kind, "MessageId": "m", "TopicArn": "arn:t", "Message": "not JSON" }).to_string()
    };
    let mut received = async || {
        let delivery = next(&mut source).await;
        let body = delivery.message.body.clone();
        ack(delivery).await.unwrap();
        body
    };
    let send =
        async |body| fixture.sqs.send_message().queue_url(&fixture.queue_url).message_body(body).send().await;

    send(envelope("Notification")).await.unwrap();
    assert_eq!(received().await, "not JSON");
    send(envelope("SubscriptionConfirmation")).await.unwrap();
    assert_eq!(received().await, envelope("SubscriptionConfirmation"));
    fixture.deliver(event("forwarded", envelope("Notification"))).await;
    assert_eq!(received().await, envelope("Notification"));
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn the_group_of_another_producers_fifo_message_is_its_key() {
    let fixture = Fixture::new(Kind::Fifo).await;
    let send = fixture.sqs.send_message().queue_url(&fixture.queue_url).message_body("{}");
    send.message_group_id("order-42").message_deduplication_id("1").send().await.unwrap();
    let mut source = fixture.source().await;

    let foreign = next(&mut source).await;
    assert_eq!(foreign.message.key(), Some("order-42"));
    ack(foreign).await.unwrap();

    fixture.deliver(event_of("42", "a")).await;
    assert_eq!(next(&mut source).await.message.key(), None);
}
