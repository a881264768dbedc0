//! A consumer that no longer has `push_to`, while some of its pushes have not succeeded.

use super::pushes::{Handler, SENT_PUSHES, pushing};
use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command, run_trace};
use crate::harness::{Child, Database, Deployment, WAIT_LIMIT};

const PUSHES: &str = "SELECT COUNT(*) FROM outbox_event WHERE destination = 'billing'";
const MARKED: &str = "SELECT COUNT(*) FROM consumed_operation WHERE consumer_name = 'billing'";

/// Leaves a sent, a dead and a waiting push, and a dead one that the handler has applied. Then replaces `push_to`.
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
    deployment.until(WAIT_LIMIT, PUSHES, 4).await;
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
    let statement =
        "key = '{event_id}'\ncompare = []\nstatement = [{ sql = 'INSERT INTO invoice VALUES (:event_id)' }]";
    let deployment = after_failed_pushes(database, statement).await;
    let config = &deployment.config;
    deployment.run("CREATE TABLE invoice (event_id TEXT)").await;
    run_command(&["run", "--until-idle"], config).assert_stderr(2, &["no longer has push_to"]);

    run_command(&["confirm", "--consumer", "billing"], config)
        .assert_stdout(0, &["discarded 3 pushed messages"]);
    for id in ["sent", "dead", "applied", "waiting"] {
        run_command(&["replay", "--id", id], config).assert_success();
    }
    run_command(&["run", "--until-idle"], config).assert_success();

    let invoices = "SELECT COUNT(*) FROM invoice";
    assert_eq!(deployment.number(invoices).await, 2);
    assert_eq!(deployment.number(&format!("{invoices} WHERE event_id IN ('dead', 'waiting')")).await, 2);
    run_command(&["confirm", "--consumer", "billing"], config).assert_stdout(0, &["no unconfirmed change"]);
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

    run_command(&["confirm", "--consumer", "billing"], config).assert_success();

    assert_eq!(doctor_finding(config, "consumer-changed"), None);
    assert_eq!(deployment.number(MARKED).await, 2);
    assert_eq!(deployment.number(&format!("{MARKED} AND business_key IN ('sent', 'applied')")).await, 2);
    run_trace(&["dead"], config).assert_stdout(3, &["no marker of dead"]);
}
