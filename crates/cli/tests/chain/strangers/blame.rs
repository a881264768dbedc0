//! Events that fail alike have one fault in common, and it is not theirs.

use std::path::PathBuf;

use serde_json::Value;

use crate::harness::{Broker, Child, World, url};
use crate::post::{Post, SOON, catch_all, must, run, write};

const EVENTS: u32 = 300;

/// A relay that gives up as early as a config can say.
fn hasty(config: &str) -> String {
    let retry = "[retry]\nattempts_max = 1\nmin_age_before_dead_seconds = 0\nunroutable = \"dead\"\n";
    config.replace("[retry]\n", retry)
}

/// An exchange that no queue is bound to.
fn unbound(world: &World) -> PathBuf {
    let text = catch_all(world, &url(Broker::RabbitMq), "").replace("bindings = [\"#\"]", "bindings = []");
    let config = write(world, "unbound.toml", &hasty(&text));
    must(&["topology", "apply"], &config);
    config
}

async fn all_sent(world: &World) {
    world.eventually(SOON, "all are SENT", async || world.count("SENT").await == i64::from(EVENTS)).await;
}

fn stuck(config: &std::path::Path) -> Vec<Value> {
    let status: Value = serde_json::from_str(&run(&["status", "--json"], config).stdout).unwrap();
    status["stuck"].as_array().expect("a list").clone()
}

/// Kind 6: an exchange without bindings, two relays, one of them killed and started again.
#[tokio::test(flavor = "multi_thread")]
async fn an_exchange_without_bindings_kills_nobody_and_all_events_go_once_it_has_one() {
    const LASTS: i64 = 10;
    let world = World::migrated().await;
    let config = unbound(&world);
    world.insert_many(EVENTS).await;
    let short = [("CONSIGN__RELAY__LEASE_SECONDS", "10"), ("CONSIGN__RELAY__PUBLISH_DEADLINE_SECONDS", "5")];
    let mut doomed = Child::start("relay", &config, &short);
    let _other = Child::start("relay", &config, &[]);
    let told = async || doomed.log().contains("events of many aggregates are failing");
    world.eventually(SOON, "somebody is told", told).await;

    doomed.kill();
    let _again = Child::start("relay", &config, &[]);
    let age = "SELECT TIMESTAMPDIFF(SECOND, MIN(began_at), UTC_TIMESTAMP(6)) FROM consign_trouble";
    world.eventually(SOON, "it lasts", async || world.number(age).await >= LASTS).await;
    // Those that the killed relay held are given back when their lease has ended. A second look could meet the next claim.
    let mut stuck_now = Vec::new();
    let back = async || {
        stuck_now = stuck(&config);
        stuck_now.iter().any(|way| way["waiting"].as_u64() > Some(200))
    };
    world.eventually(SOON, "most events wait", back).await;

    assert_eq!((world.count("DEAD").await, world.count("SENT").await), (0, 0));
    assert_eq!(stuck_now.len(), 1, "{stuck_now:?}");
    assert!(stuck_now[0]["paused"] == true && stuck_now[0]["waiting"].as_u64() > Some(200), "{stuck_now:?}");
    assert!(stuck_now[0]["reason"].as_str().unwrap().contains("312"), "{stuck_now:?}");
    let doctor = run(&["doctor"], &config);
    assert!(doctor.code == 1 && doctor.stdout.contains("[way-paused]"), "{}", doctor.stdout);

    let name = &world.name;
    Post::open(Broker::RabbitMq).await.bind(&format!("{name}-audit"), name, "OrderPaid").await;

    all_sent(&world).await;
    // A relay tells the others of a success apart from settling its row.
    world.eventually(SOON, "nothing is stuck", async || stuck(&config).is_empty()).await;
    assert!(!run(&["doctor"], &config).stdout.contains("way-paused"));
}

