//! Commands and the setup on servers that are distant, silent or not started yet.

use std::path::{Path, PathBuf};
use std::time::Duration;

use consign_testkit::proxy::{Cut, Direction, Flow, Proxy};
use consign_testkit::servers::rewriting;
use consign_testkit::waiting::poll;
use serde_json::{Value, json};

use crate::harness::child::drain;
use crate::harness::command::{in_parallel, run_command, run_json, run_with_variables};
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains, environment, proxied};

const ROUND_TRIP: Duration = Duration::from_millis(200);

/// A deployment with a second config, which reaches every server through a proxy.
struct Remote {
    deployment: Deployment,
    config: PathBuf,
    store: Proxy,
    /// The first proxy gets the first administrative request.
    broker: Vec<Proxy>,
}

impl Remote {
    async fn new(deployment: Deployment) -> Self {
        let (store, store_url) = proxied(&deployment.store_url()).await;
        let (broker, broker_url) = deployment.start_broker_proxy().await;
        let text = deployment.read_config().replace(&deployment.store_url(), &store_url);
        let config =
            deployment.write_file("remote.toml", &text.replace(&deployment.broker.url(), &broker_url));
        Self { deployment, config, store, broker: vec![broker] }
    }

    async fn on_rabbitmq() -> Self {
        let deployment = Deployment::migrated().await;
        deployment.config_builder().set("setup.on_start", "true").write("consign.toml");
        Self::new(deployment).await
    }

    #[cfg(feature = "kafka")]
    async fn on_kafka() -> Self {
        Self::new(Deployment::kafka_example(&[]).await).await
    }

    /// The name server advertises a proxy in place of its master.
    async fn on_rocketmq() -> Self {
        let mut remote = Self::new(Deployment::rocketmq_example(|_| {}).await).await;
        let master = remote.deployment.rocketmq_admin().masters().await.unwrap().remove(0).address;
        let to_master = Proxy::start(master.parse().unwrap()).await.unwrap();
        let name_server = environment("CONSIGN_TEST_ROCKETMQ_NAMESRV");
        let advertising =
            rewriting(name_server.parse().unwrap(), master.into(), to_master.address().to_string().into());
        let to_name_server = Proxy::start(advertising.await).await.unwrap();
        remote.replace_in_config(&name_server, &to_name_server.address().to_string());
        remote.broker.splice(..0, [to_name_server, to_master]);
        remote
    }

    fn replace_in_config(&self, from: &str, to: &str) {
        let text = std::fs::read_to_string(&self.config).unwrap();
        assert_contains(&text, &[from]);
        std::fs::write(&self.config, text.replace(from, to)).unwrap();
    }

    fn proxies(&self) -> impl Iterator<Item = &Proxy> {
        self.broker.iter().chain([&self.store])
    }
}

