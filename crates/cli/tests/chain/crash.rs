//! Crashes at failpoints and at random moments. Every event must be applied exactly once.

use consign_testkit::random::{Random, random_bytes};
use std::collections::BTreeMap;
use std::time::Duration;

use crate::harness::audit::{AuditedMessage, count_duplicates, group_by_event};
use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::in_parallel;
use crate::harness::{Child, Deployment, WAIT_LIMIT};
use crate::operations::on_both;

on_both! { recovers_from_every_store_failpoint }

const ORDERS: u32 = 30;
const DEADLINE: Duration = Duration::from_mins(1);

async fn deploy_with_orders() -> Deployment {
    let deployment = Deployment::prepared().await;
    deployment.insert_paid_events(ORDERS).await;
    deployment
}

/// Like [`deploy_with_orders`], after a relay has aborted at the failpoint `point`.
async fn deploy_and_crash_relay(point: &str) -> Deployment {
    let deployment = deploy_with_orders().await;
    Child::crash("relay", &deployment.config, &format!("{point}=abort"), DEADLINE).await;
    deployment
}

/// Expires the leases, runs new processes until the work is done, and audits the result. Returns the published
/// messages by event id.
async fn recover(deployment: &Deployment) -> BTreeMap<String, Vec<AuditedMessage>> {
    deployment.expire_leases().await;
    let processes = ["relay", "consume"].map(|command| Child::start(command, &deployment.config, &[]));
    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    drop(processes);
    deployment.assert_sent_and_applied_once(ORDERS).await
}

/// The rows are claimed, but no byte has reached the broker. Each event is published once after its lease
/// expires.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn relay_crash_before_publishing_causes_no_loss_or_duplicate() {
    let crash_at = async |point| {
        let deployment = deploy_and_crash_relay(point).await;

        assert_eq!(deployment.count_status("SENDING").await, i64::from(ORDERS), "{point}");
        assert_eq!(deployment.read_audit_queue().await, [], "{point}");
        assert_eq!(count_duplicates(&recover(&deployment).await), 0, "{point}");
    };
    in_parallel!(crash_at("claim.after_commit"), crash_at("publish.before_first_byte"));
}

/// rabbitmq/rabbitmq-server#1399. The relay crashes after a confirm, or after it has collected the results and
/// before it runs the UPDATE. The rows stay SENDING, and are published again under the same event ids.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn relay_crash_before_settling_republishes_the_same_events() {
    let crash_at = async |point| {
        let deployment = deploy_and_crash_relay(point).await;

        assert_eq!(deployment.count_status("SENT").await, 0, "{point}");
        let published = group_by_event(deployment.read_audit_queue().await);
        assert!(!published.is_empty(), "{point}: a confirmed message is in its queues");
        let copies = recover(&deployment).await;
        for id in published.keys() {
            assert!(copies[id].len() > 1, "{point}: {id} was never settled and is sent again");
        }
    };
    in_parallel!(crash_at("publish.after_outcome"), crash_at("settle.before_update"));
}

/// A committed result is final, even if the relay never saw the commit return.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn relay_crash_after_settling_does_not_republish_settled_events() {
    let deployment = deploy_and_crash_relay("settle.after_commit").await;

    let settled = deployment.lines("SELECT event_id FROM outbox_event WHERE status = 'SENT'").await;
    assert!(!settled.is_empty(), "the settle committed");
    let copies = recover(&deployment).await;
    for id in settled {
        assert_eq!(copies[&id].len(), 1, "{id} was settled");
    }
}

