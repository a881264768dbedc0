//! The records of a push handler: many markers under its own keys, a table of its own, or none at all.

use consign_core::effect::key_of;
use consign_core::event::EventId;
use serde_json::json;

use super::super::pushes::{Handler, pushing};
use super::super::reconcile::reconcile;
use super::super::{on_both, on_postgres, on_sqlite};
use super::{EVERY_SECOND, after_rounds, pay, reason, until, until_idle, use_external_consumer};
use crate::harness::child::drain;
use crate::harness::command::{run_command, run_json, until_listed};
use crate::harness::events::numbers_table;
use crate::harness::{Child, Database, Deployment, WAIT_LIMIT, assert_contains};

on_both! {
    a_new_marker_table_stays_verified_with_many_markers;
    full:
    an_existing_table_without_the_index_is_a_warning_until_its_statement_has_run
}
on_postgres! {
    an_existing_table_without_the_index_is_a_warning_until_its_statement_has_run
}
on_sqlite! {
    a_push_to_a_named_destination_is_traced_in_the_handlers_table
    an_external_consumer_without_records_is_not_verified
}

const MARK: &str = "INSERT INTO consumed_operation (consumer_name, business_key, event_id)";

/// Replaces the config with one whose consumer pushes without a queue, and migrates.
fn push_directly(deployment: &Deployment, push_to: &str, rest: &str) {
    deployment.write_config(&format!(
        "store.url = '{}'\nrelay.mode = 'competing'\n{EVERY_SECOND}\n[[consumer]]\nname = 'points-award'\npush_to = '{push_to}'\n{rest}",
        deployment.store_url()
    ));
    run_command(&["migrate"], &deployment.config).assert_success();
}

/// Adds more markers than a round searches without an index.
async fn add_old_markers(deployment: &Deployment) {
    deployment.run(&numbers_table(2100)).await;
    deployment.run(&format!("{MARK} SELECT 'points-award:pushed', n, n FROM numbers")).await;
}

/// Pushes an event that the handler records under a key of its own.
async fn pay_and_mark(deployment: &Deployment, order: u32) {
    let push = key_of(&EventId::stored(format!("e-{order}")));
    deployment.run(&format!("{MARK} VALUES ('points-award:pushed', 'order:{order}', '{push}')")).await;
    pay(deployment, [order]).await;
}

#[track_caller]
fn assert_traced(deployment: &Deployment, event: &str, code: i32, parts: &[&str]) {
    run_command(&["trace", event], &deployment.config).unwrapped().assert_stdout(code, parts);
}

async fn a_new_marker_table_stays_verified_with_many_markers(deployment: Deployment) {
    let handler = Handler::start().await;
    deployment.run("DROP TABLE consumed_operation").await;
    push_directly(&deployment, &handler.url, "");
    add_old_markers(&deployment).await;
    let run = Child::start("run", &deployment.config, &[]);
    until_idle(&deployment).await;

    pay_and_mark(&deployment, 1).await;
    pay(&deployment, [2]).await;

    until(&deployment, |line| line["matched"] == 1 && line["unmatched"] == 1).await;
    run_command(&["status"], &deployment.config)
        .unwrapped()
        .assert_stdout(0, &["pushes without a marker: 1"]);
    drain(run).await;
    deployment.redate_markers().await;
    assert_traced(&deployment, "e-1", 0, &["done, applied by points-award"]);
    assert_traced(&deployment, "e-2", 0, &["nothing is pending", "a duplicate or was lost"]);

    deployment
        .run("UPDATE consumed_operation SET fingerprint = 'partial:0f' WHERE business_key = 'order:1'")
        .await;
    assert_traced(&deployment, "e-1", 3, &["order:1 was partly applied"]);
}

