//! What the current release does with the events that an earlier one left in ordered or exclusive mode. `ordered.toml` and
//! `exclusive.toml` describe them.

use super::dump::Upgrade;
use super::in_flight::{PAST_ALL_LEASES, publishes, until_each_relay_has_claimed, until_effects_include};
use crate::harness::child::drain;
use crate::harness::command::run_command;
use crate::harness::{Child, WAIT_LIMIT};

/// During a rolling upgrade, the old relay may still own the partitions, or lead the outbox.
pub async fn nothing_is_published_while_the_old_relay_has_its_leases(upgrade: Upgrade) {
    let published = publishes(&upgrade).await;

    let relay = Child::monitored("relay", &upgrade.deployment.config, &[]);
    until_each_relay_has_claimed(&upgrade, &relay).await;
    drain(relay).await;

    assert_eq!(upgrade.later_requests(), []);
    assert_eq!(publishes(&upgrade).await, published);
}

pub async fn each_event_has_one_effect_in_the_order_of_its_aggregate(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;
    // The parked message needs this account.
    deployment.run("INSERT INTO account VALUES ('late')").await;

    let healthy = upgrade.ids(|event| !event.is_stuck);
    run_until_applied(&upgrade, &healthy).await;
    assert_eq!(upgrade.effects().await, healthy);

    run_command(&["dead", "requeue", "--all", "--yes"], &deployment.config).assert_success();
    let all = upgrade.ids(|_| true);
    run_until_applied(&upgrade, &all).await;
    assert_eq!(upgrade.effects().await, all);

    let mut requested: Vec<_> = upgrade.later_requests().into_iter().map(|request| request.name).collect();
    for aggregate in upgrade.events.iter().filter_map(|event| event.aggregate.as_ref()) {
        let ids = upgrade.ids(|event| event.aggregate.as_ref() == Some(aggregate));
        // A scheduled event has its place at its due time, which is after all others were written.
        let places = requested.iter().filter(|id| ids.contains(id)).map(|id| (id.ends_with("-delayed"), id));
        assert!(places.is_sorted(), "{requested:?}");
    }
    // Markers and idempotency keys would hide that a confirmed event was sent again.
    requested.sort();
    assert_eq!(requested, upgrade.ids(|event| event.is_sent_by_http && !event.id.ends_with("-sent")));
    assert_eq!(publishes(&upgrade).await, upgrade.ids(|event| !event.is_sent_by_http));
}

/// Lets all leases and delays end, and runs the current release until these events have had their effect.
async fn run_until_applied(upgrade: &Upgrade, ids: &[String]) {
    upgrade.let_time_pass(PAST_ALL_LEASES).await;
    let service = Child::start("run", &upgrade.deployment.config, &[]);
    until_effects_include(upgrade, ids).await;
    upgrade.deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery", 0).await;
    drain(service).await;
}
