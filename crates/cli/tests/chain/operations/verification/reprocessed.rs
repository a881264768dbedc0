//! A reprocessed conflict is closed for all events of its key, although only one of them has a marker.

use super::super::reconcile::{lines, reconcile};
use super::super::{on_both, on_sqlite};
use super::{EVERY_SECOND, MARKERS, pay, until, until_idle};
use crate::harness::child::drain;
use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

on_both! {
    reprocessed_conflicts_leave_no_failed_event_and_no_discrepancy
}
on_sqlite! {
    the_first_event_is_not_lost_while_the_reprocessed_one_waits
    a_reprocessed_conflict_does_not_hide_a_lost_event_with_other_content
}

const POINTS: &str = "SELECT points FROM points_account WHERE user_id = 7";

/// Applies `e-1` with 10 points. Then its duplicate `again` arrives, and the conflicts `e-20` and `e-300`.
async fn provoke_conflicts(deployment: &Deployment) -> Child {
    deployment.append_config(EVERY_SECOND);
    let run = Child::monitored("run", &deployment.config, &[]);
    until_idle(deployment).await;
    pay(deployment, [1]).await;
    deployment.until(WAIT_LIMIT, MARKERS, 1).await;

    for (event, amount) in [("again", 10), ("e-20", 20), ("e-300", 300)] {
        deployment.insert_payment(event, 1, 7, amount).await;
    }
    run.until_deliveries_at_least("duplicate", 1).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 2).await;
    until(deployment, |line| line["matched"] == 2 && line["failed"] == 2).await;
    run
}

async fn resolve(deployment: &Deployment, event: &str, decision: &str) {
    let id = deployment.number(&format!("SELECT id FROM consign_conflict WHERE event_id = '{event}'")).await;
    run_command(&["conflicts", "resolve", &id.to_string(), decision], &deployment.config).assert_success();
}

async fn reprocessed_conflicts_leave_no_failed_event_and_no_discrepancy(deployment: Deployment) {
    let run = provoke_conflicts(&deployment).await;

    for (event, points) in [("e-20", 30), ("e-300", 330)] {
        resolve(&deployment, event, "--reprocess").await;
        deployment.until(WAIT_LIMIT, POINTS, points).await;
    }

    until(&deployment, |line| line["matched"] == 4).await;
    drain(run).await;
    reconcile(&deployment, "--grace 0s", 0);
    for (event, text) in [
        ("e-1", "done, applied by points-award"),
        ("again", "done, applied by points-award"),
        ("e-20", "resolved by an operator: reprocessed"),
        ("e-300", "done, applied by points-award"),
    ] {
        run_command(&["trace", event], &deployment.config).unwrapped().assert_stdout(0, &[text]);
    }
}

async fn the_first_event_is_not_lost_while_the_reprocessed_one_waits(deployment: Deployment) {
    drain(provoke_conflicts(&deployment).await).await;

    resolve(&deployment, "e-20", "--keep").await;
    resolve(&deployment, "e-300", "--reprocess").await;

    let report = reconcile(&deployment, "--grace 0s --repair", 3);
    assert_eq!(lines(&report["checks"][0]["discrepancies"], &["event_id", "place"]), ["e-300 parked"]);
    assert!(lines(&report["repairs"], &["key"]).is_empty(), "{report}");
}

async fn a_reprocessed_conflict_does_not_hide_a_lost_event_with_other_content(deployment: Deployment) {
    let run = provoke_conflicts(&deployment).await;
    resolve(&deployment, "e-20", "--keep").await;
    resolve(&deployment, "e-300", "--reprocess").await;
    deployment.until(WAIT_LIMIT, POINTS, 310).await;
    drain(run).await;

    deployment.insert_payment("lost", 1, 7, 4000).await;
    deployment.run("UPDATE outbox_event SET status = 'SENT'").await;

    let report = reconcile(&deployment, "--grace 0s", 3);
    assert_eq!(lines(&report["checks"][0]["discrepancies"], &["event_id", "kind"]), ["lost different"]);
}
