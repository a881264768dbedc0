//! The sample service whose transactions are measured.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use consign::shutdown::{ShutdownTrigger, shutdown};
use consign::transaction::service::{ServiceSettings, ServiceTotals, TransactionService};
use consign::transaction::{MarkerKeeping, MySqlMarkers, StoreName, TransactionMessage, TransactionProducer};
use consign_broker::rocketmq::{RocketMqHalves, RocketMqLedger};
use consign_config::parts;
use futures_util::FutureExt;
use sqlx::MySqlPool;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::scratch::Scratch;

/// Time limit for the broker to accept the first half message on a new topic.
const START_DEADLINE: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Longer than any benchmark, so that the service neither verifies messages nor purges markers meanwhile.
const NEVER: Duration = Duration::from_hours(24);

/// Order id of the readiness probe, which is always rolled back.
const PROBE: u32 = u32::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// A plain local transaction.
    Local,
    /// A local transaction with a transaction message.
    Producer,
}

/// A producer, and the task that answers the broker's check-backs for it.
pub struct Shop {
    topic: String,
    pool: MySqlPool,
    producer: TransactionProducer<MySqlMarkers, RocketMqHalves>,
    halves: Arc<RocketMqHalves>,
    trigger: ShutdownTrigger,
    answering: JoinSet<ServiceTotals>,
}

impl Shop {
    /// Starts the service and waits until the broker accepts half messages.
    pub async fn open(scratch: &Scratch, connections: u32) -> anyhow::Result<Self> {
        let configured = scratch.configured.as_ref();
        let first_check = configured.and_then(|transaction| transaction.first_check);
        let spans = configured.map(|transaction| transaction.spans).unwrap_or_default();
        let connect = parts::rocketmq::connect_options(&scratch.cluster)?;
        let halves = RocketMqHalves::start(&connect, [scratch.topic.clone()], first_check).await?;
        let halves = Arc::new(halves);
        let keeping = MarkerKeeping { first_look: NEVER, ..MarkerKeeping::default() };
        let markers =
            MySqlMarkers::new(scratch.database.store.clone(), StoreName::new("consign-bench")?, keeping);
        let (trigger, asked) = shutdown();
        let service = TransactionService {
            markers: markers.clone(),
            broker: Arc::clone(&halves),
            ledger: None::<RocketMqLedger>,
            settings: ServiceSettings { spans, forget_every: NEVER, ..ServiceSettings::default() },
        };
        let mut answering = JoinSet::new();
        answering.spawn(service.run(asked));
        let producer = TransactionProducer::new(markers, Arc::clone(&halves), spans);
        let pool = scratch.service_pool(connections);
        let shop = Self { topic: scratch.topic.clone(), pool, producer, halves, trigger, answering };
        shop.await_broker().await?;
        Ok(shop)
    }

    async fn await_broker(&self) -> anyhow::Result<()> {
        let end = Instant::now() + START_DEADLINE;
        loop {
            match self.producer.begin(self.message(PROBE)).await {
                Ok(prepared) => {
                    prepared.rollback().await;
                    return Ok(());
                }
                Err(error) if Instant::now() >= end => {
                    bail!("the broker accepted no half message within {START_DEADLINE:?}: {error}")
                }
                Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Commits one order.
    pub async fn sell(&self, side: Side, order: u32) -> anyhow::Result<()> {
        let insert = sqlx::query(side.insert()).bind(order);
        match side {
            Side::Local => {
                let mut tx = self.pool.begin().await?;
                insert.execute(&mut *tx).await?;
                tx.commit().await?;
            }
            Side::Producer => {
                // If the final commit is not sent, the broker checks back, so the message is not lost.
                self.producer
                    .run(self.message(order), &self.pool, |tx| {
                        async move { insert.execute(&mut **tx).await.map(drop) }.boxed()
                    })
                    .await?;
            }
        }
        Ok(())
    }

    fn message(&self, order: u32) -> TransactionMessage {
        let payload = format!(r#"{{"orderId":{order},"userId":7,"amount":100}}"#);
        let message = TransactionMessage::new(self.topic.as_str(), "OrderPaid", payload);
        message.with_business_key(format!("order:{order}:paid"))
    }

    pub async fn close(mut self) -> anyhow::Result<()> {
        self.trigger.request();
        let ended = self.answering.join_next().await.context("the check-back service was not started")?;
        ended.context("the check-back service panicked")?;
        self.halves.close().await;
        self.pool.close().await;
        Ok(())
    }
}

impl Side {
    const fn insert(self) -> &'static str {
        match self {
            Self::Local => "INSERT INTO consign_bench_transaction_local (id, status) VALUES (?, 'PAID')",
            Self::Producer => {
                "INSERT INTO consign_bench_transaction_announced (id, status) VALUES (?, 'PAID')"
            }
        }
    }
}
