//! Continuous verification: a running process reports the sent events that a consumer has not applied, and no others.

use std::time::Duration;

use consign_core::effect::key_of;
use consign_core::event::EventId;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::pushes::Handler;
use super::reconcile::reconcile;
use super::{on_both, on_postgres, on_sqlite};
use crate::harness::child::drain;
use crate::harness::command::{run_command, set_up};
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};
use crate::web::Client;

mod changes;
mod claims;
mod first_start;
#[cfg(feature = "kafka")]
mod healthy;
mod losses;
mod pages;
mod push_records;
mod receipts;
mod reprocessed;
mod retention;
mod shared_ids;
mod unparsable;
mod upgrade;

on_both! {
    a_purged_queue_is_reported_and_repaired_but_a_backlog_is_not
    source_tables_are_read_by_a_serial_id_or_an_indexed_time
}
on_postgres! {
    a_purged_queue_is_reported_and_repaired_but_a_backlog_is_not
    source_tables_are_read_by_a_serial_id_or_an_indexed_time
}
on_sqlite! {
    a_restored_consumer_database_is_reported_until_the_loss_is_accepted
    duplicates_dead_letters_and_a_changed_key_are_not_losses
    a_table_of_the_consumer_is_matched_by_event_type_and_may_be_cleaned_up
    accepted_pushes_without_markers_are_missing_after_the_processing_time_and_repaired_in_order
    what_cannot_be_checked_is_not_verified_and_delivery_goes_on
}

const EVERY_SECOND: &str = "[reconcile]\nverify_seconds = 1\ngrace_seconds = 3600\nwork_folder = \"work\"";
const MARKERS: &str = "SELECT COUNT(*) FROM consumed_operation";
/// More rounds than any verdict needs.
const ROUNDS_FOR_A_VERDICT: usize = 5;

/// Waits until the first consumer's entry in `status` meets the condition, and returns it.
async fn until(deployment: &Deployment, condition: impl Fn(&Value) -> bool) -> Value {
    let deadline = Instant::now() + 2 * WAIT_LIMIT;
    loop {
        let output = run_command(&["status", "--json"], &deployment.config);
        let line =
            serde_json::from_str::<Value>(&output.stdout).unwrap_or_default()["verification"][0].clone();
        if condition(&line) {
            return line;
        }
        assert!(Instant::now() < deadline, "status still shows {line}\n{}", output.stderr);
        sleep(Duration::from_millis(800)).await;
    }
}

/// Waits for further rounds, and returns the entry after them.
async fn after_rounds(deployment: &Deployment, rounds: usize) -> Value {
    // Each round stores a new version.
    const VERSION: &str = "SELECT holder FROM consign_process WHERE subject LIKE 'verification %award'";
    for _ in 0..rounds {
        let before = deployment.lines(VERSION).await;
        let deadline = Instant::now() + WAIT_LIMIT;
        while deployment.lines(VERSION).await == before {
            assert!(Instant::now() < deadline, "no round has ended");
            sleep(Duration::from_millis(200)).await;
        }
    }
    until(deployment, Value::is_object).await
}

/// Waits until a round that began after this call has found nothing open.
async fn until_verified(deployment: &Deployment) {
    after_rounds(deployment, 2).await;
    until(deployment, |line| line["result"] == "verified" && line["verified_until"] == line["checked_at"])
        .await;
}

/// Waits until the verification runs, and has no event to show.
async fn until_idle(deployment: &Deployment) {
    let line = until(deployment, |line| reason(line).contains("no event was sent")).await;
    assert_eq!(line["result"], "not_verified");
}

