//! A second consumer joins the group and takes over a partition while the first has an open transaction.

use std::sync::Arc;

use anyhow::Context;
use tokio::sync::{Semaphore, SetOnce};

use crate::pipeline::{self, ConsumerSetup};
use crate::process::{Paid, Process, award};
use crate::record::{Action, Actor};
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

/// Either partition may move, so each needs an open transaction: these orders hash to different partitions, and
/// to different workers of consign's consumer.
const ORDERS: [i64; 2] = [1, 5];

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    fill(process).await?;
    let first = Consumer::open(process, Actor::Consumer).await?;
    let mut tx = process.database.begin().await?;
    let mut batch = Vec::new();
    for _ in ORDERS {
        let (delivery, paid) = first.next().await?.context("a record was not delivered")?;
        award(&mut tx, paid).await?;
        process.record(Actor::Consumer, Action::EffectOpen, paid.order_id);
        batch.push((delivery, paid));
    }
    process.record(Actor::OtherConsumer, Action::JoinedGroup, None);
    let second = Consumer::open(process, Actor::OtherConsumer).await?;
    let (again, moved) = second.next().await?.context("no partition moved to the second consumer")?;
    tx.commit().await?;
    for order in ORDERS {
        process.record(Actor::Consumer, Action::EffectCommitted, order);
    }
    second.award(moved).await?;
    second.ack(again, moved).await?;
    for (delivery, paid) in batch.into_iter().filter(|(_, paid)| paid.order_id != moved.order_id) {
        first.ack(delivery, paid).await?;
    }
    // The topic is consumed, so the second consumer leaves the group.
    second.next().await.map(drop)
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    fill(process).await?;
    let open = Arc::new(Semaphore::new(0));
    let moved = Arc::new(SetOnce::new());
    let opening = Arc::clone(&open);
    let waiting = Arc::clone(&moved);
    // The transactions stay open until the second consumer has received a record.
    let first = ConsumerSetup {
        before_commit: Arc::new(move |_| {
            opening.add_permits(1);
 let moved = Arc::clone(&waiting);
            Box::pin(async move { *moved.wait().await })
        }),
        ..ConsumerSetup::default()
    };
    let on_read = Arc::new(move |_| moved.set(()).unwrap_or_default());
    let second = ConsumerSetup { actor: Actor::OtherConsumer, on_read, ..ConsumerSetup::default() };
    let join = Box::pin(async {
        drop(open.acquire_many(2).await?);
        process.record(Actor::OtherConsumer, Action::JoinedGroup, None);
        pipeline::run(process, vec![], vec![second]).await
    });
    pipeline::run_with(process, vec![], vec![first], join).await
}

/// The orders belong to different users, so that their transactions do not wait for each other's locks.
async fn fill(process: &Process) -> anyhow::Result<()> {
    let second = Paid { user_id: 9, ..Paid::order(ORDERS[1]) };
    process.database.execute("INSERT INTO points_account (user_id, points) VALUES (9, 0)", &[]).await?;
    backlog::fill(process, [ORDERS[0]]).await?;
    backlog::add_order(process, second).await?;
    backlog::publish(process, Actor::Shop, &format!("message-{}", ORDERS[1]), second).await
}
