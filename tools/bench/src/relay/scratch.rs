//! The temporary tables and queue or topic of `bench relay`.

use anyhow::Context;
use consign_config::Config;
use consign_core::event::{EventId, NewEvent};
use consign_store::Outbox;
use consign_store::retention::{AttemptLog, Keeping};

use crate::database::{Database, mapping, on_server};
use crate::queue::Queue;

/// Name of the queue or topic.
pub const NAME: &str = "consign_bench";
/// The brokers that can be measured.
pub(crate) const BROKERS: &[&str] = &["RabbitMQ", "RocketMQ", "Kafka", "SQS"];
/// The table that is drained.
pub const OUTBOX: &str = "consign_bench_outbox";
/// An outbox table with many SENT rows.
pub const HISTORY: &str = "consign_bench_history";
/// An outbox table with no SENT rows.
pub const FRESH: &str = "consign_bench_fresh";
/// The append-only table, whose retry table is [`OUTBOX`].
pub const APPEND_ONLY: &str = "consign_bench_append_only";
/// A table with a sent marker.
pub const SOURCE_TABLE: &str = "consign_bench_source";

/// The first and last events of a backlog, in claim order.
pub struct Backlog {
    pub first: EventId,
    pub last: EventId,
}

#[derive(Clone)]
pub struct Scratch {
    /// The config whose `[store]` holds the tables.
    pub config: Config,
    pub database: Database,
    pub queue: Queue,
    payload_bytes: u32,
}

impl Scratch {
    /// Creates the tables and the queue or topic, replacing any left by an interrupted run.
    pub async fn create(config: &Config, payload_bytes: u32) -> anyhow::Result<Self> {
        let database = Database::open(config, config.store.connections, "bench relay").await?;
        let queue = Queue::of(config, NAME, "bench relay", BROKERS)?;
        let scratch = Self { config: config.clone(), database, queue, payload_bytes };
        scratch.remove().await?;
        scratch.database.create_outboxes(&[OUTBOX, HISTORY, FRESH]).await?;
        scratch.queue.create().await?;
        Ok(scratch)
    }

    /// Returns the same tables with another broker.
    pub fn with_queue(&self, queue: Queue) -> Self {
        Self { queue, ..self.clone() }
    }

    pub async fn remove(&self) -> anyhow::Result<()> {
        self.database.drop_tables(&[OUTBOX, HISTORY, FRESH, APPEND_ONLY, SOURCE_TABLE]).await?;
        self.queue.delete().await
    }

    pub fn outbox_with_log(&self, table: &str, attempts: AttemptLog) -> anyhow::Result<Outbox> {
        let keeping = Keeping { attempts, ..Keeping::default() };
        Ok(Outbox::with_keeping(self.database.store(), mapping(table)?, "bench", keeping))
    }

    /// Appends `rows` NEW events through the library, as a service would.
    pub async fn fill(&self, table: &str, rows: u32) -> anyhow::Result<Backlog> {
        const CHUNK: u32 = 1000;
        let padding = "x".repeat(self.payload_bytes.saturating_sub(50) as usize);
        let event = |number| {
            let payload = format!(r#"{{"orderId":{number},"userId":7,"amount":100,"note":"{padding}"}}"#);
            NewEvent::new("OrderPaid", number, payload)
        };
        let mut ids = Vec::new();
        on_server!(self.database, |store, pool| {
            let outbox = Outbox::new(store.clone(), mapping(table)?, "bench");
            for first in (0..rows).step_by(CHUNK as usize) {
                let mut tx = pool.begin().await?;
                let events = (first..rows.min(first + CHUNK)).map(event).collect();
                ids.extend(outbox.append_all(&mut tx, events).await?);
                tx.commit().await?;
            }
        });
        let last = ids.pop().context("the backlog must have at least one row")?;
        Ok(Backlog { first: ids.into_iter().next().unwrap_or_else(|| last.clone()), last })
    }

    /// Returns the status of a row in [`OUTBOX`]. A deleted row counts as SENT.
    pub async fn status(&self, event: &EventId) -> anyhow::Result<String> {
        let status = format!("SELECT status FROM {OUTBOX} WHERE event_id = '{}'", event.as_str());
        Ok(self.database.text(&status).await?.unwrap_or_else(|| "SENT".into()))
    }
}
