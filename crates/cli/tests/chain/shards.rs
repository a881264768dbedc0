//! One relay for outboxes in several databases: a MySQL server and a MariaDB server.

use consign_conformance::proxy::Proxy;
use consign_testkit::mysql::{Server, TestDatabase};
use serde_json::Value;

use crate::commands::json;
use crate::harness::{Child, World, proxied, url};
use crate::post::{SOON, catch_all, must, run, set_up, write};

/// A second outbox on MariaDB, next to the world's outbox on MySQL.
struct Shard {
    database: TestDatabase,
    proxy: Proxy,
    /// The world's config, with the second outbox added.
    config: String,
}

impl Shard {
    async fn beside(world: &World) -> Self {
        let database = TestDatabase::new(Server::MariaDb).await;
        let (proxy, through) = proxied(&database.url()).await;
        let config = format!(
            "{}\n[[outbox]]\nname = \"orders\"\n\n[[outbox]]\nname = \"bills\"\nurl = \"{through}\"\n",
            catch_all(world, &url(world.broker), "")
        );
        Self { database, proxy, config }
    }

    async fn insert(&self, id: &str) {
        let insert = "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             VALUES (?, 1, 'BillPaid', '{}', 'NEW', NOW(6), NOW(6))";
        sqlx::query(insert).bind(id).execute(&self.database.pool).await.unwrap();
    }

    async fn count(&self, status: &str) -> i64 {
        let count = "SELECT COUNT(*) FROM outbox_event WHERE status = ?";
        sqlx::query_scalar(count).bind(status).fetch_one(&self.database.pool).await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and RabbitMQ"]
async fn commands_and_one_relay_work_on_two_databases() {
    let world = World::unmigrated().await;
    let shard = Shard::beside(&world).await;
    let config = write(&world, "shards.toml", &shard.config);
    let plan = run(&["migrate", "--print"], &config).stdout;
    let (home, elsewhere) = plan
        .split_once("-- In the database of outbox bills:\n")
        .expect("the plan has a section for each database");
    assert!(home.contains("ALTER TABLE `outbox_event`") && elsewhere.contains("CREATE TABLE `outbox_event`"));
    assert!(
        elsewhere.contains("CREATE TABLE IF NOT EXISTS `consign_attempt`"),
        "each database must have its own attempt log: {elsewhere}"
    );

    set_up(&config);
    must(&["doctor"], &config);
    world.insert("order-1", "OrderPaid", "{}").await;
    shard.insert("bill-1").await;
    shard.insert("bill-2").await;
    must(&["dead", "discard", "outbox/bills:bill-2"], &config);

    let relay = Child::start("relay", &config, &[]);
    world
        .eventually(SOON, "both events are SENT", async || {
            world.count("SENT").await == 1 && shard.count("SENT").await == 1
        })
        .await;
    drop(relay);

    let ids = world.audit().await.into_iter().map(|copy| copy.event_id).collect::<Vec<_>>();
    assert!(ids.len() == 2 && ids.contains(&"order-1".into()) && ids.contains(&"bill-1".into()), "{ids:?}");
    let status = json(&run(&["status", "--json"], &config));
    assert_eq!((&status["outbox"][0]["sent"], &status["outbox"][0]["discarded"]), (&1.into(), &0.into()));
    assert_eq!((&status["outbox"][1]["sent"], &status["outbox"][1]["discarded"]), (&1.into(), &1.into()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and RabbitMQ"]
async fn an_unavailable_database_blocks_only_its_own_events() {
    for mode in ["", "mode = \"ordered\"\n"] {
        let world = World::migrated().await;
        let shard = Shard::beside(&world).await;
        let text = shard.config.replace("[relay]\n", &format!("[relay]\n{mode}"));
        let config = write(&world, "shards.toml", &text);
        set_up(&config);
        shard.insert("bill-1").await;
        shard.proxy.refuse();

        let mut relay = Child::start("relay", &config, &[]);
        world.insert("order-1", "OrderPaid", "{}").await;
        world.until_sent(SOON, 1).await;
        relay.until_logged(SOON, "the outbox's database is unavailable").await;
        let printed = json(&run(&["status", "--json"], &config));
        assert_eq!((&printed["outbox"][0]["sent"], &printed["outbox"][1]["sent"]), (&1.into(), &Value::Null));
        assert!(
            printed["notes"][0].as_str().unwrap().contains("\"bills\": its database is unavailable"),
            "{printed}"
        );
        let doctor = run(&["doctor"], &config);
        assert_eq!(doctor.code, 1, "{}", doctor.stdout);
        assert!(
            doctor.stdout.contains("outbox \"bills\": ") && doctor.stdout.contains("[store-unavailable]")
        );

        shard.proxy.heal();
        world.eventually(SOON, "the bill is SENT", async || shard.count("SENT").await == 1).await;
        relay.drain(SOON).await;
    }
}
