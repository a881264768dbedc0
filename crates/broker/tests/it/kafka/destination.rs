//! Publishing to a real broker, and to librdkafka's mock cluster for errors that one node cannot produce.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, UNIX_EPOCH};

use consign_broker::kafka::{ConnectOptions, DestinationOptions, SaslMechanism};
use consign_core::event::Event;
use consign_core::outcome::{Outcome, Part, Proof, UnknownReason};
use consign_core::ports::{Destination, Readiness};
use consign_testkit::proxy::Proxy;
use consign_testkit::servers::{address, environment};
use consign_testkit::waiting::wait_until;
use rdkafka::mocking::MockCluster;
use rdkafka::producer::DefaultProducerContext;
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};
use serde_json::json;
use tokio::task::JoinSet;

use super::fixture::{Publisher, TestTopic, connect, keep_openssl_at_exit};
use crate::events::{event, within};

/// The delivery timeout of the tests that wait for it.
const EXPIRY: Duration = Duration::from_secs(12);

fn keyed(key: Option<&str>) -> Event {
    let mut event = event("e", "{}");
    event.aggregate.id = key.map(Into::into);
    event
}

/// Returns how the relay treats the outcome.
fn kind(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Confirmed(_) => "confirmed",
        Outcome::Rejected { .. } => "rejected",
        Outcome::Unroutable { .. } => "unroutable",
        Outcome::PartRefused { part: Part::Partition, .. } => "waits, unsent",
        Outcome::Refused { .. } => "refused",
        Outcome::Unknown(UnknownReason::PartitionFailed(_)) => "waits, perhaps sent",
        Outcome::Unknown(UnknownReason::ConnectionLost(_)) => "lost",
        Outcome::Unknown(UnknownReason::Inconclusive(_)) => "counts",
        other => panic!("{other:?}"),
    }
}

/// Publishes the events concurrently, so that they share batches, and returns the outcomes in order.
async fn publish_all(publisher: &Arc<Publisher>, topic: &str, events: Vec<Event>) -> Vec<Outcome> {
    let mut tasks = JoinSet::new();
    for (at, event) in events.into_iter().enumerate() {
        let publisher = Arc::clone(publisher);
        let topic = topic.to_owned();
        tasks.spawn(async move { (at, publisher.publish(&topic, event).await) });
    }
    let mut outcomes = tasks.join_all().await;
    outcomes.sort_by_key(|(at, _)| *at);
    outcomes.into_iter().map(|(_, outcome)| outcome).collect()
}

fn mock_cluster(partitions: i32) -> (MockCluster<'static, DefaultProducerContext>, ConnectOptions) {
    keep_openssl_at_exit();
    let cluster = MockCluster::new(1).unwrap();
    // With later versions, the mock crashes when it receives a record for a partition without a leader.
    cluster.apiversion(RDKafkaApiKey::Produce, Some(3), Some(7)).unwrap();
    cluster.create_topic("t", partitions, 1).unwrap();
    let connect = ConnectOptions::parse(&format!("kafka://{}", cluster.bootstrap_servers())).unwrap();
    (cluster, connect)
}

async fn mock(partitions: i32) -> (MockCluster<'static, DefaultProducerContext>, Arc<Publisher>) {
    let (cluster, connect) = mock_cluster(partitions);
    (cluster, Arc::new(Publisher::connected(connect, |_| {}).await))
}

/// The first batch waits for the lookup of the topic, and is polled last after that.
#[tokio::test]
async fn a_batch_does_not_overtake_an_earlier_one_that_waited_for_its_topic() {
    let (_cluster, publisher) = mock(1).await;
    let mut first = pin!(publisher.publish("t", keyed(Some("k"))));
    assert!(poll_once(first.as_mut()).await.is_pending());
    let second = publisher.publish("t", keyed(Some("k")));
    // The destination looks topics up in order, so it knows "t" when it has an outcome for this one.
    let _ = publisher.publish("other", keyed(None)).await;

    let (second, first) = tokio::join!(biased; second, first);

    let at = |offset| Outcome::Confirmed(Proof::Appended { partition: 0, offset });
    assert_eq!([first, second], [at(0), at(1)]);
}

