//! `consign pause`, `resume` and `retry`, next to running processes.

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{run_command, run_json};
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::metrics::LISTEN;
use crate::web::Client;

super::on_both! { a_retry_ends_a_backoff_but_not_a_schedule }
super::on_postgres! { a_retry_ends_a_backoff_but_not_a_schedule }

const SENT: &str = "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'";
const APPLIED: &str = "SELECT COUNT(*) FROM consumed_operation";
const OTHER: &str = "[[route]]\nevent_type = 'Other'\ndestination = 'other'\n\
                     [destination.other]\ntype = 'embedded'\npath = 'other.db'\nqueue = [{ name = 'all', bindings = ['*'] }]\n";

#[tokio::test(flavor = "multi_thread")]
async fn pauses_hold_in_competing_mode() {
    pauses_hold_in_two_processes_and_after_a_restart(Deployment::on_sqlite_and_embedded().await, "competing")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn pauses_hold_in_ordered_mode() {
    pauses_hold_in_two_processes_and_after_a_restart(Deployment::on_postgres_and_embedded().await, "ordered")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn pauses_hold_in_exclusive_mode() {
    pauses_hold_in_two_processes_and_after_a_restart(Deployment::on_mysql_and_rabbitmq().await, "exclusive")
        .await;
}

async fn pauses_hold_in_two_processes_and_after_a_restart(deployment: Deployment, mode: &str) {
    deployment.copy_config("consign.toml", |text| format!("{OTHER}{text}\n{LISTEN}"));
    deployment.switch_mode(mode).await;
    let environment = [("CONSIGN__SETUP__ON_START", "true")];
    let start = || Child::start("run", &deployment.config, &environment);
    let first = start();
    let second = start();
    // A process that starts during a pause has no consumers to stop.
    first.until_started().await;
    second.until_started().await;
    deployment.insert_payment("e-1", 1, 7, 1).await;
    deployment.until(WAIT_LIMIT, APPLIED, 1).await;

    run_json(
        &["pause", "--consumer", "points-award", "--actor", "mei", "--note", "T-1"],
        &deployment.config,
        0,
    );
    first.until_logged(WAIT_LIMIT, "have stopped for a pause").await;
    second.until_logged(WAIT_LIMIT, "have stopped for a pause").await;
    deployment.insert_payment("e-2", 2, 7, 1).await;
    deployment.until(WAIT_LIMIT, SENT, 2).await;
    run_json(&["pause", "--destination", "main"], &deployment.config, 0);
    assert_eq!(run_json(&["pause", "--destination", "main"], &deployment.config, 0)["changed"], false);
    // These events are due when the next process starts.
    drain(first).await;
    drain(second).await;
    for order in 3..=5 {
        deployment.insert_payment(&format!("e-{order}"), order, 7, 1).await;
    }
    deployment.insert_event("other", "Other", "{}").await;
    deployment.run("UPDATE outbox_event SET aggregate_id = 6 WHERE event_id IN ('e-3', 'e-4', 'e-5')").await;
    let program = start();

    deployment.until(WAIT_LIMIT, &format!("{SENT} AND event_id = 'other'"), 1).await;
    // A leader leaves the paused rows in their place. The other modes postpone them.
    let postpones = mode != "exclusive";
    let waiting = "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND attempts = 0";
    let marked = format!("{waiting} AND last_error IS NOT NULL");
    if postpones {
        // In ordered mode, a claim postpones the followers of the first event without marking them.
        deployment.until(WAIT_LIMIT, &marked, if mode == "ordered" { 1 } else { 3 }).await;
    }
    deployment.insert_payment("e-6", 6, 7, 1).await;
    if postpones {
        deployment.until(WAIT_LIMIT, &format!("{waiting} AND available_at > {}", deployment.now()), 4).await;
    }
    assert!(run_json(&["retry", "e-3"], &deployment.config, 1).to_string().contains("consign resume"));
    let client = Client::of(&program).await;
    client.until("/", "points-award · paused by").await;
    client.until("/", "main · paused by").await;
    if mode == "exclusive" {
        client.until("/metrics", "consign_queue_consumers{consumer=\"points-award\"} 0").await;
        assert_eq!((deployment.number(waiting).await, deployment.number(&marked).await), (4, 0));
    }
    client.until("/readyz", "ready").await;
    let status = run_json(&["status"], &deployment.config, 0);
    assert_contains(&status["pauses"].to_string(), &["main", "points-award", "mei", "T-1"]);
    assert_eq!((deployment.number(SENT).await, deployment.number(APPLIED).await), (3, 1));

    run_json(&["resume", "--destination", "main"], &deployment.config, 0);
    deployment.until(WAIT_LIMIT, &format!("{SENT} AND attempts <= 1"), 7).await;
    assert_eq!(deployment.number(APPLIED).await, 1);
    run_json(&["resume", "--consumer", "points-award"], &deployment.config, 0);
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 6).await;
    let actions: Vec<_> = deployment.audit_log().await.into_iter().map(|(_, action, _)| action).collect();
    assert_eq!(actions, ["pause", "pause", "resume", "resume"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_table_events_flow_and_the_commands_ask_for_a_migration() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.run("DROP TABLE consign_pause").await;
    let _program = Child::start("run", &deployment.config, DEBUG_LOG);

    deployment.insert_payment("e-1", 1, 7, 1).await;

    deployment.until(WAIT_LIMIT, APPLIED, 1).await;
    run_json(&["status"], &deployment.config, 0);
    for (arguments, advice) in [
        (["pause", "--destination", "main"], "consign migrate"),
        (["resume", "--consumer", "points-award"], "consign migrate"),
        (["pause", "--consumer", "main"], "this config has [\"points-award\"]"),
    ] {
        let ended = run_command(&arguments, &deployment.config);
        assert!(ended.code == 1 && ended.stderr.contains(advice), "{arguments:?}: {}", ended.stderr);
    }
}

async fn a_retry_ends_a_backoff_but_not_a_schedule(deployment: Deployment) {
    for (order, id) in (1..).zip(["one", "nack", "timeout", "scheduled"]) {
        deployment.insert_payment(id, order, 7, 1).await;
    }
    deployment
        .run(
            "UPDATE outbox_event SET available_at = '2037-01-01 00:00:00.000000';
         UPDATE outbox_event SET attempts = 1, last_error = event_id WHERE event_id <> 'scheduled'",
        )
        .await;

    for (arguments, retried) in [
        (&["--all", "--dry-run"][..], 0),
        (&["--type", "Other"], 0),
        (&["one"], 1),
        (&["--error", "nack", "--destination", "main"], 2),
        (&["--all"], 3),
    ] {
        run_json(&[&["retry"], arguments].concat(), &deployment.config, 0);
        assert_eq!(deployment.audit_log().await.len(), retried, "{arguments:?}");
    }

    assert!(
        run_json(&["retry", "scheduled"], &deployment.config, 1).to_string().contains("has scheduled it")
    );
    let waiting = format!("SELECT event_id FROM outbox_event WHERE available_at > {}", deployment.now());
    assert_eq!(deployment.lines(&waiting).await, ["scheduled"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_resume_wakes_the_events_of_a_destination_that_the_config_no_longer_has() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let with_other = deployment.copy_config("other.toml", |text| format!("{OTHER}{text}"));
    run_command(&["topology", "apply"], &with_other).assert_success();
    run_command(&["pause", "--destination", "other"], &with_other).assert_success();
    deployment.insert_event("e-1", "Other", "{}").await;
    let relay = Child::start("relay", &with_other, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE last_error IS NOT NULL", 1).await;
    drain(relay).await;
    let relay = Child::monitored("relay", &deployment.config, &[]);
    relay.until_started().await;

    run_json(&["resume", "--destination", "other"], &deployment.config, 0);

    deployment.until(WAIT_LIMIT, SENT, 1).await;
}