async fn an_existing_table_without_the_index_is_a_warning_until_its_statement_has_run(
    deployment: Deployment,
) {
    let handler = Handler::start().await;
    push_directly(&deployment, &handler.url, "");
    let run = Child::start("run", &deployment.config, &[]);
    until_idle(&deployment).await;
    pay_and_mark(&deployment, 1).await;
    until(&deployment, |line| line["matched"] == 1).await;
    deployment.redate_markers().await;
    assert_traced(&deployment, "e-1", 0, &["done, applied by points-award"]);

    add_old_markers(&deployment).await;
    pay_and_mark(&deployment, 2).await;
    pay(&deployment, [3]).await;
    until(&deployment, |line| line["unmatched"].as_u64() >= Some(2) && line["waiting"] == 0).await;
    // The next process has no push to look up, and must still name the index as the cause.
    drain(run).await;
    let run = Child::start("run", &deployment.config, &[]);
    after_rounds(&deployment, 2).await;

    let warning = until_listed(&deployment.config, "events-unverified").await;
    let (_, statement) = warning["text"].as_str().unwrap().split_once(", run ").unwrap();
    assert_eq!(statement.contains("CONCURRENTLY"), deployment.store_url().starts_with("postgres"));
    run_command(&["status"], &deployment.config).unwrapped().assert_stdout(0, &["PROBLEMS", statement]);
    assert_traced(&deployment, "e-2", 0, &[statement]);

    deployment.run(statement).await;

    until(&deployment, |line| line["matched"] == 2 && line["unmatched"] == 1).await;
    let status = run_command(&["status"], &deployment.config).unwrapped();
    status.assert_stdout(0, &["pushes without a marker: 1"]);
    assert!(!status.mentions("INDEX"), "{}", status.stdout);
    drain(run).await;
}

async fn a_push_to_a_named_destination_is_traced_in_the_handlers_table(deployment: Deployment) {
    let handler = Handler::start().await;
    deployment.run("CREATE TABLE done (id TEXT PRIMARY KEY); INSERT INTO done VALUES ('e-1')").await;
    let destination = format!(
        "[destination.app]\ntype = 'http'\nurl = '{}'\nduplicates = 'harmless'\nallow_networks = ['127.0.0.0/8']",
        handler.url
    );
    push_directly(
        &deployment,
        "app",
        &format!("applied = {{ table = 'done', key = '{{id}}' }}\n{destination}"),
    );
    let run = Child::start("run", &deployment.config, &[]);

    pay(&deployment, 1..=2).await;

    drain(run).await;
    deployment.redate_markers().await;
    assert_traced(&deployment, "e-1", 0, &["done, applied by points-award"]);
    assert_traced(&deployment, "e-2", 0, &["nothing is pending", "table has no row"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn declaring_that_a_webhook_keeps_no_records_ends_its_warning_and_keeps_its_queue_verified() {
    let handler = Handler::start().await;
    let deployment = pushing(Database::Sqlite, &handler, "keeps_records = true").await;
    deployment.append_config(EVERY_SECOND);
    let run = Child::start("run", &deployment.config, &[]);
    until_idle(&deployment).await;
    pay(&deployment, [1]).await;
    assert_contains(
        &until_listed(&deployment.config, "events-unverified").await.to_string(),
        &["keeps_records"],
    );
    drain(run).await;

    deployment.replace_in_config("keeps_records = true", "keeps_records = false");
    let run = Child::start("run", &deployment.config, &[]);
    pay(&deployment, [2]).await;
    deployment.until_sent(WAIT_LIMIT, 4).await;

    until(&deployment, |line| line["matched"] == 2).await;
    let status = run_json(&["status"], &deployment.config, 0);
    assert!(!status["runtime_problems"].to_string().contains("events-unverified"), "{status}");
    assert_eq!(status["verification"][1]["result"], "not_verified");
    drain(run).await;
    assert_traced(&deployment, "e-2", 0, &["nothing is pending", "keeps no records"]);
    let check = &reconcile(&deployment, "--check billing --grace 0s", 0)["checks"][0];
    assert_contains(check["not_verified"].as_str().unwrap(), &["keeps no records"]);
}

async fn an_external_consumer_without_records_is_not_verified(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    deployment.replace_in_config(
        r#"applied = { table = "processed", key = "{message_id}" }"#,
        "keeps_records = false",
    );
    deployment.insert_payment("e-1", 1, 7, 10).await;
    deployment.run("UPDATE outbox_event SET status = 'SENT'").await;

    let status = run_json(&["status"], &deployment.config, 0);

    assert_contains(reason(&status["verification"][0]), &["keeps no records"]);
    assert_eq!(status["runtime_problems"], json!([]));
    for flags in ["--grace 0s", "--reported"] {
        assert_eq!(
            reconcile(&deployment, flags, 0)["checks"][0]["not_verified"],
            status["verification"][0]["reason"]
        );
    }
    assert_traced(&deployment, "e-1", 3, &["unknown", "keeps no records"]);
}