async fn poll_once<F: Future>(mut future: Pin<&mut F>) -> Poll<F::Output> {
    std::future::poll_fn(|context| Poll::Ready(future.as_mut().poll(context))).await
}

/// librdkafka's default partitioner would choose partition 9 (<https://github.com/Blizzard/node-rdkafka/issues/616>).
/// A record with the event's old date would be deleted by the next retention check
/// (<https://github.com/openmeterio/openmeter/issues/5005>).
#[tokio::test]
#[ignore = "needs Kafka"]
async fn a_record_has_javas_partition_the_time_of_publishing_and_cloudevents_headers() {
    const KEY: &str = "354afe16-939a-4ea8-8e17-8bb0840b6886";
    let topic = TestTopic::new(10, &[("retention.ms", "3600000")]).await;
    let publisher = Publisher::connected(connect(), |_| {}).await;
    let own = [
        ("ce_id", "x"),
        ("CE_Type", "x"),
        ("cloudEvents:source", "x"),
        ("Content-Type", "x"),
        ("ce_zone", "eu"),
    ];
    let event =
        Event { headers: own.map(|(name, value)| (name.into(), value.into())).into(), ..keyed(Some(KEY)) };
    let before = UNIX_EPOCH.elapsed().unwrap().as_millis();

    let outcome = publisher.publish(&topic.name, event).await;
    publisher
        .deliver(&topic.name, Event { event_type: String::new(), payload: None, ..keyed(Some(KEY)) })
        .await;

    assert_eq!(outcome, Outcome::Confirmed(Proof::Appended { partition: 4, offset: 0 }));
    let records = topic.records();
    assert_eq!((&records[0]["key"], &records[0]["payload"]), (&json!(KEY), &json!("{}")));
    assert!(u128::from(records[0]["ts"].as_u64().unwrap()) >= before, "{records:?}");
    let headers = |at: usize| {
        let texts = records[at]["headers"].as_array().unwrap().iter().map(|text| text.as_str().unwrap());
        texts.collect::<Vec<_>>().join(" ")
    };
    let expected = format!(
        "ce_zone eu consign-business-key order:42:paid consign-aggregate-type order consign-aggregate-id {KEY} \
         consign-aggregate-version 1 ce_specversion 1.0 ce_id e ce_type OrderPaid ce_source consign ce_subject {KEY} \
         ce_time 2024-02-29T12:34:56.789012Z content-type application/json"
    );
    assert_eq!(headers(0), expected);
    assert!(records[1]["payload"] == "" && headers(1).ends_with("consign-null 1 ce_id e"), "{records:?}");
}

#[tokio::test]
#[ignore = "needs Kafka"]
async fn kcat_reads_every_compression() {
    // Only a compressed record fits into this topic.
    let topic = TestTopic::new(1, &[("max.message.bytes", "5000")]).await;
    let payload = "order ".repeat(2000);

    for name in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let publisher =
            Publisher::connected(connect(), |options| options.compression = name.parse().unwrap()).await;
        let outcome = publisher.publish(&topic.name, event(name, payload.clone())).await;
        assert_eq!(kind(&outcome), if name == "none" { "rejected" } else { "confirmed" }, "{name}");
    }

    let records = topic.records();
    assert!(records.len() == 4 && records.iter().all(|record| record["payload"] == payload));
}

