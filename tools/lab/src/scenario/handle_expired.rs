//! A handler outlasts its message's invisible time, so a second consumer receives the same message.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;

use crate::pipeline::{self, ConsumerSetup};
use crate::process::Process;
use crate::record::{Action, Actor};
use crate::sandbox::INVISIBLE;
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, [1]).await?;
    let slow = Consumer::open(process, Actor::Consumer).await?;
    let other = Consumer::open(process, Actor::OtherConsumer).await?;
    let (delivery, paid) = slow.next().await?.context("the message was not delivered")?;
    process.record(Actor::Consumer, Action::StillAtWork, 1);
    let (again, _) = other.next().await?.context("the message was not redelivered")?;
    other.award(paid).await?;
    other.ack(again, paid).await?;
    slow.award(paid).await?;
    slow.ack(delivery, paid).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    /// Longer than the invisible time, but within the time limit of a transaction.
    const WORK: Duration = Duration::from_secs(INVISIBLE.as_secs() + 1);
    backlog::fill(process, [1]).await?;
    let consumer = |actor| {
        let process = process.clone();
        ConsumerSetup {
            actor,
            before_commit: Arc::new(move |paid| {
                let process = process.clone();
                Box::pin(async move {
                    tokio::time::sleep(WORK).await;
                    process.record(actor, Action::StillAtWork, paid.order_id);
                })
            }),
            ..ConsumerSetup::default()
        }
    };
    pipeline::run(process, vec![], vec![consumer(Actor::Consumer), consumer(Actor::OtherConsumer)]).await
}
