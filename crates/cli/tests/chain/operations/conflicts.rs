//! Listing, showing and resolving conflicts.

use super::on_both;
use super::reconcile::lines;
use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{run_command, run_json};
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::metrics::LISTEN;
use crate::web::Client;

on_both! {
    a_conflict_is_listed_shown_and_kept_and_opens_again_with_the_same_content
    a_reprocessed_conflict_is_applied_by_the_running_consumer_on_top_of_the_first;
    full:
    a_truncated_message_cannot_be_reprocessed
    the_list_filters_by_consumer_and_key_and_reports_truncation
}
super::on_sqlite! {
    resolving_an_unknown_conflict_fails_and_changes_nothing
    a_failing_reprocessed_message_does_not_let_the_first_apply_again
    a_consumer_that_stops_on_a_conflict_applies_it_after_a_restart
    an_open_conflict_shows_the_message_that_was_applied_last
    redact_masks_only_the_compared_values_of_its_fields
}

/// Creates a conflict: order 1 is applied with 100 points, and then arrives again with 999.
async fn conflict(deployment: &Deployment) -> Child {
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_payment("e-1", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    deployment.insert_payment("e-2", 1, 7, 999).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 1).await;
    everything
}

async fn a_conflict_is_listed_shown_and_kept_and_opens_again_with_the_same_content(deployment: Deployment) {
    let everything = conflict(&deployment).await;

    let document = run_json(&["conflicts", "list"], &deployment.config, 0);
    let conflicts = document["conflicts"].as_array().unwrap();
    assert_eq!(conflicts.len(), 1, "{document}");
    let listed = &conflicts[0];
    for (fact, wanted) in [
        ("consumer", "points-award"),
        ("key", "order:1:paid"),
        ("event_id", "e-2"),
        ("existing_event_id", "e-1"),
        ("comparison", "user_id=7, amount=999"),
        ("existing", "user_id=7, amount=100"),
        ("message_type", "OrderPaid"),
    ] {
        assert_eq!(listed[fact], wanted, "{fact}: {listed}");
    }
    assert_eq!((&listed["count"], &listed["resolution"]), (&1.into(), &serde_json::Value::Null));
    assert!(listed.get("payload").is_none(), "the list must not contain payloads: {listed}");
    let id = listed["id"].to_string();

    let shown = run_json(&["conflicts", "show", &id], &deployment.config, 0)["conflict"].clone();
    let payload: serde_json::Value =
        serde_json::from_str(shown["payload"]["content"].as_str().unwrap()).unwrap();
    assert_eq!(payload["amount"], 999);
    assert!(shown["existing_payload"].is_null(), "compared columns do not prove a whole payload: {shown}");
    assert_eq!(shown["reprocessable"], true);
    let plain = run_command(&["conflicts", "show", &id], &deployment.config).stdout;
    let sides = plain.lines().find(|line| line.starts_with("comparison")).unwrap();
    assert!(
        sides.contains("amount=999") && sides.contains("amount=100"),
        "both amounts must be shown: {plain}"
    );

    let kept = run_json(
        &["conflicts", "resolve", &id, "--keep", "--actor", "mei", "--note", "typing error"],
        &deployment.config,
        0,
    );
    assert_eq!(
        (kept["resolved"][0]["id"].to_string(), &kept["resolved"][0]["done"]),
        (id.clone(), &"kept".into())
    );
    assert_eq!(run_json(&["conflicts", "list"], &deployment.config, 0)["conflicts"], serde_json::json!([]));
    let all = run_json(&["conflicts", "list", "--all"], &deployment.config, 0);
    assert_eq!(all["conflicts"][0]["resolution"], "kept", "{all}");
    let audit = deployment.audit_log().await;
    assert_eq!(audit.len(), 1, "{audit:?}");
    assert_eq!((audit[0].0.as_str(), audit[0].2.as_str()), ("mei", "typing error"));
    run_command(&["conflicts", "resolve", &id, "--keep"], &deployment.config)
        .assert_stderr(1, &["already kept at"]);
    assert_eq!(
        deployment.audit_log().await.len(),
        1,
        "resolving a conflict twice must not add an audit entry"
    );

    deployment.insert_payment("e-3", 1, 7, 999).await;
    deployment.until(WAIT_LIMIT, "SELECT count FROM consign_conflict", 2).await;
    assert_eq!(run_json(&["conflicts", "list"], &deployment.config, 0)["conflicts"][0]["id"].to_string(), id);
    assert_eq!(run_json(&["status"], &deployment.config, 0)["inbox"]["conflicts"], 1);
    assert_eq!(deployment.points(7).await, 100, "only the first content may be applied");
    drain(everything).await;
}