/// Runs each behaviour on each broker. Kafka comes with PostgreSQL, and the others with MySQL.
macro_rules! on_each_broker {
    ($($behaviour:ident)+) => {$(
        mod $behaviour {
            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs MySQL and RabbitMQ"]
            async fn rabbitmq() {
                super::$behaviour(super::Remote::on_rabbitmq().await).await;
            }

            #[cfg(feature = "kafka")]
            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs PostgreSQL and Kafka"]
            async fn kafka() {
                super::$behaviour(super::Remote::on_kafka().await).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs MySQL and RocketMQ"]
            async fn rocketmq() {
                super::$behaviour(super::Remote::on_rocketmq().await).await;
            }
        }
    )+};
}

on_each_broker! {
    distance_does_not_change_the_answers
    the_setup_waits_for_a_broker_that_starts_late
    a_request_is_repeated_after_a_lost_connection
}

/// Returns these fields of each entry in a list.
fn fields(list: &Value, names: &[&str]) -> Vec<Vec<Value>> {
    let entries = list.as_array().expect("a list").iter();
    entries.map(|entry| names.iter().map(|name| entry[name].clone()).collect()).collect()
}

/// Returns the parts of the output of `status`, `trace` and `doctor` that do not change with time.
fn read_answers(config: &Path) -> Value {
    let [status, applied, queued, doctor] = in_parallel!(
        async { run_json(&["status"], config, 0) },
        async { run_json(&["trace", "applied"], config, 0) },
        async { run_json(&["trace", "queued"], config, 3) },
        async { run_command(&["doctor", "--json"], config).json() },
    );
    let traces = [applied, queued].map(|trace| {
        [fields(&trace["facts"], &["handoff", "evidence"]), fields(&trace["unknown"], &["reason"])]
    });
    json!({
        "outbox": fields(&status["outbox"], &["new", "sent"]),
        "inbox": status["inbox"],
        "backlogs": status["backlogs"],
        "groups": fields(&status["groups"], &["group", "lag"]),
        "traces": traces,
        "findings": fields(&doctor["findings"], &["code", "severity"]),
    })
}

/// On Kafka, `doctor` begins to warn of a record that has waited for a minute. Its answer lasts only from then on.
async fn until_waiting_records_are_late(config: &Path) {
    let are_late = async || {
        let status = run_json(&["status"], config, 0);
        let mut partitions =
            status["groups"].as_array()?.iter().filter_map(|it| it["partitions"].as_array()).flatten();
        partitions.all(|it| it["lag"] == 0 || it["late"] == true).then_some(())
    };
    poll(4 * WAIT_LIMIT, Duration::from_secs(10), are_late)
        .await
        .expect("the queued record does not become late");
}

async fn distance_does_not_change_the_answers(remote: Remote) {
    let deployment = &remote.deployment;
    let service = Child::start("run", &deployment.config, &[]);
    service.until_logged(WAIT_LIMIT, "running").await;
    deployment.insert_payment("applied", 1, 7, 10).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 2).await;
    drain(service).await;
    let relay = Child::start("relay", &deployment.config, &[]);
    deployment.insert_payment("queued", 2, 7, 10).await;
    deployment.until_sent(WAIT_LIMIT, 2).await;
    drain(relay).await;
    until_waiting_records_are_late(&deployment.config).await;

    remote.proxies().for_each(|proxy| proxy.set(Direction::ToServer, Flow::Delay(ROUND_TRIP)));
    let distant = read_answers(&remote.config);
    assert!(remote.proxies().all(|proxy| proxy.connections() > 0), "a server was reached without a delay");
    remote.proxies().for_each(Proxy::heal);

    assert_eq!(distant.to_string(), read_answers(&remote.config).to_string());
}

async fn the_setup_waits_for_a_broker_that_starts_late(remote: Remote) {
    remote.broker.iter().for_each(Proxy::refuse);
    let stopped = Child::start("relay", &remote.config, &[]);
    stopped.until_logged(2 * WAIT_LIMIT, "waiting for the broker").await;
    drain(stopped).await;
    let service = Child::start("run", &remote.config, &[]);
    service.until_logged(2 * WAIT_LIMIT, "waiting for the broker").await;
    remote.deployment.insert_payment("e-1", 1, 7, 10).await;

    remote.broker.iter().for_each(Proxy::heal);

    remote.deployment.until(2 * WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 2).await;
}

async fn a_request_is_repeated_after_a_lost_connection(remote: Remote) {
    let proxy = &remote.broker[0];
    proxy.set(Direction::ToServer, Flow::Swallow);
    let mut command = Child::with_arguments(&["topology", "apply"], &remote.config, &[]);
    let is_lost = async || proxy.bytes(Direction::ToServer) > 0;
    remote.deployment.eventually(WAIT_LIMIT, "the first request is lost", is_lost).await;

    proxy.heal();
    proxy.cut(Cut::Reset);

    assert!(command.wait(2 * WAIT_LIMIT).await.success(), "{}", command.log());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn the_setup_does_not_repeat_a_refused_login() {
    let remote = Remote::on_rabbitmq().await;
    remote.replace_in_config("amqp://", "amqp://unknown-");

    let mut service = Child::start("run", &remote.config, &[]);

    assert_eq!(service.wait(WAIT_LIMIT).await.code(), Some(1));
    assert_contains(&service.log(), &["correct the user or the password"]);
    assert_eq!(remote.broker[0].connections(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn the_user_sets_how_long_a_command_waits_for_a_silent_server() {
    let remote = Remote::on_rocketmq().await;
    remote.proxies().for_each(|proxy| proxy.set(Direction::ToServer, Flow::Swallow));
    let run = |arguments: &[&str]| {
        run_with_variables(arguments, &remote.config, &[("CONSIGN_LOOKUP_TIMEOUT", "1s")])
    };

    run(&["status"]).assert_stderr(1, &["within 1s"]);
    run(&["trace", "e-1"]).unwrapped().assert_stdout(3, &["within 1"]);
    run(&["topology", "apply", "--lookup-timeout", "2s"])
        .assert_stderr(1, &["within 2s", "--lookup-timeout"]);
    run(&["status", "--lookup-timeout", "0s"]).assert_rejected(2, &["from 1s to 1h"]);
}
