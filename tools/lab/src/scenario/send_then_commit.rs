//! The process sends a message and crashes before it commits the order.

use crate::pipeline::{self, RelaySetup};
use crate::process::{Paid, Process, insert_order};
use crate::record::{Action, Actor};
use crate::scenario::commit_then_send::orders;
use crate::shop;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let queue = process.queue().await?;
    for order in orders(process) {
        let paid = Paid::order(order);
        let mut tx = process.database.begin().await?;
        insert_order(&mut tx, paid).await?;
        queue.send(&format!("message-{order}"), &paid.body()).await?;
        process.record(Actor::Shop, Action::Confirmed, order);
        if order == 3 {
            process.record(Actor::Shop, Action::NotYetCommitted, order);
            process.crash(Actor::Shop);
        }
        tx.commit().await?;
        process.record(Actor::Shop, Action::OrderCommitted, order);
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    for order in orders(process) {
        let tx = shop::open_order(process, Paid::order(order)).await?;
        if order == 3 {
            process.record(Actor::Shop, Action::NotYetCommitted, order);
            process.crash(Actor::Shop);
        }
        tx.commit().await?;
        process.record(Actor::Shop, Action::EventCommitted, order);
    }
    pipeline::run(process, vec![RelaySetup::default()], vec![]).await
}
