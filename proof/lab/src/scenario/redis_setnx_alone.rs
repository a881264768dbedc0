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
    consume(life, &consumer, &mut memory).await?;
    flush_and_republish(life, &mut memory).await?;
    consume(life, &consumer, &mut memory).await
}

async fn consume(life: &Life, consumer: &Consumer<'_>, memory: &mut Memory) -> anyhow::Result<()> {
    while let Some((letter, paid)) = consumer.next().await? {
        if !memory.set_if_absent(&paid.key()).await? {
            life.tell(Actor::Consumer, What::TakenForRepeat, paid.order_id);
            consumer.ack(letter, paid).await?;
            continue;
        }
        life.tell(Actor::Consumer, What::MarkerStored, paid.order_id);
        consumer.crash_at(3, paid);
        consumer.award(paid).await?;
        consumer.ack(letter, paid).await?;
    }
    Ok(())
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
    life.mailbox().await?.send("message-1", &Paid::order(1).body()).await?;
    life.tell(Actor::Relay, What::Confirmed, 1);
    Ok(())
}