/// Configures an external consumer of `OrderPaid`, whose table `processed` already has the event `e-1`.
async fn use_external_consumer(deployment: &Deployment) {
    deployment.run("CREATE TABLE processed (message_id VARCHAR(64) PRIMARY KEY)").await;
    deployment.run("INSERT INTO processed VALUES ('e-1')").await;
    deployment.write_config(&format!(
        r#"store.url = "{}"
        relay.mode = "competing"
        route = [{{ event_type = "OrderPaid", destination = "main", key = "paid" }}]
        {EVERY_SECOND}
        [destination.main]
        type = "embedded"
        path = "{}"
        queue = [{{ name = "paid", bindings = ["paid"] }}]
        [[consumer]]
        name = "points-award"
        source = "main"
        queue = "paid"
        events = ["OrderPaid"]
        external = true
        applied = {{ table = "processed", key = "{{message_id}}" }}"#,
        deployment.store_url(),
        crate::harness::QUEUE_FILE
    ));
}

async fn pay(deployment: &Deployment, orders: impl IntoIterator<Item = u32>) {
    for order in orders {
        deployment.insert_payment(&format!("e-{order}"), order, 7, 10).await;
    }
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status IN ('NEW', 'SENDING')", 0)
        .await;
}

async fn purge_queue(deployment: &Deployment) {
    if matches!(deployment.broker, Broker::Embedded) {
        deployment.embedded_queue().run("DELETE FROM consign_queue_message").await;
    } else {
        RabbitMqClient::open(deployment.broker).await.purge(&deployment.queue_name("points")).await;
    }
}

fn reason(line: &Value) -> &str {
    line["reason"].as_str().unwrap_or_default()
}

async fn a_purged_queue_is_reported_and_repaired_but_a_backlog_is_not(deployment: Deployment) {
    deployment.append_config(EVERY_SECOND);
    let relay = Child::monitored("relay", &deployment.config, &[]);
    until_idle(&deployment).await;
    // More than a first page. The last event commits behind the cursor.
    pay(&deployment, 1..=39).await;
    until(&deployment, |line| line["waiting"] == 39).await;
    let late = r#"INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
        SELECT 'late', aggregate_id, event_type, '{"orderId":40,"userId":7,"amount":10}', 'NEW', available_at, created_at
        FROM outbox_event WHERE event_id = 'e-2'"#;
    deployment.run(late).await;
    until(&deployment, |line| line["waiting"] == 40).await;
    let behind_backlog = after_rounds(&deployment, ROUNDS_FOR_A_VERDICT).await;
    assert_eq!(behind_backlog["result"], "not_verified", "{behind_backlog}");

    purge_queue(&deployment).await;

    relay.until_metric("consign_unapplied_events", "kind=\"overdue\"", |events| events == 40).await;
    Client::of(&relay).await.until("/", "40 overdue, sent after").await;
    relay.until_logged(WAIT_LIMIT, "has not applied events").await;
    run_command(&["status", "--details"], &deployment.config)
        .assert_stdout(0, &["points-award: 40 overdue, sent after"]);
    // The result outlives a killed process. The repair needs neither an empty queue nor the end of the grace period.
    drop(relay);
    let relay = Child::start("relay", &deployment.config, &[]);
    pay(&deployment, [41]).await;
    assert_eq!(reconcile(&deployment, "", 3)["checks"][0]["missing"], 40);
    reconcile(&deployment, "--reported --repair --yes --allow other-readers,out-of-order", 3);
    let consumer = Child::start("consume", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, MARKERS, 41).await;
    until_verified(&deployment).await;
    assert_eq!(deployment.points(7).await, 410);
    drain(consumer).await;
    drain(relay).await;
}

