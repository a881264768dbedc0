//! Records that consign did not write: their own id and type headers, wrapped JSON, and tombstones.

use consign_testkit::waiting::PATIENCE;

use super::{POINTS, start_service};
use crate::harness::command::{doctor_finding, run_command, until_problem};
use crate::harness::kafka::EXAMPLE;
use crate::harness::{Deployment, assert_contains};

const ORDER: &str = r#"{"orderId":1,"userId":7,"amount":10}"#;

/// Returns the example with one partition, and with only its first consumer, whose key is the message id.
async fn keyed_by_message_id(keys: &str) -> Deployment {
    Deployment::kafka_example(&[
        (&EXAMPLE[EXAMPLE.rfind("[[consumer]]").unwrap()..], ""),
        ("partitions = 3", "partitions = 1\ncompacted = true\ntombstones = true"),
        ("key = \"order:{order_id}:paid\"", &format!("key = '{{event_id}}'\n{keys}")),
    ])
    .await
}

/// `dotnetcore/CAP#1561`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka (--full)"]
async fn a_key_from_a_records_position_is_reported_until_the_id_header_is_named() {
    let deployment = keyed_by_message_id("type_header = 'cap-msg-name'").await;
    let produce_twice = |id: &str| {
        deployment.produce_with(
            &[&format!("cap-msg-id={id}"), "cap-msg-name=\"OrderPaid\""],
            &format!("1|{ORDER}\n").repeat(2),
        );
    };
    let mut program = start_service(&deployment).await;
    produce_twice("m1");
    deployment.until(PATIENCE, POINTS, 20).await;
    until_problem(&deployment.config, "consumer-key-position").await;
    assert_contains(
        &doctor_finding(&deployment.config, "consumer-key-position").unwrap().to_string(),
        &["id_header"],
    );
    program.drain(PATIENCE).await;

    let text = std::fs::read_to_string(&deployment.config).unwrap();
    std::fs::write(&deployment.config, text.replace("type_header", "id_header = 'cap-msg-id'\ntype_header"))
        .unwrap();
    // The header changes the key.
    let consumer = format!("{}-award", deployment.name);
    run_command(&["confirm", "--consumer", &consumer], &deployment.config).assert_success();
    let program = start_service(&deployment).await;
    produce_twice("m2");

    program.until_deliveries("duplicate", 1).await;
    deployment.until(PATIENCE, POINTS, 30).await;
    assert_eq!(doctor_finding(&deployment.config, "consumer-key-position"), None);
}

/// `debezium/debezium#2710`, `confluentinc/schema-registry#2994`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn wrapped_json_is_applied_and_avro_is_named() {
    let deployment = keyed_by_message_id("unwrap_json = true").await;
    let _program = start_service(&deployment).await;
    let quoted = serde_json::to_string(ORDER).unwrap();
    let connect = |payload: &str| format!(r#"{{"schema":{{"type":"string"}},"payload":{payload}}}"#);
    let framed = format!("\0\0\0\0\x0c{ORDER}");

    for value in [ORDER, &quoted, &connect(&quoted), &connect(ORDER), &framed, "\0\0\0\0\x0c\x02\x0e\x14"] {
        deployment.produce(&format!("1|{value}\n"));
    }

    deployment.until(PATIENCE, POINTS, 50).await;
    deployment
        .until(PATIENCE, "SELECT COUNT(*) FROM consign_parked_delivery WHERE detail LIKE '%Avro%'", 1)
        .await;
}

/// `debezium/debezium#421`, `JasperFx/wolverine#2343`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_null_payload_is_published_as_a_tombstone_and_its_key_reaches_a_statement() {
    let deployment = keyed_by_message_id(
        "tombstone.bind.user = { pointer = '', type = 'integer' }\n\
         tombstone.statement = [{ sql = 'DELETE FROM points_account WHERE user_id = :user' }]",
    )
    .await;
    let _program = start_service(&deployment).await;
    deployment.run("ALTER TABLE outbox_event ALTER payload DROP NOT NULL").await;

    deployment.run("INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload) VALUES ('e-1', 8, 'OrderPaid', NULL)")
        .await;
    // Debezium's tombstones have no headers.
    deployment.produce_with(&[], "9|\n");

    deployment.until(PATIENCE, "SELECT SUM(user_id) FROM points_account", 7).await;
    assert!(deployment.records("").iter().all(|record| record["payload"].is_null()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_consumer_can_skip_tombstones() {
    let deployment = keyed_by_message_id("tombstone.statements = 'none'").await;
    let _program = start_service(&deployment).await;

    deployment.produce(&format!("1|\n1|{ORDER}\n"));

    deployment.until(PATIENCE, POINTS, 10).await;
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_parked_delivery").await, 0);
    assert!(deployment.records("-dead").is_empty());
}