/// Nobody can tell whose fault it is, and the finding leaves that to people.
#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_fails_alone_is_told_until_it_is_put_aside() {
    let world = World::migrated().await;
    let config = unbound(&world);
    world.insert("e-1", "OrderPaid", "{}").await;
    let _relay = Child::start("relay", &config, &[]);
    let doctor = || run(&["doctor"], &config).stdout;
    let mut said = String::new();
    let told = async || {
        said = doctor();
        said.contains("[event-unjudged]")
    };
    world.eventually(SOON, "it is told", told).await;
    assert!(said.contains("`consign dead discard outbox:EVENT_ID`"), "{said}");

    // The relay tries the event again and again, and may have it at this very moment.
    let discarded = async || run(&["dead", "discard", "outbox:e-1"], &config).code == 0;
    world.eventually(SOON, "it is discarded", discarded).await;

    let said = doctor();
    assert!(!said.contains("event-unjudged"), "{said}");
}

/// Without `consign migrate` the pause is each relay's own.
#[tokio::test(flavor = "multi_thread")]
async fn on_tables_that_nobody_migrated_each_relay_pauses_and_nobody_dies() {
    let world = World::unmigrated().await;
    let config = unbound(&world);
    world.insert_many(EVENTS).await;
    let relays = [(); 2].map(|()| Child::start("relay", &config, &[]));
    let told = async || relays.iter().all(|relay| relay.log().contains("route paused"));
    world.eventually(SOON, "both say so", told).await;

    let name = &world.name;
    assert_eq!(world.count("DEAD").await, 0);
    Post::open(Broker::RabbitMq).await.bind(&format!("{name}-audit"), name, "OrderPaid").await;

    all_sent(&world).await;
}

/// Kinds 6 and 7: a release with another route key runs beside the one before it, which nothing is bound for any more.
#[tokio::test(flavor = "multi_thread")]
async fn a_relay_with_an_old_route_leaves_its_events_to_the_one_with_the_new_route() {
    let world = World::migrated().await;
    let new = hasty(&catch_all(&world, &url(Broker::RabbitMq), "").replace("\"#\"", "\"v2.*\""));
    let [old, new] = ["v1", "v2"].map(|version| {
        let text = format!("{new}key = \"{version}.{{event_type}}\"\n");
        write(&world, &format!("{version}.toml"), &text)
    });
    must(&["topology", "apply"], &new);
    let _old = Child::start("relay", &old, &[]);
    world.insert_many(EVENTS / 2).await;
    world
        .eventually(SOON, "the old route fails", async || {
            world.number("SELECT COUNT(*) FROM consign_trouble WHERE paused_until IS NOT NULL").await == 1
        })
        .await;

    let _new = Child::start("relay", &new, &[]);
    // An event that is given back goes to whoever looks first, and that may be the old one many times in a row.
    let sent = async || world.count("SENT").await == i64::from(EVENTS / 2);
    world.eventually(3 * SOON, "all are SENT", sent).await;

    assert_eq!(world.count("DEAD").await, 0);
}

/// What is at fault itself ends soon and alone, however many there are.
#[tokio::test(flavor = "multi_thread")]
async fn events_at_fault_die_soon_among_events_that_are_sent() {
    const AT_FAULT: i64 = 20;
    let world = World::migrated().await;
    let config =
        write(&world, "limit.toml", &catch_all(&world, &url(Broker::RabbitMq), "message_bytes_max = 1000"));
    must(&["topology", "apply"], &config);
    world.insert_many(EVENTS).await;
    world
        .run(&format!(
            "UPDATE outbox_event SET payload = JSON_OBJECT('filler', REPEAT('x', 2000)) WHERE aggregate_id <= {AT_FAULT}"
        ))
        .await;

    let _relay = Child::start("relay", &config, &[]);

    world
        .eventually(SOON, "each has come to its end", async || {
            world.count("DEAD").await == AT_FAULT && world.count("SENT").await == i64::from(EVENTS) - AT_FAULT
        })
        .await;
}
