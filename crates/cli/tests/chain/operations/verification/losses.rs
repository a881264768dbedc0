//! Losses are reported wherever the events and the records are: in source tables, shards and other databases.

use consign_core::effect::key_of;
use consign_core::event::EventId;

use super::super::on_sqlite;
use super::super::pushes::Handler;
use super::super::reconcile::{counts, lines, reconcile};
use super::super::reconcile_records::absolute_url;
use super::{EVERY_SECOND, after_rounds, pay, purge_queue, until, use_external_consumer};
use crate::harness::child::drain;
use crate::harness::command::{run_command, set_up};
use crate::harness::{Child, Deployment, WAIT_LIMIT};

on_sqlite! {
    lost_rows_of_a_source_table_and_a_restored_table_of_the_service_are_reported
    a_start_date_does_not_hide_the_loss_of_a_row_without_a_time
    a_start_date_leaves_rows_without_a_time_unjudged_in_the_full_check
    an_accepted_loss_leaves_rows_without_a_time_unjudged_in_the_full_check
    a_business_row_without_an_event_in_a_source_table_is_missing
    a_purge_and_a_restore_are_reported_by_business_keys_in_another_database
    a_restored_database_of_a_push_handler_is_reported
    a_message_that_later_ones_overtake_is_reported_despite_a_backlog
    the_losses_of_all_shards_are_reported
}

const APPLIED: &str = r#"applied = { table = "processed", key = "{message_id}" }"#;
const MARK: &str = "INSERT INTO consumed_operation (consumer_name, business_key) VALUES";

/// The table has the pending events `e-1` and `e-2`.
async fn use_source_table(deployment: &Deployment) {
    use_external_consumer(deployment).await;
    deployment
        .run(
            r#"CREATE TABLE polled (id INTEGER PRIMARY KEY, kind TEXT, body TEXT, state INT NOT NULL, sale INT);
            INSERT INTO polled VALUES (1, 'OrderPaid', '{"n":1}', 0, 1), (2, 'OrderPaid', '{"n":2}', 0, 2)"#,
        )
        .await;
    deployment.append_config(
        "[[outbox]]\ntable = 'polled_retry'\nid_prefix = 'e-'\n[outbox.source]\ntable = 'polled'\n\
         pending = { state = 0 }\nsent = { state = 1 }\n\
         columns = { event_id = 'id', event_type = 'kind', payload = 'body', aggregate_id = 'sale' }",
    );
    set_up(&deployment.config);
}

/// Returns a second database with consign's tables, which the config calls `other`.
async fn add_database(deployment: &Deployment) -> Deployment {
    let other = Deployment::on_sqlite_and_embedded().await;
    let url = absolute_url(&other);
    deployment.append_config(&format!("[database.other]\nurl = '{url}'"));
    other
}