/// The broker fails a whole batch for one record (<https://github.com/logstash-plugins/logstash-output-kafka/issues/190>).
#[tokio::test]
#[ignore = "needs Kafka"]
async fn a_record_that_fails_its_batch_is_rejected_alone() {
    let topic = TestTopic::new(1, &[("cleanup.policy", "compact"), ("max.message.bytes", "20000")]).await;
    let publisher = Arc::new(Publisher::connected(connect(), |_| {}).await);
    publisher.deliver(&topic.name, keyed(Some("first"))).await;
    let above_topic = event("e", vec![b'x'; 30_000]);
    let above_client = event("e", vec![b'x'; 2 << 20]);

    for (bad, advice) in
        [(keyed(None), "needs a key"), (above_topic, "too large"), (above_client, "too large")]
    {
        let mut events = vec![keyed(Some("good")); 20];
        events.insert(10, bad);

        let mut outcomes = publish_all(&publisher, &topic.name, events).await;

        let bad = outcomes.remove(10);
        assert!(matches!(&bad, Outcome::Rejected { reason } if reason.contains(advice)), "{bad:?}");
        assert!(outcomes.iter().all(|outcome| kind(outcome) == "confirmed"), "{outcomes:?}");
    }
    assert_eq!(topic.records().len(), 61);
}

#[tokio::test]
#[ignore = "needs Kafka"]
async fn an_illegal_topic_is_rejected_and_a_missing_or_deleted_one_is_unroutable() {
    let topic = TestTopic::new(1, &[]).await;
    let publisher = Publisher::connected(connect(), |_| {}).await;
    for name in ["", "..", "a b", "a/b", "a\0b", "订单", &"a".repeat(250)] {
        let outcome = publisher.publish(name, keyed(None)).await;
        assert_eq!(kind(&outcome), "rejected", "{name}");
    }
    let name = topic.name.clone();
    publisher.deliver(&name, keyed(None)).await;

    drop(topic);

    wait_until("unroutable", async || kind(&publisher.publish(&name, keyed(None)).await) == "unroutable")
        .await;
}

#[tokio::test]
#[ignore = "needs Kafka"]
async fn tls_verifies_the_broker_and_sasl_needs_the_right_password() {
    let topic = TestTopic::new(1, &[]).await;
    let mut secure = ConnectOptions::parse(&environment("CONSIGN_TEST_KAFKA_TLS_URL")).unwrap();
    secure.tls.as_mut().unwrap().ca_file = Some(environment("CONSIGN_TEST_KAFKA_TLS_CA").into());
    for mechanism in [SaslMechanism::ScramSha512, SaslMechanism::Plain] {
        let choose =
            |options: &mut DestinationOptions| options.connect.sasl.as_mut().unwrap().mechanism = mechanism;
        let publisher = Publisher::connected(secure.clone(), choose).await;
        publisher.deliver(&topic.name, keyed(None)).await;
        publisher.destination.close().await;
    }
    let [mut mistyped, mut untrusted, mut misnamed] = [(); 3].map(|()| secure.clone());
    mistyped.sasl.as_mut().unwrap().password = "mistyped".into();
    untrusted.tls.as_mut().unwrap().ca_file = None;
    // The broker's certificate does not list this address.
    let proxy = Proxy::start_on([127, 0, 0, 2].into(), address(&secure.servers[0])).await.unwrap();
    misnamed.servers = vec![proxy.address().to_string()];
    let unverified = "certificate verify failed";
    for (connect, cause) in
        [(mistyped, "Authentication failed"), (untrusted, unverified), (misnamed, unverified)]
    {
        let publisher = Publisher::start(connect, |_| {});
        let mut known = Readiness::Unavailable(String::new());
        while !format!("{known:?}").contains(cause) {
            known = within(cause, publisher.destination.readiness_after(&known)).await;
            assert!(
                matches!(&known, Readiness::Unavailable(reason) if !reason.contains("mistyped")),
                "{known:?}"
            );
        }
        assert_eq!(kind(&publisher.publish(&topic.name, keyed(None)).await), "refused");
        publisher.destination.close().await;
    }
}