async fn a_reprocessed_conflict_is_applied_by_the_running_consumer_on_top_of_the_first(
    deployment: Deployment,
) {
    let everything = conflict(&deployment).await;
    let id = run_json(&["conflicts", "list"], &deployment.config, 0)["conflicts"][0]["id"].to_string();

    run_command(
        &["conflicts", "resolve", &id, "--reprocess", "--actor", "mei", "--note", "both count"],
        &deployment.config,
    )
    .assert_stdout(0, &["the first operation is not undone"]);
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 1099).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery", 0).await;
    assert_eq!(deployment.lines("SELECT event_id FROM consumed_operation").await, ["e-2"]);
    let all = run_json(&["conflicts", "list", "--all"], &deployment.config, 0);
    assert_eq!(all["conflicts"][0]["resolution"], "reprocessed", "{all}");
    let audit = deployment.audit_log().await;
    assert_eq!(audit.len(), 1, "{audit:?}");
    assert_eq!((audit[0].0.as_str(), audit[0].2.as_str()), ("mei", "both count"));
    assert!(audit[0].1.contains("reprocess"), "{audit:?}");

    // The marker now holds the second content.
    deployment.insert_payment("e-4", 1, 7, 999).await;
    deployment.insert_payment("e-5", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 2).await;
    assert_eq!(deployment.points(7).await, 1099);
    drain(everything).await;
}

async fn a_failing_reprocessed_message_does_not_let_the_first_apply_again(deployment: Deployment) {
    let config = &deployment.config;
    let everything = Child::monitored("run", config, &[]);
    deployment.insert_payment("e-1", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    // User 55 has no account.
    deployment.insert_payment("e-2", 1, 55, 999).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 1).await;
    run_command(&["conflicts", "resolve", "1", "--reprocess"], config).assert_success();
    let failed = "SELECT COUNT(*) FROM consign_parked_delivery WHERE reason <> 'REQUEUED'";
    deployment.until(WAIT_LIMIT, failed, 1).await;

    // A duplicate with the same aggregate would wait behind the failing message.
    deployment.insert_event_of(2, "e-1-again", "OrderPaid", r#"{"orderId":1,"userId":7,"amount":100}"#).await;

    everything.until_deliveries_at_least("duplicate", 1).await;
    assert_eq!(deployment.points(7).await, 100);
    run_command(&["conflicts", "show", "1"], config)
        .assert_stdout(0, &["unresolved: reprocessing", "not applied yet"]);
    run_command(&["trace", "e-1"], config).unwrapped().assert_stdout(0, &["done, applied by points-award"]);
    assert_eq!(run_command(&["trace", "e-2"], config).code, 3);
}

async fn a_consumer_that_stops_on_a_conflict_applies_it_after_a_restart(deployment: Deployment) {
    let config = &deployment.config;
    deployment.replace_in_config("attempts_max = 2", "on_conflict = 'stop'");
    let mut stopping = conflict(&deployment).await;
    stopping.until_logged(WAIT_LIMIT, "consumer is stopping after a conflict").await;
    stopping.terminate();
    stopping.wait(WAIT_LIMIT).await;

    run_command(&["conflicts", "resolve", "1", "--reprocess"], config).assert_success();
    run_command(&["conflicts", "resolve", "1", "--keep"], config).assert_stderr(1, &["is being reprocessed"]);
    let restarted = Child::monitored("run", config, &[]);

    restarted.until_deliveries_at_least("duplicate", 1).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 1099).await;
    drain(restarted).await;
}

async fn an_open_conflict_shows_the_message_that_was_applied_last(deployment: Deployment) {
    deployment.append_config(LISTEN);
    let everything = conflict(&deployment).await;
    deployment.insert_payment("e-3", 1, 7, 555).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 2).await;

    run_command(&["conflicts", "resolve", "1", "--reprocess"], &deployment.config).assert_success();
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 1099).await;

    let shown = run_json(&["conflicts", "show", "2"], &deployment.config, 0)["conflict"].clone();
    assert_eq!([&shown["existing_event_id"], &shown["existing"]], ["e-2", "user_id=7, amount=999"]);
    let page = Client::of(&everything).await.get("/conflict/2").await.body;
    assert_contains(&page, &["≠ 999", "≠ 555"]);
}

