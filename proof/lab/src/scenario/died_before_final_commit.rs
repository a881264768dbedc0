//! The producer commits its local transaction and crashes before it commits the half message.

use consign_rocketmq::Resolution;

use crate::halves::{self, ByHand};
use crate::life::Life;
use crate::record::{Actor, What};

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    let by_hand = ByHand::open(life).await?;
    if life.first() {
        for order in 1..=3 {
            let half = by_hand.half(life, order).await?;
            halves::commit_order(life, order).await?;
            if order == 3 {
                life.die(Actor::Shop);
            }
            by_hand.commit(life, half, order).await?;
        }
    }
    // The naive producer tracked commits in memory and lost them in the crash.
    let question = by_hand.question(life, 3).await?;
    by_hand.answer(life, question, Resolution::Rollback).await?;
    halves::consume(life).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    if life.first() {
        halves::take_orders(life, 1..=2).await?;
        commit_and_die(life).await?;
    }
    halves::answering(life, halves::all_found(life)).await?;
    halves::consume(life).await
}

/// Commits the third order's local transaction and crashes before committing its half message.
pub async fn commit_and_die(life: &Life) -> anyhow::Result<()> {
    let producer = halves::shipped(life).await?;
    let prepared = halves::begin(life, &producer, 3).await?;
    let mut tx = halves::open_order(life, 3).await?;
    let _marked = prepared.mark(&mut tx).await?;
    tx.commit().await?;
    life.tell(Actor::Shop, What::EventCommitted, 3);
    life.die(Actor::Shop);
    Ok(())
}
