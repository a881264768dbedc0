//! RocketMQ outages: kills, restarts, freezes, rejected credentials and unflushed writes.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consign_conformance::proxy::Cut;
use consign_rocketmq::{Message, Options, Producer, Readiness, Resolution};
use consign_testkit::rocketmq::set_broker_option;
use tokio::time::{Instant, timeout};
use toml::Table;

use crate::MYSQL;
use crate::harness::command::{run_command, set_up};
use crate::harness::config::{SHORT_INTERVALS, section_mut};
use crate::harness::rocketmq::STRICT_ROCKETMQ;
use crate::harness::{Broker, Child, Deployment, environment, proxied, server_setting};
use crate::servers::{FURTHER_PROXY, ServerGuard};

const ROCKETMQ: &str = "rocketmq";
/// On a busy machine a broker needs half a minute to start, and redelivers messages even later.
const DEADLINE: Duration = Duration::from_mins(3);

/// Takes control of the servers, and sets up the RocketMQ example with changes to its config.
pub async fn deploy_on_rocketmq(change: impl FnOnce(&mut Table)) -> (ServerGuard, Deployment) {
    let servers = ServerGuard::acquire(&[MYSQL, ROCKETMQ]).await;
    let deployment = Deployment::rocketmq_example(change).await;
    set_up(&deployment.config);
    (servers, deployment)
}

/// Like [`deploy_on_rocketmq`], on [`STRICT_ROCKETMQ`]. That server stays up for later tests, because it takes 30
/// seconds to start.
pub async fn deploy_on_strict_rocketmq(change: impl FnOnce(&mut Table)) -> (ServerGuard, Deployment) {
    let servers = ServerGuard::acquire(&[MYSQL, STRICT_ROCKETMQ]).await;
    let deployment = Deployment::rocketmq_example_on(Broker::StrictRocketMq, change).await;
    set_up(&deployment.config);
    (servers, deployment)
}

/// Sets a short deadline but a long lease, because rows whose lease expired twice are sent one at a time.
fn use_short_deadline(config: &mut Table) {
    let mut times: Table = SHORT_INTERVALS.parse().unwrap();
    times["relay"]["publish_deadline_seconds"] = 1.into();
    config.extend(times);
}

/// Sets a long publish deadline, because a newly started broker on a busy machine would miss a short one.
fn use_long_deadline(config: &mut Table) {
    use_short_deadline(config);
    config["relay"]["lease_seconds"] = 40.into();
    config["relay"]["publish_deadline_seconds"] = 15.into();
}

fn start(config: &Path) -> [Child; 2] {
    ["relay", "consume"].map(|command| Child::monitored(command, config, &[]))
}

/// Inserts a backlog, starts a relay and consumers, and waits until the relay is sending.
async fn start_under_load(deployment: &Deployment, waiting: u32) -> [Child; 2] {
    deployment.insert_paid_events(waiting).await;
    let children = start(&deployment.config);
    deployment.until_sent_beyond(DEADLINE, 100).await;
    children
}

/// Appends a torn record to the stopped broker's commit log, as a kill sometimes does: a message of this
/// topic without its properties. The offsets are those of `MessageExtEncoder` for IPv4 hosts.
fn tear_a_record(topic: &str) {
    const MESSAGE: [u8; 4] = [0xda, 0xa3, 0x20, 0xa7];
    const QUEUE_OFFSET: usize = 20;
    const LOG_OFFSET: usize = 28;
    const BODY_LENGTH: usize = 84;
    let number = |bytes: &[u8]| bytes.iter().fold(0, |sum, &byte| sum << 8 | usize::from(byte));
    let folder = Path::new(&environment("CONSIGN_SERVICES_DIR")).join("run/rocketmq/store/commitlog");
    // Each file is named by the offset at which it begins.
    let mut files: Vec<PathBuf> = fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    let mut torn = None;
    let mut end = None;
    for file in &files {
        let log = fs::read(file).unwrap();
        let mut at = 0;
        while log[at + 4..at + 8] == MESSAGE {
            let record = &log[at..at + number(&log[at..at + 4])];
            let name = BODY_LENGTH + 4 + number(&record[BODY_LENGTH..BODY_LENGTH + 4]) + 1;
            if record[name - 1..]
                .starts_with(&[&[u8::try_from(topic.len()).unwrap()], topic.as_bytes()].concat())
            {
                let mut copy = record.to_vec();
                copy[name + topic.len() + 2..].fill(0);
                torn = Some(copy);
            }
            at += record.len();
            end = Some((file, at, log.len() - at));
        }
    }
    let mut torn = torn.expect("the log has a message of the topic");
    let (file, at, room) = end.unwrap();
    let begin: usize = file.file_name().unwrap().to_string_lossy().parse().unwrap();
    let next = number(&torn[QUEUE_OFFSET..LOG_OFFSET]) + 1;
    torn[QUEUE_OFFSET..LOG_OFFSET].copy_from_slice(&(next as u64).to_be_bytes());
    torn[LOG_OFFSET..LOG_OFFSET + 8].copy_from_slice(&((begin + at) as u64).to_be_bytes());
    torn.truncate(room);
    File::options().write(true).open(file).unwrap().write_all_at(&torn, at as u64).unwrap();
}

