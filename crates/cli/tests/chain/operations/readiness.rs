//! The readiness of a consumer or relay that makes no progress.

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{doctor_finding, until_no_problem, until_problem};
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::metrics::LISTEN;
use crate::web::Client;

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_is_not_ready_while_its_only_message_keeps_failing() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(LISTEN);
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    let client = Client::of(&program).await;

    deployment.insert_event("e-bad", "OrderPaid", "{}").await;

    let unready = client.until("/readyz", "consumer points-award: no progress for").await;
    let reason = deployment.lines("SELECT detail FROM consign_parked_delivery").await.remove(0);
    assert!(unready.contains(&reason), "{unready}");
    let log = program.log();
    let line = log.lines().find(|line| line.contains("cannot parse message;"));
    assert!(line.is_some_and(|line| line.contains("message_id=\"e-bad\"")), "{log}");

    deployment.insert_payment("e-good", 1, 7, 10).await;
    client.until("/readyz", "ready\n").await;
    drain(program).await;
}

/// Makes a trigger run `action` whenever an event changes to `status`. The relay must report `symptom` until the
/// trigger is dropped.
async fn check_stall(status: &str, action: &str, symptom: &[&str]) {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let config = &deployment.config;
    let relay = Child::monitored("relay", config, &[("CONSIGN__RETRY__CAP_SECONDS", "1")]);
    let client = Client::of(&relay).await;
    client.until("/readyz", "ready\n").await;
    deployment
        .run(&format!(
            "CREATE TRIGGER obstacle BEFORE UPDATE ON outbox_event WHEN NEW.status = '{status}' BEGIN {action}; END"
        ))
        .await;

    deployment.insert_payment("e-1", 1, 7, 10).await;
    deployment.insert_payment("e-2", 2, 7, 10).await;

    assert_contains(&until_problem(config, "relay-stalled").await, symptom);
    assert_contains(&client.until("/readyz", "relay of ").await, symptom);
    assert_eq!(doctor_finding(config, "relay-stalled").unwrap()["severity"], "error");

    deployment.run("DROP TRIGGER obstacle").await;
    deployment.until_sent(WAIT_LIMIT, 2).await;
    client.until("/readyz", "ready\n").await;
    until_no_problem(config).await;
    drain(relay).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_is_not_ready_while_its_claims_or_settles_keep_failing() {
    tokio::join!(
        check_stall("SENDING", "DELETE FROM missing", &["keeps failing to claim events", "missing"]),
        check_stall(
            "SENT",
            "SELECT RAISE(ABORT, 'frozen')",
            &["keeps failing to mark events as SENT", "frozen"]
        ),
    );
}
