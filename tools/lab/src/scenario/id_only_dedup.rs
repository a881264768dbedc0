//! A known key arrives with different content, but the consumer compares only keys.

use crate::pipeline::{self, ConsumerSetup};
use crate::process::{AMOUNT, Paid, Process};
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    fill(process).await?;
    let consumer = Consumer::open(process, Actor::Consumer).await?;
    while let Some((delivery, paid)) = consumer.next().await? {
        consumer.award_once(&paid.key(), paid).await?;
        consumer.ack(delivery, paid).await?;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    fill(process).await?;
    pipeline::run(process, vec![], vec![ConsumerSetup::default()]).await
}

/// Publishes three orders, then a corrected amount for the second under the same key.
async fn fill(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=3).await?;
    let corrected = Paid { amount: AMOUNT + 150, ..Paid::order(2) };
    let sql = "UPDATE purchase_order SET amount = ? WHERE id = ?";
    process.database.execute(sql, &[corrected.amount.into(), corrected.order_id.into()]).await?;
    backlog::publish(process, Actor::Shop, "message-2-corrected", corrected).await
}
