//! Records that consign did not write: their own id and type headers, wrapped JSON, and tombstones.

use consign_testkit::waiting::PATIENCE;

use super::{EXAMPLE, POINTS, Shop};
use crate::harness::assert_contains;
use crate::post::{complaint, until_problem};

const ORDER: &str = r#"{"orderId":1,"userId":7,"amount":10}"#;

/// Returns the example with one partition, and with only its first consumer, whose key is the message id.
async fn shop(keys: &str) -> Shop {
    Shop::new(&[
        (&EXAMPLE[EXAMPLE.rfind("[[consumer]]").unwrap()..], ""),
        ("partitions = 3", "partitions = 1\ncompacted = true\ntombstones = true"),
        ("key = \"order:{order_id}:paid\"", &format!("key = '{{event_id}}'\n{keys}")),
    ])
    .await
}

/// `dotnetcore/CAP#1561`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_key_from_a_records_position_is_reported_until_the_id_header_is_named() {
    let shop = shop("type_header = 'cap-msg-name'").await;
    let produce_twice = |id: &str| {
        shop.produce_with(
            &[&format!("cap-msg-id={id}"), "cap-msg-name=\"OrderPaid\""],
            &format!("1|{ORDER}\n").repeat(2),
        );
    };
    let mut program = shop.start().await;
    produce_twice("m1");
    shop.until(PATIENCE, POINTS, 20).await;
    until_problem(&shop.config, "consumer-key-position").await;
    assert_contains(&complaint(&shop.config, "consumer-key-position").unwrap().to_string(), &["id_header"]);
    program.drain(PATIENCE).await;

    let text = std::fs::read_to_string(&shop.config).unwrap();
    std::fs::write(&shop.config, text.replace("type_header", "id_header = 'cap-msg-id'\ntype_header"))
        .unwrap();
    let program = shop.start().await;
    produce_twice("m2");

    program.until_deliveries("duplicate", 1).await;
    shop.until(PATIENCE, POINTS, 30).await;
    assert_eq!(complaint(&shop.config, "consumer-key-position"), None);
}

/// `debezium/debezium#2710`, `confluentinc/schema-registry#2994`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn wrapped_json_is_applied_and_avro_is_named() {
    let shop = shop("unwrap_json = true").await;
    let _program = shop.start().await;
    let quoted = serde_json::to_string(ORDER).unwrap();
    let connect = |payload: &str| format!(r#"{{"schema":{{"type":"string"}},"payload":{payload}}}"#);
    let framed = format!("\0\0\0\0\x0c{ORDER}");

    for value in [ORDER, &quoted, &connect(&quoted), &connect(ORDER), &framed, "\0\0\0\0\x0c\x02\x0e\x14"] {
        shop.produce(&format!("1|{value}\n"));
    }

    shop.until(PATIENCE, POINTS, 50).await;
    shop.until(PATIENCE, "SELECT COUNT(*) FROM consign_parked_delivery WHERE detail LIKE '%Avro%'", 1).await;
}

/// `debezium/debezium#421`, `JasperFx/wolverine#2343`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_null_payload_is_published_as_a_tombstone_and_its_key_reaches_a_statement() {
    let shop = shop(
        "tombstone.bind.user = { pointer = '', type = 'integer' }\n\
         tombstone.statement = [{ sql = 'DELETE FROM points_account WHERE user_id = :user' }]",
    )
    .await;
    let _program = shop.start().await;
    shop.run("ALTER TABLE outbox_event ALTER payload DROP NOT NULL").await;

    shop.run("INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload) VALUES ('e-1', 8, 'OrderPaid', NULL)")
        .await;
    // Debezium's tombstones have no headers.
    shop.produce_with(&[], "9|\n");

    shop.until(PATIENCE, "SELECT SUM(user_id) FROM points_account", 7).await;
    assert!(shop.records("").iter().all(|record| record["payload"].is_null()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_consumer_can_skip_tombstones() {
    let shop = shop("tombstone.statements = 'none'").await;
    let _program = shop.start().await;

    shop.produce(&format!("1|\n1|{ORDER}\n"));

    shop.until(PATIENCE, POINTS, 10).await;
    assert_eq!(shop.number("SELECT COUNT(*) FROM consign_parked_delivery").await, 0);
    assert!(shop.records("-dead").is_empty());
}
