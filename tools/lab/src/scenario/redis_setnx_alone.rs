//! Redis `SET NX` is the only deduplication. The consumer crashes after setting a key, and later Redis is
//! flushed.

use crate::cache::Cache;
use crate::pipeline::{self, ConsumerSetup};
use crate::process::{Paid, Process};
use crate::record::{Action, Actor};
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=5).await?;
    let consumer = Consumer::open(process, Actor::Consumer).await?;
    let mut cache = Cache::open(&process.sandbox).await?;
    consumer.consume_marking_first(async |_, paid| cache.set_if_absent(&paid.key()).await).await?;
    flush_and_republish(process, &mut cache).await?;
    consumer.consume_marking_first(async |_, paid| cache.set_if_absent(&paid.key()).await).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=5).await?;
    let setup = ConsumerSetup { before_commit: backlog::crash_at(process, 3), ..ConsumerSetup::default() };
    pipeline::run(process, vec![], vec![setup]).await?;
    flush_and_republish(process, &mut Cache::open(&process.sandbox).await?).await?;
    pipeline::run(process, vec![], vec![ConsumerSetup::default()]).await
}

/// Flushes Redis and republishes the first message.
async fn flush_and_republish(process: &Process, cache: &mut Cache) -> anyhow::Result<()> {
    cache.flush().await?;
    process.record(Actor::Operator, Action::CacheFlushed, None);
    backlog::publish(process, Actor::Relay, "message-1", Paid::order(1)).await
}
