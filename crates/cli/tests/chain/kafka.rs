//! `examples/kafka` from end to end. The topics are read and written with `kcat`, not with consign's client.
//!
//! [`Shop`] is the fixture for all end-to-end tests on Kafka.

mod debezium;
mod logins;
mod other_producers;
mod permissions;
mod publishing;

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use consign_broker::kafka::{Admin, ConnectOptions};
use consign_stub::Stub;
use consign_testkit::postgres::{LOCK_WAITS, TestDatabase};
use consign_testkit::process::output;
use consign_testkit::waiting::{PATIENCE, clean_up};
use serde_json::Value;

use crate::commands::statements_of;
use crate::harness::{Child, assert_contains, environment};
use crate::post::{document, run};

mod operations;

const EXAMPLE: &str = include_str!("../../../../examples/kafka/consign.toml");
const POINTS: &str = "SELECT SUM(points) FROM points_account";

/// The example in a database of its own. Its topics and groups begin with `name` instead of `points`, and so does
/// the consumer `points-award`. `consign run` creates the tables and the topics.
pub struct Shop {
    database: TestDatabase,
    pub config: PathBuf,
    _folder: tempfile::TempDir,
}

consign_testkit::delegate!(Shop => database: TestDatabase);

impl Shop {
    /// Writes the example's config after replacing texts in it.
    pub async fn new(changes: &[(&str, &str)]) -> Self {
        Self::of(EXAMPLE, changes).await
    }

    async fn of(example: &str, changes: &[(&str, &str)]) -> Self {
        // The lease and the deadline are long, because their expiry on a slow machine would publish duplicates.
        const RELAY: &str = "[relay]\nlease_seconds = 60\npublish_deadline_seconds = 40\npoll_max_milliseconds = 100\n[setup]";
        let (database, folder) = (TestDatabase::new().await, tempfile::tempdir().unwrap());
        let text = changes.iter().fold(example.replace("[setup]", RELAY), |text, (from, to)| {
            assert!(text.contains(from), "{from:?} is not in the example");
            text.replace(from, to)
        });
        let text = text
            .replace("postgres://postgres@127.0.0.1:23032/points_kafka", &database.url())
            .replace("kafka://127.0.0.1:23092", &environment("CONSIGN_TEST_KAFKA_URL"))
            .replace("\"../", concat!("\"", env!("CARGO_MANIFEST_DIR"), "/../../examples/"))
            .replace(":9185", ":0")
            .replace("\"points", &format!("\"{}", database.name))
            .replace("destination.points", &format!("destination.{}", database.name));
        let config = folder.path().join("consign.toml");
        std::fs::write(&config, text).unwrap();
        Self { database, config, _folder: folder }
    }

    pub async fn start(&self) -> Child {
        let program = Child::monitored("run", &self.config, &[]);
        program.until_started().await;
        program
    }

    /// Publishes one `OrderPaid` record for each line `key|value`, with a header `origin`.
    pub fn produce(&self, lines: &str) {
        self.produce_with(&["ce_type=OrderPaid", "origin=kcat"], lines);
    }

    /// Like [`Shop::produce`], with these headers. An empty value is a tombstone.
    pub fn produce_with(&self, headers: &[&str], lines: &str) {
        let mut command = kcat(&["-P", "-t", &self.name, "-K|", "-Z"]);
        command.args(headers.iter().flat_map(|header| ["-H", header]));
        let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
        assert!(child.wait().unwrap().success());
    }

    /// Returns all records of the topic `name` + `suffix`, with `key`, `payload`, `partition` and `offset`.
    pub fn records(&self, suffix: &str) -> Vec<Value> {
        let topic = format!("{}{suffix}", self.name);
        let lines =
            output(&mut kcat(&["-C", "-t", &topic, "-e", "-J", "-X", "fetch.wait.max.ms=10"])).unwrap();
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        let topics = ["", "-dead", ".order"].map(|suffix| format!("{}{suffix}", self.name));
        clean_up(async || {
            let connect = ConnectOptions::parse(&environment("CONSIGN_TEST_KAFKA_URL")).unwrap();
            let admin = Admin::new(connect).unwrap();
            // Deleting a topic also deletes its offsets, and Kafka then drops the empty groups.
            for topic in &topics {
                let _ = admin.delete_topic(topic).await;
            }
        });
    }
}

pub fn kcat(arguments: &[&str]) -> Command {
    let url = environment("CONSIGN_TEST_KAFKA_URL");
    let mut command = Command::new("kcat");
    command.args(["-m", "60", "-b", url.trim_start_matches("kafka://")]).args(arguments);
    command
}

/// Returns a header of one of [`Shop::records`]. `kcat` prints names and values in one list.
pub fn header<'a>(record: &'a Value, name: &str) -> Option<&'a str> {
    record["headers"].as_array()?.chunks(2).find(|pair| pair[0] == name)?[1].as_str()
}