async fn lost_rows_of_a_source_table_and_a_restored_table_of_the_service_are_reported(
    deployment: Deployment,
) {
    use_source_table(&deployment).await;
    let relay = Child::start("relay", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM polled WHERE state = 1", 2).await;

    purge_queue(&deployment).await;
    until(&deployment, |line| line["matched"] == 1 && line["overdue"] == 1).await;

    deployment.run("DELETE FROM processed").await;
    until(&deployment, |line| line["overdue"] == 2).await;
    drain(relay).await;
}

async fn a_start_date_does_not_hide_the_loss_of_a_row_without_a_time(deployment: Deployment) {
    use_source_table(&deployment).await;
    deployment.append_config("[reconcile.since]\npoints-award = '2020-01-01T00:00:00Z'");
    let relay = Child::start("relay", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM polled WHERE state = 1", 2).await;

    purge_queue(&deployment).await;

    until(&deployment, |line| line["matched"] == 1 && line["unchecked"] == 1).await;
    drain(relay).await;
}

async fn a_start_date_leaves_rows_without_a_time_unjudged_in_the_full_check(deployment: Deployment) {
    use_source_table(&deployment).await;
    deployment.run("UPDATE polled SET state = 1").await;
    deployment.append_config("[reconcile.since]\npoints-award = '2020-01-01T00:00:00Z'");

    let external = reconcile(&deployment, "--grace 0s", 0);
    deployment.replace_in_config("external = true", "key = '{event_id}'");
    deployment.replace_in_config(APPLIED, "statement = [{ sql = 'DELETE FROM processed' }]");
    let own = reconcile(&deployment, "--grace 0s", 0);

    assert_eq!(counts(&external["checks"][0]), [2, 1, 0, 0, 0, 1], "only e-1 has a record");
    assert_eq!(counts(&own["checks"][0]), [2, 0, 0, 0, 0, 2], "neither event has a marker");
    for report in [external, own] {
        assert!(report["checks"][0]["not_verified"].to_string().contains("creation time"), "{report}");
    }
}

async fn an_accepted_loss_leaves_rows_without_a_time_unjudged_in_the_full_check(deployment: Deployment) {
    use_source_table(&deployment).await;
    let relay = Child::start("relay", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM polled WHERE state = 1", 2).await;
    purge_queue(&deployment).await;
    until(&deployment, |line| line["matched"] == 1 && line["overdue"] == 1).await;
    drain(relay).await;
    assert_eq!(reconcile(&deployment, "--accept points-award", 0)["accepted"], 1);
    deployment.run("INSERT INTO polled VALUES (3, 'OrderPaid', '[]', 1, 3)").await;

    let report = reconcile(&deployment, "--grace 0s", 0);

    assert_eq!(counts(&report["checks"][0]), [3, 1, 0, 0, 0, 2], "e-2 and e-3 have no record");
    let text = run_command(&["reconcile", "--grace", "0s"], &deployment.config);
    text.assert_stdout(0, &["not verified", "--accept", "created_at"]);
    text.assert_stderr(0, &["keys skipped: 2"]);

    deployment.run("INSERT INTO processed VALUES ('e-2'), ('e-3')").await;
    assert!(
        reconcile(&deployment, "--grace 0s", 0)["checks"][0]["not_verified"].is_null(),
        "nothing is skipped"
    );
}

async fn a_business_row_without_an_event_in_a_source_table_is_missing(deployment: Deployment) {
    use_source_table(&deployment).await;
    deployment.run("CREATE TABLE sale (id INTEGER PRIMARY KEY); INSERT INTO sale VALUES (1), (2), (3)").await;
    deployment.append_config(
        "[[reconcile.check]]\nname = 'sales'\nleft = { table = 'sale', key = '{id}' }\n\
         right = { events = 'OrderPaid', key = '{aggregate_id}' }",
    );

    let report = reconcile(&deployment, "--check sales --grace 0s", 3);

    assert_eq!(lines(&report["checks"][0]["discrepancies"], &["kind", "key"]), ["missing 3"]);
}

async fn a_purge_and_a_restore_are_reported_by_business_keys_in_another_database(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    deployment.replace_in_config(
        APPLIED,
        "applied.database = 'other'\nkey = 'order:{order}'\nbind.order = { pointer = '/orderId', type = 'integer' }",
    );
    let service = add_database(&deployment).await;
    service.run(&format!("{MARK} ('points-award', 'order:1')")).await;
    let relay = Child::start("relay", &deployment.config, &[]);
    pay(&deployment, 1..=2).await;

    purge_queue(&deployment).await;
    until(&deployment, |line| line["matched"] == 1 && line["overdue"] == 1).await;

    service.run("DELETE FROM consumed_operation").await;
    until(&deployment, |line| line["overdue"] == 2).await;
    drain(relay).await;
}

async fn a_restored_database_of_a_push_handler_is_reported(deployment: Deployment) {
    let handler = Handler::start().await;
    deployment.write_config(&format!(
        "store.url = '{}'\nrelay.mode = 'competing'\n{EVERY_SECOND}\n[[consumer]]\nname = 'points-award'\npush_to = '{}'\napplied.database = 'other'",
        deployment.store_url(),
        handler.url
    ));
    let service = add_database(&deployment).await;
    run_command(&["migrate"], &deployment.config).assert_success();
    service.run(&format!("{MARK} ('points-award:pushed', '{}')", key_of(&EventId::stored("e-1")))).await;
    let run = Child::start("run", &deployment.config, &[]);
    pay(&deployment, [1]).await;
    until(&deployment, |line| line["matched"] == 1).await;

    service.run("DELETE FROM consumed_operation").await;

    until(&deployment, |line| line["missing"] == 1).await;
    drain(run).await;
}

async fn a_message_that_later_ones_overtake_is_reported_despite_a_backlog(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    let relay = Child::start("relay", &deployment.config, &[]);
    pay(&deployment, 1..=2).await;

    // The service applies every further event, and its queue is never empty.
    let mut order = 2;
    while after_rounds(&deployment, 1).await["overdue"] != 1 {
        order += 1;
        assert!(order < 30, "the loss of e-2 was not reported");
        deployment.run(&format!("INSERT INTO processed VALUES ('e-{order}')")).await;
        pay(&deployment, [order]).await;
    }
    drain(relay).await;
}

async fn the_losses_of_all_shards_are_reported(deployment: Deployment) {
    deployment.append_config(EVERY_SECOND);
    let shard = Deployment::on_sqlite_and_embedded().await;
    let url = absolute_url(&shard);
    deployment
        .append_config(&format!("[[outbox]]\nname = 'first'\n[[outbox]]\nname = 'second'\nurl = '{url}'"));
    set_up(&deployment.config);
    let relay = Child::start("relay", &deployment.config, &[]);
    pay(&deployment, [1]).await;
    pay(&shard, 2..=3).await;

    purge_queue(&deployment).await;

    until(&deployment, |line| line["overdue"] == 3).await;
    drain(relay).await;
}
