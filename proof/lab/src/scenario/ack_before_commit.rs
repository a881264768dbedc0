//! The message is acknowledged before its effect is committed; the consumer dies in between.

use crate::chain::{self, Consuming};
use crate::life::{Life, Paid, award};
use crate::record::{Actor, What};
use crate::scenario::backlog;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let mailbox = life.mailbox().await?;
    while let Some(letter) = mailbox.next().await? {
        let paid = Paid::read(&letter.body)?;
        life.tell(Actor::Consumer, What::Delivered, paid.order_id);
        mailbox.ack(letter).await?;
        life.tell(Actor::Consumer, What::Acknowledged, paid.order_id);
        if paid.order_id == 3 {
            life.die(Actor::Consumer);
        }
        let mut tx = life.database.begin().await?;
        award(&mut tx, paid).await?;
        tx.commit().await?;
        life.tell(Actor::Consumer, What::EffectCommitted, paid.order_id);
    }
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let consuming = Consuming { inside: backlog::die_at(life, 3), ..Consuming::default() };
    chain::run(life, vec![], vec![consuming]).await
}
