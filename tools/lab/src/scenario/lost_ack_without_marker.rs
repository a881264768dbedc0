//! The consumer commits an effect and crashes before the ack. It keeps no deduplication record.

use crate::pipeline::{self, ConsumerSetup, Crashes};
use crate::process::Process;
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=5).await?;
    let consumer = Consumer::open(process, Actor::Consumer).await?;
    while let Some((delivery, paid)) = consumer.next().await? {
        consumer.award(paid).await?;
        consumer.crash_at(3, paid);
        consumer.ack(delivery, paid).await?;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=5).await?;
    let setup = ConsumerSetup { crashes: Crashes::before_ack(3, 1), ..ConsumerSetup::default() };
    pipeline::run(process, vec![], vec![setup]).await
}
