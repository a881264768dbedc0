//! Reloading the config of a running relay, and waking the relay with a datagram.

use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use tokio::time::Instant;

use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_new_route_takes_effect_without_a_restart_and_nothing_is_lost_meanwhile() {
    const ORDERS: u32 = 400;
    const RELOADS: u32 = 20;
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare(deployment.config_builder().set("route.0.event_type", "\"OrderPaid\""));
    let mut relay = Child::monitored("relay", &config, &[]);
    relay.until_started().await;
    deployment.insert_event("n-1", "OrderCreated", r#"{"orderId":1,"userId":7}"#).await;
    relay.until_event_released().await;

    for reload in 0..RELOADS {
        for order in 0..ORDERS / RELOADS {
            deployment.purchase(reload * ORDERS / RELOADS + order).await.unwrap();
        }
        let window = 100 + reload;
        deployment.config_builder().set("relay.window", &window.to_string()).write("consign.toml");
        relay.send_sighup();
        relay.until_logged(WAIT_LIMIT, &format!("-> {window}")).await;
    }
    deployment.insert_event("n-2", "OrderCreated", r#"{"orderId":2,"userId":7}"#).await;

    deployment.until_sent(WAIT_LIMIT, i64::from(ORDERS) + 2).await;
    assert_contains(
        &relay.log(),
        &["reloaded: relay.window 256 -> 100, route[0].event_type \"OrderPaid\" -> \"*\""],
    );
    let audit = deployment.read_audit_queue().await;
    let ids: std::collections::BTreeSet<&str> = audit.iter().map(|copy| copy.event_id.as_str()).collect();
    assert_eq!(ids.len(), ORDERS as usize + 2);
    assert!(ids.contains("n-1") && ids.contains("n-2"), "events that waited for a route must be sent");
    assert!(relay.is_running());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_running_relay_uses_what_a_migration_added_after_a_hangup() {
    let deployment = Deployment::unmigrated().await;
    let config = deployment.prepare(deployment.config_builder());
    let relay = Child::monitored("relay", &config, &[]);
    relay.until_started().await;
    deployment.insert_event("e-1", "OrderPaid", r#"{"orderId":1,"userId":7}"#).await;
    deployment.until_sent(WAIT_LIMIT, 1).await;

    run_command(&["migrate"], &config).assert_success();
    relay.send_sighup();
    relay.until_logged(WAIT_LIMIT, "reloaded: nothing changed").await;
    deployment.insert_event("e-2", "OrderPaid", r#"{"orderId":2,"userId":7}"#).await;
    deployment.until_sent(WAIT_LIMIT, 2).await;

    let dated = "SELECT COUNT(*) FROM outbox_event WHERE event_id = 'e-2' AND sent_at IS NOT NULL";
    assert_eq!(deployment.number(dated).await, 1);
    assert_eq!(
        deployment.number("SELECT COUNT(consign_sent_by) FROM outbox_event WHERE event_id = 'e-2'").await,
        1
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_rejected_reload_keeps_the_old_config() {
    let deployment = Deployment::prepared().await;
    let mut relay = Child::monitored("relay", &deployment.config, &[]);
    relay.until_started().await;

    deployment
        .config_builder()
        .set("relay.window", "0")
        .set("route.0.destination", "\"nowhere\"")
        .write("consign.toml");
    relay.send_sighup();
    relay.until_logged(WAIT_LIMIT, "reload rejected; keeping the old config").await;
    let log = relay.log();
    assert!(log.contains("relay.window: 0 is out of range: use 1 to 100000"), "{log}");
    assert!(log.contains("route[0].destination: unknown name \"nowhere\""), "{log}");

    let elsewhere = deployment.config_builder().set("relay.window", "9").set("relay.name", "\"other\"");
    elsewhere.broker("amqp://guest:s3cr3t@127.0.0.1:1/%2f").write("consign.toml");
    relay.send_sighup();
    relay
        .until_logged(WAIT_LIMIT, "destination.main.url, relay.name cannot change while the process runs")
        .await;
    assert!(!relay.log().contains("s3cr3t") && !relay.log().contains("reloaded:"), "{}", relay.log());

    deployment.purchase(1).await.unwrap();
    deployment.until_sent(WAIT_LIMIT, 1).await;

    deployment.config_builder().write("consign.toml");
    relay.send_sighup();
    relay.until_logged(WAIT_LIMIT, "reloaded: nothing changed").await;
    assert!(relay.is_running());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_datagram_wakes_an_idle_relay() {
    const PAUSE: &str = "30000";
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare(
        deployment
            .config_builder()
            .set("relay.poll_min_milliseconds", PAUSE)
            .set("relay.poll_max_milliseconds", PAUSE)
            .set("relay.wakeup", "\"unix:wakeup.sock\""),
    );
    let mut relay = Child::monitored("relay", &config, &[]);
    relay.until_started().await;
    deployment.purchase(1).await.unwrap();
    let started = Instant::now();

    let socket = UnixDatagram::unbound().unwrap();
    let path = config.with_file_name("wakeup.sock");
    // The first datagram may arrive while the relay is still connecting or claiming, so send it repeatedly.
    deployment
        .eventually(WAIT_LIMIT, "the event is SENT", async || {
            socket.send_to(b"", &path).unwrap();
            deployment.count_status("SENT").await == 1
        })
        .await;

    assert!(
        started.elapsed() < Duration::from_secs(20),
        "the wake-up did not work; sent after {:?}",
        started.elapsed()
    );
    deployment.purchase(2).await.unwrap();
    let again = Instant::now();
    socket.send_to(b"outbox\n", &path).unwrap();
    deployment.until_sent(WAIT_LIMIT, 2).await;
    assert!(
        again.elapsed() < Duration::from_secs(20),
        "the wake-up did not work; sent after {:?}",
        again.elapsed()
    );
    relay.drain(WAIT_LIMIT).await;
    assert!(!path.exists(), "the relay must remove its socket on exit");
}
