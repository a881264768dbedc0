//! When events of many aggregates fail alike, the relay opens the route's circuit and marks none DEAD.

use std::path::PathBuf;

use serde_json::Value;

use crate::harness::command::run_command;
use crate::harness::config::catch_all_config;
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};

const EVENTS: u32 = 300;

/// Adds a retry policy that marks events DEAD as early as possible.
fn hasty(config: &str) -> String {
    let retry = "[retry]\nattempts_max = 1\nmin_age_before_dead_seconds = 0\nunroutable = \"dead\"\n";
    config.replace("[retry]\n", retry)
}

/// Writes a config whose exchange has no bindings.
fn unbound(deployment: &Deployment) -> PathBuf {
    let text = catch_all_config(deployment, &Broker::RabbitMq.url(), "")
        .replace("bindings = [\"#\"]", "bindings = []");
    let config = deployment.write_file("unbound.toml", &hasty(&text));
    run_command(&["topology", "apply"], &config).assert_success();
    config
}

fn stuck(config: &std::path::Path) -> Vec<Value> {
    let status: Value = serde_json::from_str(&run_command(&["status", "--json"], config).stdout).unwrap();
    status["stuck"].as_array().expect("a list").clone()
}

/// Two relays run, and the one that opens the circuit is killed and restarted.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn events_wait_for_a_missing_binding_and_none_goes_dead() {
    const LASTS: i64 = 10;
    let deployment = Deployment::migrated().await;
    let config = unbound(&deployment);
    deployment.insert_paid_events(EVENTS).await;
    let short = [("CONSIGN__RELAY__LEASE_SECONDS", "10"), ("CONSIGN__RELAY__PUBLISH_DEADLINE_SECONDS", "5")];
    let mut relays = [Child::start("relay", &config, &short), Child::start("relay", &config, &short)];
    // Either relay may open the circuit. The second logs it only after a probe, which it may never get to send.
    let opened = |relay: &Child| relay.log().contains("events of many aggregates are failing");
    let logged = async || relays.iter().any(opened);
    deployment.eventually(WAIT_LIMIT, "a relay logs the open circuit", logged).await;

    relays.iter_mut().find(|relay| opened(relay)).unwrap().kill();
    let _again = Child::start("relay", &config, &[]);
    let age = "SELECT TIMESTAMPDIFF(SECOND, MIN(began_at), UTC_TIMESTAMP(6)) FROM consign_trouble";
    deployment.until_at_least(WAIT_LIMIT, age, LASTS).await;
    // Wait for the killed relay's leases to expire. If it had not shared its open circuit yet, the others need those
    // events to open it again. Keep the result: a second query could see a new claim.
    let mut stuck_now = Vec::new();
    let back = async || {
        stuck_now = stuck(&config);
        stuck_now.iter().any(|route| route["paused"] == true && route["waiting"].as_u64() > Some(200))
    };
    deployment.eventually(WAIT_LIMIT, "the route is paused, and most events are waiting", back).await;

    assert_eq!((deployment.count_status("DEAD").await, deployment.count_status("SENT").await), (0, 0));
    assert_eq!(stuck_now.len(), 1, "{stuck_now:?}");
    assert!(stuck_now[0]["reason"].as_str().unwrap().contains("312"), "{stuck_now:?}");
    run_command(&["doctor"], &config).assert_stdout(1, &["[way-paused]"]);

    let name = &deployment.name;
    RabbitMqClient::open(Broker::RabbitMq).await.bind(&format!("{name}-audit"), name, "OrderPaid").await;

    deployment.until_sent(WAIT_LIMIT, EVENTS).await;
    // A relay closes the shared circuit separately from settling the row, so wait.
    deployment.eventually(WAIT_LIMIT, "no event is stuck", async || stuck(&config).is_empty()).await;
    assert!(!run_command(&["doctor"], &config).stdout.contains("way-paused"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn postponed_events_are_woken_once_their_binding_exists() {
    const POSTPONED: &str = "status = 'NEW' AND last_error LIKE '%(waits for the recovery of route %)' \
        AND available_at > NOW(6) + INTERVAL 5 SECOND";
    let deployment = Deployment::migrated().await;
    let config = unbound(&deployment);
    deployment.insert_paid_events(EVENTS).await;
    let _relay = Child::start("relay", &config, &[]);
    let postponed = format!("SELECT COUNT(*) FROM outbox_event WHERE {POSTPONED}");
    deployment.until_at_least(WAIT_LIMIT, &postponed, 200).await;
    run_command(&["doctor"], &config).assert_stdout(1, &["subscribers = \"optional\""]);

    // As in a long outage, so that only a wake-up can send these in time.
    for id in deployment.lines(&format!("SELECT event_id FROM outbox_event WHERE {POSTPONED} LIMIT 30")).await
    {
        let delay = "available_at = NOW(6) + INTERVAL 5 MINUTE";
        deployment
            .run(&format!("UPDATE outbox_event SET {delay} WHERE event_id = '{id}' AND {POSTPONED}"))
            .await;
    }
    let name = &deployment.name;
    RabbitMqClient::open(Broker::RabbitMq).await.bind(&format!("{name}-audit"), name, "OrderPaid").await;

    deployment.until_sent(WAIT_LIMIT, EVENTS).await;
}

/// Either the event or its route could cause a single failure, so an operator has to decide.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_single_failing_event_is_reported_until_it_is_discarded() {
    let deployment = Deployment::migrated().await;
    let config = unbound(&deployment);
    deployment.insert_event("e-1", "OrderPaid", "{}").await;
    let _relay = Child::start("relay", &config, &[]);
    let doctor = || run_command(&["doctor"], &config).stdout;
    let mut said = String::new();
    let reported = async || {
        said = doctor();
        said.contains("[event-unjudged]")
    };
    deployment.eventually(WAIT_LIMIT, "the stuck event is reported", reported).await;
    assert!(said.contains("`consign dead discard outbox:EVENT_ID`"), "{said}");

    // The relay keeps retrying the event, and may hold its lease right now.
    let discarded = async || run_command(&["dead", "discard", "outbox:e-1"], &config).code == 0;
    deployment.eventually(WAIT_LIMIT, "the event is discarded", discarded).await;

    let said = doctor();
    assert!(!said.contains("event-unjudged"), "{said}");
}

/// Without `consign migrate`, relays cannot share the state of a circuit.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn each_relay_opens_its_own_circuit_on_unmigrated_tables() {
    let deployment = Deployment::unmigrated().await;
    let config = unbound(&deployment);
    deployment.insert_paid_events(EVENTS).await;
    let relays = [(); 2].map(|()| Child::start("relay", &config, &[]));
    let reported = async || relays.iter().all(|relay| relay.log().contains("route paused"));
    deployment.eventually(WAIT_LIMIT, "both relays log the open circuit", reported).await;

    let name = &deployment.name;
    assert_eq!(deployment.count_status("DEAD").await, 0);
    RabbitMqClient::open(Broker::RabbitMq).await.bind(&format!("{name}-audit"), name, "OrderPaid").await;

    deployment.until_sent(WAIT_LIMIT, EVENTS).await;
}

