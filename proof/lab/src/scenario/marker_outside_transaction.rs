//! The consumer commits its deduplication marker separately and crashes before it applies the effect.

use crate::life::Life;
use crate::record::{Actor, What};
use crate::scenario::backlog;
use crate::scenario::consumer::{Consumer, INSERT_MARKER};

pub use super::ack_before_commit::consign;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let consumer = Consumer::open(life, Actor::Consumer).await?;
    while let Some((letter, paid)) = consumer.next().await? {
        if life.database.execute(INSERT_MARKER, &[letter.id.as_str().into()]).await.is_err() {
            life.tell(Actor::Consumer, What::TakenForRepeat, paid.order_id);
            consumer.ack(letter, paid).await?;
            continue;
        }
        life.tell(Actor::Consumer, What::MarkerStored, paid.order_id);
        consumer.crash_at(3, paid);
        consumer.award(paid).await?;
        consumer.ack(letter, paid).await?;
    }
    Ok(())
}
