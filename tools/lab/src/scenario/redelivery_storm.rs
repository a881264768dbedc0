//! A consumer acknowledges after each batch of ten messages, and crashes three times just before the ack.

use crate::pipeline::{self, ConsumerSetup, Crashes};
use crate::process::Process;
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

const BATCH: usize = 10;
const CRASHES: u32 = 3;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=10).await?;
    let consumer = Consumer::open(process, Actor::Consumer).await?;
    let mut batch = Vec::new();
    while batch.len() < BATCH {
        let Some((delivery, paid)) = consumer.next().await? else { break };
        consumer.award(paid).await?;
        batch.push((delivery, paid));
    }
    process.crash_in_runs(Actor::Consumer, CRASHES);
    for (delivery, paid) in batch {
        consumer.ack(delivery, paid).await?;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=10).await?;
    let crashes = Crashes::before_ack(1, CRASHES);
    pipeline::run(process, vec![], vec![ConsumerSetup { batch: BATCH, crashes, ..ConsumerSetup::default() }])
        .await
}
