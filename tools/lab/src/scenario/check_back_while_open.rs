//! The broker checks back while the local transaction is open. The producer then commits and crashes.

use anyhow::ensure;
use consign_rocketmq::Resolution;

use crate::process::{Paid, Process, insert_order};
use crate::record::{Action, Actor};
use crate::transactional::{self, NaiveProducer, with_producer};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let producer = NaiveProducer::open(process).await?;
    if !process.first() {
        // A check-back would now find the order, but none comes.
        producer.expect_no_check_back(process, 1).await?;
        return transactional::consume(process).await;
    }

    let _half = producer.half(process, 1).await?;
    let mut tx = process.database.begin().await?;
    insert_order(&mut tx, Paid::order(1)).await?;
    process.record(Actor::Shop, Action::NotYetCommitted, 1);

    let mut answered = 0;
    // A busy broker may check back again before it has recorded the answer.
    while let Some(check_back) = producer.next_check_back(process).await? {
        let sql = "SELECT COUNT(*) FROM purchase_order WHERE id = ?";
        let found = process.database.number(sql, &[check_back.1.into()]).await?;
        ensure!(found == 0, "an uncommitted order was visible");
        // The order is not visible, so the naive code assumes a rollback.
        producer.answer(process, check_back, Resolution::Rollback).await?;
        answered += 1;
    }
    ensure!(answered > 0, "the broker sent no check-back");

    tx.commit().await?;
    process.record(Actor::Shop, Action::OrderCommitted, 1);
    // The broker would still accept a final commit, but the producer crashes before sending it.
    process.crash(Actor::Shop);
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let script = async {
        with_producer!(process, |producer| {
            let prepared = transactional::begin(process, &producer, 1).await?;
            let mut tx = transactional::open_order(process, 1).await?.into_sqlx();
            process.record(Actor::Shop, Action::NotYetCommitted, 1);
            transactional::wait_for_rollback_marker(process, 1).await?;
            ensure!(
                prepared.mark(&mut tx).await.is_err(),
                "the transaction inserted its marker although a rollback marker exists"
            );
            tx.rollback().await?;
        });
        process.record(Actor::Shop, Action::LocalRolledBack, 1);
        // The customer tries again.
        transactional::take_orders(process, [1]).await?;
        transactional::wait_until_verified(process).await
    };
    transactional::with_check_backs(process, Box::pin(script)).await?;
    transactional::consume(process).await
}
