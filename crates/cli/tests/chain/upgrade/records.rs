//! What the current release does with the records that `records.toml` describes.

use std::time::Duration;

use consign::idempotency::{Answer, Begun, Call, Fingerprint, Idempotency, IdempotencySettings};
use consign::transaction::{MarkerKeeping, StoreName, TransactionKey, TransactionMessage};
use consign_core::transaction::marker::{Marker, MarkerStore, Pause};
use consign_store::{Database, TransactionMarkers, mysql, postgres, sqlite};
use consign_testkit::sql::Sql;
use serde_json::Value as Json;

use super::dump::Upgrade;
use super::in_flight::PAST_ALL_LEASES;
use crate::harness::child::drain;
use crate::harness::command::{run_command, run_json};
use crate::harness::{Child, WAIT_LIMIT};

/// A verification that computed other hashes of the config would begin again, and drop the waiting event.
pub async fn the_verification_keeps_its_loss_and_its_waiting_event(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;
    let before = stored_verification(&upgrade).await;
    let counts = || {
        let report = &run_json(&["status"], &deployment.config, 0)["verification"][0];
        ["overdue", "waiting", "matched"].map(|count| report[count].as_u64().unwrap())
    };

    let relay = Child::start("relay", &deployment.config, &[]);
    let has_checked = async || stored_verification(&upgrade).await["checked_at"] != before["checked_at"];
    deployment.eventually(WAIT_LIMIT, "a round of the verification", has_checked).await;
    let after = stored_verification(&upgrade).await;
    for field in ["/routing", "/inputs", "/verification/since"] {
        assert_eq!(after.pointer(field).unwrap(), before.pointer(field).unwrap(), "{field}");
    }
    assert_eq!(counts(), [1, 1, 1]);

    let consumer = Child::start("consume", &deployment.config, &[]);
    deployment.eventually(WAIT_LIMIT, "the waiting event is matched", async || counts() == [1, 0, 2]).await;
    drain(consumer).await;
    drain(relay).await;
}

pub async fn a_discrepancy_stays_reported_and_keeps_its_date(upgrade: Upgrade) {
    const FIRST_SEEN: &str = "SELECT first_seen_at FROM consign_discrepancy WHERE event_id = 'unmarked'";
    let deployment = &upgrade.deployment;
    let first_seen = deployment.sql().text(FIRST_SEEN).await.unwrap();

    assert_eq!(runtime_problem(&upgrade, "check-discrepancies")["count"], 1);

    run_command(&["reconcile", "--grace", "0s"], &deployment.config).assert_stdout(3, &["unmarked"]);
    let runs = "SELECT run FROM consign_reconcile WHERE check_name = 'points' ORDER BY run";
    assert_eq!(deployment.lines(runs).await, ["1", "2"]);
    assert_eq!(deployment.sql().text(FIRST_SEEN).await, Some(first_seen));
}

/// During a rolling upgrade, the old relay may still report it.
pub async fn the_problem_of_the_old_relay_is_shown(upgrade: Upgrade) {
    let in_an_hour = upgrade.add_seconds("held_until", 3600);
    let renew =
        format!("UPDATE consign_process SET held_until = {in_an_hour} WHERE subject LIKE 'problem %'");
    upgrade.deployment.run(&renew).await;

    let problem = runtime_problem(&upgrade, "outbox-purge-failing");

    assert_eq!(problem["subject"]["name"], "outbox_event");
    assert!(problem["text"].as_str().unwrap().to_lowercase().contains("foreign key"), "{problem:#}");
}

pub async fn the_deletes_of_another_program_stay_reported(upgrade: Upgrade) {
    let deleted = upgrade.deployment.number("SELECT deleted_rows FROM consign_foreign_delete").await;

    let status = run_json(&["status"], &upgrade.deployment.config, 0);

    assert_eq!(status["outbox"][1]["source"]["deleted_by_others"], deleted, "{status:#}");
}

pub async fn a_retried_request_gets_its_stored_response(upgrade: Upgrade) {
    let requests = Idempotency::new(open_database(&upgrade).await, IdempotencySettings::default());
    let retry = async |caller: &str, key: &str, body: &str| {
        let fingerprint = Fingerprint::of("POST", "/orders", "application/json", body.as_bytes());
        match requests.begin(Call::new(caller, key, fingerprint).unwrap()).await.unwrap() {
            Begun::Run(_) => panic!("the request {key} of {caller} would run again"),
            Begun::Replayed(answer) => Ok(answer),
            Begun::Refused(refusal) => Err(refusal.status()),
        }
    };
    let response = Answer { status: 201, headers: b"etag: 1\n".to_vec(), body: r#"{"order":7}"#.into() };

    assert_eq!(retry("ada", "answered", r#"{"amount":10}"#).await, Ok(response.clone()));
    assert_eq!(retry(&"a".repeat(65), "answered", r#"{"amount":10}"#).await, Ok(response));
    assert_eq!(retry("ada", "answered", r#"{"amount":11}"#).await, Err(422));
    assert_eq!(retry("ada", "expired", r#"{"amount":10}"#).await, Err(410));
}

pub async fn transaction_markers_keep_their_results_and_their_message(upgrade: Upgrade) {
    upgrade.let_time_pass(PAST_ALL_LEASES).await;
    let name = StoreName::new("shop").unwrap();
    let markers = TransactionMarkers::new(open_database(&upgrade).await, name, MarkerKeeping::default());
    let marker = async |key: &str| markers.look(&TransactionKey::new(key).unwrap()).await.unwrap().marker;

    assert_eq!(marker("confirmed").await, Some(Marker::Committed));
    assert_eq!(marker("unconfirmed").await, Some(Marker::Committed));
    assert_eq!(marker("fenced").await, Some(Marker::RolledBack));

    let pause = Pause { first: Duration::from_mins(1), longest: Duration::from_mins(1) };
    let due = markers.unconfirmed(10, pause).await.unwrap();
    let [Ok(due)] = &due[..] else { panic!("expected one readable transaction: {due:?}") };
    let message = TransactionMessage::new("orders", "Paid", r#"{"order":7}"#)
        .with_business_key("order:7")
        .with_header("tenant", "7");
    assert_eq!(due.key.as_str(), "unconfirmed");
    assert_eq!(due.digest, message.digest());
    assert_eq!(due.message, Some(message));
}

async fn stored_verification(upgrade: &Upgrade) -> Json {
    let select = "SELECT facts FROM consign_process WHERE subject = 'verification points'";
    serde_json::from_str(upgrade.deployment.first_value(select).await.trim_start_matches("state ")).unwrap()
}

fn runtime_problem(upgrade: &Upgrade, code: &str) -> Json {
    let status = run_json(&["status"], &upgrade.deployment.config, 0);
    let problem = status["runtime_problems"].as_array().unwrap().iter().find(|it| it["code"] == code);
    problem.unwrap_or_else(|| panic!("status lacks {code}: {status:#}")).clone()
}

async fn open_database(upgrade: &Upgrade) -> Database {
    match upgrade.deployment.sql() {
        Sql::Postgres(pool) => postgres::Database::beside(pool).into(),
        Sql::MySql(pool) => mysql::Database::beside(pool).into(),
        Sql::Sqlite(pool) => sqlite::Database::beside(pool).await.unwrap().into(),
    }
}
