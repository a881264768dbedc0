//! Setup for the consumer scenarios: paid orders, each with a message in the queue.

use std::sync::Arc;

use crate::pipeline::BeforeCommit;
use crate::process::{Paid, Process, insert_order};
use crate::record::{Action, Actor};

/// Commits the orders and publishes their messages. Does nothing after the first process run.
pub async fn fill(process: &Process, orders: impl IntoIterator<Item = i64>) -> anyhow::Result<()> {
    if !process.first() {
        return Ok(());
    }
    let queue = process.queue().await?;
    for order in orders {
        add_order(process, Paid::order(order)).await?;
        queue.send(&format!("message-{order}"), &Paid::order(order).body()).await?;
        process.record(Actor::Shop, Action::Confirmed, order);
    }
    Ok(())
}

pub async fn add_order(process: &Process, paid: Paid) -> anyhow::Result<()> {
    let mut tx = process.database.begin().await?;
    insert_order(&mut tx, paid).await?;
    tx.commit().await
}

/// Publishes a payment on a new connection and records the confirm.
pub async fn publish(process: &Process, actor: Actor, id: &str, paid: Paid) -> anyhow::Result<()> {
    process.queue().await?.send(id, &paid.body()).await?;
    process.record(actor, Action::Confirmed, paid.order_id);
    Ok(())
}

/// Returns a hook that crashes the process while the handler processes this order.
pub fn crash_at(process: &Process, order: i64) -> BeforeCommit {
    let process = process.clone();
    Arc::new(move |paid| {
        let process = process.clone();
        Box::pin(async move {
            if paid.order_id == order {
                process.crash(Actor::Consumer);
            }
        })
    })
}
