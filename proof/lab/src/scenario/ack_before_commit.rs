//! The consumer acknowledges a message and crashes before it commits the effect.

use crate::chain::{self, Consuming};
use crate::life::Life;
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let consumer = Consumer::open(life, Actor::Consumer).await?;
    while let Some((letter, paid)) = consumer.next().await? {
        consumer.ack(letter, paid).await?;
        consumer.crash_at(3, paid);
        consumer.award(paid).await?;
    }
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let consuming = Consuming { inside: backlog::die_at(life, 3), ..Consuming::default() };
    chain::run(life, vec![], vec![consuming]).await
}
