//! The producer is down until the broker runs out of check-backs and discards the half message.

use anyhow::ensure;

use crate::halves::{self, ByHand};
use crate::life::Life;
use crate::record::Actor;
use crate::scenario::died_before_final_commit;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    if life.first() {
        let by_hand = ByHand::open(life).await?;
        let _half = by_hand.half(life, 3).await?;
        halves::commit_order(life, 3).await?;
        life.die(Actor::Shop);
    }
    halves::given_up(life, &halves::message_id(life, 3), 3).await?;
    // The producer could now answer correctly from the orders table, but no check-back comes.
    let by_hand = ByHand::open(life).await?;
    by_hand.no_question(life, 3).await?;
    halves::consume(life).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    if life.first() {
        return died_before_final_commit::commit_and_die(life).await;
    }
    let keys = life.database.rows("SELECT 3, transaction_key FROM consign_transaction").await?;
    ensure!(keys.len() == 1, "expected exactly one row in consign_transaction");
    halves::given_up(life, &keys[0].1, keys[0].0).await?;
    halves::answering(life, halves::all_found(life)).await?;
    halves::consume(life).await
}
