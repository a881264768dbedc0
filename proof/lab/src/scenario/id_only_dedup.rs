//! A known key arrives with different content, but the consumer compares only keys.

use crate::chain::{self, Consuming};
use crate::life::{AMOUNT, Life, Paid};
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    fill(life).await?;
    let consumer = Consumer::open(life, Actor::Consumer).await?;
    while let Some((letter, paid)) = consumer.next().await? {
        consumer.award_once(&paid.key(), paid).await?;
        consumer.ack(letter, paid).await?;
    }
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    fill(life).await?;
    chain::run(life, vec![], vec![Consuming::default()]).await
}

/// Publishes three orders, then a corrected amount for the second under the same key.
async fn fill(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=3).await?;
    let corrected = Paid { amount: AMOUNT + 150, ..Paid::order(2) };
    let sql = "UPDATE purchase_order SET amount = ? WHERE id = ?";
    life.database.execute(sql, &[corrected.amount.into(), corrected.order_id.into()]).await?;
    backlog::publish(life, Actor::Shop, "message-2-corrected", corrected).await
}