/// The name server, broker and proxy are killed under load, in the middle of a record. Later they are
/// restarted cleanly while the consumers are idle (apache/rocketmq#9170). The relay and the consumers are
/// never restarted.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ"]
async fn rocketmq_that_is_killed_under_load_and_then_restarted_loses_nothing() {
    const WAITING: u32 = 3_000;
    const KILLED: u32 = WAITING + 50;
    const ORDERS: u32 = KILLED + 25;
    let (servers, deployment) = deploy_on_rocketmq(use_long_deadline).await;
    let [mut relay, mut consumers] = start_under_load(&deployment, WAITING).await;

    servers.control(&["kill", ROCKETMQ]);
    assert!(
        deployment.count_status("SENT").await < i64::from(WAITING),
        "RocketMQ must be killed before the work is finished"
    );
    tear_a_record(&deployment.topic());
    relay.until_destination_unavailable().await;
    deployment.purchase_all(WAITING + 1..=KILLED).await;
    servers.control_async(&["up", ROCKETMQ]).await;
    deployment.until_sent_and_consumed(DEADLINE, KILLED).await;
    servers.control_async(&["down", ROCKETMQ]).await;
    servers.control_async(&["up", ROCKETMQ]).await;
    deployment.purchase_all(KILLED + 1..=ORDERS).await;

    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    assert!(relay.is_running() && consumers.is_running());
    deployment.assert_in_topic_and_applied_once(ORDERS).await;
}

/// The frozen servers keep their sockets open, so only timeouts can detect the outage. In-flight sends have
/// an unknown outcome and are repeated under the same event ids (apache/rocketmq#1921, #1864, #7295).
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn rocketmq_that_is_frozen_past_the_publish_deadline_loses_nothing() {
    const WAITING: u32 = 2_000;
    const ORDERS: u32 = WAITING + 10;
    let (servers, deployment) = deploy_on_rocketmq(use_short_deadline).await;
    let [mut relay, mut consumers] = start_under_load(&deployment, WAITING).await;

    servers.control(&["pause", ROCKETMQ]);
    // Ensure that the relay sends to the frozen broker, even if it has finished the backlog.
    deployment.purchase_all(WAITING + 1..=ORDERS).await;
    let in_doubt = "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND last_error LIKE 'unknown%'";
    let unknown =
        async || deployment.number(in_doubt).await > 0 && deployment.count_status("SENDING").await == 0;
    deployment.eventually(DEADLINE, "the in-flight sends have an unknown outcome", unknown).await;
    servers.control(&["resume", ROCKETMQ]);

    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    assert!(relay.is_running() && consumers.is_running());
    deployment.assert_in_topic_and_applied_once(ORDERS).await;
}

/// Writes a config with a changed destination, and without the setup that wrong credentials would fail.
fn copy_with_destination(deployment: &Deployment, file: &str, alter: impl FnOnce(&mut Table)) -> PathBuf {
    deployment.copy_parsed_config(file, |table| {
        section_mut(table, "setup").insert("on_start".into(), false.into());
        alter(section_mut(section_mut(table, "destination"), "points"));
    })
}

