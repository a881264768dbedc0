//! `examples/debezium`. `cargo xtask compare --wire` checks the format against Debezium itself.

use consign_testkit::process::output;
use consign_testkit::waiting::PATIENCE;

use super::{Shop, header, kcat};
use crate::commands::statements_of;
use crate::harness::{assert_contains, environment};
use crate::post::{complaint, must};

const EXAMPLE: &str = include_str!("../../../../../examples/debezium/consign.toml");
const README: &str = include_str!("../../../../../examples/debezium/README.md");
const WAITING: &str = "SELECT COUNT(*) FROM outboxevent";

async fn shop(changes: &[(&str, &str)]) -> Shop {
    let own = [
        ("debezium_shop", "points_kafka"),
        ("outbox.event.", "points."),
        ("schema.sql", "../debezium/schema.sql"),
    ];
    Shop::of(EXAMPLE, &[&own, changes].concat()).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn the_example_publishes_the_record_that_its_readme_shows() {
    let shop = shop(&[]).await;
    let mut program = shop.start().await;

    shop.run(&statements_of("examples/debezium/README.md")).await;

    shop.until(PATIENCE, WAITING, 0).await;
    program.drain(PATIENCE).await;
    let topic = format!("{}.order", shop.name);
    let line =
        output(&mut kcat(&["-C", "-t", &topic, "-e", "-q", "-f", "partition %p: %k %s %h\n"])).unwrap();
    assert_contains(README, &[&format!("\n{}\n", line.trim_end())]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_column_chooses_the_partition_and_an_event_for_a_missing_partition_fails() {
    let format = "tombstone_on_empty_payload = true\npartition_header = 'eventType'";
    let shop = shop(&[("expand_json_payload = true", format)]).await;
    let mut program = shop.start().await;

    shop.run("INSERT INTO outboxevent SELECT gen_random_uuid(), 'order', '42', part, NULL FROM unnest('{11,12}'::text[]) part")
        .await;

    shop.until(PATIENCE, WAITING, 0).await;
    shop.until(
        PATIENCE,
        "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%has no partition 12%'",
        1,
    )
    .await;
    program.drain(PATIENCE).await;
    let [record] = &shop.records(".order")[..] else { panic!("the topic must have one record") };
    assert!(record["partition"] == 11 && record["payload"].is_null(), "{record}");
    assert_eq!(header(record, "eventType"), None);
}

fn change(shop: &Shop, old: &str, new: &str) {
    let text = std::fs::read_to_string(&shop.config).unwrap();
    assert!(text.contains(old), "{text}");
    std::fs::write(&shop.config, text.replace(old, new)).unwrap();
}

/// The record is that of `debezium/debezium-examples`, whose connector names no converter.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn doctor_compares_the_last_record_with_the_converters() {
    const KEY: &str = r#"{"schema":{"type":"string","optional":false},"payload":"0"}"#;
    const VALUE: &str = r#"{"schema":{"type":"string","optional":true,"name":"io.debezium.data.Json","version":1},"payload":"{}"}"#;
    let shop = shop(&[("expand_json_payload = true", "")]).await;
    shop.start().await.drain(PATIENCE).await;
    let file = shop.config.with_file_name("value");
    std::fs::write(&file, VALUE).unwrap();
    output(kcat(&["-P", "-t", &format!("{}.order", shop.name), "-k", KEY, "-H", "id=1"]).arg(file)).unwrap();
    let finding = complaint(&shop.config, "debezium-format").expect("a finding");
    assert_contains(finding["fix"].as_str().unwrap(), &["key_converter = \"json-with-schema\""]);

    change(&shop, "\"json\"", "\"json-with-schema\"");

    assert_eq!(complaint(&shop.config, "debezium-format"), None);
    let _program = shop.start().await;
    shop.run("INSERT INTO outboxevent VALUES (gen_random_uuid(), 'order', '0', 'Paid', '{}')").await;
    shop.until(PATIENCE, WAITING, 0).await;
    let [theirs, ours] = &shop.records(".order")[..] else { panic!("the topic must have two records") };
    assert_eq!([&ours["key"], &ours["payload"]], [&theirs["key"], &theirs["payload"]]);
}

/// `davidwmartines/microservices-django-kafka`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_column_that_debezium_converts_is_reported_until_its_type_is_configured() {
    let shop = shop(&[]).await;
    shop.start().await.drain(PATIENCE).await;
    assert_eq!(complaint(&shop.config, "debezium-column-type"), None);
    shop.run("ALTER TABLE outboxevent ADD at timestamptz DEFAULT '2026-12-28 09:00:00.123456+01'").await;
    change(&shop, "eventType = \"type\"", "ce_time = 'at'");
    let finding = complaint(&shop.config, "debezium-column-type").expect("a finding");
    let (setting, _) =
        finding["fix"].as_str().unwrap().strip_prefix("add ").unwrap().split_once(" to ").unwrap();

    change(&shop, "key_converter", &format!("{setting}\nkey_converter"));

    assert_eq!(complaint(&shop.config, "debezium-column-type"), None);
    let _program = shop.start().await;
    shop.run("INSERT INTO outboxevent VALUES (gen_random_uuid(), 'order', '0', 'Paid', '{}')").await;
    shop.until(PATIENCE, WAITING, 0).await;
    assert_eq!(header(&shop.records(".order")[0], "ce_time"), Some("2026-12-28T08:00:00.123456Z"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn init_keeps_debeziums_ids_and_column_types_and_doctor_reports_a_prefix() {
    let shop = shop(&[]).await;
    shop.run("CREATE TABLE outbox (id bigserial PRIMARY KEY, aggregatetype text, aggregateid bigint, type text, payload bytea)")
        .await;
    let (database, broker) = (shop.url(), environment("CONSIGN_TEST_KAFKA_URL"));
    must(&["init", "--force", "--yes", "--database", &database, "--broker", &broker], &shop.config);
    must(&["migrate"], &shop.config);
    let text = std::fs::read_to_string(&shop.config).unwrap();
    assert_contains(&text, &["key_type = \"bigint\"", "payload_type = \"bytes\""]);
    assert_eq!(complaint(&shop.config, "debezium-id-prefix"), None);

    change(&shop, "id_prefix = \"\"", "id_prefix = \"cart-\"");

    assert!(complaint(&shop.config, "debezium-id-prefix").is_some());
}
