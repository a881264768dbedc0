//! Runs `examples/rocketmq` with a test's own database, topics and consumer groups.

use std::collections::BTreeMap;
use std::path::Path;

use consign_rocketmq::Options;
use consign_rocketmq::admin::{Admin, AdminOptions};
use serde_json::Value as Json;
use toml::{Table, Value};

use super::command::set_up;
use super::config::section_mut;
use super::{Broker, Deployment, environment, path_text, server_setting};

/// A RocketMQ server whose disk flushes time out. It has no message index, does not create groups automatically, and
/// requires authentication.
pub const STRICT_ROCKETMQ: &str = "rocketmqflush";

/// The time before the messages of a killed consumer are redelivered. This is the minimum that the config accepts.
const INVISIBLE_SECONDS: i64 = 16;

impl Deployment {
    /// Writes the example's config with changes. [`set_up`] creates the tables, topics and groups.
    pub async fn rocketmq_example(change: impl FnOnce(&mut Table)) -> Self {
        Self::rocketmq_example_on(Broker::RocketMq, change).await
    }

    /// Creates the example with its tables, topics and groups.
    pub async fn prepared_on_rocketmq() -> Self {
        let deployment = Self::rocketmq_example(|_| {}).await;
        set_up(&deployment.config);
        deployment
    }

    /// Like [`Deployment::rocketmq_example`], on the given cluster.
    pub async fn rocketmq_example_on(broker: Broker, change: impl FnOnce(&mut Table)) -> Self {
        Self::fifo_rocketmq_example(broker, |table| {
            table.insert("relay".into(), Table::from_iter([("mode".into(), "competing".into())]).into());
            let points = section_mut(section_mut(table, "destination"), "points");
            points.remove("message_type");
            for topic in points["topic"].as_array_mut().unwrap() {
                topic.as_table_mut().unwrap().retain(|_, value| value.as_str() != Some("fifo"));
            }
            change(table);
        })
        .await
    }

    /// Keeps the example's default mode and FIFO topics, which the other constructors replace.
    pub async fn fifo_rocketmq_example(broker: Broker, change: impl FnOnce(&mut Table)) -> Self {
        let deployment = Self::unmigrated().await.with_broker(broker);
        let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/rocketmq");
        let example_text = std::fs::read_to_string(example.join("consign.toml")).unwrap();
        let mut value = Value::Table(example_text.parse().unwrap());
        rename(&mut value, &deployment.name);
        let mut table: Table = value.try_into().unwrap();
        section_mut(&mut table, "store").insert("url".into(), deployment.store_url().into());
        let points = section_mut(section_mut(&mut table, "destination"), "points");
        points.insert("url".into(), broker.url().into());
        points.insert("name_servers".into(), vec![name_server(broker)].into());
        for group in points["group"].as_array_mut().unwrap() {
            group.as_table_mut().unwrap().insert("invisible_seconds".into(), INVISIBLE_SECONDS.into());
        }
        // The example's paths are relative to its own folder.
        section_mut(&mut table, "setup")
            .insert("sql_file".into(), path_text(&example.join("schema.sql")).into());
        let schema = path_text(&example.join("order-paid.schema.json")).to_owned();
        table["consumer"][0].as_table_mut().unwrap().insert("schema".into(), schema.into());
        change(&mut table);
        deployment.write_config(&table.to_string());
        deployment
    }

    pub fn rocketmq_admin(&self) -> Admin {
        admin(self.broker)
    }

    /// Returns the topic that the relay publishes to.
    pub fn topic(&self) -> String {
        format!("{}-points", self.name)
    }

    /// Returns how many messages in a topic have the id `message`.
    pub async fn count_copies(&self, topic: &str, message: &str) -> usize {
        let mut copies = 0;
        let admin = self.rocketmq_admin();
        for broker in admin.masters().await.unwrap() {
            copies += admin.copies(&broker.address, topic, message).await.unwrap().len();
        }
        copies
    }

    /// Returns the number of messages in a topic that a group has not acknowledged.
    pub async fn group_lag(&self, group: &str, topic: &str) -> u64 {
        let mut lag = 0;
        let admin = self.rocketmq_admin();
        for broker in admin.masters().await.unwrap() {
            let queues = admin.topic(&broker.address, topic).await.unwrap().unwrap().read_queues;
            for queue in 0..queues {
                let end = admin.end_offset(&broker.address, topic, queue).await.unwrap();
                let at = admin.group_offset(&broker.address, group, topic, queue).await.unwrap();
                lag += end - at.unwrap_or(0);
            }
        }
        lag
    }

