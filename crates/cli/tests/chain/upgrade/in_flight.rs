//! What the current release does with the events that an earlier one left in flight. `scenario.toml` describes them.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_testkit::waiting::{QUICKLY, poll};

use super::dump::{Event, Upgrade};
use crate::harness::child::drain;
use crate::harness::command::{run_command, run_json};
use crate::harness::config::COMPETING;
use crate::harness::{Child, WAIT_LIMIT};

/// Longer than every lease and retry delay of the old config.
pub const PAST_ALL_LEASES: Duration = Duration::from_hours(2);

/// The row that the old relay published, and could not delete. Each try publishes it again.
const UNDELETABLE: &str = "log-undeletable";

/// During a rolling upgrade, the old relay may still be working.
pub async fn the_leases_of_the_old_relay_last_until_they_expire(upgrade: Upgrade) {
    let config = &upgrade.deployment.config;
    let published = publishes(&upgrade).await;
    run_command(&["resume", "--consumer", "points"], config).assert_success();

    let service = Child::monitored("run", config, &[]);
    until_effects_include(&upgrade, &["new".into(), "push-new".into()]).await;
    until_each_relay_has_claimed(&upgrade, &service).await;
    drain(service).await;

    // From format 10 on, the failed push has a waiting mark, so the start of a relay ends its backoff.
    let requests = upgrade.later_requests().into_iter().map(|request| request.name);
    let requested: Vec<_> = requests.filter(|name| upgrade.format < 10 || name != "push-fails").collect();
    assert_eq!(requested, ["push-new"]);
    let mut expected = [published, vec!["new".into()]].concat();
    expected.sort();
    assert_eq!(publishes(&upgrade).await, expected);
}

/// The scenario has pushes, and a source table that cannot be ordered.
pub async fn without_a_mode_the_relay_does_not_start_and_the_commands_work(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;
    let published = publishes(&upgrade).await;
    deployment.replace_in_config(COMPETING, "");

    run_command(&["run"], &deployment.config).assert_stderr(1, &["without a stated mode"]);

    run_command(&["dead", "list"], &deployment.config).assert_success();
    assert_eq!(publishes(&upgrade).await, published);
}

