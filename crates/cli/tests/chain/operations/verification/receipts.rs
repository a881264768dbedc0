//! A push handler that names its result and its key in each answer, as the client packages do.

use consign_core::effect::key_of;
use consign_core::event::EventId;

use super::super::on_each_database;
use super::super::push_policy::deploy;
use super::super::pushes::Handler;
use super::super::reconcile::{lines, reconcile};
use super::{EVERY_SECOND, pay, until, until_idle};
use crate::harness::command::{lists_problem, run_command};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

on_each_database! {
    a_duplicate_names_its_original_and_a_lost_effect_is_missing_and_repaired
    an_unsent_push_is_found_by_its_id_and_by_the_key_of_its_failure
}

async fn deploy_verified(database: Database, handler: &Handler) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deploy(&deployment, handler, "", EVERY_SECOND);
    deployment
}

fn push_of(event: &str) -> String {
    key_of(&EventId::stored(event))
}

async fn mark(deployment: &Deployment, key: &str, event: &str) {
    let values = format!("('app:pushed', '{key}', '{}')", push_of(event));
    deployment
        .run(&format!(
            "INSERT INTO consumed_operation (consumer_name, business_key, event_id) VALUES {values}"
        ))
        .await;
}

/// Sends an event of sale 1 whose handler answers with `result` and `key`.
async fn send(deployment: &Deployment, event: &str, key: &str, result: &str) {
    deployment.insert_event_of(1, event, "Sold", &format!(r#"["key:{key}","result:{result}"]"#)).await;
    pay(deployment, []).await;
}

#[track_caller]
fn assert_traced(deployment: &Deployment, name: &str, code: i32, first_line: &str, parts: &[&str]) {
    let traced = run_command(&["trace", name], &deployment.config).unwrapped();
    traced.assert_stdout(code, parts);
    assert!(traced.stdout.starts_with(first_line), "{}", traced.stdout);
}

async fn a_duplicate_names_its_original_and_a_lost_effect_is_missing_and_repaired(database: Database) {
    let handler = Handler::start().await;
    let deployment = deploy_verified(database, &handler).await;
    let run = Child::monitored("run", &deployment.config, &[]);
    // The key has more bytes than its columns have characters.
    let key = format!("sale:42 {}", "单".repeat(100));
    let encoded = format!("sale:42%20{}", "%E5%8D%95".repeat(100));
    mark(&deployment, &key, "first").await;
    mark(&deployment, "sale:44", "lost").await;
    until_idle(&deployment).await;

    send(&deployment, "first", &encoded, "applied").await;
    send(&deployment, "again", &encoded, "duplicate").await;
    send(&deployment, "ignored", "", "skipped").await;
    send(&deployment, "lost", "sale:44", "applied").await;
    deployment.redate_markers().await;

    until(&deployment, |line| line["result"] == "verified" && line["matched"] == 4).await;
    assert!(!lists_problem(&deployment.config, "events-unverified"));
    assert_traced(
        &deployment,
        "again",
        0,
        "again: done",
        &[&format!("a duplicate of first, which applied {key}")],
    );
    assert_traced(&deployment, "ignored", 0, "ignored: nothing is pending", &["type has no handler"]);
    assert_traced(&deployment, &key, 0, "2 traces", &["first: done", "again: done"]);
    let client = Client::of(&run).await;
    for name in ["sale:44".to_owned(), push_of("lost")] {
        assert_traced(&deployment, &name, 0, "lost: done, applied by app", &["sale:44 was applied"]);
        assert_eq!(client.get(&format!("/search?q={name}")).await.header("location"), "/event?id=lost");
    }

    deployment.run("DELETE FROM consumed_operation WHERE business_key = 'sale:44'").await;

    assert_traced(&deployment, "sale:44", 3, "lost: not done", &["sale:44 is not applied"]);
    assert_contains(
        &client.get("/search?q=1").await.body,
        &["app: applied", "app: skipped", "app: no record"],
    );
    let repaired = reconcile(&deployment, "--check app --grace 0s --repair --yes", 3);
    assert_eq!(lines(&repaired["repairs"], &["key", "result"]), ["sale:44 done"]);
    pay(&deployment, []).await;
    assert_eq!(handler.ids()[4..], [push_of("lost")]);
}

async fn an_unsent_push_is_found_by_its_id_and_by_the_key_of_its_failure(database: Database) {
    let handler = Handler::start().await;
    let deployment = deploy_verified(database, &handler).await;
    deployment.insert_event_of(1, "failing", "Sold", r#"["fail","key:sale:1","result:error"]"#).await;
    deployment.insert_event_of(2, "rejected", "Sold", r#"["reject","key:sale:2","result:rejected"]"#).await;
    deployment.insert_event_of(3, "given-up", "Sold", r#"["reject","key:sale:3","result:given-up"]"#).await;

    assert_traced(&deployment, &push_of("failing"), 3, "failing: not done", &[]);
    assert_traced(&deployment, "sale:1", 3, "sale:1: not known yet", &["trace the event's id"]);
    let dashboard = Child::monitored("dashboard", &deployment.config, &[]);
    let page = Client::of(&dashboard).await.get("/search?q=sale:1").await.body;
    assert!(page.contains("Not known yet") && !page.contains("Nothing was found"), "{page}");

    let _run = Child::start("run", &deployment.config, &[]);

    deployment.until_status(WAIT_LIMIT, "DEAD", 2).await;
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_effect_doubt WHERE reference = 'sale:1'", 1)
        .await;
    for (key, event) in [("sale:1", "failing"), ("sale:2", "rejected"), ("sale:3", "given-up")] {
        assert_traced(&deployment, key, 3, &format!("{event}: not done"), &[key]);
    }
    assert_traced(&deployment, "sale:4", 3, "sale:4: not found", &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_success_without_a_receipt_is_not_applied_until_its_replay_has_one() {
    let handler = Handler::start().await;
    let deployment = deploy_verified(Database::Sqlite, &handler).await;
    let _run = Child::start("run", &deployment.config, &[]);
    mark(&deployment, "sale:1", "first").await;
    until_idle(&deployment).await;
    send(&deployment, "first", "sale:1", "applied").await;

    send(&deployment, "stubbed", "sale:1", "duplicate-").await;

    until(&deployment, |line| line["matched"] == 1 && line["missing"] == 1).await;
    assert_traced(&deployment, "stubbed", 3, "stubbed: unknown", &["without the Consign-Result"]);

    // The payload decides this handler's answer, so a row that has no digest stands for the same request.
    deployment
        .run("UPDATE outbox_event SET payload = REPLACE(payload, 'duplicate-', 'duplicate'); UPDATE consign_effect_result SET digest = NULL")
        .await;
    reconcile(&deployment, "--reported --repair --yes", 3);

    until(&deployment, |line| line["result"] == "verified").await;
    assert_traced(&deployment, "stubbed", 0, "stubbed: done", &["a duplicate of first"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn losses_are_reported_once_a_handler_has_begun_to_give_receipts() {
    let handler = Handler::start().await;
    let deployment = deploy_verified(Database::Sqlite, &handler).await;
    let _run = Child::start("run", &deployment.config, &[]);
    mark(&deployment, "sale:1", "old").await;
    until_idle(&deployment).await;
    send(&deployment, "old", "", "").await;
    until(&deployment, |line| line["matched"] == 1).await;

    send(&deployment, "lost", "sale:2", "applied").await;

    until(&deployment, |line| line["missing"] == 1).await;
}
