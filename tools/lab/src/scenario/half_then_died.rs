//! The producer sends a half message and crashes before it commits its local transaction.

use consign_rocketmq::Resolution;

use crate::process::Process;
use crate::record::Actor;
use crate::transactional::{self, NaiveProducer, with_producer};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let producer = NaiveProducer::open(process).await?;
    if process.first() {
        for order in 1..=3 {
            let half = producer.half(process, order).await?;
            if order == 3 {
                process.crash(Actor::Shop);
            }
            transactional::commit_order(process, order).await?;
            producer.commit(process, half, order).await?;
        }
    }
    // The naive producer tracks failed orders in memory, and this order is not among them.
    let check_back = producer.check_back(process, 3).await?;
    producer.answer(process, check_back, Resolution::Commit).await?;
    let topic = process.queue().await?.topic()?;
    topic.wait_for(&transactional::message_id(process, 3)).await?;
    transactional::consume(process).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    if process.first() {
        transactional::take_orders(process, 1..=2).await?;
        with_producer!(process, |producer| {
            let _prepared = transactional::begin(process, &producer, 3).await?;
            process.crash(Actor::Shop);
        });
    }
    transactional::with_check_backs(process, async {
        transactional::wait_until_verified(process).await?;
        transactional::wait_for_rollback_marker(process, 3).await
    })
    .await?;
    transactional::consume(process).await
}
