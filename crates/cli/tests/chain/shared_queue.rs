//! One queue with several event types, each of which must reach its own consumer.

use std::fmt::Write as _;

use crate::harness::{Broker, Child, World, url};
use crate::post::{Post, SOON, beginning, must, run, write};

const TABLES: &str = "
CREATE TABLE balance (customer_id BIGINT NOT NULL PRIMARY KEY, amount INT NOT NULL);
INSERT INTO balance VALUES (7, 0);";

/// Returns a config with one queue and these consumers, each as name, SQL operator and `events` setting.
fn config(world: &World, inbox: &str, consumers: &[(&str, &str, &str)]) -> String {
    let name = &world.name;
    let mut text = format!(
        "{}[inbox]\n{inbox}\n\n[destination.bus]\ntype = \"rabbitmq\"\nurl = \"{}\"\n\n\
         [[destination.bus.queue]]\nname = \"{name}\"\ndelivery_limit = -1\n\n",
        beginning(&world.store_url()),
        url(Broker::RabbitMq4)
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

async fn send(world: &World, post: &Post, kind: &str, ids: std::ops::Range<u32>) {
    let message = |id: u32| (format!("{kind}-{id}"), format!(r#"{{"id":{id},"customer":7,"amount":10}}"#));
    post.send_all(&world.name, kind, ids.map(message)).await;
}

/// ag2ai/faststream#2029, golevelup/nestjs#775, rebus-org/Rebus#1141.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_charge_is_never_booked_as_a_refund_of_the_same_queue() {
    let world = World::migrated_on(Broker::RabbitMq4).await;
    world.run(TABLES).await;
    let config = write(&world, "billing.toml", &config(&world, "", &[CHARGE, REFUND]));
    must(&["topology", "apply"], &config);
    must(&["consume", "--check"], &config);
    let post = Post::open(Broker::RabbitMq4).await;
    let mut billing = Child::start("consume", &config, &[]);

    send(&world, &post, "ChargeCustomer", 0..10).await;
    send(&world, &post, "RefundCustomer", 10..13).await;

    world.until(SOON, "SELECT COUNT(*) FROM consumed_operation", 13).await;
    assert_eq!(world.number(BALANCE).await, 70);
    billing.drain(SOON).await;
    assert_eq!(post.ready(&world.name).await, 0, "every message was acknowledged");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn consumers_of_one_queue_must_declare_distinct_event_types() {
    let world = World::migrated_on(Broker::RabbitMq4).await;
    for (consumers, wanted) in [
        ([("charge", "+", ""), ("refund", "-", "")], "events = [\"OrderPaid\"]"),
        ([CHARGE, ("refund", "-", "")], "events = [\"OrderPaid\"]"),
        ([CHARGE, ("refund", "-", CHARGE.2)], "both handle \"ChargeCustomer\""),
    ] {
        let config = write(&world, "refused.toml", &config(&world, "", &consumers));

        run(&["consume"], &config).assert_stderr(2, &["\"charge\"", "\"refund\"", wanted]);
    }
}

/// During a deployment the old release reads events that only the new one has a consumer for.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn events_wait_for_the_release_that_handles_them() {
    let world = World::migrated_on(Broker::RabbitMq4).await;
    world.run(TABLES).await;
    let old = write(&world, "old.toml", &config(&world, "", &[CHARGE]));
    let new = write(&world, "new.toml", &config(&world, "", &[CHARGE, REFUND]));
    must(&["topology", "apply"], &old);
    let post = Post::open(Broker::RabbitMq4).await;
    let mut before = Child::start("consume", &old, &[]);
    send(&world, &post, "RefundCustomer", 0..5).await;
    send(&world, &post, "ChargeCustomer", 5..15).await;
    let parked = "SELECT COUNT(*) FROM consign_parked_delivery";
    let waiting = async || world.number(parked).await == 5 && world.number(BALANCE).await == 100;
    world.eventually(SOON, "unhandled events are parked and the others are applied", waiting).await;

    let mut beside = Child::start("consume", &new, &[]);

    let refunded = async || world.number(BALANCE).await == 50 && world.number(parked).await == 0;
    world.eventually(SOON, "the new release applies the refunds", refunded).await;
    for process in [&mut before, &mut beside] {
        process.drain(SOON).await;
    }
    assert_eq!(world.number("SELECT COUNT(*) FROM consign_dead_delivery").await, 0);
    assert_eq!(world.number(BALANCE).await, 50);
}

/// An operator can requeue the dead letter after adding the missing consumer.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn unhandled_events_are_dead_lettered_later_and_can_be_requeued() {
    let world = World::migrated_on(Broker::RabbitMq4).await;
    world.run(TABLES).await;
    let short = write(&world, "short.toml", &config(&world, "stray_seconds = 1", &[CHARGE]));
    let whole = write(&world, "whole.toml", &config(&world, "", &[CHARGE, REFUND]));
    must(&["topology", "apply"], &short);
    let post = Post::open(Broker::RabbitMq4).await;
    let mut narrow = Child::start("consume", &short, &[]);
    send(&world, &post, "RefundCustomer", 0..1).await;
    let dead = "SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL";
    world.until(SOON, dead, 1).await;
    narrow.drain(SOON).await;
    let listed = run(&["dead", "list", "--json"], &whole);
    assert!(listed.stdout.contains("RefundCustomer"), "{}{}", listed.stdout, listed.stderr);
    let id = world.number("SELECT id FROM consign_dead_delivery").await;

    must(&["dead", "requeue", &format!("delivery:{id}")], &whole);
    let mut both = Child::start("consume", &whole, &[]);

    world.until(SOON, BALANCE, -10).await;
    both.drain(SOON).await;
    assert_eq!(world.number(dead).await, 0);
}
