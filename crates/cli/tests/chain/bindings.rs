//! A queue of the config that has lost its binding, while another queue keeps RabbitMQ from returning the events.

use std::path::PathBuf;

use consign_testkit::proxy::Cut;

use crate::harness::command::{lists_problem, run_command, until_listed, until_no_problem};
use crate::harness::config::catch_all_config;
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains, proxied};
use crate::security::Account;

/// Returns a config with the queues `audit`, for all events, and `points`, with these further keys. Creates both.
fn two_queues(deployment: &Deployment, url: &str, keys: &str) -> PathBuf {
    let queue = deployment.queue_name("points");
    let write = |url: &str, keys: &str| {
        let points = format!(
            "[[destination.main.queue]]\nname = '{queue}'\ntype = 'classic'\nbindings = ['OrderPaid']\n{keys}"
        );
        deployment.write_file("two.toml", &catch_all_config(deployment, url, &points))
    };
    run_command(&["topology", "apply"], &write(&Broker::RabbitMq.url(), "")).assert_success();
    write(url, keys)
}

async fn ids_in(deployment: &Deployment, rabbitmq: &RabbitMqClient, queue: &str) -> Vec<String> {
    let messages = rabbitmq.take_all(&deployment.queue_name(queue)).await;
    messages.into_iter().map(|message| message.id).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_lost_binding_is_restored_before_the_first_publish_on_each_connection() {
    let deployment = Deployment::migrated().await;
    let (proxy, url) = proxied(&Broker::RabbitMq.url()).await;
    let config = two_queues(&deployment, &url, "");
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq).await;
    let points = deployment.queue_name("points");

    rabbitmq.unbind(&points, &deployment.name, "OrderPaid").await;
    deployment.insert_event("first", "OrderPaid", "{}").await;
    let relay = Child::monitored("relay", &config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    assert_eq!(ids_in(&deployment, &rabbitmq, "points").await, ["first"]);

    proxy.refuse();
    proxy.cut(Cut::Reset);
    relay.until_destination_unavailable().await;
    until_listed(&config, "destination-unavailable").await;
    rabbitmq.unbind(&points, &deployment.name, "OrderPaid").await;
    deployment.insert_event("second", "OrderPaid", "{}").await;
    proxy.heal();
    deployment.until_sent(WAIT_LIMIT, 2).await;
    assert_eq!(ids_in(&deployment, &rabbitmq, "points").await, ["second"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_queue_that_is_declared_elsewhere_is_not_bound() {
    let deployment = Deployment::migrated().await;
    let config = two_queues(&deployment, &Broker::RabbitMq.url(), "declared_elsewhere = true");
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq).await;
    rabbitmq.unbind(&deployment.queue_name("points"), &deployment.name, "OrderPaid").await;
    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    let _relay = Child::start("relay", &config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;

    assert_eq!(ids_in(&deployment, &rabbitmq, "audit").await, ["e-1"]);
    assert_eq!(ids_in(&deployment, &rabbitmq, "points").await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_missing_queue_is_reported_until_it_is_created_and_stops_no_other() {
    let deployment = Deployment::migrated().await;
    let config = two_queues(&deployment, &Broker::RabbitMq.url(), "");
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq).await;
    let points = deployment.queue_name("points");
    rabbitmq.delete(std::slice::from_ref(&points), &[]).await;
    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    let relay = Child::start("relay", &config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;

    assert_eq!(ids_in(&deployment, &rabbitmq, "audit").await, ["e-1"]);
    assert_contains(&relay.log(), &["cannot bind a configured queue", &points]);
    let is_reported = async || lists_problem(&config, "queue-unbound");
    deployment.eventually(WAIT_LIMIT, "status shows the queue", is_reported).await;

    run_command(&["topology", "apply"], &config).assert_success();
    until_no_problem(&config).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_account_that_may_only_publish_is_warned_and_publishes() {
    let deployment = Deployment::migrated().await;
    let name = &deployment.name;
    let _account = Account::add(Broker::RabbitMq, name.clone(), ["^$", &format!("^{name}$"), "^$"]);
    let url = Broker::RabbitMq.url().replacen("guest:guest", &format!("{name}:word"), 1);
    let config = two_queues(&deployment, &url, "");
    deployment.insert_event("e-1", "OrderPaid", "{}").await;

    let relay = Child::start("relay", &config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;

    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq).await;
    assert_eq!(ids_in(&deployment, &rabbitmq, "points").await, ["e-1"]);
    assert_contains(&relay.log(), &["this account may not bind queues"]);
}
