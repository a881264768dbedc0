//! The recommended configs and tables keep the order of events, and a table that cannot keep it is reported.

use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command, set_up};
use crate::harness::events::numbers_table;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::manual::blocks;

const CODE: &str = "outbox-exclusive-order";

fn read(file: &str) -> String {
    std::fs::read_to_string(format!("{}/../../{file}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Writes a config that publishes every event to one embedded queue.
pub fn write_config(deployment: &Deployment, mode: &str) {
    deployment.write_config(&format!(
        "store.url = '{}'\nrelay.mode = '{mode}'\n\
         destination.main = {{ type = 'embedded', path = 'queue.db', queue = [{{ name = 'q', bindings = ['Step'] }}] }}\n\
         route = [{{ event_type = '*', destination = 'main' }}]\n",
        deployment.store_url()
    ));
}

pub async fn assert_published_in_order(deployment: &Deployment) {
    let first_arrivals = "SELECT message_id FROM consign_queue_message GROUP BY message_id ORDER BY MIN(id)";
    let inserted = deployment.lines("SELECT event_id FROM outbox_event ORDER BY sequence").await;
    assert_eq!(deployment.embedded_queue().lines(first_arrivals).await, inserted);
}

/// Publishes events that have the same time and falling ids, so that only their sequence gives the order.
pub async fn assert_keeps_order(deployment: &Deployment) {
    set_up(&deployment.config);
    assert_eq!(doctor_finding(&deployment.config, CODE), None);
    for command in ["migrate", "status"] {
        let output = run_command(&[command], &deployment.config).unwrapped();
        assert!(!output.mentions("does not start"), "{}{}", output.stdout, output.stderr);
    }
    let insert = format!(
        "{} INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
         SELECT CONCAT('e-', 99 - n), 1, 'Step', JSON_OBJECT('n', n), 'NEW', {{now}}, {{now}} FROM numbers ORDER BY n",
        numbers_table(5)
    );
    deployment.run(&insert).await;
    let _relay = Child::start("relay", &deployment.config, &[]);
    deployment.until_sent(WAIT_LIMIT, 5).await;
    assert_published_in_order(deployment).await;
}

async fn assert_doctor_and_log_warn(deployment: &Deployment, fix: &str) {
    let finding = doctor_finding(&deployment.config, CODE).expect("doctor warns");
    assert_contains(finding["fix"].as_str().unwrap(), &[fix]);
    let relay = Child::monitored("relay", &deployment.config, &[]);
    relay.until_started().await;
    relay.until_lines(WAIT_LIMIT, &["WARN", "does not keep the order", fix], 1).await;
    drain(relay).await;
}

#[test]
fn the_manifest_the_examples_and_the_guides_state_no_mode() {
    // A copied mode stays when the config gets another receiver, whose order it may not keep.
    for file in [
        "packaging/kubernetes.yaml",
        "examples/aws/consign.toml",
        "examples/kafka/consign.toml",
        "examples/points/consign.postgres.toml",
        "examples/rocketmq/consign.toml",
        "examples/shop/consign.toml",
        "examples/shop/external.toml",
        "examples/spring-rocketmq/consign.toml",
        "docs/guides/kafka.md",
        "docs/guides/postgres.md",
        "docs/guides/rabbitmq.md",
        "docs/guides/rocketmq.md",
    ] {
        assert!(!read(file).lines().any(|line| line.trim_start().starts_with("mode = ")), "{file}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_tables_of_the_examples_keep_the_order() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment.sql().run(&read("examples/points/schema.postgres.sql")).await;
    write_config(&deployment, "ordered");
    deployment.replace_in_config("relay.mode = 'ordered'\n", "");

    assert_keeps_order(&deployment).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn a_partitioned_table_is_reported_and_keeps_the_order_in_the_suggested_mode() {
    let deployment = Deployment::new(Database::MySql, Broker::Embedded).await;
    write_config(&deployment, "exclusive");
    set_up(&deployment.config);
    let guide = read("docs/operations/retention.md");
    let (_, statements) = blocks(&guide).into_iter().find(|(_, code)| code.contains("PARTITION BY")).unwrap();
    // The test server may put tables into its shared tablespace, which cannot hold partitions.
    deployment.run("ALTER TABLE outbox_event TABLESPACE innodb_file_per_table").await;
    deployment.sql().run(statements).await;

    run_command(&["relay"], &deployment.config).assert_stderr(1, &["does not start", "\"ordered\""]);
    let migrate = run_command(&["migrate"], &deployment.config);
    migrate.assert_stderr(0, &[CODE, "cannot change that", "\"ordered\""]);
    assert!(!migrate.mentions("everything is in place"), "{}", migrate.stderr);
    let status = run_command(&["status"], &deployment.config).unwrapped();
    status.assert_stdout(0, &["OK: ", "note: outbox \"outbox\": a relay in exclusive mode does not start"]);

    write_config(&deployment, "ordered");
    assert_keeps_order(&deployment).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_source_table_in_exclusive_mode_is_reported_until_it_has_a_sequence() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment
        .run("CREATE TABLE jobs (id UUID PRIMARY KEY, n SERIAL, type TEXT, payload TEXT, at TIMESTAMPTZ)")
        .await;
    write_config(&deployment, "exclusive");
    deployment.append_config(
        "[[outbox]]\n[outbox.source]\ntable = 'jobs'\npending.at = 'NULL'\nsent.at = 'NOW'\n\
         [outbox.source.columns]\nevent_id = 'id'\nevent_type = 'type'\npayload = 'payload'\n",
    );
    set_up(&deployment.config);

    assert_doctor_and_log_warn(&deployment, "columns.sequence").await;

    deployment.append_config("sequence = 'n'\n");
    assert_eq!(doctor_finding(&deployment.config, CODE), None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn the_rocketmq_example_applies_the_events_of_an_aggregate_in_order() {
    let deployment = Deployment::fifo_rocketmq_example(Broker::RocketMq, |_| {}).await;
    deployment.run("DROP TABLE outbox_event").await;
    let service = Child::monitored("run", &deployment.config, &[]);
    service.until_started().await;

    let insert = format!(
        "{} INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
         SELECT 99 - n, 1, 'OrderCreated', JSON_OBJECT('orderId', n, 'userId', 7), 'NEW', {{now}}, {{now}}
         FROM numbers ORDER BY n",
        numbers_table(5)
    );
    deployment.run(&insert).await;

    deployment.until(3 * WAIT_LIMIT, "SELECT COUNT(*) FROM sms_message", 5).await;
    assert!(deployment.lines("SELECT order_id FROM sms_message ORDER BY id").await.is_sorted());
}
