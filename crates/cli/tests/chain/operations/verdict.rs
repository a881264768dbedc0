//! The first line of `status`: ordinary use is OK, a read-only database is not, and one cause counts once.

use std::path::Path;

use consign_core::failure::FailureReason;
use consign_testkit::postgres::TestDatabase;
use consign_testkit::servers::closed_port;
use sqlx::{AssertSqlSafe, raw_sql};

use crate::harness::command::{doctor_finding, run_command, run_json, set_up, until_listed};
use crate::harness::{Child, Database, Deployment, WAIT_LIMIT};
use crate::source_relays;

const OK: &[&str] = &["OK: no problem found"];
const ONE_ERROR: &str = "PROBLEMS: 1 error, 0 warnings";
const READ_ONLY: &str = "SET default_transaction_read_only = on";

#[tokio::test(flavor = "multi_thread")]
async fn a_reminder_for_next_month_is_a_finding_of_doctor_only() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.insert_payment("reminder", 1, 7, 10).await;
    deployment
        .run("UPDATE outbox_event SET available_at = strftime('%Y-%m-%d %H:%M:%f', 'now', '+30 days')")
        .await;

    run_command(&["status"], &deployment.config).assert_stdout(0, OK);
    assert!(doctor_finding(&deployment.config, "outbox-due-far").is_some());
}

