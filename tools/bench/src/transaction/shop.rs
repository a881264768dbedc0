//! The sample service whose transactions are measured.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use consign::shutdown::{ShutdownTrigger, shutdown};
use consign::transaction::service::{ServiceSettings, ServiceTotals, TransactionService};
use consign::transaction::{LocalMarkers, MarkerKeeping, StoreName, TransactionMessage, TransactionProducer};
use consign_broker::rocketmq::{RocketMqHalves, RocketMqLedger};
use consign_config::parts;
use consign_store::TransactionMarkers;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sqlx::pool::PoolOptions;
use sqlx::{AssertSqlSafe, Pool};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::scratch::{ANNOUNCED, LOCAL, Scratch};
use crate::database::on_server;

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

/// Commits one order. A closure, because the types of the producer and the pool depend on the database.
type Sell = Box<dyn Fn(Side, u32) -> BoxFuture<'static, anyhow::Result<()>> + Send + Sync>;

/// A producer, and the task that answers the broker's check-backs for it.
pub struct Shop {
    pub sell: Sell,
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
        let settings = ServiceSettings { spans, forget_every: NEVER, ..ServiceSettings::default() };
        let (trigger, asked) = shutdown();
        let mut answering = JoinSet::new();
        let topic = scratch.topic.clone();
        let id = scratch.database.either("?", "$1");

        let sell: Sell = on_server!(scratch.database, |store, pool| {
            let markers = TransactionMarkers::new(store.clone(), StoreName::new("consign-bench")?, keeping);
            let broker = Arc::clone(&halves);
            let ledger = None::<RocketMqLedger>;
            answering
                .spawn(TransactionService { markers: markers.clone(), broker, ledger, settings }.run(asked));
            let producer = TransactionProducer::new(markers, Arc::clone(&halves), spans);
            await_broker(&producer, &topic).await?;

            let pool = service_pool(pool, connections);
            let shared = Arc::new((producer, pool, topic));
            Box::new(move |side, order| {
                let shared = Arc::clone(&shared);
                Box::pin(async move {
                    let (producer, pool, topic) = &*shared;
                    let table = if side == Side::Local { LOCAL } else { ANNOUNCED };
                    let insert = format!("INSERT INTO {table} (id, status) VALUES ({id}, 'PAID')");
                    let insert = sqlx::query(AssertSqlSafe(insert)).bind(i64::from(order));
                    if side == Side::Local {
                        let mut tx = pool.begin().await?;
                        insert.execute(&mut *tx).await?;
                        return Ok(tx.commit().await?);
                    }
                    // If the final commit is not sent, the broker checks back, so the message is not lost.
                    let run = producer.run(message(topic, order), pool, |tx| {
                        async move { insert.execute(&mut **tx).await.map(drop) }.boxed()
                    });
                    Ok(run.await.map(drop)?)
                })
            })
        });
        Ok(Self { sell, halves, trigger, answering })
    }

    pub async fn close(mut self) -> anyhow::Result<()> {
        self.trigger.request();
        let ended = self.answering.join_next().await.context("the check-back service was not started")?;
        ended.context("the check-back service panicked")?;
        self.halves.close().await;
        Ok(())
    }
}

/// Returns a pool like a service's. The store's own pool would send a ROLLBACK after every use.
fn service_pool<D: sqlx::Database>(beside: &Pool<D>, connections: u32) -> Pool<D> {
    let options = PoolOptions::new().max_connections(connections).min_connections(connections);
    options.test_before_acquire(false).connect_lazy_with((*beside.connect_options()).clone())
}

async fn await_broker<M: LocalMarkers + 'static>(
    producer: &TransactionProducer<M, RocketMqHalves>,
    topic: &str,
) -> anyhow::Result<()> {
    let end = Instant::now() + START_DEADLINE;
    loop {
        match producer.begin(message(topic, PROBE)).await {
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

fn message(topic: &str, order: u32) -> TransactionMessage {
    let payload = format!(r#"{{"orderId":{order},"userId":7,"amount":100}}"#);
    TransactionMessage::new(topic, "OrderPaid", payload).with_business_key(format!("order:{order}:paid"))
}
