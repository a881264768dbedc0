//! Topic permissions that are revoked and restored while the program runs.

use consign_rocketmq::admin::TopicConfig;

use super::DEADLINE;
use crate::harness::command::{until_no_problem, until_problem};
use crate::harness::{Child, Deployment};

/// The bits of a topic's permission.
const READ: u32 = 4;
const WRITE: u32 = 2;

async fn permit(deployment: &Deployment, permission: u32) {
    for broker in deployment.rocketmq_admin().masters().await.unwrap() {
        let topic =
            deployment.rocketmq_admin().topic(&broker.address, &deployment.topic()).await.unwrap().unwrap();
        deployment
            .rocketmq_admin()
            .put_topic(&broker.address, &TopicConfig { permission, ..topic })
            .await
            .unwrap();
    }
}

/// Starts a relay and consumers, and waits until they have processed orders 1 to `orders`.
async fn at_work(deployment: &Deployment, orders: u32) -> [Child; 2] {
    let children = ["relay", "consume"].map(|command| Child::start(command, &deployment.config, &[]));
    deployment.insert_paid_events(orders).await;
    deployment.until_sent_and_consumed(DEADLINE, orders).await;
    children
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn events_wait_for_write_permission_without_counting_attempts() {
    const FIRST: u32 = 20;
    const ORDERS: u32 = 60;
    let deployment = Deployment::prepared_on_rocketmq().await;
    let [mut relay, mut consumers] = at_work(&deployment, FIRST).await;

    permit(&deployment, READ).await;
    deployment.purchase_all(FIRST + 1..=ORDERS).await;
    let forbidden =
        "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND LOWER(last_error) LIKE '%forbidden%'";
    let refused =
        async || deployment.number(forbidden).await > 0 && deployment.count_status("SENDING").await == 0;
    deployment.eventually(DEADLINE, "the broker rejects the events", refused).await;
    assert_eq!(deployment.count_status("SENT").await, i64::from(FIRST));
    permit(&deployment, READ | WRITE).await;

    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    assert!(relay.is_running() && consumers.is_running());
    assert_eq!(deployment.number("SELECT MAX(attempts) FROM outbox_event").await, 1);
    assert_eq!(
        deployment.assert_in_topic_and_applied_once(ORDERS).await,
        0,
        "rejected messages must not be stored"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn consumers_resume_when_read_permission_is_restored() {
    const FIRST: u32 = 20;
    const ORDERS: u32 = 60;
    let deployment = Deployment::prepared_on_rocketmq().await;
    let [mut relay, mut consumers] = at_work(&deployment, FIRST).await;

    permit(&deployment, WRITE).await;
    deployment.purchase_all(FIRST + 1..=ORDERS).await;
    deployment.until_sent(DEADLINE, ORDERS).await;
    until_problem(&deployment.config, "consumer-cannot-read").await;
    assert!(!deployment.is_consumed(ORDERS).await, "the topic must not be readable");
    permit(&deployment, READ | WRITE).await;

    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    until_no_problem(&deployment.config).await;
    assert!(relay.is_running() && consumers.is_running());
    deployment.assert_in_topic_and_applied_once(ORDERS).await;
}
