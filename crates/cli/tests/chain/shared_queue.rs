//! One queue with several event types, each of which must reach its own consumer.

use std::fmt::Write as _;

use crate::harness::command::run_command;
use crate::harness::config::base_config;
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};

const TABLES: &str = "
CREATE TABLE balance (customer_id BIGINT NOT NULL PRIMARY KEY, amount INT NOT NULL);
INSERT INTO balance VALUES (7, 0);";

/// Returns a config with one queue and these consumers, each as name, SQL operator and `events` setting.
fn config(deployment: &Deployment, inbox: &str, consumers: &[(&str, &str, &str)]) -> String {
    let name = &deployment.name;
    let mut text = format!(
        "{}[inbox]\n{inbox}\n\n[destination.bus]\ntype = \"rabbitmq\"\nurl = \"{}\"\n\n\
         [[destination.bus.queue]]\nname = \"{name}\"\ndelivery_limit = -1\n\n",
        base_config(&deployment.store_url()),
        Broker::RabbitMq4.url()
    );
    for (consumer, change, events) in consumers {
        let _ = write!(
            text,
            "[[consumer]]\nname = \"{consumer}\"\nsource = \"bus\"\nqueue = \"{name}\"\n{events}\nkey = \"{consumer}:{{id}}\"\n\
             compare = []\nbind.id = {{ pointer = \"/id\", type = \"integer\" }}\n\
             bind.amount = {{ pointer = \"/amount\", type = \"integer\" }}\n\
             [[consumer.statement]]\nsql = \"UPDATE balance SET amount = amount {change} :amount WHERE customer_id = 7\"\n\n"
        );
    }
    text
}

const CHARGE: (&str, &str, &str) = ("charge", "+", "events = [\"ChargeCustomer\"]");
const REFUND: (&str, &str, &str) = ("refund", "-", "events = [\"RefundCustomer\"]");
const BALANCE: &str = "SELECT amount FROM balance";

async fn send(deployment: &Deployment, rabbitmq: &RabbitMqClient, kind: &str, ids: std::ops::Range<u32>) {
    let message = |id: u32| (format!("{kind}-{id}"), format!(r#"{{"id":{id},"customer":7,"amount":10}}"#));
    rabbitmq.send_all(&deployment.name, kind, ids.map(message)).await;
}

/// ag2ai/faststream#2029, golevelup/nestjs#775, rebus-org/Rebus#1141.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_charge_is_never_booked_as_a_refund_of_the_same_queue() {
    let deployment = Deployment::migrated_on(Broker::RabbitMq4).await;
    deployment.run(TABLES).await;
    let config = deployment.write_file("billing.toml", &config(&deployment, "", &[CHARGE, REFUND]));
    run_command(&["topology", "apply"], &config).assert_success();
    run_command(&["consume", "--check"], &config).assert_success();
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq4).await;
    let mut billing = Child::start("consume", &config, &[]);

    send(&deployment, &rabbitmq, "ChargeCustomer", 0..10).await;
    send(&deployment, &rabbitmq, "RefundCustomer", 10..13).await;

    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 13).await;
    assert_eq!(deployment.number(BALANCE).await, 70);
    billing.drain(WAIT_LIMIT).await;
    assert_eq!(rabbitmq.count_ready(&deployment.name).await, 0, "every message was acknowledged");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn consumers_of_one_queue_must_declare_distinct_event_types() {
    let deployment = Deployment::migrated_on(Broker::RabbitMq4).await;
    for (consumers, wanted) in [
        ([("charge", "+", ""), ("refund", "-", "")], "events = [\"OrderPaid\"]"),
        ([CHARGE, ("refund", "-", "")], "events = [\"OrderPaid\"]"),
        ([CHARGE, ("refund", "-", CHARGE.2)], "both handle \"ChargeCustomer\""),
    ] {
        let config = deployment.write_file("refused.toml", &config(&deployment, "", &consumers));

        run_command(&["consume"], &config).assert_stderr(2, &["\"charge\"", "\"refund\"", wanted]);
    }
}

/// During a deployment the old release reads events that only the new one has a consumer for.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn events_wait_for_the_release_that_handles_them() {
    let deployment = Deployment::migrated_on(Broker::RabbitMq4).await;
    deployment.run(TABLES).await;
    let old = deployment.write_file("old.toml", &config(&deployment, "", &[CHARGE]));
    let new = deployment.write_file("new.toml", &config(&deployment, "", &[CHARGE, REFUND]));
    run_command(&["topology", "apply"], &old).assert_success();
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq4).await;
    let mut before = Child::start("consume", &old, &[]);
    send(&deployment, &rabbitmq, "RefundCustomer", 0..5).await;
    send(&deployment, &rabbitmq, "ChargeCustomer", 5..15).await;
    let parked = "SELECT COUNT(*) FROM consign_parked_delivery";
    let waiting = async || deployment.number(parked).await == 5 && deployment.number(BALANCE).await == 100;
    deployment
        .eventually(WAIT_LIMIT, "unhandled events are parked and the others are applied", waiting)
        .await;

    let mut beside = Child::start("consume", &new, &[]);

    let refunded = async || deployment.number(BALANCE).await == 50 && deployment.number(parked).await == 0;
    deployment.eventually(WAIT_LIMIT, "the new release applies the refunds", refunded).await;
    for process in [&mut before, &mut beside] {
        process.drain(WAIT_LIMIT).await;
    }
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_dead_delivery").await, 0);
    assert_eq!(deployment.number(BALANCE).await, 50);
}

/// An operator can requeue the dead letter after adding the missing consumer.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn unhandled_events_are_dead_lettered_later_and_can_be_requeued() {
    let deployment = Deployment::migrated_on(Broker::RabbitMq4).await;
    deployment.run(TABLES).await;
    let short = deployment.write_file("short.toml", &config(&deployment, "unhandled_seconds = 1", &[CHARGE]));
    let whole = deployment.write_file("whole.toml", &config(&deployment, "", &[CHARGE, REFUND]));
    run_command(&["topology", "apply"], &short).assert_success();
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq4).await;
    let mut narrow = Child::start("consume", &short, &[]);
    send(&deployment, &rabbitmq, "RefundCustomer", 0..1).await;
    let dead = "SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL";
    deployment.until(WAIT_LIMIT, dead, 1).await;
    narrow.drain(WAIT_LIMIT).await;
    let listed = run_command(&["dead", "list", "--json"], &whole);
    assert!(listed.stdout.contains("RefundCustomer"), "{}{}", listed.stdout, listed.stderr);
    let id = deployment.number("SELECT id FROM consign_dead_delivery").await;

    run_command(&["dead", "requeue", &format!("delivery:{id}")], &whole).assert_success();
    let mut both = Child::start("consume", &whole, &[]);

    deployment.until(WAIT_LIMIT, BALANCE, -10).await;
    both.drain(WAIT_LIMIT).await;
    assert_eq!(deployment.number(dead).await, 0);
}