/// Changes the defaults of new sessions, in a transaction that can write whatever they are.
async fn alter(database: &TestDatabase, change: &str) {
    let change = change.replace("{database}", &format!("DATABASE {:?}", database.name));
    raw_sql(AssertSqlSafe(format!("BEGIN READ WRITE; ALTER {change}; COMMIT")))
        .execute(&database.pool)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_read_only_database_is_a_problem_but_a_read_only_role_or_a_reconciled_replica_is_not() {
    let deployment = Deployment::on_postgres_and_embedded().await;
    let config = &deployment.config;
    let database = deployment.postgres();
    deployment.switch_mode("exclusive").await;
    let checks = deployment.write_file(
        "checks.toml",
        &format!(
            "store.url = '{}'\n[[reconcile.check]]\nname = 'same'\n\
         left = {{ table = 'points_account', key = '{{user_id}}' }}\n\
         right = {{ table = 'points_account', key = '{{user_id}}' }}",
            deployment.store_url()
        ),
    );
    set_up(config);
    set_up(&checks);
    let status = |config: &Path| run_command(&["status"], config);

    alter(database, &format!("ROLE CURRENT_USER IN {{database}} {READ_ONLY}")).await;
    assert!(doctor_finding(config, "server-read-only").is_some());
    status(config).assert_stdout(0, OK);

    alter(database, &format!("{{database}} {READ_ONLY}")).await;
    status(config).assert_stdout(0, &[ONE_ERROR, "[store]: the database is read-only"]);
    status(&checks).assert_stdout(0, OK);

    alter(database, "ROLE CURRENT_USER IN {database} RESET default_transaction_read_only").await;
    let insert = "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload) VALUES ('e-1', 1, 'OrderCreated', '{}')";
    deployment.run(&format!("BEGIN READ WRITE; {insert}; COMMIT")).await;
    status(config).assert_stdout(0, &[ONE_ERROR, "read-only"]);

    alter(database, "{database} RESET default_transaction_read_only").await;
    status(config).assert_stdout(0, &[ONE_ERROR, "no relay is the leader"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_read_only_shard_is_a_problem_of_its_own_outbox() {
    let deployment = Deployment::on_postgres_and_embedded().await;
    let config = &deployment.config;
    let shard = TestDatabase::new().await;
    deployment
        .append_config(&format!("[[outbox]]\nname = 'eu'\n[[outbox]]\nname = 'us'\nurl = '{}'", shard.url()));
    set_up(config);

    alter(&shard, &format!("{{database}} {READ_ONLY}")).await;

    run_command(&["status"], config)
        .assert_stdout(0, &[ONE_ERROR, "outbox \"us\": the database is read-only"]);
    run_command(&["status", "--outbox", "eu"], config).assert_stdout(0, OK);
    alter(&shard, "{database} RESET default_transaction_read_only").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_wrong_broker_login_is_one_problem_and_a_dead_event_is_another() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    let config = &deployment.config;
    deployment.switch_mode("exclusive").await;
    set_up(config);
    let url = deployment.broker.url();
    deployment.replace_in_config(&url, &url.replace('@', "-mistaken@"));
    deployment.insert_payment("dead", 1, 7, 10).await;
    deployment.run("UPDATE outbox_event SET status = 'DEAD'").await;
    deployment.insert_payment("waiting", 2, 7, 10).await;

    let _program = Child::monitored("run", config, &[]);
    for code in ["destination-unavailable", "consumer-cannot-read", "process-unready", "lookup-failed"] {
        until_listed(config, code).await;
    }

    let text = run_command(&["status"], config).stdout;
    let headlines: Vec<&str> =
        text.lines().filter(|line| line.starts_with("error: ") || line.starts_with("warning: ")).collect();
    assert_eq!(headlines.len(), 2, "{text}");
    assert_eq!(headlines[0], "error: destination main: it is not accepting messages");
    assert!(headlines[1].ends_with("1 dead event") && text.contains("\n  also: "), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_binding_is_one_problem_for_tried_and_untried_events() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let config = &deployment.config;
    let tried = FailureReason::Unroutable("312 no queue is bound").to_string();
    let untried = FailureReason::RouteOpen(&tried).to_string();
    for (id, error) in [("tried", &tried), ("untried", &untried)] {
        deployment.insert_event(id, "OrderShipped", "{}").await;
        let error = error.replace('\'', "''");
        deployment.run(&format!(
            "UPDATE outbox_event SET last_error = '{error}', created_at = '2020-01-01 00:00:00.000' WHERE event_id = '{id}'"
        )).await;
    }

    assert_eq!(run_json(&["status"], config, 0)["runtime_problems"].as_array().unwrap().len(), 2);
    run_command(&["status"], config).assert_stdout(0, &[ONE_ERROR, "`bindings`", "\n  also: "]);
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_wait_in_a_pollers_table_are_reported_under_its_name() {
    let deployment = source_relays::deploy(Database::Sqlite).await;
    let config =
        source_relays::write_config(&deployment, "outbox", "retry", "pending = { sent_at = 'NULL' }");
    let stopped = format!(
        "type = 'rabbitmq'\nurl = 'amqp://guest:guest@127.0.0.1:{}/%2f'\nexchange.name = 'events'",
        closed_port()
    );
    let text = std::fs::read_to_string(config).unwrap();
    deployment.write_config(&text.replace("type = 'embedded'\npath = 'queue.db'", &stopped));
    deployment.run("INSERT INTO outbox (id, type, payload) VALUES (1, 'Paid', '{}')").await;

    let _relay = Child::monitored("relay", &deployment.config, &[]);
    for code in ["source-rows-waiting", "destination-unavailable"] {
        until_listed(&deployment.config, code).await;
    }

    run_command(&["status"], &deployment.config)
        .assert_stdout(0, &[ONE_ERROR, "\n  also: outbox: rows wait"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_that_wait_for_a_consumer_are_late_unless_it_is_paused() {
    const ROUNDS: &str = "CONSIGN__RECONCILE__VERIFY_SECONDS";
    const STATE: &str = "subject = 'verification points-award'";
    for is_paused in [false, true] {
        let deployment = Deployment::on_sqlite_and_embedded().await;
        let config = &deployment.config;
        if is_paused {
            run_command(&["pause", "--consumer", "points-award"], config).assert_success();
        }
        let mut relay = Child::monitored("relay", config, &[(ROUNDS, "1")]);
        relay.until_metric("consign_late_events", "points-award", |events| events == 0).await;
        deployment.insert_payment("e-1", 1, 7, 10).await;

        // The round after the one that finds the event reads the pause or the queue.
        let has_looked = format!(
            "SELECT COUNT(*) FROM consign_process WHERE {STATE} AND (facts LIKE '%paused\":true%' OR facts LIKE '%seen_queue\":true%')"
        );
        deployment.until(WAIT_LIMIT, &has_looked, 1).await;
        relay.drain(WAIT_LIMIT).await;
        // Date the last round six minutes later. With the longer interval, no further round is due.
        deployment.run(&format!(
            "UPDATE consign_process SET facts = 'state ' || json_set(substr(facts, 7), '$.checked_at.secs', unixepoch() + 360) WHERE {STATE}"
        )).await;

        let relay = Child::monitored("relay", config, &[(ROUNDS, "600")]);
        let late = relay.until_metric("consign_late_events", "points-award", |_| true).await;
        assert_eq!(late, usize::from(!is_paused));
    }
}