async fn redact_masks_only_the_compared_values_of_its_fields(deployment: Deployment) {
    // The column of the field `userId` is `user_id`.
    deployment.append_config(&format!("{LISTEN}redact = ['userId']"));
    let everything = conflict(&deployment).await;
    let client = Client::of(&everything).await;

    for path in ["/conflicts", "/conflict/1"] {
        let page = client.get(path).await.body;
        assert_contains(&page, &["user_id=***, amount=100", "user_id=***, amount=999"]);
        assert!(!page.contains(">7<"), "{page}");
    }
}

async fn a_truncated_message_cannot_be_reprocessed(deployment: Deployment) {
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_payment("e-1", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    let long = "x".repeat(70_000);
    deployment
        .insert_event(
            "e-2",
            "OrderPaid",
            &format!(r#"{{"orderId":1,"userId":7,"amount":9,"note":"{long}"}}"#),
        )
        .await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 1).await;
    let id = run_json(&["conflicts", "list"], &deployment.config, 0)["conflicts"][0]["id"].to_string();

    let shown = run_json(&["conflicts", "show", &id], &deployment.config, 0)["conflict"].clone();
    let refused = run_json(&["conflicts", "resolve", &id, "--reprocess"], &deployment.config, 1);

    assert_eq!((&shown["reprocessable"], &shown["payload"]["truncated"]), (&false.into(), &true.into()));
    assert!(shown["payload_bytes"].as_u64() > Some(70_000), "the real length: {}", shown["payload_bytes"]);
    assert_eq!(refused["resolved"], serde_json::json!([]));
    let error = refused["failed"][0]["error"].as_str().unwrap();
    assert!(!error.contains("xxx"), "no payload in messages: {error}");
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consumed_operation").await, 1, "the marker stays");
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_parked_delivery").await, 0);
    assert!(deployment.audit_log().await.is_empty());
    drain(everything).await;
}

async fn resolving_an_unknown_conflict_fails_and_changes_nothing(deployment: Deployment) {
    let empty = run_json(&["conflicts", "list"], &deployment.config, 0);
    assert_eq!(empty["conflicts"], serde_json::json!([]));

    let missing = run_json(&["conflicts", "resolve", "41", "--keep"], &deployment.config, 1);
    let error = missing["failed"][0]["error"].as_str().unwrap();
    assert!(error.contains("no conflict 41"), "{missing}");
    for wrong in ["abc", "0", "1.5", "99999999999999999999"] {
        run_command(&["conflicts", "show", wrong], &deployment.config)
            .assert_rejected(1, &["conflicts list"]);
    }
    for incomplete in [
        &["conflicts", "resolve", "1"] as &[&str],
        &["conflicts", "resolve", "1", "--keep", "--reprocess"],
        &["conflicts", "resolve", "--keep"],
        &["conflicts", "list", "--limit", "0"],
    ] {
        assert_eq!(run_command(incomplete, &deployment.config).code, 2, "{incomplete:?}");
    }
    assert!(deployment.audit_log().await.is_empty());
}

async fn the_list_filters_by_consumer_and_key_and_reports_truncation(deployment: Deployment) {
    let everything = conflict(&deployment).await;
    deployment.insert_payment("e-3", 2, 8, 5).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 8", 5).await;
    deployment.insert_payment("e-4", 2, 8, 6).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 2).await;

    let keys = |arguments: &[&str]| -> (Vec<String>, bool) {
        let document = run_json(&[&["conflicts", "list"], arguments].concat(), &deployment.config, 0);
        (lines(&document["conflicts"], &["key"]), document["more"].as_bool().unwrap())
    };

    assert_eq!(keys(&[]), (vec!["order:2:paid".into(), "order:1:paid".into()], false), "the newest first");
    assert_eq!(keys(&["--limit", "1"]), (vec!["order:2:paid".into()], true));
    assert_eq!(keys(&["--key", "order:1:paid"]).0, ["order:1:paid"]);
    assert_eq!(keys(&["--key", "ORDER:1:PAID"]).0, Vec::<String>::new(), "keys must be case-sensitive");
    assert_eq!(keys(&["--consumer", "sms"]).0, Vec::<String>::new());
    drain(everything).await;
}
