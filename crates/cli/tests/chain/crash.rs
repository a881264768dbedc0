//! Crashes at failpoints and at random moments. Every event must be applied exactly once.

use consign_testkit::random::{Random, random_bytes};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::harness::audit::{by_event, repeats};
use crate::harness::{Child, Copy, World};
use crate::operations::on_both;
use crate::operations::site::{Site, drain};

on_both! { recovers_from_every_store_failpoint }

const ORDERS: u32 = 30;
const DEADLINE: Duration = Duration::from_mins(1);

async fn world_with_orders() -> (World, PathBuf) {
    let (world, config) = World::prepared().await;
    world.insert_many(ORDERS).await;
    (world, config)
}

/// Like [`world_with_orders`], after a relay has aborted at the failpoint `point`.
async fn crashed_relay(point: &str) -> (World, PathBuf) {
    let (world, config) = world_with_orders().await;
    Child::crash("relay", &config, &format!("{point}=abort"), DEADLINE).await;
    (world, config)
}

/// Expires the leases, runs new processes until the work is done, and returns [`World::assert_whole`].
async fn recover(world: &World, config: &Path) -> BTreeMap<String, Vec<Copy>> {
    world.pass_leases().await;
    let processes = ["relay", "consume"].map(|command| Child::start(command, config, &[]));
    world.eventually_finished(DEADLINE, ORDERS).await;
    drop(processes);
    world.assert_whole(ORDERS).await
}

/// The rows are claimed, but no byte has reached the broker. Each event is published once after its lease
/// expires.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn relay_crash_before_publishing_causes_no_loss_or_duplicate() {
    let crash_at = async |point| {
        let (world, config) = crashed_relay(point).await;

        assert_eq!(world.count("SENDING").await, i64::from(ORDERS), "{point}");
        assert_eq!(world.audit().await, [], "{point}");
        assert_eq!(repeats(&recover(&world, &config).await), 0, "{point}");
    };
    tokio::join!(crash_at("claim.after_commit"), crash_at("publish.before_first_byte"));
}

/// rabbitmq/rabbitmq-server#1399. The relay crashes after a confirm, or after it has collected the results and
/// before it runs the UPDATE. The rows stay SENDING, and are published again under the same event ids.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn relay_crash_before_settling_republishes_the_same_events() {
    let crash_at = async |point| {
        let (world, config) = crashed_relay(point).await;

        assert_eq!(world.count("SENT").await, 0, "{point}");
        let published = by_event(world.audit().await);
        assert!(!published.is_empty(), "{point}: a confirmed message is in its queues");
        let copies = recover(&world, &config).await;
        for id in published.keys() {
            assert!(copies[id].len() > 1, "{point}: {id} was never settled and is sent again");
        }
    };
    tokio::join!(crash_at("publish.after_outcome"), crash_at("settle.before_update"));
}

/// A committed result is final, even if the relay never saw the commit return.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn relay_crash_after_settling_does_not_republish_settled_events() {
    let (world, config) = crashed_relay("settle.after_commit").await;

    let settled = world.lines("SELECT event_id FROM outbox_event WHERE status = 'SENT'").await;
    assert!(!settled.is_empty(), "the settle committed");
    let copies = recover(&world, &config).await;
    for id in settled {
        assert_eq!(copies[&id].len(), 1, "{id} was settled");
    }
}

/// The transaction commits but the ack is never sent. The redelivery must change nothing.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn consumer_crash_between_commit_and_ack_applies_each_effect_once() {
    let (world, config) = world_with_orders().await;
    let _relay = Child::start("relay", &config, &[]);

    Child::crash("consume", &config, "consume.after_commit=abort@5", DEADLINE).await;

    let committed = world.number("SELECT COUNT(*) FROM consumed_operation").await;
    assert!(committed >= 5, "five operations committed before the crash, but there are {committed} markers");
    let mut second = Child::monitored("consume", &config, &[]);
    world.eventually_finished(DEADLINE, ORDERS).await;
    // Wait for the metric, because a duplicate changes no table and may arrive after the tables are complete.
    second.until_deliveries_at_least("duplicate", 1).await;
    second.drain(DEADLINE).await;
    assert!(
        total(&second.log(), "duplicates") > 0,
        "a committed message must be redelivered:\n{}",
        second.log()
    );
    let copies = world.assert_whole(ORDERS).await;
    assert_eq!(repeats(&copies), 0);
}

/// Returns the sum of one counter over the consumers' final log lines.
fn total(log: &str, name: &str) -> u64 {
    let name = format!("{name}: ");
    let numbers = log.split(&name).skip(1).map(|rest| rest.split([',', ' ']).next().unwrap_or_default());
    numbers.map(|number| number.parse::<u64>().expect("a total is a number")).sum()
}

/// After a crash at any store failpoint, the next process must send every event and apply each one once.
async fn recovers_from_every_store_failpoint(site: Site) {
    let expire = "UPDATE outbox_event SET locked_until = {long_ago} WHERE status = 'SENDING'";
    let mut orders = 0;
    for point in consign_failpoint::POINTS.iter().filter(|point| !point.starts_with("publish.")) {
        for _ in 0..3 {
            orders += 1;
            site.pay(&format!("event-{orders}"), orders, 7, 10).await;
        }
        // Simulate the lease of a crashed relay, so that the sweep has a row to recover.
        let had = format!(
            "UPDATE outbox_event SET status = 'SENDING', lease_token = 'gone' WHERE event_id = 'event-{orders}'"
        );
        site.run(&had).await;
        site.run(expire).await;
        Child::crash("run", &site.config, &format!("{point}=abort"), DEADLINE).await;
    }
    site.run(expire).await;

    let running = site.start();

    let orders = i64::from(orders);
    site.until("SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", orders).await;
    site.until("SELECT COUNT(*) FROM consumed_operation", orders).await;
    assert_eq!(site.points(7).await, orders * 10);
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
    let (world, config) = World::prepared().await;
    let commands = ["relay", "relay", "consume", "consume"];
    let mut children = commands.map(|command| Child::monitored(command, &config, &[]));
    for child in &children {
        child.until_started().await;
    }

    let mut kills = 0;
    for order in 1..=PURCHASES {
        world.purchase(order).await.unwrap();
        if random.below(KILL_ONE_IN) == 0 {
            let victim = usize::try_from(random.below(4)).unwrap();
            children[victim].kill();
            if commands[victim] == "relay" {
                world.pass_leases().await;
            }
            children[victim] = Child::start(commands[victim], &config, &[]);
            kills += 1;
        }
    }

    world.eventually_finished(DEADLINE, PURCHASES).await;
    let copies = world.assert_whole(PURCHASES).await;
    println!("{kills} kills, {} duplicates", repeats(&copies));
    assert!(kills > 0, "seed {seed} killed no process");
    assert_eq!(world.number("SELECT COUNT(*) FROM purchase_order").await, i64::from(PURCHASES));
}
