//! Publishing to RocketMQ 4.9 with two masters, of which the second is killed.
//!
//! Each master has four queues, and the keys are "0" to "7". Java's hash puts each key in the queue with its number, so
//! the second master has the keys from "4".

use std::time::Duration;

use consign_rocketmq::admin::{Admin, AdminOptions};
use consign_testkit::waiting::clean_up;

use crate::MYSQL;
use crate::harness::command::{doctor_finding, run_command, set_up};
use crate::harness::config::SHORT_INTERVALS;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, environment};
use crate::servers::ServerGuard;

const SECOND_MASTER: &str = "rocketmq4b";
const NAME_SERVER: &str = "CONSIGN_TEST_ROCKETMQ4_NAMESRV";
const DEADLINE: Duration = Duration::from_mins(3);
const QUEUES: u32 = 4;
const KEYS: u32 = 2 * QUEUES;
const ORDERED: (&str, &str) = ("mode = \"competing\"", "mode = 'ordered'");

/// A deployment whose topic has its name.
struct Cluster {
    deployment: Deployment,
    servers: ServerGuard,
}

impl Cluster {
    /// Writes the config with these replacements, and creates the tables and the topic.
    async fn prepare(replacements: &[(&str, &str)]) -> Self {
        let servers = ServerGuard::acquire(&[MYSQL, "rocketmq4", SECOND_MASTER]).await;
        let deployment = Deployment::new(Database::MySql, Broker::Embedded).await;
        deployment.write_config(&format!(
            "store.url = '{store}'\n\
             route = [{{ event_type = '*', destination = 'main', key = '{topic}' }}]\n\
             {SHORT_INTERVALS}\n\
             [destination.main]\n\
             type = 'rocketmq'\n\
             name_servers = ['{name_server}']\n\
             topic = [{{ name = '{topic}', queues = {QUEUES} }}]\n",
            store = deployment.store_url(),
            topic = deployment.name,
            name_server = environment(NAME_SERVER),
        ));
        for (old, new) in replacements {
            deployment.replace_in_config(old, new);
        }
        set_up(&deployment.config);
        let cluster = Self { deployment, servers };
        cluster.until_masters(2).await;
        cluster
    }

    fn start_relay(&self) -> Child {
        Child::monitored("run", &self.deployment.config, &[])
    }

    /// Inserts one event for each key, with the id `KEY-VERSION`.
    async fn insert(&self, version: u32) {
        let row = |key| format!("('{key}-{version}', 'order', '{key}', 'OrderPaid', '{{}}')");
        let rows = (0..KEYS).map(row).collect::<Vec<_>>().join(", ");
        let columns = "event_id, aggregate_type, aggregate_id, event_type, payload";
        self.deployment.run(&format!("INSERT INTO outbox_event ({columns}) VALUES {rows}")).await;
    }

    async fn until_masters(&self, count: usize) {
        let is_listed = async || matches!(admin().route(&self.deployment.name).await, Ok(Some(route)) if route.queues.len() == count);
        self.deployment.eventually(DEADLINE, &format!("the route has {count} masters"), is_listed).await;
    }

    /// Publishes version 1 of each key, and then kills the second master.
    async fn publish_and_kill(&self) -> Child {
        let relay = self.start_relay();
        self.insert(1).await;
        self.deployment.until_sent(DEADLINE, KEYS).await;
        self.servers.control_async(&["kill", SECOND_MASTER]).await;
        self.until_masters(1).await;
        relay
    }

    async fn until_error(&self, text: &str) {
        let failed = format!("SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%{text}%'");
        self.deployment.until_at_least(DEADLINE, &failed, 1).await;
    }

    /// Inserts versions 2 and 3, of which the killed master's must be published only after its restart.
    async fn assert_keys_wait(&self) {
        self.insert(2).await;
        self.until_error("no writable master").await;
        self.insert(3).await;
        self.deployment.until_sent(DEADLINE, KEYS + 2 * QUEUES).await;

        self.servers.control_async(&["up", SECOND_MASTER]).await;

        self.assert_each_key_in_its_queue(3).await;
    }

    async fn assert_each_key_in_its_queue(&self, versions: u32) {
        self.deployment.until_sent(DEADLINE, KEYS * versions).await;
        let expected: Vec<Vec<_>> =
            (0..KEYS).map(|key| (1..=versions).map(|version| format!("{key}-{version}")).collect()).collect();
        assert_eq!(self.until_stored(KEYS * versions).await, expected);
    }

