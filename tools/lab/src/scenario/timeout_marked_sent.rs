//! A publish times out, and the relay marks the row SENT anyway.

use crate::link::{Link, TIMEOUT};
use crate::process::Process;
use crate::queue::Answer;
use crate::record::{Action, Actor};
use crate::scenario::{durable_without_confirms, naive_outbox};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    naive_outbox::take_orders(process, 1..=5).await?;
    let mut link = Link::open(process).await?;
    let mut queue = process.queue_through(link.port()).await?;
    for (order, body) in naive_outbox::pending(process).await? {
        if order == 3 {
            link.drop_traffic().await?;
        }
        match queue.publish(&format!("message-{order}"), &body, TIMEOUT).await? {
            Answer::Taken => process.record(Actor::Relay, Action::Confirmed, order),
            Answer::NoQueue => anyhow::bail!("the broker returned a message although its queue is bound"),
            Answer::None => {
                process.record(Actor::Relay, Action::TimedOut, order);
                link.restore().await?;
                queue = process.queue_through(link.port()).await?;
            }
        }
        // The flaw: a message that timed out is assumed to have arrived.
        naive_outbox::mark(process, Actor::Relay, order, "SENT").await?;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    durable_without_confirms::lose_three_messages(process).await
}
