//! The readiness of a consumer or relay that makes no progress, or cannot log in.

use std::path::Path;

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{
    doctor_finding, in_parallel, run_command, until_listed, until_no_problem, until_problem,
};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::metrics::LISTEN;
use crate::source_relays;
use crate::web::Client;

const REJECTED_SENT: &[&str] = &["keeps failing to mark events as SENT", "frozen"];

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

    deployment.insert_payment("e-good", 2, 7, 10).await;
    client.until("/readyz", "ready\n").await;
    drain(program).await;
}

/// Adds `trigger`, and then runs `insert`. The relay must report `symptom` until the trigger is dropped and the query
/// `unsent` counts no row.
async fn check_stall(deployment: &Deployment, config: &Path, case: [&str; 3], symptom: &[&str]) {
    let [trigger, insert, unsent] = case;
    let relay = Child::monitored("relay", config, &[("CONSIGN__RETRY__CAP_SECONDS", "1")]);
    let client = Client::of(&relay).await;
    client.until("/readyz", "ready\n").await;

    deployment.run(&format!("CREATE TRIGGER obstacle BEFORE UPDATE ON {trigger}; {insert}")).await;

    assert_contains(&until_problem(config, "relay-stalled").await, symptom);
    assert_contains(&client.until("/readyz", "relay of ").await, symptom);
    assert_eq!(doctor_finding(config, "relay-stalled").unwrap()["severity"], "error");
    until_listed(config, "process-unready").await;

    deployment.run("DROP TRIGGER obstacle").await;
    deployment.until(2 * WAIT_LIMIT, unsent, 0).await;
    client.until("/readyz", "ready\n").await;
    until_no_problem(config).await;
    drain(relay).await;
}

async fn check_outbox_stall(status: &str, action: &str, symptom: &[&str]) {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let case = [
        &format!("outbox_event WHEN NEW.status = '{status}' BEGIN {action}; END"),
        "INSERT INTO outbox_event (event_id, event_type, payload) VALUES ('a', 'OrderPaid', '{}'), ('b', 'OrderPaid', '{}')",
        "SELECT COUNT(*) FROM outbox_event WHERE status <> 'SENT'",
    ];
    check_stall(&deployment, &deployment.config, case, symptom).await;
}

async fn check_source_table_stall() {
    let deployment = source_relays::deploy(Database::Sqlite).await;
    let config =
        source_relays::write_config(&deployment, "outbox", "retry", "pending = { sent_at = 'NULL' }");
    let case = [
        "outbox BEGIN SELECT RAISE(ABORT, 'frozen'); END",
        "INSERT INTO outbox (id, type, payload) VALUES (1, 'Paid', '{}'), (2, 'Paid', '{}')",
        "SELECT COUNT(*) FROM outbox WHERE sent_at IS NULL",
    ];
    check_stall(&deployment, &config, case, REJECTED_SENT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_is_not_ready_while_its_claims_or_settles_keep_failing() {
    in_parallel!(
        check_outbox_stall("SENDING", "DELETE FROM missing", &["keeps failing to claim events", "missing"]),
        check_outbox_stall("SENT", "SELECT RAISE(ABORT, 'frozen')", REJECTED_SENT),
        check_source_table_stall(),
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn an_idle_relay_is_not_ready_while_its_login_is_refused_but_is_ready_in_an_outage() {
    let deployment = Deployment::new(Database::Sqlite, Broker::RabbitMq4).await;
    let (broker, url) = deployment.start_broker_proxy().await;
    let (login, address) = url.split_once('@').unwrap();
    let (user, password) = login.rsplit_once(':').unwrap();
    let secret = deployment.config.with_file_name("secret");
    std::fs::write(&secret, "mistaken").unwrap();
    deployment.write_config(&format!(
        "{}[destination.main]\ntype = 'rabbitmq'\nurl = '{user}@{address}'\npassword_file = 'secret'\n\
         [[route]]\nevent_type = '*'\ndestination = 'main'\nkey = 'tasks'\n",
        base_config(&deployment.store_url())
    ));
    run_command(&["migrate"], &deployment.config).assert_success();
    broker.refuse();
    let relay = Child::monitored("relay", &deployment.config, &[]);
    let client = Client::of(&relay).await;
    client.until("/readyz", "ready\n").await;

    broker.heal();
    client.until("/readyz", "broker login: refused").await;
    assert_eq!(client.get("/readyz").await.status(), 503);
    assert_eq!(client.get("/healthz").await.status(), 200);

    std::fs::write(&secret, password).unwrap();
    client.until("/readyz", "ready\n").await;
    drain(relay).await;
}
