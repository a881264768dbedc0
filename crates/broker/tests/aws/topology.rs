//! The findings of `doctor`, their fixes, and what `status` and `trace` read.

use aws_sdk_sqs::types::QueueAttributeName::{KmsMasterKeyId, Policy, RedrivePolicy};
use consign_broker::admin::{BrokerAdmin, CONSUMERS_UNKNOWN, DepthCounter, Inspector, LoginAnswer, Lookup};
use consign_broker::aws::administration::try_login as try_aws_login;
use consign_broker::aws::{Administration, AwsBroker, Queue};
use consign_core::finding::Severity;
use consign_core::outcome::Outcome;
use consign_core::route::DestinationName;
use consign_testkit::servers::closed_port;
use serde_json::json;

use crate::events::{event, header, next};
use crate::fixture::{ACCOUNT, Fixture, Kind, REGION, apply, sdk_config};
use crate::gateway::{Gateway, Reply};

async fn problems(broker: &AwsBroker) -> Vec<&'static str> {
    let findings =
        Administration::new(broker.clone()).check_topology(&DestinationName::new("test")).await.unwrap();
    findings.iter().filter(|it| it.severity != Severity::Fine).map(|it| it.code).collect()
}

fn arn(service: &str, name: &str) -> String {
    format!("arn:aws:{service}:{REGION}:{ACCOUNT}:{name}")
}

#[tokio::test]
#[ignore = "needs SNS"]
async fn apply_creates_what_is_missing_and_keeps_an_existing_policy() {
    let name = Kind::Topic.unique_name();
    let whole = Kind::Topic.describe(&Kind::Topic.endpoint(), &name);
    assert_eq!(problems(&whole).await, ["queue-missing", "topic-missing"]);
    let mut unsubscribed = whole.clone();
    unsubscribed.queues[0].topics.clear();
    apply(&unsubscribed).await;
    let sqs = aws_sdk_sqs::Client::new(&sdk_config(Kind::Topic).await);
    let url = sqs.get_queue_url().queue_name(&name).send().await.unwrap().queue_url.unwrap();
    let statement =
        json!({ "Sid": "Theirs", "Effect": "Allow", "Principal": { "AWS": ACCOUNT }, "Action": "sqs:*" });
    let policy = json!({ "Statement": statement }).to_string();
    sqs.set_queue_attributes().queue_url(&url).attributes(Policy, policy).send().await.unwrap();
    assert_eq!(problems(&unsubscribed).await, ["subscription-missing"]);
    assert_eq!(problems(&whole).await, ["queue-policy-missing", "subscription-missing"]);

    assert_eq!(apply(&whole).await, "1 queue and 1 topic, 2 changes");

    assert_eq!(problems(&whole).await, [""; 0]);
    assert_eq!(apply(&whole).await, "1 queue and 1 topic, 0 changes");
    let read = sqs.get_queue_attributes().queue_url(&url).attribute_names(Policy).send().await.unwrap();
    assert!(read.attributes.unwrap()[&Policy].contains("Theirs"));
}

