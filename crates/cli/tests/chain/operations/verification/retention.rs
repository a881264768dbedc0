//! A purge keeps the sent events that the verification knows to be unapplied.

use super::super::on_sqlite;
use super::{pay, purge_queue, until, until_idle, use_external_consumer};
use crate::harness::child::drain;
use crate::harness::command::{run_command, run_json};
use crate::harness::{Child, Deployment, WAIT_LIMIT};

on_sqlite! {
    lost_events_are_kept_until_their_loss_is_accepted
    waiting_events_are_kept_and_older_ones_are_purged
}

const EVENTS: &str = "SELECT COUNT(*) FROM outbox_event";
const PURGE: &[&str] = &["purge", "--sent", "--older-than", "0s", "--yes"];

async fn start_verified_relay(deployment: &Deployment) -> Child {
    use_external_consumer(deployment).await;
    deployment.append_config("[inbox]\nreplay_horizon_days = 0");
    let relay = Child::start("relay", &deployment.config, &[]);
    until_idle(deployment).await;
    relay
}

async fn lost_events_are_kept_until_their_loss_is_accepted(deployment: Deployment) {
    let relay = start_verified_relay(&deployment).await;
    pay(&deployment, 1..=3).await;
    purge_queue(&deployment).await;
    until(&deployment, |line| line["overdue"] == 2).await;
    drain(relay).await;
    deployment.append_config("[[outbox]]\nretention_days = 0");

    run_command(PURGE, &deployment.config).assert_stderr(1, &["\"points-award\" has not applied"]);
    let relay = Child::start("relay", &deployment.config, &[]);
    relay.until_lines(WAIT_LIMIT, &["the purge waits", "points-award"], 1).await;
    drain(relay).await;
    assert_eq!(deployment.number(EVENTS).await, 3);

    run_command(&["reconcile", "--accept", "points-award"], &deployment.config).assert_success();
    let relay = Child::start("relay", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, EVENTS, 0).await;
    drain(relay).await;
}

async fn waiting_events_are_kept_and_older_ones_are_purged(deployment: Deployment) {
    let relay = start_verified_relay(&deployment).await;
    pay(&deployment, 2..=3).await;
    until(&deployment, |line| line["waiting"] == 2).await;
    drain(relay).await;
    deployment
        .run(
            "INSERT INTO outbox_event (event_id, event_type, status, available_at, created_at, sent_at) \
             VALUES ('old', 'OrderPaid', 'SENT', {long_ago}, {long_ago}, {long_ago})",
        )
        .await;

    assert_eq!(run_json(PURGE, &deployment.config, 0)["purged"], 1);

    assert_eq!(deployment.lines("SELECT event_id FROM outbox_event ORDER BY event_id").await, ["e-2", "e-3"]);
}