#[tokio::test]
async fn a_partition_without_a_leader_refuses_its_own_records_only() {
    let (cluster, publisher) = mock(3).await;
    let events: Vec<Event> = (0..24).map(|length| keyed(Some(&format!("{}é", "k".repeat(length))))).collect();
    let placed = publish_all(&publisher, "t", events.clone()).await;
    let on_first =
        |outcome: &Outcome| matches!(outcome, Outcome::Confirmed(Proof::Appended { partition: 0, .. }));
    let stranded = &events[placed.iter().position(on_first).unwrap()];

    cluster.partition_leader("t", 0, None).unwrap();

    let outcome = publisher.publish("t", stranded.clone()).await;
    assert!(
        kind(&outcome).starts_with("waits") && format!("{outcome:?}").contains("no working leader"),
        "{outcome:?}"
    );
    for (before, now) in placed.iter().zip(publish_all(&publisher, "t", events.clone()).await) {
        assert_eq!(kind(&now), if on_first(before) { "waits, unsent" } else { "confirmed" });
    }
    let keyless = (0..9).map(|id| Event { aggregate: keyed(None).aggregate, ..event(id.to_string(), "{}") });
    assert!(publish_all(&publisher, "t", keyless.collect()).await.iter().all(|it| kind(it) == "confirmed"));
    cluster.partition_leader("t", 0, Some(1)).unwrap();
    publisher.deliver("t", stranded.clone()).await;
}

/// Without the withdrawal, the later record would be stored as soon as its broker is back.
#[tokio::test]
async fn an_expiry_withdraws_the_records_behind_it_and_leaves_other_partitions_alone() {
    keep_openssl_at_exit();
    let cluster = MockCluster::new(2).unwrap();
    for (topic, broker) in [("sick", 1), ("healthy", 2)] {
        cluster.create_topic(topic, 1, 1).unwrap();
        cluster.partition_leader(topic, 0, Some(broker)).unwrap();
    }
    let mut connect = ConnectOptions::parse(&format!("kafka://{}", cluster.bootstrap_servers())).unwrap();
    // The producer that follows the expiry must find the second broker without the first.
    connect.servers.truncate(1);
    let publisher = Publisher::connected(connect, |options| options.delivery_timeout = EXPIRY).await;
    let publish = async |topic| publisher.publish(topic, keyed(Some("k"))).await;
    for topic in ["sick", "healthy"] {
        publisher.deliver(topic, keyed(Some("k"))).await;
    }

    cluster.broker_down(1).unwrap();
    let mut first = pin!(publish("sick"));
    let mut later = pin!(publish("sick"));
    // The records must differ in age.
    assert!(tokio::time::timeout(EXPIRY / 4, first.as_mut()).await.is_err());
    assert!(poll_once(later.as_mut()).await.is_pending());

    assert_eq!(kind(&first.await), "waits, perhaps sent");
    assert_eq!(kind(&publish("healthy").await), "confirmed");
    cluster.broker_up(1).unwrap();
    assert_eq!(kind(&later.await), "waits, perhaps sent");
    publisher.deliver("sick", keyed(Some("k"))).await;
    assert_eq!(publish("sick").await, Outcome::Confirmed(Proof::Appended { partition: 0, offset: 2 }));
}

#[tokio::test]
async fn each_error_of_a_broker_has_its_outcome_and_the_destination_recovers() {
    let (cluster, connect) = mock_cluster(1);
    // librdkafka retries a request that has timed out, until its records expire.
    let publisher = Publisher::connected(connect, |options| options.delivery_timeout = EXPIRY).await;
    let attempt = async || kind(&publisher.publish("t", keyed(Some("k"))).await);
    for (error, first, later) in [
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS, "waits, perhaps sent", "waits, unsent"),
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_REQUEST_TIMED_OUT, "waits, perhaps sent", "waits, unsent"),
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP, "waits, perhaps sent", "waits, unsent"),
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_INVALID_RECORD, "rejected", "rejected"),
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_POLICY_VIOLATION, "counts", "counts"),
        // This error is fatal for an idempotent producer.
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_OUT_OF_ORDER_SEQUENCE_NUMBER, "lost", "refused"),
        (RDKafkaRespErr::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED, "waits, unsent", "waits, unsent"),
    ] {
        cluster.request_errors(RDKafkaApiKey::Produce, &[error; 100]);

        assert_eq!(attempt().await, first, "{error:?}");
        wait_until(later, async || attempt().await == later).await;

        cluster.clear_request_errors(RDKafkaApiKey::Produce);
        publisher.deliver("t", keyed(Some("k"))).await;
    }
}
