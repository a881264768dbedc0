//! Two versions of an order arrive out of order, and the older one overwrites the newer.

use crate::chain::{self, Consuming, Effect};
use crate::life::{AMOUNT, Life, Paid};
use crate::record::{Actor, What};
use crate::scenario::backlog;
use crate::scenario::consumer::{Consumer, INSERT_MARKER};

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    fill(life).await?;
    let consumer = Consumer::open(life, Actor::Consumer).await?;
    while let Some((letter, paid)) = consumer.next().await? {
        let mut tx = life.database.begin().await?;
        tx.execute(INSERT_MARKER, &[letter.id.as_str().into()]).await?;
        tx.execute("DELETE FROM order_copy WHERE order_id = ?", &[paid.order_id.into()]).await?;
        let sql = "INSERT INTO order_copy (order_id, amount, version) VALUES (?, ?, ?)";
        tx.execute(sql, &[paid.order_id, paid.amount, paid.version].map(Into::into)).await?;
        tx.commit().await?;
        life.tell(Actor::Consumer, What::EffectCommitted, paid.order_id);
        consumer.ack(letter, paid).await?;
    }
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    fill(life).await?;
    let consuming = Consuming { effect: Effect::Copy, ..Consuming::default() };
    chain::run(life, vec![], vec![consuming]).await
}

/// Publishes version 2 of an order, then version 1.
async fn fill(life: &Life) -> anyhow::Result<()> {
    let (first, second) = (Paid::order(1), Paid { version: 2, amount: AMOUNT + 150, ..Paid::order(1) });
    backlog::add_order(life, second).await?;
    backlog::publish(life, Actor::Relay, "message-1-second", second).await?;
    backlog::publish(life, Actor::Relay, "message-1-first", first).await
}
