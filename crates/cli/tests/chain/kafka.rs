//! `examples/kafka` from end to end. The topics are read and written with `kcat`, not with consign's client.

mod debezium;
mod fetching;
mod logins;
mod order;
mod other_producers;
mod permissions;
mod publishing;

use consign_stub::Stub;
use consign_testkit::postgres::LOCK_WAITS;
use consign_testkit::process::output;
use consign_testkit::waiting::PATIENCE;
use serde_json::Value;

use crate::commands::statements_of;
use crate::harness::command::{run_command, run_json, set_up};
use crate::harness::kafka::{EXAMPLE, kcat};
use crate::harness::{Child, Deployment, assert_contains, environment};

mod operations;

const POINTS: &str = "SELECT SUM(points) FROM points_account";

/// Starts `consign run` and waits until it has created the tables and the topics.
async fn start_service(deployment: &Deployment) -> Child {
    let program = Child::monitored("run", &deployment.config, &[]);
    program.until_started().await;
    program
}

/// Returns a header of one of [`Deployment::records`]. `kcat` prints names and values in one list.
pub fn header<'a>(record: &'a Value, name: &str) -> Option<&'a str> {
    record["headers"].as_array()?.chunks(2).find(|pair| pair[0] == name)?[1].as_str()
}

/// Returns a line for [`Deployment::produce`] that awards 10 points.
pub fn paid(order: u32, user: u32) -> String {
    format!("{order}|{{\"orderId\":{order},\"userId\":{user},\"amount\":10}}\n")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn the_example_awards_points_skips_other_types_and_moves_a_poison_record_aside() {
    let deployment = Deployment::kafka_example(&[("[relay]", "[relay]\nmode = 'exclusive'")]).await;
    let mut program = start_service(&deployment).await;

    // All these records have the same key, so each is behind the earlier ones.
    deployment
        .run(
            r#"INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
           VALUES ('created', 1001, 'OrderCreated', '{"orderId":1001,"userId":7,"amount":5}')"#,
        )
        .await;
    deployment.until(PATIENCE, "SELECT COUNT(*) FROM sms_message", 1).await;
    deployment.produce("1001|not JSON\n");
    // Both consumers park the record, and dead-letter it once they have applied another.
    deployment.until(PATIENCE, "SELECT COUNT(*) FROM consign_parked_delivery", 2).await;
    deployment.run(&statements_of("examples/kafka/README.md")).await;

    deployment.until(PATIENCE, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    deployment.until(PATIENCE, "SELECT COUNT(*) FROM sms_message", 2).await;
    deployment.until(PATIENCE, "SELECT COUNT(*) FROM consign_parked_delivery", 0).await;
    program.drain(PATIENCE).await;
    let poison = deployment.records("").into_iter().find(|record| record["payload"] == "not JSON").unwrap();
    let letter = &deployment.records("-dead")[0];
    assert_eq!((&letter["key"], &letter["payload"]), (&poison["key"], &poison["payload"]));
    let partition = poison["partition"].to_string();
    let offset = poison["offset"].to_string();
    assert_eq!(
        ["origin", "consign-dead-source", "consign-dead-partition", "consign-dead-offset"]
            .map(|name| header(letter, name)),
        ["kcat", &deployment.name, &partition, &offset].map(Some)
    );
    run_command(&["doctor"], &deployment.config).assert_stdout(0, &[]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn ordered_mode_keeps_the_order_of_each_aggregate_over_tls_and_scram() {
    let [url, authority] = ["URL", "CA"].map(|part| environment(&format!("CONSIGN_TEST_KAFKA_TLS_{part}")));
    let secure = format!("url = '{url}'\ntls_ca_file = '{authority}'");
    let consumers = &EXAMPLE[EXAMPLE.find("[[consumer]]").unwrap()..];
    let deployment = Deployment::kafka_example(&[
        ("[relay]", "[relay]\nmode = 'ordered'"),
        (consumers, ""),
        ("url = \"kafka://127.0.0.1:23092\"", &secure),
    ])
    .await;
    let mut program = start_service(&deployment).await;

    // The later versions have the lower ids, so a relay in competing mode would publish them first.
    deployment.run(
        "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, created_at)
         SELECT 'e-' || 99 - version || '-' || id, id, 'Changed', to_json(version), now() - (21 - version) * interval '1 s'
         FROM generate_series(1, 20) AS version, generate_series(1, 10) AS id ORDER BY version",
    )
    .await;

    deployment.until(PATIENCE, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 200).await;
    program.drain(PATIENCE).await;
    let records = deployment.records("");
    assert!(records.iter().any(|record| record["partition"] != records[0]["partition"]));
    for aggregate in (1..=10).map(|id| id.to_string()) {
        let own: Vec<_> = records.iter().filter(|record| record["key"] == aggregate).collect();
        let mut versions: Vec<u32> =
            own.iter().map(|it| it["payload"].as_str().unwrap().parse().unwrap()).collect();
        versions.dedup();
        assert_eq!(versions, (1..=20).collect::<Vec<_>>(), "aggregate {aggregate}");
        assert!(own.iter().all(|record| record["partition"] == own[0]["partition"]));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_record_is_pushed_to_a_service_and_left_for_an_external_consumer() {
    let folder = tempfile::tempdir().unwrap();
    let stub = Stub::start(0, &folder.path().join("ledger.db")).await.unwrap();
    let consumers = format!(
        r#"[[consumer]]
           name = "pushed"
           source = "points"
           group = "points-award"
           push_to = "service"
           [[consumer]]
           name = "billing"
           source = "points"
           group = "points-sms"
           external = true
           [destination.service]
           type = "http"
           url = "http://{}/refunds"
           allow_networks = ["127.0.0.1"]
           duplicates = "recognised"
           key_hours = 24
           answer = [{{ status = [200], outcome = "confirmed" }}]"#,
        stub.address
    );
    let deployment =
        Deployment::kafka_example(&[(&EXAMPLE[EXAMPLE.find("[[consumer]]").unwrap()..], &consumers)]).await;
    let mut program = start_service(&deployment).await;

    deployment.run(r#"INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload) VALUES ('e-1', 1, 'Billed', '{"order":1}')"#).await;

    deployment.until(PATIENCE, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 2).await;
    program.drain(PATIENCE).await;
    assert_eq!(stub.ledger("SELECT order_id FROM charge").await.unwrap(), [1]);
    let group = format!("{}-sms", deployment.name);
    let read = output(&mut kcat(&["-X", "auto.offset.reset=earliest", "-e", "-G", &group, &deployment.name]))
        .unwrap();
    assert_eq!(read, "{\"order\":1}\n");
    run_command(&["reconcile", "--check", "billing", "--grace", "0s"], &deployment.config)
        .assert_stdout(0, &["not verified", "no record"]);
}

/// <https://github.com/robinhood/faust/issues/682>: later records are done while the first is still running.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_consumer_that_is_killed_in_a_transaction_applies_each_record_once() {
    let deployment = Deployment::kafka_example(&[
        (&EXAMPLE[EXAMPLE.rfind("[[consumer]]").unwrap()..], ""),
        ("partitions = 3", "partitions = 1"),
        ("topic = \"points\"", "topic = \"points\"\nsession_timeout_seconds = 6"),
        ("events = ", "batch = 1\nevents = "),
    ])
    .await;
    let mut killed = start_service(&deployment).await;
    let lock = deployment.postgres().hold("SELECT * FROM points_account WHERE user_id = 8 FOR UPDATE").await;
    deployment
        .produce(&(1..=20).map(|order| paid(order, if order == 1 { 8 } else { 7 })).collect::<String>());
    deployment.until(PATIENCE, &format!("SELECT ({POINTS}) > 0 AND ({LOCK_WAITS}) > 0"), 1).await;

    killed.kill();
    drop(lock);
    // On a slow machine, the first record was parked after its lock timeout, and leased again.
    deployment.run("UPDATE consign_parked_delivery SET locked_until = now(), due_at = now()").await;
    deployment.produce(&paid(21, 9));
    let mut program = start_service(&deployment).await;

    deployment.until(PATIENCE, "SELECT COUNT(*) FROM consumed_operation", 21).await;
    program.drain(PATIENCE).await;
    assert_eq!(
        deployment.lines("SELECT points FROM points_account ORDER BY user_id").await,
        ["190", "10", "10"]
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka (--full)"]
async fn init_writes_a_config_that_works_on_a_single_node() {
    let deployment = Deployment::kafka_example(&[]).await;
    let url = environment("CONSIGN_TEST_KAFKA_URL");
    let servers = format!("{url},{}", url.trim_start_matches("kafka://"));
    let database = deployment.store_url();
    let init = [
        "init",
        "--force",
        "--yes",
        "--database",
        &database,
        "--name",
        &deployment.name,
        "--broker",
        &servers,
    ];

    run_command(&init, &deployment.config).assert_stdout(0, &["use 3 brokers"]);

    assert_contains(&std::fs::read_to_string(&deployment.config).unwrap(), &[&servers, "replicas = 1"]);
    set_up(&deployment.config);
    run_json(&["doctor"], &deployment.config, 0);
}
