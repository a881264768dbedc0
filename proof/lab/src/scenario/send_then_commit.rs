//! The process sends a message and crashes before it commits the order.

use crate::chain::{self, Relaying};
use crate::life::{Life, Paid, insert_order};
use crate::record::{Actor, What};
use crate::scenario::commit_then_send::orders;
use crate::shop;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    let mailbox = life.mailbox().await?;
    for order in orders(life) {
        let paid = Paid::order(order);
        let mut tx = life.database.begin().await?;
        insert_order(&mut tx, paid).await?;
        mailbox.send(&format!("message-{order}"), &paid.body()).await?;
        life.tell(Actor::Shop, What::Confirmed, order);
        if order == 3 {
            life.tell(Actor::Shop, What::NotYetCommitted, order);
            life.die(Actor::Shop);
        }
        tx.commit().await?;
        life.tell(Actor::Shop, What::OrderCommitted, order);
    }
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    for order in orders(life) {
        let tx = shop::open_order(life, Paid::order(order)).await?;
        if order == 3 {
            life.tell(Actor::Shop, What::NotYetCommitted, order);
            life.die(Actor::Shop);
        }
        tx.commit().await?;
        life.tell(Actor::Shop, What::EventCommitted, order);
    }
    chain::run(life, vec![Relaying::default()], vec![]).await
}
