//! Sent events are published again under the same event ids.

use serde_json::json;

use super::on_both;
use crate::harness::child::{DEBUG_LOG, drain, run_and_interrupt};
use crate::harness::command::{run_command, run_json};
use crate::harness::{Child, Deployment, WAIT_LIMIT};

on_both! {
    a_confirmed_replay_republishes_events_under_their_ids;
    full:
    events_are_selected_by_id_aggregate_and_date
    an_interrupted_replay_resumes_after_its_key_without_duplicates
    replaying_beyond_the_horizon_needs_force
    sending_an_event_again_does_not_reset_its_age
    an_unmigrated_table_selects_events_by_creation_time
}
super::on_sqlite! {
    replay_requires_a_valid_selection
    events_on_later_pages_of_the_scan_are_replayed
}
super::on_postgres! { a_confirmed_replay_republishes_events_under_their_ids }

/// Inserts SENT events `e-000`, `e-001` and so on, each with its own aggregate.
async fn sent(deployment: &Deployment, count: u32, event_type: &str, sent_at: &str) {
    let rows: Vec<String> = (0..count)
        .map(|number| {
            format!(
                "('{event_type}-{number:03}', '{number}', '{event_type}', '{{\"orderId\":{number},\"userId\":7,\"amount\":1}}', \
                 'SENT', 3, {sent_at}, {sent_at}, {sent_at})"
            )
        })
        .collect();
    deployment.run(&format!(
        "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, attempts, available_at, \
         created_at, sent_at) VALUES {}",
        rows.join(", ")
    ))
    .await;
}

const FRESH: &str = "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND attempts = 0";

async fn a_confirmed_replay_republishes_events_under_their_ids(deployment: Deployment) {
    sent(&deployment, 25, "OrderCreated", "{now}").await;
    sent(&deployment, 5, "OrderPaid", "{now}").await;

    let chosen = ["replay", "--type", "OrderCreated", "--since", "1h"];
    let plan = run_json(&[&chosen[..], &["--dry-run"]].concat(), &deployment.config, 0);
    assert_eq!((&plan["events"], &plan["seconds"]), (&25.into(), &0.25.into()), "{plan}");
    assert_eq!((&plan["dated_by"], &plan["refused"]), (&"sent_at".into(), &json!(null)), "{plan}");
    assert!(plan["oldest"].as_str().unwrap() <= plan["newest"].as_str().unwrap(), "{plan}");
    assert_eq!(deployment.number(FRESH).await, 0, "a dry run must change nothing");

    let done = run_json(
        &[&chosen[..], &["--rate", "1000", "--actor", "mei", "--note", "T-1"]].concat(),
        &deployment.config,
        0,
    );

    assert_eq!((&done["replayed"], &done["finished"]), (&25.into(), &true.into()), "{done}");
    assert_eq!(deployment.number(FRESH).await, 25);
    let audit = deployment.audit_log().await;
    assert_eq!(audit.len(), 25);
    assert_eq!(audit[0], ("mei".to_owned(), "event_replay".to_owned(), "T-1".to_owned()));
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 30).await;
    assert_eq!(deployment.number("SELECT COUNT(DISTINCT event_id) FROM outbox_event").await, 30);
    drain(everything).await;
}

async fn events_on_later_pages_of_the_scan_are_replayed(deployment: Deployment) {
    // A page has 5,000 rows, so the selected events end the second page and begin the third.
    sent(&deployment, 9_990, "OrderCreated", "{now}").await;
    sent(&deployment, 20, "OrderPaid", "{now}").await;

    let done = run_json(&["replay", "--type", "OrderPaid", "--rate", "1000"], &deployment.config, 0);

    assert_eq!((&done["replayed"], deployment.number(FRESH).await), (&20.into(), 20), "{done}");
}

async fn events_are_selected_by_id_aggregate_and_date(deployment: Deployment) {
    sent(&deployment, 9, "OrderCreated", "{now}").await;
    sent(&deployment, 9, "OrderPaid", "{long_ago}").await;
    let count = |arguments: &[&str]| {
        run_json(&[&["replay", "--dry-run"] as &[&str], arguments].concat(), &deployment.config, 0)["events"]
            .as_u64()
            .unwrap()
    };

    assert_eq!(count(&["--id", "OrderPaid-001", "--id", "OrderCreated-002", "--id", "none"]), 2);
    assert_eq!(count(&["--aggregate", "4"]), 2);
    assert_eq!(count(&["--aggregate", "4", "--type", "OrderPaid"]), 1);
    assert_eq!(count(&["--since", "1h"]), 9);
    assert_eq!(count(&["--until", "1h"]), 9);
    assert_eq!(count(&["--since", "2020-01-01"]), 18);
    assert_eq!(count(&["--since", "2020-01-01", "--until", "2020-01-02 00:00"]), 0);
    assert_eq!(count(&["--destination", "main"]), 18, "every type is routed there");
    assert_eq!(count(&["--destination", "other"]), 0);
    deployment.run("UPDATE outbox_event SET destination = 'other' WHERE event_type = 'OrderPaid'").await;
    assert_eq!(count(&["--destination", "main"]), 9, "a row's destination must override its route");
    assert_eq!(count(&["--destination", "other", "--type", "OrderPaid", "--aggregate", "4"]), 1);
}

