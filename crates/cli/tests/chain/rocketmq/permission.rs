//! Topic permissions that are revoked and restored while the program runs.

use consign_rocketmq::admin::TopicConfig;

use super::DEADLINE;
use crate::harness::Child;
use crate::harness::rocketmq::Site;
use crate::post::{until_no_problem, until_problem};

/// The bits of a topic's permission.
const READ: u32 = 4;
const WRITE: u32 = 2;

async fn permit(site: &Site, permission: u32) {
    for broker in site.admin.masters().await.unwrap() {
        let topic = site.admin.topic(&broker.address, &site.topic()).await.unwrap().unwrap();
        site.admin.put_topic(&broker.address, &TopicConfig { permission, ..topic }).await.unwrap();
    }
}

/// Starts a relay and consumers, and waits until they have processed orders 1 to `orders`.
async fn at_work(site: &Site, orders: u32) -> [Child; 2] {
    let children = ["relay", "consume"].map(|command| Child::start(command, &site.config, &[]));
    site.world.insert_many(orders).await;
    site.world.eventually_finished(DEADLINE, orders).await;
    children
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn events_wait_for_write_permission_without_counting_attempts() {
    const FIRST: u32 = 20;
    const ORDERS: u32 = 60;
    let site = Site::prepared().await;
    let [mut relay, mut consumers] = at_work(&site, FIRST).await;

    permit(&site, READ).await;
    site.world.purchase_all(FIRST + 1..=ORDERS).await;
    let forbidden =
        "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND LOWER(last_error) LIKE '%forbidden%'";
    let refused = async || site.world.number(forbidden).await > 0 && site.world.count("SENDING").await == 0;
    site.world.eventually(DEADLINE, "the broker rejects the events", refused).await;
    assert_eq!(site.world.count("SENT").await, i64::from(FIRST));
    permit(&site, READ | WRITE).await;

    site.world.eventually_finished(DEADLINE, ORDERS).await;
    assert!(relay.is_running() && consumers.is_running());
    assert_eq!(site.world.number("SELECT MAX(attempts) FROM outbox_event").await, 1);
    assert_eq!(site.assert_whole(ORDERS).await, 0, "rejected messages must not be stored");
    site.clean().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn consumers_resume_when_read_permission_is_restored() {
    const FIRST: u32 = 20;
    const ORDERS: u32 = 60;
    let site = Site::prepared().await;
    let [mut relay, mut consumers] = at_work(&site, FIRST).await;

    permit(&site, WRITE).await;
    site.world.purchase_all(FIRST + 1..=ORDERS).await;
    site.world.until_sent(DEADLINE, ORDERS).await;
    until_problem(&site.config, "consumer-cannot-read").await;
    assert!(!site.world.is_consumed(ORDERS).await, "the topic must not be readable");
    permit(&site, READ | WRITE).await;

    site.world.eventually_finished(DEADLINE, ORDERS).await;
    until_no_problem(&site.config).await;
    assert!(relay.is_running() && consumers.is_running());
    site.assert_whole(ORDERS).await;
    site.clean().await;
}