/// The transaction commits but the ack is never sent. The redelivery must change nothing.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn consumer_crash_between_commit_and_ack_applies_each_effect_once() {
    let deployment = deploy_with_orders().await;
    let _relay = Child::start("relay", &deployment.config, &[]);

    Child::crash("consume", &deployment.config, "consume.after_commit=abort@5", DEADLINE).await;

    let committed = deployment.number("SELECT COUNT(*) FROM consumed_operation").await;
    assert!(committed >= 5, "five operations committed before the crash, but there are {committed} markers");
    let mut second = Child::monitored("consume", &deployment.config, &[]);
    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    // Wait for the metric, because a duplicate changes no table and may arrive after the tables are complete.
    second.until_deliveries_at_least("duplicate", 1).await;
    second.drain(DEADLINE).await;
    assert!(
        total(&second.log(), "duplicates") > 0,
        "a committed message must be redelivered:\n{}",
        second.log()
    );
    let copies = deployment.assert_sent_and_applied_once(ORDERS).await;
    assert_eq!(count_duplicates(&copies), 0);
}

/// Returns the sum of one counter over the consumers' final log lines.
fn total(log: &str, name: &str) -> u64 {
    let name = format!("{name}: ");
    let numbers = log.split(&name).skip(1).map(|rest| rest.split([',', ' ']).next().unwrap_or_default());
    numbers.map(|number| number.parse::<u64>().expect("a total is a number")).sum()
}

/// After a crash at any store failpoint, the next process must send every event and apply each one once.
async fn recovers_from_every_store_failpoint(deployment: Deployment) {
    let expire = "UPDATE outbox_event SET locked_until = {long_ago} WHERE status = 'SENDING'";
    let mut orders = 0;
    for point in consign_failpoint::POINTS.iter().filter(|point| !point.starts_with("publish.")) {
        for _ in 0..3 {
            orders += 1;
            deployment.insert_payment(&format!("event-{orders}"), orders, 7, 10).await;
        }
        // Simulate the lease of a crashed relay, so that the sweep has a row to recover.
        let had = format!(
            "UPDATE outbox_event SET status = 'SENDING', lease_token = 'gone' WHERE event_id = 'event-{orders}'"
        );
        deployment.run(&had).await;
        deployment.run(expire).await;
        Child::crash("run", &deployment.config, &format!("{point}=abort"), DEADLINE).await;
    }
    deployment.run(expire).await;

    let running = Child::start("run", &deployment.config, DEBUG_LOG);

    let orders = i64::from(orders);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", orders).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", orders).await;
    assert_eq!(deployment.points(7).await, orders * 10);
    drain(running).await;
}

fn seed() -> u64 {
    if let Ok(text) = std::env::var("CONSIGN_TEST_SEED") {
        return text.parse().expect("CONSIGN_TEST_SEED is a number");
    }
    u64::from_le_bytes(random_bytes())
}

/// Repeatedly sends SIGKILL to relays and consumers while purchases are being inserted.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn five_hundred_purchases_survive_relays_and_consumers_that_are_killed_at_random() {
    const PURCHASES: u32 = 500;
    const KILL_ONE_IN: u64 = 25;
    let seed = seed();
    println!("CONSIGN_TEST_SEED={seed}");
    let mut random = Random::new(seed);
    let deployment = Deployment::prepared().await;
    let commands = ["relay", "relay", "consume", "consume"];
    let mut children = commands.map(|command| Child::monitored(command, &deployment.config, &[]));
    for child in &children {
        child.until_started().await;
    }

    let mut kills = 0;
    for order in 1..=PURCHASES {
        deployment.purchase(order).await.unwrap();
        if random.below(KILL_ONE_IN) == 0 {
            let victim = usize::try_from(random.below(4)).unwrap();
            children[victim].kill();
            if commands[victim] == "relay" {
                deployment.expire_leases().await;
            }
            children[victim] = Child::start(commands[victim], &deployment.config, &[]);
            kills += 1;
        }
    }

    deployment.until_sent_and_consumed(DEADLINE, PURCHASES).await;
    let copies = deployment.assert_sent_and_applied_once(PURCHASES).await;
    println!("{kills} kills, {} duplicates", count_duplicates(&copies));
    assert!(kills > 0, "seed {seed} killed no process");
    assert_eq!(deployment.number("SELECT COUNT(*) FROM purchase_order").await, i64::from(PURCHASES));
}
