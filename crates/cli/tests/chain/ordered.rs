//! Ordered mode: each aggregate's events reach the broker in order, even when relays are killed.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::harness::audit::AuditedMessage;
use crate::harness::command::{run_command, run_with_variables};
use crate::harness::config::Config;
use crate::harness::{Child, Deployment};

const DEADLINE: Duration = Duration::from_mins(2);

fn ordered(deployment: &Deployment) -> Config {
    deployment
        .config_builder()
        .set("relay.mode", "\"ordered\"")
        .set("relay.partition_lease_seconds", "3")
        .set("relay.sweep_delay_seconds", "0")
        .without_consumer_queues()
}

/// Prepares a config and creates the index that keeps ordered claims from scanning the whole table.
fn indexed(deployment: &Deployment, config: Config) -> PathBuf {
    let config = deployment.prepare(config);
    run_command(&["migrate"], &config).assert_success();
    config
}

/// Inserts steps 1 to `steps` for each aggregate, interleaved by step.
async fn insert_steps(deployment: &Deployment, aggregates: u32, steps: u32) {
    deployment
        .run(&format!(
            "SET SESSION cte_max_recursion_depth = 1000000;
             INSERT INTO outbox_event (event_id, aggregate_type, aggregate_id, aggregate_version, event_type, payload,
                                       status, available_at, created_at)
             WITH RECURSIVE number (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM number WHERE n + 1 < {aggregates} * {steps})
             SELECT CONCAT('e-', n % {aggregates} + 1, '-', n DIV {aggregates} + 1), 'order', n % {aggregates} + 1,
                    n DIV {aggregates} + 1, 'OrderChanged', JSON_OBJECT('step', n DIV {aggregates} + 1),
                    'NEW', NOW(6), NOW(6)
             FROM number ORDER BY n"
        ))
        .await;
}

/// Asserts that each message is its aggregate's next step or a duplicate of an earlier step.
fn assert_in_order(copies: &[AuditedMessage]) {
    let mut last: HashMap<&str, u32> = HashMap::new();
    for copy in copies {
        let (aggregate, step) = copy.event_id.rsplit_once('-').expect("ids end with the step");
        let step: u32 = step.parse().unwrap();
        let last = last.entry(aggregate).or_default();
        assert!(step <= *last + 1, "{} came after step {last} of its aggregate", copy.event_id);
        *last = step.max(*last);
    }
}

