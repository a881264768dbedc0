//! Servers are killed, frozen or run out of memory. The program must recover by itself and apply each event
//! once.
//!
//! These tests need exclusive use of the MySQL, PostgreSQL, RabbitMQ 4, RocketMQ and Redis servers that
//! `cargo xtask services` runs. `cargo xtask test` arranges that. To run them alone with `--ignored`, export `CONSIGN_XTASK`
//! (the path of the xtask binary), `CONSIGN_TEST_MYSQL_URL`, `CONSIGN_TEST_RABBITMQ4_URL`,
//! `CONSIGN_TEST_POSTGRES_URL`, `CONSIGN_TEST_ROCKETMQ_URL`, `CONSIGN_TEST_ROCKETMQ4_NAMESRV` and
//! `CONSIGN_TEST_REDIS_URL`.

#[path = "../chain/harness.rs"]
mod harness;
mod inbox;
mod rocketmq;
mod rocketmq4;
mod rocketmq_settings;
mod servers;
mod standby;

use std::time::Duration;

use crate::harness::config::SHORT_LEASE;
use crate::harness::{Broker, Child, Deployment};
use crate::servers::ServerGuard;

const DEADLINE: Duration = Duration::from_secs(90);
const MYSQL: &str = "mysql";
const RABBITMQ: &str = "rabbitmq4";

/// Takes control of the servers, and creates a migrated database for RabbitMQ 4.
async fn deploy_on_rabbitmq() -> (ServerGuard, Deployment) {
    let servers = ServerGuard::acquire(&[MYSQL, RABBITMQ, inbox::REDIS]).await;
    (servers, Deployment::migrated_on(Broker::RabbitMq4).await)
}

/// Retries a purchase until it is committed. After an error, it first checks whether the commit succeeded anyway.
async fn purchase_until_committed(deployment: &Deployment, order: u32) {
    const PAUSE: Duration = Duration::from_millis(50);
    while deployment.purchase(order).await.is_err() {
        let bought = "SELECT COUNT(*) FROM purchase_order WHERE id = ?";
        let found: i64 = loop {
            match sqlx::query_scalar(bought).bind(order).fetch_one(deployment.mysql_pool()).await {
                Ok(found) => break found,
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        };
        if found == 1 {
            return;
        }
    }
}

/// Inserts a backlog of `orders`, starts a relay and consumers, and waits until more than `sent` rows are SENT.
async fn start_under_load(
    deployment: &Deployment,
    orders: u32,
    sent: i64,
    relay_environment: &[(&str, &str)],
) -> [Child; 2] {
    let config = deployment.prepare(deployment.config_builder());
    deployment.insert_paid_events(orders).await;
    let processes =
        [Child::monitored("relay", &config, relay_environment), Child::start("consume", &config, &[])];
    deployment.until_sent_beyond(DEADLINE, sent).await;
    processes
}

/// rabbitmq/rabbitmq-server#23, amqp-rs/lapin#192. While the broker blocks publishers, the relay stops
/// claiming. It must count no attempts, and resume as soon as the alarm clears.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn memory_alarm_pauses_the_relay_and_counts_no_attempts() {
    const ORDERS: u32 = 150;
    const BEFORE: u32 = 50;
    const RESUMES_WITHIN: Duration = Duration::from_secs(15);
    let (servers, deployment) = deploy_on_rabbitmq().await;
    let config = deployment.prepare(deployment.config_builder());
    // The test waits for one publish to time out. The deadline is long so that no other publish does.
    let mut chain = Child::monitored("run", &config, &[("CONSIGN__RELAY__PUBLISH_DEADLINE_SECONDS", "10")]);
    deployment.insert_paid_events(BEFORE).await;
    deployment.until_sent_and_consumed(DEADLINE, BEFORE).await;

    servers.raise_memory_alarm();
    // The broker reports the alarm only after a publish. This single row could be taken for the cause.
    deployment.purchase(BEFORE + 1).await.unwrap();
    chain.until_destination_unavailable().await;
    deployment.purchase_all(BEFORE + 2..ORDERS).await;
    deployment.until_status(DEADLINE, "NEW", ORDERS - 1 - BEFORE).await;
    let claimed = "SELECT SUM(attempts) FROM outbox_event";
    let before = deployment.number(claimed).await;
    // Insert another row and give the relay time to claim it, which it must not do.
    deployment.purchase(ORDERS).await.unwrap();
    let due = "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND available_at < NOW(6) - INTERVAL 2 SECOND";
    deployment.until(DEADLINE, due, ORDERS - BEFORE).await;
    assert_eq!(deployment.number(claimed).await, before, "no row may be claimed during the alarm");
    assert_eq!(deployment.count_status("SENT").await, i64::from(BEFORE));

    servers.clear_memory_alarm();

    deployment.until_sent(RESUMES_WITHIN, ORDERS).await;
    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    assert!(chain.is_running());
    assert_eq!(deployment.number("SELECT MAX(attempts) FROM outbox_event").await, 1);
    deployment.assert_sent_and_applied_once(ORDERS).await;
}

