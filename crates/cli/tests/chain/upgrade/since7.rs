//! What the current release does with the states that `exclusive.toml` and `ordered.toml` have from format 7 on.

use super::dump::Upgrade;
use super::in_flight::{PAST_ALL_LEASES, until_effects_include};
use crate::harness::Child;
use crate::harness::child::drain;

pub async fn pushes_with_the_waiting_mark_are_woken_before_they_are_due(upgrade: Upgrade) {
    const MARKED: &str = "last_error LIKE '% (waits for a successful call to mailer)'";
    let deployment = &upgrade.deployment;
    let table = &upgrade.events.iter().find(|event| event.id.ends_with("-unavailable")).unwrap().table;
    let marked = deployment.lines(&format!("SELECT event_id FROM {table} WHERE {MARKED}")).await;
    assert!(!marked.is_empty());

    // A long outage postpones a row this far, which is longer than the test waits.
    upgrade.let_time_pass(PAST_ALL_LEASES).await;
    let due = upgrade.add_seconds(deployment.now(), 300);
    deployment.run(&format!("UPDATE {table} SET available_at = {due} WHERE {MARKED}")).await;

    let service = Child::start("run", &deployment.config, &[]);
    until_effects_include(&upgrade, &marked).await;
    drain(service).await;
}