/// Asserts that every duplicate is marked as one. This needs the `last_outcome` column.
fn assert_duplicates_are_marked(copies: &[AuditedMessage]) {
    let mut last: HashMap<&str, u32> = HashMap::new();
    for copy in copies {
        let (aggregate, step) = copy.event_id.rsplit_once('-').expect("ids end with the step");
        let step: u32 = step.parse().unwrap();
        let last = last.entry(aggregate).or_default();
        assert!(
            step > *last || copy.is_marked_as_repeat(),
            "the duplicate of {} is not marked",
            copy.event_id
        );
        *last = step.max(*last);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn order_survives_killed_relays() {
    const AGGREGATES: u32 = 40;
    const STEPS: u32 = 50;
    let deployment = Deployment::migrated().await;
    // Rows that two kills hit are suspected poison messages, which are claimed one at a time. Small batches
    // limit their number.
    let short = ordered(&deployment).lease(5, 3).set("relay.batch_rows", "50").set("relay.held_rows", "100");
    let config = indexed(&deployment, short);
    insert_steps(&deployment, AGGREGATES, STEPS).await;
    let mut relays = start(&config, 2);

    for killed in 1..=3_i64 {
        deployment.until_sent_beyond(DEADLINE, killed * 300).await;
        let mut victim = relays.remove(0);
        victim.kill();
        relays.push(Child::start("relay", &config, &[]));
    }

    deployment.until_sent(DEADLINE, AGGREGATES * STEPS).await;
    let copies = deployment.read_audit_queue().await;
    assert_in_order(&copies);
    assert_duplicates_are_marked(&copies);
    assert!(copies.len() >= (AGGREGATES * STEPS) as usize);

    run_command(&["replay", "--aggregate", "7", "--rate", "100000"], &config).assert_success();
    deployment.until_sent(DEADLINE, AGGREGATES * STEPS).await;
    let with_replay = deployment.read_audit_queue().await;
    assert!(with_replay.len() >= copies.len() + STEPS as usize, "the replay is published");
    assert_duplicates_are_marked(&with_replay);
}

/// Scales from two relays to four and then to one, under load.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn order_survives_scaling_up_and_down() {
    const AGGREGATES: u32 = 60;
    const STEPS: u32 = 50;
    let deployment = Deployment::migrated().await;
    let config = indexed(&deployment, ordered(&deployment).set("relay.drain_seconds", "50"));
    insert_steps(&deployment, AGGREGATES, STEPS).await;

    let mut relays = start(&config, 2);
    deployment.until_sent_beyond(DEADLINE, 300).await;
    relays.extend(start(&config, 2));
    deployment.until_sent_beyond(DEADLINE, 900).await;
    // Wait for startup, because SIGTERM kills a process that has not yet installed its signal handler.
    for relay in &relays {
        relay.until_started().await;
    }
    for mut relay in relays.drain(1..) {
        relay.drain(DEADLINE).await;
    }

    deployment.until_sent(DEADLINE, AGGREGATES * STEPS).await;
    let copies = deployment.read_audit_queue().await;
    assert_in_order(&copies);
    assert_eq!(
        copies.len(),
        (AGGREGATES * STEPS) as usize,
        "no relay was killed, so there must be no duplicates"
    );
    assert!(
        copies.iter().any(|copy| !copy.is_marked_as_repeat()),
        "a first publish must not be marked as a duplicate"
    );
}

fn start(config: &Path, relays: usize) -> Vec<Child> {
    (0..relays).map(|_| Child::monitored("relay", config, &[])).collect()
}

/// One poison event blocks hundreds of rows at the front of the outbox, before 1,000 healthy aggregates.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_dead_event_holds_up_its_own_aggregate_until_it_is_discarded() {
    const HEALTHY: u32 = 1_000;
    const BEHIND: i64 = 600;
    let deployment = Deployment::migrated().await;
    let config = indexed(&deployment, ordered(&deployment).set("destination.main.message_bytes_max", "1000"));
    deployment
        .run(&format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             VALUES ('e-poison-1', 'poison', 'OrderChanged', JSON_OBJECT('note', REPEAT('x', 2000)), 'NEW', NOW(6), NOW(6));
             INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             WITH RECURSIVE number (n) AS (SELECT 2 UNION ALL SELECT n + 1 FROM number WHERE n <= {BEHIND})
             SELECT CONCAT('e-poison-', n), 'poison', 'OrderChanged', JSON_OBJECT('step', n), 'NEW', NOW(6), NOW(6)
             FROM number ORDER BY n"
        ))
        .await;
    insert_steps(&deployment, HEALTHY, 2).await;

    let _relay = Child::start("relay", &config, &[]);

    deployment.until_sent(DEADLINE, 2 * HEALTHY).await;
    // The poison event is marked DEAD at its second attempt. The healthy aggregates do not wait for that.
    let given_up =
        async || deployment.count_status("DEAD").await > 0 && deployment.count_status("SENDING").await == 0;
    deployment.eventually(DEADLINE, "the poison event is DEAD", given_up).await;
    assert_eq!((deployment.count_status("DEAD").await, deployment.count_status("NEW").await), (1, BEHIND));
    let status = run_command(&["status", "--json"], &config);
    status.assert_success();
    let status = status.stdout;
    assert!(status.contains("poison"), "status must name the blocked aggregate: {status}");
    let plain = run_command(&["status", "--details"], &config);
    plain.assert_success();
    let plain = plain.stdout;
    let held_up =
        plain.lines().find(|line| line.contains("poison")).expect("the text output names the aggregate");
    assert!(held_up.starts_with("outbox "), "the line must name the outbox: {plain}");
    run_command(&["dead", "discard", "outbox:e-poison-1", "--note", "test"], &config).assert_success();
    deployment.until_sent(DEADLINE, 2 * HEALTHY + u32::try_from(BEHIND).unwrap()).await;
    assert_in_order(&without_poison_head(deployment.read_audit_queue().await));
}

/// Renumbers the poison aggregate's steps to close the gap that the discarded event leaves.
fn without_poison_head(copies: Vec<AuditedMessage>) -> Vec<AuditedMessage> {
    let shift = |mut copy: AuditedMessage| {
        if let Some(step) = copy.event_id.strip_prefix("e-poison-") {
            copy.event_id = format!("e-poison-{}", step.parse::<u32>().unwrap() - 1);
        }
        copy
    };
    copies.into_iter().map(shift).collect()
}

/// The unmigrated table has no sequence column and no ordering index.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn the_unmigrated_table_is_ordered_by_creation() {
    let deployment = Deployment::unmigrated().await;
    let config = deployment.prepare(ordered(&deployment));
    deployment
        .run(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             WITH RECURSIVE number (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM number WHERE n < 599)
             SELECT CONCAT('e-', n % 20 + 1, '-', n DIV 20 + 1), n % 20 + 1, 'OrderChanged', JSON_OBJECT('step', n DIV 20 + 1),
                    'NEW', NOW(6), NOW(6) + INTERVAL n MICROSECOND
             FROM number ORDER BY n",
        )
        .await;

    let _relays = start(&config, 2);

    deployment.until_sent(DEADLINE, 600).await;
    assert_in_order(&deployment.read_audit_queue().await);
}

