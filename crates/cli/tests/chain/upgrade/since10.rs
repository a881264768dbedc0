//! What the current release does with the states that `pushes.toml` and `consumers.toml` describe, and with the one that
//! `records.toml` has from format 10 on.

use std::time::Duration;

use super::dump::{Event, Upgrade};
use super::in_flight::{PAST_ALL_LEASES, until_effects_include};
use crate::harness::child::drain;
use crate::harness::command::{run_command, run_trace};
use crate::harness::{Child, WAIT_LIMIT};

/// Longer than the default leases, and shorter than the scenarios' backoffs and delays.
pub const PAST_DEFAULT_LEASES: Duration = Duration::from_mins(2);

/// A relay that took its start for the first one in ordered mode would let every dead letter be overtaken.
pub async fn only_the_dead_letter_of_ordered_mode_blocks_its_aggregate(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;
    let is_free = |event: &Event| !event.is_stuck && event.id != "c1-scheduled";

    // The postponed followers are not due yet, so the success of their predecessor must wake them.
    upgrade.let_time_pass(PAST_DEFAULT_LEASES).await;
    let relay = Child::start("relay", &deployment.config, &[]);
    until_effects_include(&upgrade, &upgrade.ids(is_free)).await;
    assert_eq!(upgrade.effects().await, upgrade.ids(is_free));

    // Only the dead letter that has blocked nothing has been overtaken.
    let requeue = ["dead", "requeue", "--allow", "out-of-order", "a1-rejected"];
    run_command(&requeue, &deployment.config).assert_success();
    run_command(&["dead", "requeue", "--all", "--yes"], &deployment.config).assert_success();
    // The relay would look at the blocked events again only at its next scan.
    let waiting = "event_id IN ('b2-blocked', 'b3-blocked', 'c1-scheduled')";
    deployment.run(&format!("UPDATE outbox_event SET available_at = {{now}} WHERE {waiting}")).await;
    until_effects_include(&upgrade, &upgrade.ids(|_| true)).await;
    drain(relay).await;

    assert_eq!(upgrade.effects().await, upgrade.ids(|_| true));
    assert_eq!(upgrade.later_requests_of('a'), ["a3-new", "a1-rejected"]);
    assert_eq!(upgrade.later_requests_of('b'), ["b1-rejected", "b2-blocked", "b3-blocked"]);
    assert_eq!(upgrade.later_requests_of('c'), ["c3-new", "c1-scheduled"]);
    assert_eq!(upgrade.later_requests_of('d'), ["d1-fails", "d2-postponed", "d3-postponed", "d4-new"]);
    assert_eq!(upgrade.later_requests_of('e'), ["e1-hangs", "e2-blocked", "e3-new"]);
}

/// A consumer that computed another name for an aggregate would apply its queued message at once.
pub async fn new_messages_wait_behind_the_parked_ones_and_all_are_applied_in_order(upgrade: Upgrade) {
    const PARKED: &str = "SELECT COUNT(*) FROM consign_parked_delivery";
    let deployment = &upgrade.deployment;
    let applied = async |aggregate: char| {
        deployment
            .lines(&format!("SELECT name FROM effect WHERE name LIKE '{aggregate}%' ORDER BY place"))
            .await
    };

    upgrade.let_time_pass(PAST_DEFAULT_LEASES).await;
    let service = Child::start("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, &format!("{PARKED} WHERE reason = 'BEHIND'"), 6).await;
    drain(service).await;
    assert_eq!([applied('a').await, applied('b').await].concat(), [""; 0]);

    // The failed messages need this account.
    deployment.run("INSERT INTO account VALUES ('late')").await;
    upgrade.let_time_pass(PAST_ALL_LEASES).await;
    let consumer = Child::start("consume", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, PARKED, 0).await;
    drain(consumer).await;

    assert_eq!(applied('a').await, ["a1-parked", "a2-behind", "a3-behind", "a4-queued", "a5-new"]);
    assert_eq!(applied('b').await, ["b1-parked", "b2-behind", "b3-queued"]);
}

pub async fn a_reprocessed_conflict_is_applied_once(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;
    let amounts = async |name: &str| {
        deployment.lines(&format!("SELECT amount FROM effect WHERE name = '{name}' ORDER BY place")).await
    };

    upgrade.let_time_pass(PAST_DEFAULT_LEASES).await;
    let service = Child::monitored("run", &deployment.config, &[]);
    let reprocessed = "SELECT COUNT(*) FROM consign_conflict WHERE resolution = 'reprocessed'";
    deployment.until(WAIT_LIMIT, reprocessed, 2).await;

    // Both markers now stand for the second message.
    for name in ["replaced", "disputed"] {
        let payload = format!(r#"{{"name": "{name}", "account": "open", "amount": 99}}"#);
        deployment.insert_event(&format!("{name}-again"), "Paid", &payload).await;
    }
    service.until_deliveries("duplicate", 2).await;
    drain(service).await;

    assert_eq!(amounts("replaced").await, ["10", "99"]);
    assert_eq!(amounts("disputed").await, ["10", "99"]);
}

pub async fn a_declined_call_stays_decided(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;

    let trace = run_trace(&["call-fails"], &deployment.config);

    assert!(trace.mentions("an operator recorded that the provider declined the call"), "{}", trace.stdout);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_effect_doubt").await, 0);
}