/// With a wrong secret, every command reports the error and nothing is sent. With the right secret, the
/// broker does not wait for its disk, so messages are resent until the config accepts unflushed writes.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn wrong_credentials_are_rejected_and_unflushed_messages_are_resent_by_default() {
    const ORDERS: u32 = 30;
    const SECRET: &str = "mistaken-secret";
    let (_servers, deployment) = deploy_on_strict_rocketmq(use_short_deadline).await;
    let wrong_password = copy_with_destination(&deployment, "rejected.toml", |points| {
        let url = points["url"].as_str().unwrap();
        let (account, place) = url.split_once('@').unwrap();
        let (user, _) = account.rsplit_once(':').unwrap();
        points.insert("url".into(), format!("{user}:{SECRET}@{place}").into());
    });
    let trusting = copy_with_destination(&deployment, "trusting.toml", |points| {
        points.insert("accept_statuses".into(), vec!["MASTER_PERSISTENCE_TIMEOUT"].into());
    });
    deployment.insert_paid_events(ORDERS).await;

    for (command, code) in [(&["topology", "check"][..], 3), (&["doctor"], 1)] {
        let output = run_command(command, &wrong_password);
        let printed = output.stdout + &output.stderr;
        assert_eq!(output.code, code, "{command:?}: {printed}");
        assert!(
            printed.contains("rejected the request") && !printed.contains(SECRET),
            "{command:?}: {printed}"
        );
    }
    let [mut relay, mut consumers] = start(&wrong_password);
    let unauthorized = |child: &Child| child.log().contains("UNAUTHORIZED");
    let turned_away = async || unauthorized(&relay) && unauthorized(&consumers);
    deployment.eventually(DEADLINE, "the relay and the consumers are rejected", turned_away).await;
    assert!(relay.is_running() && consumers.is_running());
    assert!(!relay.log().contains(SECRET) && !consumers.log().contains(SECRET));
    assert_eq!(
        (
            deployment.count_status("SENT").await,
            deployment.number("SELECT SUM(attempts) FROM outbox_event").await
        ),
        (0, 0)
    );
    drop((relay, consumers));
    let relay = Child::monitored("relay", &wrong_password, &[]);
    let is_unready =
        async || relay.get("/readyz").await.is_some_and(|it| it.contains("broker login: refused"));
    deployment.eventually(DEADLINE, "the rejected relay is not ready", is_unready).await;
    drop(relay);

    let [mut relay, _consumers] = start(&deployment.config);
    let in_doubt = "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%MASTER_PERSISTENCE_TIMEOUT%'";
    let mut orders = ORDERS;
    // An idle disk may flush in time anyway. In that case, try again with another order.
    let doubt = async || {
        let seen = deployment.number(in_doubt).await > 0;
        if !seen {
            orders += 1;
            deployment.purchase(orders).await.unwrap();
        }
        seen
    };
    deployment.eventually(DEADLINE, "the broker does not wait for its disk", doubt).await;
    relay.drain(DEADLINE).await;
    let _relay = Child::start("relay", &trusting, &[]);
    deployment.until_sent_and_consumed(DEADLINE, orders).await;
    assert!(
        deployment.assert_in_topic_and_applied_once(orders).await > 0,
        "messages with an unknown outcome must have been stored and resent"
    );
}

