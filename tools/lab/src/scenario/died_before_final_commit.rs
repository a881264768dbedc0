//! The producer commits its local transaction and crashes before it commits the half message.

use consign_rocketmq::Resolution;

use crate::process::Process;
use crate::record::{Action, Actor};
use crate::transactional::{self, NaiveProducer, with_producer};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let producer = NaiveProducer::open(process).await?;
    if process.first() {
        for order in 1..=3 {
            let half = producer.half(process, order).await?;
            transactional::commit_order(process, order).await?;
            if order == 3 {
                process.crash(Actor::Shop);
            }
            producer.commit(process, half, order).await?;
        }
    }
    // The naive producer tracked commits in memory and lost them in the crash.
    let check_back = producer.check_back(process, 3).await?;
    producer.answer(process, check_back, Resolution::Rollback).await?;
    transactional::consume(process).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    if process.first() {
        transactional::take_orders(process, 1..=2).await?;
        commit_and_crash(process).await?;
    }
    transactional::with_check_backs(process, transactional::wait_until_verified(process)).await?;
    transactional::consume(process).await
}

/// Commits the third order's local transaction and crashes before committing its half message.
pub async fn commit_and_crash(process: &Process) -> anyhow::Result<()> {
    with_producer!(process, |producer| {
        let prepared = transactional::begin(process, &producer, 3).await?;
        let mut tx = transactional::open_order(process, 3).await?.into_sqlx();
        let _marked = prepared.mark(&mut tx).await?;
        tx.commit().await?;
        process.record(Actor::Shop, Action::EventCommitted, 3);
        process.crash(Actor::Shop);
    });
    Ok(())
}
