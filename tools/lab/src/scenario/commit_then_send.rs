//! The process commits an order and crashes before it sends the message.

use crate::pipeline::{self, RelaySetup};
use crate::process::{Paid, Process};
use crate::record::{Action, Actor};
use crate::scenario::backlog;
use crate::shop;

/// Returns this run's share of five orders. The first run crashes at the third.
pub fn orders(process: &Process) -> std::ops::RangeInclusive<i64> {
    if process.first() { 1..=3 } else { 4..=5 }
}

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let queue = process.queue().await?;
    for order in orders(process) {
        let paid = Paid::order(order);
        backlog::add_order(process, paid).await?;
        process.record(Actor::Shop, Action::OrderCommitted, order);
        if order == 3 {
            process.crash(Actor::Shop);
        }
        queue.send(&format!("message-{order}"), &paid.body()).await?;
        process.record(Actor::Shop, Action::Confirmed, order);
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    shop::take_orders(process, orders(process)).await?;
    process.crash(Actor::Shop);
    pipeline::run(process, vec![RelaySetup::default()], vec![]).await
}