/// Adds a column, drops it and rebuilds an index while the relay runs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_alter_table_in_the_middle_loses_nothing() {
    const ROWS: u32 = 10_000;
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare(deployment.config_builder().without_consumer_queues());
    deployment.insert_paid_events(ROWS).await;
    let mut relay = Child::start("relay", &config, &[]);

    deployment.until_sent_beyond(DEADLINE, 500).await;
    deployment.run("ALTER TABLE outbox_event ADD COLUMN note VARCHAR(10) NULL, ALGORITHM = COPY").await;
    deployment.until_sent_beyond(DEADLINE, 2_000).await;
    deployment.run("ALTER TABLE outbox_event DROP COLUMN note, ALGORITHM = COPY").await;
    deployment.until_sent_beyond(DEADLINE, 4_000).await;
    let rebuild = "DROP KEY idx_pending, ADD KEY idx_pending (status, available_at, event_id)";
    assert!(
        deployment.count_status("SENT").await < i64::from(ROWS),
        "the relay finished before the index was rebuilt"
    );
    deployment.run(&format!("ALTER TABLE outbox_event {rebuild}")).await;

    deployment.until_sent(DEADLINE, ROWS).await;
    assert!(relay.is_running());
    deployment.assert_sent(ROWS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_names_the_event_that_blocks_an_aggregate_and_the_command_that_ends_the_wait() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let config = &deployment.config;
    let environment = [("CONSIGN__RELAY__MODE", "ordered")];
    let run = |arguments: &[&str]| run_with_variables(arguments, config, &environment);
    run(&["migrate"]).assert_success();
    run(&["topology", "apply"]).assert_success();
    for id in ["reminder", "failed", "paid", "dead", "shipped"] {
        deployment.insert_payment(id, 1, 7, 1).await;
    }
    deployment
        .run(
            "UPDATE outbox_event SET available_at = '2099-01-01 00:00:00.000000' WHERE event_id IN ('reminder', 'failed');
             UPDATE outbox_event SET attempts = 1, last_outcome = 'retry', last_error = 'nack' WHERE event_id = 'failed';
             UPDATE outbox_event SET aggregate_id = '2' WHERE event_id IN ('dead', 'shipped');
             UPDATE outbox_event SET status = 'DEAD' WHERE event_id = 'dead'",
        )
        .await;

    let shown = [
        "\"failed\" is failing and holds back 1 later event",
        "consign dead discard outbox:failed",
        "\"dead\" holds back 1 later event",
        "$ consign dead requeue outbox:dead",
    ];
    run(&["status"]).unwrapped().assert_stdout(0, &shown);
    run(&["status", "--details"]).assert_stdout(0, &["outbox:failed", "outbox:dead"]);
    let status = run(&["status", "--json"]).json();
    for (list, id) in [("delayed", "failed"), ("blocked", "dead")] {
        let row = &status["order"][0][list][0];
        assert_eq!((row["event_id"].as_str(), row["waiting"].as_u64()), (Some(id), Some(1)), "{row}");
    }
    assert!(run(&["trace", "paid"]).mentions("held back by the earlier event failed"));

    run(&["dead", "discard", "outbox:failed"]).assert_success();
    run(&["dead", "requeue", "outbox:dead"]).assert_success();
    let _relay = Child::start("relay", config, &environment);
    deployment.until(DEADLINE, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_postponed_event_waits_behind_a_named_one_and_no_healthy_event_is_offered_for_a_discard() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let environment = [("CONSIGN__RELAY__MODE", "ordered")];
    let run =
        |arguments: &[&str]| run_with_variables(arguments, &deployment.config, &environment).unwrapped();
    run(&["migrate"]).assert_success();
    for id in ["first", "second"] {
        deployment.insert_payment(id, 1, 7, 1).await;
    }
    // Both were postponed as followers, and a claim has then taken the first.
    deployment
        .run(
            "UPDATE outbox_event SET available_at = '2099-01-01 00:00:00.000000', consign_delay = 0;
             UPDATE outbox_event SET locked_until = available_at;
             UPDATE outbox_event SET status = 'SENDING', attempts = 1, locked_until = '2098-01-01 00:00:00.000000'
             WHERE event_id = 'first'",
        )
        .await;

    for command in ["status", "doctor"] {
        let output = run(&[command]);
        assert!(!output.mentions("not due") && !output.mentions("discard outbox"), "{}", output.stdout);
    }
    let traced = run(&["trace", "second"]);
    traced.assert_stdout(3, &["held back by the earlier event first, which a relay is delivering"]);
    assert!(!traced.mentions("2099"), "{}", traced.stdout);
    run(&["retry", "second"]).assert_stderr(1, &["waits behind an earlier event"]);

    deployment
        .run("UPDATE outbox_event SET status = 'NEW', attempts = 0, last_error = 'refused' WHERE event_id = 'first'")
        .await;

    let status = run(&["status"]);
    assert!(status.mentions("\"first\" is waiting for destination and holds back 1"), "{}", status.stdout);
    assert!(!status.mentions("discard outbox"), "{}", status.stdout);
}