/// apache/rocketmq#9431. A load balancer sends the end-transaction request to a proxy that did not accept the
/// half message, and that proxy rejects it. The answer to the broker's check-back works through any proxy.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn a_check_back_commits_a_transaction_whose_end_reached_another_proxy() {
    const ANSWER: Duration = Duration::from_mins(1);
    let (mut servers, deployment) = deploy_on_rocketmq(use_short_deadline).await;
    servers.start_temporary(FURTHER_PROXY);
    let other = server_setting(FURTHER_PROXY, "URL");
    let topic = format!("{}-points-transaction", deployment.name);
    let other: Options = other.parse().unwrap();
    let other = format!("{}:{}", other.addresses[0].host, other.addresses[0].port).parse().unwrap();
    let broker = deployment.rocketmq_admin().masters().await.unwrap().remove(0).address;
    let check_back_after = async |delay: Duration| {
        set_broker_option(&broker, "transactionTimeOut", &delay.as_millis().to_string()).await.unwrap();
    };

    for (id, resolution) in [("dropped", Resolution::Rollback), ("kept", Resolution::Commit)] {
        let (balancer, through) = proxied(&environment("CONSIGN_TEST_ROCKETMQ_URL")).await;
        let mut connect: Options = through.parse().unwrap();
        connect.access_points_only = true;
        let producer = Producer::start(&connect, [topic.clone()]).await.unwrap();
        let mut readiness = producer.readiness();
        let mut connected = async || {
            let waited =
                timeout(DEADLINE, readiness.wait_for(|readiness| *readiness == Readiness::Connected));
            waited.await.expect("a proxy accepts the producer").unwrap();
        };
        connected().await;

        // An early check-back would make the transaction known to the other proxy, which would then accept its end
        // (`AbstractProxyRelayService` in apache/rocketmq).
        check_back_after(Duration::from_hours(1)).await;
        let message =
            Message { topic: topic.clone(), message_id: id.into(), body: "{}".into(), ..Message::default() };
        let half = producer.send_half(message, Instant::now() + ANSWER).await.unwrap();
        let connections = balancer.connections();

        balancer.lead_to(other);
        balancer.cut(Cut::Reset);
        let moved = async || balancer.connections() > connections;
        deployment.eventually(DEADLINE, "the producer is routed to the other proxy", moved).await;
        connected().await;
        let ended = producer.end(half, resolution, Instant::now() + ANSWER).await;
        check_back_after(Duration::from_secs(1)).await;
        let refused = ended.unwrap_err();

        let orphans = producer.orphans();
        loop {
            let question =
                timeout(DEADLINE, orphans.next()).await.expect("the broker sends a check-back").unwrap();
            // The broker may repeat the check-back for the previous message.
            if question.message_id == id {
                match question.answer(resolution, Instant::now() + ANSWER).await {
                    // A stalled proxy forgets a check-back before the answer arrives. The broker then asks again.
                    Err(error) if error.to_string().contains("transaction data") => {}
                    answered => {
                        answered.unwrap();
                        break;
                    }
                }
            }
        }

        assert!(refused.to_string().contains("transaction data"), "{refused}");
    }

    let kept = async || deployment.count_copies(&topic, "kept").await == 1;
    deployment.eventually(DEADLINE, "the committed message is in its topic", kept).await;
    assert_eq!(deployment.count_copies(&topic, "dropped").await, 0);
}

/// Writes a config for a relay that publishes over the classic protocol.
fn copy_without_proxy(deployment: &Deployment, file: &str, keys: &str) -> PathBuf {
    deployment.copy_parsed_config(file, |table| {
        for section in ["consumer", "transaction", "setup", "reconcile"] {
            table.remove(section);
        }
        let points = section_mut(section_mut(table, "destination"), "points");
        points.remove("url");
        points.extend(keys.parse::<Table>().unwrap());
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn a_classic_relay_loses_nothing_when_rocketmq_is_killed() {
    const WAITING: u32 = 3_000;
    const ORDERS: u32 = WAITING + 50;
    let (servers, deployment) = deploy_on_rocketmq(use_long_deadline).await;
    deployment.insert_paid_events(WAITING).await;
    let relay = Child::monitored("relay", &copy_without_proxy(&deployment, "classic.toml", ""), &[]);
    deployment.until_sent_beyond(DEADLINE, 100).await;

    servers.control(&["kill", ROCKETMQ]);
    relay.until_destination_unavailable().await;
    deployment.purchase_all(WAITING + 1..=ORDERS).await;
    servers.control_async(&["up", ROCKETMQ]).await;

    let _consumers = Child::start("consume", &deployment.config, &[]);
    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    deployment.assert_in_topic_and_applied_once(ORDERS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ (--full)"]
async fn a_classic_relay_publishes_only_with_the_right_secret() {
    const ORDERS: u32 = 30;
    let (_servers, deployment) = deploy_on_strict_rocketmq(use_long_deadline).await;
    let login = deployment.broker.url().parse::<Options>().unwrap().credentials.unwrap();
    let start_relay = |file, secret: &str| {
        let keys = format!(
            "access_key = {:?}\nsecret_key = {secret:?}\naccept_statuses = ['MASTER_PERSISTENCE_TIMEOUT']",
            login.access_key
        );
        Child::start("relay", &copy_without_proxy(&deployment, file, &keys), &[])
    };
    deployment.insert_paid_events(ORDERS).await;

    let mut rejected = start_relay("wrong.toml", "mistaken-secret");
    let is_rejected = async || rejected.log().contains("rejected the request");
    deployment.eventually(DEADLINE, "the broker rejects the relay", is_rejected).await;
    rejected.drain(DEADLINE).await;
    assert_eq!(deployment.count_status("SENT").await, 0);

    let _relay = start_relay("right.toml", &login.secret_key.current());
    let _consumers = Child::start("consume", &deployment.config, &[]);
    deployment.until_sent_and_consumed(DEADLINE, ORDERS).await;
    deployment.assert_in_topic_and_applied_once(ORDERS).await;
}