async fn source_tables_are_read_by_a_serial_id_or_an_indexed_time(deployment: Deployment) {
    let url = deployment.store_url();
    let (serial, time) = match url.split(':').next().unwrap() {
        "sqlite" => ("INTEGER PRIMARY KEY", "TEXT"),
        "mysql" => ("BIGINT AUTO_INCREMENT PRIMARY KEY", "DATETIME(6)"),
        _ => ("BIGSERIAL PRIMARY KEY", "TIMESTAMPTZ"),
    };
    deployment.append_config(EVERY_SECOND);
    for (table, id) in [("numbered", serial), ("named", "VARCHAR(36) NOT NULL PRIMARY KEY")] {
        let columns = format!("id {id}, kind VARCHAR(20), body TEXT, state INT NOT NULL, made_at {time}");
        deployment.run(&format!("CREATE TABLE {table} ({columns})")).await;
        deployment.append_config(&format!(
            "[[outbox]]\nname = \"{table}\"\ntable = \"{table}_retry\"\nid_prefix = \"{table}-\"\n\
             [outbox.source]\ntable = \"{table}\"\npending = {{ state = 0 }}\nsent = {{ state = 1 }}\n\
             columns = {{ event_id = \"id\", event_type = \"kind\", payload = \"body\", created_at = \"made_at\" }}"
        ));
    }
    set_up(&deployment.config);
    let insert = async |orders: &[u32]| {
        for (table, offset) in [("numbered", 0), ("named", 100)] {
            for order in orders.iter().map(|order| order + offset) {
                let body = format!(r#"{{"orderId":{order},"userId":7,"amount":10}}"#);
                let row = format!("'{order}', 'OrderPaid', '{body}', 0, '2020-01-01 00:00:00'");
                deployment.run(&format!("INSERT INTO {table} VALUES ({row})")).await;
            }
            deployment.until(WAIT_LIMIT, &format!("SELECT COUNT(*) FROM {table} WHERE state = 0"), 0).await;
        }
    };
    let relay = Child::start("relay", &deployment.config, &[]);
    let unindexed = until(&deployment, |line| reason(line).contains("CREATE INDEX")).await;
    deployment.run(reason(&unindexed).split_once(": run ").unwrap().1).await;
    until_idle(&deployment).await;
    let consumer = Child::start("consume", &deployment.config, &[]);
    insert(&[1, 3]).await;
    deployment.until(WAIT_LIMIT, MARKERS, 4).await;
    drain(consumer).await;
    after_rounds(&deployment, 2).await;

    // The first row of each table is committed late, between two verified ones.
    insert(&[2, 4]).await;
    purge_queue(&deployment).await;

    until(&deployment, |line| line["overdue"] == 4).await;
    assert_eq!(reconcile(&deployment, "--reported", 3)["checks"][0]["missing"], 4);
    drain(relay).await;
}

async fn a_restored_consumer_database_is_reported_until_the_loss_is_accepted(deployment: Deployment) {
    deployment.append_config(EVERY_SECOND);
    let run = Child::start("run", &deployment.config, &[]);
    until_idle(&deployment).await;
    pay(&deployment, 1..=2).await;
    until_verified(&deployment).await;
    pay(&deployment, 3..=5).await;
    until_verified(&deployment).await;

    deployment.run("DELETE FROM consumed_operation WHERE event_id > 'e-2'").await;
    pay(&deployment, [6]).await;

    until(&deployment, |line| line["overdue"] == 3).await;
    let accept = ["reconcile", "--accept", "points-award", "--note", "T-1"];
    run_command(&accept, &deployment.config).assert_stdout(0, &["3 lost or unchecked events"]);
    until_verified(&deployment).await;
    assert!(format!("{:?}", deployment.audit_log().await).contains("loss_accept"));
    assert_eq!(reconcile(&deployment, "--grace 0s", 0)["checks"][0]["missing"], 0);
    drain(run).await;
}

async fn duplicates_dead_letters_and_a_changed_key_are_not_losses(deployment: Deployment) {
    const FAILED: &str =
        "SELECT COUNT(*) + (SELECT COUNT(*) FROM consign_dead_delivery) FROM consign_parked_delivery";
    deployment.append_config(EVERY_SECOND);
    deployment.insert_history(3).await;
    deployment.run("DELETE FROM consumed_operation").await;
    let run = Child::start("run", &deployment.config, &[]);
    until_idle(&deployment).await;

    pay(&deployment, [10]).await;
    deployment.until(WAIT_LIMIT, MARKERS, 1).await;
    deployment.insert_payment("duplicate", 10, 7, 10).await;
    deployment.insert_payment("conflict", 10, 7, 99).await;
    deployment.insert_event("invalid", "OrderPaid", "{}").await;
    deployment.until(WAIT_LIMIT, FAILED, 1).await;
    // The invalid message becomes a dead letter after this success.
    pay(&deployment, [12]).await;
    deployment.until(2 * WAIT_LIMIT, "SELECT COUNT(*) FROM consign_dead_delivery", 1).await;
    deployment.insert_payment("parked", 11, 55, 10).await;
    deployment.until(WAIT_LIMIT, FAILED, 2).await;
    pay(&deployment, []).await;
    until_verified(&deployment).await;
    until(&deployment, |line| line["matched"] == 3 && line["failed"] == 3).await;

    drain(run).await;
    deployment.replace_in_config(":paid\"", ":settled\"");
    run_command(&["confirm", "--consumer", "points-award"], &deployment.config).assert_success();
    let run = Child::start("run", &deployment.config, &[]);
    after_rounds(&deployment, ROUNDS_FOR_A_VERDICT).await;
    until_idle(&deployment).await;
    drain(run).await;
}

async fn a_table_of_the_consumer_is_matched_by_event_type_and_may_be_cleaned_up(deployment: Deployment) {
    deployment.run("CREATE TABLE processed (message_id VARCHAR(64) PRIMARY KEY)").await;
    deployment.write_config(&format!(
        r#"store.url = "{}"
        relay.mode = "competing"
        route = [{{ event_type = "*", destination = "main", key = "all" }}]
        {EVERY_SECOND}
        [destination.main]
        type = "embedded"
        path = "{}"
        queue = [{{ name = "all", bindings = ["all"] }}]
        [[consumer]]
        name = "points-award"
        source = "main"
        queue = "all"
        external = true
        applied = {{ table = "processed", key = "{{message_id}}" }}"#,
        deployment.store_url(),
        crate::harness::QUEUE_FILE
    ));
    let relay = Child::start("relay", &deployment.config, &[]);
    let empty = until(&deployment, |line| reason(line).contains("has no record")).await;
    assert_eq!(empty["verified_until"], Value::Null);
    deployment.run("INSERT INTO processed VALUES ('e-1'), ('e-3')").await;
    after_rounds(&deployment, 2).await;

    deployment.insert_event("ignored", "OrderViewed", "{}").await;
    pay(&deployment, 1..=3).await;
    purge_queue(&deployment).await;

    let line = until(&deployment, |line| line["overdue"] == 1 && line["waiting"] == 0).await;
    assert_eq!(line["unmatched"], 1);
    deployment.run("INSERT INTO processed VALUES ('e-2')").await;
    until(&deployment, |line| line["result"] == "unmatched").await;
    // Recent records can only have been lost, but old ones may have been cleaned up.
    deployment.run("DELETE FROM processed").await;
    until(&deployment, |line| line["overdue"] == 3).await;
    let aged = "UPDATE outbox_event SET created_at = {long_ago}; INSERT INTO processed VALUES ('e-1'), ('e-2'), ('e-3')";
    deployment.run(&format!("BEGIN IMMEDIATE; {aged}; COMMIT")).await;
    until(&deployment, |line| line["result"] == "unmatched" && line["waiting"] == 0).await;
    deployment.run("DELETE FROM processed").await;
    let cleaned = until(&deployment, |line| line["unmatched"] == 4).await;
    assert_eq!(cleaned["result"], "not_verified");
    drain(relay).await;
}

async fn accepted_pushes_without_markers_are_missing_after_the_processing_time_and_repaired_in_order(
    deployment: Deployment,
) {
    let handler = Handler::start().await;
    deployment.write_config(&format!(
        "store.url = '{}'\nrelay.mode = 'competing'\n{EVERY_SECOND}\n[[consumer]]\nname = 'points-award'\npush_to = '{}'\nprocessing_seconds = 600",
        deployment.store_url(),
        handler.url
    ));
    run_command(&["migrate"], &deployment.config).assert_success();
    let webhook_id = key_of(&EventId::stored("e-1"));
    let marker = format!("(consumer_name, business_key) VALUES ('points-award:pushed', '{webhook_id}')");
    deployment.run(&format!("INSERT INTO consumed_operation {marker}")).await;
    let run = Child::start("run", &deployment.config, &[]);
    until_idle(&deployment).await;

    for order in 1..=12 {
        deployment.insert_event_of(1, &format!("e-{order}"), "OrderPaid", "{}").await;
    }
    pay(&deployment, []).await;

    assert_eq!(after_rounds(&deployment, ROUNDS_FOR_A_VERDICT).await["waiting"], 11);
    drain(run).await;
    deployment.replace_in_config("processing_seconds = 600", "");
    let run = Child::start("run", &deployment.config, &[]);
    until(&deployment, |line| line["missing"] == 11).await;
    // The events have one aggregate, and the relay alone would push them all at once.
    let before = handler.ids().len();
    reconcile(&deployment, "--reported --repair --yes", 3);
    pay(&deployment, []).await;
    let in_order: Vec<_> = (2..=12).map(|order| key_of(&EventId::stored(format!("e-{order}")))).collect();
    assert_eq!(handler.ids()[before..], in_order);
    drain(run).await;
}

async fn what_cannot_be_checked_is_not_verified_and_delivery_goes_on(deployment: Deployment) {
    let status = || run_command(&["status", "--details"], &deployment.config);
    status().assert_stdout(0, &["points-award: not verified: no running process"]);
    deployment.append_config(EVERY_SECOND);
    deployment.run("ALTER TABLE consumed_operation RENAME TO hidden").await;
    let relay = Child::monitored("relay", &deployment.config, &[]);
    relay.until_logged(WAIT_LIMIT, "not verified: cannot read the consumer's records").await;
    pay(&deployment, [1]).await;
    relay.until_metric("consign_settles_total", "result=\"sent\"", |events| events == 1).await;
    relay.until_metric("consign_verified_timestamp_seconds", "points-award", |time| time == 0).await;
    deployment.run("ALTER TABLE hidden RENAME TO consumed_operation").await;
    relay.until_metric("consign_verified_timestamp_seconds", "points-award", |time| time > 0).await;
    drain(relay).await;

    deployment.append_config("[[outbox]]\non_sent = \"delete\"");
    let relay = Child::start("relay", &deployment.config, &[]);
    let deleting = until(&deployment, |line| reason(line).contains("deletes sent events")).await;
    assert_eq!(deleting["verified_until"], Value::Null);
    drain(relay).await;

    deployment.replace_in_config("verify_seconds = 1", "verify_seconds = 0");
    status().assert_stdout(0, &["points-award: not verified: verify_seconds is 0"]);
}

#[cfg(feature = "kafka")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn records_that_another_member_took_are_missing_and_repaired_despite_a_lag() {
    const AWARDS: &str = "SELECT COUNT(*) FROM consumed_operation WHERE consumer_name LIKE '%award'";
    let deployment = Deployment::kafka_example(&[("partitions = 3", "partitions = 1")]).await;
    deployment.append_config(EVERY_SECOND);
    let relay = Child::start("relay", &deployment.config, &[]);
    until_idle(&deployment).await;
    pay(&deployment, 1..=3).await;
    assert_eq!(after_rounds(&deployment, ROUNDS_FOR_A_VERDICT).await["waiting"], 3);
    pay(&deployment, [4]).await;

    let group = format!("{}-award", deployment.name);
    let stray = ["-X", "auto.offset.reset=earliest", "-c", "3", "-G", &group, &deployment.name];
    assert!(crate::harness::kafka::kcat(&stray).output().unwrap().status.success());

    until(&deployment, |line| line["missing"] == 3 && line["waiting"] == 1).await;
    reconcile(
        &deployment,
        &format!("--check {group} --reported --repair --yes --allow other-readers,out-of-order"),
        3,
    );
    let consumer = Child::start("consume", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, AWARDS, 4).await;
    until_verified(&deployment).await;
    assert_eq!(deployment.points(7).await, 40);
    drain(consumer).await;
    drain(relay).await;
}
