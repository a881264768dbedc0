//! The verification claims only what it has checked, and relies on what the config declares.

use consign_core::effect::key_of;
use consign_core::event::EventId;
use serde_json::{Value, json};

use super::super::on_sqlite;
use super::super::pushes::Handler;
use super::{EVERY_SECOND, after_rounds, pay, purge_queue, reason, until, until_idle, use_external_consumer};
use crate::harness::child::drain;
use crate::harness::command::run_command;
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Child, Deployment};

on_sqlite! {
    only_a_change_that_affects_the_consumer_drops_its_waiting_events
    a_first_event_can_be_lost_and_deleting_its_row_does_not_verify_it
    pushes_without_markers_are_a_warning_without_any_index
    an_external_consumers_marker_with_other_values_is_a_conflict
    a_consumer_with_a_mistyped_event_type_is_not_called_idle
    losses_of_a_declared_type_on_a_second_queue_are_unchecked
}

async fn only_a_change_that_affects_the_consumer_drops_its_waiting_events(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    deployment.replace_in_config(r#"events = ["OrderPaid"]"#, "");
    let relay = Child::start("relay", &deployment.config, &[]);
    until_idle(&deployment).await;
    pay(&deployment, 1..=3).await;
    let before = until(&deployment, |line| line["waiting"] == 2 && line["matched"] == 1).await;
    assert_eq!(before["outboxes"], json!([consign_core::route::DEFAULT_OUTBOX]));
    drain(relay).await;

    let route = r#"route = [{ event_type = "Viewed", destination = "main", key = "seen" }, "#;
    deployment.replace_in_config("route = [", route);
    deployment.replace_in_config("queue = [", r#"queue = [{ name = "seen", bindings = ["seen"] }, "#);
    let relay = Child::start("relay", &deployment.config, &[]);
    assert_eq!(after_rounds(&deployment, 1).await["waiting"], 2);
    drain(relay).await;

    deployment.replace_in_config(r#"["paid"]"#, r#"["paid", "seen"]"#);
    let relay = Child::start("relay", &deployment.config, &[]);
    assert_eq!(until(&deployment, |line| line["unchecked"] == 2).await["result"], "not_verified");
    drain(relay).await;
}

async fn a_first_event_can_be_lost_and_deleting_its_row_does_not_verify_it(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    let relay = Child::monitored("relay", &deployment.config, &[]);
    until_idle(&deployment).await;
    pay(&deployment, [2]).await;
    purge_queue(&deployment).await;
    relay.until_metric("consign_unapplied_events", "kind=\"overdue\"", |events| events == 1).await;
    assert_eq!(until(&deployment, |line| line["overdue"] == 1).await["verified_until"], Value::Null);
    pay(&deployment, [1]).await;

    deployment.run("DELETE FROM outbox_event WHERE event_id = 'e-2'").await;

    until(&deployment, |line| line["unchecked"] == 1 && line["result"] == "unmatched").await;
    run_command(&["reconcile", "--accept", "points-award"], &deployment.config)
        .assert_stdout(0, &["accepted 1 lost or unchecked event\n"]);
    until(&deployment, |line| line["unchecked"] == 0 && line["accepted"] == 1).await;
    drain(relay).await;
}

async fn pushes_without_markers_are_a_warning_without_any_index(deployment: Deployment) {
    let handler = Handler::start().await;
    deployment.write_config(&format!(
        "store.url = '{}'\nrelay.mode = 'competing'\n{EVERY_SECOND}\n[[consumer]]\nname = 'points-award'\npush_to = '{}'\nevents = ['OrderPaid']",
        deployment.store_url(),
        handler.url
    ));
    run_command(&["migrate"], &deployment.config).assert_success();
    let marker = format!("('points-award:pushed', 'order:1', '{}')", key_of(&EventId::stored("e-1")));
    deployment
        .run(&format!(
            "INSERT INTO consumed_operation (consumer_name, business_key, event_id) VALUES {marker}"
        ))
        .await;
    let run = Child::start("run", &deployment.config, &[]);
    until_idle(&deployment).await;
    pay(&deployment, [1]).await;
    until(&deployment, |line| line["result"] == "verified").await;

    pay(&deployment, [2]).await;

    until(&deployment, |line| line["result"] == "unmatched").await;
    run_command(&["status"], &deployment.config).assert_stdout(0, &["accepted pushes", "duplicates"]);
    drain(run).await;
}

async fn an_external_consumers_marker_with_other_values_is_a_conflict(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    deployment.replace_in_config(
        r#"applied = { table = "processed", key = "{message_id}" }"#,
        r#"key = "order:{order}"
        fingerprint = ["amount"]
        bind.order = { pointer = "/orderId", type = "integer" }
        bind.amount = { pointer = "/amount", type = "integer" }"#,
    );
    let marker = format!("('points-award', 'order:1', '{}')", "0".repeat(64));
    deployment
        .run(&format!(
            "INSERT INTO consumed_operation (consumer_name, business_key, fingerprint) VALUES {marker}"
        ))
        .await;
    let relay = Child::start("relay", &deployment.config, &[]);
    until_idle(&deployment).await;

    pay(&deployment, [1]).await;

    assert_eq!(until(&deployment, |line| line["failed"] == 1).await["result"], "not_verified");
    run_command(&["status"], &deployment.config).assert_stdout(0, &["1 in conflict"]);
    drain(relay).await;
}

async fn a_consumer_with_a_mistyped_event_type_is_not_called_idle(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    deployment.replace_in_config(r#"["OrderPaid"]"#, r#"["OrderPayed"]"#);
    let relay = Child::start("relay", &deployment.config, &[]);

    pay(&deployment, [1]).await;

    assert_eq!(until(&deployment, |line| reason(line).contains("`events`")).await["result"], "not_verified");
    run_command(&["status"], &deployment.config).assert_stdout(0, &["1 sent, none for it"]);
    drain(relay).await;
}

/// The config can name only one of the queues or topics that a service reads.
async fn losses_of_a_declared_type_on_a_second_queue_are_unchecked(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    let route = r#"route = [{ event_type = "Viewed", destination = "main", key = "seen" }, "#;
    deployment.replace_in_config("route = [", route);
    deployment.replace_in_config("queue = [", r#"queue = [{ name = "seen", bindings = ["seen"] }, "#);
    deployment.replace_in_config(r#"["OrderPaid"]"#, r#"["OrderPaid", "Viewed"]"#);
    let relay = Child::start("relay", &deployment.config, &[]);

    deployment.insert_event("lost", "Viewed", "{}").await;
    pay(&deployment, [1]).await;
    purge_queue(&deployment).await;

    let line = until(&deployment, |line| line["matched"] == 1 && line["unchecked"] == 1).await;
    assert_eq!(line["result"], "unmatched");
    drain(relay).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn events_from_before_the_queue_existed_are_unchecked() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    deployment.append_config(EVERY_SECOND);
    // The audit queue takes the events, so the broker confirms them.
    RabbitMqClient::open(deployment.broker).await.delete(&[deployment.queue_name("points")], &[]).await;
    let relay = Child::start("relay", &deployment.config, &[]);
    until_idle(&deployment).await;

    pay(&deployment, [1, 2]).await;

    until(&deployment, |line| line["unchecked"] == 2).await;
    let line = after_rounds(&deployment, 2).await;
    assert!(line["missing_queue"].is_null() && line["unchecked"] == 2, "{line}");

    run_command(&["topology", "apply"], &deployment.config).assert_success();
    let consumer = Child::start("consume", &deployment.config, &[]);
    after_rounds(&deployment, 2).await;
    pay(&deployment, [3]).await;

    until(&deployment, |line| line["matched"] == 1 && line["unchecked"] == 2).await;
    run_command(&["status"], &deployment.config)
        .unwrapped()
        .assert_stdout(0, &["PROBLEMS: ", "did not exist yet"]);
    drain(consumer).await;
    drain(relay).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn the_events_of_a_vanished_queue_are_overdue() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    let queues = [deployment.queue_name("points")];
    deployment.append_config(EVERY_SECOND);
    let relay = Child::start("relay", &deployment.config, &[]);
    until_idle(&deployment).await;
    pay(&deployment, [1]).await;
    after_rounds(&deployment, 3).await;

    RabbitMqClient::open(deployment.broker).await.delete(&queues, &[]).await;

    assert_eq!(until(&deployment, |line| line["overdue"] == 1).await["missing_queue"], queues[0]);
    run_command(&["topology", "apply"], &deployment.config).assert_success();
    until(&deployment, |line| line["missing_queue"].is_null() && line["overdue"] == 1).await;
    drain(relay).await;
}
