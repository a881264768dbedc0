//! Five messages are handled concurrently. The last finishes first, and its ack also covers the other four.

use crate::pipeline::{self, ConsumerSetup};
use crate::process::Process;
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=5).await?;
    let consumer = Consumer::open(process, Actor::Consumer).await?;
    let mut batch = Vec::new();
    while batch.len() < 5 {
        let Some(delivery) = consumer.next().await? else { break };
        batch.push(delivery);
    }
    let Some(&(_, paid)) = batch.last() else { return Ok(()) };

    consumer.award(paid).await?;
    // Simulates a cumulative ack: `basic.ack` with `multiple`, or a committed offset.
    for (delivery, paid) in batch {
        consumer.ack(delivery, paid).await?;
    }
    // The other four messages are still being handled.
    process.crash(Actor::Consumer);
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=5).await?;
    let setup =
        ConsumerSetup { batch: 5, before_commit: backlog::crash_at(process, 5), ..ConsumerSetup::default() };
    pipeline::run(process, vec![], vec![setup]).await
}
