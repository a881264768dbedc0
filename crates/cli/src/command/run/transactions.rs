//! Answers RocketMQ's transaction checks while the relays run.
//!
//! A producer sends a *half message* before its database transaction, and RocketMQ hides it until the producer
//! reports the result. If no report arrives, the broker asks. The checker answers from the transaction's marker in
//! the database.

use std::sync::Arc;

use anyhow::Context;
use consign::metrics::counters;
use consign::shutdown::Shutdown;
use consign::transaction::service::{ServiceSettings, ServiceTotals, TransactionService};
use consign_broker::rocketmq::{RocketMqHalves, RocketMqLedger};
use consign_core::transaction::marker::MarkerStore;
use tokio::task::JoinHandle;

use consign_config::parts::rocketmq;
use consign_config::{Config, DestinationConfig, TransactionConfig};

/// The running transaction checker.
pub struct CheckService {
    running: JoinHandle<ServiceTotals>,
    /// The client that receives the broker's checks.
    halves: Arc<RocketMqHalves>,
}

/// Starts the transaction checker, or returns `None` if the config has no `[transaction]` section.
pub async fn start<M: MarkerStore + 'static>(
    config: &Config,
    markers: impl FnOnce(&TransactionConfig) -> M,
    shutdown: Shutdown,
) -> anyhow::Result<Option<CheckService>> {
    let Some(transaction) = &config.transaction else { return Ok(None) };
    let name = &transaction.destination;
    let Some(DestinationConfig::RocketMq(cluster)) = config.destinations.get(name) else {
        anyhow::bail!("transaction.destination {name} is not of type rocketmq");
    };

    let halves = rocketmq::halves(cluster, transaction)
        .await
        .context("cannot create the RocketMQ client for transaction messages")?;
    // The ledger looks up committed messages in their topics, so that lost ones are resent. It needs name servers.
    let ledger = rocketmq::admin(cluster)?.map(RocketMqLedger::new);

    let halves = Arc::new(halves);
    let service = TransactionService {
        markers: markers(transaction),
        broker: Arc::clone(&halves),
        ledger,
        settings: ServiceSettings {
            spans: transaction.spans,
            repair_every: transaction.repair_every,
            send_again: transaction.send_again,
            ..ServiceSettings::default()
        },
    };

    tracing::info!(
        topics = ?transaction.topics, store = transaction.store.as_str(),
        "answering transaction checks"
    );
    Ok(Some(CheckService { running: tokio::spawn(service.run(shutdown)), halves }))
}

/// Runs `work` and the transaction checker until both have ended.
///
/// Fails immediately if the checker panics: a process that looks healthy but answers no checks would lose
/// messages after a few minutes. Unfinished work is recovered when its leases expire.
pub async fn run_alongside<T>(
    checker: Option<CheckService>,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let Some(CheckService { running, halves }) = checker else { return work.await };
    let (ended, totals) = run_together(work, running).await?;
    halves.close().await;
    tracing::info!(totals = counters(&totals), "stopped answering transaction checks");
    Ok(ended)
}

async fn run_together<T, S>(
    work: impl Future<Output = anyhow::Result<T>>,
    service: JoinHandle<S>,
) -> anyhow::Result<(T, S)> {
    let service = async { service.await.context("the transaction checker panicked") };
    tokio::try_join!(work, service)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the relay would keep running, and its log would show no problem.
    #[tokio::test]
    async fn a_panic_in_the_checker_ends_the_other_work() {
        let service = tokio::spawn(async { panic!("a query broke an invariant") });

        let ended = run_together(std::future::pending::<anyhow::Result<()>>(), service).await;

        let error = ended.map(|((), ())| ()).unwrap_err();
        assert!(error.to_string().contains("the transaction checker panicked"), "{error}");
    }

    #[tokio::test]
    async fn a_normal_shutdown_waits_for_the_work_and_the_checker() {
        let service = tokio::spawn(async { 7 });

        let ended = run_together(async { Ok("drained") }, service).await;

        assert_eq!(ended.unwrap(), ("drained", 7));
    }
}
