//! What the current release does with the states that `exclusive.toml` and `ordered.toml` have from format 6 on.

use super::dump::Upgrade;
use super::in_flight::{PAST_ALL_LEASES, until_effects_include};
use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command};
use crate::harness::{Child, WAIT_LIMIT};

pub async fn the_leader_uses_the_order_index(upgrade: Upgrade) {
    let service = take_over(&upgrade).await;
    until_effects_include(&upgrade, &["order-1".into(), "order-2".into()]).await;
    drain(service).await;

    let published = "SELECT message_id FROM consign_queue_message
        WHERE queue = 'audit' AND message_id LIKE 'order-%' ORDER BY id";
    assert_eq!(upgrade.deployment.embedded_queue().lines(published).await, ["order-1", "order-2"]);
}

/// A verification that could not read its state would begin again after the lost event, and report nothing.
pub async fn a_loss_stays_reported_and_can_be_repaired(upgrade: Upgrade) {
    const ENTRY: &str = "consign_process WHERE subject = 'verification points'";
    let deployment = &upgrade.deployment;
    let config = &deployment.config;
    // Each round stores a new version.
    let version = deployment.first_value(&format!("SELECT holder FROM {ENTRY}")).await;
    let service = take_over(&upgrade).await;
    deployment.until(WAIT_LIMIT, &format!("SELECT COUNT(*) FROM {ENTRY} AND holder <> '{version}'"), 1).await;

    run_command(&["status", "--details"], config).assert_stdout(0, &["points: 1 overdue, sent after"]);

    let repair = ["reconcile", "--reported", "--repair", "--yes", "--allow", "other-readers"];
    run_command(&repair, config).assert_stdout(3, &["repairs: 1 done"]);
    until_effects_include(&upgrade, &["lost".into()]).await;
    drain(service).await;
}

pub async fn a_confirmed_rename_still_refuses_a_replay(upgrade: Upgrade) {
    let config = &upgrade.deployment.config;
    // A consumer updates the history when it starts.
    let service = take_over(&upgrade).await;
    until_effects_include(&upgrade, &["new".into()]).await;
    drain(service).await;

    assert_eq!(doctor_finding(config, "consumer-changed"), None);
    run_command(&["replay", "--id", "bonus-sent"], config)
        .assert_stderr(2, &[r#""points" has replaced "bonus""#]);
}

pub async fn a_replay_keeps_its_due_time_and_finds_the_marker_of_the_former_name(upgrade: Upgrade) {
    const MESSAGES: &str = "SELECT COUNT(*) FROM consign_queue_message WHERE message_id = 'delayed-sent'";
    let deployment = &upgrade.deployment;
    let queue = deployment.embedded_queue();
    run_command(&["replay", "--id", "delayed-sent", "--force"], &deployment.config).assert_success();

    let service = take_over(&upgrade).await;
    let with_due_time = format!("{MESSAGES} AND queue = 'audit' AND headers LIKE '%consign-due-micros%'");
    queue.until(WAIT_LIMIT, &with_due_time, 2).await;
    queue.until(WAIT_LIMIT, &format!("{MESSAGES} AND queue = 'points'"), 0).await;
    drain(service).await;

    assert_eq!(deployment.number("SELECT COUNT(*) FROM effect WHERE name = 'delayed-sent'").await, 1);
}

pub async fn a_postponed_event_resumes_when_the_delayed_event_is_deleted(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;
    // A starting relay wakes even an unmarked event, if it is postponed by less than two hours.
    let [due, mark] = ["available_at", "locked_until"].map(|time| upgrade.add_seconds(time, 24 * 3600));
    let postpone = format!(
        "UPDATE eu_event SET available_at = {due}, locked_until = {mark} WHERE event_id = 'f2-postponed'"
    );
    deployment.run(&postpone).await;
    deployment.run("DELETE FROM eu_event WHERE event_id LIKE 'f1-%'").await;

    let service = take_over(&upgrade).await;
    until_effects_include(&upgrade, &["f2-postponed".into()]).await;
    drain(service).await;
}

async fn take_over(upgrade: &Upgrade) -> Child {
    upgrade.let_time_pass(PAST_ALL_LEASES).await;
    Child::start("run", &upgrade.deployment.config, &[])
}
