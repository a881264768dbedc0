//! The temporary tables, topic and group of `bench transaction`.

use std::collections::HashSet;

use anyhow::{bail, ensure};
use consign_broker::rocketmq::Admin;
use consign_config::{Config, DestinationConfig, RocketMqConfig, TransactionConfig};
use consign_core::route::DestinationName;
use consign_rocketmq::TopicKind;
use sqlx::QueryBuilder;

use crate::database::{Database, on_server};
use crate::topic;

/// Table for orders committed without a message.
pub const LOCAL: &str = "consign_bench_transaction_local";
/// Table for orders committed with a message.
pub const ANNOUNCED: &str = "consign_bench_transaction_announced";
/// Prefix of the topic and its audit group. The database name is appended to keep concurrent runs apart.
const TOPIC: &str = "consign_bench_transaction";
const MARKERS: &str = "consign_transaction";
/// Connections for check-backs and clock queries. The measured transactions use a separate pool.
const CONNECTIONS: u32 = 6;

const BENCH: &str = "bench transaction";

pub struct Scratch {
    pub database: Database,
    pub cluster: RocketMqConfig,
    /// Name of the topic and the group.
    pub topic: String,
    pub admin: Admin,
    /// The `[transaction]` section of the config, if any.
    pub configured: Option<TransactionConfig>,
}

impl Scratch {
    /// Creates the tables, topic and group, replacing any left by an interrupted run.
    pub async fn create(config: &Config) -> anyhow::Result<Self> {
        let (name, cluster) = cluster(config)?;
        let admin = topic::admin(name, cluster, BENCH)?;
        let database = Database::open(config, CONNECTIONS, BENCH).await?;
        ensure!(
            database.has_table(MARKERS).await?,
            "the store has no table {MARKERS}: add a section [transaction] to the config and run `consign migrate`"
        );
        let topic = topic_of(&database).await?;
        let cluster = cluster.clone();
        let scratch = Self { database, cluster, topic, admin, configured: config.transaction.clone() };
        scratch.remove().await?;
        for table in [LOCAL, ANNOUNCED] {
            let columns = "id BIGINT PRIMARY KEY, status VARCHAR(16) NOT NULL";
            let engine = scratch.database.either("ENGINE = InnoDB", "");
            scratch.database.sql(format!("CREATE TABLE {table} ({columns}) {engine}")).await?;
        }
        scratch.admin.create_group(&scratch.topic, false, 1).await?;
        topic::create(&scratch.admin, &scratch.cluster, &scratch.topic, TopicKind::Transaction).await?;
        Ok(scratch)
    }

    pub async fn remove(&self) -> anyhow::Result<()> {
        self.admin.delete_topic(&self.topic).await?;
        self.admin.delete_group(&self.topic).await?;
        self.database.sql(format!("DROP TABLE IF EXISTS {LOCAL}, {ANNOUNCED}")).await?;
        self.delete_markers().await
    }

    /// Deletes by primary key. `topic` has no index, so deleting by topic would lock other producers'
    /// markers.
    async fn delete_markers(&self) -> anyhow::Result<()> {
        const CHUNK: usize = 500;
        let select =
            format!("SELECT transaction_key FROM {MARKERS} WHERE topic = '{}' ORDER BY 1", self.topic);
        for keys in self.database.column::<String>(select).await?.chunks(CHUNK) {
            on_server!(self.database, |_, pool| {
                let mut delete = QueryBuilder::new(format!("DELETE FROM {MARKERS} WHERE transaction_key IN"));
                delete
                    .push_tuples(keys, |mut list, key| _ = list.push_bind(key))
                    .build()
                    .execute(pool)
                    .await?;
            });
        }
        Ok(())
    }

    /// Returns the orders that were committed with a message.
    pub async fn announced(&self) -> anyhow::Result<HashSet<u32>> {
        let ids: Vec<i64> = self.database.column(format!("SELECT id FROM {ANNOUNCED}")).await?;
        Ok(ids.into_iter().map(u32::try_from).collect::<Result<_, _>>()?)
    }
}

async fn topic_of(database: &Database) -> anyhow::Result<String> {
    let name = database.text(database.either("DATABASE()", "current_database()")).await?;
    let plain = |character: char| if character.is_ascii_alphanumeric() { character } else { '_' };
    Ok(format!("{TOPIC}_{}", name.unwrap_or_default().chars().map(plain).collect::<String>()))
}

/// Returns the RocketMQ destination named in `[transaction]`, or else the first one.
fn cluster(config: &Config) -> anyhow::Result<(&DestinationName, &RocketMqConfig)> {
    let chosen = config.transaction.as_ref().map(|transaction| &transaction.destination);
    for (name, destination) in &config.destinations {
        if let DestinationConfig::RocketMq(cluster) = destination
            && chosen.is_none_or(|chosen| chosen == name)
        {
            return Ok((name, cluster));
        }
    }
    bail!(
        "no destination is of type rocketmq, and only RocketMQ has transaction messages: add one, as \
         examples/rocketmq/consign.toml does; bench relay measures the outbox on other brokers"
    )
}
