//! The local transaction has committed, but the instance that gets the check-back cannot reach the database.

use anyhow::ensure;
use consign_rocketmq::Resolution;

use crate::process::Process;
use crate::record::{Action, Actor};
use crate::sandbox::UnreachableDatabase;
use crate::scenario::died_before_final_commit;
use crate::transactional::{self, NaiveProducer};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let producer = NaiveProducer::open(process).await?;
    if process.first() {
        let _half = producer.half(process, 3).await?;
        transactional::commit_order(process, 3).await?;
        process.crash(Actor::Shop);
    }
    let unreachable_database = UnreachableDatabase::open(&process.sandbox).await?;
    process.record(Actor::Operator, Action::DatabaseDown, None);
    let check_back = producer.check_back(process, 3).await?;
    let sql = "SELECT COUNT(*) FROM purchase_order WHERE id = ?";
    // The flaw: a database error is treated as "no such order".
    let found = unreachable_database.database.number(sql, &[check_back.1.into()]).await.unwrap_or(0);
    let end = if found > 0 { Resolution::Commit } else { Resolution::Rollback };
    producer.answer(process, check_back, end).await?;
    transactional::consume(process).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    if process.first() {
        return died_before_final_commit::commit_and_crash(process).await;
    }
    let unreachable_database = UnreachableDatabase::open(&process.sandbox).await?;
    process.record(Actor::Operator, Action::DatabaseDown, None);
    let left_open =
        transactional::answer_until(process, &unreachable_database.database, Action::LeftOpen).await?;
    ensure!(left_open, "no check-back was left unanswered while the database was unavailable");
    process.record(Actor::Operator, Action::DatabaseBack, None);
    transactional::with_check_backs(process, transactional::wait_until_verified(process)).await?;
    transactional::consume(process).await
}
