//! What the current release does with the states that `ordered.toml` has from format 8 on.

use super::dump::Upgrade;
use super::in_flight::PAST_ALL_LEASES;
use crate::harness::child::drain;
use crate::harness::command::run_command;
use crate::harness::{Child, WAIT_LIMIT};

pub async fn rows_that_wait_for_a_route_are_woken_before_they_are_due(upgrade: Upgrade) {
    const MARKED: &str = "last_error LIKE '% (waits for the recovery of route %)'";
    let deployment = &upgrade.deployment;
    deployment.replace_in_config("\"Unused\"", "\"Noted\"");
    run_command(&["topology", "apply"], &deployment.config).assert_success();

    // A long outage postpones a row this far, which is longer than the test waits.
    upgrade.let_time_pass(PAST_ALL_LEASES).await;
    let due = upgrade.add_seconds(deployment.now(), 300);
    deployment.run(&format!("UPDATE us_event SET available_at = {due} WHERE {MARKED}")).await;

    let relay = Child::start("relay", &deployment.config, &[]);
    let sent = "SELECT COUNT(*) FROM us_event WHERE event_type = 'Noted' AND status = 'SENT'";
    deployment.until(WAIT_LIMIT, sent, 12).await;
    drain(relay).await;
}

pub async fn a_replay_notices_that_an_outbox_was_renamed_after_the_upgrade(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;
    let push =
        upgrade.events.iter().find(|event| event.is_sent_by_http && event.id.ends_with("-sent")).unwrap();
    let name = push.table.trim_end_matches("_event");
    deployment.replace_in_config("[[outbox]]\n", "[[outbox]]\nname = 'shop-{each}'\n");
    let status = format!("SELECT status FROM {} WHERE event_id = '{}'", push.table, push.id);

    let replay = ["replay", "--outbox", &format!("shop-{name}"), "--id", &push.id];
    let output = run_command(&replay, &deployment.config);

    output.assert_rejected(2, &[&format!("renamed from {name:?}")]);
    assert_eq!(deployment.first_value(&status).await, "SENT");
}