pub async fn each_event_in_flight_has_one_effect(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;
    let published = publishes(&upgrade).await;
    let service = take_over(&upgrade).await;
    until_settled(&upgrade, |event| event.is_stuck || event.id == UNDELETABLE).await;

    // The old markers must recognise a duplicate and a conflict, by a column and by a fingerprint.
    for (event_type, name) in [("Paid", "sent"), ("Billed", "push-sent")] {
        for amount in [10, 11] {
            let payload = format!(r#"{{"name": "{name}", "account": "open", "amount": {amount}}}"#);
            let insert = format!(
                "INSERT INTO outbox_event (event_id, event_type, payload, available_at)
                 VALUES ('again-{name}-{amount}', '{event_type}', '{payload}', {{long_ago}})"
            );
            deployment.run(&insert).await;
        }
    }
    until_settled(&upgrade, |event| event.is_stuck || event.id == UNDELETABLE).await;
    drain(service).await;

    assert_eq!(upgrade.effects().await, upgrade.ids(|event| !event.is_stuck));
    let mut conflicts = deployment.lines("SELECT event_id FROM consign_conflict").await;
    conflicts.sort();
    assert_eq!(conflicts, ["again-push-sent-11", "again-sent-11", "conflict"]);

    // Markers and idempotency keys would hide that a confirmed event, such as one with a receipt, was sent again.
    let mut requested: Vec<_> = upgrade.later_requests().into_iter().map(|request| request.name).collect();
    requested.sort();
    let is_unanswered = |event: &Event| event.is_sent_by_http && event.id != "push-sent";
    assert_eq!(requested, upgrade.ids(|event| is_unanswered(event) && !event.is_stuck));
    let all = publishes(&upgrade).await;
    for id in published.iter().filter(|id| *id != UNDELETABLE) {
        assert_eq!(all.iter().filter(|other| *other == id).count(), 1, "publishes of {id}");
    }

    // The new leader knows that its predecessor crashed, and so flags the rows that it finds.
    let flagged = "SELECT message_id FROM consign_queue_message WHERE headers LIKE '%consign-repeat%'";
    let flagged = deployment.embedded_queue().lines(flagged).await;
    for id in upgrade.ids(|event| event.id.ends_with("-waiting")) {
        assert!(flagged.contains(&id), "{id} is not among the possible duplicates {flagged:?}");
    }
}

pub async fn dead_letters_and_passed_by_rows_can_be_repaired(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;
    let config = &deployment.config;
    let unreadable = upgrade.ids(|event| event.id.ends_with("-unreadable"));
    let undeletable = upgrade.ids(|event| event.id == UNDELETABLE);
    let has_source_table = upgrade.has_events_in("log_event");
    let dead = upgrade.ids(|event| event.is_stuck && !unreadable.contains(&event.id));

    assert_eq!(run_json(&["dead", "list"], config, 0)["dead"].as_array().unwrap().len(), dead.len());
    let status = run_json(&["status"], config, 0);
    let outboxes = status["outbox"].as_array().unwrap().iter();
    let passed_by: u64 = outboxes.filter_map(|outbox| outbox["source"]["passed_by"].as_u64()).sum();
    assert_eq!(passed_by, (unreadable.len() + undeletable.len()) as u64, "{status:#}");
    for id in &unreadable {
        run_command(&["trace", id], config).unwrapped().assert_stdout(3, &["an array instead of an object"]);
    }
    // `doctor` reports the stuck events, and finds no fault in the old tables or the old config.
    let report = run_json(&["doctor"], config, i32::from(has_source_table));
    let errors = report["findings"].as_array().unwrap().iter().filter(|it| it["severity"] == "error");
    let mut codes: BTreeSet<_> = errors.map(|finding| finding["code"].as_str().unwrap()).collect();
    codes.remove("events-failing");
    assert_eq!(codes, BTreeSet::from_iter(has_source_table.then_some("append-only-passed-by")), "{report:#}");

    deployment.run("INSERT INTO account VALUES ('closed'); DELETE FROM log_reference").await;
    for Event { id, table, .. } in &upgrade.events {
        if id == "dead" || unreadable.contains(id) {
            let key = if table == "outbox_event" { "event_id" } else { "id" };
            deployment.run(&format!("UPDATE {table} SET headers = NULL WHERE {key} = '{id}'")).await;
        }
    }
    // The events of source tables are older than the replay horizon.
    run_command(&["dead", "requeue", "--all", "--yes", "--force"], config).assert_success();
    let service = take_over(&upgrade).await;
    until_settled(&upgrade, |_| false).await;
    if has_source_table {
        deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_passed_by", 0).await;
    }
    drain(service).await;

    assert_eq!(upgrade.effects().await, upgrade.ids(|_| true));
    assert_eq!(run_json(&["dead", "list"], config, 0)["dead"].as_array().unwrap().len(), 0);
    run_command(&["doctor"], config).assert_success();
}

/// Waits until the relay of each outbox has had the chance to take over.
pub async fn until_each_relay_has_claimed(upgrade: &Upgrade, service: &Child) {
    for outbox in run_json(&["status"], &upgrade.deployment.config, 0)["outbox"].as_array().unwrap() {
        let label = format!("outbox={}", outbox["name"]);
        service.until_metric("consign_claims_total", &label, |claims| claims >= 2).await;
    }
}

/// Starts the current release after the old leases have expired, and lets its consumers work.
async fn take_over(upgrade: &Upgrade) -> Child {
    let config = &upgrade.deployment.config;
    upgrade.let_time_pass(PAST_ALL_LEASES).await;
    // The parked message needs this account.
    upgrade.deployment.run("INSERT INTO account VALUES ('late')").await;
    run_command(&["resume", "--consumer", "points"], config).assert_success();
    Child::start("run", config, &[])
}

/// Returns an event's id for each time that it was published to the embedded queue, sorted.
pub async fn publishes(upgrade: &Upgrade) -> Vec<String> {
    let select = "SELECT message_id FROM consign_queue_message WHERE queue = 'audit' ORDER BY message_id";
    upgrade.deployment.embedded_queue().lines(select).await
}

pub async fn until_effects_include(upgrade: &Upgrade, ids: &[String]) {
    let mut missing = Vec::new();
    let arrived = poll(WAIT_LIMIT, 10 * QUICKLY, async || {
        let effects = upgrade.effects().await;
        missing = ids.iter().filter(|id| !effects.contains(id)).collect();
        missing.is_empty().then_some(())
    });
    assert!(arrived.await.is_some(), "these events have no effect: {missing:?}");
}

/// Waits until no table or queue has work left, except for the events that `may_stay`. It follows an event's path, so that
/// none can slip between two checks.
async fn until_settled(upgrade: &Upgrade, may_stay: impl Fn(&Event) -> bool) {
    let deployment = &upgrade.deployment;
    until_effects_include(upgrade, &upgrade.ids(|event| !may_stay(event))).await;
    let staying = upgrade.ids(may_stay).join("', '");
    let unsent = |outbox: &str| format!("{outbox} WHERE status IN ('NEW', 'SENDING')");
    let mut pending = Vec::new();
    if upgrade.has_events_in("log_event") {
        pending.push(format!("log_event WHERE id NOT IN ('{staying}')"));
        pending.push(unsent("log_retry"));
    }
    if upgrade.has_events_in("shop_event") {
        pending.push(format!("shop_event WHERE status <> 'sent' AND id NOT IN ('{staying}')"));
        pending.push(unsent("shop_retry"));
    }
    pending.push(unsent("outbox_event"));
    for rows in pending {
        deployment.until(WAIT_LIMIT, &format!("SELECT COUNT(*) FROM {rows}"), 0).await;
    }
    let queued = "SELECT COUNT(*) FROM consign_queue_message WHERE queue <> 'audit'";
    deployment.embedded_queue().until(WAIT_LIMIT, queued, 0).await;
    for rows in ["consign_parked_delivery".into(), unsent("outbox_event")] {
        deployment.until(WAIT_LIMIT, &format!("SELECT COUNT(*) FROM {rows}"), 0).await;
    }
}
