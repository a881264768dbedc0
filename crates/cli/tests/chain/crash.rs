//! Crashes at failpoints and at random moments. Every event must be applied exactly once.

use consign_testkit::random::{Random, random_bytes};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::harness::audit::{by_event, repeats};
use crate::harness::{Child, World, require_failpoints};
use crate::operations::site::{Site, drain};

const ORDERS: u32 = 30;
const DEADLINE: Duration = Duration::from_mins(1);

async fn world_with_orders() -> (World, PathBuf) {
    require_failpoints();
    let world = World::migrated().await;
    let config = world.prepare(world.config());
    world.insert_many(ORDERS).await;
    (world, config)
}

/// Runs the program until it aborts at the failpoint `point`.
async fn crash(command: &'static str, config: &Path, point: &str) {
    Child::crash(command, config, point, DEADLINE).await;
}

/// Expires the leases and runs new processes until the work is done.
async fn recover(world: &World, config: &Path) {
    world.pass_leases().await;
    let _relay = Child::start("relay", config, &[]);
    let _consumers = Child::start("consume", config, &[]);
    world.eventually_finished(DEADLINE, ORDERS).await;
}

/// The rows are claimed but not published, so each event is published once after its lease expires.
#[tokio::test(flavor = "multi_thread")]
async fn relay_crash_after_the_claim_causes_no_loss_or_duplicate() {
    let (world, config) = world_with_orders().await;

    crash("relay", &config, "claim.after_commit=abort").await;

    assert_eq!(world.count("SENDING").await, i64::from(ORDERS));
    assert_eq!(world.audit().await, []);
    recover(&world, &config).await;
    let copies = world.assert_whole(ORDERS).await;
    assert_eq!(repeats(&copies), 0);
}

/// The publishes have started, but no byte has reached the broker.
#[tokio::test(flavor = "multi_thread")]
async fn relay_crash_before_the_first_byte_causes_no_loss_or_duplicate() {
    let (world, config) = world_with_orders().await;

    crash("relay", &config, "publish.before_first_byte=abort").await;

    assert_eq!(world.count("SENDING").await, i64::from(ORDERS));
    assert_eq!(world.audit().await, []);
    recover(&world, &config).await;
    let copies = world.assert_whole(ORDERS).await;
    assert_eq!(repeats(&copies), 0);
}

/// rabbitmq/rabbitmq-server#1399. A row without a recorded result stays SENDING and is published again.
#[tokio::test(flavor = "multi_thread")]
async fn relay_crash_after_a_confirm_republishes_the_same_events() {
    let (world, config) = world_with_orders().await;

    crash("relay", &config, "publish.after_outcome=abort").await;

    assert_eq!(world.count("SENT").await, 0);
    assert!(!world.audit().await.is_empty(), "a confirmed message is in its queues");
    recover(&world, &config).await;
    let copies = world.assert_whole(ORDERS).await;
    assert!(repeats(&copies) > 0, "a confirmed event without a recorded result must be published again");
}

/// The relay crashes after it has collected the results and before it runs the UPDATE.
#[tokio::test(flavor = "multi_thread")]
async fn relay_crash_before_settling_republishes_the_same_events() {
    let (world, config) = world_with_orders().await;

    crash("relay", &config, "settle.before_update=abort").await;

    assert_eq!(world.count("SENT").await, 0);
    let published: BTreeSet<String> = by_event(world.audit().await).into_keys().collect();
    assert!(!published.is_empty(), "a confirmed message is in its queues");
    recover(&world, &config).await;
    let copies = world.assert_whole(ORDERS).await;
    for id in published {
        assert!(copies[&id].len() > 1, "{id} was never settled and is sent again");
    }
}

/// A committed result is final, even if the relay never saw the commit return.
#[tokio::test(flavor = "multi_thread")]
async fn relay_crash_after_settling_does_not_republish_settled_events() {
    let (world, config) = world_with_orders().await;

    crash("relay", &config, "settle.after_commit=abort").await;

    let query = "SELECT event_id FROM outbox_event WHERE status = 'SENT'";
    let settled: Vec<String> = sqlx::query_scalar(query).fetch_all(&world.pool).await.unwrap();
    assert!(!settled.is_empty(), "the settle committed");
    recover(&world, &config).await;
    let copies = world.assert_whole(ORDERS).await;
    for id in settled {
        assert_eq!(copies[&id].len(), 1, "{id} was settled");
    }
}

/// The transaction commits but the ack is never sent. The redelivery must change nothing.
#[tokio::test(flavor = "multi_thread")]
async fn consumer_crash_between_commit_and_ack_applies_each_effect_once() {
    let (world, config) = world_with_orders().await;
    let _relay = Child::start("relay", &config, &[]);

    crash("consume", &config, "consume.after_commit=abort@5").await;

    let committed = world.number("SELECT COUNT(*) FROM consumed_operation").await;
    assert!(committed >= 5, "five operations committed before the crash, but there are {committed} markers");
    let mut second = Child::start("consume", &config, &[("CONSIGN_LOG", "info,consign=debug,sqlx=off")]);
    world.eventually_finished(DEADLINE, ORDERS).await;
    // Wait for the log, because a duplicate changes no table and may arrive after the tables are complete.
    let repeated = async || second.log().contains("processed=Duplicate");
    world.eventually(DEADLINE, "a committed message is redelivered", repeated).await;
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
async fn crash_at_every_store_failpoint(site: Site) {
    require_failpoints();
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
        crash("run", &site.config, &format!("{point}=abort")).await;
    }
    site.run(expire).await;

    let running = site.start();

    let orders = i64::from(orders);
    site.until("SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", orders).await;
    site.until("SELECT COUNT(*) FROM consumed_operation", orders).await;
    assert_eq!(site.points(7).await, orders * 10);
    drain(running).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recovers_from_every_store_failpoint_on_mysql() {
    let site = Site::on_mysql_and_rabbitmq().await;
    crash_at_every_store_failpoint(site).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recovers_from_every_store_failpoint_on_sqlite() {
    let site = Site::on_sqlite_and_embedded().await;
    crash_at_every_store_failpoint(site).await;
}

fn seed() -> u64 {
    if let Ok(text) = std::env::var("CONSIGN_TEST_SEED") {
        return text.parse().expect("CONSIGN_TEST_SEED is a number");
    }
    u64::from_le_bytes(random_bytes())
}

/// Repeatedly sends SIGKILL to relays and consumers while purchases are being inserted.
#[tokio::test(flavor = "multi_thread")]
async fn five_hundred_purchases_survive_relays_and_consumers_that_are_killed_at_random() {
    const PURCHASES: u32 = 500;
    const KILL_ONE_IN: u64 = 25;
    let seed = seed();
    println!("CONSIGN_TEST_SEED={seed}");
    let mut random = Random::new(seed);
    let world = World::migrated().await;
    let config = world.prepare(world.config());
    let commands = ["relay", "relay", "consume", "consume"];
    let mut children = commands.map(|command| Child::start(command, &config, &[]));
    for child in &mut children {
        child.ready().await;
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
