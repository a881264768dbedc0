//! The producer is down until the broker runs out of check-backs and discards the half message.

use anyhow::ensure;

use crate::process::Process;
use crate::record::Actor;
use crate::scenario::died_before_final_commit;
use crate::transactional::{self, NaiveProducer};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    if process.first() {
        let producer = NaiveProducer::open(process).await?;
        let _half = producer.half(process, 3).await?;
        transactional::commit_order(process, 3).await?;
        process.crash(Actor::Shop);
    }
    transactional::wait_until_discarded(process, &transactional::message_id(process, 3), 3).await?;
    // The producer could now answer correctly from the orders table, but no check-back comes.
    let producer = NaiveProducer::open(process).await?;
    producer.expect_no_check_back(process, 3).await?;
    transactional::consume(process).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    if process.first() {
        return died_before_final_commit::commit_and_crash(process).await;
    }
    let keys = process.database.rows("SELECT id, transaction_key FROM purchase_order, consign_transaction").await?;
    ensure!(keys.len() == 1, "expected exactly one row in consign_transaction");
    transactional::wait_until_discarded(process, &keys[0].1, keys[0].0).await?;
    transactional::with_check_backs(process, transactional::wait_until_verified(process)).await?;
    transactional::consume(process).await
}