/// Two releases run side by side, and the old release's route key no longer has a binding.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_relay_with_an_old_route_leaves_its_events_to_the_one_with_the_new_route() {
    let deployment = Deployment::migrated().await;
    let new = hasty(&catch_all_config(&deployment, &Broker::RabbitMq.url(), "").replace("\"#\"", "\"v2.*\""));
    let [old, new] = ["v1", "v2"].map(|version| {
        let text = format!("{new}key = \"{version}.{{event_type}}\"\n");
        deployment.write_file(&format!("{version}.toml"), &text)
    });
    run_command(&["topology", "apply"], &new).assert_success();
    let _old = Child::start("relay", &old, &[]);
    deployment.insert_paid_events(EVENTS / 2).await;
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_trouble WHERE paused_until IS NOT NULL", 1)
        .await;

    let _new = Child::start("relay", &new, &[]);
    // Either relay may claim a released event, and the old relay may win many times in a row.
    deployment.until_sent(3 * WAIT_LIMIT, EVENTS / 2).await;

    assert_eq!(deployment.count_status("DEAD").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn invalid_events_go_dead_while_the_others_are_sent() {
    const AT_FAULT: i64 = 20;
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare_relay("message_bytes_max = 1000");
    deployment.insert_paid_events(EVENTS).await;
    deployment
        .run(&format!(
            "UPDATE outbox_event SET payload = JSON_OBJECT('filler', REPEAT('x', 2000)) WHERE aggregate_id <= {AT_FAULT}"
        ))
        .await;

    let _relay = Child::start("relay", &config, &[]);

    deployment
        .eventually(WAIT_LIMIT, "every event is SENT or DEAD", async || {
            deployment.count_status("DEAD").await == AT_FAULT
                && deployment.count_status("SENT").await == i64::from(EVENTS) - AT_FAULT
        })
        .await;
}
