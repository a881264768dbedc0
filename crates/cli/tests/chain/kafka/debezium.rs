//! `examples/debezium`. `cargo xtask compare --wire` checks the format against Debezium itself.

use consign_testkit::process::output;
use consign_testkit::waiting::PATIENCE;

use super::{Shop, header, kcat};
use crate::commands::statements_of;
use crate::harness::assert_contains;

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
