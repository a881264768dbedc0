//! Runs `examples/rocketmq` with a test's own database, topics and consumer groups.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use consign_rocketmq::Options;
use consign_rocketmq::admin::{Admin, AdminOptions};
use serde_json::Value as Json;
use toml::{Table, Value};

use super::{World, environment, succeed, text};

/// The time before the messages of a killed consumer are redelivered. This is the minimum that the config accepts.
const INVISIBLE_SECONDS: i64 = 16;

/// A RocketMQ test cluster.
pub struct Cluster {
    /// The URL of the proxy, including credentials if it requires them.
    pub url: String,
    /// The name server's host:port.
    pub name_server: String,
}

impl Cluster {
    /// Returns the cluster that all tests share.
    fn shared() -> Self {
        Self {
            url: environment("CONSIGN_TEST_ROCKETMQ_URL"),
            name_server: environment("CONSIGN_TEST_ROCKETMQ_NAMESRV"),
        }
    }

    fn admin(&self) -> Admin {
        let Options { credentials, .. } = self.url.parse().expect("the RocketMQ URL is invalid");
        let options = AdminOptions::new(&self.name_server).expect("the name server address is invalid");
        Admin::new(AdminOptions { credentials, ..options })
    }
}

/// One test's database, config and RocketMQ admin client.
pub struct Site {
    pub world: World,
    pub config: PathBuf,
    pub admin: Admin,
}

impl Site {
    /// Writes the config. [`Site::prepare`] creates the tables, topics and groups.
    pub async fn new() -> Self {
        Self::changed(|_| {}).await
    }

    /// Like [`Site::new`], with changes to the config.
    pub async fn changed(change: impl FnOnce(&mut Table)) -> Self {
        Self::on(&Cluster::shared(), change).await
    }

    /// Like [`Site::changed`], on the given cluster.
    pub async fn on(cluster: &Cluster, change: impl FnOnce(&mut Table)) -> Self {
        let world = World::unmigrated().await;
        let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/rocketmq");
        let example_text = std::fs::read_to_string(example.join("consign.toml")).unwrap();
        let mut value = Value::Table(example_text.parse().unwrap());
        rename(&mut value, &world.name);
        let mut table: Table = value.try_into().unwrap();
        entry(&mut table, "store").insert("url".into(), world.store_url().into());
        let points = entry(entry(&mut table, "destination"), "points");
        points.insert("url".into(), cluster.url.as_str().into());
        points.insert("name_servers".into(), vec![cluster.name_server.as_str()].into());
        for group in points["group"].as_array_mut().unwrap() {
            group.as_table_mut().unwrap().insert("invisible_seconds".into(), INVISIBLE_SECONDS.into());
        }
        // The example's paths are relative to its own folder.
        entry(&mut table, "setup").insert("sql_file".into(), text(&example.join("schema.sql")).into());
        let schema = text(&example.join("order-paid.schema.json")).to_owned();
        table["consumer"][0].as_table_mut().unwrap().insert("schema".into(), schema.into());
        change(&mut table);
        let config = world.folder.path().join("consign.toml");
        std::fs::write(&config, table.to_string()).unwrap();
        Self { world, config, admin: cluster.admin() }
    }

    pub async fn prepared() -> Self {
        let site = Self::new().await;
        site.prepare();
        site
    }

    /// Writes a changed copy of the config next to the original.
    pub fn rewritten(&self, name: &str, change: impl FnOnce(&mut Table)) -> PathBuf {
        let mut table: Table = std::fs::read_to_string(&self.config).unwrap().parse().unwrap();
        change(&mut table);
        let path = self.config.with_file_name(name);
        std::fs::write(&path, table.to_string()).unwrap();
        path
    }

    /// Creates the tables, topics and groups.
    pub fn prepare(&self) {
        for command in [&["migrate"][..], &["topology", "apply"]] {
            succeed(&[command, &["--config", text(&self.config)]].concat());
        }
    }

    /// Returns the topic that the relay publishes to.
    pub fn topic(&self) -> String {
        format!("{}-points", self.world.name)
    }

    /// Returns how many messages in a topic have the id `message`.
    pub async fn copies_in(&self, topic: &str, message: &str) -> usize {
        let mut copies = 0;
        for broker in self.admin.masters().await.unwrap() {
            copies += self.admin.copies(&broker.address, topic, message).await.unwrap().len();
        }
        copies
    }

    /// Returns the number of messages in a topic that a group has not acknowledged.
    pub async fn behind(&self, group: &str, topic: &str) -> u64 {
        let mut behind = 0;
        for broker in self.admin.masters().await.unwrap() {
            let queues = self.admin.topic(&broker.address, topic).await.unwrap().unwrap().read_queues;
            for queue in 0..queues {
                let end = self.admin.end_offset(&broker.address, topic, queue).await.unwrap();
                let at = self.admin.group_offset(&broker.address, group, topic, queue).await.unwrap();
                behind += end - at.unwrap_or(0);
            }
        }
        behind
    }

    /// Returns the bodies of all messages in the topic, by message id.
    async fn stored(&self) -> BTreeMap<String, Vec<Json>> {
        const AT_ONCE: u32 = 32;
        let (topic, group) = (self.topic(), format!("{}-points-award", self.world.name));
        let mut stored: BTreeMap<String, Vec<Json>> = BTreeMap::new();
        for broker in self.admin.masters().await.unwrap() {
            let queues = self.admin.topic(&broker.address, &topic).await.unwrap().unwrap().read_queues;
            for queue in 0..queues {
                let (mut offset, mut more) = (0, true);
                while more {
                    let pull = self.admin.pull(&broker.address, &group, &topic, queue, offset, AT_ONCE);
                    let pulled = pull.await.unwrap();
                    (offset, more) = (pulled.next_offset, pulled.more);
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
    pub async fn assert_whole(&self, orders: u32) -> usize {
        assert_eq!(self.world.count("SENT").await, i64::from(orders), "number of SENT rows");
        self.world.assert_effects_once(orders).await;
        let rows = self.world.payloads().await;
        let stored = self.stored().await;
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

    /// Deletes the topics and groups.
    pub async fn clean(&self) {
        for topic in ["points", "points-dead", "points-transaction"] {
            self.admin.delete_topic(&format!("{}-{topic}", self.world.name)).await.unwrap();
        }
        for group in ["points-award", "points-sms"] {
            self.admin.delete_group(&format!("{}-{group}", self.world.name)).await.unwrap();
        }
    }
}

/// Returns a section of the config.
pub fn entry<'t>(table: &'t mut Table, key: &str) -> &'t mut Table {
    table[key].as_table_mut().unwrap()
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