async fn an_interrupted_replay_resumes_after_its_key_without_duplicates(deployment: Deployment) {
    const EVENTS: u32 = 400;
    sent(&deployment, EVENTS, "OrderCreated", "{now}").await;
    // Progress is printed after 2 s of a 20 s replay, so the signal arrives in time even on a slow machine.
    let (progress, output) = run_and_interrupt(
        &["replay", "--type", "OrderCreated", "--since", "1h", "--rate", "20"],
        &deployment.config,
        "\n",
    );

    let rest = String::from_utf8(output.stderr).unwrap();
    assert!(progress.contains("--after"), "{progress}");
    assert_eq!(output.status.code(), Some(1), "{rest}");
    let first = deployment.number(FRESH).await;
    assert!(first > 0 && first < i64::from(EVENTS), "{first}");
    assert!(rest.contains(&format!("stopped after {first} events")), "{rest}");
    let key = rest.trim().rsplit(' ').next().unwrap().to_owned();

    // Mark the replayed events SENT again before the replay resumes.
    deployment.run("UPDATE outbox_event SET status = 'SENT', sent_at = {now} WHERE status = 'NEW'").await;
    let again = run_json(
        &["replay", "--type", "OrderCreated", "--after", &key, "--rate", "100000"],
        &deployment.config,
        0,
    );

    assert_eq!(again["replayed"], i64::from(EVENTS) - first, "{again}");
    let audit = "SELECT COUNT(DISTINCT subject) FROM consign_audit";
    let all = (i64::from(EVENTS), EVENTS as usize);
    assert_eq!(
        (deployment.number(audit).await, deployment.audit_log().await.len()),
        all,
        "each event must be replayed once"
    );
}

async fn replaying_beyond_the_horizon_needs_force(deployment: Deployment) {
    sent(&deployment, 3, "OrderCreated", "{long_ago}").await;

    run_command(&["replay", "--type", "OrderCreated"], &deployment.config)
        .assert_rejected(2, &["is 90.0 days old", "replay_horizon_days is 7", "--force", "purged manually"]);
    let plan = run_json(&["replay", "--type", "OrderCreated", "--dry-run"], &deployment.config, 0);
    assert!(plan["refused"].as_str().unwrap().contains("90.0 days"), "{plan}");
    assert_eq!((deployment.number(FRESH).await, deployment.audit_log().await.len()), (0, 0));
    let forced = run_json(&["replay", "--type", "OrderCreated", "--force"], &deployment.config, 0);
    assert_eq!(forced["replayed"], 3, "{forced}");
    assert_eq!(deployment.number(FRESH).await, 3);
}

async fn sending_an_event_again_does_not_reset_its_age(deployment: Deployment) {
    sent(&deployment, 3, "OrderCreated", "{long_ago}").await;
    deployment.run("UPDATE outbox_event SET sent_at = {now}").await;

    run_command(&["replay", "--type", "OrderCreated", "--since", "1h"], &deployment.config)
        .assert_rejected(2, &["is 90.0 days old"]);
    assert_eq!((deployment.number(FRESH).await, deployment.audit_log().await.len()), (0, 0));
}

async fn an_unmigrated_table_selects_events_by_creation_time(deployment: Deployment) {
    deployment.run(
        "DROP TABLE outbox_event; \
         CREATE TABLE outbox_event (event_id VARCHAR(64) PRIMARY KEY, aggregate_id BIGINT, event_type VARCHAR(64), \
         payload JSON, status VARCHAR(16), attempts INT DEFAULT 0, available_at DATETIME(6), \
         lease_token VARCHAR(64) NULL, locked_until DATETIME(6) NULL, created_at DATETIME(6))",
    )
    .await;
    deployment.run(
        "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, attempts, available_at, \
         created_at) VALUES ('e-1', 9007199254740993, 'OrderCreated', '{}', 'SENT', 1, {now}, {now}), \
         ('e-2', 9007199254740992, 'OrderCreated', '{}', 'SENT', 1, {now}, {now}), \
         ('e-3', 1, 'OrderCreated', '{}', 'SENT', 1, {now}, {long_ago})",
    )
    .await;

    let plan =
        run_command(&["replay", "--type", "OrderCreated", "--since", "1h", "--dry-run"], &deployment.config);
    plan.assert_stderr(0, &["selected by created_at"]);
    assert!(plan.stdout.starts_with("2 events would be replayed"), "{}", plan.stdout);
    let one = run_json(&["replay", "--aggregate", "9007199254740993"], &deployment.config, 0);
    assert_eq!(one["replayed"], 1, "a large id must not be rounded to a float: {one}");
    assert_eq!(deployment.lines("SELECT event_id FROM outbox_event WHERE status = 'NEW'").await, ["e-1"]);
    let routed =
        run_json(&["replay", "--destination", "main", "--since", "1h", "--dry-run"], &deployment.config, 0);
    assert_eq!(routed["events"], 1, "routing must work without a destination column: {routed}");
}

async fn replay_requires_a_valid_selection(deployment: Deployment) {
    sent(&deployment, 1, "OrderCreated", "{now}").await;

    for (arguments, word) in [
        (&["replay"] as &[&str], "--type"),
        (&["replay", "--dry-run", "--rate", "5"], "--id"),
        (&["replay", "--since", "yesterday"], "1h"),
        (&["replay", "--since", "2999-03-01T12:00:00Z"], "--since is in the future"),
        (&["replay", "--type", "OrderCreated", "--after", "41"], "FROM..UNTIL/POSITION"),
    ] {
        run_command(arguments, &deployment.config).assert_rejected(2, &[word]);
    }
    assert_eq!(deployment.number(FRESH).await, 0);
}
