//! The process commits an order and crashes before it sends the message.

use crate::chain::{self, Relaying};
use crate::life::{Life, Paid};
use crate::record::{Actor, What};
use crate::scenario::backlog;
use crate::shop;

/// Returns this run's share of five orders. The first run crashes at the third.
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
