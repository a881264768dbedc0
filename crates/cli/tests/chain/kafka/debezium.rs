//! `examples/debezium`. `cargo xtask compare --wire` checks the format against Debezium itself.

use consign_testkit::process::output;
use consign_testkit::waiting::PATIENCE;

use super::{header, start_service};
use crate::commands::statements_of;
use crate::harness::command::{doctor_finding, run_command};
use crate::harness::kafka::kcat;
use crate::harness::{Deployment, assert_contains, environment};

const EXAMPLE: &str = include_str!("../../../../../examples/debezium/consign.toml");
const README: &str = include_str!("../../../../../examples/debezium/README.md");
const WAITING: &str = "SELECT COUNT(*) FROM outboxevent";

async fn debezium_example(changes: &[(&str, &str)]) -> Deployment {
    let own = [
        ("debezium_shop", "points_kafka"),
        ("outbox.event.", "points."),
        ("schema.sql", "../debezium/schema.sql"),
    ];
    Deployment::from_kafka_config(EXAMPLE, &[&own, changes].concat()).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn the_example_publishes_the_record_that_its_readme_shows() {
    let deployment = debezium_example(&[]).await;
    let mut program = start_service(&deployment).await;

    deployment.run(&statements_of("examples/debezium/README.md")).await;

    deployment.until(PATIENCE, WAITING, 0).await;
    program.drain(PATIENCE).await;
    let topic = format!("{}.order", deployment.name);
    let line =
        output(&mut kcat(&["-C", "-t", &topic, "-e", "-q", "-f", "partition %p: %k %s %h\n"])).unwrap();
    assert_contains(README, &[&format!("\n{}\n", line.trim_end())]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_column_chooses_the_partition_and_an_event_for_a_missing_partition_fails() {
    let format = "tombstone_on_empty_payload = true\npartition_header = 'eventType'";
    let deployment = debezium_example(&[("expand_json_payload = true", format)]).await;
    let mut program = start_service(&deployment).await;

    deployment.run("INSERT INTO outboxevent SELECT gen_random_uuid(), 'order', '42', part, NULL FROM unnest('{11,12}'::text[]) part")
        .await;

    deployment.until(PATIENCE, WAITING, 0).await;
    deployment
        .until(PATIENCE, "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%has no partition 12%'", 1)
        .await;
    program.drain(PATIENCE).await;
    let [record] = &deployment.records(".order")[..] else { panic!("the topic must have one record") };
    assert!(record["partition"] == 11 && record["payload"].is_null(), "{record}");
    assert_eq!(header(record, "eventType"), None);
}

/// The record is that of `debezium/debezium-examples`, whose connector names no converter.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka (--full)"]
async fn doctor_compares_the_last_record_with_the_converters() {
    const KEY: &str = r#"{"schema":{"type":"string","optional":false},"payload":"0"}"#;
    const VALUE: &str = r#"{"schema":{"type":"string","optional":true,"name":"io.debezium.data.Json","version":1},"payload":"{}"}"#;
    let deployment = debezium_example(&[("expand_json_payload = true", "")]).await;
    start_service(&deployment).await.drain(PATIENCE).await;
    let file = deployment.config.with_file_name("value");
    std::fs::write(&file, VALUE).unwrap();
    output(kcat(&["-P", "-t", &format!("{}.order", deployment.name), "-k", KEY, "-H", "id=1"]).arg(file))
        .unwrap();
    let finding = doctor_finding(&deployment.config, "debezium-format").expect("a finding");
    assert_contains(finding["fix"].as_str().unwrap(), &["key_converter = \"json-with-schema\""]);

    deployment.replace_in_config("\"json\"", "\"json-with-schema\"");

    assert_eq!(doctor_finding(&deployment.config, "debezium-format"), None);
    let _program = start_service(&deployment).await;
    deployment.run("INSERT INTO outboxevent VALUES (gen_random_uuid(), 'order', '0', 'Paid', '{}')").await;
    deployment.until(PATIENCE, WAITING, 0).await;
    let [theirs, ours] = &deployment.records(".order")[..] else { panic!("the topic must have two records") };
    assert_eq!([&ours["key"], &ours["payload"]], [&theirs["key"], &theirs["payload"]]);
}

/// `davidwmartines/microservices-django-kafka`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka (--full)"]
async fn a_column_that_debezium_converts_is_reported_until_its_type_is_configured() {
    let deployment = debezium_example(&[]).await;
    start_service(&deployment).await.drain(PATIENCE).await;
    assert_eq!(doctor_finding(&deployment.config, "debezium-column-type"), None);
    deployment
        .run("ALTER TABLE outboxevent ADD at timestamptz DEFAULT '2026-12-28 09:00:00.123456+01'")
        .await;
    deployment.replace_in_config("eventType = \"type\"", "ce_time = 'at'");
    let finding = doctor_finding(&deployment.config, "debezium-column-type").expect("a finding");
    let (setting, _) =
        finding["fix"].as_str().unwrap().strip_prefix("add ").unwrap().split_once(" to ").unwrap();

    deployment.replace_in_config("key_converter", &format!("{setting}\nkey_converter"));

    assert_eq!(doctor_finding(&deployment.config, "debezium-column-type"), None);
    let _program = start_service(&deployment).await;
    deployment.run("INSERT INTO outboxevent VALUES (gen_random_uuid(), 'order', '0', 'Paid', '{}')").await;
    deployment.until(PATIENCE, WAITING, 0).await;
    assert_eq!(header(&deployment.records(".order")[0], "ce_time"), Some("2026-12-28T08:00:00.123456Z"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka (--full)"]
async fn init_keeps_debeziums_ids_and_column_types_and_doctor_reports_a_prefix() {
    let deployment = debezium_example(&[]).await;
    deployment.run("CREATE TABLE outbox (id bigserial PRIMARY KEY, aggregatetype text, aggregateid bigint, type text, payload bytea)")
        .await;
    let database = deployment.store_url();
    let broker = environment("CONSIGN_TEST_KAFKA_URL");
    run_command(
        &["init", "--force", "--yes", "--ordered=no", "--database", &database, "--broker", &broker],
        &deployment.config,
    )
    .assert_success();
    run_command(&["migrate"], &deployment.config).assert_success();
    let text = std::fs::read_to_string(&deployment.config).unwrap();
    assert_contains(&text, &["key_type = \"bigint\"", "payload_type = \"bytes\""]);
    assert_eq!(doctor_finding(&deployment.config, "debezium-id-prefix"), None);

    deployment.replace_in_config("id_prefix = \"\"", "id_prefix = \"cart-\"");

    assert!(doctor_finding(&deployment.config, "debezium-id-prefix").is_some());
}
