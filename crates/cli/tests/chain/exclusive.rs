//! Exclusive mode, in which only the leader publishes. The audit queue records what was published.

use std::collections::BTreeSet;

use crate::harness::child::drain;
use crate::harness::command::{run_command, run_with_variables};
use crate::harness::config::COMPETING;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

const HELD_ROWS: usize = 40;

fn exclusive() -> Vec<(&'static str, &'static str)> {
    vec![
        ("CONSIGN__RELAY__MODE", "exclusive"),
        ("CONSIGN__RELAY__PARTITION_LEASE_SECONDS", "600"),
        ("CONSIGN__RELAY__BATCH_ROWS", "20"),
        ("CONSIGN__RELAY__HELD_ROWS", "40"),
    ]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_rolling_change_to_exclusive_mode_and_back_causes_no_duplicates() {
    let deployment = Deployment::migrated().await;
    // Allow a long drain, because a drain that times out causes duplicates.
    let config = deployment.prepare(deployment.config_builder().set("relay.drain_seconds", "30"));
    run_with_variables(&["migrate"], &config, &exclusive()).assert_success();
    let warns = || run_command(&["doctor", "--json"], &config).stdout.contains("mode-differs");
    let mut relays =
        [Child::monitored("relay", &config, &exclusive()), Child::monitored("relay", &config, &exclusive())];
    let competing = Child::monitored("relay", &config, &[]);
    for relay in &relays {
        relay.until_started().await;
    }
    competing.until_started().await;
    deployment
        .eventually(WAIT_LIMIT, "a relay is the leader", async || {
            run_command(&["status", "--details"], &config).stdout.contains("is the leader;")
        })
        .await;
    assert!(warns());
    relays.sort_by_key(|relay| !relay.log().contains("is now the leader"));

    deployment.insert_paid_events(2000).await;
    for (relay, sent) in relays.into_iter().zip([200, 800]) {
        deployment
            .eventually(WAIT_LIMIT, "some events are SENT", async || {
                deployment.count_status("SENT").await >= sent
            })
            .await;
        drain(relay).await;
    }

    deployment.until_sent(2 * WAIT_LIMIT, 2000).await;
    drain(competing).await;
    assert_eq!(deployment.read_audit_queue().await.len(), 2000);
    assert!(!warns());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn events_of_a_killed_leader_are_republished_as_duplicates() {
    let deployment = Deployment::prepared().await;
    deployment.insert_paid_events(300).await;
    run_with_variables(&["migrate"], &deployment.config, &exclusive()).assert_success();
    let dying =
        [exclusive(), vec![("CONSIGN_FAILPOINTS", "settle.after_update_before_commit=abort@3")]].concat();
    assert!(!Child::start("relay", &deployment.config, &dying).wait(WAIT_LIMIT).await.success());
    assert_eq!(deployment.count_status("SENDING").await, 0);
    deployment.insert_event("e-late", "OrderPaid", "{}").await;
    let owning =
        deployment.copy_config("owning.toml", |text| text.replace(COMPETING, "mode = 'exclusive'\n"));
    assert!(
        run_command(&["trace", "e-late"], &owning).stdout.contains("whether the event is being published")
    );
    deployment.run("DELETE FROM outbox_event WHERE event_id = 'e-late'").await;

    let next = Child::start("relay", &deployment.config, &exclusive());
    deployment.run("UPDATE consign_partition SET lease_until = NOW(6)").await;

    deployment.until_sent(WAIT_LIMIT, 300).await;
    drain(next).await;
    let copies = deployment.read_audit_queue().await;
    let mut seen = BTreeSet::new();
    assert!(copies.iter().all(|copy| seen.insert(&copy.event_id) || copy.is_marked_as_repeat()));
    assert_eq!(seen.len(), 300);
    assert!((301..=300 + HELD_ROWS).contains(&copies.len()), "{}", copies.len());
}