/// The broker is killed while publishes and acks are in flight.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn broker_that_is_killed_under_load_loses_nothing() {
    const WAITING: u32 = 3_000;
    const ORDERS: u32 = WAITING + 50;
    let (servers, deployment) = deploy_on_rabbitmq().await;
    let [mut relay, mut consumers] = start_under_load(&deployment, WAITING, 300, &[]).await;

    servers.control(&["kill", RABBITMQ]);
    assert!(
        deployment.count_status("SENT").await < i64::from(WAITING),
        "the broker must be killed before the work is finished"
    );
    deployment.purchase_all(WAITING + 1..=ORDERS).await;
    relay.until_destination_unavailable().await;
    servers.control(&["up", RABBITMQ]);

    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    assert!(relay.is_running() && consumers.is_running());
    // A lost connection does not count as an attempt, but a timeout during the broker's recovery does.
    let counted = "SELECT COUNT(*) FROM outbox_event e WHERE e.attempts > 1 + (
                   SELECT COUNT(*) FROM consign_attempt a WHERE a.event_id = e.event_id
                   AND a.detail LIKE '%no confirm before the publish deadline%')";
    let ends = "SELECT DISTINCT CONCAT_WS(': ', outcome, detail) FROM consign_attempt";
    let ends: Vec<String> = sqlx::query_scalar(ends).fetch_all(deployment.mysql_pool()).await.unwrap();
    assert_eq!(deployment.number(counted).await, 0, "attempts ended with {ends:?}");
    deployment.assert_sent_and_applied_once(ORDERS).await;
}

/// The frozen broker keeps its sockets open, so only timeouts can detect the outage.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn broker_that_is_frozen_past_the_publish_deadline_loses_nothing() {
    const WAITING: u32 = 2_000;
    const ORDERS: u32 = WAITING + 10;
    let (servers, deployment) = deploy_on_rabbitmq().await;
    // Keep the lease long, because rows whose lease expired twice are published one at a time.
    let [_, short_deadline] = SHORT_LEASE;
    let [mut relay, mut consumers] = start_under_load(&deployment, WAITING, 200, &[short_deadline]).await;

    servers.control(&["pause", RABBITMQ]);
    // Ensure that the relay publishes to the frozen broker, even if it has finished the backlog.
    deployment.purchase_all(WAITING + 1..=ORDERS).await;
    let in_doubt = "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND last_error LIKE 'unknown%'";
    let unknown =
        async || deployment.number(in_doubt).await > 0 && deployment.count_status("SENDING").await == 0;
    deployment.eventually(DEADLINE, "the in-flight publishes have an unknown outcome", unknown).await;
    servers.control(&["resume", RABBITMQ]);

    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    assert!(relay.is_running() && consumers.is_running());
    deployment.assert_sent_and_applied_once(ORDERS).await;
}

/// The database is killed while claims, results, markers and purchases are waiting for their COMMIT.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn database_that_is_killed_under_load_loses_nothing() {
    const WAITING: u32 = 1_500;
    const ORDERS: u32 = WAITING + 300;
    let (servers, deployment) = deploy_on_rabbitmq().await;
    let [mut relay, mut consumers] = start_under_load(&deployment, WAITING, 200, &[]).await;

    let buyer = async {
        for order in WAITING + 1..=ORDERS {
            purchase_until_committed(&deployment, order).await;
        }
    };
    let outage = async {
        let bought = format!("SELECT COUNT(*) FROM purchase_order WHERE id > {WAITING}");
        deployment.until_at_least(DEADLINE, &bought, 21).await;
        servers.control_async(&["kill", MYSQL]).await;
        relay.until_metric("consign_store_up", "", |up| up == 0).await;
        servers.control_async(&["up", MYSQL]).await;
        // If a claim's COMMIT got no response, its rows wait until their lease expires.
        deployment.expire_leases().await;
    };
    tokio::join!(buyer, outage);

    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    assert!(relay.is_running() && consumers.is_running());
    let orders = "SELECT COUNT(*) FROM purchase_order";
    assert_eq!(deployment.number(orders).await, i64::from(ORDERS - WAITING));
    deployment.assert_sent_and_applied_once(ORDERS).await;
}
