//! The temporary table, exchange and queue of `bench order`.

use consign_config::Config;
use consign_store::mysql::{PayloadColumn, Schema};

use crate::database::{Database, mapping};
use crate::queue::Queue;

/// Name of the exchange and the queue.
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
        let queue = Queue::of(config, NAME, "bench order")?;
        let database = Database::open(config, config.store.connections, "bench order").await?;
        let scratch = Self { database, queue };
        scratch.remove().await?;
        let schema = Schema::new(scratch.database.store.clone());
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
        self.queue.delete().await?;
        self.queue.create().await?;
        self.database.sql(format!("TRUNCATE TABLE {TABLE}")).await?;
        let cycle = u64::from(aggregates) * u64::from(RUN);
        for first in (0..events).step_by(CHUNK as usize) {
            let count = CHUNK.min(events - first);
            self.database.sql(format!(
                "INSERT INTO {TABLE} (event_id, aggregate_type, aggregate_id, aggregate_version, event_type, payload,
                                      status, available_at, created_at)
                 WITH RECURSIVE ten (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM ten WHERE n < 9)
                 SELECT CONCAT('event-', number), 'order', number DIV {RUN} % {aggregates},
                        {RUN} * (number DIV {cycle}) + number % {RUN} + 1, 'OrderChanged',
                        JSON_OBJECT('aggregate', number DIV {RUN} % {aggregates},
                                    'version', {RUN} * (number DIV {cycle}) + number % {RUN} + 1,
                                    'note', REPEAT('x', 150)),
                        'NEW', NOW(6), NOW(6)
                 FROM (SELECT {first} + a.n + 10 * b.n + 100 * c.n + 1000 * d.n + 10000 * e.n AS number
                       FROM ten a, ten b, ten c, ten d, ten e) AS numbers
                 WHERE number < {first} + {count}
                 ORDER BY number"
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
        Ok(sqlx::query_scalar("SELECT CAST(NOW(6) AS CHAR)").fetch_one(self.database.pool()).await?)
    }

    /// Returns the milliseconds until another relay sent an event, for each unfinished aggregate whose last
    /// event before the kill was sent by the killed relay.
    pub async fn takeover_ms(&self, kill: &Kill) -> anyhow::Result<Vec<f64>> {
        let sql = "WITH sent AS (
                       SELECT aggregate_id, consign_sent_by AS relay, sent_at AS recorded_at,
                           sent_at > CAST(? AS DATETIME(6)) AS later,
                           ROW_NUMBER() OVER (PARTITION BY aggregate_id, sent_at > CAST(? AS DATETIME(6))
                                              ORDER BY sent_at DESC) AS place
                       FROM consign_bench_order
                       WHERE consign_sent_by LIKE CONCAT(SUBSTRING_INDEX(?, '-', 2), '-%'))
                   SELECT CAST(TIMESTAMPDIFF(MICROSECOND, CAST(? AS DATETIME(6)), MIN(later.recorded_at)) AS DOUBLE) / 1000
                   FROM sent last JOIN sent later ON later.aggregate_id = last.aggregate_id
                   WHERE NOT last.later AND last.place = 1 AND last.relay = ? AND later.later AND later.relay <> ?
                   GROUP BY last.aggregate_id";
        let query = sqlx::query_scalar(sql).bind(&kill.at).bind(&kill.at).bind(&kill.relay).bind(&kill.at);
        Ok(query.bind(&kill.relay).bind(&kill.relay).fetch_all(self.database.pool()).await?)
    }
}