    /// Returns the bodies of all messages in the topic, by message id.
    async fn read_topic(&self) -> BTreeMap<String, Vec<Json>> {
        const AT_ONCE: u32 = 32;
        let topic = self.topic();
        let group = format!("{}-points-award", self.name);
        let mut stored: BTreeMap<String, Vec<Json>> = BTreeMap::new();
        let admin = self.rocketmq_admin();
        for broker in admin.masters().await.unwrap() {
            let queues = admin.topic(&broker.address, &topic).await.unwrap().unwrap().read_queues;
            for queue in 0..queues {
                let mut offset = 0;
                let mut more = true;
                while more {
                    let pull = admin.pull(&broker.address, &group, &topic, queue, offset, AT_ONCE);
                    let pulled = pull.await.unwrap();
                    offset = pulled.next_offset;
                    more = pulled.more;
                    for message in pulled.messages {
                        let id = message.message_id().unwrap().to_owned();
                        stored.entry(id).or_default().push(serde_json::from_slice(&message.body).unwrap());
                    }
                }
            }
        }
        stored
    }

    /// Asserts that each order from 1 to `orders` is SENT, is in the topic under its event id, and was applied once by
    /// each consumer, and that all duplicates are identical. Returns the number of duplicates.
    pub async fn assert_in_topic_and_applied_once(&self, orders: u32) -> usize {
        assert_eq!(self.count_status("SENT").await, i64::from(orders), "number of SENT rows");
        self.assert_effects_once(orders).await;
        let rows = self.payloads().await;
        let stored = self.read_topic().await;
        let lost: Vec<&String> = rows.keys().filter(|id| !stored.contains_key(*id)).collect();
        let unexpected: Vec<&String> = stored.keys().filter(|id| !rows.contains_key(*id)).collect();
        assert!(lost.is_empty(), "{} events are not in the topic: {lost:?}", lost.len());
        assert!(unexpected.is_empty(), "{} messages belong to no event: {unexpected:?}", unexpected.len());
        for (id, copies) in &stored {
            let row: Json = serde_json::from_str(&rows[id]).unwrap();
            assert!(
                copies.iter().all(|copy| *copy == row),
                "a published payload of {id} differs from the outbox row: {copies:?}"
            );
        }
        stored.values().map(|copies| copies.len() - 1).sum()
    }
}

/// Returns the host and port of a cluster's name server.
fn name_server(broker: Broker) -> String {
    if broker == Broker::StrictRocketMq {
        server_setting(STRICT_ROCKETMQ, "NAMESRV")
    } else {
        environment("CONSIGN_TEST_ROCKETMQ_NAMESRV")
    }
}

fn admin(broker: Broker) -> Admin {
    let Options { credentials, .. } = broker.url().parse().expect("the RocketMQ URL is invalid");
    let options = AdminOptions::new(&name_server(broker)).expect("the name server address is invalid");
    Admin::new(AdminOptions { credentials, ..options })
}

/// Deletes the topic and the group `name`, and those of the example with that prefix.
pub(super) async fn delete_topology(broker: Broker, name: &str) {
    let admin = admin(broker);
    for suffix in ["", "-points", "-points-dead", "-points-transaction"] {
        let _ = admin.delete_topic(&format!("{name}{suffix}")).await;
    }
    for suffix in ["", "-points-award", "-points-sms"] {
        let _ = admin.delete_group(&format!("{name}{suffix}")).await;
    }
}

/// Prefixes every topic and group name in the config with `name`.
fn rename(value: &mut Value, name: &str) {
    const NAMES: [&str; 5] = ["points", "points-dead", "points-transaction", "points-award", "points-sms"];
    const KEYS: [&str; 4] = ["topic", "group", "key", "topics"];
    let own = |value: &mut Value| {
        if let Value::String(text) = value
            && NAMES.contains(&text.as_str())
        {
            *text = format!("{name}-{text}");
        }
    };
    let Value::Table(table) = value else { return };
    for (key, value) in table.iter_mut() {
        match value {
            Value::Array(items) if matches!(key.as_str(), "topic" | "group") => {
                for item in items {
                    own(&mut item["name"]);
                    rename(item, name);
                }
            }
            Value::Array(items) if KEYS.contains(&key.as_str()) => items.iter_mut().for_each(own),
            Value::Array(items) => items.iter_mut().for_each(|item| rename(item, name)),
            Value::Table(_) => rename(value, name),
            other if KEYS.contains(&key.as_str()) => own(other),
            _ => {}
        }
    }
}
