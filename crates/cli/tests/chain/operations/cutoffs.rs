//! The cut-off of a marker purge, with delayed events, wrong clocks and direct pushes.

use std::cell::Cell;

use super::direct_pushes::pushing;
use super::pushes::Handler;
use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, lists_problem, run_command, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};

super::on_both! {
    a_delayed_event_counts_from_its_original_due_time
    a_future_cutoff_is_reported_and_can_be_overruled
    an_old_direct_push_waits_for_an_operator
}
super::on_postgres! {
    a_delayed_event_counts_from_its_original_due_time
    a_future_cutoff_is_reported_and_can_be_overruled
    an_old_direct_push_waits_for_an_operator
}
super::on_sqlite! {
    a_scheduled_row_of_a_source_table_counts_from_its_due_time
}

const POINTS: &str = "SELECT points FROM points_account WHERE user_id = 7";
const DEAD: &str = "SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL";
const REPLAY: &[&str] = &["replay", "--id", "old", "--id", "delayed", "--force"];

/// Gives the consumer a cut-off of 30 days ago.
pub(super) async fn purge(deployment: &Deployment, consumer: &str) {
    let columns = "consumed_operation (consumer_name, business_key, event_id, applied_at)";
    deployment.run(&format!("INSERT INTO {columns} VALUES ('{consumer}', 'old', 'old', {{long_ago}})")).await;
    run_command(&["purge", "--markers", "--older-than", "30d", "--yes"], &deployment.config).assert_success();
}

/// Inserts two events that were written 90 days ago: `old` with 100 points, and `delayed` with 1, which is due only now.
async fn insert_old_and_delayed(deployment: &Deployment) {
    deployment.insert_payment("old", 1, 7, 100).await;
    deployment.insert_payment("delayed", 2, 7, 1).await;
    deployment.run("UPDATE outbox_event SET created_at = {long_ago}").await;
    deployment.run("UPDATE outbox_event SET available_at = created_at WHERE event_id = 'old'").await;
}

/// Asserts that only the delayed event is applied, both at first and in replays to a consumer that has lost it.
async fn assert_only_delayed_is_applied(deployment: &Deployment, unsent: &str) {
    purge(deployment, "points-award").await;
    let program = Child::start("run", &deployment.config, &[]);
    for round in 1..=3 {
        if round > 1 {
            deployment.run("DELETE FROM consumed_operation; DELETE FROM consign_dead_delivery").await;
            run_command(REPLAY, &deployment.config).assert_success();
        }
        deployment.until(WAIT_LIMIT, &format!("{DEAD} AND message_id = 'old'"), 1).await;
        deployment.until(WAIT_LIMIT, POINTS, round).await;
        deployment.until(WAIT_LIMIT, unsent, 0).await;
    }
    drain(program).await;
}

async fn a_delayed_event_counts_from_its_original_due_time(deployment: Deployment) {
    insert_old_and_delayed(&deployment).await;

    assert_only_delayed_is_applied(&deployment, "SELECT COUNT(*) FROM outbox_event WHERE status <> 'SENT'")
        .await;
}

async fn a_scheduled_row_of_a_source_table_counts_from_its_due_time(deployment: Deployment) {
    insert_old_and_delayed(&deployment).await;
    deployment
        .run(
            "CREATE TABLE jobs (id TEXT NOT NULL PRIMARY KEY, type TEXT, payload TEXT, written TEXT, due TEXT, sent_at TEXT);
             INSERT INTO jobs SELECT event_id, event_type, payload, created_at, available_at, NULL FROM outbox_event;
             DELETE FROM outbox_event",
        )
        .await;
    deployment.append_config(
        "\n[[outbox]]\ntable = 'outbox_event'\n[outbox.source]\ntable = 'jobs'\npending = { sent_at = 'NULL' }\n\
         sent = { sent_at = 'NOW' }\n\
         columns = { event_id = 'id', event_type = 'type', payload = 'payload', created_at = 'written', available_at = 'due' }",
    );
    set_up(&deployment.config);

    let unsent = "SELECT COUNT(*) + (SELECT COUNT(*) FROM outbox_event) FROM jobs WHERE sent_at IS NULL";
    assert_only_delayed_is_applied(&deployment, unsent).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_event_with_a_zero_date_has_no_delay_to_save() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    deployment.insert_payment("e-1", 1, 7, 1).await;
    deployment.run("UPDATE IGNORE outbox_event SET created_at = '0000-00-00'").await;

    let _program = Child::start("run", &deployment.config, &[]);

    deployment.until_sent(WAIT_LIMIT, 1).await;
    assert_eq!(deployment.number("SELECT COUNT(consign_delay) FROM outbox_event").await, 0);
}

/// Moves the cut-offs as if the database's clock had been 55 days ahead during the purge.
async fn move_cutoffs_ahead(deployment: &Deployment) {
    deployment.run("UPDATE consign_progress SET version = version + 55 * 86400000000").await;
}