/// Returns a line for [`Shop::produce`] that awards 10 points.
pub fn paid(order: u32, user: u32) -> String {
    format!("{order}|{{\"orderId\":{order},\"userId\":{user},\"amount\":10}}\n")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn the_example_awards_points_skips_other_types_and_moves_a_poison_record_aside() {
    let shop = Shop::new(&[]).await;
    let mut program = shop.start().await;

    // All these records have the same key, so each is behind the earlier ones.
    shop.run(
        r#"INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
           VALUES ('created', 1001, 'OrderCreated', '{"orderId":1001,"userId":7,"amount":5}')"#,
    )
    .await;
    shop.until(PATIENCE, "SELECT COUNT(*) FROM sms_message", 1).await;
    shop.produce("1001|not JSON\n");
    // Both consumers park the record, and dead-letter it once they have applied another.
    shop.until(PATIENCE, "SELECT COUNT(*) FROM consign_parked_delivery", 2).await;
    shop.run(&statements_of("examples/kafka/README.md")).await;

    shop.until(PATIENCE, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    shop.until(PATIENCE, "SELECT COUNT(*) FROM sms_message", 2).await;
    shop.until(PATIENCE, "SELECT COUNT(*) FROM consign_parked_delivery", 0).await;
    program.drain(PATIENCE).await;
    let poison = shop.records("").into_iter().find(|record| record["payload"] == "not JSON").unwrap();
    let letter = &shop.records("-dead")[0];
    assert_eq!((&letter["key"], &letter["payload"]), (&poison["key"], &poison["payload"]));
    let (partition, offset) = (poison["partition"].to_string(), poison["offset"].to_string());
    assert_eq!(
        ["origin", "consign-dead-source", "consign-dead-partition", "consign-dead-offset"]
            .map(|name| header(letter, name)),
        ["kcat", &shop.name, &partition, &offset].map(Some)
    );
    run(&["doctor"], &shop.config).assert_stdout(0, &[]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn ordered_mode_keeps_the_order_of_each_aggregate_over_tls_and_scram() {
    let [url, authority] = ["URL", "CA"].map(|part| environment(&format!("CONSIGN_TEST_KAFKA_TLS_{part}")));
    let secure = format!("url = '{url}'\ntls_ca_file = '{authority}'");
    let consumers = &EXAMPLE[EXAMPLE.find("[[consumer]]").unwrap()..];
    let shop = Shop::new(&[
        ("[relay]", "[relay]\nmode = 'ordered'"),
        (consumers, ""),
        ("url = \"kafka://127.0.0.1:23092\"", &secure),
    ])
    .await;
    let mut program = shop.start().await;

    // The later versions have the lower ids, so a relay in competing mode would publish them first.
    shop.run(
        "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, created_at)
         SELECT 'e-' || 99 - version || '-' || id, id, 'Changed', to_json(version), now() - (21 - version) * interval '1 s'
         FROM generate_series(1, 20) AS version, generate_series(1, 10) AS id ORDER BY version",
    )
    .await;

    shop.until(PATIENCE, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 200).await;
    program.drain(PATIENCE).await;
    let records = shop.records("");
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
           second_copy = "recognised"
           key_hours = 24"#,
        stub.address
    );
    let shop = Shop::new(&[(&EXAMPLE[EXAMPLE.find("[[consumer]]").unwrap()..], &consumers)]).await;
    let mut program = shop.start().await;

    shop.run(r#"INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload) VALUES ('e-1', 1, 'Billed', '{"order":1}')"#).await;

    shop.until(PATIENCE, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 2).await;
    program.drain(PATIENCE).await;
    assert_eq!(stub.ledger("SELECT order_id FROM charge").await.unwrap(), [1]);
    let group = format!("{}-sms", shop.name);
    let read =
        output(&mut kcat(&["-X", "auto.offset.reset=earliest", "-e", "-G", &group, &shop.name])).unwrap();
    assert_eq!(read, "{\"order\":1}\n");
    run(&["reconcile", "--check", "billing", "--grace", "0s"], &shop.config).assert_stdout(3, &["e-1"]);
}

/// <https://github.com/robinhood/faust/issues/682>: later records are done while the first is still running.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_consumer_that_is_killed_in_a_transaction_applies_each_record_once() {
    let shop = Shop::new(&[
        (&EXAMPLE[EXAMPLE.rfind("[[consumer]]").unwrap()..], ""),
        ("partitions = 3", "partitions = 1"),
        ("topic = \"points\"", "topic = \"points\"\nsession_timeout_seconds = 6"),
        ("events = ", "batch = 1\nevents = "),
    ])
    .await;
    let mut killed = shop.start().await;
    let lock = shop.hold("SELECT * FROM points_account WHERE user_id = 8 FOR UPDATE").await;
    shop.produce(&(1..=20).map(|order| paid(order, if order == 1 { 8 } else { 7 })).collect::<String>());
    shop.until(PATIENCE, &format!("SELECT ({POINTS}) > 0 AND ({LOCK_WAITS}) > 0"), 1).await;

    killed.kill();
    drop(lock);
    // On a slow machine, the first record was parked after its lock timeout, and leased again.
    shop.run("UPDATE consign_parked_delivery SET locked_until = now(), due_at = now()").await;
    shop.produce(&paid(21, 9));
    let mut program = shop.start().await;

    shop.until(PATIENCE, "SELECT COUNT(*) FROM consumed_operation", 21).await;
    program.drain(PATIENCE).await;
    assert_eq!(shop.lines("SELECT points FROM points_account ORDER BY user_id").await, ["190", "10", "10"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn init_writes_a_config_that_works_on_a_single_node() {
    let shop = Shop::new(&[]).await;
    let url = environment("CONSIGN_TEST_KAFKA_URL");
    let servers = format!("{url},{}", url.trim_start_matches("kafka://"));
    let database = shop.url();
    let init =
        ["init", "--force", "--yes", "--database", &database, "--name", &shop.name, "--broker", &servers];

    run(&init, &shop.config).assert_stdout(0, &["use 3 brokers"]);

    assert_contains(&std::fs::read_to_string(&shop.config).unwrap(), &[&servers, "replicas = 1"]);
    crate::post::set_up(&shop.config);
    document(&["doctor"], &shop.config, 0);
}
