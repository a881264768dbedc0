//! The order is committed, then its message is sent; the process dies in between.

use crate::chain::{self, Relaying};
use crate::life::{Life, Paid};
use crate::record::{Actor, What};
use crate::scenario::backlog;
use crate::shop;

/// Five orders come, and the service dies behind the third.
pub fn orders(life: &Life) -> std::ops::RangeInclusive<i64> {
    if life.first() { 1..=3 } else { 4..=5 }
}

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    let mailbox = life.mailbox().await?;
    for order in orders(life) {
        let paid = Paid::order(order);
        backlog::add_order(life, paid).await?;
        life.tell(Actor::Shop, What::OrderCommitted, order);
        if order == 3 {
            life.die(Actor::Shop);
        }
        mailbox.send(&format!("message-{order}"), &paid.body()).await?;
        life.tell(Actor::Shop, What::Confirmed, order);
    }
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    shop::take_orders(life, orders(life)).await?;
    life.die(Actor::Shop);
    chain::run(life, vec![Relaying::default()], vec![]).await
}
