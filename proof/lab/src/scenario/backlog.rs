//! Setup for the consumer scenarios: paid orders, each with a message in the queue.

use std::sync::Arc;

use crate::chain::Inside;
use crate::life::{Life, Paid, insert_order};
use crate::record::{Actor, What};

/// Commits the orders and publishes their messages. Does nothing after the first process run.
pub async fn fill(life: &Life, orders: impl IntoIterator<Item = i64>) -> anyhow::Result<()> {
    if !life.first() {
        return Ok(());
    }
    let mailbox = life.mailbox().await?;
    for order in orders {
        add_order(life, Paid::order(order)).await?;
        mailbox.send(&format!("message-{order}"), &Paid::order(order).body()).await?;
        life.tell(Actor::Shop, What::Confirmed, order);
    }
    Ok(())
}

pub async fn add_order(life: &Life, paid: Paid) -> anyhow::Result<()> {
    let mut tx = life.database.begin().await?;
    insert_order(&mut tx, paid).await?;
    tx.commit().await
}

/// Publishes a payment on a new connection and records the confirm.
pub async fn publish(life: &Life, actor: Actor, id: &str, paid: Paid) -> anyhow::Result<()> {
    life.mailbox().await?.send(id, &paid.body()).await?;
    life.tell(actor, What::Confirmed, paid.order_id);
    Ok(())
}

/// Returns a hook that crashes the process while the handler processes this order.
pub fn die_at(life: &Life, order: i64) -> Inside {
    let life = life.clone();
    Arc::new(move |paid| {
        let life = life.clone();
        Box::pin(async move {
            if paid.order_id == order {
                life.die(Actor::Consumer);
            }
        })
    })
}
