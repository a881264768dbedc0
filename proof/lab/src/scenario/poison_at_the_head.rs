//! A poison message is requeued at the head of the queue forever and blocks all other messages.

use crate::chain::{self, Consuming};
use crate::life::{Life, Paid, award};
use crate::record::{Actor, What};
use crate::scenario::backlog;

/// Number of deliveries after which the queue counts as blocked.
const DELIVERIES: u32 = 60;
/// Number of deliveries to show in the timeline.
const RECORDED: u32 = 3;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    fill(life).await?;
    let mailbox = life.mailbox().await?;
    for delivery in 1..=DELIVERIES {
        let Some(letter) = mailbox.next().await? else { return Ok(()) };
        let paid = Paid::read(&letter.body)?;
        let tell = |what| {
            if delivery <= RECORDED {
                life.tell(Actor::Consumer, what, paid.order_id);
            }
        };
        tell(What::Delivered);
        let mut tx = life.database.begin().await?;
        if award(&mut tx, paid).await.is_err() {
            drop(tx);
            tell(What::Failed);
            mailbox.requeue(letter).await?;
            tell(What::Requeued);
            continue;
        }
        tx.commit().await?;
        tell(What::EffectCommitted);
        mailbox.ack(letter).await?;
        tell(What::Acknowledged);
    }
    life.tell(Actor::Consumer, What::StillBlocked, None);
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    fill(life).await?;
    chain::run(life, vec![], vec![Consuming::default()]).await?;
    life.until("SELECT COUNT(*) FROM consign_dead_delivery").await?;
    life.tell(Actor::Consumer, What::PutAside, 1);
    Ok(())
}

/// The first order belongs to a user without an account, so its handler always fails.
async fn fill(life: &Life) -> anyhow::Result<()> {
    let poison = Paid { user_id: 8, ..Paid::order(1) };
    backlog::add_order(life, poison).await?;
    backlog::publish(life, Actor::Shop, "message-1", poison).await?;
    backlog::fill(life, 2..=5).await
}
