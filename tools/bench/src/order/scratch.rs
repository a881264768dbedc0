//! The temporary table and queue or topic of `bench order`.

use anyhow::Context;
use consign_config::Config;
use consign_store::{PayloadColumn, Schema};

use crate::database::{Database, mapping};
use crate::queue::{Queue, READABLE};

/// Name of the queue or topic.
pub const NAME: &str = "consign_bench_order";
pub const TABLE: &str = "consign_bench_order";
/// Consecutive events per aggregate. Real orders do not advance in strict rotation.
const RUN: u32 = 4;

/// A relay that was killed.
#[derive(Debug)]
pub struct Kill {
    /// The relay's name, as stored in the rows that it sent.
    pub relay: String,
    /// Database time just before the kill.
    pub at: String,
}

pub struct Scratch {
    pub database: Database,
    pub queue: Queue,
}

impl Scratch {
    /// Creates the table, replacing anything left by an interrupted run.
    pub async fn create(config: &Config) -> anyhow::Result<Self> {
        let queue = Queue::of(config, NAME, "bench order", READABLE)?;
        let database = Database::open(config, config.store.connections, "bench order").await?;
        let scratch = Self { database, queue };
        scratch.remove().await?;
        let schema = Schema::new(scratch.database.store());
        schema.with_outbox(mapping(TABLE)?, PayloadColumn::Json).with_order().apply().await?;
        Ok(scratch)
    }

    pub async fn remove(&self) -> anyhow::Result<()> {
        self.database.sql(format!("DROP TABLE IF EXISTS {TABLE}")).await?;
        for own in ["consign_partition", "consign_relay"] {
            if self.database.has_table(own).await? {
                self.database.sql(format!("DELETE FROM {own} WHERE outbox = '{TABLE}'")).await?;
            }
        }
        self.queue.delete().await
    }

    /// Empties the queue and refills the table with `events` NEW rows. Each aggregate's versions start at 1.
    pub async fn fill(&self, aggregates: u32, events: u32) -> anyhow::Result<()> {
        const CHUNK: u32 = 50_000;
        // Discard duplicates left by the previous round.
        self.queue.renew().await?;
        self.database.sql(format!("TRUNCATE TABLE {TABLE}")).await?;
        let cycle = u64::from(aggregates) * u64::from(RUN);
        let (object, by) = self.database.either(("JSON_OBJECT", "DIV"), ("jsonb_build_object", "/"));
        let aggregate = format!("number {by} {RUN} % {aggregates}");
        let version = format!("{RUN} * (number {by} {cycle}) + number % {RUN} + 1");
        for first in (0..events).step_by(CHUNK as usize) {
            let series = self.database.series(first, CHUNK.min(events - first));
            self.database.sql(format!(
                "INSERT INTO {TABLE} (event_id, aggregate_type, aggregate_id, aggregate_version, event_type, payload,
                                      status, available_at, created_at)
                 SELECT CONCAT('event-', number), 'order', {aggregate}, {version}, 'OrderChanged',
                        {object}('aggregate', {aggregate}, 'version', {version}, 'note', REPEAT('x', 150)),
                        'NEW', CURRENT_TIMESTAMP(6), CURRENT_TIMESTAMP(6) {series}"
            ))
            .await?;
        }
        Ok(())
    }

    pub async fn sent(&self) -> anyhow::Result<u64> {
        let sent =
            self.database.number(format!("SELECT COUNT(*) FROM {TABLE} WHERE status = 'SENT'")).await?;
        Ok(u64::try_from(sent)?)
    }

    pub async fn now(&self) -> anyhow::Result<String> {
        self.database.text("CURRENT_TIMESTAMP(6)").await?.context("the database returned no time")
    }

    /// Returns the milliseconds until another relay sent an event, for each unfinished aggregate whose last
    /// event before the kill was sent by the killed relay.
    pub async fn takeover_ms(&self, Kill { relay, at }: &Kill) -> anyhow::Result<Vec<f64>> {
        let millis = self.database.either(
            format!("CAST(TIMESTAMPDIFF(MICROSECOND, '{at}', MIN(later.sent_at)) AS DOUBLE) / 1000"),
            format!("EXTRACT(EPOCH FROM MIN(later.sent_at) - '{at}')::float8 * 1000"),
        );
        let sql = format!(
            "WITH sent AS (
                 SELECT aggregate_id, consign_sent_by AS relay, sent_at, sent_at > '{at}' AS later,
                     ROW_NUMBER() OVER (PARTITION BY aggregate_id, sent_at > '{at}' ORDER BY sent_at DESC) AS place
                 FROM {TABLE} WHERE consign_sent_by LIKE '{NAME}-{}-%')
             SELECT {millis} FROM sent last JOIN sent later ON later.aggregate_id = last.aggregate_id
             WHERE NOT last.later AND last.place = 1 AND last.relay = '{relay}'
                 AND later.later AND later.relay <> '{relay}'
             GROUP BY last.aggregate_id",
            std::process::id()
        );
        self.database.column(sql).await
    }
}
