//! A config change erases neither a loss nor the count of unchecked events.

use super::super::on_sqlite;
use super::super::reconcile::{lines, reconcile};
use super::{after_rounds, pay, purge_queue, until, use_external_consumer};
use crate::harness::child::drain;
use crate::harness::command::until_listed;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

on_sqlite! {
    the_check_that_status_prints_finds_the_losses_during_a_config_change
    losses_before_the_first_row_are_unchecked_and_are_reported_once_events_is_added
    losses_before_the_first_marker_are_counted_once_it_exists
    a_renamed_consumer_keeps_its_lost_and_waiting_events
    a_renamed_consumer_with_markers_keeps_its_losses_and_counts_its_waiting_events
}

const EVENTS: &str = r#"events = ["OrderPaid"]"#;
const APPLIED: &str = r#"applied = { table = "processed", key = "{message_id}" }"#;
const MARK_FIRST: &str =
    "INSERT INTO consumed_operation (consumer_name, business_key) VALUES ('points-award', 'e-1')";

async fn the_check_that_status_prints_finds_the_losses_during_a_config_change(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    let relay = Child::start("relay", &deployment.config, &[]);
    super::until_idle(&deployment).await;
    pay(&deployment, 1..=3).await;
    until(&deployment, |line| line["waiting"] == 2).await;
    drain(relay).await;

    purge_queue(&deployment).await;
    deployment.replace_in_config(EVENTS, r#"events = ["OrderPaid", "OrderShipped"]"#);
    let relay = Child::start("relay", &deployment.config, &[]);

    let warning = until_listed(&deployment.config, "events-unverified").await;
    let flags = warning["command"].as_str().unwrap().strip_prefix("consign reconcile ").unwrap();
    assert_eq!(reconcile(&deployment, flags, 3)["checks"][0]["missing"], 2);
    drain(relay).await;
}

async fn losses_before_the_first_row_are_unchecked_and_are_reported_once_events_is_added(
    deployment: Deployment,
) {
    use_external_consumer(&deployment).await;
    deployment.replace_in_config(EVENTS, "");
    deployment.run("DELETE FROM processed").await;
    let relay = Child::start("relay", &deployment.config, &[]);
    pay(&deployment, 1..=2).await;
    purge_queue(&deployment).await;
    until(&deployment, |line| line["unchecked"] == 2).await;
    deployment.run("INSERT INTO processed VALUES ('e-3')").await;
    pay(&deployment, [3]).await;
    purge_queue(&deployment).await;
    until(&deployment, |line| line["matched"] == 1 && line["unchecked"] == 2).await;
    drain(relay).await;
    let repairs = |flags: &str| {
        let flags = format!("--repair --allow applied-table,out-of-order {flags}");
        lines(&reconcile(&deployment, &flags, 3)["repairs"], &["key", "result", "hold"])
    };

    deployment.append_config(EVENTS);

    assert_eq!(repairs("--grace 0s"), ["e-1 held before-records", "e-2 held before-records"]);
    let relay = Child::start("relay", &deployment.config, &[]);
    until(&deployment, |line| line["overdue"] == 2 && line["matched"] == 1).await;
    drain(relay).await;
    assert_eq!(repairs("--reported"), ["e-1 planned -", "e-2 planned -"]);
}

async fn losses_before_the_first_marker_are_counted_once_it_exists(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    deployment.replace_in_config(EVENTS, "");
    deployment.replace_in_config(APPLIED, "");
    let relay = Child::start("relay", &deployment.config, &[]);
    pay(&deployment, 2..=3).await;
    assert_eq!(after_rounds(&deployment, 3).await["waiting"], 0, "no round should read the events yet");

    deployment.run(MARK_FIRST).await;
    pay(&deployment, [1]).await;
    purge_queue(&deployment).await;

    until(&deployment, |line| line["matched"] == 1 && line["unchecked"] == 2).await;
    drain(relay).await;
}

/// Renames a consumer that has one matched, one overdue and two waiting events, and returns the new relay.
async fn rename_after_a_loss(deployment: &Deployment) -> Child {
    let relay = Child::start("relay", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_process WHERE subject = 'consumers'", 1).await;
    pay(deployment, 1..=2).await;
    purge_queue(deployment).await;
    until(deployment, |line| line["overdue"] == 1).await;
    pay(deployment, 3..=4).await;
    until(deployment, |line| line["waiting"] == 2).await;
    drain(relay).await;
    deployment.replace_in_config("points-award", "bonus-award");
    Child::start("relay", &deployment.config, &[])
}

async fn a_renamed_consumer_keeps_its_lost_and_waiting_events(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    let relay = rename_after_a_loss(&deployment).await;

    purge_queue(&deployment).await;

    assert_eq!(until(&deployment, |line| line["overdue"] == 3).await["consumer"], "bonus-award");
    drain(relay).await;
}

async fn a_renamed_consumer_with_markers_keeps_its_losses_and_counts_its_waiting_events(
    deployment: Deployment,
) {
    use_external_consumer(&deployment).await;
    deployment.replace_in_config(APPLIED, "");
    deployment.run(MARK_FIRST).await;

    let relay = rename_after_a_loss(&deployment).await;

    until(&deployment, |line| line["overdue"] == 1 && line["unchecked"] == 2).await;
    drain(relay).await;
}

#[cfg(feature = "kafka")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Kafka"]
async fn another_number_of_partitions_keeps_the_waiting_events() {
    let deployment = Deployment::kafka_example(&[]).await;
    deployment.append_config(super::EVERY_SECOND);
    let relay = Child::start("relay", &deployment.config, &[]);
    super::until_idle(&deployment).await;
    pay(&deployment, 1..=3).await;
    until(&deployment, |line| line["waiting"] == 3).await;
    drain(relay).await;

    deployment.replace_in_config("partitions = 3", "partitions = 6");
    // The dashboard runs the rounds, and does not compare the topic with the config.
    let _dashboard = Child::monitored("dashboard", &deployment.config, &[]);

    let line = after_rounds(&deployment, 2).await;
    assert!(line["waiting"] == 3 && line["unchecked"] == 0, "{line}");
}
