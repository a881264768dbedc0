//! What failures of Kafka cost the events in the outbox.

use consign_testkit::proxy::Cut;
use consign_testkit::waiting::PATIENCE;

use super::start_service;
use crate::harness::command::{doctor_finding, set_up};
use crate::harness::kafka::EXAMPLE;
use crate::harness::{Deployment, assert_contains, environment, proxied};

/// The claim that publishes an event is its first attempt.
const SENT_AT_FIRST_ATTEMPT: &str =
    "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT' AND attempts = 1";

async fn without_consumers(change: (&str, &str)) -> Deployment {
    Deployment::kafka_example(&[change, (&EXAMPLE[EXAMPLE.find("[[consumer]]").unwrap()..], "")]).await
}

/// Appends 20 events of one aggregate. The payload of the tenth has `bytes` bytes.
async fn append(deployment: &Deployment, prefix: &str, bytes: usize) {
    deployment
        .run(&format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
         SELECT '{prefix}-' || id, 1, 'Changed', to_json(repeat('x', CASE id WHEN 10 THEN {bytes} ELSE 1 END))
         FROM generate_series(1, 20) AS id"
        ))
        .await;
}

/// <https://github.com/abpframework/abp/issues/24340>
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn no_event_is_sent_during_an_outage_and_all_arrive_after_it() {
    let (proxy, url) = proxied(&environment("CONSIGN_TEST_KAFKA_URL")).await;
    let deployment = without_consumers(("kafka://127.0.0.1:23092", &url)).await;
    let mut program = start_service(&deployment).await;
    append(&deployment, "before", 1).await;
    deployment.until(PATIENCE, SENT_AT_FIRST_ATTEMPT, 20).await;

    proxy.refuse();
    proxy.cut(Cut::Reset);
    append(&deployment, "during", 1).await;

    program.until_destination_unavailable().await;
    assert_eq!(deployment.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'").await, 20);
    proxy.heal();
    deployment.until(PATIENCE, SENT_AT_FIRST_ATTEMPT, 40).await;
    program.drain(PATIENCE).await;
    assert_eq!(deployment.records("").len(), 40);
}

/// <https://github.com/logstash-plugins/logstash-output-kafka/issues/190>. The client allows the size, so the
/// broker has to reject the record.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn an_oversized_event_alone_is_dead_and_its_neighbours_lose_no_attempt() {
    let deployment =
        without_consumers(("type = \"kafka\"", "type = \"kafka\"\nmessage_bytes_max = 2000000")).await;
    let mut program = start_service(&deployment).await;

    append(&deployment, "e", 1_100_000).await;

    deployment.until(PATIENCE, SENT_AT_FIRST_ATTEMPT, 19).await;
    deployment.until(PATIENCE, "SELECT COUNT(*) FROM outbox_event WHERE status = 'DEAD'", 1).await;
    program.drain(PATIENCE).await;
    let dead = deployment
        .lines("SELECT event_id || ' ' || last_error FROM outbox_event WHERE status = 'DEAD'")
        .await;
    assert_contains(&dead[0], &["e-10 ", "the record is too large", "max.message.bytes"]);
    assert_eq!(deployment.records("").len(), 19);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka (--full)"]
async fn doctor_reports_a_topic_whose_size_limit_is_lower() {
    let deployment =
        without_consumers(("type = \"kafka\"", "type = \"kafka\"\nmessage_bytes_max = 2000000")).await;
    set_up(&deployment.config);
    let finding = doctor_finding(&deployment.config, "topic-limit-lower").unwrap();
    assert_contains(finding["fix"].as_str().unwrap(), &["message_bytes_max = 1048588"]);

    deployment.replace_in_config("2000000", "1048588");

    assert_eq!(doctor_finding(&deployment.config, "topic-limit-lower"), None);
}
