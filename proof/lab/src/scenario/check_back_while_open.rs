//! The broker checks back while the local transaction is open. The producer then commits and crashes.

use anyhow::ensure;
use consign_rocketmq::Resolution;

use crate::halves::{self, ByHand};
use crate::life::{Life, Paid, insert_order};
use crate::record::{Actor, What};

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    let by_hand = ByHand::open(life).await?;
    if !life.first() {
        // A check-back would now find the order, but none comes.
        by_hand.no_question(life, 1).await?;
        return halves::consume(life).await;
    }
    let _half = by_hand.half(life, 1).await?;
    let mut tx = life.database.begin().await?;
    insert_order(&mut tx, Paid::order(1)).await?;
    life.tell(Actor::Shop, What::NotYetCommitted, 1);
    let mut answered = 0;
    // A busy broker may check back again before it has recorded the answer.
    while let Some(question) = by_hand.question_soon(life).await? {
        let sql = "SELECT COUNT(*) FROM purchase_order WHERE id = ?";
        let found = life.database.number(sql, &[question.1.into()]).await?;
        ensure!(found == 0, "an uncommitted order was visible");
        // The order is not visible, so the naive code assumes a rollback.
        by_hand.answer(life, question, Resolution::Rollback).await?;
        answered += 1;
    }
    ensure!(answered > 0, "the broker sent no check-back");
    tx.commit().await?;
    life.tell(Actor::Shop, What::OrderCommitted, 1);
    // The broker would still accept a final commit, but the producer crashes before sending it.
    life.die(Actor::Shop);
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    let producer = halves::shipped(life).await?;
    let script = async {
        let prepared = halves::begin(life, &producer, 1).await?;
        let mut tx = halves::open_order(life, 1).await?;
        life.tell(Actor::Shop, What::NotYetCommitted, 1);
        halves::fenced(life, 1).await?;
        ensure!(prepared.mark(&mut tx).await.is_err(), "the transaction inserted its marker although a rollback marker exists");
        tx.rollback().await?;
        life.tell(Actor::Shop, What::LocalRolledBack, 1);
        // The customer tries again.
        halves::take_orders(life, [1]).await?;
        halves::all_found(life).await
    };
    halves::answering(life, Box::pin(script)).await?;
    halves::consume(life).await
}
