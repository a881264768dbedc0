//! `consign reconcile` expects what the config declares of an external consumer, and sends no event again that the
//! consumer may have applied.

use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::reconcile::{WORK, lines, reconcile};
use crate::harness::child::drain;
use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, QUEUE_FILE, WAIT_LIMIT, assert_contains};

const TABLE: &str = "applied = { table = 'done', key = '{id}' }";
const DECLARED: &str = "events = ['Paid', 'Refunded']";
const ROUTE: &str = "[[route]]\nevent_type = '*'\ndestination = 'main'\nkey = 'all'\n";
const CONSUMER: &str = "[[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'all'\nexternal = true\n";

fn common_config(deployment: &Deployment) -> String {
    format!(
        "store.url = '{}'\nrelay.mode = 'competing'\n{WORK}grace_seconds = 0\nverify_seconds = 1\n[destination.main]\ntype = 'embedded'\n\
         path = '{QUEUE_FILE}'\nqueue = [{{ name = 'all', bindings = ['all'] }}]\n",
        deployment.store_url()
    )
}

/// Returns a producer whose only queue belongs to an external consumer with these further keys.
async fn producer(keys: &str) -> Deployment {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.run("CREATE TABLE done (id TEXT PRIMARY KEY)").await;
    deployment.write_config(&format!("{}{ROUTE}{CONSUMER}{keys}", common_config(&deployment)));
    deployment
}

/// Inserts sent events with these ids and types, a minute apart.
async fn insert_sent(deployment: &Deployment, events: &[(&str, &str)]) {
    for (index, (id, event_type)) in events.iter().enumerate() {
        let minutes = events.len() - index;
        deployment
            .run(&format!(
                "INSERT INTO outbox_event (event_id, event_type, payload, status, created_at)
                 VALUES ('{id}', '{event_type}', '{{}}', 'SENT', datetime('now', '-{minutes} minutes'))"
            ))
            .await;
    }
}

async fn mark(deployment: &Deployment, key: &str, id: &str) {
    let row = format!("(consumer_name, business_key, event_id) VALUES ('billing', '{key}', '{id}')");
    deployment.run(&format!("INSERT INTO consumed_operation {row}")).await;
}

fn repair(deployment: &Deployment, flags: &str) -> Vec<String> {
    lines(&reconcile(deployment, &format!("--repair {flags}"), 3)["repairs"], &["key", "result", "hold"])
}

async fn until_verification(deployment: &Deployment, condition: impl Fn(&Value) -> bool) {
    let deadline = Instant::now() + 2 * WAIT_LIMIT;
    loop {
        let entry = run_command(&["status", "--json"], &deployment.config).json()["verification"][0].take();
        if condition(&entry) {
            return;
        }
        assert!(Instant::now() < deadline, "status still shows {entry}");
        sleep(Duration::from_millis(800)).await;
    }
}

