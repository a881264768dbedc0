//! boto3 reads what consign writes, and writes what consign reads. The scripts follow `docs/guides/aws.md`.

use std::process::Command;

use consign_core::event::Event;
use consign_testkit::process::output;
use consign_testkit::servers::environment;
use serde_json::{Value, json};

use crate::events::{ack, event, header, next};
use crate::fixture::{ACCOUNT, Fixture, Kind, REGION};

/// Runs a script with the clients `sqs` and `sns`, and the variables `queue` and `topic`. Returns what it prints.
async fn run_script(kind: Kind, fixture: &Fixture, script: &str) -> String {
    let prelude = format!(
        "import base64, boto3, json\n\
         sqs, sns = (boto3.client(name, region_name={REGION:?}, endpoint_url={:?}) for name in ('sqs', 'sns'))\n\
         queue, topic = {:?}, 'arn:aws:sns:{REGION}:{ACCOUNT}:{}'\n",
        kind.endpoint(),
        fixture.queue_url,
        fixture.name
    );
    let mut python = Command::new(environment("CONSIGN_TEST_BOTO3_PYTHON"));
    python.arg("-c").arg(prelude + script);
    tokio::task::spawn_blocking(move || output(&mut python)).await.unwrap().unwrap()
}

#[tokio::test]
#[ignore = "needs SQS and SNS"]
async fn boto3_reads_what_consign_writes() {
    const READ: &str = r#"
found = {}
for message in sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=10, MessageAttributeNames=["All"])["Messages"]:
    headers = {name: value["StringValue"] for name, value in message["MessageAttributes"].items()}
    body, encoding = message["Body"].encode(), headers.get("consign-encoding")
    body = base64.b64decode(body) if encoding == "base64" else b"" if encoding == "empty" else body
    others = json.loads(headers["consign-headers"])
    found[headers["ce_id"]] = [headers["ce_type"], body.hex(), others["consign-aggregate-id"], others.get("consign-null")]
print(json.dumps(found))
"#;
    for kind in [Kind::Fifo, Kind::Topic] {
        let fixture = Fixture::new(kind).await;
        fixture.deliver(event("text", "é\r\n")).await;
        fixture.deliver(event("binary", &b"\x00\xff"[..])).await;
        fixture.deliver(Event { payload: None, ..event("null", "") }).await;

        let found: Value = serde_json::from_str(&run_script(kind, &fixture, READ).await).unwrap();

        let expected = json!({
            "text": ["OrderPaid", "c3a90d0a", "42", null],
            "binary": ["OrderPaid", "00ff", "42", null],
            "null": ["OrderPaid", "", "42", "1"],
        });
        assert_eq!(found, expected, "{kind:?}");
    }
}

#[tokio::test]
#[ignore = "needs SQS and SNS"]
async fn consign_reads_what_boto3_writes() {
    const ATTRIBUTES: &str = r#"
attributes = {
    "type": {"DataType": "String", "StringValue": "OrderPaid"},
    "amount": {"DataType": "Number", "StringValue": "12"},
    "digest": {"DataType": "Binary", "BinaryValue": b"\x00\xff"},
}
"#;
    let to_queue = r#"print(sqs.send_message(QueueUrl=queue, MessageBody='{"a": 1}', MessageAttributes=attributes)["MessageId"])"#;
    let in_envelope = r#"
subscription = sns.list_subscriptions_by_topic(TopicArn=topic)["Subscriptions"][0]["SubscriptionArn"]
sns.set_subscription_attributes(SubscriptionArn=subscription, AttributeName="RawMessageDelivery", AttributeValue="false")
print(sns.publish(TopicArn=topic, Message='{"a": 1}', MessageAttributes=attributes)["MessageId"])
"#;
    for (kind, script) in [(Kind::Standard, to_queue), (Kind::Topic, in_envelope)] {
        let fixture = Fixture::new(kind).await;

        let id = run_script(kind, &fixture, &format!("{ATTRIBUTES}{script}")).await;

        let delivery = next(&mut fixture.source().await).await;
        let message = &delivery.message;
        assert_eq!(
            [message.id.as_deref(), message.message_type.as_deref()],
            [Some(id.trim()), Some("OrderPaid")]
        );
        assert_eq!(message.body, r#"{"a": 1}"#);
        assert_eq!([header(message, "amount"), header(message, "digest")], [Some("12"), Some("0x00ff")]);
        ack(delivery).await.unwrap();
    }
}