async fn a_future_cutoff_is_reported_and_can_be_overruled(deployment: Deployment) {
    const CODE: &str = "purge-cutoff-future";
    let config = &deployment.config;
    purge(&deployment, "points-award").await;
    move_cutoffs_ahead(&deployment).await;
    assert!(lists_problem(config, CODE));
    let _program = Child::start("run", config, &[]);
    deployment.insert_payment("e-1", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, DEAD, 1).await;

    run_command(&["dead", "requeue", "--reason", "marker purge", "--force"], config).assert_success();
    deployment.until(WAIT_LIMIT, POINTS, 100).await;

    let finding = doctor_finding(config, CODE).unwrap();
    deployment.run(finding["fix"].as_str().unwrap().split('`').nth(1).unwrap()).await;
    assert_eq!(doctor_finding(config, CODE), None);
    // The consumer caches the cut-off briefly, so the first events may still be held.
    let orders = Cell::new(2);
    let is_applied = async || {
        let order = orders.replace(orders.get() + 1);
        deployment.insert_payment(&format!("e-{order}"), order, 7, 1).await;
        deployment.number(POINTS).await > 100
    };
    deployment.eventually(WAIT_LIMIT, "a new event is applied", is_applied).await;
}

async fn an_old_direct_push_waits_for_an_operator(deployment: Deployment) {
    let handler = Handler::start().await;
    let config = &deployment.config;
    deployment.write_config(&format!(
        "{}[[consumer]]\nname = 'billing'\npush_to = '{}'\nretry_delay_seconds = 0\nattempts_max = 1000",
        base_config(&deployment.store_url()),
        handler.url
    ));
    run_command(&["migrate"], config).assert_success();
    insert_old_and_delayed(&deployment).await;
    deployment.run(r#"UPDATE outbox_event SET payload = '["fail"]' WHERE event_id = 'old'"#).await;
    purge(&deployment, "billing:pushed").await;
    // A requeue that is refused, because the event is not dead, releases nothing.
    run_command(&["dead", "requeue", "outbox:old", "--force"], config).assert_stderr(1, &["is NEW"]);
    // Nor does the requeue of an event that is dead for another reason.
    deployment
        .run("UPDATE outbox_event SET status = 'DEAD', last_error = '422' WHERE event_id = 'old'")
        .await;
    run_command(&["dead", "requeue", "outbox:old", "--force"], config).assert_success();

    let program = Child::start("run", config, &[]);

    deployment.until_status(WAIT_LIMIT, "DEAD", 1).await;
    deployment.until_sent(WAIT_LIMIT, 1).await;
    assert!(handler.bodies(500).is_empty());
    for choice in [&["outbox:old"][..], &["--consumer", "billing"]] {
        run_command(&[&["dead", "requeue"], choice].concat(), config)
            .assert_stderr(2, &["cut-off", "--force"]);
    }
    move_cutoffs_ahead(&deployment).await;
    run_command(&["dead", "requeue", "outbox:old", "--force"], config).assert_success();
    deployment
        .eventually(WAIT_LIMIT, "the released push is tried", async || !handler.bodies(500).is_empty())
        .await;
    handler.fix();
    deployment.until_sent(WAIT_LIMIT, 2).await;

    // A later purge may delete the marker of the released push, so the release ends with it.
    drain(program).await;
    deployment
        .run("UPDATE consign_progress SET version = version + 1 WHERE aggregate = 'billing:pushed'")
        .await;
    run_command(&["replay", "--id", "old", "--force"], config).assert_success();
    let _program = Child::start("run", config, &[]);
    deployment.until_status(WAIT_LIMIT, "DEAD", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_direct_push_from_another_database_waits_too() {
    let handler = Handler::start().await;
    let shard = Deployment::on_sqlite(Broker::Embedded);
    shard.run("SELECT 1").await;
    let url = format!("sqlite:{}", shard.folder.path().join("points.db").display());
    let deployment = pushing(&handler, &format!("[[outbox]]\n[[outbox]]\nname = 'eu'\nurl = '{url}'"));
    insert_old_and_delayed(&shard).await;
    purge(&deployment, "billing:pushed").await;

    let _program = Child::start("run", &deployment.config, &[]);

    shard.until_status(WAIT_LIMIT, "DEAD", 1).await;
    shard.until_sent(WAIT_LIMIT, 1).await;
    run_command(&["dead", "requeue", "--consumer", "billing", "--force"], &deployment.config)
        .assert_success();
    shard.until_sent(WAIT_LIMIT, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_direct_push_without_its_whole_reason_needs_force_too() {
    for reason in ["NULL", "'the event is older'"] {
        let handler = Handler::start().await;
        let deployment = pushing(&handler, "");
        let config = &deployment.config;
        deployment.insert_payment("old", 1, 7, 100).await;
        deployment.run("UPDATE outbox_event SET created_at = {long_ago}, available_at = {long_ago}").await;
        deployment.insert_payment("new", 2, 7, 1).await;
        purge(&deployment, "billing:pushed").await;
        // Otherwise the event's age alone would need --force.
        deployment.append_config("[inbox]\nreplay_horizon_days = 365\nretention_days = 400");
        deployment.run(&format!("UPDATE outbox_event SET status = 'DEAD', last_error = {reason}")).await;

        for choice in [&["outbox:old"][..], &["--consumer", "billing"]] {
            run_command(&[&["dead", "requeue"], choice].concat(), config)
                .assert_stderr(1, &["cut-off", "--force"]);
        }

        assert_eq!(
            deployment.lines("SELECT event_id FROM outbox_event WHERE status = 'DEAD'").await,
            ["old"]
        );
        run_command(&["dead", "requeue", "outbox:old", "--force"], config).assert_success();
        let _program = Child::start("run", config, &[]);
        deployment.until_sent(WAIT_LIMIT, 2).await;
    }
}
