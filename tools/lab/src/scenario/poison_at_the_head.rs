//! A poison message is requeued at the head of the queue forever and blocks all other messages.

use crate::pipeline::{self, ConsumerSetup};
use crate::process::{Paid, Process, award};
use crate::record::{Action, Actor};
use crate::scenario::backlog;

/// Number of deliveries after which the queue counts as blocked.
const DELIVERIES: u32 = 60;
/// Number of deliveries to show in the timeline.
const RECORDED: u32 = 3;
pub const POISON_ID: &str = "message-1";

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    fill(process).await?;
    let queue = process.queue().await?;
    for attempt in 1..=DELIVERIES {
        let Some(delivery) = queue.next().await? else { return Ok(()) };
        let paid = Paid::read(&delivery.body)?;
        let record = |action| {
            if attempt <= RECORDED {
                process.record(Actor::Consumer, action, paid.order_id);
            }
        };
        record(Action::Delivered);

        let mut tx = process.database.begin().await?;
        if award(&mut tx, paid).await.is_err() {
            drop(tx);
            record(Action::Failed);
            queue.requeue(delivery).await?;
            record(Action::Requeued);
            continue;
        }
        tx.commit().await?;
        record(Action::EffectCommitted);
        queue.ack(delivery).await?;
        record(Action::Acknowledged);
    }

    process.record(Actor::Consumer, Action::StillBlocked, None);
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    fill(process).await?;
    pipeline::run(process, vec![], vec![ConsumerSetup::default()]).await?;
    process.until("SELECT COUNT(*) FROM consign_dead_delivery").await?;
    process.record(Actor::Consumer, Action::DeadLettered, 1);
    Ok(())
}

/// The first order belongs to a user without an account, so its handler always fails.
pub async fn fill(process: &Process) -> anyhow::Result<()> {
    let poison = Paid { user_id: 8, ..Paid::order(1) };
    backlog::add_order(process, poison).await?;
    backlog::publish(process, Actor::Shop, POISON_ID, poison).await?;
    backlog::fill(process, 2..=5).await
}
