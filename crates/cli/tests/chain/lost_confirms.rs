//! The broker stores a message but its confirm is lost. The event is republished and applied once.

use std::time::Duration;

use consign_conformance::proxy::{Cut, Direction, Flow};

use crate::harness::audit::{count_duplicates, group_by_event};
use crate::harness::config::SHORT_LEASE;
use crate::harness::{Child, Deployment};

const DEADLINE: Duration = Duration::from_mins(1);

/// OpenSDN-io/community#129, rabbitmq/rabbitmq-dotnet-client#1928, amqp-node/amqplib#530. A publish must time
/// out if its confirm never arrives.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn withheld_confirms_cause_duplicates_that_are_applied_once() {
    const ORDERS: u32 = 20;
    let deployment = Deployment::migrated().await;
    let (proxy, through) = deployment.start_broker_proxy().await;
    let direct = deployment.prepare(deployment.config_builder());
    let proxied = deployment.config_builder().broker(through).write("proxied.toml");
    let _consumers = Child::start("consume", &direct, &[]);
    // Keep the lease long. Otherwise a sweep could recover the rows before their unknown outcome is recorded.
    let [_, short_deadline] = SHORT_LEASE;
    let relay = Child::monitored("relay", &proxied, &[short_deadline]);
    relay.until_destination_available().await;

    proxy.set(Direction::ToClient, Flow::Swallow);
    deployment.insert_paid_events(ORDERS).await;
    let in_doubt = "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE 'unknown%'";
    deployment.until(DEADLINE, in_doubt, ORDERS).await;
    assert_eq!(deployment.count_status("SENT").await, 0, "no row may be SENT without a confirm");
    let published = group_by_event(deployment.read_audit_queue().await).len();
    assert!(published > 0, "the broker must have stored messages");
    proxy.heal();

    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    let copies = deployment.assert_sent_and_applied_once(ORDERS).await;
    assert!(count_duplicates(&copies) >= published, "every event in doubt was published again");
}

/// Resets the connection several times while publishes are in flight.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn connection_that_is_reset_under_load_loses_nothing() {
    const ORDERS: u32 = 3_000;
    const CUTS: i64 = 4;
    let deployment = Deployment::migrated().await;
    let (proxy, through) = deployment.start_broker_proxy().await;
    let direct = deployment.prepare(deployment.config_builder());
    let proxied =
        deployment.config_builder().set("relay.window", "200").broker(through).write("proxied.toml");
    let _consumers = Child::start("consume", &direct, &[]);
    deployment.insert_paid_events(ORDERS).await;
    let _relay = Child::start("relay", &proxied, &[]);

    for cut in 1..=CUTS {
        deployment.until_sent_beyond(DEADLINE, cut * 400).await;
        proxy.cut(Cut::Reset);
    }

    deployment.until_sent_and_consumed(2 * DEADLINE, ORDERS).await;
    assert!(proxy.connections() > 1, "the relay must reconnect through the proxy");
    assert_eq!(
        deployment.number("SELECT MAX(attempts) FROM outbox_event").await,
        1,
        "a reset must not count as an attempt"
    );
    deployment.assert_sent_and_applied_once(ORDERS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn broker_outage_counts_no_attempts() {
    const ORDERS: u32 = 100;
    const TRIES: u64 = 5;
    let deployment = Deployment::migrated().await;
    let (proxy, through) = deployment.start_broker_proxy().await;
    deployment.prepare(deployment.config_builder());
    let proxied = deployment.config_builder().broker(through).write("proxied.toml");
    let chain = Child::start("run", &proxied, &[]);
    deployment.insert_paid_events(ORDERS / 2).await;
    deployment.until_sent(DEADLINE, ORDERS / 2).await;

    let outages = || chain.log().matches("destination is unavailable").count();
    let before = outages();
    proxy.refuse();
    proxy.cut(Cut::Reset);
    // Wait, because a publish that is alone on a failing connection counts as an attempt.
    deployment.eventually(DEADLINE, "the relay logs the outage", async || outages() > before).await;
    deployment.purchase_all(ORDERS / 2 + 1..=ORDERS).await;
    let tried = async || proxy.refused() >= TRIES;
    deployment.eventually(DEADLINE, "the program keeps trying to connect", tried).await;
    assert_eq!(deployment.count_status("SENT").await, i64::from(ORDERS / 2));
    proxy.heal();

    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    assert_eq!(deployment.number("SELECT MAX(attempts) FROM outbox_event").await, 1);
    deployment.assert_sent_and_applied_once(ORDERS).await;
}
