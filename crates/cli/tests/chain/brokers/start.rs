//! A process that starts before its topology exists logs the fix, and recovers without a restart.

use crate::harness::command::run_command;
use crate::harness::config::section_mut;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn a_process_without_its_rabbitmq_topology_works_after_the_fix() {
    let deployment = Deployment::migrated().await;
    let config = deployment.config_builder().write("consign.toml");
    deployment.purchase(1).await.unwrap();

    let process = Child::start("run", &config, &[]);
    let logged = async || {
        let log = process.log();
        log.contains("add the binding or correct the route, then run `consign topology apply`")
            && log.contains("run `consign topology apply`, or let the queue's owner create it")
    };
    deployment.eventually(WAIT_LIMIT, "the relay and the consumer log the fix", logged).await;
    run_command(&["topology", "apply"], &config).assert_success();

    deployment.until_sent(WAIT_LIMIT, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, RabbitMQ and RocketMQ (--full)"]
async fn a_process_without_its_rocketmq_topology_works_after_the_fix() {
    const FIX: &str = "if the topic or the group is missing, run `consign topology apply`";
    let on_start =
        |table: &mut toml::Table| drop(section_mut(table, "setup").insert("on_start".into(), false.into()));
    let deployment = Deployment::rocketmq_example(on_start).await;
    run_command(&["migrate"], &deployment.config).assert_success();
    deployment.purchase(1).await.unwrap();

    let process = Child::start("run", &deployment.config, &[]);
    let logged = async || {
        let log = process.log();
        ["cannot receive messages", "destination is unavailable"]
            .iter()
            .all(|what| log.lines().any(|line| line.contains(what) && line.contains(FIX)))
    };
    deployment.eventually(WAIT_LIMIT, "the relay and the consumer log the fix", logged).await;
    run_command(&["topology", "apply"], &deployment.config).assert_success();

    deployment.until_sent(WAIT_LIMIT, 1).await;
    drop(process);
}
