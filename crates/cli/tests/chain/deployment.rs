//! Relays with old and new routes that run side by side during a rolling deployment.

use std::collections::BTreeMap;

use crate::harness::child::drain;
use crate::harness::command::{run_command, set_up};
use crate::harness::config::{COMPETING, catch_all_config};
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};

const EVENTS: usize = 300;

/// The old relay starts first, so it holds the partitions or is the leader. It also polls more often.
async fn the_old_relay_leaves_a_new_event_type_to_the_new_one(mode: &str) -> Vec<(i64, i64)> {
    let deployment = Deployment::unmigrated().await;
    let new = catch_all_config(&deployment, &Broker::RabbitMq.url(), "");
    let new = new.replace(COMPETING, &format!("mode = \"{mode}\"\n"));
    if mode == "exclusive" {
        // The minimal table cannot have the order index.
        deployment.run("DROP TABLE outbox_event").await;
    }
    let old = new.replace("event_type = \"*\"", "event_type = \"OrderCreated\"");
    assert_ne!(old, new);
    let old = deployment.write_file("old.toml", &old);
    let new = deployment.write_file("new.toml", &new);
    set_up(&new);
    let old_relay = Child::monitored("relay", &old, &[]);
    deployment.insert_event("created", "OrderCreated", "{}").await;
    deployment.until_sent(WAIT_LIMIT, 1).await;

    for step in 0..EVENTS / 30 {
        let row =
            |order| format!("('e-{order}-{step}', {order}, 'OrderPaid', '{{}}', 'NEW', NOW(6), NOW(6))");
        let rows: Vec<String> = (0..30).map(row).collect();
        let columns = "event_id, aggregate_id, event_type, payload, status, available_at, created_at";
        deployment.run(&format!("INSERT INTO outbox_event ({columns}) VALUES {}", rows.join(", "))).await;
    }

    old_relay.until_event_released().await;
    let seldom = ["CONSIGN__RELAY__POLL_MIN_MILLISECONDS", "CONSIGN__RELAY__POLL_MAX_MILLISECONDS"]
        .map(|key| (key, "700"));
    let new_relay = Child::start("relay", &new, &seldom);

    let handed_over =
        async || old_relay.log().contains("standing by") && deployment.count_status("SENT").await == 301;
    deployment.eventually(2 * WAIT_LIMIT, "the new relay has sent all events", handed_over).await;
    let status = run_command(&["status", "--json"], &new);
    assert!(status.code == 0 && !status.stdout.contains("wanted"), "{}{}", status.stdout, status.stderr);

    // Roll back the deployment, which leaves only the old relay.
    drain(new_relay).await;
    deployment.insert_event("created-later", "OrderCreated", "{}").await;
    deployment.until_sent(WAIT_LIMIT, 302).await;
    drain(old_relay).await;

    let copies = deployment.read_audit_queue().await;
    let paid = copies.iter().filter_map(|copy| copy.event_id.strip_prefix("e-")?.split_once('-'));
    let paid: Vec<_> = paid.map(|(order, step)| (order.parse().unwrap(), step.parse().unwrap())).collect();
    assert_eq!(paid.len(), EVENTS);
    paid
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn competing_relays_leave_a_new_event_type_to_the_relay_with_its_route() {
    the_old_relay_leaves_a_new_event_type_to_the_new_one("competing").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_leader_leaves_a_new_event_type_to_the_relay_with_its_route() {
    the_old_relay_leaves_a_new_event_type_to_the_new_one("exclusive").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn ordered_relays_leave_a_new_event_type_to_the_relay_with_its_route_in_order() {
    let mut last = BTreeMap::new();
    for (order, step) in the_old_relay_leaves_a_new_event_type_to_the_new_one("ordered").await {
        assert_eq!(last.insert(order, step).unwrap_or(-1) + 1, step, "order {order}");
    }
}
