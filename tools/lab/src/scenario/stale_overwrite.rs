//! Two versions of an order arrive out of order, and the older one overwrites the newer.

use crate::pipeline::{self, ConsumerSetup, Effect};
use crate::process::{AMOUNT, Paid, Process};
use crate::record::{Action, Actor};
use crate::scenario::backlog;
use crate::scenario::consumer::{Consumer, INSERT_MARKER};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    fill(process).await?;
    let consumer = Consumer::open(process, Actor::Consumer).await?;
    while let Some((delivery, paid)) = consumer.next().await? {
        let mut tx = process.database.begin().await?;
        tx.execute(INSERT_MARKER, &[delivery.id.as_str().into()]).await?;
        tx.execute("DELETE FROM order_copy WHERE order_id = ?", &[paid.order_id.into()]).await?;
        let sql = "INSERT INTO order_copy (order_id, amount, version) VALUES (?, ?, ?)";
        tx.execute(sql, &[paid.order_id, paid.amount, paid.version].map(Into::into)).await?;
        tx.commit().await?;
        process.record(Actor::Consumer, Action::EffectCommitted, paid.order_id);
        consumer.ack(delivery, paid).await?;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    fill(process).await?;
    let setup = ConsumerSetup { effect: Effect::Copy, ..ConsumerSetup::default() };
    pipeline::run(process, vec![], vec![setup]).await
}

/// Publishes version 2 of an order, then version 1.
async fn fill(process: &Process) -> anyhow::Result<()> {
    let first = Paid::order(1);
    let second = Paid { version: 2, amount: AMOUNT + 150, ..Paid::order(1) };
    backlog::add_order(process, second).await?;
    backlog::publish(process, Actor::Relay, "message-1-second", second).await?;
    backlog::publish(process, Actor::Relay, "message-1-first", first).await
}