    /// Waits until the running masters have `count` events, and returns the ids in each queue.
    async fn until_stored(&self, count: u32) -> Vec<Vec<String>> {
        let mut queues = Vec::new();
        let is_complete = async || {
            queues = self.read_queues().await;
            queues.concat().len() >= count as usize
        };
        self.deployment.eventually(DEADLINE, "the events are in the topic", is_complete).await;
        queues
    }

    async fn read_queues(&self) -> Vec<Vec<String>> {
        let admin = admin();
        let mut masters = admin.masters().await.unwrap();
        masters.sort_by(|one, other| one.name.cmp(&other.name));
        let mut queues = Vec::new();
        for master in masters {
            for queue in 0..QUEUES {
                let pull = admin.pull(&master.address, "TOOLS_CONSUMER", &self.deployment.name, queue, 0, 32);
                let messages = pull.await.unwrap().messages;
                let mut ids: Vec<_> = messages.iter().map(|it| it.message_id().unwrap().to_owned()).collect();
                // An event can be published twice.
                ids.dedup();
                queues.push(ids);
            }
        }
        queues
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let topic = &self.deployment.name;
        clean_up(async || drop(admin().delete_topic(topic).await));
    }
}

fn admin() -> Admin {
    Admin::new(AdminOptions { deadline: WAIT_LIMIT, ..AdminOptions::new(&environment(NAME_SERVER)).unwrap() })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ 4 (--full)"]
async fn a_name_server_is_enough_for_topology_doctor_and_run() {
    let cluster = Cluster::prepare(&[]).await;
    for command in [&["topology", "apply"][..], &["topology", "check"], &["doctor"]] {
        run_command(command, &cluster.deployment.config).assert_success();
    }

    cluster.insert(1).await;
    let _relay = cluster.start_relay();

    cluster.assert_each_key_in_its_queue(1).await;
}

/// The relay still has the route, so its messages reach a broker with `autoCreateTopicEnable`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ 4 (--full)"]
async fn a_deleted_topic_is_unroutable_and_is_not_created_again() {
    let cluster = Cluster::prepare(&[]).await;
    let topic = &cluster.deployment.name;
    let _relay = cluster.start_relay();
    cluster.insert(1).await;
    cluster.deployment.until_sent(DEADLINE, KEYS).await;

    admin().delete_topic(topic).await.unwrap();
    cluster.insert(2).await;

    cluster.until_error("unroutable%answered code 17").await;
    for master in admin().masters().await.unwrap() {
        assert!(admin().topic(&master.address, topic).await.unwrap().is_none());
    }
}

/// RocketMQ 4 would deliver the message at once.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ 4 (--full)"]
async fn a_delay_is_refused() {
    let delayed = "message_type = 'delay'\ndelay_seconds = 3600\ntopic = [{ type = 'delay',";
    let cluster = Cluster::prepare(&[]).await;
    cluster.deployment.replace_in_config("topic = [{", delayed);
    assert!(doctor_finding(&cluster.deployment.config, "delays-refused").is_some());

    cluster.insert(1).await;
    let mut relay = cluster.start_relay();
    relay.until_logged(DEADLINE, "cannot delay messages").await;
    relay.drain(DEADLINE).await;

    assert_eq!(cluster.deployment.count_status("NEW").await, i64::from(KEYS));
    assert_eq!(cluster.read_queues().await.concat(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ 4 (--full)"]
async fn by_default_a_key_leaves_its_killed_broker() {
    let cluster = Cluster::prepare(&[]).await;
    let _relay = cluster.publish_and_kill().await;

    cluster.insert(2).await;

    cluster.deployment.until_sent(DEADLINE, 2 * KEYS).await;
    cluster.until_stored(QUEUES + KEYS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ 4 (--full)"]
async fn in_ordered_mode_a_key_waits_for_its_killed_broker() {
    let cluster = Cluster::prepare(&[ORDERED]).await;

    let _relay = cluster.publish_and_kill().await;

    cluster.assert_keys_wait().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RocketMQ 4 (--full)"]
async fn a_key_waits_for_a_listed_broker_across_a_restart_of_the_relay() {
    let listed = ("topic = [{", "topic = [{ brokers = ['broker-a', 'broker-b'],");
    let cluster = Cluster::prepare(&[ORDERED, listed]).await;

    cluster.publish_and_kill().await.drain(DEADLINE).await;
    let _relay = cluster.start_relay();

    cluster.assert_keys_wait().await;
}
