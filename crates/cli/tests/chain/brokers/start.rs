//! A process that starts before its topology exists logs the fix, and recovers without a restart.

use crate::harness::rocketmq::{Site, entry};
use crate::harness::{Child, World, succeed, text};
use crate::post::{SOON, must};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_process_without_its_rabbitmq_topology_works_after_the_fix() {
    let world = World::migrated().await;
    let config = world.config().write("consign.toml");
    world.purchase(1).await.unwrap();

    let process = Child::start("run", &config, &[]);
    let logged = async || {
        let log = process.log();
        log.contains("add the binding or correct the route, then run `consign topology apply`")
            && log.contains("run consign topology apply, or let the queue's owner create it")
    };
    world.eventually(SOON, "the relay and the consumer log the fix", logged).await;
    must(&["topology", "apply"], &config);

    world.until_sent(SOON, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, RabbitMQ and RocketMQ"]
async fn a_process_without_its_rocketmq_topology_works_after_the_fix() {
    const FIX: &str = "if the topic or the group is missing, run consign topology apply";
    let on_start =
        |table: &mut toml::Table| drop(entry(table, "setup").insert("on_start".into(), false.into()));
    let site = Site::changed(on_start).await;
    succeed(&["migrate", "--config", text(&site.config)]);
    site.world.purchase(1).await.unwrap();

    let process = Child::start("run", &site.config, &[]);
    let logged = async || {
        let log = process.log();
        ["cannot receive messages", "destination is unavailable"]
            .iter()
            .all(|what| log.lines().any(|line| line.contains(what) && line.contains(FIX)))
    };
    site.world.eventually(SOON, "the relay and the consumer log the fix", logged).await;
    must(&["topology", "apply"], &site.config);

    site.world.until_sent(SOON, 1).await;
    drop(process);
    site.clean().await;
}