#[tokio::test]
#[ignore = "needs SNS"]
async fn a_topic_whose_subscriptions_all_filter_is_reported_until_one_does_not() {
    let name = Kind::Topic.unique_name();
    let mut broker = Kind::Topic.describe(&Kind::Topic.endpoint(), &name);
    broker.queues[0].topics.clear();
    apply(&broker).await;
    let sns = aws_sdk_sns::Client::new(&sdk_config(Kind::Topic).await);
    let subscribe = sns.subscribe().topic_arn(arn("sns", &name)).protocol("sqs").endpoint(arn("sqs", &name));
    subscribe.attributes("FilterPolicy", r#"{"ce_type": ["OrderPaid"]}"#).send().await.unwrap();
    assert_eq!(problems(&broker).await, ["subscriptions-filtered"]);

    let mut queue = Queue::new(Kind::Topic.unique_name());
    queue.topics.push(name);
    broker.queues.push(queue);
    apply(&broker).await;

    assert_eq!(problems(&broker).await, [""; 0]);
}

/// The attributes are inside the envelope, and decoding needs them (`PruvoNet/squiss-ts#93`,
/// `awslabs/amazon-sqs-java-extended-client-lib#175`).
#[tokio::test]
#[ignore = "needs SNS"]
async fn a_topic_is_unroutable_until_a_queue_subscribes_even_without_raw_delivery() {
    let fixture = Fixture::new(Kind::Topic).await;
    let sns = aws_sdk_sns::Client::new(&sdk_config(Kind::Topic).await);
    let topic = Kind::Topic.unique_name();
    sns.create_topic().name(&topic).send().await.unwrap();
    let binary = event("a", &b"\x00\xff"[..]);
    let early = fixture.publish_to(&topic, binary.clone()).await;
    assert!(
        matches!(&early, Outcome::Unroutable { text, .. } if text.contains("no confirmed subscription")),
        "{early:?}"
    );

    sns.subscribe()
        .topic_arn(arn("sns", &topic))
        .protocol("sqs")
        .endpoint(arn("sqs", &fixture.name))
        .send()
        .await
        .unwrap();

    assert!(matches!(fixture.publish_to(&topic, binary).await, Outcome::Confirmed(_)));
    let message = next(&mut fixture.source().await).await.message;
    assert_eq!((message.id.as_deref(), &message.body[..]), (Some("a"), &b"\x00\xff"[..]));
    assert_eq!(header(&message, "consign-business-key"), Some("order:42:paid"));
    assert_eq!(header(&message, "sns-topic-arn"), Some(&*arn("sns", &topic)));
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_denied_or_unreachable_service_is_not_reported_as_a_missing_queue() {
    let gateway = Gateway::start().await;
    let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, |_| {}).await;
    let closed = Kind::Standard.describe(&format!("http://127.0.0.1:{}", closed_port()), &fixture.name);
    gateway.set_rule(|_, _| Reply::error(403, "AccessDenied"));

    assert_eq!(problems(&closed).await, ["broker-unreachable"]);
    assert_eq!(problems(&fixture.broker).await, ["inspection-denied"]);
    gateway.heal();
    assert_eq!(problems(&fixture.broker).await, [""; 0]);
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn inspection_counts_messages_without_receiving_them() {
    let fixture = Fixture::new(Kind::Standard).await;
    let mut administration = Administration::new(fixture.broker.clone());
    fixture.deliver(event("a", "{}")).await;

    let rows = administration.describe_queues(&DestinationName::new("test")).await.unwrap();
    let found = administration.find_event(&fixture.name, "a").await.unwrap();

    assert_eq!(
        rows,
        [json!({ "destination": "test", "queue": fixture.name, "ready": 1, "delayed": 0, "leased": 0 })]
    );
    assert_eq!(found, Lookup::Depth { messages: 1, consumers: CONSUMERS_UNKNOWN });
    assert_eq!(administration.read_depth(&fixture.name).await.unwrap().unwrap().messages, 1);
    administration.delete_queue(&fixture.name).await.unwrap();
    assert_eq!(administration.read_depth(&fixture.name).await.unwrap(), None);
    assert_eq!(administration.find_event(&fixture.name, "a").await.unwrap(), Lookup::Hidden);
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn the_depth_includes_the_messages_that_a_consumer_holds() {
    let fixture = Fixture::new(Kind::Fifo).await;
    fixture.deliver(event("a", "{}")).await;
    let receive = fixture.sqs.receive_message().queue_url(&fixture.queue_url).visibility_timeout(600);
    assert_eq!(receive.send().await.unwrap().messages().len(), 1);

    let depth = Administration::new(fixture.broker.clone()).read_depth(&fixture.name).await.unwrap();

    assert_eq!(depth.unwrap().messages, 1);
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_queue_that_cannot_be_read_has_an_error_in_place_of_its_counts() {
    let gateway = Gateway::start().await;
    let fixture = Fixture::behind(Kind::Standard, &gateway.endpoint, |_| {}).await;
    let mut broker = fixture.broker.clone();
    let missing = format!("{}-missing", fixture.name);
    broker.queues.push(Queue::new(&missing));
    let administration = Administration::new(broker);
    let describe = async || {
        let rows = administration.describe_queues(&DestinationName::new("test")).await.unwrap();
        rows.iter().map(|row| (row["ready"].as_u64(), row["error"].is_string())).collect::<Vec<_>>()
    };

    assert_eq!(describe().await, [(Some(0), false), (None, true)]);
    gateway.set_rule(|action, _| match action {
        "GetQueueAttributes" => Reply::With(200, json!({ "Attributes": {} })),
        _ => Reply::Forward,
    });
    assert_eq!(describe().await, [(None, true); 2]);
    let lookups = || gateway.requests("GetQueueUrl").iter().filter(|it| it["QueueName"] == missing).count();
    let before = lookups();
    gateway.set_rule(|_, _| Reply::error(403, "ExpiredToken"));
    assert_eq!(describe().await, [(None, true); 2]);
    assert_eq!(lookups(), before, "an outage ends the requests");
}

#[tokio::test]
#[ignore = "needs SNS"]
async fn a_subscribed_queue_with_the_aws_managed_key_is_reported_until_it_has_another() {
    let fixture = Fixture::new(Kind::Topic).await;
    let read = fixture.sqs.get_queue_attributes().queue_url(&fixture.queue_url).attribute_names(Policy);
    // moto removes the policy if a request does not repeat it.
    let policy = read.send().await.unwrap().attributes;
    let set = fixture.sqs.set_queue_attributes().queue_url(&fixture.queue_url).set_attributes(policy);

    set.clone().attributes(KmsMasterKeyId, "alias/aws/sqs").send().await.unwrap();

    assert_eq!(problems(&fixture.broker).await, ["queue-key-unusable"]);
    set.attributes(KmsMasterKeyId, "alias/orders").send().await.unwrap();
    assert_eq!(problems(&fixture.broker).await, [""; 0]);
}

#[tokio::test]
#[ignore = "needs SNS"]
async fn a_policy_that_was_copied_from_another_queue_is_reported_and_extended() {
    let fixture = Fixture::new(Kind::Topic).await;
    let read = fixture.sqs.get_queue_attributes().queue_url(&fixture.queue_url).attribute_names(Policy);
    let policy = &read.send().await.unwrap().attributes.unwrap()[&Policy];
    let copied = policy.replace(&arn("sqs", &fixture.name), &arn("sqs", "another"));
    let set = fixture.sqs.set_queue_attributes().queue_url(&fixture.queue_url);

    set.attributes(Policy, copied).send().await.unwrap();

    assert_eq!(problems(&fixture.broker).await, ["queue-policy-missing"]);
    assert_eq!(apply(&fixture.broker).await, "1 queue and 1 topic, 1 change");
    assert_eq!(problems(&fixture.broker).await, [""; 0]);
}

/// Gives the fixture's queue a redrive policy.
async fn redrive(fixture: &Fixture, target: &Fixture, receives_max: serde_json::Value) {
    let policy = json!({ "deadLetterTargetArn": arn("sqs", &target.name), "maxReceiveCount": receives_max });
    let set = fixture.sqs.set_queue_attributes().queue_url(&fixture.queue_url);
    set.attributes(RedrivePolicy, policy.to_string()).send().await.unwrap();
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn a_low_receive_count_is_reported_until_it_is_raised() {
    let fixture = Fixture::new(Kind::Fifo).await;
    let target = Fixture::new(Kind::Fifo).await;

    redrive(&fixture, &target, json!("3")).await;

    assert_eq!(problems(&fixture.broker).await, ["queue-redrive-low"]);
    redrive(&fixture, &target, json!(100)).await;
    assert_eq!(problems(&fixture.broker).await, [""; 0]);
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn the_dead_letter_queue_of_a_redrive_policy_is_listed_with_its_depth() {
    let fixture = Fixture::new(Kind::Standard).await;
    let target = Fixture::new(Kind::Standard).await;
    redrive(&fixture, &target, json!(100)).await;
    target.deliver(event("a", "{}")).await;

    let administration = Administration::new(fixture.broker.clone());
    let rows = administration.describe_queues(&DestinationName::new("test")).await.unwrap();

    assert_eq!(rows[0]["redrive_to"], target.name);
    assert_eq!(
        rows[1..],
        [json!({ "destination": "test", "queue": target.name, "ready": 1, "delayed": 0, "leased": 0 })]
    );
}

#[tokio::test]
#[ignore = "needs SQS"]
async fn invalid_credentials_are_a_refused_login_and_a_denial_or_a_missing_queue_is_not() {
    let gateway = Gateway::start().await;
    let broker = Kind::Standard.describe(&gateway.endpoint, &Kind::Standard.unique_name());
    assert_eq!(try_aws_login(broker.clone()).await.unwrap(), LoginAnswer::Accepted);

    for (code, answer) in
        [("InvalidClientTokenId", LoginAnswer::Refused), ("AccessDenied", LoginAnswer::Accepted)]
    {
        gateway.set_rule(move |_, _| Reply::error(403, code));
        assert_eq!(try_aws_login(broker.clone()).await.unwrap(), answer, "{code}");
    }
}
