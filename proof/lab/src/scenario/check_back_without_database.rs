//! The local transaction has committed, but the instance that gets the check-back cannot reach the database.

use anyhow::ensure;
use consign_rocketmq::Resolution;

use crate::halves::{self, ByHand};
use crate::life::Life;
use crate::place::DeadEnd;
use crate::record::{Actor, What};
use crate::scenario::died_before_final_commit;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    let by_hand = ByHand::open(life).await?;
    if life.first() {
        let _half = by_hand.half(life, 3).await?;
        halves::commit_order(life, 3).await?;
        life.die(Actor::Shop);
    }
    let dead_end = DeadEnd::open(&life.place).await?;
    life.tell(Actor::Operator, What::DatabaseAway, None);
    let question = by_hand.question(life, 3).await?;
    let sql = "SELECT COUNT(*) FROM purchase_order WHERE id = ?";
    // The flaw: a database error is treated as "no such order".
    let found = dead_end.database.number(sql, &[question.1.into()]).await.unwrap_or(0);
    let end = if found > 0 { Resolution::Commit } else { Resolution::Rollback };
    by_hand.answer(life, question, end).await?;
    halves::consume(life).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    if life.first() {
        return died_before_final_commit::commit_and_die(life).await;
    }
    let dead_end = DeadEnd::open(&life.place).await?;
    life.tell(Actor::Operator, What::DatabaseAway, None);
    let left_open = halves::answering_until(life, &dead_end.database, What::LeftOpen).await?;
    ensure!(left_open, "no check-back was left unanswered while the database was unavailable");
    life.tell(Actor::Operator, What::DatabaseBack, None);
    halves::answering(life, halves::all_found(life)).await?;
    halves::consume(life).await
}
