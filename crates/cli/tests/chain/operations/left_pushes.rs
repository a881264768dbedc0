//! A consumer that no longer has `push_to`, while some of its pushes have not succeeded.

use consign_testkit::waiting::wait_until;

use super::pushes::{Handler, SENT_PUSHES, pushing};
use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command, run_trace};
use crate::harness::{Child, Database, Deployment, WAIT_LIMIT};

const PUSHES: &str = "SELECT COUNT(*) FROM outbox_event WHERE destination = 'billing'";
const MARKED: &str = "SELECT COUNT(*) FROM consumed_operation WHERE consumer_name = 'billing'";
const CONFIRM: [&str; 3] = ["confirm", "--consumer", "billing"];
const CONFIRM_UNAPPLIED: [&str; 4] = ["confirm", "--consumer", "billing", "--unapplied"];
const STATEMENT: &str =
    "key = '{event_id}'\ncompare = []\nstatement = [{ sql = 'INSERT INTO invoice VALUES (:event_id)' }]";

/// Leaves a sent and a rejected push, a waiting one that is in doubt, and a dead one that the handler has applied.
/// Then replaces `push_to`.
async fn after_failed_pushes(database: Database, handling: &str) -> Deployment {
    let handler = Handler::start().await;
    let deployment = pushing(database, &handler, "").await;
    deployment.insert_event("sent", "Billed", "{}").await;
    deployment.insert_event("dead", "Billed", r#"["reject"]"#).await;
    deployment.insert_event("applied", "Billed", r#"["reject"]"#).await;
    let program = Child::start("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, &format!("{PUSHES} AND status = 'DEAD'"), 2).await;
    deployment.until(WAIT_LIMIT, SENT_PUSHES, 1).await;
    deployment.insert_event("waiting", "Billed", r#"["fail", "later"]"#).await;
    wait_until("the handler has failed", async || !handler.bodies(500).is_empty()).await;
    drain(program).await;

    deployment
        .run(
            "INSERT INTO consumed_operation (consumer_name, business_key, event_id)
             SELECT 'billing:pushed', 'sale:1', event_id FROM outbox_event WHERE business_key = 'applied'",
        )
        .await;
    deployment.replace_in_config(&format!("push_to = '{}'", handler.url), handling);
    deployment
}

async fn failed_pushes_are_applied_once_by_the_new_statements(database: Database) {
    let deployment = after_failed_pushes(database, STATEMENT).await;
    let config = &deployment.config;
    deployment.run("CREATE TABLE invoice (event_id TEXT)").await;
    run_command(&["run", "--until-idle"], config).assert_stderr(2, &["no longer has push_to"]);

    run_command(&CONFIRM, config).assert_stderr(1, &["discarded 2 of", "may have applied 1 more"]);
    assert_eq!(deployment.number(&format!("{MARKED} AND business_key = 'waiting'")).await, 1);
    run_command(&["run", "--until-idle"], config).assert_stderr(2, &["no longer has push_to"]);
    run_command(&CONFIRM_UNAPPLIED, config).assert_stdout(0, &["discarded 1 pushed message"]);
    for id in ["sent", "dead", "applied", "waiting"] {
        run_command(&["replay", "--id", id], config).assert_success();
    }
    run_command(&["run", "--until-idle"], config).assert_success();

    let invoices = "SELECT COUNT(*) FROM invoice";
    assert_eq!(deployment.number(invoices).await, 2);
    assert_eq!(deployment.number(&format!("{invoices} WHERE event_id IN ('dead', 'waiting')")).await, 2);
    run_command(&CONFIRM, config).assert_stdout(0, &["no unconfirmed change"]);
    assert_eq!(deployment.number(MARKED).await, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_pushes_are_applied_once_on_sqlite() {
    failed_pushes_are_applied_once_by_the_new_statements(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn failed_pushes_are_applied_once_on_postgres() {
    failed_pushes_are_applied_once_by_the_new_statements(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn failed_pushes_are_applied_once_on_mysql() {
    failed_pushes_are_applied_once_by_the_new_statements(Database::MySql).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_marker_of_a_failed_push_is_left_for_the_services_own_loop() {
    let deployment = after_failed_pushes(Database::Sqlite, "external = true").await;
    let config = &deployment.config;
    run_command(&["run", "--until-idle"], config).assert_stderr(2, &["no longer has push_to"]);
    assert!(doctor_finding(config, "consumer-changed").is_some());

    run_command(&CONFIRM_UNAPPLIED, config).assert_success();

    assert_eq!(doctor_finding(config, "consumer-changed"), None);
    assert_eq!(deployment.number(MARKED).await, 2);
    assert_eq!(deployment.number(&format!("{MARKED} AND business_key IN ('sent', 'applied')")).await, 2);
    run_trace(&["dead"], config).assert_stdout(3, &["no marker of dead"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_in_doubt_that_the_operator_discards_keeps_its_marker_and_a_repair_sends_the_others() {
    let deployment = after_failed_pushes(Database::Sqlite, STATEMENT).await;
    let config = &deployment.config;
    deployment.run("CREATE TABLE invoice (event_id TEXT)").await;
    run_command(&CONFIRM, config).assert_stderr(1, &["`consign dead discard`"]);

    run_command(&["dead", "discard", "--all", "--yes"], config).assert_success();
    run_command(&CONFIRM_UNAPPLIED, config).assert_stdout(0, &["no unconfirmed change"]);
    // All events have one aggregate.
    let repair = ["reconcile", "--repair", "--yes", "--grace", "0s", "--allow", "out-of-order"];
    run_command(&repair, config).assert_stdout(3, &["repairs: 1 done"]);
    run_command(&["run", "--until-idle"], config).assert_success();

    assert_eq!(deployment.number("SELECT COUNT(*) FROM invoice").await, 1);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM invoice WHERE event_id = 'dead'").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_behind_a_long_backlog_is_found() {
    let deployment = after_failed_pushes(Database::Sqlite, "external = true").await;
    deployment.run("DELETE FROM outbox_event WHERE status = 'DEAD'").await;
    deployment
        .run(
            "WITH RECURSIVE number(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM number WHERE n < 6000)
             INSERT INTO outbox_event (event_id, event_type, payload) SELECT 'old-' || n, 'Billed', '{}' FROM number",
        )
        .await;

    run_command(&["run", "--until-idle"], &deployment.config).assert_stderr(2, &["no longer has push_to"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_consumer_that_had_push_to_waits_for_a_locked_outbox() {
    let deployment = after_failed_pushes(Database::Postgres, STATEMENT).await;
    deployment.run("CREATE TABLE invoice (event_id TEXT)").await;
    let lock = deployment.postgres().pool.begin_with("BEGIN; LOCK TABLE outbox_event").await.unwrap();

    let program = Child::start("consume", &deployment.config, &[]);

    program.until_logged(WAIT_LIMIT, "trying again before the start").await;
    lock.rollback().await.unwrap();
    program.until_logged(WAIT_LIMIT, "no longer has push_to").await;
}
