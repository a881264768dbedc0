//! Redis `SET NX` is the only deduplication. The consumer crashes after setting a key, and later Redis is
//! flushed.

use crate::chain::{self, Consuming};
use crate::life::{Life, Paid};
use crate::memory::Memory;
use crate::record::{Actor, What};
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let (consumer, mut memory) =
        (Consumer::open(life, Actor::Consumer).await?, Memory::open(&life.place).await?);
    consumer.consume_marking_first(async |_, paid| memory.set_if_absent(&paid.key()).await).await?;
    flush_and_republish(life, &mut memory).await?;
    consumer.consume_marking_first(async |_, paid| memory.set_if_absent(&paid.key()).await).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let consuming = Consuming { inside: backlog::die_at(life, 3), ..Consuming::default() };
    chain::run(life, vec![], vec![consuming]).await?;
    flush_and_republish(life, &mut Memory::open(&life.place).await?).await?;
    chain::run(life, vec![], vec![Consuming::default()]).await
}

/// Flushes Redis and republishes the first message.
async fn flush_and_republish(life: &Life, memory: &mut Memory) -> anyhow::Result<()> {
    memory.forget().await?;
    life.tell(Actor::Operator, What::MemoryLost, None);
    backlog::publish(life, Actor::Relay, "message-1", Paid::order(1)).await
}
