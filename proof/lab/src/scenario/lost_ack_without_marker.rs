//! The consumer commits an effect and crashes before the ack. It keeps no deduplication record.

use crate::chain::{self, Consuming, Deaths};
use crate::life::Life;
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let consumer = Consumer::open(life, Actor::Consumer).await?;
    while let Some((letter, paid)) = consumer.next().await? {
        consumer.award(paid).await?;
        consumer.crash_at(3, paid);
        consumer.ack(letter, paid).await?;
    }
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let consuming = Consuming { deaths: Deaths::before_ack(3, 1), ..Consuming::default() };
    chain::run(life, vec![], vec![consuming]).await
}
