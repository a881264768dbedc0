//! A consumer acknowledges after each batch of ten messages, and crashes three times just before the ack.

use crate::chain::{self, Consuming, Deaths};
use crate::life::Life;
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

const BATCH: usize = 10;
const CRASHES: u32 = 3;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=10).await?;
    let consumer = Consumer::open(life, Actor::Consumer).await?;
    let mut batch = Vec::new();
    while batch.len() < BATCH {
        let Some((letter, paid)) = consumer.next().await? else { break };
        consumer.award(paid).await?;
        batch.push((letter, paid));
    }
    life.die_often(Actor::Consumer, CRASHES);
    for (letter, paid) in batch {
        consumer.ack(letter, paid).await?;
    }
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=10).await?;
    let deaths = Deaths::before_ack(1, CRASHES);
    chain::run(life, vec![], vec![Consuming { batch: BATCH, deaths, ..Consuming::default() }]).await
}
