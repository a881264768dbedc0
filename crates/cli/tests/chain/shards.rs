//! One relay for outboxes in several databases: a MySQL server and a MariaDB server.

use consign_conformance::proxy::Proxy;
use serde_json::Value;

use crate::harness::command::{run_command, set_up};
use crate::harness::config::{COMPETING, catch_all_config};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, proxied};

/// Creates a database on MariaDB for a second outbox. Also returns a proxy in front of it, and a config with
/// both outboxes.
async fn add_shard(deployment: &Deployment) -> (Deployment, Proxy, String) {
    let shard = Deployment::new(Database::MariaDb, Broker::Embedded).await;
    let (proxy, through) = proxied(&shard.store_url()).await;
    let config = format!(
        "{}\n[[outbox]]\nname = \"orders\"\n\n[[outbox]]\nname = \"bills\"\nurl = \"{through}\"\n",
        catch_all_config(deployment, &deployment.broker.url(), "")
    );
    (shard, proxy, config)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and RabbitMQ"]
async fn commands_and_one_relay_work_on_two_databases() {
    let deployment = Deployment::unmigrated().await;
    let (shard, _proxy, text) = add_shard(&deployment).await;
    let config = deployment.write_file("shards.toml", &text);
    let plan = run_command(&["migrate", "--print"], &config).stdout;
    let (home, elsewhere) = plan
        .split_once("-- In the database of outbox bills:\n")
        .expect("the plan has a section for each database");
    assert!(home.contains("ALTER TABLE `outbox_event`") && elsewhere.contains("CREATE TABLE `outbox_event`"));
    assert!(
        elsewhere.contains("CREATE TABLE IF NOT EXISTS `consign_attempt`"),
        "each database must have its own attempt log: {elsewhere}"
    );

    set_up(&config);
    run_command(&["doctor"], &config).assert_success();
    deployment.insert_event("order-1", "OrderPaid", "{}").await;
    shard.insert_event("bill-1", "BillPaid", "{}").await;
    shard.insert_event("bill-2", "BillPaid", "{}").await;
    run_command(&["dead", "discard", "outbox/bills:bill-2"], &config).assert_success();

    let relay = Child::start("relay", &config, &[]);
    deployment
        .eventually(WAIT_LIMIT, "both events are SENT", async || {
            deployment.count_status("SENT").await == 1 && shard.count_status("SENT").await == 1
        })
        .await;
    drop(relay);

    let ids = deployment.read_audit_queue().await.into_iter().map(|copy| copy.event_id).collect::<Vec<_>>();
    assert!(ids.len() == 2 && ids.contains(&"order-1".into()) && ids.contains(&"bill-1".into()), "{ids:?}");
    let status = run_command(&["status", "--json"], &config).json();
    assert_eq!((&status["outbox"][0]["sent"], &status["outbox"][0]["discarded"]), (&1.into(), &0.into()));
    assert_eq!((&status["outbox"][1]["sent"], &status["outbox"][1]["discarded"]), (&1.into(), &1.into()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and RabbitMQ"]
async fn an_unavailable_database_blocks_only_its_own_events() {
    for mode in [COMPETING, "mode = \"ordered\"\n"] {
        let deployment = Deployment::migrated().await;
        let (shard, proxy, text) = add_shard(&deployment).await;
        let text = text.replace(COMPETING, mode);
        let config = deployment.write_file("shards.toml", &text);
        set_up(&config);
        shard.insert_event("bill-1", "BillPaid", "{}").await;
        proxy.refuse();

        let mut relay = Child::start("relay", &config, &[]);
        deployment.insert_event("order-1", "OrderPaid", "{}").await;
        deployment.until_sent(WAIT_LIMIT, 1).await;
        relay.until_logged(WAIT_LIMIT, "the outbox's database is unavailable").await;
        let printed = run_command(&["status", "--json"], &config).json();
        assert_eq!((&printed["outbox"][0]["sent"], &printed["outbox"][1]["sent"]), (&1.into(), &Value::Null));
        assert!(
            printed["notes"][0].as_str().unwrap().contains("\"bills\": its database is unavailable"),
            "{printed}"
        );
        let doctor = run_command(&["doctor"], &config);
        assert_eq!(doctor.code, 1, "{}", doctor.stdout);
        assert!(
            doctor.stdout.contains("outbox \"bills\": ") && doctor.stdout.contains("[store-unavailable]")
        );

        proxy.heal();
        deployment
            .eventually(WAIT_LIMIT, "the bill is SENT", async || shard.count_status("SENT").await == 1)
            .await;
        relay.drain(WAIT_LIMIT).await;
    }
}
