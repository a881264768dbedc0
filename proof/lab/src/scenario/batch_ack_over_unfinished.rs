//! Five messages are handled concurrently. The last finishes first, and its ack also covers the other four.

use crate::chain::{self, Consuming};
use crate::life::Life;
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let consumer = Consumer::open(life, Actor::Consumer).await?;
    let mut batch = Vec::new();
    while batch.len() < 5 {
        let Some(delivery) = consumer.next().await? else { break };
        batch.push(delivery);
    }
    let Some(&(_, paid)) = batch.last() else { return Ok(()) };

    consumer.award(paid).await?;
    // Simulates a cumulative ack: `basic.ack` with `multiple`, or a committed offset.
    for (letter, paid) in batch {
        consumer.ack(letter, paid).await?;
    }
    // The other four messages are still being handled.
    life.die(Actor::Consumer);
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let consuming = Consuming { batch: 5, inside: backlog::die_at(life, 5), ..Consuming::default() };
    chain::run(life, vec![], vec![consuming]).await
}