/// Returns the running relay, once it has verified the events `e-1` to `e-3`, which have rows in `done`.
async fn verify_three_events(deployment: &Deployment) -> Child {
    deployment.run("INSERT INTO done VALUES ('e-1'), ('e-2'), ('e-3')").await;
    let relay = Child::start("relay", &deployment.config, &[]);
    until_verification(deployment, |entry| entry["checked_at"].is_string()).await;
    for number in 1..=3 {
        deployment.insert_event(&format!("e-{number}"), "Paid", "{}").await;
        until_verification(deployment, |entry| entry["matched"] == number).await;
    }
    relay
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_without_a_row_in_the_services_table_is_sent_only_if_allowed() {
    let deployment = producer(TABLE).await;
    insert_sent(&deployment, &[("late", "Paid"), ("cleaned", "Paid"), ("recent", "Paid")]).await;
    deployment.run("INSERT INTO done VALUES ('late'), ('recent')").await;

    assert_eq!(repair(&deployment, "--yes --force"), ["cleaned held applied-table"]);
    assert_eq!(deployment.count_status("SENT").await, 3);

    assert_eq!(repair(&deployment, "--yes --allow applied-table"), ["cleaned done -"]);
    assert_eq!(deployment.count_status("NEW").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_overdue_event_keeps_that_name_and_a_deleted_row_is_not_restored_with_it() {
    let deployment = producer(TABLE).await;
    let relay = verify_three_events(&deployment).await;
    deployment.insert_event("e-4", "Paid", "{}").await;
    deployment.until_sent(WAIT_LIMIT, 4).await;
    deployment.embedded_queue().run("DELETE FROM consign_queue_message").await;
    until_verification(&deployment, |entry| entry["overdue"] == 1).await;
    drain(relay).await;
    deployment.run("DELETE FROM done WHERE id = 'e-2'").await;

    let plan = run_command(&["reconcile", "--reported", "--repair"], &deployment.config);
    let found = reconcile(&deployment, "--reported", 3)["checks"][0]["discrepancies"][0].take();

    plan.assert_stdout(3, &["\noverdue ", "may still hold it", "--allow applied-table"]);
    assert!(!plan.mentions("nowhere") && !plan.mentions("add --yes"), "{}", plan.stdout);
    assert_eq!((found["kind"].as_str(), found["overdue"].as_bool()), (Some("missing"), Some(true)));
    assert_eq!(
        repair(&deployment, "--yes --allow applied-table"),
        ["e-2 held verified-before", "e-4 done -"]
    );
    assert_eq!(
        repair(&deployment, "--yes --allow applied-table,verified-before,out-of-order"),
        ["e-2 done -"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clean_up_is_no_loss_and_a_reported_event_that_was_verified_is_held_back() {
    let deployment = producer(&format!("{TABLE}\n{DECLARED}")).await;
    let relay = verify_three_events(&deployment).await;

    deployment.run("DELETE FROM done WHERE id = 'e-1'").await;
    assert_eq!(reconcile(&deployment, "", 0)["checks"][0]["unjudged"], 1);

    // A deletion of the newest row looks like a restore.
    deployment.run("INSERT INTO done VALUES ('e-1'); DELETE FROM done WHERE id = 'e-3'").await;
    deployment.embedded_queue().run("DELETE FROM consign_queue_message").await;
    until_verification(&deployment, |entry| entry["overdue"] == 1).await;
    drain(relay).await;
    assert_eq!(repair(&deployment, "--reported --yes --allow applied-table"), ["e-3 held verified-before"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_declared_type_is_expected_from_its_first_event_unless_only_ids_match() {
    let deployment = producer("").await;
    insert_sent(&deployment, &[("e-1", "Paid"), ("e-2", "Paid"), ("e-3", "Refunded")]).await;
    mark(&deployment, "e-2", "e-2").await;
    assert_eq!(reconcile(&deployment, "", 0)["checks"][0]["unjudged"], 2);

    deployment.append_config(&format!("\n{DECLARED}"));

    assert_eq!(repair(&deployment, ""), ["e-1 held before-records", "e-3 planned -"]);
    assert_eq!(repair(&deployment, "--allow before-records"), ["e-1 planned -", "e-3 planned -"]);
    deployment.run("UPDATE consumed_operation SET business_key = 'sale:2'").await;
    assert_eq!(reconcile(&deployment, "", 0)["checks"][0]["unmatched"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_of_another_service_gets_the_command_that_replays_it_there() {
    let deployment = producer("").await;
    insert_sent(&deployment, &[("e-1", "Paid"), ("a;b", "Paid")]).await;
    mark(&deployment, "e-1", "e-1").await;
    let common = common_config(&deployment);
    let shop = deployment.copy_config("shop.toml", |_| format!("{common}{ROUTE}"));
    let url = deployment.store_url();
    deployment
        .write_config(&format!("{common}{CONSUMER}[database.shop]\nconfig = 'shop.toml'\nurl = '{url}'"));

    let plan = run_command(&["reconcile", "--repair", "--yes"], &deployment.config);

    plan.assert_stdout(3, &["1 held (other-service)", "in service shop:"]);
    assert_eq!(deployment.count_status("NEW").await, 0);
    let command = plan.stdout.lines().last().unwrap();
    assert_contains(command, &["consign replay --config", shop.to_str().unwrap(), "--id 'a;b'"]);
    let arguments: Vec<&str> =
        command.split_whitespace().skip(1).map(|word| word.trim_matches('\'')).collect();
    crate::harness::command::run_without_config(&arguments).assert_success();
    assert_eq!(deployment.count_status("NEW").await, 1);
}

#[cfg(feature = "kafka")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn a_record_of_a_compacted_topic_is_superseded_by_a_later_one_that_was_applied() {
    let deployment = Deployment::kafka_example(&[]).await;
    let name = format!("{}-award", deployment.name);
    deployment.append_config(&format!("{WORK}grace_seconds = 0"));
    deployment.run(include_str!("../../../../../examples/points/schema.postgres.sql")).await;
    crate::harness::command::set_up(&deployment.config);
    for order in 1..=4 {
        deployment.insert_payment(&format!("e-{order}"), order, 7, 10).await;
    }
    deployment
        .run(&format!(
            "UPDATE outbox_event SET status = 'SENT'; UPDATE outbox_event SET aggregate_id = 1 WHERE event_id <> 'e-2';
             INSERT INTO consumed_operation (consumer_name, business_key, event_id, user_id, amount)
             VALUES ('{name}', 'order:3:paid', 'e-3', 7, 10)"
        ))
        .await;
    let missing = || {
        lines(
            &reconcile(&deployment, &format!("--check {name}"), 3)["checks"][0]["discrepancies"],
            &["event_id"],
        )
    };
    assert_eq!(missing(), ["e-1", "e-2", "e-4"]);

    deployment.replace_in_config("partitions = 3", "partitions = 3\ncompacted = true");

    assert_eq!(missing(), ["e-2", "e-4"]);
}
