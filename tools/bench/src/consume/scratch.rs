//! The temporary tables and queue or topic of `bench consume`.

use anyhow::ensure;
use consign_config::Config;
use consign_core::value::ValueType;
use consign_store::mapping::{ComparisonColumn, Identifier, MarkerMapping};

use crate::database::Database;
use crate::queue::{Queue, READABLE};
use consign_store::{Inbox, Schema};

/// Name of the queue, or of the topic and the group.
pub const NAME: &str = "consign_bench_consume";
const MARKERS: &str = "consign_bench_consumed";
/// The name has no `consign` prefix, because statements that mention such a name are executed one by one.
const ACCOUNTS: &str = "bench_points_account";
pub const ACCOUNT_COUNT: u32 = 10_000;
pub const AWARD: &str = "UPDATE bench_points_account SET points = points + :amount WHERE user_id = :user_id";

pub struct Scratch {
    pub database: Database,
    pub queue: Queue,
}

/// The contents of the tables after a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    pub markers: u64,
    /// Total points divided by the points per award.
    pub awards: u64,
}

impl Scratch {
    /// Creates the tables and the queue, replacing any left by an interrupted run.
    pub async fn create(config: &Config) -> anyhow::Result<Self> {
        let queue = Queue::of(config, NAME, "bench consume", READABLE)?;
        let database = Database::open(config, config.store.connections, "bench consume").await?;
        let scratch = Self { database, queue };
        scratch.remove().await?;
        scratch.create_tables().await?;
        scratch.queue.create().await?;
        Ok(scratch)
    }

    async fn create_tables(&self) -> anyhow::Result<()> {
        const CHUNK: u32 = 1000;
        let comparison = ["user_id", "amount"].map(|name| {
            Identifier::column(name).map(|name| ComparisonColumn { name, kind: ValueType::Integer })
        });
        let comparison = comparison.into_iter().collect::<Result<Vec<_>, _>>()?;
        Schema::new(self.database.store())
            .with_markers(mapping()?)
            .with_comparison(comparison)
            .apply()
            .await?;
        self.database
            .sql(format!("CREATE TABLE {ACCOUNTS} (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL)"))
            .await?;
        for first in (0..ACCOUNT_COUNT).step_by(CHUNK as usize) {
            let rows: Vec<String> = (first..first + CHUNK).map(|user| format!("({user}, 0)")).collect();
            self.database.sql(format!("INSERT INTO {ACCOUNTS} VALUES {}", rows.join(", "))).await?;
        }
        Ok(())
    }

    pub async fn remove(&self) -> anyhow::Result<()> {
        self.database.drop_tables(&[MARKERS, ACCOUNTS]).await?;
        self.queue.delete().await
    }

    /// Clears markers and points, so that every run starts from the same state.
    pub async fn reset(&self) -> anyhow::Result<()> {
        self.database.sql(format!("TRUNCATE TABLE {MARKERS}")).await?;
        self.database.sql(format!("UPDATE {ACCOUNTS} SET points = 0")).await
    }

    pub fn inbox(&self) -> anyhow::Result<Inbox> {
        Ok(Inbox::new(self.database.store(), mapping()?))
    }

    /// Counts the markers and awards in the database. Each award is worth `amount` points.
    pub async fn effects(&self, amount: i64) -> anyhow::Result<Effects> {
        let markers = self.database.number(format!("SELECT COUNT(*) FROM {MARKERS}")).await?;
        let points = self.database.text(&format!("SELECT SUM(points) FROM {ACCOUNTS}")).await?;
        let points: i64 = points.unwrap_or_default().parse()?;
        ensure!(points % amount == 0, "the total of {points} points is not a multiple of one award");
        Ok(Effects { markers: u64::try_from(markers)?, awards: u64::try_from(points / amount)? })
    }
}

fn mapping() -> anyhow::Result<MarkerMapping> {
    Ok(MarkerMapping::new(Identifier::table(MARKERS)?))
}
