//! The consumer acknowledges a message and crashes before it commits the effect.

use crate::pipeline::{self, ConsumerSetup};
use crate::process::Process;
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=5).await?;
    let consumer = Consumer::open(process, Actor::Consumer).await?;
    while let Some((delivery, paid)) = consumer.next().await? {
        consumer.ack(delivery, paid).await?;
        consumer.crash_at(3, paid);
        consumer.award(paid).await?;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=5).await?;
    let setup = ConsumerSetup { before_commit: backlog::crash_at(process, 3), ..ConsumerSetup::default() };
    pipeline::run(process, vec![], vec![setup]).await
}
