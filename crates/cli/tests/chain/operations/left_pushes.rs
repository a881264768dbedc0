//! A consumer that no longer has `push_to`, while some of its pushes have not succeeded.

use consign_testkit::waiting::{wait_for, wait_until};
use sqlx::{Postgres, Transaction};

use super::pushes::{Handler, SENT_PUSHES, pushing};
use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command, run_trace};
use crate::harness::events::numbers_table;
use crate::harness::{Child, Database, Deployment, WAIT_LIMIT};

const PUSHES: &str = "SELECT COUNT(*) FROM outbox_event WHERE destination = 'billing'";
const MARKED: &str = "SELECT COUNT(*) FROM consumed_operation WHERE consumer_name = 'billing'";
const CONFIRM: [&str; 3] = ["confirm", "--consumer", "billing"];
const CONFIRM_UNAPPLIED: [&str; 4] = ["confirm", "--consumer", "billing", "--unapplied"];
const LOCK: &str = "LOCK TABLE outbox_event";
const WAITING: &str = "FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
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

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn the_search_continues_from_its_position_after_a_timeout() {
    const FAILED: &str = "trying again before the start";
    let deployment = after_failed_pushes(Database::Postgres, STATEMENT).await;
    deployment
        .run(&format!(
            "CREATE TABLE invoice (event_id TEXT); {}
             INSERT INTO outbox_event (event_id, event_type, payload, available_at)
             SELECT 'old-' || n, 'Billed', '{{}}', {{long_ago}} FROM numbers",
            numbers_table(6000)
        ))
        .await;
    let mut lock = deployment.postgres().hold(LOCK).await;
    let program = Child::start("consume", &deployment.config, &[]);

    // Each page of the search begins with a statement that has an OFFSET.
    let is_second_page =
        |statement: &str| statement.contains("OFFSET") && statement.contains("\"event_id\") > (");
    while !is_second_page(&blocked_statement(&deployment).await) {
        lock = let_one_statement_pass(&deployment, lock).await;
    }
    let failures = program.log().matches(FAILED).count();
    wait_until("the search times out", async || program.log().matches(FAILED).count() > failures).await;

    let mut statement = blocked_statement(&deployment).await;
    while !statement.contains("OFFSET") {
        lock = let_one_statement_pass(&deployment, lock).await;
        statement = blocked_statement(&deployment).await;
    }
    assert!(is_second_page(&statement), "the search has begun anew: {statement}");
    lock.rollback().await.unwrap();
    program.until_logged(WAIT_LIMIT, "no longer has push_to").await;
}

/// Returns the latest statement of consign that waits for a lock.
async fn blocked_statement(deployment: &Deployment) -> String {
    let select = format!("SELECT query {WAITING} AND query <> '{LOCK}' ORDER BY query_start DESC");
    wait_for("a statement waits for the table", async || deployment.lines(&select).await.into_iter().next())
        .await
}

/// Queues a second lock behind the blocked statement, releases the first, and returns the second.
async fn let_one_statement_pass(
    deployment: &Deployment,
    lock: Transaction<'static, Postgres>,
) -> Transaction<'static, Postgres> {
    let release = async {
        deployment.until(WAIT_LIMIT, &format!("SELECT COUNT(*) {WAITING} AND query = '{LOCK}'"), 1).await;
        lock.rollback().await.unwrap();
    };
    tokio::join!(deployment.postgres().hold(LOCK), release).0
}
